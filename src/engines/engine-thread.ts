/**
 * The main thread's handle on the engine's worker thread, and the messages between the two. The *engine* is the
 * system's database. Its thread renews the process's *leases*, its proofs of life, so that a program which blocks its
 * event loop is not taken for dead. On SQLite, the thread also commits all writes, such as the start or the end of a
 * job.
 *
 *     main   ── Request[] ──────────────►  thread     in the order of the calls
 *     main   ◄── answers ────────────────  thread     one per task, in the same order
 *     main   ◄── ready | news | lease-ended | failed | probe | blocked ──  thread
 *
 * The messages are plain data, copied by structured cloning; the values of a request were already copied when the call was
 * made. Requests made within one turn of the event loop are sent in one message. If the thread dies, unanswered requests
 * may have been committed, and further ones are refused.
 */
import { parentPort, Worker } from 'node:worker_threads'
import { isUnexpected } from '../base/background-errors.ts'
import type { Done } from '../platform/apply-transaction.ts'
import type { Condition, LeaseId, Transaction } from '../platform/engine.ts'
import type { Offer, QueueChange } from '../platform/run-store.ts'
import type { TimeSample } from '../platform/system-time.ts'
import { CardumenError, type Executed, isCardumenError, restated } from '../base/cardumen-error.ts'
import type { ErrorCode } from '../base/error-codes.ts'
import type { Revision } from '../base/identifiers.ts'
import { type PackedTransactions, TransactionPacker } from './packed-transactions.ts'
import type { StandingReport, StandingRequest } from './standing-writes.ts'

/** Unanswered requests that one engine object may have; above this, a call is refused with `try-again`. */
const outstandingRequestsMax = 65_536
export const outstandingBytesMax = 256 * 1_048_576
const closeWaitMsMax = 15_000
/** The thread keeps nothing beyond one commit or renewal. By default, V8 would let its garbage take over 100 MB. */
const heapLimits = {
  commits: { maxYoungGenerationSizeMb: 12 },
  leases: { maxYoungGenerationSizeMb: 1, maxOldGenerationSizeMb: 512 },
}

/** Only tasks and transactions get an answer. After `close`, the thread exits. */
export type Request =
  | LeaseTask
  | RunTask
  | HistoryTask
  | PackedTransactions
  | StandingRequest
  | { readonly kind: 'suspect'; readonly id: LeaseId }
  | { readonly kind: 'close' }

export type RequestedTask =
  | { readonly kind: 'transact'; readonly transaction: Transaction; readonly sizeBytes: number }
  | LeaseTask
  | RunTask
  | HistoryTask

/** For a thread that keeps the log of changes. */
interface HistoryTask {
  readonly kind: 'forget-history'
  readonly upTo: Revision
}

/** For a thread that writes the run store. */
interface RunTask {
  readonly kind: 'runs'
  readonly request: RunRequest
}

export type RunRequest =
  | { readonly kind: 'claim'; readonly offer: Offer }
  | {
      readonly kind: 'change-queue'
      readonly queue: string
      readonly change: QueueChange
      readonly conditions: readonly Condition[]
    }
  | { readonly kind: 'remove-expired'; readonly untilMs: number; readonly runsMax: number }
  | { readonly kind: 'follow'; readonly queue: string }

export type LeaseTask =
  /** The thread keeps the lease's expiry time up to date in `deadline` (`threaded-engine.ts`). */
  | { readonly kind: 'grant-lease'; readonly id: LeaseId; readonly ttlMs: number; readonly deadline: SharedArrayBuffer }
  | { readonly kind: 'revoke-lease'; readonly id: LeaseId }

interface TaskDone extends Done {
  /** What a `RunRequest` has returned. */
  readonly result?: unknown
}

export type Answer = TaskDone | { readonly kind: 'failed'; readonly failure: Failure }

/**
 * The usual answer, a successful write that read nothing, is sent as just its revision. A number costs far less to
 * clone than an object.
 */
type PackedAnswer = Answer | Revision

export function packAnswer(answer: Answer): PackedAnswer {
  const isUsual = answer.kind === 'done' && answer.succeeded && answer.wrote && answer.reads === undefined
  return isUsual && answer.result === undefined ? answer.revision : answer
}

function unpackAnswer(packed: PackedAnswer): Answer {
  return typeof packed === 'number' ? { kind: 'done', succeeded: true, wrote: true, revision: packed } : packed
}

