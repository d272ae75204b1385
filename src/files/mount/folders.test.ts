/** The inode numbers of folders, and changes of names that another host overtakes after the kernel has made its checks. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { caller, playTwoMounts } from './fixtures/two-mounts.ts'

for (const [kind, call, code] of [
  ['folder', 'rmdir', 'ENOTDIR'],
  ['file', 'unlink', 'EISDIR'],
] as const)
  it(`${call} fails with ${code} if the name stops being a ${kind} on the way`, (context) =>
    playTwoMounts(async ({ system: { files }, a }) => {
      const make = (isFolder: boolean) => (isFolder ? files.mkdir('/x') : files.put('/x', 'kept'))
      await make(kind === 'folder')
      const { stored } = a.mounted.inodes.root
      const overtaken: typeof stored.remove = async (name, seen) => {
        await files.remove('/x')
        await make(kind !== 'folder')
        await stored.remove(name, seen)
      }
      context.mock.method(stored, 'remove', overtaken, { times: 1 })
      await assert.rejects(a[call](caller, '/x'), { code })
      assert.notEqual((await files.stat('/x')).kind, kind)
    }))

it('a folder keeps its inode number under every name and in every mount, and no other folder gets it', async () => {
  const name = fc.constantFrom('x', 'y', 'z')
  const step = fc.record({ name, other: name, by: fc.constantFrom('a', 'b'), forgets: fc.boolean() })
  const holds = fc.property(fc.array(step, { minLength: 30, maxLength: 40 }), (steps) =>
    playTwoMounts(async ({ a, b }) => {
      const numbers = new Map<string, number>()
      const used = new Set<number>()
      for (const { name, other, by, forgets } of steps) {
        const kernel = { a, b }[by]
        let number = numbers.get(name)
        if (number === undefined) {
          await kernel.mkdir(caller, `/${name}`)
          number = (await kernel.stat(`/${name}`)).number
          assert.ok(!used.has(number))
          used.add(number)
          numbers.set(name, number)
        } else {
          await (name === other ? kernel.rmdir(caller, `/${name}`) : kernel.rename(caller, `/${name}`, `/${other}`))
          numbers.set(other, number)
          numbers.delete(name)
        }
        if (forgets) kernel.dropCaches()
        for (const each of [a, b]) {
          const listed = await each.mounted.folders.list(each.mounted.inodes.root)
          for (const [folder, expected] of numbers) {
            const inListing = listed.find((entry) => entry.name === folder)?.number
            assert.deepEqual([inListing, (await each.stat(`/${folder}`)).number], [expected, expected])
          }
        }
      }
    }),
  )
  await fc.assert(holds, { numRuns: 3, endOnFailure: true })
})
