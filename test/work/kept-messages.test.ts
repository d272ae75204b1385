/** A start with a message erases no accepted message: the run that had the key moves aside, and can be retried there. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import pg from 'pg'
import { z } from 'zod'
import { recoverWith } from '../../src/base/cardumen-error.ts'
import { defineWork, join, type RunHandle, type StartOptions, step, type System } from '../../src/cardumen.ts'
import { connect } from '../../src/system/node/client/connect.ts'
import { partsBelow } from '../../src/work/runs/state/run-parts.ts'
import { existingRun } from '../../src/work/runs/state/rows.ts'
import { moveOfRun } from '../../src/work/runs/undos/move-aside.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import { slowWithEtcd } from '../engines/fixtures/etcd.ts'
import { Machines } from '../hosts/enrolment/fixtures/machines.ts'
import { slow } from '../support/effort.ts'
import { needsPostgres, TestPostgres } from '../support/postgres.ts'
import { fc } from '../support/seeded-properties.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const padding = ' '.repeat(70_000)
const freshWarehouse = () => ({ isDown: true, stored: [] as string[], stepKeys: new Map<string, Set<string>>() })
let warehouse = freshWarehouse()

function insert(batch: readonly string[]): Promise<void> {
  return step('insert', ({ key }) => {
    const { stepKeys, stored, isDown } = warehouse
    stepKeys.set(batch.join(), new Set(stepKeys.get(batch.join())).add(key))
    if (isDown) throw new Error('The warehouse is away.')
    stored.push(...batch)
  })
}

const receive = async (): Promise<string> => (await step.receive('event', z.string())).trim()
const insertOne = async (): Promise<void> => await insert([await receive()])
const nap = (): Promise<void> => step.sleep('nap', 20_000)

const ways = ['step', 'child', 'continuation'] as const

async function collect(way: (typeof ways)[number]): Promise<void> {
  const batch = [await receive()]
  await step.sleep('gather', 500)
  if (way === 'step') await insert(batch)
  else if (way === 'child') await step.call('child', insert, batch)
  else await step.continueAs(insert, batch)
}

const workOf = (main: () => Promise<unknown>) =>
  defineWork('activity', { main, collect, insert, nap }, { cleanups: 'declared' })

async function movedRuns({ runs }: Pick<System, 'runs'>): Promise<RunHandle[]> {
  const all = await Array.fromAsync(runs.list())
  return all.filter(({ keepsMessages }) => keepsMessages).map(({ key }) => runs.get(key))
}

const firstMoved = async (system: Pick<System, 'runs'>): Promise<RunHandle> =>
  (await movedRuns(system))[0] ?? assert.fail('No run has moved.')

type Add = (value: string, options?: StartOptions) => Promise<RunHandle>

/** `add` gives the run two virtual seconds to act on the message. */
function play(main: () => Promise<unknown>, direct: (system: System, add: Add) => Promise<void>): Promise<void> {
  warehouse = freshWarehouse()
  const work = workOf(main)
  const run = async (system: System): Promise<void> => {
    await system.serve(work)
    await direct(system, async (value, options) => {
      const started = await system
        .open(work)
        .main.with({ key: 'k', message: { name: 'event', value }, ...options })
        .start()
      await system.sleep(2_000)
      return started
    })
  }
  return playOnHosts((world) => world.on('m1', run), { members: 1, hosts: 1, sites: 1 })
}

async function retried(run: RunHandle): Promise<unknown> {
  warehouse.isDown = false
  assert.equal(await run.retry(), true)
  return await run.result({ timeoutMs: 60_000 })
}

