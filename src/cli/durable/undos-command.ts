/** `cardumen work undos`: lists the undos that runs still owe, and retries or waives them. */
import { usageError } from '../../admin/errors.ts'
import { hiddenFields } from '../../admin/hiding.ts'
import { skippedStepCommand } from '../../admin/problems/undo-problems.ts'
import { changeQuietly, changesAtOnce, unlessRemoved } from '../../admin/run-changes.ts'
import { counted, duration } from '../../admin/units.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { chunksOf } from '../../base/chunks.ts'
import { oneLine } from '../../base/safe-text.ts'
import { lastArgument } from '../../os/command-word.ts'
import type { OwedUndo, Runs, RunSummary } from '../../work/run-types.ts'
import type { System } from '../../system/system.ts'
import { argument, defineCommand, option, type OptionsOf, timeOption, wholeNumber } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { hidingOptions } from '../shell/hiding-options.ts'
import { joinExisting } from '../shell/joined.ts'
import { confirm, confirmMany } from '../shell/question.ts'
import { type Column, tableOf } from '../shell/table.ts'
import { note, print } from '../shell/terminal.ts'
import { noteIfUnreadable } from './printed-run-changes.ts'

type Options = OptionsOf<typeof inputs>
type Choice = Pick<Options, 'step' | 'occurrence'>
type Row = OwedUndo & Pick<RunSummary, 'key' | 'functionName' | 'state' | 'endedAtMs'>

interface Result {
  readonly key: string
  readonly outcome: 'undone' | 'waived' | 'pending' | 'owed' | 'unchanged'
  readonly message?: string | undefined
}

const waitMsDefault = 30_000
const skippedInBulkText = 'A step that a cancellation has skipped runs only with the key of its run and --step.'
const inputs = [
  argument('[key]', 'the key of one run'),
  option('--function <name>', 'only runs of this function'),
  option('--tag <tag>', 'only runs with this tag'),
  option('--step <name>', 'only the undos of steps with this name'),
  option('--occurrence <n>', 'with --step: only this one of the steps with that name', wholeNumber(1, 1e9)),
  option('--retry', 'run the undos again, and nothing else of their runs').conflicts('waive'),
  timeOption('--timeout <time>', 'with --retry: how long to wait for the outcomes (default: 30s)'),
  option('--waive', 'give the undos up for good, after you have settled them in another way'),
  option('-y, --yes', 'do not ask before changing more than 10 runs, or retrying the undos of a child'),
  ...hidingOptions,
  option('--json', 'print JSON, one line per undo or changed run'),
]

export const undosCommand = defineCommand({
  name: 'undos',
  summary: 'list, retry and waive the undos that runs owe',
  description:
    'Lists the steps that should have been undone, and were not, and those that a cancellation has skipped.\nA skipped step runs only with the key of its run and --step.\n--retry and --waive apply to the run with the key, or to all that match the filters. The runs keep their outcomes.',
  inputs,
  examples: [
    ['cardumen work undos', 'what is owed, and why'],
    ['cardumen work undos --step charge --retry', 'the bank is back: send the refunds again'],
    ['cardumen work undos order-42 --step refund --retry', 'run a step that a cancellation has skipped'],
    ['cardumen work undos order-42 --step charge --waive', 'you have refunded it yourself'],
  ],
  exitCodes: '0 done, 1 the run does not exist or a change has not succeeded, 2 wrong usage, 3 there is no system.',
  async run(options, key: string | undefined) {
    checkUsage(options, key)
    await using system = await joinExisting(options)
    const { runs } = system
    const found =
      key === undefined
        ? await Array.fromAsync(runs.list({ owesUndos: true, functionName: options.function, tag: options.tag }))
        : [await runs.get(key).describe({ stepsLimit: 0 })]
    const owed = new Map<string, readonly Row[]>()
    for (const run of found) {
      const rows = await rowsOf(system, run, options)
      if (rows.length > 0 || key !== undefined) owed.set(run.key, rows)
    }
    if (options.retry ?? options.waive) return await changeAll(system, owed, options, key !== undefined)
    return list([...owed.values()].flat(), options)
  },
})

/**
 * @param key - undefined for several runs.
 * @param undos - undefined if they are not known.
 */
