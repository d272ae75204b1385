/**
 * Keeps the runs of a schedule from overlapping, and executes them in the order of their starts.
 *
 *     schedule/backlog/ID         the numbers of its runs that have not ended; its revision fences every writer
 *     schedule/backlog-run/ID/N   the key of one of them
 *
 * Only the first of these runs may begin. The others exist already, so they can be listed, awaited and cancelled, but
 * have an endless delay until they are first. These rows are independent of the schedule's, so the runs do not overlap
 * even after the schedule was changed or removed.
 */
import { recoverWith } from '../../base/cardumen-error.ts'
import { type Signal, type SignalSource, signalSource, whenAborted } from '../../base/signal.ts'
import { sortableNumber } from '../../base/sortable-number.ts'
import { attempt } from '../../base/thrown.ts'
import { entriesOf } from '../../kernel/engine-rows.ts'
import { follow } from '../../kernel/follow-prefix.ts'
import type { Member } from '../../kernel/member.ts'
import type { Condition, Engine, Entry, Operation } from '../../platform/engine.ts'
import { retryWhile } from '../../core/store/retry.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import {
  delayedState,
  type DurableClient,
  enter,
  noChange,
  type RunChange,
  type RunTemplate,
  type StoredRun,
  together,
  unfinishedRun,
  unlessUnreadable,
  untilFinished,
  updateOf,
} from '../runs/client.ts'
import type { Overlap } from './interface.ts'

const backlogPrefix = 'schedule/backlog/'
const retryDelayMs = 500

interface Parts {
  readonly member: Member
  readonly durable: DurableClient
}

/** The runs are numbered `first` to `end - 1`. Runs numbered below `replacedBefore` are to be cancelled. */
interface BacklogRow {
  readonly first: number
  readonly end: number
  readonly replacedBefore: number
}

export interface Backlog extends BacklogRow {
  readonly id: string
  readonly unchanged: Condition
}

interface BacklogRun {
  readonly key: string
  /** The delay that its function's options give it. */
  readonly delayMs: number
}

export interface NewRun {
  readonly key: string
  readonly template: RunTemplate
  readonly startId?: string
}

export async function readBacklog(engine: Engine, id: string): Promise<Backlog> {
  const key = backlogPrefix + id
  const entry = await engine.get(key)
  return entry ? backlogOf(entry) : { id, first: 0, end: 0, replacedBefore: 0, unchanged: { kind: 'absent', key } }
}

/** The run with this number, unless it has ended or stopped. */
export async function unfinishedAt(engine: Engine, backlog: Backlog, number: number): Promise<StoredRun | undefined> {
  const entry = backlog.first < backlog.end ? await runAt(engine, backlog.id, number) : undefined
  return entry && (await unfinishedRun(engine, entry.key))
}

/**
 * The change that starts runs of a schedule as `overlap` says, and how many of them it takes; `skip` leaves out the rest.
 * @param lastRun - the key of the schedule's latest run, which may date from when overlaps were allowed.
 */
export async function admit(
  { member: { engine }, durable }: Parts,
  { id, overlap, lastRun }: { readonly id: string; readonly overlap: Overlap; readonly lastRun: string | undefined },
  runs: readonly NewRun[],
): Promise<{ readonly change: RunChange; readonly taken: number }> {
  // An earlier schedule of this path may already have fired at this instant, if the clock was set back.
  const start = ({ key, template, startId }: NewRun): Promise<RunChange> =>
    durable.starts.changeFor(template, { key, startId }).catch(recoverWith(noChange, 'run-exists', 'run-cancelling'))
  if (overlap === 'allow' || runs.length === 0)
    return { change: together(...(await Promise.all(runs.map(start)))), taken: runs.length }
  const backlog = await readBacklog(engine, id)
  const added: BacklogRun[] = []
  const isEmpty = backlog.first === backlog.end
  if (isEmpty && lastRun !== undefined && (await unfinishedRun(engine, lastRun)))
    added.push({ key: lastRun, delayMs: 0 })
  const isBusy = async (): Promise<boolean> => {
    if (added.length > 0) return true
    if ((await unfinishedAt(engine, backlog, backlog.first)) !== undefined) return true
    return (await unfinishedAt(engine, backlog, backlog.end - 1)) !== undefined
  }
  let taken = runs.length
  if (overlap === 'skip') taken = (await isBusy()) ? 0 : 1
  const changes: RunChange[] = []
  for (const run of runs.slice(0, taken)) {
    const { key, template } = run
    const isReplaced = overlap === 'replace' && key !== runs.at(-1)?.key
    const mustWait = !isEmpty || added.length > 0 || isReplaced
    const change = await start(mustWait ? { ...run, template: { ...template, delayMs: Infinity } } : run)
    if (change !== noChange) added.push({ key, delayMs: template.delayMs ?? 0 })
    changes.push(change)
  }
  if (added.length === 0) return { change: noChange, taken }
  const end = backlog.end + added.length
  const replacedBefore = overlap === 'replace' ? end - 1 : backlog.replacedBefore
  const entries = added.map(
    (run, index): Operation => ({ kind: 'put', key: runKeyIn(id, backlog.end + index), value: encodeRow(run) }),
  )
  return { change: together(changeOf(backlog, { ...backlog, end, replacedBefore }, entries), ...changes), taken }
}

