/** `cardumen database`, `work pause` and `work resume`, on copies of a database in PostgreSQL. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { defineWork, join, type System } from '../../src/cardumen.ts'
import { parsePostgresAddress } from '../../src/engines/postgres/connection/postgres-address.ts'
import { Database } from '../../src/engines/postgres/connection/database.ts'
import { objectSpaceOf } from '../../src/engines/postgres/object-space.ts'
import type { Entry } from '../../src/platform/engine.ts'
import { confirmedDatabaseKey } from '../../src/core/members/confirmed-database.ts'
import { isWorkPaused } from '../../src/core/members/work-pause.ts'
import { decodeRow, encodeRow } from '../../src/core/store/row-formats.ts'
import { Machine } from '../hosts/enrolment/fixtures/machines.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { until } from '../support/until.ts'

describe('a database in PostgreSQL', needsPostgres, () => {
  const stack = new AsyncDisposableStack()
  let server: TestPostgres
  let machine: Machine
  before(async () => {
    server = stack.use(await TestPostgres.start())
    machine = stack.use(new Machine('a'))
  })
  after(() => stack.disposeAsync())

  const nameOf = (url: string): string => new URL(url).pathname.slice(1)
  const command = (engine: string, ...given: string[]): Promise<string> =>
    machine.output(given, { env: { CARDUMEN_ENGINE: engine } })
  const open = (engine: string, lines: string[] = []): Promise<System> => {
    const log = (...given: unknown[]): void => void lines.push(JSON.stringify(given))
    return join({ engine, home: machine.home, logger: { warn: log, error: log } })
  }

  async function newDatabase(template = 'template1'): Promise<string> {
    const name = `d${randomBytes(4).toString('hex')}`
    await server.sql(`create database ${name} owner app template ${template}`, 'postgres')
    return server.url.replace(/app$/, name)
  }

  async function isWarnedOf(url: string): Promise<boolean> {
    const lines: string[] = []
    await using _member = await open(url, lines)
    return lines.some((line) => line.includes('a copy of'))
  }

  async function isHeld(url: string): Promise<boolean> {
    await using member = await open(url)
    return isWorkPaused(member.internals.member)
  }

  /** Gives the row the form that it had before it recorded a lineage. */
  async function forgetLineage(url: string): Promise<void> {
    await using member = await open(url)
    const { engine } = member.internals.member
    const row = decodeRow((await engine.get(confirmedDatabaseKey)) as Entry) as object
    await engine.put(confirmedDatabaseKey, encodeRow({ ...row, lineage: undefined }))
  }

  it('as a restored dump does no work until it is confirmed, even if work is resumed', async () => {
    const done: string[] = []
    const work = defineWork('mail', { send: (to: string) => void done.push(to) })
    const [url, copy] = [await newDatabase(), await newDatabase()]
    {
      await using original = await open(url)
      await original.open(work).send.with({ key: 'mail' }).start('customer')
    }
    const file = joinPath(server.folder, 'production.dump')
    await server.run('pg_dump', '-Fc', '-f', file, url)
    await server.run('pg_restore', '-d', copy, file)

    const lines: string[] = []
    await using worker = await open(copy, lines)
    await worker.serve(work)
    assert.match(lines.join(), new RegExp(`All work is paused.*is a copy of [^ ]*${nameOf(url)}`))
    assert.match(await command(copy, 'status'), /The database may be a copy.*All work is paused/s)
    await assert.rejects(command(copy, 'status', '--check'))
    assert.deepEqual(JSON.parse(await command(copy, 'work', 'pause', '--json')), {
      isPaused: true,
      isChanged: true,
      ignoredBy: [],
    })
    assert.match(await command(copy, 'database'), /is a copy.*All work is paused/s)
    assert.match(await command(copy, 'work', 'resume'), /^Work is resumed/)
    assert.deepEqual([done, (await worker.runs.get('mail').describe()).state], [[], 'ready'])

    const { mayBeCopy, isPaused } = JSON.parse(await command(copy, 'database', '--confirm', '--json'))
    await worker.runs.get('mail').result()
    assert.deepEqual([mayBeCopy, isPaused, await isWarnedOf(copy), await isWarnedOf(url)], [false, false, false, false])
  })

  it('is noticed as a copy from a template, and in another schema', async () => {
    const url = await newDatabase()
    assert.equal(await isWarnedOf(url), false)
    const copy = await newDatabase(nameOf(url))
    assert.deepEqual([await isWarnedOf(copy), await isHeld(copy)], [true, true])

    const file = joinPath(server.folder, 'schema.sql')
    const dump = await server.run('pg_dump', '-n', 'cardumen', '--inserts', url)
    writeFileSync(file, dump.replaceAll(/\bcardumen\b/g, 'staging'))
    await server.run('psql', '-q', '-f', file, url)
    assert.deepEqual([await isHeld(`${url}?schema=staging`), await isWarnedOf(url)], [true, false])
  })

  it('is not taken for a copy after a migration, or at another address', async () => {
    const [url, target] = [await newDatabase(), await newDatabase()]
    assert.equal(await isWarnedOf(url), false)
    assert.equal(await isWarnedOf(url.replace('127.0.0.1', 'localhost')), false)
    await machine.output(['migrate', '--from', url, '--to', target])
    assert.equal(await isWarnedOf(target), false)
  })

  it('is not taken for a copy after a restart, whichever role sees its data directory', async () => {
    const [seenFirst, seenLater] = [await newDatabase(), await newDatabase()]
    assert.equal(await isWarnedOf(seenLater), false)
    await server.sql('grant pg_read_all_settings to app')
    assert.equal(await isWarnedOf(seenFirst), false)
    await server.stop()
    await server.resume()
    assert.equal(await isWarnedOf(seenLater), false)
    await server.sql('revoke pg_read_all_settings from app')
    assert.equal(await isWarnedOf(seenFirst), false)
  })

  it('says so when its role may not vacuum the contents of files', async () => {
    const url = await newDatabase()
    await isWarnedOf(url)
    await server.sql("create role guest login password 'hunter2'; grant usage on schema cardumen to guest", nameOf(url))
    const reclaim = async (address: string): Promise<void> => {
      await using database = new Database(parsePostgresAddress(address), { role: 'test', connectionsMax: 1 })
      await objectSpaceOf(database).reclaim()
    }
    await reclaim(url)
    await assert.rejects(
      reclaim(url.replace(/\/\/[^@]*@/, '//guest:hunter2@')),
      /may not vacuum cardumen\.content_parts/,
    )
  })

  it('works after a restart, a failover or a change of its address, but not after the last two at once', async () => {
    const [attended, older, moved] = [await newDatabase(), await newDatabase(), await newDatabase()]
    const renamed = (url: string): string => url.replace('127.0.0.1', 'localhost')
    assert.equal(await isWarnedOf(server.url), false)
    for (const url of [older, moved]) await forgetLineage(url)
    await server.stop()
    await server.resume()
    assert.deepEqual([await isWarnedOf(server.url), await isHeld(renamed(moved))], [false, false])

    await using running = await open(attended)
    const { engine } = running.internals.member
    const before = (await engine.get(confirmedDatabaseKey))?.revision
    await server.addStandby()
    await server.failOver()
    await using stranger = await open(renamed(server.url))
    assert.equal(isWorkPaused(stranger.internals.member), true)
    assert.deepEqual(
      [await isHeld(server.url), await isWarnedOf(server.url), await isHeld(older)],
      [false, true, false],
    )
    await until(() => !isWorkPaused(stranger.internals.member), 'a member at the known address has vouched for it')
    assert.match(await command(server.url, 'status', '--check'), /may be a copy/)

    await until(async () => (await engine.get(confirmedDatabaseKey))?.revision !== before, 'the failover is recorded')
    assert.deepEqual([isWorkPaused(running.internals.member), await isHeld(renamed(attended))], [false, false])
  })
})
