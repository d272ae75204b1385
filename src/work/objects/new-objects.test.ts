/** What a new object costs the engine, and that the short way to create one gives what the long way does. */
import assert from 'node:assert/strict'
import { describe, it, mock } from 'node:test'
import { z } from 'zod'
import { encode } from '../../base/codec/codec.ts'
import { memberOf } from '../../base/identifiers.ts'
import { defineService } from '../../kernel/service.ts'
import type { Engine } from '../../platform/engine.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import { readClaim } from '../../core/naming/resources/client.ts'
import type { System } from '../../system/system.ts'
import type { ObjectHandlers } from './object-types.ts'
import { readObject } from './rows.ts'

const state = z.object({ count: z.number().default(0) })
const operations = { get: { output: z.number(), reads: true }, add: { output: z.number() } } as const
const Counter = defineService('counter', operations, { state })
const handlers: ObjectHandlers<typeof operations, typeof state> = {
  get: (_, context) => context.state.count,
  add: (_, context) => ++context.state.count,
}
const pathsOf = (length: number): string[] => Array.from({ length }, (_, index) => `/counters/${index}`)
const serve = (world: World, name: string) => world.on(name, (system) => system.serve(Counter, handlers))
const addAll = (world: World, name: string, paths: readonly string[]) =>
  world.on(name, (system) => Promise.all(paths.map((path) => system.open(Counter, path).add())))
const rowsOf = async ({ internals: { member } }: System, prefix: string) => (await member.engine.list(prefix)).entries

/** m2 owns the objects, and /counters exists. */
const play = (run: (world: World) => Promise<void>) =>
  playOnHosts(
    async (world) => {
      await serve(world, 'm2')
      await addAll(world, 'm1', ['/counters/first'])
      await run(world)
    },
    { members: 3 },
  )

/** Counts for all members. A listing is one read. */
async function costOf(world: World, work: (system: System) => Promise<unknown>) {
  const cost = { reads: 0, puts: 0, transactions: 0 }
  const count = (engine: Engine): void => {
    const [get, list, transact] = [engine.get.bind(engine), engine.list.bind(engine), engine.transact.bind(engine)]
    mock.method(engine, 'get', (key: string) => (cost.reads++, get(key)))
    mock.method(engine, 'list', (...given: Parameters<Engine['list']>) => (cost.reads++, list(...given)))
    mock.method(engine, 'transact', (...[transaction]: Parameters<Engine['transact']>) => {
      cost.transactions++
      for (const { kind } of transaction.then) cost[kind === 'get' ? 'reads' : 'puts']++
      return transact(transaction)
    })
  }
  for (const name of world.names) await world.on(name, async (system) => count(system.internals.member.engine))
  await world.on('m1', work)
  mock.restoreAll()
  return cost
}

