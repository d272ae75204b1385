/** Jobs in the segments of 0.2.1 as programs see them, in a simulated world. m4 only adds jobs. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick, slow } from '../../../../../test/support/effort.ts'
import { chunksOf } from '../../../../base/chunks.ts'
import { encode } from '../../../../base/codec/codec.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { addSegment } from '../../../../scenarios/durable/segment-writer.ts'
import { playOnHosts } from '../../../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../../../simulator/members/world.ts'
import type { System } from '../../../system.ts'
import type { Queue, QueueOptions, RunFilter, RunHandle, StartedRun, StartOptions } from '../../types.ts'
import { Deletion, unreadableRows } from '../read/inspect.ts'
import { existingRun, readRun, runKeyOf } from './rows.ts'
import { queuePrefixOf } from './queue-rows.ts'
import { unfinishedJobs } from '../../queues/client.ts'
import { writesOf } from './changes.ts'
import { segmentJobsMax } from './segment-keys.ts'
import { removalOf, unpackingOf } from './segments.ts'

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const keyOf = (item: number): string => `job-${String(item).padStart(3, '0')}`
const keyings = { drawn: () => ({}), given: (item: number) => ({ key: keyOf(item) }) }
const results = (jobs: readonly RunHandle[]) => Promise.all(jobs.map((job) => job.result()))

interface Bed {
  readonly world: World
  readonly system: System
  readonly engine: Engine
  readonly queue: Queue
  readonly begun: number[]
  /** Adds jobs in segments. */
  readonly add: (items: number[], optionsOf?: (item: number) => StartOptions) => Promise<RunHandle[]>
  readonly start: (item: number, options?: StartOptions) => Promise<StartedRun>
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
        const { work } = system.import<{ work: (item: number) => number }>('file:///work.ts')
        await queue.pause()
        await director({
          world,
          system,
          engine,
          queue,
          begun,
          add: async (items, optionsOf) => {
            const { starts } = system.internals.runs
            const plans = items.map((item) => starts.plan(work.with({ queue, ...optionsOf?.(item) }), [item]))
            const keys: string[] = []
            for (const some of chunksOf(plans, segmentJobsMax)) keys.push(...(await addSegment(system, some)))
            return keys.map((key) => system.runs.get(key))
          },
          start: (item, options) => work.with({ queue, ...options }).start(item),
          rows: async (prefix) => (await engine.list(prefix, { entriesMax: 1_000 })).entries.map(({ key }) => key),
          listed: (filter) => Array.fromAsync(system.runs.list(filter), ({ key }) => key),
        })
      }),
    {
      program: async (system) => void (system.name !== 'm4' && (await system.offerRun({ threads: 1 }))),
      modules: {
        'work.ts': () => ({
          work: (item: number) => {
            begun.push(item)
            if (item < 0) throw new Error('It fails.')
            return 2 * item
          },
        }),
      },
    },
  )
}

/** Ends the segments of these jobs as a worker of 0.2.1 does. Each job's result is its position in its segment. */
async function finishWhole(engine: Engine, jobs: readonly RunHandle[]): Promise<void> {
  for (const some of chunksOf(jobs, segmentJobsMax)) {
    const { segment: key = '' } = await existingRun(engine, some[0]?.key ?? '')
    const segment = await existingRun(engine, key)
    const columns = segment.row.jobs ?? assert.fail('The jobs have no segment.')
    const state = { kind: 'done', atMs: segment.row.startedAtMs, value: new Uint8Array(0) } as const
    const results = some.map((_, index) => encode(index))
    const ended = writesOf(key, undefined, { ...segment.row, state, jobs: { ...columns, results } })
    const removed = removalOf(segment).filter((removal) => removal.key !== runKeyOf(key))
    await engine.transact({ then: [...removed, ...ended] })
  }
}

