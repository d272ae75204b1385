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
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { randomBytes } from '@noble/hashes/utils.js'
import { decode, encode } from '../../../base/codec/codec.ts'
import { isGeneratorFunction } from '../../../base/generator-call.ts'
import { messageOf, textOf } from '../../../base/thrown.ts'
import type { Cancel, Clock } from '../../../platform/clock.ts'
import type { Crypto } from '../../../platform/crypto.ts'
import { overtimeMs } from '../../../platform/running-job.ts'
import type { TraceContext } from '../../../platform/tracer.ts'
import { Backlog, cancellationId, idOf, isCoveredByRetry } from './backlog.ts'
import { FunctionText } from './function-text.ts'
import { JournalWriter } from './journal-writer.ts'
import {
  type CancelReason,
  entriesMax,
  type ReplayEnd,
  type RunHistory,
  type RunOrigin,
  type StepIdentity,
} from '../../../platform/journal.ts'
import { dueMsOf, LiveSteps, type Outcome, type PendingStep } from './live-steps.ts'
import { cancellationOf, type FromReplayer, type ToReplayer } from '../../../platform/execution-messages.ts'
import { OutputWriter, type Position } from './output-writer.ts'
import { isPinned } from './pinned.ts'
import { hasLost, isInDoubt, Lineage, mayBeRaced, mayHaveLost, unwatched } from './races.ts'
import { Patches } from './patches.ts'
import { type Mismatch, RecordMatch } from './record-match.ts'
import { StepLocations } from './step-locations.ts'
import { retryAdviceOf } from './retry-errors.ts'
import { tokenSecretBytes, tokenTextOf } from './token-text.ts'
import { type KnownClasses, StepErrors } from './step-errors.ts'
import { type Call, labelOf, stepOver, type StepRequest } from './step-requests.ts'
import { sharedByCopies, type Step, type StepContext, stepOutputKey, stepScopeKey } from './step.ts'
import type { WarmRuns } from './warm-runs.ts'
import type { System } from '../../system.ts'

/** A longer journal keeps a waiting run on its thread for 1 ms an entry, so that a loop is not replayed in each round. */
const cheapReplayEntriesMax = 32
const lingerMsMax = 1_000
/** The wall clock may be set, so a run that stays on its thread reads it this often. */
const wallClockReadMs = 60_000
/** If cancelled code ignores its signal for this long, the run says so, or ends without it if nothing depends on it. */
const stopMsMax = 5_000
const repetitionsReported = 10
const labelsShownMax = 3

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
  /** Lets a dry run replace the result that the function gets. */
  resultOf?(identity: StepIdentity, result: unknown): unknown
  /** Tells a dry run that the code fits all records, before any further step is executed. */
  onReplayed?(): void
  /** Aborts what `jobSignal` returns. */
  abortJob(): void
  /** @param replayer - set if the execution had one. */
  onEnd(end: ReplayEnd, replayer?: Replayer): void
}

export type DurableFunction = (...args: readonly unknown[]) => unknown
export type Returned = { readonly result: unknown } | { readonly error: unknown } | { readonly continuation: Call }

interface Cleanup {
  /** The names of the steps that were rejected, and the first of them that the function has asked for again. */
  readonly names: ReadonlySet<string>
  repeated?: StepIdentity
  repetitions: number
  /** Set if the run ends although its function has not. */
  isCutShort?: boolean
  remark?: string
  /** `overdue`: the cancelled code has had `stopMsMax`. `reported`: the owner knows. */
  stopping: 'due' | 'overdue' | 'reported' | 'over'
  readonly cancelTimer: Cancel
}

