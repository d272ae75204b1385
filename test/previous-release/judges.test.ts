/** The checks against the previous release can fail. `main.ts` runs the checks themselves. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { checkOut } from './checkout.ts'
import { type Entry, violations } from './ledger.ts'

const began = (id: string, by: string): Entry => ({ kind: 'began', id, by, limits: { queue: 1 } })
const accepted: Entry = { kind: 'accepted', id: 'a', by: 'old' }
const ended: Entry = { kind: 'ended', id: 'a', by: 'old' }
const confirmed: Entry = { kind: 'confirmed', id: 'a', by: 'old' }
const killed: Entry = { kind: 'killed', by: 'old' }

it('the ledger finds lost work, repeated work and an exceeded limit', () => {
  assert.deepEqual(violations([accepted, began('a', 'old'), ended, began('b', 'new')]), [])
  assert.match(violations([accepted, began('a', 'old')]).join(), /a was lost/)
  assert.match(violations([began('a', 'old'), ended, began('a', 'new')]).join(), /again on new/)
  assert.match(violations([began('a', 'old'), began('b', 'new')]).join(), /2 at once/)
})

it('a crash frees its slots, and excuses a repetition unless a caller had the result', () => {
  assert.deepEqual(violations([began('a', 'old'), killed, began('b', 'new')]), [])
  assert.deepEqual(violations([began('a', 'old'), ended, killed, began('a', 'new')]), [])
  assert.match(violations([began('a', 'old'), ended, confirmed, killed, began('a', 'new')]).join(), /again on new/)
})

it('a checkout without the commit of a release says how to get it', async () => {
  await assert.rejects(checkOut({ version: '0.0.1', commit: '0'.repeat(40) }, 'unused'), /0\.0\.1.*--unshallow/)
})
