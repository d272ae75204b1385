/** The rules of `claimAhead` that concern time or crashes. `test/work/queue-model.test.ts` has the others, on every engine. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { describe, it } from 'node:test'
import { inspect } from 'node:util'
import { isThorough, notQuick } from '../../../test/support/effort.ts'
import type { CardumenError } from '../../base/cardumen-error.ts'
import { seededRandom } from '../../base/random.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import { pick } from '../../simulator/random-streams.ts'
import type { System } from '../../system/system.ts'
import type { Callable } from '../model/start-target.ts'
import { declaresSteps } from '../replay/function-flags.ts'
import { heldMsMax } from '../runs/code/held-job-reserve.ts'
import { countRuns } from '../runs/read/run-survey.ts'
import { existingRun } from '../runs/state/rows.ts'
import type { RunHandle, StartOptions } from '../run-types.ts'
import { defineWork, type ServedWork, type ServeWorkOptions } from '../functions/interface.ts'

const queue = '/queues/q'
const ahead = { concurrency: 2, claimAhead: 4 }
const soon = { withinMs: 5_000, what: 'the jobs begin' }
const longMs = 20_000
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

interface Bed {
  readonly world: World
  readonly system: System
  readonly begun: { label: string; member: string; atMs: number }[]
  readonly serve: (member: string, options?: ServeWorkOptions) => Promise<ServedWork>
  readonly add: (label: string, ms: number, options?: StartOptions) => Promise<RunHandle>
  /** Resolves when both slots of m1 have a long job, and it holds the first of the resulting jobs. */
  readonly hold: (options?: StartOptions) => Promise<RunHandle[]>
}

function play(
  director: (bed: Bed) => Promise<void>,
  mark = <Job extends Callable>(job: Job): Job => job,
): Promise<void> {
  const begun: Bed['begun'] = []
  const workOn = (world: World, system: System) =>
    defineWork('jobs', {
      job: mark(async (label: string, ms: number) => {
        const isFirst = begun.every((each) => each.label !== label)
        begun.push({ label, member: system.name, atMs: world.nowMs })
        if (label === 'fatal') world.crash(system.name)
        await system.sleep(isFirst ? ms : 1)
        return label
      }),
    })
  return playOnHosts(
    (world) =>
      world.on('m3', (system) => {
        const { job } = system.open(workOn(world, system))
        const add: Bed['add'] = (label, ms, options) => job.with({ queue, key: label, ...options }).start(label, ms)
        const serve: Bed['serve'] = (member, options = ahead) =>
          world.on(member, (own) => own.serve(workOn(world, own), options))
        const hold: Bed['hold'] = async (options) => {
          const { queue: place } = { queue, ...options }
          for (const n of range(8)) await add(`first-${n}`, n < 6 ? 5 : longMs, { queue: place })
          const jobs: RunHandle[] = []
          for (const n of range(12)) jobs.push(await add(`held-${n}`, 5, options))
          await serve('m1')
          await world.until(() => begun.length >= 8, soon)
          await system.sleep(100)
          assert.equal((await existingRun(system.internals.member.engine, 'held-0')).isAhead, true)
          return jobs
        }
        return director({ world, system, begun, serve, add, hold })
      }),
    { members: 3 },
  )
}

