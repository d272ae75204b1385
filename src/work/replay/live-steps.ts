/**
 * Executes the steps of a durable function that have no recorded outcome yet. This is where a run's actual work
 * happens.
 *
 * For an ordinary step, it runs the *body*, the program's callback, with its time limit and its retries. For the other
 * kinds, it waits for a time, takes a message from the run's inbox, or starts a child run and awaits it. It only
 * collects each step's *outcome*, a result or an error. The replayer decides when the function gets that, and records
 * it.
 *
 * JavaScript cannot stop a body that is aborted. So such a body gets a *grace period* of `graceMs` to end, during which
 * its step's outcome is held back and a late result still counts.
 *
 * An *undo* is a callback that reverses a step if the run fails. The *ledger* (`../journal/undo-ledger.ts`) lists the
 * steps that may need theirs, and is fed by *notes*, journal entries that the function never sees. A step is *in doubt*
 * if it has given no result but may have had its effect. Its `location` has what is stored with its entries besides the
 * outcome, such as `hasUndo`, or `undoes` if it is itself an undo.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { decodeCopy, encode } from '../../base/codec/codec.ts'
import { checked } from '../../base/schema-check.ts'
import { type SignalSource, signalSource, type Signal } from '../../base/signal.ts'
import { attempt as tryTo, messageOf } from '../../base/thrown.ts'
import { afterAnyDelay, type Cancel, type Clock } from '../../platform/clock.ts'
import type { TraceContext } from '../../platform/tracer.ts'
import { identityOf, outcomeKeyOf } from '../journal/entries.ts'
import { type RetriedCalls, retriedCallsOf } from '../journal/retried-records.ts'
import type { Cancellable } from './cancellation/cancellable.ts'
import { graceMs } from './cancellation/cleanup.ts'
import { AttemptResults } from './values/discarded-results.ts'
import type { JournalWriter } from './journal-writer.ts'
import {
  type Arrival,
  type RunHistory,
  type RunOrigin,
  type StepEntry,
  type StepIdentity,
  spareSuffix,
} from '../model/journal.ts'
import type { RunningBody } from '../../platform/running-job.ts'
import { attemptTimedOut, type FromReplayer, type Timing } from '../model/execution-messages.ts'
import type { HasOutput } from '../../platform/run-output.ts'
import type { Origin } from './output-writer.ts'
import { passedOverError } from './cancellation/passed-over.ts'
import { mayHaveLost, type TrackedStep } from './waiting/races.ts'
import {
  type BodyRequest,
  type ChildRequest,
  callNumberOf,
  labelOf,
  type ReceiveRequest,
  stepKey,
  unreadText,
} from './step-requests.ts'
import { retryAdviceOf } from './values/retry-errors.ts'
import { RunValues } from './values/run-values.ts'
import { parseToken } from './values/token-text.ts'
import type { StepErrors } from './values/step-errors.ts'
import type { Located } from './changed-code/step-locations.ts'
import { inputAcceptedAtOnce } from './values/checked-arguments.ts'
import { type AttemptFacts, attemptFactsKey, outsideSteps, type StepContext } from './step.ts'
import type { System } from '../../core/system-type.ts'

const bodiesReportedMax = 8
const causesMax = 8

export interface PendingStep extends Located {
  readonly id: string
  /** How many steps the function had asked for before. */
  readonly number: number
  /** How the function has combined the step with others, as in a `Promise.race` (`waiting/races.ts`). */
  readonly tracked: TrackedStep
  readonly branch: Branch | undefined
  /**
   * Set for a step in `step.cleanup`: the number of branches around that call. Cancelling those does not cancel the
   * step.
   */
  readonly cleanupDepth: number | undefined
  /** The step or its `step.cleanup` has the option `repeatable`. */
  readonly isRepeatable: boolean
  resolve(value: unknown): void
  reject(error: unknown): void
  /** The body waits until this many entries are durable, because they decide the step's occurrence and so its key. */
  needsLength: number
  /** Its latest entry, and whether an earlier execution wrote that. */
  latest: Extract<StepEntry, { kind: 'began' | 'child' | 'attempt' }> | undefined
  isInherited: boolean
  /** When its latest attempt began, until that is recorded. */
  beganAtMs: number | undefined
  cancellation: StepCancellation | undefined
  /** How many of its attempts were aborted, and are still running in their grace period. */
  abortedCount: number
  /** Another step of the run has been pending with the same shared child. */
  sharesChild?: true
  /** The journal says that its child is to be cancelled. */
  isChildCancelled?: boolean
  /** A crash may have interrupted the body. Its `undo` needs a result, so even a cancelled step gets one more attempt. */
  mustResume?: boolean
  /** For a body with an undo: an attempt has begun, and has not failed in a way that rules out its effect. */
  mayHaveEffect?: boolean
  /** Records the late result of an attempt that timed out. Called if the following attempt fails. */
  succeedLate?: () => void
  /** Set once an attempt was aborted, since several may then return. */
  results?: AttemptResults
}

/** One branch of a `step.all` or `step.race`. */
export interface Branch extends Cancellable {
  /** All branches of its scope. */
  readonly siblings: readonly Branch[]
  /** The branch itself, followed by the branches that enclose it. */
  readonly lineage: Branch[]
  /** Its pending steps, with those of the branches inside of it. */
  readonly steps: Set<PendingStep>
  /** The prefix for the names of its steps. */
  readonly prefix: string
  state: 'running' | 'returned' | 'closed'
  /** Its code has returned or thrown. */
  hasEnded?: true
  /**
   * The branch was cancelled while it awaited something other than a step, and has no signal. Its next step is
   * rejected.
   */
  isUnaware?: boolean
  /**
   * Its steps without an undo that have succeeded, but have thrown its cancellation instead of returning their results.
   */
  withheld?: StepIdentity[]
  /** It has asked for a step after one of those had thrown. */
  hasReacted?: true
  /** It has got a result instead of its cancellation, so the steps that it asks for next throw that. */
  hasLateResult?: boolean
  /** The names of the steps that were pending when the branch was cancelled. Later steps are its cleanup. */
  cancelled?: Set<string>
}

