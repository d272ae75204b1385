/** What tools may read of runs, and their purge. It needs only the engine, so it also works when that is too full to join. */
import { ignoreCardumenError } from '../../../../base/cardumen-error.ts'
import { type Address, memberOf } from '../../../../base/identifiers.ts'
import { entriesAt, entriesOf } from '../../../../kernel/engine-rows.ts'
import { objectOf, optional, text } from '../../../../kernel/schemas.ts'
import { type Engine, type Entry, keyBytesMax } from '../../../../platform/engine.ts'
import type { Entry as JournalEntry, RunHistory } from '../../../../platform/journal.ts'
import { continuedCountOf } from '../../../../platform/run-output.ts'
import { type RowTable, valueOf } from '../../../../store/rows.ts'
import type { Contents } from '../../../contents/client.ts'
import { type Candidate, candidatesOf, forgetCandidates } from './indexes.ts'
import { retryingOf } from './backoffs.ts'
import { failureTextOf } from '../state/failure-text.ts'
import { readHead } from '../state/output-rows.ts'
import { repairIndexRows } from '../state/index-repair.ts'
import { modulePrefix } from '../state/interface.ts'
import { unreadOf } from '../state/messages.ts'
import { purgeRuns } from '../state/retention.ts'
import {
  countOfRuns,
  encodeRun,
  existingRun,
  flawOf,
  hasEnded,
  type InboxItem,
  inboxItemOf,
  inboxPrefixOf,
  isUntouched,
  jobsOf,
  journalIdOf,
  journalParts,
  livePrefix,
  pointerOf,
  readableRunOf,
  readableRunsAt,
  readJournal,
  readRun,
  readRunEntries,
  runBehind,
  type RunEntry,
  runKeyOf,
  runOf,
  runPrefix,
  type RunRow,
  type StoredEntry,
  type StoredRun,
  tagPrefixOf,
  unlessUnreadable,
} from '../state/rows.ts'
import { readSteps, shown, type StepRange } from './step-pages.ts'
import { type Holdup, holdupOf, type ProblemOf, type Situation } from './stuck-children.ts'
import type { RunDescription, RunFilter, RunSummary } from '../../types.ts'
import { unpack } from '../state/segments.ts'
import { drawnKeysOf, isSegmentKey, segmentOfDrawnKey } from '../state/segment-keys.ts'
import { compareCodePoints } from '../../../../base/text.ts'
import { enter } from '../state/transitions.ts'

export { candidatesOf, countOfRuns, drawnKeysOf, existingRun, isSegmentKey, readRunEntries, runPrefix, unreadOf }
export type { StoredRun }
export { type StepChoice, type TimedStep, Timeline, type TimelinePage } from './timeline.ts'
export { Versions } from '../code/versions.ts'
export { afterExecution, arrivalOf, attemptLimitOf, awaitsAny } from '../state/decisions.ts'
export type { Outcome, Suspension } from '../../../../platform/journal.ts'
export { stepsOfJournal } from './step-pages.ts'
export { removeDamagedRow, type UnreadableRow, unreadableRows } from './damaged-rows.ts'
export { type VersionInUse, versionsInUse } from './release-listing.ts'
export {
  forgetMove,
  knownModules,
  laterNamesOf,
  latestNameOf,
  moveRuns,
  readMoves,
  recordMove,
  runsOfModule,
} from '../code/module-moves.ts'
export { countRuns, failedRuns, headsOfParts, type RunCounts, stuckRuns } from './indexes.ts'
export { isDelayed } from './backoffs.ts'
export { failingRuns } from './indexes.ts'
export { wholeValueOf } from './whole-values.ts'
export { holdupBy } from './stuck-children.ts'
export { unpinnableProblemOf } from '../code/pins.ts'
export { isPinned } from '../../replay/pinned.ts'

const runsPerPage = 128
const purgeAttempts = 3
const membersPerRunMax = 4
/**
 * How many keys a listing may take from the indexes, by the number of pages that it has scanned. A caller that wants the
 * first few of many matches is served sooner by the scan.
 */
