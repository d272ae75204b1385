/**
 * The scenario `schedules`: every life declares the same schedules, while members, clocks and the engine fail.
 *
 * A run draws a number in its first step and reports it in the second, so two numbers for one instant are two runs. Runs
 * have no retention here, because their keys alone would otherwise prevent the second.
 *
 * One more schedule has runs that sleep through their next instant, and a policy for overlap that the seed draws. A run that has
 * lost its member may repeat a step, so it counts from the first time that it began to the first time that it ended.
 */
import { assert } from '../../base/assert.ts'
import type { Planned, Schedule } from '../../work/schedules/interface.ts'
import type { System } from '../../system/system.ts'
import type { ModuleSurroundings } from '../../simulator/running/virtual-worker.ts'
import { scenarioFactory, persistently, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const declared = {
  all: { seconds: 2, missed: 'all' },
  once: { seconds: 5, missed: 'once' },
  none: { seconds: 6, missed: 'none' },
  steered: { seconds: 1, missed: 'once' },
} as const
type Name = keyof typeof declared
type Tick = (name: Name, planned: Planned) => Promise<void>
type Slow = (policy: Policy, planned: Planned) => Promise<void>
type Policy = (typeof policies)[number]
const policies = ['skip', 'queue', 'replace'] as const
const slowPeriodSeconds = 3
const steady = ['all', 'once', 'none'] as const
const catchUpMsMax = 90_000

export const schedulesScenario = scenarioFactory(() => SchedulesRun, {
  name: 'schedules',
  about: 'every planned instant has one run, runs overlap only if they may, and a paused schedule starts none',
  members: 3,
  durationMs: 15_000,
})

class SchedulesRun extends SystemRun {
  protected override readonly runnable = {
    modules: {
      'ticks.ts': (thread: ModuleSurroundings) => ({ tick: this.#tickOn(thread), slow: this.#slowOn(thread) }),
    },
  }
  readonly #reports: { readonly name: Name; readonly atMs: number; readonly run: number }[] = []
  /** By the key of a slow run's schedule and instant, in the order of their beginnings. */
  readonly #spans = new Map<string, { readonly policy: Policy; readonly atMs: number; hasEnded: boolean }>()
  #runs = 0

  protected override async program(system: System): Promise<void> {
    await persistently(system, () => system.offerRun({ threads: 1 }))
    for (const name of [...steady, 'steered'] as const) await persistently(system, () => declare(system, name))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const slow = this.#declareSlow()
    const redeclaring = this.runClients({ perMember: 1, gapMsMax: 4_000 }, async ({ member }) => {
      await world.on(member, (system) => declare(system, this.pick([...steady, 'steered']))).catch(tolerate)
    })
    while (world.nowMs < world.durationMs) await this.#pauseAWhile().catch(tolerate)
    await redeclaring
    await world.calm()
    await this.#expectDrained(await slow)
    const runsBeforeRemoval = this.#runs
    await this.expectAnywhere('remove', ({ schedules }) => schedules.get('/schedules/steered').remove())
    await this.#interruptInstants()
    if (world.random.below(2) === 0) await this.#stopEverything()
    await this.#expectCaughtUp()
    // A later life declares "steered" again. That is a new schedule, and its clock may be behind the removed one's instants.
    const comparable = this.#reports.filter(({ name, run }) => name !== 'steered' || run <= runsBeforeRemoval)
    for (const [instant, reports] of Map.groupBy(comparable, ({ name, atMs }) => `${name} at ${atMs}`)) {
      const { size } = new Set(reports.map(({ run }) => run))
      world.expect(size === 1, 'one-run', `${instant} had ${size} runs`)
      const isPlanned = reports.every(({ name, atMs }) => atMs % (declared[name].seconds * 1_000) === 0)
      world.expect(isPlanned, 'planned', `${instant} had a run, but is not an instant of its pattern`)
    }
    for (const name of steady) if (this.#gapsOf(name).length > 0) this.count(`skipped by ${name}`)
  }

  #tickOn({ durableStep }: ModuleSurroundings): Tick {
    assert(durableStep !== undefined, 'the thread belongs to a simulated member')
    return async (name, { plannedAtMs: atMs }) => {
      const step = durableStep()
      const run = await step('draw', () => ++this.#runs)
      await step('report', () => void this.#reports.push({ name, atMs, run }))
    }
  }

  #slowOn({ durableStep }: ModuleSurroundings): Slow {
    assert(durableStep !== undefined, 'the thread belongs to a simulated member')
    return async (policy, { plannedAtMs: atMs }) => {
      const step = durableStep()
      const name = `${policy} at ${atMs}`
      const onEnd = (): void => void this.#spans.set(name, { policy, atMs, hasEnded: true })
      try {
        await step('begin', () => this.#onBegin(name, policy, atMs))
        await step.sleep('work', 4_000)
        await step('end', onEnd)
      } catch (error) {
        // A cancellation can also hit the last step before it begins, so a `finally` would not do.
        await step.cleanup(() => durableStep()('clean up', onEnd))
        throw error
      }
    }
  }

  #onBegin(name: string, policy: Policy, atMs: number): void {
    if (this.#spans.has(name)) return
    const earlier = [...this.#spans.values()].filter((span) => span.policy === policy)
    const open = earlier.find(({ hasEnded }) => !hasEnded)
    this.world.expect(open === undefined, 'apart', `${name} began before the run at ${open?.atMs} had ended`)
    this.#spans.set(name, { policy, atMs, hasEnded: false })
    if (earlier.length > 0) this.count(`second run with ${policy}`)
  }

  /** Declares one slow schedule, on whichever member is up. Resolves to its policy. */
  async #declareSlow(): Promise<Policy> {
    const { world } = this
    const policy = this.pick(policies)
    for (let isDeclared = false; !isDeclared; await world.sleep(300))
      await world
        .on(this.pick(world.names), async (system) => {
          await declareSlow(system, policy)
          isDeclared = true
        })
        .catch(tolerate)
    return policy
  }

  /** Once the schedule is paused, all of its runs must end. */
  async #expectDrained(policy: Policy): Promise<void> {
    const { world } = this
    const path = `/schedules/${policy}`
    await this.expectAnywhere('pause', ({ schedules }) => schedules.get(path).pause())
    const timeoutMs = 2 * catchUpMsMax + 3 * this.clockJumpsMs
    let [untilMs, backlog] = [world.nowMs + timeoutMs, Infinity]
    const isBusy = async (): Promise<boolean> => {
      const found = await world.on(this.pick(world.names), ({ schedules }) => schedules.get(path).describe())
      // Clocks that differ may prolong the sleep of each run.
      if (found.backlog < backlog) [untilMs, backlog] = [world.nowMs + timeoutMs, found.backlog]
      return found.backlog > 0 || found.currentRun !== undefined
    }
    const isStuck = async (): Promise<boolean> => (await isBusy().catch(tolerate)) ?? true
    while ((await isStuck()) && world.nowMs < untilMs) await world.sleep(2_000)
    world.expect(world.nowMs < untilMs, 'progress', `the backlog of ${path} does not end`)
  }

  /** Pauses around a whole second, to meet the commits of an instant and of a declaration. */
  async #pauseAWhile(): Promise<void> {
    const { world } = this
    await world.sleep(300)
    if (world.random.below(8) === 0) world.inject({ kind: 'clock-jump', member: 'm1', jumpMs: -4_000, atMs: 0 })
    // One member does it all, because an engine keeps only the writes of one member in order.
    await world.on('m1', async (system) => {
      const schedule = system.schedules.get('/schedules/steered')
      await schedule.resume()
      const { nextAtMs = Infinity, lastAtMs: firedMs = 0 } = await schedule.describe()
      world.expect(nextAtMs > firedMs, 'one-run', `a schedule went back from ${firedMs} to ${nextAtMs}`)
      await system.sleep(Math.max(0, 1_002 - (system.clock.wallMs() % 1_000) - world.random.next() * 10))
      await Promise.all([schedule.pause(), world.on(this.pick(world.names), (other) => declare(other, 'steered'))])
      const before = await schedule.describe()
      await system.sleep(1_100)
      const { isPaused, lastAtMs } = await schedule.describe()
      world.expect(isPaused && lastAtMs === before.lastAtMs, 'paused', `a paused schedule went on to ${lastAtMs}`)
      this.count('paused')
    })
  }

  /** Takes the engine away while instants are being committed. */
  async #interruptInstants(): Promise<void> {
    const { world } = this
    for (let round = 0; round < 4; round++) {
      await world.sleep(2_000 - ((this.systems()[0]?.clock.wallMs() ?? 0) % 2_000) + world.random.next() * 5)
      for (const member of world.names) world.inject({ kind: 'engine-unreachable', member, atMs: 0, untilMs: 20 })
    }
  }

  async #stopEverything(): Promise<void> {
    const { world } = this
    for (const name of world.names) world.crash(name)
    await world.sleep(world.random.below(40_000))
    await Promise.all(world.names.map((name) => world.restart(name)))
  }

  /** Each schedule must pass the latest clock, and `all` must leave out nothing on the way. */
  async #expectCaughtUp(): Promise<void> {
    const { world } = this
    const goalMs = Math.max(...this.systems().map(({ clock }) => clock.wallMs()))
    const behind = (): Name[] => steady.filter((name) => !this.#instantsOf(name).some((atMs) => atMs >= goalMs))
    const lost = (): number[] => this.#gapsOf('all').filter((atMs) => atMs <= goalMs)
    const untilMs = world.nowMs + catchUpMsMax + this.clockJumpsMs
    while (behind().length + lost().length > 0 && world.nowMs < untilMs) await world.sleep(500)
    world.expect(behind().length === 0, 'progress', `these schedules start no more runs: ${behind().join(', ')}`)
    world.expect(lost().length === 0, 'one-run', `these instants had no run: ${lost().join(', ')}`)
  }

  #instantsOf(name: Name): number[] {
    return this.#reports.filter((report) => report.name === name).map(({ atMs }) => atMs)
  }

  /** The first instant of each gap between those that had a run. */
  #gapsOf(name: Name): number[] {
    const instants = new Set(this.#instantsOf(name))
    const lastMs = Math.max(...instants)
    const following = [...instants].map((atMs) => atMs + declared[name].seconds * 1_000)
    return following.filter((atMs) => atMs < lastMs && !instants.has(atMs))
  }
}

function declare(system: System, name: Name): Promise<Schedule> {
  const { seconds, missed } = declared[name]
  const tick = system.import<{ tick: Tick }>('file:///simulated/ticks.ts').tick.with({ retentionMs: 0 })
  return system.schedule(`/schedules/${name}`, `*/${seconds} * * * * *`, tick, { missed, args: [name] })
}

/** `queue` is what a queue that runs one job at a time gives without the option. */
function declareSlow(system: System, policy: Policy): Promise<Schedule> {
  const { slow } = system.import<{ slow: Slow }>('file:///simulated/ticks.ts')
  const queue = policy === 'queue' ? system.queue('/queues/slow', { concurrency: 1 }) : undefined
  const options = { overlap: queue === undefined ? policy : undefined, args: [policy] } as const
  return system.schedule(`/schedules/${policy}`, `*/${slowPeriodSeconds} * * * * *`, slow.with({ queue }), options)
}
