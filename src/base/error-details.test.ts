/** The line that describes an error. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fc } from '../../test/support/seeded-properties.ts'
import { CardumenError } from './cardumen-error.ts'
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
    'No charge (card declined)': new Error('No charge', { cause: declined }),
    'No charge (offline)': new Error('No charge', { cause: 'offline' }),
    'No charge': new Error('No charge', { cause: { body: 'a whole response' } }),
    'fetch failed (connection closed)': new Error('fetch failed', { cause: new AggregateError([closed]) }),
    'Refused.': new CardumenError('input-refused', 'Refused.', { cause: new Error('only for operators') }),
  }))
    assert.equal(explanationOf(error), text)
})

it('names every error of a small tree once, however they are wrapped', async () => {
  const wrappers: readonly ((message: string, inner: Error, other: Error) => Error)[] = [
    (message, inner) => new Error(message, { cause: inner }),
    (message, inner, other) => new AggregateError([other, inner], message),
    (message, inner, other) => new SuppressedError(inner, other, message),
    (message, inner, other) => new SuppressedError(other, inner, message),
  ]
  const layers = fc.array(fc.tuple(fc.constantFrom(...wrappers), fc.boolean()), { maxLength: 5 })
  await fc.assert(
    fc.property(layers, (drawn) => {
      const other = new Error('<root>')
      const error = drawn.reduce((inner, [wrap, isEmpty], at) => wrap(isEmpty ? '' : `<${at}>`, inner, other), other)
      const expected = ['<root>', ...drawn.flatMap(([, isEmpty], at) => (isEmpty ? [] : `<${at}>`))]
      assert.deepEqual(explanationOf(error).match(/<\w+>/g)?.toSorted(), expected.toSorted())
    }),
  )
})

it('bounds what it adds for a cycle, a long chain and a large cause', () => {
  const cycle = new AggregateError([], 'Again')
  cycle.errors.push(cycle, cycle, cycle)
  assert.equal(explanationOf(cycle), 'Again')
  let chain = new Error('x'.repeat(100_000))
  for (let at = 0; at < 10_000; at++) chain = new Error(`${at}${'x'.repeat(2_000)}`, { cause: chain })
  assert.ok(explanationOf(chain).length < 12_000)
})