const candidatesMaxAfterPages: Readonly<Record<number, number>> = { 0: 1_000, 4: 20_000 }
/** The scan of a tag or a prefix may end with its first page. */
const narrowedMaxAfterPages: typeof candidatesMaxAfterPages = { 0: runsPerPage, 1: 1_000, 4: 20_000 }

function matches(
  { state, functionName, tag }: RunFilter,
  row: Pick<RunRow, 'functionName' | 'tags'> & { readonly state: Pick<RunRow['state'], 'kind'> },
): boolean {
  if (tag !== undefined && row.tags?.includes(tag) !== true) return false
  return (state ?? row.state.kind) === row.state.kind && (functionName ?? row.functionName) === row.functionName
}

function isInRange({ prefix = '', after = '' }: RunFilter, key: string): boolean {
  return key.startsWith(prefix) && compareCodePoints(key, after) > 0
}

/** Why the run cannot continue, as far as its own row tells. */
export function storedProblemOf({ state }: Pick<RunRow, 'state'>): string | undefined {
  return state.kind === 'stopped' ? state.message : 'trouble' in state ? state.trouble : undefined
}

/** @throws CardumenError `run-unknown`, `option-invalid`; `state-damaged` or `state-newer` for the run's own row. */
export async function describeRun(
  engine: Engine,
  key: string,
  range: StepRange = {},
  problemOf: ProblemOf = storedProblemOf,
): Promise<RunDescription> {
  const run = await existingRun(engine, key)
  const { steps, cursor, problem } = await readSteps(engine, run, range)
  const outline = await outlineOf(engine, run, problemOf, problem)
  return { ...outline, steps, ...(cursor !== undefined && { stepsCursor: cursor }) }
}

/** The description without the steps. */
export async function outlineOf(
  engine: Engine,
  run: StoredRun,
  problemOf: ProblemOf,
  journalProblem: string | undefined,
): Promise<Omit<RunDescription, 'steps'>> {
  const [stuck, inbox, head] = await Promise.all([
    problemFieldsOf(engine, run, problemOf),
    readableInbox(engine, run.key),
    run.row.hasOutput && readHead(engine, run.key).catch(unlessUnreadable),
  ])
  const isAsked = inbox.items.some(({ kind }) => kind === 'cancel')
  const { input, state, versions, failures, continuation, instance, unfinished } = run.row
  const leftovers = hasEnded(state) ? [unfinished, unreadOf(inbox.items)].filter(Boolean).join(' ') : ''
  return {
    ...summaryOf(run, stuck.problem ?? journalProblem ?? inbox.problem ?? (leftovers || undefined)),
    input: shown(input),
    ...(instance !== undefined && { instance }),
    ...(continuation !== undefined && {
      continued: {
        count: continuedCountOf(continuation.generation, instance),
        functionName: continuation.functionName,
        input: shown(continuation.input),
      },
    }),
    ...(hasEnded(state) && { [state.kind === 'done' ? 'result' : 'error']: shown(state.value) }),
    ...(!hasEnded(state) && failures?.error !== undefined && { error: shown(failures.error) }),
    versions,
    messages: inbox.items
      .filter((item) => item.kind === 'message')
      .map(({ name, value, atMs }) => ({ name, value: shown(value), sentAtMs: atMs })),
    ...stuck,
    ...(head?.progress !== undefined && { progress: shown(head.progress) }),
    isCancelling: !hasEnded(state) && (isAsked || (await hasTimedOut(engine, run))),
  }
}

/** The stored offset, without the run's instance. It is 0 if the run has emitted nothing. */
export async function lastEventOffset(engine: Engine, key: string): Promise<number> {
  return (await readHead(engine, key).catch(unlessUnreadable))?.events.last ?? 0
}

/** A request to cancel stays in the inbox, but only the journal tells of a cancellation by the deadline. */
async function hasTimedOut(engine: Engine, { key, row }: StoredRun): Promise<boolean> {
  if (row.deadlineAtMs === undefined) return false
  let lastOrder: StoredEntry | undefined
  try {
    for await (const entries of journalParts(engine, key, row))
      lastOrder = entries.findLast(({ kind }) => kind === 'cancelled' || kind === 'retried') ?? lastOrder
  } catch (error) {
    unlessUnreadable(error)
  }
  return lastOrder?.kind === 'cancelled'
}

