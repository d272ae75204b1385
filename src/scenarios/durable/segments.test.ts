/** Bursts of jobs under faults. SEEDS=5000 runs that many seeds; `npm run mutants` plants the bugs that they must find. */
import { it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { assertHolds } from '../fixtures/swarm.ts'
import { segmentsScenario } from './segments.ts'

it('jobs in segments keep their results and their limits under every kind of fault', slow, async () => {
  const counts = new Map<string, number>()
  await assertHolds(segmentsScenario('right', counts), 12, counts, [
    'plain',
    'step',
    'slow',
    'failing once',
    'cancelled',
  ])
})
