/** What the audit keeps, in the real engine: its order, its bound, and what it does when the engine refuses. */
import assert from 'node:assert/strict'
import { rm } from 'node:fs/promises'
import { after, before, beforeEach, describe, it } from 'node:test'
import { notQuick, slow } from '../../../test/support/effort.ts'
import { temporaryFolder } from '../../../test/support/temporary-folder.ts'
import type { Engine } from '../../platform/engine.ts'
import { openSqliteEngine } from '../../engines/sqlite/sqlite-engine.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { address, incarnation, memberId } from '../../base/identifiers.ts'
import { Audit, type AuditNote, type AuditRecord, auditRowsMax, auditTrimEvery } from './audit.ts'
import { HandClock } from '../fixtures/hand-clock.ts'
import { chunksOf } from '../../base/chunks.ts'

const atOnce = 32
const caller = address(memberId('caller'), incarnation(7))

describe('the audit', () => {
  let folder: string
  let engine: Engine
  let clock: HandClock

  before(async () => {
    folder = temporaryFolder().path
    engine = await openSqliteEngine({ folder })
  })
  beforeEach(async () => {
    clock = new HandClock()
    for (;;) {
      const { entries } = await engine.list('audit/', { entriesMax: 128 })
      if (entries.length === 0) break
      await engine.transact({ then: entries.map(({ key }) => ({ kind: 'delete', key })) })
    }
  })
  after(async () => {
    await engine.close()
    await rm(folder, { recursive: true, force: true })
  })

  it('records who did what to which object, as which user, and when', notQuick, async () => {
    await auditOf('server').record({ ...note('/mail'), what: 'revoked', object: 3, branch: 'ab' })
    assert.deepEqual(await read(), [
      { what: 'revoked', who: caller, user: 'ada', name: '/mail', object: 3, branch: 'ab', atMs: clock.wallMs() },
    ])
  })

  it('lists the records of all writers, newest first', async () => {
    const [one, other] = [auditOf('one'), auditOf('other')]
    await one.record(note('/1'))
    await clock.advance(5)
    await other.record(note('/2'))
    await clock.advance(5)
    await one.record(note('/3'))
    assert.deepEqual(
      (await read()).map(({ name }) => name),
      ['/3', '/2', '/1'],
    )
    assert.deepEqual(
      (await read({ entriesMax: 2 })).map(({ name }) => name),
      ['/3', '/2'],
    )
    assert.deepEqual(await read({ entriesMax: 0 }), [])
  })

  it('has a row of a transaction only where the transaction was executed', async () => {
    const audit = auditOf('server')
    const change = (name: string) => ({ then: [audit.operation(note(name))] })
    await engine.transact({ conditions: [{ kind: 'present', key: 'no such key' }], ...change('/not done') })
    await engine.transact(change('/done'))
    assert.deepEqual(
      (await read()).map(({ name }) => name),
      ['/done'],
    )
  })

  it('reads each name of a shared row as a record, and counts each towards its bound', slow, async () => {
    const audit = auditOf('server')
    const names = Array.from({ length: 2 * auditRowsMax }, (_, index) => `/${index}`)
    for (const [first = '', ...more] of chunksOf(names, 100)) {
      await engine.transact({ then: [audit.operation(note(first), more)] })
      await Promise.all([audit.settled(), clock.advance(1)])
    }
    const records = await read({ entriesMax: names.length })
    assert.ok(
      records.length >= auditRowsMax && records.length <= auditRowsMax + 2 * auditTrimEvery,
      `${records.length} records`,
    )
    assert.deepEqual(
      records.map(({ atMs: _, ...record }) => record).toReversed(),
      names.slice(-records.length).map((name) => ({ ...note(name), user: 'ada' })),
    )
  })

  it('says of an act that failed after it was recorded that it failed', async () => {
    const recorded = await auditOf('server').record(note('/kept'))
    await recorded.failed('directory-not-empty')
    assert.deepEqual(
      (await read()).map(({ failed }) => failed),
      ['directory-not-empty'],
    )
  })

  it('fails where the engine does, so that nothing goes unrecorded in silence', async () => {
    const broken = { ...engineOver(engine), transact: () => Promise.reject(new CardumenError('disk-full', 'full')) }
    await assert.rejects(auditOf('server', broken).record(note('/x')), { code: 'disk-full' })
  })

  it('keeps the newest 10,000 rows when two writers write and trim at once', slow, async () => {
    await fill(auditRowsMax)
    await clock.advance(1_000_000)
    const writers = [auditOf('one'), auditOf('other')]
    const each = 2 * auditTrimEvery + 32
    await Promise.all(writers.map((audit, index) => writeMany(audit, `/writer ${index}`, each)))
    await Promise.all(writers.map((audit) => audit.settled()))
    const records = await read({ entriesMax: 20_000 })
    assert.ok(records.length <= auditRowsMax + 2 * auditTrimEvery, `${records.length} rows`)
    assert.ok(records.length >= auditRowsMax, `${records.length} rows`)
    assert.equal(records.filter(({ name }) => name?.startsWith('/writer')).length, 2 * each)
  })

  it(
    'is kept at its bound by a busy writer that reads only recent rows, also beside a slower clock',
    slow,
    async () => {
      await fill(auditRowsMax)
      let rowsRead = 0
      const list: Engine['list'] = async (prefix, options) => {
        const listing = await engine.list(prefix, options)
        rowsRead += listing.entries.length
        return listing
      }
      const behind = auditOf('behind')
      const lateClock = clock
      clock = new HandClock()
      await clock.advance(1_000_000)
      const busy = auditOf('busy', { ...engineOver(engine), list })
      for (let round = 0; round < 8; round++) {
        if (round === 4) rowsRead = 0
        await Promise.all([clock.advance(10), lateClock.advance(10)])
        await Promise.all([writeMany(busy, '/busy', auditTrimEvery), writeMany(behind, '/behind', auditTrimEvery)])
        await Promise.all([busy.settled(), behind.settled()])
      }
      assert.ok(rowsRead <= 3 * 4 * auditTrimEvery, `${rowsRead} rows read`)
      const records = await read({ entriesMax: 20_000 })
      assert.ok(
        records.length >= auditRowsMax && records.length <= auditRowsMax + 2 * auditTrimEvery,
        `${records.length} rows`,
      )
      assert.equal(records.filter(({ name }) => name !== undefined).length, 16 * auditTrimEvery)
    },
  )

  it('is trimmed by the first act of a new writer, so that short-lived members do not fill it', slow, async () => {
    await fill(auditRowsMax + 300)
    const audit = auditOf('short')
    await audit.record(note('/one act'))
    await audit.settled()
    const { length } = await read({ entriesMax: 20_000 })
    assert.ok(length <= auditRowsMax + 1, `${length} rows`)
  })

  it('keeps a rare act however many of another follow', async () => {
    const audit = auditOf('server')
    await audit.record({ ...note('/payroll'), what: 'revoked' })
    const names = Array.from({ length: auditRowsMax - 1 }, String)
    for (let round = 0; round < 2; round++) await engine.transact({ then: [audit.operation(note('/many'), names)] })
    const next = auditOf('next')
    await next.record({ ...note('order-1'), what: 'retried' })
    await Promise.all([audit.settled(), next.settled()])
    const records = await read()
    assert.deepEqual([records.length, records.at(-1)?.what], [auditRowsMax + 2, 'revoked'])
  })

  it('skips malformed rows', notQuick, async () => {
    for (const [index, text] of ['', 'null', '[]', '{"what":1}', 'not json'].entries())
      await engine.put(`audit/000000000000${index}/x#1/0`, new TextEncoder().encode(text))
    await auditOf('server').record(note('/real'))
    assert.deepEqual(
      (await read()).map(({ name }) => name),
      ['/real'],
    )
  })

  function auditOf(name: string, over: Engine = engine): Audit {
    const self = address(memberId(name), incarnation(1))
    return new Audit({ engine: over, clock, self, userOf: (of) => (of === caller ? 'ada' : undefined) })
  }

  async function read(options: { readonly entriesMax?: number } = {}): Promise<readonly AuditRecord[]> {
    const records: AuditRecord[] = []
    for await (const record of auditOf('reader').read(options)) records.push(record)
    return records
  }

  async function fill(rows: number): Promise<void> {
    const value = new TextEncoder().encode(JSON.stringify({ what: 'entered', who: caller, atMs: 1, user: 'old' }))
    for (let at = 0; at < rows; at += 128) {
      const count = Math.min(128, rows - at)
      const key = (index: number): string => `audit/0000000000001/old#1/${String(at + index).padStart(9, '0')}`
      await engine.transact({
        then: Array.from({ length: count }, (_, index) => ({ kind: 'put', key: key(index), value })),
      })
    }
  }
})

/** Several at once, like concurrent calls. */
async function writeMany(audit: Audit, name: string, count: number): Promise<void> {
  for (let written = 0; written < count; written += atOnce)
    await Promise.all(Array.from({ length: atOnce }, () => audit.record(note(name))))
}

function note(name: string): AuditNote {
  return { what: 'entered', who: caller, name }
}

/** Its methods are on its class, which a spread would leave behind. */
function engineOver(engine: Engine): Engine {
  return {
    systemId: engine.systemId,
    failure: undefined,
    background: engine.background,
    runs: engine.runs,
    ...{ get: engine.get.bind(engine), list: engine.list.bind(engine), transact: engine.transact.bind(engine) },
    ...{ put: engine.put.bind(engine), delete: engine.delete.bind(engine), watch: engine.watch.bind(engine) },
    ...{
      grantLease: engine.grantLease.bind(engine),
      suspect: engine.suspect.bind(engine),
      close: engine.close.bind(engine),
    },
    [Symbol.asyncDispose]: () => engine.close(),
  }
}
