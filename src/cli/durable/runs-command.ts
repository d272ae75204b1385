/** `cardumen work runs`: lists the runs of durable functions, shows one with its steps, and retries, cancels or purges them. */
import { revealedVariables, withOwnVariables } from '../../admin/program-variables.ts'
import { attempt } from '../../base/thrown.ts'
import { InvalidArgumentError } from 'commander'
import { ProgressBar } from '../shell/progress-bar.ts'
import { Interruption } from '../shell/interruption.ts'
import { confirmMany } from '../shell/question.ts'
import { hidingOptions, redactedNames } from '../shell/hiding-options.ts'
import { usageError } from '../../admin/errors.ts'
import { lastArgument, shellWord } from '../../os/command-word.ts'
import {
  type DescribeOptions,
  type RunDescription,
  type RunFilter,
  type Runs,
  runStates,
  type RunSummary,
  type RunSearchPage,
  type UnchangedRun,
} from '../../work/run-types.ts'
import { announceSystem } from '../shell/chosen-system.ts'
import {
  argument,
  defineCommand,
  millisecondsWithUnit,
  option,
  type OptionsOf,
  timeOption,
  wholeNumber,
} from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { errorFacts, printFacts, timeText, valueText } from '../shell/printed-facts.ts'
import { passwordOption } from '../hosts/host-options.ts'
import { joinExisting, joinUnlessFull, openExisting } from '../shell/joined.ts'
import { noteOwners, programNameOf } from '../compute/program-owners.ts'
import { plain } from '../../core/node/local/plain-value.ts'
import { changesAtOnce, exclusionsFor } from '../../admin/run-changes.ts'
import { tableOf } from '../shell/table.ts'
import { note, outputDrained, print } from '../shell/terminal.ts'
import { counted, someOf } from '../../admin/units.ts'
import { change, changeSome, includeOption, noteLeftOut, printChange } from './printed-run-changes.ts'
import { printEvents, printLog } from './print-run-output.ts'
import { attemptText, awaitedText, runColumns, runColumnsFor, stepColumns, valueTexts } from './run-tables.ts'
import { stepLabelOf, undoAdviceFor } from './undos-command.ts'
import { chunksOf } from '../../base/chunks.ts'
import type { System } from '../../system/system.ts'
import { keyOfText } from '../../work/model/run-keys.ts'

type Options = OptionsOf<typeof inputs>
type Finder = Pick<Runs, 'list' | 'search'>