describe('claimAhead', notQuick, () => {
  it('is refused without a concurrency, or unless it is a count', () =>
    play(async ({ serve }) => {
      await assert.rejects(serve('m1', { claimAhead: 4 }), { code: 'option-invalid', message: /concurrency/ })
      for (const claimAhead of [-1, 1.5, Infinity])
        await assert.rejects(serve('m1', { concurrency: 2, claimAhead }), { code: 'option-invalid' })
    }))

  it('lets the jobs of a backlog share claims, within the slots', async (context) => {
    const claimsWith = async (claimAhead: number): Promise<number> => {
      let count = 0
      await play(async ({ world, begun, serve, add }) => {
        const jobs = await Promise.all(range(200).map((n) => add(`job-${n}`, 10 + (n % 7))))
        const claim = context.mock.method(world.system('m1').internals.member.engine.runs, 'claim').mock
        await serve('m1', { concurrency: 2, claimAhead })
        await Promise.all(jobs.map((job) => job.result()))
        for (const [at, { atMs }] of begun.entries()) assert.ok(atMs - (begun[at - 2]?.atMs ?? -Infinity) >= 10)
        count = claim.callCount()
      })
      return count
    }
    assert.ok((await claimsWith(8)) * 3 < (await claimsWith(0)))
  })

  it('does not count a held job as begun if its function declares steps', () =>
    play(async ({ system, hold }) => {
      await hold()
      assert.equal(await system.queue(queue).empty(), 12)
    }, declaresSteps))

  it('holds nothing if the jobs are slow', () =>
    play(async ({ system, begun, serve, add }) => {
      await Promise.all(range(12).map((n) => add(`job-${n}`, 1_000)))
      await serve('m1')
      while (begun.length < 12) {
        assert.equal((await system.queue(queue).describe()).held, undefined)
        await system.sleep(100)
      }
    }))

  it('counts held jobs apart, and gives them back in time', () =>
    play(async ({ system, hold }) => {
      await hold()
      const { ready, running, held = 0 } = await system.queue(queue).describe()
      assert.deepEqual([running, ready + held, held > 0], [2, 12, true])
      const { counts } = await countRuns(system.internals.member.engine, 100)
      assert.deepEqual(Object.fromEntries(counts.map(({ state, count }) => [state, count])), { running, held, ready })
      await system.sleep(heldMsMax)
      assert.equal((await system.queue(queue).describe()).ready, 12)
    }))

  it('does not count the time of holding as busy', () =>
    play(async ({ world, serve, add }) => {
      const jobs = await Promise.all(range(100).map((n) => add(`job-${n}`, 20)))
      await serve('m1')
      await Promise.all(jobs.map((job) => job.result()))
      const [work] = world.system('m1').internals.runMeter.counts().queues
      assert.ok(work !== undefined && work.busyMs < 100 * 25, `${work?.busyMs} ms`)
    }))

  it('leaves no job long beside an idle worker', () =>
    play(async ({ world, begun, serve, hold }) => {
      const jobs = await hold()
      const sinceMs = world.nowMs
      await serve('m2')
      await Promise.all(jobs.map((job) => job.result()))
      assert.ok((begun.at(-1)?.atMs ?? Infinity) - sinceMs < heldMsMax + 200)
    }))

  it('begins an attempt and its time limit only with the function', () =>
    play(async ({ hold }) => {
      for (const job of await hold({ attemptTimeoutMs: 50, attempts: 1 })) assert.equal(await job.result(), job.key)
    }))

  it('keeps counting a deadline', () =>
    play(async ({ world, begun, hold }) => {
      for (const job of await hold({ deadlineMs: 600 })) await assert.rejects(job.result(), { code: 'timed-out' })
      assert.ok(begun.length === 8 && world.nowMs < longMs)
    }))

  it('lets a debounced start replace a held job', () =>
    play(async ({ world, system, begun, serve, add }) => {
      const debounced = (label: string) => add(label, 5, { key: undefined, debounce: { key: 'k', periodMs: 1 } })
      for (const n of range(8)) await add(`first-${n}`, n < 6 ? 5 : longMs)
      const earlier = await debounced('earlier')
      await serve('m1')
      await world.until(() => begun.length >= 8, soon)
      assert.equal((await system.queue(queue).describe()).held, 1)
      assert.equal((await debounced('later')).key, earlier.key)
      assert.equal(await earlier.result(), 'later')
    }))

  it('begins no held job after a pause that a frozen worker has missed', () =>
    play(async ({ world, system, begun, serve, add }) => {
      await Promise.all(range(100).map((n) => add(`job-${n}`, 20)))
      await serve('m1')
      await world.until(() => begun.length >= 20, soon)
      await system.sleep(5)
      world.inject({ kind: 'pause', member: 'm1', atMs: 0, untilMs: 1_500 })
      await system.queue(queue).pause()
      const count = begun.length
      await system.sleep(5_000)
      assert.equal(begun.length, count)
    }))

  for (const limits of [{ rate: { calls: 100, perMs: 60_000 } }, { concurrency: 100 }])
    it(`holds nothing from a queue with ${inspect(limits)}`, () =>
      play(async ({ world, system, begun, serve, add }) => {
        const limited = system.queue(queue, limits)
        for (const n of range(20)) await add(`job-${n}`, n < 6 ? 5 : longMs, { queue: limited })
        await serve('m1')
        await world.until(() => begun.length >= 8, soon)
        await system.sleep(100)
        const { running, held, ready } = await limited.describe()
        assert.deepEqual({ running, held, ready }, { running: 2, held: undefined, ready: 12 })
      }))

  it('keeps the rate and the turn of a limited queue beside a backlog', () =>
    play(async ({ system, begun, serve, add }) => {
      const rated = system.queue('/queues/rated', { rate: { calls: 1, perMs: 300 } })
      await Promise.all(range(600).map((n) => add(`job-${n}`, 10)))
      await serve('m1')
      await system.sleep(200)
      const jobs = await Promise.all(range(5).map((n) => add(`rated-${n}`, 1, { queue: rated })))
      await Promise.all(jobs.map((job) => job.result()))
      const times = begun.filter(({ label }) => label.startsWith('rated')).map(({ atMs }) => atMs)
      for (const [at, atMs] of times.entries()) assert.ok(atMs - (times[at - 1] ?? -Infinity) > 280, times.join())
      assert.ok(begun.length < 600, 'the backlog has ended first')
    }))
})

