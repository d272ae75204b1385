/** Durable runs and queues as their callers see them. */
import type { CardumenError } from '../base/cardumen-error.ts'
import type { CountedLine } from '../base/counted-lines.ts'
import type { runStates } from '../platform/run-store.ts'
import type { Signal } from '../base/signal.ts'
import type { Duration } from '../base/temporal.ts'
import type { Foreign, UseInstead } from './model/foreign-names.ts'
import type { JobOptions } from './model/job-options.ts'
import type { StepType } from '../platform/step-summaries.ts'
import type { LogLevel } from '../platform/run-output.ts'
import type { SqlDatabase } from '../platform/sql-libraries.ts'
import type { StartedMany } from './model/start-many.ts'
import type { RetentionByOutcome } from './model/run-retention.ts'
import type { Callable, Items } from './model/start-target.ts'
import type { MessageArguments, MessageDefinition, StartMessage } from './message-definition.ts'

/**
 * These options limit how long the caller waits. They never affect the run. Within that time, a call waits for an
 * engine that is unavailable. A full disk is reported at once.
 */
export interface RunCallOptions {
  readonly signal?: Signal | undefined
  /** Default 30,000; for `result`, Infinity. */
  readonly timeoutMs?: number | undefined
}

/** A queue, its path, or a name such as `mails`, which stands for `/queues/mails`. */
export type QueueTarget = Queue | string

/** The options of a durable run, which `with` sets before `start`. */
export interface StartOptions extends JobOptions {
  /** The run waits in this queue, from `system.queue` or given by its name or path, and begins within its limits. */
  readonly queue?: QueueTarget | undefined
  /**
   * Names the run in the whole system: any text that is not empty. A long or unusual one is stored under a derived key,
   * which the handle shows; both find the run. Default: a new key.
   */
  readonly key?: string | undefined
  /**
   * Takes the `key` from a run that is in this state, or in one of these, instead of returning that run. If the run is being
   * cancelled, the start waits for its end. Default: only a run whose retention is over.
   *
   * A caller who waits for the replaced run still gets its outcome, and so does the handle from its `start` for a minute.
   * In every other respect a handle refers to the run that has the key now.
   */
  readonly replace?: Replaceable | readonly Replaceable[] | undefined
  /**
   * What happens if a run of this function with other arguments or another carried value has the `key`, and is not replaced.
   * `use-existing` returns that run, and drops these arguments. It also lets starts with different carried values share a
   * debounced or throttled run. Default: what the work declares, or else `fail`, with `run-exists`.
   */
  readonly onConflict?: 'fail' | 'use-existing' | undefined
  /** The run is cancelled, and fails with `timed-out`, this long after its start. Default Infinity. */
  readonly deadlineMs?: Duration | undefined
  /**
   * How long the run and its key are kept after its end, or after each kind of end; may be Infinity. Default seven days,
   * after which a failed run only frees its key, and stays until its failure has been dealt with.
   */
  readonly retentionMs?: Duration | RetentionByOutcome | undefined
  /**
   * Goes to the run that has the `key`, whatever its arguments, or starts the run and is its first message. With it,
   * `replace` defaults to `'ended'`. With `replace: 'failed'`, a run that is done refuses it with `run-ended`. A run of
   * another function, or with another carried value, refuses it with `run-exists`.
   *
   * A run that returns without reading the message begins again, unless `replace` leaves out `'ended'`. It ends if it
   * again reads no such message.
   */
  readonly message?: StartMessage | undefined
  /** The run begins when the starts with this key have paused, with the arguments of the last. */
  readonly debounce?: Debounce | undefined
  /** At most one run of this key is due in each period. The starts in between share the next, with the arguments of the last. */
  readonly throttle?: Throttle | undefined
  /**
   * An open transaction of pg, postgres, Drizzle, Knex, Kysely, Prisma, Sequelize or TypeORM, in the PostgreSQL database of the system. The run starts
   * if that is committed, and only then.
   */
  readonly transaction?: object | undefined
}

/** Which starts are throttled together, and how. */
export interface Throttle {
  /** Any text that is not empty. Each function has its own keys. */
  readonly key: string
  /** The least time between two runs. */
  readonly periodMs: Duration
}

/** Which starts are debounced together, and how. */
export interface Debounce {
  /** Any text that is not empty. Each function has its own keys. */
  readonly key: string
  /** The run is due this long after the last start. */
  readonly periodMs: Duration
  /** The run is due at most this long after the first start. Default Infinity. */
  readonly maxWaitMs?: Duration | undefined
}

/** The options of `RunHandle.fork`. */
export interface ForkOptions extends RunCallOptions {
  /** The key of the new run. Repeating a fork with the same key returns the same run. Default: a new key. */
  readonly key?: string | undefined
  /** Which of the steps with that name, counted from 1. Default 1. */
  readonly occurrence?: number | undefined
  /**
   * Keeps the earlier steps even if they may have been undone. The fork never undoes such a step.
   * It also forks a debounced or throttled run whose key has had a later run.
   */
  readonly force?: boolean | undefined
}