/** A cancelled step fails with `error` once all the steps in `together` have ended. */
export interface StepCancellation {
  readonly error: Error
  readonly together: readonly PendingStep[]
  /** True if the step has lost a `step.race` or was left over; false if, for example, a concurrent step failed. */
  readonly isLoser: boolean
  /** The whole run is cancelled. */
  readonly isOfRun?: true
}

/** Some libraries quote the refused value, which may be large. */
const reasonCharactersMax = 500

export type Message = Extract<Arrival, { kind: 'message' }>
export type Outcome = Extract<StepEntry, { kind: 'done' | 'failed' }>

/** One attempt of a body, or the check of one message against its schema, while it is under way. */
interface Activity {
  readonly step: PendingStep
  readonly context: LiveContext
  readonly steps: LiveSteps
  /** Created on first use, since many bodies never ask for their signal. */
  source?: SignalSource
  cancelTimer?: Cancel
  hasReadSignal?: boolean
  hasStrayError?: boolean
  /** The execution is ending and has aborted the body, so a failure of it is not recorded. */
  isCutOff?: boolean
  hasReturned?: boolean
  /** The function has got the cancellation instead of its outcome, but the cleanup waits for it. */
  isCancelled?: boolean
  /** Set once a body was aborted. Called when it has ended. */
  onOutlived?: (() => void) | undefined
}

/** Unlike a private field, this key can be read through a proxy of the context or an object that inherits from it. */
const activityKey = Symbol('activity')

/**
 * `signal` is an own property, so that a copy of the context has it. All contexts share one getter: a getter in an
 * object literal would make V8 keep the whole execution until the next full garbage collection.
 */
class BodyContext implements StepContext {
  static readonly #signal = {
    enumerable: true,
    configurable: true,
    get(this: BodyContext): Signal {
      this[activityKey].hasReadSignal = true
      return (this[activityKey].source ??= signalSource()).signal
    },
  }
  readonly key: string
  readonly attempt: number
  declare readonly signal: Signal
  declare readonly [activityKey]: Activity

  constructor(key: string, attempt: number, activity: Activity) {
    this.key = key
    this.attempt = attempt
    Object.defineProperty(this, activityKey, { value: activity, configurable: true })
    Object.defineProperty(this, 'signal', BodyContext.#signal)
  }

  /** On the prototype, so that copies omit it: programs store and send copies of the context, minus its signal. */
  get system(): System {
    return this[activityKey].context.system
  }

  get [attemptFactsKey](): AttemptFacts {
    return this[activityKey].steps.factsOf(this[activityKey].step)
  }

  get emit(): StepContext['emit'] {
    return (value) => this[activityKey].context.run.output.emit(value, this)
  }
}

/** What the parts of an execution need of its replayer. */
export interface LiveContext {
  readonly clock: Clock
  readonly dateMs: (() => number) | undefined
  readonly system: System
  readonly writer: JournalWriter
  readonly errors: StepErrors
  readonly run: HasOutput
  /** Known before any body begins, except in a dry run. */
  origin(): RunOrigin | undefined
  /** Call this when an attempt of a step is about to begin. */
  onAttempt(step: StepIdentity): void
  /** As in `ReplayThread`. */
  onOutliving(step?: string): (() => void) | undefined
  traceContext(): TraceContext | undefined
  send(message: FromReplayer): void
  /** Asks the replayer for another turn, since there may be something to do. */
  onChange(): void
}

export class LiveSteps {
  /** How many messages the schemas have refused in this execution. */
  refusedCount = 0
  /** Until this many entries are durable, another message may still arrive to replace one that a schema has refused. */
  refusalLength = 0
  /** Until its outcome is delivered, a step is in `waiting`, `running` or `ended`. */
  readonly waiting = new Set<PendingStep>()
  readonly running = new Map<PendingStep, Activity>()
  readonly ended = new Map<PendingStep, Outcome>()
  /**
   * The run began under older rules, in which an ordinary step in `catch` or `finally` may clean up after a
   * cancellation. Cancelled code must then get an error even from a step that has succeeded
   * (`cancellation/plain-cleanups.ts`).
   */
  hasPlainCleanups: boolean
  readonly values: RunValues
  /** Aborted bodies that still run, each with the timer that ends its grace period. Their steps wait until then. */
  readonly #aborted = new Map<Activity, Cancel>()
  /** The steps without an outcome for which this execution has written a `begun` or `undoing` note. */
  #announced: Set<PendingStep> | undefined
  readonly #key: string
  readonly #context: LiveContext
  readonly #arrivedIds = new Set<string>()
  readonly #generation: number | undefined
  /** A message stays here until the outcome of the step that has taken it is delivered. */
  readonly #messages = new Map<string, { readonly message: Message; isTaken: boolean }>()
  readonly #children = new Map<string, Extract<Arrival, { kind: 'child' }>>()
  /** The children that were awaited when the run was cancelled. Their outcomes stay in the inbox. */
  #cancelledChildren: readonly string[] = []
  #stoppingChildren: readonly string[] = []
  readonly #valueBytesMax: number
  /** The children that were started before the run's latest retry. */
  readonly #retriedCalls: RetriedCalls | undefined

  constructor({ key, valueBytesMax, generation, journal, hasPlainCleanups }: RunHistory, context: LiveContext) {
    this.hasPlainCleanups = hasPlainCleanups === true
    this.#key = key
    this.values = new RunValues(valueBytesMax)
    this.#valueBytesMax = valueBytesMax
    this.#generation = generation
    this.#retriedCalls = retriedCallsOf(journal)
    this.#context = context
  }

