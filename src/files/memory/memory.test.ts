/** Segments and regions in a simulated world: m1 and m4 run on h1, m2 on h2, m3 on h3. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick, slow } from '../../../test/support/effort.ts'
import { signalSource } from '../../base/signal.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import { lostSegments } from './inspect.ts'
import type { Region, RegionAccess, Segment } from './interface.ts'

const path = '/memory/table'
const pageBytes = 4_096
const mebibyte = 1_048_576

interface Stage {
  readonly world: World
  /** Of m1, which owns it. */
  readonly segment: Segment
  /** Of m2 and m3. */
  readonly one: Region
  readonly other: Region
}

function play(director: (stage: Stage) => Promise<void>, sizeBytes = 4 * pageBytes): Promise<void> {
  return playOnHosts(async (world) => {
    const segment = await world.system('m1').segments.create(path, { sizeBytes, pageBytes })
    await segment.write(0, Uint8Array.of(0))
    await segment.flush()
    const map = (name: string): Promise<Region> => world.system(name).map(path, { protection: 'read-write' })
    await director({ world, segment, one: await map('m2'), other: await map('m3') })
  })
}

async function cell(region: RegionAccess, index = 0): Promise<number | undefined> {
  return (await region.view(Int32Array, index, index + 1))[0]
}

function add(region: RegionAccess, index = 0): Promise<number> {
  return region.update(Int32Array, index, index + 1, (cells) => (cells[0] = (cells[0] ?? 0) + 1))
}

/** Resolves when a writer has its hold, which it then keeps. */
function holdForGood(begin: (work: () => Promise<never>) => Promise<unknown>): Promise<void> {
  return new Promise((resolve) => void begin(() => new Promise(() => resolve())).catch(() => undefined))
}

async function kill(world: World, name: string): Promise<void> {
  world.crash(name)
  const isGone = (): boolean => ['m3', 'm4'].every((each) => world.system(each).members().length === 3)
  await world.until(isGone, { withinMs: 30_000 })
}

