/**
 * The scenario `deployments`: members are replaced one by one with other releases, newer and older, under load and faults.
 *
 * A release has one of four shapes of code. The shape `audited` can replay the journals of every shape but `checked`,
 * and `checked` can replay its own. So once both have been deployed, every run must have ended, without any retry. A
 * run of the pinned `contract` must stay on its first release, which is usually gone when the run wakes.
 */
import { assert } from '../../base/assert.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { sleep } from '../../kernel/sleep.ts'
import { pinned } from '../../work/replay/function-flags.ts'
import type { Step } from '../../work/replay/step.ts'
import { versionsInUse } from '../../work/runs/read/inspect.ts'
import type { Planned } from '../../work/schedules/interface.ts'
import type { System } from '../../system/system.ts'
import type { ModuleSurroundings } from '../../simulator/running/virtual-worker.ts'
import { persistently, scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

/** `audited` adds a step and a function, `short` drops a step, and `checked` adds one to a single branch. */
export const shapes = ['plain', 'audited', 'short', 'checked'] as const
type Shape = (typeof shapes)[number]

interface Shop {
  order(key: string, sleepMs: number): string
  refund(key: string, sleepMs: number): string
  contract(key: string, sleepMs: number): string
  tick(planned: Planned): void
}

const url = 'file:///simulated/shop.ts'
const periodMs = 2_000
/** A lease whose renewals were delayed by faults ends within this time, or stays alive. */
const settleMs = 15_000
/** A member that has not closed by then is killed. */
const graceMs = 500
const finishMsMax = 60_000

export const deploymentsScenario = scenarioFactory(() => DeploymentsRun, {
  name: 'deployments',
  about: 'runs and schedules go on through deployments and rollbacks, with changes that fit and changes that do not',
  members: 3,
  durationMs: 8_000,
})

class DeploymentsRun extends SystemRun {
  protected override readonly runnable = { modules: { 'shop.ts': (thread: ModuleSurroundings) => this.#shop(thread) } }
  /** The shape of each release, by the release's number. */
  readonly #shapes: Shape[] = ['plain']
  /** By member: the release of its next life (`#wanted`), and of its current life (`#running`). */
  readonly #wanted = new Map<string, number>()
  readonly #running = new Map<string, number>()
  readonly #keys: string[] = []
  readonly #ticks = new Set<number>()
  /** By the key of a pinned run, the release on which its first body has begun. */
  readonly #pins = new Map<string, number>()
  /** While set, every run that begins must begin on this release. */
  #newest: number | undefined
  #starts = 0

  protected override async program(system: System): Promise<void> {
    const release = this.#wanted.get(system.name) ?? 0
    this.#running.set(system.name, release)
    system.internals.work.versions.release = String(release)
    const { tick } = system.import<Shop>(url)
    await persistently(system, () => system.offerRun({ threads: 1 }))
    await persistently(system, () => system.schedule('/schedules/tick', '*/2 * * * * *', tick, { missed: 'none' }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const deploying = this.#deployAtRandom()
    await this.workUntilCalm({ perMember: 1, gapMsMax: 1_500 }, ({ member }) => this.#start(member))
    await deploying
    await world.sleep(settleMs)
    await world.calm()
    const fromMs = world.system('m1').internals.member.clock.wallMs()
    const startedMs = world.nowMs
    await this.#oldMemberStaysOld()
    for (const shape of ['checked', 'audited'] as const) {
      await this.#rollOut(this.#shapes.push(shape) - 1)
      await world.sleep(settleMs)
    }
    await this.#expectEnds()
    if (this.clockJumpsMs === 0) this.#expectTicks(fromMs, fromMs + world.nowMs - startedMs)
    await this.#expectNoOldBundles()
  }

  async #deployAtRandom(): Promise<void> {
    const { world } = this
    while (world.nowMs < world.durationMs) {
      const isRollback = this.#shapes.length > 1 && world.random.below(3) === 0
      const release = isRollback ? world.random.below(this.#shapes.length) : this.#shapes.push(this.pick(shapes)) - 1
      this.count(isRollback ? 'rollback' : (this.#shapes[release] as Shape))
      await this.#rollOut(release, world.names.slice(world.random.below(2)))
    }
  }

  async #rollOut(release: number, members = this.world.names): Promise<void> {
    const { world } = this
    for (const member of members) {
      await world.sleep(world.random.below(1_000))
      this.#wanted.set(member, release)
      await Promise.race([world.on(member, (system) => system.close()).catch(tolerate), world.sleep(graceMs)])
      world.crash(member)
      await world.restart(member).catch(tolerate)
    }
  }

  /** The newest release keeps the work, although an old member restarts after it and starts the last run. */
  async #oldMemberStaysOld(): Promise<void> {
    const newest = this.#shapes.push('audited') - 1
    await this.#rollOut(newest, ['m1'])
    await this.#rollOut(0, ['m2'])
    await this.world.sleep(1_000)
    this.#newest = newest
    for (const member of this.world.names.toReversed()) await this.#start(member, 'fresh')
    await this.world.sleep(3_000)
    this.#newest = undefined
  }

  async #start(member: string, prefix = 'run'): Promise<void> {
    const key = `${prefix}-${++this.#starts}`
    const isAudited = this.#shapes[this.#running.get(member) ?? 0] === 'audited'
    const name = this.pick<Exclude<keyof Shop, 'tick'>>(['order', 'contract', isAudited ? 'refund' : 'order'])
    const options = { key, ...this.pick([{}, { queue: '/queues/shop' }]) }
    const sleepMs = this.pick([10, 2_000, 6_000])
    await this.world.on(member, (system) => system.import<Shop>(url)[name].with(options).start(key, sleepMs))
    this.#keys.push(key)
  }

  #shop({ name, clock, durableStep }: ModuleSurroundings): Record<string, unknown> {
    assert(durableStep !== undefined, 'the thread belongs to a simulated member')
    const bundled = / of (\d+)/.exec(name)?.[1]
    const release = Number(bundled ?? this.#running.get(/^m\d+/.exec(name)?.[0] ?? '') ?? 0)
    const shape = this.#shapes[release]
    const label = async (step: Step, key: string, user: string): Promise<void> => {
      if (shape === 'checked' && user === 'ana') await step('check', () => true)
      const got = await step('label', () => sleep(clock, 5, undefined).then(() => user))
      this.world.expect(got === user, 'own-record', `in ${key}, ${user} got the label of ${got} on ${shape} code`)
    }
    const order = async (key: string, sleepMs: number): Promise<string> => {
      const step = durableStep()
      const isOnNewest = !key.startsWith('fresh') || (this.#newest ?? release) === release
      this.world.expect(isOnNewest, 'newest-first', `${key} went to release ${release} beside ${this.#newest}`)
      if (shape !== 'short') await step('reserve', () => true)
      await Promise.all(['ana', 'ben'].map((user) => label(step, key, user)))
      await step.sleep('wait', sleepMs)
      if (shape === 'audited' || shape === 'checked') await step('audit', () => true)
      return await step('ship', () => key)
    }
    const sign = (key: string): string => {
      const first = this.#pins.getOrInsert(key, release)
      this.world.expect(first === release, 'pin-holds', `${key} began on release ${first}, and went on on ${release}`)
      if (bundled !== undefined) this.count('from a bundle')
      return key
    }
    const contract = pinned(async (key: string, sleepMs: number): Promise<string> => {
      const step = durableStep()
      await step('draft', () => sign(key))
      await step.sleep('wait', sleepMs * 5)
      return await step.call('sign', sign, key)
    })
    const tick = ({ plannedAtMs }: Planned): void => void this.#ticks.add(plannedAtMs)
    const functions = { order, tick, contract, sign }
    return shape === 'audited' ? { ...functions, refund: (key: string) => key } : functions
  }

  async #expectEnds(): Promise<void> {
    const { world } = this
    const timeoutMs = finishMsMax + this.clockJumpsMs
    const check = async ({ runs }: System, key: string): Promise<void> => {
      const run = runs.get<string>(key)
      const outcome = await run.result({ timeoutMs }).catch((error: unknown) => {
        if (!isCardumenError(error)) throw error
        return error.message
      })
      if (outcome === key) return
      const { state, problem, versions } = await run.describe()
      world.expect(false, 'not-stuck', `${key} is ${state} after ${versions.join()}: ${problem ?? outcome}`)
    }
    await world.on('m1', (system) => Promise.all(this.#keys.map((key) => check(system, key))))
  }

  async #expectNoOldBundles(): Promise<void> {
    const { world } = this
    await world.sleep(2 * settleMs)
    const versions = await world.on(
      'm1',
      ({
        internals: {
          member,
          work: { workers },
        },
      }) => versionsInUse(member.engine, workers, () => undefined),
    )
    for (const { version, hasBundle, members, needed } of versions)
      world.expect(!hasBundle || members.length + needed > 0, 'bundle-collected', `release ${version} is still stored`)
  }

  #expectTicks(fromMs: number, untilMs: number): void {
    for (let atMs = Math.ceil(fromMs / periodMs + 1) * periodMs; atMs < untilMs - 2 * periodMs; atMs += periodMs)
      this.world.expect(
        this.#ticks.has(atMs),
        'no-instant-missed',
        `the instant ${atMs - fromMs} ms after the calm has no run`,
      )
  }
}
