/** Transactions on their way to the engine's thread. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { isThorough } from '../../test/support/effort.ts'
import { fc } from '../../test/support/seeded-properties.ts'
import { revision } from '../base/identifiers.ts'
import { checkTransaction } from '../platform/checked-transaction.ts'
import { type PackedTransactions, TransactionPacker, unpackTransactions } from './packed-transactions.ts'

const plain = { noNullPrototype: true }
const key = fc.string({ unit: 'grapheme', minLength: 1 })
const value = fc
  .tuple(fc.constantFrom(0, 1, 100, 70_000, 140_000), fc.nat(255))
  .map(([length, byte]) => new Uint8Array(length).fill(byte))
const condition = fc.oneof(
  fc.record({ kind: fc.constantFrom('absent', 'present'), key }, plain),
  fc.record({ kind: fc.constant('revision'), key, equals: fc.maxSafeNat().map(revision) }, plain),
  fc.record({ kind: fc.constant('value'), key, equals: value }, plain),
)
/** A missing lease arrives as undefined, which the type does not allow to be written out. */
const lease = fc.option(key, { nil: undefined }) as fc.Arbitrary<string>
const operation = fc.oneof(
  fc.record({ kind: fc.constantFrom('get', 'delete'), key }, plain),
  fc.record({ kind: fc.constant('put'), key, value, lease }, plain),
)
const few = { maxLength: 3 }
const transaction = fc.record(
  { conditions: fc.array(condition, few), then: fc.array(operation, few), otherwise: fc.array(operation, few) },
  plain,
)

it('packed transactions arrive unchanged and in order, whatever their sizes', async () => {
  await fc.assert(
    fc.property(fc.array(transaction), (transactions) => {
      const sent: PackedTransactions[] = []
      const packer = new TransactionPacker((packed) => sent.push(packed))
      const checked = transactions.map(checkTransaction)
      for (const each of checked) packer.add(each)
      packer.flush()
      assert.deepEqual(structuredClone(sent).flatMap(unpackTransactions), checked)
    }),
    { numRuns: isThorough ? 100 : 40 },
  )
})
