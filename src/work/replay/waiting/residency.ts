/**
 * Decides what happens to an execution while all the steps of its run wait, for example in a sleep. Ending it frees the
 * worker, but the function must then be replayed, which takes longer with a long journal.
 *
 * - A run with a short journal is *suspended* at once: its execution ends, and the next one replays it.
 * - A run with a long journal *lingers* for a moment, in case the wait is short. It is then suspended, but its function
 *   stays in memory (`warm-runs.ts`).
 * - A run whose code may be working between steps is *parked*: it gives up its slot, but its execution continues.
 * - A *draining* run, as on a worker that is closing, begins no more steps, and is suspended when the running ones have
 *   ended. A run also drains at a step whose time limit does not fit into the rest of a call of `workOff`.
 *
 * `workOff` is the call with which a short-lived worker executes runs for a limited time. A *body* is a step's
 * callback, and a *plain await* is an `await` of anything but a step.
 */
import type { FromReplayer } from '../../model/execution-messages.ts'
import { fitsOnlyNextCall, type RunHistory, type Suspension, type TimeLeft } from '../../model/journal.ts'
import type { FunctionCall } from '../function-call.ts'
import type { JournalWriter } from '../journal-writer.ts'
import { dueMsOf, isBackingOff, isOnce, type PendingStep } from '../live-steps.ts'
import { labelOf } from '../step-requests.ts'
import { activityHostKey, sharedByCopies } from '../step.ts'
import type { Turns } from '../replay-timer.ts'

/**
 * A waiting run with more entries than this lingers for 1 ms per entry, so that a loop is not replayed in every round.
 */
const cheapReplayEntriesMax = 32
const lingerMsMax = 1_000
/** The wall clock may be set, so a run that stays on its thread reads it this often. */
const wallClockReadMs = 60_000

/** What `Residency` needs of its replayer. */
interface Resident {
  readonly call: FunctionCall
  readonly writer: JournalWriter
  readonly turns: Turns
  history(): RunHistory
  send(message: FromReplayer): void
  /** The time from here on does not count towards the attempt's limit. */
  onIdle(): void
  suspend(wakeAtMs: number): void
}

type State =
  | { readonly kind: 'active' }
  /** `progress` is that of the function when the run was parked. */
  | { readonly kind: 'parked'; readonly progress: number; readonly wakeAtMs: number }
  /** The run was suspended without a sign of working code. */
  | { readonly kind: 'asleep' }

const active: State = { kind: 'active' }

export class Residency {
  isDraining = false
  timeLeft: TimeLeft | undefined
  /** The `timeoutMs` of the body that has made the run drain. */
  needsMs: number | undefined
  #state = active
  #hasOnceSteps = false
  readonly #run: Resident

  constructor(run: Resident) {
    this.#run = run
  }

  get isCheapToReplay(): boolean {
    return this.#run.writer.recordCount <= cheapReplayEntriesMax
  }

  /**
   * Starts draining if the step would not end within this call of `workOff`. Call this before a waiting step advances.
   * @param isFirst - the function has got no new outcome in this execution.
   */
  drainUnlessFits(step: PendingStep, nowMs: number, isFirst: boolean): void {
    const { timeLeft } = this
    const { request, latest, cancellation } = step
    if (timeLeft === undefined || this.isDraining || request.type !== 'step' || request.timeoutMs === undefined) return
    // The first step of a run that was claimed early in the call would get no more time in the next one.
    if (timeLeft.isEarly && isFirst && (step.isInherited || !isBackingOff(step))) return
    const hasAttemptLeft = latest?.kind === 'attempt' ? latest.attempt < request.attempts : latest === undefined
    const wouldBegin = hasAttemptLeft && dueMsOf(step) <= nowMs && (cancellation === undefined || step.mustResume)
    if (wouldBegin !== true || !fitsOnlyNextCall(timeLeft, request.timeoutMs, nowMs)) return
    this.isDraining = true
    this.needsMs = request.timeoutMs
  }

  /** @param isBusy - a body, a commit or code of the function is in progress, so the run must stay. */
  waitUntil(wakeAtMs: number, nowMs: number, isBusy: boolean): void {
    const { writer, turns } = this.#run
    if (!isBusy && this.isCheapToReplay) return this.#run.suspend(wakeAtMs)
    writer.flush()
    if (!isBusy) this.#run.onIdle()
    const delayMs = wakeAtMs - nowMs
    const lingerMs = Math.min(writer.recordCount, lingerMsMax)
    if (!isBusy && delayMs > lingerMs) turns.afterIdle(lingerMs, () => this.#run.suspend(wakeAtMs))
    else if (delayMs !== Infinity) turns.afterIdle(Math.min(delayMs, wallClockReadMs), () => turns.soon())
  }

  /**
   * Whether to park the run: its code seems to be working outside of steps, but only by a guess, and all its entries
   * are committed.
   */
  get mayPark(): boolean {
    const { call, writer } = this.#run
    if (!call.plainAwaits.isWorking || call.phase.kind !== 'running' || this.#run.history().mayPark !== true)
      return false
    return writer.durableLength === writer.length && call.plainAwaits.isOnlyGuessed
  }

  park(wait: Suspension): void {
    this.#state = { kind: 'parked', progress: this.#run.call.progress, wakeAtMs: wait.wakeAtMs ?? Infinity }
    this.#run.onIdle()
    this.#run.send({ kind: 'parked', wait: { ...wait, isParked: true } })
  }

  unpark(): void {
    if (this.#state.kind === 'parked') this.#state = active
  }

  /** A parked run has no owner, so its turn can only ask for one or end the execution. Returns false if it is not parked. */
  takeParkedTurn(isCancelAsked: boolean): boolean {
    const state = this.#state
    if (state.kind !== 'parked') return false
    const { plainAwaits, progress, phase } = this.#run.call
    plainAwaits.look()
    if (isCancelAsked) this.#run.send({ kind: 'cancelling' })
    if (this.isDraining) this.#run.suspend(0)
    else if (progress !== state.progress || phase.kind !== 'running' || isCancelAsked)
      this.#run.send({ kind: 'gone on' })
    else if (!plainAwaits.isWorking) this.#run.suspend(state.wakeAtMs)
    return true
  }

  onAsleep(): void {
    this.#state = { kind: 'asleep' }
  }

  onResumed(): void {
    this.timeLeft = this.#run.history().timeLeft
    this.#state = active
  }

  /** Warns if a step is asked for after the run was suspended or had returned, since nothing will execute it then. */
  onAsked(step: PendingStep): void {
    this.#hasOnceSteps ||= isOnce(step)
    const { turns, call } = this.#run
    const hasEnded = turns.isStopped && call.phase.kind === 'returning'
    if (this.#state.kind !== 'asleep' && !hasEnded) return
    const state = this.#state.kind === 'asleep' ? 'was already waiting' : 'had already returned'
    this.#state = active
    sharedByCopies[activityHostKey]?.warn(
      `The run "${this.#run.history().key}" ${state} when it asked for ${labelOf(step.identity)}, which has not begun: move what it awaits before that into a step.`,
    )
  }

  /**
   * Whether the run must move to another thread before a `once` step, since other jobs could end a shared one. It stays
   * if moving would interrupt other steps.
   */
  mustLeaveThread(): boolean {
    const { live } = this.#run.call
    if (!this.#hasOnceSteps || this.#run.history().isThreadShared !== true || this.isDraining) return false
    if (![...live.waiting].some((step) => step.latest === undefined && isOnce(step))) return false
    this.#run.send({ kind: 'once' })
    return !live.isRunning && live.ended.size === 0
  }
}
