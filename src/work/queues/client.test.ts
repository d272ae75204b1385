/** How programs manage a queue, in a simulated world. m1 executes the jobs that m2 adds. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick } from '../../../test/support/effort.ts'
import { countStoredRuns } from '../../../test/support/stored-runs.ts'
import { signalSource } from '../../base/signal.ts'
import { rights } from '../../kernel/capabilities/rights.ts'
import { sleep } from '../../kernel/sleep.ts'
import { endingsKeptMs } from '../../platform/run-store.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { System } from '../../system/system.ts'
import type { Queue, QueueOptions, RunHandle, StartedRun, StartOptions } from '../run-types.ts'

const path = '/queues/mails'
const labels = (length: number, stem = 'job'): string[] => Array.from({ length }, (_, index) => `${stem}-${index}`)
const keysOf = (jobs: readonly RunHandle[]): string[] => jobs.map(({ key }) => key)
const codeOf = (error: unknown): string => (error as { code: string }).code
const outcomes = (jobs: readonly RunHandle[]) => Promise.all(jobs.map((job) => job.result().catch(codeOf)))
const drawn = { key: undefined }

interface Bed {
  readonly world: World
  readonly system: System
  readonly queue: Queue
  readonly begun: string[]
  /** A job's label is its key, and decides what it does. */
  readonly add: (labels: string[], options?: StartOptions) => Promise<StartedRun[]>
  readonly rowCount: () => Promise<number>
}

function play(limits: QueueOptions, director: (bed: Bed) => Promise<void>): Promise<void> {
  const begun: string[] = []
  let worker: System
  return playOnHosts(
    (world) =>
      world.on('m2', (system) => {
        const queue = system.queue(path, limits)
        const { work } = system.import<{ work: (label: string) => string }>('file:///work.ts')
        return director({
          ...{ world, system, queue, begun },
          add: (keys, options) => Promise.all(keys.map((key) => work.with({ queue, key, ...options }).start(key))),
          rowCount: () => countStoredRuns(system.internals.member.engine),
        })
      }),
    {
      members: 2,
      hosts: 1,
      sites: 1,
      program: async (system) => {
        if (system.name !== 'm1') return
        worker = system
        await system.offerRun({ threads: 1 })
      },
      modules: {
        'work.ts': ({ clock, durableStep }) => {
          async function work(label: string): Promise<string> {
            assert.ok(durableStep)
            begun.push(label)
            if (label === 'bad') throw new Error('It fails.')
            if (label === 'limited') await worker.queue(path).pause({ forMs: 2_000 })
            if (label === 'tidy') {
              const step = durableStep()
              await step('book', () => 1, { undo: () => sleep(clock, 5_000, undefined) })
              await step.sleep('nap', 60_000)
            }
            if (label === 'sleeper') await durableStep().sleep('nap', 60_000)
            if (label.startsWith('short')) await sleep(clock, 10, undefined)
            if (label !== 'parent') return 'done'
            const step = durableStep()
            const calls = labels(3).map((name) => step.with({ queue: path }).call(name, work, name).catch(codeOf))
            return (await Promise.all(calls)).join()
          }
          return { work }
        },
      },
    },
  )
}