async function problemFieldsOf(
  engine: Engine,
  run: StoredRun,
  problemOf: ProblemOf,
): Promise<Partial<Holdup> & Pick<RunSummary, 'retrying'>> {
  const problem = await problemOf(run.row)
  if (problem !== undefined) return { problem }
  const retrying = await retryingOf(engine, run)
  return { ...(await holdupOf(engine, run, problemOf)), ...(retrying && { retrying }) }
}

async function readableInbox(engine: Engine, key: string): Promise<{ items: InboxItem[]; problem?: string }> {
  const inbox: { items: InboxItem[]; problem?: string } = { items: [] }
  for await (const entry of entriesOf(engine, inboxPrefixOf(key))) {
    const flaw = flawOf(() => inbox.items.push(inboxItemOf(entry)))
    if (flaw !== undefined) inbox.problem ??= flaw.message
  }
  return inbox
}

/** A run that cannot be read counts as stopped, and has no function. */
export async function summariesOf(
  engine: Engine,
  entries: readonly Entry[],
  filter: RunFilter,
  problemOf: ProblemOf,
): Promise<RunSummary[]> {
  const runs = entries.map((entry) => ({ entry, run: readableRunOf(entry) }))
  return await Promise.all(
    runs
      .filter(({ run }) => matches(filter, run?.row ?? { state: { kind: 'stopped' }, functionName: '' }))
      .map(async ({ entry, run }) =>
        run === undefined
          ? summaryOfUnreadable(entry)
          : { ...summaryOf(run), ...(await problemFieldsOf(engine, run, problemOf)) },
      ),
  )
}

function summaryOfUnreadable(entry: Entry): RunSummary & { readonly problem: string } {
  const problem = flawOf(() => runOf(entry))?.message ?? ''
  return { key: keyOfRun(entry), module: '', functionName: '', state: 'stopped', startedAtMs: 0, problem }
}

export async function* listRuns(engine: Engine, filter: RunFilter): AsyncGenerator<RunSummary> {
  for await (const entries of pagesOfRuns(engine, filter))
    yield* await summariesOf(engine, entries, filter, storedProblemOf)
}

/** Removes the ended runs that match and that `isChosen` accepts, and yields their number page by page. */
export async function* purgeMatching(
  engine: Engine,
  filter: RunFilter,
  isChosen: (run: RunSummary) => boolean,
): AsyncGenerator<number> {
  const isPurged = (run: StoredRun): boolean =>
    hasEnded(run.row.state) && isInRange(filter, run.key) && matches(filter, run.row) && isChosen(summaryOf(run))
  for await (const page of pagesOfRuns(engine, filter)) {
    let chosen = page.flatMap((entry) => readableRunOf(entry) ?? []).filter(isPurged)
    // Runs are removed in groups, and one that has changed holds back its group.
    for (let attempt = 0; chosen.length > 0 && attempt < purgeAttempts; attempt++) {
      const whole = chosen.filter(({ segment }) => segment === undefined)
      for (const key of new Set(chosen.flatMap(({ segment }) => segment ?? []))) {
        const segment = await readRun(engine, key)
        if (segment !== undefined && jobsOf(segment).every(isPurged)) whole.push(segment)
        else await unpack(engine, key)
      }
      const count = await purgeRuns(engine, whole)
      yield count
      if (count === countOfRuns(whole) && chosen.every(({ segment }) => segment === undefined)) break
      const again = await Promise.all(chosen.map(({ key }) => readRun(engine, key).catch(unlessUnreadable)))
      chosen = again.filter((run) => run !== undefined).filter(isPurged)
    }
  }
}

async function* pagesOfRuns(engine: Engine, filter: RunFilter): AsyncGenerator<readonly Entry[]> {
  for (let read: PageReader | undefined = readerOf(engine, filter); read !== undefined; ) {
    const { entries, next }: ListedPage = await read()
    yield entries
    read = next
  }
}

/** Reads one page of a listing. It may be called again after it has failed. */
export type PageReader = () => Promise<ListedPage>

interface ListedPage {
  /** The rows of the page, some of which may not match the filter. */
  readonly entries: readonly Entry[]
  readonly next: PageReader | undefined
}