describe('regions of a segment', () => {
  it('fetch a page at its first use, and again only after a write to it', () =>
    play(async ({ one, other }) => {
      assert.deepEqual([await cell(one, 0), await cell(one, 3_000), await cell(one, 1)], [0, 0, 0])
      await other.write(4, Int32Array.of(7))
      assert.deepEqual(await one.stats(), { residentBytes: pageBytes, fetchedBytes: 2 * pageBytes })
      assert.deepEqual([await cell(one, 3_000), await cell(one, 1)], [0, 7])
      assert.equal((await one.stats()).fetchedBytes, 3 * pageBytes)
    }))

  it('share one copy in a member, each with its own range', notQuick, () =>
    play(async ({ world, segment, one }) => {
      await segment.write(pageBytes + 8, Float64Array.of(1.5))
      const part = await world.system('m2').map(path, { offset: pageBytes + 8, sizeBytes: 20, paging: 'whole' })
      assert.equal((await one.stats()).residentBytes, pageBytes)
      const view = await part.view(Float64Array)
      assert.deepEqual([...view], [1.5, 0])
      assert.equal(view.buffer, (await one.view(Uint8Array)).buffer)
    }),
  )

  it('lose no update, however many writers wait', slow, () =>
    play(async ({ one, other }) => {
      await Promise.all([one, other].flatMap((region) => Array.from({ length: 150 }, () => add(region))))
      assert.equal(await cell(one), 300)
    }),
  )

  it('give a reader a snapshot of several pages beside a writer that never rests', slow, () =>
    play(async ({ one, other }) => {
      const state = { isWanted: true }
      const writing = (async () => {
        for (let value = 1; state.isWanted; value++) await one.write(0, new Uint8Array(4 * pageBytes).fill(value))
      })()
      for (let reads = 0; reads < 10; reads++) assert.equal(new Set(await other.read(0, 4 * pageBytes)).size, 1)
      state.isWanted = false
      await writing
    }),
  )

  it('make a writer wait only for the pages of another, until that one dies', notQuick, () =>
    play(async ({ world, one, other }) => {
      await add(one)
      await holdForGood((work) => one.update(Int32Array, 0, 1, work))
      assert.equal(await add(other, pageBytes / 4), 1)
      await assert.rejects(other.write(8, Int32Array.of(1), { timeoutMs: 500 }), { code: 'timed-out' })
      const source = signalSource()
      const cancelled = other.update(Int32Array, 0, 1, () => undefined, { signal: source.signal })
      source.abort()
      await assert.rejects(cancelled, { code: 'cancelled', executed: 'no' })
      await kill(world, 'm2')
      assert.equal(await add(other), 2)
    }),
  )

  it('publish the writes under a lock at its release, or none of them', notQuick, () =>
    play(async ({ one, other }) => {
      const escaped = await one.withLock('/locks/a', async (locked) => {
        await add(locked)
        await add(locked)
        await locked.write(2 * pageBytes, Int32Array.of(5))
        // Another lock's holder writes to the same page meanwhile.
        await other.withLock('/locks/b', (beside) => add(beside, 1))
        assert.deepEqual([...(await locked.view(Int32Array, 0, 2))], [2, 1])
        assert.equal(await cell(other), 0)
        return locked
      })
      await assert.rejects(add(escaped), { code: 'closed' })
      const failing = one.withLock('/locks/a', (locked) => add(locked).then(() => Promise.reject(new Error('no'))))
      await assert.rejects(failing, /no/)
      assert.deepEqual([await cell(other), await cell(other, 1), await cell(other, pageBytes / 2)], [2, 1, 5])
    }),
  )

  it('refuse bad arguments, and what their rights do not allow', notQuick, () =>
    play(async ({ world, segment, one }) => {
      const system = world.system('m2')
      const readOnly = segment.capability.restrict({ rights: ['read'] })
      const refusals: readonly (readonly [string, () => Promise<unknown>])[] = [
        ['right-missing', () => system.map(readOnly, { protection: 'read-write' })],
        ['right-missing', async () => (await system.segments.open(readOnly)).write(0, Uint8Array.of(1))],
        ['right-missing', () => system.segments.restore(readOnly)],
        ['right-missing', () => system.map(segment.capability.restrict({ rights: ['modify'] }))],
        ['right-missing', async () => add(await system.map(path))],
        ['out-of-bounds', () => one.view(Float64Array, 0, 2_049)],
        ['out-of-bounds', () => segment.write(4 * pageBytes, Uint8Array.of(1))],
        ['out-of-bounds', () => system.map(path, { offset: 5 * pageBytes })],
        ['option-invalid', () => one.view(Int32Array, 2, 1)],
        ['option-invalid', () => one.view(Array as never)],
        ['option-invalid', () => one.write(0, 'text' as never)],
        ['option-invalid', () => system.map(path, { offset: 4 })],
        ['option-invalid', () => system.map(path, { length: 4 } as never)],
        ['option-invalid', () => system.map(undefined as never)],
        ['option-invalid', () => system.segments.create('/a', { sizeBytes: 0 })],
        ['option-invalid', () => system.segments.create('/a', { sizeBytes: 8, pageBytes: 5_000 })],
        ['option-invalid', () => system.segments.create('/a', { sizeBytes: 8, ownerBytesMax: 1 })],
        ['option-invalid', () => system.map(path, { residentBytesMax: 0 })],
        ['right-missing', async () => (await system.map(path)).flush()],
        ['name-exists', () => system.segments.create(path, { sizeBytes: 8 })],
        ['name-unknown', () => system.segments.open('/absent')],
        ['wrong-kind', () => system.map('/memory')],
        ['closed', () => one.close().then(() => cell(one))],
      ]
      for (const [code, refused] of refusals) await assert.rejects(refused(), { code }, String(refused))
    }),
  )

  it('end with a revocation, and a destroyed segment leaves no rows', slow, () =>
    play(async ({ world, segment, one }) => {
      const system = world.system('m1')
      await add(one)
      await segment.flush()
      const renewed = await system.segments.open(await system.revoke(segment.capability))
      await world.sleep(1_001)
      await assert.rejects(cell(one), { code: 'capability-revoked' })
      await one.close()
      await renewed.destroy()
      await world.sleep(6_000)
      await assert.rejects(renewed.read(0, 1))
      assert.deepEqual((await system.internals.member.engine.list('memory')).entries, [])
    }),
  )
})

