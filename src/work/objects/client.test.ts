/** Who may call an object, which member owns it, and how calls follow it. */
import assert from 'node:assert/strict'
import { describe, it, mock } from 'node:test'
import { z } from 'zod'
import { slow } from '../../../test/support/effort.ts'
import { memberOf } from '../../base/identifiers.ts'
import { defineService } from '../../kernel/service.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import { readClaim } from '../../core/naming/resources/client.ts'
import type { System } from '../../system/system.ts'
import type { ObjectHandlers, ObjectServeOptions } from './object-types.ts'

const state = z.object({ count: z.number().default(0) })
const operations = {
  get: { output: z.number(), reads: true },
  reach: { input: z.number(), reads: true },
  add: { output: z.number() },
  addLater: { input: z.number(), right: 'admin' },
} as const
const Counter = defineService('counter', operations, { state })
const handlers: ObjectHandlers<typeof operations, typeof state> = {
  get: (_, context) => context.state.count,
  reach: (count, context) => context.guard(context.state.count >= count),
  add: (_, context) => ++context.state.count,
  addLater: (delayMs, { setAlarm }) => setAlarm('add', delayMs),
}
const path = '/counters/a'
const pathsOf = (length: number): string[] => Array.from({ length }, (_, index) => `/counters/${index}`)

const serve = (world: World, name: string, options?: ObjectServeOptions) =>
  world.on(name, (system) => system.serve(Counter, handlers, options))
const add = (world: World, at = path) => world.on('m1', (system) => system.open(Counter, at).add())
const ownerOf = (world: World, at = path) =>
  world.on('m1', async ({ internals: { resources, member } }) => {
    const claim = await readClaim(member.engine, (await resources.existing(at, ['object'])).id)
    return claim && memberOf(claim.address)
  })
const ownersOf = (world: World, paths: readonly string[]) => Promise.all(paths.map((each) => ownerOf(world, each)))
const countRows = async ({ internals: { member } }: System, prefix: string) =>
  (await member.engine.list(prefix)).entries.length
const withOwner = (run: (system: System) => Promise<void>) =>
  playOnHosts(
    async (world) => {
      await serve(world, 'm2')
      await world.on('m1', run)
    },
    { members: 3 },
  )

describe('a call of an object', () => {
  it('needs the right of its operation, and the rights of the directory to create it', () =>
    withOwner(async (system) => {
      const capability = await system.createObject(Counter, path)
      const reader = system.open(Counter, capability.restrict({ rights: 'read' }))
      const writer = system.open(Counter, capability.restrict({ rights: 'modify' }))
      const adder = system.open(Counter, capability.restrict({ operations: ['add'] }))
      assert.deepEqual([await writer.add(), await adder.add(), await reader.get()], [1, 2, 2])
      await system.directory.enter(
        '/guest',
        (await system.directory.open('/counters')).capability.restrict({ rights: ['read', 'other'] }),
      )
      assert.equal(await system.open(Counter, '/guest/a').get(), 2)
      for (const call of [
        reader.add,
        writer.get,
        adder.get,
        () => writer.addLater(1),
        system.open(Counter, '/guest/b').get,
      ])
        await assert.rejects(call(), { code: 'right-missing', executed: 'no' })
      assert.ok(capability.equals(await system.createObject(Counter, path)))
    }))

  it("follows the owner's definition where the caller's is laxer", () =>
    withOwner(async (system) => {
      const Lax = defineService('counter', { add: operations.get, addLater: { input: z.number() } }, { state })
      const writer = (await system.createObject(Counter, path)).restrict({ rights: 'modify' })
      const refusal = { code: 'right-missing', executed: 'no' }
      await assert.rejects(system.open(Lax, writer).addLater(1), refusal)
      await assert.rejects(
        system.transaction(({ open }) => open(Lax, writer).addLater(1)),
        refusal,
      )
      await assert.rejects(system.open(Lax, path).add(), { code: 'option-invalid', executed: 'no' })
      assert.equal(await system.open(Counter, path).get(), 0)
    }))

  it('is not looked up again until its path changes or its capability is revoked', () =>
    withOwner(async (system) => {
      const capability = await system.createObject(Counter, path)
      const counter = system.open(Counter, path)
      const getLater = () => system.sleep(1_000).then(() => counter.get())
      await getLater()
      await system.createObject(Counter, '/counters/b')
      const lookups = mock.method(system.internals.resources, 'open').mock
      await getLater()
      assert.equal(lookups.callCount(), 0)
      await system.directory.chmod('/counters', [0])
      await assert.rejects(getLater(), { code: 'access-refused' })
      await system.directory.chmod('/counters', ['all'])
      await getLater()
      await system.revoke(capability)
      await assert.rejects(getLater(), { code: 'capability-revoked' })
    }))

  it('refuses bad targets, options and handlers', () =>
    withOwner(async (system) => {
      const counter = system.open(Counter, path)
      await counter.add()
      const Other = defineService('other', operations, { state })
      await system.serve(Other, handlers)
      assert.throws(() => system.open(Counter), { code: 'option-invalid' })
      const refused: [code: string, call: () => Promise<unknown>][] = [
        ['wrong-kind', system.open(Other, path).get],
        ['wrong-kind', system.open(Counter, '/counters').get],
        ['input-refused', () => counter.add({ key: 'k' } as never)],
        ['name-invalid', () => counter.add(undefined, { key: '' })],
        ['option-invalid', () => counter.add(undefined, { timeoutMs: -1 })],
        ['option-invalid', () => system.serve(Counter, handlers, { activeMax: 0 })],
        ['port-taken', () => system.serve(Other, handlers)],
        ['option-invalid', () => counter.add(undefined, { Key: 'k' } as never)],
        ['option-invalid', () => system.serve(Counter, handlers, { name: 'counter' } as never)],
        ['option-invalid', () => system.serve(Counter, {} as never)],
        ['option-invalid', () => system.createObject(defineService('plain', {}) as never, path)],
      ]
      for (const [code, call] of refused) await assert.rejects(call(), { code })
      assert.equal(await counter.get(), 1)
    }))

  it('waits for a member that serves it, as long as its caller wants', () =>
    playOnHosts(async (world) => {
      const waiting = add(world)
      await world.on('m1', async (system) => {
        const counter = system.open(Counter, path)
        const message = /^counter.add of \/counters\/a: .* No live member serves it/
        await assert.rejects(counter.add(undefined, { timeoutMs: 3_000 }), {
          code: 'timed-out',
          executed: 'no',
          message,
        })
        const stopper = new AbortController()
        system.clock.after(100, () => stopper.abort())
        await assert.rejects(counter.add(undefined, { signal: stopper.signal }), { code: 'cancelled', executed: 'no' })
      })
      await serve(world, 'm2')
      assert.equal(await waiting, 1)
    }))

  it('fails once the object is destroyed, which leaves no rows', () =>
    withOwner(async (system) => {
      const counter = system.open(Counter, path)
      await counter.add(undefined, { key: 'k' })
      await counter.addLater(60_000)
      const waiting = assert.rejects(counter.reach(9), { code: 'object-unknown' })
      await system.standard(path).destroy()
      await waiting
      await assert.rejects(counter.add())
      assert.deepEqual([await countRows(system, 'object/'), await countRows(system, 'place-claim/')], [0, 0])
      await system.directory.remove(path)
      assert.equal(await counter.get(), 0)
    }))
})