/** Reads the first page of a listing: from the indexes if they tell the matches, and otherwise by a scan. */
export function readerOf(engine: Engine, filter: RunFilter, pagesScanned = 0): PageReader {
  return async () => {
    const { tag, prefix = '' } = filter
    const isNarrowed = tag !== undefined || prefix !== ''
    const countMax = (isNarrowed ? narrowedMaxAfterPages : candidatesMaxAfterPages)[pagesScanned]
    const found = countMax === undefined ? undefined : await candidatesOf(engine, filter, countMax)
    const candidates = found?.filter(({ key }) => isInRange(filter, key))
    if (candidates !== undefined) return await pageOfCandidates(engine, await withTag(engine, candidates, tag), 0)
    const { entries, last } = await pageOfRuns(engine, filter)
    const next = last === undefined ? undefined : readerOf(engine, { ...filter, after: last }, pagesScanned + 1)
    return { entries, next }
  }
}

async function withTag(engine: Engine, all: Candidate[], tag: string | undefined): Promise<Candidate[]> {
  if (tag === undefined) return all
  const tagKeyOf = ({ key }: Candidate): string => tagPrefixOf(tag) + key
  const tagged = new Set((await entriesAt(engine, all.map(tagKeyOf))).map(({ key }) => key))
  return all.filter((each) => tagged.has(tagKeyOf(each)))
}

async function pageOfCandidates(engine: Engine, all: readonly Candidate[], start: number): Promise<ListedPage> {
  const end = start + runsPerPage
  const some = all.slice(start, end)
  // The segments come first: once one is gone, its jobs have their own rows.
  const segments = await readRunEntries(engine, [...new Set(some.flatMap(({ key }) => segmentOfDrawnKey(key) ?? []))])
  const runs = new Map(segments.flatMap(runEntriesOf).map((entry) => [keyOfRun(entry), entry]))
  const others = some.map(({ key }) => key).filter((key) => !runs.has(key))
  for (const entry of await withJobs(engine, await readRunEntries(engine, others))) runs.set(keyOfRun(entry), entry)
  const gone = some.filter(({ key }) => !runs.has(key))
  await forgetCandidates(engine, gone)
  const next = end < all.length ? () => pageOfCandidates(engine, all, end) : undefined
  return { entries: some.flatMap(({ key }) => runs.get(key) ?? []), next }
}

export interface RunPage {
  readonly entries: readonly Entry[]
  /** The key of the last run that was looked at, if more follow. */
  readonly last: string | undefined
}

/** The first rows by `tag`, `prefix` and `after`. A tag's index may lead to runs that no longer have it. */
export async function pageOfRuns(engine: Engine, filter: RunFilter): Promise<RunPage> {
  const { tag, prefix = '', after = '' } = filter
  const table = tag === undefined ? runPrefix : tagPrefixOf(tag)
  const stem = (tag === undefined ? segmentOfDrawnKey(prefix)?.slice(0, -1) : undefined) ?? prefix
  const { entries, more } = await engine.list(table + stem, { after: table + after, entriesMax: runsPerPage })
  const keys = entries.map(({ key }) => key.slice(table.length))
  const last = more ? keys.at(-1) : undefined
  if (tag === undefined || keys.length === 0)
    return { entries: (await withJobs(engine, entries)).filter((entry) => isInRange(filter, keyOfRun(entry))), last }
  const runs = (await readRunEntries(engine, keys)).filter((entry) => pointerOf(entry) === undefined)
  // An earlier release removes a run without these rows, as does the removal of a damaged run.
  const found = new Set(runs.map(keyOfRun))
  const gone = keys.filter((key) => !found.has(key))
  const indexKeys = gone.map((key) => table + key)
  if (gone.length > 0) await repairIndexRows(engine, gone, indexKeys).catch(ignoreCardumenError)
  return { entries: runs, last }
}

/** The rows of the runs that a row holds: its own, those of a segment's jobs, or none for a pointer. */
export function runEntriesOf(entry: Entry): RunEntry[] {
  if (!isSegmentKey(keyOfRun(entry))) return pointerOf(entry) === undefined ? [entry] : []
  const segment = readableRunOf(entry)
  return segment === undefined ? [entry] : jobsOf(segment).map((job) => entryOf(job, entry))
}

