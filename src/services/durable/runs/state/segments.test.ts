/** Jobs in segments as programs see them, in a simulated world. m4 only adds jobs. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick, slow } from '../../../../../test/support/effort.ts'
import { sleep } from '../../../../kernel/sleep.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { playOnHosts } from '../../../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../../../simulator/members/world.ts'
import type { System } from '../../../system.ts'
import type { Queue, QueueOptions, RunFilter, StartedRun, StartOptions } from '../../types.ts'
import { Deletion, unreadableRows } from '../read/inspect.ts'
import { readRun, runKeyOf } from './rows.ts'
import { queuePrefixOf, runOfJobKey } from './queue-rows.ts'
import { unfinishedJobs } from '../../queues/client.ts'
import { countOfJobs, readyRowsAt, runsUnder } from '../../queues/rows.ts'
import { mergingOf, unpackedJobsOf } from './segments.ts'

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const keyOf = (item: number): string => `job-${String(item).padStart(3, '0')}`
const keyings = { drawn: () => ({}), given: (item: number) => ({ key: keyOf(item) }) }
const results = (jobs: readonly StartedRun[]) => Promise.all(jobs.map((job) => job.result()))

interface Bed {
  readonly world: World
  readonly system: System
  readonly engine: Engine
  readonly queue: Queue
  readonly begun: { item: number; member: string }[]
  readonly add: (items: number[], optionsOf?: (item: number) => StartOptions, ms?: number) => Promise<StartedRun[]>
  readonly rows: (prefix: string) => Promise<string[]>
  readonly listed: (filter?: RunFilter) => Promise<string[]>
}

/** The queue is paused. A job returns its item twice over, and fails for a negative one. */
function play(limits: QueueOptions, director: (bed: Bed) => Promise<void>): Promise<void> {
  const begun: Bed['begun'] = []
  return playOnHosts(
    (world) =>
      world.on('m4', async (system) => {
        const queue = system.queue('/queues/mails', limits)
        const { engine } = system.internals.member
        const { work } = system.import<{ work: (item: number, ms: number) => number }>('file:///work.ts')
        await queue.pause()
        await director({
          world,
          system,
          engine,
          queue,
          begun,
          add: (items, optionsOf, ms = 0) =>
            Promise.all(items.map((item) => work.with({ queue, ...optionsOf?.(item) }).start(item, ms))),
          rows: async (prefix) => (await engine.list(prefix, { entriesMax: 1_000 })).entries.map(({ key }) => key),
          listed: (filter) => Array.fromAsync(system.runs.list(filter), ({ key }) => key),
        })
      }),
    {
      program: async (system) => void (system.name !== 'm4' && (await system.offerRun({ threads: 1 }))),
      modules: {
        'work.ts': ({ clock, name }) => ({
          work: async (item: number, ms: number) => {
            begun.push({ item, member: name.slice(0, 2) })
            if (ms > 0) await sleep(clock, ms, undefined)
            if (item < 0) throw new Error('It fails.')
            return 2 * item
          },
        }),
      },
    },
  )
}

