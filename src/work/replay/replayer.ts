/**
 * The replayer executes a durable function. It is the centre of this folder, and runs between a worker's claim of a run
 * and the commit of each step.
 *
 * After a crash or a wait, the function is called again from its beginning. The replayer first gives it the *outcomes*
 * (results and errors) that the run's journal has recorded for its steps. After those, it runs the *bodies* of new
 * steps, and sends their outcomes to the run's owner to be committed. The execution ends when the function does, or
 * when all its steps only wait.
 *
 * The replayer works in *turns* of the event loop, and the function gets one outcome in each. So everything that an
 * outcome triggers has settled before the next. Outcomes are recorded in the order of their delivery, and replayed in
 * that order. Concurrent branches therefore ask for their steps in the same order in every execution, and a name with a
 * count identifies a step. After a change of code, `changed-code/record-match.ts` checks that it still does.
 *
 * The function may see an outcome before it is committed. That is safe, because it acts only through steps: a body
 * waits for the entries before it, and children and the run's result are committed with or after them. For the same
 * reason a cancellation may reject the pending steps at once. No step of the cleanup begins until the cancelled bodies
 * and children have ended.
 *
 * Some questions are answered by a *rehearsal*, a second call of the function that executes no step
 * (`changed-code/rehearsal.ts`). `phase.ts` names the phases of the function, `execution-ending.ts` decides what
 * follows its end, and `waiting/residency.ts` decides whether a waiting run stays on its thread.
 *
 * Other terms that the code below uses:
 *
 * - The *owner* is the worker that has claimed the run. A record is *unasked* until the function asks for its step.
 * - An *undo* is a callback that reverses a step, and the *ledger* lists the steps that may still need theirs.
 * - A *plain await* is an `await` of anything but a step.
 * - A *straggler* is a step that is still running when its `Promise.all` has rejected.
 * - A *suspended* run ends its execution while it waits, although the thread may keep the function in memory (*warm*).
 *   A *parked* run gives up its slot, but keeps its execution. To *drain* is to let the running bodies finish, and then
 *   suspend.
 * - `thread.standIns` supplies the invented results of a rehearsal, and is set only in one.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Redaction } from '../../base/redaction.ts'
import type { Cancel } from '../../platform/clock.ts'
import { cancellationOf, type FromReplayer, outcomeOfTimeout, type ToReplayer } from '../model/execution-messages.ts'
import {
  type AttemptLimit,
  type AwaitedBodies,
  type CancelReason,
  entriesMax,
  type Entry,
  type ReplayEnd,
  type RunHistory,
  type RunOrigin,
  type Suspension,
} from '../model/journal.ts'
import { overtimeMs } from '../../platform/running-job.ts'
import type { TraceContext } from '../../platform/tracer.ts'
import type { System } from '../../core/system-type.ts'
import { cancellationId, hasEffect, idOf, outcomeKeyOf } from '../journal/entries.ts'
import { RecordedSteps } from './recorded-steps.ts'
import { AttemptTimer } from './attempt-timer.ts'
import { notesOnMessages } from './waiting/awaited-messages.ts'
import { Cleanup, graceMs } from './cancellation/cleanup.ts'
import {
  afterCleanup,
  afterMismatch,
  afterRequestedUndos,
  afterReturn,
  cancelledEndOf,
  type Decision,
  failedEndOf,
  isUndoing,
  type Situation,
  type Thrown,
  undoNext,
} from './execution-ending.ts'
import { type CallThread, type DurableFunction, FunctionCall, type Returned } from './function-call.ts'
import { JournalWriter } from './journal-writer.ts'
import {
  isBackingOff,
  dueMsOf,
  hasUndo,
  isOnce,
  isWithheld,
  type LiveSteps,
  type Outcome,
  type PendingStep,
} from './live-steps.ts'
import { type OutputContext, OutputWriter, type Position } from './output-writer.ts'
import { Patches } from './changed-code/patch-answers.ts'
import { isCleanup, isShielded, isUncancellable, messagesOf, type PendingSteps } from './pending-steps.ts'
import { isPinned } from './function-flags.ts'
import { cleanupOf, hasFailed, remarkOf, type Settling } from './phase.ts'
import type { PlainEffects, PlainHold } from './waiting/plain-effects.ts'
import { mayHaveLost } from './waiting/races.ts'
import { Readings } from './values/function-readings.ts'
import { type Mismatch, RecordMatch } from './changed-code/record-match.ts'
import { Rehearsals, type Stage, type StandIns } from './changed-code/rehearsal.ts'
import { mismatchText, unfinishedOf } from './run-ends.ts'
import { RequestedUndos } from './cancellation/requested-undos.ts'
import { Residency } from './waiting/residency.ts'
import type { SkippedSteps } from './cancellation/skipped-steps.ts'
import { StepErrors } from './values/step-errors.ts'
import { labelOf, listOf } from './step-requests.ts'
import type { Step, StepContext, StepWrapper } from './step.ts'
import type { Stretch } from './values/stretch.ts'
import { Turns } from './replay-timer.ts'
import { undoDepth } from './cancellation/offered-undos.ts'
import type { WarmRuns } from './waiting/warm-runs.ts'

/** A thread keeps a journal of up to this size in memory, in case a cancelled branch has to be rehearsed. */
const keptBytesMax = 1_048_576

export interface ReplayThread extends CallThread {
  /** The system that step bodies get in their context. */
  readonly system: System
  readonly warmRuns?: WarmRuns<Replayer> | undefined
  readonly wrapStep?: StepWrapper
  /** Called before `onEnd`, if the attempt fails because the function has thrown. */
  readonly onThrown?: (thrown: Thrown) => void
  /** The span of this execution. */
  readonly traceContext?: TraceContext | undefined
  /** The time that `Date` shows the function, if it differs from `clock`. A test skips time only on `clock`. */
  readonly dateMs?: () => number
  /** Lets a test that repeats a run give its function the same times and random values in each round. */
  readonly stretches?: Map<string, Stretch> | undefined
  /** Wraps the call of the function in a rehearsal, for a thread that has to know the rehearsal's `step`. */
  rehearse?(step: Step, call: () => void): void
  /** Aborts what `jobSignal` returns. */
  abortJob(): void
  /**
   * Reports that a step's body, or the function itself if no step is named, keeps running after it was aborted. Call
   * the returned function when it has ended.
   */
  readonly onOutliving?: (step?: string) => () => void
  /** @param replayer - set if the execution had one. */
  onEnd(end: ReplayEnd, replayer?: Replayer): void
}

export class Replayer {
  readonly step: Step
  #history: RunHistory
  #thread: ReplayThread
  #recorded: RecordedSteps
  /** The number of records when this execution began. */
  #inheritedLength = 0
  readonly #writer: JournalWriter
  readonly #live: LiveSteps
  readonly #call: FunctionCall
  readonly #pending: PendingSteps
  readonly #turns: Turns
  readonly #residency: Residency
  /** Checks that each record goes to the step that wrote it, even if the code has changed. Set if there are records. */
  #match: RecordMatch | undefined
  #rehearsals: Rehearsals | undefined
  /** Set once the function has been called. */
  #target: DurableFunction | undefined
  /** The answers of `step.patched`, which must be the same in every replay. */
  #patches: Patches | undefined
  /** The times and random values that the function has read between steps, which a replay gives it again. */
  #readings: Readings
  /** The answer of `step.now` between steps. It follows the recorded times, so a replay gives the same. */
  #nowMs: number | undefined
  /** Whether the function has got an outcome that is newer than all records. */
  #isPastRecords = false
  readonly #errors: StepErrors
  #output: OutputWriter | undefined
  /** The step or cancellation that the function got last, for labelling its output. Undefined if that was replayed. */
  #position: Position | undefined
  /** Set once a cancellation is asked for. The phase changes only when the function gets it. */
  #cancelReason: CancelReason | undefined
  /** Set if this execution only runs undos for an operator. */
  #requested: RequestedUndos | undefined
  #attemptTimer: AttemptTimer | undefined
  /** Set once the time of the attempt is up. */
  #exceeded: AttemptLimit | undefined
  /** Cancels the timer of a function without steps that has timed out, and has `graceMs` to end. */
  #cancelGrace: Cancel | undefined
  /** The owner has yet to store that the run has steps, and no step may begin before it has. */
  #isUnclaimed = false
  /** Whether to look for an uncancellable step beside a call. False if the run has no such step, or has reported one. */
  #mayShieldCalls = false
  #origin: RunOrigin | undefined
  /** The function asks that its run be *pinned*: executed only by this version of the code. The owner stores that. */
  #needsPin = false
  #isJobAborted = false
  #reportedProblem: string | undefined