describe('the end of an owner', () => {
  it('loses nothing if it leaves, and a writer in the middle runs again', notQuick, () =>
    play(async ({ world, one, other }) => {
      await add(other)
      assert.equal(await cell(other), 1)
      let runs = 0
      await one.update(Int32Array, 0, 1, async (cells) => {
        if (++runs === 1) await world.system('m1').close()
        cells[0] = (cells[0] ?? 0) + 1
      })
      assert.deepEqual([runs, await cell(other)], [2, 2])
    }),
  )

  it('loses nothing that was flushed', slow, () =>
    play(async ({ world, segment, one, other }) => {
      await one.write(4 * mebibyte - 4, Int32Array.of(1, 2))
      await segment.flush()
      await add(one, mebibyte)
      await segment.flush()
      assert.equal((await world.system('m3').internals.member.engine.list('memory-block/')).entries.length, 2)
      await kill(world, 'm1')
      assert.deepEqual([...(await other.view(Int32Array, mebibyte - 1, mebibyte + 1))], [1, 3])
    }, 9 * mebibyte),
  )

  it('with later writes fails every access, until the segment is restored and mapped again', notQuick, () =>
    play(async ({ world, segment, other }) => {
      const system = world.system('m3')
      const { engine } = system.internals.member
      await add(other)
      await segment.flush()
      await add(other)
      assert.equal(await cell(await system.map(await system.segments.restore(path))), 2)
      assert.deepEqual(await lostSegments(engine), [])
      await kill(world, 'm1')
      await assert.rejects(cell(other), { code: 'segment-lost' })
      assert.deepEqual(await lostSegments(engine), [path])
      assert.equal(await cell(await system.map(await system.segments.restore(path))), 1)
      await assert.rejects(add(other), { code: 'segment-lost' })
      assert.deepEqual(await lostSegments(engine), [])
    }),
  )
})

it('a writer takes a segment over from a reader, which learns when it is lost', notQuick, () =>
  playOnHosts(async (world) => {
    const segment = await world.system('m1').segments.create(path, { sizeBytes: 2 * pageBytes, pageBytes })
    const info = (): Promise<string> => world.system('m4').standard(segment.capability).info()
    assert.equal(await info(), 'segment of 8192 bytes, no owner, flushed')
    const viewer = await world.system('m3').map(path)
    await cell(viewer)
    assert.equal(await info(), 'segment of 8192 bytes, owned by m3, flushed')
    await segment.write(pageBytes, Int32Array.of(1))
    assert.equal(await info(), 'segment of 8192 bytes, owned by m1, has unflushed writes')
    await kill(world, 'm1')
    await assert.rejects(cell(viewer), { code: 'segment-lost' })
    assert.equal(await info(), 'segment of 8192 bytes, no owner, has lost writes')
  }),
)

describe('a creator that has mapped its segment', () => {
  const cases = [
    { protection: 'read-write', victim: 'm2', readers: [] },
    { protection: 'read-write', victim: 'm2', readers: ['m1'] },
    { protection: 'read-write', victim: 'm2', readers: ['m3'] },
    { protection: 'read', victim: 'm1', readers: ['m1'] },
  ] as const
  for (const { protection, victim, readers } of cases)
    it(`as ${protection} loses no write with ${victim}, after ${readers[0] ?? 'no member'} has read`, notQuick, () =>
      playOnHosts(async (world) => {
        await world.system('m1').segments.create(path, { sizeBytes: pageBytes, pageBytes })
        for (const name of readers) await cell(await world.system(name).map(path))
        const writer = await world.system('m2').map(path, { protection: 'read-write' })
        await world.system('m1').map(path, { protection })
        await add(writer)
        await kill(world, victim)
        assert.equal(await cell(await world.system('m3').map(path)), 1)
      }),
    )
})

