/**
 * Executes a durable function on a job's thread, real or virtual: replays its journal, then continues it.
 *
 * The function gets one outcome in each turn of the clock, so all that an outcome sets off has settled before the next.
 * Outcomes are recorded in the order of their delivery, and replayed in that order. So concurrent branches ask for
 * their steps in the same order in every execution, and a name with a count identifies a step. After a change of
 * code, `record-match.ts` checks that it still does.
 *
 * The function may see an outcome before it is durable. That is safe, because it acts only through steps: a body waits
 * for the entries before it, and children and the result are committed with or after them.
 *
 * For the same reason a cancellation may reject the pending steps at once: no step of the cleanup begins until the bodies
 * and children that were cancelled have ended.
 */
import { randomBytes } from '@noble/hashes/utils.js'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { decode, encode } from '../../../base/codec/codec.ts'
import { isGeneratorFunction } from '../../../base/generator-call.ts'
import { asError, messageOf, textOf } from '../../../base/thrown.ts'
import type { Cancel, Clock } from '../../../platform/clock.ts'
import type { Crypto } from '../../../platform/crypto.ts'
import { cancellationOf, type FromReplayer, type ToReplayer } from '../../../platform/execution-messages.ts'
import {
  type CancelReason,
  entriesMax,
  type ReplayEnd,
  type RunHistory,
  type RunOrigin,
  type StepIdentity,
} from '../../../platform/journal.ts'
import { overtimeMs } from '../../../platform/running-job.ts'
import type { TraceContext } from '../../../platform/tracer.ts'
import type { System } from '../../system.ts'
import { Backlog, cancellationId, idOf, isCoveredByRetry } from './backlog.ts'
import { Cleanup, graceMs } from './cleanup.ts'
import { FailedSteps } from './failed-steps.ts'
import { JournalWriter } from './journal-writer.ts'
import { dueMsOf, LiveSteps, type Outcome, type PendingStep } from './live-steps.ts'
import { OutputWriter, type Position } from './output-writer.ts'
import { Patches } from './patches.ts'
import { isShielded, messagesOf, PendingSteps } from './pending-steps.ts'
import { isPinned } from './pinned.ts'
import { mayHaveLost, RaceTracker, unwatched, wrapRaces } from './races.ts'
import { type Mismatch, RecordMatch } from './record-match.ts'
import { Rehearsals, type Stage, type StandIns } from './rehearsal.ts'
import { retryAdviceOf } from './retry-errors.ts'
import { cleanupFailureOf, divergenceOf, failureOf, mismatchText, type Returned, unfinishedOf } from './run-ends.ts'
import { type Branch, mayAsk, onCancelled, Scopes } from './scopes.ts'
import { type KnownClasses, StepErrors } from './step-errors.ts'
import { StepLocations } from './step-locations.ts'
import { labelOf, listOf, stepOver, type StepRequest } from './step-requests.ts'
import { interceptRejectionsKey, sharedByCopies, type Step, type StepContext, stepOutputKey, withStep } from './step.ts'
import { tokenSecretBytes, tokenTextOf } from './token-text.ts'
import type { WarmRuns } from './warm-runs.ts'

/** A longer journal keeps a waiting run on its thread for 1 ms an entry, so that a loop is not replayed in each round. */
const cheapReplayEntriesMax = 32
const lingerMsMax = 1_000
/** The wall clock may be set, so a run that stays on its thread reads it this often. */
const wallClockReadMs = 60_000

export interface ReplayThread extends KnownClasses {
  readonly clock: Clock
  /** What the bodies of steps get. */
  readonly system: System
  /** For the secrets of tokens. Default: the host's Web Crypto. */
  readonly crypto?: Pick<Crypto, 'randomBytes'>
  readonly warmRuns?: WarmRuns<Replayer>
  /** The span of this execution. */
  readonly traceContext?: TraceContext | undefined
  /** The name under which the run's module exports a function. */
  exportNameOf(target: unknown): string | undefined
  /** An urgent message must leave now, because a body that may never return follows. */
  send(message: FromReplayer, isUrgent: boolean): void
  /** Lets a test replace what a step does. */
  intercept?(identity: StepIdentity, request: StepRequest): StepRequest
  /** Lets a test replace the body of a `step.map`. */
  mapBodyOf?(name: string): (() => unknown) | undefined
  /** The time by which the function's code makes dates, if that is not the clock's: a test skips only the clock's. */
  readonly dateMs?: () => number
  /** Set in a rehearsal. */
  readonly standIns?: StandIns
  /** Aborts what `jobSignal` returns. */
  abortJob(): void
  /** @param replayer - set if the execution had one. */
  onEnd(end: ReplayEnd, replayer?: Replayer): void
}

export type DurableFunction = (...args: readonly unknown[]) => unknown

