/** What a system carries over when it joins again, in virtual time. `test/core/members/rejoining.test.ts` has real processes. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { signalSource } from '../base/signal.ts'
import { wholeNumber } from '../kernel/schemas.ts'
import { defineService } from '../kernel/service.ts'
import { memberScenario } from '../simulator/members/member-scenario.ts'
import type { World } from '../simulator/members/world.ts'
import { runSeeds } from '../simulator/search/seeds.ts'
import { defineTopic } from '../coordination/topics/interface.ts'
import type { System } from './system.ts'

const Desk = defineService('desk', { number: { output: wholeNumber() } })
const News = defineTopic('news', wholeNumber())
const withinMs = 60_000

async function inWorld(direct: (world: World) => Promise<void>): Promise<void> {
  const scenario = memberScenario({ name: 'memberships', members: 3, hosts: 3, rejoin: true }, direct)
  const surroundings = { macrotask: (run: () => void): void => void setImmediate(run) }
  const { failure } = await runSeeds(scenario, { first: 1, count: 1, faults: 'none' }, surroundings)
  assert.deepEqual(failure?.report.violations ?? [], [])
}

const isGone = (world: World): boolean =>
  world
    .system('m2')
    .members()
    .every(({ id }) => id !== 'm1')

/** Pauses m1 until it is taken for dead and `meanwhile` is done, and waits until it is back. */
async function expel(world: World, meanwhile?: (other: System) => Promise<unknown>): Promise<void> {
  const system = world.system('m1')
  const former = system.internals
  world.pause('m1')
  await world.until(() => isGone(world), { withinMs })
  await world.on('m2', (other) => meanwhile?.(other))
  world.resume('m1')
  await world.until(() => system.internals !== former, { withinMs })
  await world.sleep(3_000)
}

/** Leaves m1 between two members: it has heard of its lost lease, and cannot reach the engine until the result is called. */
async function strand(world: World): Promise<() => void> {
  const { member } = world.system('m1').internals
  world.inject({ kind: 'lease-expiry', member: 'm1', atMs: 0, untilMs: 1 })
  await world.until(() => member.endError !== undefined, { withinMs })
  const heal = world.inject({ kind: 'engine-unreachable', member: 'm1', atMs: 0 })
  await world.sleep(20_000)
  assert.equal(world.system('m1').internals.member, member)
  return heal
}

