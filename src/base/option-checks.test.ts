/** The nearest name that a warning or a refusal offers for a misspelt option. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { checkCount, checkOptionNames } from './option-checks.ts'

const names = ['signal', 'timeoutMs', 'on', 'name', 'nameRights', 'leaseTtlMs']

describe('a misspelt option', () => {
  for (const [given, meant] of [
    ['timeout', 'timeoutMs'],
    ['timeoutMS', 'timeoutMs'],
    ['singal', 'signal'],
    ['abortSignal', 'signal'],
    ['nmae', 'name'],
    ['no', 'on'],
    ['nameRight', 'nameRights'],
    ['leaseTtl', 'leaseTtlMs'],
    ['concurrency', undefined],
  ] as const) {
    it(`"${given}" is taken for ${meant ?? 'no other'}`, () => {
      assert.throws(
        () => checkOptionNames('join', { [given]: 1 }, names),
        (error: { readonly hint?: string }) => error.hint === (meant && `Did you mean "${meant}"?`),
      )
    })
  }
})

it('a count is a whole number within its bounds, which the refusal names', () => {
  for (const count of [1, 3]) checkCount('copies', count, 1, 3)
  for (const count of [0, 4, 1.5, '2', Number.NaN, undefined])
    assert.throws(() => checkCount('copies', count, 1, 3), { code: 'option-invalid', message: /from 1 to 3\.$/ })
  assert.throws(() => checkCount('offset', -1), { message: 'offset is -1; it must be a whole number, 0 or more.' })
  assert.throws(() => checkCount('offset', 2 ** 53), { message: /from 0 to 9007199254740991/ })
})
