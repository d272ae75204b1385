/** Transactions over durable objects, in a simulated world. m1 and m2 own the objects; m3 and m4 only call. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { CardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { defineService } from '../../kernel/service.ts'
import { step } from '../node/imported-step.ts'
import type { TransactionResult } from '../../platform/engine.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { System } from '../../system/system.ts'
import { defineWork } from '../functions/interface.ts'
import { Purse, purseHandlers, SharedPurse, transfer } from './fixtures/purses.ts'
import type { ObjectTransaction } from './object-types.ts'

const owners = ['m1', 'm2']
const serve = (system: System) => system.serve(Purse, purseHandlers(system))
const direct = (director: (world: World) => Promise<void>) =>
  playOnHosts(async (world) => {
    for (const name of owners) await world.on(name, serve)
    await world.on('m1', balances)
    await director(world)
  })
const play = (run: (system: System, world: World) => Promise<void>) =>
  direct((world) => world.on('m3', (system) => run(system, world)))
const balances = (system: System) => Promise.all(['/a', '/b'].map((path) => system.open(Purse, path).balance()))
const records = async ({ internals: { member } }: System) =>
  (await member.engine.list('object/transaction/')).entries.length
const move = transfer('/a', '/b', 60)

/** Puts the test between the member and the engine for the next commit of a transaction. */
function aroundCommit(
  {
    internals: {
      member: { engine },
    },
  }: System,
  around: (send: () => Promise<TransactionResult>) => Promise<TransactionResult>,
): void {
  const transact = engine.transact.bind(engine)
  engine.transact = (transaction) => {
    if (!transaction.then.some(({ key }) => key.startsWith('object/row/'))) return transact(transaction)
    engine.transact = transact
    return around(() => transact(transaction))
  }
}

