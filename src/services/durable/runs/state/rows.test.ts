/** The stored form of runs. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../../../../test/support/seeded-properties.ts'
import { isCardumenError } from '../../../../base/cardumen-error.ts'
import { encode } from '../../../../base/codec/codec.ts'
import { revision } from '../../../../base/identifiers.ts'
import { parseTimedKey } from '../../../../store/due-index.ts'
import { decodeRow } from '../../../../store/rows.ts'
import { firstRow } from './changes.ts'
import { appended } from './decisions.ts'
import { encodeRun, inboxPrefixOf, indexKeyOf, readyPrefix, runOf, scoped } from './rows.ts'

const awkward = fc.string({ unit: fc.constantFrom('a', '/', '"', '\\', '0'), maxLength: 4 })

function readyKey(key: string, startedAtMs: number): string {
  const spec = { module: './a.ts', functionName: 'f', input: encode([]), startedAtMs, retentionMs: 0 }
  return indexKeyOf(key, firstRow(spec)) ?? ''
}

describe('the rows of runs', () => {
  it('sort by time in an index, which gives back time and key', () => {
    assert.equal(readyKey('k', 1.5), 'durable/ready/"./a.ts"/0000000000000002/k')
    fc.assert(
      fc.property(awkward, fc.maxSafeNat(), fc.maxSafeNat(), (key, atMs, otherMs) => {
        assert.deepEqual(parseTimedKey(scoped(readyPrefix, './a.ts'), readyKey(key, atMs)), { atMs, key })
        assert.equal(readyKey(key, atMs) < readyKey(key, otherMs), atMs < otherMs)
      }),
    )
  })

  it('keep every version, but do not grow while two alternate', () => {
    let row = firstRow({ module: './a.ts', functionName: 'f', input: encode([]), startedAtMs: 0, retentionMs: 0 })
    for (const version of `a${'bc'.repeat(500)}`) row = appended('k', row, [], version).row
    assert.deepEqual([[...new Set(row.versions)], row.versions.at(-1)], [['a', 'b', 'c'], 'c'])
    assert.ok(row.versions.length <= 32)
  })

  it('give back every field, also one that a later version has added', () => {
    const job = fc.record({ queue: awkward, group: awkward, priority: fc.constantFrom(0, 3), order: fc.nat() })
    const specs = fc.record({
      module: awkward,
      functionName: awkward,
      input: fc.uint8Array(),
      startedAtMs: fc.nat(),
      retentionMs: fc.constantFrom(5, Infinity),
      delayMs: fc.nat(),
      added: awkward,
    })
    fc.assert(
      fc.property(specs, fc.option(job, { nil: undefined }), (spec, placed) => {
        const row = { ...firstRow({ ...spec, job: placed && { ...placed } }), pages: 1, received: 2, losses: 3 }
        assert.deepEqual(runOf({ key: 'k', value: encodeRun(row), revision: revision(1) }).row, row)
      }),
    )
  })

  it('of one run never lie under the prefix of another', () => {
    fc.assert(
      fc.property(
        awkward,
        awkward,
        (key, more) => inboxPrefixOf(key + more).startsWith(inboxPrefixOf(key)) === (more === ''),
      ),
    )
  })

  it('are refused by name if they are malformed or have a later format', () => {
    assert.throws(() => decodeRow({ key: 'the-key', value: encode([2, {}]) }), { code: 'state-newer' })
    fc.assert(
      fc.property(fc.uint8Array(), (value) =>
        assert.throws(
          () => decodeRow({ key: 'the-key', value }),
          (error) => isCardumenError(error) && error.message.includes('the-key'),
        ),
      ),
    )
  })
})
