/**
 * Each row of "Their call, and ours" in `docs/coming-from/` has a test, which does what the right column says and expects
 * what the other product does. A row is named by a part of its left columns. So has each row of another table that is about
 * retries, failure, cancellation or duplicates. Where such a row spells out its options, the test takes them from the page.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { it } from 'node:test'
import { runInThisContext } from 'node:vm'
import { z } from 'zod'
import { root } from '../../scripts/tools.ts'
import {
  checked,
  defineService,
  defineTopic,
  defineWork,
  type FailedRun,
  NonRetryableError,
  RetryAfterError,
  step,
} from '../../src/cardumen.ts'
import { hang, testRun } from '../../src/testing.ts'
import { type JobBed, queuePath, throwing, withJobs } from '../support/job-bed.ts'

/** By the first word of the page's name. */
type Rows = Partial<Record<'bullmq' | 'dbos' | 'durable' | 'inngest' | 'pg' | 'temporal', readonly string[]>>
const tested: Rows[] = []
const down = new Error('Down.')

/** The rows for Slurm are commands, which `test/compute/coming-from-slurm.test.ts` runs. */
const pages = new Map(
  readdirSync(`${root}/docs/coming-from`)
    .filter((file) => file !== 'slurm.md')
    .map((file) => [file.split(/[-.]/)[0] as keyof Rows, rowsOf(file)]),
)

/** The rows of a page that need a test. */
function rowsOf(file: string): { readonly theirs: string; readonly ours: string }[] {
  const sections = readFileSync(`${root}/docs/coming-from/${file}`, 'utf8').split('\n## ')
  assert.ok(
    sections.some((section) => section.startsWith('Their call')),
    file,
  )
  return sections.flatMap((section) =>
    section
      .split('\n')
      .filter((line) => line.startsWith('| '))
      .slice(1)
      .filter(
        (line) => section.startsWith('Their call') || /retr[iy]|backoff|fail|cancel|dedup|replace|drops/i.test(line),
      )
      .map((line) => ({ theirs: line.slice(0, line.lastIndexOf(' | ')), ours: line.slice(line.lastIndexOf(' | ')) })),
  )
}

/** The options that a row spells out, such as `attempts: 5`. Call this outside of a test: it counts the row as tested. */
function optionsOf(page: keyof Rows, name: string): object {
  tested.push({ [page]: [name] })
  const ours = pages.get(page)?.find(({ theirs }) => theirs.includes(name))?.ours ?? ''
  const options = ours.match(/(?<=`)\w+: [^`]+/g) ?? assert.fail(`${page}: ${name} has no options`)
  return runInThisContext(`({ ${options.join()} })`) as object
}

function translates(name: string, rows: Rows, test: (bed: JobBed) => Promise<void>): void {
  tested.push(rows)
  it(name, () => withJobs(test))
}

/** These need a database, threads or a command. Each has the file of its tests, and a text that they use. */
const testedElsewhere: readonly (readonly [Rows, file: string, text: string])[] = [
  [{ pg: ['option `db`'] }, 'test/work/database-transactions', 'rolled back'],
  [{ dbos: ['data source'] }, 'test/work/database-transactions', '50 rows for 50 bookings'],
  [{ dbos: ['DBOSClient'] }, 'test/work/database-transactions', 'without being a member'],
  [{ dbos: ['DBOS.now'] }, 'test/testing/time', 'step.now()'],
  [{ bullmq: ['sandboxed'] }, 'test/work/neighbours', '.import'],
  [{ bullmq: ['updateProgress'] }, 'test/work/events', 'progress'],
  [{ inngest: ['realtime'] }, 'test/work/events', 'emit'],
  [{ pg: ['`stop`'] }, 'test/work/work', '.close()'],
  [{ durable: ['converting'] }, 'src/work/objects/stored-state', 'migrations'],
  [{ bullmq: ['defaultJobOptions'] }, 'test/work/defaults', 'the defaults give a run'],
  [{ temporal: ['pinned'] }, 'test/work/pinned', 'stays on its release'],
  [{ temporal: ['replaying'] }, 'test/cli/work-check', 'check'],
  [{ temporal: ['time-skipping'] }, 'test/work/job-options', 'skipped time'],
  [{ temporal: ['Web UI'], inngest: ['Dev Server'] }, 'test/console/work-operations', 'runs'],
]