const noteEveryMs = 2_000
const tableRowsDefault = 100
const rowsPerPage = 1_000
const notWithOutput = ['retry', 'cancel', 'runNow', 'unpin', 'purge', 'limit']
const inputs = [
  argument('[key]', 'the key of one run'),
  option('--state <state>', 'only runs in this state').choices(runStates),
  option('--function <name>', 'only runs of this function'),
  option('--tag <tag>', 'only runs with this tag'),
  option('--prefix <text>', 'only runs whose key begins with this'),
  option('--queue <path>', 'only jobs of this queue'),
  option('--release <release>', 'only runs that this release has worked on'),
  option('--since <time>', 'only runs that ended, or else started, since then: 1h, or 2026-05-01T09:00Z', instantOf),
  option('--until <time>', 'like --since, but before then', instantOf),
  option('--error <text>', 'only runs whose error contains this'),
  option('--awaits <message>', 'only runs that are waiting for this message'),
  option('--search <text>', 'only runs with this in their key, tags or arguments; lists the newest first'),
  option(
    '--pinned-to <release>',
    'only runs that are pinned to this release, or to a version that begins with this hash',
  ).conflicts('purge'),
  option('--stuck', 'only runs that are stopped or damaged, that no live member can take, or that await such a run'),
  option(
    '--after <key>',
    'continue a list after this key, or a search or the steps of one run after this cursor, or its events or logs after this offset',
  ),
  option(
    '-n, --limit <n>',
    `at most this many runs (default: ${tableRowsDefault} in a table, else all), or steps of one run`,
    wholeNumber(1, 1e9),
  ),
  option(
    '--retry',
    "continue failed, cancelled and stuck runs; this host's code becomes the current version",
  ).conflicts('cancel'),
  includeOption,
  timeOption('--deadline <time>', 'with --retry: give each run a new deadline, this long from now'),
  option('--skip-unasked', 'with --retry: the code may leave out steps that were recorded'),
  option('--cancel', 'cancel runs, and let them clean up'),
  option('--descendants', 'with --cancel: also all that they have started, even if they have ended').conflicts(
    'dryRun',
  ),
  option(
    '--force',
    'with --cancel: end them at once, without their code, and remove those that are damaged; with --retry or --fork: also on top of steps that may have been undone',
  ),
  option('--unpin', 'release pinned runs, so that they continue on the newest code').conflicts([
    'retry',
    'cancel',
    'fork',
    'purge',
  ]),
  option('--run-now', 'end the delay of runs, or the pause before their next attempt').conflicts([
    'retry',
    'cancel',
    'unpin',
    'fork',
    'purge',
  ]),
  option('--fork <step>', 'start a new run that has the records before this step').conflicts([
    'retry',
    'cancel',
    'purge',
  ]),
  option('--occurrence <n>', 'with --fork: which of the steps with that name (default: 1)', wholeNumber(1, 1e9)),
  option('--new-key <key>', 'with --fork: the key of the new run'),
  option('--purge', 'remove ended runs before their retention is over').conflicts([
    'retry',
    'cancel',
    'stuck',
    'limit',
  ]),
  option('--older-than <time>', 'with --purge: only runs that ended at least this long ago', millisecondsWithUnit),
  option('--keep-children', 'with --purge: spare the children that the key or the filters do not select'),
  option('--waive-undos', 'with --purge: also remove failed runs and those that owe undos, which then never run'),
  option('--dry-run', 'list the runs that a change would apply to, and change nothing').conflicts('fork'),
  option('-y, --yes', "do not ask before changing more than 10 runs, or a colleague's program"),
  option('--events', 'print what one run has emitted').conflicts(notWithOutput),
  option('--logs', 'print the lines that one run has printed').conflicts(['events', ...notWithOutput]),
  option('--step <name>', 'with --logs: only the lines of this step'),
  option('-f, --follow', 'with --events or --logs: wait for more until the run ends'),
  passwordOption,
  ...hidingOptions,
  option('--json', 'print JSON, one line per run, event or line'),
]

export const runsCommand = defineCommand({
  name: 'runs',
  summary: 'list, show, retry, cancel and purge runs of durable functions',
  description:
    'Lists the runs in the order of their keys, or shows one with its steps.\n--retry, --run-now, --cancel and --unpin apply to the run with the key, or to all that match the filters.\nWith filters, --retry leaves out runs that were cancelled or forked, unless --include or --state cancelled asks for them.\n--purge removes the runs that are done or cancelled, and failed ones if the key or --state names them. Their children go with them by the same rule, and their keys become free.\nIf etcd is 70 % full or more, --purge then compacts and defragments it, with its root password, and lets it take writes again.',
  inputs,
  examples: [
    ['cardumen work runs --stuck', 'the runs that need you'],
    ['cardumen work runs --search ana@example.com --since 1d', "one customer's runs"],
    ['cardumen work runs order-42', 'one run and its steps'],
    ['cardumen work runs order-42 --logs --step charge', 'what one step has printed'],
    ['cardumen work runs order-42 --cancel', 'cancel it'],
    ['cardumen work runs order-42 --fork ship', 'do it again from the step "ship", as a new run'],
    ['cardumen work runs --state failed --retry', 'retry all that have failed'],
    ['cardumen work runs --purge --older-than 1d', 'make room in the engine'],
  ],
  exitCodes:
    '0 done, 1 the run does not exist or its state does not allow the change, 2 wrong usage, 3 there is no system.',
  async run(options, key: string | undefined) {
    checkUsage(options, key)
    if (options.purge) {
      await announceSystem(options)
      return await (await import('./purge-runs.ts')).purge(options, filterOf(options), key && keyOfText(key))
    }
    if (key !== undefined && (options.events ?? options.logs)) {
      await using system = await joinExisting(options)
      const run = system.runs.get(key)
      return await (options.events ? printEvents(run, options) : printLog(system, run, options))
    }
    if (options.fork !== undefined) return await fork(options, key, options.fork)
    if (verbOf(options) !== undefined && (key === undefined || !options.dryRun)) {
      await using system = await joinExisting(options)
      if (key === undefined) await applyCommittedStarts(system, options)
      if (key === undefined && options.descendants) return await cancelWithDescendants(system, options)
      if (key === undefined) return await changeAll(system, options)
      await noteUndos(system, [keyOfText(key)], options)
      await noteOwners(system, [keyOfText(key)])
      return (await change(system.runs, key, options)) ? exitCode.ok : exitCode.failed
    }
    await using system = await joinUnlessFull(options)
    if (system === undefined) return await readWhileFull(options, key)
    if (key === undefined) return await list(finderOf(system, options), options)
    await show(async (range) => {
      const run = await system.runs.get(key).describe(range)
      const continued = run.continued && {
        ...run.continued,
        input: await withOwnVariables(system, run.continued.input),
      }
      return {
        ...run,
        input: await withOwnVariables(system, run.input),
        ...(continued && { continued }),
      } as RunDescription
    }, options)
  },
})