describe('a transaction', () => {
  it('sees its own changes, hides them until it commits, and drops them if it throws', () =>
    play(async (system) => {
      await system.transaction(async (tx) => {
        await move(tx)
        await assert.rejects(tx.open(Purse, '/a').add(-60), { code: 'state-refused' })
        assert.equal(await tx.open(Purse, '/a').balance(), 40)
        assert.deepEqual(await balances(system), [100, 100])
      })
      assert.deepEqual(await balances(system), [40, 160])
      await assert.rejects(system.transaction(move), { code: 'state-refused' })
      assert.deepEqual(await balances(system), [40, 160])
      assert.equal(await records(system), 0)
    }))

  it('runs at most twice over two hot objects that others take in the opposite order', () =>
    play(async (system) => {
      const runs = Array.from({ length: 12 }, async (_, index) => {
        let count = 0
        await system.transaction((tx) => {
          count++
          return (index % 2 === 0 ? transfer('/a', '/b', 1) : transfer('/b', '/a', 2))(tx)
        })
        return count
      })
      for (let call = 0; call < 20; call++) await system.open(Purse, '/a').add(1)
      assert.equal(Math.max(...(await Promise.all(runs))), 2)
      assert.deepEqual(await balances(system), [126, 94])
    }))

  it('takes effect once for a key, also when sent twice at once, until the key expires', slow, () =>
    play(async (system, world) => {
      const once = () => system.transaction(move, { key: 'rent' })
      assert.deepEqual([...(await Promise.all([once(), once()])), await once()], [40, 40, 40])
      world.inject({ kind: 'clock-offset', atMs: 0, member: 'm3', offsetMs: 86_400_000 })
      await system.sleep(61_000)
      await system.transaction(transfer('/b', '/a', 30))
      await system.sleep(500)
      assert.equal(await records(system), 0)
      assert.equal(await once(), 10)
    }),
  )

  it('and a call keep their key while a run can repeat them, and no longer', slow, () =>
    playOnHosts(
      (world) =>
        world.on('m1', async (system) => {
          await serve(system)
          let isBroken = true
          const book = async (key: string): Promise<void> => {
            await system.open(Purse, '/a').add(1, { key })
            await system.transaction(({ open }) => open(Purse, '/b').add(1), { key })
          }
          const job = async (key: string, mayFail: boolean): Promise<void> => {
            await book(key)
            if (mayFail && isBroken) throw new Error('The answer was lost.')
          }
          const work = defineWork('shop', { job, order: () => step('book', ({ key }) => job(key, true)) })
          await system.serve(work)
          const shop = system.open(work)
          await shop.job('shared', false)
          const runs = [
            await shop.order.start(),
            await shop.job.start('own', true),
            await shop.job.start('shared', true),
          ]
          for (const run of runs) await assert.rejects(run.result())
          const sweepOnDay = async (day: number): Promise<void> => {
            world.inject({ kind: 'clock-offset', atMs: 0, member: 'm1', offsetMs: day * 86_400_000 })
            await system.sleep(61_000)
            await book(`day ${day}`)
            await system.sleep(500)
          }
          await sweepOnDay(3)
          isBroken = false
          for (const run of runs) await run.retry().then(() => run.result())
          assert.deepEqual(await balances(system), [104, 104])
          await sweepOnDay(5)
          const answers = await system.internals.member.engine.list('object/data/')
          assert.deepEqual([answers.entries.length, await records(system)], [1, 2])
        }),
      { members: 1, hosts: 1, sites: 1 },
    ),
  )

  it('under a key that is taken gets the first result if it makes the same calls, and is refused otherwise', async () => {
    const call = fc.tuple(fc.constantFrom('/a', '/b'), fc.constantFrom(0, 1, -1_000))
    const calls = fc.array(call, { minLength: 1, maxLength: 2 })
    type Calls = readonly (readonly [path: string, sum: number])[]
    const workOf =
      (list: Calls) =>
      async ({ open }: ObjectTransaction) => {
        const results = [await open(Purse, '/a').balance()]
        for (const [path, sum] of list)
          results.push(await open(Purse, path).add(sum).catch(recoverWith(-1, 'state-refused')))
        // This argument differs unless the function gets the first answers again.
        return await open(Purse, '/sums').add(results.reduce((left, right) => left + right))
      }
    const property = fc.property(fc.array(fc.tuple(calls, calls), { minLength: 8, maxLength: 8 }), (pairs) =>
      play(async (system) => {
        for (const [at, [first, second]] of pairs.entries()) {
          const transact = (list: Calls) => system.transaction(workOf(list), { key: `k${at}` })
          const result = await transact(first)
          const before = await balances(system)
          const isSame = String(first.map(String).toSorted()) === String(second.map(String).toSorted())
          assert.equal(await transact(second).catch(recoverWith('refused', 'key-reused')), isSame ? result : 'refused')
          const onlyBegins = system.transaction(({ open }) => open(Purse, '/a').balance(), { key: `k${at}` })
          await assert.rejects(onlyBegins, { code: 'key-reused', executed: 'no' })
          assert.deepEqual([await transact(first), await balances(system)], [result, before])
        }
      }),
    )
    await fc.assert(property, { numRuns: 1 })
  })

  it('is not repeated when the answer to its commit is lost', () =>
    play(async (system) => {
      aroundCommit(system, async (send) => {
        await send()
        throw new CardumenError('engine-failed', 'The answer was lost.', { executed: 'unknown' })
      })
      assert.equal(await system.transaction(move), 40)
      assert.deepEqual(await balances(system), [40, 160])
    }))

  it('cannot commit after its owners have given up on it, and says so if the outcome is open', slow, () =>
    play(async (system) => {
      aroundCommit(system, async (send) => {
        assert.deepEqual(await balances(system), [100, 100])
        const result = await send()
        assert.equal(result.succeeded, false)
        return result
      })
      assert.equal(await system.transaction(move), 40)
      await system.transaction(transfer('/b', '/a', 60))
      await assert.rejects(
        system.transaction((tx) => move(tx).then(() => system.sleep(11_000))),
        { code: 'timed-out', executed: 'no', message: /timeLimitMs/ },
      )
      aroundCommit(system, (send) => system.sleep(2_000).then(send))
      await assert.rejects(system.transaction(move, { timeoutMs: 1_000 }), { code: 'timed-out', executed: 'unknown' })
      await system.sleep(2_000)
      assert.deepEqual(await balances(system), [100, 100])
    }),
  )

  for (const fault of ['crash', 'pause'] as const)
    for (const isCommitted of [false, true])
      it(`frees its objects after a ${fault} of its caller ${isCommitted ? 'after' : 'before'} the commit`, slow, () =>
        direct(async (world) => {
          let isThere = false
          aroundCommit(world.system('m3'), async (send) => {
            if (isCommitted) await send()
            isThere = true
            return new Promise(() => undefined)
          })
          world.on('m3', (system) => system.transaction(move)).catch(() => undefined)
          await world.until(() => isThere, { withinMs: 5_000 })
          const startMs = world.nowMs
          world[fault]('m3')
          assert.deepEqual(await world.on('m4', balances), isCommitted ? [40, 160] : [100, 100])
          assert.ok(world.nowMs - startMs < 7_000)
        }),
      )

  it('runs again if its owners die, even if its function throws over what it saw', slow, () =>
    play(async (system, world) => {
      await system.transaction(async (tx) => {
        const first = await tx.open(Purse, '/a').balance()
        if (first === 100) {
          for (const name of owners) world.crash(name)
          await serve(system)
          await system.transaction(move)
        }
        assert.equal(first + (await tx.open(Purse, '/b').add(1)), 201)
      })
      assert.deepEqual(await balances(system), [40, 161])
    }),
  )

  it('lets others use its objects while it waits for a guard', slow, () =>
    play(async (system) => {
      const wait = (timeoutMs: number) => system.transaction((tx) => tx.open(Purse, '/b').atLeast(150), { timeoutMs })
      const waiting = wait(Infinity)
      await assert.rejects(wait(1_000), { code: 'timed-out', executed: 'no', message: /guard of atLeast of \/b/ })
      await system.transaction(move)
      assert.equal(await waiting, 160)
    }),
  )

  it('can be cancelled, and skipped at an owner', slow, () =>
    play(async (system) => {
      const stopper = new AbortController()
      const { id } = await system.internals.resources.open('/a', 'object', 'read')
      const skip = () =>
        system.internals.work.objects.ownersOf(Purse.name).ask(id, 'skip', {}, (owner) => owner.skip(id))
      const stops: (() => unknown)[] = [skip, () => stopper.abort()]
      for (const stop of stops) {
        const stopped = system.transaction((tx) => move(tx).then(stop), { signal: stopper.signal })
        await assert.rejects(stopped, { code: 'cancelled', executed: 'no' })
      }
      assert.equal(await system.transaction(move, { timeoutMs: 1_000 }), 40)
    }),
  )

  it('is refused as a whole when it needs more than the engine takes', slow, () =>
    play(async (system) => {
      const pad = (objects: number, length: number) =>
        system.transaction(async ({ open }) => {
          await open(Purse, '/a').add(1)
          for (let index = 1; index < objects; index++) await open(Purse, `/many/${index}`).pad(length)
        })
      for (let index = 1; index <= 50; index++) await system.createObject(Purse, `/many/${index}`)
      const tooLarge = { code: 'transaction-too-large', executed: 'no' }
      await assert.rejects(pad(51, 1), { ...tooLarge, message: /at most 50 objects/ })
      await assert.rejects(pad(20, 60_000), { ...tooLarge, message: /bytes, and the engine takes 1048576/ })
      await assert.rejects(pad(45, 70_000), { ...tooLarge, message: /rows, and the engine takes 128/ })
      await pad(50, 1)
      await pad(3, 70_000)
      assert.deepEqual(await balances(system), [102, 100])
    }),
  )

  it('refuses mistakes and commits nothing', () =>
    play(async (system) => {
      const readOnly = (await system.createObject(Purse, '/a')).restrict({ rights: ['read'] })
      const mistakes: [(tx: ObjectTransaction) => unknown, string][] = [
        [({ open }) => open(Purse, readOnly).add(1), 'right-missing'],
        [({ open }) => open(SharedPurse, '/a').add(1), 'wrong-kind'],
        [({ open }) => open(defineService('plain', {}) as never, '/a'), 'option-invalid'],
        [({ open }) => Reflect.apply(open(Purse, '/a').add, undefined, [1, { key: 'k' }]), 'option-invalid'],
        [({ open }) => void open(Purse, '/a').add(1), 'not-durable'],
        [() => () => 'a function', 'cannot-travel'],
      ]
      for (const [mistake, code] of mistakes)
        await assert.rejects(
          system.transaction((tx) => move(tx).then(() => mistake(tx)), { key: 'k' }),
          { code },
        )
      await assert.rejects(system.transaction(move, { kye: 'k' } as never), { code: 'option-invalid' })
      await assert.rejects(move(await system.transaction((tx) => tx)), { code: 'closed' })
      const unserved = system.transaction(transfer('/c', '/d', 1, SharedPurse), { timeoutMs: 1_000 })
      await assert.rejects(unserved, { code: 'timed-out', message: /no member serves shared-purse/ })
      assert.deepEqual(await balances(system), [100, 100])
    }))
})