translates(
  'compensations run in reverse with attempts, also for a step that gave no result',
  { temporal: ['a list of compensations', 'registered before'] },
  async ({ add }) => {
    const undone: string[] = []
    const failOnce = throwing(down)
    const refund = () => {
      failOnce()
      undone.push('charge')
    }
    const trip = await add('trip', {}, async () => {
      await step('charge', () => 1, { undo: refund, undoOptions: { attempts: 2 } })
      await step('book', () => new Promise(() => undefined), {
        timeoutMs: 10,
        undo: () => 0,
        undoUnknown: () => undone.push('book'),
      })
    })
    await assert.rejects(trip.result(), /book/)
    assert.deepEqual(undone, ['book', 'charge'])
  },
)

translates(
  'a job is added, executed and found by its key',
  {
    bullmq: ['queue.add(', 'waitUntilFinished', 'getJob(', 'getJobs', 'getJobCounts', 'addBulk'],
    dbos: ['registerWorkflow', 'launch', 'retrieveWorkflow', 'DBOS.workflowID'],
    inngest: ['serve(', 'inngest.send'],
    pg: ['insert'],
    temporal: ['a workflow,', 'Worker.create', 'workflowInfo', 'getHandle'],
  },
  async ({ system, queue, fn, add }) => {
    await add('x', { key: 'a' }, () => step.run.key)
    await fn.startMany(['b', 'c'], (key) => ({ key }))
    for (const key of 'abc') assert.equal(await system.runs.get(key).result(), key)
    assert.equal((await Array.fromAsync(system.runs.list({ queue: queuePath, state: 'done' }))).length, 3)
    assert.partialDeepStrictEqual(await queue.describe({ countDone: true }), { ready: 0, done: 3 })
  },
)

translates(
  'an id is taken until its job is drained, removed or cleaned',
  {
    bullmq: ['jobId', 'drain', 'queue.remove', 'queue.clean', 'queue.pause'],
    dbos: ['startWorkflow'],
    inngest: ['idempotency'],
    pg: ['deleteJob'],
  },
  async ({ queue, add, begun }) => {
    const options = { key: 'id', onConflict: 'use-existing' } as const
    await queue.pause()
    await add('drained', { ...options, delayMs: 1_000 })
    await queue.empty()
    await queue.clean({ state: 'cancelled' })
    assert.ok((await add('removed', options)).isNew)
    await queue.remove('id')
    await queue.resume()
    for (const label of ['first', 'duplicate']) await (await add(label, options)).result()
    assert.equal(await queue.clean({ state: 'done', olderThanMs: 60_000 }), 0)
    await queue.clean({ state: 'done' })
    await (await add('second', options)).result()
    assert.deepEqual(begun, ['first', 'second'])
  },
)

translates(
  'a singleton yields only to a job that has not ended',
  {
    bullmq: ['deduplication: { id }'],
    inngest: ['`singleton` that skips'],
    pg: ['singletonKey'],
    temporal: ['workflow.start', 'USE_EXISTING'],
  },
  async ({ add }) => {
    const options = { key: 'id', replace: 'ended', delayMs: 500 } as const
    await add('a', options)
    assert.equal((await add('a', options)).isNew, false)
    await assert.rejects(add('b', options), { code: 'run-exists' })
    assert.equal(await (await add('b', { ...options, onConflict: 'use-existing' })).result(), 'a')
    assert.equal(await (await add('c', options)).result(), 'c')
  },
)

translates(
  'retention frees the id by outcome',
  { bullmq: ['removeOnComplete'], pg: ['deleteAfterSeconds'] },
  async ({ system, add, begun }) => {
    for (const key of ['good', 'bad', 'good', 'bad']) {
      await add(key, { key, retentionMs: { done: 0, failed: 60_000 } }, key === 'bad' ? throwing(down) : undefined)
      await system.sleep(200)
    }
    assert.deepEqual(begun, ['good', 'bad', 'good'])
  },
)