describe('a worker that holds jobs and does not answer', notQuick, () => {
  const controls: Record<string, (system: System, jobs: readonly RunHandle[]) => Promise<unknown>> = {
    empty: (system) => system.queue(queue).empty(),
    remove: (system, jobs) => system.queue(queue).remove(jobs.map(({ key }) => key)),
    cancel: (_, jobs) => Promise.all(jobs.map((job) => job.cancel())),
    'cancel by force': (system) => system.runs.cancel({ prefix: 'held' }, { force: true }),
    'cancel by a filter': (system) => system.runs.cancel({ prefix: 'held' }),
  }
  for (const [name, control] of Object.entries(controls))
    for (const fault of ['frozen', 'dead'])
      it(`begins none after "${name}", if it was ${fault}`, () =>
        play(async ({ world, system, begun, serve, add, hold }) => {
          const warnings: string[] = []
          system.internals.member.notices.add((text) => warnings.push(text))
          const jobs = await hold()
          if (fault === 'dead') world.crash('m1')
          else world.pause('m1')
          await control(system, jobs)
          assert.equal(warnings.length > 0, !name.startsWith('cancel'), warnings.join())
          if (fault === 'frozen') world.resume('m1')
          await serve('m2', { concurrency: 4 })
          for (const job of jobs)
            await assert.rejects(job.result(), ({ code }: CardumenError) => ['cancelled', 'run-unknown'].includes(code))
          await (await add('last', 1)).result()
          assert.equal(begun.filter(({ label }) => label.startsWith('held')).length, 0)
          if (fault === 'frozen') assert.equal(await system.runs.get('first-7').result(), 'first-7')
          assert.equal(await jobs[0]?.retry(), true)
          assert.equal(await jobs[0]?.result(), 'held-0')
        }))

  it('says that a limit turns it off', (test) =>
    play(async ({ system }) => {
      const warned = test.mock.method(process, 'emitWarning', () => undefined)
      // A process gets each warning once, so the work needs a name of its own.
      const work = defineWork('limited', { job: () => system.sleep(2) })
      const { job } = system.open(work)
      await system.queue(queue, { perGroup: 1 }).describe()
      const jobs = await Promise.all(range(40).map((n) => job.with({ queue, group: String(n % 8) }).start()))
      await system.serve(work, ahead)
      await Promise.all(jobs.map((each) => each.result()))
      const texts = warned.mock.calls.map((call) => String(call.arguments[0]))
      assert.equal(texts.filter((text) => /^claimAhead of work:limited has no effect .* perGroup/.test(text)).length, 1)
    }))

  it('begins no job after "empty", at whichever moment it was frozen', async () => {
    for (const claimAhead of [0, 4])
      for (const afterMs of range(isThorough ? 30 : 6))
        await play(async ({ world, system, begun, serve, add }) => {
          await Promise.all(range(40).map((n) => add(`job-${n}`, 2)))
          await serve('m1', { concurrency: 2, claimAhead })
          await world.until(() => begun.length >= 10, soon)
          await system.sleep(afterMs)
          world.pause('m1')
          await system.queue(queue).empty()
          const count = begun.length
          world.resume('m1')
          await system.sleep(3_000)
          const { ready, running } = await system.queue(queue).describe()
          assert.deepEqual([begun.length, ready, running], [count, 0, 0])
        })
  })
})

describe('a crash with claimAhead', notQuick, () => {
  for (const options of [{}, { crashes: 1 }, { crashes: 2 }, { crashes: 1, queue: undefined }])
    it(`costs a held job nothing, with ${inspect(options)}`, () =>
      play(async ({ world, begun, serve, hold }) => {
        const jobs = await hold({ attempts: 1, ...options })
        world.crash('m1')
        await serve('m2', { concurrency: 1 })
        for (const job of jobs) assert.equal(await job.result(), job.key)
        assert.equal(begun.filter(({ label }) => label.startsWith('held')).length, jobs.length)
      }))

  it('begins a job at most once more than its crashes allow, and one with "crashes: 1" once', async () => {
    for (const seed of range(isThorough ? 40 : 6)) {
      const random = seededRandom(seed)
      const crashes = 1 + (seed % 3)
      await play(async ({ world, system, begun, serve, add }) => {
        const others: RunHandle[] = []
        const addOthers = async (): Promise<void> => {
          for (let left = 6 + random.below(20); left > 0; left--)
            others.push(await add(`job-${others.length}`, pick(random, [1, 5, 20]), { crashes: 100 }))
        }
        await addOthers()
        const fatal = await add('fatal', 1, { crashes })
        await addOthers()
        const fatalCount = (): number => begun.filter(({ label }) => label === 'fatal').length
        for (let count = 0; (await fatal.describe()).state !== 'stopped';) {
          await serve('m1', { concurrency: 1 + random.below(3), claimAhead: 1 + random.below(8) })
          while (fatalCount() === count && (await fatal.describe()).state !== 'stopped') await system.sleep(100)
          if (fatalCount() > count++) await world.restart('m1')
        }
        assert.equal(fatalCount(), crashes === 1 ? 1 : crashes + 1)
        await Promise.all(others.map((job) => job.result()))
      })
    }
  })
})
