/** Locks and semaphores of whole members in virtual time, where order and cost are exact. */
import assert from 'node:assert/strict'
import { describe, it, mock } from 'node:test'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Transaction } from '../../platform/engine.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import { listQueues, WaitQueues } from './client.ts'
import type { AcquireUnitsOptions, Hold } from './interface.ts'

const path = '/locks/a'
const twoHosts = { members: 2, hosts: 2 }
const settleMs = 200

const lock = (world: World, member: string, options?: AcquireUnitsOptions): Promise<Hold> =>
  world.on(member, (system) => system.lock(path).holdAsync(options))
const units = (world: World, member: string, options?: AcquireUnitsOptions, total = 3): Promise<Hold> =>
  world.on(member, (system) => system.semaphore('/pool', total).holdAsync(options))
const queuesOf = (world: World) => world.on('m4', (system) => listQueues(system.internals.member.engine))

/** Counts the calls of these methods of all members' engines from now on. */
function countCalls(world: World, ...methods: ('transact' | 'get' | 'list' | 'watch')[]): () => number {
  const spies = world.names.flatMap((name) =>
    methods.map((each) => mock.method(world.system(name).internals.member.engine, each)),
  )
  return () => spies.reduce((sum, spy) => sum + spy.mock.callCount(), 0)
}

/** Makes the requests one after the other while `first` is held, and returns the order in which they are granted. */
async function orderOf(world: World, first: Hold, requests: (() => Promise<Hold>)[]): Promise<number[]> {
  const order: number[] = []
  let { token } = first
  for (const [index, request] of requests.entries()) {
    void request().then((hold) => {
      assert.ok(hold.token > token)
      token = hold.token
      order.push(index)
      return hold.release()
    })
    await world.sleep(settleMs)
  }
  assert.equal(order.length, 0)
  first.release()
  await world.until(() => order.length === requests.length, { withinMs: 1_000 })
  return order
}

