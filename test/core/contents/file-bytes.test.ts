/** The bytes of files on real disks: through kill -9, a full disk, backups and damage. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { globSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join as joinPath } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { join, type System } from '../../../src/cardumen.ts'
import { backUpWithContents, restoreWithContents } from '../../../src/system/node/operations/backup-contents.ts'
import { unseal } from '../../../src/engines/sqlite/backup-seal.ts'
import { backUpState } from '../../../src/engines/sqlite/state-backup.ts'
import { collect } from '../../../src/core/contents/collect.ts'
import { bytesOf, heldBy } from '../../../src/core/contents/fixtures/stored-files.ts'
import { contentBytesMax, type ContentReference } from '../../../src/core/contents/interface.ts'
import { blockBytes } from '../../../src/core/members/content-operations.ts'
import { slow } from '../../support/effort.ts'
import { slowWithEtcd } from '../../engines/fixtures/etcd.ts'
import { canMount, smallDisk } from '../../engines/small-disk.ts'
import { assertFails, Machine, Machines } from '../../hosts/enrolment/fixtures/machines.ts'
import { filesOn } from './fixtures/large-run.ts'

const killedWriter = fileURLToPath(new URL('./fixtures/killed-writer.ts', import.meta.url))

function referenceOf(bytes: Uint8Array): ContentReference {
  return { digest: hash('sha256', bytes), sizeBytes: bytes.length }
}

async function assertHas({ internals: { contents } }: System, bytes: Uint8Array): Promise<void> {
  assert.equal(Buffer.compare(await contents.readAll(referenceOf(bytes)), bytes), 0)
}

async function commitAll(machine: Machine, all: readonly Uint8Array[]): Promise<void> {
  await using system = await join({ home: machine.home })
  await Promise.all(all.map((bytes, index) => system.internals.contents.commit(bytes, heldBy(`holder/${index}`))))
}

describe('the bytes of a file', () => {
  it('are swept without blocking the event loop, although the engine reads at once', async () => {
    await using a = new Machine('a')
    await using system = await join({ home: a.home })
    // A page has 128 holds.
    const holders = Array.from({ length: 260 }, (_, index) => heldBy(`holder/${index}`))
    await Promise.all(
      holders.map((holder, index) => system.internals.contents.commit(Uint8Array.of(index, index >> 8), holder)),
    )
    const turnsAtPages: number[] = []
    let turns = 0
    await collect(system.internals.member, system.internals.contents.local, async () => {
      turnsAtPages.push(turns)
      setTimeout(() => turns++, 0)
    })
    assert.deepEqual(turnsAtPages, [0, 1, 2])
  })

  it('are whole, or can be continued, after kill -9 at each step', slow, async () => {
    await using a = new Machine('a')
    await using system = await join({ home: a.home })
    const sizeBytes = blockBytes + 100
    const kept = new Set<number | 'all'>()
    for (let step = 0, isKilled = true; isKilled; step++) {
      const writer = spawn(process.execPath, [killedWriter, a.home, String(step), String(sizeBytes)], {
        stdio: 'inherit',
      })
      const [code, signal] = await once(writer, 'exit')
      isKilled = signal === 'SIGKILL'
      const bytes = bytesOf(sizeBytes, step)
      if ((await system.internals.member.engine.get(`holder/${step}`)) === undefined) {
        assert.ok(isKilled, `exit code ${code}`)
        const draft = await system.internals.contents.openDraft(String(step))
        kept.add(draft.sizeBytes)
        await draft.append(bytes.subarray(draft.sizeBytes))
        await system.internals.contents.commit(draft, heldBy(`holder/${step}`))
      } else kept.add('all')
      await assertHas(system, bytes)
    }
    assert.deepEqual(kept, new Set([0, blockBytes, sizeBytes, 'all']))
  })

  it('give their space back when the disk fills half-way', {
    skip: !canMount() && 'needs root, to mount a tmpfs',
  }, async () => {
    await using a = new Machine('a')
    using disk = smallDisk(4)
    await using system = await join({ home: a.home })
    symlinkSync(disk.path, joinPath(a.stateFolder, 'contents'))
    await assert.rejects(system.internals.contents.commit(bytesOf(5 * blockBytes), heldBy('holder')), {
      code: 'disk-full',
    })
    assert.deepEqual(globSync(joinPath(disk.path, '*/*/*')), [])
    await system.internals.contents.commit(bytesOf(3 * blockBytes), heldBy('holder'))
  })

  it('come back from a backup in any size, and doctor and backup name those that are damaged', slow, async () => {
    await using a = new Machine('a')
    await using b = new Machine('b')
    const all = [0, 1, blockBytes, 2 * blockBytes, contentBytesMax + 1].map((sizeBytes) => bytesOf(sizeBytes))
    await commitAll(a, all)
    await a.output(['backup', joinPath(b.folder, 'all.db')])
    await b.output(['restore', 'all.db'])
    assert.match(await b.output(['doctor']), /ok +large values: 5 values/)
    {
      await using system = await join({ home: b.home })
      for (const bytes of all) await assertHas(system, bytes)
    }
    await unseal(joinPath(b.folder, 'all.db'))
    {
      using backup = new DatabaseSync(joinPath(b.folder, 'all.db'))
      backup.exec('DELETE FROM content_blocks WHERE position = 7')
    }
    await assertFails(b.run(['restore', 'all.db']), /\[state-damaged\].*does not match its SHA-256/s)

    const file = filesOn(a).find((path) => path.endsWith(referenceOf(all[3] as Uint8Array).digest)) as string
    writeFileSync(file, readFileSync(file).fill(0xff, blockBytes, blockBytes + 1))
    assert.match((await a.run(['doctor'])).stdout, /fail +large values: missing or damaged .*holder\/3/s)
    await assertFails(a.run(['backup', 'rest.db']), /\[content-missing\]: The backup was written, .*holder\/3/s)
  })

  it('do not keep Ctrl-C from a backup or a restore, although small ones are read at once', async () => {
    await using a = new Machine('a')
    await commitAll(
      a,
      Array.from({ length: 70 }, (_, index) => Uint8Array.of(index)),
    )
    const file = joinPath(a.folder, 'all.db')
    const backUp = (signal: AbortSignal, onPacking: () => void): Promise<unknown> =>
      backUpWithContents({ home: a.home }, { signal }, ({ complete }) =>
        backUpState(a.stateFolder, file, { complete: async (partial) => (onPacking(), await complete?.(partial)) }),
      )
    const [ofBackup, ofRestore] = [new AbortController(), new AbortController()]
    const backingUp = backUp(ofBackup.signal, () => setImmediate(() => ofBackup.abort()))
    await assert.rejects(backingUp, { code: 'cancelled' })

    await backUp(ofRestore.signal, () => undefined)
    setImmediate(() => ofRestore.abort())
    const restoring = restoreWithContents(file, a.stateFolder, { signal: ofRestore.signal }, () => assert.fail())
    await assert.rejects(restoring, { code: 'cancelled' })
  })

  it('are restored from a backup of the previous version, which has no table of blocks', slow, async () => {
    await using a = new Machine('a')
    await commitAll(a, [bytesOf(100_000)])
    await a.output(['backup', 'old.db'])
    await unseal(joinPath(a.folder, 'old.db'))
    {
      using backup = new DatabaseSync(joinPath(a.folder, 'old.db'))
      backup.exec('DROP TABLE content_blocks')
    }
    rmSync(joinPath(a.stateFolder, 'contents'), { recursive: true })
    await a.output(['restore', 'old.db'])
    await using system = await join({ home: a.home })
    await assertHas(system, bytesOf(100_000))
  })

  it('survive the loss of a disk, and a backup on that host gets them from the other', slowWithEtcd, async () => {
    await using machines = new Machines()
    const { a } = machines
    await machines.startEtcd()
    await machines.init()
    const b = await machines.join('b', 1)
    const all = [bytesOf(10), bytesOf(6 * blockBytes + 1)]
    await commitAll(a, all)
    assert.equal(filesOn(b).length, 2)
    rmSync(joinPath(a.stateFolder, 'contents'), { recursive: true })
    await a.output(['backup', 'all.db'])
    using backup = new DatabaseSync(joinPath(a.folder, 'all.db'))
    assert.equal(backup.prepare('SELECT count(*) AS blocks FROM content_blocks').get()?.['blocks'], 7)
    await using system = await join({ home: a.home })
    for (const bytes of all) await assertHas(system, bytes)
  })
})