  /** The bodies that have not ended since they were cancelled. */
  get stoppingBodies(): PendingStep[] {
    const cancelled = [...this.running.values()].filter(
      ({ isCancelled, step }) => isCancelled ?? step.cancellation?.isOfRun,
    )
    return [...cancelled, ...this.#aborted.keys()].map(({ step }) => step)
  }

  get oldestBodies(): RunningBody[] {
    return [...this.running.keys()]
      .slice(0, bodiesReportedMax)
      .flatMap(({ identity: { name }, request, beganAtMs: sinceMs }) =>
        request.type === 'step' && sinceMs !== undefined
          ? { name, sinceMs, hasTimeout: request.timeoutMs !== undefined }
          : [],
      )
  }

  get isRunning(): boolean {
    return this.running.size + this.#aborted.size > 0
  }

  /** Whether the step has an outcome, and none of its aborted bodies is still in its grace period. */
  isOver(step: PendingStep): boolean {
    return step.abortedCount === 0 && this.ended.has(step)
  }

  /** The children that have not ended since they were cancelled. */
  get stoppingChildren(): readonly string[] {
    this.#stoppingChildren = this.#stoppingChildren.filter((key) => !this.#children.has(key))
    return this.#stoppingChildren
  }

  /** The key of a child that was cancelled with the run, has not succeeded, and cannot continue. */
  get unresumableChild(): string | undefined {
    return this.#cancelledChildren.find((key) => {
      const outcome = this.#children.get(key)
      return outcome === undefined || (outcome.isFailure && outcome.isResumable !== true)
    })
  }

  /** The latest message that no step has got. */
  get latestUnread(): Message | undefined {
    let latest: Message | undefined
    for (const { message } of this.#messages.values()) if (message.atMs > (latest?.atMs ?? -Infinity)) latest = message
    return latest
  }

  /** The outcome of a call's child, if that has arrived and the step has not taken it. */
  childOutcomeOf({ latest }: PendingStep): Extract<Arrival, { kind: 'child' }> | undefined {
    return latest?.kind === 'child' ? this.#children.get(outcomeKeyOf(latest)) : undefined
  }

  /**
   * Gives an outcome to a `step.call` that the run's cancellation has rejected, if its child has ended and there is
   * something to undo.
   */
  endLateCall(step: PendingStep): void {
    const { isFailure: hasFailed, hasOpenUndos, value } = this.childOutcomeOf(step) ?? {}
    if (value === undefined || !(hasUndo(step) || hasOpenUndos === true)) return
    if (hasFailed === true) this.#withdraw(step)
    else this.#end(step, 'done', value, hasOpenUndos && { hasOpenUndos })
  }

  /** Notes which of the bodies with a `begun` note have had no effect. Call this when they will get no outcome. */
  withdrawAnnounced(): void {
    for (const step of this.#announced ?? []) if (step.mayHaveEffect !== true) this.#withdraw(step)
    this.#announced = undefined
  }

  #withdraw({ id, identity }: PendingStep): void {
    const { writer, clock } = this.#context
    if (writer.ledger?.get(id)?.reason === 'unknown') writer.note(identity, 'withdrawn', clock.wallMs())
  }

  /** In a run with undos, notes whether a body without one may have taken effect although it has given no result. */
  noteDoubt({ id, identity, location }: PendingStep, isInDoubt: boolean): void {
    const { writer, clock } = this.#context
    if (writer.ledger === undefined || identity.type !== 'step' || (location.hasUndo ?? location.undoes) !== undefined)
      return
    if (writer.ledger.doubtful.has(id) !== isInDoubt)
      writer.note(identity, isInDoubt ? 'doubtful' : 'withdrawn', clock.wallMs())
  }

  /**
   * Writes a note that must be durable before an undo, or a body that has one, begins. A crash then cannot hide its
   * effect.
   */
  #announce(step: PendingStep, atMs: number): void {
    const { writer } = this.#context
    const { undoes } = step.location
    const isNeeded =
      undoes === undefined
        ? step.location.hasUndo === true && writer.ledger?.get(step.id) === undefined
        : this.#announced?.has(step) !== true
    if (!isNeeded) return
    // Bodies that were asked for together still begin in that order.
    if (writer.durableLength === writer.length) writer.barrier = writer.length + 1
    if (undoes === undefined) writer.note(step.identity, 'begun', atMs)
    else writer.note(identityOf(undoes), 'undoing', atMs)
    step.needsLength = writer.length
    this.#announced ??= new Set()
    this.#announced.add(step)
  }

  keyOf({ identity }: PendingStep): string {
    return stepKey(this.#key, identity, this.#generation)
  }

  setInbox(inbox: readonly Arrival[]): void {
    for (const known of [this.#arrivedIds, this.#messages, this.#children]) if (known.size > 0) known.clear()
    this.refusalLength = 0
    for (const arrival of inbox) this.onArrival(arrival)
  }

  /** Call this when the function gets this outcome. */
  onDelivered(step: PendingStep, { kind, arrival }: Outcome): void {
    // Only one attempt of a transaction can commit.
    if (step.results !== undefined && kind === 'done' && hasUndo(step) && !isTransaction(step)) step.results.onKept()
    this.ended.delete(step)
    this.#announced?.delete(step)
    if (arrival !== undefined) this.#messages.delete(arrival)
  }

  /** Lets a `receive` wait again, and frees the message that it has taken. */
  giveBack(step: PendingStep, { arrival = '' }: Outcome): void {
    const kept = this.#messages.get(arrival)
    if (kept !== undefined) kept.isTaken = false
    this.ended.delete(step)
    this.waiting.add(step)
  }

  onArrival(arrival: Arrival): void {
    if (this.#arrivedIds.has(arrival.id)) return
    this.#arrivedIds.add(arrival.id)
    if (arrival.kind === 'message') this.#messages.set(arrival.id, { message: arrival, isTaken: false })
    else this.#children.set(arrival.key, arrival)
    if (arrival.kind === 'message' && arrival.id.endsWith(spareSuffix)) this.#sortMessages()
  }

  #sortMessages(): void {
    const sorted = [...this.#messages].toSorted(([left], [right]) => (left < right ? -1 : 1))
    this.#messages.clear()
    for (const [id, kept] of sorted) this.#messages.set(id, kept)
  }

  /**
   * The waiting steps in the order in which to advance them: children without an outcome, then bodies, then waits by
   * the time at which they end. A run may resume long after several waits have ended, and the earliest must still win a
   * race.
   */
  waitingByTime(): PendingStep[] {
    const steps = [...this.waiting]
    if (steps.length < 2) return steps
    const timed = steps.map((step) => ({ step, endMs: this.#endMsOf(step) }))
    return timed.toSorted((left, right) => left.endMs - right.endMs || 0).map(({ step }) => step)
  }

  #endMsOf(step: PendingStep): number {
    const { request } = step
    if (request.type === 'sleep') return dueMsOf(step)
    if (request.type === 'receive') return Math.min(dueMsOf(step), this.#messageFor(request)?.message.atMs ?? Infinity)
    if (request.type === 'step') return -Number.MAX_VALUE
    return this.childOutcomeOf(step)?.atMs ?? -Infinity
  }

  #messageFor({ schemas }: ReceiveRequest): { readonly message: Message; isTaken: boolean } | undefined {
    for (const kept of this.#messages.values()) if (!kept.isTaken && schemas.has(kept.message.name)) return kept
    return undefined
  }

  /** Does what a waiting step can do now. A spurious call is harmless. */
  advance(step: PendingStep, nowMs: number, takesMessages = true): void {
    const { request, cancellation, latest } = step
    if (cancellation !== undefined && latest?.kind !== 'child' && step.mustResume !== true)
      return this.#fail(step, cancellation.error)
    switch (request.type) {
      case 'step':
        return this.#advanceBody(step, request, nowMs)
      case 'sleep':
        this.#begin(step, nowMs, request.durationMsFrom(nowMs))
        if (dueMsOf(step) <= nowMs) this.#end(step, 'done', encode(undefined))
        return
      case 'receive':
        return this.#advanceReceive(step, request, nowMs, takesMessages)
      case 'call':
      case 'start':
        return this.#advanceChild(step, request, nowMs)
    }
  }

  /** Cancels one step. It fails, unless its body still succeeds. A message that it has taken becomes available again. */
  cancelStep(step: PendingStep, cancellation: StepCancellation): void {
    step.cancellation = cancellation
    const outcome = this.ended.get(step)
    if (outcome !== undefined) return this.#end(step, outcome.kind, outcome.value, outcome)
    const activity = this.running.get(step)
    if (activity === undefined || step.request.type !== 'step') return
    if (this.#interrupt(activity, cancellation.error)) this.#fail(step, cancellation.error)
  }

  /**
   * Ends a step that newer code has added to a run that is being cancelled, without running it. The function gets a
   * placeholder (`cancellation/passed-over.ts`). A retry drops the record, and executes the step.
   */
  passOver(step: PendingStep): void {
    this.#fail(step, passedOverError(step.identity), { isCancelled: true, isPassedOver: true })
  }

  /** Ends the step without executing it, for a *rehearsal*, a trial replay that has no effects. */
  skip(step: PendingStep): void {
    this.#end(step, 'done', encode(undefined))
  }

  /**
   * The function gets no outcome of these steps. Their bodies stay in `running` until they have ended or their own time is up,
   * and a success is still recorded.
   */
  cancel(steps: readonly PendingStep[], reason: Error, children: readonly string[]): void {
    this.#cancelledChildren = children
    this.#stoppingChildren = children
    for (const kept of this.#messages.values()) kept.isTaken = false
    for (const step of steps) {
      step.cancellation = undefined
      this.waiting.delete(step)
      if (step.request.type !== 'step' || this.ended.get(step)?.kind !== 'done') this.ended.delete(step)
      const activity = this.running.get(step)
      if (activity === undefined) continue
      activity.isCancelled = true
      if (activity.cancelTimer !== undefined) this.#context.send({ kind: 'timed', id: step.id })
      activity.source ??= signalSource()
      activity.source.abort(reason)
    }
  }

  /** Aborts the bodies that are not spared. Unless they still succeed, their steps get no outcome in this execution. */
  cutOff(reason: Error, isSpared: (step: PendingStep) => boolean): void {
    for (const [step, activity] of this.running) {
      if (step.request.type !== 'step' || isSpared(step)) continue
      activity.isCutOff = true
      this.#interrupt(activity, reason)
    }
  }

  /**
   * Aborts a body. Returns false if the step must wait for it beyond the grace period, because a cleanup may need its
   * result.
   */
  #interrupt(activity: Activity, reason: Error): boolean {
    const { step } = activity
    if (!hasUndo(step) && step.cancellation?.isOfRun !== true) return this.#abandon(activity, reason)
    activity.source ??= signalSource()
    activity.source.abort(reason)
    return false
  }

  /** Forgets all steps, and aborts the signals of those that run. */
  abort(reason: Error): void {
    this.waiting.clear()
    this.ended.clear()
    for (const [step, activity] of this.running) this.#stop(step, activity, reason)
    for (const activity of this.#aborted.keys()) this.#forget(activity)
  }

  /** Fails the attempt that has this context, unless it has failed before. Returns false if it has succeeded. */
  failAttempt(context: StepContext, error: Error): boolean {
    const activity = (context as BodyContext)[activityKey]
    const { step } = activity
    if (this.running.get(step) === activity) activity.hasStrayError = true
    if (step.request.type === 'step' && this.#abandon(activity, error))
      this.#onAttemptFailed(step, step.request, context.attempt, error)
    return activity.hasReturned !== true
  }

  /** @param context - the `StepContext` that a body was given. */
  originOf(context: object): Origin {
    const { [activityKey]: activity, attempt } = context as BodyContext
    return { step: activity.step.identity, attempt, isOver: this.running.get(activity.step) !== activity }
  }

  factsOf({ identity }: PendingStep): AttemptFacts {
    const label = labelOf(identity)
    const origin = this.#context.origin()
    if (origin === undefined)
      throw new CardumenError('not-durable', `The ${label} was reached in a run without an owner.`)
    return {
      label,
      runKey: this.#key,
      generation: this.#generation ?? 0,
      origin,
      nowMs: this.#context.clock.wallMs(),
      encode: (result) => {
        const { bytes, error } = this.values.ofStep(result, () => `The result of ${label}`, 'no')
        if (error !== undefined) throw error
        return bytes
      },
      decode: (bytes) => this.values.resultOf(bytes),
      onReceiptIn: (database) => this.#context.send({ kind: 'receipt', database }),
    }
  }

  /**
   * Starts the next attempt of a body, unless one of these applies:
   *
   * - An earlier execution began this `once` step, so it must not run again, and fails.
   * - Its attempts are used up, or the pause before the next is not over.
   * - Entries that it depends on are not durable yet. A later turn calls this again.
   */
  #advanceBody(step: PendingStep, request: BodyRequest, nowMs: number): void {
    const { latest } = step
    if (latest?.kind === 'began' && step.isInherited) {
      const message = `The ${labelOf(step.identity)} was cut off and may have taken effect. It is marked "once", so it does not run again.`
      step.mayHaveEffect = step.location.hasUndo === true
      return this.#fail(step, new CardumenError('step-interrupted', message, { executed: 'unknown' }))
    }
    const failures = latest?.kind === 'attempt' ? latest.attempt : 0
    if (latest?.kind === 'attempt') {
      if (failures >= request.attempts) return this.#end(step, 'failed', latest.value, { attempt: failures })
      if (nowMs < latest.untilMs) return
    }
    this.#announce(step, nowMs)
    if (request.once) this.#begin(step, nowMs, Infinity)
    const { writer } = this.#context
    // The body may rely on an answer of `step.patched`, or on a time or random value that the function has read. Those
    // are stored only as part of an entry, so an empty one (attempt 0) is written first.
    const mayRelyOnPatch = writer.patches?.some((patch) => patch.isOn || 'nowMs' in patch) === true
    if (step.latest === undefined && (mayRelyOnPatch || writer.hasReadings))
      this.#record(step, { kind: 'attempt', atMs: nowMs, attempt: 0, untilMs: 0, value: encode(undefined) })
    if (Math.max(step.needsLength, writer.barrier) <= writer.durableLength)
      void this.#attempt(step, request, failures + 1)
  }

  /**
   * Runs the body once, under its time limit. A result is the step's outcome, unless the attempt was aborted meanwhile,
   * in which case it is a late result. An error fails the attempt, and may leave the step in doubt. An attempt that has
   * been aborted or replaced reports no failure of its own.
   */
  async #attempt(step: PendingStep, request: BodyRequest, attempt: number): Promise<void> {
    const activity = this.#start(step)
    const { body, timeoutMs } = request
    const wasInDoubt = step.mayHaveEffect === true && request.isTransaction !== true
    if (step.location.hasUndo === true) step.mayHaveEffect = true
    step.mustResume = false
    step.beganAtMs = this.#context.clock.wallMs()
    this.#context.onAttempt(step.identity)
    if (timeoutMs !== undefined) {
      const { patches } = this.#context.writer
      const timing: Timing = {
        kind: 'timing',
        id: step.id,
        // If the thread is stuck, the run's owner builds the attempt's journal entry from these fields.
        step: { ...step.identity, ...step.location, ...doubtOf(step), ...(patches && { patches }) },
        attempt,
        timeoutMs,
        pauseMs: request.pauseMsAfter(attempt, this.#key + step.id),
      }
      this.#context.send(timing)
      activity.cancelTimer = afterAnyDelay(this.#context.clock, timeoutMs, () => {
        const error = attemptTimedOut(timing)
        if (this.#abandon(activity, error)) this.#onAttemptFailed(step, request, attempt, error)
      })
    }
    try {
      const result = await body(new BodyContext(this.keyOf(step), attempt, activity))
      const details = request.drawToken ? { attempt, token: parseToken(result)?.id ?? '' } : { attempt }
      const isAwaited = this.running.get(step) === activity || this.#aborted.has(activity)
      activity.hasReturned = this.#stop(step, activity)
      if (activity.hasReturned) this.#succeed(step, result, details)
      else if (isAwaited) this.#onLateResult(activity, result, details)
      this.#compareResult(activity, result, isAwaited)
    } catch (error) {
      const isInDoubt = leavesDoubt(activity, request, error)
      const isLatest = this.running.get(step) === activity
      if (step.mayHaveEffect === true && isLatest) step.mayHaveEffect = wasInDoubt || isInDoubt
      // A transaction also finds out what has become of its earlier attempts.
      if (isInDoubt || (isLatest && request.isTransaction === true)) this.noteDoubt(step, isInDoubt)
      if (this.#stop(step, activity) && activity.isCutOff !== true) this.#onAttemptFailed(step, request, attempt, error)
    }
    activity.onOutlived?.()
    step.results?.onEnded(activity)
    this.#forget(activity)
  }

  /** After an abort, several attempts may return. This compares their results, to warn if one has to be discarded. */
  #compareResult(activity: Activity, result: unknown, isAwaited: boolean): void {
    const { step, hasReturned } = activity
    if (step.results === undefined || step.isRepeatable) return
    if (hasReturned !== true && this.#mayHaveGivenUp(activity)) return
    const { bytes } = this.values.ofStep(result, () => `The result of ${labelOf(step.identity)}`, 'yes')
    step.results.add(bytes, !isAwaited && hasUndo(step) && !this.running.has(step))
  }

  /**
   * An aborted body that has read its signal may have returned early, without doing its work. In an older run
   * (`hasPlainCleanups`), its result is therefore dropped, unless the step has an undo.
   */
  #mayHaveGivenUp({ step, hasReadSignal }: Activity): boolean {
    return hasReadSignal === true && this.hasPlainCleanups && !hasUndo(step)
  }

  /**
   * Handles a body that returns after it was aborted. Its result counts unless the step has succeeded already, or the
   * body may have given up its work. If another attempt is running, the result is kept in case that one fails.
   */
  #onLateResult(activity: Activity, result: unknown, details: Details): void {
    const { step, hasStrayError } = activity
    const earlier = this.ended.get(step)
    if (earlier?.kind === 'done') return
    if (this.#mayHaveGivenUp(activity) || hasStrayError === true) return this.noteDoubt(step, true)
    if (this.running.has(step)) step.succeedLate ??= () => this.#succeed(step, result, details)
    else if (earlier === undefined || !this.hasPlainCleanups) this.#succeed(step, result, details)
    else this.#succeed(step, result, { ...details, abort: earlier.value })
  }

  /** Aborts a body like `#stop`, and starts its grace period. */
  #abandon(activity: Activity, reason: Error): boolean {
    if (this.running.get(activity.step) !== activity) return false
    activity.step.abortedCount++
    activity.step.results ??= new AttemptResults(activity.step.identity, this.#key, this.#context.writer)
    activity.step.results.onAborted(activity)
    this.#aborted.set(
      activity,
      this.#context.clock.after(graceMs, () => {
        this.#noteOverdue(activity.step)
        this.noteDoubt(activity.step, true)
        this.#forget(activity)
      }),
    )
    return this.#stop(activity.step, activity, reason)
  }

  #noteOverdue({ id, identity }: PendingStep): void {
    const { writer, clock } = this.#context
    if (writer.ledger?.get(id)?.reason === 'unknown') writer.note(identity, 'overdue', clock.wallMs())
  }

  #forget(activity: Activity): void {
    if (activity.step.abortedCount === 0) return
    this.#aborted.get(activity)?.()
    if (!this.#aborted.delete(activity)) return
    activity.step.abortedCount--
    this.#context.onChange()
  }

  /**
   * Fails the step, or records the attempt and lets the step wait for the next. The error may forbid another attempt,
   * choose the pause, or *postpone* the step, which does not use up an attempt.
   */
  #onAttemptFailed(step: PendingStep, request: BodyRequest, attempt: number, error: unknown): void {
    if (step.succeedLate !== undefined) return step.succeedLate()
    const atMs = this.#context.clock.wallMs()
    const advice = retryAdviceOf(error, this.#context.dateMs?.() ?? atMs)
    if (advice === 'never') return this.#fail(step, error, { attempt })
    const isPostponed = advice?.isPostponed === true && !request.once
    if (attempt >= request.attempts && !isPostponed) return this.#fail(step, error, { attempt })
    const untilMs = Math.ceil(atMs + (advice?.pauseMs ?? request.pauseMsAfter(attempt, this.#key + step.id)))
    const value = encode(this.#context.errors.recordOf(error))
    const used = isPostponed ? { attempt: attempt - 1, isPostponed } : { attempt }
    this.#record(step, {
      kind: 'attempt',
      atMs,
      ...used,
      untilMs,
      value,
      ...doubtOf(step),
      ...takeDuration(step, atMs),
    })
    this.waiting.add(step)
  }

  /**
   * Takes a matching message if there is one. Otherwise the step begins to wait, or fails once its time is up. A
   * *token* is a secret with which an outside caller answers the run, and that answer arrives as a message.
   */
  #advanceReceive(step: PendingStep, request: ReceiveRequest, nowMs: number, takesMessages: boolean): void {
    const kept = takesMessages ? this.#messageFor(request) : undefined
    // A message that was sent in time counts, however late the run continues.
    if (kept !== undefined && Math.min(kept.message.atMs, nowMs) <= dueMsOf(step)) {
      kept.isTaken = true
      void this.#accept(step, request, kept.message)
      return
    }
    const { token, timeoutMs = Infinity, schemas } = request
    if (token !== undefined && token.runKey !== this.#key) {
      const message = `The token of ${labelOf(step.identity)} belongs to the run ${JSON.stringify(token.runKey)}. A run can wait only for its own tokens, so fork it at the step that creates the token.`
      return this.#fail(step, new CardumenError('option-invalid', message))
    }
    this.#beginReceive(step, request, nowMs)
    if (dueMsOf(step) > nowMs) return
    const others = [...this.#messages.values()].flatMap(({ message: { name }, isTaken }) =>
      isTaken || schemas.has(name) ? [] : name,
    )
    const message =
      token === undefined
        ? `No message "${[...schemas.keys()].join('" or "')}" came within ${timeoutMs} ms. ${unreadText(others)}`.trimEnd()
        : `The token of ${labelOf(step.identity)} was not completed in time.`
    const awaited = token && { token: token.id, messageName: token.messageName, expiresAtMs: token.expiresAtMs }
    this.#fail(step, new CardumenError('timed-out', message), awaited && { awaited })
  }

  #beginReceive(step: PendingStep, { token, timeoutMs = Infinity }: ReceiveRequest, nowMs: number): void {
    this.#begin(step, nowMs, Math.min(timeoutMs, (token?.expiresAtMs ?? Infinity) - nowMs))
  }

  /** Drops a message that does not fit its schema. The step waits for the next one, until its first deadline. */
  #refuse(step: PendingStep, request: ReceiveRequest, { id: arrival, senderKey }: Message, error: unknown): void {
    const { writer, clock } = this.#context
    const atMs = clock.wallMs()
    const reason = this.#context.errors.redaction.ofMessage(reasonOf(error)).slice(0, reasonCharactersMax)
    const refuses = { arrival, reason, ...(request.token && { token: request.token.id }) }
    this.#beginReceive(step, request, atMs)
    writer.append({ kind: 'began', ...step.identity, ...step.location, atMs, refuses })
    if (senderKey !== undefined) this.refusalLength = writer.length
    this.#messages.delete(arrival)
    // Steps that wait for one name take its messages in the order in which they were asked for.
    const later = [...this.waiting].filter((other) => other.request.type === 'receive' && other.number > step.number)
    for (const other of later) this.waiting.delete(other)
    for (const each of [step, ...later]) this.waiting.add(each)
    this.refusedCount++
  }

  async #accept(step: PendingStep, request: ReceiveRequest, message: Message): Promise<void> {
    const { id, name, value } = message
    const { schemas, isAny, token } = request
    const activity = this.#start(step)
    const subject = token === undefined ? `send("${name}")` : `The answer to "${step.identity.name}"`
    const refusal = { code: 'input-refused', executed: 'no', subject } as const
    try {
      await checked(schemas.get(name), decodeCopy(value), refusal, (accepted) => {
        if (this.#stop(step, activity))
          this.#succeed(step, isAny ? { name, value: accepted } : accepted, {
            arrival: id,
            ...(token && { spends: token.id }),
          })
      })
    } catch (error) {
      if (this.#stop(step, activity)) this.#refuse(step, request, message, error)
    }
  }

  /**
   * The arguments to store for a child. If it may have to wait, its schemas check them now, since a date in them may
   * have passed by the time that it runs.
   */
  #inputOf({ target, value, settings }: ChildRequest): Uint8Array {
    if (settings === undefined) return value
    const input = outsideSteps(() => inputAcceptedAtOnce(target, value))
    return input !== undefined && input.length <= this.#valueBytesMax ? input : value
  }

  /**
   * Starts a child by recording a `child` entry, with which the run's owner creates it. A `step.start` is then done. A
   * `step.call` ends with the child's outcome once that has arrived. If the call is cancelled before that, one more
   * entry asks the owner to cancel the child, and the step goes on waiting for it.
   */
  #advanceChild(step: PendingStep, request: ChildRequest, atMs: number): void {
    const { type, module, functionName, settings, retention, onConflict, deadlineMs } = request
    if (request.refusal !== undefined && step.latest === undefined) return this.#fail(step, request.refusal.error)
    const child = step.latest?.kind === 'child' ? step.latest : this.#newChildOf(step, request)
    const { key, callNumber } = child
    const outcomeKey = outcomeKeyOf(child)
    if (step.latest === undefined || this.#hasFailedBeforeRetry(step)) {
      // A child that is called again keeps its step keys, even if its function has declared a key since.
      const isKeyChosen = step.latest?.kind === 'child' ? step.latest.isKeyChosen : request.key !== undefined
      const traceContext = this.#context.traceContext()
      this.#record(step, {
        kind: 'child',
        atMs,
        key,
        functionName,
        value: this.#inputOf(request),
        ...(module !== undefined && { module }),
        ...(settings && { settings }),
        ...(retention && { retention }),
        ...(isKeyChosen === true && { isKeyChosen }),
        ...(onConflict !== undefined && { onConflict }),
        ...(callNumber !== undefined && { callNumber }),
        ...(deadlineMs !== undefined && { deadlineMs }),
        ...(traceContext !== undefined && { traceContext }),
      })
      // An outcome that precedes the call is from before a retry. The owner delivers it again if it still counts.
      this.#arrivedIds.delete(this.#children.get(outcomeKey)?.id ?? '')
      this.#children.delete(outcomeKey)
    }
    if (type === 'start') return this.#end(step, 'done', encode(key))
    const outcome = this.#children.get(outcomeKey)
    if (outcome === undefined) {
      if (step.cancellation === undefined || step.isChildCancelled === true) return
      step.isChildCancelled = true
      return this.#context.writer.append({
        kind: 'began',
        ...step.identity,
        ...step.location,
        atMs,
        cancels: outcomeKey,
      })
    }
    this.#children.delete(outcomeKey)
    this.#end(step, outcome.isFailure ? 'failed' : 'done', outcome.value, {
      arrival: outcome.id,
      ...(outcome.isResumable && { isResumable: true }),
      ...(outcome.hasOpenUndos && { hasOpenUndos: true }),
      ...(outcome.keepsResults && { keepsResults: true }),
      ...(outcome.hasUndone && { hasUndone: true }),
    })
  }

  #newChildOf(step: PendingStep, { key = this.keyOf(step) }: ChildRequest): { key: string; callNumber?: number } {
    return step.sharesChild === true ? { key, callNumber: callNumberOf(step.id) } : { key }
  }

  /** A retry also covers children whose failures the function had not seen yet. Calling them again retries them. */
  #hasFailedBeforeRetry({ latest, cancellation, tracked }: PendingStep): boolean {
    if (latest?.kind !== 'child' || this.#retriedCalls?.entries.has(latest) !== true) return false
    const outcome = this.#children.get(outcomeKeyOf(latest))
    if (outcome?.isFailure !== true || cancellation !== undefined || mayHaveLost(tracked)) return false
    return (outcome.atMs ?? 0) <= this.#retriedCalls.atMs
  }

  #begin(step: PendingStep, atMs: number, durationMs: number): void {
    if (step.latest !== undefined) return
    const until = durationMs === Infinity ? {} : { untilMs: Math.ceil(atMs + durationMs) }
    this.#record(step, { kind: 'began', atMs, ...until })
  }

  #record(step: PendingStep, fields: WithoutIdentity<NonNullable<PendingStep['latest']>>): void {
    step.latest = Object.assign({ kind: fields.kind }, step.identity, fields, step.location)
    this.#context.writer.append(step.latest)
    step.needsLength = this.#context.writer.length
    step.isInherited = false
  }

  #start(step: PendingStep): Activity {
    const activity = { step, context: this.#context, steps: this }
    this.waiting.delete(step)
    this.running.set(step, activity)
    return activity
  }

  /** Returns false if the activity had been stopped or cancelled before, so that its outcome no longer counts. */
  #stop(step: PendingStep, activity: Activity, abortReason?: Error): boolean {
    if (this.running.get(step) !== activity) return false
    this.running.delete(step)
    if (abortReason !== undefined) {
      if (step.request.type === 'step') activity.onOutlived = this.#context.onOutliving(step.identity.name)
      activity.source ??= signalSource()
      activity.source.abort(abortReason)
    }
    if (activity.cancelTimer !== undefined) {
      activity.cancelTimer()
      this.#context.send({ kind: 'timed', id: step.id })
    }
    this.#context.onChange()
    return activity.isCancelled !== true
  }

  /** If a body's result cannot be stored, the function gets an error, but the step is done: it has had its effect. */
  #succeed(step: PendingStep, result: unknown, details: Details): void {
    const { bytes, error } = this.values.ofStep(result, () => `The result of ${labelOf(step.identity)}`, 'yes')
    if (error === undefined) this.#end(step, 'done', bytes, details)
    else if (step.request.type !== 'step') this.#fail(step, error, details)
    else this.#end(step, 'done', bytes, { abort: encode(this.#context.errors.recordOf(error)), ...details })
  }

  #fail(step: PendingStep, error: unknown, details?: Details): void {
    this.#end(step, 'failed', encode(this.#context.errors.recordOf(error)), details)
  }

  /**
   * Stores the step's outcome until the replayer delivers it. An outcome with `abort` is a success that is recorded as
   * such, while the function gets that error instead. For a cancelled step there are three cases:
   *
   * - A body that has succeeded keeps its result. In an older run (`hasPlainCleanups`) it also gets `abort`.
   * - A child that has succeeded keeps its result, and gets `abort`.
   * - Anything else fails with the cancellation, and a message that it had taken is free again.
   */
  #end(step: PendingStep, kind: Outcome['kind'], value: Uint8Array, details?: Details): void {
    this.waiting.delete(step)
    const { type, name, occurrence } = step.identity
    if (step.cancellation !== undefined) {
      const { attempt = 1, arrival, token, isResumable, keepsResults, hasUndone } = details ?? {}
      const error = encode(this.#context.errors.recordOf(step.cancellation.error))
      const kept = this.#messages.get(arrival ?? '')
      if (kept !== undefined) kept.isTaken = false
      if (type === 'step' && kind === 'done') {
        details = token === undefined ? { attempt } : { attempt, token }
        // Without the error the function would go on, and its next steps would be mistaken for a cleanup.
        if (this.hasPlainCleanups) details = { ...details, abort: error }
      } else if (type === 'call' && kind === 'done') {
        details = { ...details, abort: error }
      } else {
        details = type === 'call' && arrival !== undefined ? { attempt, arrival } : { attempt }
        if (isResumable) details = { ...details, isResumable }
        if (keepsResults) details = { ...details, keepsResults }
        if (hasUndone) details = { ...details, hasUndone }
        kind = 'failed'
        value = error
      }
      if (step.cancellation.isOfRun === true) details = { ...details, isCancelled: true }
    }
    if (kind === 'failed' && step.mayHaveEffect === true)
      details = { ...details, isInDoubt: true, stepKey: this.keyOf(step) }
    const atMs = this.#context.clock.wallMs()
    this.ended.set(
      step,
      Object.assign(
        { kind, type, name, occurrence, atMs, attempt: 1, value },
        step.location,
        details,
        takeDuration(step, atMs),
      ),
    )
  }
}

