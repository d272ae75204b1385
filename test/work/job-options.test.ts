/** Dates, priorities, jitter, postponements and the limits of one group. `coming-from.test.ts` has their plain uses. */
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { z } from 'zod'
import { RetryAfterError, step } from '../../src/cardumen.ts'
import { testRun } from '../../src/work/testing/test-run.ts'
import { queuePath, throwing, withJobs } from '../support/job-bed.ts'

const range = (length: number): number[] => Array.from({ length }, (_, index) => index)
const later = (ms: number): Error => new RetryAfterError('Not yet.', ms, { usesAttempt: false })

describe('a Date', () => {
  it('times a child and a start with a message, and is refused by a schedule', () =>
    withJobs(async ({ system, work, fn, add, dateIn }) => {
      const runAt = dateIn(60_000)
      await (await add('parent', {}, () => step.with({ key: 'a', runAt }).start('a', work.job, 'a'))).result()
      await add('b', { key: 'b', runAt, message: { name: 'go', value: 1 } })
      await fn.startMany(['c'], (key) => ({ key, runAt }))
      for (const key of 'abc') assert.equal((await system.runs.get(key).describe()).wakeAtMs, runAt.getTime())
      await assert.rejects(system.schedule('/s', '* * * * *', fn.with({ runAt }), { args: ['x'] }), /"runAt"/)
    }))

  it('goes by the skipped time in a test', async () => {
    const child = (): number => 1
    const run = testRun(async () => {
      const at = (ms: number): Date => new Date(step.run.startedAtMs + ms)
      for (const ms of [5_000, 1_000, 7_000]) await step.sleep('wait', at(ms))
      await step.with({ runAt: at(9_000) }).call('child', child)
    })
    await run.result()
    assert.equal(run.elapsedMs, 9_000)
    await assert.rejects(testRun(() => step.sleep('wait', new Date(Number.NaN))).result(), /invalid Date/)
  })
})

describe('a time of Temporal', () => {
  const seconds = (count: number): Temporal.Duration => Temporal.Duration.from({ seconds: count })

  it('times sleeps, waits, pauses and children', async () => {
    const child = (): number => 1
    const run = testRun(async () => {
      const at = (ms: number): Temporal.Instant => Temporal.Instant.fromEpochMilliseconds(step.run.startedAtMs + ms)
      const nap = await step('plan', () => seconds(1))
      await step.sleep('for', nap)
      await step.sleep('past', nap.negated())
      await step.sleep('until', at(2_000))
      await step.with({ runAt: at(3_000).toZonedDateTimeISO('Asia/Tokyo') }).call('at', child)
      await step.with({ delayMs: nap, deadlineMs: seconds(9), retentionMs: seconds(9) }).call('after', child)
      await step.receive('never', z.string(), { timeoutMs: nap }).catch(() => undefined)
      const backoff = { initialMs: nap }
      await step('pause', () => assert.fail(), { attempts: 2, backoff }).catch(() => undefined)
      const busy = (): Promise<never> => Promise.reject(new RetryAfterError('Busy.', nap))
      await step('busy', busy, { attempts: 2 }).catch(() => undefined)
      await step.sleep('long', Temporal.Duration.from({ weeks: 1, days: 1 }))
    })
    await run.result()
    assert.equal(run.elapsedMs, 7_000 + 8 * 86_400_000)
  })

  it('delays a job', () =>
    withJobs(async ({ add }) => {
      const { wakeAtMs = 0, startedAtMs } = await (await add('a', { delayMs: seconds(60) })).describe()
      assert.equal(Math.round(wakeAtMs - startedAtMs), 60_000)
    }))

  it('is refused without a fixed length or a time zone', async () => {
    const sleeping = (time: unknown): Promise<void> => testRun(() => step.sleep('wait', time as never)).result()
    await assert.rejects(sleeping(Temporal.Duration.from({ months: 1 })), /P1M; it must be of a fixed length/)
    await assert.rejects(sleeping(Temporal.PlainDate.from('2030-01-01')), /2030-01-01; it must be in a time zone/)
  })
})

it('256 priorities keep their order, and take no more requests than one', async () => {
  const requests: number[] = []
  for (const count of [1, 256])
    await withJobs(
      async ({ system, queue, add, begun }) => {
        await queue.pause()
        const priorities = range(256).map((index) => (index * 101) % count)
        const jobs = await Promise.all(priorities.map((priority) => add(String(priority), { priority })))
        assert.equal((await jobs[1]?.describe())?.priority, priorities[1])
        const { engine } = system.internals.member
        let asked = 0
        for (const method of ['get', 'list', 'transact'] as const) {
          const ask = engine[method].bind(engine) as (...given: unknown[]) => Promise<never>
          engine[method] = (...given: unknown[]) => {
            asked++
            return ask(...given)
          }
        }
        await queue.resume()
        await system.sleep(5_000)
        assert.deepEqual(
          begun.map(Number),
          priorities.toSorted((left, right) => left - right),
        )
        requests.push(asked)
      },
      { concurrency: 4 },
    )
  const [one = 0, many = 0] = requests
  assert.ok(many <= one * 1.02, `${many} requests against ${one}`)
})