for (const [option, rows, expected] of [
  ['debounce', { bullmq: ['`extend`'], inngest: ['debounce'], pg: ['a later `runAt`'] }, ['c']],
  ['throttle', { bullmq: ['`ttl`'], pg: ['sendDebounced'] }, ['a', 'c']],
] as const)
  translates(`${option} merges a burst`, rows, async ({ system, add, begun }) => {
    for (const label of 'abc') {
      await add(label, { [option]: { key: 'id', periodMs: 1_000 } })
      await system.sleep(200)
    }
    await system.sleep(2_000)
    assert.deepEqual(begun, expected)
  })

/** The seconds between the first calls of a step that always throws, with these options for it or for its run. */
async function pausesOf(subject: 'run' | 'step', options: object, callsMax: number): Promise<number[]> {
  const timesMs: number[] = []
  const fail = (): never => {
    throw timesMs.push(step.now()) < callsMax ? down : new NonRetryableError('Down for good.')
  }
  const [ofRun, ofStep] = subject === 'run' ? [options, {}] : [{}, options]
  await assert.rejects(testRun(() => step('fail', fail, ofStep), [], ofRun).result(), /Down/)
  return timesMs.slice(1).map((atMs, index) => Math.round((atMs - (timesMs[index] ?? 0)) / 1_000))
}

const graphilePauses = Array.from({ length: 11 }, (_, index) => Math.round(Math.exp(Math.min(10, index + 1))))
tested.push({ bullmq: ['backoff:'] })
for (const [name, subject, options, expected] of [
  ['BullMQ by default', 'run', { attempts: 3, ...optionsOf('bullmq', '`attempts`') }, [0, 0]],
  ['BullMQ with a backoff', 'run', { attempts: 4, backoff: { initialMs: 20_000, maxMs: 1e9 } }, [20, 40, 80]],
  ['pg-boss', 'run', { ...optionsOf('pg', 'retryLimit'), ...optionsOf('pg', 'retryDelay') }, [5, 5, 5, 5]],
  ['Graphile Worker', 'run', { attempts: 25, ...optionsOf('pg', 'exponential') }, graphilePauses],
  ['DBOS', 'step', optionsOf('dbos', 'retriesAllowed'), [1, 2]],
  ['Temporal', 'step', optionsOf('temporal', 'default policy'), [1, 2, 4, 8, 16, 32, 64, 100, 100, 100, 100]],
] as const)
  it(`a ${subject} has the attempts and pauses of ${name}`, async () => {
    assert.deepEqual(await pausesOf(subject, options, 12), expected)
  })

const retryBackoff = optionsOf('pg', 'retryBackoff')
it('the pauses of pg-boss double 15 times, with a jitter of one half', async () => {
  const pauses = await pausesOf('run', { attempts: 19, ...retryBackoff }, 19)
  const shares = pauses.map((seconds, index) => seconds / (5 * 2 ** Math.min(16, index + 1)))
  assert.equal(shares.filter((share) => share >= 0.5 && share <= 1).length, 18)
})

const retries = { plain: optionsOf('inngest', 'without steps'), stepped: optionsOf('inngest', 'with steps') }
it('a function without steps is tried five times, and so is each step', async () => {
  const calls = { plain: 0, first: 0, second: 0, both: 0 }
  const call = (name: keyof typeof calls) => (): void => {
    if (++calls[name] < 5 || name !== 'first') throw down
  }
  const functions = {
    plain: call('plain'),
    stepped: () => step('first', call('first')).then(() => step('second', call('second'))),
    both: () => step('both', call('both')),
  }
  const defaults = { functions: { ...retries, both: { ...retries.plain, ...retries.stepped } } }
  const work = defineWork('w', functions, { cleanups: 'declared', defaults })
  for (const each of [work.plain, work.stepped, work.both]) await assert.rejects(testRun(each).result(), /Down/)
  assert.deepEqual(calls, { plain: 5, first: 5, second: 5, both: 25 })
})

