/** The time limit of attempts, retention by outcome, `onConflict` and unusual keys, on each way to start a run. */
import assert from 'node:assert/strict'
import process from 'node:process'
import { describe, it } from 'node:test'
import type { Signal } from '../../../base/signal.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { playOnHosts } from '../../../simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../../simulator/members/world.ts'
import type { ModuleFactory } from '../../../simulator/running/virtual-worker.ts'
import type { System } from '../../../system/system.ts'
import type { ChildOptions, Step, StepOptions } from '../../replay/step.ts'
import { sweepEveryMs } from '../end/retention.ts'
import { existingRun, hasEnded, readableRunsOf } from '../state/rows.ts'
import { updateOf } from '../state/run-transactions.ts'

const queue = '/queues/q'
const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const limited = { queue, attempts: 2, attemptTimeoutMs: 500 }
const timedOut = { code: 'timed-out', message: /Attempt 2 of the run ".*" did not end within 500 ms/ }

function moduleOf(log: string[]): ModuleFactory {
  return ({ clock, durableStep, jobSignal }) => {
    const currentStep = durableStep as () => Step
    /** It needs a while to stop, and then returns as if all were well. */
    const work = async (ms: number, signal: Signal | undefined): Promise<void> => {
      log.push('begin')
      await sleep(clock, ms, signal).catch(() => sleep(clock, 300, undefined))
      log.push(signal?.aborted === true ? 'aborted' : 'end')
    }
    const wait = (ms: number): Promise<void> => work(ms, jobSignal())
    const nested = async (depth: number): Promise<void> => {
      const step = currentStep()
      await step('prepare', () => log.push(`prepare ${depth}`))
      if (depth > 0) await step.call('child', nested, depth - 1)
      else await step('pay', () => assert(log.includes('fixed')))
    }
    return {
      wait,
      deaf: (ms: number) => work(ms, undefined),
      echo: (input: unknown) => (input === 'bad' ? assert.fail('broken') : input),
      async saga(options: StepOptions) {
        const step = currentStep()
        await step('reserve', () => log.push('reserve'))
        try {
          await step('charge', ({ signal }) => work(2_000, signal).then(() => signal.throwIfAborted()), options)
        } catch (error) {
          await step.cleanup(async () => {
            const cleanup = currentStep()
            await cleanup.sleep('pause', 600)
            await cleanup('undo', () => log.push('undo'))
          })
          throw error
        }
        await step('ship', () => log.push(`ship in attempt ${step.run.attempt}`))
      },
      async patient(rounds: number) {
        const step = currentStep()
        for (let round = 0; round < rounds; round++) await step.sleep('pause', round === 0 ? 2_000 : 30)
      },
      nested,
      tolerant: () =>
        currentStep()
          .call('child', nested, 0)
          .catch(() => 'caught'),
      parent: ({ ms, ...options }: ChildOptions & { ms: number }) =>
        currentStep().with(options).call('child', wait, ms),
    }
  }
}

type Name = 'wait' | 'deaf' | 'echo' | 'saga' | 'patient' | 'parent' | 'nested' | 'tolerant'

function stageOf(world: World, system: System, log: string[]) {
  const jobs = system.import<Record<Name, (input: unknown) => unknown>>('file:///work.ts')
  return { world, system, log, jobs, stored: (key: string) => existingRun(system.internals.member.engine, key) }
}

function play(name: string, test: (stage: ReturnType<typeof stageOf>) => Promise<void>): void {
  const log: string[] = []
  it(name, () =>
    playOnHosts((world) => world.on('m2', (system) => test(stageOf(world, system, log))), {
      members: 2,
      program: async (system) => void (system.name === 'm1' && (await system.offerRun({ threads: 1 }))),
      modules: { 'work.ts': moduleOf(log) },
    }),
  )
}