for (const [keying, optionsOf] of Object.entries(keyings))
  describe(`jobs with ${keying} keys in segments`, notQuick, () => {
    it('are counted, executed and listed, and leave no row after their retention', () =>
      play({}, async ({ world, queue, add, rows, listed }) => {
        const jobs = await add(range(100), (item) => ({ ...optionsOf(item), retentionMs: 30_000 }))
        const keys = jobs.map(({ key }) => key)
        const rowCount = keying === 'drawn' ? 3 : 103
        assert.equal((await rows('durable/run/')).length, rowCount)
        assert.partialDeepStrictEqual(await queue.describe(), { ready: 100, running: 0 })
        assert.partialDeepStrictEqual(await jobs[41]?.describe(), { key: keys[41], state: 'ready', input: [41] })
        assert.deepEqual(await listed({ after: keys[44] as string }), keys.slice(45))
        assert.deepEqual(await listed({ prefix: keys[7] as string }), [keys[7]])
        await queue.resume()
        assert.deepEqual(
          await results(jobs),
          range(100).map((item) => 2 * item),
        )
        assert.deepEqual(await listed({ state: 'done' }), keys)
        assert.equal(await jobs[0]?.cancel(), false)
        await world.sleep(55_000)
        assert.deepEqual([...(await rows('durable/run/')), ...(await rows('durable/ended/'))], [])
      }))

    it('keep their keys taken, and are cancelled, replaced and failed one by one', () =>
      play({}, async ({ queue, begun, add, start }) => {
        const jobs = await add([...range(39), -1, ...range(40).map((item) => item + 40)], optionsOf)
        const at = (index: number) => jobs[index] as RunHandle
        assert.equal((await start(3, { key: at(3).key })).isNew, false)
        await assert.rejects(start(99, { key: at(3).key }), { code: 'run-exists' })
        const other = await start(500, { key: at(50).key, replace: 'pending' })
        assert.equal(await at(5).cancel(), true)
        await queue.resume()
        const outcomes = await Promise.allSettled(jobs.map((job) => job.result()))
        assert.deepEqual(
          outcomes.flatMap((each, index) => (each.status === 'rejected' && index !== 50 ? index : [])),
          [5, 39],
        )
        assert.equal(await other.result(), 1_000)
        assert.equal(begun.length, 79)
        assert.ok(begun.every((item) => item !== 5 && item !== 50))
        assert.deepEqual(await Array.fromAsync(queue.failed(), ({ key }) => key), [at(39).key])
      }))

    it('give their results to a process that awaits many, and expire, if 0.2.1 ends them', () =>
      play({}, async ({ world, engine, add, rows }) => {
        const jobs = await add(range(80), (item) => ({ ...optionsOf(item), retentionMs: 30_000 }))
        const awaited = Promise.all(jobs.map((job) => job.result({ timeoutMs: 3_000 })))
        await world.sleep(1_000)
        await finishWhole(engine, jobs)
        assert.deepEqual(await awaited, [...range(40), ...range(40)])
        await world.sleep(55_000)
        assert.deepEqual([...(await rows('durable/run/')), ...(await rows('durable/ended/'))], [])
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
      play({}, async ({ engine, add, listed }) => {
        const jobs = await add(range(80), optionsOf)
        await finishWhole(engine, jobs)
        const kept = jobs[60]?.key
        const deletion = new Deletion(engine, { mayDelete: ({ key }) => key !== kept })
        await deletion.deleteMatching({})
        assert.equal(deletion.result.deleted, 79)
        assert.deepEqual(await listed(), [kept])
        assert.equal(await jobs[60]?.result(), 20)
      }))
  })

describe('a segment', notQuick, () => {
  it('that has ended holds up no other job, although its index row is back', () =>
    play({}, async ({ system, engine, queue, add, start, rows }) => {
      const jobs = await add(range(40))
      const [indexKey = ''] = await rows(queuePrefixOf(await system.internals.queues.idOf(queue), 'ready'))
      await finishWhole(engine, jobs)
      await system.queue('/queues/mails', { concurrency: 1 }).pause()
      await engine.put(indexKey, new Uint8Array(0))
      const later = await start(50)
      await queue.resume()
      assert.equal(await later.result({ timeoutMs: 10_000 }), 100)
    }))

  it('is not unpacked again over a job that was cancelled since it was read', () =>
    play({}, async ({ engine, add }) => {
      const [first] = await add(range(10), keyings.given)
      const segment = await existingRun(engine, (await existingRun(engine, keyOf(0))).segment ?? '')
      await first?.cancel()
      await engine.transact(unpackingOf(segment))
      assert.equal((await first?.describe())?.state, 'cancelled')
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
      const optionsOf = (item: number): StartOptions => ({ group: item < 10 ? 'a' : 'b', key: String(99 - item) })
      const jobs = [...(await add(range(10), optionsOf)), ...(await add(range(20).slice(10), optionsOf))]
      await queue.resume()
      await results(jobs)
      assert.deepEqual(
        begun,
        range(10).flatMap((item) => [item, item + 10]),
      )
    }))

  it('that is damaged is reported, holds up no other, and frees its keys when it is removed', slow, () =>
    play({}, async ({ system, engine, queue, add, start }) => {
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
        await results(await Promise.all(range(10).map((item) => start(item, keyings.given(item))))),
        range(10).map((item) => 2 * item),
      )
    }),
  )
})