for (const [keying, optionsOf] of Object.entries(keyings))
  describe(`jobs with ${keying} keys that are added together`, notQuick, () => {
    it('share their rows from the start to the end of their retention', () =>
      play({}, async ({ world, queue, add, rows, listed }) => {
        for (const name of ['m2', 'm3']) world.crash(name)
        const jobs = await add(range(100), (item) => ({ ...optionsOf(item), retentionMs: 30_000 }))
        const keys = jobs.map(({ key }) => key)
        const rowCount = keying === 'drawn' ? 3 : 103
        assert.equal((await rows('durable/run/')).length, rowCount)
        assert.partialDeepStrictEqual(await queue.describe(), { ready: 100, running: 0 })
        assert.partialDeepStrictEqual(await jobs[41]?.describe(), { key: keys[41], state: 'ready', input: [41, 0] })
        await queue.resume()
        assert.deepEqual(
          await results(jobs),
          range(100).map((item) => 2 * item),
        )
        assert.equal((await rows('durable/run/')).length, rowCount)
        assert.deepEqual(await listed({ state: 'done' }), keys)
        assert.deepEqual(await listed({ after: keys[44] as string }), keys.slice(45))
        assert.deepEqual(await listed({ prefix: keys[7] as string }), [keys[7]])
        assert.equal(await jobs[0]?.cancel(), false)
        await world.sleep(55_000)
        assert.deepEqual([...(await rows('durable/run/')), ...(await rows('durable/ended/'))], [])
      }))

    it('keep their keys taken, and are cancelled, replaced and failed one by one', () =>
      play({}, async ({ queue, begun, add }) => {
        const jobs = await add([...range(39), -1, ...range(40).map((item) => item + 40)], optionsOf)
        const at = (index: number) => jobs[index] as StartedRun
        assert.equal((await add([3], () => ({ key: at(3).key })))[0]?.isNew, false)
        await assert.rejects(
          add([99], () => ({ key: at(3).key })),
          { code: 'run-exists' },
        )
        const [other] = await add([500], () => ({ key: at(50).key, replace: 'pending' }))
        assert.equal(await at(5).cancel(), true)
        await queue.resume()
        const outcomes = await Promise.allSettled(jobs.map((job) => job.result()))
        assert.deepEqual(
          outcomes.flatMap((each, index) => (each.status === 'rejected' && index !== 50 ? index : [])),
          [5, 39],
        )
        assert.equal(await other?.result(), 1_000)
        assert.equal(begun.length, 79)
        assert.ok(begun.every(({ item }) => item !== 5 && item !== 50))
        assert.deepEqual(await Array.fromAsync(queue.failed(), ({ key }) => key), [at(39).key])
      }))

    it('are stored in transactions that etcd takes by default', (context) =>
      play({}, async ({ engine, add }) => {
        const { mock } = context.mock.method(engine, 'transact')
        await add(range(keying === 'drawn' ? 2_000 : 120), optionsOf)
        const widest = Math.max(...mock.calls.map(({ arguments: [{ conditions = [] }] }) => conditions.length))
        assert.ok(widest >= 40 && widest <= 93, `${widest} conditions`)
      }))

    it('are all listed as unfinished if their segment is unpacked during the listing', () =>
      play({}, async ({ system, engine, add }) => {
        const delayed = (item: number): StartOptions => ({ ...optionsOf(item), delayMs: 60_000 })
        const [ready, waiting] = [await add(range(80), optionsOf), await add(range(160).slice(80), delayed)]
        const listed = new Set<string>()
        for await (const key of unfinishedJobs(engine, await system.internals.queues.idOf('/queues/mails'))) {
          listed.add(key)
          if (listed.size % 80 !== 1) continue
          // A message unpacks the segment of its job.
          const jobs = listed.size === 1 ? waiting : ready
          for (const index of [0, 79]) await jobs[index]?.send('note', 1)
        }
        assert.equal(listed.size, 160)
      }))

    it('are purged as a whole or in part', () =>
      play({}, async ({ world, engine, queue, add, listed }) => {
        for (const name of ['m2', 'm3']) world.crash(name)
        const jobs = await add(range(80), optionsOf)
        await queue.resume()
        await results(jobs)
        const kept = jobs[60]?.key
        const deletion = new Deletion(engine, { mayDelete: ({ key }) => key !== kept })
        await deletion.deleteMatching({})
        assert.equal(deletion.result.deleted, 79)
        assert.deepEqual(await listed(), [kept])
        assert.equal(await jobs[60]?.result(), 120)
      }))
  })

