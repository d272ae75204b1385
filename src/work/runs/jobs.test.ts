/** Jobs from their start to their removal, in a simulated world. The limits of queues are tested with the queues. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { notQuick, slow } from '../../../test/support/effort.ts'
import { countStoredRuns } from '../../../test/support/stored-runs.ts'
import type { Signal } from '../../base/signal.ts'
import { wholeNumber } from '../../kernel/schemas.ts'
import { sleep } from '../../kernel/sleep.ts'
import { playOnHosts } from '../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../simulator/members/world.ts'
import type { ModuleFactory } from '../../simulator/running/virtual-worker.ts'
import type { System } from '../../system/system.ts'
import type { ChildOptions, Step } from '../replay/step.ts'
import type { RunHandle, StartOptions } from '../run-types.ts'
import { sweepEveryMs } from './end/retention.ts'

const queue = '/queues/q'
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)

type Name =
  'echo' | 'wait' | 'fail' | 'crash' | 'bytes' | 'flakyStep' | 'onceStep' | 'callOnce' | 'receive' | 'undo' | 'fanOut'

interface Call {
  readonly what: unknown
  readonly member: string
  readonly atMs: number
  readonly signal: Signal | undefined
}

function moduleOf(calls: Call[]): ModuleFactory {
  return ({ clock, name, durableStep, jobSignal, exit }) => {
    const note = (what: unknown): number =>
      calls.push({ what, member: name.slice(0, 2), atMs: clock.wallMs(), signal: jobSignal() })
    const durable = (run: (step: Step, input: ChildOptions) => Promise<unknown>) => (input: ChildOptions) =>
      run((durableStep as () => Step)(), input)
    const echo = (input: unknown): unknown => note(input) && input
    const onceStep = durable((step) => step('mail', () => assert.ok(note('mail') < 0), { once: true }))
    return {
      echo,
      wait: (ms: number) => note(ms) && sleep(clock, ms, jobSignal()),
      fail: (ms: number) => note(ms) && sleep(clock, ms, undefined).then(() => assert.fail('broken')),
      crash: () => exit(7),
      bytes: (length: number) => note(length) && new Uint8Array(length),
      flakyStep: durable(async (step) => {
        note('begin')
        await step('a', () => note('a'))
        await step('b', () => assert.ok(note('b') > 3))
      }),
      onceStep,
      callOnce: durable((step) => step.call('child', onceStep, {})),
      receive: durable((step) => step.receive('number', wholeNumber(), { timeoutMs: 0 })),
      undo: durable(async (step) => {
        try {
          await step('do', ({ signal }) => note('do') && sleep(clock, 9_000, signal))
        } finally {
          await step.cleanup(() => (durableStep as () => Step)()('undo', () => note('undo')))
        }
      }),
      fanOut: durable((step, options) =>
        Promise.all(
          range(40).map((n) =>
            n === 0 ? step.with(options).start('child', echo, n) : step.with(options).call('child', echo, n),
          ),
        ),
      ),
    }
  }
}

interface Stage {
  readonly world: World
  readonly system: System
  readonly calls: readonly Call[]
  readonly done: () => unknown[]
  readonly start: (name: Name, input?: unknown, options?: StartOptions) => Promise<RunHandle>
  readonly firstCall: () => Promise<Call>
}

/** The test runs on m3, which takes no runs. */
function play(test: (stage: Stage) => Promise<void>): Promise<void> {
  const calls: Call[] = []
  return playOnHosts(
    (world) =>
      world.on('m3', (system) => {
        const work = system.import<Record<Name, (input: unknown) => unknown>>('file:///work.ts')
        return test({
          world,
          system,
          calls,
          done: () => calls.map(({ what }) => what),
          start: (name, input, options) => work[name].with({ queue, ...options }).start(input),
          async firstCall() {
            while (calls[0] === undefined) await world.sleep(2)
            return calls[0]
          },
        })
      }),
    {
      members: 3,
      program: async (system) => void (system.name !== 'm3' && (await system.offerRun({ threads: 1 }))),
      modules: { 'work.ts': moduleOf(calls) },
    },
  )
}