async function fork(options: Options, key: string | undefined, step: string): Promise<void> {
  if (key === undefined) throw usageError('--fork needs the key of a run.')
  await using system = await joinExisting(options)
  const { newKey, occurrence, force, include } = options
  const { onceUnless, unlessRefused } = await import('../../admin/run-starts.ts')
  const forking = { key: newKey, occurrence, force, once: onceUnless(include) }
  const run = unlessRefused(key, await system.internals.work.runs.startAgain(key, step, forking))
  print(options.json === true ? JSON.stringify({ key: run.key, forkedFrom: key, isNew: run.isNew }) : run.key)
}

/** The command changes the runs that it has listed, so it cannot wait for a start that is held. */
async function applyCommittedStarts({ internals }: System, options: Options): Promise<void> {
  const { mayMatch } = await import('../../work/runs/client.ts')
  const filter = filterOf(options)
  for (const { key } of await internals.work.runs.committed.apply({ timeoutMs: Infinity }, (start) =>
    mayMatch(start, filter),
  ))
    note(`The start of ${shellWord(key)} has yet to take effect, so it is left out: repeat the command later.`)
}

function finderOf({ runs, internals }: System, { stuck }: Options): Finder {
  if (!stuck) return runs
  return { list: (filter) => internals.work.runs.listUnfinished(filter), search: (search) => runs.search(search) }
}

async function readWhileFull(options: Options, key: string | undefined): Promise<void> {
  const { describeRun, listRuns, searchRuns, withStoredKey } = await import('../../work/runs/read/inspect.ts')
  await using engine = await openExisting(options)
  if (key === undefined)
    await list(
      { list: (filter = {}) => listRuns(engine, filter), search: (search = {}) => searchRuns(engine, search) },
      options,
    )
  else await show((range) => withStoredKey(keyOfText(key), (stored) => describeRun(engine, stored, range)), options)
  note('The engine is out of space, so no run can continue. "cardumen work runs --purge" makes room.')
}

function instantOf(text: string): number {
  const atMs = /^\d{4}-\d\d-\d\d/.test(text)
    ? Date.parse(text)
    : Date.now() - (attempt(() => millisecondsWithUnit(text)) ?? Number.NaN)
  if (Number.isNaN(atMs)) throw new InvalidArgumentError('Give an age such as 1h, or a date such as 2026-05-01T09:00Z.')
  return atMs
}

function conditionsOf(options: Options): RunFilter {
  const { state, function: functionName, tag, prefix, queue, release, error, awaits, since, until, search } = options
  return {
    state,
    functionName,
    tag,
    prefix,
    queue,
    release,
    error,
    awaits,
    sinceMs: since,
    untilMs: until,
    text: search,
  }
}

function filterOf(options: Options): RunFilter {
  return { ...conditionsOf(options), after: options.after, redact: redactedNames(options) }
}

function verbOf({ retry, cancel, unpin, runNow }: Options): string | undefined {
  return (retry && 'Retry') ?? (cancel && 'Cancel') ?? (unpin && 'Unpin') ?? (runNow && 'Wake')
}