describe('a segment', notQuick, () => {
  it('leaves out the keys that are in use', () =>
    play({}, async ({ queue, begun, add }) => {
      await add(range(20), keyings.given)
      const jobs = await add(range(40).slice(10), keyings.given)
      assert.deepEqual(
        jobs.map(({ isNew }) => isNew),
        range(30).map((index) => index >= 10),
      )
      await queue.resume()
      assert.deepEqual((await results(jobs)).slice(9, 11), [38, 40])
      assert.equal(new Set(begun.map(({ item }) => item)).size, begun.length)
    }))

  it('leaves its jobs in its batch when it is unpacked, as a new owner reads that', () =>
    play({ concurrency: 1 }, async ({ system, engine, queue, add, rows }) => {
      const jobs = await add(range(60))
      const id = await system.internals.queues.idOf(queue)
      const [first = ''] = await rows(queuePrefixOf(id, 'ready'))
      assert.equal(countOfJobs(await readyRowsAt(engine, [first])), 40)
      await Promise.all([jobs[7]?.cancel(), jobs[47]?.cancel()])
      assert.deepEqual(
        (await readyRowsAt(engine, [first])).map(({ key }) => runOfJobKey(key)),
        jobs
          .slice(0, 40)
          .toSpliced(7, 1)
          .map(({ key }) => key),
      )
    }))

  it('that is merged during a listing of the queue hides none of its jobs', () =>
    play({ concurrency: 1 }, async ({ system, engine, queue, add }) => {
      const keys = range(80).map(keyOf)
      for (const item of range(80)) await add([item], keyings.given)
      const listed: string[] = []
      for await (const key of runsUnder(engine, queuePrefixOf(await system.internals.queues.idOf(queue), 'ready'), 50))
        if (listed.push(key) === 1)
          for (const change of await mergingOf(engine, keys, () => system.internals.runs.starts.drawKey()))
            assert.ok((await engine.transact(change)).succeeded)
      assert.deepEqual(listed, keys)
    }))

  it('that has ended holds up no other job, although its index row is back', () =>
    play({}, async ({ world, system, engine, queue, add, rows }) => {
      for (const name of ['m2', 'm3']) world.crash(name)
      const jobs = await add(range(40))
      const [indexKey = ''] = await rows(queuePrefixOf(await system.internals.queues.idOf(queue), 'ready'))
      await queue.resume()
      await results(jobs)
      await system.queue('/queues/mails', { concurrency: 1 }).pause()
      await engine.put(indexKey, new Uint8Array(0))
      const [later] = await add([50])
      await queue.resume()
      assert.equal(await later?.result({ timeoutMs: 10_000 }), 100)
    }))

  it('waits for its delay as one row', () =>
    play({}, async ({ world, queue, begun, add, rows }) => {
      await queue.resume()
      const jobs = await add(range(40), () => ({ delayMs: 5_000 }))
      await world.sleep(4_000)
      assert.partialDeepStrictEqual(await queue.describe(), { waiting: 40, ready: 0 })
      assert.deepEqual([begun.length, (await rows('durable/run/')).length], [0, 1])
      await results(jobs)
    }))

  it('starts its jobs in order and in turns with other groups, within the limits', () =>
    play({ concurrency: 1 }, async ({ queue, begun, add }) => {
      const jobs = await add(range(20), (item) => ({ group: item < 10 ? 'a' : 'b', key: String(99 - item) }))
      await queue.resume()
      await results(jobs)
      assert.deepEqual(
        begun.map(({ item }) => item),
        range(10).flatMap((item) => [item, item + 10]),
      )
    }))

  it('is dealt out to all members until its jobs have proved quick', () =>
    play({}, async ({ world, queue, begun, add }) => {
      const membersOf = async (ms: number): Promise<number> => {
        begun.length = 0
        await results(await add(range(30), undefined, ms))
        await world.sleep(500)
        return new Set(begun.map(({ member }) => member)).size
      }
      await add([0])
      await world.sleep(1_000)
      await queue.resume()
      assert.deepEqual([await membersOf(2_000), await membersOf(2_000)], [3, 3])
      for (let round = 0; round < 3; round++) await membersOf(0)
      assert.equal(await membersOf(0), 1)
    }))

  it('is made of jobs that arrived singly, and forgets their messages with them', slow, () =>
    play({}, async ({ world, engine, queue, add, rows }) => {
      for (const name of ['m2', 'm3']) world.crash(name)
      await (await add([0], () => ({ retentionMs: 5_000 })))[0]?.cancel()
      while ((await queue.describe()).owner !== 'm1') await world.sleep(100)
      const jobs: StartedRun[] = []
      for (const item of range(80)) jobs.push(...(await add([item], () => ({ retentionMs: 5_000 }))))
      await jobs[3]?.send('note', 1)
      const awaited = results(jobs)
      await world.sleep(2_000)
      assert.ok((await readRun(engine, jobs[3]?.key ?? ''))?.segment)
      assert.equal((await rows('queue/')).filter((key) => key.includes('/ready/')).length, 2)
      await queue.resume()
      assert.deepEqual(
        await awaited,
        range(80).map((item) => 2 * item),
      )
      await world.sleep(45_000)
      for (const table of ['run', 'inbox', 'sent']) assert.deepEqual(await rows(`durable/${table}/`), [])
    }),
  )

  it('that is damaged is reported, holds up no other, and frees its keys when it is removed', slow, () =>
    play({}, async ({ system, engine, queue, add }) => {
      const jobs = await add(range(80), keyings.given)
      const segment = (await readRun(engine, keyOf(0)))?.segment ?? ''
      await engine.put(runKeyOf(segment), Uint8Array.of(0x92, 2, 0x90))
      await queue.resume()
      await results(jobs.slice(40))
      await assert.rejects(jobs[0]?.result() ?? Promise.resolve(), { code: 'state-damaged' })
      assert.deepEqual(await Array.fromAsync(unreadableRows(system.internals.member), ({ row }) => row), [
        runKeyOf(segment),
      ])
      await system.runs.get(segment).cancel({ force: true })
      assert.deepEqual(
        await results(await add(range(10), keyings.given)),
        range(10).map((item) => 2 * item),
      )
    }),
  )
})

