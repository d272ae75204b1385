/** No lock holds up the renewal of a lease, whatever else its thread has to do meanwhile. */
import assert from 'node:assert/strict'
import { after, before, describe, it } from 'node:test'
import { Worker } from 'node:worker_threads'
import pg from 'pg'
import { keyLock } from '../../src/engines/postgres/system/commit-order-sql.ts'
import { expanded } from '../../src/engines/postgres/connection/database.ts'
import { openPostgresEngine } from '../../src/engines/postgres/postgres-engine.ts'
import { routinesSql } from '../../src/engines/postgres/postgres-schema.ts'
import type { StandingRequest } from '../../src/engines/standing-writes.ts'
import { poolerLocationOf } from '../../src/core/node/hosts/pooler-location.ts'
import { bytes, textOf } from '../conformance/engine-assertions.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'

const advisoryLocks = [...new Set(routinesSql.match(/\d{10}, '@.kv'::regclass::oid::int/g)), keyLock("'held'")]

describe('a lease on PostgreSQL', { ...needsPostgres, concurrency: true }, () => {
  let server: TestPostgres
  before(async () => (server = await TestPostgres.start()))
  after(() => server.close())

  /** An engine that holds the key "held", and two sessions of an administrator. */
  async function holder(isPooled: boolean) {
    const stack = new AsyncDisposableStack()
    const pooler = isPooled ? await poolerLocationOf(stack.use(temporaryFolder()).path, server, true) : undefined
    const engine = stack.use(await openPostgresEngine({ address: server.newSystem(), pooler }))
    const session = async () => {
      const client = stack.adopt(new pg.Client(server.url), (each) => each.end())
      await client.connect()
      return async (text: string) =>
        (await client.query<{ value: string }>(expanded(text, engine.database.address.schema))).rows
    }
    const [sql, maintain] = [await session(), await session()]
    const lease = await engine.grantLease({ ttlMs: 400 })
    await engine.put('held', bytes('x'), { lease: lease.id })
    const beat = async () => Number((await sql(`select beat as value from @.leases where id = ${lease.id}`))[0]?.value)
    const renewals = async (what: string) => {
      const first = await beat()
      await until(async () => (await beat()) >= first + 3, `renewals beside ${what}`)
    }
    return { engine, lease, sql, maintain, renewals, [Symbol.asyncDispose]: () => stack.disposeAsync() }
  }

  for (const way of ['directly', "through a host's pooler"]) {
    it(`is renewed ${way} beside each lock, while another has expired`, async () => {
      await using bed = await holder(way !== 'directly')
      const tables = await bed.sql(`select oid::regclass::text as value from pg_class
        where relnamespace = '@'::regnamespace and relkind = 'r' and relname <> 'leases'`)
      assert.ok(tables.length > 10 && advisoryLocks.length > 5)
      for (const lock of [
        ...tables.map(({ value }) => `lock ${value}`),
        ...advisoryLocks.map((key) => `select pg_advisory_xact_lock(${key})`),
        'reindex table @.commits',
      ]) {
        await bed.sql("insert into @.kv values (1, 1, 7, 'dead', null, '')")
        await bed.maintain(`begin; ${lock}`)
        // The sequences are as after a writer that has died before it marked its commit as flushed.
        await bed.sql(`select setval('@.pending', 1000000), setval('@.flushed', 0);
          insert into @.leases (id, ttl_ms, overdue) values (7, 1, now() - interval '1 hour')`)
        await bed.renewals(lock)
        await bed.maintain('rollback')
        await until(async () => (await bed.sql("select from @.kv where k = 'dead'")).length === 0)
      }
      assert.equal(await textOf(bed.engine, 'held'), 'x')
    })

    it(`is renewed ${way} while a grant, a revocation and the write for a blocked event loop wait`, async (test) => {
      await using bed = await holder(way !== 'directly')
      const second = await bed.engine.grantLease({ ttlMs: 60_000 })
      await bed.maintain('begin; lock @.commits')
      const { mock } = test.mock.method(Worker.prototype, 'postMessage', () => undefined, { times: 1 })
      const write = bed.engine.whenBlocked({ then: [{ kind: 'put', key: 'blocked', value: bytes('x') }] })
      // The thread looks for the answers to its probes in other memory, and so takes this event loop for blocked.
      const call = mock.calls[0] ?? assert.fail()
      const [request] = call.arguments[0] as StandingRequest[]
      const thread = call.this as Worker
      thread.postMessage([{ ...request, awake: new Int32Array(new SharedArrayBuffer(4)) }])
      await until(() => write.isMade)
      const waiting = Promise.all([second.revoke(), bed.engine.grantLease({ ttlMs: 60_000 })])
      await bed.renewals('waiting requests')
      await bed.maintain('rollback')
      await waiting
      await until(async () => (await bed.engine.get('blocked')) !== undefined)
    })
  }

  it('outlasts a lock on the table of leases', async () => {
    await using bed = await holder(false)
    await bed.maintain('begin; lock @.leases')
    await until(() => !bed.lease.isLive())
    await bed.maintain('rollback')
    await bed.renewals('no lock')
    assert.equal(await textOf(bed.engine, 'held'), 'x')
  })

  it('is not renewed unchecked by another incarnation of the server, which may have lost commits', async () => {
    await using bed = await holder(false)
    await bed.maintain('begin; lock @.gaps')
    const renew = (checked: string) =>
      bed.sql(`call @.renew('${bed.engine.systemId}', 0, '{${bed.lease.id}}', null, null, ${checked})`)
    await renew('hashtext(@.incarnation())')
    await assert.rejects(renew("hashtext('another')"), { code: '55P03' })
  })
})