function checkUsage(options: Options, key: string | undefined): void {
  const hasFilter = [...Object.values(conditionsOf(options)), options.stuck, options.pinnedTo].some(Boolean)
  if (options.dryRun && (verbOf(options) ?? options.purge) === undefined)
    throw usageError('--dry-run needs a change, such as --retry.')
  if (options.purge && options.search !== undefined && options.after !== undefined)
    throw usageError('--purge cannot continue a search: leave out --after.')
  const wantsOutput = options.events ?? options.logs
  if (wantsOutput && key === undefined) throw usageError('--events and --logs need the key of a run.')
  if (options.follow && !wantsOutput) throw usageError('--follow needs --events or --logs.')
  if (options.step !== undefined && !options.logs) throw usageError('--step needs --logs.')
  if (options.force && !options.cancel && !options.retry && options.fork === undefined)
    throw usageError('--force needs --cancel, --retry or --fork.')
  if ((options.occurrence ?? options.newKey) !== undefined && options.fork === undefined)
    throw usageError('--occurrence and --new-key need --fork.')
  if (options.include !== undefined && options.fork === undefined && (!options.retry || key !== undefined))
    throw usageError('--include needs --retry and a filter, or --fork.')
  if (options.descendants && !options.cancel) throw usageError('--descendants needs --cancel.')
  if (options.keepChildren && !options.purge) throw usageError('--keep-children needs --purge.')
  if (options.waiveUndos && !options.purge) throw usageError('--waive-undos needs --purge.')
  if (options.waiveUndos && key === undefined && !hasFilter)
    throw usageError('Say whose undos to waive: give a key, or a filter such as --tag.')
  if (options.deadline !== undefined && !options.retry) throw usageError('--deadline needs --retry.')
  if (options.skipUnasked && !options.retry) throw usageError('--skip-unasked needs --retry.')
  if ((options.olderThan ?? options.passwordFile) !== undefined && !options.purge)
    throw usageError('--older-than and --password-file need --purge.')
  if (options.purge && !['done', 'failed', 'cancelled'].includes(options.state ?? 'done'))
    throw usageError(`A run that is ${options.state} cannot be purged, since it has not ended.`, 'Cancel it first.')
  const isChange = [options.retry, options.cancel, options.runNow, options.unpin, options.purge, options.fork].some(
    Boolean,
  )
  const isPaged = (options.after ?? options.limit) !== undefined
  if (key !== undefined && (hasFilter || (isPaged && isChange) || options.olderThan !== undefined))
    throw usageError('Give either a key or the options of a list, not both.')
  if (key === undefined && !hasFilter && (options.retry || options.cancel || options.unpin || options.runNow))
    throw usageError('Say which runs to change: give a key, or a filter such as --state.')
}

function isWanted(run: RunSummary, options: Options): boolean {
  if (options.stuck && !isStuck(run)) return false
  if ((options.pinnedTo ?? options.unpin) !== undefined && !isPinnedTo(run, options.pinnedTo)) return false
  // A parent continues by itself once its child is retried or cancelled.
  return !(options.stuck && (options.retry ?? options.cancel) && run.stuckChild !== undefined)
}

async function* searchedPages(runs: Finder, options: Options): AsyncGenerator<readonly RunSummary[]> {
  const { after, ...filter } = filterOf(options)
  let count = 0
  let notedAtMs = Date.now()
  let skipped: RunSearchPage['skipped']
  for await (const page of runs.search({ ...filter, cursor: after, limit: options.limit })) {
    skipped = page.skipped
    const wanted = page.runs.filter((run) => isWanted(run, options))
    if (wanted.length > 0) yield wanted
    count += page.runs.length
    const searched = `Searched ${counted(page.scanned, 'run')}`
    if (page.cursor === undefined) {
      if (options.json !== true) note(`${searched}; there are no ${count === 0 ? 'such runs' : 'more'}.`)
    } else if (count === options.limit || Date.now() - notedAtMs >= noteEveryMs) {
      const reached = page.reachedMs === undefined ? '' : `, back to ${timeText(page.reachedMs)}`
      note(`${searched}${reached}.${page.cursor && ` To continue from here: --after ${shellWord(page.cursor)}`}`)
      notedAtMs = Date.now()
    }
  }
  if (skipped?.large)
    note(`Skipped the values over 64 KiB of ${counted(skipped.large, 'run')}. Find those by key or tag.`)
  if (skipped?.unreadable)
    note(`Skipped ${counted(skipped.unreadable, 'run')} that cannot be read: see "cardumen work damaged".`)
  if (count === 0 && filter.redact !== false && options.json !== true)
    note('Hidden fields, such as passwords, were not searched. --reveal searches them too.')
}

