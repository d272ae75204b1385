/**
 * Forces the caches and predictions of durable work to be wrong, in every member of this process, until the test ends.
 * `src/services/durable/runs/README.md` lists them.
 */
import type { TestContext } from 'node:test'
import { Writes } from '../../src/platform/keyed-runs/writes.ts'
import { Suspects } from '../../src/services/compute/jobs/suspects.ts'
import { PlainAwaits } from '../../src/services/durable/replay/plain-awaits.ts'
import { WarmRuns } from '../../src/services/durable/replay/warm-runs.ts'
import { PeerLoads } from '../../src/services/durable/runs/claim/peer-loads.ts'
import { KnownDeclarations } from '../../src/services/durable/runs/code/declarations.ts'
import { WorkerMemory } from '../../src/services/durable/runs/execute/worker-memory.ts'
import { Resources } from '../../src/services/naming/resources/client.ts'

type Force = (mock: TestContext['mock']) => unknown

/** The functions of the generated workflows, of the model of queues, and of the generated jobs. */
const functionNames = ['main', 'neighbour', 'job', 'parent']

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
  'the first declaration that a member reads is out of date': (mock) => {
    const readers = new WeakSet<KnownDeclarations>()
    const read = Reflect.get(KnownDeclarations.prototype, 'of')
    mock.method(KnownDeclarations.prototype, 'of', function (this: KnownDeclarations, module: string) {
      if (readers.has(this)) return read.call(this, module)
      readers.add(this)
      return Promise.resolve({
        functions: new Map(functionNames.map((name) => [name, { attempts: 9, deadlineMs: 1 }])),
        condition: { kind: 'present', key: 'an earlier declaration' },
        trustedUntilMs: Infinity,
      })
    })
  },
}
