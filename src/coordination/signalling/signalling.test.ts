/** Signalling semaphores and events in a simulated world. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CardumenError } from '../../base/cardumen-error.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import { borrowed } from '../../system/lent-system.ts'
import type { System } from '../../system/system.ts'

const path = '/signals/test'

function inMember(work: (system: System) => Promise<void>): Promise<void> {
  return playOnHosts((world) => world.on('m1', work), { members: 1, hosts: 1, sites: 1 })
}

/** Runs `interfere` between the next commit to a counter and its answer. */
function afterNextCommit(system: System, interfere: () => Promise<void>): void {
  const { engine } = system.internals.member
  const transact = engine.transact.bind(engine)
  engine.transact = async (transaction) => {
    const result = await transact(transaction)
    if (transaction.then[0]?.key.startsWith('counter/') !== true) return result
    engine.transact = transact
    await interfere()
    return result
  }
}

test('each released unit wakes one waiter, and no death or close changes the count', () =>
  playOnHosts(async (world) => {
    let woken = 0
    for (const name of ['m1', 'm2', 'm2'])
      void world.on(name, (system) => system.semaphore(path, 0).acquireAsync()).then(() => woken++)
    await world.sleep(1_000)
    await world.on('m3', (system) => system.semaphore(path, 0).release(2))
    await world.sleep(2_000)
    assert.equal(woken, 2)
    await world.on('m4', (system) => Promise.all([system.semaphore(path, 0).release(3), system.close()]))
    await world.until(() => woken === 3, { withinMs: 2_000 })
    world.crash('m2')
    await world.sleep(15_000)
    assert.equal(await world.on('m1', (system) => system.semaphore(path, 0).value), 2)
  }))

test('a semaphore that does not recover starts with its units, and checks counts and rights', () =>
  inMember(async (system) => {
    const slots = system.semaphore(path, 2, { recover: false })
    {
      await using _ = await slots.holdAsync({ count: 2, timeoutMs: 0 })
      assert.equal(await slots.tryAcquire(), false)
      for (const timeoutMs of [0, 500])
        await assert.rejects(slots.acquireAsync({ timeoutMs }), { code: 'timed-out', executed: 'no' })
    }
    await assert.rejects(slots.release(0), { code: 'option-invalid' })
    await assert.rejects(slots.release(2 ** 31 - 1), { code: 'semaphore-overflow' })
    await assert.rejects(system.semaphore(path, 2).holdAsync(), { code: 'wrong-kind' })
    const reader = system.semaphore((await system.directory.lookup(path)).capability.restrict({ rights: 'read' }), 0)
    await assert.rejects(reader.release(), { code: 'right-missing' })
    assert.equal(await reader.value, 2)
  }))

test('a release whose answer is lost counts once, and units that come too late are returned', () =>
  inMember(async (system) => {
    const items = system.semaphore(path, 0)
    afterNextCommit(system, () => Promise.reject(new CardumenError('engine-failed', 'Lost.', { executed: 'unknown' })))
    await items.release()
    afterNextCommit(system, () => system.sleep(2_000))
    await assert.rejects(items.acquireAsync({ timeoutMs: 1_000 }), { code: 'timed-out' })
    await system.sleep(3_000)
    assert.equal(await items.value, 1)
  }))

test('an event ends all waits even if it is cleared at once, and stays set otherwise', () =>
  playOnHosts(async (world) => {
    const waits = ['m1', 'm2'].map((name) => world.on(name, (each) => each.event(path).waitAsync({ timeoutMs: 9_000 })))
    await world.sleep(2_000)
    world.pause('m2')
    await world.on('m3', (system) => Promise.all([system.event(path).set(), system.event(path).clear()]))
    world.resume('m2')
    await Promise.all(waits)
    assert.equal(await world.on('m1', (system) => system.event(path).isSet), false)
    await world.on('m3', (system) => system.event(path).set())
    world.crash('m3')
    await world.on('m4', (system) => system.event(path).waitAsync({ timeoutMs: 0 }))
  }))

test("a wait ends with a job's system, with its event, and with its member", () =>
  inMember(async (system) => {
    const job = borrowed(system)
    const refusals = [
      assert.rejects(job.semaphore('/items', 0).acquireAsync(), { code: 'cancelled' }),
      assert.rejects(job.event(path).waitAsync(), { code: 'cancelled' }),
      assert.rejects(system.event(path).waitAsync({ timeoutMs: 9_000 }), { code: 'object-unknown' }),
    ]
    const closed = assert.rejects(system.event('/other').waitAsync({ timeoutMs: 9_000 }), { code: 'closed' })
    await system.sleep(1_000)
    assert.equal(await job.event(path).isSet, false)
    await job.close()
    await system.standard(path).destroy()
    await Promise.all(refusals)
    await system.close()
    await closed
  }))