it('jitter spreads the pauses of jobs and of steps over its share', async () => {
  const options = { attempts: 2, backoff: { initialMs: 1_000, jitter: 0.5 } }
  for (const isStep of [false, true]) {
    const tenths = new Set<number>()
    for (const key of range(30).map(String)) {
      const body = throwing(new Error('Down.'))
      const run = isStep ? testRun(() => step('a', body, options), [], { key }) : testRun(body, [], { key, ...options })
      await run.result()
      tenths.add(Math.ceil(run.elapsedMs / 100))
    }
    assert.deepEqual(tenths, new Set([6, 7, 8, 9, 10]))
  }
})

it('a deadline ends the attempts of a job that throws between its steps', () =>
  withJobs(async ({ system, add }) => {
    const job = await add('a', { attempts: Infinity, deadlineMs: 500 }, async () => {
      await step('a', () => 1)
      throw new Error('Down.')
    })
    await system.sleep(1_000)
    assert.equal((await job.describe()).state, 'failed')
    await assert.rejects(job.result(), { code: 'timed-out' })
  }))

describe('a postponement', () => {
  for (const isStep of [false, true]) {
    it(`of a ${isStep ? 'step' : 'job'} neither uses an attempt nor gives one back`, async () => {
      const fail = throwing(later(5_000), new Error('First.'), later(Number.NaN), new Error('Second.'))
      const numbers: number[] = []
      const body = ({ attempt }: { attempt: number }): void => {
        numbers.push(attempt)
        fail()
      }
      const options = { attempts: 2 }
      const run = isStep ? testRun(() => step('a', body, options)) : testRun(() => body(step.run), [], options)
      await assert.rejects(run.result(), /Second/)
      assert.deepEqual([numbers, run.elapsedMs], [[1, 1, 2, 2], 6_100])
    })

    it(`of a ${isStep ? 'step' : 'job'} is no failure, ends with runNow, and undoes only at the deadline`, () =>
      withJobs(async ({ system, add }) => {
        const log: string[] = []
        const check = (): never => {
          log.push('check')
          throw later(60_000)
        }
        const job = await add('a', { deadlineMs: 3_000 }, async () => {
          await step('book', () => log.push('book'), { undo: () => log.push('undo') })
          await (isStep ? step('check', check) : check())
        })
        await system.sleep(500)
        const { state, retrying } = await job.describe()
        assert.deepEqual([state, retrying, await job.runNow()], ['waiting', undefined, true])
        await system.sleep(500)
        assert.deepEqual(log, ['book', 'check', 'check'])
        await assert.rejects(job.result({ timeoutMs: 10_000 }), { code: 'timed-out' })
        assert.deepEqual([log.at(-1), (await job.describe()).state], ['undo', 'failed'])
      }))
  }

  it('ends at the deadline of a job without steps', () =>
    withJobs(async ({ add }) => {
      const job = await add('a', { deadlineMs: 2_500 }, () => Promise.reject(later(1_000)))
      await assert.rejects(job.result(), { code: 'timed-out' })
    }))

  it('of a run without a queue outlasts a retry while it has no worker', () =>
    withJobs(async ({ system, work, worker, add, seconds }) => {
      const run = await add('a', { queue: undefined }, throwing(later(20_000)))
      await system.sleep(500)
      await worker.close()
      await system.sleep(10_000)
      await run.retry()
      await system.serve(work)
      await run.result()
      assert.deepEqual(seconds(), [0, 20])
    }))

  it('does not repeat a step that runs once', async () => {
    const body = throwing(later(1))
    await assert.rejects(testRun(() => step('pay', body, { once: true })).result(), /Not yet/)
  })
})

describe('the limits of one group', () => {
  it('count the jobs that are running, outlast a declaration, and can be removed', () =>
    withJobs(async ({ system, queue, add, begun }) => {
      const addLong = () => add('a', { group: 'a/"' }, () => system.sleep(60_000))
      const expectBegun = async (count: number): Promise<void> => {
        await system.sleep(500)
        assert.equal(begun.length, count)
      }
      await addLong()
      await expectBegun(1)
      await queue.setGroupLimits('a/"', { concurrency: 2 })
      await Promise.all(range(5).map(addLong))
      await expectBegun(2)
      const { groupLimits } = await system.queue(queuePath, { perGroup: 3, concurrency: 4 }).describe()
      assert.deepEqual(groupLimits, [{ group: 'a/"', concurrency: 2 }])
      await expectBegun(2)
      await queue.setGroupLimits('a/"', {})
      await expectBegun(3)
      await queue.setGroupLimits('a/"', { concurrency: Infinity })
      await expectBegun(4)
      await assert.rejects(queue.setGroupLimits('', {}), { code: 'option-invalid' })
      await assert.rejects(queue.setGroupLimits('a', { concurrency: 0 }), { code: 'option-invalid' })
    }))

  it('keep a rate whose period is longer than that of the queue', () =>
    withJobs(async ({ system, add, seconds }) => {
      const queue = system.queue(queuePath, { ratePerGroup: { calls: 9, perMs: 1_000 } })
      await queue.setGroupLimits('a', { rate: { calls: 1, perMs: 50_000 } })
      await add('a', { group: 'a' })
      await system.sleep(40_000)
      await queue.setGroupLimits('b', { concurrency: 1 })
      await (await add('a', { group: 'a' })).result()
      assert.deepEqual(seconds(), [0, 50])
    }))
})
