/** `cardumen work queues`: lists queues, shows one or its failed jobs, and steers it. */
import { InvalidArgumentError } from 'commander'
import type { QueueCondition } from '../../admin/queue-conditions.ts'
import { hiddenFields } from '../../admin/hiding.ts'
import { hidingOptions } from '../shell/hiding-options.ts'
import { counted } from '../../admin/units.ts'
import { usageError } from '../../admin/errors.ts'
import { chunksFrom } from '../../base/chunks.ts'
import { oneLine } from '../../base/safe-text.ts'
import { queuePathOf } from '../../work/model/queue-names.ts'
import type { EmptiedJob } from '../../work/queues/client.ts'
import type { EndedJob, FailedJob, QueueDescription } from '../../work/run-types.ts'
import type { System } from '../../system/system.ts'
import { announceSystem } from '../shell/chosen-system.ts'
import {
  argument,
  chosenAction,
  defineCommand,
  milliseconds,
  millisecondsWithUnit,
  option,
  repeated,
} from '../shell/command.ts'
import { countColumn, errorFacts, printByPath, printFacts, timeText, valueText } from '../shell/printed-facts.ts'
import { joinExisting } from '../shell/joined.ts'
import { checkedPath } from '../../admin/path-text.ts'
import { plain } from '../../core/node/local/plain-value.ts'
import { ProgressBar } from '../shell/progress-bar.ts'
import { confirmMany } from '../shell/question.ts'
import type { Column } from '../shell/table.ts'
import { note, outputDrained, print } from '../shell/terminal.ts'
import { exclusionsFor, unlessRemoved } from '../../admin/run-changes.ts'
import { changeEach, includeOption, noteIfUnreadable, printChange } from './printed-run-changes.ts'

/** Jobs that are described together share their queries. In JSON, each has all its steps in memory. */
const outlinesAtOnce = 64
const journalsAtOnce = 8

const actions = [
  'pause',
  'resume',
  'failed',
  'retry',
  'cancel',
  'empty',
  'remove',
  'clean',
  'follow',
  'countDone',
] as const
type ShownQueue = QueueDescription & QueueCondition
const cleaned = ['done', 'failed', 'cancelled'] as const

