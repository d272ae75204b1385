/** A plain request reads nothing but its runs, yet obeys every change that another process has made since its last. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { expanded } from '../../src/engines/postgres/connection/database.ts'
import { bytes, failsWith } from '../conformance/engine-assertions.ts'
import { changeOf, done, hourMs, keysOf, workerKey } from '../conformance/run-store-bed.ts'
import { furtherVariant } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { PostgresRunBed } from '../support/postgres-run-bed.ts'
import { editRoutine } from './fixtures/routines.ts'

const whilePresent = [{ kind: 'present', key: workerKey }] as const

describe('the surveys of PostgreSQL', needsPostgres, () => {
  let server: TestPostgres
  before(async () => (server = await TestPostgres.start()))
  after(() => server.close())

  const claim = async (bed: PostgresRunBed) => (await bed.store.claim(bed.offer())).runs

  /** Afterwards, `bed.engine` knows all that a further job needs. */
  async function runJobs(bed: PostgresRunBed, name: string): Promise<void> {
    for (let index = 0; index < 3; index++) {
      await bed.engine.transact({ conditions: whilePresent, then: [], runs: [bed.creation(`${name}-${index}`)] })
      const runs = (await claim(bed)).map((run) => changeOf(run, done))
      assert.equal(runs.length, 1)
      assert((await bed.engine.transact({ conditions: whilePresent, then: [], runs })).succeeded)
    }
  }

  it('are not repeated for further plain jobs', async () => {
    await using bed = await PostgresRunBed.on(server)
    await runJobs(bed, 'first')
    await editRoutine(server, bed.engine, 'apply_runs', /needs_survey := true/, "raise 'surveyed'")
    await runJobs(bed, 'second')
  })

  const otherStarts = (bed: PostgresRunBed, ...given: Parameters<PostgresRunBed['creation']>) =>
    bed.other.transact({ then: [], runs: [bed.creation(...given)] })

  const changes: Readonly<Record<string, (bed: PostgresRunBed) => Promise<void>>> = {
    async 'a pause'(bed) {
      await bed.start({ a: {} })
      await bed.other.runs.changeQueue(bed.queue, { kind: 'pause', untilMs: bed.nowMs() + hourMs })
      assert.deepEqual(await claim(bed), [])
    },
    async 'a limit, which counts the next end'(bed) {
      await bed.start({ a: {} })
      const runs = await claim(bed)
      await bed.other.runs.changeQueue(bed.queue, { kind: 'limit', limits: { concurrency: 1 } })
      await bed.write(...runs.map((run) => changeOf(run, done)))
      await bed.start({ b: {}, c: {} })
      assert.deepEqual(keysOf(await claim(bed)), ['b'])
    },
    async 'a reader of the endings'(bed) {
      await bed.start({ a: {} })
      const runs = await claim(bed)
      const { cursor } = await bed.other.runs.endings(bed.queue)
      await bed.write(...runs.map((run) => changeOf(run, done)))
      assert.deepEqual(keysOf((await bed.other.runs.endings(bed.queue, cursor)).endings), ['a'])
    },
    async 'a new lane'(bed) {
      await otherStarts(bed, 'a', { priority: 7 })
      assert.deepEqual(keysOf(await claim(bed)), ['a'])
    },
    async 'a lowered floor'(bed) {
      await otherStarts(bed, 'a', { dueMs: 1 })
      assert.deepEqual(keysOf(await claim(bed)), ['a'])
    },
    async 'a raised floor'(bed) {
      await otherStarts(bed, 'late', { dueMs: bed.nowMs() })
      assert.deepEqual(await bed.claim(), ['late'])
      await bed.start({ a: {} })
      assert.deepEqual(await bed.claim(), ['a'])
    },
    async "the deletion of the worker's key"(bed) {
      await bed.start({ a: {} })
      await bed.other.delete(workerKey)
      assert.deepEqual(await claim(bed), [])
    },
    async "the end of the worker's lease"(bed) {
      const lease = await bed.other.grantLease({ ttlMs: 60_000 })
      await bed.other.put(workerKey, bytes(''), { lease: lease.id })
      await runJobs(bed, 'leased')
      await bed.start({ a: {} })
      await lease.revoke()
      assert.deepEqual(await claim(bed), [])
    },
    async 'the closing of the system'(bed) {
      await server.sql(expanded("select @.transfer_step(null, '{}', 'moved')", bed.engine.database.address.schema))
      await failsWith(bed.start({ a: {} }), 'state-in-use')
    },
  }
  for (const [name, change] of Object.entries(changes)) {
    it(`are outdated by ${name}`, async () => {
      await using bed = await PostgresRunBed.on(server)
      await runJobs(bed, 'first')
      await change(bed)
    })

    it(`would miss ${name} if the stamp stayed the same`, furtherVariant, async () => {
      await using bed = await PostgresRunBed.on(server)
      await editRoutine(server, bed.engine, 'apply_runs', /pg_sequence_last_value\(\S+survey_stamp'::regclass\)/g, '0')
      await runJobs(bed, 'first')
      await assert.rejects(change(bed), assert.AssertionError)
    })
  }

  const bell = (version: number) => [{ name: 'bell', version }]
  for (const [what, conditions, isAccepted] of [
    ['its version', () => ({}), true],
    ['an older version', (version: number) => ({ ifVersion: version - 1 }), false],
    ['a later version', (version: number) => ({ ifVersion: version + 1 }), false],
    ["its part's version", (version: number) => ({ ifParts: bell(version) }), true],
    ['the absence of its part', () => ({ ifParts: bell(0) }), false],
    ['the absence of another part', () => ({ ifParts: [{ name: 'other', version: 0 }] }), true],
  ] as const)
    for (const limits of [{}, { concurrency: 2 }])
      it(`leave an end that expects ${what} ${isAccepted ? 'accepted' : 'refused'} under ${JSON.stringify(limits)}`, async () => {
        await using bed = await PostgresRunBed.on(server)
        await bed.limit(limits)
        await runJobs(bed, 'first')
        const parts = [{ name: 'bell', value: bytes('') }]
        const creations = ['a', 'b'].map((key) => ({ ...bed.creation(key, { state: 'running' }), parts }))
        const version = await bed.write(...creations)
        const [a, b] = [changeOf(await bed.read('a'), done), changeOf(await bed.read('b'), done)]
        const results = await Promise.all([bed.isAccepted({ ...a, ...conditions(version) }), bed.isAccepted(b)])
        assert.deepEqual(results, [isAccepted, true])
        assert.equal((await bed.read('a')).facts.state, isAccepted ? 'done' : 'running')
        await bed.start({ c: {}, d: {} })
        assert.equal((await claim(bed)).length, isAccepted || !('concurrency' in limits) ? 2 : 1)
      })

  it('are repeated for a run that is older than all before it', async () => {
    await using bed = await PostgresRunBed.on(server)
    await runJobs(bed, 'first')
    await bed.start({ a: { dueMs: 1 } })
    assert.deepEqual(await bed.claim(), ['a'])
  })
})