type WithoutIdentity<Each> = Each extends unknown ? Omit<Each, keyof StepIdentity> : never
type Details = Partial<Omit<Outcome, keyof StepIdentity | 'kind' | 'value' | 'atMs'>>

function doubtOf({ mayHaveEffect }: PendingStep): { readonly isInDoubt: true } | undefined {
  return mayHaveEffect === true ? { isInDoubt: true } : undefined
}

/** Whether a body that has thrown this may have taken effect. */
function leavesDoubt({ hasReadSignal, source }: Activity, request: BodyRequest, error: unknown): boolean {
  const isUnknown = isCardumenError(error) && error.executed === 'unknown'
  if (request.isTransaction === true)
    return isUnknown && ['database-failed', 'transaction-refused'].includes(error.code)
  if (request.undo?.ofUnknown !== undefined || (hasReadSignal === true && source?.signal.aborted === true)) return true
  return isInterruption(error)
}

/** A client library often wraps a timeout in an error of its own. */
function isInterruption(error: unknown, depth = 0): boolean {
  if (isCardumenError(error)) return error.executed === 'unknown'
  if (!(error instanceof Error) || depth > causesMax) return false
  const cause = tryTo(() => error.cause)
  return ['AbortError', 'TimeoutError'].includes(error.name) || isInterruption(cause, depth + 1)
}

