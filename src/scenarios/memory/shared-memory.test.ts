/** Segments and regions under faults. SEEDS=5000 runs that many seeds. */
import { describe, it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { assertFound, assertHolds } from '../fixtures/swarm.ts'
import { sharedMemoryScenario } from './shared-memory.ts'

describe('shared memory', () => {
  it('is consistent, and keeps what was flushed', slow, async () => {
    const counts = new Map<string, number>()
    await assertHolds(sharedMemoryScenario('right', counts), 3, counts, [
      'get',
      'put',
      'cas',
      'lock',
      'flush',
      'restored',
      'evicted',
      'departed',
    ])
  })

  it('is not linearizable for a reader that keeps its view', slow, () =>
    assertFound(sharedMemoryScenario('kept-view'), ['linearizable'], 1),
  )
})
