/** `cardumen migrate`, with a real etcd. */
import assert from 'node:assert/strict'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { after, before, describe, it } from 'node:test'
import { defineService, join } from '../../../src/cardumen.ts'
import { openEtcdEngine } from '../../../src/engines/etcd/etcd-engine.ts'
import { openSqliteEngine } from '../../../src/engines/sqlite/sqlite-engine.ts'
import { stateFiles } from '../../../src/engines/sqlite/state-files.ts'
import { migrate } from '../../../src/core/node/hosts/moving/migration.ts'
import { valueBytesMax } from '../../../src/platform/engine.ts'
import { ended } from '../../cli/fixtures/sandbox.ts'
import { furtherVariant, slow } from '../../support/effort.ts'
import { type Etcd, needsEtcd, startEtcd } from '../../engines/fixtures/etcd.ts'
import { MovingMachine } from './fixtures/moving-machine.ts'

const Bell = defineService('bell', { ring: {} })

describe('a migration', needsEtcd, () => {
  let etcd: Etcd
  before(async () => {
    etcd = await startEtcd()
  })
  after(() => etcd.close())

  it('keeps capabilities, revocations and the directory, and revisions grow, there and back', async () => {
    await using machine = new MovingMachine('a')
    await using first = await join({ home: machine.home })
    const { capability: revoked } = await first.serve(Bell, { ring: () => undefined }, { identity: 'bell' })
    const capability = await first.revoke(revoked)
    await first.directory.enter('/bell', capability)
    let revision = 0
    while (revision < 100) revision = await first.internals.member.engine.put('count', new Uint8Array())
    await first.close()

    for (const [round, to] of [etcd.access('kept').address, 'sqlite'].entries()) {
      await machine.json(machine.migration(to))
      await using system = await join({ home: machine.home })
      assert.equal(system.internals.member.engine.isRemote === true, to !== 'sqlite')
      assert.ok(Number(system.internals.member.address.split('#')[1]) > revision)
      await system.serve(Bell, { ring: () => undefined }, { identity: 'bell' })
      await system.open(Bell, '/bell').ring()
      await assert.rejects(system.open(Bell, revoked).ring(), { code: 'capability-revoked' })
      await assert.rejects(Array.fromAsync(system.directory.watch('/', { from: 1 })), { code: 'compacted' })
      const changes = system.directory.watch('/')[Symbol.asyncIterator]()
      let isSeen = false
      const next = changes.next().finally(() => (isSeen = true))
      for (let count = 0; !isSeen; count++)
        revision = await system.directory.enter(`/new-${round}-${count}`, capability)
      assert.equal((await next).done, false)
      await changes.return(undefined)
    }
  })

  it('carries more rows than one page, and the smallest and largest values', slow, async () => {
    await using machine = new MovingMachine('a')
    await machine.fill(5_000)
    {
      await using engine = await machine.engine()
      for (const [key, size] of Object.entries({ '': 0, 'é😀': 1, x: valueBytesMax, y: valueBytesMax }))
        await engine.put(`test/${key}`, new Uint8Array(size).fill(255))
    }
    const rows = await machine.rows()
    for (const to of [etcd.access('large').address, 'sqlite']) {
      await machine.json(machine.migration(to))
      assert.deepEqual(await machine.rows(), rows)
    }
  })

  it('keeps the order of a long audit', furtherVariant, async () => {
    await using machine = new MovingMachine('a')
    await using first = await join({ home: machine.home })
    const served = await first.serve(Bell, { ring: () => undefined })
    for (let start = 1; start < 5_000; start += 100)
      await Promise.all(Array.from({ length: 100 }, (_, index) => served.revokeAll(start + index)))
    const objects = await Array.fromAsync(first.audit.read(), ({ object }) => object)
    await first.close()
    await machine.json(machine.migration(etcd.access('audited').address))
    await using second = await join({ home: machine.home })
    const moved = await Array.fromAsync(second.audit.read(), ({ object }) => object)
    assert.deepEqual([moved.length, moved.findIndex((object, index) => object !== objects[index])], [5_000, -1])
  })

  it('is refused while members run, and afterwards nothing can write to the source', slow, async () => {
    await using machine = new MovingMachine('a')
    await using other = new MovingMachine('b')
    const { address } = etcd.access('fork')
    await using local = await machine.member('m1')
    await machine.refuses(machine.migration(address), /\[state-in-use\]: Members are running/)
    await local.close()
    await machine.json(machine.migration(address))
    await assert.rejects(openSqliteEngine({ folder: machine.stateFolder }), {
      code: 'state-in-use',
      message: /has moved to etcd:/,
    })

    await other.json(['init', '--engine', address, '--existing', '--members', '0', ...other.asHost, ...other.asRoot])
    await using remote = await other.member('m2')
    await machine.refuses(machine.migration('sqlite'), /The system is running: host b, member m2\./)
    await remote.close()
    await other.json(['down'])
    await other.json(['backup', 'b.db'])
    await using early = await other.engine()
    await machine.json(machine.migration('sqlite'))
    await assert.rejects(early.put('test/late', new Uint8Array()), { code: 'state-in-use' })
    for (const args of [
      ['ls'],
      other.migration('sqlite'),
      ['backup', 'empty.db'],
      ['restore', 'b.db', ...other.asRoot],
    ])
      await other.refuses(args, /has moved to SQLite on the host "a"/)

    await machine.json(machine.migration(address))
    await assert.rejects(other.engine(), { code: 'engine-refused' })
  })

  it('refuses a state file with a damaged page', async () => {
    await using machine = new MovingMachine('a')
    await machine.fill(1_000)
    const { database } = stateFiles(machine.stateFolder)
    const bytes = readFileSync(database)
    const page = bytes.lastIndexOf('test/500') & ~4_095
    writeFileSync(database, bytes.fill(0xff, page, page + 4_096))
    await machine.refuses(machine.migration(etcd.access('damaged').address), /\[state-damaged\]/)
  })

  it('refuses a target that is wrong or taken, and leaves both sides usable', slow, async () => {
    await using machine = new MovingMachine('a')
    await using copy = new MovingMachine('a')
    await using stranger = new MovingMachine('a')
    const { address } = etcd.access('taken')
    await machine.refuses(machine.migration(address), /\[system-absent\]/)
    for (const each of [machine, stranger]) await each.fill(1)
    cpSync(machine.home, copy.home, { recursive: true })
    await machine.json(machine.migration(address))
    await machine.refuses(machine.migration(`${address}-2`), /The system is in etcd:/)
    await copy.refuses(copy.migration(address), /already has a state/)
    await stranger.refuses(stranger.migration(address), /belongs to another system/)
    await stranger.refuses(stranger.migration('postgres'), /--to must be "sqlite", /)
    await machine.refuses([...machine.migration('sqlite'), '--site', 'x'], /--site applies only/)
    for (const each of [machine, copy, stranger]) assert.deepEqual(await each.rows(), { 'test/0': 'value' })
  })

  it('that is cancelled leaves the source open, and a later one takes what was changed since', slow, async () => {
    await using machine = new MovingMachine('a')
    await machine.fill(1_000)
    for (const [round, to] of [etcd.access('cancelled').address, 'sqlite'].entries()) {
      const stop = new AbortController()
      const { stateFolder: folder, passwordFile } = machine
      const options = {
        folder,
        passwordFile,
        name: 'a',
        address: '127.0.0.1',
        signal: stop.signal,
        onProgress: () => stop.abort(),
      }
      await assert.rejects(migrate(to, options), {
        code: 'cancelled',
      })
      {
        await using engine = await machine.engine()
        await engine.delete(`test/${round}`)
      }
      await machine.json(machine.migration(to))
      assert.equal(Object.keys(await machine.rows()).length, 999 - round)
    }
  })

  it('into an etcd that runs out of space leaves the system in its file', furtherVariant, async () => {
    await using small = await startEtcd({ flags: ['--quota-backend-bytes=500000'] })
    await using machine = new MovingMachine('a')
    await machine.fill(300, Buffer.alloc(10_000))
    await machine.refuses(machine.migration(small.access('shop').address), /\[disk-full\].*out of space/)
    assert.equal(Object.keys(await machine.rows()).length, 300)
  })

  it('and a restore lose nothing, never leave both engines open, and can be repeated after a kill at any step', {
    ...furtherVariant,
    timeout: 1_800_000,
  }, async () => {
    await using machine = new MovingMachine('a')
    const { address } = etcd.access('killed')
    const folder = machine.stateFolder
    let revision = await machine.fill(150)
    const rows = await machine.rows()
    await machine.json(['backup', 'all.db'])
    const { systemId } = await machine.engine().then((engine) => engine.close().then(() => engine))
    const commands = [machine.migration(address), ['restore', 'all.db', ...machine.asRoot], machine.migration('sqlite')]
    const unfinished = new Set(commands)
    for (let step = 1; unfinished.size > 0; step++) {
      for (const command of commands) {
        const where = `${command.join(' ')}, step ${step}`
        const env = {
          NODE_OPTIONS: `${process.env['NODE_OPTIONS'] ?? ''} --import ${import.meta.resolve('./fixtures/killed-at-step.ts')}`,
          KILLED_AT: `${step}`,
        }
        const end = unfinished.has(command) ? await ended(machine.start(command, { env })) : undefined
        if (end?.code === 0 && step > 1) unfinished.delete(command)
        else if (end !== undefined) assert.equal(end.signal, 'SIGKILL', `${where}: ${end.stderr}`)
        const engines = await Promise.allSettled([
          openSqliteEngine({ folder }).then((engine) => engine.close()),
          openEtcdEngine({ address, user: 'root', password: 'of the test', folder, systemId }).then((engine) =>
            engine.close(),
          ),
        ])
        assert.ok(
          engines.some(({ status }) => status === 'rejected'),
          where,
        )
        const repeated = await machine.json<{ revision: number }>(command)
        assert.ok(repeated.revision >= revision, where)
        assert.deepEqual(await machine.rows(), rows, where)
        revision = repeated.revision
      }
    }
  })
})