export class Replayer {
  readonly step: Step
  #history: RunHistory
  #thread: ReplayThread
  #backlog: Backlog
  /** The length of the journal when this execution began. */
  #inheritedLength = 0
  readonly #races = new RaceTracker()
  readonly #failed = new FailedSteps()
  readonly #writer: JournalWriter
  readonly #live: LiveSteps
  readonly #pending: PendingSteps
  readonly #locations = new StepLocations<PendingStep>()
  /** These two are set if there are records. */
  #match: RecordMatch | undefined
  #rehearsals: Rehearsals | undefined
  #scopes: Scopes | undefined
  #patches: Patches | undefined
  /** Whether the function has got an outcome that is newer than the whole backlog. */
  #isPastBacklog = false
  readonly #errors: StepErrors
  /** The step of the latest outcome, if that was a failure. */
  #justFailed: StepIdentity | undefined
  #returned: Returned | undefined
  #output: OutputWriter | undefined
  /** What the function got last; undefined if that was replayed. */
  #position: Position | undefined
  #cancelReason: CancelReason | undefined
  /** Set once the function has been cancelled. */
  #cleanup: Cleanup | undefined
  #cancelTimer: Cancel | undefined
  #onceSteps: WeakSet<StepIdentity> | undefined
  #askedCount = 0
  #isUnclaimed = false
  #origin: RunOrigin | undefined
  #needsPin = false
  #isJobAborted = false
  /** Set once the function has been called. */
  #target: DurableFunction | undefined
  /** A step has been rejected, or has got a stand-in. */
  #hasCausedRejection = false
  #isDraining = false
  #isTurnDue = false
  #isEnded = false

