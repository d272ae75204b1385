/**
 * The messages between the worker that owns a run and the thread that executes the run's function.
 *
 * An *execution* is one period in which that function runs, until it ends or only waits. The owner sends it to a thread
 * as a job whose arguments are a `RunHistory` and whose result is a `ReplayEnd`. In between, these are the usual
 * messages:
 *
 * - `begun`, from the thread: the function is being called, so the job can no longer move to another thread.
 * - `entries`, from the thread: new entries for the run's journal, for example because a step has ended.
 * - `recorded`, from the owner: those entries are committed, so the next step may begin.
 *
 * A thread in an endless loop runs no timers, so the owner watches the time limits too. It expects `timed` after
 * `timing` and `attempting`, and `cancelling` after `cancel`.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { decode, encodeOwn } from '../../base/codec/codec.ts'
import type {
  Arrival,
  AttemptLimit,
  CancelReason,
  Entry,
  ExecutionRequest,
  Outcome,
  ReplayEnd,
  RunHistory,
  RunOrigin,
  StepIdentity,
  Suspension,
  TimeLeft,
} from './journal.ts'
import type { RunningBody } from '../../platform/running-job.ts'
import type { OutputItem } from '../../platform/run-output.ts'
import type { JobRequest } from '../../platform/workers.ts'

/**
 * From the owner to the thread:
 *
 * - `claimed`: the run is stored as having steps, so the first may begin. It answers `claim`.
 * - `arrival`: a message or a child's outcome has come.
 * - `drain`: let the running steps finish, and then suspend.
 * - `inspect`: list the steps' callbacks that are running.
 * - `catch up`: confirm that the messages so far have been handled.
 * - `unpark`: the run has an owner again (see `parked`).
 * - `time left`: how long this worker's call of `workOff` still lasts.
 */
export type ToReplayer =
  | { readonly kind: 'recorded' | 'drain' | 'inspect' | 'catch up' }
  | { readonly kind: 'claimed' | 'unpark'; readonly origin: RunOrigin }
  | { readonly kind: 'arrival'; readonly arrival: Arrival }
  | { readonly kind: 'cancel'; readonly reason: CancelReason }
  | { readonly kind: 'time left'; readonly timeLeft: TimeLeft }

/** Says that an attempt of a step with a time limit is about to begin. */
export interface Timing {
  readonly kind: 'timing'
  readonly id: string
  readonly step: StepIdentity
  readonly attempt: number
  readonly timeoutMs: number
  /** The pause before the next attempt. */
  readonly pauseMs: number
}

/**
 * From the thread to the owner:
 *
 * - `parked`: the run may wait without an owner, while its function stays in memory. `gone on`: it has continued.
 * - `shielded`: a step that is not cancellable is pending beside a child.
 * - `accepted`: the arguments, as their schemas have transformed them.
 * - `receipt`: a `step.transaction` may store its result in this database.
 * - `attempting`: an attempt of the whole run with a time limit begins.
 * - `trouble`: a problem to show to operators, or the end of one.
 */
export type FromReplayer =
  /** `once`: the function has reached a step with that option on a shared thread. `caught up` answers `catch up`. */
  | { readonly kind: 'begun' | 'claim' | 'cancelling' | 'once' | 'gone on' | 'caught up' | 'shielded' }
  | { readonly kind: 'parked'; readonly wait: Suspension }
  | { readonly kind: 'entries'; readonly entries: readonly Entry[] }
  | { readonly kind: 'output'; readonly item: OutputItem }
  | { readonly kind: 'accepted'; readonly input: Uint8Array }
  | { readonly kind: 'receipt'; readonly database: string }
  | Timing
  /** The answer to `inspect`. */
  | { readonly kind: 'bodies'; readonly bodies: readonly RunningBody[] }
  | { readonly kind: 'attempting'; readonly limit: AttemptLimit }
  | { readonly kind: 'trouble'; readonly trouble: string | undefined }
  | { readonly kind: 'timed'; readonly id: string }

/** The id in the `timed` that follows `attempting`. No step has it. */
export const attemptTimerId = 'attempt'

/**
 * Every execution sends `begun`, and gets `recorded` for each step. So each of these is encoded once, as a single byte.
 */
const frequent = [{ kind: 'begun' }, { kind: 'recorded' }] as const
const frequentBytes = new Map<string, Uint8Array>(frequent.map(({ kind }, index) => [kind, Uint8Array.of(index)]))

export function encodeMessage(message: ToReplayer | FromReplayer): Uint8Array {
  return frequentBytes.get(message.kind) ?? encodeOwn(message)
}

export function decodeMessage(bytes: Uint8Array): unknown {
  return bytes.length === 1 ? frequent[bytes[0] as number] : decode(bytes)
}

const nothing: readonly never[] = []

/**
 * Encodes the request for an execution. The history is a list of values without trailing `undefined`s, because encoding
 * the names of its fields would take longer than a short job does. `historyOf` reads the same positions and bits, and
 * `RunHistory` in `journal.ts` says what each means.
 */
