/** The line that describes an error. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { errorLineOf } from './error-details.ts'

it('has the codes of an error and its causes, and the inner errors if there is no message', () => {
  const error = (message: string, fields: object): Error => Object.assign(new Error(message), fields)
  for (const [line, each] of Object.entries({
    'Error: refused (code P2002, status 402)': error('refused', { code: 'P2002', response: { status: 402 } }),
    'Error: HTTP 503': error('HTTP 503', { status: 503 }),
    'Error: fetch failed (code ENOTFOUND)': error('fetch failed', { cause: error('', { code: 'ENOTFOUND' }) }),
    'Error (code EPIPE)': error('', { code: 'EPIPE' }),
    'AggregateError: one; two': new AggregateError([new Error('one'), new Error('two')]),
  }))
    assert.equal(errorLineOf(each), line)
})