describe('a new object', () => {
  it('costs about two reads, five puts and one transaction among many', () =>
    play(async (world) => {
      const paths = pathsOf(129)
      const cost = await costOf(world, (system) => Promise.all(paths.map((path) => system.open(Counter, path).get())))
      assert.deepEqual(cost, { reads: 265, puts: 655, transactions: 146 })
    }))

  it('costs a few more alone, by a call or by createObject', () =>
    play(async (world) => {
      const costs = [
        await costOf(world, (system) => system.open(Counter, '/counters/a').get()),
        await costOf(world, (system) => system.createObject(Counter, '/counters/b')),
      ]
      // The second look-up knows its way, and is one transaction that only reads.
      assert.deepEqual(costs, [
        { reads: 6, puts: 7, transactions: 4 },
        { reads: 5, puts: 7, transactions: 5 },
      ])
    }))

  it('is not looked up again until its name or a directory on its way changes', () =>
    play((world) =>
      world.on('m1', async (system) => {
        const paths = ['/counters/a', '/counters/b', '/counters/c', '/counters/d', '/other/e']
        const known = () => paths.filter((path) => system.internals.resources.cached(path, 'object', 'modify'))
        for (const path of paths) await system.createObject(Counter, path)
        await system.sleep(1_500)
        assert.deepEqual(known(), paths)
        await system.directory.move('/counters/a', '/counters/z')
        await system.directory.chmod('/counters/b', ['read'])
        await system.standard('/counters/c').destroy()
        await system.directory.remove('/other')
        await system.sleep(1_000)
        assert.deepEqual(known(), ['/counters/d'])
      }),
    ))

  it('has the same first row with its claim as without', () =>
    play((world) =>
      world.on('m1', async (system) => {
        const { resources, member } = system.internals
        await resources.open('/counters/opened', 'object', 'modify')
        const rows = ['/counters/opened', '/counters/created'].map(async (path) => {
          await system.open(Counter, path).get()
          const row = await readObject(member.engine, (await resources.existing(path, ['object'])).id)
          return { ...row, path: '', revision: 0, sweptAtMs: 0 }
        })
        assert.deepEqual(await rows[0], await rows[1])
      }),
    ))

  it('is one object when several members create it at once', () =>
    play(async (world) => {
      await serve(world, 'm3')
      const paths = pathsOf(6)
      const counts = await Promise.all(world.names.map((name) => addAll(world, name, paths)))
      for (const at of paths.keys()) assert.deepEqual(new Set(counts.map((each) => each[at])), new Set([1, 2, 3]))
      for (const prefix of ['place/', 'place-claim/', 'object/row/'])
        assert.equal((await world.on('m1', (system) => rowsOf(system, prefix))).length, 1 + paths.length)
    }))

  it('keeps the state and the owner of a name that was removed and restored, awake or asleep', () =>
    play(async (world) => {
      const paths = pathsOf(6)
      const removeNames = async (): Promise<void> => {
        await world.on('m1', (system) => Promise.all(paths.map((path) => system.directory.remove(path))))
        await world.on('m3', ({ internals }) => Promise.all(paths.map((path) => internals.resources.restore(path))))
      }
      await addAll(world, 'm1', paths)
      await serve(world, 'm3')
      await world.on('m3', (system) => system.open(Counter, '/counters/first').get())
      await removeNames()
      assert.deepEqual(new Set(await addAll(world, 'm3', paths)), new Set([2]))
      await world.on('m3', async ({ internals: { resources, member } }) => {
        for (const path of paths) {
          const claim = await readClaim(member.engine, (await resources.existing(path, ['object'])).id)
          assert.equal(claim && memberOf(claim.address), 'm2')
        }
      })
      world.crash('m2')
      await removeNames()
      await world.sleep(1_000)
      assert.deepEqual(new Set(await addAll(world, 'm3', paths)), new Set([3]))
    }))

  it('is not brought back by a first call that arrives after its destruction', () =>
    play((world) =>
      world.on('m1', async (system) => {
        const { resources } = system.internals
        const { objects } = system.internals.work
        const { id, object, path, capability, rights } = await resources.open('/counters/a', 'object', 'modify')
        await system.standard(capability).destroy()
        const request = [id, object, 'get', encode(undefined), null, rights, path] as const
        const late = objects.ownersOf(Counter.name).ask(id, path, {}, (owner) => owner.call(request))
        await assert.rejects(late, { code: 'object-unknown' })
        assert.deepEqual(
          [(await rowsOf(system, 'object/')).length, (await rowsOf(system, 'place-claim/')).length],
          [1, 1],
        )
      }),
    ))

  it('gives its creator the rights of a look-up, and each refusal its own path', () =>
    play((world) =>
      world.on('m1', async (system) => {
        const { directory } = system
        const { capability } = await directory.open('/counters')
        await directory.enter('/team', capability.restrict({ rights: ['read', 'modify', 'group'] }))
        await directory.enter('/guest', capability.restrict({ rights: ['read', 'other'] }))
        await directory.chmod('/counters/first', [0])
        const create = (path: string) => system.createObject(Counter, path)
        const granted = ['/team/a', '/team/b', '/team/c', '/counters/d', '/counters/e'].map(async (path) =>
          assert.ok((await create(path)).equals((await directory.lookup(path)).capability)),
        )
        const refused = ['/guest/x', '/guest/y', '/guest/z'].map((path) =>
          assert.rejects(create(path), { code: 'right-missing', message: new RegExp(`^${path} `) }),
        )
        const hidden = [
          assert.rejects(create('/team/first'), { code: 'name-unknown' }),
          assert.rejects(create('/counters/first'), { code: 'access-refused' }),
        ]
        await Promise.all([...granted, ...refused, ...hidden])
        const audited = (await Array.fromAsync(system.audit.read())).map(({ what, name }) => `${what} ${name}`)
        for (const name of 'abcde') assert.ok(audited.includes(`entered ${name}`))
      }),
    ))
})