describe('attemptTimeoutMs', () => {
  const aborted = ['begin', 'aborted']

  play('aborts each attempt, and the next waits until it has stopped', async ({ jobs, log }) => {
    for (const start of [
      () => jobs.wait.with(limited).start(9_000),
      () => jobs.wait.with({ ...limited, queue: undefined }).start(9_000),
    ]) {
      await assert.rejects((await start()).result(), timedOut)
      assert.deepEqual(log.splice(0), [...aborted, ...aborted])
    }
    await assert.rejects((await jobs.wait.with({ attemptTimeoutMs: 5 }).start(9_000)).result(), { code: 'timed-out' })
    await assert.rejects((await jobs.parent.start({ ...limited, ms: 9_000 })).result(), timedOut.message)
  })

  play(
    'leaves a function behind that ignores its signal, and can be cancelled meanwhile',
    async ({ world, jobs, log }) => {
      const deaf = jobs.deaf.with(limited)
      await assert.rejects((await deaf.start(15_000)).result(), /Attempt 2.*ignores jobSignal/)
      const run = await deaf.start(9_000)
      await world.sleep(1_500)
      await run.cancel()
      await assert.rejects(run.result(), { code: 'cancelled' })
      assert.equal(log.filter((line) => line === 'begin').length, 3)
    },
  )

  play('keeps finished steps, and cleans up only after the last attempt', async ({ jobs, log }) => {
    const run = await jobs.saga.with(limited).start({})
    await assert.rejects(run.result(), timedOut)
    assert.deepEqual(log, ['reserve', ...aborted, ...aborted, 'undo'])
    assert.equal(await run.retry(), false)
    await assert.rejects((await run.fork('reserve')).result(), timedOut)
  })

  play('repeats no once step, and awaits one that is not cancellable', async ({ jobs, log }) => {
    await assert.rejects((await jobs.saga.with(limited).start({ once: true })).result(), /marked "once"/)
    assert.deepEqual(log.splice(0), ['reserve', ...aborted, 'undo'])
    await (await jobs.saga.with(limited).start({ cancellable: false })).result()
    assert.deepEqual(log, ['reserve', 'begin', 'end', 'ship in attempt 2'])
  })

  play('does not count waits, even those for which the run stays on its thread', async ({ jobs }) => {
    await (await jobs.patient.with({ attemptTimeoutMs: 500 }).start(30)).result()
  })

  play('is suggested once for a timeoutMs beside attempts', async ({ jobs }) => {
    const { mock } = it.mock.method(process, 'emitWarning', () => undefined)
    await jobs.wait.with({ ...limited, timeoutMs: 9_000 }).start(0)
    for (const input of range(2)) await jobs.echo.with({ attempts: 2, timeoutMs: 9_000 }).start(input)
    mock.restore()
    assert.equal(mock.callCount(), 1)
    assert.match(String(mock.calls[0]?.arguments[0]), /^echo: timeoutMs.*attemptTimeoutMs/)
  })
})

describe('a failure after eight days', () => {
  const weekMs = 7 * 86_400_000
  /** Moves the end of every run into the past, and resolves to the keys that the next sweeps leave. */
  async function afterEightDays({ world, system }: ReturnType<typeof stageOf>): Promise<string[]> {
    const { engine } = system.internals.member
    const all = async () => readableRunsOf(await engine.runs.find({}, { by: 'key', runsMax: 99 }))
    for (const run of await all()) {
      const { state } = run.row
      if (hasEnded(state))
        await engine.transact(updateOf(run, { state: { ...state, atMs: state.atMs - weekMs - 86_400_000 } }))
    }
    await world.sleep(3 * sweepEveryMs)
    return (await all()).map(({ key }) => key)
  }

  play('stays, unless it has a retention or was dealt with', async (stage) => {
    const { jobs, system } = stage
    const retentions = { plain: undefined, other: { done: 0 }, stated: weekMs, named: { failed: weekMs } }
    for (const [key, retentionMs] of Object.entries(retentions))
      await assert.rejects((await jobs.echo.with({ key, retentionMs }).start('bad')).result())
    await (await jobs.tolerant.start(0)).result()
    await (await jobs.patient.start(1)).cancel()
    await assert.rejects((await jobs.nested.with({ key: 'forked' }).start(0)).result())
    await assert.rejects((await system.runs.get('forked').fork('pay', { key: 'fork' })).result())
    assert.deepEqual(await afterEightDays(stage), ['fork', 'other', 'plain'])
  })

  play('keeps the children that its retry continues, and frees its key', async (stage) => {
    const { jobs, system, log } = stage
    await assert.rejects((await jobs.nested.with({ key: 'order' }).start(2)).result())
    assert.deepEqual(await afterEightDays(stage), ['order', 'order/child', 'order/child/child'])
    assert((await jobs.echo.with({ key: 'order' }).start(1)).isNew)
    const [moved] = await Array.fromAsync(system.runs.list({ prefix: 'order~' }))
    const run = system.runs.get(moved?.key ?? assert.fail())
    log.push('fixed')
    await run.retry()
    await run.result()
    assert.deepEqual(log, ['prepare 2', 'prepare 1', 'prepare 0', 'fixed'])
    assert.deepEqual(await afterEightDays(stage), [])
  })

  play('goes when a start asks to replace it', async (stage) => {
    const echo = stage.jobs.echo.with({ key: 'order' })
    await assert.rejects((await echo.start('bad')).result())
    assert.deepEqual(await afterEightDays(stage), ['order'])
    await (await echo.with({ replace: 'failed' }).start(1)).result()
    assert.deepEqual(await afterEightDays(stage), [])
  })
})

