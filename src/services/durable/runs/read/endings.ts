/**
 * Tells callers when runs have ended or stopped. Its watches exist only while callers wait.
 *
 * While few runs are awaited, each run has its own watch. A running run is watched through its index row, since every
 * step rewrites the run's own row. Any other run is watched through its own row. When many runs are awaited, they share
 * one watch on the index of ended runs, which reports every run that ends in the system.
 */
import { reportAs } from '../../../../base/background-errors.ts'
import { recoverWith } from '../../../../base/cardumen-error.ts'
import type { Revision } from '../../../../base/identifiers.ts'
import { type Signal, signalSource, type SignalSource } from '../../../../base/signal.ts'
import { anyOutage, engineOutage } from '../../../../base/temporary-errors.ts'
import { Wakeup } from '../../../../base/wakeup.ts'
import { untilChanged, watchFromNow } from '../../../../kernel/follow.ts'
import type { Participant } from '../../../../store/participant.ts'
import { sleep, timerMsMax } from '../../../../kernel/sleep.ts'
import type { Cancel } from '../../../../platform/clock.ts'
import type { Change, Engine } from '../../../../platform/engine.ts'
import { decodeRow } from '../../../../store/rows.ts'
import { type DeadlineParts, enforceDeadline } from '../state/deadlines.ts'
import type { ReplacedRow } from '../state/retention.ts'
import {
  deadlineKeyOf,
  endedPrefix,
  hasEnded,
  keysOfJobs,
  livePrefixOf,
  readableRunOf,
  readRun,
  replacedKeyOf,
  runIdOf,
  runKeyOf,
  type StoredRun,
  type StoredState,
  unknownRun,
  unlessUnreadable,
} from '../state/rows.ts'
import { drawnKeysOf, isSegmentKey } from '../state/segment-keys.ts'

export type FinalState = Extract<StoredState, { readonly kind: 'done' | 'failed' | 'cancelled' | 'stopped' }>

const retryDelayMs = 200
/** The oldest worker gets this long to act on a deadline. */
const deadlineGraceMs = 1_000
/** With more awaited runs than this, they share a watch. They stop sharing it at half as many. */
export const ownWatchesMax = 16
/** A running run is read again this often, since its index row does not show that its row was damaged or removed. */
const rereadMs = 10_000

interface Awaited {
  /** Each function makes a waiting caller read the run again. A spurious call is harmless. */
  readonly waiters: Set<() => void>
  /** The watch that wakes the callers when the run leaves the state that it had at `revision`. */
  watch?: SignalSource | undefined
  revision?: Revision
}

export class Endings {
  readonly #member: Participant
  readonly #parts: DeadlineParts
  readonly #awaited = new Map<string, Awaited>()
  #sharedWatch: SignalSource | undefined

  constructor(member: Participant, { contents, reports }: Omit<DeadlineParts, 'engine'>) {
    this.#parts = { engine: member.engine, contents, reports }
    this.#member = member
  }