  /** Returns the replayer that the thread has kept for the run, or a new one. */
  static of(history: RunHistory, thread: ReplayThread): Replayer {
    const kept = thread.warmRuns?.take(history.key, history.resumes)
    const isUsable =
      kept !== undefined &&
      (history.journal.length === 0 || (kept.#recorded.isEmpty && !history.journal.some(changesEarlierStep)))
    const replayer = isUsable ? kept : new Replayer(history, thread)
    replayer.#adopt(history, thread)
    return replayer
  }

  /** Starts a rehearsal: calls the function under a replayer that executes no step and sends nothing to the owner. */
  static rehearsing(
    history: RunHistory,
    thread: Pick<
      ReplayThread,
      'clock' | 'activityClock' | 'system' | 'exportNameOf' | 'exportNamed' | 'rehearse' | 'redaction'
    >,
    standIns: StandIns,
    target: DurableFunction,
  ): Replayer {
    const replayer = Replayer.of(history, {
      clock: thread.clock,
      activityClock: thread.activityClock,
      system: thread.system,
      exportNameOf: (value) => thread.exportNameOf(value),
      exportNamed: (name) => thread.exportNamed(name),
      redaction: thread.redaction,
      standIns,
      send: () => undefined,
      abortJob: () => undefined,
      onEnd: (end) => standIns.onEnd(end),
    })
    if (thread.rehearse === undefined) replayer.start(target)
    else thread.rehearse(replayer.step, () => replayer.start(target))
    return replayer
  }

  private constructor(history: RunHistory, thread: ReplayThread) {
    const send = (message: FromReplayer): void => this.#send(message)
    this.#history = history
    this.#thread = thread
    this.#recorded = new RecordedSteps(history.journal, history.code !== 'same')
    this.#writer = new JournalWriter(send)
    this.#readings = new Readings(thread.stretches)
    this.#errors = new StepErrors(thread)
    this.#turns = new Turns(
      thread.clock,
      () => this.#onTurn(),
      () => this.#mayBeginBody,
    )
    this.#call = new FunctionCall(history, {
      clock: thread.clock,
      dateMs: thread.dateMs,
      system: thread.system,
      traceContext: () => this.#thread.traceContext,
      writer: this.#writer,
      errors: this.#errors,
      run: this,
      origin: () => this.#origin,
      onAttempt: (step) => this.#output?.onBegin(step),
      onOutliving: (step) => this.#thread.onOutliving?.(step),
      send,
      thread: () => this.#thread,
      recorded: () => this.#recorded,
      mayReplay: () => this.#mayReplay(),
      mayAddSteps: () => this.#history.code !== 'older' || this.#recorded.unasked === undefined,
      hasEnded: () => this.#requested !== undefined,
      patched: (name) => this.#patched(name),
      nowMs: () => (this.#nowMs ??= this.#beganAtMs()),
      onAsked: (step) => this.#onAsked(step),
      onChange: () => this.#turns.soon(),
    })
    this.#live = this.#call.live
    this.#pending = this.#call.pending
    this.step = this.#call.step
    this.#residency = new Residency({
      call: this.#call,
      writer: this.#writer,
      turns: this.#turns,
      history: () => this.#history,
      send,
      onIdle: () => this.#attemptTimer?.reset(),
      suspend: (wakeAtMs) => this.#suspend(wakeAtMs),
    })
  }

  /** Created on first use, since most runs have no output. */
  get output(): OutputWriter {
    return (this.#output ??= new OutputWriter(this.#outputContext()))
  }

  get facts(): RunHistory {
    return this.#history
  }

  get wrapStep(): StepWrapper | undefined {
    return this.#thread.wrapStep
  }

  get redaction(): Redaction {
    return this.#errors.redaction
  }

  /**
   * A write after the function's end, as from a timer that it has left behind, is allowed, since no replay repeats it.
   */
  onWrite(name: string): void {
    if (!this.#turns.isStopped || this.#call.returned === undefined) this.#call.onWrite(name)
  }

  onHold(hold: PlainHold): void {
    if (!this.#turns.isStopped) this.#call.onHold(hold)
  }

  /** Undefined after the execution, for the timers and listeners that the function has left behind. */
  get readings(): Readings | undefined {
    return this.#turns.isStopped ? undefined : this.#readings
  }

  /** Takes over what the function has read and done before it had a replayer. */
  adoptPlainWork(readings: Readings | undefined, effects: PlainEffects | undefined): void {
    this.#readings = readings ?? this.#readings
    this.#call.effects = effects
  }

  /** Call this after `onCalled`, if the function has output already. */
  adoptOutput(output: OutputWriter): void {
    output.moveTo(this.#outputContext())
    this.#output = output
  }

  #outputContext(): OutputContext {
    return {
      clock: this.#thread.clock,
      secrecy: this.#thread,
      withholdsLines: this.#history.withholdsLines,
      generation: this.#history.generation,
      position: () => this.#position,
      originOf: (attempt) => this.#live.originOf(attempt),
      hasRunningSteps: () => this.#live.running.size > 0,
      send: (item, isUrgent) => this.#send({ kind: 'output', item }, isUrgent),
    }
  }

  /** Begins an execution with this history, in a new replayer or in one that the thread has kept from the last. */
  #adopt(history: RunHistory, thread: ReplayThread): void {
    // This thread has kept the function, and another member has since added these entries with the same code.
    if (this.#target !== undefined && history.journal.length > 0)
      this.#recorded = new RecordedSteps(history.journal, history.code !== 'same')
    if (history.journal.length > 0) {
      this.#isPastRecords = false
      this.#match = new RecordMatch(history.code, this.#recorded, this.#call.locations)
      this.#readings.inherit(history.journal, this.#target === undefined ? this.#recorded.next?.atMs : undefined)
      if (history.journal.some((entry) => entry.patches !== undefined))
        (this.#patches ??= new Patches(this.#writer)).inherit(history.journal)
    }
    this.#history = history
    this.#thread = thread
    this.#cancelReason = history.cancel
    this.#isUnclaimed = history.isUntouched === true
    this.#origin = history.origin
    this.#exceeded = undefined
    this.#turns.resume()
    this.#residency.onResumed()
    this.#writer.inherit(history.journal)
    this.#inheritedLength = this.#writer.recordCount
    const { ledger } = this.#writer
    if (
      ledger !== undefined &&
      (ledger.requested.size > 0 || history.hasEnded === true) &&
      thread.standIns === undefined
    )
      this.#requested = new RequestedUndos(history, ledger)
    this.#live.setInbox(history.inbox)
    if (history.earlierEvents !== undefined) this.output.inherit(history.earlierEvents)
  }

  /**
   * Calls the function synchronously, unless an earlier execution has already called it. Three cases end the execution
   * first: the kept function that it was to resume is gone, the run was cancelled before any step, or the run has to be
   * pinned before its first step.
   */
  start(target: DurableFunction): void {
    if (this.#history.resumes !== undefined && this.#target === undefined) return this.#executeAgain()
    if (this.#cancelReason !== undefined && this.#history.isUntouched === true) return this.#endCancelled()
    this.#needsPin = this.#history.mayPin === true && isPinned(target)
    // A run with records is pinned to this code only after the replay has shown that they fit it.
    if (this.#needsPin && this.#inheritedLength === 0) return this.#end({ kind: 'again', entries: [], needsPin: true })
    this.#send({ kind: 'begun' })
    const limit = (this.#thread.standIns ?? this.#requested) === undefined ? this.#history.attemptLimit : undefined
    this.#attemptTimer = limit && new AttemptTimer(limit, this.#thread, () => this.onTimeout(limit))
    this.#attemptTimer?.start()
    this.#turns.soon()
    const isChanged = this.#recorded.unasked !== undefined && !this.#recorded.isStrict
    const mayRehearse = isChanged || this.#history.journal.some((entry) => entry.kind === 'failed' || 'abort' in entry)
    this.#rehearsals = mayRehearse || this.#call.scopes !== undefined ? this.#rehearsalsOf(target) : undefined
    if (this.#target !== undefined) return
    this.onCalled(target)
    void this.#call.call(target, this.#history)
  }

  /** New steps ahead of records, recorded failures and branches can need a rehearsal, which needs the whole journal. */
  #rehearsalsOf(target: DurableFunction): Rehearsals | undefined {
    const history = this.#history
    const thread = this.#thread
    if (!this.#hasWholeJournal || thread.standIns !== undefined) return undefined
    const stageOf = (): Stage => ({
      history: { ...history, journal: [...(this.#writer.kept ?? history.journal)] },
      clock: thread.clock,
      begin: (records, standIns) => Replayer.rehearsing(records, thread, standIns, target),
    })
    return new Rehearsals(stageOf, () => this.#turns.soon())
  }

  /** An execution that resumes a kept function gets only the entries that are new to it. */
  get #hasWholeJournal(): boolean {
    return this.#history.resumes === undefined || this.#writer.kept !== undefined
  }

  #limitKeptJournal(): void {
    if (this.#writer.sizeBytes > keptBytesMax) this.#writer.kept = undefined
    if (!this.#hasWholeJournal) this.#rehearsals = undefined
  }

  /** Handles a message from the run's owner (`../model/execution-messages.ts`). */
  onMessage(message: ToReplayer): void {
    switch (message.kind) {
      case 'inspect':
        return this.#send({ kind: 'bodies', bodies: this.#live.oldestBodies })
      case 'catch up':
        return this.#turns.afterDue(() => this.#send({ kind: 'caught up' }))
      case 'recorded':
        this.#writer.onRecorded()
        break
      case 'claimed':
        this.#isUnclaimed = false
        this.#origin = message.origin
        break
      case 'unpark':
        this.#residency.unpark()
        this.#origin = message.origin
        break
      case 'arrival':
        this.#live.onArrival(message.arrival)
        break
      case 'cancel':
        if (this.#isCuttingOff) this.#exceeded = undefined
        this.#cancelReason ??= message.reason
        if (this.#cleanup !== undefined) this.#send({ kind: 'cancelling' })
        break
      case 'time left':
        this.#residency.timeLeft = message.timeLeft
        return
      case 'drain':
        this.#residency.isDraining = true
    }
    this.#turns.soon()
  }

  /**
   * The attempt has timed out. If another follows, the steps are interrupted as by a crash: the function sees no error,
   * so it undoes nothing that the next attempt needs. The last attempt cleans up, as after a deadline.
   */
  onTimeout(limit: AttemptLimit): void {
    if (this.#cancelReason !== undefined || this.#isFinished) return
    this.#exceeded = limit
    if (this.#call.askedCount === 0) {
      const remark = 'The function was still running, and ignores jobSignal().'
      this.#cancelGrace = this.#thread.clock.after(graceMs, () => this.#endTimedOut(remark))
      this.#abortJob()
    } else if (limit.isLast) this.#cancelReason = 'timed-out'
    else this.#residency.isDraining = true
    this.#turns.soon()
  }

  /** Whether the attempt has timed out and is being interrupted without a cancellation (see `onTimeout`). */
  get #isCuttingOff(): boolean {
    return this.#exceeded !== undefined && this.#cancelReason === undefined
  }

  /** Whatever the function does after its signal has aborted, the attempt has failed. */
  #awaitAbortedFunction(): void {
    if (this.#call.returned !== undefined || this.#call.askedCount > 0) this.#endTimedOut()
    else if (this.#cancelReason !== undefined) this.#send({ kind: 'cancelling' })
  }

  /**
   * Ends an attempt that has timed out. If the run was cancelled meanwhile, it ends as cancelled, or is executed again
   * to clean up if it has steps. `isWhole` tells the owner that no body was interrupted without a record.
   */
  #endTimedOut(remark?: string): void {
    if (this.#cancelReason !== undefined)
      return this.#inheritedLength === 0 && this.#call.askedCount === 0 ? this.#endCancelled(remark) : this.#suspend(0)
    const outcome = outcomeOfTimeout(this.#history.key, this.#exceeded as AttemptLimit, remark)
    const pending = [...this.#pending.values()]
    const isWhole =
      this.#isPastRecords && pending.every((step) => this.#live.waiting.has(step) && step.mustResume !== true)
    this.#end({ ...outcome, entries: this.#writer.takeUnsent(), ...(isWhole && { isWhole }) })
  }

  /**
   * Call this for an error of the run's code that nothing caught. It fails the attempt that it came from, or else the
   * run, as if the function had thrown it. A function that has returned or is being cancelled is left alone.
   * @returns whether the error has become an outcome
   */
  onStrayError(error: Error, attempt: StepContext | undefined): boolean {
    const runningBefore = this.#live.running.size
    if (attempt !== undefined && this.#live.failAttempt(attempt, error)) return this.#live.running.size < runningBefore
    if (this.#cancelReason !== undefined || this.#call.returned !== undefined) return false
    this.onReturned({ error })
    return true
  }

  /** Whether an unhandled rejection between the steps may be this run's doing. If so, it has been dealt with. */
  claimsRejection(reason: unknown): boolean {
    const verdict = this.#call.judgeRejection(reason)
    if (typeof verdict !== 'string') this.onStrayError(verdict, undefined)
    return verdict !== 'foreign'
  }

  /** Stops without a message. The function's pending steps never settle, so none of its `finally` blocks runs. */
  close(): void {
    this.#output?.flush()
    this.#turns.stop()
    this.#attemptTimer?.close()
    this.#cancelGrace?.()
    this.#call.plainAwaits.close()
    this.#cleanup?.close()
    if (this.#target !== undefined) this.#call.onClosed()
    if (!this.#live.isRunning) return
    this.#live.abort(endOf(this.#history.key))
  }

  /** If `FirstCall` has already called the function, it uses this and `onReturned` instead of `start`. */
  onCalled(target: DurableFunction, timer?: AttemptTimer): void {
    this.#call.onCalled(target)
    this.#attemptTimer ??= timer
    this.#target = target
    if (this.#history.journal.some((entry) => 'type' in entry && entry.kind !== 'undo')) return
    this.#moveTo('start')
    this.#readings.onFirstCall(target)
  }

  /** Moves to a position that is not in the journal yet. For a body, `onAttempt` has already told the output. */
  #moveTo(position: Position): void {
    this.#position = position
    if (typeof position === 'string' || position.type !== 'step') this.#output?.onBegin(position)
  }

  onReturned(returned: Returned): void {
    this.#call.onReturned(returned)
  }

  /**
   * The first answer of `step.now`. It is not the time of the run's start, since the run may have waited in a queue. If
   * earlier code has not read the time, that of the first record is used.
   */
  #beganAtMs(): number {
    const nowMs = this.#history.journal.find((entry) => 'type' in entry)?.atMs ?? this.#thread.clock.wallMs()
    return (this.#patches ??= new Patches(this.#writer)).beganAtMs(nowMs)
  }

  /** Outcomes may come in another order than their times, and the run's clock never goes back. */
  #advanceClock(atMs: number): void {
    this.#nowMs = Math.max(this.#nowMs ?? atMs, atMs)
  }

  /** Answers `step.patched`. `hasPassed` means that an earlier execution may have got beyond this point. */
  #patched(name: string): boolean {
    const mayHaveBegun = this.#history.wasCutOff === true && this.#history.code !== 'same'
    const hasPassed =
      this.#recorded.unasked !== undefined || (!this.#isPastRecords && (this.#recorded.reachesFurther || mayHaveBegun))
    return (this.#patches ??= new Patches(this.#writer)).answer(name, this.#call.locations.after, hasPassed)
  }

  /**
   * Registers a step that the function has just asked for. It may begin unless the journal has a record to wait for.
   */
  #onAsked(step: PendingStep): void {
    this.#residency.onAsked(step)
    step.needsLength = this.#writer.length
    this.#mayShieldCalls ||= isUncancellable(step)
    if (step.branch !== undefined && this.#target !== undefined) this.#rehearsals ??= this.#rehearsalsOf(this.#target)
    if (step.cleanupDepth !== undoDepth) this.#cleanup?.onAsked(step, step.cleanupDepth !== undefined)
    // The last execution was interrupted, perhaps in this body. The undo needs a result, so the body must run again.
    if (step.request.type === 'step' && hasUndo(step) && this.#history.wasCutOff === true && !this.#isPastRecords)
      step.mustResume = !isOnce(step) && this.#writer.ledger?.get(step.id)?.isDue !== true
    if (this.#patches?.openName !== undefined) this.#match?.onAskedDuringPatch(step, this.#patches.openName)
    if (this.#requested !== undefined || !this.#recorded.holdsBack(step.id)) this.#live.waiting.add(step)
    this.#turns.soon()
  }

  get #mayBeginBody(): boolean {
    return this.#live.waiting.size > 0 || this.#position === undefined || this.#call.askedCount === 0
  }

  /** A turn passes through `#replay`, `#afterReplay`, `#checkCode` and `#execute`, until one has something to do. */
  #onTurn(): void {
    if (this.#rehearsals?.isUnderWay === true) return
    if (this.#residency.takeParkedTurn(this.#cancelReason !== undefined)) return
    const { phase } = this.#call
    if (phase.kind === 'settling') return this.#undoOnRequest(phase)
    if (this.#cancelGrace !== undefined) return this.#awaitAbortedFunction()
    if (this.#cancelReason === undefined) this.#attemptTimer?.start()
    else this.#attemptTimer?.reset()
    this.#replay()
  }

  /**
   * Gives the function what it can get without a new step: the end of a `step.all` or `step.race`, or its next record.
   * Each turn does the first of these that applies:
   *
   * - It ends the execution if the code does not fit the journal.
   * - It settles a scope (a `step.all` or `step.race`) whose branches have ended.
   * - It asks for a new execution, if a cancelled branch needs a result that only a replay can give it.
   * - It replays one record.
   * - It waits for a function that is in a plain await, and has not yet reached its next record.
   * - It goes on to `#afterReplay`.
   */
  #replay(): void {
    const asked = this.#call.locations.endTurn()
    this.#match?.onTurn(asked)
    if (this.#errors.doubt !== undefined) return this.#stopForClass(this.#errors.doubt)
    if (this.#match?.mismatch !== undefined) return this.#diverge(this.#match.mismatch)
    this.#call.locations.keepRecordedHashes(asked)
    const { plainAwaits, scopes, progress } = this.#call
    this.#recordReadings()
    const { next } = this.#recorded
    plainAwaits.look()
    if (plainAwaits.hasSeenAny) this.#writer.reached = progress
    const awaitsCode = next === undefined || next.reached !== undefined
    this.#call.toDeliver = undefined
    if (!this.#call.isLeft && scopes?.advance(this.#pending, awaitsCode) === true) return this.#turns.soon()
    if (this.#replayWithResults()) return
    if (this.#call.phase.kind === 'failing') this.#cancelUndoableCalls()
    if (this.#replayNext()) return this.#turns.soon()
    const isBehind = this.#isBehindRecords()
    this.#report(isBehind && plainAwaits.isOverdue ? plainAwaits.problem : this.#pending.problem)
    if (isBehind) return this.#residency.isDraining ? this.#suspend(0) : plainAwaits.watch()
    this.#afterReplay()
  }

  /**
   * Values that the function reads after its last step are not recorded, so that another attempt sees that time has
   * passed.
   */
  #recordReadings(): void {
    if (this.#pending.size === 0 || this.#isFinished) return
    const changed = this.#readings.takeChanged()
    if (changed !== undefined) this.#writer.addReadings(changed)
  }

  /**
   * No record is left for the pending steps. Concludes the run if nothing more is expected of its function. Before
   * that, it writes the notes on skipped steps and undos that had to wait for the replay. An execution for an operator
   * now turns to its undos. Otherwise a function without pending steps is awaited, and one with some goes on to
   * `#checkCode`.
   */
  #afterReplay(): void {
    const { skipped } = this.#call
    if (skipped !== undefined && (this.#recorded.unasked === undefined || this.#requested !== undefined)) {
      if (this.#settleDoubts(skipped)) return
      skipped.writeNotes(this.#thread.clock.wallMs())
    }
    if (this.#requested !== undefined)
      return this.#mayReachSkippedStep ? this.#call.plainAwaits.watch() : this.#beginSettling(this.#requested)
    if (this.#cleanup !== undefined) this.#recordLateResults()
    if (this.#recorded.unasked === undefined && this.#call.undos !== undefined) {
      this.#call.undos.writeNotes(this.#thread.clock.wallMs())
      if (this.#history.wasCutOff === true && !this.#isPastRecords) this.#call.noteCutOff()
    }
    if (this.#isFinished) return this.#mayGetLateStep ? this.#awaitLateStep() : this.#conclude()
    if (this.#pending.size === 0) return this.#awaitFunction()
    if (this.#isUnclaimed) return this.#send({ kind: 'claim' })
    this.#checkCode()
  }

  /**
   * Finds out which of the steps that a cancellation has skipped were meant as cleanups
   * (`cancellation/skipped-steps.ts`). Returns true if that ends the turn. Those are in *doubt* until a rehearsal shows
   * whether the function asks for them in reaction to the cancellation. If this execution lacks the journal for a
   * rehearsal, it asks for a new one as soon as no body is under way.
   */
  #settleDoubts(skipped: SkippedSteps): boolean {
    if (skipped.doubts.length === 0 || this.#requested !== undefined) return false
    const doubts = [...skipped.doubts]
    if (this.#thread.standIns !== undefined) {
      this.#thread.standIns.onDoubts?.(doubts)
      skipped.decide(doubts, [])
      return false
    }
    const isJournalAtHand = this.#writer.kept !== undefined || this.#writer.recordCount === this.#inheritedLength
    if (isJournalAtHand && this.#hasWholeJournal) {
      this.#rehearsals ??= this.#rehearsalsOf(this.#target as DurableFunction)
      this.#rehearsals?.findReactions(doubts, (reactions) => skipped.decide(doubts, reactions))
      return true
    }
    // Another execution would lose the results of the bodies that are under way.
    if (this.#live.isRunning || this.#live.ended.size > 0) return false
    this.#executeAgain()
    return true
  }

  /**
   * Whether a timer or a request of the returned function may still lead to a step. Perhaps nothing awaits it, so a
   * cancellation or a deadline only ends this wait, and does not fail the run.
   */
  get #mayGetLateStep(): boolean {
    const { mayHaveLateSteps, plainAwaits } = this.#call
    if (!mayHaveLateSteps || !plainAwaits.isWorking) return false
    return (this.#cancelReason ?? this.#thread.standIns) === undefined
  }

  /** The wait does not count towards the attempt's limit. `PlainAwaits` causes the next turn, unless a step does. */
  #awaitLateStep(): void {
    if (this.#residency.isDraining && this.#call.askedCount > 0) return this.#suspend(0)
    this.#attemptTimer?.reset()
    this.#writer.flush()
  }

  /** Whether working code may still reach a skipped step. No record says how far the function has to get for that. */
  get #mayReachSkippedStep(): boolean {
    const { plainAwaits, returned } = this.#call
    if (returned !== undefined || this.#writer.ledger?.skips.isEmpty !== false) return false
    return plainAwaits.isWorking && !plainAwaits.isOverdue
  }

  /**
   * New steps begin only if the code fits the journal. A rehearsal never gets past this. An unasked record is a
   * mismatch at once if the replay must be exact (`isStrict`), or if the code was rolled back. Other changed code may
   * have inserted steps before that record, and a rehearsal decides whether they may begin.
   */
  #checkCode(): void {
    const { unasked, isStrict } = this.#recorded
    // An earlier execution may have ended the loop here, and begun the undos.
    if (unasked?.undoes !== undefined) for (const step of this.#live.waiting) if (this.#endsLoopAt(step)) return
    const mismatch =
      unasked !== undefined && (isStrict || this.#history.code === 'older')
        ? { step: unasked }
        : this.#match?.beforeSteps(this.#pending.values(), this.#patches)
    if (mismatch !== undefined) return this.#diverge(mismatch)
    if (this.#thread.standIns !== undefined) return this.#rehearseOn(this.#thread.standIns)
    if (unasked === undefined) this.#limitKeptJournal()
    if (unasked !== undefined && !this.#mayBeginNewSteps()) return
    if (this.#needsPin) return this.#end({ kind: 'again', entries: [], needsPin: true })
    this.#execute()
  }

  /** Gives the function one new outcome or its cancellation. If there is neither, it advances the waiting steps. */
  #execute(): void {
    if (this.#deliverNext() || this.#passOverAddedSteps() || this.#cancelIfAsked()) return this.#turns.soon()
    this.#advance()
  }

  /**
   * A run that is being cancelled must still reach all its records, but must begin no new work. So the steps that newer
   * code has added before those records are *passed over*: they get a placeholder (`cancellation/passed-over.ts`). An
   * added step that may have taken effect ends normally, since it may need its undo.
   */
  #passOverAddedSteps(): boolean {
    if (!this.#isShielding || this.#recorded.unasked === undefined) return false
    const added = [...this.#live.waiting].filter(
      ({ location, latest, cancellation, mayHaveEffect }) =>
        location.isInserted === true &&
        cancellation === undefined &&
        latest?.kind !== 'child' &&
        mayHaveEffect !== true,
    )
    for (const step of added) this.#live.passOver(step)
    return added.length > 0
  }

  /**
   * Aborts the running bodies, and gives them time to end, so that a retry does not repeat one that succeeds. Returns
   * whether all are recorded. If not, another turn follows.
   */
  #stopBodies(): boolean {
    this.#live.cutOff(endOf(this.#history.key), () => false)
    if (this.#deliverSuccess()) return false
    if (this.#live.isRunning) this.#writer.flush()
    return !this.#live.isRunning
  }

  /** Whether a new execution could replace this one without interrupting a body that is still wanted. */
  #mayReplay(): boolean {
    if ((this.#recorded.next ?? this.#thread.standIns ?? this.#requested ?? this.#exceeded) !== undefined) return false
    return [...this.#live.running.keys()].every(({ branch }) => branch?.cancellation !== undefined)
  }

  /**
   * Ends the execution so that a replay can give a cancelled branch its results, unless that would lose a body's
   * outcome.
   */
  #replayWithResults(): boolean {
    const steps = this.#call.toDeliver
    if (steps === undefined || this.#live.isRunning) return false
    if ([...this.#live.ended].some(([{ id }, { kind }]) => kind === 'done' || this.#pending.has(id))) return false
    for (const step of steps) this.#writer.note(step, 'delivered', this.#thread.clock.wallMs())
    this.#executeAgain()
    return true
  }

  #cancelUndoableCalls(): void {
    const calls = this.#pending.undoableCalls.filter(({ cancellation }) => cancellation === undefined)
    if (calls.length > 0) this.#pending.cancel(calls, 'Its run has failed.', false)
  }

  /** Starts the undos that an operator has asked for. The replay has got as far as it can, so all undos are known. */
  #beginSettling(requested: RequestedUndos): void {
    const settling: Settling = { kind: 'settling', requested, before: this.#situation }
    // Unless the run has got to its undos, it may have been ended in the middle of a body.
    if (this.#recorded.unasked === undefined) this.#call.noteCutOff()
    this.#call.noteLeftOvers()
    this.#call.leave()
    this.#cleanup?.close()
    this.#call.changePhase(settling)
    this.#match = undefined
    this.#exceeded = undefined
    this.#undoOnRequest(settling)
  }

  #undoOnRequest({ requested, before }: Settling): void {
    if (this.#deliverNext()) return this.#turns.soon()
    if (this.#pending.size > 0) return this.#advance()
    if (!requested.askNext(this.#call, this.#recorded)) this.#follow(afterRequestedUndos(before, requested))
  }

  /**
   * Whether the next record must wait, because the function is still awaiting something that is not a step. An entry's
   * `reached` is the function's `progress` when the entry was written, so `isShort` means that the function has not got
   * that far yet. Code that is visibly working, as on a timer, is always given time to get there.
   */
  #isBehindRecords(): boolean {
    const { next, isRepeatingExactly } = this.#recorded
    const { plainAwaits, progress, returned, mayHaveLateSteps } = this.#call
    if (next === undefined || (returned !== undefined && !(mayHaveLateSteps && plainAwaits.isWorking))) return false
    const isShort = progress < (next.reached ?? 0)
    if (plainAwaits.isWorking) return isShort || (next.kind !== 'cancelled' && !this.#pending.has(idOf(next)))
    if (!isShort || !isRepeatingExactly || this.#thread.standIns !== undefined) return false
    // The same code got further in an earlier execution, so wait for it even without a sign that it is working.
    return !plainAwaits.isOverdue || (plainAwaits.hasActivity && this.#cancelReason === undefined)
  }

  #report(problem: string | undefined): void {
    if (problem === this.#reportedProblem) return
    this.#reportedProblem = problem
    this.#send({ kind: 'trouble', trouble: problem })
  }

  /** While records remain unasked, a new step begins only if a rehearsal has passed it and reached all of them. */
  #mayBeginNewSteps(): boolean {
    const steps = [...this.#live.waiting].filter(({ latest }) => latest === undefined)
    const verdict = steps.length === 0 || this.#rehearsals?.allows(steps)
    if (verdict === undefined) this.#executeAgain()
    else if (typeof verdict === 'object') this.#end(afterMismatch(this.#situation, verdict.problem))
    return verdict === true
  }

  /** In a rehearsal, gives the waiting steps invented results, so that the function can go on to its next record. */
  #rehearseOn(standIns: StandIns): void {
    const { unasked } = this.#recorded
    const steps = standIns.onStandstill([...this.#live.waiting], unasked === undefined)
    if (this.#turns.isStopped || unasked === undefined) return
    for (const step of steps) this.#live.skip(step)
    if (this.#deliverNext()) this.#turns.soon()
    else this.#diverge({ step: unasked })
  }

  /**
   * Whether nothing more is expected of the function. Steps that it has not awaited are executed, unless it has failed.
   * This depends on the phase (`phase.ts`). A function that has thrown waits only for cleanups and for steps whose
   * undos need a result. One that has returned also waits for unawaited work, and for a sleep or a child that more
   * steps may follow.
   */
  get #isFinished(): boolean {
    const pending = this.#pending
    switch (this.#call.phase.kind) {
      case 'running':
        return false
      case 'failing':
        if (pending.isCleaningUp || pending.undoableCalls.length > 0) return false
        return ![...this.#live.waiting].some((step) => this.#resumesAfterFailure(step))
      case 'returning':
        if (pending.isCleaningUp || pending.hasUnawaitedWork()) return false
        return 'continuation' in (this.#call.returned as Returned) || !pending.hasFollowedWait()
      case 'cancelling':
      case 'abandoning':
        return this.#call.returned !== undefined && !pending.isCleaningUp && !pending.hasUnawaitedWork()
      case 'undoing':
      case 'settling':
        return pending.size === 0
    }
  }

  /** Whether a crash may have cut the body off while the failed function waited for its result, to undo it. */
  #resumesAfterFailure({ mustResume, number, tracked }: PendingStep): boolean {
    if (mustResume !== true || number >= this.#call.askedAtReturn || mayHaveLost(tracked)) return false
    // The undos begin only when all bodies have ended, and this one must not build on a step that they have reached.
    const latest = this.#call.undos?.latest
    if (latest !== undefined && this.#writer.ledger?.isUndoing(latest.step.id) === true) return false
    return this.#recorded.unasked === undefined && this.#thread.standIns === undefined
  }

  get #cleanup(): Cleanup | undefined {
    return cleanupOf(this.#call.phase)
  }

  /** Whether a cancellation is still waiting, for example for a step that is not cancellable. */
  get #isShielding(): boolean {
    return this.#cancelReason !== undefined && this.#cleanup === undefined
  }

  /** Returns a test of whether a `receive` may take a message. Once the function is ending, only a cleanup may. */
  #listenerTest(): (step: PendingStep) => boolean {
    const { returned, phase } = this.#call
    const isDeaf = returned !== undefined || phase.kind === 'abandoning' || this.#isShielding
    return isDeaf ? (step) => isCleanup(step) : this.#pending.listenerTest()
  }

  /** Replays up to the next entry that the function notices. Returns false if there is none. */
  #replayNext(): boolean {
    for (;;) {
      if (this.#isBehindRecords()) return false
      const blocker = this.#match?.blocker
      const entry = blocker === undefined ? this.#recorded.take(this.#pending) : this.#recorded.takeOf(blocker.id)
      if (entry === undefined) return false
      this.#position = undefined
      if (entry.kind === 'cancelled') {
        this.#exceeded = entry.limit
        this.#rejectPending(entry.reason, entry.awaits, entry.atMs)
        return true
      }
      const step = this.#pending.get(idOf(entry)) as PendingStep
      // These entries only say that the step has begun. They restore its state, and the function notices nothing.
      if (entry.kind === 'began' || entry.kind === 'child' || entry.kind === 'attempt') {
        if ('cancels' in entry) step.isChildCancelled = true
        else if (!('refuses' in entry)) step.latest = entry
        step.isInherited = true
        if (!this.#recorded.holdsBack(step.id)) this.#live.waiting.add(step)
      } else {
        this.#live.waiting.delete(step)
        this.#settle(step, entry)
        return true
      }
    }
  }

  /**
   * Gives the function one new outcome, and returns whether there was one. It skips an outcome that must not overtake a
   * record, and returns to the inbox a message whose `receive` is no longer awaited.
   */
  #deliverNext(): boolean {
    if (this.#live.ended.size === 0) return false
    const wouldOvertake = this.#match?.overtakingTest()
    for (const [step, outcome] of this.#pending.deliverable()) {
      if (wouldOvertake?.(step) === true) continue
      if (step.request.type === 'receive' && outcome.arrival !== undefined && !this.#listenerTest()(step)) {
        this.#live.giveBack(step, outcome)
        continue
      }
      if (isWithheld(step, outcome)) this.#deliverWithheld(step, outcome)
      else this.#deliver(step, outcome)
      return true
    }
    return false
  }

  /**
   * Delivers a success in a cancelled branch, as its result or as the cancellation. `#replayWithResults` would
   * interrupt other running bodies, so in that case a rehearsal decides beforehand.
   */
  #deliverWithheld(step: PendingStep, outcome: Outcome): void {
    const rehearsals = this.#mayReplay() || this.#writer.kept === undefined ? undefined : this.#rehearsals
    const outcomes = [...this.#live.ended].flatMap(([each, ended]) => (each.branch === step.branch ? ended : []))
    const isLate = rehearsals !== undefined && rehearsals.endsBranch(step, outcomes)
    if (isLate !== undefined) this.#deliver(step, isLate ? { ...outcome, abort: undefined, isLate } : outcome)
  }

  #deliver(step: PendingStep, outcome: Outcome): void {
    this.#record(step, outcome)
    this.#moveTo(step.identity)
    this.#isPastRecords = true
    this.#settle(step, outcome)
  }

  #record(step: PendingStep, outcome: Outcome): void {
    this.#live.onDelivered(step, outcome)
    this.#writer.append(this.#call.isOvertaking(step) ? { ...outcome, overtakes: true } : outcome)
    // Otherwise a crash could let the step run again after its undo.
    if (this.#pending.isStraggler(step) || step.cancellation !== undefined)
      for (const each of this.#live.waiting) each.needsLength = this.#writer.length
  }

  /** The function has got the cancellation instead of these results. A retry of the run finds them. */
  #recordLateResults(): void {
    const { rejected } = this.#call
    for (const [step, success] of rejected ?? []) if (success === undefined) this.#live.endLateCall(step)
    for (const [step, outcome] of this.#live.ended) {
      if (this.#pending.has(step.id)) continue
      if (outcome.kind === 'done' && rejected?.has(step) === true && rejected.get(step) === undefined) {
        rejected.set(step, outcome)
        this.#record(step, { ...outcome, isCancelled: true })
        this.#turns.soon()
      } else this.#live.ended.delete(step)
    }
  }

  /** The execution is about to end, but the undos and the next execution need the results of all its bodies. */
  #deliverSuccess(): boolean {
    const wouldOvertake = this.#isFinished ? undefined : this.#match?.overtakingTest()
    for (const [step, outcome] of this.#live.ended) {
      if (outcome.kind !== 'done' || outcome.type !== 'step' || !this.#pending.has(step.id)) continue
      if (wouldOvertake?.(step) === true) continue
      this.#deliver(step, outcome)
      this.#turns.soon()
      return true
    }
    return false
  }

  #settle(step: PendingStep, outcome: Outcome): void {
    this.#match?.onOutcome(step.id, this.#position !== undefined)
    this.#advanceClock(outcome.atMs)
    this.#beginStretch(step.id, outcome.atMs, outcome.isInserted === true ? step.location.after : undefined)
    this.#call.settle(step, outcome)
  }

  /** Begins a new *stretch*, the code between two outcomes. Readings are recorded for each stretch. */
  #beginStretch(id: string, atMs: number, insertedAfter?: string): void {
    const passedAtMs = this.#recorded.next === undefined ? undefined : atMs
    this.#readings.onOutcome(id, { isReplayed: this.#position === undefined, passedAtMs, insertedAfter })
  }

  /**
   * Records a requested cancellation and gives it to the function, and returns whether it has. The cancellation waits
   * while a step is *shielded* from it, as a cleanup or a step with `cancellable: false` is.
   */
  #cancelIfAsked(): boolean {
    const reason = this.#cancelReason
    if (reason === undefined || this.#cleanup !== undefined) return false
    if (this.#pending.isShielded(this.#recorded.unasked !== undefined)) {
      this.#send({ kind: 'cancelling' })
      return false
    }
    const awaits = this.#call.awaitedBodies
    const atMs = this.#thread.clock.wallMs()
    this.#writer.append({
      kind: 'cancelled',
      atMs,
      reason,
      children: this.#awaitedChildren(),
      ...(this.#exceeded && { limit: this.#exceeded }),
      ...(awaits && { awaits }),
      ...(this.#pending.size === 0 && { isBetweenSteps: true }),
    })
    this.#moveTo('cancelled')
    this.#isPastRecords = true
    this.#rejectPending(reason, awaits, atMs)
    return true
  }

  #rejectPending(reason: CancelReason, awaits: AwaitedBodies | undefined, atMs: number): void {
    this.#advanceClock(atMs)
    this.#beginStretch(cancellationId, atMs)
    this.#cancelReason = reason
    const error = cancellationOf(this.#history.key, reason, undefined, this.#exceeded)
    this.#beginCleanup(Array.from(this.#pending.values(), ({ identity }) => identity.name))
    const children = this.#awaitedChildren()
    this.#match?.onOutcome(cancellationId, this.#position !== undefined)
    const rejected = this.#call.cancel(error, awaits, children)
    this.#call.rejected = new Map(
      rejected.map((step) => [step, this.#recorded.takeLate(step.id) as Outcome | undefined]),
    )
  }

  #beginCleanup(names: readonly string[]): Cleanup {
    const report = (problem: string | undefined): void => this.#send({ kind: 'trouble', trouble: problem })
    this.#cleanup?.close()
    this.#send({ kind: 'cancelling' })
    const cleanup = new Cleanup(names, this.#call.askedCount, this.#thread.clock, report, () => this.#turns.soon())
    this.#call.changePhase({ kind: 'cancelled', cleanup })
    return cleanup
  }

  /**
   * Abandons a cancelled function that repeats its cancelled steps and then waits. A loop that catches every error
   * would never end.
   */
  #endsLoopAt(step: PendingStep): boolean {
    const repeated = this.#cleanup?.repeated
    if (repeated === undefined || hasEffect(step.identity) || isCleanup(step)) return false
    this.#abandon(
      `The run was ended at ${labelOf(step.identity)}, because it had taken up ${labelOf(repeated)} again: rethrow the error, and give the steps of a cleanup names of their own.`,
    )
    return true
  }

  /** Ends the run as soon as the cancelled code has stopped, and takes no more steps. */
  #abandon(remark: string | undefined): void {
    this.#call.changePhase({ kind: 'abandoned', cleanup: this.#cleanup ?? this.#beginCleanup([]), remark })
    this.#leaveOnceStopped()
  }

  #leaveOnceStopped(): void {
    if (this.#pending.size > 0) {
      if (!this.#stopBodies()) return
      this.#call.noteLeftOvers()
    }
    this.#call.leave()
    this.#turns.soon()
  }

  /** Labels of the cancelled code that is still running. Children are not included. */
  #stoppingCode(): string[] {
    if (this.#cleanup === undefined) return []
    if (this.#isJobAborted && this.#call.returned === undefined && this.#call.askedCount === 0) return ['its function']
    return this.#live.stoppingBodies.map(({ identity }) => labelOf(identity))
  }

  #isStopping(): boolean {
    return this.#cleanup?.isStopping(this.#stoppingCode(), this.#live.stoppingChildren.length > 0) === true
  }

  /**
   * The function has no pending step, so it awaits something else. Normally this just waits, or suspends the run if the
   * worker is draining. A cancellation has no step to reject here. So it aborts the function's signal, if the function
   * has no steps or has read `step.signal`, and abandons the function if that does not end in time.
   */
  #awaitFunction(): void {
    // A function without steps does its work here. It may finish like a step, and has only its job's signal.
    const hasSteps = this.#call.askedCount > 0
    if (this.#residency.isDraining && hasSteps && !this.#isStopping()) return this.#suspend(0)
    this.#writer.flush()
    if (this.#cancelReason === undefined) return
    const isListening = hasSteps && this.#call.hasSignal && this.#recorded.isEmpty
    if (isListening && this.#cancelIfAsked()) return this.#turns.soon()
    const { endlessLoop, plainAwaits } = this.#call
    if (endlessLoop !== undefined && !plainAwaits.isWorking) return this.#abandon(endlessLoop)
    const remark = hasSteps
      ? (endlessLoop ??
        'The function awaited something that is not a step, and was left there: move that wait into a step.')
      : undefined
    const timeoutMs = this.#cleanup === undefined ? overtimeMs / 2 : graceMs
    this.#turns.afterIdle(timeoutMs, () => this.#abandon(remark))
    if (hasSteps) return
    this.#isJobAborted = true
    this.#abortJob()
  }

  #abortJob(): void {
    this.#thread.abortJob()
    this.#call.abortSignal(
      cancellationOf(this.#history.key, this.#cancelReason ?? 'timed-out', undefined, this.#exceeded),
    )
  }

  /** A suspension would lose the outcomes that wait for another cancelled step, so that step fails first. */
  #awaitStop(): void {
    const live = this.#live
    const unbegun = [...live.waiting].filter(
      ({ cancellation, mustResume }) => cancellation?.isOfRun === true && mustResume !== true,
    )
    if (live.ended.size === 0 || unbegun.length === 0)
      return this.#residency.waitUntil(Infinity, 0, this.#stoppingCode().length > 0)
    for (const step of unbegun) live.advance(step, this.#thread.clock.wallMs())
    this.#turns.soon()
  }

  /**
   * Ends a cancelled run that has no cleanup, even though a body ignores its signal. Returns true if that ends the
   * turn. Such a body is called *deaf*. A rehearsal finds out whether a cleanup would follow it, in which case the run
   * must wait.
   */
  #leavesDeafBodies(): boolean {
    const bodies = this.#live.stoppingBodies
    if (this.#cleanup?.isOverdue !== true || bodies.length === 0 || this.#needsStoppingCode) return false
    if (this.#writer.kept === undefined || !this.#hasWholeJournal || this.#call.isLeft) return false
    const cancellation = cancellationOf(this.#history.key, this.#cancelReason ?? 'timed-out')
    const steps = bodies.map(({ identity }) => identity)
    this.#rehearsals ??= this.#rehearsalsOf(this.#target as DurableFunction)
    const hasCleanup = this.#rehearsals === undefined || this.#rehearsals.hasCleanupAfter(steps, cancellation)
    if (hasCleanup === false) this.#endBesideStoppingCode()
    return hasCleanup !== true
  }

  /** Whether an undo, a parent or a child depends on the end of the cancelled code. */
  get #needsStoppingCode(): boolean {
    const mustUndo = this.#call.undos?.latest !== undefined || this.#live.stoppingBodies.some(hasUndo)
    return mustUndo || this.#history.isAwaited === true || this.#live.stoppingChildren.length > 0
  }

  #endBesideStoppingCode(): void {
    this.#endCancelled(
      `The run ended while ${listOf(this.#stoppingCode())} was still running, which ignores its signal.`,
    )
  }

  /**
   * Lets every waiting step do what it can now, and then decides how the run waits.
   *
   * No step begins while cancelled code is still stopping, once the journal is full, or if the run must move to another
   * thread. Otherwise the loop advances each step that nothing holds back, and collects the earliest time at which one
   * is due. A step that is due and still waits needs only the commit of earlier entries, so the run stays on its
   * thread.
   */
  #advance(): void {
    if (this.#leavesDeafBodies()) return
    if (this.#isStopping()) return this.#awaitStop()
    if (this.#call.phase.kind === 'abandoning') return this.#leaveOnceStopped()
    if (this.#writer.recordCount >= entriesMax && !this.#call.isLeft) {
      const message = `The run ${JSON.stringify(this.#history.key)} has reached ${entriesMax} records: continue it with step.continueAs.`
      return this.#end(failedEndOf(this.#situation, new CardumenError('too-large', message, { executed: 'yes' })))
    }
    if (this.#residency.mustLeaveThread()) return this.#executeAgain()
    if (this.#mayShieldCalls && this.#pending.shieldsCalls) {
      this.#mayShieldCalls = false
      this.#send({ kind: 'shielded' }, true)
    }
    const live = this.#live
    const nowMs = this.#thread.clock.wallMs()
    // A corrected message may have been sent in time, and then decides which wait ends first.
    if (this.#writer.durableLength < live.refusalLength) return this.#residency.waitUntil(Infinity, nowMs, true)
    const endedBefore = live.ended.size
    const refusedBefore = live.refusedCount
    if (this.#isShielding) this.#pending.abortStragglers()
    const abortAtMs = this.#pending.limitStragglers(nowMs, this.#call.returned !== undefined)
    this.#report(this.#pending.problem)
    let wakeAtMs = Math.min(abortAtMs, this.#pending.endGraces(nowMs))
    let awaitsCommit = false
    const isListening = this.#listenerTest()
    const mayBegin = this.#pending.beginTest()
    const wouldOvertake = this.#pending.overtakingTest()
    for (const step of live.waitingByTime()) {
      if (wouldOvertake(step) || this.#isDroppedByFailure(step)) continue
      if (this.#endsLoopAt(step)) return
      if (!mayBegin(step) || this.#isHeldBack(step, nowMs)) continue
      live.advance(step, nowMs, isListening(step))
      // The step's next message decides whether it still comes before the other waits.
      if (live.refusedCount > refusedBefore) return this.#turns.soon()
      if (!live.waiting.has(step)) continue
      if (dueMsOf(step) <= nowMs) awaitsCommit = true
      else wakeAtMs = Math.min(wakeAtMs, dueMsOf(step))
    }
    if (live.ended.size > endedBefore || this.#isFinished) this.#turns.soon()
    if (this.#isCuttingOff)
      live.cutOff(cancellationOf(this.#history.key, 'timed-out', undefined, this.#exceeded), isShielded)
    this.#wait(wakeAtMs, nowMs, awaitsCommit || live.isRunning || this.#turns.isDue)
  }

  /** A function that has thrown begins no more steps, except for cleanups and for bodies whose undos need a result. */
  #isDroppedByFailure(step: PendingStep): boolean {
    if (this.#call.phase.kind !== 'failing' || isCleanup(step) || step.cancellation !== undefined) return false
    return !this.#resumesAfterFailure(step)
  }

  /**
   * Whether a step must not advance now. That is so if it may have lost a race of a function that has ended, if a
   * cancellation is waiting to reject it, if it might undo a straggler, or if it is a body and the run is draining.
   */
  #isHeldBack(step: PendingStep, nowMs: number): boolean {
    const { request, cancellation, tracked, latest } = step
    const isUndoableCall = request.type === 'call' && cancellation !== undefined && hasUndo(step)
    if (this.#call.returned !== undefined && mayHaveLost(tracked) && !isUndoableCall) return true
    const awaitsCancellation = this.#isShielding && cancellation === undefined
    if (awaitsCancellation && !isShielded(step, this.#recorded.unasked !== undefined)) return true
    if (this.#pending.awaitsStraggler(step)) return true
    this.#residency.drainUnlessFits(step, nowMs, !this.#isPastRecords)
    // The next owner could not run a `once` step that is recorded as begun.
    return this.#residency.isDraining && request.type === 'step' && latest?.kind !== 'began'
  }

  /** Suspends, parks or keeps the run, once every step has done what it can in this turn. */
  #wait(wakeAtMs: number, nowMs: number, isBusy: boolean): void {
    const isIdle = !isBusy && this.#live.ended.size === 0
    if (!isBusy && this.#residency.isDraining) {
      if (!this.#deliverSuccess()) this.#suspend(0)
    } else if (isIdle && this.#cancelReason === undefined && this.#residency.mayPark) {
      this.#output?.flush()
      this.#residency.park(this.#suspension(wakeAtMs))
    } else this.#residency.waitUntil(wakeAtMs, nowMs, !isIdle || this.#call.plainAwaits.isWorking)
  }

  /** Ends the execution of a run that has not ended. A time of 0 makes the run ready again at once. */
  #suspend(wakeAtMs: number): void {
    if (this.#isCuttingOff) return this.#endTimedOut()
    const problem = wakeAtMs === 0 ? undefined : this.#call.plainAwaits.problem
    if (wakeAtMs !== 0 && problem === undefined) this.#residency.onAsleep()
    const { needsMs } = this.#residency
    this.#end({
      ...this.#suspension(wakeAtMs),
      ...(needsMs !== undefined && { needsMs }),
      isWarm: wakeAtMs !== 0 && this.#keepWarm(),
      ...(problem !== undefined && { problem }),
    })
  }

  #suspension(wakeAtMs: number): Suspension {
    const listeners = [...this.#live.waiting].filter(this.#listenerTest())
    const notes = notesOnMessages(listeners, this.redaction)
    return {
      kind: 'suspended',
      entries: this.#writer.takeUnsent(),
      wakeAtMs: wakeAtMs === Infinity ? undefined : wakeAtMs,
      messages: [...new Set(listeners.flatMap(messagesOf))],
      ...(notes.length > 0 && { notes }),
      children: [...this.#awaitedChildren(this.#isShielding), ...this.#live.stoppingChildren],
      ...(this.#live.waiting.values().some(isBackingOff) && { isBackingOff: true }),
    }
  }

  /**
   * Offers the function to the thread's cache, which saves the next execution a replay. Returns whether it was kept.
   */
  #keepWarm(): boolean {
    const { key, executionId } = this.#history
    if (this.#residency.isCheapToReplay || executionId === undefined) return false
    if ((this.#cleanup ?? this.#requested ?? this.#recorded.unasked) !== undefined) return false
    this.#history = { ...this.#history, journal: [], inbox: [] }
    this.#rehearsals = undefined
    this.#live.setInbox([])
    if (this.#recorded.isEmpty && !this.#recorded.changesKeys) this.#recorded = new RecordedSteps([], false)
    if (this.#match?.isSettled === true) this.#match = undefined
    // A value may be both in the kept journal and in the function's variables.
    const sizeBytes = this.#writer.sizeBytes * (this.#writer.kept === undefined ? 1 : 2)
    return this.#thread.warmRuns?.keep(key, { executionId, replayer: this, sizeBytes }) ?? false
  }

  #awaitedChildren(ofCleanupOnly = false): string[] {
    const steps = [...this.#live.waiting].filter((step) => !ofCleanupOnly || isCleanup(step))
    return steps.flatMap(({ latest }) =>
      latest?.kind === 'child' && latest.type === 'call' ? [outcomeKeyOf(latest)] : [],
    )
  }

  /**
   * Ends the execution of a function of which nothing more is expected. Undos that have begun continue first. A record
   * that is still unasked is a mismatch, and a cancelled run has its own ending. Otherwise the bodies that still run
   * are aborted and awaited, and `execution-ending.ts` decides the end.
   */
  #conclude(): void {
    const hasThrown = hasFailed(this.#call.phase)
    const mustUndo = hasThrown || this.#cleanup !== undefined
    if (mustUndo && isUndoing(this.#situation) && undoNext(this.#situation)) return
    const { unasked } = this.#recorded
    const mismatch = unasked === undefined ? this.#match?.beforeSteps([], undefined) : { step: unasked }
    if (mismatch !== undefined) return this.#diverge(mismatch)
    if (this.#cleanup !== undefined) return this.#concludeCancelled(this.#cleanup)
    if (hasThrown && this.#live.isRunning) this.#live.cutOff(endOf(this.#history.key), () => false)
    if (hasThrown && this.#deliverSuccess()) return
    // An undo, or the next attempt, must not overtake these bodies. Their end causes another turn.
    if (hasThrown ? this.#live.isRunning : this.#pending.abortStragglers()) {
      if (this.#cancelReason !== undefined) this.#send({ kind: 'cancelling' })
      // Meanwhile a fork or another owner must see the cleanups that have run.
      return this.#writer.flush()
    }
    // A child exists once its call was made, even if the function has failed.
    for (const step of this.#live.waiting)
      if (
        'target' in step.request &&
        step.latest === undefined &&
        (!hasThrown || step.number < this.#call.askedAtReturn)
      )
        this.#live.advance(step, this.#thread.clock.wallMs())
    const returned = this.#call.returned as Returned
    if ('error' in returned && this.#isJobAborted) this.#endCancelled()
    else this.#follow(afterReturn(this.#situation, returned))
  }

  #concludeCancelled(cleanup: Cleanup): void {
    if (this.#thread.standIns !== undefined) return this.#endCancelled()
    if (this.#deliverSuccess()) return
    if (this.#stoppingCode().length > 0 && cleanup.isOverdue && !this.#needsStoppingCode)
      return this.#endBesideStoppingCode()
    if (this.#isStopping()) return this.#advance()
    this.#follow(afterCleanup(this.#situation, remarkOf(this.#call.phase)))
  }

  get #situation(): Situation {
    return {
      history: this.#history,
      thread: this.#thread,
      call: this.#call,
      writer: this.#writer,
      recorded: this.#recorded,
      errors: this.#errors,
      rehearsals: this.#rehearsals,
      cancelReason: this.#cancelReason,
      exceeded: this.#exceeded,
      cleanup: this.#cleanup,
      requested: this.#requested,
      isOnlyReplayed: this.#writer.recordCount === this.#inheritedLength,
    }
  }

  #follow(decision: Decision): void {
    if (decision?.kind === 'wait') this.#suspend(decision.untilMs)
    else if (decision !== undefined) this.#end(decision)
  }

  /**
   * Stops the run because its code lacks the class of a recorded error. Unlike a failure, this undoes nothing, and the
   * run can go on once the code has the class.
   */
  #stopForClass(doubt: string): void {
    const message = `The run ${JSON.stringify(this.#history.key)} ${doubt}`
    if (this.#thread.standIns === undefined) this.#end({ kind: 'stopped', entries: this.#writer.takeUnsent(), message })
    else this.#thread.standIns.onEnd({ kind: 'stopped', entries: [], message })
  }

  #diverge(mismatch: Mismatch): void {
    const message = mismatchText(this.#history.key, this.#history.code, mismatch, this.#call, this.#errors)
    const hasThrown = mismatch.doubt === undefined && 'error' in (this.#call.returned ?? {})
    if (this.#thread.standIns === undefined) this.#end(afterMismatch(this.#situation, message))
    else this.#thread.standIns.onEnd({ kind: hasThrown ? 'threw early' : 'stopped', entries: [], message })
  }

  /** Ends this execution and asks for another at once, which replays the whole journal. */
  #executeAgain(): void {
    this.#end({ kind: 'again', entries: this.#writer.takeUnsent() })
  }

  #endCancelled(remark?: string): void {
    this.#end(cancelledEndOf(this.#situation, remark))
  }

  /** Closes the replayer and reports the end, with the last unsent entries and, if the run has ended, its warnings. */
  #end(decided: ReplayEnd): void {
    let rest: readonly Entry[] = []
    if (this.#writer.ledger !== undefined) {
      this.#live.withdrawAnnounced()
      rest = this.#writer.takeUnsent()
    }
    const end = rest.length === 0 ? decided : { ...decided, entries: [...decided.entries, ...rest] }
    const hasEndedRun = 'value' in end && !('isUndoOnly' in end)
    const unfinished = hasEndedRun && unfinishedOf(this.#call, end.kind === 'done' || end.kind === 'continued')
    this.close()
    if (this.#exceeded !== undefined && end.kind === 'failed') this.#abortJob()
    this.#thread.onEnd(unfinished ? { ...end, unfinished } : end, this)
  }

  #send(message: FromReplayer, isUrgent = message.kind === 'timing'): void {
    if (!this.#turns.isStopped) this.#thread.send(message, isUrgent)
  }
}

function changesEarlierStep(entry: Entry): boolean {
  return entry.kind === 'undo' && ['waived', 'passed', 'requested', 'delivered'].includes(entry.note)
}

function endOf(key: string): CardumenError {
  return new CardumenError('cancelled', `The run ${JSON.stringify(key)} has ended, or continues elsewhere.`, {
    executed: 'unknown',
  })
}