export type Report =
  | StandingReport
  | { readonly kind: 'ready'; readonly systemId: string }
  | { readonly kind: 'answers'; readonly answers: readonly PackedAnswer[] }
  /** Other processes have committed. */
  | ({ readonly kind: 'news' } & News)
  | { readonly kind: 'lease-ended'; readonly id: LeaseId }
  | { readonly kind: 'background-error'; readonly task: string; readonly failure: Failure }
  /** The thread gives up, because it cannot open the state, or can no longer reach it. */
  | { readonly kind: 'failed'; readonly failure: Failure }

/** What the thread has learnt about the database server, and about the commits of other processes. */
export interface News {
  readonly timeSample?: TimeSample
  /** The changed keys begin with these texts. */
  readonly topics?: readonly string[]
  /** Hashes that narrow down which keys under these prefixes have changed (`postgres/keys/key-wake-hashes.ts`). */
  readonly wakeHashes?: string
  /** The revisions that this news covers. They contain no other changes. */
  readonly span?: Span | undefined
  /** Why a renewal of the leases has failed; null for the first successful renewal after a failure. */
  readonly trouble?: Failure | null
  /** The server has started again since the last renewal of the leases, or another has taken its place. */
  readonly hasServerStarted?: boolean
}

/** Consecutive revisions. */
export interface Span {
  readonly after: number
  readonly upTo: number
}

/** Becomes a CardumenError on the main thread. */
export interface Failure {
  readonly code: ErrorCode
  readonly message: string
  readonly executed: Executed
  readonly hint?: string | undefined
}

export function errorOf({ code, message, executed, hint }: Failure): CardumenError {
  return new CardumenError(code, message, { executed, hint })
}

export function failureOf(error: unknown): Failure {
  if (!isCardumenError(error)) throw error
  return { code: error.code, message: error.message, executed: error.executed, hint: error.hint }
}

/** `BackgroundErrors.report` for code that runs on the engine's thread. */
export function reportFromThread(task: string, error: unknown, expected: readonly ErrorCode[]): void {
  if (!isUnexpected(error, expected)) return
  parentPort?.postMessage({ kind: 'background-error', task, failure: failureOf(error) } satisfies Report)
}

/** Sets the deadline of a remote engine's lease (`threaded-engine.ts`). */
export function holdUntil(deadline: BigInt64Array, monotonicMs: number, wallMs: number): void {
  Atomics.store(deadline, 1, BigInt(Math.floor(wallMs)))
  Atomics.store(deadline, 0, BigInt(Math.floor(monotonicMs * 1_000)))
}

/** The error for one more request, if too many are unanswered. */
export function overloadOf(requests: number, sizeBytes: number): CardumenError | undefined {
  if (requests < outstandingRequestsMax && sizeBytes <= outstandingBytesMax) return undefined
  return new CardumenError('try-again', 'too many writes are waiting for the engine', {
    hint: 'Wait for earlier ones.',
  })
}

export interface EngineThreadEvents {
  /** Transactions were committed, here or by another process. */
  onCommitted(news?: News): void
  onLeaseEnded(id: LeaseId): void
  /** The thread found the main thread blocked, and made the writes that were registered for that case (`stand`). */
  onBlocked(): void
  onBackgroundError(task: string, error: CardumenError): void
  /** The thread died. */
  onFailed(error: CardumenError): void
}

interface Outstanding {
  readonly sizeBytes: number
  readonly resultOf: (done: TaskDone) => unknown
  resolve(result: unknown): void
  readonly reject: (error: CardumenError) => void
}

export class EngineThread {
  /** Resolves to the system's identifier once the state is open. */
  readonly opened: Promise<string>
  readonly #opening = Promise.withResolvers<string>()
  readonly #exited = Promise.withResolvers<void>()
  readonly #worker: Worker
  readonly #awake = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  #events: EngineThreadEvents | undefined
  readonly #outstanding: Outstanding[] = []
  #outstandingBytes = 0
  #outbox: Request[] = []
  readonly #packer = new TransactionPacker((packed) => this.#outbox.push(packed))
  #isSendDue = false
  #failure: CardumenError | undefined

