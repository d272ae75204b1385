/**
 * The format of a run's journal, and of what the run's owner exchanges with the thread that executes it.
 *
 * A *run* is a job or a workflow. Its *journal* lists what has happened to its steps, like a workflow's history in
 * Temporal. Its *owner* is the worker that has claimed it. In an *execution*, a thread calls the run's function, gives
 * it the recorded outcomes of its steps, and then lets it continue until it ends or only waits. The thread sends each
 * new entry to the owner, which commits it.
 *
 * The journal only grows, and every prefix of it is valid, so an owner may commit a batch of entries in several
 * transactions. Entries are stored, so fields may be added but never renamed. Times are wall-clock milliseconds. Every
 * `value` is encoded, and the owner does not decode it. Where something failed, it is an encoded Error.
 */
import type { FoundCode } from '../../platform/project.ts'
import type { EarlierEvents, OutputItem } from '../../platform/run-output.ts'
import type { RunningBody } from '../../platform/running-job.ts'
import type { StepType } from '../../platform/step-summaries.ts'
import type { TraceContext } from '../../platform/tracer.ts'
import type { JobFailure } from '../../platform/workers.ts'
import type { JobSettings } from './job-options.ts'
import type { OnConflict } from './run-defaults.ts'
import type { Retention } from './run-retention.ts'

/** A run fails when its journal has this many entries. */
export const entriesMax = 100_000

export type CancelReason = 'cancelled' | 'timed-out'

export type AwaitedBodies = 'all' | 'undoable'

export interface StepIdentity {
  readonly type: StepType
  readonly name: string
  /** How many steps of this name the function had asked for before. */
  readonly occurrence: number
  /** How often the step has succeeded in the cleanup of earlier attempts. Each such success gives it a new key. */
  readonly repeats?: number
}

/**
 * Where in its course the function asked for a step. A replay compares this to find changed code. Unset in older
 * entries.
 */
export interface StepLocation {
  /** The id of the last outcome that the function had received. Empty at the function's start. */
  readonly after?: string
  /**
   * How many steps of this name the function had asked for when it received its next outcome. Left out if this step was
   * the last of them.
   */
  readonly upTo?: number
  /** The hash of the body's text as the run first recorded it, or of the first fields of the item of a `step.map`. */
  readonly hash?: number
  /** The hash of the whole item of a `step.map`. */
  readonly item?: number
  /** Changed code has asked for this step ahead of steps that were already recorded. */
  readonly isInserted?: true
  /** The id of the step of which this is the `undo`. */
  readonly undoes?: string
  /** An operator has asked for this undo or skipped step after the end of the run. A replay skips its entries. */
  readonly isRequested?: true
  readonly hasUndo?: true
  /** It was asked for inside `step.cleanup`. */
  readonly isCleanup?: true
  /**
   * This cleanup ended while an earlier step was still running, as after a failed `Promise.all`. That step may never
   * get an entry.
   */
  readonly overtakes?: true
}

/**
 * What has become of a step's *undo*, the callback that reverses the step if its run fails or is cancelled.
 * - `begun`: the step's body is about to run.
 * - `doubtful`: the step has no undo, and an attempt that gave no result may have taken effect.
 * - `overdue`: its body was aborted but did not end in time, so it may take effect after its `undoUnknown` has run.
 * - `withdrawn`: it has had no effect after all.
 * - `voided`: the next retry begins the step again, because it followed a step that was undone, or was a cleanup.
 * - `renewed`: it is voided and repeatable, and gets a new key although it has no result.
 * - `stale`: only in older journals, where a step has followed a swallowed cancellation. Nothing reads it.
 * - `delivered`: its cancelled branch gets its result instead of `abort`, so that the function can undo it.
 * - `open`: the step has an undo, although the entry of its success does not say so.
 * - `child`: the run has failed without the outcome of this call, whose child was not undone.
 * - `undoing`: the body of its undo is about to run.
 * - `due`: its branch has failed or lost a race, and no code could undo it.
 * - `dropped`: the run has passed a `step.pointOfNoReturn`.
 * - `waived`: an operator has decided that the undo need not run.
 * - `passed`: a fork of the run has taken the undo over.
 * - `requested`: an operator has asked for the undo. Until it has an outcome, executions run nothing but such undos.
 *
 * Three notes concern the step itself, which a cancellation has kept from beginning.
 * - `skipped`: the function has asked for it after it had got that cancellation.
 * - `chosen`: an operator has asked to run it.
 * - `forgone`: an operator has waived it, and all other skipped steps.
 */
