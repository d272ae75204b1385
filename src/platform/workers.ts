/**
 * The threads that run jobs; a job is a call of a function that a module exports.
 *
 * Jobs never run on the thread of the member's kernel. Arguments and results are passed as encoded bytes, so that thread
 * never decodes them. One atomic step between the two threads decides whether a job has begun. So its owner can always
 * say correctly whether it ran, even if the thread is stuck in an endless loop or gone.
 */
import type { Executed } from '../base/cardumen-error.ts'
import type { ErrorCode } from '../base/error-codes.ts'
import type { FoundCode, Project } from './project.ts'
import type { OutputKind } from './running-job.ts'
import type { TraceContext } from './tracer.ts'

/** Executions that one member can have at a time. */
export const executionsMax = 2_048

/** Limit for the unfinished jobs of one worker. */
export const jobsPerWorkerMax: number = 320 + executionsMax

export interface Workers {
  /** Starts a thread. Jobs may be submitted immediately. */
  start(options: WorkerOptions, events: WorkerEvents): JobWorker
  /** Resolves when the threads that were terminated have closed the members that their jobs shared. */
  haveLeft?(): Promise<unknown>
  /** Undefined if the memory has no limit. */
  readonly budget?: ThreadBudget | undefined
}

/** What a job asks for: a thread while none can run it, one more beside those that can, or room on a busy one. */
export type ThreadNeed = 'first thread' | 'another thread' | 'busy thread'

/** The memory that all pools of a process share. */
export interface ThreadBudget {
  /**
   * Sets memory aside and returns true, if there is enough. Otherwise the pool must ask again later.
   * @param threadsMax - the pool's own limit, which a program may set above what the container suggests.
   */
  admit(need: ThreadNeed, threadsMax: number): boolean
  /** Counts a thread until the result is called. `endIfIdle` is called when a job needs its memory. */
  add(endIfIdle: () => void): () => void
}

export interface WorkerOptions {
  readonly name: string
  /** The member's name, for spans. */
  readonly member?: string | undefined
  /** Limit for heap and buffers together; above it, the worker ends with the reason `out-of-memory`. */
  readonly memoryMegabytesMax: number
  readonly project?: Project | undefined
  /** The URL of a module in a bundle. Every job then runs this one, whatever module and terms it names. */
  readonly sentModule?: string | undefined
  /** For the bundle of pinned runs, the folder in it that stands for the project. */
  readonly pinnedProject?: string | undefined
}

/** What a caller wants to receive before the result: progress reports, or those and the items of a generator. */
export type WantedOutput = 'progress' | 'items'

export interface Job {
  /** The job's slot: a number below `jobsPerWorkerMax` that no other unfinished job of the worker has. */
  readonly id: number
  /** An encoded `JobRequest`. */
  readonly request: Uint8Array
  readonly wanted?: WantedOutput | undefined
  /** The job executes a durable run, and exchanges messages with its owner (`execution-messages.ts`). */
  readonly isRun?: boolean
}

/**
 * Without a function name, the module is only loaded, and the reply is a list of its functions. `terms` say which
 * version of the module must run (`project.ts`). `traceContext` is the caller's span.
 */
export type JobRequest = readonly [
  moduleUrl: string,
  functionName: string | undefined,
  args: readonly unknown[],
  terms?: string | undefined,
  traceContext?: TraceContext,
]

/**
 * Kind 2 says that the function is a generator: it runs only when its items are wanted. Kind 3 says that the function did
 * not run, because the thread's code is not what the terms expect.
 */
export type JobReply =
  | readonly [kind: 0, result: unknown, found?: FoundCode]
  | readonly [kind: 1, failure: JobFailure, found?: FoundCode]
  | readonly [kind: 2, result?: never, found?: never]
  | readonly [kind: 3, result: undefined, found: FoundCode]

export interface JobFailure {
  readonly code: ErrorCode
  readonly executed: Executed
  readonly message: string
  /** The thrown value, with the stack of the thread that ran the job. */
  readonly error?: unknown
}

/** The job whose code is running. `no-job`: code of a module's top level, or of a job that has ended. */
export type Blocker<Id = number> = Id | 'no-job' | 'unknown'

/** The `id` of each method must be that of an unfinished job, since a later job may get the same. */
export interface JobWorker {
  /** Jobs that are submitted together share a message. The bytes are copied. At most `jobsPerWorkerMax` may be unfinished. */
  submit(job: Job): void
  /**
   * Withdraws a job that has not begun. True if the job had not begun and never will; it ends as `withdrawn` when the
   * thread reaches it, and counts as unfinished until then. Also works after the worker has ended.
   */
  withdraw(id: number): boolean
  /**
   * Aborts the signal that the job may watch, and gives up its result. The job ends as `abandoned` once the thread can
   * process the cancellation, which never happens in an endless loop.
   */
  cancel(id: number): void
  /** Lets a generator send one more item. */
  grant(id: number): void
  /** Sends a message to a run that has begun. It shares a message like a job. */
  tell?(id: number, message: Uint8Array): void
  /** Whether the thread's event loop has turned since the previous call. A thread that is starting counts as turning. */
  hasTurned?(): boolean
  /** Asks a thread that does not turn what it is doing. The answer may come at once. */
  findBlocker?(onFound: (blocker: Blocker) => void): void
  /** Ends the thread, even in the middle of a loop; `onExit` follows. */
  terminate(): void
}

/**
 * `abandoned`: cancelled; the function may still be running. `outdated`: did not run, because the thread has loaded
 * modules that have since changed or had failed to load, and only a new thread can load them again. The reply is empty
 * for these two and for `withdrawn`.
 */
export type JobStatus = 'ok' | 'failed' | 'abandoned' | 'withdrawn' | 'outdated'

export type WorkerExit = 'exited' | 'out-of-memory' | 'terminated' | 'failed'

export interface WorkerEvents {
  /** `reply` is an encoded `JobReply`. */
  onResult(id: number, status: JobStatus, reply: Uint8Array): void
  /** `value` is encoded. All output of a job comes before its result. */
  onOutput(id: number, kind: OutputKind, value: Uint8Array): void
  /** A message of a run. All of them come before its result. */
  onRunMessage?(id: number, message: Uint8Array): void
  /** The worker has loaded a module. */
  onModule(url: string): void
  /** Code has thrown or exited outside of any call. The thread continues, but its modules may be in a bad state. */
  onStrayFault?(detail: string): void
  /** The last event. For every job that is still unanswered, `withdraw` then tells whether it had begun. */
  onExit(reason: WorkerExit, detail: string): void
}
