/** Queues as programs use them, in a simulated world. m4 only adds jobs. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick, slow } from '../../../../test/support/effort.ts'
import { rights } from '../../../kernel/capabilities/rights.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { World } from '../../../simulator/members/world.ts'
import { readRun, updateOf } from '../runs/client.ts'
import { jobKeyOf } from '../runs/state/queue-rows.ts'
import type { Queue, QueueOptions, RunHandle, StartOptions } from '../types.ts'
import type { System } from '../../system.ts'
import { askForTally } from './tally.ts'

const path = '/queues/mails'
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

interface Bed {
  readonly world: World
  readonly system: System
  readonly queue: Queue
  readonly begun: { label: string; member: string }[]
  /** Jobs with these labels throw. */
  readonly failing: Set<string>
  readonly add: (label: string, options?: StartOptions, ms?: number) => Promise<RunHandle>
}

function play(limits: QueueOptions, director: (bed: Bed) => Promise<void>): Promise<void> {
  const begun: Bed['begun'] = []
  const failing = new Set<string>()
  return playOnHosts(
    (world) =>
      world.on('m4', (system) => {
        const queue = system.queue(path, limits)
        const { work } = system.import<{ work: (label: string, ms: number) => void }>('file:///work.ts')
        const add: Bed['add'] = (label, options, ms = 0) => work.with({ queue, ...options }).start(label, ms)
        return director({ world, system, queue, begun, failing, add })
      }),
    {
      program: async (system) => void (system.name !== 'm4' && (await system.offerRun({ threads: 1 }))),
      modules: {
        'work.ts': ({ clock, name }) => ({
          work: async (label: string, ms = 0) => {
            begun.push({ label, member: name.slice(0, 2) })
            await sleep(clock, ms, undefined)
            if (failing.has(label)) throw new Error(`${label} fails.`)
          },
        }),
      },
    },
  )
}

const ends = async (jobs: readonly Promise<RunHandle>[]): Promise<unknown> =>
  await Promise.allSettled((await Promise.all(jobs)).map((job) => job.result()))