export type UndoNote =
  | 'begun'
  | 'doubtful'
  | 'overdue'
  | 'withdrawn'
  | 'voided'
  | 'renewed'
  | 'stale'
  | 'delivered'
  | 'open'
  | 'child'
  | 'undoing'
  | 'due'
  | 'dropped'
  | 'waived'
  | 'passed'
  | 'requested'
  | 'skipped'
  | 'chosen'
  | 'forgone'

/** An answer of `step.patched`. `after` has the same meaning as in `StepLocation`. */
export interface Patch {
  readonly name: string
  readonly isOn: boolean
  readonly after: string
  /** Set under the empty name: the answer of `step.now` before the first outcome. */
  readonly nowMs?: number
}

/** A time, and how often in a row the function has read it. */
export type TimeRecord<Time> = readonly [time: Time, count: number]

/** The times and random values that the function has read in one *stretch*: between the outcome `after` and the next. */
export interface StretchRecord {
  readonly after: string
  /** From `Date`. */
  readonly times?: readonly TimeRecord<number>[]
  /** From `Temporal.Now`, in nanoseconds. */
  readonly instants?: readonly TimeRecord<string>[]
  /** From `Math.random`. */
  readonly numbers?: readonly number[]
  readonly uuids?: readonly string[]
}

/** What every entry has. */
export interface EntryBase {
  readonly atMs: number
  /** The answers of `step.patched` since the previous entry. */
  readonly patches?: readonly Patch[]
  /**
   * Times and random values that the function has read. Each replaces any earlier record of its stretch, which may be
   * the stretch that follows this entry.
   */
  readonly readings?: readonly StretchRecord[]
  /**
   * How far the function had got (`FunctionCall.progress`). It is recorded once the function has awaited something that
   * is not a step. A replay lets the function get this far before it applies the entry.
   */
  readonly reached?: number
  /** The ids of the steps of which two attempts have returned different results since the previous entry. */
  readonly discarded?: readonly string[]
  /** By the id of a step that has succeeded: whether another attempt of it still runs. Only changes are listed. */
  readonly unanswered?: Readonly<Record<string, boolean>>
}

/** The fields of an entry that ends an attempt of a step's body. */
export interface AttemptEnd {
  readonly attempt: number
  readonly value: Uint8Array
  /** How long the body ran. Left out if that was under a millisecond, and in older entries. */
  readonly tookMs?: number
  /** The step has an undo, and may have taken effect although it has failed. */
  readonly isInDoubt?: true
}

/** A message that the schema of a `receive` has refused. */
export interface RefusedMessage {
  /** Its id in the inbox. */
  readonly arrival: string
  readonly reason: string
  /** The id of the token that it has answered. */
  readonly token?: string
}