describe('starting jobs', () => {
  it('shares commits, as do their outcomes', notQuick, () =>
    play(async ({ system, start, calls }) => {
      const runs = await Promise.all(range(200).map((n) => start('echo', n)))
      assert.deepEqual(await Promise.all(runs.map((run) => run.result())), range(200))
      assert.equal(calls.length, 200)
      const entries = await system.internals.member.engine.runs.read(runs.map(({ key }) => key))
      assert.ok(new Set(entries.map(({ version }) => version)).size < 50)
    }),
  )

  it('makes one job of a key, and a key in use fails only its own start', () =>
    play(async ({ world, start, done }) => {
      await (await start('echo', 1, { key: 'a' })).result()
      const starts = await Promise.allSettled(['a', 'b', 'b'].map((key) => start('echo', 2, { key })))
      assert.deepEqual(
        starts.map((each) => each.status === 'rejected' && (each.reason as { code: string }).code),
        ['run-exists', false, false],
      )
      await world.sleep(2_000)
      assert.deepEqual(done(), [1, 2])
    }))

  it('refuses bad options, and stores nothing', () =>
    play(async ({ system, start }) => {
      const cases: readonly (readonly [object, RegExp])[] = [
        [{ priority: 256 }, /priority/],
        [{ priority: 1.5 }, /priority/],
        [{ runAt: 5 }, /runAt.*a Date/],
        [{ runAt: new Date(Number.NaN) }, /runAt.*invalid Date/],
        [{ runAt: new Date(0), delayMs: 1 }, /delayMs.*runAt/],
        [{ runAt: new Date(0), debounce: { key: 'a', periodMs: 1 } }, /"runAt"/],
        [{ attempts: 2, backoff: { jitter: 2 } }, /jitter/],
        [{ group: '' }, /group/],
        [{ group: 7 }, /group/],
        [{ group: 'a', queue: undefined }, /with a queue/],
        [{ delayMs: Infinity }, /delayMs/],
        [{ attempts: 0 }, /attempts/],
        [{ backoff: { initial: 1 } }, /"initial"/],
        [{ delay: 1 }, /"delay"/],
        [{ queue: 'queues/mails' }, /queue/],
        [{ queue: null }, /queue/],
      ]
      for (const [options, message] of cases)
        await assert.rejects(async () => await start('echo', 1, options), {
          code: 'option-invalid',
          executed: 'no',
          message,
        })
      assert.equal(await countStoredRuns(system.internals.member.engine), 0)
    }))

  it('is refused as a plain call, which would ignore its options', () =>
    play(async ({ system }) => {
      const { echo } = system.import<{ echo(): void }>('file:///work.ts')
      for (const options of [{ queue }, { delayMs: 5 }, { runAt: new Date(5) }, { attempts: 3 }])
        await assert.rejects(echo.with(options)(), { code: 'option-invalid', message: /\.start/ })
    }))

  it('from steps obeys the queue, and brings the results back', () =>
    play(async ({ world, system, start, calls }) => {
      await system.queue('/queues/other').pause()
      const run = await start('fanOut', { queue: '/queues/other', group: 'g' }, { key: 'k' })
      await world.sleep(3_000)
      assert.deepEqual([calls.length, (await system.queue('/queues/other').describe()).ready], [0, 40])
      await system.queue('/queues/other').resume()
      assert.deepEqual(await run.result(), ['k/child', ...range(40).slice(1)])
      await assert.rejects((await start('fanOut', { debounce: 'x' })).result(), /"debounce"/)
      await assert.rejects((await start('fanOut', { queue: '/queues' })).result(), {
        code: 'run-stopped',
        message: /cannot add a job to "\/queues"/,
      })
    }))
})

for (const [kind, ms, options] of [
  ['a short job', 0, {}],
  ['a long job', 500, {}],
  ['a job without a queue', 0, { queue: undefined }],
] as const)
  it(`${kind} waits for its delay and its backoff, and a retry gives it all attempts again`, () =>
    play(async ({ world, start, calls, firstCall }) => {
      const run = await start('fail', ms, { ...options, delayMs: 3_000, attempts: 3, backoff: { initialMs: 2_000 } })
      await firstCall()
      await world.sleep(1_500)
      const { state, attempt, error, startedAtMs } = await run.describe()
      assert.deepEqual([state, attempt], ['waiting', 2])
      assert.match((error as Error).message, /broken/)
      await assert.rejects(run.result(), { code: 'handler-failed' })
      const gaps = calls.map(({ atMs }, index) => Math.floor((atMs - (calls[index - 1]?.atMs ?? startedAtMs)) / 1_000))
      assert.deepEqual(gaps, [3, 2, 4])
      await run.retry()
      await assert.rejects(run.result(), { code: 'handler-failed' })
      assert.equal(calls.length, 6)
    }))