describe('a lock', () => {
  it('is granted in the order of arrival, across members and their tasks', () =>
    playOnHosts(async (world) => {
      const requests = ['m1', 'm2', 'm2', 'm3', 'm1', 'm2', 'm4'].map((member) => () => lock(world, member))
      assert.deepEqual(await orderOf(world, await lock(world, 'm1'), requests), [0, 1, 2, 3, 4, 5, 6])
    }))

  it('names nobody whom it waits for while it is free, although its own ticket is in the queue', () =>
    playOnHosts(async (world) => {
      const { member } = world.system('m1').internals
      const transact = member.engine.transact.bind(member.engine)
      mock.method(member.engine, 'transact', async (transaction: Transaction) => {
        const answer = await transact(transaction)
        await world.sleep(2 * settleMs)
        return answer
      })
      const queues = new WaitQueues(member)
      const take = () => queues.acquire({ id: 'x', path, kind: 'lock', units: 1 })
      const awaitedCounts = (): number[] => {
        const all = member.waits()
        queues.addWaits(all)
        return all.waits.map(({ on }) => on.length)
      }
      const [first, second] = [take(), take()]
      await world.sleep(settleMs)
      assert.deepEqual(awaitedCounts(), [0, 0])
      const hold = await first
      assert.deepEqual(awaitedCounts(), [1])
      hold.release()
      await second
    }))

  it('costs nothing while members wait, and one request for a hand-over', () =>
    playOnHosts(async (world) => {
      const first = await lock(world, 'm1')
      const next = Promise.any(['m2', 'm3', 'm4'].map((member) => lock(world, member)))
      await world.sleep(1_000)
      const requests = countCalls(world, 'transact', 'get', 'list', 'watch')
      await world.sleep(5_000)
      first.release()
      await next
      assert.equal(requests(), 1)
    }))

  it('is taken again without a write, up to 1,024 times and for a second', () =>
    playOnHosts(async (world) => {
      let hold = await lock(world, 'm1')
      const writes = countCalls(world, 'transact')
      await world.on('m1', async (system) => {
        for (let grant = 1; grant <= 1_024; grant++) {
          assert.deepEqual([writes(), hold.token % 1_024], [0, grant - 1])
          hold.release()
          hold = await system.lock(path).holdAsync()
        }
      })
      assert.equal(writes(), 1)
      hold.release()
      await world.sleep(2_000)
      assert.deepEqual(await queuesOf(world), [])
    }))

  it('needs at most one write for each grant among members that always ask again', () =>
    playOnHosts(async (world) => {
      const first = await lock(world, 'm1')
      const loops = world.names.map((name) =>
        world.on(name, async (system) => {
          for (let round = 0; round < 5; round++) (await system.lock(path).holdAsync()).release()
        }),
      )
      await world.sleep(settleMs)
      const writes = countCalls(world, 'transact')
      first.release()
      await Promise.all(loops)
      assert.ok(writes() <= 20, `${writes()} writes`)
    }))

  it('refuses a try at once while it is in use, and grants one after the release', () =>
    playOnHosts(async (world) => {
      const hold = await lock(world, 'm1')
      const startedMs = world.nowMs
      for (const member of ['m1', 'm2'])
        await assert.rejects(lock(world, member, { timeoutMs: 0 }), { code: 'timed-out' })
      assert.ok(world.nowMs - startedMs < 500)
      hold.release()
      assert.ok((await lock(world, 'm2', { timeoutMs: 0 })).token > hold.token)
    }, twoHosts))

  it('passes over waiters that timed out, were cancelled, left or died', () =>
    playOnHosts(async (world) => {
      await lock(world, 'm1')
      await assert.rejects(lock(world, 'm4', { timeoutMs: 500 }), {
        code: 'timed-out',
        message: /500 ms .* lock \/locks\/a/,
      })
      const stopper = new AbortController()
      const ends = [
        assert.rejects(lock(world, 'm4', { signal: stopper.signal }), { code: 'cancelled', cause: 'enough' }),
        assert.rejects(world.system('m2').lock(path).holdAsync(), { code: 'closed' }),
        assert.rejects(lock(world, 'm3'), { code: 'member-died' }),
      ]
      await world.sleep(settleMs)
      const last = lock(world, 'm4')
      stopper.abort('enough')
      void world.system('m2').close()
      world.crash('m3')
      world.crash('m1')
      await Promise.all([last, ...ends])
      assert.equal((await queuesOf(world))[0]?.tickets.length, 1)
    }))

  it('aborts the signal of a holder that is cut off, before another member holds', () =>
    playOnHosts(async (world) => {
      await lock(world, 'm1').then((hold) => hold.release())
      const { signal } = await lock(world, 'm2')
      world.inject({ kind: 'host-cut', place: 'h2', cuts: 'engine', atMs: 0 })
      assert.equal(signal.aborted, false)
      await lock(world, 'm3')
      assert.partialDeepStrictEqual({ ...signal.reason }, { code: 'lease-lost' })
    }))

  it('finishes a release and a wait after the engine was away for a minute', () =>
    playOnHosts(async (world) => {
      const hold = await lock(world, 'm1')
      world.inject({ kind: 'engine-no-quorum', atMs: 0, untilMs: 60_000 })
      hold.release()
      await assert.rejects(lock(world, 'm3', { timeoutMs: 0 }), { code: 'timed-out' })
      assert.ok((await lock(world, 'm2')).token > hold.token)
    }))

  it('is not granted on a write whose answer was lost, since the repeated write goes to the back', () =>
    playOnHosts(async (world) => {
      await lock(world, 'm3').then((hold) => hold.release())
      const { engine } = world.system('m1').internals.member
      const transact = engine.transact.bind(engine)
      const losing = mock.method(engine, 'transact', async (transaction: Transaction) => {
        const result = await transact(transaction)
        if (transaction.then[0]?.key.startsWith('lock-ticket/') !== true) return result
        losing.mock.restore()
        await world.sleep(3 * settleMs)
        throw new CardumenError('engine-failed', 'The answer was lost.', { executed: 'unknown' })
      })
      const doubted = assert.rejects(lock(world, 'm1', { timeoutMs: 2_000 }), { code: 'timed-out' })
      await world.sleep(settleMs)
      await Promise.all([doubted, lock(world, 'm2', { timeoutMs: 1_000 })])
    }))

  it('is not released by a second release of an earlier hold', () =>
    playOnHosts(async (world) => {
      const earlier = await lock(world, 'm1')
      earlier.release()
      const later = await lock(world, 'm1')
      earlier[Symbol.dispose]()
      assert.deepEqual([earlier.signal.aborted, later.signal.aborted], [true, false])
      await assert.rejects(lock(world, 'm2', { timeoutMs: 0 }), { code: 'timed-out' })
    }, twoHosts))
})

