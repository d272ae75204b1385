/** Reading the rows of tickets, whatever they contain. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { encode } from '../../base/codec/codec.ts'
import { address, incarnation, memberId, revision } from '../../base/identifiers.ts'
import { encodeTicket, holdersOf, readTicket, ticketKey, type TicketRow } from './tickets.ts'

const self = address(memberId('m1'), incarnation(3))
const key = ticketKey('00ab', self, 7)
const row: TicketRow = {
  path: '/a',
  kind: 'semaphore',
  units: 9,
  count: 1,
  priority: 0,
  sinceMs: 1,
  isTry: false,
  offset: 2,
}
const read = (value: Uint8Array) => readTicket({ key, value, revision: revision(2 ** 42) })

describe('the row of a ticket', () => {
  it('has the key under which members of every version look for it', () =>
    assert.equal(key, 'lock-ticket/f/00ab/m1#3/7'))

  it('gives an exact token at the greatest revision', () =>
    assert.partialDeepStrictEqual(read(encodeTicket(row)), { ...row, id: '00ab', address: self, token: 2 ** 52 + 2 }))

  it('blocks those behind it if it is malformed or of a later version', async () => {
    const values = fc.oneof(
      fc.uint8Array(),
      fc.array(fc.integer()).map(encode),
      fc.constant(encode({ ...row, version: 2 })),
    )
    await fc.assert(fc.property(values, (value) => holdersOf([read(value), read(encodeTicket(row))]).length === 1))
  })
})