tested.push({ inngest: ['RetryAfterError'], bullmq: ['your own function'], dbos: ['timeoutMS'] })
it('an error sets the pause of a step or ends its attempts, and a timeout uses one', async () => {
  const body = throwing(new RetryAfterError('Later.', 30_000), new NonRetryableError('No.'))
  const timed = async (): Promise<number> => {
    const beganMs = step.now()
    await assert.rejects(step('call', body, { attempts: 5, timeoutMs: 1_000, backoff: { initialMs: 0 } }))
    return step.now() - beganMs
  }
  assert.equal(await testRun(timed).result(), 30_000)
  assert.equal(await testRun(timed, [], { steps: { call: hang } }).result(), 5_000)
})

for (const [page, row] of [
  ['inngest', 'onFailure'],
  ['pg', 'dead letter queue'],
] as const) {
  const defaults = { attempts: 3, ...optionsOf(page, row) }
  translates(
    `${row}: a handler with steps follows the last attempt or a deadline, but no cancellation`,
    {},
    async ({ system }) => {
      const log: string[] = []
      const functions = {
        job(label: string) {
          log.push(label)
          throw down
        },
        async report(_: Error, { args }: FailedRun) {
          await step.sleep('replay', 100)
          await step('mark', () => log.push(`report ${String(args[0])}`))
        },
      }
      const work = defineWork('w', functions, { cleanups: 'declared', defaults })
      await system.serve(work)
      const { job } = system.open(work)
      await job.start('a')
      await (await job.with({ delayMs: 500 }).start('cancelled')).cancel()
      await system.queue(queuePath).pause()
      await job.with({ queue: queuePath, deadlineMs: 1_500 }).start('late')
      await system.sleep(4_000)
      assert.deepEqual(log, ['a', 'a', 'a', 'report a', 'report late'])
    },
  )
}

/** Each row, and the ends of a job that free its id in the other product. */
const duplicates = (
  [
    ['bullmq', 'jobId', []],
    ['bullmq', 'deduplication: { id }', ['done', 'failed']],
    ['inngest', 'idempotency', []],
    ['inngest', '`singleton` that skips', ['done', 'failed']],
    ['pg', 'singletonKey', ['done', 'failed']],
    ['pg', 'unsafe_dedupe', ['done']],
    ['temporal', 'USE_EXISTING', ['done', 'failed']],
  ] as const
).map(([page, row, freeing]) => ({ row, freeing, options: optionsOf(page, row) }))
const replacing = optionsOf('pg', '`jobKey` by default')
translates('a new start replaces a job that is queued or waits between attempts', {}, async ({ system, add }) => {
  const calls: string[] = []
  const failing = (name: string) => () => {
    calls.push(name)
    throw down
  }
  const keyed = { ...replacing, key: 'sync', attempts: 2, backoff: { initialMs: 300 } }
  await add('queued', { ...keyed, delayMs: 300 }, failing('queued'))
  await add('between', keyed, failing('between'))
  await system.sleep(150)
  await assert.rejects((await add('last', keyed, failing('last'))).result(), /Down/)
  assert.deepEqual(calls, ['between', 'last', 'last'])
})

translates(
  'a duplicate is ignored between two attempts, and until the end that frees its id',
  {},
  async ({ system, add }) => {
    for (const { row, freeing, options } of duplicates) {
      const freed: string[] = []
      for (const end of ['done', 'failed']) {
        const keyed = { ...options, key: `${row} ${end}`, attempts: 2, backoff: { initialMs: 300 } }
        await add(end, keyed, end === 'done' ? throwing(down) : throwing(down, down))
        await system.sleep(150)
        assert.equal((await add('duplicate', keyed)).isNew, false, row)
        await system.sleep(500)
        if ((await add('later', keyed)).isNew) freed.push(end)
      }
      assert.deepEqual(freed, freeing, row)
    }
  },
)