export class Replayer {
  readonly step: Step
  #history: RunHistory
  #thread: ReplayThread
  #backlog: Backlog
  /** The length of the journal when this execution began. */
  #inheritedLength = 0
  readonly #lineage = new Lineage()
  readonly #writer: JournalWriter
  readonly #live: LiveSteps
  /** The steps whose outcome the function has not got yet, in the order in which it asked. */
  readonly #pending = new Map<string, PendingStep>()
  readonly #locations = new StepLocations<PendingStep>()
  /** Set if there are records that other code may have written. */
  #match: RecordMatch | undefined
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
  /** The steps that failed after the function had returned. */
  #failedLate: StepIdentity[] | undefined
  #cancelTimer: Cancel | undefined
  #onceSteps: WeakSet<StepIdentity> | undefined
  #askedCount = 0
  #isUnclaimed = false
  #origin: RunOrigin | undefined
  #needsPin = false
  #isJobAborted = false
  #isCalled = false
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
    this.step = stepOver({
      run: { key: history.key, attempt: history.attempt ?? 1 },
      ask: (name, request) => this.#ask(name, request),
      log: (...values) => this.output.print('log', values.map(textOf).join(' '), undefined),
      askedCount: () => this.#askedCount,
      patched: (name) => this.#patched(name),
      mapBodyOf: (name) => this.#thread.mapBodyOf?.(name),
      onFailedTogether: (first, others) => this.#errors.onFailedTogether(first, others),
      drawToken: (lifeMs) => this.#drawToken(lifeMs),
      continueAs: (continuation) => this.onReturned({ continuation }),
      exportNameOf: (target) => this.#thread.exportNameOf(target),
      encode: (value, subject) => this.#live.encode(value, () => subject, 'no'),
    })
    ;(this.step as Step & { [stepOutputKey]?: Replayer })[stepOutputKey] = this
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
    if (this.#isCalled && history.journal.length > 0)
      this.#backlog = new Backlog(history.journal, history.code !== 'same')
    if (history.journal.length > 0) {
      this.#isPastBacklog = false
      if (history.code !== 'same') this.#match = new RecordMatch(this.#backlog, this.#locations)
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
    if (this.#history.resumes !== undefined && !this.#isCalled) return this.#end({ kind: 'again', entries: [] })
    if (this.#cancelReason !== undefined && this.#history.isUntouched === true) return this.#endCancelled()
    this.#needsPin = this.#history.mayPin === true && isPinned(target)
    // A run with records is pinned only when they have been found to fit.
    if (this.#needsPin && this.#inheritedLength === 0) return this.#end({ kind: 'again', entries: [], needsPin: true })
    this.#send({ kind: 'begun' })
    this.#turnSoon()
    if (!this.#isCalled) void this.#call(target)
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
    this.#returned = { error }
    this.#turnSoon()
    return true
  }

  /** Stops without a message. The function's pending steps never settle, so none of its `finally` blocks runs. */
  close(): void {
    this.#output?.flush()
    this.#isEnded = true
    this.#cancelTimer?.()
    this.#cleanup?.cancelTimer()
    if (this.#live.running.size === 0) return
    const message = `The run "${this.#history.key}" has ended, or continues elsewhere.`
    this.#live.abort(new CardumenError('cancelled', message, { executed: 'unknown' }))
  }

  /** With `onReturned`, this takes the place of `start` if the caller has called the function. */
  onCalled(target: DurableFunction): void {
    this.#isCalled = true
    this.#locations.text = FunctionText.of(target)
    if (!this.#history.journal.some((entry) => 'type' in entry)) this.#moveTo('start')
  }

  async #call(target: DurableFunction): Promise<void> {
    const call = (): unknown => target(...(decode(this.#history.input.slice()) as unknown[]))
    const scope = sharedByCopies[stepScopeKey]
    this.onCalled(target)
    try {
      if (isGeneratorFunction(target)) throw new TypeError('A generator cannot be a durable function.')
      this.onReturned({ result: await (scope === undefined ? call() : scope.run(this.step, call)) })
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
    const hasPassed = this.#backlog.unasked !== undefined || (!this.#isPastBacklog && this.#backlog.reachesFurther)
    return (this.#patches ??= new Patches(this.#writer)).answer(name, this.#locations.after, hasPassed)
  }

  #ask(name: string, request: StepRequest): Promise<unknown> {
    const occurrence = this.#locations.count(name)
    this.#askedCount++
    const identity = { type: request.type, name, occurrence }
    if (request.type === 'step' && request.once) (this.#onceSteps ??= new WeakSet()).add(identity)
    if (this.#cleanup?.names.has(stemOf(name)) === true) this.#onRepeated(this.#cleanup, identity)
    const { promise, resolve, reject } = Promise.withResolvers<unknown>()
    const step: PendingStep = {
      id: idOf(identity),
      identity,
      request: this.#thread.intercept?.(identity, request) ?? request,
      entrant: this.#lineage.onAsked(promise, identity),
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
    if (this.#isEnded) return
    const asked = this.#locations.endTurn(this.#match && this.#backlog)
    this.#match?.onTurn(asked)
    if (this.#match?.mismatch !== undefined) return this.#diverge(this.#match.mismatch)
    if (this.#replayNext()) return this.#turnSoon()
    if (this.#isOver && !this.#hasUnawaitedWork()) return this.#conclude()
    if (this.#pending.size === 0) return this.#awaitFunction()
    if (this.#isUnclaimed) return this.#send({ kind: 'claim' })
    const unasked = this.#backlog.isStrict || this.#history.code === 'older' ? this.#backlog.unasked : undefined
    const mismatch =
      unasked === undefined ? this.#match?.beforeSteps(this.#pending.values(), this.#patches) : { step: unasked }
    if (mismatch !== undefined) return this.#diverge(mismatch)
    if (this.#thread.onReplayed !== undefined && this.#backlog.unasked === undefined) return this.#thread.onReplayed()
    if (this.#needsPin) return this.#end({ kind: 'again', entries: [], needsPin: true })
    if (this.#deliverNext() || this.#cancelIfAsked()) return this.#turnSoon()
    this.#advance()
  }

  /** Whether nothing more is expected of the function itself. */
  get #isOver(): boolean {
    return this.#returned !== undefined || this.#cleanup?.isCutShort === true
  }

  /** Bodies and starts that the function has not awaited are executed, unless it has failed or they lost a race. */
  #hasUnawaitedWork(): boolean {
    if (this.#pending.size === 0 || this.#returned === undefined || this.#cleanup?.isCutShort === true) return false
    if ('error' in this.#returned && this.#cleanup === undefined) return false
    for (const { request, entrant, latest } of this.#pending.values()) {
      const isWork =
        request.type === 'call' ? latest === undefined : request.type === 'step' || request.type === 'start'
      if (isWork && !mayHaveLost(entrant)) return true
    }
    return false
  }

  /** A `receive` that has lost a race takes no message, unless the function has nothing else to wait for. One in doubt comes last. */
  #listenerTest(): (step: PendingStep) => boolean {
    if (this.#isOver || (this.#cancelReason !== undefined && this.#cleanup === undefined)) return () => false
    let isAnyAwaited: boolean | undefined
    let wanted: ReadonlySet<string> | undefined
    return (asked) => {
      const { entrant } = asked
      if (asked.request.type === 'receive' && isInDoubt(entrant)) {
        wanted ??= new Set([...this.#pending.values()].filter((step) => !isInDoubt(step.entrant)).flatMap(messagesOf))
        if (messagesOf(asked).some((name) => wanted?.has(name))) return false
      }
      if (!hasLost(entrant) || mayBeRaced(entrant)) return true
      return !(isAnyAwaited ??= [...this.#pending.values()].some((step) => !hasLost(step.entrant)))
    }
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
        step.latest = entry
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
    for (const [step, outcome] of this.#live.ended) {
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
    this.#lineage.onOutcome(step.entrant)
    if (kind === 'done')
      return step.resolve(this.#thread.resultOf === undefined ? decoded : this.#thread.resultOf(step.identity, decoded))
    if (this.#returned !== undefined && !mayHaveLost(step.entrant)) (this.#failedLate ??= []).push(step.identity)
    step.reject(this.#errors.revive(decoded, step.identity))
  }

  #onOutcome(id: string): void {
    this.#locations.after = id
    this.#match?.onOutcome(id, this.#position !== undefined)
  }

  #cancelIfAsked(): boolean {
    const reason = this.#cancelReason
    if (reason === undefined || this.#cleanup !== undefined) return false
    if ([...this.#pending.values()].some(isShielded)) {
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
    this.#lineage.onOutcome()
    this.#onOutcome(cancellationId)
    for (const step of steps) step.reject(error)
  }

  #beginCleanup(names: readonly string[]): Cleanup {
    this.#cleanup?.cancelTimer()
    const cleanup: Cleanup = {
      names: new Set(names.map(stemOf)),
      repetitions: 0,
      stopping: 'due',
      cancelTimer: this.#thread.clock.after(stopMsMax, () => {
        if (cleanup.stopping === 'due') cleanup.stopping = 'overdue'
        this.#turnSoon()
      }),
    }
    this.#send({ kind: 'cancelling' })
    return (this.#cleanup = cleanup)
  }

  /** A loop without a wait cannot be told from a cleanup of many items, so it is only reported. */
  #onRepeated(cleanup: Cleanup, identity: StepIdentity): void {
    cleanup.repeated ??= identity
    if (++cleanup.repetitions !== repetitionsReported) return
    const trouble = `It was cancelled, but asks for ${labelOf(identity)} again and again: throw the error on, or cancel the run with force.`
    this.#send({ kind: 'trouble', trouble })
  }

  /** Ends the run as soon as the cancelled code has stopped, and takes no more steps. */
  #cutShort(remark?: string): void {
    const cleanup = this.#cleanup ?? this.#beginCleanup([])
    cleanup.isCutShort = true
    if (remark !== undefined) cleanup.remark = remark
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

  /** Whether cancelled code or children have yet to end. It tells the owner if code takes long. */
  #isStopping(): boolean {
    const cleanup = this.#cleanup
    if (cleanup === undefined || cleanup.stopping === 'over') return false
    const code = this.#stoppingCode()
    if (code.length > 0 && cleanup.stopping === 'overdue') {
      cleanup.stopping = 'reported'
      const trouble = `It was cancelled, but ${listOf(code)} has not ended: pass the signal to what it awaits, or cancel the run with force.`
      this.#send({ kind: 'trouble', trouble })
    }
    if (code.length > 0) return true
    if (cleanup.stopping === 'reported') this.#send({ kind: 'trouble', trouble: undefined })
    const hasChildren = this.#live.stoppingChildren.length > 0
    cleanup.stopping = hasChildren ? 'due' : 'over'
    return hasChildren
  }

  /** The function awaits something that is not a step. */
  #awaitFunction(): void {
    // A function without steps does its work here. It may finish like a step, and has only its job's signal.
    const hasSteps = this.#locations.counts.size > 0
    if (this.#isDraining && hasSteps && !this.#isStopping()) return this.#suspend(0)
    this.#writer.flush()
    if (this.#cancelReason === undefined) return
    const remark = hasSteps ? 'Its function awaited something that is not a step, and was left there.' : undefined
    const timeoutMs = this.#cleanup === undefined ? overtimeMs / 2 : stopMsMax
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
    if (this.#mustLeaveThread()) return this.#end({ kind: 'again', entries: this.#writer.takeUnsent() })
    const live = this.#live
    const nowMs = this.#thread.clock.wallMs()
    const endedBefore = live.ended.size
    let wakeAtMs = Infinity
    let awaitsCommit = false
    const isListening = this.#listenerTest()
    for (const step of live.waitingByTime()) {
      const { type } = step.request
      const repeated = this.#cleanup?.repeated
      // Otherwise a loop that catches every error would never end.
      if (repeated !== undefined && (type === 'sleep' || type === 'receive'))
        return this.#cutShort(
          `It was ended at ${labelOf(step.identity)}, because it had taken up ${labelOf(repeated)} again: throw the error on, and give the steps of a cleanup names of their own.`,
        )
      if (this.#returned !== undefined && mayHaveLost(step.entrant)) continue
      if (this.#cancelReason !== undefined && this.#cleanup === undefined && !isShielded(step)) continue
      // The next owner could not run a `once` step that is recorded as begun.
      if (this.#isDraining && type === 'step' && step.latest?.kind !== 'began') continue
      live.advance(step, nowMs, isListening(step))
      if (!live.waiting.has(step)) continue
      if (dueMsOf(step) <= nowMs) awaitsCommit = true
      else wakeAtMs = Math.min(wakeAtMs, dueMsOf(step))
    }
    if (live.ended.size > endedBefore || (this.#isOver && !this.#hasUnawaitedWork())) this.#turnSoon()
    const isBusy = awaitsCommit || live.running.size > 0 || this.#isTurnDue
    if (!isBusy && this.#isDraining) return this.#suspend(0)
    this.#waitUntil(wakeAtMs, nowMs, isBusy || live.ended.size > 0)
  }

  /** Before a `once` step begins, the run leaves a shared thread. It stays if that would cut off other steps. */
  #mustLeaveThread(): boolean {
    const { waiting, running, ended } = this.#live
    if (this.#onceSteps === undefined || this.#history.isThreadShared !== true || this.#isDraining) return false
    if (![...waiting].some(({ identity, latest }) => latest === undefined && this.#onceSteps?.has(identity)))
      return false
    this.#send({ kind: 'once' })
    return running.size + ended.size === 0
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
    const isShielding = this.#cancelReason !== undefined && this.#cleanup === undefined
    const messages = [...this.#live.waiting].filter(this.#listenerTest()).flatMap(messagesOf)
    this.#end({
      kind: 'suspended',
      entries: this.#writer.takeUnsent(),
      wakeAtMs: wakeAtMs === Infinity ? undefined : wakeAtMs,
      messages: [...new Set(messages)],
      children: [...(isShielding ? [] : this.#awaitedChildren()), ...this.#live.stoppingChildren],
      isWarm: wakeAtMs !== 0 && this.#keepWarm(),
    })
  }

  #keepWarm(): boolean {
    const { key, executionId } = this.#history
    const { length, sizeBytes } = this.#writer
    if (length <= cheapReplayEntriesMax || executionId === undefined) return false
    if (this.#cleanup !== undefined || this.#backlog.unasked !== undefined) return false
    this.#history = { ...this.#history, journal: [], inbox: [] }
    this.#live.setInbox([])
    if (this.#backlog.isEmpty) this.#backlog = new Backlog([], false)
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
      const code = this.#stoppingCode()
      const isNeeded = this.#history.isAwaited === true || this.#live.stoppingChildren.length > 0
      if (code.length > 0 && cleanup.stopping !== 'due' && !isNeeded)
        return this.#endCancelled(`It ended while ${listOf(code)} was still running, which ignores its signal.`)
      return this.#isStopping() ? this.#advance() : this.#endCancelled(cleanup.remark ?? this.#cleanupFailure())
    }
    // A run that the function has started starts even if the function has failed.
    for (const step of this.#live.waiting)
      if (step.request.type === 'start') this.#live.advance(step, this.#thread.clock.wallMs())
    const returned = this.#returned as Returned
    if ('error' in returned) return this.#isJobAborted ? this.#endCancelled() : this.#onThrown(returned.error)
    const unfinished = this.#unfinished()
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

  /** The run ends with its cancellation whatever the function throws, which must not hide that work was not undone. */
  #cleanupFailure(): string | undefined {
    if (this.#returned === undefined || !('error' in this.#returned) || this.#locations.counts.size === 0)
      return undefined
    const { error } = this.#returned
    const step = this.#errors.stepThatCaused(error)
    if (step !== undefined) return `Its function then failed at ${labelOf(step)}: ${messageOf(error)}`
    return isCardumenError(error, this.#cancelReason) ? undefined : `Its function then threw: ${messageOf(error)}`
  }

  /** A `receive` is left out: it drops nothing, since the messages that were not read are reported. */
  #unfinished(): string | undefined {
    if (this.#pending.size === 0 && this.#failedLate === undefined) return undefined
    const fates = { step: 'was aborted', sleep: 'was cut short', call: 'goes on by itself' } as const
    const labels = (this.#failedLate ?? []).map((identity) => `${labelOf(identity)}, which failed`)
    for (const { identity, entrant } of this.#pending.values()) {
      const { type } = identity
      if (type === 'receive' || type === 'start' || (type === 'step' ? hasLost : mayHaveLost)(entrant)) continue
      if (entrant.wasRaced !== true) labels.push(`${labelOf(identity)}, which ${fates[type]}`)
    }
    return labels.length === 0 ? undefined : `Its function returned without awaiting ${listOf(labels, '; ')}.`
  }

  #onThrown(error: unknown): void {
    const { journal } = this.#history
    const atMs = this.#thread.clock.wallMs()
    const isOnlyReplayed = this.#writer.length === this.#inheritedLength
    const cause = this.#errors.stepThatCaused(error)
    const step = cause ?? this.#justFailed
    for (const each of step === undefined ? [] : [...this.#errors.companionsOf(step), step])
      this.#writer.append({ kind: 'threw', ...each, atMs })
    if (isOnlyReplayed && cause !== undefined && isCoveredByRetry(journal, cause)) {
      this.#writer.append({ kind: 'retried', atMs })
      return this.#suspend(0)
    }
    const message = `The run "${this.#history.key}" failed${step === undefined ? '' : ` at ${labelOf(step)}`}: ${messageOf(error)}`
    const value = encode(
      new CardumenError('handler-failed', message, { executed: 'yes', cause: this.#errors.recordOf(error) }),
    )
    // Repeating a call would retry its run, whatever step that failed at.
    const isRepeatable = step === undefined || (step.type !== 'call' && this.#onceSteps?.has(step) !== true)
    const advice = retryAdviceOf(error, this.#thread.dateMs?.() ?? atMs)
    const mayRepeat = isRepeatable && advice !== 'never'
    const pause = typeof advice === 'number' ? { pauseMs: advice } : {}
    this.#end({ kind: 'failed', entries: this.#writer.takeUnsent(), value, mayRepeat, ...pause })
  }

  #diverge({ step, doubt }: Mismatch): void {
    if (this.#cancelReason !== undefined)
      return this.#endCancelled(
        `It could not clean up, because ${doubt === undefined ? 'its function did not ask for' : 'its code no longer fits'} ${labelOf(step)}.`,
      )
    const recorded = `The run "${this.#history.key}" has recorded ${labelOf(step)}`
    if (doubt !== undefined) {
      const message = `${recorded}, but another step could get that record: ${doubt}. Restore the code, or put the change behind step.patched.`
      return this.#end({ kind: 'stopped', entries: this.#writer.takeUnsent(), message })
    }
    const fact = `${recorded}, but its function ${this.#latestAct()}`
    if (this.#history.code !== 'same')
      return this.#end({
        kind: 'stopped',
        entries: this.#writer.takeUnsent(),
        message: `${fact}. Its code has changed, or does not ask for the same steps each time.`,
      })
    const hint = 'Move random numbers, the time and all input and output into steps, and await only steps.'
    this.#fail(new CardumenError('run-diverged', `${fact}. Its code has not changed.`, { executed: 'unknown', hint }))
  }

  #latestAct(): string {
    const returned = this.#returned
    if (returned === undefined)
      return `now asks for ${labelOf(([...this.#pending.values()].at(-1) as PendingStep).identity)} instead`
    return `${'error' in returned ? `threw "${messageOf(returned.error)}"` : 'returned'} without asking for it`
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

/** A cancellation waits until such a step has ended. */
function isShielded({ request }: PendingStep): boolean {
  return request.type === 'step' && !request.cancellable
}

function messagesOf({ request }: PendingStep): string[] {
  return request.type === 'receive' ? [...request.schemas.keys()] : []
}

/** The rounds of a loop often differ only in a number. */
function stemOf(name: string): string {
  return name.replace(/\d+/g, '0')
}

function listOf(labels: readonly string[], separator = ', '): string {
  const more = labels.length - labelsShownMax
  return labels.slice(0, labelsShownMax).join(separator) + (more > 0 ? ` and ${more} more` : '')
}