function entryOf({ key, row, revision, segment }: StoredRun, source: Entry): RunEntry {
  return { ...source, key: runKeyOf(key), value: encodeRun(row), revision, segment }
}

/** Keeps the order of keys: the jobs of a segment come in its place, or in those of their pointers. */
async function withJobs(engine: Engine, entries: readonly Entry[]): Promise<RunEntry[]> {
  const segments = await readableRunsAt(engine, [...new Set(entries.flatMap((entry) => pointerOf(entry) ?? []))])
  const jobs = new Map(segments.flatMap(jobsOf).map((job) => [job.key, job]))
  const runs: RunEntry[] = []
  for (const entry of entries) {
    const key = keyOfRun(entry)
    if (pointerOf(entry) !== undefined) {
      const run = jobs.get(key) ?? (await runBehind(engine, entry).catch(unlessUnreadable))
      if (run !== undefined) runs.push(entryOf(run, entry))
    } else if (!isSegmentKey(key) || drawnKeysOf(key) !== undefined || readableRunOf(entry) === undefined)
      runs.push(...runEntriesOf(entry))
  }
  return runs
}

export interface IndexedRun {
  readonly summary: RunSummary
  /** The time of the run's end, or else of its start. */
  readonly atMs: number
  /** The revision at which the run was created, or has ended. */
  readonly since: number
  readonly segment?: string | undefined
  /** The id of its queue. */
  readonly queue?: string | undefined
  /** The key of the run that has started it, if that wants its outcome. */
  readonly awaiter?: string | undefined
  /** The last members that were seen to work on it, in order. */
  readonly members: readonly string[]
  /** Undefined once the run has ended. Runs with the same `id` have the same problem, or none. */
  readonly situation: (Situation & { readonly id: string }) | undefined
}

export function indexedRunOf(entry: RunEntry, before?: IndexedRun): IndexedRun {
  const run = readableRunOf(entry)
  if (run === undefined) {
    const summary = summaryOfUnreadable(entry)
    const situation = { state: enter.stopped(0, summary.problem), module: '', id: entry.key }
    return { summary, atMs: 0, since: entry.createdRevision, members: [], situation }
  }
  const { state, module, tail, job, formerJob, parent, startedAtMs, pin } = run.row
  const isEnded = hasEnded(state)
  const owner = state.kind === 'running' ? state.owner : undefined
  const cause = storedProblemOf(run.row) ?? owner
  const recorders = before?.members.length ? [...before.members, tail.at(-1)?.member] : tail.map(({ member }) => member)
  const members = [...recorders, owner && memberOf(owner)].filter((member) => member !== undefined)
  return {
    summary: summaryOf(run),
    atMs: isEnded ? state.atMs : startedAtMs,
    since: isEnded ? entry.revision : before?.situation === undefined ? entry.createdRevision : before.since,
    segment: run.segment,
    queue: (job ?? formerJob)?.queue,
    awaiter: parent?.awaits === true ? parent.key : undefined,
    members: members.filter((member, at) => members.indexOf(member, at + 1) < 0).slice(-membersPerRunMax),
    situation: isEnded
      ? undefined
      : { state, module, job, pin, id: `${state.kind} ${module} ${job?.queue} ${pin?.version} ${cause}` },
  }
}

export function keyOfRun(row: Pick<Entry, 'key'>): string {
  return row.key.slice(runPrefix.length)
}

export const runningTable: RowTable<{ readonly key: string; readonly owner: Address }> = {
  prefix: livePrefix,
  read({ key }) {
    const end = key.indexOf('/', livePrefix.length)
    return { key: key.slice(end + 1), owner: key.slice(livePrefix.length, end) as Address }
  },
}

/** Undefined if there is no such run. `recorder` is the member that recorded its last step. */
export async function progressOf(
  engine: Engine,
  key: string,
): Promise<{ owner: Address | undefined; recorder: string | undefined; isEnded: boolean } | undefined> {
  const row = (await readRun(engine, key).catch(unlessUnreadable))?.row
  if (row === undefined) return undefined
  const { state, tail } = row
  const owner = state.kind === 'running' ? state.owner : undefined
  return { owner, recorder: tail.at(-1)?.member, isEnded: hasEnded(state) }
}

