/** The line that describes an error. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { errorLineOf, explanationOf } from './error-details.ts'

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

it('explains an error by the errors that it wraps, and names each once', () => {
  const [declined, closed] = [new Error('card declined'), new Error('connection closed')]
  for (const [text, error] of Object.entries({
    'Suppressed. (card declined; connection closed)': new SuppressedError(closed, declined, 'Suppressed.'),
    'All failed (card declined)': new AggregateError([declined, declined], 'All failed'),
    'First: card declined': new AggregateError([declined], 'First: card declined'),
    'AggregateError: card declined': new AggregateError([declined]),
    RangeError: new RangeError(),
  }))
    assert.equal(explanationOf(error), text)
})
