/** How a caller's paths become those of its program. */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { it } from 'node:test'
import { fc } from '../../../../test/support/seeded-properties.ts'
import { temporaryFolder } from '../../../../test/support/temporary-folder.ts'
import { attempt } from '../../../base/thrown.ts'
import { reachablePathOf } from './program-paths.ts'

it("a member reaches the file that the kernel would find under the caller's mount points", async () => {
  const names = ['a', 'b', 'folder/c']
  const paths = ['file', 'folder', 'folder/file', 'a/file', 'b/c', ...names]
  const link = fc.tuple(fc.constantFrom('', '/no-such/first', '/no-such-second'), fc.constantFrom(...paths))
  const folder = { path: '/', mountPoint: '/no-such/first', otherMountPoints: ['/no-such-second'], callerMs: 0 }
  const read = (path: string): string | undefined => attempt(() => readFileSync(path, 'utf8'))
  const property = fc.property(fc.tuple(link, link, link), async (links) => {
    using stored = temporaryFolder()
    using model = temporaryFolder()
    for (const root of [stored.path, model.path]) {
      mkdirSync(`${root}/folder`)
      for (const file of ['file', 'folder/file']) writeFileSync(`${root}/${file}`, file)
      for (const [at, [mountPoint, target]] of links.entries()) {
        const relative = names[at]?.includes('/') === true ? '..' : '.'
        const absolute = root === model.path ? root : mountPoint
        symlinkSync(`${mountPoint === '' ? relative : absolute}/${target}`, `${root}/${names[at]}`)
      }
    }
    const view = { base: stored.path, namespace: { launcher: [], root: '' }, hasCallerPaths: true }
    for (const path of paths)
      assert.equal(
        read(await reachablePathOf(`${folder.mountPoint}/${path}`, folder, view)),
        read(`${model.path}/${path}`),
      )
  })
  await fc.assert(property, { numRuns: 15 })
})
