/** What a mount remembers changes only the cost. */
import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { fc } from '../../../test/support/seeded-properties.ts'
import { allRights, rights } from '../../kernel/capabilities/rights.ts'
import { Standard } from '../../kernel/standard/standard-service.ts'
import type { VirtualKernel } from '../../scenarios/mount/virtual-kernel.ts'
import type { World } from '../../simulator/members/world.ts'
import { Leases } from '../../core/naming/directory/name-leases.ts'
import { errnoOf } from './errno.ts'
import { caller, playTwoMounts, write } from './fixtures/two-mounts.ts'

const lateMs = 31_000

/** Like `ls -lR`. */
async function treeOf(kernel: VirtualKernel, path: string): Promise<unknown> {
  try {
    const { kind, mode, sizeBytes, modifiedMs, linkCount } = await kernel.stat(path)
    const below: unknown[] = []
    for (const name of kind === 'folder' ? await kernel.list(path) : [])
      below.push(await treeOf(kernel, `${path}/${name}`))
    return [path, kind, mode, sizeBytes, modifiedMs, linkCount, below]
  } catch (error) {
    return [path, errnoOf(error)]
  }
}

/** Counts the requests of all members for names, folders and files. */
async function readsOf(context: TestContext, world: World, work: () => Promise<unknown>): Promise<number> {
  const mocks = world.names.flatMap((name) => {
    const { engine } = world.system(name).internals.member
    return (['get', 'getMany', 'list'] as const).map(
      (how) => context.mock.method(engine as Required<typeof engine>, how).mock,
    )
  })
  await work()
  const keys = mocks.flatMap(({ calls }) => calls.map((call) => [call.arguments[0]].flat()[0] ?? ''))
  for (const mock of mocks) mock.restore()
  return keys.filter((key) => /^(row|file|directory|folder-mode|identity)\//.test(key)).length
}

it('an unchanged tree costs no request, and one recheck after a pause', (context) =>
  playTwoMounts(async ({ world, system, a, b }) => {
    await a.mkdir(caller, '/top')
    for (const folder of ['x', 'y', 'z']) {
      await a.mkdir(caller, `/top/${folder}`, 0o700)
      for (const name of ['1', '2']) await write(a, `/top/${folder}/${name}`, name)
    }
    // It must not make each other file cost a request.
    const { capability } = await system.files.create('revoked')
    await (await system.internals.files.store()).ensureServed(capability)
    await system.open(Standard, capability).revoke({})
    const tree = await treeOf(b, '/top')
    assert.deepEqual(await treeOf(a, '/top'), tree)
    // A recheck reads the rows and the revocations, which PostgreSQL does in one statement.
    for (const [pauseMs, expected] of [
      [2_000, 0],
      [35_000, 2],
      [2_000, 0],
      [90_000, 2],
    ] as const) {
      await world.sleep(pauseMs)
      for (const kernel of [a, b]) {
        const reads = await readsOf(context, world, async () => assert.deepEqual(await treeOf(kernel, '/top'), tree))
        assert.equal(reads, expected, `after ${pauseMs} ms`)
      }
    }
  }))

it('a mount shows what one without a memory shows, and within 31 seconds if no recall tells it', async (context) => {
  const name = fc.constantFrom('x', 'y', 'z', 'inner/x')
  const kinds = ['put', 'remove', 'write', 'unlink', 'link', 'rename', 'time', 'masks', 'setModified', 'lost'] as const
  const step = fc.record({ kind: fc.constantFrom(...kinds), name, other: name, number: fc.nat(1_000) })
  const holds = fc.property(fc.array(step, { minLength: 15, maxLength: 15 }), (steps) =>
    playTwoMounts(async ({ world, system: { files, directory }, a, b }) => {
      await files.put('/top/inner/x', '', { parents: true })
      await write(a, '/top/x', '')
      for (const { kind, name, other, number } of steps) {
        const path = `/top/${name}`
        const change = {
          put: () => files.put(path, 'x'.repeat(number)),
          remove: () => files.remove(path),
          write: () => write(a, path, 'x'.repeat(number)),
          unlink: () => a.unlink(caller, path),
          link: () => a.link(caller, path, `/top/${other}`),
          rename: () => a.rename(caller, path, `/top/${other}`),
          time: () => b.change(caller, '/top', { modifiedMs: number }),
          masks: () => directory.chmod('/top/inner', [number % 2 === 0 ? allRights : rights.read | rights.other]),
          setModified: () => files.setModified(path, number),
          lost: async () => {
            const { mock } = context.mock.method(Leases.prototype, 'recall', () => undefined)
            await (number % 3 === 0 ? files.remove(path) : files.put(path, 'lost')).finally(() => mock.restore())
          },
        }[kind]
        await change().catch((error: unknown) => assert.notEqual(errnoOf(error), 'EIO'))
        // The kernel keeps a file's time for a second.
        await world.sleep(kind === 'lost' ? lateMs : kind === 'setModified' ? 1_100 : 0)
        b.dropCaches()
        b.mounted.inodes.names.clear()
        assert.deepEqual(await treeOf(a, '/top'), await treeOf(b, '/top'), `after ${kind} ${path}`)
      }
    }),
  )
  await fc.assert(holds, { numRuns: 3, endOnFailure: true })
})

it("a listing shows a file's new time at once, under each of its names", (context) =>
  playTwoMounts(async ({ world, system: { files, directory }, a }) => {
    const { capability } = await files.put('/top/file', '', { parents: true })
    await directory.enter('other', capability)
    const timesOf = async (): Promise<number[]> => {
      await world.sleep(1_100)
      await Promise.all([a.list('/'), a.list('/top')])
      return [(await a.stat('/top/file')).modifiedMs, (await a.stat('/other')).modifiedMs]
    }
    await timesOf()
    for (const [at, target] of ['/top/file', capability].entries()) {
      await files.setModified(target, at)
      assert.deepEqual(await timesOf(), [at, at])
      assert.equal(await readsOf(context, world, timesOf), 0)
    }
  }))

it('a folder is not listed once its capability has expired, or its branch is revoked', () =>
  playTwoMounts(async ({ world, system, a }) => {
    const { capability } = await system.directory.create('folder')
    const branch = capability.restrict({ rights: rights.read | rights.owner })
    await system.directory.enter('branch', branch)
    assert.deepEqual(await a.list('/branch'), [])
    await system.open(Standard, capability).revoke({ branch: branch.branch })
    await a.stat('/branch')
    await assert.rejects(a.list('/branch'), { code: 'capability-revoked' })
    await system.directory.enter('brief', capability.restrict({ expiresAtMs: system.clock.wallMs() + 5_000 }))
    assert.deepEqual([await a.list('/folder'), await a.list('/brief')], [[], []])
    await world.sleep(5_000)
    await assert.rejects(a.list('/brief'), { code: 'capability-expired' })
  }))
