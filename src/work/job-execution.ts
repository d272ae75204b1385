/**
 * Supervises one *execution* of a durable run: one call of its function, on a thread, by the worker that has claimed
 * the run. This class is the worker's end of the conversation with that thread. It forwards the thread's reports, such
 * as step results, to the code that stores them (`runs/execute/execution-relay.ts`), and sends messages and
 * cancellations back. A *job* in this file is the task that the thread was given (`RunJob`), and not a run in a queue.
 *
 * It is also a watchdog, because code that blocks its thread cannot enforce its own time limits. If the thread does not
 * react to a step's timeout or to a cancellation, the job is abandoned, which ends a stuck thread. The run is then
 * reported as suspended and due at once, and its next execution deals with the timeout or the cancellation. If another
 * job is what blocks the thread, the execution is reported as lost instead, so that the step does not use up an
 * attempt.
 *
 * A `once` step must not run twice, so the class also tracks whether one is under way. An execution is *parked* if it
 * stays on its thread while its run waits without an owner. `model/execution-messages.ts` describes the messages.
 */
import { encode } from '../base/codec/codec.ts'
import { settlesWithin } from '../kernel/sleep.ts'
import { afterAnyDelay, type Cancel, type Clock } from '../platform/clock.ts'
import { SteppedTimeout } from '../platform/stepped-timeout.ts'
import { overtimeMs, type RunningBody } from '../platform/running-job.ts'
import type { JobReply } from '../platform/workers.ts'
import type {
  Arrival,
  AttemptLimit,
  CancelReason,
  Entry,
  Execution,
  ExecutionEnd,
  ExecutionEvents,
  ExecutionRequest,
  ReplayEnd,
  RunOrigin,
  Suspension,
  TimeLeft,
} from './model/journal.ts'
import {
  attemptTimedOut,
  attemptTimerId,
  type FromReplayer,
  outcomeOfCancellation,
  outcomeOfTimeout,
  replayEndOf,
  type Timing,
  type ToReplayer,
} from './model/execution-messages.ts'

/** The time in which a run that is already cancelled must get a thread, load its module and replay its journal. */
const cancelledReplayMsMax = 30_000
/**
 * The longest wait for the thread to confirm that it has seen all messages. A step that computes keeps its thread from
 * answering, and must not delay a caller that cancels the run.
 */
const catchUpMsMax = 200

export interface RunJob {
  begin?(when: 'now' | 'soon'): void
  tell(message: ToReplayer): void
  abandon(): void
  /** Returns true if no thread had taken the job, and then none will. */
  withdraw(): boolean
  /** Called if the thread has kept the suspended function in memory, so that it can continue without a replay. */
  onWarm?(): void
  /** The function has a `once` step, and has reached it on a thread that other functions use too. */
  onOnceStep?(): void
  /**
   * Called when the thread has missed a time limit. If another job is blocking the thread, this job is ended. Otherwise
   * `onOwnFault` is called.
   */
  onStuck(onOwnFault: () => void): void
}

/** What the pool needs to know of a job that executes a run. */
export interface PoolRun {
  readonly request: Pick<ExecutionRequest, 'moduleUrl' | 'functionName'>
  /** Whether it could begin again on another thread without cutting off a `once` step. */
  readonly isRepeatable: boolean
  /** Says why the run stands still, until its thread is next heard from. */
  reportProblem(problem: string): void
}

/** Hands the run to a thread, which answers through `onMessage` and `onReply` in later turns. */
export type SubmitRun = (execution: JobExecution, cancel: CancelReason | undefined) => RunJob

export class JobExecution implements Execution, PoolRun {
  readonly request: PoolRun['request']
  readonly #clock: Clock
  readonly #events: ExecutionEvents
  readonly #job: RunJob
  readonly #deadlineAtMs: number | undefined
  readonly #key: string
  /** The run has nothing to clean up. */
  readonly #isUntouched: boolean
  /** By the id of a step, or `attempt`, `deadline` or `cancel`. */
  #timers: Map<string, Cancel> | undefined
  /** Messages wait here until the job has begun. */
  #held: ToReplayer[] | undefined = []
  /** The `once` steps that have begun in this execution and have no outcome yet. */
  #onceSteps: Set<string> | undefined
  #problem: string | undefined
  #bodies: PromiseWithResolvers<readonly RunningBody[]> | undefined
  #onCaughtUp: (() => void) | undefined
  #isCancelled = false
  #isEnded = false