/**
 * Lets the first run of every backlog begin, and removes it when it ends, until the signal aborts. Several members may
 * do this at the same time.
 */
export async function advanceBacklogs(parts: Parts, signal: Signal): Promise<void> {
  const { member } = parts
  const turns = new Map<string, SignalSource>()
  const stop = (key: string): void => {
    turns.get(key)?.abort()
    turns.delete(key)
  }
  const begin = (entry: Pick<Entry, 'key' | 'value' | 'revision'>): void => {
    stop(entry.key)
    if (signal.aborted) return
    const turn = signalSource()
    turns.set(entry.key, turn)
    const keepAdvancing = async (): Promise<void> => {
      const backlog = backlogOf(entry)
      while (!turn.signal.aborted) {
        const next = await advance(parts, backlog, turn.signal)
        // The watch restarts a backlog that has changed.
        if (next === 'changed') return
        if (next !== 'again') await untilFinished(member.engine, next.awaited, turn.signal)
      }
    }
    void retryWhile(
      member,
      'advance the backlog of a schedule',
      retryDelayMs,
      () => !turn.signal.aborted,
      keepAdvancing,
    )
  }
  const stopAll = (): void => [...turns.keys()].forEach(stop)
  signal.addEventListener('abort', stopAll)
  const following = await retryWhile(
    member,
    'follow the backlogs of schedules',
    retryDelayMs,
    () => !signal.aborted,
    () =>
      follow(member, backlogPrefix, {
        onListing: (entries) => {
          stopAll()
          entries.forEach(begin)
        },
        onChange: (change, revision) => (change.kind === 'put' ? begin({ ...change, revision }) : stop(change.key)),
      }),
  )
  whenAborted(signal, () => void following?.close())
}

/** Advances every backlog until it is empty, or its first run may begin. */
export async function catchUpBacklogs(parts: Parts, signal: Signal): Promise<void> {
  const { engine } = parts.member
  for await (const entry of entriesOf(engine, backlogPrefix)) {
    let backlog = attempt(() => backlogOf(entry))
    while (backlog !== undefined && backlog.first < backlog.end && !signal.aborted) {
      const next = await advance(parts, backlog, signal).catch(unlessUnreadable)
      backlog = typeof next === 'string' ? await readBacklog(engine, backlog.id) : undefined
    }
  }
}

/** Takes the first run one step further. Resolves to its key if nothing more can be done until it has finished. */
async function advance(
  { member, durable }: Parts,
  backlog: Backlog,
  signal: Signal,
): Promise<'changed' | 'again' | { readonly awaited: string }> {
  const { engine, clock } = member
  const { id, first, replacedBefore } = backlog
  const entry = await runAt(engine, id, first)
  const run = entry && (await unfinishedRun(engine, entry.key))
  if (entry === undefined || run === undefined) {
    const removal: Operation = { kind: 'delete', key: runKeyIn(id, first) }
    await engine.transact(changeOf(backlog, { ...backlog, first: first + 1 }, [removal]))
    return 'changed'
  }
  if (first < replacedBefore) await durable.get(run.key).cancel({ signal })
  else if (run.row.delayMs === Infinity && run.row.state.kind === 'waiting') {
    const { delayMs } = entry
    const nowMs = clock.wallMs()
    const dueAtMs = run.row.startedAtMs + delayMs
    const isDelayed = delayMs > 0 && dueAtMs > nowMs
    const state = isDelayed ? delayedState(run.row, dueAtMs) : enter.ready('wake', nowMs)
    if (!(await engine.transact(updateOf(run, { delayMs, state }))).succeeded) return 'again'
  }
  return { awaited: run.key }
}

function backlogOf({ key, value, revision }: Pick<Entry, 'key' | 'value' | 'revision'>): Backlog {
  const row = decodeRow({ key, value }) as BacklogRow
  return { ...row, id: key.slice(backlogPrefix.length), unchanged: { kind: 'revision', key, equals: revision } }
}

function changeOf(before: Backlog, { first, end, replacedBefore }: BacklogRow, also: readonly Operation[]): RunChange {
  const key = backlogPrefix + before.id
  const write: Operation =
    first < end ? { kind: 'put', key, value: encodeRow({ first, end, replacedBefore }) } : { kind: 'delete', key }
  return { conditions: [before.unchanged], then: [write, ...also] }
}

function runKeyIn(id: string, number: number): string {
  return `schedule/backlog-run/${id}/${sortableNumber(number)}`
}

async function runAt(engine: Engine, id: string, number: number): Promise<BacklogRun | undefined> {
  const entry = await engine.get(runKeyIn(id, number))
  return entry && (decodeRow(entry) as BacklogRun)
}