/**
 * `pending`: it has not begun, and its callers get `cancelled`. `failed`: also if it was cancelled. `ended`: in any way.
 * `any`: all of these, and a run that is under way is cancelled first.
 */
export type Replaceable = (typeof replaceables)[number]
export const replaceables = ['pending', 'failed', 'ended', 'any'] as const

/** The options of `RunHandle.describe`. */
export interface DescribeOptions extends RunCallOptions {
  /** At most this many steps; `stepsCursor` then leads to the next. Default: all. */
  readonly stepsLimit?: number | undefined
  /** The `stepsCursor` of an earlier description of this run, to continue after its steps. */
  readonly stepsAfter?: string | undefined
}

/** The options of `RunHandle.send`. */
export interface SendOptions extends RunCallOptions {
  /** As for a start: the message is sent if this transaction is committed, and only then. */
  readonly transaction?: object | undefined
  /** Of the messages with this key, only the first that the run's schema accepts counts. */
  readonly key?: string | undefined
}

/** The reasons for which a bulk retry leaves a run out. */
export type Exclusion = (typeof exclusions)[number]
export const exclusions = ['cancelled', 'forked'] as const

/** Why an action had no effect on a run. Later releases may add reasons. */
export interface UnchangedRun {
  readonly key: string
  readonly reason:
    | Exclusion
    | 'ended'
    | 'under-way'
    | 'no-worker'
    | 'cleaned-up'
    | 'child-cleaned-up'
    | 'ends-again'
    | 'token-ended'
    | 'not-delayed'
    | 'superseded'
    | 'not-pinned'
    | 'nothing-owed'
    | 'cannot-undo'
    | 'not-named'
    | 'late-handler'
  /** The reason as text for people. */
  readonly message: string
  /** Whether the option `force` overrides this reason. */
  readonly canForce: boolean
}

/** The options of the methods that change a run if its state allows it. */
export interface RunChangeOptions extends RunCallOptions {
  /** Gets the reason before the method resolves to false. `retryFailed` calls it for each such job. */
  readonly onUnchanged?: ((run: UnchangedRun) => void) | undefined
}

/** The options of `Queue.retryFailed`. */
export interface RetryFailedOptions extends RunChangeOptions {
  /** Leaves out the jobs that were cancelled or forked, as `RunHandle.retry` does. Default: both are left out. */
  readonly unless?: readonly Exclusion[] | undefined
  /** Gives each job a new deadline, counted from its retry. */
  readonly deadlineMs?: number | undefined
}

/** The options of `RunHandle.cancel`. */
export interface CancelOptions extends RunChangeOptions {
  /** Also cancels all that the run has started with `step.start`, at any depth, even if the run itself has ended. */
  readonly descendants?: boolean | undefined
  /** Ends the run and those that it awaits at once, so they cannot clean up. Removes a run whose row is damaged. */
  readonly force?: boolean | undefined
}

/** The options of `RunHandle.retry`. */
export interface RetryOptions extends RunChangeOptions {
  /**
   * Leaves the run alone if it, a parent that awaits it, or a child that it would call again was cancelled or forked.
   * Default: both, or only `forked` if the run itself has ended as cancelled. With `force`, neither.
   */
  readonly unless?: readonly Exclusion[] | undefined
  /** Gives the run a new deadline, counted from now; Infinity removes it. Default: its deadline stays, unless that has passed. */
  readonly deadlineMs?: number | undefined
  /** Lets the code leave out steps that were recorded so far. */
  readonly skipUnasked?: boolean | undefined
  /** Continues although steps have followed the failure, and may have undone earlier ones. Cancels a failure handler that has not ended. */
  readonly force?: boolean | undefined
}

/** The options of `RunHandle.retryUndos` and `RunHandle.waiveUndos`. */
export interface OwedUndoOptions extends RunChangeOptions {
  /** Only the undos of the steps with this name. Default: all that the run owes. A skipped step runs only if this names it. */
  readonly step?: string | undefined
  /** Only one of the steps with that name, counted from 1. */
  readonly occurrence?: number | undefined
}

/** A step that should have been undone, and was not. Or the first of the steps that a cancellation has skipped, which stands for all. */
export interface OwedUndo {
  readonly step: string
  /** Which of the steps with that name, counted from 1. */
  readonly occurrence: number
  /**
   * `failed`: the undo has used up its attempts. `not-run`: the run has ended without it. `unknown`: the step began, and
   * gave no result. `child`: it called a child that succeeded with undos. `continued`: it came before a `step.continueAs`.
   * `skipped`: the function asked for it after a cancellation or deadline, outside of `step.cleanup`.
   */
  readonly reason: 'failed' | 'not-run' | 'unknown' | 'child' | 'continued' | 'skipped'
  /** The reason as text for people, with the undo's error. */
  readonly message: string
}