  constructor(request: ExecutionRequest, events: ExecutionEvents, clock: Clock, submit: SubmitRun) {
    const { moduleUrl, functionName, deadlineAtMs } = request
    this.request = { moduleUrl, functionName }
    this.#clock = clock
    this.#events = events
    this.#deadlineAtMs = deadlineAtMs
    this.#key = request.key
    this.#isUntouched = request.isUntouched === true
    const leftMs = deadlineAtMs === undefined ? Infinity : deadlineAtMs - clock.wallMs()
    const cancel = request.cancel ?? (leftMs > 0 ? undefined : 'timed-out')
    this.#job = submit(this, cancel)
    if (cancel !== undefined) {
      this.#isCancelled = true
      this.#expect('cancel', cancelledReplayMsMax, () => stuckInReplay)
    } else if (leftMs !== Infinity) this.#after('deadline', leftMs, () => this.cancel('timed-out'))
  }

  get hasBegun(): boolean {
    return this.#held === undefined
  }

  get isRepeatable(): boolean {
    return (this.#onceSteps?.size ?? 0) === 0
  }

  reportProblem(problem: string | undefined): void {
    if (this.#isEnded || problem === this.#problem) return
    this.#problem = problem
    this.#events.onProblem?.(problem)
  }

  begin(when: 'now' | 'soon'): void {
    this.#job.begin?.(when)
  }

  withdraw(): boolean {
    if (this.hasBegun || this.#isEnded || !this.#job.withdraw()) return false
    this.#close()
    return true
  }

  recorded(): void {
    this.#tell({ kind: 'recorded' })
  }

  claimed(origin: RunOrigin): void {
    this.#tell({ kind: 'claimed', origin })
  }

  unpark(origin: RunOrigin): void {
    this.#tell({ kind: 'unpark', origin })
  }

  async catchUp(): Promise<void> {
    if (!this.hasBegun || this.#isEnded) return
    const caughtUp = new Promise<void>((resolve) => (this.#onCaughtUp = resolve))
    this.#tell({ kind: 'catch up' })
    await settlesWithin(this.#clock, catchUpMsMax, caughtUp)
  }

  deliver(arrival: Arrival): void {
    this.#tell({ kind: 'arrival', arrival })
  }

  /** A run that no thread has taken yet ends here. Otherwise the thread is told, and must confirm that in time. */
  cancel(reason: CancelReason): void {
    if (this.#isCancelled || this.#isEnded) return
    this.#isCancelled = true
    if (this.withdraw()) return this.#endUnbegun(reason)
    // A thread that is still loading the module must hear of it before it calls the function.
    if (!this.hasBegun) this.#job.tell({ kind: 'cancel', reason })
    this.#tell({ kind: 'cancel', reason })
    this.#expect('cancel', overtimeMs, () => dueAtOnce([]))
  }

  #endUnbegun(reason: CancelReason): void {
    this.#events.onEnd(this.#isUntouched ? outcomeOfCancellation(this.#key, reason) : dueAtOnce([]))
  }

  runningBodies(): Promise<readonly RunningBody[]> {
    if (this.#bodies !== undefined) return this.#bodies.promise
    const { promise } = (this.#bodies = Promise.withResolvers())
    this.#tell({ kind: 'inspect' })
    return promise
  }

  drain(): void {
    // The worker is shutting down. A run that is still waiting for a thread would begin too late, so it is given back.
    if (this.#problem !== undefined && this.withdraw()) this.#events.onEnd(dueAtOnce([]))
    else this.#tell({ kind: 'drain' })
  }

  limitTime(timeLeft: TimeLeft): void {
    this.#tell({ kind: 'time left', timeLeft })
  }

  abandon(): void {
    if (this.#isEnded) return
    this.#close()
    this.#job.abandon()
  }

  #tell(message: ToReplayer): void {
    if (this.#isEnded) return
    if (this.#held === undefined) this.#job.tell(message)
    else this.#held.push(message)
  }

  /**
   * Passes on a message from the thread. `timing` and `attempting` start a watchdog timer, and `timed` and `cancelling`
   * stop one. Any message shows that the thread is alive, and so clears the reported problem.
   */
  onMessage(message: FromReplayer): void {
    this.reportProblem(undefined)
    switch (message.kind) {
      case 'begun': {
        const held = this.#held
        this.#held = undefined
        return held?.forEach((each) => this.#tell(each))
      }
      case 'bodies':
        return this.#onBodies(message.bodies)
      case 'caught up':
        return this.#onCaughtUp?.()
      case 'claim':
        return this.#events.onClaimNeeded?.()
      case 'shielded':
        return this.#events.onCallsShielded?.()
      case 'parked':
        return this.#events.onParked?.(this.#untilDeadline(message.wait))
      case 'gone on':
        return this.#events.onGoneOn?.()
      case 'entries':
        message.entries.forEach((entry) => this.#noteOnceStep(entry))
        return this.#events.onEntries(message.entries)
      case 'output':
        return this.#events.onOutput?.(message.item)
      case 'accepted':
        return this.#events.onAccepted?.(message.input)
      case 'receipt':
        return this.#events.onReceiptIn?.(message.database)
      case 'once':
        return this.#job.onOnceStep?.()
      case 'trouble':
        return this.#events.onProblem?.(message.trouble)
      case 'timing':
        return this.#limitStep(message)
      case 'attempting':
        return this.#limitAttempt(message.limit)
      case 'timed':
        return this.#clear(message.id)
      case 'cancelling':
        return this.#clear('cancel')
    }
  }

  #onBodies(bodies: readonly RunningBody[]): void {
    this.#bodies?.resolve(bodies)
    this.#bodies = undefined
  }

  #limitStep(timing: Timing): void {
    this.#after(timing.id, timing.timeoutMs, () => this.#expect(timing.id, overtimeMs, () => this.#timedOut(timing)))
  }

  #limitAttempt(limit: AttemptLimit): void {
    this.#after(attemptTimerId, limit.timeoutMs, () =>
      this.#expect(attemptTimerId, overtimeMs, () =>
        this.#isCancelled ? dueAtOnce([]) : outcomeOfTimeout(this.#key, limit, 'It blocked its thread.'),
      ),
    )
  }

  #noteOnceStep(entry: Entry): void {
    if (!('type' in entry) || entry.type !== 'step') return
    if (entry.kind === 'began') (this.#onceSteps ??= new Set()).add(`${entry.occurrence} ${entry.name}`)
    else this.#onceSteps?.delete(`${entry.occurrence} ${entry.name}`)
  }

  /**
   * The end for a step that has blocked its thread beyond its timeout. It records the failed attempt on the thread's
   * behalf.
   */
  #timedOut(timing: Timing): ExecutionEnd {
    const { step, attempt, pauseMs, timeoutMs: tookMs } = timing
    const atMs = this.#clock.wallMs()
    const value = encode(attemptTimedOut(timing))
    return dueAtOnce([{ kind: 'attempt', ...step, atMs, attempt, tookMs, untilMs: Math.ceil(atMs + pauseMs), value }])
  }

  onReply(reply: JobReply): void {
    if (this.#isEnded) return
    const end = this.#endOf(reply)
    this.#close()
    this.#events.onEnd(end)
  }

  /**
   * Reads the thread's reply. Code 1 means that the job was lost, and 3 that the thread has found other files than
   * expected. A run that has suspended without confirming its cancellation is due at once, so that it cleans up.
   */
  #endOf(reply: JobReply): ExecutionEnd {
    if (reply[0] === 1) return { kind: 'lost', failure: reply[1] }
    if (reply[0] === 3) return { kind: 'differs', found: reply[2] }
    const end = replayEndOf(reply[1] as ReplayEnd | Uint8Array)
    if (end.kind !== 'suspended') return end
    if (end.isWarm === true) this.#job.onWarm?.()
    if (this.#timers?.has('cancel') === true) return dueAtOnce(end.entries)
    return this.#isCancelled ? end : this.#untilDeadline(end)
  }

  #untilDeadline(end: Suspension): Suspension {
    if (this.#deadlineAtMs === undefined) return end
    return { ...end, wakeAtMs: Math.min(end.wakeAtMs ?? Infinity, this.#deadlineAtMs) }
  }

  /**
   * Abandons the job unless the thread reacts within `withinMs`, which clears the timer. The execution then ends with
   * `otherwise()`.
   */
  #expect(timer: string, withinMs: number, otherwise: () => ExecutionEnd): void {
    const timeout = new SteppedTimeout(this.#clock, withinMs, () =>
      this.#job.onStuck(() => {
        if (this.#isEnded || this.#timers?.has(timer) !== true) return
        this.abandon()
        // A cleanup or another attempt must not overlap the stuck code. So report the end only after its thread has had
        // time to be terminated.
        if (timer === 'cancel' || timer === attemptTimerId)
          this.#clock.after(overtimeMs * 1.25, () => this.#events.onEnd(otherwise()))
        else this.#events.onEnd(otherwise())
      }),
    )
    ;(this.#timers ??= new Map()).set(timer, () => timeout.cancel())
  }

  #after(timer: string, delayMs: number, run: () => void): void {
    ;(this.#timers ??= new Map()).set(timer, afterAnyDelay(this.#clock, delayMs, run))
  }

  #clear(timer: string): void {
    this.#timers?.get(timer)?.()
    this.#timers?.delete(timer)
  }

  #close(): void {
    this.#isEnded = true
    this.#onCaughtUp?.()
    this.#timers?.forEach((cancel) => cancel())
  }
}

/** A suspension that makes the run ready again immediately. */
function dueAtOnce(entries: readonly Entry[]): ExecutionEnd {
  return { kind: 'suspended', entries, wakeAtMs: 0, messages: [], children: [] }
}

const stuckInReplay: ExecutionEnd = {
  kind: 'stopped',
  entries: [],
  message: `The cancelled run did not reach its next step within ${cancelledReplayMsMax} ms: look for an endless loop outside of its steps.`,
}