const byUser = { remind: optionsOf('inngest', 'cancelOn'), sync: optionsOf('inngest', 'a key such as') }
translates('the data of an event selects the runs to cancel, and finds a duplicate', {}, async ({ system }) => {
  const job = ({ userId }: { userId: string; page: number }) => step.sleep('wait', 1_000).then(() => userId)
  const work = defineWork('w', { remind: job, sync: job }, { cleanups: 'declared', defaults: { functions: byUser } })
  await system.serve(work)
  const { remind, sync } = system.open(work)
  const events = ['ana', 'ana', 'bob'].map((userId, page) => ({ userId, page }))
  const runs = await Promise.all(events.map((event) => remind.start(event)))
  await system.sleep(200)
  await system.runs.cancel({ tag: 'user:ana' })
  await system.sleep(2_000)
  const states = await Promise.all(runs.map(async (run) => (await run.describe()).state))
  assert.deepEqual(states, ['cancelled', 'cancelled', 'done'])
  const areNew: unknown[] = []
  for (const event of events) areNew.push((await sync.with({ onConflict: 'use-existing' }).start(event)).isNew)
  assert.deepEqual(areNew, [true, false, true])
})

const cancelling = optionsOf('inngest', '`singleton` that cancels')
translates(
  'a start cancels the run of its key, a schema refuses one, and a race has a winner',
  { inngest: ['eventType', 'group.parallel'] },
  async ({ system, add }) => {
    const first = await add('first', { key: 'k' }, () => step.sleep('wait', 60_000))
    await system.sleep(200)
    const branches = { slow: () => step.sleep('wait', 60_000), fast: () => step('answer', () => 1) }
    const cancelled = assert.rejects(first.result(), { code: 'cancelled' })
    const second = await add('second', { key: 'k', ...cancelling }, () => step.race('race', branches))
    assert.deepEqual(await second.result(), { name: 'fast', value: 1 })
    await cancelled
    const users = defineWork('users', { welcome: checked([z.string()], (user) => user) })
    await assert.rejects(system.open(users).welcome.start(7 as never), { code: 'input-refused' })
  },
)

const changes = [optionsOf('bullmq', 'changeDelay'), optionsOf('dbos', 'changing the delay')]
translates('a job that has not begun gets another delay and other data', {}, async ({ add, begun }) => {
  for (const [index, options] of changes.entries()) {
    await add('old', { key: `k${index}`, delayMs: 60_000 })
    await (await add('new', { key: `k${index}`, ...options })).result()
  }
  assert.deepEqual(begun, ['new', 'new'])
})

translates(
  'a cancelled job does not begin, and a cancelled run resumes after its last step',
  { dbos: ['resumeWorkflow'], pg: ['`cancel`'] },
  async ({ system, add }) => {
    const log: string[] = []
    await (await add('queued', { delayMs: 300 }, () => log.push('queued'))).cancel()
    const run = await add('a', {}, async () => {
      await step('first', () => system.sleep(500).then(() => log.push('first')))
      await step('second', () => log.push('second'))
    })
    await system.sleep(200)
    await run.cancel()
    await assert.rejects(run.result(), { code: 'cancelled' })
    assert.deepEqual(log, ['first'])
    await run.retry()
    await run.result()
    assert.deepEqual(log, ['first', 'second'])
  },
)

translates('an alarm that throws is retried more than six times', { durable: ['6 retries'] }, async ({ system }) => {
  const Clock = defineService('clock', { arm: {}, ring: {} }, { state: z.object({}) })
  let rings = 0
  await system.serve(Clock, {
    arm: (_, { setAlarm }) => setAlarm('ring', 0),
    ring: () => assert.equal(++rings, 8),
  })
  await system.open(Clock, '/clock').arm()
  await system.sleep(130_000)
  assert.equal(rings, 8)
})

translates(
  'a job is due at its time, or when it is promoted',
  { bullmq: ['`delay`', 'promote'], inngest: ['`ts`'], pg: ['startAfter'] },
  async ({ add, dateIn, seconds }) => {
    await add('past', { runAt: dateIn(-5_000) })
    await (await add('promoted', { runAt: dateIn(60_000) })).runNow()
    await add('delayed', { delayMs: 1_000 })
    await (await add('dated', { runAt: dateIn(2_000) })).result()
    assert.deepEqual(seconds(), [0, 0, 1, 2])
  },
)