export function jobRequestOf(run: ExecutionRequest, cancel: CancelReason | undefined, isShared: boolean): Uint8Array {
  const { moduleUrl, functionName, terms, traceContext, journal, inbox } = run
  const flags =
    bit(1, run.code !== 'same') |
    bit(2, run.isUntouched) |
    bit(4, run.hasEnded) |
    bit(8, run.isAwaited) |
    bit(16, isShared) |
    bit(32, run.mayPin) |
    bit(64, run.code === 'older') |
    bit(128, run.code === 'unknown') |
    bit(256, run.wasCutOff) |
    bit(512, run.mayPark) |
    bit(1024, run.hasPlainCleanups) |
    bit(2048, run.withholdsLines)
  const args: unknown[] = [
    run.key,
    run.input,
    flags,
    run.valueBytesMax,
    run.startedAtMs,
    run.attempts,
    run.origin,
    run.executionId,
    journal.length > 0 ? journal : undefined,
    inbox.length > 0 ? inbox : undefined,
    cancel,
    run.generation,
    run.resumes,
    run.attempt,
    run.earlierEvents,
    run.attemptLimit,
    run.timeLeft,
  ]
  while (args.at(-1) === undefined) args.pop()
  const job: JobRequest = terms === undefined ? [moduleUrl, functionName, args] : [moduleUrl, functionName, args, terms]
  return encodeOwn(traceContext === undefined ? job : [moduleUrl, functionName, args, terms, traceContext])
}

function bit(value: number, isSet: boolean | undefined): number {
  return isSet === true ? value : 0
}

export function historyOf(args: readonly unknown[]): RunHistory {
  const flags = args[2] as number
  return {
    key: args[0],
    input: args[1],
    code: (flags & 1) === 0 ? 'same' : (flags & 64) > 0 ? 'older' : (flags & 128) > 0 ? 'unknown' : 'changed',
    isUntouched: (flags & 2) > 0,
    hasEnded: (flags & 4) > 0,
    isAwaited: (flags & 8) > 0,
    isThreadShared: (flags & 16) > 0,
    mayPin: (flags & 32) > 0,
    wasCutOff: (flags & 256) > 0,
    mayPark: (flags & 512) > 0,
    hasPlainCleanups: (flags & 1024) > 0,
    withholdsLines: (flags & 2048) > 0,
    valueBytesMax: args[3],
    startedAtMs: args[4],
    attempts: args[5],
    origin: args[6],
    executionId: args[7],
    journal: args[8] ?? nothing,
    inbox: args[9] ?? nothing,
    cancel: args[10],
    generation: args[11],
    resumes: args[12],
    attempt: args[13],
    earlierEvents: args[14],
    attemptLimit: args[15],
    timeLeft: args[16],
  } as RunHistory
}

/** Most jobs end with only a result, which is then sent alone. */
export function shortened(end: ReplayEnd): ReplayEnd | Uint8Array {
  return end.kind === 'done' && end.entries.length === 0 && end.unfinished === undefined ? end.value : end
}

export function replayEndOf(sent: ReplayEnd | Uint8Array): ReplayEnd {
  return sent instanceof Uint8Array ? { kind: 'done', entries: nothing, value: sent } : sent
}

/**
 * The error for a run that is cancelled or has timed out.
 * @param limit - the time limit that the attempt has exceeded. Unset if the run has missed its deadline.
 */
export function cancellationOf(
  key: string,
  reason: CancelReason,
  remark?: string,
  limit?: AttemptLimit,
): CardumenError {
  const message =
    limit !== undefined
      ? `Attempt ${limit.attempt} of the run ${JSON.stringify(key)} did not end within ${limit.timeoutMs} ms.`
      : `The run ${JSON.stringify(key)} ${reason === 'cancelled' ? 'was cancelled' : 'has missed its deadline'}.`
  return new CardumenError(reason, remark === undefined ? message : `${message} ${remark}`, { executed: 'unknown' })
}

/** The end of a run that is cancelled or has missed its deadline. */
export function outcomeOfCancellation(
  key: string,
  reason: CancelReason,
  remark?: string,
  limit?: AttemptLimit,
): Outcome {
  const value = encodeOwn(cancellationOf(key, reason, remark, limit))
  return { kind: reason === 'cancelled' ? 'cancelled' : 'failed', entries: [], value }
}

/**
 * The end of an attempt that has timed out. It does not clean up, so that the next attempt can continue from its
 * records.
 */
export function outcomeOfTimeout(key: string, limit: AttemptLimit, remark?: string): Outcome {
  return { ...outcomeOfCancellation(key, 'timed-out', remark, limit), mayRepeat: true, isCutOff: true }
}

export function attemptTimedOut({ step, attempt, timeoutMs }: Timing): CardumenError {
  const message = `Attempt ${attempt} of step "${step.name}" did not end within ${timeoutMs} ms.`
  return new CardumenError('timed-out', message, { executed: 'unknown' })
}

export function childKeyTaken(parent: string, { key, isKeyChosen }: Extract<Entry, { kind: 'child' }>): CardumenError {
  const hint =
    'Parents can share a run of one function if each has onConflict: "use-existing", in step.with or in the defaults of that function.'
  const message = `The run ${JSON.stringify(parent)} cannot start "${key}": a run with another function, input, carried value or parent has that key. Give the step another ${isKeyChosen ? 'key' : 'name'}.`
  return new CardumenError(isKeyChosen ? 'run-exists' : 'option-invalid', message, isKeyChosen && { hint })
}
