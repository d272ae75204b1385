/** `cardumen migrate`, `backup` and `restore` with a real PostgreSQL. */
import assert from 'node:assert/strict'
import { hash, randomBytes } from 'node:crypto'
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { after, before, describe, it } from 'node:test'
import pg from 'pg'
import { join, type System } from '../../../src/cardumen.ts'
import { Database } from '../../../src/engines/postgres/connection/database.ts'
import { openPostgresEngine } from '../../../src/engines/postgres/postgres-engine.ts'
import { PostgresTransfer } from '../../../src/engines/postgres/postgres-transfer.ts'
import { revisionAfterLoss, type Snapshot } from '../../../src/engines/engine-snapshot.ts'
import { readBackup, type Restored } from '../../../src/engines/sqlite/state-backup.ts'
import { openSqliteEngine } from '../../../src/engines/sqlite/sqlite-engine.ts'
import { pagesOf } from '../../../src/kernel/engine-rows.ts'
import { migrate, type Migrated } from '../../../src/core/node/hosts/moving/migration.ts'
import { backUpServer, restoreOnServer } from '../../../src/system/node/operations/server-backup.ts'
import { type Engine, keyBytesMax, valueBytesMax } from '../../../src/platform/engine.ts'
import { graceMs } from '../../../src/core/contents/collect.ts'
import { objectRowPrefix } from '../../../src/core/contents/interface.ts'
import { begin, filesOn, finish, moduleOf, nextToken, writeModule } from '../../core/contents/fixtures/large-run.ts'
import { sweepLater } from '../../core/contents/fixtures/later.ts'
import { keys, needsSeaweed, Seaweed, withVariables } from '../../core/contents/fixtures/seaweed.ts'
import { needsEtcd, startEtcd } from '../../engines/fixtures/etcd.ts'
import { isThorough } from '../../support/effort.ts'
import { needsPooler, password, TestPostgres } from '../../support/postgres.ts'
import { until } from '../../support/until.ts'
import { MovingMachine } from './fixtures/moving-machine.ts'

const film = randomBytes(2_500_000)

async function rowsOf(engine: Engine): Promise<Record<string, string>> {
  const entries = (await Array.fromAsync(pagesOf(engine, 'test/'))).flatMap((page) => page.entries)
  return Object.fromEntries(entries.map(({ key, value }) => [key, hash('sha256', value)]))
}

/** Opens an existing system. */
function open(to: string, { stateFolder: folder }: MovingMachine): Promise<Engine> {
  if (to !== 'sqlite') return openPostgresEngine({ address: to, creates: false })
  return existsSync(joinPath(folder, 'state.db')) ? openSqliteEngine({ folder }) : Promise.reject(new Error('absent'))
}

async function joinAt(machine: MovingMachine, to: string): Promise<System> {
  const system = await join({ home: machine.home, engine: to.startsWith('postgres') ? to : '', leaseTtlMs: 600_000 })
  machine.use(system)
  return system
}

async function assertFiles(system: System): Promise<void> {
  assert.ok(film.equals(await system.files.read('/film')))
  assert.deepEqual([await system.files.text('/note'), await system.files.text('/empty')], ['a note', ''])
}

async function putFiles(system: System): Promise<void> {
  for (const [name, bytes] of Object.entries({ film, note: 'a note', empty: '' }))
    await system.files.put(`/${name}`, bytes)
}