export type StepEntry = StepIdentity &
  StepLocation &
  EntryBase &
  (
    | /** A sleep or a receive waits, or the body of a `once` step is about to run. Other steps have no such entry. */
    { readonly kind: 'began'; readonly untilMs?: number; readonly cancels?: never }
    /** A `receive` goes on waiting. With this entry the owner removes the message from the inbox, and opens its token again. */
    | { readonly kind: 'began'; readonly untilMs?: never; readonly cancels?: never; readonly refuses: RefusedMessage }
    /** The step no longer needs its child, which the owner cancels with this entry. The child's outcome still arrives. */
    | { readonly kind: 'began'; readonly untilMs?: never; readonly cancels: string }
    /**
     * With this entry the owner starts the run `key` of a function of the same module; `value` is the list of arguments.
     * For a `call` it later delivers the child's outcome, also if the child exists already or cannot be started.
     */
    | {
        readonly kind: 'child'
        readonly key: string
        readonly functionName: string
        /** Set for a function of another work. */
        readonly module?: string
        readonly value: Uint8Array
        /** The queue is named by its path. */
        readonly settings?: JobSettings
        /** Default: the parent's retention. */
        readonly retention?: Retention
        /** The program chose the key instead of using the step's key, so other runs may use it too. */
        readonly isKeyChosen?: true
        /** As the step or the imported work gives it. For a work that is only named, the stored declaration decides. */
        readonly onConflict?: OnConflict
        /** Set if other steps of the run await this shared child too. Each then has a number, and an outcome of its own. */
        readonly callNumber?: number
        readonly deadlineMs?: number
        /** The span of the execution that asked for the child. */
        readonly traceContext?: TraceContext
      }
    /**
     * An attempt failed. If the step has attempts left, the next is due at `untilMs`. An entry with attempt 0 is not a
     * failure: it only stores `patches`, `readings` or a postponement.
     */
    | (AttemptEnd & {
        readonly kind: 'attempt'
        readonly untilMs: number
        /** `runNow` has repeated the step's last entry with an earlier `untilMs`. */
        readonly isCopy?: true
        /** The body has asked to be called again without using an attempt. `attempt` counts the failures before that. */
        readonly isPostponed?: true
      })
    /** The step's outcome. With this entry the owner removes `arrival` from the inbox. */
    | (AttemptEnd & {
        readonly kind: 'done' | 'failed'
        readonly arrival?: string
        /** The value is a secret token with this id. With this entry the owner makes the token valid. */
        readonly token?: string
        /** The value is the answer to the token with this id. With this entry the owner makes the token used. */
        readonly spends?: string
        /** The step has timed out while it waited for this token, which expires or has expired. */
        readonly awaited?: { readonly token: string; readonly messageName: string; readonly expiresAtMs: number }
        /**
         * Set if the body succeeded after an abort, or if `value` lacks a part of the result. The function gets this
         * encoded error, and gets the result only after a retry.
         */
        readonly abort?: Uint8Array | undefined
        /** The run was cancelled while the step was pending. */
        readonly isCancelled?: true
        /** Changed code has added the step, and the cancelled run has gone on to its records without it. */
        readonly isPassedOver?: true
        /** As in the child's `Arrival`. */
        readonly isResumable?: true
        readonly hasOpenUndos?: true
        readonly keepsResults?: true
        readonly hasUndone?: true
        /** The key that `undoUnknown` gets. A fork could not derive it. */
        readonly stepKey?: string
        /** The note `delivered`, or a rehearsal, has removed `abort`. */
        readonly isLate?: true
      })
    /** A note about the undo of this step. It is not replayed, and may come anywhere, also after `threw`. */
    | { readonly kind: 'undo'; readonly note: UndoNote }
    /** The function failed with the error of this step, so a retry begins here. Consecutive entries failed together. */
    | { readonly kind: 'threw' }
  )

export type Entry =
  | StepEntry
  /** The pending steps were rejected here. The owner cancels `children`, the runs that were being awaited. */
  | (EntryBase & {
      readonly kind: 'cancelled'
      readonly reason: CancelReason
      readonly children: readonly string[]
      /** Set if the time of the last attempt was up. */
      readonly limit?: AttemptLimit
      /** These bodies stayed pending, and have outcomes of their own. */
      readonly awaits?: AwaitedBodies
      /** No step was pending, and only `step.signal` has told the function. */
      readonly isBetweenSteps?: true
    })
  /**
   * Appended to retry a run: the failure or cancellation that ended it no longer counts.
   * With `skipsUnasked`, the code need not ask for the steps that were recorded so far. An automatic attempt leaves the
   * field out; a retry by an operator or a parent always sets it.
   * `hasCleanup` is for a fork: some of the recorded steps followed a failure that is not in the fork's journal.
   */
  | (EntryBase & {
      readonly kind: 'retried'
      readonly skipsUnasked?: boolean
      readonly hasCleanup?: true
    })