translates(
  'a job that is delayed or rate-limited keeps its only attempt',
  { bullmq: ['moveToDelayed', 'RateLimitError'] },
  async ({ queue, add, dateIn, begun, seconds }) => {
    const postpone = throwing(
      ...[dateIn(1_000), 0].map((time) => new RetryAfterError('Later.', time, { usesAttempt: false })),
    )
    const job = await add('a', {}, async () => {
      if (begun.length === 2) await queue.pause({ forMs: 2_000 })
      postpone()
    })
    await job.result()
    assert.deepEqual(seconds(), [0, 1, 3])
  },
)

translates(
  'the lowest number goes first',
  { bullmq: ['priority'], pg: ['priority'] },
  async ({ system, queue, add, begun }) => {
    await queue.pause()
    for (const priority of [128, 20, undefined, 3, 0]) await add(String(priority ?? 'default'), { priority })
    await queue.resume()
    await system.sleep(500)
    assert.deepEqual(begun, ['0', 'default', '3', '20', '128'])
  },
)

const rate = { calls: 1, perMs: 2_000 }
const limits: readonly (readonly [string, Rows, (bed: JobBed) => unknown, number[]])[] = [
  [
    'a worker',
    { bullmq: ['new Worker', 'worker.concurrency'], dbos: ['workerConcurrency'] },
    ({ worker }) => worker.setConcurrency(1),
    [0, 1, 2, 3],
  ],
  [
    'concurrency',
    { bullmq: ['setGlobalConcurrency'], dbos: ['registerQueue'] },
    ({ system }) => system.queue(queuePath, { concurrency: 2 }),
    [0, 0, 1, 1],
  ],
  [
    'a rate',
    { bullmq: ['setGlobalRateLimit'], inngest: ['throttle', 'rateLimit'] },
    ({ system }) => system.queue(queuePath, { rate }),
    [0, 2, 4, 6],
  ],
  [
    'perGroup',
    { bullmq: ['groups,'], dbos: ['partitions'], inngest: ['concurrency'], pg: ['groupConcurrency'] },
    ({ system }) => system.queue(queuePath, { perGroup: 1 }),
    [0, 0, 1, 2],
  ],
  [
    'one group',
    { bullmq: ['setGroupConcurrency'] },
    ({ queue }) => queue.setGroupLimits('a', { concurrency: 2 }),
    [0, 0, 0, 1],
  ],
]
for (const [name, rows, setLimit, expected] of limits)
  translates(`the limit of ${name} holds jobs back`, rows, async (bed) => {
    await setLimit(bed)
    const jobs = ['a', 'a', 'a', 'b'].map((group) => bed.add(group, { group }, () => bed.system.sleep(1_000)))
    for (const job of await Promise.all(jobs)) await job.result()
    assert.deepEqual(bed.seconds(), expected)
  })

translates(
  'a schedule fires until its limit',
  {
    bullmq: ['upsertJobScheduler', 'endDate'],
    dbos: ['createSchedule'],
    inngest: ['cron'],
    pg: ['crontab'],
    temporal: ['schedule.create'],
  },
  async ({ system, fn, seconds }) => {
    await system.schedule('/schedules/s', '*/2 * * * * *', fn, { args: ['a'], runsMax: 2 })
    await system.sleep(8_000)
    assert.deepEqual(seconds(), [0, 2])
  },
)

translates(
  'an unrecoverable job is reported, listed and retried',
  {
    bullmq: ['UnrecoverableError', 'QueueEvents', 'retryJobs'],
    inngest: ['NonRetriableError'],
    pg: ['deadLetter'],
    temporal: ['nonRetryable'],
  },
  async ({ queue, add }) => {
    const endings = await queue.endings()
    const job = await add('a', { attempts: 5 }, throwing(new NonRetryableError('No.')))
    await assert.rejects(job.result(), /No\./)
    assert.equal((await Array.fromAsync(queue.failed()))[0]?.key, job.key)
    assert.equal(await queue.retryFailed(), 1)
    const states: string[] = []
    for await (const { state } of endings) if (states.push(state) === 2) break
    assert.deepEqual(states, ['failed', 'done'])
  },
)

