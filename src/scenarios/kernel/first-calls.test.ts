/** First calls over new links. SEEDS=5000 runs that many seeds. */
import { describe, it } from 'node:test'
import { isThorough } from '../../../test/support/effort.ts'
import { firstCallsScenario } from './first-calls.ts'
import { assertFound, assertHolds } from '../fixtures/swarm.ts'

describe('the first call over a new link', () => {
  it('arrives with the link, whatever was lost before', () => assertHolds(firstCallsScenario(), isThorough ? 3 : 2))

  it('is reported as late if its handler is slow', () => assertFound(firstCallsScenario(1_000), ['prompt'], 3))
})
