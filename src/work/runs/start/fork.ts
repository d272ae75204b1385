/**
 * Implements `run.fork()`, which restarts a run from an earlier step under a new key. The new run gets a copy of the
 * source's journal (its recorded step results) up to that step. A worker then claims it like any other run, replays the
 * copied steps, and executes the rest again.
 *
 * Copying a long journal takes several transactions. Meanwhile the new run is marked as being removed. So no worker
 * executes a partial copy, and the periodic sweep of expired runs deletes it after a crash.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Engine } from '../../../platform/engine.ts'
import { retentionFor, retentionTimesOf } from '../../model/run-retention.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { type Recorded, wasRetried } from '../../journal/retried-records.ts'
import { withReadingsOfFork } from '../../journal/recorded-readings.ts'
import { JournalView } from '../../journal/journal-view.ts'
import {
  changeOfRun,
  firstRow,
  noChange,
  reservedRow,
  type RunChange,
  startOf,
  together,
  unchanged,
  updateOf,
  writeOf,
} from '../state/run-transactions.ts'
import { appended } from '../decide/owner-decisions.ts'
import { allTagsOf, ownTagsOf, tagsOf } from '../state/inherited-tags.ts'
import { isSameFailure } from '../state/kept-failures.ts'
import { noteOfFork } from '../state/fork-notes.ts'
import { type Claim, isOver, vacate, withInstance } from '../create/key-reuse.ts'
import type { MessageParts } from '../wait/inbox-messages.ts'
import { holderKeyOf, isCancelAsked, pagePartOf, readableJournal, readJournal } from '../state/run-parts.ts'
import {
  existingRun,
  isFinished,
  journalIdOf,
  readRun,
  runIdOf,
  type RunSpec,
  type StoredEntry,
  type StoredRun,
  unknownRun,
} from '../state/rows.ts'
import { unsettledHandlerOf } from '../control/late-handlers.ts'
import { checkExclusions } from '../control/unchanged.ts'
import { isSameCall } from '../state/same-call.ts'
import { type KeptUndos, undosKeptByFork } from './kept-by-fork.ts'
import { hasLaterRun } from './triggers.ts'
import type { Started, StartParts } from '../create/run-creation.ts'

/** A page has at most 16 KiB and one inline value. */
const pagesPerCommit = 8

export interface Fork extends Claim {
  readonly startId: string
  readonly isForced: boolean
  readonly from: NonNullable<RunSpec['forkedFrom']>
  /** The arguments of a fork that begins before the first step. Its `from.step` is empty. */
  readonly input?: Uint8Array | undefined
  readonly once?: ReplacedOnce | undefined
}

/**
 * Asks that the work of an unsuccessful source is taken up only once. The fork is refused if another fork or a retry
 * has already done so.
 */
export interface ReplacedOnce {
  /**
   * The caller has seen the source as failed, cancelled or stopped. If it no longer is, it was retried. It is undefined on a
   * command line, which cannot know what its user has seen. Then any earlier retry of the source counts.
   */
  readonly wasFailed: boolean | undefined
}

export type RefusedFork = { readonly reason: 'forked'; readonly fork: string } | { readonly reason: 'retried' }

/** @throws CardumenError `run-unknown`, `step-unknown`, `run-exists`, `option-invalid`. */
export async function forkRun(parts: StartParts, fork: Fork, guard: WriteGuard): Promise<Started | RefusedFork> {
  const { member, contents, versions } = parts
  const { engine, clock } = member
  const { key, startId, from } = fork
  let wasFailed = fork.once === undefined ? false : fork.once.wasFailed
  for (;;) {
    const existing = await readRun(engine, key)
    if (existing !== undefined && isOver(existing.row, clock.wallMs()) && key !== from.key) {
      await vacate({ engine, contents }, existing, fork, clock.wallMs())
      continue
    }
    if (existing !== undefined) return await sameFork(parts, existing, fork)
    const source = await existingRun(engine, from.key)
    if (source.row.isBeingRemoved === true) throw unknownRun()
    let stillFailed = noChange
    if (fork.once !== undefined && (awaitsRetry(source) || (await isBeingCancelled(engine, source)))) {
      const { fork: earlier, stillUnforked } = await checkExclusions(engine, source, ['forked'])
      if (earlier !== undefined) return { reason: 'forked', fork: earlier }
      // A run that is cleaning up changes all the time, and cannot be retried before it has ended.
      stillFailed = together(awaitsRetry(source) ? unchanged(source) : noChange, stillUnforked)
      wasFailed = true
    } else if (wasFailed ?? wasRetried(await readableJournal(engine, source))) return { reason: 'retried' }
    // A debounced or throttled run may have a successor with newer arguments. That would not wait for a fork, so the
    // fork is refused even if the source has not ended.
    if (!fork.isForced && (await hasLaterRun(engine, source))) throw supersededSource(source)
    const journal = fork.input === undefined ? await readJournal(engine, source.key, source.row) : []
    // The source may have called `continueAs` during the read, and overwritten its pages.
    if (journalIdOf(await existingRun(engine, from.key)) !== journalIdOf(source)) continue
    const view = new JournalView(journal)
    const kept = fork.input === undefined ? recordsBefore(view, from) : []
    const undos = undosKeptByFork(source, view, kept, fork.isForced, clock.wallMs())
    const entries = entriesOf(kept, undos.notes, journal, clock.wallMs())
    const handler = await unsettledHandlerOf(parts, source, fork.isForced, guard)
    if (handler !== undefined) throw new CardumenError('option-invalid', handler)
    if (fork.input === undefined) await guard.write(() => versions.adopt(source.row.module))
    await guard.transact(noteOfFork(from.key, startId, { fork: key }))
    if (!(await copy(parts, fork, source, entries, undos, stillFailed, guard))) continue
    await markReplaced(engine, source, key, guard)
    return { isNew: true, runId: startId }
  }
}

