/** Removing files and writing again: on a full disk with SQLite, and at the capacity of PostgreSQL. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { describe, it } from 'node:test'
import { type Files, join } from '../../src/cardumen.ts'
import { Space } from '../../src/files/storage/client.ts'
import { Sandbox } from '../cli/fixtures/sandbox.ts'
import { canMount, smallDisk } from '../engines/small-disk.ts'
import { onlyIf, slow } from '../support/effort.ts'
import { slowWithFuse } from '../support/fuse.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'

const fileBytes = 1_500_000
const hasFuse = slowWithFuse.skip === false

/** Resolves to the number of versions that fit. */
async function fill(files: Files): Promise<number> {
  let count = 0
  const write = async (): Promise<void> => {
    for (; count < 100; count++) await files.put('/home/ana/runs/model', randomBytes(fileBytes), { parents: true })
  }
  await assert.rejects(write, { code: 'disk-full', hint: /undelete --purge/ })
  return count
}

describe('files that have no room', slow, () => {
  it(
    'can be removed and purged on a full disk, by processes that join it then',
    onlyIf(canMount(), 'as root'),
    async () => {
      using disk = smallDisk(48)
      await using sandbox = new Sandbox(() => disk.path)
      {
        await using first = await join({ home: sandbox.home })
        for (const name of ['a', 'b', 'c', 'd/e']) await first.files.put(`/home/ana/${name}`, name, { parents: true })
        if (hasFuse) await sandbox.shell("cardumen shell /home/ana -c 'ln d/e d/link'")
        await fill(first.files)
      }
      disk.fill()
      await using system = await join({ home: sandbox.home })
      await system.files.remove('/home/ana/a')
      assert.match((await sandbox.run(['status'])).stdout, /Largest folders: \/home\/ana \(/)
      assert.equal((await sandbox.run(['rm', '-r', '/home/ana/b', '/home/ana/runs'])).code, 0)
      await assert.rejects(system.files.put('/small', 'x'), { code: 'disk-full' })
      await assert.rejects(system.files.mkdir('/folder'), { code: 'disk-full' })
      const inHome = "cardumen shell --root /home/ana -c 'rm c && rm -r d && cardumen undelete --purge /'"
      const { code, stderr } = await sandbox.shell(hasFuse ? inHome : 'cardumen undelete --purge /home/ana')
      assert.equal(code, 0, stderr)
      await system.files.put('/again', randomBytes(10 * fileBytes))
    },
  )

  it('stop at the capacity of PostgreSQL, and use the same space again after a purge', needsPostgres, async () => {
    await using server = await TestPostgres.start()
    await using sandbox = new Sandbox()
    const env = { CARDUMEN_ENGINE: server.newSystem() }
    await using system = await join({ home: sandbox.home, engine: env.CARDUMEN_ENGINE })
    const { files } = system
    const run = async (...words: string[]): Promise<string> => (await sandbox.run(words, { env })).stdout
    const databaseBytes = async (): Promise<number> =>
      Number((await server.sql("select pg_database_size('app') as bytes"))[0]?.['bytes'])
    await run('collect', '--set-capacity', '9MiB')
    await new Promise<void>((resolve) => system.internals.member.onceInUse('file-capacity', resolve))
    await assert.rejects(files.put('/named', randomBytes(8 * fileBytes), { upload: 'named' }), { code: 'disk-full' })
    assert.equal(await fill(files), 6)
    const fullBytes = await databaseBytes()
    assert.match(await run('status'), /\/home\/ana \(9.0 MB, with 7.5 MB of history\)/)
    if (hasFuse) assert.match((await sandbox.shell("cardumen shell -c 'df -k .'", { env })).stdout, / 9216 +88\d\d /)
    await files.remove('/home/ana/runs', { recursive: true })
    assert.match(await run('undelete', '--purge', '/home/ana'), /deleted 6 files \(9.0 MB\)/)
    assert.equal(await fill(files), 6)
    assert.ok((await databaseBytes()) < fullBytes + 2 * fileBytes)
    await run('collect', '--set-capacity', 'unlimited')
    await files.put('/more', randomBytes(2 * fileBytes))
    server.signal('SIGSTOP')
    const figures = await new Space(system.internals).figures().finally(() => server.signal('SIGCONT'))
    assert.equal(figures?.totalBytes, 2 ** 50)
  })

  it('have commands that check their input and print JSON', async () => {
    await using sandbox = new Sandbox()
    const { files } = await sandbox.member('m1')
    for (const text of ['old', 'newer']) await files.put('/d/f', text, { parents: true })
    for (const [line, expected] of [
      ['undelete --purge', /Give the path/],
      ['undelete --purge /d --list', /cannot be used with/],
      ['collect --set-history 1GB', /together/],
      ['collect --set-history 10 --folder /d', /Give a size/],
      ['collect --set-capacity 1GB', /Only files in PostgreSQL/],
    ] as const)
      assert.match((await sandbox.run(line.split(' '))).stderr, expected)
    await sandbox.json(['collect', '--set-history', '1.5kB', '--folder', '/d'])
    const folders = [{ path: '/d', presentBytes: 5, historyBytes: 3, historyBytesMax: 1_500 }]
    assert.deepEqual(await sandbox.json(['usage', '--folders', '/']), { folders })
    const report = { versions: 1, deleted: { files: 1, bytes: 3 }, skipped: [] }
    assert.deepEqual(await sandbox.json(['undelete', '--purge', '/d/f']), report)
  })
})
