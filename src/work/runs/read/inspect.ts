/** Reads and purges runs for tools. It needs no member, so it works even when the engine is too full to join. */
import { type Address, memberOf } from '../../../base/identifiers.ts'
import { objectOf, optional, text } from '../../../kernel/schemas.ts'
import { type Engine, type Entry, keyBytesMax } from '../../../platform/engine.ts'
import type { Entry as JournalEntry, RunHistory } from '../../model/journal.ts'
import { continuedCountOf } from '../../../platform/run-output.ts'
import { rowNameOf, type RunEntry } from '../../../platform/run-store.ts'
import { valueOf } from '../../../core/store/row-formats.ts'
import type { Contents } from '../../../core/contents/client.ts'
import {
  inboxItemOf,
  inboxPrefix,
  journalParts,
  partsBelow,
  readableJournal,
  readJournal,
  rowOfPart,
} from '../state/run-parts.ts'
import { priorityOf } from '../../model/job-options.ts'
import { isDelayed, mayRunNow, retryingOf } from './backoffs.ts'
import { cutOffProblemOf } from '../state/crash-counts.ts'
import { failureTextOf } from '../state/run-failure-text.ts'
import { descendantPrefixesOf } from '../../replay/step-requests.ts'
import { mayDescendFrom } from '../state/run-ancestors.ts'
import { readHead } from '../state/output-rows.ts'
import { modulePrefix } from '../code/interface.ts'
import { unreadOf } from '../wait/inbox-messages.ts'
import {
  existingRun,
  flawOf,
  hasEnded,
  type InboxItem,
  isFinished,
  isUntouched,
  journalIdOf,
  laterKeyOf,
  readableRunOf,
  readableRunsAt,
  readableRunsOf,
  readRun,
  runOf,
  type RunRow,
  type StoredEntry,
  type StoredRun,
  unknownRun,
  unlessUnreadable,
} from '../state/rows.ts'
import { type Criteria, criteriaOf, membersOf, readVerdict, type Verdict } from './run-filter.ts'
import { pagesOfRuns } from './run-pages.ts'
import { Pauses } from './pauses.ts'
import { queueFieldOf } from './queue-of-run.ts'
import { awaitedMessagesOf, awaitingOf, isAwaitingMessage, unreadFieldOf } from './run-waits.ts'
import { searchPages } from './run-search.ts'
import { readSteps, shown, type StepRange } from './step-pages.ts'
import { readableRunsNamed } from './stored-keys.ts'
import { awaitedKeysOf, type Holdup, holdupOf, type ProblemOf, type Situation } from '../wait/stuck-children.ts'
import type { RunDescription, RunFilter, RunSearch, RunSearchPage, RunStatus, RunSummary } from '../../run-types.ts'
import { enter } from '../state/transitions.ts'
import { mayOwe, openUndosOf, owingText } from '../undos/owed-undos.ts'

export { startedForksOf } from '../state/fork-notes.ts'
export { movedPrefixOf } from '../state/moved-runs.ts'
export { criteriaOf, unreadOf }
export { findRun, withStoredKey } from './stored-keys.ts'
export { newestPages, type PageReader, pageOfRuns, pagesOfRuns, readerOf } from './run-pages.ts'
export { isCountable, selectorOf } from './run-filter.ts'
export type { Criteria, StoredRun }
export { type StepChoice, type TimedStep, Timeline, type TimelinePage } from './run-timeline.ts'
export { readDeclaration } from '../code/declarations.ts'
export { Versions } from '../code/module-versions.ts'
export { asShared, carriedByChild, decideChild, reportOf, retentionOfChild } from '../create/children.ts'
export { handlerInputOf, handlerKeyOf } from '../end/failure-handlers.ts'
export { onlyTagOf } from './strict-filter.ts'
export { isOver } from '../create/key-reuse.ts'
export { type EndedState, stoppedRun } from '../state/rows.ts'
export { afterExecution, arrivalOf, attemptLimitOf, awaitsAny } from '../decide/owner-decisions.ts'
export type { Outcome, Suspension } from '../../model/journal.ts'
export { stepsOfJournal } from './step-pages.ts'
export { removeDamagedRow, type UnreadableRow, unreadableRows } from './damaged-rows.ts'
export { releasedModules, type VersionInUse, versionsInUse } from './release-listing.ts'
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
import { failureOf } from '../state/run-facts.ts'
export { countRuns, failedRuns, failingRuns, lastEndMsOf, type RunCounts, stuckRuns, totalOf } from './run-survey.ts'
export { allOwedUndos } from '../undos/owed-undos.ts'
export { findRunDeadlocks, type RunCycle, type RunDeadlocks } from './deadlocks.ts'
export { Pauses }
export { isDelayed, retryingOf } from './backoffs.ts'
export { wholeValueOf } from './whole-values.ts'
export { holdupBy } from '../wait/stuck-children.ts'
export { unpinnableProblemOf } from '../code/pins.ts'
export { isPinned, schemaOf } from '../../replay/function-flags.ts'

