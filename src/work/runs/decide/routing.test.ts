/** The order of releases, and which of them gets a run. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import type { Address } from '../../../base/identifiers.ts'
import { checkRelease } from '../../../base/name.ts'
import { rankAmong } from '../code/release-order.ts'
import { type LiveCode, routeAmong } from './routing.ts'

describe('releases that appear in this order', () => {
  for (const [appearing, ordered] of [
    ['1.10 1.9 v1.9.1 2', '1.9 v1.9.1 1.10 2'],
    ['f3a 9c1 0ab', 'f3a 9c1 0ab'],
    ['2026-12-26.2 hotfix 2026-12-26.1', '2026-12-26.1 2026-12-26.2 hotfix'],
    ['5 4 3 6', '3 4 5 6'],
    ['e41b7a0 8351902 2046917', 'e41b7a0 8351902 2046917'],
    ['8351902 e41b7a0 2046917 1.0.0', '8351902 e41b7a0 2046917 1.0.0'],
    ['e41b7a0 83519021 20469170', 'e41b7a0 83519021 20469170'],
    ['e41b7a0 412 411', 'e41b7a0 411 412'],
    ['20261227 hotfix 20261226', '20261226 20261227 hotfix'],
  ] as const)
    it(`${appearing} count as ${ordered}`, () => {
      let known: { release: string; rank: number }[] = []
      for (const release of appearing.split(' '))
        known = [...known, { release, rank: rankAmong(known, release) }].toSorted(
          (left, right) => left.rank - right.rank,
        )
      assert.equal(known.map(({ release }) => release).join(' '), ordered)
      assert.ok(known.every(({ rank }) => rank > 0))
    })
})

it('a release is a short text without spaces', () => {
  for (const release of ['', 'a b', 'a\n', 'a'.repeat(129), 7])
    assert.throws(() => checkRelease('release', release), { code: 'option-invalid' })
})

describe('a run goes', () => {
  const cases: readonly (readonly [string, Partial<LiveCode>[], string[], number, string])[] = [
    ['to the newest version', [{}, {}, {}], [], 1, '3'],
    ['to an older one if it does not fit the newest', [{}, {}, {}], ['3'], 1, '2'],
    ['never below what it has seen while that is alive', [{}, {}, {}], ['2', '3'], 2, '3, in vain'],
    ['to older code in a rollback', [{}, {}], [], 3, '2'],
    ['past a version that fails to load', [{}, { isFailing: true }], [], 1, '1'],
    ['to a version that fails to load if it has seen it', [{}, { isFailing: true }], [], 2, '2'],
    ['to a member that stands by if no other has its version', [{ isStandby: true }, {}], ['2'], 1, '1'],
  ]
  for (const [fact, live, misfits, seenRank, expected] of cases)
    it(fact, () => {
      const candidates = live.map((code, at) => ({
        version: String(at + 1),
        rank: at + 1,
        worker: { address: `m${at}#1` as Address },
        ...code,
      }))
      const { eligible, mayFit } = routeAmong(candidates, { module: './shop.ts', misfits }, seenRank)
      assert.equal(eligible.map(({ version }) => version).join() + (mayFit ? '' : ', in vain'), expected)
    })
})