describe('a large backlog of a function that has been quick', slow, () => {
  for (const [pace, ms] of Object.entries({ 'stay quick': 1, 'have become slow': 90_000 }))
    it(`begins in parts and in order if its jobs ${pace}, and without one that is cancelled meanwhile`, () =>
      play({}, async ({ world, queue, begun, add }) => {
        for (const name of ['m2', 'm3']) world.crash(name)
        const first = await add(range(4_000))
        await queue.resume()
        await first.at(-1)?.result()
        await queue.pause()
        begun.length = 0
        const jobs = await add(range(3_000), undefined, ms)
        await queue.resume()
        while (begun.length === 0) await world.sleep(0.1)
        const isWaiting = !begun.some(({ item }) => item === 2_990)
        if (ms > 1) assert.ok(isWaiting && (await jobs[2_990]?.cancel()))
        const items = range(3_000).filter((item) => ms === 1 || item !== 2_990)
        assert.deepEqual(
          await results(items.map((item) => jobs[item] as StartedRun)),
          items.map((item) => 2 * item),
        )
        const order = begun.map(({ item }) => item)
        assert.deepEqual(ms === 1 ? order : order.toSorted((left, right) => left - right), items)
      }))
})

it('a worker that still has a segment goes on without the job that was cancelled since', () =>
  play({}, async ({ engine, add }) => {
    const [first, ...others] = await add(range(10))
    const segment = await readRun(engine, (await readRun(engine, first?.key ?? ''))?.segment ?? '')
    await first?.cancel()
    const left = await unpackedJobsOf(engine, segment ?? assert.fail('The jobs have no segment.'))
    assert.deepEqual(
      left.map(({ key }) => key),
      others.map(({ key }) => key),
    )
  }))