/**
 * When a run refuses a message, the next with the same key gets its id plus this suffix, and so its place in the order.
 */
export const spareSuffix = '+'

/**
 * An item of a run's inbox: a message, or the outcome of a child. Delivering an `id` twice to one execution is
 * harmless.
 */
export type Arrival = { readonly id: string; readonly value: Uint8Array } & (
  | {
      readonly kind: 'message'
      readonly name: string
      readonly atMs: number
      readonly startsRun?: true
      /** The key that the sender chose. If the run refuses this message, the next one with that key takes its place. */
      readonly senderKey?: string
    }
  | {
      readonly kind: 'child'
      /** The `outcomeKeyOf` the call. */
      readonly key: string
      readonly isFailure: boolean
      readonly atMs?: number
      /** The child was cancelled, and another call would continue it. */
      readonly isResumable?: true
      /** As in the child's `Outcome`. */
      readonly hasOpenUndos?: true
      readonly keepsResults?: true
      /** The child has not succeeded, and it or a descendant may have run an undo. The parent remembers that after its removal. */
      readonly hasUndone?: true
    }
)

/** Distinguishes a run from others that have had its key, and its current owner from former owners. */
export interface RunOrigin {
  readonly systemId: string
  readonly startedAtMs: number
  readonly startId: string | undefined
  /** Greater than that of every former owner. */
  readonly fence: number
  readonly isEncrypted?: boolean
  readonly tags?: readonly string[] | undefined
}

/**
 * How the code that executes a run relates to the code that has executed it so far. `older` is changed code after a
 * rollback. `unknown` means that another member executed it, and that the work has no release to compare. The work's
 * version alone proves nothing, since it does not cover the code that its functions call.
 */
export type CodeRelation = 'same' | 'unknown' | 'changed' | 'older'

/** The time limit of one attempt of a run. */
export interface AttemptLimit {
  readonly attempt: number
  readonly timeoutMs: number
  readonly isLast: boolean
}

/** The time that is left to a worker which must stop soon, as in a call of `system.workOff`. */
export interface TimeLeft {
  /** The whole duration of that call. The next call probably has the same. */
  readonly forMs: number
  /** Until this time any step may begin, since a later call could not give it much more time. */
  readonly earlyUntilMs: number
  readonly cutOffAtMs: number
  /** The run was claimed early, so its first bodies begin however long the replay takes. */
  readonly isEarly: boolean
}

/** Whether an attempt with this limit fits a whole call, but not the rest of this one. */
export function fitsOnlyNextCall(time: TimeLeft, timeoutMs: number, nowMs: number): boolean {
  return timeoutMs <= time.forMs && nowMs > time.earlyUntilMs && nowMs + timeoutMs > time.cutOffAtMs
}