function awaitsRetry({ row }: StoredRun): boolean {
  const state = row.endedAs ?? row.state
  return isFinished(state) && state.kind !== 'done'
}

async function isBeingCancelled(engine: Engine, { key, row }: StoredRun): Promise<boolean> {
  return !isFinished(row.endedAs ?? row.state) && (await isCancelAsked(engine, key))
}

function supersededSource({ key }: StoredRun): CardumenError {
  const message = `The run ${JSON.stringify(key)} is superseded: a later run of its debounce or throttle key has newer arguments, and the fork could overwrite its result.`
  return new CardumenError('option-invalid', message, { hint: 'Fork the latest run of that key, or fork with force.' })
}

/**
 * Notes that the fork has dealt with its source's failure, so that the source may expire. If a crash prevents this
 * write, the only harm is that the source stays stored and is still reported as failed.
 */
async function markReplaced(engine: Engine, source: StoredRun, replacedBy: string, guard: WriteGuard): Promise<void> {
  if (source.row.state.kind !== 'failed') return
  for (;;) {
    const run = await readRun(engine, source.key)
    if (run === undefined || !isSameFailure(source.row, run.row)) return
    const failures = { count: 0, error: undefined, ...run.row.failures, isForked: true, replacedBy } as const
    if ((await guard.transact(updateOf(run, { failures }))).succeeded) return
  }
}

async function sameFork(
  { contents }: StartParts,
  { key, row }: StoredRun,
  { from, startId, input }: Fork,
): Promise<Started> {
  const { forkedFrom: own } = row
  const isSamePoint = own?.key === from.key && own.step === from.step && own.occurrence === from.occurrence
  if (isSamePoint && (input === undefined || (await isSameCall(contents, { ...row, input }, row))))
    return { isNew: row.startId === startId, runId: runIdOf(row) }
  throw new CardumenError('run-exists', `The key ${JSON.stringify(key)} belongs to another run.`, {
    hint: 'Choose another key for the fork, or leave it out.',
  })
}

/** The records of the steps that ended before the chosen step's first record, and before any cancellation. */
function recordsBefore(view: JournalView<StoredEntry>, { step, occurrence }: Fork['from']): Recorded[] {
  const { entries: journal, records: inForce } = view
  const isChosen = (entry: StoredEntry): boolean =>
    'name' in entry && entry.name === step && entry.occurrence === occurrence
  if (!journal.some(isChosen)) {
    const message = `The run has no record of a step ${JSON.stringify(step)}${occurrence === 0 ? '' : ` (number ${occurrence + 1})`}.`
    throw new CardumenError('step-unknown', message, { hint: '"cardumen work runs KEY" lists its steps.' })
  }
  const end = inForce.findIndex(({ entry }) => isChosen(entry) || entry.kind === 'cancelled')
  const endPosition = inForce.some(({ entry }) => isChosen(entry)) ? Infinity : journal.findIndex(isChosen)
  const before = inForce.slice(0, end === -1 ? undefined : end).filter(({ position }) => position < endPosition)
  const ended = new Set(before.flatMap(({ id, entry }) => (entry.kind === 'done' || entry.kind === 'failed' ? id : [])))
  return before.filter(({ id, entry }) => ended.has(id) && !('isPassedOver' in entry))
}