export function undoAdviceFor(key: string | undefined, undos?: readonly OwedUndo[]): string {
  const last = lastArgument(key ?? 'KEY')
  const skipped = undos?.find(({ reason }) => reason === 'skipped')
  const ways: string[] = []
  if (undos?.some(({ reason }) => reason !== 'skipped') !== false)
    ways.push(`fix the cause, and run them again: cardumen work undos --retry ${last}`)
  if (key !== undefined && skipped !== undefined)
    ways.push(`run the skipped step, if it is still needed: ${skippedStepCommand(key, skipped)}`)
  else if (undos === undefined || skipped !== undefined)
    ways.push(`run a skipped step, if it is still needed: cardumen work undos --step STEP --retry ${last}`)
  ways.push(`settle them yourself, and then: cardumen work undos --waive ${last}`)
  return `\nTo settle the undos that a run owes:\n  ${ways.join('\n  or ')}`
}

export function stepLabelOf({ step, occurrence }: OwedUndo): string {
  return occurrence === 1 ? step : `${step}#${occurrence}`
}

function checkUsage(options: Options, key: string | undefined): void {
  const filter = options.function ?? options.tag
  if (key !== undefined && filter !== undefined)
    throw usageError('Give either a key or --function and --tag, not both.')
  if (options.occurrence !== undefined && options.step === undefined) throw usageError('--occurrence needs --step.')
  if (options.timeout !== undefined && !options.retry) throw usageError('--timeout needs --retry.')
  if ((options.retry ?? options.waive) && ![key, filter, options.step].some(Boolean))
    throw usageError('Say which undos to change: give a key, or a filter such as --function.')
}

async function rowsOf(system: System, run: RunSummary, wanted: Choice): Promise<Row[]> {
  const { allOwedUndos } = await import('../../work/runs/read/inspect.ts')
  const { key, functionName, state, endedAtMs } = run
  return (await allOwedUndos(system.internals.member.engine, run))
    .filter(
      ({ step, occurrence }) => step === (wanted.step ?? step) && occurrence === (wanted.occurrence ?? occurrence),
    )
    .map((undo) => ({ key, functionName, state, ...(endedAtMs !== undefined && { endedAtMs }), ...undo }))
}

function list(rows: readonly Row[], { json }: Options): void {
  if (json === true) for (const row of rows) print(JSON.stringify(row))
  else if (rows.length === 0) note('No such undo is owed.')
  else {
    print(tableOf(columns, rows))
    const [key, otherKey] = new Set(rows.map((row) => row.key))
    note(undoAdviceFor(otherKey === undefined ? key : undefined, rows))
  }
}

/** Stores every request before it waits for any, so a slow undo or an interruption holds up no other. */
async function changeAll(
  system: System,
  owed: ReadonlyMap<string, readonly Row[]>,
  options: Options,
  hasKey: boolean,
): Promise<number> {
  const keys = [...owed.keys()]
  if (keys.length === 0) list([], options)
  const calls = options.retry ? [...owed.values()].flat().filter(({ reason }) => reason === 'child') : []
  for (const call of calls) note(childWarningOf(call))
  const question = `${options.retry ? 'Retry' : 'Waive'} the undos of ${counted(keys.length, 'run')}?`
  if (options.yes !== true) await (calls.length > 0 ? confirm(question) : confirmMany(question, keys.length))
  const requested: (Result | undefined)[] = []
  for (const some of chunksOf(keys, changesAtOnce)) {
    const requests = some.map(async (key): Promise<Result | undefined> => {
      const isOnlySkipped = owed.get(key)?.every(({ reason }) => reason === 'skipped') === true
      if (options.retry && !hasKey && isOnlySkipped) return { key, outcome: 'unchanged', message: skippedInBulkText }
      return await request(system.runs, key, options).catch(noteIfUnreadable)
    })
    requested.push(...(await Promise.all(requests)))
  }
  const untilMs = performance.now() + (options.timeout ?? waitMsDefault)
  let settled = 0
  for (let result of requested.filter((each) => each !== undefined)) {
    const { key } = result
    if (result.outcome === 'pending') result = await outcomeOf(system, key, untilMs, options)
    if (result.outcome === 'undone' && owed.get(key)?.some(({ reason }) => reason === 'child'))
      result = await outcomeOfChildren(system, key, untilMs)
    if (result.outcome === 'undone' || result.outcome === 'waived') settled++
    print(options.json === true ? JSON.stringify(result) : resultText(result))
    if (hasKey && result.outcome === 'owed' && options.json !== true) await noteSkippedStep(system, key)
  }
  return settled === keys.length ? exitCode.ok : exitCode.failed
}

