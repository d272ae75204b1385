/** What tools may read of runs, and their purge. It needs only the engine, so it also works when that is too full to join. */
import { decode } from '../../../base/codec/codec.ts'
import { type Address, memberOf } from '../../../base/identifiers.ts'
import { objectOf, optional, text } from '../../../kernel/schemas.ts'
import { type Engine, type Entry, keyBytesMax, type Listing } from '../../../platform/engine.ts'
import { type RowTable, valueOf } from '../../../store/rows.ts'
import type { StoredValue } from '../../contents/interface.ts'
import { modulePrefix } from './interface.ts'
import { unreadOf } from './messages.ts'
import { purgeRuns } from './retention.ts'
import {
  existingRun,
  hasEnded,
  type InboxItem,
  livePrefix,
  readableRunOf,
  readInbox,
  readJournal,
  readRun,
  readRunEntries,
  runKeyOf,
  runOf,
  runPrefix,
  type RunRow,
  type StoredEntry,
  type StoredRun,
} from './rows.ts'
import type { RunDescription, RunFilter, RunSummary, StepDescription } from '../types.ts'

export { readRunEntries }

const runsPerPage = 128
const purgeAttempts = 3

type ProblemOf = (row: RunRow) => string | undefined | Promise<string | undefined>

export function matches({ state, functionName }: RunFilter, row: RunRow): boolean {
  return (state ?? row.state.kind) === row.state.kind && (functionName ?? row.functionName) === row.functionName
}

/** Why the run cannot continue, as far as its own row tells. */
export function storedProblemOf({ state }: Pick<RunRow, 'state'>): string | undefined {
  return state.kind === 'stopped' ? state.message : 'trouble' in state ? state.trouble : undefined
}

/** @throws CardumenError `run-unknown`. */
export async function describeRun(
  engine: Engine,
  key: string,
  problemOf: ProblemOf = storedProblemOf,
): Promise<RunDescription> {
  const run = await existingRun(engine, key)
  const [problem, journal, inbox] = await Promise.all([
    problemOf(run.row),
    readJournal(engine, key, run.row),
    readInbox(engine, key),
  ])
  return descriptionOf(run, problem, journal, inbox)
}

export async function* listRuns(engine: Engine, filter: RunFilter): AsyncGenerator<RunSummary> {
  for await (const runs of pagesOfRuns(engine, filter))
    yield* runs.map((run) => summaryOf(run, storedProblemOf(run.row)))
}

/** Removes the ended runs that match and that `isChosen` accepts, and yields their number page by page. */
export async function* purgeMatching(
  engine: Engine,
  filter: RunFilter,
  isChosen: (run: RunSummary) => boolean,
): AsyncGenerator<number> {
  const isPurged = (run: StoredRun): boolean =>
    hasEnded(run.row.state) && matches(filter, run.row) && isChosen(summaryOf(run, undefined))
  for await (const page of pagesOfRuns(engine, filter)) {
    let runs = page.filter(isPurged)
    // Runs are removed in groups, and one that has changed holds back its group.
    for (let attempt = 0; runs.length > 0 && attempt < purgeAttempts; attempt++) {
      const count = await purgeRuns(engine, runs)
      yield count
      if (count === runs.length) break
      const entries = await readRunEntries(
        engine,
        runs.map(({ key }) => key),
      )
      runs = entries.flatMap((entry) => readableRunOf(entry) ?? []).filter(isPurged)
    }
  }
}

/** Leaves out rows that cannot be read. */
async function* pagesOfRuns(engine: Engine, filter: RunFilter): AsyncGenerator<readonly StoredRun[]> {
  for (let after: string | undefined = runKeyOf(filter.after ?? ''); after !== undefined; ) {
    const { entries, more }: Listing = await engine.list(runPrefix + (filter.prefix ?? ''), {
      after,
      entriesMax: runsPerPage,
    })
    yield entries.flatMap((entry) => readableRunOf(entry) ?? []).filter(({ row }) => matches(filter, row))
    after = more ? entries.at(-1)?.key : undefined
  }
}

const membersPerRunMax = 4

export interface IndexedRun {
  readonly summary: RunSummary
  /** When it ended, or else started. */
  readonly atMs: number
  /** The revision since which it has existed, or has been ended. */
  readonly since: number
  /** The id of its queue. */
  readonly queue: string | undefined
  /** The last members that were seen to work on it, in order. */
  readonly members: readonly string[]
  /** What decides whether it is stuck; undefined once it has ended. Runs with the same `id` get the same answer. */
  readonly situation: (Pick<RunRow, 'state' | 'module'> & { readonly id: string }) | undefined
}

/** Undefined for a row that this version cannot read. */
export function indexedRunOf(entry: Entry, before?: IndexedRun): IndexedRun | undefined {
  const run = readableRunOf(entry)
  if (run === undefined) return undefined
  const { state, module, tail, job, startedAtMs } = run.row
  const isEnded = hasEnded(state)
  const recorders = before?.members.length ? [...before.members, tail.at(-1)?.member] : tail.map(({ member }) => member)
  const members = [...recorders, state.kind === 'running' ? memberOf(state.owner) : undefined].filter(
    (member) => member !== undefined,
  )
  return {
    summary: summaryOf(run, undefined),
    atMs: isEnded ? state.atMs : startedAtMs,
    since: isEnded ? entry.revision : before?.situation === undefined ? entry.createdRevision : before.since,
    queue: job?.queue,
    members: members.filter((member, at) => members.indexOf(member, at + 1) < 0).slice(-membersPerRunMax),
    situation: isEnded ? undefined : { state, module, id: `${state.kind} ${module} ${causeOf(state)}` },
  }
}