function entriesOf(
  kept: readonly Recorded[],
  notes: readonly StoredEntry[],
  journal: readonly StoredEntry[],
  nowMs: number,
): StoredEntry[] {
  const ended = new Set(kept.map(({ id }) => id))
  const records: StoredEntry[] = kept.map(({ entry }) => entry)
  const entries = [...withReadingsOfFork(records, journal), ...notes.map(({ readings: _, ...note }) => note)]
  // The fork's replay need not ask for some of these records, such as those of the cleanup after a failure that was
  // retried. An entry `retried` tells it so.
  if (kept.some(({ isOptional }) => isOptional)) {
    const cleanup = kept.some(({ isCleanup }) => isCleanup) && ({ hasCleanup: true } as const)
    entries.push({ kind: 'retried', atMs: nowMs, skipsUnasked: true, ...cleanup })
  }
  // The answers of `step.patched` are stored inside later entries, which may not be among the copied ones. So they get
  // an entry of their own.
  const patches = journal
    .flatMap((entry) => entry.patches ?? [])
    .filter(({ after }) => after === '' || ended.has(after))
  if (patches.length > 0) entries.push({ kind: 'retried', atMs: nowMs, patches })
  return entries
}

/** Returns false if the key was taken meanwhile, the source was removed or may have begun an undo, or `conditions` fail. */
async function copy(
  { member: { engine, clock }, contents }: MessageParts,
  fork: Fork,
  { row: source }: StoredRun,
  entries: readonly StoredEntry[],
  undos: KeptUndos,
  conditions: RunChange,
  guard: WriteGuard,
): Promise<boolean> {
  const { key, startId, from } = fork
  const { module, retries, attemptTimeoutMs, crashes, deadlineAtMs, versions } = source
  const own = ownTagsOf(source)
  const inherited = allTagsOf(source).filter((tag) => own?.includes(tag) !== true)
  const tagged = tagsOf(inherited, own)
  const call = fork.input === undefined ? (source.continuation ?? source) : source
  const store = (bytes: Uint8Array): Promise<RunSpec['input']> =>
    contents.store(bytes, holderKeyOf(key), undefined, tagged.tags)
  const held = async (value: RunSpec['input']): Promise<RunSpec['input']> =>
    value instanceof Uint8Array ? value : await store(await contents.load(value))
  const startedAtMs = clock.wallMs()
  const spec: RunSpec = {
    module,
    functionName: call.functionName,
    input: await (fork.input === undefined ? held(call.input) : store(fork.input)),
    startedAtMs,
    startId,
    ...retentionFor(retentionTimesOf(source)),
    ...(deadlineAtMs !== undefined && {
      deadlineAtMs: startedAtMs + (source.deadlineMs ?? deadlineAtMs - source.startedAtMs),
    }),
    ...(retries !== undefined && { retries }),
    ...(attemptTimeoutMs !== undefined && { attemptTimeoutMs }),
    ...(crashes !== undefined && { crashes }),
    ...tagged,
    ...(source.given !== undefined && { given: source.given, place: source.place }),
    job: source.job ?? source.formerJob,
    carried: source.carried,
    forkedFrom: from,
  }
  const first = firstRow(withInstance(spec, fork))
  const unfinished = reservedRow(first, startedAtMs)
  const { succeeded, version = 0 } = await guard.transact(startOf(key, unfinished))
  if (!succeeded) return false

  const copies: StoredEntry[] = []
  for (const entry of entries) copies.push('value' in entry ? { ...entry, value: await held(entry.value) } : entry)
  const grown = appended(first, copies, '')
  const pageNames = new Set(Array.from({ length: grown.row.pages }, (_, page) => pagePartOf(page)))
  const pages = grown.parts.filter(({ name }) => pageNames.has(name))
  while (pages.length > 0) {
    const written = await guard.transact(changeOfRun({ key, ifVersion: version, parts: pages.splice(-pagesPerCommit) }))
    if (!written.succeeded) return false
  }
  const row = {
    ...first,
    pages: grown.row.pages,
    tail: grown.row.tail,
    hasUndos: grown.row.hasUndos,
    versions: entries.length > 0 ? versions : [],
    // The copied records may come from an older run, in which ordinary steps could clean up after a cancellation.
    skipsPlainSteps: entries.length > 0 ? source.skipsPlainSteps : first.skipsPlainSteps,
  }
  const note = noteOfFork(from.key, startId, { fork: key, sourceId: runIdOf(source) })
  const start = changeOfRun(writeOf({ key, row: unfinished, version }, row))
  return (await guard.transact(together(start, note, conditions, await undos.changeFor(engine, { key, row }))))
    .succeeded
}