async function* pagesOf(runs: Finder, options: Options, size: number): AsyncGenerator<readonly RunSummary[]> {
  if (options.search !== undefined) return yield* searchedPages(runs, options)
  const page: RunSummary[] = []
  let count = 0
  let last = ''
  let hasMore = false
  for await (const run of runs.list(filterOf(options))) {
    if (!isWanted(run, options)) continue
    hasMore = count++ === options.limit
    if (hasMore) break
    last = run.key
    page.push(run)
    if (page.length === size) yield page.splice(0)
  }
  if (page.length > 0) yield page
  if (count === 0 && options.json !== true) note('There are no such runs.')
  if (hasMore) note(`There are more: raise --limit, or continue with --after ${shellWord(last)}`)
}

/** The hash of a commit or a work (hexadecimal), or of a module (27 characters). */
const hashPattern = /^(?:[0-9a-f]{16,}|[\w-]{27})$/

/** `work releases` shows the first 8 characters of a hash. */
function isPinnedTo({ pinnedTo, state }: RunSummary, wanted = pinnedTo): boolean {
  if (pinnedTo === undefined || state === 'done') return false
  return (
    pinnedTo === wanted ||
    (hashPattern.test(pinnedTo) && wanted !== undefined && wanted.length >= 8 && pinnedTo.startsWith(wanted))
  )
}

async function list(runs: Finder, options: Options): Promise<void> {
  const limited = options.json === true ? options : { ...options, limit: options.limit ?? tableRowsDefault }
  await printRuns(pagesOf(runs, limited, rowsPerPage), options)
}

async function printRuns(pages: AsyncIterable<readonly RunSummary[]>, options: Options): Promise<void> {
  const advice = new Set<string>()
  let count = 0
  for await (const page of pages) {
    const isOnlyPage = count === 0 && page.length < rowsPerPage && options.search === undefined
    const columns = isOnlyPage ? runColumnsFor(page) : runColumns
    print(
      options.json === true
        ? page.map((run) => JSON.stringify(run)).join('\n')
        : tableOf(columns, page, { hasHeading: count === 0 }),
    )
    for (const run of page) if (isStuck(run)) advice.add(adviceFor(run, 'KEY'))
    if (page.some((run) => run.owedUndos !== undefined)) advice.add(undoAdviceFor(undefined))
    count += page.length
    await outputDrained()
  }
  if (options.json !== true) for (const text of advice) note(text)
  if (options.dryRun) note(`This would apply to ${counted(count, 'run')}. Nothing was changed.`)
}

/** The pages without the runs that a retry leaves out. It adds those to `leftOut`. */
/** A change under a generated key would reach the run that has left that key, which the filter has not chosen. */
async function* pagesToChange(system: System, options: Options): AsyncGenerator<readonly RunSummary[]> {
  for await (const page of pagesOf(finderOf(system, options), options, rowsPerPage)) {
    const runs = page.filter(({ continuesAs }) => continuesAs === undefined)
    if (runs.length > 0) yield runs
  }
}

async function* pagesToRetry(
  system: System,
  options: Options,
  leftOut: UnchangedRun[],
): AsyncGenerator<readonly RunSummary[]> {
  const unless = exclusionsFor(options.include, options.state)
  for await (const page of pagesToChange(system, options)) {
    const candidates = page.filter((run) => run.state === 'failed' || run.state === 'cancelled' || isStuck(run))
    const excluded = new Set<string>()
    for (const some of chunksOf(candidates, changesAtOnce)) {
      const previews = await Promise.all(
        some.map(({ key }) => system.internals.work.runs.previewExclusion(key, unless)),
      )
      for (const run of previews.filter((each) => each !== undefined)) {
        leftOut.push(run)
        excluded.add(run.key)
      }
    }
    if (excluded.size < page.length) yield page.filter(({ key }) => !excluded.has(key))
  }
}