/** What a thread needs to know about a run in order to execute it. */
export interface RunHistory {
  readonly key: string
  /** The encoded list of arguments. It may have the outputs of the function's schemas (`src/base/accepted-values.ts`). */
  readonly input: Uint8Array
  readonly journal: readonly Entry[]
  /** Oldest first. */
  readonly inbox: readonly Arrival[]
  readonly code: CodeRelation
  /** The latest execution was lost or aborted, so it may have begun a body that has no entry. */
  readonly wasCutOff?: boolean | undefined
  /** The middleware has made the last failure final, so no attempt follows if the function throws. Only for a work. */
  readonly isFailureFinal?: boolean | undefined
  /**
   * Set for an older run. Its ordinary steps still begin after a cancellation, unless its function declares its
   * cleanups.
   */
  readonly hasPlainCleanups?: boolean | undefined
  /** What the run prints goes only to its own log, and not to that of the process. */
  readonly withholdsLines?: boolean | undefined
  /**
   * The run is an `onFailure` handler, so its first argument is an error whose cause must be restored. Only for a work.
   */
  readonly isHandler?: boolean | undefined
  /** The encoded value for the middleware. Only for a work. */
  readonly carried?: Uint8Array | undefined
  /** Set if the run is to be cancelled, whether or not the journal says so yet. */
  readonly cancel?: CancelReason | undefined
  /**
   * Set if no earlier execution can have begun a step, so that a cancellation leaves nothing to clean up. The owner
   * must first store that the run has steps, so no step begins before it has called `Execution.claimed`.
   */
  readonly isUntouched?: boolean | undefined
  /** An untouched run gets its origin later, through `Execution.claimed`. */
  readonly origin?: RunOrigin | undefined
  /** If the function is `pinned`, the run must be tied to this version of the code before it goes on. */
  readonly mayPin?: boolean | undefined
  /** The owner can let the run wait while this execution stays on its thread: see `onParked`. */
  readonly mayPark?: boolean | undefined
  /**
   * The run has ended, and keeps its outcome. The execution only runs `requested` undos, and decides again whether a
   * retry is safe.
   */
  readonly hasEnded?: boolean | undefined
  /** A parent awaits this run, and may undo the run's work after it has ended. */
  readonly isAwaited?: boolean | undefined
  /** The attempt number of a run with `attempts`. Unset on the first attempt. */
  readonly attempt?: number | undefined
  readonly attempts?: number | undefined
  readonly startedAtMs?: number | undefined
  readonly attemptLimit?: AttemptLimit | undefined
  readonly timeLeft?: TimeLeft | undefined
  /**
   * How often the run has called `step.continueAs`, counted from 0 or from the run's instance. It is part of its steps'
   * keys.
   */
  readonly generation?: number | undefined
  /** Identifies this execution, in case the thread keeps the waiting function in memory for the next one. */
  readonly executionId?: number | undefined
  /**
   * The `executionId` under which a thread has kept the function. `journal` then has only the entries that came later.
   */
  readonly resumes?: number | undefined
  /** Set if the run has any output. */
  readonly earlierEvents?: EarlierEvents | undefined
  /** Jobs of other functions may end this thread, so a `once` step should begin elsewhere. */
  readonly isThreadShared?: boolean | undefined
  /** A larger result fails its step or run with `too-large`. */
  readonly valueBytesMax: number
}

export interface ExecutionRequest extends RunHistory {
  readonly moduleUrl: string
  readonly functionName: string
  /** As in `JobRequest`. */
  readonly terms?: string | undefined
  readonly traceContext?: TraceContext | undefined
  /** The run is cancelled as `timed-out` at this time. A suspended run wakes no later. */
  readonly deadlineAtMs?: number | undefined
  /** How many threads the run has lost in a row. It is then kept away from other jobs. */
  readonly threadLosses?: number | undefined
}

/** Why a retry needs `force`. `src/work/journal/objection-rules.ts` has the message for each reason. */
export interface RetryObstacle {
  readonly reason:
    | 'kept'
    | 'stale'
    | 'unknown'
    | 'unread'
    | 'cleanup'
    | 'child'
    | 'undoing'
    | 'overdue'
    | 'fixed'
    | 'given-up'
    | 'unasked'
    | 'skipped'
  /** The name of the step or message, or the key of the child. */
  readonly step: string
  /** The name of the undone step that it has followed. */
  readonly undone?: string
}

export type RetryVerdict = Pick<Outcome, 'mayBeUndone' | 'needsForce' | 'retryObstacle'>

