/**
 * The scenario `standstill`: what stands still says why, holds up nothing else, and continues by itself.
 *
 * While members and the engine fail, clients give runs a reason to stand still: a paused queue, a damaged row, a stopped
 * grandchild. When all is calm, the director checks what each run says, removes the causes, and expects every run to end.
 * It only describes runs, since a caller that waits for a result would help a deadline along.
 */
import { assert } from '../../base/assert.ts'
import type { Engine, Transaction } from '../../platform/engine.ts'
import { rowNameOf, type RunEntry } from '../../platform/run-store.ts'
import { readRun, type StoredRun } from '../../work/runs/client.ts'
import type { RunState, StartedRun, StartOptions } from '../../work/run-types.ts'
import type { System } from '../../system/system.ts'
import type { ModuleSurroundings } from '../../simulator/running/virtual-worker.ts'
import { persistently, scenarioFactory, SystemRun } from '../../simulator/runs/system-run.ts'
import { stoppingOf } from './stopped-run.ts'

const [pausedQueue, singleQueue] = ['/queues/paused', '/queues/single']
const shapes = ['healthy', 'healthy', 'late', 'damaged', 'held up', 'cancelled', 'replaced'] as const
const garbage = Uint8Array.of(0xc1)
const retryDelayMs = 300
const finishMsMax = 120_000

type Shape = (typeof shapes)[number]
type Work = Record<'echo' | 'nest' | 'undo', (input: number) => unknown>

export const standstillScenario = scenarioFactory(() => StandstillRun, {
  name: 'standstill',
  about: 'a run that stands still says why, holds up no other, and continues once the cause has passed',
  members: 3,
  durationMs: 8_000,
})

function workModule({ durableStep }: ModuleSurroundings) {
  assert(durableStep !== undefined, 'the thread belongs to a simulated member')
  const echo = (input: number): number => input
  const nest = (depth: number): Promise<unknown> =>
    depth > 0
      ? durableStep().call('down', nest, depth - 1)
      : durableStep().with({ queue: pausedQueue }).call('leaf', echo, 0)
  const undo = async (): Promise<void> => {
    const step = durableStep()
    try {
      await step.sleep('nap', 3_600_000)
    } finally {
      await step.cleanup(() => durableStep().sleep('rest', 1_500))
    }
  }
  return { echo, nest, undo }
}

class StandstillRun extends SystemRun {
  protected override readonly runnable = { modules: { 'work.ts': workModule } }
  readonly #shapes = new Map<string, Shape>()
  /** By the key of each damaged run, what its row held before. */
  readonly #originals = new Map<string, Uint8Array>()
  #isGivenUp = false

  protected override async program(system: System): Promise<void> {
    await persistently(system, () => system.offerRun({ threads: 1 }))
  }

