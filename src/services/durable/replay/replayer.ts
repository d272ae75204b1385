/**
 * Executes a durable function on a job's thread, real or virtual: replays its journal, then continues it.
 *
 * The function gets one outcome in each turn of the clock, so all that an outcome sets off has settled before the next.
 * Outcomes are recorded in the order of their delivery, and replayed in that order. So concurrent branches ask for
 * their steps in the same order in every execution, and a name with a count identifies a step.
 *
 * The function may see an outcome before it is durable. That is safe, because it acts only through steps: a body waits
 * for the entries before it, and children and the result are committed with or after them.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { decode, encode } from '../../../base/codec/codec.ts'
import { isGeneratorFunction } from '../../../base/generator-call.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { Cancel, Clock } from '../../../platform/clock.ts'
import { overtimeMs } from '../../../platform/running-job.ts'
import type { TraceContext } from '../../../platform/tracer.ts'
import { Backlog, idOf, isCoveredByRetry } from './backlog.ts'
import { JournalWriter } from './journal-writer.ts'
import {
  type CancelReason,
  entriesMax,
  type ReplayEnd,
  type RunHistory,
  type StepIdentity,
} from '../../../platform/journal.ts'
import { dueMsOf, LiveSteps, type Outcome, type PendingStep } from './live-steps.ts'
import {
  cancellationOf,
  decodeMessage,
  encodeMessage,
  type FromReplayer,
  historyOf,
  type ToReplayer,
} from '../../../platform/execution-messages.ts'
import { type KnownClasses, StepErrors } from './step-errors.ts'
import { labelOf, type StepRequest, stepOver } from './step-requests.ts'
import { sharedByCopies, type Step, type StepContext, stepScopeKey } from './step.ts'

/** A longer journal keeps a waiting run on its thread for 1 ms an entry, so that a loop is not replayed in each round. */
const cheapReplayEntriesMax = 32
const lingerMsMax = 1_000
/** The wall clock may be set, so a run that stays on its thread reads it this often. */
const wallClockReadMs = 60_000

export interface ReplayThread extends KnownClasses {
  readonly clock: Clock
  /** The span of this execution. */
  readonly traceContext?: TraceContext | undefined
  /** The name under which the run's module exports a function. */
  exportNameOf(target: unknown): string | undefined
  /** An urgent message must leave now, because a body that may never return follows. */
  send(message: Uint8Array, isUrgent: boolean): void
  /** Aborts what `jobSignal` returns. */
  abortJob(): void
  onEnd(end: ReplayEnd): void
}

type Returned = { readonly result: unknown } | { readonly error: unknown }

export class Replayer {
  readonly step: Step
  readonly #history: RunHistory
  readonly #thread: ReplayThread
  readonly #backlog: Backlog
  readonly #writer: JournalWriter
  readonly #live: LiveSteps
  /** The steps whose outcome the function has not got yet, in the order in which it asked. */
  readonly #pending = new Map<string, PendingStep>()
  readonly #occurrences = new Map<string, number>()
  readonly #errors: StepErrors
  /** The step of the latest outcome, if that was a failure. */
  #justFailed: StepIdentity | undefined
  #returned: Returned | undefined
  #cancelReason: CancelReason | undefined
  #isCleaningUp = false
  #cancelTimer: Cancel | undefined
  #onceSteps: WeakSet<StepIdentity> | undefined
  #isUnclaimed: boolean
  #isJobAborted = false
  #isDraining = false
  #isTurnDue = false
  #isEnded = false