const membersPerRunMax = 4
const childrenReadMax = 128

/** Why the run cannot continue, as far as its own row tells. */
export function storedProblemOf({ state }: Pick<RunRow, 'state'>): string | undefined {
  if (state.kind === 'stopped') return state.message
  return 'trouble' in state ? state.trouble : undefined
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
  const owing = await owingChildOf(engine, key, steps)
  return {
    ...outline,
    ...(owing !== undefined && {
      owingChild: owing.key,
      problem: `${outline.problem ?? ''} ${owing.text}`.trimStart(),
    }),
    steps,
    ...(cursor !== undefined && { stepsCursor: cursor }),
  }
}

/** By child, the run among `parents` that awaits it. It reads their journals, so it serves children that cannot be read. */
export async function awaitersAmong(engine: Engine, parents: readonly string[]): Promise<ReadonlyMap<string, string>> {
  const awaiters = new Map<string, string>()
  for (const parent of await readableRunsAt(engine, parents))
    for (const child of (await awaitedKeysOf(engine, parent).catch(unlessUnreadable)) ?? [])
      awaiters.set(child, parent.key)
  return awaiters
}

/** Names a descendant that owes an undo. It is looked up, so it disappears as soon as the undo is done or waived. */
export async function owingChildOf(
  engine: Engine,
  key: string,
  steps: readonly { readonly child?: string | undefined }[],
): Promise<{ readonly key: string; readonly text: string } | undefined> {
  const children = steps.flatMap(({ child }) => child ?? [])
  if (children.length === 0) return undefined
  const prefixes = descendantPrefixesOf(key)
  const pages = await Promise.all(
    prefixes.map((prefix) => engine.runs.find({ flag: 'owing', prefix }, { by: 'key', runsMax: childrenReadMax })),
  )
  const recorded = new Set(children)
  const runs = readableRunsOf(pages.flat()).filter((run) => recorded.has(run.key) || mayDescendFrom(run.row, key))
  const elsewhere = children.filter((child) => !prefixes.some((prefix) => child.startsWith(prefix)))
  if (elsewhere.length > 0) runs.push(...(await readableRunsAt(engine, elsewhere.slice(-childrenReadMax))))
  for (const { key: child, row } of runs)
    if (row.owedUndos !== undefined && row.parent !== undefined)
      return { key: child, text: `Its child ${JSON.stringify(child)} ${owingText(row.owedUndos)}` }
  return undefined
}

/** What an ended run has left over. Its last execution may have put the owed undos into words already. */
function leftoversOf({ unfinished = '', owedUndos = [] }: RunRow, inbox: readonly InboxItem[]): string {
  const isWorded = owedUndos.every(({ step, reason }) => reason !== 'continued' && unfinished.includes(`"${step}"`))
  return [!isWorded && `The run ${owingText(owedUndos)}`, unfinished, unreadOf(inbox)].filter(Boolean).join(' ')
}

/** The latest refused message, until the run receives a later one. */
function refusalOf({ refused, received }: RunRow): string | undefined {
  return refused?.received === received ? `The run has dropped a malformed message. ${refused.reason}` : undefined
}