  constructor(module: URL, data: unknown, work: keyof typeof heapLimits = 'leases') {
    this.opened = this.#opening.promise
    this.#worker = new Worker(module, {
      name: 'cardumen-engine',
      workerData: data,
      // Modules that the program preloads are only for its own threads.
      execArgv: [],
      env: compileCache(),
      resourceLimits: heapLimits[work],
    })
    this.#worker.on('message', (report: Report) => this.#onReport(report))
    this.#worker.on('error', (cause) =>
      this.#fail(new CardumenError('engine-failed', 'the thread of the engine failed', { executed: 'unknown', cause })),
    )
    this.#worker.on('exit', () => this.#onExit())
  }

  handle(events: EngineThreadEvents): void {
    this.#events = events
  }

  ask<Result>(task: RequestedTask, sizeBytes: number, resultOf: (done: TaskDone) => Result): Promise<Result> {
    if (this.#failure !== undefined) return Promise.reject(restated(this.#failure, { executed: 'no' }))
    const refusal = overloadOf(this.#outstanding.length, this.#outstandingBytes + sizeBytes)
    if (refusal !== undefined) return Promise.reject(refusal)
    this.#outstandingBytes += sizeBytes
    return new Promise((resolve, reject) => {
      this.#outstanding.push({ sizeBytes, resultOf, resolve, reject })
      this.tell(task)
    })
  }

  /** Sends a request that gets no answer. */
  tell(request: Request | RequestedTask): void {
    if (this.#failure !== undefined) return
    if (!this.#isSendDue) setImmediate(() => this.#send())
    this.#isSendDue = true
    if (request.kind === 'transact') return this.#packer.add(request)
    this.#packer.flush()
    this.#outbox.push(request)
  }

  /**
   * Registers a *standing write*: a transaction that the thread commits if the main thread's event loop becomes blocked
   * (`standing-writes.ts`). It is sent at once, because the current turn of the event loop may be the one that blocks.
   */
  stand(transaction: Transaction, state: Int32Array): void {
    const request: StandingRequest = { kind: 'stand', transaction, state, awake: this.#awake }
    if (this.#failure === undefined) this.#worker.postMessage([request])
  }

  /** Earlier requests are executed first. */
  async close(): Promise<void> {
    if (this.#failure !== undefined) return
    this.tell({ kind: 'close' })
    const timer = setTimeout(() => void this.#worker.terminate(), closeWaitMsMax)
    await this.#exited.promise
    clearTimeout(timer)
  }

  /** Terminates the thread without waiting for pending requests, which fail with `reason`. */
  async abandon(reason?: CardumenError): Promise<void> {
    if (reason !== undefined) this.#fail(reason)
    await this.#worker.terminate()
  }

  #send(): void {
    this.#isSendDue = false
    this.#packer.flush()
    const requests = this.#outbox
    this.#outbox = []
    this.#worker.postMessage(requests)
  }

  #onReport(report: Report): void {
    switch (report.kind) {
      case 'ready':
        return this.#opening.resolve(report.systemId)
      case 'answers':
        return this.#onAnswers(report.answers)
      case 'news':
        return this.#events?.onCommitted(report)
      case 'lease-ended':
        return this.#events?.onLeaseEnded(report.id)
      case 'probe':
        Atomics.store(this.#awake, 0, 1)
        return
      case 'blocked':
        return this.#events?.onBlocked()
      case 'background-error':
        return this.#events?.onBackgroundError(report.task, errorOf(report.failure))
      case 'failed':
        return this.#fail(errorOf(report.failure))
    }
  }

  #onAnswers(answers: readonly PackedAnswer[]): void {
    let wrote = false
    let answered = 0
    for (const packed of answers) {
      const answer = unpackAnswer(packed)
      const asked = this.#outstanding[answered++]
      if (asked === undefined) continue
      this.#outstandingBytes -= asked.sizeBytes
      if (answer.kind === 'failed') asked.reject(errorOf(answer.failure))
      else asked.resolve(asked.resultOf(answer))
      wrote ||= answer.kind === 'done' && answer.wrote
    }
    this.#outstanding.splice(0, answered)
    if (wrote) this.#events?.onCommitted()
  }

  #onExit(): void {
    this.#fail(new CardumenError('engine-failed', 'the thread of the engine has exited', { executed: 'unknown' }))
    this.#exited.resolve()
  }

  #fail(error: CardumenError): void {
    if (this.#failure !== undefined) return
    this.#failure = error
    this.#opening.reject(error)
    for (const asked of this.#outstanding.splice(0)) asked.reject(error)
    this.#events?.onFailed(error)
  }
}

/**
 * The only environment variable that the thread gets. When sources are TypeScript, the thread takes 17 MB less memory with
 * the cache of compiled code.
 */
function compileCache(): NodeJS.ProcessEnv {
  const folder = process.env['NODE_COMPILE_CACHE']
  return folder === undefined ? {} : { NODE_COMPILE_CACHE: folder }
}
