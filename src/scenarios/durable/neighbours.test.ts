/** Bad jobs beside healthy ones. SEEDS=5000 runs that many seeds; `npm run mutants` plants the bugs that they must find. */
import { it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { assertHolds } from '../fixtures/swarm.ts'
import { faults, neighboursScenario } from './neighbours.ts'

it('a bad job stops no other under every kind of fault', slow, async () => {
  const counts = new Map<string, number>()
  await assertHolds(neighboursScenario('right', counts), 20, counts, faults)
})
