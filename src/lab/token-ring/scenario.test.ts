/** The token ring under faults; each claim can fail. SEEDS=5000 runs that many seeds. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { only } from '../../simulator/scenarios/fixtures/only.ts'
import { assertFound, assertHolds } from '../../simulator/scenarios/fixtures/swarm.ts'
import * as broken from './fixtures/broken.ts'
import { type TokenRingOptions, TokenRingRun, tokenRingScenario } from './scenario.ts'

const cases: readonly (readonly [what: string, claim: string, options: TokenRingOptions, seedsMax: number])[] = [
  ['takes a copy of the token for the token', 'one-holder', { machine: broken.takesCopies }, 50],
  ['lets a request in without the token', 'exclusion', { machine: broken.entersWithoutToken }, 20],
  ['lets the same request in twice', 'entered-once', { machine: broken.entersWithoutToken }, 20],
  ['gives the same fencing token twice', 'fencing-grows', { machine: broken.repeatsFencingTokens }, 20],
  ['has a store that compares no fencing tokens', 'no-lost-update', { isFenced: false }, 200],
  ['does not send the token again', 'progress', { machine: broken.neverSendsAgain }, 50],
  ['lets its own in first', 'fairness', { machine: broken.keepsTheTokenAtHome }, 100],
  ['takes silence for the loss of the token', 'token-kept', { machine: broken.givesUpSoon }, 50],
  ['makes tokens by itself', 'generation-given', { machine: broken.makesTokensByItself }, 5],
  ['makes no third token after the second has died', 'token-current', { machine: broken.makesNoThirdToken }, 200],
  ['lets requests wait without bound', 'invariant', { machine: broken.waitsWithoutBound }, 50],
]

describe('the token ring', () => {
  it('keeps its promises under every fault', async () => {
    const outcomes = new Map<string, number>()
    await assertHolds(tokenRingScenario({ counts: outcomes }), 40, outcomes, [
      'entered',
      'left',
      'overtaken',
      'lost',
      'refused',
    ])
  })

  it('costs no more memory after ten idle minutes than after one', () => {
    const [minute, later] = [60_000, 600_000].map((quietMs) => {
      const run = new TokenRingRun({ seed: 3, members: 4, durationMs: 1_000, faults: [] }, { quietMs })
      assert.deepEqual(run.play().violations, [])
      return {
        agenda: run.world.agendaSize,
        states: run.states().map(({ alive, waiting }) => alive.size + waiting.length),
      }
    })
    assert.ok((later?.agenda ?? 99) <= 8, `${later?.agenda} things are still to happen`)
    assert.deepEqual(later?.states, minute?.states)
  })
})

describe('the scenario finds a token ring that', () => {
  for (const [what, claim, options, seedsMax] of cases)
    it(`${what} (${claim})`, () => assertFound(only(tokenRingScenario(options), claim), [claim], seedsMax))
})
