/** Large values in a simulated world: m1 and m4 run on h1, m2 on h2, m3 on h3; h2 is alone in its site. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick } from '../../../test/support/effort.ts'
import type { ContentFiles } from '../../platform/content-files.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import { collect, graceMs } from './collect.ts'
import {
  contentBytesMax,
  type ContentReference,
  referenceConditions,
  referenceKey,
  inlineBytesMax,
} from './interface.ts'
import { LocalStore } from './local-store.ts'

const large = Uint8Array.from({ length: inlineBytesMax + 1 }, (_, index) => index % 251)
const oneHost = { members: 2, hosts: 1, sites: 1 }

/** Stores the value on m1, and creates its holder. */
function store(world: World, holder = 'holder'): Promise<ContentReference> {
  return world.on('m1', async ({ internals: { contents, member } }) => {
    const reference = await contents.store(large, holder)
    await member.engine.put(holder, new Uint8Array(0))
    return reference as ContentReference
  })
}

async function assertLoads(world: World, name: string, reference: ContentReference): Promise<void> {
  assert.deepEqual(
    new Uint8Array(await world.on(name, ({ internals: { contents } }) => contents.load(reference))),
    large,
  )
}

function filesOf(world: World, name: string): ContentFiles {
  return world.system(name).internals.contents.files
}

async function collectAfterGrace(world: World, name: string): Promise<void> {
  world.inject({ kind: 'clock-jump', member: name, atMs: 0, jumpMs: graceMs })
  await world.sleep(1)
  await world.on(name, ({ internals: { contents } }) => contents.upkeep())
}

describe('a large value', () => {
  it('is on a host of another site when it is acknowledged, and is copied again after that host is lost', () =>
    playOnHosts(async (world) => {
      const reference = await store(world)
      for (const name of ['m1', 'm4']) world.crash(name, 'machine')
      assert.deepEqual(await filesOf(world, 'm2').list(), [reference.digest])
      assert.deepEqual(await filesOf(world, 'm3').list(), [])
      await world.until(() => filesOf(world, 'm3').isUsed(), { withinMs: 60_000 })
      world.crash('m2', 'machine')
      await assertLoads(world, 'm3', reference)
    }))

  it('is repaired from its copy, and is missing only if every copy is damaged', () =>
    playOnHosts(async (world) => {
      const reference = await store(world)
      const damage = (name: string) => filesOf(world, name).write(reference.digest, large.toReversed())
      await damage('m1')
      await assertLoads(world, 'm1', reference)
      assert.deepEqual(await filesOf(world, 'm1').read(reference.digest), large)
      await Promise.all(['m1', 'm2'].map(damage))
      await assert.rejects(assertLoads(world, 'm3', reference), { code: 'content-missing' })
    }))

  it('avoids a full disk, is readable with one, and is refused if no second host has room', notQuick, () =>
    playOnHosts(async (world) => {
      world.inject({ kind: 'disk-full', member: 'm2', atMs: 0 })
      await assertLoads(world, 'm2', await store(world))
      world.inject({ kind: 'disk-full', member: 'm3', atMs: 0 })
      await assert.rejects(store(world), { code: 'unreachable', executed: 'no', message: /h[23]: .* is full/ })
      world.inject({ kind: 'disk-full', member: 'm1', atMs: 0 })
      await assert.rejects(store(world), { code: 'disk-full' })
    }),
  )

  it('is stored with one copy once the only other host is known to be dead', () =>
    playOnHosts(
      async (world) => {
        world.crash('m2', 'machine')
        await assertLoads(world, 'm1', await store(world))
        assert.equal(world.system('m1').members().length, 1)
      },
      { members: 2, hosts: 2 },
    ))

  it('is one above the size of a row and within the limit', () =>
    playOnHosts(async (world) => {
      const { contents } = world.system('m1').internals
      const small = large.subarray(1)
      assert.equal(await contents.store(small, 'holder'), small)
      await assert.rejects(contents.store(new Uint8Array(contentBytesMax + 1), 'holder'), { code: 'too-large' })
      await assert.rejects(contents.load({ digest: '../state.db', sizeBytes: 1 }), { code: 'state-damaged' })
      assert.equal(contents.files.isUsed(), false)
    }, oneHost))
})

describe('collection', () => {
  it('removes a value from every host after its last holder', () =>
    playOnHosts(async (world) => {
      await Promise.all(['a', 'a', 'b'].map((holder) => store(world, holder)))
      for (const [holder, left] of Object.entries({ a: 1, b: 0 })) {
        await world.on('m1', ({ internals: { member } }) => member.engine.delete(holder))
        for (const name of ['m1', 'm2']) {
          await collectAfterGrace(world, name)
          assert.equal((await filesOf(world, name).list()).length, left)
        }
      }
    }))

  it('gives a writer time to create the holder, and makes one that is late fail', () =>
    playOnHosts(async (world) => {
      const { contents, member } = world.system('m1').internals
      const conditions = referenceConditions(await contents.store(large, 'late'), 'late')
      await contents.upkeep()
      assert.equal((await member.engine.transact({ conditions, then: [] })).succeeded, true)
      await collectAfterGrace(world, 'm2')
      assert.equal((await member.engine.transact({ conditions, then: [] })).succeeded, false)
    }, oneHost))

  it('leaves unknown files, and those whose reference it cannot read', () =>
    playOnHosts(async (world) => {
      const { digest } = await store(world)
      await world.system('m1').internals.member.engine.put(referenceKey(digest, 'holder'), Uint8Array.of(0xc1))
      for (const name of ['notes.txt', `${'0'.repeat(64)}.1.new`]) await filesOf(world, 'm1').write(name, large)
      await collectAfterGrace(world, 'm1')
      assert.deepEqual((await filesOf(world, 'm1').list()).toSorted(), [digest, 'notes.txt'])
    }, oneHost))

  for (const operation of ['rename', 'remove'] as const)
    it(`loses nothing that is stored again while the collector is stopped before its ${operation}`, () =>
      playOnHosts(async (world) => {
        const reference = await store(world)
        const { member } = world.system('m2').internals
        await member.engine.delete(referenceKey(reference.digest, 'holder'))
        const files = filesOf(world, 'm2')
        let stored: ContentReference | undefined
        const stopped = async (source: string, target: string): Promise<unknown> => {
          stored ??= await store(world)
          const result = await files[operation](source, target)
          await assertLoads(world, 'm1', stored)
          return result
        }
        await collect(member, new LocalStore({ ...files, [operation]: stopped }, 'stopped', () => 0), async () => {})
        assert.deepEqual(await files.list(), [reference.digest])
      }, oneHost))

  it('makes a writer start again whose file it removed before the acknowledgement', () =>
    playOnHosts(async (world) => {
      const files = filesOf(world, 'm1')
      const syncNames = files.syncNames.bind(files)
      files.syncNames = async () => {
        files.syncNames = syncNames
        await collectAfterGrace(world, 'm2')
        assert.deepEqual(await files.list(), [])
      }
      await assertLoads(world, 'm2', await store(world))
    }, oneHost))
})