/** Refers to a run by its key. Every method fails with `run-unknown` if there is no such run. */
export interface RunHandle<Result = unknown> extends Foreign<'run'> {
  readonly key: string
  /**
   * Waits for the end of the run, however often it moves, and keeps the process alive meanwhile.
   * @throws CardumenError the run's own error; `run-stopped`.
   */
  result(options?: RunCallOptions): Promise<Result>
  /**
   * Stores a message for `step.receive`, whether or not the run waits for it yet. If the run is being cancelled, this
   * first waits up to 5 s for it to end or to ask for the message.
   * @throws CardumenError `input-refused` if the value does not match the definition; `run-ended`, `capacity-reached`, `cannot-travel`.
   */
  send<Input>(
    message: MessageDefinition<Input, unknown>,
    ...rest: MessageArguments<NoInfer<Input>, SendOptions>
  ): Promise<void>
  /** Sends a message by its name alone. Only the run checks the value, and drops it if it does not match. */
  send(name: string, value?: unknown, options?: SendOptions): Promise<void>
  /**
   * Stores a request to cancel, which lets the function clean up.
   * Resolves to false if the run was done or had failed before.
   */
  cancel(options?: CancelOptions): Promise<boolean>
  /**
   * Continues a run that has failed, was cancelled or has a `problem`. Resolves to false for any other, if a cleanup may have
   * undone its steps, or if it only ends in the same way again. Like a start, it makes this host's copy of the module the
   * current version. A deadline that has passed is dropped, unless `deadlineMs` gives a new one.
   */
  retry(options?: RetryOptions): Promise<boolean>
  /**
   * Runs the undos that an ended run owes, and no other step. Resolves once that is stored, or to false if none can run.
   * The run is under way meanwhile, and then gets its outcome back: await `result`, and look at `owedUndos`.
   */
  retryUndos(options?: OwedUndoOptions): Promise<boolean>
  /** Gives up undos that the run owes, for example after a refund by hand. Resolves to false if it has waived none. */
  waiveUndos(options?: OwedUndoOptions): Promise<boolean>
  /**
   * Releases the run from the version that it is pinned to, so that it continues on the newest code. It waits while the run
   * is being executed. Resolves to false if the run is not pinned, or is done.
   */
  unpin(options?: RunChangeOptions): Promise<boolean>
  /**
   * Ends the run's delay, or the pause before the next attempt of the run or of its steps. The limits of its queue still
   * apply, and a `step.sleep` is not cut short. Resolves to false unless the run is waiting in such a delay or pause.
   */
  runNow(options?: RunChangeOptions): Promise<boolean>
  /**
   * Starts a new run with the records of the steps that had ended before this one, which is executed again, like all later
   * ones. This run stays as it is. The new one has its arguments, queue, attempts, retention and tags, and the same time to
   * its deadline. It has no parent, and none of the later messages, events or tokens: fork at `createToken` for a new one.
   * A step that both runs have is undone once, and only when both have failed or were cancelled.
   * @throws CardumenError `step-unknown`, `run-exists`; `option-invalid` if an earlier step has been undone since.
   */
  fork(step: string, options?: ForkOptions): Promise<StartedRun<Result>>
  /** @throws CardumenError `state-damaged` or `state-newer` if the run's own row cannot be read. */
  describe(options?: DescribeOptions): Promise<RunDescription>
  /**
   * Yields what the run emits, in order, and ends after its last event when the run has ended, in whichever way.
   * @throws CardumenError `run-stopped`; `compacted` if the events that follow `after` are no longer kept.
   */
  events<Value = unknown>(options?: EventsOptions): AsyncIterable<RunEvent<Value>>
  /** Yields the last lines that the run has printed with `step.log` and `console`, oldest first. */
  logs(options?: LogsOptions): AsyncIterable<LogLine>
  /**
   * Yields the run's status at once, and the latest after each change, up to four times a second. It ends with the status
   * in which the run has ended or stopped.
   * @throws CardumenError `run-unknown`.
   */
  watch<Progress = unknown>(options?: WatchRunOptions): AsyncIterable<RunStatus<Progress>>
}

/** What a page may show of a run. It has no error, problem or name of a member. */
export interface RunStatus<Progress = unknown>
  extends Pick<RunSummary, 'state' | 'startedAtMs' | 'endedAtMs' | 'wakeAtMs' | 'attempt' | 'attempts' | 'awaiting'> {
  /** What the run has last given to `reportProgress`. While it runs, this is up to a second old. */
  readonly progress?: Progress
}

/** The options of `run.watch`. */
export interface WatchRunOptions {
  /** Ends the watch with `cancelled`. */
  readonly signal?: Signal | undefined
}

/** The handle that `start` returns. */
export interface StartedRun<Result = unknown> extends RunHandle<Result> {
  /** True if this start has created the run; false if it has found one with its key. In a transaction, as of the call. */
  readonly isNew: boolean
}

