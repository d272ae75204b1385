/** The columns in which `cardumen work runs` shows runs and their steps. */
import { counted, duration } from '../../admin/units.ts'
import {
  awaitedIn,
  retryingText,
  type RunDescription,
  type RunSummary,
  type StepDescription,
} from '../../work/run-types.ts'
import { timeText, valueText } from '../shell/printed-facts.ts'
import type { Column } from '../shell/table.ts'

const jobColumns: readonly Column<RunSummary>[] = [
  { title: 'QUEUE', cell: ({ queue }) => queue ?? '-' },
  { title: 'ATTEMPT', align: 'right', cell: (run) => attemptText(run) ?? '-' },
]

export const runColumns: readonly Column<RunSummary>[] = [
  { title: 'KEY', isWhole: true, cell: ({ key }) => key },
  { title: 'FUNCTION', cell: ({ functionName }) => functionName || '-' },
  { title: 'STATE', cell: ({ state }) => state },
  {
    title: 'AGE',
    align: 'right',
    cell: ({ startedAtMs }) => (startedAtMs === 0 ? '-' : duration(Date.now() - startedAtMs)),
  },
  ...jobColumns,
  {
    title: 'DETAILS',
    isProse: true,
    cell: (run) =>
      ([run.pause, run.problem].filter(Boolean).join(' ') || undefined) ??
      run.owedUndos?.[0]?.message ??
      run.failure ??
      (run.retrying && retryingText(run.retrying)) ??
      detailsText({ on: run.member, awaits: awaitedText(run), until: timeText(run.wakeAtMs) }),
  },
]

export const stepColumns: readonly Column<StepDescription>[] = [
  { title: 'STEP', cell: ({ name }) => name },
  { title: 'TYPE', cell: ({ type }) => type },
  { title: 'STATE', cell: ({ state }) => state },
  { title: 'ATTEMPT', align: 'right', cell: ({ attempt }) => String(attempt || '-') },
  { title: 'MEMBER', cell: ({ member }) => member ?? '-' },
  {
    title: 'DETAILS',
    isProse: true,
    cell: (step) => detailsText({ run: step.child, ...valueTexts(step), until: timeText(step.untilMs) }),
  },
]

/** Leaves out the columns of jobs that would be empty, since a terminal is narrow. */
export function runColumnsFor(runs: readonly RunSummary[]): readonly Column<RunSummary>[] {
  return runColumns.filter((column) => !jobColumns.includes(column) || runs.some((run) => column.cell(run) !== '-'))
}

export function attemptText({ attempt, attempts = Infinity }: RunSummary): string | undefined {
  return attempts === Infinity ? attempt?.toString() : `${attempt}/${attempts}`
}

export function awaitedText(run: RunSummary & Pick<RunDescription, 'awaitedMessages'>): string | undefined {
  const { awaiting, retrying, wakeAtMs, awaitedMessages } = run
  if (awaiting === undefined) return undefined
  const { messages, unread, children, isDelayed, isBackingOff } = awaiting
  const parts = (awaitedMessages ?? awaitedIn(awaiting)).map(
    ({ name, isCallback, type }) =>
      `${isCallback ? 'callback' : 'message'} ${JSON.stringify(name)}${type === undefined ? '' : ` (${type})`}`,
  )
  if (messages === undefined) parts.push('messages')
  if (children > 0) parts.push(counted(children, 'child run'))
  if (retrying !== undefined || isBackingOff === true) parts.push('its next attempt')
  if (unread !== undefined) parts.push(`but has not read ${unread.map((name) => JSON.stringify(name)).join(' or ')}`)
  if (parts.length > 0) return parts.join(', ')
  if (isDelayed) return 'its start'
  return wakeAtMs === undefined ? undefined : 'a timer'
}

function detailsText(details: Readonly<Record<string, string | undefined>>): string {
  return Object.entries(details)
    .flatMap(([title, text]) => (text ? `${title} ${text}` : []))
    .join('; ')
}

export function valueTexts({ input, result, error }: RunDescription | StepDescription): Record<string, string> {
  return { input: valueText(input), result: valueText(result), error: valueText(error) }
}