/** Finds all runs first, so that those which match later, also because of the change, are left alone. */
async function changeAll(system: System, options: Options): Promise<number | void> {
  const unchanged: UnchangedRun[] = []
  const pages = options.retry ? pagesToRetry(system, options, unchanged) : pagesToChange(system, options)
  if (options.dryRun) {
    await printRuns(pages, options)
    return noteLeftOut(unchanged)
  }
  const listed: string[] = []
  const programs: string[] = []
  for await (const page of pages) {
    for (const { key } of page) listed.push(key)
    programs.push(...programsAffected(page, options))
  }
  const { withoutAwaitedHeirs } = await import('../../work/runs/client.ts')
  const tag = (options.cancel ?? options.retry) ? options.tag : undefined
  const found = (await withoutAwaitedHeirs(system.internals.member.engine, listed, tag)).map((key) => ({ key }))
  const reachesColleague = await noteOwners(system, programs)
  for (const run of unchanged) printChange(run.key, run, options)
  await noteUndos(
    system,
    found.map(({ key }) => key),
    options,
  )
  const title = `${verbOf(options)} ${counted(found.length, 'run')}`
  if (options.yes !== true) await confirmMany(`${title}?`, found.length, reachesColleague)
  // Each retry checks again, since a run may be cancelled or forked while the question is open.
  const action = { ...options, unless: exclusionsFor(options.include, options.state) }
  using interruption = new Interruption()
  using bar = new ProgressBar(title, found.length)
  for (let start = 0; start < found.length; start += changesAtOnce) {
    if (interruption.signal.aborted) return interruption.exitCode
    bar.advanceTo(start)
    const some = found.slice(start, start + changesAtOnce)
    unchanged.push(...(await changeSome(system.runs, some, action, () => bar.clear())))
  }
  bar.clear()
  noteLeftOut(unchanged)
}

function programsAffected(runs: readonly RunSummary[], { retry }: Options): string[] {
  return runs.filter(({ endedAtMs }) => retry || endedAtMs === undefined).flatMap((run) => programNameOf(run) ?? [])
}

async function noteUndos({ internals }: System, keys: readonly string[], { cancel, force }: Options): Promise<void> {
  if (!cancel || force) return
  const { runsThatWouldUndo } = await import('../../work/runs/read/inspect.ts')
  const undoing: string[] = []
  for (const some of chunksOf(keys, changesAtOnce))
    undoing.push(...(await runsThatWouldUndo(internals.member.engine, some)))
  if (undoing.length === 0) return
  note(`A cancellation runs the undos of ${someOf(undoing)}.`)
  note('--force leaves them owed. In a copy of the database, use "cardumen work discard" instead.')
}

async function cancelWithDescendants(system: System, options: Options): Promise<void> {
  const { onlyTagOf } = await import('../../work/runs/read/inspect.ts')
  const { stuck, pinnedTo, limit, force } = options
  const keys: string[] = []
  const programs: string[] = []
  for await (const page of pagesOf(finderOf(system, options), options, rowsPerPage)) {
    for (const { key } of page) keys.push(key)
    programs.push(...programsAffected(page, options))
  }
  const reachesColleague = await noteOwners(system, programs)
  await noteUndos(system, keys, options)
  if (options.yes !== true)
    await confirmMany(`Cancel ${counted(keys.length, 'run')} with all descendants?`, keys.length, reachesColleague)
  const tag = (stuck ?? pinnedTo ?? limit) === undefined ? onlyTagOf(filterOf(options)) : undefined
  const { cancelled, unreadable } = await system.runs.cancel(tag === undefined ? keys : { tag }, {
    descendants: true,
    force,
    timeoutMs: Infinity,
  })
  for (const key of cancelled) printChange(key, true, options)
  if (unreadable.length > 0)
    note(`Skipped ${counted(unreadable.length, 'run')} that cannot be read: see "cardumen work damaged".`)
}