/** Finds durable runs, whichever member has started them. */
export interface Runs {
  /** Reads nothing until a method is called. @throws CardumenError `name-invalid`. */
  get<Result = unknown>(key: string): RunHandle<Result>
  /** In the order of the keys. Reads a page at a time; `timeoutMs` applies to each. */
  list(filter?: RunFilter): AsyncIterable<RunSummary>
  /** Finds the same runs as `list`, newest first. It also yields pages without a match, to say how far it has got. */
  search(search?: RunSearch): AsyncIterable<RunSearchPage>
  /**
   * Cancels the runs with these keys, or all that match. It does not wait for their cleanups. After a failure, repeat the call.
   * @throws CardumenError `option-invalid` for a filter that is empty, or has an unknown or undefined field.
   */
  cancel(runs: string | readonly string[] | RunFilter, options?: RunCancellationOptions): Promise<RunCancellation>
  /**
   * Deletes the run with this key, or all that match, with their children, messages, events, logs and large values.
   * A key includes the runs that have moved aside from it. Runs that have not ended are kept, and without `waiveUndos`
   * so are those that owe an undo. The keys become free. After a failure, repeat the call.
   * @throws CardumenError `option-invalid` for a filter that is empty, or has an unknown or undefined field.
   */
  delete(runs: string | RunFilter, options?: RunDeletionOptions): Promise<RunDeletion>
  /**
   * Erases all that runs with this tag have stored. It cancels those that have not ended, waits for their cleanups, and gives
   * up the undos that they still owe. It resolves only if nothing is left. After a failure or a crash, repeat the call.
   * @throws CardumenError `erasure-incomplete`, which is an `IncompleteErasure`.
   */
  erase(runs: { readonly tag: string }, options?: ErasureOptions): Promise<Erasure>
  /**
   * Stores the answer to a token of `step.createToken`, whether or not its run waits for it yet. If the run's schema refuses
   * the answer, the token stays valid.
   * @throws CardumenError `callback-unknown`, `callback-used`, `callback-expired`, `run-ended`.
   */
  completeToken(token: string, value?: unknown, options?: RunCallOptions): Promise<void>
}

/** The options of `runs.cancel`. */
export interface RunCancellationOptions extends RunCallOptions, Pick<CancelOptions, 'descendants'> {
  /** Ends the runs at once, so they cannot clean up. */
  readonly force?: boolean | undefined
}

/** What `runs.cancel` has done. */
export interface RunCancellation {
  /** The keys of the runs that it has cancelled, or asked to cancel. These cancel the children that they await. */
  readonly cancelled: readonly string[]
  /** The keys of runs that may match, but whose rows cannot be read. */
  readonly unreadable: readonly string[]
}

/** The options of `runs.delete`. */
export interface RunDeletionOptions extends RunCallOptions {
  /** Also deletes the ended runs that owe undos, which then never run. The audit gets the key of each such run. */
  readonly waiveUndos?: boolean | undefined
}

/** What `runs.delete` has done. */
export interface RunDeletion {
  /** The number of runs, with their children. */
  readonly deleted: number
  readonly kept: readonly KeptRun[]
  /** The deleted runs that owed undos, each with its first 20. Unset if there were none. */
  readonly waived?: readonly { readonly key: string; readonly undos: readonly OwedUndo[] }[]
}

/** A run that was selected for deletion, or is a child or fork of one, and still exists. */
export interface KeptRun {
  readonly key: string
  /**
   * `shared`: a shared child, or one that another run or a program has started. `changed`: it kept changing during the deletion.
   * `ancestor`: a deletion by tag has kept a descendant that lacks the tag, and finds that only through this run.
   */
  readonly reason: 'not-ended' | 'owes-undos' | 'shared' | 'fork' | 'unreadable' | 'changed' | 'ancestor'
}

/** The options of `runs.erase`. */
export interface ErasureOptions {
  /** Ends the runs at once, so they cannot clean up. */
  readonly force?: boolean | undefined
  /** All databases in which `step.transaction` has written receipts. The engine's own need not be listed. */
  readonly databases?: readonly SqlDatabase[] | undefined
  /** Called after each page of runs, and when a stage begins. */
  readonly onProgress?: ((progress: ErasureProgress) => void) | undefined
  readonly signal?: Signal | undefined
  /** How long to wait while no further run ends. Default 30,000. */
  readonly timeoutMs?: number | undefined
}

/** How far `runs.erase` has come. */
export interface ErasureProgress {
  /** `traces` are the rows that outlive a run, `values` the bytes of large values, and `history` the engine's log and free pages. */
  readonly stage: 'runs' | 'traces' | 'values' | 'history'
  /** The runs that are erased so far. */
  readonly runs: number
  /** The cancelled runs whose end it waits for. */
  readonly unfinished: number
}

