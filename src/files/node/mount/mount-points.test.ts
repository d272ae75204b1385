/** Which folders a host accepts as mount points. */
import assert from 'node:assert/strict'
import { chmodSync, lchownSync, lstatSync, mkdirSync, symlinkSync } from 'node:fs'
import process from 'node:process'
import { describe, it } from 'node:test'
import { onlyIf } from '../../../../test/support/effort.ts'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import { checkedMountPoint, claimMountPoint } from './mount-points.ts'

const [caller, stranger] = [62_201, 62_202]

describe('a mount point', onlyIf(process.getuid?.() === 0, 'as root'), () => {
  it("is never a stranger's folder or link in a place where every user can create one", async () => {
    using open = temporaryFolder()
    chmodSync(open.path, 0o1777)
    mkdirSync(`${open.path}/folder`)
    mkdirSync(`${open.path}/target`)
    symlinkSync('target', `${open.path}/link`)
    for (const name of ['folder', 'link']) {
      lchownSync(`${open.path}/${name}`, stranger, stranger)
      for (const path of [`${open.path}/${name}`, `${open.path}/${name}/below`]) {
        assert.equal(await claimMountPoint(path, caller), `${open.path}/${name} belongs to the user ${stranger}`)
        assert.equal(await claimMountPoint(path, stranger), undefined)
        await assert.rejects(checkedMountPoint(path), { code: 'option-invalid' })
      }
    }
    assert.equal(await claimMountPoint(`${open.path}/new`, caller), undefined)
    assert.ok(lstatSync(`${open.path}/new`).isDirectory())
  })

  it('can be chosen only if it is empty, and other users cannot rename it', async () => {
    using parent = temporaryFolder()
    const path = `${parent.path}/shared`
    assert.equal(await checkedMountPoint(`${path}/`), path)
    await assert.rejects(checkedMountPoint(parent.path), /not empty/)
    chmodSync(parent.path, 0o777)
    await assert.rejects(checkedMountPoint(path), /every user could replace/)
  })
})