function takeDuration(step: PendingStep, endMs: number): { readonly tookMs: number } | undefined {
  const tookMs = Math.floor(endMs - (step.beganAtMs ?? endMs))
  step.beganAtMs = undefined
  return tookMs > 0 ? { tookMs } : undefined
}

/**
 * When a waiting step can continue without a message or a child's outcome. A body that only awaits a commit is due
 * already.
 */
export function dueMsOf({ latest, request }: PendingStep): number {
  const untilMs = latest?.kind === 'child' ? undefined : latest?.untilMs
  return untilMs ?? (request.type === 'step' ? -Infinity : Infinity)
}

/** Whether the step has failed or postponed itself, and waits for its next attempt. */
export function isBackingOff({ latest }: PendingStep): boolean {
  return latest?.kind === 'attempt' && (latest.attempt > 0 || latest.isPostponed === true)
}

export function hasUndo({ request }: PendingStep): boolean {
  return 'undo' in request && request.undo !== undefined
}

/** Whether the function gets an error. */
export function isFailure({ kind, abort }: Outcome): boolean {
  return kind === 'failed' || abort !== undefined
}

/** Whether the step has succeeded, and neither its cancelled branch nor an undo would get the result. */
export function isWithheld(step: PendingStep, outcome: Outcome): boolean {
  const { branch, cancellation } = step
  if (branch?.cancellation === undefined || cancellation === undefined || cancellation.isOfRun === true) return false
  return outcome.kind === 'done' && isFailure(outcome) && !hasUndo(step)
}

function isTransaction({ request }: Located): boolean {
  return request.type === 'step' && request.isTransaction === true
}

export function isOnce({ request }: Located): boolean {
  return request.type === 'step' && request.once
}

/**
 * The reason for refusing a message, including what its schema threw. The error's own text omits that, since a sender
 * may see it. This text is only for those who inspect the run.
 */
function reasonOf(error: unknown): string {
  const cause = isCardumenError(error, 'input-refused') ? error.cause : undefined
  return cause === undefined ? messageOf(error) : `${messageOf(error).replace(/\.$/, '')}: ${messageOf(cause)}`
}
