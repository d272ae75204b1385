/** What the write of a run gives to watchers. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { revision } from '../../../../base/identifiers.ts'
import { firstRow, writesOf } from './changes.ts'
import { runOf, type RunRow } from './rows.ts'

it('watchers get a run with its large arguments when these are new, and without them afterwards', () => {
  const watched = (before: RunRow | undefined, after: RunRow): RunRow => {
    const [put] = writesOf('key', before, after)
    assert(put?.kind === 'put')
    return runOf({ key: put.key, value: put.summary ?? put.value, revision: revision(1) }).row
  }
  const [input, other] = [new Uint8Array(1_000).fill(1), new Uint8Array(1_000).fill(2)]
  const row = firstRow({ module: 'm', functionName: 'f', input, startedAtMs: 1, retentionMs: 1, job: undefined })
  assert.deepEqual(watched(undefined, row), row)
  assert.deepEqual(watched(row, { ...row, input: other }).input, other)
  assert.deepEqual(watched(row, { ...row, received: 1 }), { ...row, received: 1, input: new Uint8Array(0) })
})