tested.push({ bullmq: ['worker.on'], inngest: ['middleware'] })
it('a middleware sees each failed attempt, and onFailed the last', async () => {
  const log: string[] = []
  await withJobs(
    async ({ system, add }) => {
      await add('a', { attempts: 2 }, throwing(down, down))
      await system.sleep(1_000)
    },
    {
      middleware: { execution: (_, next) => next().catch(() => void log.push('attempt')) },
      onFailed: () => void log.push('failed'),
    },
  )
  assert.deepEqual(log, ['attempt', 'attempt', 'failed'])
})

translates(
  'an attempt and a whole job time out',
  {
    bullmq: ['a timer'],
    inngest: ['timeouts.finish'],
    pg: ['expireInSeconds'],
    temporal: ['workflowExecutionTimeout'],
  },
  async ({ system, add, begun }) => {
    for (const option of ['attemptTimeoutMs', 'deadlineMs']) {
      const job = await add(option, { attempts: 2, [option]: 300 }, () =>
        step('slow', async ({ signal }) => {
          await system.sleep(1_000)
          assert.ok(!signal.aborted)
        }),
      )
      await assert.rejects(job.result(), { code: 'timed-out' })
    }
    assert.deepEqual(begun, ['attemptTimeoutMs', 'attemptTimeoutMs', 'deadlineMs'])
  },
)

translates(
  'a step is retried, recorded across sleeps, and repeated by a fork',
  {
    dbos: ['runStep', 'retriesAllowed', 'DBOS.sleep', 'writeStream', 'patch'],
    inngest: ['step.run', 'sleepUntil', 'runId'],
    temporal: ['| an activity', 'startToCloseTimeout', 'sleep(', 'patched', 'resetting'],
  },
  async ({ add, dateIn, seconds }) => {
    const attempts: number[] = []
    const date = dateIn(3_000)
    const job = await add('a', {}, async () => {
      await step(
        'try',
        ({ attempt, emit }) => {
          if (attempts.push(attempt) === 1) throw down
          emit('token')
        },
        { attempts: 2, timeoutMs: 500 },
      )
      await step.sleep('for', 1_000)
      await step.sleep('until', date)
      return await step.patched('new')
    })
    assert.equal(await job.result(), true)
    assert.deepEqual([...new Set(seconds())], [0, 1, 3])
    assert.partialDeepStrictEqual(await Array.fromAsync(job.events()), [{ value: 'token' }])
    await (await job.fork('try')).result()
    assert.deepEqual(attempts, [1, 2, 1])
  },
)

translates(
  'a run gets messages and the answer to a token',
  {
    dbos: ['DBOS.send'],
    inngest: ['waitForEvent'],
    temporal: ['handle.signal', 'signalWithStart', 'task token'],
  },
  async ({ system, add }) => {
    let token = ''
    const job = await add('a', { key: 'a', message: { name: 'n', value: 1 } }, async () => {
      token = await step.createToken('token')
      return [
        await step.receive('n', z.int()),
        await step.receive('n', z.int()),
        await step.waitForToken('answer', token, z.int()),
      ]
    })
    await job.send('n', 2)
    await system.sleep(500)
    await system.runs.completeToken(token, 3)
    assert.deepEqual(await job.result(), [1, 2, 3])
  },
)

translates(
  'a run starts another and sends to it once, however often it is replayed',
  { dbos: ['the same inside', 'sending from', 'isInWorkflow'] },
  async ({ system: { runs }, add, define, work }) => {
    const receive = (): Promise<unknown> => step.receive('n', z.int(), { timeoutMs: 9_000 }).catch(() => step.within)
    define('peer', async () => [await receive(), await receive()])
    const job = await add('a', {}, async () => {
      const id = await step.with({ key: 'peer', queue: queuePath }).start('peer', work.job, 'peer')
      await step('tell', ({ system, key }) => system.runs.get(id).send('n', 1, { key }))
      await step.sleep('replay', 1_000)
    })
    await job.result()
    assert.deepEqual(await runs.get('peer').result(), [1, 'function'])
  },
)

translates(
  'a run calls and starts children, and continues as new',
  {
    bullmq: ['FlowProducer'],
    dbos: ['calls another'],
    inngest: ['step.invoke'],
    temporal: ['executeChild', 'continueAsNew'],
  },
  async ({ system, work, add }) => {
    const job = await add('parent', {}, async () => {
      await step.with({ key: 'late', delayMs: 1_000 }).start('start', work.job, 'started')
      await step.continueAs(work.job, `after ${String(await step.call('call', work.job, 'child'))}`)
    })
    assert.deepEqual([await job.result(), await system.runs.get('late').result()], ['after child', 'started'])
  },
)