describe('an object', slow, () => {
  const losses: Record<string, (world: World, close: () => Promise<void>) => unknown> = {
    dies: (world) => world.crash('m2'),
    'is paused': (world) => world.pause('m2'),
    'loses the engine': (world) => world.inject({ kind: 'host-cut', place: 'h2', cuts: 'engine', atMs: 0 }),
    leaves: (world) => void world.on('m2', (system) => system.close()).catch(() => undefined),
    'stops serving': (world, close) => world.on('m2', close),
  }
  for (const [loss, cause] of Object.entries(losses))
    it(`moves with its calls when its owner ${loss}`, () =>
      playOnHosts(async (world) => {
        const served = await serve(world, 'm2')
        const counts = [await add(world)]
        await serve(world, 'm3')
        const waiting = world.on('m4', (system) => system.open(Counter, path).reach(41))
        const adding = Array.from({ length: 4 }, async () => {
          for (let round = 0; round < 10; round++)
            if (counts.push(await add(world)) === 15) await cause(world, () => served.close())
        })
        await Promise.all([waiting, ...adding])
        assert.deepEqual([new Set(counts).size, Math.max(...counts), await ownerOf(world)], [41, 41, 'm3'])
      }))

  it('goes to any of the owners, sleeps when idle, and is woken by its alarm after the waker has died', () =>
    playOnHosts(async (world) => {
      for (const name of ['m2', 'm3', 'm4']) await serve(world, name, { idleMs: 3_000 })
      const paths = pathsOf(20)
      await world.on('m1', (system) => Promise.all(paths.map((each) => system.open(Counter, each).addLater(10_000))))
      assert.deepEqual(new Set(await ownersOf(world, paths)), new Set(['m2', 'm3', 'm4']))
      await world.sleep(5_000)
      assert.deepEqual(new Set(await ownersOf(world, paths)), new Set([undefined]))
      world.crash('m2')
      await world.sleep(7_000)
      assert.equal(await world.on('m1', (system) => countRows(system, 'object/alarm/')), 0)
      for (const each of paths) assert.equal(await add(world, each), 2)
    }))

  it('goes to a newer program, and gets its alarm although many before it cannot be migrated', () =>
    playOnHosts(async (world) => {
      await serve(world, 'm2')
      await add(world)
      for (const each of [...pathsOf(40), path])
        await world.on('m1', (system) => system.open(Counter, each).addLater(20_000))
      const migrations = [({ count }: { count: number }) => ({ count: count === 0 ? 'refused' : 10 * count })]
      await world.on('m3', (system) =>
        system.serve(defineService('counter', operations, { state, migrations }), handlers),
      )
      await world.sleep(23_000)
      assert.deepEqual([await ownerOf(world), await add(world)], ['m3', 12])
    }))

  it('leaves a member that has too many', () =>
    playOnHosts(async (world) => {
      await serve(world, 'm2', { activeMax: 3 })
      const paths = pathsOf(10)
      for (const each of paths) await add(world, each)
      await serve(world, 'm3')
      await world.sleep(2_000)
      for (const each of paths) assert.equal(await add(world, each), 2)
      assert.equal((await ownersOf(world, paths)).filter((name) => name === 'm2').length, 3)
    }))

  it('leaves a member whose event loop is too busy, unless it is the last in use there', () =>
    playOnHosts(async (world) => {
      await serve(world, 'm2')
      const paths = pathsOf(4)
      for (const each of paths) await add(world, each)
      await serve(world, 'm3')
      for (let round = 0; round < 10; round++) {
        world.pause('m2')
        await world.sleep(1_300)
        world.resume('m2')
        await Promise.all(paths.map((each) => add(world, each)))
      }
      assert.deepEqual(await ownersOf(world, paths), ['m2', 'm3', 'm3', 'm3'])
    }))
})