  protected async direct(): Promise<void> {
    const { world } = this
    const paused = this.insist((system) => system.queue(pausedQueue).pause())
    const clients: Promise<unknown>[] = []
    if (world.random.below(2) === 0)
      clients.push(world.sleep(2_000).then(() => this.interruptEngine(world.names, 2_000)))
    await this.runClients({ perMember: 1, gapMsMax: 2_000 }, async () => {
      const [key, shape] = [`run-${this.#shapes.size}`, this.pick(shapes)]
      this.#shapes.set(key, shape)
      clients.push(paused.then(() => this.#arrange(key, shape)))
    })
    await world.calm()
    if (!(await this.#within('set-up', 'a client is still busy', Promise.all([paused, ...clients])))) return
    if (!(await this.#expectStates('passes-by', { healthy: 'done', replaced: 'done' }))) return
    if (!(await this.#expectStates('ends-in-queue', { late: 'failed', cancelled: 'cancelled' }))) return
    await this.#checkProblems()
    await this.#removeCauses()
    if (await this.#expectStates('continues', { damaged: 'done', 'held up': 'done' }))
      for (const shape of this.#shapes.values()) this.count(shape)
  }

  async #arrange(key: string, shape: Shape): Promise<void> {
    const single = { key, queue: singleQueue }
    switch (shape) {
      case 'healthy':
        return await this.#start('echo', this.pick([{ key }, single, { ...single, delayMs: 3_000 }]))
      case 'late':
        return await this.#start('echo', { key, queue: pausedQueue, deadlineMs: 500 })
      case 'replaced':
        await this.#start('undo', { key, queue: pausedQueue })
        return await this.#start('echo', { ...this.pick([{ key }, single]), replace: 'pending' })
      case 'damaged':
        await this.#start('echo', { ...single, delayMs: this.pick([0, 2_000]) })
        return await this.#damage(key)
      case 'held up':
        await this.#start('nest', { key })
        return await this.#change(
          leafOf(key),
          ({ row }) => row.state.kind !== 'running',
          (run) => stoppingOf(run, 'The director has stopped it.'),
        )
      case 'cancelled':
        await this.#start('undo', { key, queue: `/queues/${key}` })
        await this.#until(async ({ runs }) => (await runs.get(key).describe()).steps.length > 0)
        await this.insist((system) => system.queue(`/queues/${key}`).pause())
        await this.insist(({ runs }) => runs.get(key).cancel())
    }
  }

  async #start(name: keyof Work, options: StartOptions): Promise<void> {
    let calls = 0
    const { isNew } = await this.insist((system): Promise<StartedRun> => {
      const queue = options.queue === singleQueue ? system.queue(singleQueue, { concurrency: 1 }) : options.queue
      calls++
      return system
        .import<Work>('file:///simulated/work.ts')
        [name].with({ ...options, queue })
        .start(1)
    })
    this.world.expect(isNew || calls > 1, 'is-new', `the only start of ${options.key} says that the run is not new`)
  }

  /** A job that has begun in the meantime stays healthy. */
  async #damage(key: string): Promise<void> {
    await this.insist(
      async ({
        internals: {
          member: { engine },
        },
      }) => {
        const [entry] = await engine.runs.read([key])
        assert(entry !== undefined, 'the run was started')
        if (entry.details.length === garbage.length) return
        this.#originals.delete(key)
        if (entry.facts.state !== 'ready' && entry.facts.state !== 'waiting') return
        this.#originals.set(key, entry.details)
        if (!(await overwrite(engine, entry, garbage))) this.#originals.delete(key)
      },
    )
    if (!this.#originals.has(key)) this.#shapes.set(key, 'healthy')
  }

  /** Changes a run as soon as it exists and is ripe. */
  async #change(
    key: string,
    isRipe: (run: StoredRun) => boolean,
    changeOf: (run: StoredRun) => Transaction,
  ): Promise<void> {
    await this.#until(async ({ internals: { member } }) => {
      const run = await readRun(member.engine, key)
      return run !== undefined && isRipe(run) && (await member.engine.transact(changeOf(run))).succeeded
    })
  }

  async #checkProblems(): Promise<void> {
    const { world } = this
    const listed = await this.insist(async ({ runs }) => {
      const problems = new Map<string, string | undefined>()
      for await (const { key, problem } of runs.list()) problems.set(key, problem)
      return problems
    })
    for (const [key, shape] of this.#shapes) {
      const problem = listed.get(key)
      if (shape === 'damaged')
        world.expect(
          problem?.includes(rowNameOf(key)) === true,
          'says-why',
          `the damaged ${key} is listed with: ${problem}`,
        )
      if (shape !== 'held up') continue
      const named = this.#until(async ({ runs }) => (await runs.get(key).describe()).stuckChild === leafOf(key))
      if (!(await this.#within('says-why', `${key} does not name its stopped grandchild`, named))) return
    }
  }

  async #removeCauses(): Promise<void> {
    if (this.#isGivenUp) return
    for (const [key, value] of this.#originals)
      await this.insist(({ internals }) => restore(internals.member.engine, key, value))
    for (const [key, shape] of this.#shapes)
      if (shape === 'held up') await this.insist(({ runs }) => runs.get(leafOf(key)).retry())
    await this.insist((system) => system.queue(pausedQueue).resume())
  }

  async #expectStates(claim: string, states: Partial<Record<Shape, RunState>>): Promise<boolean> {
    for (const [key, shape] of this.#shapes) {
      const state = states[shape]
      if (state === undefined || this.#isGivenUp) continue
      const reached = this.#until(async ({ runs }) => (await runs.get(key).describe()).state === state)
      await this.#within(claim, `the ${shape} ${key} is not ${state}`, reached)
    }
    return !this.#isGivenUp
  }

  async #within(claim: string, otherwise: string, work: Promise<unknown>): Promise<boolean> {
    const { world } = this
    // A run has up to two waits by the wall clock.
    const withinMs = finishMsMax + 2 * this.clockJumpsMs
    const isInTime = await Promise.race([work.then(() => true), world.sleep(withinMs).then(() => false)])
    world.expect(isInTime, claim, `after ${withinMs} ms without a fault, ${otherwise}`)
    this.#isGivenUp ||= !isInTime
    return isInTime
  }

  async #until(holds: (system: System) => Promise<boolean>): Promise<void> {
    while (!this.#isGivenUp && !(await this.insist(holds))) await this.world.sleep(retryDelayMs)
  }
}

function leafOf(key: string): string {
  return `${key}/down/leaf`
}

/** Resolves to false if the run has changed since it was read. */
async function overwrite(engine: Engine, { key, version, facts }: RunEntry, details: Uint8Array): Promise<boolean> {
  return (await engine.transact({ then: [], runs: [{ key, ifVersion: version, put: { facts, details } }] })).succeeded
}

/** Waits while a worker has claimed the damaged run, which it then sets aside. */
async function restore(engine: Engine, key: string, details: Uint8Array): Promise<void> {
  for (;;) {
    const [entry] = await engine.runs.read([key])
    if (entry?.details.length !== garbage.length) return
    if (entry.facts.state !== 'running' && (await overwrite(engine, entry, details))) return
  }
}