/** What `runs.erase` has done. Its lists have the first 1,000 items. */
export interface Erasure {
  /** The audit has this id in place of the tag. */
  readonly id: string
  /** The number of runs, with their children and forks. */
  readonly runs: number
  /** The number of staged and refused calls. */
  readonly calls: number
  /** The erased runs that owed undos, each with its first 20. */
  readonly waived: readonly { readonly key: string; readonly undos: readonly OwedUndo[] }[]
  /** The keys of the shared children that the runs have used. They lack the tag, and stay. */
  readonly shared: readonly string[]
}

/** Something that an erasure could not remove. */
export interface Leftover {
  /** `copy`: a run without the tag has recorded a child that had it. `history`: the engine's log and free pages. */
  readonly kind:
    | 'not-ended'
    | 'shared'
    | 'copy'
    | 'unreadable'
    | 'changed'
    | 'host'
    | 'store'
    | 'receipts'
    | 'history'
    | 'backup'
  /** The key of a run, the id of a staged call, or the name of a host, a store, a database or a file. */
  readonly name: string
  /** Why it is left, and what to do. */
  readonly message: string
}

/** The error `erasure-incomplete`. */
export interface IncompleteErasure extends CardumenError {
  /** The first 1,000. */
  readonly left: readonly Leftover[]
  /** What was erased all the same. */
  readonly erasure: Erasure
}

/** Selects the runs that `runs.list` yields. */
export interface RunFilter extends RunCallOptions {
  readonly state?: RunState | undefined
  readonly functionName?: string | undefined
  /** Only runs with this tag. They are found by an index. */
  readonly tag?: string | undefined
  /** Only keys that begin with this. */
  readonly prefix?: string | undefined
  /** The name of a queue, or its path as `cardumen work queues` lists it. */
  readonly queue?: string | undefined
  /** Only runs that this release has worked on, or that are pinned to it. */
  readonly release?: string | undefined
  /** Only runs that ended at or after this time. A run that has not ended counts by its start. */
  readonly sinceMs?: number | undefined
  /** Like `sinceMs`, but before this time. */
  readonly untilMs?: number | undefined
  /** A part of the run's `failure`, of the reason why it is stopped, or of the error of an attempt that will be repeated. */
  readonly error?: string | undefined
  /** Only runs that are waiting for a message of this name. */
  readonly awaits?: string | undefined
  /** Only runs that owe an undo, which are found by an index; with false, only the others. */
  readonly owesUndos?: boolean | undefined
  /** A text anywhere in the key, the tags or the arguments, in any case. Arguments over 64 KiB are not searched. */
  readonly text?: string | undefined
  /** Fields that `text` and `error` do not match, beside the usual ones such as `password`. `false` searches all. */
  readonly redact?: readonly string[] | false | undefined
  /** Only keys after this one, to continue an earlier listing. */
  readonly after?: string | undefined
}

/** Selects the runs that `runs.search` yields. */
export interface RunSearch extends Omit<RunFilter, 'after'> {
  /** Continues a search with the same filter after the page that had this cursor. */
  readonly cursor?: string | undefined
  /** Stops after this many matches. */
  readonly limit?: number | undefined
}

/** The next matches of a search, and how far it has got. */
export interface RunSearchPage {
  readonly runs: readonly RunSummary[]
  /** How many runs this call has read so far. */
  readonly scanned: number
  /**
   * Counts the runs that could not be searched: their arguments or errors are over 64 KiB, or their rows are
   * unreadable.
   */
  readonly skipped?: { readonly large: number; readonly unreadable: number }
  /** The end of the last run that was passed, or its start if it has not ended. */
  readonly reachedMs: number | undefined
  /** Undefined once all runs were searched. */
  readonly cursor: string | undefined
}

/** `ready`: due, but no member has taken it yet. `stopped`: its code no longer fits it, and it waits for a retry. */
export type RunState = (typeof runStates)[number]
export { runStates } from '../platform/run-store.ts'

