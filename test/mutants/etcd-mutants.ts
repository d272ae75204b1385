/** Bugs that the etcd engine once had; `mutant.ts` explains the fields. */
import type { TestedMutant } from './mutant.ts'

export const etcdMutants: readonly TestedMutant[] = [
  {
    name: 'etcd-neighbour-makes-put-unknown',
    breaks:
      'After a lost answer, a put has an unknown outcome because another write of its group needs compacted history.',
    file: 'src/engines/etcd/etcd-write-queue.ts',
    find: '.catch(unknown)))',
    replace: ')).catch((cause) => Promise.reject(unknown(cause)))',
    reverts: '2d4080b5',
    test: { file: 'test/engines/etcd-requests.test.ts', title: 'only if it needs history that was compacted' },
  },
  {
    name: 'etcd-slow-request-reopens-watches',
    breaks: 'One slow request reopens every watch, so a short pause of etcd can expel all members.',
    file: 'src/engines/etcd/etcd-client.ts',
    find: "if (connection !== undefined && reason !== 'busy') this.#endpoints.setAside(connection)",
    replace: 'connection?.retire()',
    reverts: '9a4aab93',
    test: { file: 'test/engines/etcd-watches.test.ts', title: 'keeps its stream when a request' },
  },
  {
    name: 'etcd-quiet-watch-stays-behind',
    breaks: 'A quiet watch ignores progress notices, and fails with `compacted` when it reconnects.',
    file: 'src/engines/etcd/prefix-watch.ts',
    find: 'else if (!message.boolean(3)) next = Math.max(next, revisionOf(message) + 1)',
    replace: '',
    reverts: '9a4aab93',
    test: { file: 'test/engines/etcd-watches.test.ts', title: 'outlasts a compaction, by the notices' },
  },
  {
    name: 'etcd-busy-thread-never-connects',
    breaks: 'A program that computes for a second in each turn of the event loop never reaches etcd again.',
    file: 'src/engines/etcd/etcd-client.ts',
    find: 'new SteppedTimeout(hostClock, dialMsMax + waiting.length * headStartMs, () => resolve(undefined))',
    replace:
      '{ timer: setTimeout(resolve, dialMsMax + waiting.length * headStartMs), cancel() { clearTimeout(this.timer) } }',
    reverts: 'cbf44583',
    test: {
      file: 'test/core/members/etcd-troubles.test.ts',
      title: 'reach it again after a restart, although their main thread is busy',
    },
  },
]