describe('PostgreSQL', needsPooler, () => {
  let server: TestPostgres
  before(async () => {
    server = await TestPostgres.start()
  })
  after(() => server.close())

  it('takes a system with a waiting run and files, and passes it to each other engine', needsEtcd, async () => {
    await using etcd = await startEtcd()
    await using machine = new MovingMachine('a')
    writeModule(machine)
    let system = await joinAt(machine, 'sqlite')
    await system.offerRun({ threads: 1 })
    await begin(system, machine)
    await putFiles(system)
    const odd = { '': 0, '\0é😀': 1, ['k'.repeat(keyBytesMax - 6)]: 2, x: valueBytesMax, y: valueBytesMax }
    for (const [key, size] of Object.entries(odd))
      await system.internals.member.engine.put(`test/${key}`, randomBytes(size))
    const rows = await rowsOf(system.internals.member.engine)
    const [first, pooled] = [server.newSystem(), server.newSystem(await server.pooler())]
    let from = 'sqlite'
    for (const to of [first, pooled, etcd.access('shop').address, first, 'sqlite']) {
      const token = await nextToken(system)
      await system.close()
      const env = { TARGET: to, CARDUMEN_ENGINE: from.startsWith('postgres') ? from : '' }
      const args = to.startsWith('postgres')
        ? ['migrate', '--to', 'env:TARGET', ...machine.asRoot]
        : machine.migration(to)
      if (to === 'sqlite') await machine.output(['host', 'leave', '--force'])
      assert.doesNotMatch(await machine.output(args, { env }), /hunter2/)
      if (to.startsWith('postgres')) rmSync(joinPath(machine.stateFolder, 'contents'), { recursive: true, force: true })
      await assert.rejects(joinAt(machine, from), { code: 'state-in-use', message: /has moved to (?!.*hunter2)/ })
      system = await joinAt(machine, (from = to))
      assert.ok((await nextToken(system)) > token)
      assert.deepEqual(await rowsOf(system.internals.member.engine), rows)
      await assertFiles(system)
    }
    await system.offerRun({ threads: 1 })
    await finish(system)
  })

  it('refuses a move while a member lives, but not for one whose lease has run out', async () => {
    await using machine = new MovingMachine('a')
    const [from, to] = [server.newSystem(), server.newSystem()]
    const args = ['migrate', '--from', from, '--to', to]
    await machine.refuses(args, /\[system-absent\]/)
    const system = await join({ home: machine.home, engine: from, name: 'm1', leaseTtlMs: 3_600_000 })
    machine.use(system)
    const { engine } = system.internals.member
    await machine.refuses(args, /The system is running: member m1\./)
    await engine.put('test/kept', new Uint8Array())
    const schema = new URL(from).searchParams.get('schema')
    // The member's renewals no longer count, as if it were stopped.
    await server.sql(`create function ${schema}.late() returns trigger language plpgsql as $$ begin new.renewed = '2000-01-01'; return new; end $$;
      create trigger late before update on ${schema}.leases for each row execute function ${schema}.late(); update ${schema}.leases set beat = beat`)
    await machine.json(args)
    await assert.rejects(engine.put('test/late', new Uint8Array()), { code: 'state-in-use' })
    await using moved = await open(to, machine)
    assert.deepEqual(Object.keys(await rowsOf(moved)), ['test/kept'])

    await machine.refuses(['migrate', '--from', from, '--to', server.newSystem()], /has moved to .*second place/s)
    await machine.refuses(['backup', 'old.db', '--engine', from], /has moved to/)
    await machine.json(['backup', 'old.db', '--engine', from, '--moved'])
    const { code, stderr } = await machine.run(['restore', 'old.db'], { env: { CARDUMEN_ENGINE: from } })
    assert.match(`${code} ${stderr}`, /^1 .*has moved to/s)
  })

  it('refuses a wrong target and lost contents, and leaves the source as it was', async () => {
    await using machine = new MovingMachine('a')
    const system = await joinAt(machine, 'sqlite')
    await putFiles(system)
    await system.close()
    const [taken, free] = [server.newSystem(), server.newSystem()]
    await (await openPostgresEngine({ address: taken })).close()
    await server.sql('create schema shop authorization app; create table shop.orders ()')
    const refusals: readonly (readonly [string[], RegExp])[] = [
      [['--to', taken], /belongs to another system/],
      [['--to', `${server.url}?schema=shop`], /has tables, but they are not a system/],
      [['--to', free.replace('hunter2', 'hunter2x')], /refused the login/],
      [['--to', `mysql://app:${password}@db`], /--to must be/],
      [['--to', 'env:UNSET'], /The variable UNSET is not set/],
      [['--to', free, '--site', 'x'], /--site applies only/],
      [['--from', taken, '--to', 'sqlite'], /already has a system in SQLite/],
    ]
    for (const [args, says] of refusals) {
      const { code, stdout, stderr } = await machine.run(['migrate', ...args])
      assert.match(stderr, says)
      assert.ok(code !== 0 && !(stdout + stderr).includes('hunter2'))
    }
    rmSync(filesOn(machine).find((path) => readFileSync(path).length === film.length) ?? '')
    await machine.refuses(['migrate', '--to', free], /\[content-missing\].*--allow-missing/s)
    await assert.rejects(open(free, machine), { code: 'state-in-use' })
    await (await open('sqlite', machine)).close()
    await machine.output(['migrate', '--to', 'env:CARDUMEN_ENGINE', '--allow-missing'], {
      env: { CARDUMEN_ENGINE: free },
    })
    assert.equal(await (await joinAt(machine, free)).files.text('/note'), 'a note')
  })

  it('loses nothing and never has two open copies, after whichever statement a command stops', async (test) => {
    await using machine = new MovingMachine('a')
    const folder = machine.stateFolder
    await machine.fill(3)
    await using engine = await machine.engine()
    const rows = await rowsOf(engine)
    await engine.close()
    const file = joinPath(machine.folder, 'all.db')
    await machine.json(['backup', file])
    // From the chosen statement on, the command is cut off from the server, so it cannot clean up either.
    let left = Infinity
    const query = Reflect.get(Database.prototype, 'query')
    test.mock.method(Database.prototype, 'query', function (this: Database, ...args: Parameters<typeof query>) {
      const isStep = /transfer_|create table/.test(args[0])
      if (left <= 0) return Promise.reject(new Error('cut off'))
      const answer = query.apply(this, args)
      return isStep && --left === 0 ? answer.then(() => Promise.reject(new Error('cut off'))) : answer
    })
    const [a, b] = [server.newSystem(), server.newSystem()]
    const commands: readonly (readonly [string, () => Promise<Migrated>])[] = [
      [a, () => migrate(a, { folder })],
      [b, () => migrate(b, { folder, from: a })],
      [b, () => restoreOnServer(file, b, { folder, revives: false })],
      ['sqlite', () => migrate('sqlite', { folder, from: b })],
    ]
    let revision = 0
    for (let step = 1, isCut = true; isCut; step += isThorough ? 1 : 4) {
      isCut = false
      for (const [to, command] of commands) {
        left = step
        await command().catch((error: unknown) => {
          isCut = true
          assert.match(String(error), /cut off/)
        })
        left = Infinity
        const opened = await Promise.allSettled(
          [a, b, 'sqlite'].map(async (each) => (await open(each, machine)).close()),
        )
        assert.ok(opened.filter(({ status }) => status === 'fulfilled').length <= 1)
        const repeated = await command()
        assert.ok(repeated.revision >= revision)
        await using there = await open(to, machine)
        assert.deepEqual(await rowsOf(there), rows)
        revision = await there.put('count', new Uint8Array())
      }
    }
  })

  it('opens again after a cancelled move, and after a killed one by a move to itself', async () => {
    await using machine = new MovingMachine('a')
    const [folder, from] = [machine.stateFolder, server.newSystem()]
    await machine.fill(2_500)
    await migrate(from, { folder })
    const stop = new AbortController()
    const options = { folder, from, signal: stop.signal, onProgress: () => stop.abort() }
    await assert.rejects(migrate(server.newSystem(), options), { code: 'cancelled' })
    await (await open(from, machine)).close()
    await using killed = await PostgresTransfer.begin(from)
    await killed.freeze('closed', [])
    await machine.json(['migrate', '--from', from, '--to', from])
    await assert.rejects(killed.leave('gone', { address: 'elsewhere', transfer: 'late' }), /Another command/)
    await using engine = await open(from, machine)
    assert.equal(Object.keys(await rowsOf(engine)).length, 2_500)
  })

  it('is backed up at one moment while others write, also if the connection breaks', async () => {
    await using machine = new MovingMachine('a')
    const address = server.newSystem()
    await using engine = await openPostgresEngine({ address })
    await Promise.all(Array.from({ length: 5_000 }, (_, index) => engine.put(`test/m${index}`, new Uint8Array())))
    await engine.put('test/leased', new Uint8Array(), { lease: (await engine.grantLease({ ttlMs: 60_000 })).id })
    const writeBothEnds = (value = randomBytes(8)): Promise<unknown> =>
      engine.transact({ then: ['test/a', 'test/z'].map((key) => ({ kind: 'put', key, value })) })
    await writeBothEnds()
    await using transfer = await PostgresTransfer.begin(address)
    const read = async (meanwhile: () => Promise<unknown>): Promise<Map<string, Uint8Array>> => {
      const found = new Map<string, Uint8Array>()
      for await (const { key, value } of (await transfer.snapshot(() => false)).rows())
        if (found.set(key, value).size === 1) await meanwhile()
      return found
    }
    const found = await read(writeBothEnds)
    assert.deepEqual([found.size, found.get('test/a')], [5_002, found.get('test/z')])
    const cut =
      "select pg_terminate_backend(pid, 60000) from pg_stat_activity where application_name like 'cardumen backup %'"
    await assert.rejects(
      read(() => server.sql(cut)),
      { code: 'compacted' },
    )
    const { file } = await backUpServer({ engine: { address } }, joinPath(machine.folder, 'busy.db'))
    using backup: Snapshot & Disposable = readBackup(file)
    assert.equal(backup.rowCount, 5_002)
  })

  it('is restored in place, in a new schema and in SQLite, with its files and with higher revisions', async () => {
    await using machine = new MovingMachine('a')
    const [address, fresh] = [server.newSystem(), server.newSystem()]
    const command = async <Result>(...args: string[]): Promise<Result> =>
      JSON.parse(await machine.output([...args, '--json'], { env: { CARDUMEN_ENGINE: address } })) as Result
    let system = await joinAt(machine, address)
    await putFiles(system)
    const { revision } = await command<Migrated>('backup', 'all.db')
    assert.ok(!readFileSync(joinPath(machine.folder, 'all.db')).includes('PRIVATE KEY'))
    await system.files.put('/later', film.subarray(1))
    await machine.refuses(['restore', 'all.db', '--engine', address], /The system is running/)
    await system.close()
    await using early = await open(address, machine)
    await early.get('test/any')

    const { replaced = '' } = await command<Restored>('restore', 'all.db')
    await assert.rejects(early.put('test/late', new Uint8Array()), { code: 'state-damaged' })
    await machine.json(['restore', 'all.db', '--engine', fresh])
    await machine.json(['restore', 'all.db'])
    for (const to of [address, fresh, 'sqlite']) {
      system = await joinAt(machine, to)
      await assertFiles(system)
      await assert.rejects(system.files.stat('/later'))
      assert.ok((await system.internals.member.engine.put('test/new', new Uint8Array())) > revisionAfterLoss(revision))
      await system.close()
    }
    await command('restore', replaced)
    assert.ok(film.subarray(1).equals(await (await joinAt(machine, address)).files.read('/later')))
  })

  it(
    'leaves a bucket as it is in a move, and a restored copy never removes the objects of the original',
    needsSeaweed,
    async () => {
      const seaweed = await Seaweed.start()
      await using _stopped = { [Symbol.asyncDispose]: () => seaweed.close() }
      using _ = withVariables({ ...keys, AWS_ENDPOINT_URL: seaweed.endpoint })
      await using machine = new MovingMachine('a')
      const [address, copy] = [server.newSystem(), server.newSystem()]
      await using first = await join({ home: machine.home, contents: 's3://shop/moved' })
      await putFiles(first)
      await first.close()
      const objects = await seaweed.objects('moved')
      await machine.json(['migrate', '--to', address])
      assert.deepEqual(await seaweed.objects('moved'), objects)

      await machine.json(['backup', 'all.db', '--engine', address])
      await machine.json(['restore', 'all.db', '--engine', copy])
      const { length: count } = await seaweed.objects('moved')
      await machine.json(['restore', 'all.db', '--engine', copy])
      const restored = await joinAt(machine, copy)
      const { member, contents } = restored.internals
      await sweepLater(member, (await contents.shared) ?? assert.fail(), graceMs)
      assert.equal((await seaweed.objects('moved')).length, count)
      await machine.json(['restore', 'all.db'])
      const local = await joinAt(machine, 'sqlite')
      assert.deepEqual((await local.internals.member.engine.list(objectRowPrefix)).entries, [])
      for (const system of [restored, local, await joinAt(machine, address)]) await assertFiles(system)
    },
  )

  it('takes along what transactions have staged, and waits for those that are open', async () => {
    await using machine = new MovingMachine('a')
    writeModule(machine)
    const [from, to] = [server.newSystem(), server.newSystem()]
    await using stack = new AsyncDisposableStack()
    const connect = async (): Promise<pg.Client> => {
      const client = stack.adopt(new pg.Client({ connectionString: server.url }), (each) => each.end())
      await client.connect()
      await client.query('begin isolation level repeatable read; select')
      return client
    }
    const system = await joinAt(machine, from)
    const [transaction, late] = [await connect(), await connect()]
    await moduleOf(system, machine).returnsBytes.with({ key: 'staged é', transaction }).start(3)
    await system.close()
    await using engine = await open(from, machine)
    const moving = migrate(to, { folder: machine.stateFolder, from })
    await until(async () => (await server.sql('select from pg_locks where not granted')).length > 0, 'the move waits')
    await transaction.query('commit')
    await moving
    // Its snapshot still shows an open system.
    const row = { id: 'late', partition: 'late', value: new Uint8Array() }
    await assert.rejects(engine.staging?.addIn(late, row) ?? assert.fail(), { code: 'transaction-refused' })
    await late.query('rollback')

    await machine.json(['backup', 'staged.db', '--engine', to])
    await machine.json(['restore', 'staged.db'])
    for (const place of [to, 'sqlite']) {
      const there = await joinAt(machine, place)
      await there.offerRun({ threads: 1 })
      await until(async () => (await Array.fromAsync(there.runs.list({ state: 'done' }))).length === 1, 'the run ends')
      assert.deepEqual(await there.runs.get('staged é').result(), new Uint8Array(3))
    }
  })
})