describe('every accepted event is stored once, under one step key', () => {
  const round = fc.record({
    isDown: fc.constantFrom(true, true, false),
    senders: fc.array(fc.constantFrom('m1', 'm2', 'm3'), { minLength: 1, maxLength: 4 }),
    isLarge: fc.constantFrom(false, false, false, true),
    crashAfterMs: fc.option(fc.nat(80), { freq: 2 }),
    pauseMs: fc.constantFrom(0, 500, 2_000),
    retries: fc.constantFrom(false, false, true),
  })
  const plans = fc.record({
    key: fc.constantFrom('batch', 'a b/ñ', 'k'.repeat(255), 'k'.repeat(300)),
    way: fc.constantFrom(...ways),
    options: fc.constantFrom<StartOptions>({}, { deadlineMs: 300 }, { queue: '/queues/q' }),
    rounds: fc.array(round, { minLength: 3, maxLength: 6 }),
  })
  const property = fc.property(plans, ({ key, way, options, rounds }) =>
    playOnHosts(
      async (world) => {
        warehouse = freshWarehouse()
        const work = workOf(nap)
        const accepted: string[] = []
        const send = (sender: string, value: string): Promise<unknown> =>
          world
            .on(sender, (system) =>
              system
                .open(work)
                .collect.with({ ...options, key, tags: ['t'], message: { name: 'event', value } })
                .start(way),
            )
            .then(() => accepted.push(value.trim()), recoverWith(undefined, 'member-died'))
        const retryAll = (): Promise<void> =>
          world.on('m1', async ({ runs }) => {
            for await (const run of runs.list({ tag: 't', state: 'failed' })) await runs.get(run.key).retry()
          })
        await world.on('m1', (system) => system.serve(work))
        for (const [number, { isDown, senders, isLarge, crashAfterMs, pauseMs, retries }] of rounds.entries()) {
          warehouse.isDown = isDown
          const sending = Promise.all(senders.map((name, at) => send(name, `${number}.${at}${isLarge ? padding : ''}`)))
          if (crashAfterMs !== null) {
            await world.sleep(crashAfterMs)
            world.crash('m3')
            await world.restart('m3')
          }
          await sending
          await world.sleep(pauseMs)
          if (retries) await retryAll()
        }
        warehouse.isDown = false
        await world.sleep(2_000)
        await retryAll()
        await world.sleep(20_000)
        const { stored, stepKeys } = warehouse
        assert.deepEqual(stored.filter((event) => accepted.includes(event)).toSorted(), accepted.toSorted())
        const keys = [...stepKeys.values()].flatMap((each) => [...each])
        assert.deepEqual([keys.length, new Set(keys).size], [stepKeys.size, stepKeys.size])
      },
      { members: 3, hosts: 1, sites: 1 },
    ),
  )

  it('in a few generated outages', () => fc.assert(property, { numRuns: 2 }))
  it('in many generated outages', slow, () => fc.assert(property, { numRuns: Number(process.env['SEEDS'] ?? 15) }))
})

describe('the run whose key a message takes', () => {
  it('is dropped if it has dealt with its messages, was cancelled, has expired or is replaced', () =>
    play(insertOne, async (system, add) => {
      await add('replaced')
      await add('expired', { replace: 'ended', retentionMs: 1_000 })
      await (await add('cancelled', { delayMs: 9_000 })).cancel()
      warehouse.isDown = false
      await add('done')
      await add('last')
      assert.deepEqual(await Array.fromAsync(system.runs.list(), ({ key }) => key), ['k'])
    }))

  it('stays for its retention if it is done with an unread message', () =>
    play(
      () => step('ignore', () => 1),
      async (system, add) => {
        await add('unseen', { retentionMs: 10_000 })
        await add('next')
        assert.match(JSON.stringify(await (await firstMoved(system)).describe()), /"unseen"/)
        await system.sleep(40_000)
        assert.deepEqual(await movedRuns(system), [])
      },
    ))

  it('gets the outcome of a child that ends after the move, and keeps it when its successor is deleted', () =>
    play(
      () => Promise.all([step.call('nap', nap), insertOne()]),
      async (system, add) => {
        await assert.rejects((await add('a')).result())
        await add('b')
        await retried(await firstMoved(system))
        await system.sleep(20_000)
        assert.deepEqual(await system.runs.delete({ state: 'failed' }), { deleted: 2, kept: [] })
        assert.deepEqual(await system.runs.delete('k'), { deleted: 2, kept: [] })
      },
    ))

  it('still shares a step with its fork, so the last of the two undoes it', () => {
    let refunds = 0
    const main = async (): Promise<void> => {
      // The step gets its undo after the failure, as with a deployment.
      await step('charge', () => 1, warehouse.isDown ? {} : { undo: () => void refunds++ })
      const event = await receive()
      await step.sleep('gather', 3_000)
      await insert([event])
      await nap()
    }
    return play(main, async (system, add) => {
      const fork = await (await add('a')).fork('gather')
      await assert.rejects(fork.result())
      await add('b')
      warehouse.isDown = false
      const counts: number[] = []
      for (const run of [fork, await firstMoved(system)]) {
        await run.retry({ unless: [] })
        await system.sleep(2_000)
        await run.cancel()
        await assert.rejects(run.result(), { code: 'cancelled' })
        counts.push(refunds)
      }
      assert.deepEqual(counts, [0, 1])
    })
  })

  it('takes the answer to its token', () => {
    const tokens = new Set<string>()
    const main = async (): Promise<number> => {
      const token = await step.createToken('link')
      tokens.add(token)
      await insertOne()
      return await step.waitForToken('answer', token, z.number())
    }
    return play(main, async (system, add) => {
      await add('a')
      await add('b')
      const result = retried(await firstMoved(system))
      await system.sleep(2_000)
      await system.runs.completeToken([...tokens][0] as string, 7)
      assert.equal(await result, 7)
    })
  })

  it('does not keep the only slot of a queue from its child', () =>
    play(
      async () => await step.with({ queue: '/queues/q' }).call('child', insert, [await receive()]),
      async (system, add) => {
        const queue = system.queue('/queues/q', { concurrency: 1, keepSlot: true })
        await add('a', { queue })
        await add('b')
        await retried(await firstMoved(system))
        assert.deepEqual(warehouse.stored, ['a'])
      },
    ))

  it('does not get back a message that it has read since an interrupted move', () =>
    play(
      () =>
        insertOne()
          .then(() => step.sleep('pause', 5_000))
          .then(insertOne),
      async (system, add) => {
        const {
          member: { engine, clock },
          contents,
        } = system.internals
        await add('a', { delayMs: 3_000 })
        const run = await add('b')
        const stale = await moveOfRun({ engine, contents }, await existingRun(engine, 'k'), true, clock.wallMs())
        warehouse.isDown = false
        await run.retry()
        await system.sleep(2_000)
        warehouse.isDown = true
        await assert.rejects(run.result())
        assert.equal((await engine.transact(stale ?? assert.fail())).succeeded, false)
        await add('c')
        await retried(await firstMoved(system))
        assert.deepEqual(warehouse.stored, ['a', 'b'])
      },
    ))
})