async function noteSkippedStep({ runs }: System, key: string): Promise<void> {
  const undos = (await runs.get(key).describe({ stepsLimit: 0 }).catch(unlessRemoved))?.owedUndos
  if (undos?.some(({ reason }) => reason === 'skipped') === true) note(undoAdviceFor(key, undos))
}

function childWarningOf(call: Row): string {
  return oneLine(
    `Warning: ${call.key} may already have undone its child "${stepLabelOf(call)}" by hand. A retry would undo it twice, so use --waive in that case.`,
  )
}

async function request(runs: Runs, key: string, { retry, step, occurrence }: Options): Promise<Result> {
  const undos = { action: retry ? 'retryUndos' : 'waiveUndos', step, occurrence } as const
  const answer = await changeQuietly(runs, key, { undos }).catch(unlessRemoved)
  if (answer === true) return { key, outcome: retry ? 'pending' : 'waived' }
  return { key, outcome: 'unchanged', message: answer?.message ?? 'The run no longer exists.' }
}

async function outcomeOf(system: System, key: string, untilMs: number, wanted: Choice = {}): Promise<Result> {
  const handle = system.runs.get(key)
  // The run ends with its earlier outcome, which says nothing about the undos.
  await handle.result({ timeoutMs: Math.max(1, Math.ceil(untilMs - performance.now())) }).catch((error: unknown) => {
    if (!isCardumenError(error)) throw error
  })
  // Only a run that owes nothing can be removed, and its retention may be over by now.
  const run = await handle.describe({ stepsLimit: 0 }).catch(unlessRemoved)
  if (run === undefined) return { key, outcome: 'undone' }
  if (run.endedAtMs === undefined) return { key, outcome: 'pending', message: run.problem }
  // A skipped step that has run may have led the function to another.
  const [left = run.owedUndos?.find(({ reason }) => reason === 'skipped')] = await rowsOf(system, run, wanted)
  if (left === undefined)
    return { key, outcome: 'undone', ...(run.owedUndos && { message: 'The run still owes other undos.' }) }
  // The run's problem says why an undo could not be run.
  return {
    key,
    outcome: 'owed',
    message: left.reason === 'failed' || left.reason === 'skipped' ? left.message : run.problem,
  }
}

/** A run passes the undos of a call on to its child, so it owes nothing although they may still fail. */
async function outcomeOfChildren(system: System, key: string, untilMs: number): Promise<Result> {
  for (;;) {
    const child = (await system.runs.get(key).describe().catch(unlessRemoved))?.owingChild
    if (child === undefined) return { key, outcome: 'undone' }
    const { outcome, message = '' } = await outcomeOf(system, child, untilMs)
    if (outcome !== 'undone')
      return { key, outcome, message: `See its child ${JSON.stringify(child)}. ${message}`.trim() }
  }
}

function resultText({ key, outcome, message }: Result): string {
  const text = outcome === 'owed' || outcome === 'pending' ? `still ${outcome}` : outcome
  return oneLine(`${key}: ${text}${message === undefined ? '' : `. ${hiddenFields().inText(message)}`}`)
}

const columns: readonly Column<Row>[] = [
  { title: 'KEY', isWhole: true, cell: ({ key }) => key },
  { title: 'FUNCTION', cell: ({ functionName }) => functionName },
  { title: 'STATE', cell: ({ state }) => state },
  { title: 'STEP', isWhole: true, cell: stepLabelOf },
  { title: 'REASON', cell: ({ reason }) => reason },
  {
    title: 'AGE',
    align: 'right',
    cell: ({ endedAtMs }) => (endedAtMs === undefined ? '-' : duration(Date.now() - endedAtMs)),
  },
  { title: 'DETAILS', isProse: true, cell: ({ message }) => message },
]