export const queuesCommand = defineCommand({
  name: 'queues',
  summary: 'list, pause and resume queues; retry and cancel their jobs',
  description:
    'Lists the queues with their numbers of jobs, or shows or changes one.\nA job is a run: "cardumen work runs KEY" shows, retries or cancels a single one.',
  inputs: [
    argument('[path]', 'the name or the path of one queue'),
    option('--pause', 'start no more jobs; running ones continue'),
    option('--for <time>', 'with --pause: resume after this long, such as 30s or 2h', milliseconds),
    option('--resume', 'start jobs again'),
    option('--failed', 'list its failed jobs with their errors, oldest first'),
    option('--retry', 'retry its failed jobs, except those that were cancelled or forked'),
    includeOption,
    option('--deadline <time>', 'with --retry: give each job a new deadline, this long from now', milliseconds),
    option('--cancel', 'cancel all of its jobs that have not ended'),
    option('--empty', 'cancel only the jobs that are not running and have no steps yet'),
    option('--remove <key>', 'delete a job that is queued or has finished; may be repeated', repeated),
    option('--clean <state>', 'delete its jobs that are done, failed or cancelled', cleanedState),
    option(
      '--older-than <time>',
      'with --clean: only those that ended this long ago, such as 1d',
      millisecondsWithUnit,
    ),
    option('--count-done', 'also count its done jobs, which takes longer'),
    option('--follow', 'print each job that ends from now on'),
    option('--dry-run', 'with --retry, --cancel, --empty or --clean: only say how many jobs that may change'),
    option('--yes', 'do not ask before many jobs are changed'),
    ...hidingOptions,
    option('--json', 'print JSON, one line per queue or job'),
  ],
  examples: [
    ['cardumen work queues', 'all queues'],
    ['cardumen work queues /queues/mails --failed', 'what has failed, and why'],
    ['cardumen work queues /queues/mails --retry', 'try those again'],
    ['cardumen work queues /queues/mails --pause --for 10m', 'start no jobs for ten minutes'],
  ],
  exitCodes: '0 done, 1 there is no such queue, 2 wrong usage, 3 there is no system.',
  async run(options, given: string | undefined) {
    const path = queuePathOf(given)
    const action = chosenAction(options, actions, path === undefined && 'the path of a queue')
    const isJson = options.json === true
    if (options.for !== undefined && action !== 'pause') throw usageError('--for needs --pause.')
    if (options.olderThan !== undefined && action !== 'clean') throw usageError('--older-than needs --clean.')
    if (options.include !== undefined && action !== 'retry') throw usageError('--include needs --retry.')
    if (options.deadline !== undefined && action !== 'retry') throw usageError('--deadline needs --retry.')
    const isBulk = action === 'retry' || action === 'cancel' || action === 'empty' || action === 'clean'
    if (options.dryRun && !isBulk) throw usageError('--dry-run needs --retry, --cancel, --empty or --clean.')
    if (path !== undefined) checkedPath(path)
    if (action === 'clean') await announceSystem(options)
    await using system = await joinExisting(options)
    if (path === undefined) return await list(system, isJson)
    const { capability, id } = await system.internals.resources.existing(path, ['queue'])
    const queue = system.queue(capability)
    const isDeliberate = options.yes === true || (options.olderThan ?? 0) > 0
    if (isBulk && (options.dryRun ?? !isDeliberate)) {
      const { ready, held = 0, running, waiting, failed } = await queue.describe()
      const queued = ready + held + waiting
      let jobsMax = { retry: failed, cancel: queued + running, empty: queued, clean: 0 }[action]
      if (options.clean !== undefined) {
        const untilMs = system.clock.wallMs() - (options.olderThan ?? 0)
        for await (const { endedAtMs = 0 } of system.runs.list({ queue: path, state: options.clean }))
          if (endedAtMs <= untilMs) jobsMax++
      }
      const effect = `--${action} would change up to ${counted(jobsMax, 'job')} of ${path}.`
      if (options.dryRun) return print(isJson ? JSON.stringify({ path, jobsMax }) : `${effect} Nothing was changed.`)
      await confirmMany(`${effect} Continue?`, jobsMax)
    }
    switch (action) {
      case undefined:
      case 'countDone':
        return await show(system, id, await queue.describe({ countDone: options.countDone }), isJson)
      case 'failed':
        return await listFailed(queue.failed(), isJson)
      case 'follow':
        return await follow(await queue.endings(), isJson)
      case 'pause':
      case 'resume':
        await (action === 'pause' ? queue.pause({ forMs: options.for }) : queue.resume())
        return print(isJson ? JSON.stringify({ path, isPaused: action === 'pause' }) : `${path}: ${action}d`)
      case 'remove':
      case 'clean': {
        const { remove, clean: state, olderThan: olderThanMs } = options
        const removed = await (remove === undefined ? queue.clean({ state, olderThanMs }) : queue.remove(remove))
        return print(isJson ? JSON.stringify({ path, removed }) : `${path}: ${removed} removed`)
      }
      case 'retry': {
        const count = await changeEach(system.runs, queue.failed(), {
          ...options,
          unless: exclusionsFor(options.include),
        })
        if (count === 0 && !isJson) note('There are no jobs to retry.')
        return
      }
      case 'cancel':
      case 'empty':
        return await listCancelled(
          system.internals.work.queues.emptying(capability, { all: action === 'cancel' }),
          isJson,
        )
    }
  },
})

function cleanedState(text: string): (typeof cleaned)[number] {
  const state = cleaned.find((each) => each === text)
  if (state === undefined) throw new InvalidArgumentError(`It must be one of ${cleaned.join(', ')}.`)
  return state
}

async function listCancelled(pages: AsyncIterable<readonly EmptiedJob[]>, isJson: boolean): Promise<void> {
  const { unchangedRun } = await import('../../work/runs/client.ts')
  let count = 0
  for await (const jobs of pages) {
    count += jobs.length
    for (const { key, outcome } of jobs)
      if (typeof outcome === 'boolean') printChange(key, outcome || unchangedRun(key, 'ended'), { json: isJson })
      else noteIfUnreadable(outcome)
    await outputDrained()
  }
  if (count === 0 && !isJson) note('There are no jobs to cancel.')
}