describe('a move takes every part and every large value', () => {
  const work = workOf(async () => {
    step.log('collecting')
    await insertOne()
  })
  const withEvent = (value: string) => ({ key: 'k', message: { name: 'event', value } })

  async function check(
    system: System,
    start = (options: StartOptions): Promise<unknown> => system.open(work).main.with(options).start(),
  ): Promise<void> {
    warehouse = freshWarehouse()
    const { engine } = system.internals.member
    const partsOf = async (key: string) =>
      (await partsBelow(engine, key, '')).map(({ name, value }) => [name, Buffer.from(value)])
    const run = await system
      .open(work)
      .main.with(withEvent(`a${padding}`))
      .start()
    await system
      .open(work)
      .main.with(withEvent(`b${padding}`))
      .start()
    for (let count = 0; count < 140; count++) await run.send('other', padding.slice(-10_000))
    await system.serve(work)
    await assert.rejects(run.result())
    await engine.transact({ then: [], runs: [{ key: 'k', parts: [{ name: 'later/kind', value: Uint8Array.of(1) }] }] })
    const before = await partsOf('k')
    await Promise.all([start(withEvent('c')), start(withEvent('d'))])
    await assert.rejects(system.runs.get('k').result())
    const [{ key } = assert.fail()] = (await Array.fromAsync(system.runs.list())).toSorted(
      (left, right) => left.startedAtMs - right.startedAtMs,
    )
    assert.deepEqual(await partsOf(key), before)
    const holds = (await engine.list('content/')).entries.filter((hold) => hold.key.endsWith(key))
    assert.equal(holds.length, 2)
    await retried(system.runs.get(key))
    assert.deepEqual(warehouse.stored, ['a', 'b'])
  }

  it('on SQLite', slow, async () => {
    using folder = temporaryFolder()
    await using system = await join({ home: folder.path })
    await check(system)
  })

  it('on PostgreSQL, for a thin client with and without a transaction', needsPostgres, async () => {
    await using server = await TestPostgres.start()
    const engine = server.newSystem()
    await using system = await join({ home: `${server.folder}/home`, engine })
    await using client = connect({ engine })
    await check(system, (options) => client.open(work).main.with(options).start())

    const { length } = await movedRuns(system)
    const transaction = new pg.Client(server.url)
    await transaction.connect()
    await using _ = { [Symbol.asyncDispose]: () => transaction.end() }
    await transaction.query('BEGIN')
    const staged = await client
      .open(work)
      .main.with({ ...withEvent('e'), transaction })
      .start()
    await transaction.query('COMMIT')
    await staged.result()
    assert.equal((await movedRuns(system)).length, length + 1)
  })

  it('on etcd', slowWithEtcd, async () => {
    await using machines = new Machines()
    await using system = await join({ home: (await machines.init()).home })
    await check(system)
  })
})