/** The description without the steps. */
export async function outlineOf(
  engine: Engine,
  run: StoredRun,
  problemOf: ProblemOf,
  journalProblem: string | undefined,
): Promise<Omit<RunDescription, 'steps'>> {
  const [stuck, pause, inbox, head] = await Promise.all([
    problemFieldsOf(engine, run, problemOf),
    new Pauses(engine).fieldOf(run.row),
    readableInbox(engine, run.key),
    run.row.hasOutput && readHead(engine, run.key).catch(unlessUnreadable),
  ])
  const isAsked = inbox.items.some(({ kind }) => kind === 'cancel')
  const { input, state, versions, failures, continuation, instance, carried, refused } = run.row
  const leftovers = hasEnded(state) ? leftoversOf(run.row, inbox.items) : ''
  const doubt = state.kind === 'waiting' ? state.doubt : undefined
  return {
    ...summaryOf(run, stuck.problem ?? journalProblem ?? inbox.problem ?? (leftovers || doubt) ?? refusalOf(run.row)),
    ...(await queueFieldOf(engine, run.row)),
    ...(run.row.warning !== undefined && { warning: run.row.warning }),
    input: shown(input),
    ...(carried !== undefined && { carried: shown(carried) }),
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
    ...(isAwaitingMessage(run.row) && { awaitedMessages: awaitedMessagesOf(run.row) }),
    messages: inbox.items
      .filter((item) => item.kind === 'message')
      .map(({ name, value, atMs }) => ({ name, value: shown(value), sentAtMs: atMs })),
    ...(refused && { refusedMessages: { count: refused.count, lastReason: refused.reason } }),
    ...stuck,
    ...pause,
    ...(head?.progress !== undefined && { progress: shown(head.progress) }),
    isCancelling: !hasEnded(state) && (isAsked || (await hasTimedOut(engine, run))),
  }
}

/** What anyone who may see the run's events may know of it. @throws CardumenError `run-unknown`. */
export async function statusOf(engine: Engine, run: StoredRun): Promise<RunStatus> {
  if (run.row.isBeingRemoved === true) throw unknownRun()
  const summary = { ...summaryOf(run), ...(await unreadFieldOf(engine, run)) }
  const { state, startedAtMs, endedAtMs, wakeAtMs, attempt, attempts, awaiting } = summary
  const progress = run.row.hasOutput && (await reportedProgressOf(engine, run.key))
  const fields = Object.entries({ endedAtMs, wakeAtMs, attempt, attempts, awaiting, progress })
  return { state, startedAtMs, ...Object.fromEntries(fields.filter(([, value]) => value !== undefined)) }
}

/** The `progress` of a description, without reading the run and its input. */
export async function reportedProgressOf(engine: Engine, key: string): Promise<unknown> {
  const head = await readHead(engine, key).catch(unlessUnreadable)
  return head?.progress && shown(head.progress)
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
): Promise<Partial<Holdup> & Pick<RunSummary, 'retrying' | 'awaiting'>> {
  const problem = (await problemOf(run.row)) ?? cutOffProblemOf(run.row)
  const unread = await unreadFieldOf(engine, run)
  if (problem !== undefined) return { problem, ...unread }
  const retrying = await retryingOf(engine, run)
  return { ...(await holdupOf(engine, run, problemOf)), ...(retrying && { retrying }), ...unread }
}

async function readableInbox(engine: Engine, key: string): Promise<{ items: InboxItem[]; problem?: string }> {
  const inbox: { items: InboxItem[]; problem?: string } = { items: [] }
  for (const part of await partsBelow(engine, key, inboxPrefix)) {
    const flaw = flawOf(() => inbox.items.push(inboxItemOf(rowOfPart(key, part))))
    if (flaw !== undefined) inbox.problem ??= flaw.message
  }
  return inbox
}

/** A run that cannot be read counts as stopped, and has no function. */
export async function summariesOf(
  engine: Engine,
  entries: readonly RunEntry[],
  filter: Criteria,
  problemOf: ProblemOf,
): Promise<RunSummary[]> {
  const runs = entries.map((entry) => ({ entry, run: readableRunOf(entry) }))
  const pauses = new Pauses(engine)
  const verdicts = await Promise.all(runs.map(({ entry, run }) => readVerdict(engine, filter, entry.key, run)))
  return await Promise.all(
    runs
      .filter((_, at) => verdicts[at] === 'match')
      .map(async ({ entry, run }) => {
        if (run === undefined) return summaryOfUnreadable(entry)
        const summary = { ...summaryOf(run), ...(await queueFieldOf(engine, run.row)) }
        if (hasEnded(run.row.state)) return summary
        return { ...summary, ...(await problemFieldsOf(engine, run, problemOf)), ...(await pauses.fieldOf(run.row)) }
      }),
  )
}

function summaryOfUnreadable(entry: RunEntry): RunSummary & { readonly problem: string } {
  const problem = flawOf(() => runOf(entry))?.message ?? ''
  return { key: entry.key, module: '', functionName: '', state: 'stopped', startedAtMs: 0, problem }
}

