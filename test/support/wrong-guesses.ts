/**
 * Forces the caches and predictions of durable work to be wrong, in every member of this process, until the test ends.
 * `src/work/runs/README.md` lists them.
 */
import type { TestContext } from 'node:test'
import type { Signal } from '../../src/base/signal.ts'
import { sleep } from '../../src/kernel/sleep.ts'
import type { Clock } from '../../src/platform/clock.ts'
import type { Condition, WatchBatch, WatchOptions } from '../../src/platform/engine.ts'
import type { CheckedTransaction } from '../../src/platform/checked-transaction.ts'
import type { RunDeclaration } from '../../src/work/model/run-defaults.ts'
import type { RunFacts, RunWrite } from '../../src/platform/run-store.ts'
import { Writes } from '../../src/run-store/keyed-runs/keyed-writes.ts'
import { Suspects } from '../../src/compute/jobs/suspects.ts'
import { PlainAwaits } from '../../src/work/replay/waiting/plain-awaits.ts'
import { WarmRuns } from '../../src/work/replay/waiting/warm-runs.ts'
import { PeerLoads } from '../../src/work/runs/claim/peer-loads.ts'
import { type KnownDeclaration, KnownDeclarations } from '../../src/work/runs/code/declarations.ts'
import { Reserve } from '../../src/work/runs/code/held-job-reserve.ts'
import { WorkerMemory } from '../../src/work/runs/execute/worker-memory.ts'
import { sealPart } from '../../src/work/runs/state/run-parts.ts'
import { sealOf } from '../../src/work/runs/state/seals.ts'
import { Resources } from '../../src/core/naming/resources/client.ts'
import { VirtualEngine } from '../../src/simulator/engine/virtual-engine.ts'

type Force = (mock: TestContext['mock']) => unknown

/** The functions of the generated workflows, of the model of queues, of the generated jobs, and of the routes of a start. */
const functionNames = ['main', 'neighbour', 'job', 'parent', 'order']
const lateWatchMs = 2_000

/** Every member and thin client keeps these defaults for each work, until it finds that their condition has failed. */
function keepsDeclaration(defaults: RunDeclaration | undefined): Force {
  return (mock) => {
    const kept = new WeakMap<KnownDeclarations, Map<string, KnownDeclaration>>()
    const refused = new WeakSet<Condition>()
    const staleOf = (reader: KnownDeclarations, module: string): KnownDeclaration | undefined => {
      const byModule = kept.get(reader) ?? new Map<string, KnownDeclaration>()
      const known = byModule.get(module) ?? {
        functions: new Map(defaults && functionNames.map((name) => [name, defaults])),
        condition: { kind: 'present', key: 'an earlier declaration' },
        trustedUntilMs: Infinity,
      }
      kept.set(reader, byModule.set(module, known))
      return refused.has(known.condition) ? undefined : known
    }
    const { prototype } = KnownDeclarations
    const read = Reflect.get(prototype, 'of')
    const cached = Reflect.get(prototype, 'cached')
    const distrust = Reflect.get(prototype, 'distrust')
    mock.method(prototype, 'of', async function (this: KnownDeclarations, module: string) {
      return staleOf(this, module) ?? (await read.call(this, module))
    })
    mock.method(prototype, 'cached', function (this: KnownDeclarations, module: string) {
      return staleOf(this, module) ?? cached.call(this, module)
    })
    mock.method(prototype, 'distrust', function (this: KnownDeclarations, conditions: readonly Condition[]) {
      for (const condition of conditions) refused.add(condition)
      distrust.call(this, conditions)
    })
  }
}

/** These also work on a real engine. */
export const staleDeclarations: Readonly<Record<string, Force>> = {
  'a caller keeps a declaration with other defaults': keepsDeclaration({
    queue: '/old',
    attempts: 9,
    deadlineMs: 1,
    onConflict: 'use-existing',
    fromArguments: { key: 'old-{0.id}' },
  }),
  'a caller keeps a declaration without the function': keepsDeclaration(undefined),
  'a caller keeps a declaration without a key or a queue': keepsDeclaration({ attempts: 9 }),
  'a caller keeps a declaration that refuses the arguments': keepsDeclaration({
    fromArguments: { key: '{9.missing}' },
  }),
}

