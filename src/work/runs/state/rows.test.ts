/** The stored form of runs. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { encode } from '../../../base/codec/codec.ts'
import type { Address } from '../../../base/identifiers.ts'
import { decodeRow } from '../../../core/store/row-formats.ts'
import { firstRow } from './run-transactions.ts'
import { appended } from '../decide/owner-decisions.ts'
import { putOf } from './run-facts.ts'
import { runOf, type RunRow, type StoredState } from './rows.ts'

const awkward = fc.string({ unit: fc.constantFrom('a', '/', '"', '\\', '0'), maxLength: 4 })

describe('the rows of runs', () => {
  it('have their arguments written only when these are new, and a page for each commit of steps', () => {
    const row = firstRow({
      module: './a.ts',
      functionName: 'f',
      input: new Uint8Array(1_000),
      startedAtMs: 0,
      retentionMs: 0,
    })
    const entry = {
      kind: 'done',
      type: 'step',
      name: 'a',
      occurrence: 0,
      atMs: 1,
      attempt: 1,
      value: new Uint8Array(500),
    } as const
    const grown = appended(row, [entry], 'v')
    const { input, details } = putOf(grown.row, row)
    assert.deepEqual([input, grown.parts.map(({ name }) => name)], [undefined, ['journal/00000000']])
    assert.ok(details.length < 100)
    assert.ok(putOf({ ...row, input: new Uint8Array(1) }, row).input)
  })

  it('keep every version, but do not grow while two alternate', () => {
    let row = firstRow({ module: './a.ts', functionName: 'f', input: encode([]), startedAtMs: 0, retentionMs: 0 })
    for (const version of `a${'bc'.repeat(500)}`) row = appended(row, [], version).row
    assert.deepEqual([[...new Set(row.versions)], row.versions.at(-1)], [['a', 'b', 'c'], 'c'])
    assert.ok(row.versions.length <= 32)
  })

  it('give back every field, also one that a later version has added', async () => {
    const job = fc.record({ queue: fc.constant('q'), group: awkward, priority: fc.constantFrom(0, 3), order: fc.nat() })
    const specs = fc.record({
      module: awkward,
      functionName: awkward,
      input: fc.uint8Array(),
      startedAtMs: fc.nat(),
      retentionMs: fc.constantFrom(5, Infinity),
      delayMs: fc.nat(),
      added: awkward,
    })
    await fc.assert(
      fc.property(specs, fc.option(job, { nil: undefined }), (spec, placed) => {
        const row = { ...firstRow({ ...spec, job: placed && { ...placed } }), pages: 1, received: 2, losses: 3 }
        const { facts, details, input = assert.fail() } = putOf(row)
        assert.deepEqual(runOf({ key: 'k', version: 1, facts, details, input }).row, row)
      }),
    )
  })

  it('keep the states and fields that are stored by position, with all their details', () => {
    const owner = 'worker' as Address
    const value = encode(1)
    const retries = { attempts: Infinity, initialMs: 0, factor: 1.5, maxMs: 9 }
    const states: StoredState[] = [
      { kind: 'ready', sinceMs: 0 },
      { kind: 'ready', sinceMs: 1, isInterrupted: true },
      { kind: 'running', owner },
      { kind: 'running', owner, sinceMs: 0 },
      { kind: 'running', owner, trouble: 'slow' },
      { kind: 'done', atMs: 2, value },
      { kind: 'done', atMs: 2, value, mayBeUndone: true },
      { kind: 'cancelled', atMs: 2, value },
    ]
    const extras: Partial<RunRow>[] = [
      {},
      { startId: 'a-1', retries, hasSteps: true, recorded: { atMs: 3, members: ['m'] }, recordedBy: 's 0.1.0' },
      { retries: { ...retries, jitter: 0.5 } },
    ]
    const first = firstRow({ module: 'm', functionName: 'f', input: value, startedAtMs: 0, retentionMs: 0 })
    for (const row of states.flatMap((state) => extras.map((extra) => ({ ...first, ...extra, state })))) {
      const { facts, details, input = assert.fail() } = putOf(row)
      assert.deepEqual(runOf({ key: 'k', version: 1, facts, details, input }).row, row)
    }
  })

  it('are refused by name if they are malformed or have a later format', async () => {
    assert.throws(() => decodeRow({ key: 'the-key', value: encode([2, {}]) }), { code: 'state-newer' })
    await fc.assert(
      fc.property(fc.uint8Array(), (value) =>
        assert.throws(
          () => decodeRow({ key: 'the-key', value }),
          (error) => isCardumenError(error) && error.message.includes('the-key'),
        ),
      ),
    )
  })
})