/** A run as listings show it. Times are milliseconds since 1970. */
export interface RunSummary {
  readonly key: string
  /** Its path in the project, or its URL if it lies outside. */
  readonly module: string
  readonly functionName: string
  readonly state: RunState
  readonly startedAtMs: number
  readonly endedAtMs?: number
  /** The end of its delay or sleep. A run that has become ready that way has it until a worker takes it. */
  readonly wakeAtMs?: number
  readonly deadlineAtMs?: number
  /** The member that executes it now. */
  readonly member?: string
  /** The key of the run that started it. */
  readonly parent?: string
  /** Those that it has inherited from its parent come first. */
  readonly tags?: readonly string[]
  /** The key of the run of which it is a fork. */
  readonly forkedFrom?: string
  /** For a failed run, the key of the latest fork since its failure. Tools no longer count the run as failed. */
  readonly replacedBy?: string
  /** Set in a listing if this is only the generated key of a run, which has since taken this declared key. */
  readonly continuesAs?: string
  /** The release that it is pinned to, or the hash of the version if the program has stated none. */
  readonly pinnedTo?: string
  /** The path of a job's queue. */
  readonly queue?: string
  /** Set for a queued job. */
  readonly group?: string
  readonly priority?: number
  /** For a run with `attempts`, the attempt that is running, comes next or has ended it, counted from 1. */
  readonly attempt?: number
  /** How many attempts it may have. */
  readonly attempts?: number
  /** What a waiting run awaits, beside `wakeAtMs`. */
  readonly awaiting?: {
    /** The names of the messages. Undefined if they are too many to list. */
    readonly messages: readonly string[] | undefined
    /** The names of the steps that wait for the answers to tokens, if there are any. */
    readonly callbacks?: readonly string[]
    /**
     * Set if it awaits a message or a callback while messages with other names lie unread: the names of the oldest 16.
     * They are early, or misspelt.
     */
    readonly unread?: readonly string[]
    readonly children: number
    /** The whole run waits for its first or next attempt. */
    readonly isDelayed: boolean
    /** A step or the whole run has failed or postponed itself, and waits for its next attempt. Unset for a sleep. */
    readonly isBackingOff?: true
  }
  /** Why the run cannot continue, as text for people. After its end, `describe` says here what it left unread or unfinished. */
  readonly problem?: string
  /** Set if the run is ready, and a pause of its queue or of all work keeps it from beginning. It names that pause, for people. */
  readonly pause?: string
  /** Why it has failed, in one line of at most 300 characters. `describe` has the whole `error`. */
  readonly failure?: string
  /** Set while a step, or else the whole run, has failed and has attempts left. `failure` is the last error, in one line. */
  readonly retrying?: { readonly step?: string; readonly failures: number; readonly failure: string }
  /** The key of the run that has the `problem`, if this run only awaits it, directly or through others. */
  readonly stuckChild?: string
  /** The first 20 undos that it owes. The run is kept until each has succeeded or was waived. */
  readonly owedUndos?: readonly OwedUndo[]
  /** The key that it had until a new run or a `step.continueAs` took its place. It remains for its owed undos or its messages. */
  readonly movedFrom?: string
  /** It has moved aside for a start with a message. Unlike a run that was replaced, it can be retried if it has failed. */
  readonly keepsMessages?: true
}

/** What `RunHandle.describe` reports. A value over 64 KiB is replaced by a text with its size and digest. */
export interface RunDescription extends RunSummary {
  /** The key of a descendant that owes an undo. */
  readonly owingChild?: string
  /** Set if a retry or fork has kept a result that a step in `catch` or `finally` may have undone. */
  readonly warning?: string
  /** The list of arguments. */
  readonly input: unknown
  /** The value for the middleware of its work. */
  readonly carried?: unknown
  /** Set if its key may be used more than once. Its offsets count from this number instead of 0. */
  readonly instance?: number
  /** How often the run has called `step.continueAs`, and the latest such call. `steps` lists only the steps since. */
  readonly continued?: { readonly count: number; readonly functionName: string; readonly input: unknown }
  readonly result?: unknown
  /** What it has last given to `reportProgress`. While it runs, this is up to a second old. */
  readonly progress?: unknown
  /** Before the run's end, the error of its last attempt. */
  readonly error?: unknown
  /** The hash of each version of the code that has worked on it, in order. */
  readonly versions: readonly string[]
  /** In the order of their first records. A plain step has none until its first attempt has ended. */
  readonly steps: readonly StepDescription[]
  /** Set if `stepsLimit` has left steps out. Pass it as `stepsAfter`. */
  readonly stepsCursor?: string
  /** Set if it awaits messages or callbacks: what a sender must know of each. */
  readonly awaitedMessages?: readonly AwaitedMessage[]
  /** The messages that it has not received, oldest first. */
  readonly messages: readonly { readonly name: string; readonly value: unknown; readonly sentAtMs: number }[]
  /** Set if it has dropped messages, or answers to tokens, that did not match their schemas. */
  readonly refusedMessages?: { readonly count: number; readonly lastReason: string }
  /** Whether a request to cancel is stored, and the run has not ended yet. */
  readonly isCancelling: boolean
}

/** A message that a run waits for. */
export interface AwaitedMessage {
  /** For a callback, the name of the step that waits for its token. */
  readonly name: string
  readonly isCallback: boolean
  /** What its schema accepts, as text for people, such as `boolean`. Unset if the schema does not tell, and after the first 8. */
  readonly type?: string
}

/** One recorded step of a run. */
export interface StepDescription {
  readonly name: string
  readonly type: StepType
  readonly state: 'pending' | 'done' | 'failed' | 'cancelled'
  /** The last attempt that has ended; 0 if none has. */
  readonly attempt: number
  /** When its last record was made, and by which member. */
  readonly atMs: number
  readonly member?: string
  /** When a sleep ends, a receive expires, or the next attempt is due. */
  readonly untilMs?: number
  /** The key and the arguments of the run that it started. */
  readonly child?: string
  readonly input?: unknown
  readonly result?: unknown
  readonly error?: unknown
}