describe('budgets', () => {
  it('evict the least recently used page, and leave earlier views whole', notQuick, () =>
    play(async ({ world, segment }) => {
      await segment.write(pageBytes, Int32Array.of(7))
      const region = await world.system('m4').map(path, { residentBytesMax: 2 * pageBytes })
      const early = await region.view(Int32Array, 1_024, 1_025)
      for (const page of [0, 2, 0, 3, 0]) await cell(region, page * 1_024)
      assert.deepEqual(await region.stats(), { residentBytes: 2 * pageBytes, fetchedBytes: 4 * pageBytes })
      assert.deepEqual([early[0], (await region.view(Int32Array))[1_024]], [7, 7])
      assert.equal((await region.stats()).residentBytes, 2 * pageBytes)
    }),
  )

  it('make an owner store changed pages early, without moving the last flush', slow, () =>
    playOnHosts(async (world) => {
      const system = world.system('m3')
      const shape = { sizeBytes: 3 * pageBytes, pageBytes, ownerBytesMax: pageBytes }
      const segment = await world.system('m1').segments.create(path, shape)
      for (const page of [0, 1, 2]) await segment.write(page * pageBytes, Int32Array.of(7))
      assert.equal((await system.internals.member.engine.list('memory-block/')).entries.length, 1)
      assert.equal(await cell(await system.map(path)), 7)
      await kill(world, 'm1')
      assert.equal(await cell(await system.map(await system.segments.restore(path))), 0)
    }),
  )
})

it('a flush or a close makes the next version of a mapped file, unless another came first', notQuick, () =>
  playOnHosts(async (world) => {
    const system = world.system('m1')
    await system.files.put('/cells', new Uint8Array(9))
    const stored = async (): Promise<string> => (await world.system('m2').files.read('/cells')).join('')
    const region = await system.map('/cells', { protection: 'read-write' })
    const late = await system.map('/cells', { protection: 'read-write' })
    await Promise.all([add(region), add(region), region.write(8, Uint8Array.of(5))])
    assert.deepEqual([await cell(region), await cell(late), await stored()], [2, 0, '000000000'])
    await Promise.all([region.flush(), region.withLock('/lock', (locked) => add(locked, 1))])
    await region.flush()
    assert.deepEqual([await cell(region), await cell(late), await stored()], [2, 0, '200010005'])
    await add(late)
    await assert.rejects(late.flush(), { code: 'name-clash' })
    assert.deepEqual([await cell(late), await stored()], [1, '200010005'])
    await assert.rejects(late.close(), { code: 'name-clash' })
    await region.write(8, Uint8Array.of(7))
    await region.close()
    assert.equal(await stored(), '200010007')
  }),
)

it(
  'a mapped file is fetched in blocks, also on a host without a copy, and its capability cannot be written',
  notQuick,
  () =>
    playOnHosts(async (world) => {
      const numbers = new Int32Array(mebibyte / 2 + 3).map((_, index) => index)
      const { capability } = await world
        .system('m1')
        .files.put('/numbers', new Uint8Array(numbers.buffer), { copies: 1 })
      const system = world.system('m3')
      const region = await system.map('/numbers')
      assert.equal(await cell(region, 300_000), 300_000)
      assert.equal((await region.stats()).fetchedBytes, mebibyte)
      assert.deepEqual((await region.view(Int32Array)).slice(), numbers)
      await assert.rejects(system.map(capability, { protection: 'read-write' }), { code: 'right-missing' })
      await assert.rejects(system.map(capability.restrict({ rights: ['destroy'] })), { code: 'right-missing' })
    }),
)