const moduleRow = objectOf({ digest: text(keyBytesMax), host: optional(text(keyBytesMax)) })

/** The current version of each module; undefined for a row that cannot be read. */
export const moduleTable = {
  prefix: modulePrefix,
  read(entry: Entry) {
    const row = valueOf(moduleRow, entry)
    return row && { module: entry.key.slice(modulePrefix.length), version: row.digest, host: row.host }
  },
}

function summaryOf({ key, row }: StoredRun, problem?: string): RunSummary {
  const { module, functionName, state, startedAtMs, deadlineAtMs, parent, retries, failures } = row
  const job = row.job ?? row.formerJob
  return {
    key,
    module,
    functionName,
    state: state.kind,
    startedAtMs,
    ...(hasEnded(state) && { endedAtMs: state.atMs }),
    ...(state.kind === 'waiting' &&
      state.wakeAtMs !== undefined &&
      row.delayMs !== Infinity && { wakeAtMs: state.wakeAtMs }),
    ...(state.kind === 'running' && { member: memberOf(state.owner) }),
    ...(deadlineAtMs !== undefined && { deadlineAtMs }),
    ...(parent !== undefined && { parent: parent.key }),
    ...(row.tags !== undefined && { tags: row.tags }),
    ...(row.forkedFrom !== undefined && { forkedFrom: row.forkedFrom.key }),
    ...(row.pin !== undefined && { pinnedTo: row.pin.release ?? row.pin.version }),
    ...(job !== undefined && { priority: job.priority, ...(job.group !== '' && { group: job.group }) }),
    ...(retries !== undefined && { attempt: (failures?.count ?? 0) + 1 }),
    ...(problem !== undefined && { problem }),
    ...(state.kind === 'failed' && { failure: failureTextOf(state.value) }),
  }
}

/** A run with all that a replay needs, for a tool that replays it elsewhere. */
export interface SavedRun
  extends Pick<RunHistory, 'key' | 'input' | 'journal' | 'attempt' | 'attempts' | 'startedAtMs'> {
  readonly module: string
  /** The function that the run is in, which `step.continueAs` changes. */
  readonly functionName: string
}

/** The runs that have not ended, in the order of their rows. For a row that cannot be read, only the key of its run. */
export async function* liveRuns(engine: Engine): AsyncGenerator<StoredRun | string> {
  for await (const entry of entriesOf(engine, runPrefix)) {
    if (pointerOf(entry) !== undefined) continue
    const run = readableRunOf(entry)
    if (run === undefined) yield keyOfRun(entry)
    else if (!hasEnded(run.row.state)) yield* jobsOf(run)
  }
}

/**
 * The input is left empty if the run has no records.
 * @returns undefined if the run was removed, or has dropped these records, while they were read.
 * @throws CardumenError `state-damaged`, `state-newer`, `content-missing`.
 */
export async function savedRunOf(
  engine: Engine,
  contents: Pick<Contents, 'load'>,
  { key, row }: StoredRun,
): Promise<SavedRun | undefined> {
  const { functionName, input } = row.continuation ?? row
  const head = {
    key,
    module: row.module,
    functionName,
    attempt: (row.failures?.count ?? 0) + 1,
    attempts: row.retries?.attempts,
    startedAtMs: row.startedAtMs,
  }
  if (isUntouched(row)) return { ...head, input: new Uint8Array(0), journal: [] }
  const isCurrent = async (): Promise<boolean> => {
    const now = await readRun(engine, key)
    return now !== undefined && now.row.isBeingRemoved !== true && journalIdOf(now) === journalIdOf({ row })
  }
  try {
    const journal: JournalEntry[] = []
    for (const entry of await readJournal(engine, key, row))
      journal.push('value' in entry ? { ...entry, value: await contents.load(entry.value) } : entry)
    const saved = { ...head, input: await contents.load(input), journal }
    return row.pages === 0 || (await isCurrent()) ? saved : undefined
  } catch (error) {
    if (await isCurrent()) throw error
    return undefined
  }
}