describe('a job with steps', () => {
  it('repeats only the failed step in its next attempt', () =>
    play(async ({ start, done }) => {
      await (await start('flakyStep', 0, { attempts: 2 })).result()
      assert.deepEqual(done(), ['begin', 'a', 'b', 'begin', 'b'])
    }))

  it('gets no further attempt if a step fails that runs once, also in a run that it calls', () =>
    play(async ({ start, done }) => {
      for (const name of ['onceStep', 'callOnce'] as const)
        await assert.rejects((await start(name, 0, { attempts: 5 })).result(), { code: 'handler-failed' })
      assert.deepEqual(done(), ['mail', 'mail'])
    }))

  it('receives a message that was sent while it waited', () =>
    play(async ({ start }) => {
      const run = await start('receive', 0, { delayMs: 1_000 })
      await run.send('number', 7)
      assert.equal(await run.result(), 7)
    }))

  it('cleans up if it is cancelled in its first step', () =>
    play(async ({ start, done, firstCall }) => {
      const run = await start('undo')
      await firstCall()
      await run.cancel()
      await assert.rejects(run.result(), { code: 'cancelled' })
      assert.deepEqual(done(), ['do', 'undo'])
    }))
})

describe('a job without steps', () => {
  it('is never called if it is cancelled, or misses its deadline, while it waits', () =>
    play(async ({ start, calls }) => {
      const cancelled = await start('echo', 1, { delayMs: 1_000 })
      const late = await start('echo', 2, { delayMs: 86_400_000, deadlineMs: 3_000 })
      assert.equal(await cancelled.cancel(), true)
      await assert.rejects(cancelled.result(), { code: 'cancelled' })
      await assert.rejects(late.result(), { code: 'timed-out' })
      assert.deepEqual(calls, [])
    }))

  for (const [when, afterMs] of [
    ['just after', 0],
    ['long after', 1_000],
  ] as const) {
    it(`has its signal aborted if it is cancelled ${when} its claim`, () =>
      play(async ({ world, start, calls, firstCall }) => {
        const run = await start('wait', 60_000, { attempts: 3 })
        await firstCall()
        await world.sleep(afterMs)
        assert.equal((await run.describe()).state, 'running')
        await run.cancel()
        await assert.rejects(run.result(), { code: 'cancelled' })
        await world.sleep(1_000)
        assert.deepEqual(
          calls.map(({ signal }) => signal?.aborted),
          [true],
        )
      }))

    it(`finishes on a member that begins to leave ${when} its claim`, () =>
      play(async ({ world, start, calls, firstCall }) => {
        const run = await start('wait', 2_000)
        const { member } = await firstCall()
        await world.sleep(afterMs)
        world.on(member, (system) => system.close()).catch(() => undefined)
        await run.result()
        assert.equal(calls.length, 1)
      }))

    it(`is repeated, and stops once its member learns that, if that is cut off ${when} its claim`, () =>
      play(async ({ world, start, calls, firstCall }) => {
        const run = await start('wait', 30_000)
        const { member, signal } = await firstCall()
        await world.sleep(afterMs)
        world.inject({ kind: 'engine-unreachable', member, atMs: 0, untilMs: 20_000 })
        await world.sleep(19_000)
        assert.deepEqual([calls.length, signal?.aborted], [2, false])
        await world.until(() => signal?.aborted === true || !world.isUp(member), { withinMs: 8_000 })
        await run.result()
        assert.equal(calls.length, 2)
      }))
  }

  it('keeps its outcome if another beside it was cancelled', notQuick, () =>
    play(async ({ start, calls, firstCall }) => {
      const [first, ...others] = await Promise.all(range(8).map(() => start('wait', 80)))
      await firstCall()
      await first?.cancel()
      await Promise.all(others.map((run) => run.result()))
      assert.deepEqual([(await first?.describe())?.state, calls.length], ['cancelled', 8])
    }),
  )

  it('may have a large input or result', () =>
    play(async ({ start, calls }) => {
      const large = new Uint8Array(70_000)
      for (const run of await Promise.all([start('echo', large), start('bytes', large.length)]))
        assert.deepEqual(await run.result(), large)
      assert.equal(calls.length, 2)
    }))

  it('is stopped if it keeps ending its thread, and the jobs beside it finish', slow, () =>
    play(async ({ start }) => {
      const [culprit, ...others] = await Promise.all([start('crash'), ...range(6).map(() => start('wait', 10))])
      await assert.rejects(culprit.result(), { code: 'run-stopped' })
      await Promise.all(others.map((run) => run.result()))
    }),
  )
})

it('after their retention jobs leave no row, whether they were done or had failed', () =>
  play(async ({ world, system, start }) => {
    const options = { retentionMs: 0, delayMs: 1_000 }
    const runs = await Promise.all(
      range(150).map((n) => start(n % 2 ? 'echo' : 'fail', 0, { ...options, key: `job-${n % 3 ? n : `ñ${n}`}` })),
    )
    await Promise.all(runs.filter((_, n) => n % 7 === 0).map((run) => run.send('unread')))
    await world.sleep(3 * sweepEveryMs)
    const { entries } = await system.internals.member.engine.list('')
    assert.deepEqual(
      entries.filter(({ key }) => /job-|batch/.test(key)),
      [],
    )
  }))
