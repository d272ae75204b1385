/** Deployments and rollbacks under load. SEEDS=5000 runs that many seeds; `npm run mutants` plants the bugs that they must find. */
import { it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { assertHolds } from '../fixtures/swarm.ts'
import { deploymentsScenario, shapes } from './deployments.ts'

it('runs and schedules outlast deployments under every kind of fault', slow, async () => {
  const counts = new Map<string, number>()
  await assertHolds(deploymentsScenario('right', counts), 12, counts, [...shapes, 'rollback', 'from a bundle'])
})
