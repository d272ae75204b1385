/** What waits in memory for an engine that is away. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { PendingOutput } from './pending-output.ts'

it('lines that pile up are dropped from the oldest, and a line says how many', () => {
  const pending = new PendingOutput()
  for (let atMs = 0; atMs < 1_000; atMs++) pending.add({ kind: 'line', atMs, level: 'log', text: 'x'.repeat(8_000) })
  const [notice, ...kept] = pending.parts().flatMap((part) => part.filter((item) => item.kind === 'line'))
  assert.equal(notice?.text, `[${1_000 - kept.length} lines were left out while the engine did not answer]`)
  assert.deepEqual([kept[0]?.atMs, kept.at(-1)?.atMs], [1_000 - kept.length, 999])
})
