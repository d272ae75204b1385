/**
 * Runs one execution of a durable function inside the program's `middleware.execution`, on a worker or in a test.
 *
 * The function is called only if the middleware calls `next`, so a middleware that fails also keeps the function from
 * running. The end is reported to the run's owner only when the middleware has ended too, so that its error can still
 * fail the attempt.
 *
 * A middleware sees a failure only after the replayer has decided whether to undo the run's steps. If it then makes the
 * failure final, the run is replayed once more to run those undos. That decision is not stored: after a crash, the
 * replay fails in the same way, and the middleware decides again.
 */
import { decodeCopy } from '../../base/codec/codec.ts'
import { isError } from '../../base/thrown.ts'
import { afterAnyDelay, type Cancel } from '../../platform/clock.ts'
import { outcomeOfCancellation, outcomeOfTimeout, type ToReplayer } from '../model/execution-messages.ts'
import type { CancelReason, Outcome, ReplayEnd, RunHistory } from '../model/journal.ts'
import type { Thrown } from './execution-ending.ts'
import type { DurableFunction } from './function-call.ts'
import type { Replayer, ReplayThread } from './replayer.ts'
import { retryAdviceOf } from './values/retry-errors.ts'
import { failureOf } from './run-ends.ts'
import { StepErrors } from './values/step-errors.ts'
import { type StepWrapper, withSystem, type WorkRun } from './step.ts'
import { type ExecutionState, type Middleware, nextNotCalled, wrapBody } from './middleware.ts'

/** A cancellation or a hook waits this long for the middleware, and then goes on without it. */
export const wrapperMsMax = 30_000

export type Executing = Pick<Replayer, 'start' | 'onMessage' | 'close' | 'output' | 'step'>
type Create = (history: RunHistory, thread: ReplayThread) => Executing

export interface Wrapping {
  readonly run: WorkRun
  readonly middleware: Middleware | undefined
  /** Called in the wrapper's context, before the function. */
  readonly onEntered?: (() => void) | undefined
  /** Called when the middleware has thrown an error that does not become the run's outcome. */
  onIgnored?(error: unknown): void
}

export function wrapExecution(wrapping: Wrapping, history: RunHistory, plain: ReplayThread, create: Create): Executing {
  const { run, middleware } = wrapping
  const isWrapped = middleware?.execution !== undefined
  if (!isWrapped && middleware?.step === undefined) return create(history, plain)
  const wrapStep: StepWrapper = (name, { key, attempt }, body) =>
    wrapBody('step', (next) => middleware?.step?.({ name, key, attempt, run }, next), body)
  // Do not keep the function in memory between executions. It would continue in the context of the earlier one, and its
  // next execution would come without the arguments that the middleware gets.
  const cold = { ...plain, warmRuns: undefined }
  const thread = middleware?.step === undefined ? cold : { ...cold, wrapStep }
  return isWrapped ? new WrappedExecution(wrapping, history, thread, create) : create(history, thread)
}

class WrappedExecution implements Executing {
  readonly #wrapping: Wrapping
  readonly #history: RunHistory
  readonly #thread: ReplayThread
  readonly #inner: Executing
  /** What `next` returns. */
  readonly #executed = Promise.withResolvers<ExecutionState>()
  /**
   * The owner's messages, held back because a replayer must not act before its function is called. Undefined after
   * that.
   */
  #held: ToReplayer[] | undefined = []
  #innerEnd: ReplayEnd | undefined
  /** The error with which `next` has rejected. */
  #failure: unknown
  #thrown: Thrown | undefined
  #wrapperEnd: 'returned' | { readonly error: unknown } | undefined
  #cancelReason: CancelReason | undefined
  #cancelTimer: Cancel | undefined
  #isClosed = false