/** How the function's thread ended an execution. `entries` follow those of all earlier batches. */
export type ReplayEnd = { readonly entries: readonly Entry[] } & (
  | /** `value` is the result, or the CardumenError for those who await it. A missed deadline is `failed`. */
  {
      readonly kind: 'done' | 'failed' | 'cancelled'
      readonly value: Uint8Array
      /** The function threw, and another attempt would repeat no step that is marked `once`. */
      readonly mayRepeat?: boolean
      /**
       * The steps were not undone, because another attempt is to follow. If the run is cancelled, it must execute once
       * more.
       */
      readonly owesUndos?: true
      /**
       * A cleanup may have undone earlier steps, or a job's success has no record. A parent's call then does not retry
       * the run, and a retry after a failure needs `force`.
       */
      readonly mayBeUndone?: true
      /** Set with `mayBeUndone` if an undo or a `step.cleanup` is the cause. Even a cancelled run then needs `force`. */
      readonly needsForce?: true
      /** The cause of `mayBeUndone`. */
      readonly retryObstacle?: RetryObstacle
      /** The run has succeeded, and it or a child has steps with an undo. Its parent reports them if it fails. */
      readonly hasOpenUndos?: true
      /** An awaited run has not succeeded, and a retry would keep some of its effects or messages. */
      readonly keepsResults?: true
      /** The run has failed, and changed code does not offer an undo that it owes. */
      readonly lacksUndo?: true
      /** The execution has only run the undos that were `requested`. The run keeps its outcome, with this `RetryVerdict`. */
      readonly isUndoOnly?: true
      /** The middleware has ended the attempt, so the function had no chance to clean up. */
      readonly isWithoutCode?: true
      /** The time of the attempt was up, so it may have begun a body that has no entry. */
      readonly isCutOff?: true
      /** Set with `isCutOff` if every body that the attempt has begun has its entry after all. */
      readonly isWhole?: true
      /** The thrown `RetryAfterError` has asked for this pause before the next attempt. */
      readonly pauseMs?: number | undefined
      /** The thrown `RetryAfterError` has asked not to count as an attempt. */
      readonly isPostponed?: true
      /** The steps that the function has not awaited and that did not succeed, as a sentence. */
      readonly unfinished?: string | undefined
    }
  /** The run goes on with an empty journal; `value` is the list of arguments. */
  | {
      readonly kind: 'continued'
      readonly functionName: string
      readonly value: Uint8Array
      readonly unfinished?: string | undefined
    }
  /**
   * Execute the run again now: the thread lacks the function that `resumes` names, or is not safe for a `once` step.
   */
  | {
      readonly kind: 'again'
      /**
       * Set if the reason is that the function is pinned. This execution has done nothing, and the run needs its pin
       * first.
       */
      readonly needsPin?: true
      /** Set if the reason is that the middleware has made a failure final, and the function has yet to undo its steps. */
      readonly isFailureFinal?: true
    }
  /**
   * The run only waits. Execute it again at `wakeAtMs` (0 means at once), or when its inbox has one of `messages` or
   * the outcome of one of `children`.
   */
  | {
      readonly kind: 'suspended'
      readonly wakeAtMs: number | undefined
      readonly messages: readonly string[]
      readonly notes?: readonly MessageNote[]
      readonly children: readonly string[]
      /** A step waits for its next attempt. */
      readonly isBackingOff?: true
      /** The thread has kept the function under `executionId`. */
      readonly isWarm?: boolean
      /** A step with this `timeoutMs` has not begun, because it fits only the next call (`TimeLeft`). */
      readonly needsMs?: number
      /** The run gives up its slot, but the execution goes on: see `onParked`. */
      readonly isParked?: true
      /** Set if code between the function's steps may still have been working. It is a sentence for the operator. */
      readonly problem?: string
    }
  /**
   * Changed code does not fit the journal. With `lacksUndo`, the run only needs code for the undos that have yet to
   * run.
   */
  | {
      readonly kind: 'stopped'
      readonly message: string
      readonly lacksUndo?: true
      /** Set if the code has run all the `requested` undos that it has. */
      readonly verdict?: RetryVerdict
    }
)

