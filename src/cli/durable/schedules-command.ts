/** `cardumen work schedules`: lists schedules, shows one, and pauses, resumes, runs or removes it. */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { oneLine } from '../../base/safe-text.ts'
import { shellWord } from '../../os/command-word.ts'
import type { Schedule, ScheduleDescription } from '../../work/schedules/interface.ts'
import type { System } from '../../system/system.ts'
import { argument, chosenAction, defineCommand, option, type StandardOptions } from '../shell/command.ts'
import { countColumn, printByPath, printFacts, timeText } from '../shell/printed-facts.ts'
import { joinExisting } from '../shell/joined.ts'
import { checkedPath } from '../../admin/path-text.ts'
import type { Column } from '../shell/table.ts'
import { print } from '../shell/terminal.ts'

const outcomes = { pause: 'paused', resume: 'resumed', runNow: 'started', remove: 'removed' } as const
type Change = keyof typeof outcomes
type Options = StandardOptions & { readonly [Flag in Change]?: true }

export const schedulesCommand = defineCommand({
  name: 'schedules',
  summary: 'list, show, pause, run and remove schedules',
  description:
    'Lists the schedules, or changes one, or shows it with its next three instants in UTC.\n"cardumen work runs" retries and cancels their runs.',
  inputs: [
    argument('[path]', 'the path of one schedule'),
    option('--pause', 'start no runs until it is resumed'),
    option('--resume', 'continue with the next instant'),
    option('--run-now', 'start an extra run, and print its key'),
    option('--remove', 'end the schedule; its runs continue'),
    option('--json', 'print JSON, one line per schedule'),
  ],
  examples: [
    ['cardumen work schedules', 'all schedules, and when they run next'],
    ['cardumen work schedules /schedules/invoices --run-now', 'start an extra run'],
  ],
  async run(options, path: string | undefined) {
    const changes = Object.keys(outcomes) as Change[]
    const change = chosenAction(options, changes, path === undefined && 'the path of a schedule')
    if (path !== undefined) checkedPath(path)
    await using system = await joinExisting(options)
    if (path === undefined) return await list(system, options)
    const schedule = await find(system, path)
    const found = await schedule.describe()
    if (change === undefined) return options.json === true ? print(JSON.stringify(found)) : show(found)
    const run = await schedule[change]()
    if (options.json === true) print(JSON.stringify({ path, [outcomes[change]]: run ? run.key : true }))
    else print(oneLine(`${path}: ${outcomes[change]}${run ? ` ${run.key}` : ''}`))
  },
})

/** A schedule goes on after its name was removed. It gets the name back here, so that it can still be stopped. */
async function find(
  {
    internals: {
      resources,
      work: { schedules: scheduleClient },
    },
  }: System,
  path: string,
): Promise<Schedule> {
  await resources.existing(path, ['schedule']).catch(async (error: unknown) => {
    if (!isCardumenError(error, 'name-unknown')) throw error
    for await (const listed of scheduleClient.list())
      if (listed.path === path) return await resources.restore(path, 'schedule')
    throw error
  })
  return scheduleClient.get(path)
}

async function list(system: System, { json }: Options): Promise<void> {
  const all = await Array.fromAsync(system.internals.work.schedules.list())
  printByPath(columns, all, { json, ifEmpty: 'There are no schedules.' })
}

function show(schedule: ScheduleDescription): void {
  printFacts([
    ['path', schedule.path],
    ['pattern', `${schedule.pattern} in ${schedule.timeZone}`],
    ['fires', schedule.inWords],
    ['rescheduled', schedule.isRescheduled && 'yes, so declarations leave this time alone'],
    ['function', `${schedule.functionName} in ${schedule.module}`],
    ['missed', schedule.missed],
    ['overlap', schedule.overlap],
    ['next', schedule.upcomingAtMs.map(timeText).join(', ') || nextText(schedule)],
    ['current', schedule.currentRun],
    ['backlog', schedule.backlog > 0 ? String(schedule.backlog) : undefined],
    [
      'skipped',
      schedule.skipped > 0 ? `${schedule.skipped}, last at ${timeText(schedule.lastSkippedAtMs)}` : undefined,
    ],
    ['pause', schedule.pause],
    ['problem', schedule.problem],
    ['last run', schedule.lastRun],
    ['last extra', schedule.lastExtraRun && `${schedule.lastExtraRun}, at ${timeText(schedule.lastExtraAtMs)}`],
    ['all runs', `cardumen work runs --prefix ${shellWord(schedule.runPrefix)}`],
  ])
}

function nextText({ isPaused, hasEnded, nextAtMs }: ScheduleDescription): string {
  if (hasEnded === true) return 'ended'
  return isPaused ? 'paused' : timeText(nextAtMs)
}

const columns: readonly Column<ScheduleDescription>[] = [
  { title: 'PATH', isWhole: true, cell: ({ path }) => path },
  { title: 'PATTERN', cell: ({ pattern }) => pattern },
  { title: 'ZONE', cell: ({ timeZone }) => timeZone },
  { title: 'FUNCTION', cell: ({ functionName }) => functionName },
  { title: 'NEXT', isWhole: true, cell: nextText },
  countColumn('backlog'),
  countColumn('skipped'),
  { title: 'FIRES', isProse: true, cell: ({ inWords }) => inWords },
  { title: 'PROBLEM', isProse: true, cell: ({ pause, problem }) => [pause, problem].filter(Boolean).join(' ') },
]