describe('a queue', () => {
  it('leaves places for the jobs of another queue, however many it has', slow, () =>
    play({}, async ({ world, system, begun, add }) => {
      const { work } = system.import<{ work: (label: string, ms?: number) => void }>('file:///work.ts')
      for (const name of ['m2', 'm3']) world.crash(name)
      await Promise.all(range(2_100).map((number) => add(String(number), {}, 600_000)))
      await world.until(() => begun.length >= 1_792, { withinMs: 20_000 })
      await world.sleep(3_000)
      await (await work.with({ queue: '/queues/logins' }).start('code', 0)).result({ timeoutMs: 1_000 })
      assert.equal(begun.length, 1_793)
    }),
  )

  it('gets the jobs of startMany once each', notQuick, () =>
    play({}, async ({ system, queue, begun }) => {
      const { work } = system.import<{ work: (label: string) => void }>('file:///work.ts')
      const add = (labels: string[]) => work.with({ queue }).startMany(labels, (key) => ({ key }))
      assert.deepEqual(await add(['a', 'b']), { started: 2, existing: 0 })
      assert.deepEqual(await add(['b', 'c']), { started: 1, existing: 1 })
      await Promise.all(['a', 'b', 'c'].map((key) => system.runs.get(key).result()))
      assert.deepEqual(begun.map(({ label }) => label).toSorted(), ['a', 'b', 'c'])
    }),
  )

  it('starts the jobs of several batches once each, and on each member in their order', notQuick, () =>
    play({}, async ({ queue, begun, add }) => {
      await queue.pause()
      const labels = range(540).map((n) => String(n).padStart(3, '0'))
      const jobs = labels.map((label) => add(label))
      await Promise.all(jobs)
      await queue.resume()
      await ends(jobs)
      assert.deepEqual(begun.map(({ label }) => label).toSorted(), labels)
      for (const own of Map.groupBy(begun, ({ member }) => member).values()) {
        const order = own.map(({ label }) => label)
        assert.deepEqual(order, order.toSorted())
      }
    }),
  )

  it('starts nothing while paused, then goes by delay, priority, group and age', () =>
    play({ concurrency: 1 }, async ({ system, queue, begun, add }) => {
      await queue.pause()
      const late = await add('late', { priority: 0, delayMs: 5_000 })
      await add('low', { priority: 3 })
      await Promise.all(['a1', 'a2', 'a3', 'b1', 'b2'].map((label) => add(label, { group: label[0] })))
      await add('urgent', { priority: 0 })
      await system.sleep(500)
      assert.partialDeepStrictEqual(await system.queue(path).describe(), {
        path,
        isPaused: true,
        concurrency: 1,
        ready: 7,
        waiting: 1,
        running: 0,
      })
      await queue.resume()
      await late.result()
      assert.equal(begun.map(({ label }) => label).join(' '), 'urgent a1 b1 a2 b2 a3 low late')
    }))

  it('keeps its slots when its owner dies, and repeats only the jobs of that member', slow, () =>
    play({ concurrency: 6 }, async ({ world, system, queue, begun, add }) => {
      await ends([add('first')])
      await system.sleep(1_000)
      begun.length = 0
      await Promise.all(range(20).map((n) => add(String(n), {}, 600_000)))
      await system.sleep(1_000)
      const { owner = '' } = await queue.describe()
      world.crash(owner)
      await system.sleep(20_000)
      const live = begun.filter(({ member }) => member !== owner).map(({ label }) => label)
      assert.deepEqual([begun.length, live.length, new Set(live).size], [8, 6, 6])
    }),
  )

  it('keeps its rate when its owner dies', slow, () =>
    play({ rate: { calls: 3, perMs: 30_000 } }, async ({ world, system, queue, begun, add }) => {
      const jobs = range(6).map((n) => add(String(n)))
      await ends(jobs.slice(0, 3))
      world.crash((await queue.describe()).owner ?? '')
      await system.sleep(28_000)
      assert.equal(begun.length, 3)
      await system.sleep(4_000)
      assert.equal(begun.length, 6)
    }),
  )

  it('applies new limits to the jobs that wait', slow, () =>
    play({ perGroup: 1 }, async ({ system, begun, add }) => {
      await Promise.all(range(5).map((n) => add(String(n), { group: 'a' }, 600_000)))
      for (const [limits, count] of [
        [undefined, 1],
        [{ perGroup: 3 }, 3],
        [{}, 5],
      ] as const) {
        system.queue(path, limits)
        await system.sleep(1_000)
        assert.equal(begun.length, count)
      }
    }),
  )

  it('whose every job fails comes to rest, and retries each job once when asked', slow, () =>
    play({ concurrency: 50 }, async ({ system, queue, begun, failing, add }) => {
      failing.add('bad')
      const jobs = range(150).map(() => add('bad', { attempts: 2 }))
      await ends(jobs)
      await system.sleep(5_000)
      assert.equal(begun.length, 300)
      assert.equal(await queue.retryFailed(), 150)
      await ends(jobs)
      assert.partialDeepStrictEqual(await queue.describe(), { ready: 0, running: 0, waiting: 0, failed: 150 })
      failing.clear()
      for await (const dead of queue.failed()) assert.ok(await dead.retry())
      for (const job of jobs) await (await job).result()
      assert.equal((await queue.describe()).failed, 0)
    }),
  )

  it('forgets a failed job when its retention ends', slow, () =>
    play({}, async ({ system, queue, failing, add }) => {
      failing.add('bad')
      await ends([add('bad', { retentionMs: 1_000 })])
      assert.equal((await queue.describe()).failed, 1)
      await system.sleep(30_000)
      assert.equal((await queue.describe()).failed, 0)
    }),
  )

  it('lets a capability add jobs without steering', slow, () =>
    play({}, async ({ system, queue, add }) => {
      await queue.resume()
      const { capability } = await system.directory.lookup(path)
      const [producer, reader] = [
        capability.restrict({ rights: rights.create }),
        capability.restrict({ rights: rights.read }),
      ]
      await (await add('a', { queue: system.queue(producer) })).result()
      const refused = { code: 'right-missing' }
      for (const method of ['pause', 'resume', 'retryFailed', 'describe'] as const)
        await assert.rejects(system.queue(producer)[method](), refused)
      await assert.rejects(add('b', { queue: system.queue(producer, { concurrency: 9 }) }), refused)
      await assert.rejects(add('c', { queue: system.queue(reader) }), refused)
      assert.equal((await system.queue(reader).describe()).concurrency, undefined)
    }),
  )

  it('is destroyed only when it has no jobs, and leaves no rows', slow, () =>
    play({ rate: { calls: 5, perMs: 1_000 } }, async ({ system, add }) => {
      const job = await add('a', { delayMs: 2_000 })
      await assert.rejects(system.standard(path).destroy(), { code: 'queue-not-empty' })
      await job.result()
      await system.standard(path).destroy()
      await system.sleep(1_000)
      assert.deepEqual((await system.internals.member.engine.list('queue')).entries, [])
    }),
  )

  it('still runs the jobs that reach it after it was destroyed', slow, () =>
    play({}, async ({ world, system, add }) => {
      const cancelled = await add('a', { delayMs: 60_000 })
      await cancelled.cancel()
      await world.on('m2', (other) => other.standard(path).destroy())
      const late = await add('b')
      await cancelled.retry()
      for (const job of [late, cancelled]) await job.result({ timeoutMs: 30_000 })
      await system.sleep(90_000)
      assert.deepEqual((await system.internals.member.engine.list('queue')).entries, [])
    }),
  )

  it('is not looked up for each start, and yet follows its name within a second', (context) =>
    play({}, async ({ world, system, add }) => {
      const addLater = () => system.sleep(1_100).then(() => add('a', { delayMs: 60_000 }))
      await addLater()
      await addLater()
      const get = context.mock.method(system.internals.member.engine, 'get')
      await addLater()
      assert.deepEqual(
        get.mock.calls.filter((call) => !call.arguments[0].startsWith('durable/module/')),
        [],
      )
      await world.on('m2', (other) => other.directory.remove(path))
      await world.on('m2', (other) => other.leader(path))
      await assert.rejects(addLater(), { code: 'wrong-kind' })
    }))

  it('has the limits that were declared last, through whichever object it is used', () =>
    play({ concurrency: 1 }, async ({ system, queue }) => {
      await queue.describe()
      for (const concurrency of [2, 1]) system.queue(path, { concurrency })
      await system.sleep(500)
      assert.equal((await queue.describe()).concurrency, 1)
      for (const concurrency of [3, 4, 5]) system.queue(path, { concurrency })
      assert.equal((await queue.describe()).concurrency, 5)
    }))

  it('refuses limits that are misspelt or out of range, and a path of another kind', () =>
    play({}, async ({ system, add }) => {
      const wrong: unknown[] = [
        null,
        8,
        { concurency: 1 },
        { concurrency: 0 },
        { perGroup: 1.5 },
        { concurrency: '8' },
        { rate: 5 },
        { rate: null },
        { rate: { calls: 1 } },
        { rate: { calls: 1, perMs: 1, burst: 2 } },
      ]
      for (const limits of wrong)
        assert.throws(() => system.queue(path, limits as QueueOptions), { code: 'option-invalid' })
      assert.throws(() => system.queue('mails'), { code: 'option-invalid' })
      await assert.rejects(add('a', { queue: {} as Queue }), { code: 'option-invalid' })
      await system.leader('/leaders/a')
      await assert.rejects(add('a', { queue: system.queue('/leaders/a', {}) }), { code: 'wrong-kind' })
    }))
})

