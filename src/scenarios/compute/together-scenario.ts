/**
 * The scenario `together`: members start sets of programs with `runTogether`, and callers and members die halfway.
 *
 * - No program runs twice, and none runs at all if its caller was told so.
 * - The programs of a set are on different members.
 * - In the end a set runs as a whole or not at all, and no reserved process is left.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { sleep } from '../../kernel/sleep.ts'
import { Run } from '../../compute/interface.ts'
import { runName } from '../../work/model/module-code.ts'
import { waitingPrograms } from '../../compute/together/inspect.ts'
import type { System } from '../../system/system.ts'
import type { Programs } from '../../simulator/running/virtual-child.ts'
import { abortAfter, persistently, scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

const module = 'file:///simulated/part.ts'
const missingModule = 'file:///simulated/missing.ts'
const tickMs = 2_000
/** Longer than a reservation, and than it takes to notice a death. */
const settleMs = 65_000

/** What really happened to one set, and what its caller was told. */
interface Trial {
  readonly parts: { starts: number; ticks: number }[]
  told?: 'started' | 'none has run'
}

/** `one-by-one` plants a fault: it starts the programs with `run`. */
type Variant = 'right' | 'one-by-one'

export const togetherScenario = scenarioFactory(() => TogetherRun, {
  name: 'together',
  about: 'programs that start together are on different members, and run all or not at all',
  members: 4,
  membersMin: 3,
  durationMs: 8_000,
})

class TogetherRun extends SystemRun<Variant> {
  readonly #trials: Trial[] = []
  protected override readonly runnable = { programs: partPrograms(this.#trials) }

  protected override async program(system: System): Promise<void> {
    await persistently(system, () => system.offerRun({ threads: 1 }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    await this.workUntilCalm({ perMember: 1, gapMsMax: 2_000 }, ({ member }) =>
      world.on(member, (system) => this.#start(system, this.pick(['plain', 'plain', 'cancelled', 'missing']))),
    )
    await this.#crashHalfway()
    await this.expectAnywhere('starting a set', (system) => this.#start(system, 'plain'))
    await world.sleep(settleMs)
    const before = this.#trials.map(({ parts }) => parts.map(({ ticks }) => ticks))
    await world.sleep(3 * tickMs)
    let running = 0
    for (const [id, { parts, told }] of this.#trials.entries()) {
      const alive = parts.filter(({ ticks }, part) => ticks !== before[id]?.[part]).length
      const starts = parts.map((each) => each.starts)
      world.expect(Math.max(...starts) <= 1, 'at-most-once', `the programs of set ${id} started ${starts.join()} times`)
      world.expect(told !== 'none has run' || !starts.includes(1), 'none', `set ${id} was refused, but has run`)
      const isWhole = alive === 0 || (alive === parts.length && told === 'started')
      world.expect(isWhole, 'all-or-none', `${alive} of ${parts.length} programs of set ${id} run; told: ${told}`)
      if (told === 'started') this.count(alive === 0 ? 'started and killed' : 'runs')
      running += alive
    }
    world.expect(running > 0, 'progress', 'the last set does not run')
    await this.expectAnywhere('looking for leftovers', (system) => this.#checkLeftovers(system, running))
  }

  /** The caller or another member dies within the few milliseconds that a start takes. */
  async #crashHalfway(): Promise<void> {
    const { world } = this
    const victim = this.pick(world.names)
    const starts = world.names.map((name) => world.on(name, (system) => this.#start(system, 'plain')).catch(tolerate))
    await world.sleep(world.random.next() ** 2 * 20)
    world.crash(victim, this.pick(['process', 'machine']))
    await Promise.all(starts)
    await world.restart(victim)
  }

  async #start(system: System, kind: 'plain' | 'cancelled' | 'missing'): Promise<void> {
    const trial: Trial = { parts: Array.from({ length: this.pick([2, 3]) }, () => ({ starts: 0, ticks: 0 })) }
    const id = this.#trials.push(trial) - 1
    const wanted = trial.parts.map((_, part) => ({
      module: kind === 'missing' && part === 1 ? missingModule : module,
      args: [String(id), String(part)],
    }))
    using limit = abortAfter(system, kind === 'cancelled' ? system.random.next() ** 2 * 20 : undefined)
    try {
      const programs = await (this.variant === 'right'
        ? system.runTogether(wanted, { timeoutMs: 5_000, signal: limit.signal })
        : Promise.all(wanted.map((each) => system.run(each.module, { args: each.args }))))
      trial.told = 'started'
      const members = programs.map(({ memberId }) => memberId)
      this.world.expect(new Set(members).size === wanted.length, 'apart', `set ${id} runs on ${members.join()}`)
    } catch (error) {
      if (!isCardumenError(error)) throw error
      this.count(`${error.code} ${error.executed}`)
      if (error.executed === 'no') trial.told = 'none has run'
      throw error
    }
  }

  async #checkLeftovers(system: System, running: number): Promise<void> {
    const { member } = system.internals
    let processes = 0
    for (const { capability } of member.servers(runName))
      processes += (await member.open(Run, capability).load(undefined)).processes
    this.world.expect(processes <= running, 'leftovers', `${processes} processes exist, but ${running} programs run`)
    const { length } = await waitingPrograms(member.engine)
    this.world.expect(length === 0, 'leftovers', `${length} sets are still listed as waiting`)
  }
}

/** `part.ts SET PART` records that it has started, and then repeatedly that it runs. */
function partPrograms(trials: readonly Trial[]): Programs {
  return {
    'part.ts': async ({ args, clock }) => {
      const part = trials[Number(args[0])]?.parts[Number(args[1])]
      if (part === undefined) return 1
      for (part.starts++; ; part.ticks++) await sleep(clock, tickMs, undefined)
    },
  }
}
