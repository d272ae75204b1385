/** The relay over real sockets. `test/compute/sent-modules.test.ts` has a confined program that uses it. */
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { open, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, it } from 'node:test'
import { openSyncRelay, type SyncRelay, syncThroughRelay } from './sync-relay.ts'

describe('the relay of syncs', () => {
  const scratch = mkdtempDisposableSync(join(tmpdir(), 'cardumen-test-'))
  const folder = join(scratch.path, 'valués')
  const file = join(folder, 'one')
  let relay: SyncRelay

  before(async () => {
    for (const each of [folder, `${folder}-2`]) mkdirSync(each)
    writeFileSync(file, 'bytes')
    relay = await openSyncRelay(folder)
  })
  after(() => {
    relay.close()
    scratch.remove()
  })

  it('syncs the folder and its files', async () => {
    await Promise.all([folder, file].map((path) => syncThroughRelay(relay.address, path)))
  })

  it('succeeds for a file that was taken after its opening, as the sync of its handle does', async () => {
    const taken = join(folder, 'taken')
    await using handle = await open(taken, 'w')
    await rm(taken)
    await handle.sync()
    await syncThroughRelay(relay.address, taken)
  })

  for (const code of ['ENOSPC', 'ENOENT'])
    it(`passes ${code} on for a file that exists`, async () => {
      await using handle = await open(file)
      const handles = Object.getPrototypeOf(handle) as typeof handle
      const { sync } = Object.getOwnPropertyDescriptors(handles)
      // Other files of tests may share this process.
      handles.sync = async function (this: typeof handle) {
        if ((await this.stat()).ino === (await handle.stat()).ino) throw new Error(`${code}: the disk has failed`)
        await sync.value?.call(this)
      }
      try {
        await assert.rejects(syncThroughRelay(relay.address, file), { code })
      } finally {
        Object.defineProperty(handles, 'sync', sync)
      }
    })

  it('refuses other paths, and callers without the secret', async () => {
    for (const path of [scratch.path, `${folder}-2`, `${folder}/..`])
      await assert.rejects(syncThroughRelay(relay.address, path), /did not sync|ECONNRESET/)
    const guessed = relay.address.replace(/:./, ':x')
    await assert.rejects(syncThroughRelay(guessed, file), /did not sync|ECONNRESET/)
  })

  it('fails once the member has closed it', async () => {
    const closed = await openSyncRelay(folder)
    closed.close()
    await assert.rejects(syncThroughRelay(closed.address, file))
  })
})