describe('counting a large queue', () => {
  const backlog = 3_100
  const pageRows = 2_000

  /** Calls `onPage` after each page of a scan of a queue's whole prefix, before the reader gets it. */
  function tap(engine: Engine, onPage: (rows: number) => unknown): void {
    const list = engine.list.bind(engine)
    engine.list = async (prefix, options) => {
      const page = await list(prefix, options)
      const asksIfEmpty = options?.after === `${prefix}failed0`
      if (/^queue\/[^/]+\/$/.test(prefix) && !asksIfEmpty) await onPage(page.entries.length)
      return page
    }
  }

  const engineOf = (world: World, name: string): Promise<Engine> =>
    world.on(name, (system) => Promise.resolve(system.internals.member.engine))

  /** The jobs are ready in a paused queue. `count` also tells how many rows the caller and the owners have read for it. */
  function playLarge(
    director: (bed: Bed & { jobs: RunHandle[]; count: () => Promise<object> }) => Promise<void>,
  ): Promise<void> {
    return play({}, async (bed) => {
      const { world, system, queue, add } = bed
      await queue.pause()
      const first = await add('shows the queue to the workers')
      await system.sleep(1_000)
      await first.cancel()
      const jobs = await Promise.all(range(backlog).map((n) => add(String(n), { key: `job-${n}` })))
      await system.sleep(1_000)
      let read = { byCaller: 0, byOwners: 0 }
      tap(system.internals.member.engine, (rows) => (read.byCaller += rows))
      for (const name of ['m1', 'm2', 'm3']) tap(await engineOf(world, name), (rows) => (read.byOwners += rows))
      const count = async (): Promise<object> => {
        read = { byCaller: 0, byOwners: 0 }
        return { ...(await queue.describe()), ...read }
      }
      await director({ ...bed, jobs, count })
    })
  }

  it('reads one page, includes the latest jobs, and writes nothing afterwards', slow, () =>
    playLarge(async ({ world, system, queue, add, count }) => {
      assert.partialDeepStrictEqual(await count(), { ready: backlog, byCaller: pageRows, byOwners: 0 })
      await Promise.all([...range(100).map(() => add('packed')), add('later', { delayMs: 600_000 })])
      const expected = { ready: backlog + 100, waiting: 1, byOwners: 0 }
      for (const counts of await Promise.all([count(), count()])) assert.partialDeepStrictEqual(counts, expected)
      const engine = await engineOf(world, (await queue.describe()).owner ?? '')
      const rows = async () => (await engine.list('queue/', { entriesMax: 1 })).entries
      const before = await rows()
      assert.match(before[0]?.key ?? '', /count$/)
      await system.sleep(30_000)
      assert.deepEqual(await rows(), before)
    }),
  )

  it('counts a row once that is written again, and corrects a wrong count after ten minutes', slow, () =>
    playLarge(async ({ system, count }) => {
      const { engine } = system.internals.member
      const run = await readRun(engine, 'job-0')
      assert.ok(run)
      await engine.transact(updateOf(run, { state: { ...run.row.state } }))
      assert.partialDeepStrictEqual(await count(), { ready: backlog })
      // An earlier release writes it like this.
      await engine.put(jobKeyOf(run.key, run.row) ?? '', new Uint8Array(0))
      await system.sleep(600_000)
      await count()
      assert.partialDeepStrictEqual(await count(), { ready: backlog, byCaller: pageRows })
    }),
  )

  it('is exact when the worker that counts is replaced, although jobs move between the pages of its scan', slow, () =>
    playLarge(async ({ world, system, jobs, add, count }) => {
      let counter = ''
      for (const name of ['m1', 'm2', 'm3']) {
        const engine = await engineOf(world, name)
        const transact = engine.transact.bind(engine)
        engine.transact = (asked) => {
          if (asked.then.some(({ key }) => key.endsWith('/count'))) counter = name
          return transact(asked)
        }
      }
      await count()
      let moves = 0
      // Each move takes a job from both ends of the index, and adds one before and one behind all others.
      const move = (): Promise<unknown> => {
        moves++
        const added = [add('first', { priority: 0 }), add('last', { delayMs: 600_000 })]
        return Promise.all([...added, jobs.shift()?.cancel(), jobs.pop()?.cancel()])
      }
      for (const name of ['m1', 'm2', 'm3']) tap(await engineOf(world, name), () => world.on('m4', move))
      world.crash(counter)
      await system.sleep(20_000)
      await count()
      await system.sleep(10_000)
      assert.equal(moves, 4)
      const expected = { ready: backlog - moves, waiting: moves, running: 0, byCaller: pageRows, byOwners: 0 }
      assert.partialDeepStrictEqual(await count(), expected)
    }),
  )

  it('reads all rows itself if no worker answers, or there is none', slow, () =>
    playLarge(async ({ world, system, count }) => {
      for (const name of ['m1', 'm2', 'm3']) {
        const engine = await engineOf(world, name)
        const transact = engine.transact.bind(engine)
        engine.transact = (asked) =>
          transact({ ...asked, then: asked.then.filter(({ key }) => !key.endsWith('/count')) })
      }
      // The queue also has its limits and its pause.
      assert.partialDeepStrictEqual(await count(), { ready: backlog, byCaller: backlog + 2 })
      const startMs = system.clock.now()
      assert.equal(await askForTally(system.internals.member, 'ownerless', undefined), undefined)
      assert.ok(system.clock.now() - startMs < 500)
    }),
  )
})