/**
 * Limits for the whole system. By default there are none. A declaration changes only the limits that it names, and `null`
 * removes one.
 */
export interface QueueOptions {
  /** How many jobs may run at the same time. */
  readonly concurrency?: number | null | undefined
  /** How many jobs of one group may run at the same time. Does not apply to jobs without a group. */
  readonly perGroup?: number | null | undefined
  /** At most `calls` jobs are started within any `perMs` milliseconds. */
  readonly rate?: { readonly calls: number; readonly perMs: number } | null | undefined
  /** Like `rate`, for each group. Does not apply to jobs without a group. */
  readonly ratePerGroup?: { readonly calls: number; readonly perMs: number } | null | undefined
  /**
   * A job that has begun counts for `concurrency` and `perGroup` until its end, also while it sleeps or waits.
   * Jobs that its steps add to the same queue belong to its slot. Default false.
   *
   * Jobs that had begun before it was set take a slot at their next claim. `false` or `null` frees all kept slots.
   */
  readonly keepSlot?: boolean | null | undefined
}

/** The limits that a queue has. */
export type StoredLimits = { readonly [Name in keyof QueueOptions]: Exclude<QueueOptions[Name], null> }

/** The limits of one group of a queue. Where a limit is left out, the queue's limit applies. */
export interface QueueGroupLimits {
  /** Takes the place of `perGroup`. May be Infinity. */
  readonly concurrency?: number | undefined
  /** Takes the place of `ratePerGroup`. */
  readonly rate?: StoredLimits['rate']
}

/** The number of a queue's jobs in each state. */
export interface QueueCounts {
  /** Due, and waiting to start. */
  readonly ready: number
  readonly running: number
  /** Claimed ahead by a worker whose slots are all taken (`claimAhead`). Left out if there are none. */
  readonly held?: number
  /** Delayed, between two attempts, or suspended in a step. */
  readonly waiting: number
  readonly failed: number
}

/** What `Queue.describe` reports. */
export interface QueueDescription extends StoredLimits, QueueCounts {
  readonly path: string
  readonly isPaused: boolean
  /** The time at which the pause ends by itself, if it has one. */
  readonly pausedUntilMs?: number
  /** The groups that have limits of their own, if there are any. */
  readonly groupLimits?: readonly (QueueGroupLimits & { readonly group: string })[]
  /** The done jobs that are still kept. Only with `countDone`. */
  readonly done?: number
  /** A live worker that takes its jobs, if there is one. It has no special role: every worker claims its own jobs. */
  readonly owner?: string
  /** Why it starts no jobs although it is not paused, as text for people. */
  readonly problem?: string
}

/** A job of a queue that has failed or stopped. */
export interface FailedJob extends RunHandle {
  readonly failedAtMs: number
}

/** A job of a queue that has just ended or stopped. */
export interface EndedJob extends RunHandle {
  readonly state: 'done' | 'failed' | 'cancelled' | 'stopped'
  readonly endedAtMs: number
}

/** The options of `Queue.pause`. Without a time, the pause lasts until `resume`. */
export interface QueuePauseOptions extends RunCallOptions {
  /** The pause ends after this long. */
  readonly forMs?: number | undefined
  /** The pause ends at this time, in milliseconds since 1970. */
  readonly untilMs?: number | undefined
}

/** The options of `Queue.describe`. */
export interface QueueDescribeOptions extends RunCallOptions {
  /** Also counts the done jobs. The time for that grows with their number. */
  readonly countDone?: boolean | undefined
}

/** The options of `Queue.empty`. */
export interface QueueEmptyOptions extends RunCallOptions {
  /** Also cancels the jobs that are running or have steps. It does not wait for their cleanup. */
  readonly all?: boolean | undefined
}

/** The options of `Queue.clean`. */
export interface QueueCleanOptions extends RunCallOptions {
  /** Default `done`. */
  readonly state?: 'done' | 'failed' | 'cancelled' | undefined
  /** Only the jobs that ended at least this long ago. Default 0. */
  readonly olderThanMs?: number | undefined
}