translates(
  'a cancelled run cleans up unless it is forced, and a race cancels its loser',
  {
    dbos: ['cancelWorkflow'],
    pg: ['`cancel`'],
    temporal: ['terminate', 'Scope.cancellable', 'nonCancellable'],
  },
  async ({ system, add }) => {
    const cleaned: string[] = []
    const wait = (label: string) => async () => {
      try {
        await step.sleep('wait', 60_000)
      } finally {
        await step.cleanup(() => step('clean', () => cleaned.push(label)))
      }
    }
    for (const label of ['cancelled', 'forced']) {
      const job = await add(label, {}, wait(label))
      await system.sleep(200)
      await job.cancel({ force: label === 'forced' })
      await assert.rejects(job.result(), { code: 'cancelled' })
    }
    await (
      await add('race', {}, () => step.race('race', { slow: wait('loser'), fast: () => step.sleep('nap', 9) }))
    ).result()
    await assert.rejects((await add('late', { deadlineMs: 300 }, wait('late'))).result(), { code: 'timed-out' })
    assert.deepEqual(cleaned, ['cancelled', 'loser', 'late'])
  },
)

translates('each subscriber gets an event', { inngest: ['several functions'], pg: ['publish'] }, async ({ system }) => {
  const topic = defineTopic('events', z.int())
  await system.publish(topic, 7)
  const got: number[] = []
  for (const as of ['mail', 'billing'])
    for await (const value of system.subscribe(topic, { as })) if (got.push(value) > 0) break
  assert.deepEqual(got, [7, 7])
})

translates(
  'an object changes its state in turns, has alarms, starts runs and is reset',
  {
    durable: [
      'class Counter',
      'binding',
      'getByName',
      'public method',
      'storage.get',
      'setAlarm',
      'deleteAlarm',
      'blockConcurrencyWhile',
      'deleteAll',
      'Workflow',
    ],
  },
  async ({ system, fn, dateIn, begun, seconds }) => {
    const Counter = defineService(
      'counter',
      { add: { output: z.int() }, arm: {}, ring: {}, reset: {} },
      { state: z.object({ count: z.int().default(0) }) },
    )
    await system.serve(Counter, {
      async add(_, { state }) {
        const { count } = state
        await system.sleep(10)
        return (state.count = count + 1)
      },
      arm(_, { setAlarm, clearAlarm, start }) {
        start(fn, 'armed')
        setAlarm('ring', dateIn(2_000))
        setAlarm('add', dateIn(1_000))
        clearAlarm('add')
      },
      reset: (_, context) => void (context.state = { count: 0 }),
      ring: (_, { start }) => void start(fn.with({ runAt: dateIn(1_000) }), 'rung'),
    })
    const counter = system.open(Counter, '/counters/a')
    await Promise.all([counter.add(), counter.add(), counter.arm()])
    await system.sleep(4_000)
    assert.deepEqual([await counter.add(), begun, seconds()], [3, ['armed', 'rung'], [0, 3]])
    await counter.reset()
    assert.equal(await counter.add(), 1)
  },
)

it('each row has a test, and each test a row', () => {
  const unused = testedElsewhere.filter(
    ([, file, text]) => !readFileSync(`${root}/${file}.test.ts`, 'utf8').includes(text),
  )
  const faults = unused.map(([, file, text]) => `${file} lacks ${text}`)
  const all = [...tested, ...testedElsewhere.map(([rows]) => rows)]
  for (const [file, table] of pages) {
    const rows = table.map(({ theirs }) => theirs)
    const names = all.flatMap((each) => each[file] ?? [])
    for (const row of rows) if (!names.some((name) => row.includes(name))) faults.push(`${file}: no test of ${row}`)
    for (const name of names)
      if (rows.filter((row) => row.includes(name)).length !== 1) faults.push(`${file}: ${name} is not one row`)
  }
  assert.deepEqual(faults, [])
})
