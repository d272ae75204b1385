/**
 * The scenario `moves`: a module is moved under load and faults, by commands that may die half-way, while members start
 * runs under both names. Every run must end on the new code, and be found by its key under either name.
 */
import { assert } from '../../base/assert.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { wholeNumber } from '../../kernel/schemas.ts'
import { moveRuns, recordMove, runsOfModule } from '../../work/runs/read/inspect.ts'
import type { System } from '../../system/system.ts'
import type { ModuleSurroundings } from '../../simulator/running/virtual-worker.ts'
import { persistently, scenarioFactory, SystemRun, tolerate } from '../../simulator/runs/system-run.ts'

interface Shop {
  order(key: string): string
}

const [from, to] = ['file:///simulated/old.ts', 'file:///simulated/new.ts']
/** Leases that faults have weakened end within this time, or never. */
const settleMs = 15_000
const finishMsMax = 60_000

export const movesScenario = scenarioFactory(() => MovesRun, {
  name: 'moves',
  about: 'runs and queued jobs follow their module to a new name, also if the command that moves them dies',
  members: 3,
  durationMs: 6_000,
})

function shopOf(name: string): (thread: ModuleSurroundings) => Record<string, unknown> {
  return ({ durableStep }) => {
    assert(durableStep !== undefined, 'the thread belongs to a simulated member')
    const order = async (key: string): Promise<string> => {
      const step = durableStep()
      await step.sleep('wait', 1_500)
      await step.receive('go', wholeNumber())
      return `${key} ${name}`
    }
    return { order }
  }
}

class MovesRun extends SystemRun {
  protected override readonly runnable = { modules: { 'old.ts': shopOf('old'), 'new.ts': shopOf('new') } }
  readonly #keys: string[] = []
  #starts = 0

  protected override async program(system: System): Promise<void> {
    await persistently(system, () => system.offerRun({ threads: 1 }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    await this.workUntilCalm({ perMember: 1, gapMsMax: 700 }, ({ member }) =>
      world.on(member, (system) => (world.random.below(6) === 0 ? this.#move(system) : this.#start(system))),
    )
    await world.sleep(settleMs)
    await world.calm()
    await world.on('m1', (system) => persistently(system, () => recordMove(system.internals.member.engine, from, to)))
    await world.sleep(1_000)
    await world.on('m1', (system) => Promise.all(this.#keys.map((key) => this.#finish(system, key))))
  }

  async #start(system: System): Promise<void> {
    const key = `run-${++this.#starts}`
    const options = { key, ...this.pick([{}, { queue: '/queues/shop' }]) }
    await system
      .import<Shop>(this.pick([from, from, to]))
      .order.with(options)
      .start(key)
    this.#keys.push(key)
  }

  async #move({ internals: { member } }: System): Promise<void> {
    await recordMove(member.engine, from, to)
    for await (const page of runsOfModule(member.engine, from))
      if ((await moveRuns(member, page, to)) > 0) this.count('renamed')
  }

  async #finish(system: System, key: string): Promise<void> {
    const { world } = this
    const repeat = system.import<Shop>(this.pick([from, to])).order.with({ key })
    const run = await repeat.start(key).catch(tolerate)
    world.expect(run?.isNew === false, 'same-run', `a repeated start has not found ${key}`)
    await run?.send('go', 1)
    const outcome = await run?.result({ timeoutMs: finishMsMax + this.clockJumpsMs }).catch((error: unknown) => {
      if (!isCardumenError(error)) throw error
      return error.message
    })
    world.expect(outcome === `${key} new`, 'follows', `${key} has not ended on the new code: ${outcome}`)
  }
}
