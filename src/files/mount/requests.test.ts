/** What a mount asks of a remote engine, and that its guesses change only the cost. */
import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { toUtf8 } from '../../base/text.ts'
import type { ContentFiles } from '../../platform/content-files.ts'
import { VirtualKernel } from '../../scenarios/mount/virtual-kernel.ts'
import { VirtualSpool } from '../../scenarios/mount/virtual-spool.ts'
import type { World } from '../../simulator/members/world.ts'
import { DiskCache } from '../../core/contents/disk-cache.ts'
import { bytesOf } from '../../core/contents/fixtures/stored-files.ts'
import { blockBytes } from '../../core/members/content-operations.ts'
import { LeasingDirectoryService, type CarriedRows } from '../../core/naming/directory/interface.ts'
import { objectIn, recordKeyOf } from '../../core/naming/file-objects.ts'
import { caller, playOnDatabase, playTwoMounts, write } from './fixtures/two-mounts.ts'
import { currentStore } from './stored-folder.ts'

/** Counts the calls of the engine and its object store, by all members. */
async function requestsOf(context: TestContext, world: World, work: () => Promise<void>) {
  const engines = world.names.map((name) => world.system(name).internals.member.engine)
  const commits = engines.map((engine) => context.mock.method(engine, 'transact'))
  const contents = engines.flatMap(({ objectStore }) =>
    (['read', 'readAll'] as const).map((name) =>
      context.mock.method(objectStore as Required<typeof objectStore & {}>, name),
    ),
  )
  const reads = engines.flatMap((engine) =>
    (['get', 'getMany', 'list'] as const).map((name) => context.mock.method(engine as Required<typeof engine>, name)),
  )
  await work()
  const keys = reads.flatMap(({ mock }) => mock.calls.map((call) => [call.arguments[0]].flat()[0] ?? ''))
  const written = commits.flatMap(({ mock }) => mock.calls.map((call) => call.arguments[0]?.then ?? []))
  const counts = {
    commits: written.filter((then) =>
      then.some(({ key, kind }) => kind !== 'get' && /^(row|file|directory|content-object)\//.test(key)),
    ).length,
    nameReads: keys.filter((key) => key.startsWith('row/')).length,
    contentReads: contents.reduce((sum, { mock }) => sum + mock.callCount(), 0),
  }
  context.mock.restoreAll()
  return counts
}

it('each change is one commit, and a folder is read in one piece', (context) =>
  playTwoMounts(async ({ world, a, b }) => {
    for (const text of ['the first files', 'learn the empty content']) await write(a, `/${text}`, text)
    await world.sleep(2_000)
    const paths = Array.from({ length: 20 }, (_, at) => `/d/${at}`)
    const filling = await requestsOf(context, world, async () => {
      await a.mkdir(caller, '/d', 0o700)
      await a.stat('/d')
      for (const path of paths) await write(a, path, path)
      await a.change(caller, '/d', { mode: 0o750, modifiedMs: 5 })
      for (const path of paths) assert.equal(await a.text(caller, path), path)
    })
    assert.deepEqual(filling, { commits: 2 * paths.length + 3, nameReads: 0, contentReads: 0 })
    const reading = await requestsOf(context, world, async () => {
      const { mode, modifiedMs, changedMs } = await b.stat('/d')
      assert.deepEqual([mode, modifiedMs, changedMs], [0o750, 5, (await a.stat('/d')).changedMs])
      for (const path of paths) assert.equal(await b.text(caller, path), path)
      await assert.rejects(b.stat('/d/absent'), { code: 'ENOENT' })
    })
    assert.deepEqual(reading, { commits: 0, nameReads: 2, contentReads: 1 })
    const removing = await requestsOf(context, world, async () => {
      await b.rename(caller, paths.pop() as string, '/d/0')
      for (const path of paths.slice(1)) await b.unlink(caller, path)
      await b.rename(caller, '/d/0', '/last')
      await b.rmdir(caller, '/d')
    })
    assert.equal(removing.commits, paths.length + 2)
  }))

it('a folder of several pages is read ahead, and none of its names is taken for absent', (context) =>
  playTwoMounts(async ({ world, system: { files }, a }) => {
    const { capability } = await files.create('')
    const paths = Array.from({ length: 600 }, (_, at) => `/${1_000 + at}`)
    await Promise.all(paths.map((path) => world.system('m1').directory.enter(path, capability)))
    const { nameReads } = await requestsOf(context, world, async () => {
      for (const path of paths) assert.equal((await a.stat(path)).kind, 'file')
    })
    assert.ok(nameReads < paths.length / 10, `${nameReads} reads`)
  }))

it('a file is stored although a sweep has taken what the mount had reserved and remembered', () =>
  playTwoMounts(async ({ system, a, b }) => {
    const { engine } = system.internals.member
    for (const round of ['first', 'second', 'third']) {
      for (const path of ['/x', '/y', '/z']) {
        await write(a, path, round + path)
        assert.equal(await b.text(caller, path), round + path)
        await a.unlink(caller, path)
      }
      const { entries } = await engine.list('content-object/')
      assert.ok(entries.some(({ key }) => key.includes('/loose/')))
      for (const { key } of entries) await engine.delete(key)
    }
  }))

it('a name carries only the rows of its own new file, and only for a mount', () =>
  playTwoMounts(async ({ world, system }) => {
    const other = await system.files.put('/other', 'bytes')
    const { capability } = await system.files.create('bytes')
    const { engine } = system.internals.member
    const key = recordKeyOf(objectIn(capability))
    const value = (await engine.get(key))?.value as Uint8Array
    const send = (member: string, ...more: CarriedRows['then']) => {
      const rows: CarriedRows = { conditions: [{ kind: 'absent', key }], then: [{ kind: 'put', key, value }, ...more] }
      const client = world.system(member).open(LeasingDirectoryService, system.directory.capability)
      return client.storeFiles([{ kind: 'enter', name: 'new', capability, rows }])
    }
    await assert.rejects(send('m2'), { code: 'operation-unsupported' })
    await engine.delete(key)
    await assert.rejects(send('m1'), /Only a mount/)
    const otherKey = recordKeyOf(objectIn(other.capability))
    const ownHold = { kind: 'put', key: `content/${other.digest}/${key}`, value } as const
    for (const foreign of [
      'root',
      otherKey,
      `content/${other.digest}/${otherKey}`,
      `content-object/at/${other.digest}`,
      'content-object/loose/1',
    ])
      for (const kind of ['put', 'delete'] as const)
        await assert.rejects(send('m2', ownHold, { kind, key: foreign, value }), { code: 'access-refused' }, foreign)
    await send('m2')
    assert.equal(await system.files.text('/new'), 'bytes')
  }))

/** Small files are fetched in groups, middle ones whole, and large ones in blocks. */
const sizes = [1, 3_000, 140_000, blockBytes + 1]

function diskOf(world: World): ContentFiles {
  return world.system('m2').internals.contents.cache?.files ?? assert.fail()
}

async function piecesOn(world: World): Promise<string[]> {
  return (await diskOf(world).list()).filter((name) => name !== 'swept')
}

/** Reads the files through a new mount in a new process on m2's host, and counts its reads of the store. */
async function readsOfNewMount(context: TestContext, world: World, wanted: ReadonlyMap<string, Uint8Array>) {
  world.crash('m2')
  await using kernel = await VirtualKernel.mount(await world.restart('m2'), new VirtualSpool())
  const { contentReads } = await requestsOf(context, world, async () => {
    for (const [path, bytes] of wanted) {
      const descriptor = await kernel.open(caller, path, 'r')
      assert.ok(equalBytes(await kernel.read(descriptor), bytes), path)
      await kernel.close(descriptor)
    }
  })
  return contentReads
}

it('a new mount fetches only what its host lacks, or has damaged', (context) =>
  playOnDatabase(async (world, { files }) => {
    const wanted = new Map(sizes.map((size) => [`/${size}`, bytesOf(size, size)]))
    for (const [path, bytes] of wanted) await files.put(path, bytes)
    const all = await readsOfNewMount(context, world, wanted)
    assert.deepEqual([all > 0, await readsOfNewMount(context, world, wanted)], [true, 0])
    const disk = diskOf(world)
    const names = await piecesOn(world)
    const stored = await Promise.all(names.map(async (name) => (await disk.read(name)) as Uint8Array))
    const damages: ((bytes: Uint8Array, at: number) => Uint8Array)[] = [
      (bytes) => bytes.with(world.random.below(bytes.length - 1) % 3_000, 255),
      (bytes) => bytes.subarray(0, world.random.below(bytes.length)),
      (_, at) => stored.at(at - 1) as Uint8Array,
    ]
    for (const damage of damages) {
      for (const [at, name] of names.entries()) await diskOf(world).write(name, damage(stored[at] as Uint8Array, at))
      assert.equal(await readsOfNewMount(context, world, wanted), all)
    }
    assert.equal(await readsOfNewMount(context, world, wanted), 0)
  }))

it("a purged file leaves a host's cache, also if the host was off, and a large value never enters it", (context) =>
  playOnDatabase(async (world, { files, internals }) => {
    const wanted = new Map(['/kept', '/first', '/second'].map((path) => [path, toUtf8(path)]))
    const digests: string[] = []
    for (const [path, bytes] of wanted) digests.push((await files.put(path, bytes)).digest ?? '')
    const cached = async (): Promise<string[]> => (await piecesOn(world)).map((name) => name.slice(0, 64)).sort()
    const purge = async (path: string): Promise<void> => {
      await files.remove(path)
      await files.purge(path)
    }
    await readsOfNewMount(context, world, wanted)
    const value = await internals.contents.storeFile(bytesOf(100_000), 'holder')
    const { contents } = world.system('m2').internals
    await Promise.all([contents.load(value), Array.fromAsync(contents.read(value))])
    assert.deepEqual(await cached(), digests.toSorted())
    await purge('/second')
    await world.sleep(302_000)
    assert.deepEqual(await cached(), digests.slice(0, 2).sort())
    world.crash('m2')
    await purge('/first')
    await world.sleep(300_000)
    await using _ = await VirtualKernel.mount(await world.restart('m2'), new VirtualSpool())
    await world.sleep(2_000)
    assert.deepEqual(await cached(), digests.slice(0, 1))
  }))

it('cached bytes are handed out only for a capability that may read them', (context) =>
  playOnDatabase(async (world, { files }) => {
    const file = await files.put('/secret', 'secret')
    await readsOfNewMount(context, world, new Map([['/secret', toUtf8('secret')]]))
    await world.system('m1').revoke(file.capability)
    await world.sleep(2_000)
    const { seen } = await currentStore(world.system('m2'))
    assert.equal((await seen.readAll([file])).size, 0)
    await assert.rejects(Array.fromAsync(world.system('m2').files.stream(file.capability)), {
      code: 'capability-revoked',
    })
    assert.equal((await piecesOn(world)).length, 1)
  }))

it('the cache keeps to a tenth of the room, evicts the oldest piece, and gives way on a full disk', (context) =>
  playOnDatabase(async (world, { files }) => {
    const disk = diskOf(world)
    const boundPieces = 32
    const countedBytes = 32_768
    context.mock.method(
      disk,
      'freeBytes',
      async () => (10 * boundPieces - (await piecesOn(world)).length) * countedBytes,
    )
    const { member } = world.system('m2').internals
    const fill = async (digest: string): Promise<void> => {
      const cache = new DiskCache(member, disk)
      for (let offset = 0; offset < 2 * boundPieces; offset++) {
        const bytes = bytesOf(1 + world.random.below(countedBytes))
        const piece = { digest, offset, sizeBytes: bytes.length }
        await cache.set(piece, bytes)
        assert.deepEqual(await cache.get(piece), bytes)
        assert.ok((await piecesOn(world)).length <= boundPieces)
      }
    }
    await Promise.all(['a', 'b'].map(fill))
    assert.ok((await piecesOn(world)).every((name) => Number(name.split('.')[1]) > boundPieces))

    await files.put('/file', 'stored')
    const spool = new VirtualSpool()
    await using kernel = await VirtualKernel.mount(world.system('m2'), spool)
    context.mock.method(disk, 'write', () => Promise.reject(new CardumenError('disk-full', 'The disk is full.')))
    assert.equal(await kernel.text(caller, '/file'), 'stored')
    context.mock.method(spool, 'create').mock.mockImplementationOnce(() => {
      throw Object.assign(new Error('The disk is full.'), { code: 'ENOSPC' })
    })
    await write(kernel, '/file', ' and more', 'a')
    assert.deepEqual([await files.text('/file'), await piecesOn(world)], ['stored and more', []])
  }))

it('a cache that cannot be written is not listed for each piece, and is used again once it can', (context) =>
  playOnDatabase(async (world) => {
    const disk = diskOf(world)
    const cache = new DiskCache(world.system('m2').internals.member, disk)
    const piece = { digest: 'a', offset: 0, sizeBytes: 1 }
    for (const failing of ['freeBytes', 'write'] as const) {
      const lists = context.mock.method(disk, 'list').mock
      context.mock.method(disk, failing, () => Promise.reject(new CardumenError('disk-failed', 'It is read-only.')))
      for (let offset = 0; offset < 20; offset++) await cache.set({ ...piece, offset }, bytesOf(1))
      assert.equal(lists.callCount(), 1)
      context.mock.restoreAll()
      await world.sleep(11_000)
    }
    await cache.set(piece, bytesOf(1))
    assert.deepEqual(await cache.get(piece), bytesOf(1))
  }))