/** A queue of durable runs. In methods that read many jobs, `timeoutMs` applies to each page. */
export interface Queue {
  /** Starts no more jobs. Running jobs continue, and new ones can be added. It never shortens an earlier pause. */
  pause(options?: QueuePauseOptions): Promise<void>
  resume(options?: RunCallOptions): Promise<void>
  /**
   * Replaces the limits of one group, for every claim from now on. `{}` removes them. Running jobs continue, and a
   * declaration of the queue leaves these limits as they are.
   */
  setGroupLimits(group: string, limits: QueueGroupLimits, options?: RunCallOptions): Promise<void>
  /**
   * Reads up to 2,000 rows, and asks a worker for the numbers of a larger queue. While jobs move, one may be
   * missed or counted twice.
   */
  describe(options?: QueueDescribeOptions): Promise<QueueDescription>
  /** The jobs that had failed or stopped when the listing began, oldest first. */
  failed(options?: RunCallOptions): AsyncIterable<FailedJob>
  /** Retries the jobs that `failed` lists, and resolves to their number. */
  retryFailed(options?: RetryFailedOptions): Promise<number>
  /** Cancels the jobs that wait for an attempt and have no steps yet, and resolves to their number. */
  empty(options?: QueueEmptyOptions): Promise<number>
  /**
   * Deletes jobs of this queue, which frees their keys, and resolves to their number. It skips unknown keys, and jobs that
   * are running or between two steps: cancel those first.
   */
  remove(keys: string | Items<string>, options?: RunCallOptions): Promise<number>
  /** Deletes finished jobs before their retention is over, and resolves to their number. */
  clean(options?: QueueCleanOptions): Promise<number>
  /**
   * Resolves to a stream of the jobs that end or stop from then on, on any member. `timeoutMs` limits only its opening.
   * @throws CardumenError from the stream: `cancelled` when the signal aborts, `compacted` if its reader falls too far behind.
   */
  endings(options?: RunCallOptions): Promise<AsyncIterable<EndedJob>>
}

/**
 * `startMany` of a function that needs at most one argument. `optionsOf` adds to the options of `with` for one item.
 * It stops at the first item that is refused, with the error of `start`; the items before that one are stored.
 */
export type StartMany<Function extends Callable> = Function extends (item: never) => unknown
  ? (
      items: Items<Parameters<Function>[0]>,
      optionsOf?: (item: Parameters<Function>[0], index: number) => StartOptions,
    ) => Promise<StartedMany>
  : never

/** The arguments of a function, followed by options that belong into `with`. No call has them. */
export type WithMisplacedOptions<Args extends readonly unknown[]> = number extends Args['length']
  ? [never]
  : [...Args, options: UseInstead<'fn.with({ key }).start(...args)'>]

/** The options of `RunHandle.events`. */
export interface EventsOptions {
  /**
   * Continues after this offset. The text of a `Last-Event-ID` header will do. Default: from the oldest that is kept.
   * An offset that does not belong to the key's current run is refused with `option-invalid`.
   */
  readonly after?: number | string | null | undefined
  /** Without `after`, begins this many offsets before the end. With 0 it yields only new events. */
  readonly tail?: number | undefined
  /** Without `after`, begins at the first event that has this `step`, such as `ask#2`. */
  readonly fromStep?: string | undefined
  /**
   * Also yields the events of the runs that it calls with `step.call`, at any depth. With `after`, these come again from
   * their beginning, each step's after a `drop`. Default false.
   */
  readonly children?: boolean | undefined
  /** Whether it waits for more until the run ends. Default: true for `events`, and false for `logs`. */
  readonly follow?: boolean | undefined
  /** Ends the reading with `cancelled`. */
  readonly signal?: Signal | undefined
}

/** The options of `RunHandle.logs`. */
export interface LogsOptions extends Pick<EventsOptions, 'after' | 'follow' | 'signal'> {
  /** Only the lines of the steps with this name, or of one of them, such as `ask#2`. */
  readonly step?: string | undefined
  /** Whether `text` keeps the escape sequences of colours. Default false. */
  readonly colours?: boolean | undefined
}

/** A value that a run has emitted, or the notice that a step begins again: forget the earlier events with its `step`. */
export type RunEvent<Value = unknown> = {
  /** Grows with each event, but a child's event repeats the previous offset. Pass the last as `after` to continue. */
  readonly offset: number
  /** Tells the step from all others of the run: `ask`, or `ask#2` for the second of that name. Empty before the first step. */
  readonly step: string
  readonly atMs: number
  /** On a reader's first event: how many of the requested events are no longer kept, including dropped events. */
  readonly missed?: number
  /** The key of the child that has emitted it. `step` then begins with this key and a slash. */
  readonly child?: string
} & ({ readonly kind: 'event'; readonly value: Value } | { readonly kind: 'drop'; readonly value?: undefined })

/** What one call of `step.log` or of `console` has printed in a run. */
export interface LogLine extends CountedLine {
  readonly offset: number
  readonly atMs: number
  /** The step as in `RunEvent`, and its attempt. Both are missing outside of a step's body. */
  readonly step?: string
  readonly attempt?: number
  readonly level: LogLevel
  /** Without the secrets of Cardumen, and without control characters other than line feeds and tabs. */
  readonly text: string
}

/** Like `awaitedMessages` of a description, without the types. */
export function awaitedIn(awaiting: RunSummary['awaiting']): AwaitedMessage[] {
  const { messages = [], callbacks = [] } = awaiting ?? {}
  return [
    ...messages.map((name) => ({ name, isCallback: false })),
    ...callbacks.map((name) => ({ name, isCallback: true })),
  ]
}

export function retryingText({ step, failures, failure }: NonNullable<RunSummary['retrying']>): string {
  return `${step === undefined ? 'The run' : `The step "${step}"`} has failed ${failures === 1 ? 'once' : `${failures} times`}: ${failure}`
}