  constructor(wrapping: Wrapping, history: RunHistory, thread: ReplayThread, create: Create) {
    this.#wrapping = wrapping
    this.#history = history
    this.#thread = thread
    this.#cancelReason = history.cancel
    this.#inner = create(history, {
      ...thread,
      onThrown: (thrown) => (this.#thrown = thrown),
      onEnd: (end) => this.#onInnerEnd(end),
    })
    // The wrapper need not await the execution.
    this.#executed.promise.catch(() => undefined)
  }

  get output(): Executing['output'] {
    return this.#inner.output
  }

  get step(): Executing['step'] {
    return this.#inner.step
  }

  start(target: DurableFunction): void {
    this.#limitWrapper()
    void this.#wrap(() => this.#next(target))
  }

  onMessage(message: ToReplayer): void {
    if (this.#held === undefined) this.#inner.onMessage(message)
    else this.#held.push(message)
    if (message.kind !== 'cancel' || this.#cancelReason !== undefined) return
    this.#cancelReason = message.reason
    if (this.#held !== undefined || this.#innerEnd !== undefined) this.#limitWrapper()
  }

  close(): void {
    this.#isClosed = true
    this.#cancelTimer?.()
    if (this.#innerEnd === undefined) this.#inner.close()
    this.#executed.resolve('waiting')
  }

  async #wrap(next: () => Promise<ExecutionState>): Promise<void> {
    const { run, middleware } = this.#wrapping
    try {
      await middleware?.execution?.(run, next)
      this.#wrapperEnd = 'returned'
    } catch (error) {
      const isPassedOn = this.#failure !== undefined && error === this.#failure
      this.#wrapperEnd = isPassedOn ? 'returned' : { error }
      if (!isPassedOn && this.#isClosed) this.#wrapping.onIgnored?.(error)
    }
    if (this.#innerEnd !== undefined) this.#conclude(this.#innerEnd)
    else if (this.#held !== undefined)
      this.#fail(this.#wrapperEnd === 'returned' ? nextNotCalled('execution') : this.#wrapperEnd.error)
  }

  #next(target: DurableFunction): Promise<ExecutionState> {
    const held = this.#held
    if (held !== undefined && !this.#isClosed) {
      this.#held = undefined
      this.#cancelTimer?.()
      this.#wrapping.onEntered?.()
      for (const message of held) this.#inner.onMessage(message)
      withSystem(this.#thread.system, () => this.#inner.start(target))
    }
    return this.#executed.promise
  }

  #onInnerEnd(end: ReplayEnd): void {
    this.#innerEnd = end
    if (end.kind === 'failed') {
      this.#failure = decodeCopy(end.value)
      // The stored copy has lost its class, by which a middleware may tell errors apart.
      const cause = this.#thrown?.error
      if (isError(this.#failure) && isError(cause)) this.#failure.cause = cause
      this.#executed.reject(this.#failure)
    } else this.#executed.resolve(end.kind === 'done' || end.kind === 'cancelled' ? 'ended' : 'waiting')
    if (this.#wrapperEnd === undefined) this.#limitWrapper()
    else this.#conclude(end)
  }

  /** Both the function and the middleware have ended. */
  #conclude(end: ReplayEnd): void {
    if (this.#isClosed || typeof this.#wrapperEnd !== 'object') return this.#end(end)
    const { error } = this.#wrapperEnd
    if (this.#mayStillFail(end)) return this.#fail(error)
    const advice = retryAdviceOf(error, this.#nowMs, this.#failure)
    if (end.kind === 'failed' && advice !== undefined) return this.#replaceFailure(end, error)
    this.#wrapping.onIgnored?.(error)
    this.#end(end)
  }

  /** The middleware has answered a failure with an error that says whether and when to try again. */
  #replaceFailure(end: Outcome, error: unknown): void {
    const thrown = this.#thrown
    // A missed deadline or a divergence is final, and keeps its code.
    if (thrown === undefined && end.mayRepeat !== true) return this.#end(end)
    const { attempt = 1, attempts = 1 } = this.#history
    const failure = this.#failureOf(error)
    const mayRepeat = failure.mayRepeat === true && thrown?.isRepeatable !== false
    const isLast = !mayRepeat || (attempt >= attempts && failure.isPostponed !== true)
    if (isLast && thrown?.hasUndosLeft === true) {
      const entries = end.entries.filter(({ kind }) => kind !== 'threw')
      return this.#end({ kind: 'again', entries, isFailureFinal: true })
    }
    const { pauseMs: _pauseMs, isPostponed: _isPostponed, ...rest } = end
    const replaced = { ...rest, ...failure, mayRepeat }
    // A function that has timed out was cut off, and cannot clean up.
    if (isLast && thrown === undefined) this.#endWithoutCode(replaced)
    else this.#end(replaced)
  }

  /** Whether an error of the middleware replaces this end. It replaces neither a failure nor a cleanup in progress. */
  #mayStillFail(end: ReplayEnd): boolean {
    if (end.kind === 'suspended') return this.#cancelReason === undefined
    return end.kind === 'continued' || (end.kind === 'done' && end.isUndoOnly !== true)
  }

  /**
   * Starts a time limit, so that a hanging middleware cannot keep the run from ending. Call this while only it is
   * running.
   */
  #limitWrapper(): void {
    if (this.#isClosed) return
    const { key, attemptLimit, isUntouched } = this.#history
    const reason = this.#cancelReason
    const end = this.#innerEnd
    const giveUpAfter = (delayMs: number, outcome: () => Outcome): void => {
      this.#cancelTimer?.()
      this.#cancelTimer = afterAnyDelay(this.#thread.clock, delayMs, () =>
        end === undefined || this.#mayStillFail(end) ? this.#endWithoutCode(outcome()) : this.#end(end),
      )
    }
    const remark = 'The middleware was still running.'
    if (reason !== undefined && end === undefined && isUntouched === true)
      giveUpAfter(0, () => outcomeOfCancellation(key, reason))
    else if (reason !== undefined)
      giveUpAfter(wrapperMsMax, () => outcomeOfCancellation(key, reason, `The run could not clean up. ${remark}`))
    else if (attemptLimit !== undefined)
      giveUpAfter(attemptLimit.timeoutMs, () => outcomeOfTimeout(key, attemptLimit, remark))
  }

  #fail(error: unknown): void {
    const { key } = this.#history
    if (this.#cancelReason !== undefined) {
      const remark = `The run could not clean up. Its middleware threw: ${new StepErrors(this.#thread).describe(error).explanation}`
      return this.#endWithoutCode(outcomeOfCancellation(key, this.#cancelReason, remark))
    }
    this.#endWithoutCode({ kind: 'failed', entries: [], ...this.#failureOf(error) })
  }

  #failureOf(error: unknown): ReturnType<typeof failureOf> {
    const thrown = { error, ...new StepErrors(this.#thread).describe(error), step: this.#thrown?.step }
    return failureOf(this.#history.key, thrown, undefined, true, this.#nowMs)
  }

  get #nowMs(): number {
    return this.#thread.dateMs?.() ?? this.#thread.clock.wallMs()
  }

  #endWithoutCode(outcome: Outcome): void {
    const { journal, isAwaited } = this.#history
    const entries = this.#innerEnd?.entries ?? []
    const keepsResults = isAwaited === true && (journal.length > 0 || this.#innerEnd !== undefined)
    this.#end({ ...outcome, entries, isWithoutCode: true, ...(keepsResults && { keepsResults }) })
  }

  #end(end: ReplayEnd): void {
    if (this.#isClosed) return
    this.close()
    this.#thread.onEnd(end)
  }
}