describe('a managed queue', notQuick, () => {
  it('counts a job that cleans up as waiting', () =>
    play({}, async ({ system, queue, add }) => {
      const { clock, engine } = system.internals.member
      const [job] = await add(['tidy'])
      await sleep(clock, 1_000, undefined)
      await job?.cancel()
      await sleep(clock, 1_000, undefined)
      assert.equal((await engine.runs.read(['tidy']))[0]?.facts.state, 'running')
      assert.partialDeepStrictEqual(await queue.describe(), { ready: 0, running: 0, waiting: 1 })
    }))

  it('keeps the endings for a consumer that pauses for longer than the store keeps them', () =>
    play({}, async ({ system, queue, add }) => {
      const { clock, engine } = system.internals.member
      const read = engine.runs.endings.bind(engine.runs)
      let askedMs = clock.now()
      engine.runs.endings = (id, cursor) => {
        assert.ok(clock.now() - askedMs < endingsKeptMs, 'a store may have forgotten the endings by now')
        askedMs = clock.now()
        return read(id, cursor)
      }
      const stream = (await queue.endings())[Symbol.asyncIterator]()
      for (const key of ['first', 'second']) {
        await outcomes(await add([key]))
        await sleep(clock, endingsKeptMs, undefined)
        assert.partialDeepStrictEqual(await stream.next(), { value: { key } })
      }
      await stream.return?.()
    }))

  it('is emptied, answers callers and parents, and can retry a job', () =>
    play({ concurrency: 5 }, async ({ world, system, queue, add, rowCount }) => {
      await queue.pause()
      const jobs = [...(await add(labels(40))), ...(await add(labels(40), { ...drawn, delayMs: 60_000 }))]
      await add(labels(260, 'single'), { tags: ['single'] })
      const answers = outcomes([...jobs, ...(await add(['parent'], { queue: '/queues/other' }))])
      while ((await queue.describe()).ready < 303) await world.sleep(50)
      const rows = await rowCount()
      assert.equal(await queue.empty(), 343)
      assert.equal(await rowCount(), rows)
      assert.deepEqual(await answers, [...jobs.map(() => 'cancelled'), 'cancelled,cancelled,cancelled'])
      assert.partialDeepStrictEqual(await queue.describe(), { ready: 0, waiting: 0 })
      assert.equal((await Array.fromAsync(system.runs.list({ state: 'cancelled' }))).length, 343)
      await queue.resume()
      assert.equal(await jobs[7]?.retry(), true)
      assert.equal(await jobs[7]?.result(), 'done')
      assert.equal(await queue.clean({ state: 'cancelled' }), 342)
      assert.equal(await rowCount(), 2)
    }))

  for (const method of ['empty', 'remove'] as const)
    it(`takes out exactly the jobs that have not begun, with ${method}`, () =>
      play({ concurrency: 3 }, async ({ world, queue, begun, add }) => {
        const sleepers = await add(['sleeper'])
        const jobs = await add(labels(45, 'short'))
        const answers = outcomes(jobs)
        await world.until(() => begun.length > 5, { withinMs: 10_000 })
        const count = await (method === 'empty' ? queue.empty() : queue.remove(['sleeper', ...keysOf(jobs)]))
        const begunBefore = [...begun]
        const cancelled = (await answers).flatMap((answer, at) => (answer === 'cancelled' ? [jobs[at]?.key] : []))
        assert.deepEqual(begun, begunBefore)
        assert.deepEqual(
          cancelled,
          keysOf(jobs).filter((key) => !begun.includes(key)),
        )
        assert.ok(cancelled.length > 0 && count >= cancelled.length)
        assert.equal(await queue.empty({ all: true }), 1)
        assert.deepEqual(await outcomes(sleepers), ['cancelled'])
      }))

  it('removes only the named jobs of its own, and frees their keys', () =>
    play({}, async ({ queue, add, rowCount }) => {
      await outcomes([...(await add(['bad', 'good'])), ...(await add(['foreign'], { queue: '/queues/other' }))])
      await queue.pause()
      const [keyed, others] = [await add(labels(10)), await add(labels(10), drawn)]
      const answers = outcomes(others.slice(0, 1))
      assert.equal(await queue.remove('job-3'), 1)
      assert.equal(await queue.remove(['bad', 'good', 'good', 'foreign', 'unknown', ...keysOf(others)]), 12)
      assert.equal(await rowCount(), 10)
      assert.equal((await add(['job-3']))[0]?.isNew, true)
      assert.deepEqual([...(await outcomes(keyed.slice(3, 4))), ...(await answers)], ['cancelled', 'cancelled'])
    }))

  it('counts and cleans its finished jobs by state and age', () =>
    play({}, async ({ world, queue, add, rowCount }) => {
      await outcomes([...(await add(['bad', 'old'])), ...(await add(['foreign'], { queue: '/queues/other' }))])
      await world.sleep(5_000)
      await outcomes([...(await add(labels(20))), ...(await add(labels(20), drawn))])
      assert.equal((await queue.describe()).done, undefined)
      assert.partialDeepStrictEqual(await queue.describe({ countDone: true }), { done: 41, failed: 1 })
      assert.equal(await queue.clean({ olderThanMs: 4_000 }), 1)
      assert.equal(await queue.clean(), 40)
      assert.equal(await queue.clean({ state: 'failed' }), 1)
      assert.equal(await rowCount(), 1)
    }))

  it('reports each ending once, even of jobs that are gone', () =>
    play({}, async ({ queue, add }) => {
      await outcomes(await add(['before']))
      const stop = signalSource()
      const endings = await queue.endings({ signal: stop.signal })
      const done = [...(await add(labels(20), { retentionMs: 0 })), ...(await add(labels(20), drawn))]
      await outcomes([
        ...done,
        ...(await add(['bad'], { attempts: 2 })),
        ...(await add(['foreign'], { queue: '/other' })),
      ])
      const late = await add(labels(10, 'late'), { delayMs: 60_000 })
      await queue.empty()
      await queue.remove(['job-3', 'late-3'])
      await queue.clean()
      done.push(...(await add(['last'])))
      const seen: string[] = []
      const read = async (): Promise<void> => {
        for await (const { key, state } of endings) {
          seen.push(`${key} ${state}`)
          if (key === 'last') stop.abort()
        }
      }
      await assert.rejects(read, { code: 'cancelled' })
      const expected = [...done.map(({ key }) => `${key} done`), ...late.map(({ key }) => `${key} cancelled`)]
      assert.deepEqual(seen.toSorted(), [...expected, 'bad failed'].toSorted())
    }))

  it('is paused for a time by its own job, and keeps the longest pause', () =>
    play({ concurrency: 1 }, async ({ system, queue, add }) => {
      const { clock } = system.internals.member
      const [limited, next] = await add(['limited', 'next'])
      await limited?.result()
      const { pausedUntilMs = Infinity } = await queue.describe()
      await next?.result()
      assert.ok(clock.wallMs() >= pausedUntilMs)
      await queue.pause({ untilMs: 1 })
      assert.equal((await queue.describe()).isPaused, false)
      const untilMs = pausedUntilMs + 60_000
      await Promise.all([2, 0, 1].map((lessMs) => queue.pause({ untilMs: untilMs - lessMs })))
      await queue.pause({ forMs: 1_000 })
      assert.equal((await queue.describe()).pausedUntilMs, untilMs)
      await queue.pause()
      await queue.pause({ forMs: 1_000 })
      const endless = await queue.describe()
      assert.deepEqual([endless.isPaused, endless.pausedUntilMs], [true, undefined])
    }))

  it('refuses bad input and missing rights', () =>
    play({}, async ({ system, queue }) => {
      const refuses = (code: string, ...calls: Promise<unknown>[]) =>
        Promise.all(calls.map((call) => assert.rejects(call, { code })))
      await refuses(
        'option-invalid',
        queue.pause({ forMs: Number.NaN }),
        queue.pause({ forMs: 1, untilMs: 1 }),
        queue.pause({ untilMs: 'soon' as never }),
        queue.empty({ all: 1 as never }),
        queue.clean({ olderThan: 5 } as never),
        queue.clean({ state: 'ready' as never }),
        queue.remove(undefined as never),
      )
      await refuses('name-invalid', queue.remove([7 as never]))
      const { capability } = await system.directory.lookup(path)
      const reader = system.queue(capability.restrict({ rights: rights.read }))
      const producer = system.queue(capability.restrict({ rights: rights.create }))
      await refuses('right-missing', reader.empty(), reader.remove('a'), reader.clean(), producer.endings())
    }))
})
