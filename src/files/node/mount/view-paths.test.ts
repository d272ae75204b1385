/** What becomes of a default path beside a mount point, depending on what is there and whose it is. */
import assert from 'node:assert/strict'
import { randomInt } from 'node:crypto'
import { lchownSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import process from 'node:process'
import { afterEach, describe, it } from 'node:test'
import { onlyIf } from '../../../../test/support/effort.ts'
import { defaultMountPointOf, putLink, targetOf } from './default-path.ts'
import { viewOf } from './view-paths.ts'

const chosen = '/cardumen-shared'
const caller = randomInt(1e8, 1e9)
const stranger = 62_202
const old = defaultMountPointOf(caller)

async function shown(mountPoint = chosen): Promise<object> {
  const warnings: string[] = []
  const view = await viewOf(
    { folder: chosen, keepLink: (path, target) => path === old && putLink(path, target) },
    { mountPoint, otherMountPoints: [chosen, old].filter((each) => each !== mountPoint), userId: caller },
    { stateFolder: '/none', chosen, warn: (text) => warnings.push(text.replace(/.*: /, '')) },
  )
  assert.deepEqual([view.mountPoint, view.otherMountPoints], [chosen, []])
  return { link: targetOf(old), folders: view.links?.folders, warnings }
}

describe('a default path beside a mount point', onlyIf(process.getuid?.() === 0, 'as root'), () => {
  const linked = { link: chosen, folders: [], warnings: [] }
  const covered = { link: undefined, folders: [old], warnings: [] }
  afterEach(() => rmSync(old, { recursive: true, force: true }))

  it('becomes a link, also for a caller who works there', async () => {
    assert.deepEqual(await shown(), linked)
    assert.deepEqual(await shown(old), linked)
  })

  it('replaces an own link, and an own folder whose mounts have ended', async () => {
    symlinkSync('/elsewhere', old)
    assert.deepEqual(await shown(), linked)
    rmSync(old)
    mkdirSync(old)
    writeFileSync(`${old}/.held-by-99999999-x`, '')
    assert.deepEqual(await shown(), linked)
  })

  it("stays the caller's folder, or the caller's link", async () => {
    mkdirSync(old)
    lchownSync(old, caller, caller)
    assert.deepEqual(await shown(), covered)
    for (const target of [chosen, '/elsewhere']) {
      rmSync(old, { recursive: true })
      symlinkSync(target, old)
      lchownSync(old, caller, caller)
      const warnings = target === chosen ? [] : ['it is a link to /elsewhere.']
      assert.deepEqual(await shown(), { link: target, folders: [], warnings })
    }
  })

  it("is never a stranger's, even if it leads to the files", async () => {
    symlinkSync(chosen, old)
    lchownSync(old, stranger, stranger)
    assert.deepEqual(await shown(), { ...linked, warnings: [`${old} belongs to the user ${stranger}.`] })
    await assert.rejects(shown(old), { code: 'process-failed' })
  })
})