  /** Returns the replayer that the thread has kept for the run, or a new one. */
  static of(history: RunHistory, thread: ReplayThread): Replayer {
    const kept = thread.warmRuns?.take(history.key, history.resumes)
    const isUsable = kept !== undefined && (history.journal.length === 0 || kept.#backlog.isEmpty)
    const replayer = isUsable ? kept : new Replayer(history, thread)
    replayer.#adopt(history, thread)
    return replayer
  }

  /** Calls the function under a replayer that executes and reports nothing. */
  static rehearsing(
    history: RunHistory,
    thread: Pick<ReplayThread, 'clock' | 'system' | 'exportNameOf' | 'exportNamed'>,
    standIns: StandIns,
    target: DurableFunction,
  ): Replayer {
    const replayer = Replayer.of(history, {
      clock: thread.clock,
      system: thread.system,
      exportNameOf: (value) => thread.exportNameOf(value),
      exportNamed: (name) => thread.exportNamed(name),
      standIns,
      send: () => undefined,
      abortJob: () => undefined,
      onEnd: (end) => standIns.onEnd(end),
    })
    replayer.start(target)
    return replayer
  }

  private constructor(history: RunHistory, thread: ReplayThread) {
    const send = (message: FromReplayer): void => this.#send(message)
    this.#history = history
    this.#thread = thread
    this.#backlog = new Backlog(history.journal, history.code !== 'same')
    this.#writer = new JournalWriter(send)
    this.#errors = new StepErrors(thread)
    this.#live = new LiveSteps(history, {
      clock: thread.clock,
      dateMs: thread.dateMs,
      system: thread.system,
      traceContext: () => this.#thread.traceContext,
      writer: this.#writer,
      errors: this.#errors,
      run: this,
      origin: () => this.#origin,
      onAttempt: (step) => this.#output?.onBegin(step),
      send,
      onChange: () => this.#turnSoon(),
    })
    this.#pending = new PendingSteps(this.#live)
    this.step = this.#stepIn(undefined)
  }

  /** The `step` of the function, or of one branch of a `step.all` or `step.race`. */
  #stepIn(branch: Branch | undefined): Step {
    const prefix = branch?.prefix ?? ''
    const step: Step & { [stepOutputKey]?: Replayer } = stepOver({
      run: { key: this.#history.key, attempt: this.#history.attempt ?? 1 },
      ask: (name, request) => this.#ask(prefix + name, request, branch),
      log: (...values) => this.output.print('log', values.map(textOf).join(' '), undefined),
      askedCount: () => this.#askedCount,
      patched: (name) => this.#patched(name),
      mapBodyOf: (name) => this.#thread.mapBodyOf?.(prefix + name),
      openScope: (request) => {
        this.#scopes ??= new Scopes(() => this.#turnSoon())
        return this.#scopes.open(request, branch, (inner, work) => withStep(this.#stepIn(inner), work))
      },
      drawToken: (lifeMs) => this.#drawToken(lifeMs),
      continueAs: (continuation) => this.onReturned({ continuation }),
      exportNameOf: (target) => this.#thread.exportNameOf(target),
      encode: (value, subject) => this.#live.encode(value, () => subject, 'no'),
    })
    step[stepOutputKey] = this
    return step
  }

  /** Created on first use, since most runs have none. */
  get output(): OutputWriter {
    return (this.#output ??= new OutputWriter({
      clock: this.#thread.clock,
      generation: this.#history.generation,
      position: () => this.#position,
      originOf: (attempt) => this.#live.originOf(attempt),
      hasRunningSteps: () => this.#live.running.size > 0,
      send: (item, isUrgent) => this.#send({ kind: 'output', item }, isUrgent),
    }))
  }

  #adopt(history: RunHistory, thread: ReplayThread): void {
    // Another member has written these entries, with the same code.
    if (this.#target !== undefined && history.journal.length > 0)
      this.#backlog = new Backlog(history.journal, history.code !== 'same')
    if (history.journal.length > 0) {
      this.#isPastBacklog = false
      this.#match = new RecordMatch(history.code, this.#backlog, this.#locations)
      if (history.journal.some((entry) => entry.patches !== undefined))
        (this.#patches ??= new Patches(this.#writer)).inherit(history.journal)
    }
    this.#history = history
    this.#thread = thread
    this.#cancelReason = history.cancel
    this.#isUnclaimed = history.isUnclaimed === true
    this.#origin = history.origin
    this.#isEnded = false
    this.#writer.inherit(history.journal)
    this.#inheritedLength = this.#writer.length
    this.#live.setInbox(history.inbox)
    if (history.earlierEvents !== undefined) this.output.inherit(history.earlierEvents)
  }

  /** Calls the function before it returns, unless an earlier execution has. */
  start(target: DurableFunction): void {
    if (this.#history.resumes !== undefined && this.#target === undefined) return this.#executeAgain()
    if (this.#cancelReason !== undefined && this.#history.isUntouched === true) return this.#endCancelled()
    this.#needsPin = this.#history.mayPin === true && isPinned(target)
    // A run with records is pinned only when they have been found to fit.
    if (this.#needsPin && this.#inheritedLength === 0) return this.#end({ kind: 'again', entries: [], needsPin: true })
    this.#send({ kind: 'begun' })
    this.#turnSoon()
    const hasAllRecords = this.#inheritedLength > 0 && this.#history.resumes === undefined
    this.#rehearsals = hasAllRecords ? this.#rehearsalsOf(target) : undefined
    if (this.#target === undefined) void this.#call(target)
  }

  #rehearsalsOf(target: DurableFunction): Rehearsals {
    const [history, thread] = [this.#history, this.#thread]
    if (this.#backlog.unasked !== undefined && !this.#backlog.isStrict) this.#writer.kept = []
    const stageOf = (): Stage => ({
      history: { ...history, journal: [...history.journal, ...(this.#writer.kept ?? [])] },
      clock: thread.clock,
      begin: (records, standIns) => Replayer.rehearsing(records, thread, standIns, target),
    })
    return new Rehearsals(stageOf, () => this.#turnSoon())
  }

  onMessage(message: ToReplayer): void {
    switch (message.kind) {
      case 'recorded':
        this.#writer.onRecorded()
        break
      case 'claimed':
        this.#isUnclaimed = false
        this.#origin = message.origin
        break
      case 'arrival':
        this.#live.onArrival(message.arrival)
        break
      case 'cancel':
        this.#cancelReason ??= message.reason
        if (this.#cleanup !== undefined) this.#send({ kind: 'cancelling' })
        break
      case 'drain':
        this.#isDraining = true
    }
    this.#turnSoon()
  }

  /**
   * Call this for an error of the run's code that nothing caught. It fails the attempt that it came from, or else the
   * run, as if the function had thrown it. A function that has returned or is being cancelled is left alone.
   * @returns whether the error has become an outcome
   */
  onStrayError(error: Error, attempt: StepContext | undefined): boolean {
    const runningBefore = this.#live.running.size
    if (attempt !== undefined && this.#live.failAttempt(attempt, error)) return this.#live.running.size < runningBefore
    if (this.#cancelReason !== undefined || this.#returned !== undefined) return false
    this.onReturned({ error })
    return true
  }

  /** Whether an unhandled rejection between the steps may be this run's doing. If so, it has been dealt with. */
  claimsRejection(reason: unknown): boolean {
    if (!this.#hasCausedRejection) return false
    const step = this.#errors.stepThatCaused(reason)
    if (this.#thread.standIns !== undefined || (step !== undefined && this.#pending.cancelled.has(step))) return true
    const message = `A promise was rejected and not handled: ${messageOf(reason)}`
    this.onStrayError(
      new CardumenError('handler-failed', message, { executed: 'yes', cause: asError(reason) }),
      undefined,
    )
    return true
  }

  /** Stops without a message. The function's pending steps never settle, so none of its `finally` blocks runs. */
  close(): void {
    this.#output?.flush()
    this.#isEnded = true
    this.#cancelTimer?.()
    this.#cleanup?.close()
    if (!this.#live.isRunning) return
    const message = `The run "${this.#history.key}" has ended, or continues elsewhere.`
    this.#live.abort(new CardumenError('cancelled', message, { executed: 'unknown' }))
  }

  /** With `onReturned`, this takes the place of `start` if the caller has called the function. */
  onCalled(target: DurableFunction): void {
    this.#target = target
    if (!this.#history.journal.some((entry) => 'type' in entry)) this.#moveTo('start')
  }

  async #call(target: DurableFunction): Promise<void> {
    const call = (): unknown => target(...(decode(this.#history.input.slice()) as unknown[]))
    this.onCalled(target)
    wrapRaces()
    try {
      if (isGeneratorFunction(target)) throw new TypeError('A generator cannot be a durable function.')
      this.onReturned({ result: await withStep(this.step, call) })
    } catch (error) {
      this.onReturned({ error })
    }
  }

  /** The function gets here for the first time, as far as the journal knows. For a body, its attempt was the beginning. */
  #moveTo(position: Position): void {
    this.#position = position
    if (typeof position === 'string' || position.type !== 'step') this.#output?.onBegin(position)
  }

  #drawToken(lifeMs: number): string {
    const { clock, crypto = { randomBytes } } = this.#thread
    return tokenTextOf(this.#history.key, clock.wallMs() + lifeMs, crypto.randomBytes(tokenSecretBytes))
  }

  onReturned(returned: Returned): void {
    this.#returned ??= returned
    this.#turnSoon()
  }

  #patched(name: string): boolean {
    const { wasCutOff, isUntouched, code } = this.#history
    const mayHaveBegun = wasCutOff === true && isUntouched !== true && code !== 'same'
    const hasPassed =
      this.#backlog.unasked !== undefined || (!this.#isPastBacklog && (this.#backlog.reachesFurther || mayHaveBegun))
    return (this.#patches ??= new Patches(this.#writer)).answer(name, this.#locations.after, hasPassed)
  }

  #ask(name: string, request: StepRequest, branch: Branch | undefined): Promise<unknown> {
    if (!mayAsk(branch, name)) return new Promise(() => undefined)
    const position = { type: request.type, name, occurrence: this.#locations.count(name) }
    const id = idOf(position)
    const repeats = this.#backlog.repeats.get(id)
    const identity = repeats === undefined ? position : { ...position, repeats }
    if (request.type === 'step' && request.once) (this.#onceSteps ??= new WeakSet()).add(identity)
    this.#cleanup?.onAsked(identity)
    this.#failed.onAsked(this.#locations.after)
    const { promise, resolve, reject } = Promise.withResolvers<unknown>()
    const step: PendingStep = {
      id,
      identity,
      number: this.#askedCount++,
      branch,
      request: this.#thread.intercept?.(identity, request) ?? request,
      tracked: this.#races.onAsked(promise, identity),
      location: this.#locations.locationOf(request.type === 'step' ? request.body : undefined),
      resolve,
      reject(error) {
        // The function may await the step later, or never.
        void unwatched(() => promise.catch(() => undefined))
        reject(error)
      },
      needsLength: this.#writer.length,
      latest: undefined,
      isInherited: false,
      beganAtMs: undefined,
      cancellation: undefined,
    }
    this.#pending.set(step.id, step)
    this.#locations.onAsked(step)
    if (this.#patches?.openName !== undefined) this.#match?.onAskedDuringPatch(step, this.#patches.openName)
    if (!this.#backlog.holdsBack(step.id)) this.#live.waiting.add(step)
    this.#turnSoon()
    return promise
  }

  #turnSoon(): void {
    if (this.#isTurnDue || this.#isEnded) return
    this.#isTurnDue = true
    this.#thread.clock.soon(() => this.#onTurn())
  }

  #onTurn(): void {
    this.#isTurnDue = false
    this.#cancelTimer?.()
    if (this.#isEnded || this.#rehearsals?.isUnderWay === true) return
    const asked = this.#locations.endTurn()
    this.#match?.onTurn(asked)
    if (this.#match?.mismatch !== undefined) return this.#diverge(this.#match.mismatch)
    if (this.#scopes?.advance(this.#pending) === true || this.#replayNext()) return this.#turnSoon()
    if (this.#isFinished) return this.#conclude()
    if (this.#pending.size === 0) return this.#awaitFunction()
    if (this.#isUnclaimed) return this.#send({ kind: 'claim' })
    const { unasked, isStrict } = this.#backlog
    const mismatch =
      unasked !== undefined && (isStrict || this.#history.code === 'older')
        ? { step: unasked }
        : this.#match?.beforeSteps(this.#pending.values(), this.#patches)
    if (mismatch !== undefined) return this.#diverge(mismatch)
    if (this.#thread.standIns !== undefined) return this.#rehearseOn(this.#thread.standIns)
    if (unasked === undefined) this.#writer.kept = undefined
    else if (!this.#mayBeginNewSteps()) return
    if (this.#needsPin) return this.#end({ kind: 'again', entries: [], needsPin: true })
    if (this.#deliverNext() || this.#cancelIfAsked()) return this.#turnSoon()
    this.#advance()
  }

  /** While records are unasked, a new step begins only if a rehearsal has led through it to all of them. */
  #mayBeginNewSteps(): boolean {
    const steps = [...this.#live.waiting].filter(({ latest }) => latest === undefined)
    const verdict = steps.length === 0 || this.#rehearsals?.allows(steps)
    if (verdict === undefined) this.#executeAgain()
    else if (typeof verdict === 'object') this.#stop(verdict.problem.replace('The run', `$& "${this.#history.key}"`))
    return verdict === true
  }

  #rehearseOn(standIns: StandIns): void {
    const { unasked } = this.#backlog
    const steps = standIns.onStandstill([...this.#live.waiting], unasked === undefined)
    if (this.#isEnded || unasked === undefined) return
    for (const step of steps) this.#live.skip(step)
    this.#expectRejections()
    if (this.#deliverNext()) this.#turnSoon()
    else this.#diverge({ step: unasked })
  }

  #expectRejections(): void {
    this.#hasCausedRejection = true
    sharedByCopies[interceptRejectionsKey]?.()
  }

  /** Whether nothing more is expected of the function. Steps that it has not awaited are executed, unless it has failed. */
  get #isFinished(): boolean {
    if (this.#cleanup?.cutShort !== undefined) return true
    if (this.#returned === undefined) return false
    return ('error' in this.#returned && this.#cleanup === undefined) || !this.#pending.hasUnawaitedWork()
  }

  /** A cancellation that waits for a step which is not cancellable. */
  get #isShielding(): boolean {
    return this.#cancelReason !== undefined && this.#cleanup === undefined
  }

  #listenerTest(): (step: PendingStep) => boolean {
    const isDeaf = this.#returned !== undefined || this.#cleanup?.cutShort !== undefined || this.#isShielding
    return isDeaf ? () => false : this.#pending.listenerTest()
  }

  /** Replays up to the next entry that the function notices. Returns false if there is none. */
  #replayNext(): boolean {
    for (;;) {
      const blocker = this.#match?.blocker
      const entry = blocker === undefined ? this.#backlog.take(this.#pending) : this.#backlog.takeOf(blocker.id)
      if (entry === undefined) return false
      this.#position = undefined
      if (entry.kind === 'cancelled') {
        this.#rejectPending(entry.reason)
        return true
      }
      const step = this.#pending.get(idOf(entry)) as PendingStep
      if (entry.kind === 'began' || entry.kind === 'child' || entry.kind === 'attempt') {
        if ('cancels' in entry) step.isChildCancelled = true
        else step.latest = entry
        step.isInherited = true
        if (!this.#backlog.holdsBack(step.id)) this.#live.waiting.add(step)
      } else {
        this.#live.waiting.delete(step)
        this.#settle(step, entry)
        return true
      }
    }
  }

  #deliverNext(): boolean {
    const wouldOvertake = this.#match?.overtakingTest()
    for (const [step, outcome] of this.#pending.deliverable()) {
      if (wouldOvertake?.(step) === true) continue
      if (step.request.type === 'receive' && outcome.arrival !== undefined && !this.#listenerTest()(step)) {
        this.#live.giveBack(step, outcome)
        continue
      }
      this.#live.onDelivered(step, outcome)
      this.#writer.append(outcome)
      this.#moveTo(step.identity)
      this.#isPastBacklog = true
      this.#settle(step, outcome)
      return true
    }
    return false
  }

  #settle(step: PendingStep, { kind, value }: Outcome): void {
    this.#pending.delete(step.id)
    // Decoded byte arrays are views, through which the function could change a record that has not been sent yet.
    const decoded = decode(value.slice())
    this.#onOutcome(step.id)
    this.#justFailed = kind === 'failed' ? step.identity : undefined
    this.#races.onOutcome(step.tracked)
    if (kind === 'done') {
      const { standIns } = this.#thread
      this.#failed.onDone(step, this.#askedCount)
      return step.resolve(standIns === undefined ? decoded : standIns.resultOf(step, decoded))
    }
    this.#failed.onFailed(step, this.#askedCount, this.#returned !== undefined)
    this.#pending.cancelSiblingsOf(step)
    this.#expectRejections()
    step.reject(this.#errors.revive(decoded, step.identity))
  }

  #onOutcome(id: string): void {
    this.#locations.after = id
    this.#match?.onOutcome(id, this.#position !== undefined)
  }

  #cancelIfAsked(): boolean {
    const reason = this.#cancelReason
    if (reason === undefined || this.#cleanup !== undefined) return false
    if (this.#pending.isShielded()) {
      this.#send({ kind: 'cancelling' })
      return false
    }
    this.#writer.append({
      kind: 'cancelled',
      atMs: this.#thread.clock.wallMs(),
      reason,
      children: this.#awaitedChildren(),
    })
    this.#moveTo('cancelled')
    this.#isPastBacklog = true
    this.#rejectPending(reason)
    return true
  }

  #rejectPending(reason: CancelReason): void {
    this.#cancelReason = reason
    const error = cancellationOf(this.#history.key, reason)
    const steps = [...this.#pending.values()]
    this.#beginCleanup(steps.map(({ identity }) => identity.name))
    this.#pending.clear()
    this.#live.cancel(error, this.#awaitedChildren())
    this.#races.onOutcome()
    this.#onOutcome(cancellationId)
    onCancelled(steps, undefined)
    this.#expectRejections()
    for (const step of steps) step.reject(error)
  }

  #beginCleanup(names: readonly string[]): Cleanup {
    const report = (trouble: string | undefined): void => this.#send({ kind: 'trouble', trouble })
    this.#cleanup?.close()
    this.#send({ kind: 'cancelling' })
    return (this.#cleanup = new Cleanup(names, this.#thread.clock, report, () => this.#turnSoon()))
  }

  /** Ends the run as soon as the cancelled code has stopped, and takes no more steps. */
  #cutShort(remark?: string): void {
    const cleanup = this.#cleanup ?? this.#beginCleanup([])
    cleanup.cutShort = { remark: remark ?? cleanup.cutShort?.remark }
    this.#pending.clear()
    this.#live.waiting.clear()
    this.#turnSoon()
  }

  /** What has not ended since it was cancelled, other than children. */
  #stoppingCode(): string[] {
    if (this.#cleanup === undefined) return []
    if (this.#isJobAborted && this.#returned === undefined && this.#locations.counts.size === 0) return ['its function']
    return this.#live.stoppingBodies.map(({ identity }) => labelOf(identity))
  }

  #isStopping(): boolean {
    return this.#cleanup?.isStopping(this.#stoppingCode(), this.#live.stoppingChildren.length > 0) === true
  }

  /** The function awaits something that is not a step. */
  #awaitFunction(): void {
    // A function without steps does its work here. It may finish like a step, and has only its job's signal.
    const hasSteps = this.#locations.counts.size > 0
    if (this.#isDraining && hasSteps && !this.#isStopping()) return this.#suspend(0)
    this.#writer.flush()
    if (this.#cancelReason === undefined) return
    const remark = hasSteps ? 'Its function awaited something that is not a step, and was left there.' : undefined
    const timeoutMs = this.#cleanup === undefined ? overtimeMs / 2 : graceMs
    this.#cancelTimer = this.#thread.clock.after(timeoutMs, () => this.#isTurnDue || this.#cutShort(remark))
    if (hasSteps) return
    this.#isJobAborted = true
    this.#thread.abortJob()
  }

  #advance(): void {
    if (this.#isStopping()) return this.#waitUntil(Infinity, 0, this.#stoppingCode().length > 0)
    if (this.#writer.length >= entriesMax) {
      const message = `The run "${this.#history.key}" has reached ${entriesMax} records: let it go on with step.continueAs.`
      return this.#fail(new CardumenError('too-large', message, { executed: 'yes' }))
    }
    if (this.#mustLeaveThread()) return this.#executeAgain()
    const live = this.#live
    const nowMs = this.#thread.clock.wallMs()
    const endedBefore = live.ended.size
    let wakeAtMs = this.#pending.endGraces(nowMs)
    let awaitsCommit = false
    const isListening = this.#listenerTest()
    const mayBegin = this.#pending.beginTest()
    for (const step of live.waitingByTime()) {
      const { type } = step.request
      const repeated = this.#cleanup?.repeated
      // Otherwise a loop that catches every error would never end.
      if (repeated !== undefined && (type === 'sleep' || type === 'receive'))
        return this.#cutShort(
          `It was ended at ${labelOf(step.identity)}, because it had taken up ${labelOf(repeated)} again: throw the error on, and give the steps of a cleanup names of their own.`,
        )
      if (this.#returned !== undefined && mayHaveLost(step.tracked)) continue
      if (!mayBegin(step) || (this.#isShielding && !isShielded(step))) continue
      // The next owner could not run a `once` step that is recorded as begun.
      if (this.#isDraining && type === 'step' && step.latest?.kind !== 'began') continue
      live.advance(step, nowMs, isListening(step))
      if (!live.waiting.has(step)) continue
      if (dueMsOf(step) <= nowMs) awaitsCommit = true
      else wakeAtMs = Math.min(wakeAtMs, dueMsOf(step))
    }
    if (live.ended.size > endedBefore || this.#isFinished) this.#turnSoon()
    const isBusy = awaitsCommit || live.isRunning || this.#isTurnDue
    if (!isBusy && this.#isDraining) return this.#suspend(0)
    this.#waitUntil(wakeAtMs, nowMs, isBusy || live.ended.size > 0)
  }

  /** Before a `once` step begins, the run leaves a shared thread. It stays if that would cut off other steps. */
  #mustLeaveThread(): boolean {
    const { waiting, ended } = this.#live
    if (this.#onceSteps === undefined || this.#history.isThreadShared !== true || this.#isDraining) return false
    if (![...waiting].some(({ identity, latest }) => latest === undefined && this.#onceSteps?.has(identity)))
      return false
    this.#send({ kind: 'once' })
    return !this.#live.isRunning && ended.size === 0
  }

  #waitUntil(wakeAtMs: number, nowMs: number, isBusy: boolean): void {
    const { clock } = this.#thread
    const { length } = this.#writer
    const delayMs = wakeAtMs - nowMs
    if (!isBusy && length <= cheapReplayEntriesMax) return this.#suspend(wakeAtMs)
    this.#writer.flush()
    const lingerMs = Math.min(length, lingerMsMax)
    if (!isBusy && delayMs > lingerMs)
      this.#cancelTimer = clock.after(lingerMs, () => this.#isTurnDue || this.#suspend(wakeAtMs))
    else if (delayMs !== Infinity)
      this.#cancelTimer = clock.after(Math.min(delayMs, wallClockReadMs), () => this.#turnSoon())
  }

  #suspend(wakeAtMs: number): void {
    const messages = [...this.#live.waiting].filter(this.#listenerTest()).flatMap(messagesOf)
    this.#end({
      kind: 'suspended',
      entries: this.#writer.takeUnsent(),
      wakeAtMs: wakeAtMs === Infinity ? undefined : wakeAtMs,
      messages: [...new Set(messages)],
      children: [...(this.#isShielding ? [] : this.#awaitedChildren()), ...this.#live.stoppingChildren],
      isWarm: wakeAtMs !== 0 && this.#keepWarm(),
    })
  }

  #keepWarm(): boolean {
    const { key, executionId } = this.#history
    const { length, sizeBytes } = this.#writer
    if (length <= cheapReplayEntriesMax || executionId === undefined) return false
    if (this.#cleanup !== undefined || this.#backlog.unasked !== undefined) return false
    this.#history = { ...this.#history, journal: [], inbox: [] }
    this.#rehearsals = undefined
    this.#live.setInbox([])
    if (this.#backlog.isEmpty && this.#backlog.repeats.size === 0) this.#backlog = new Backlog([], false)
    if (this.#match?.isSettled === true) this.#match = undefined
    return this.#thread.warmRuns?.keep(key, { executionId, replayer: this, sizeBytes }) ?? false
  }

  #awaitedChildren(): string[] {
    return [...this.#live.waiting].flatMap(({ latest }) =>
      latest?.kind === 'child' && latest.type === 'call' ? [latest.key] : [],
    )
  }

  #conclude(): void {
    const { unasked } = this.#backlog
    const mismatch = unasked === undefined ? this.#match?.beforeSteps([], undefined) : { step: unasked }
    if (mismatch !== undefined) return this.#diverge(mismatch)
    const cleanup = this.#cleanup
    if (cleanup !== undefined) {
      if (this.#thread.standIns !== undefined) return this.#endCancelled()
      const code = this.#stoppingCode()
      const isNeeded = this.#history.isAwaited === true || this.#live.stoppingChildren.length > 0
      if (code.length > 0 && cleanup.isOverdue && !isNeeded)
        return this.#endCancelled(`It ended while ${listOf(code)} was still running, which ignores its signal.`)
      return this.#isStopping()
        ? this.#advance()
        : this.#endCancelled(cleanup.cutShort?.remark ?? this.#cleanupFailure())
    }
    // A child exists once its call was made, even if the function has failed.
    for (const step of this.#live.waiting)
      if ('target' in step.request && step.latest === undefined) this.#live.advance(step, this.#thread.clock.wallMs())
    const returned = this.#returned as Returned
    if ('error' in returned) return this.#isJobAborted ? this.#endCancelled() : this.#onThrown(returned.error)
    const hasLeftovers = this.#pending.size > 0 || !this.#failed.isEmpty
    const unfinished = hasLeftovers ? unfinishedOf(this.#failed.unnoticed, this.#pending.values()) : undefined
    if ('continuation' in returned)
      return this.#end({ kind: 'continued', entries: this.#writer.takeUnsent(), ...returned.continuation, unfinished })
    let value: Uint8Array
    try {
      value = this.#live.encode(returned.result, () => `The result of the run "${this.#history.key}"`, 'yes')
    } catch (error) {
      return this.#fail(error as CardumenError)
    }
    const entries = this.#writer.takeUnsent()
    this.#end(
      unfinished === undefined ? { kind: 'done', entries, value } : { kind: 'done', entries, value, unfinished },
    )
  }

  #cleanupFailure(): string | undefined {
    const returned = this.#returned
    if (returned === undefined || !('error' in returned) || this.#locations.counts.size === 0) return undefined
    return cleanupFailureOf(returned.error, this.#errors.stepThatCaused(returned.error), this.#cancelReason)
  }

  #onThrown(error: unknown): void {
    const { key, journal } = this.#history
    const atMs = this.#thread.clock.wallMs()
    const isOnlyReplayed = this.#writer.length === this.#inheritedLength
    const cause = this.#errors.stepThatCaused(error)
    const step = cause ?? this.#justFailed
    const doubted = this.#thread.standIns === undefined ? this.#failed.inDoubt(step, this.#askedCount) : []
    const rehearsals = isOnlyReplayed ? this.#rehearsals : undefined
    const isIndependent = doubted.length > 0 && rehearsals?.isIndependentOf(doubted)
    if (isIndependent === undefined) return rehearsals === undefined ? this.#executeAgain() : undefined
    const { repeated, hasCall, mayBeUndone } = this.#failed.nextAttempt(step, this.#askedCount, isIndependent)
    const others = repeated.filter((each) => each !== step && this.#onceSteps?.has(each) !== true)
    for (const each of step === undefined ? others : [...others, step])
      this.#writer.append({ kind: 'threw', ...each, atMs })
    if (isOnlyReplayed && cause !== undefined && !mayBeUndone && isCoveredByRetry(journal, cause)) {
      this.#writer.append({ kind: 'retried', atMs })
      return this.#suspend(0)
    }
    const value = encode(failureOf(key, step, error, this.#errors.recordOf(error)))
    const entries = this.#writer.takeUnsent()
    if (mayBeUndone) return this.#end({ kind: 'failed', entries, value, mayBeUndone })
    const advice = retryAdviceOf(error, this.#thread.dateMs?.() ?? atMs)
    const mayRepeat = !hasCall && advice !== 'never' && (step === undefined || this.#onceSteps?.has(step) !== true)
    this.#end({ kind: 'failed', entries, value, mayRepeat, ...(typeof advice === 'number' && { pauseMs: advice }) })
  }

  #diverge(mismatch: Mismatch): void {
    const latest = this.#returned ?? ([...this.#pending.values()].at(-1) as PendingStep)
    const problem = mismatchText(this.#history.key, mismatch, latest)
    if (this.#history.code === 'same' || this.#cancelReason !== undefined) return this.#stop(problem)
    const advice =
      mismatch.doubt === undefined
        ? 'Its code has changed, or does not ask for the same steps each time.'
        : 'Restore the code, or put the change behind step.patched.'
    this.#stop(`${problem} ${advice}`)
  }

  /** The function does not fit the journal. */
  #stop(message: string): void {
    if (this.#cancelReason !== undefined && this.#thread.standIns === undefined)
      this.#endCancelled(`It could not clean up. ${message}`)
    else if (this.#history.code === 'same') this.#fail(divergenceOf(message))
    else this.#end({ kind: 'stopped', entries: this.#writer.takeUnsent(), message })
  }

  /** The next execution begins with the whole journal. */
  #executeAgain(): void {
    this.#end({ kind: 'again', entries: this.#writer.takeUnsent() })
  }

  #endCancelled(remark?: string): void {
    const reason = this.#cancelReason ?? 'cancelled'
    this.#fail(cancellationOf(this.#history.key, reason, remark), reason === 'cancelled' ? reason : 'failed')
  }

  #fail(error: CardumenError, kind: 'failed' | 'cancelled' = 'failed'): void {
    this.#end({ kind, entries: this.#writer.takeUnsent(), value: encode(error) })
  }

  #end(end: ReplayEnd): void {
    this.close()
    this.#thread.onEnd(end, this)
  }

  #send(message: FromReplayer, isUrgent = message.kind === 'timing'): void {
    if (!this.#isEnded) this.#thread.send(message, isUrgent)
  }
}
