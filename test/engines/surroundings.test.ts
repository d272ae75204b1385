/** What an ordinary program or operator can do to an open SQLite file, after https://sqlite.org/howtocorrupt.html. */
import assert from 'node:assert/strict'
import { copyFileSync, existsSync, linkSync, readFileSync, renameSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { describe, it } from 'node:test'
import { backUpState, lockState, restoreState } from '../../src/engines/sqlite/state-backup.ts'
import { compactionMs, freeBytesKeptMin } from '../../src/engines/sqlite/sqlite-bounds.ts'
import { Compaction } from '../../src/engines/sqlite/compaction.ts'
import { Connection } from '../../src/engines/sqlite/state-connection.ts'
import { removeAbandonedLocks } from '../../src/engines/sqlite/outer-locks.ts'
import { Room } from '../../src/engines/sqlite/disk-room.ts'
import { openSqliteEngine } from '../../src/engines/sqlite/sqlite-engine.ts'
import { identityOf, stateFiles } from '../../src/engines/sqlite/state-files.ts'
import { bytes, failsWith, textOf } from '../conformance/engine-assertions.ts'
import { slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { until } from '../support/until.ts'
import { EngineProcess } from './engine-process.ts'
import { canMount, smallDisk } from './small-disk.ts'

describe('a process that reads its own state folder', () => {
  it('keeps its log when another comes and goes, also by a link, and keeps a restore out', slow, async () => {
    using parent = temporaryFolder()
    const folder = join(parent.path, 'state')
    await using holder = await EngineProcess.start(folder)
    symlinkSync(folder, `${folder}-link`)
    await holder.order({ kind: 'read-folder' })
    await (await openSqliteEngine({ folder: `${folder}-link` })).close()
    await failsWith(lockState(folder), 'state-in-use')
    await holder.order({ kind: 'put', key: 'key', text: 'after' })
    await holder[Symbol.asyncDispose]()
    await using engine = await openSqliteEngine({ folder })
    assert.equal(await textOf(engine, 'key'), 'after')
  })

  it('inside its commits loses no write, nor does another writer', slow, async () => {
    using folder = temporaryFolder()
    await using engine = await openSqliteEngine({ folder: folder.path })
    await engine.put('guard', bytes(''))
    await using first = await EngineProcess.start(folder.path)
    await using second = await EngineProcess.start(folder.path)
    const writers = [first, second]
    const appending = Promise.all(writers.map((each) => each.tryOrder({ kind: 'append', guard: 'guard' })))
    for (let round = 0; round < 200; round++)
      await Promise.all(writers.map((each) => each.order({ kind: 'read-folder' })))
    await engine.delete('guard')
    const acknowledged = (await appending).reduce((sum, { value }) => sum + Number(value), 0)
    assert.equal((await engine.list('log/')).entries.length, acknowledged)
  })

  it('acknowledges nothing once another program has removed its log', async () => {
    using folder = temporaryFolder()
    await using holder = await EngineProcess.start(folder.path)
    await holder.order({ kind: 'put', key: 'key', text: 'before' })
    await holder.order({ kind: 'read-folder' })
    execute(folder.path, 'SELECT * FROM kv')
    const { code } = await holder.tryOrder({ kind: 'put', key: 'key', text: 'after' })
    await holder[Symbol.asyncDispose]()
    await using engine = await openSqliteEngine({ folder: folder.path })
    assert.equal(await textOf(engine, 'key'), code === undefined ? 'after' : 'before')
  })
})

describe('the next write is refused, and the earlier ones stay,', () => {
  const changes: Readonly<Record<string, (path: string) => void>> = {
    'the log is removed': (path) => rmSync(`${path}-wal`),
    'its index is removed': (path) => rmSync(`${path}-shm`),
    'both are removed': (path) => ['-wal', '-shm'].forEach((ending) => rmSync(path + ending)),
    'the log is replaced': (path) => replaceByCopy(`${path}-wal`),
    'the file is replaced': replaceByCopy,
  }
  for (const [what, change] of Object.entries(changes))
    it(`when ${what}`, async () => {
      using folder = temporaryFolder()
      await using engine = await openSqliteEngine({ folder: folder.path })
      await engine.put('key', bytes('before'))
      change(join(folder.path, 'state.db'))
      // If the regular check of the file comes first, the engine ends, and `executed` is unknown.
      await assert.rejects(engine.put('key', bytes('after')), { code: 'state-damaged' })
      await engine.close()
      await using next = await openSqliteEngine({ folder: folder.path })
      assert.equal(await textOf(next, 'key'), 'before')
    })
})

describe('the state file', () => {
  it('is refused by a hard link while it is open', { skip: process.platform === 'win32' }, async () => {
    using folder = temporaryFolder()
    using other = temporaryFolder()
    await using engine = await openSqliteEngine({ folder: folder.path })
    linkSync(join(folder.path, 'state.db'), join(other.path, 'state.db'))
    await failsWith(openSqliteEngine({ folder: other.path }), 'state-in-use')
    await (await openSqliteEngine({ folder: folder.path })).close()
    await engine.put('key', bytes('kept'))
    await engine.close()
    await using next = await openSqliteEngine({ folder: other.path })
    assert.equal(await textOf(next, 'key'), 'kept')
  })

  it('is refused once a backup is copied over it, unless it was closed', async () => {
    using folder = temporaryFolder()
    const backup = join(folder.path, 'old.db')
    await using engine = await openSqliteEngine({ folder: folder.path })
    await engine.put('key', bytes('old'))
    await backUpState(folder.path, backup)
    await engine.put('key', bytes('new'))
    copyFileSync(backup, join(folder.path, 'state.db'))
    await failsWith(engine.put('key', bytes('lost')), 'state-damaged')
    await engine.close()
    await failsWith(openSqliteEngine({ folder: folder.path }), 'state-damaged')
    await restoreState(backup, folder.path)
    copyFileSync(backup, join(folder.path, 'state.db'))
    await using holder = await EngineProcess.start(folder.path)
    await holder.order({ kind: 'put', key: 'other', text: 'later' })
    await holder[Symbol.asyncDispose]()
    await using next = await openSqliteEngine({ folder: folder.path })
    assert.deepEqual([await textOf(next, 'key'), await textOf(next, 'other')], ['old', 'later'])
  })

  it('leaves no locks of a killed process once it is gone', { skip: !existsSync('/dev/shm') }, async () => {
    using folder = temporaryFolder()
    const path = join(folder.path, 'state.db')
    await using holder = await EngineProcess.start(folder.path)
    const lock = `/dev/shm/cardumen-locks-${process.geteuid?.()}/${identityOf(path)}.presence`
    await holder[Symbol.asyncDispose]()
    assert.ok(existsSync(lock))
    renameSync(path, `${path}.gone`)
    await until(() => {
      removeAbandonedLocks()
      return !existsSync(lock)
    })
  })

  it('is ignored by git, has no log after its last user, and loses a deleted value when its change is old enough', async () => {
    using folder = temporaryFolder()
    const files = stateFiles(folder.path)
    await using engine = await openSqliteEngine({ folder: folder.path })
    await engine.put('key', bytes('marker'.repeat(5_000)))
    await engine.delete('key')
    await engine.close()
    assert.equal(readFileSync(join(folder.path, '.gitignore'), 'utf8'), '*\n')
    assert.equal(existsSync(join(folder.path, 'state.db-wal')), false)
    using connection = new Connection(files, 'write')
    /** Each call stands for another short-lived process. */
    const compactAt = (nowMs: number): boolean => {
      const compaction = new Compaction(connection, new Room(files.folder, files.ballast))
      const wasDue = compaction.isDue(nowMs)
      while (compaction.isDue(nowMs)) {
        connection.database.exec('BEGIN IMMEDIATE')
        compaction.step(nowMs)
      }
      return wasDue
    }
    const firstMs = Date.now() + compactionMs
    assert.deepEqual(
      [0, 1 / 2, 1, 2].map((rounds) => compactAt(firstMs + rounds * compactionMs)),
      [true, false, false, false],
    )
    connection.close()
    assert.equal(readFileSync(files.database).includes('marker'), false)
  })

  for (const mode of ['INCREMENTAL', 'NONE'])
    it(
      `warns once of a full disk, and shrinks after deletions, with auto_vacuum ${mode}`,
      canMount() ? slow : { skip: 'needs root' },
      async () => {
        using disk = smallDisk(64)
        await (await openSqliteEngine({ folder: disk.path })).close()
        execute(disk.path, `PRAGMA auto_vacuum = ${mode}; VACUUM`)
        await using engine = await openSqliteEngine({ folder: disk.path })
        const warnings: string[] = []
        engine.background.warn = (text) => warnings.push(text)
        let count = 0
        const put = (): Promise<boolean> =>
          engine.put(`key/${count++}`, new Uint8Array(100_000)).then(
            () => true,
            () => false,
          )
        while (await put()) continue
        await put()
        const sizeBytes = (): number => statSync(join(disk.path, 'state.db')).size
        // The log keeps the values, in up to half of the disk. A round amid the deletions also leaves some free pages.
        const keptBytesMax = 32_000_000 + freeBytesKeptMin
        assert.ok(sizeBytes() > keptBytesMax)
        while (count > 0) await engine.delete(`key/${--count}`)
        await until(() => sizeBytes() < keptBytesMax)
        assert.ok(await put())
        assert.equal(warnings.length, 1)
      },
    )
})

function replaceByCopy(path: string): void {
  copyFileSync(path, `${path}.copy`)
  renameSync(`${path}.copy`, path)
}

function execute(folder: string, sql: string): void {
  using database = new DatabaseSync(join(folder, 'state.db'))
  database.exec(sql)
}
