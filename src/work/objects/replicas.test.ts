/** What a reader of a replicated object sees, in a simulated world. m2 owns the object, and m3 has a replica. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { defineService } from '../../kernel/service.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { System } from '../../system/system.ts'
import { purseHandlers, purseOperations, purseState, SharedPurse, transfer } from './fixtures/purses.ts'
import { copyOf } from './replicas.ts'

const purseOf = (system: System) => system.open(SharedPurse, '/a')
const read = (system: System) => purseOf(system).balance()
const play = (director: (world: World) => Promise<void>) =>
  playOnHosts(async (world) => {
    await world.on('m2', (system) => system.serve(SharedPurse, purseHandlers(system)).then(() => read(system)))
    await world.on('m3', (system) => system.serve(SharedPurse, purseHandlers(system), { idleMs: 5_000 }))
    await director(world)
  })

/** Holds back each change that the member's replicas learn from the engine. Returns the number of their watches. */
function delayWatches(system: System, ms: number): () => number {
  const { engine } = system.internals.member
  const watch = engine.watch.bind(engine)
  let count = 0
  const delayed: typeof watch = async function* (prefix, options) {
    count++
    for await (const batch of watch(prefix, options)) yield await system.sleep(ms).then(() => batch)
    count--
  }
  engine.watch = (prefix, options) => (prefix.startsWith('object/row/') ? delayed : watch)(prefix, options)
  return () => count
}

it('the copy of a result shares nothing with the state', () => {
  for (const value of [{ on: true, name: null }, { nested: new Map([[1, 2]]) }]) {
    const copy = copyOf(Object.freeze(value)) as typeof value
    assert.deepEqual(copy, value)
    assert.notEqual(copy.nested ?? copy, value.nested ?? value)
  }
  assert.throws(() => copyOf({ run: () => 1 }), { code: 'cannot-travel' })
})

describe('a replicated object', () => {
  it('follows the changes of others, and is read in no time while its owner is stopped', () =>
    play(async (world) => {
      assert.equal(await world.on('m3', read), 100)
      assert.equal(
        await world.on('m4', (system) =>
          purseOf(system)
            .add(1)
            .then(() => read(system)),
        ),
        101,
      )
      world.pause('m2')
      await world.sleep(200)
      await world.on('m3', async (system) => {
        const startMs = world.nowMs
        assert.equal(await read(system), 101)
        assert.equal(world.nowMs, startMs)
      })
    }))

  it('shows a member what it has written or learnt, and never goes back, however late changes arrive', () =>
    play((world) =>
      world.on('m3', async (system) => {
        delayWatches(system, 700)
        await read(system)
        assert.equal(await purseOf(system).add(1), await read(system))
        assert.equal(await system.transaction(transfer('/a', '/b', 5, SharedPurse)), await read(system))
        const waiting = purseOf(system).atLeast(200)
        await world.on('m4', (other) => purseOf(other).add(104))
        assert.equal(await waiting, 200)
        for (let look = 0; look < 10; look++) {
          assert.equal(await read(system), 200)
          await system.sleep(300)
        }
      }),
    ))

  it('checks, copies and limits a read as the owner would', slow, () =>
    play((world) =>
      world.on('m3', async (system) => {
        const purse = purseOf(system)
        await purse.pad(70_000)
        const history = await purse.history()
        history.push(7)
        assert.deepEqual(await purse.history(), [])
        assert.equal(await purse.balanceAfter(1), 100)
        await assert.rejects(purse.atLeast('1' as never), { code: 'input-refused' })
        await assert.rejects(purse.balanceAfter(-1), { code: 'handler-failed' })
        await assert.rejects(purse.balanceAfter(11_000), { code: 'timed-out' })
        await assert.rejects(purse.balance(undefined, { signal: AbortSignal.abort() }), { code: 'cancelled' })
        const blind = (await system.createObject(SharedPurse, '/a')).restrict({ rights: ['modify'] })
        await assert.rejects(system.open(SharedPurse, blind).balance(), { code: 'right-missing' })
      }),
    ),
  )

  it('is no longer read by a member that has been cut off for longer than its lease', slow, () =>
    play(async (world) => {
      await world.on('m3', read)
      world.inject({ kind: 'engine-no-quorum', atMs: 0 })
      const look = () => world.on('m3', (system) => purseOf(system).balance(undefined, { timeoutMs: 100 }))
      assert.equal(await look(), 100)
      await world.until(() => !world.system('m3').internals.member.ownership.isHeld(), { withinMs: 30_000 })
      await world.sleep(1_000)
      await assert.rejects(look(), { code: 'timed-out' })
    }),
  )

  it('leaves memory when it is not read, and ends with its object', slow, () =>
    play((world) =>
      world.on('m3', async (system) => {
        const watches = delayWatches(system, 0)
        const capability = await system.createObject(SharedPurse, '/a')
        const purse = system.open(SharedPurse, capability)
        assert.deepEqual([await purse.balance(), watches()], [100, 1])
        await system.sleep(11_000)
        assert.deepEqual([watches(), await purse.balance()], [0, 100])
        await system.standard(capability).destroy()
        await system.sleep(200)
        await assert.rejects(purse.balance(), { code: /^(object-unknown|capability-revoked)$/ })
      }),
    ),
  )

  it('is migrated by its owner, and older programs then ask that', slow, () =>
    play(async (world) => {
      await world.on('m3', read)
      const migrations = [({ balance }: { balance: number }) => ({ balance: balance * 100 })]
      const InCents = defineService(SharedPurse.name, purseOperations, {
        state: purseState,
        replicated: true,
        migrations,
      })
      await world.on('m4', (system) => system.serve(InCents, purseHandlers(system)))
      for (const name of ['m4', 'm3']) {
        await world.sleep(500)
        assert.equal(await world.on(name, read), 10_000)
      }
    }),
  )
})
