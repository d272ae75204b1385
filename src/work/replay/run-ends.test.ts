/** What is stored of a failure. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { failureOf } from './run-ends.ts'

it('a stored stack loses the frames below the function, and keeps what a library has appended', () => {
  const below = '\n    at callDurableFunction (call.ts:1:1)\n    at async replay (replayer.ts:1:1)'
  const [own, cause] = ['Error: no\n    at charge (shop.ts:1:1)', '\nCaused by: Error: reset\n    at read (db.ts:1:1)']
  const record = Object.assign(new Error('no'), { stack: own + below + cause + below })
  const thrown = { error: record, record, explanation: 'no', step: undefined }
  failureOf('order', thrown, { reason: 'cleanup', step: 'release' }, false, 0)
  assert.equal(record.stack, own + cause)
})