/** Without a limit, a table has all steps, and is printed a page at a time. */
async function show(
  describe: (range: DescribeOptions) => Promise<RunDescription>,
  { json, limit, after }: Options,
): Promise<void> {
  const stepsLimit = limit ?? (json === true ? undefined : rowsPerPage)
  const run = await describe({ stepsLimit, stepsAfter: after })
  if (json === true) return print(JSON.stringify(plain(run, false, errorFacts)))
  const facts = Object.entries({
    key: run.key,
    function: `${run.functionName} in ${run.module}`,
    state: run.isCancelling ? `${run.state}, asked to cancel` : run.state,
    pause: run.pause,
    problem: run.problem,
    warning: run.warning,
    'to undo': run.owedUndos?.map(stepLabelOf).join(', '),
    progress: valueText(run.progress),
    member: run.member,
    parent: run.parent,
    'fork of': run.forkedFrom,
    replaced: run.replacedBy && `by ${run.replacedBy}`,
    'old key': run.movedFrom,
    tags: run.tags?.join(', '),
    awaits: awaitedText(run),
    queue: run.queue,
    group: run.group,
    priority: run.priority?.toString(),
    attempt: attemptText(run),
    started: timeText(run.startedAtMs),
    wakes: timeText(run.wakeAtMs),
    deadline: timeText(run.deadlineAtMs),
    ended: timeText(run.endedAtMs),
    'pinned to': run.pinnedTo,
    versions: run.versions.join(', '),
    carried: valueText(run.carried),
    ...valueTexts(run),
  })
  if (run.refusedMessages !== undefined)
    facts.push(['refused', `${run.refusedMessages.count}, last: ${run.refusedMessages.lastReason}`])
  for (const { name, value } of run.messages) facts.push(['unread', `${name} ${valueText(value)}`])
  for (const text of revealedVariables(run.input)) facts.push(['variable', text])
  printFacts(facts)
  if (run.steps.length > 0) print(`\n${tableOf(stepColumns, run.steps)}`)
  let stepsAfter = run.stepsCursor
  if (limit !== undefined && stepsAfter !== undefined)
    note(`There are more steps: raise --limit, or continue with --after ${shellWord(stepsAfter)}`)
  while (limit === undefined && stepsAfter !== undefined) {
    await outputDrained()
    const { steps, stepsCursor } = await describe({ stepsLimit, stepsAfter })
    print(tableOf(stepColumns, steps, { hasHeading: false }))
    stepsAfter = stepsCursor
  }
  if (run.owingChild !== undefined) note(undoAdviceFor(run.owingChild))
  else if (isStuck(run)) note(adviceFor(run, run.key))
  if (run.owedUndos !== undefined) note(undoAdviceFor(run.key, run.owedUndos))
}

/** A run that has ended is not stuck, even if it has a `problem`, which then describes what it left behind. */
function isStuck({ problem, endedAtMs }: RunSummary): boolean {
  return problem !== undefined && endedAtMs === undefined
}

function adviceFor({ state, stuckChild, functionName, pinnedTo }: RunSummary, key: string): string {
  if (stuckChild !== undefined) return '\nA run that waits for another continues by itself when that one does.'
  if (functionName === '') return '\nTo see and remove rows that cannot be read: cardumen work damaged'
  const command = (flags: string): string =>
    `cardumen work runs ${key.startsWith('-') ? `${flags} ${lastArgument(key)}` : `${shellWord(key)} ${flags}`}`
  const advice = (...lines: string[]): string => `\n${lines.join('\n  ')}`
  if (pinnedTo !== undefined)
    return advice(
      'A pinned run needs its release, also to clean up after a cancellation or its deadline. Without it:',
      `continue on the newest code: ${command('--unpin')}`,
      `or give it up: ${command('--cancel --force')}`,
    )
  if (state === 'stopped')
    return advice(
      'To continue a stopped run:',
      `deploy code that it fits; after any other cause: ${command('--retry')}`,
      `or drop the missing steps: ${command('--retry --skip-unasked')}`,
      `or give it up: ${command('--cancel')}`,
    )
  return advice(
    'If no member can take the run:',
    'deploy code that it fits, or start a member that has it: cardumen up',
    `or move it to the code on this host: ${command('--retry')}`,
    `or give it up: ${command('--cancel --force')}`,
  )
}