async function follow(jobs: AsyncIterable<EndedJob>, isJson: boolean): Promise<void> {
  if (!isJson) note('Waiting for jobs to end; stop with Ctrl-C.')
  for await (const { key, state, endedAtMs } of jobs) {
    print(isJson ? JSON.stringify({ key, state, endedAtMs }) : oneLine(`${timeText(endedAtMs)}  ${key}  ${state}`))
    await outputDrained()
  }
}

async function list(system: System, isJson: boolean): Promise<void> {
  const { internals } = system
  const { describeQueues } = await import('../../work/queues/inspect.ts')
  const queues = await internals.work.queues.all()
  const rows: QueueDescription[] = []
  {
    using progress = new ProgressBar('Counting jobs', queues.length)
    for await (const row of describeQueues(internals.member, queues, isJson)) {
      rows.push(row)
      progress.advanceTo(rows.length)
    }
  }
  if (isJson) return printByPath([], rows, { json: true, ifEmpty: '' })
  const { withConditions } = await import('../../admin/queue-conditions.ts')
  const shown = await withConditions(
    system,
    rows.map((row, at) => ({ ...row, id: queues[at]?.id ?? '' })),
  )
  printByPath(columnsOf(shown), shown, { json: false, ifEmpty: 'There are no queues.' })
}

async function show(system: System, id: string, described: QueueDescription, isJson: boolean): Promise<void> {
  if (isJson) return print(JSON.stringify(described))
  const { withConditions } = await import('../../admin/queue-conditions.ts')
  const [queue] = await withConditions(system, [{ ...described, id }])
  if (queue === undefined) return
  printFacts([
    ...columnsOf([queue]).map((column) => [column.title.toLowerCase(), column.cell(queue)] as const),
    ['done', queue.done?.toString()],
    ['resumes', queue.pausedUntilMs === undefined ? undefined : timeText(queue.pausedUntilMs)],
    ['problem', queue.problem ?? queue.why],
  ])
  if (!queue.hasWorkers)
    note('Start the program that serves its jobs. For those of a module, "cardumen up" starts a worker.')
}

async function listFailed(jobs: AsyncIterable<FailedJob>, isJson: boolean): Promise<void> {
  let isEmpty = true
  for await (const some of chunksFrom(jobs, isJson ? journalsAtOnce : outlinesAtOnce)) {
    const lines = (await Promise.all(some.map((job) => lineOf(job, isJson)))).filter((line) => line !== undefined)
    if (lines.length === 0) continue
    isEmpty = false
    for (const line of lines) print(line)
    await outputDrained()
  }
  if (isEmpty && !isJson) note('There are no failed jobs.')
}

/** Undefined if the job is gone, or cannot be read. */
async function lineOf(job: FailedJob, isJson: boolean): Promise<string | undefined> {
  const run = await job
    .describe(isJson ? {} : { stepsLimit: 0 })
    .catch(unlessRemoved)
    .catch(noteIfUnreadable)
  if (run === undefined) return undefined
  if (isJson) return JSON.stringify(plain(run, false, errorFacts))
  const failure = hiddenFields().inText(run.problem ?? valueText(run.error))
  return oneLine([timeText(job.failedAtMs), run.key, run.functionName, failure].join('  '))
}

function columnsOf(queues: readonly ShownQueue[]): readonly Column<ShownQueue>[] {
  const heldColumn: Column<QueueDescription> = { ...countColumn('held'), cell: ({ held = 0 }) => String(held) }
  return [
    { title: 'PATH', isWhole: true, cell: ({ path }) => path },
    { title: 'STATE', cell: ({ state }) => state },
    countColumn('ready'),
    ...(queues.some(({ held }) => held !== undefined) ? [heldColumn] : []),
    ...(['running', 'waiting', 'failed'] as const).map(countColumn),
    {
      title: 'LIMITS',
      isProse: true,
      cell: ({ concurrency, perGroup, rate, ratePerGroup, groupLimits, keepSlot }) =>
        [
          concurrency && `${concurrency} at once`,
          perGroup && `${perGroup} per group`,
          rate && `${rate.calls} per ${rate.perMs} ms`,
          ratePerGroup && `${ratePerGroup.calls} per ${ratePerGroup.perMs} ms and group`,
          groupLimits && `other limits for ${counted(groupLimits.length, 'group')}`,
          keepSlot && 'waiting jobs keep their slots',
        ]
          .filter(Boolean)
          .join(', ') || 'none',
    },
  ]
}
