/** `cardumen work queues`: lists queues, shows one or its failed jobs, and steers it. It asks no owner. */
import { oneLine } from '../../base/safe-text.ts'
import type { FailedJob, Queue, QueueDescription } from '../../services/durable/types.ts'
import { argument, chosenAction, defineCommand, option } from '../shell/command.ts'
import { countColumn, errorFacts, printByPath, printFacts, timeText, valueText } from '../shell/facts.ts'
import { joinExisting } from '../shell/joined.ts'
import { checkedPath } from '../../admin/path-text.ts'
import { plain } from '../../node/plain-value.ts'
import { ProgressBar } from '../shell/progress-bar.ts'
import type { Column } from '../shell/table.ts'
import { note, outputDrained, print } from '../shell/terminal.ts'
import { unlessRemoved } from '../../admin/run-changes.ts'
import { changeEach, noteIfUnreadable } from './run-changes.ts'

const actions = ['pause', 'resume', 'failed', 'retry', 'cancel'] as const
const counted = ['ready', 'running', 'waiting', 'failed'] as const

export const queuesCommand = defineCommand({
  name: 'queues',
  summary: 'list, pause and resume queues; retry and cancel their jobs',
  description:
    'Lists the queues with their numbers of jobs, or shows or changes one.\nA job is a run: "cardumen work runs KEY" shows, retries or cancels a single one.',
  inputs: [
    argument('[path]', 'the path of one queue'),
    option('--pause', 'start no more jobs; running ones continue'),
    option('--resume', 'start jobs again'),
    option('--failed', 'list its failed jobs with their errors, oldest first'),
    option('--retry', 'retry all of its failed jobs'),
    option('--cancel', 'cancel all of its jobs that have not ended'),
    option('--json', 'print JSON, one line per queue or job'),
  ],
  examples: [
    ['cardumen work queues', 'all queues'],
    ['cardumen work queues /queues/mails --failed', 'what has failed, and why'],
    ['cardumen work queues /queues/mails --retry', 'try those again'],
  ],
  exitCodes: '0 done, 1 there is no such queue, 2 wrong usage, 3 there is no system.',
  async run(options, path: string | undefined) {
    const action = chosenAction(options, actions, path === undefined && 'the path of a queue')
    const isJson = options.json === true
    if (path !== undefined) checkedPath(path)
    await using system = await joinExisting(options)
    if (path === undefined) return await list(await system.internals.queues.all(), isJson)
    const { capability } = await system.internals.resources.existing(path, ['queue'])
    const queue = system.queue(capability)
    if (action === undefined) return show(await queue.describe(), isJson)
    if (action === 'failed') return await listFailed(queue.failed(), isJson)
    if (action === 'pause' || action === 'resume') {
      await queue[action]()
      return print(isJson ? JSON.stringify({ path, isPaused: action === 'pause' }) : `${path}: ${action}d`)
    }
    const jobs = action === 'retry' ? queue.failed() : system.internals.queues.unfinished(capability)
    if ((await changeEach(system.runs, jobs, options)) === 0 && !isJson) note(`There are no jobs to ${action}.`)
  },
})

async function list(queues: readonly Queue[], isJson: boolean): Promise<void> {
  const rows: QueueDescription[] = []
  {
    using progress = new ProgressBar('Counting jobs', queues.length)
    for (const queue of queues) progress.advanceTo(rows.push(await queue.describe()))
  }
  printByPath(columns, rows, { json: isJson, ifEmpty: 'There are no queues.' })
}

function show(queue: QueueDescription, isJson: boolean): void {
  if (isJson) return print(JSON.stringify(queue))
  printFacts([
    ...columns.map((column) => [column.title.toLowerCase(), column.cell(queue)] as const),
    ['owner', queue.owner],
    ['problem', queue.problem],
  ])
  if (queue.owner === undefined) note('No member runs durable functions now; start one with "cardumen up".')
}

async function listFailed(jobs: AsyncIterable<FailedJob>, isJson: boolean): Promise<void> {
  let isEmpty = true
  for await (const job of jobs) {
    const run = await job
      .describe(isJson ? {} : { stepsLimit: 0 })
      .catch(unlessRemoved)
      .catch(noteIfUnreadable)
    if (run === undefined) continue
    isEmpty = false
    const cells = [timeText(job.failedAtMs), run.key, run.functionName, run.problem ?? valueText(run.error)]
    print(isJson ? JSON.stringify(plain(run, false, errorFacts)) : oneLine(cells.join('  ')))
    await outputDrained()
  }
  if (isEmpty && !isJson) note('There are no failed jobs.')
}

const columns: readonly Column<QueueDescription>[] = [
  { title: 'PATH', isWhole: true, cell: ({ path }) => path },
  {
    title: 'STATE',
    cell: ({ isPaused, owner, problem }) =>
      problem !== undefined ? 'damaged' : isPaused ? 'paused' : owner === undefined ? 'no owner' : 'active',
  },
  ...counted.map(countColumn),
  {
    title: 'LIMITS',
    isProse: true,
    cell: ({ concurrency, perGroup, rate, ratePerGroup, keepSlot }) =>
      [
        concurrency && `${concurrency} at once`,
        perGroup && `${perGroup} per group`,
        rate && `${rate.calls} per ${rate.perMs} ms`,
        ratePerGroup && `${ratePerGroup.calls} per ${ratePerGroup.perMs} ms and group`,
        keepSlot && 'waiting jobs keep their slots',
      ]
        .filter(Boolean)
        .join(', ') || 'none',
  },
]
