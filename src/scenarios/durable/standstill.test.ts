/** Runs that stand still, under faults. SEEDS=5000 runs that many seeds; `npm run mutants` plants the bugs that they must find. */
import { it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { assertHolds } from '../fixtures/swarm.ts'
import { standstillScenario } from './standstill.ts'

it('what stands still says why and continues by itself, under every kind of fault', slow, async () => {
  const counts = new Map<string, number>()
  const shapes = ['healthy', 'late', 'damaged', 'held up', 'cancelled', 'replaced']
  await assertHolds(standstillScenario('right', counts), 12, counts, shapes)
})
