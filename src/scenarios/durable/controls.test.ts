/** The controls of runs, under faults. SEEDS=5000 runs that many seeds; `npm run mutants` plants the bugs that they must find. */
import { it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { assertHolds } from '../fixtures/swarm.ts'
import { controlsScenario } from './controls.ts'

it('messages of starts, tokens, triggers and the rates of groups hold under every kind of fault', slow, async () => {
  const counts = new Map<string, number>()
  await assertHolds(controlsScenario('right', counts), 12, counts, ['messages', 'token', 'triggers', 'worker replaced'])
})