  /** @param args - those of the job. */
  constructor(args: readonly unknown[], thread: ReplayThread) {
    const history = historyOf(args)
    const send = (message: FromReplayer): void => this.#send(message)
    this.#history = history
    this.#thread = thread
    this.#cancelReason = history.cancel
    this.#isUnclaimed = history.isUnclaimed === true
    this.#backlog = new Backlog(history.journal, history.isCodeChanged)
    this.#writer = new JournalWriter(history.journal.length, send)
    this.#errors = new StepErrors(thread)
    this.#live = new LiveSteps(history, {
      clock: thread.clock,
      traceContext: thread.traceContext,
      writer: this.#writer,
      errors: this.#errors,
      send,
      onChange: () => this.#turnSoon(),
    })
    this.step = stepOver({
      ask: (name, request) => this.#ask(name, request),
      exportNameOf: (target) => thread.exportNameOf(target),
      encode: (value, subject) => this.#live.encode(value, () => subject, 'no'),
    })
  }

  /** Calls the function before it returns. */
  start(target: (...args: readonly unknown[]) => unknown): void {
    this.#send({ kind: 'begun' })
    this.#turnSoon()
    void this.#call(target)
  }

  onMessage(bytes: Uint8Array): void {
    const message = decodeMessage(bytes) as ToReplayer
    switch (message.kind) {
      case 'recorded':
        this.#writer.onRecorded()
        break
      case 'claimed':
        this.#isUnclaimed = false
        break
      case 'arrival':
        this.#live.onArrival(message.arrival)
        break
      case 'cancel':
        this.#cancelReason ??= message.reason
        if (this.#isCleaningUp) this.#send({ kind: 'cancelling' })
        break
      case 'drain':
        this.#isDraining = true
    }
    this.#turnSoon()
  }

  /**
   * Call this for an error of the run's code that nothing caught. It fails the attempt that it came from, or else the
   * run, as if the function had thrown it. A function that has returned or is being cancelled is left alone.
   */
  onStrayError(error: Error, attempt: StepContext | undefined): void {
    if (attempt !== undefined && this.#live.failAttempt(attempt, error)) return
    if (this.#cancelReason === undefined) this.#returned ??= { error }
    this.#turnSoon()
  }

  /** Stops without a message. The function's pending steps never settle, so none of its `finally` blocks runs. */
  close(): void {
    this.#isEnded = true
    this.#cancelTimer?.()
    if (this.#live.running.size === 0) return
    const message = `The run "${this.#history.key}" has ended, or continues elsewhere.`
    this.#live.abort(new CardumenError('cancelled', message, { executed: 'unknown' }))
  }

  async #call(target: (...args: readonly unknown[]) => unknown): Promise<void> {
    const call = (): unknown => target(...(decode(this.#history.input) as unknown[]))
    const scope = sharedByCopies[stepScopeKey]
    try {
      if (isGeneratorFunction(target)) throw new TypeError('A generator cannot be a durable function.')
      const result = await (scope === undefined ? call() : scope.run(this.step, call))
      this.#returned ??= { result }
    } catch (error) {
      this.#returned ??= { error }
    }
    this.#turnSoon()
  }

  #ask(name: string, request: StepRequest): Promise<unknown> {
    const occurrence = this.#occurrences.get(name) ?? 0
    this.#occurrences.set(name, occurrence + 1)
    const identity = { type: request.type, name, occurrence }
    if (request.type === 'step' && request.once) (this.#onceSteps ??= new WeakSet()).add(identity)
    const result = new Promise((resolve, fail) => {
      const reject = (error: unknown): void => {
        // The function may await the step later, or never. An unhandled rejection would end the thread with all its runs.
        result.catch(() => undefined)
        fail(error)
      }
      const step: PendingStep = {
        id: idOf(identity),
        identity,
        request,
        resolve,
        reject,
        needsLength: this.#writer.length,
        latest: undefined,
        isInherited: false,
      }
      this.#pending.set(step.id, step)
      if (!this.#backlog.holdsBack(step.id)) this.#live.waiting.add(step)
    })
    this.#turnSoon()
    return result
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
    if (this.#replayNext()) return this.#turnSoon()
    if (this.#returned !== undefined) return this.#conclude(this.#returned)
    if (this.#pending.size === 0) return this.#awaitFunction()
    if (this.#isUnclaimed) return this.#send({ kind: 'claim' })
    const unasked = this.#backlog.isStrict ? this.#backlog.unasked : undefined
    if (unasked !== undefined) return this.#diverge(unasked)
    if (this.#deliverNext() || this.#cancelIfAsked()) return this.#turnSoon()
    this.#advance()
  }

  /** Replays up to the next entry that the function notices. Returns false if there is none. */
  #replayNext(): boolean {
    for (;;) {
      const entry = this.#backlog.take(this.#pending)
      if (entry === undefined) return false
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
    for (const [step, outcome] of this.#live.ended) {
      if (this.#wouldOvertake(step)) continue
      this.#live.ended.delete(step)
      this.#writer.append(outcome)
      this.#settle(step, outcome)
      return true
    }
    return false
  }

  /**
   * New code may insert a step into concurrent branches. If the branches left it in another order than they entered it,
   * each would get the other's record of the step that follows.
   */
  #wouldOvertake({ identity }: PendingStep): boolean {
    if (this.#backlog.isEmpty || identity.type !== 'step') return false
    return (
      this.#pending.has(idOf({ ...identity, occurrence: identity.occurrence - 1 })) &&
      this.#backlog.unasked !== undefined
    )
  }

  #settle(step: PendingStep, { kind, value }: Outcome): void {
    this.#pending.delete(step.id)
    // Decoded byte arrays are views, through which the function could change a record that has not been sent yet.
    const decoded = decode(value.slice())
    this.#justFailed = kind === 'failed' ? step.identity : undefined
    if (kind === 'done') return step.resolve(decoded)
    step.reject(this.#errors.revive(decoded, step.identity))
  }

  #cancelIfAsked(): boolean {
    const reason = this.#cancelReason
    if (reason === undefined || this.#isCleaningUp) return false
    this.#writer.append({
      kind: 'cancelled',
      atMs: this.#thread.clock.wallMs(),
      reason,
      children: this.#awaitedChildren(),
    })
    this.#rejectPending(reason)
    return true
  }

  #rejectPending(reason: CancelReason): void {
    this.#cancelReason = reason
    this.#isCleaningUp = true
    const error = this.#cancellation()
    const steps = [...this.#pending.values()]
    this.#pending.clear()
    this.#live.abort(error)
    for (const step of steps) step.reject(error)
    this.#send({ kind: 'cancelling' })
  }

  /** The function awaits something that is not a step. */
  #awaitFunction(): void {
    // A function without steps does its work here. It may finish like a step, and has only its job's signal.
    const hasSteps = this.#occurrences.size > 0
    if (this.#isDraining && hasSteps) return this.#suspend(0)
    this.#writer.flush()
    if (this.#cancelReason === undefined) return
    this.#cancelTimer = this.#thread.clock.after(overtimeMs / 2, () => this.#isTurnDue || this.#endCancelled())
    if (hasSteps) return
    this.#isJobAborted = true
    this.#thread.abortJob()
  }

  #advance(): void {
    if (this.#writer.length >= entriesMax) {
      const message = `The run "${this.#history.key}" has reached ${entriesMax} records: let it continue as a new run with step.start.`
      return this.#fail(new CardumenError('too-large', message, { executed: 'yes' }))
    }
    const live = this.#live
    const nowMs = this.#thread.clock.wallMs()
    const endedBefore = live.ended.size
    let wakeAtMs = Infinity
    let awaitsCommit = false
    for (const step of live.waitingByTime()) {
      const { type } = step.request
      // Otherwise a loop that catches every error could never be cancelled.
      if (this.#isCleaningUp && (type === 'sleep' || type === 'receive')) return this.#endCancelled()
      // The next owner could not run a `once` step that is recorded as begun.
      if (this.#isDraining && type === 'step' && step.latest?.kind !== 'began') continue
      live.advance(step, nowMs)
      if (!live.waiting.has(step)) continue
      if (dueMsOf(step) <= nowMs) awaitsCommit = true
      else wakeAtMs = Math.min(wakeAtMs, dueMsOf(step))
    }
    if (live.ended.size > endedBefore) this.#turnSoon()
    const isBusy = awaitsCommit || live.running.size > 0 || this.#isTurnDue
    if (!isBusy && this.#isDraining) return this.#suspend(0)
    this.#waitUntil(wakeAtMs, nowMs, isBusy || live.ended.size > 0)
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
    const receives = [...this.#live.waiting].filter((step) => step.request.type === 'receive')
    this.#end({
      kind: 'suspended',
      entries: this.#writer.takeUnsent(),
      wakeAtMs: wakeAtMs === Infinity ? undefined : wakeAtMs,
      messages: [...new Set(receives.map((step) => step.identity.name))],
      children: this.#awaitedChildren(),
    })
  }

  #awaitedChildren(): string[] {
    return [...this.#live.waiting].flatMap(({ latest }) =>
      latest?.kind === 'child' && latest.type === 'call' ? [latest.key] : [],
    )
  }

  #conclude(returned: Returned): void {
    const { unasked } = this.#backlog
    if (unasked !== undefined) return this.#diverge(unasked)
    // A run that the function has started without awaiting its key starts all the same.
    for (const step of this.#live.waiting)
      if (step.request.type === 'start') this.#live.advance(step, this.#thread.clock.wallMs())
    if (this.#isCleaningUp) return this.#endCancelled()
    if ('error' in returned) return this.#isJobAborted ? this.#endCancelled() : this.#onThrown(returned.error)
    let value: Uint8Array
    try {
      value = this.#live.encode(returned.result, () => `The result of the run "${this.#history.key}"`, 'yes')
    } catch (error) {
      return this.#fail(error as CardumenError)
    }
    this.#end({ kind: 'done', entries: this.#writer.takeUnsent(), value })
  }

  #onThrown(error: unknown): void {
    const { journal } = this.#history
    const atMs = this.#thread.clock.wallMs()
    const isOnlyReplayed = this.#writer.length === journal.length
    const cause = this.#errors.stepThatCaused(error)
    const step = cause ?? this.#justFailed
    if (step !== undefined) this.#writer.append({ kind: 'threw', ...step, atMs })
    if (isOnlyReplayed && cause !== undefined && isCoveredByRetry(journal, cause)) {
      this.#writer.append({ kind: 'retried', atMs })
      return this.#suspend(0)
    }
    const message = `The run "${this.#history.key}" failed${step === undefined ? '' : ` at ${labelOf(step)}`}: ${messageOf(error)}`
    const value = encode(
      new CardumenError('handler-failed', message, { executed: 'yes', cause: this.#errors.recordOf(error) }),
    )
    // Repeating a call would retry its run, whatever step that failed at.
    const mayRepeat = step === undefined || (step.type !== 'call' && this.#onceSteps?.has(step) !== true)
    this.#end({ kind: 'failed', entries: this.#writer.takeUnsent(), value, mayRepeat })
  }

  #diverge(unasked: StepIdentity): void {
    if (this.#cancelReason !== undefined) return this.#endCancelled()
    const fact = `The run "${this.#history.key}" has recorded ${labelOf(unasked)}, but its function ${this.#latestAct()}`
    if (this.#history.isCodeChanged)
      return this.#end({
        kind: 'stopped',
        entries: this.#writer.takeUnsent(),
        message: `${fact}. Its code has changed.`,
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

  #cancellation(): CardumenError {
    return cancellationOf(this.#history.key, this.#cancelReason ?? 'cancelled')
  }

  #endCancelled(): void {
    this.#fail(this.#cancellation(), this.#cancelReason === 'cancelled' ? 'cancelled' : 'failed')
  }

  #fail(error: CardumenError, kind: 'failed' | 'cancelled' = 'failed'): void {
    this.#end({ kind, entries: this.#writer.takeUnsent(), value: encode(error) })
  }

  #end(end: ReplayEnd): void {
    this.close()
    this.#thread.onEnd(end)
  }

  #send(message: FromReplayer): void {
    if (!this.#isEnded) this.#thread.send(encodeMessage(message), message.kind === 'timing')
  }
}