export const wrongGuesses: Readonly<Record<string, Force>> = {
  'a thread has lost the runs that its owner takes for warm': (mock) =>
    mock.method(WarmRuns.prototype, 'keep', () => true),
  'an owner has forgotten its warm runs': (mock) => mock.method(WorkerMemory.prototype, 'onWarm', () => undefined),
  'all other workers seem busy': (mock) => mock.method(PeerLoads.prototype, 'hasAtLeast', () => true),
  'all other workers seem idle': (mock) => mock.method(PeerLoads.prototype, 'hasAtLeast', () => false),
  'no function is expected to reach a once step': (mock) =>
    mock.method(Suspects.prototype, 'onOnceStep', () => undefined),
  'a function that waits seems to be working': (mock) =>
    mock.getter(PlainAwaits.prototype, 'isOnlyGuessed', () => false),
  'no queue and no facts of a run are remembered': (mock) => {
    mock.method(Resources.prototype, 'cached', () => undefined)
    mock.method(Writes.prototype, 'remember', () => undefined)
  },
  'the remembered facts of a run are those of another version': (mock) => {
    const remember = Reflect.get(Writes.prototype, 'remember')
    mock.method(Writes.prototype, 'remember', function (this: Writes, key: string, version: number, facts: RunFacts) {
      remember.call(this, key, version - 1, { ...facts, state: 'ready', queue: 'another', module: 'another' })
    })
  },
  'every run seems short, and the backlog fast': (mock) => {
    const onRunEnded = Reflect.get(Reserve.prototype, 'onRunEnded')
    mock.method(Reserve.prototype, 'onRunEnded', function (this: Reserve) {
      for (let count = 0; count < 100; count++) onRunEnded.call(this, 0)
    })
  },
  'the key of a child is taken when its parent first tries it': (mock) => {
    const triedBy = new WeakMap<Writes, Set<string>>()
    onRunWrites(mock, (write, writer) => {
      const tried = triedBy.get(writer) ?? new Set()
      if (write.ifVersion !== 0 || !write.key.includes('/') || tried.has(write.key)) return write
      triedBy.set(writer, tried.add(write.key))
      return { ...write, ifVersion: 1 }
    })
  },
  'every parent has the seal of an earlier run with its key': (mock) =>
    onRunWrites(mock, (write) => {
      const { key, ifVersion, put, parts = [] } = write
      if (ifVersion !== 0 || put === undefined || parts.some(({ name }) => name === sealPart)) return write
      return { ...write, parts: [...parts, ...(sealOf(key, 'an earlier run').runs?.[0]?.parts ?? [])] }
    }),
  'a member hears late of the workers that come and go': (mock) => {
    const watch = Reflect.get(VirtualEngine.prototype, 'watch')
    mock.method(
      VirtualEngine.prototype,
      'watch',
      function (this: VirtualEngine, prefix: string, options?: WatchOptions) {
        const batches = watch.call(this, prefix, options)
        return prefix === 'durable/runner/' ? delayed(batches, this.connection.client.clock, options?.signal) : batches
      },
    )
  },
  ...staleDeclarations,
}

/** Changes the writes of runs on their way into the simulator's engine. */
function onRunWrites(mock: TestContext['mock'], change: (write: RunWrite, writer: Writes) => RunWrite): void {
  const commit = Reflect.get(Writes.prototype, 'commit')
  mock.method(Writes.prototype, 'commit', function (this: Writes, checked: CheckedTransaction) {
    const { transaction } = checked
    const runs = transaction.runs?.map((write) => change(write, this))
    return commit.call(this, { ...checked, transaction: { ...transaction, runs } })
  })
}

async function* delayed(
  batches: AsyncIterable<WatchBatch>,
  clock: Omit<Clock, 'soon'>,
  signal: Signal | undefined,
): AsyncGenerator<WatchBatch> {
  for await (const batch of batches) {
    // A watch that is being closed must not keep its member waiting.
    await sleep(clock as Clock, lateWatchMs, signal).catch(() => undefined)
    yield batch
  }
}