describe('a system that has joined again', () => {
  it('accepts the capabilities that it gave out, and still refuses those that it revoked', () =>
    inWorld(async (world) => {
      const served = await world.on('m1', (system) => system.serve(Desk, { number: (_, { object }) => object }))
      const [kept, revoked] = [served.capabilityFor(1), served.capabilityFor(2)]
      await world.on('m1', () => served.revokeAll(2))
      await expel(world)
      await world.on('m2', async (system) => {
        assert.equal(await system.open(Desk, kept).number(), 1)
        await assert.rejects(system.open(Desk, revoked).number(), { code: 'capability-revoked' })
      })
      await world.on('m1', () => served.close())
      await world.on('m2', (system) => assert.rejects(system.open(Desk, kept).number(), { code: 'address-unknown' }))
    }))

  it('serves what has moved to it, and not what it has closed or moved away', () =>
    inWorld(async (world) => {
      for (const name of ['m1', 'm2'])
        await world.on(name, (system) => system.accept(Desk, (arrival) => arrival.serve({ number: () => 0 })))
      const serve = (system: System, name: string) => system.serve(Desk, { number: () => 0 }, { name })
      await world.on('m1', async (system) => await (await serve(system, 'closed')).close())
      await world.on('m1', async (system) => await (await serve(system, 'gone')).moveTo('m2'))
      await world.on('m2', async (system) => await (await serve(system, 'arrived')).moveTo('m1'))
      await expel(world)
      await world.on('m2', async (system) => await (await serve(system, 'later')).moveTo('m1'))
      await world.sleep(1_000)
      const { member } = world.system('m3').internals
      const serversOf = (name: string): string =>
        member
          .servers(name)
          .map(({ address }) => address.slice(0, 2))
          .join()
      assert.deepEqual(['closed', 'gone', 'arrived', 'later'].map(serversOf), ['', 'm2', 'm1', 'm1'])
    }))

  it('takes an identity back only when the member that has taken it gives it up', () =>
    inWorld(async (world) => {
      const serve = (system: System, number: number) =>
        system.serve(Desk, { number: () => number }, { identity: 'desk' })
      const served = await world.on('m1', (system) => serve(system, 1))
      const ask = (): Promise<number> => world.on('m3', (system) => system.open(Desk, served.capability).number())
      let other: AsyncDisposable | undefined
      await expel(world, async (system) => (other = await serve(system, 2)))
      assert.deepEqual([await ask(), served.isOurs()], [2, false])
      await world.on('m2', async () => await other?.[Symbol.asyncDispose]())
      await world.until(() => served.isOurs(), { withinMs })
      assert.equal(await ask(), 1)
    }))

  it('has lost its holds, and can release and take them with the same lock', () =>
    inWorld(async (world) => {
      const lock = world.system('m1').lock('/lock')
      const lost = await world.on('m1', () => lock.acquireAsync())
      await expel(world)
      assert.ok(lost.signal.aborted)
      await world.on('m1', async () => {
        lock.release()
        assert.ok((await lock.holdAsync()).token > lost.token)
      })
    }))

  it('tells its loops and listeners what happened while it was away, even if they had got nothing before', () =>
    inWorld(async (world) => {
      const told: string[] = []
      const collect = async <Item>(items: AsyncIterable<Item>, textOf: (item: Item) => string): Promise<void> => {
        for await (const item of items) told.push(textOf(item))
      }
      await world.on('m1', async (system) => {
        await system.publish(News, 1)
        const folder = await system.directory.create('/folder')
        void collect(system.readTopic(News), ({ value }) => `read ${value}`)
        void collect(folder.watch(), ({ changes }) => `changed ${changes.map(({ name }) => name).join()}`)
        system.onMemberLeft(({ id }) => id !== 'm1' && told.push(`left ${id}`))
      })
      await world.sleep(1_000)
      await expel(world, async (system) => {
        await system.publish(News, 2)
        await system.directory.create('/folder/new')
        await world.on('m3', (leaving) => leaving.close())
      })
      assert.deepEqual(told.toSorted(), ['changed new', 'left m3', 'read 2'])
    }))

  it('keeps the limits that another member has given to its queue', () =>
    inWorld(async (world) => {
      const queue = await world.on('m1', (system) => system.queue('/queue', { concurrency: 1 }))
      await world.on('m1', () => queue.describe())
      await expel(world, (system) => system.queue('/queue', { concurrency: 2 }).describe())
      assert.equal((await world.on('m1', () => queue.describe())).concurrency, 2)
    }))
})

describe('a system between two members', () => {
  it('refuses a call whose time is up, and lets new loops wait', () =>
    inWorld(async (world) => {
      const heal = await strand(world)
      await world.on('m1', (system) => assert.rejects(system.publish(News, 1), { code: 'lease-lost', executed: 'no' }))
      const led = world.on('m1', (system) => system.lead('/leader', {}, () => 'led'))
      const first = world.on('m1', (system) => system.subscribe(News, { as: 'late' }).next())
      await world.on('m2', (system) => system.publish(News, 2))
      heal()
      assert.deepEqual([await led, (await first).value], ['led', 2])
    }))

  it('ends a loop whose signal aborts', () =>
    inWorld(async (world) => {
      const stopper = signalSource()
      const loop = world.on('m1', (system) => system.subscribe(News, { as: 'all', signal: stopper.signal }).next())
      await strand(world)
      await world.on('m1', () => stopper.abort())
      assert.equal((await loop).done, true)
    }))

  it('closes, ends its loops without an error, and stays away', () =>
    inWorld(async (world) => {
      const { ended } = world.system('m1')
      const loop = world.on('m1', (system) => system.subscribe(News, { as: 'all' }).next())
      const heal = await strand(world)
      await world.on('m1', (system) => system.close())
      assert.deepEqual([await ended, (await loop).done], ['left', true])
      heal()
      await world.sleep(10_000)
      assert.ok(isGone(world))
    }))
})
