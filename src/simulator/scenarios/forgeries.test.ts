/** Forged capabilities. SEEDS=5000 runs so many seeds. */
import { describe, it } from 'node:test'
import { assertFound, assertHolds } from './fixtures/swarm.ts'
import { forgeriesScenario } from './forgeries.ts'

describe('a forged capability', () => {
  it('is refused before anything runs', () => assertHolds(forgeriesScenario(), 3))

  it('is found opening something where it is no forgery', () =>
    assertFound(forgeriesScenario('given'), ['capability'], 3))
})