  /**
   * @param runId - which run with this key is meant. Default: the one that has the key now.
   * @throws CardumenError `run-unknown`, the member's `endError`, and what the engine throws; the signal's reason.
   */
  async wait(key: string, signal: Signal, runId?: string): Promise<FinalState> {
    const { engine } = this.#member
    let cancelTimer: Cancel | undefined
    const wakeup = new Wakeup()
    const wake = (): void => wakeup.wake()
    const awaited: Awaited = this.#awaited.get(key) ?? { waiters: new Set() }
    awaited.waiters.add(wake)
    this.#awaited.set(key, awaited)
    signal.addEventListener('abort', wake)
    try {
      for (;;) {
        const woken = wakeup.next()
        if (signal.aborted) throw signal.reason
        if (this.#member.endError !== undefined) throw this.#member.endError
        const run = await readRun(engine, key)
        if (runId !== undefined && runId !== (run && runIdOf(run.row))) {
          const replaced = await engine.get(replacedKeyOf(key, runId))
          if (replaced !== undefined) return (decodeRow(replaced) as ReplacedRow).state
        }
        if (run === undefined) throw unknownRun()
        runId = runIdOf(run.row)
        const { state } = run.row
        if (hasEnded(state) || state.kind === 'stopped') return state
        this.#ensureWatch(awaited, run)
        cancelTimer?.()
        cancelTimer = this.#afterDeadline(run, wake)
        await woken
      }
    } finally {
      cancelTimer?.()
      signal.removeEventListener('abort', wake)
      awaited.waiters.delete(wake)
      if (awaited.waiters.size === 0) {
        awaited.watch?.abort()
        this.#awaited.delete(key)
      }
      if (this.#awaited.size === 0) this.#endSharedWatch()
    }
  }

  #ensureWatch(awaited: Awaited, run: StoredRun): void {
    if (this.#sharedWatch !== undefined) return
    if (this.#awaited.size > ownWatchesMax) {
      this.#sharedWatch = signalSource()
      void this.#watchAll(this.#sharedWatch.signal)
      return
    }
    // A watch that began at a later revision would not report what has happened since this read.
    if (awaited.watch !== undefined && (awaited.revision ?? 0) <= run.revision) return
    const { state } = run.row
    // If the last watch has ended although the run is unchanged, its index row may be missing.
    const isIndexed = state.kind === 'running' && awaited.revision !== run.revision
    awaited.watch?.abort()
    awaited.watch = signalSource()
    awaited.revision = run.revision
    void this.#watchOne(run, isIndexed ? livePrefixOf(state.owner) + run.key : undefined, awaited.watch.signal)
  }

  /** The callers' own reads tell them if the engine has closed or failed. */
  async #watchOne(run: StoredRun, indexKey: string | undefined, signal: Signal): Promise<void> {
    const { key, revision, segment } = run
    const { engine, clock } = this.#member
    // The timer also keeps the process alive, which a watch alone may not.
    const cancel = clock.after(indexKey === undefined ? timerMsMax : rereadMs, () => this.#wake(key))
    signal.addEventListener('abort', cancel)
    const mayIgnore = (indexKey ?? segment) === undefined ? ignorableChangesOf(run) : undefined
    await untilChanged(engine, indexKey ?? runKeyOf(segment ?? key), revision, signal, mayIgnore).catch(
      (error: unknown) => {
        engine.background.report('watch a run', error, engineOutage)
        return sleep(clock, retryDelayMs, signal).catch(() => undefined)
      },
    )
    if (!signal.aborted) this.#wake(key)
  }

  #afterDeadline(run: StoredRun, wake: () => void): Cancel | undefined {
    const { clock } = this.#member
    const { deadlineAtMs } = run.row
    if (deadlineAtMs === undefined || deadlineKeyOf(run.key, run.row) === undefined) return undefined
    const leftMs = Math.max(0, Math.ceil(deadlineAtMs - clock.wallMs()))
    return clock.after(Math.min(timerMsMax, leftMs + deadlineGraceMs), () => {
      void enforceDeadline(this.#parts, run, clock.wallMs())
        .catch(reportAs(this.#member, 'enforce a deadline', anyOutage))
        .then(wake)
    })
  }

  async #watchAll(signal: Signal): Promise<void> {
    const { engine, clock } = this.#member
    const keepAlive = (): void => void sleep(clock, timerMsMax, signal).then(keepAlive, () => undefined)
    keepAlive()
    while (!signal.aborted) {
      await watchFromNow(engine, endedPrefix, signal, {
        onListing: () => this.#wakeAll(),
        onChange: ({ kind, key }) =>
          this.#onIndexed(key.slice(key.indexOf('/', endedPrefix.length) + 1), kind === 'put'),
      }).catch(reportAs(engine, 'watch the endings of runs', engineOutage))
      this.#wakeAll()
      await sleep(clock, retryDelayMs, signal).catch(() => undefined)
    }
  }

  /** When few awaited runs are left, the shared watch ends as soon as it reports a run that is not awaited. */
  #onEnded(keys: readonly string[]): void {
    const awaited = keys.filter((key) => this.#awaited.has(key))
    for (const key of awaited) this.#wake(key)
    if (awaited.length === 0 && this.#awaited.size <= ownWatchesMax / 2) this.#endSharedWatch()
  }

  /** A job may have been merged into a segment since it was read, so only the segment knows its jobs. */
  #onIndexed(key: string, isPut: boolean): void {
    const keys = isSegmentKey(key) ? drawnKeysOf(key) : [key]
    if (keys !== undefined) return this.#onEnded(keys)
    if (!isPut) return
    readRun(this.#member.engine, key).then(
      (segment) => (segment === undefined ? this.#wakeAll() : this.#onEnded(keysOfJobs(segment))),
      () => this.#wakeAll(),
    )
  }

  #endSharedWatch(): void {
    this.#sharedWatch?.abort()
    this.#sharedWatch = undefined
  }

  #wake(key: string): void {
    const awaited = this.#awaited.get(key)
    if (awaited === undefined) return
    awaited.watch?.abort()
    awaited.watch = undefined
    for (const wake of awaited.waiters) wake()
  }

  #wakeAll(): void {
    for (const key of this.#awaited.keys()) this.#wake(key)
  }
}

/**
 * Tells which changes of a run's row need not wake the callers. A watch may omit large arguments, but a read does not.
 * So after the run wakes, the watch continues until it has delivered as many bytes as the arguments have. No change of
 * a run with a deadline is ignored, since each state needs a new timer.
 */
function ignorableChangesOf({ row: first, revision }: StoredRun): (change: Change) => boolean {
  const inputBytes = first.input instanceof Uint8Array ? first.input.length : 0
  let leftBytes = inputBytes
  return (change) => {
    if (change.kind === 'delete') return false
    leftBytes -= change.value.length
    const row = leftBytes > 0 ? readableRunOf({ ...change, revision })?.row : undefined
    if (row === undefined || row.deadlineAtMs !== undefined || runIdOf(row) !== runIdOf(first)) return false
    if (row.state.kind === 'waiting') leftBytes = inputBytes
    return !hasEnded(row.state) && row.state.kind !== 'stopped'
  }
}

/** A stopped or damaged run counts as finished: it waits for an operator, and must not hold up other runs. */
export async function unfinishedRun(engine: Engine, key: string): Promise<StoredRun | undefined> {
  const run = await readRun(engine, key).catch(recoverWith(undefined, 'state-damaged'))
  return run === undefined || hasEnded(run.row.state) || run.row.state.kind === 'stopped' ? undefined : run
}

/** Also resolves when the signal aborts. Unlike a wait for a result, it does not keep the process alive. */
export async function untilFinished(engine: Engine, key: string, signal: Signal): Promise<void> {
  while (!signal.aborted) {
    const run = await unfinishedRun(engine, key).catch(unlessUnreadable)
    if (run === undefined) return
    await untilChanged(engine, runKeyOf(run.segment ?? key), run.revision, signal)
  }
}
