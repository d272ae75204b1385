/** The events of runs under faults. SEEDS=5000 runs that many seeds; `npm run mutants` plants the bugs that they must find. */
import { it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { assertHolds } from '../fixtures/swarm.ts'
import { eventsScenario } from './events.ts'

it('readers hold the events of the recorded attempts under every kind of fault', slow, async () => {
  const counts = new Map<string, number>()
  await assertHolds(eventsScenario('right', counts), 20, counts, ['a reader was told to drop'])
})