/** What tools show of an awaited message, beside its name. This is a stored format. */
export interface MessageNote {
  readonly name: string
  /** Set for the answer to a token: the name of the step that waits for it. */
  readonly callback?: string
  /** What its schema accepts, as text for people. */
  readonly type?: string
}

export type Outcome = Extract<ReplayEnd, { kind: 'done' | 'failed' | 'cancelled' }>
export type Suspension = Extract<ReplayEnd, { kind: 'suspended' }>

export type ExecutionEnd =
  | ReplayEnd
  /** The function did not run: the thread's code is not what `terms` expect (`ExpectedVersion.compare`). */
  | { readonly kind: 'differs'; readonly found: FoundCode }
  /** `function-unknown`, `module-failed`, `worker-exited`, or `address-unknown` if the member is leaving. */
  | { readonly kind: 'lost'; readonly failure: JobFailure }

export interface ExecutionEvents {
  /** Append these to the journal, then call `recorded`. No other batch comes before that call, but `onEnd` may. */
  onEntries(entries: readonly Entry[]): void
  /** Store this no later than the entries that follow it. */
  onOutput?(item: OutputItem): void
  /** The function's schemas have computed their outputs. Store this input before a step or another attempt begins. */
  onAccepted?(input: Uint8Array): void
  /** A run with `isUntouched` has reached its first step, and waits for `Execution.claimed`. */
  onClaimNeeded?(): void
  /** A step with `cancellable: false` is pending beside a call, so only the function can tell when to cancel that child. */
  onCallsShielded?(): void
  /** A `step.transaction` of a run with tags is about to write to the database with this name. */
  onReceiptIn?(database: string): void
  /** All steps wait, but code may still be working. The execution gets no outcome and begins no step until `unpark`. */
  onParked?(wait: Suspension): void
  /** The function of a parked execution has asked for a step or has ended, so the run needs an owner again. */
  onGoneOn?(): void
  /** The run makes no progress for this reason. Called with undefined when it continues. */
  onProblem?(problem: string | undefined): void
  /** The last event. */
  onEnd(end: ExecutionEnd): void
}

/** The owner's side of an execution. Calls after its end are harmless. */
export interface Execution {
  /** Whether the thread has reported that it has called the function. */
  readonly hasBegun: boolean
  /** Calls the function, if it runs on this thread. With `now`, events may come before this returns. */
  begin(when: 'now' | 'soon'): void
  /** Returns true if no thread has taken the execution, and then none will. No event follows. */
  withdraw(): boolean
  /** The last batch is durable. No step's body begins until all entries before it are. */
  recorded(): void
  claimed(origin: RunOrigin): void
  unpark(origin: RunOrigin): void
  /** Resolves when the function's thread has acted on all that it was told, or after a short time if it is blocked. */
  catchUp(): Promise<void>
  deliver(arrival: Arrival): void
  /** Rejects the pending steps, and lets the function clean up when they have ended. */
  cancel(reason: CancelReason): void
  /** Asks the thread which bodies have run longest. A thread that is blocked, or ends first, never answers. */
  runningBodies?(): Promise<readonly RunningBody[]>
  /** Lets the running steps finish and begins no others; the execution then ends as `suspended`. */
  drain(): void
  /** Replaces `timeLeft` of the request. */
  limitTime(timeLeft: TimeLeft): void
  /** Aborts the signals of the running steps. No event follows. */
  abandon(): void
}

/** Starts an execution. Returns undefined if the member cannot take it. No event comes before it has returned. */
export type Execute = (request: ExecutionRequest, events: ExecutionEvents) => Execution | undefined