function causeOf(state: RunRow['state']): string | undefined {
  if (state.kind === 'running') return state.trouble ?? state.owner
  if (state.kind === 'stopped') return state.message
  return state.kind === 'waiting' ? state.trouble : undefined
}

/** The runs whose keys begin with the text. A row that this version cannot read is undefined. */
export function runTable(keyPrefix = ''): RowTable<IndexedRun | undefined> {
  return { prefix: runKeyOf(keyPrefix), read: (entry) => indexedRunOf(entry) }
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

/** By key. */
export async function errorsOfRuns(engine: Engine, keys: readonly string[]): Promise<Map<string, unknown>> {
  const stored = keys.length === 0 ? [] : (await readRunEntries(engine, keys)).map(runOf)
  return new Map(stored.map((run) => [run.key, descriptionOf(run, undefined, [], []).error]))
}

/** Undefined if there is no such run. `recorder` is the member that recorded its last step. */
export async function progressOf(
  engine: Engine,
  key: string,
): Promise<
  { readonly owner: Address | undefined; readonly recorder: string | undefined; readonly isEnded: boolean } | undefined
> {
  const row = (await readRun(engine, key))?.row
  if (row === undefined) return undefined
  const { state, tail } = row
  return {
    owner: state.kind === 'running' ? state.owner : undefined,
    recorder: tail.at(-1)?.member,
    isEnded: hasEnded(state),
  }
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

export function summaryOf({ key, row }: StoredRun, problem: string | undefined): RunSummary {
  const { module, functionName, state, startedAtMs, deadlineAtMs, parent, job, retries, failures } = row
  return {
    key,
    module,
    functionName,
    state: state.kind,
    startedAtMs,
    ...(hasEnded(state) && { endedAtMs: state.atMs }),
    ...(state.kind === 'waiting' && state.wakeAtMs !== undefined && { wakeAtMs: state.wakeAtMs }),
    ...(state.kind === 'running' && { member: memberOf(state.owner) }),
    ...(deadlineAtMs !== undefined && { deadlineAtMs }),
    ...(parent !== undefined && { parent: parent.key }),
    ...(job !== undefined && { priority: job.priority, ...(job.group !== '' && { group: job.group }) }),
    ...(retries !== undefined && { attempt: (failures?.count ?? 0) + 1 }),
    ...(problem !== undefined && { problem }),
  }
}

function descriptionOf(
  run: StoredRun,
  problem: string | undefined,
  journal: readonly StoredEntry[],
  inbox: readonly InboxItem[],
): RunDescription {
  const { input, state, versions, failures, continuation, unfinished } = run.row
  const leftovers = hasEnded(state) ? [unfinished, unreadOf(inbox)].filter(Boolean).join(' ') : ''
  const lastOrder = journal.findLast(({ kind }) => kind === 'cancelled' || kind === 'retried')
  return {
    ...summaryOf(run, problem ?? (leftovers || undefined)),
    input: shown(input),
    ...(continuation !== undefined && {
      continued: {
        count: continuation.generation,
        functionName: continuation.functionName,
        input: shown(continuation.input),
      },
    }),
    ...(hasEnded(state) && { [state.kind === 'done' ? 'result' : 'error']: shown(state.value) }),
    ...(!hasEnded(state) && failures?.error !== undefined && { error: shown(failures.error) }),
    versions,
    steps: stepsOf(journal),
    messages: inbox
      .filter((item) => item.kind === 'message')
      .map(({ name, value, atMs }) => ({ name, value: shown(value), sentAtMs: atMs })),
    isCancelling: !hasEnded(state) && (lastOrder?.kind === 'cancelled' || inbox.some(({ kind }) => kind === 'cancel')),
  }
}

function stepsOf(journal: readonly StoredEntry[]): StepDescription[] {
  const steps = new Map<string, StepDescription>()
  const restate = (from: StepDescription['state'], state: StepDescription['state']): void => {
    for (const [id, step] of steps) if (step.state === from) steps.set(id, { ...step, state })
  }
  for (const entry of journal) {
    if (entry.kind === 'cancelled') restate('pending', 'cancelled')
    else if (entry.kind === 'retried') restate('cancelled', 'pending')
    else if (entry.kind !== 'threw') {
      const { kind, name, type, atMs, member } = entry
      const id = `${entry.occurrence} ${name}`
      const before = steps.get(id)
      steps.set(id, {
        name,
        type,
        state: kind === 'done' || kind === 'failed' ? kind : 'pending',
        attempt: 'attempt' in entry ? entry.attempt : (before?.attempt ?? 0),
        atMs,
        ...(member !== undefined && { member }),
        ...('untilMs' in entry && entry.untilMs !== undefined && { untilMs: entry.untilMs }),
        ...(before?.child !== undefined && { child: before.child, input: before.input }),
        ...(kind === 'child' && { child: entry.key, input: shown(entry.value) }),
        ...(kind === 'done' && { result: shown(entry.value) }),
        ...((kind === 'failed' || kind === 'attempt') && { error: shown(entry.value) }),
      })
    }
  }
  return [...steps.values()]
}

/** Files are not read: those of one run may not fit into memory together. */
function shown(value: StoredValue): unknown {
  return value instanceof Uint8Array ? decode(value) : `[${value.sizeBytes} bytes, SHA-256 ${value.digest}]`
}