export async function* listRuns(engine: Engine, filter: RunFilter): AsyncGenerator<RunSummary> {
  const criteria = await criteriaOf(engine, filter)
  for await (const entries of pagesOfRuns(engine, criteria))
    yield* await summariesOf(engine, entries, criteria, storedProblemOf)
}

export async function* searchRuns(
  engine: Engine,
  search: RunSearch,
  problemOf: ProblemOf = storedProblemOf,
): AsyncGenerator<RunSearchPage, void> {
  for await (const { entries, ...progress } of searchPages(engine, search))
    yield { runs: await summariesOf(engine, entries, {}, problemOf), ...progress }
}

/** A run as the console lists it. It holds no arguments or results. */
export interface ListedRun {
  readonly summary: RunSummary
  /** The time of the run's end, or else of its start. */
  readonly atMs: number
  readonly version: number
  /** Whether the run waits for a delay or for its next attempt, as far as the end of its journal tells. */
  readonly mayRunNow?: boolean
  /** The key of the run's parent, if the parent awaits the outcome. */
  readonly awaiter?: string | undefined
  /** The last members that have worked on the run, in order. */
  readonly members: readonly string[]
  /** Undefined once the run has ended. Runs with the same `id` have the same problem, or none. */
  readonly situation: (Situation & { readonly id: string }) | undefined
}

/**
 * The run if it matches, and otherwise the verdict.
 * @param before - an earlier answer for the same key and criteria, which saves the work if the run has not changed.
 */
export async function listedRunOf(
  engine: Engine,
  criteria: Criteria,
  entry: RunEntry,
  before?: ListedRun,
): Promise<ListedRun | Exclude<Verdict, 'match'>> {
  const { key, version, facts } = entry
  if (before?.version === version && before.summary.state === facts.state) return before
  const run = readableRunOf(entry)
  const verdict = await readVerdict(engine, criteria, key, run)
  if (verdict !== 'match') return verdict
  if (run === undefined) {
    const summary = summaryOfUnreadable(entry)
    const situation = { state: enter.stopped(0, summary.problem), module: '', id: rowNameOf(key) }
    return { summary, atMs: 0, version, members: [], situation }
  }
  const { state, module, job, parent, pin } = run.row
  const owner = state.kind === 'running' ? state.owner : undefined
  const cause = storedProblemOf(run.row) ?? owner
  const members = membersOf(run.row)
  const isPausing = await mayRunNow(engine, run)
  const retrying = isPausing ? await retryingOf(engine, run) : undefined
  return {
    summary: {
      ...summaryOf(run, undefined, failureOf(run.row)),
      ...(await queueFieldOf(engine, run.row)),
      ...(retrying && { retrying }),
    },
    atMs: facts.atMs,
    version,
    mayRunNow: isPausing,
    awaiter: parent?.awaits === true ? parent.key : undefined,
    members: members.filter((member, at) => members.indexOf(member, at + 1) < 0).slice(-membersPerRunMax),
    situation: hasEnded(state)
      ? undefined
      : { state, module, job, pin, id: `${state.kind} ${module} ${job?.queue} ${pin?.version} ${cause}` },
  }
}

/** Undefined if there is no such run. `recorder` is the member that recorded its last step. */
export async function progressOf(
  engine: Engine,
  key: string,
): Promise<{ owner: Address | undefined; recorder: string | undefined; isEnded: boolean } | undefined> {
  const row = (await readRun(engine, key).catch(unlessUnreadable))?.row
  if (row === undefined) return undefined
  const { state } = row
  const owner = state.kind === 'running' ? state.owner : undefined
  return { owner, recorder: membersOf(row).at(owner === undefined ? -1 : -2), isEnded: hasEnded(state) }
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

/** @param failure - the stored text of a failed run's error, which saves decoding that. */
function summaryOf({ key, row }: StoredRun, problem?: string, failure?: string): RunSummary {
  const { module, functionName, state, startedAtMs, deadlineAtMs, parent, retries, failures } = row
  const job = row.job ?? row.formerJob
  const laterKey = laterKeyOf(row)
  const awaiting = awaitingOf(row)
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
    ...(awaiting && { awaiting }),
    ...(state.kind === 'ready' && state.isTimed === true && { wakeAtMs: state.sinceMs }),
    ...(state.kind === 'running' && { member: memberOf(state.owner) }),
    ...(deadlineAtMs !== undefined && { deadlineAtMs }),
    ...(parent !== undefined && { parent: parent.key }),
    ...(row.tags !== undefined && { tags: row.tags }),
    ...(row.forkedFrom !== undefined && { forkedFrom: row.forkedFrom.key }),
    ...(failures?.replacedBy !== undefined && { replacedBy: failures.replacedBy }),
    ...(row.pin !== undefined && { pinnedTo: row.pin.release ?? row.pin.version }),
    ...(job !== undefined && { priority: priorityOf(job.priority), ...(job.group !== '' && { group: job.group }) }),
    ...(retries !== undefined && { attempt: (failures?.count ?? 0) + 1, attempts: retries.attempts }),
    ...(laterKey !== undefined && { continuesAs: laterKey }),
    ...(row.movedFrom !== undefined && { movedFrom: row.movedFrom }),
    ...(row.keepsMessages && { keepsMessages: row.keepsMessages }),
    ...(row.owedUndos !== undefined && { owedUndos: row.owedUndos }),
    // A problem of a run that has not ended would make it count as stuck.
    ...(row.owedUndos !== undefined && hasEnded(state) && { problem: `The run ${owingText(row.owedUndos)}` }),
    ...(problem !== undefined && { problem }),
    ...(state.kind === 'failed' && { failure: failure ?? failureTextOf(state.value) }),
  }
}