play('a run is kept for the time of its outcome', async ({ world, system, jobs, stored }) => {
  const retentionMs = { done: 0, failed: Infinity }
  const echo = jobs.echo.with({ retentionMs })
  await echo.with({ queue }).startMany([...range(20), 'bad'], (item) => ({ key: `job-${String(item)}` }))
  await echo.start(1)
  await echo.with({ key: 'plain' }).start('bad')
  await (await echo.with({ key: 'cancelled', delayMs: 9_000 }).start(1)).cancel()
  await jobs.parent.with({ retentionMs }).start({ ms: 0 })
  await jobs.parent.with({ key: 'parent' }).start({ ms: 0, retentionMs })
  await jobs.parent.with({ key: 'vain' }).start({ ms: 900, attemptTimeoutMs: 5, retentionMs: 0 })
  const throttled = await echo.with({ throttle: { key: 'x'.repeat(9_000), periodMs: 3_000 } }).start(1)
  await throttled.result()
  assert.equal((await stored(throttled.key)).row.retentionMs, 3_000)
  const retried = await jobs.echo.with({ delayMs: 9_000, retentionMs: { done: 1, cancelled: 5_000 } }).start(1)
  await retried.cancel()
  await retried.retry()
  await retried.result()
  assert.equal((await stored(retried.key)).row.retentionMs, 1)
  const schedule = await system.schedule(
    '/yearly',
    '0 0 1 6 *',
    jobs.wait.with({ ...limited, retentionMs: { failed: 0 } }),
    { args: [9_000] },
  )
  await assert.rejects((await schedule.runNow()).result(), timedOut)
  await schedule.remove()
  await world.sleep(3 * sweepEveryMs)
  const kept = ['cancelled', 'job-bad', 'parent', 'plain', 'vain', 'vain/child']
  assert.deepEqual(await Array.fromAsync(system.runs.list(), ({ key }) => key), kept)
})

play('jobs that are added together keep their own options', async ({ system, jobs, stored }) => {
  const optionsOf = (item: number) => ({
    key: `https://example.com/${item}/`,
    attemptTimeoutMs: item < 10 ? 500 : 600,
    retentionMs: { done: item < 20 ? 7_000 : 8_000 },
  })
  const echo = jobs.echo.with({ queue, onConflict: 'use-existing' })
  await echo.startMany(range(30), (_, item) => optionsOf(item))
  assert.deepEqual(await echo.startMany(range(31).map(String), (_, item) => optionsOf(item)), {
    started: 1,
    existing: 30,
  })
  for (const item of range(30)) {
    const { key, attemptTimeoutMs, retentionMs } = optionsOf(item)
    const run = system.runs.get(key)
    assert.equal(await run.result(), item)
    const { row } = await stored(run.key)
    assert.deepEqual([row.attemptTimeoutMs, row.retentionMs], [attemptTimeoutMs, retentionMs.done])
  }
})

play('use-existing yields to a run of the same function, unless that is replaced', async ({ jobs }) => {
  for (const place of [{ key: 'run' }, { key: 'job', queue }]) {
    const options = { ...place, onConflict: 'use-existing' } as const
    const runs = await Promise.all(range(3).map((item) => jobs.echo.with(options).start(item)))
    assert.equal(runs.filter(({ isNew }) => isNew).length, 1)
    for (const run of runs)
      assert.equal(
        await run.result(),
        runs.findIndex(({ isNew }) => isNew),
      )
    await assert.rejects(jobs.wait.with(options).start(1), { code: 'run-exists' })
    assert.equal(await (await jobs.echo.with({ ...options, replace: 'ended' }).start(7)).result(), 7)
  }
})

play('any text names a run, whose children and forks are found too', async ({ system, jobs }) => {
  for (const key of ['/a', 'a/', 'a/@2', 'a\0\n', '\ud800', '2024-01-05/', '🐟'.repeat(9_000)]) {
    const run = await jobs.parent.with({ key }).start({ ms: 0 })
    await system.runs.get(key).result()
    const found = await system.runs.get(key).describe()
    assert.deepEqual([run.isNew, found.key, system.runs.get(run.key).key], [true, run.key, run.key])
    await system.runs.get(found.steps[0]?.child ?? '').result()
    await run.fork('child', { key: `${key}/` })
    await system.runs.get(`${key}/`).result()
  }
})

play('bad values of these options are refused', async ({ jobs }) => {
  for (const options of [
    ...[0, -1, Number.NaN, '5', null].map((attemptTimeoutMs) => ({ attemptTimeoutMs })),
    ...[null, [], { done: -1 }, { failed: '1' }, { completed: 0 }].map((retentionMs) => ({ retentionMs })),
    { onConflict: 'ignore', key: 'k' },
    { onConflict: 'use-existing' },
  ]) {
    const message = new RegExp(Object.keys(options)[0] ?? '')
    await assert.rejects(jobs.echo.with(options as never).start(1), { code: 'option-invalid', message })
    await assert.rejects((await jobs.parent.start(options)).result(), { message })
  }
  await assert.rejects(jobs.echo.with({ attemptTimeoutMs: 5 })(1), /plain call/)
})
