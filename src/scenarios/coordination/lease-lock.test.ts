/** A lock under a lease with a fenced store, under faults. SEEDS=5000 runs that many seeds. */
import { describe, it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { assertFound, assertHolds } from '../fixtures/swarm.ts'
import { leaseLockScenario } from './lease-lock.ts'

describe('a lock under a lease with a store that fences it', () => {
  it('lets no stale holder write, whatever it believes', slow, async () => {
    const counts = new Map<string, number>()
    await assertHolds(leaseLockScenario('right', counts), 3, counts, ['acquired', 'accepted', 'refused'])
  })

  it('is found broken if the store accepts every token', slow, () =>
    assertFound(leaseLockScenario('unfenced'), ['exclusion'], 40),
  )
  it('is found broken if the store reads and writes in two steps', slow, () =>
    assertFound(leaseLockScenario('reads-then-writes'), ['exclusion'], 40),
  )
  it('is found broken if holders make up tokens of their own', () =>
    assertFound({ ...leaseLockScenario('own-token'), durationMs: 5_000 }, ['exclusion'], 3))
})