/** A run with all that a replay needs, for a tool that replays it elsewhere. */
export interface SavedRun
  extends Pick<RunHistory, 'key' | 'input' | 'journal' | 'attempt' | 'attempts' | 'startedAtMs' | 'hasPlainCleanups'> {
  readonly module: string
  readonly carried?: Uint8Array | undefined
  /** All its steps wait, so the code that has recorded them had no step left to begin. */
  readonly isAsleep?: true
  /** The function that the run is in, which `step.continueAs` changes. */
  readonly functionName: string
}

/** Yields the runs that have not ended, in the order of their keys. For an unreadable row, yields only the run's key. */
export async function* liveRuns(engine: Engine): AsyncGenerator<StoredRun | string> {
  for await (const entries of pagesOfRuns(engine, { isUnfinished: true }))
    for (const entry of entries) {
      const run = readableRunOf(entry)
      if (run === undefined || !hasEnded(run.row.state)) yield run ?? entry.key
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
  const isCurrent = async (): Promise<boolean> => {
    const now = await readRun(engine, key)
    return now !== undefined && now.row.isBeingRemoved !== true && journalIdOf(now) === journalIdOf({ row })
  }
  try {
    const saved = await savedRunWith(contents, { key, row }, await readJournal(engine, key, row))
    return row.pages === 0 || (await isCurrent()) ? saved : undefined
  } catch (error) {
    if (await isCurrent()) throw error
    return undefined
  }
}

/** Like `savedRunOf`, for a journal that was read already. @throws CardumenError `content-missing` */
export async function savedRunWith(
  contents: Pick<Contents, 'load'>,
  { key, row }: Pick<StoredRun, 'key' | 'row'>,
  entries: readonly StoredEntry[],
): Promise<SavedRun> {
  const { functionName, input } = row.continuation ?? row
  const head = {
    key,
    module: row.module,
    functionName,
    attempt: (row.failures?.count ?? 0) + 1,
    attempts: row.retries?.attempts,
    startedAtMs: row.startedAtMs,
    hasPlainCleanups: row.skipsPlainSteps !== true,
    ...(row.carried && { carried: row.carried }),
  }
  if (isUntouched(row)) return { ...head, input: new Uint8Array(0), journal: [] }
  const journal: JournalEntry[] = []
  for (const entry of entries)
    journal.push('value' in entry ? { ...entry, value: await contents.load(entry.value) } : entry)
  const { state } = row
  const isAsleep = state.kind === 'waiting' && (state.trouble ?? state.doubt ?? state.isParked) === undefined
  return { ...head, input: await contents.load(input), journal, ...(isAsleep && !isDelayed(row) && { isAsleep }) }
}

/** Those of the runs whose cancellation runs undos. A stopped run ends without its code. */
export async function runsThatWouldUndo(engine: Engine, keys: readonly string[]): Promise<string[]> {
  const runs = await readableRunsNamed(engine, keys)
  const areOpen = await Promise.all(
    runs.map(async (run) => {
      if (isFinished(run.row.state) || !mayOwe(run.row)) return false
      return openUndosOf(await readableJournal(engine, run)).length > 0
    }),
  )
  return runs.filter((_, at) => areOpen[at]).map(({ key }) => key)
}