describe('a semaphore', () => {
  it('grants its units together, and lets no small request overtake a large one', () =>
    playOnHosts(async (world) => {
      const [first, second] = await Promise.all([units(world, 'm1'), units(world, 'm1')])
      assert.ok(second.token > first.token)
      await assert.rejects(units(world, 'm2', { count: 2, timeoutMs: 0 }), { code: 'timed-out' })
      await first[Symbol.asyncDispose]()
      await units(world, 'm2', { count: 2, timeoutMs: 0 }).then((hold) => hold.release())
      assert.deepEqual(
        await orderOf(world, second, [() => units(world, 'm2', { count: 3 }), () => units(world, 'm3')]),
        [0, 1],
      )
    }))

  it('has the smaller number of units while members disagree', () =>
    playOnHosts(async (world) => {
      await units(world, 'm1', {}, 2)
      await units(world, 'm2', {}, 5)
      await assert.rejects(units(world, 'm2', { timeoutMs: 0 }, 5), { code: 'timed-out' })
      world.crash('m1')
      await units(world, 'm2', { count: 4 }, 5)
    }, twoHosts))

  it('refuses wrong options, and a release of what was not acquired', () =>
    playOnHosts((world) =>
      world.on('m1', async (system) => {
        const invalid = { code: 'option-invalid' }
        for (const total of [-1, 1.5, undefined])
          assert.throws(() => system.semaphore('/pool', total as never), invalid)
        assert.throws(() => system.semaphore('pool', 1), invalid)
        const pool = system.semaphore('/pool', 3)
        for (const options of [{ count: 4 }, { count: 0 }, { timeoutMs: -1 }, { timeoutMs: '5' }, { signal: {} }])
          await assert.rejects(pool.acquireAsync(options as never), invalid)
        await pool.acquireAsync({ count: 2 })
        await assert.rejects(pool.acquireAsync({ signal: AbortSignal.abort() }), { code: 'cancelled' })
        await assert.rejects(system.lock('/pool').acquireAsync(), { code: 'wrong-kind' })
        assert.throws(() => pool.release(), { code: 'not-held' })
        pool.release(2)
        assert.throws(() => pool.release(2), { code: 'not-held' })
      }),
    ))
})

describe('the queues of a member', () => {
  it('serve leaders by priority, and equal ones by arrival', () =>
    playOnHosts(async (world) => {
      const all = world.names.map((name) => new WaitQueues(world.system(name).internals.member))
      const stand = (priority: number, index: number) => () =>
        (all[index % 4] as WaitQueues).acquire({ id: 'x', path, kind: 'leader', units: 1 }, { priority })
      assert.deepEqual(await orderOf(world, await stand(0, 0)(), [0, 0, 5, 0, 9, 5].map(stand)), [4, 2, 5, 0, 1, 3])
    }))

  it('need 16 watches for any number of locks, keep at most 1,024 locks, and end them all', () =>
    playOnHosts(async (world) => {
      const { member } = world.system('m1').internals
      const watch = mock.method(member.engine, 'watch')
      const watches = (): number =>
        watch.mock.calls.filter((call) => call.arguments[1]?.signal?.aborted === false).length
      const queues = new WaitQueues(member)
      const take = (id: number) => queues.acquire({ id: `${id}`, path, kind: 'lock', units: 1 })
      const holds = await Promise.all(Array.from({ length: 1_024 }, (_, id) => take(id)))
      assert.equal(watches(), 16)
      for (const hold of holds) hold.release()
      await take(-1).then((hold) => hold.release())
      assert.equal((await queuesOf(world)).length, 1)
      await world.sleep(2_000)
      assert.equal(watches(), 0)
    }))
})
