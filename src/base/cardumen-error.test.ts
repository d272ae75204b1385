/** `isCardumenError`, with a second instance of its module in the place of another copy of the package. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isCardumenError } from './cardumen-error.ts'

it('an error from another copy of the package is recognised, and one that only has its fields is not', async () => {
  const copy = (await import(
    `${import.meta.resolve('./cardumen-error.ts')}?copy`
  )) as typeof import('./cardumen-error.ts')
  const error = new copy.CardumenError('run-unknown', 'There is no such run.')
  assert.ok(isCardumenError(error, 'run-unknown'))
  assert.equal(isCardumenError(error, 'run-ended'), false)
  assert.ok(!isCardumenError(Object.assign(new Error(error.message), error)))
})
