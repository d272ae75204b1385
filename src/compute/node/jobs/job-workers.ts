/**
 * Runs jobs on worker threads, using Node's worker_threads.
 *
 * Jobs that are submitted together are sent as one message, and so are the results of one turn of a worker: the cost
 * between threads is per message, not per job. A job's id is its slot, whose word in shared memory says who owns the
 * job (`slot-claims.ts`).
 */
import { MessagePort } from 'node:worker_threads'
import { safeText } from '../../../base/safe-text.ts'
import type { OutputKind } from '../../../platform/running-job.ts'
import { jobsPerWorkerMax } from '../../../platform/workers.ts'
import type {
  Blocker,
  Job,
  JobStatus,
  JobWorker,
  WorkerEvents,
  WorkerOptions,
  Workers,
} from '../../../platform/workers.ts'
import { assert } from '../../../base/assert.ts'
import { fromUtf8 } from '../../../base/text.ts'
import { parcel, unpackParcels } from '../../../base/parcels.ts'
import type { Parcel } from '../../../base/parcels.ts'
import { withoutSecrets } from '../../../base/redaction.ts'
import { newClaims, offer, withdraw } from '../../../os/workers/slot-claims.ts'
import { outsideRequests } from '../../../os/async-scope.ts'
import { ProcessTree } from '../../../os/process-tree.ts'
import { ProgramWorker, type WorkerEnd } from '../../../os/workers/program-worker.ts'
import { siblingModule } from '../../../os/sibling-module.ts'
import { threadBudget } from '../../../os/workers/thread-budget.ts'
import { findBlocker, newWaitingSlot } from './blocker.ts'
import { flushMsMax, threadFlushes } from '../../../core/node/telemetry/span-flushes.ts'
import { fromWorker, parcelsWorthSending, postParcels, toWorker } from '../../../os/workers/worker-messages.ts'
import type { ThreadOwner, WorkerStart } from '../../../os/workers/worker-messages.ts'

/** The member that starts the threads. */
export interface Owner {
  describe(): ThreadOwner
  onImported(url: string): void
  /** A thread wants to use the member's pager through this port. */
  onPagerPort(port: MessagePort): void
  /** A thread wants to use the member's engine through this port. */
  onEnginePort(port: MessagePort): void
}

/** Threads without an owner: a job that needs a system joins the one of its process. */
export const workerThreads: Workers = workerThreadsOf(undefined)

export function workerThreadsOf(owner: Owner | undefined): Workers {
  const leaving = new Set<Promise<void>>()
  return {
    start: (options, events) => outsideRequests(() => new WorkerThread(options, events, owner, leaving)),
    haveLeft: () => Promise.all(leaving),
    budget: threadBudget(),
  }
}

const statuses: readonly JobStatus[] = ['ok', 'failed', 'abandoned', 'withdrawn', 'outdated']
const outputs: readonly OutputKind[] = ['item', 'progress', 'found']
/** A timer that keeps throwing must not fill the log. */
const faultsPrintedMax = 16
/** How long a thread's member has to leave. A daemon that is stopped has 5 s to exit. */
const leaveMsMax = 2_000

class WorkerThread implements JobWorker {
  readonly #claims = newClaims(jobsPerWorkerMax)
  readonly #waitingSlot = newWaitingSlot()
  readonly #outgoing: Parcel[] = []
  readonly #events: WorkerEvents
  readonly #worker: ProgramWorker
  readonly #name: string
  readonly #owner: Owner | undefined
  readonly #leaving: Set<Promise<void>>
  /** The processes that its jobs start. */
  readonly #tree = new ProcessTree()
  #unfinished = 0
  #faultsPrinted = 0
  #ping: 'starting' | 'sent' | 'answered' = 'starting'
  #isTracing = false
  #hasMember = false
  #onFlushed: (() => void) | undefined
  #onLeft: (() => void) | undefined

  constructor(options: WorkerOptions, events: WorkerEvents, owner: Owner | undefined, leaving: Set<Promise<void>>) {
    this.#events = events
    this.#owner = owner
    this.#leaving = leaving
    const { name, member, memoryMegabytesMax, project, sentModule, pinnedProject } = options
    const workerData: WorkerStart = {
      owner: owner?.describe(),
      claims: this.#claims,
      waitingSlot: this.#waitingSlot,
      projectFolder: project?.folder ?? '/',
      host: project?.host,
      member,
      sentModule,
      pinnedProject,
      variables: this.#tree.variables,
    }
    this.#name = name
    const main = siblingModule(import.meta.url, 'job-worker-main')
    this.#worker = new ProgramWorker(main, { name, workerData }, memoryMegabytesMax, (end) => this.#onEnd(end))
    this.#worker.worker.on('message', (message: ArrayBuffer | MessagePort | { readonly enginePort: MessagePort }) => {
      if (message instanceof MessagePort) owner?.onPagerPort(message)
      else if ('enginePort' in message) owner?.onEnginePort(message.enginePort)
      else this.#onMessage(new Uint8Array(message))
    })
  }

  submit({ id, request, wanted, isRun }: Job): void {
    assert(id < jobsPerWorkerMax, 'the owner submits at most one job per slot')
    offer(this.#claims, id)
    this.#unfinished++
    this.#send(parcel(id, isRun === true ? toWorker.run : toWorker[wanted ?? 'job'], request))
  }

  withdraw(id: number): boolean {
    return withdraw(this.#claims, id)
  }

  cancel(id: number): void {
    this.#send(parcel(id, toWorker.cancel))
  }

  grant(id: number): void {
    this.#send(parcel(id, toWorker.grant))
  }

  tell(id: number, message: Uint8Array): void {
    this.#send(parcel(id, toWorker.runMessage, message))
  }

  hasTurned(): boolean {
    if (this.#ping !== 'answered') return this.#ping === 'starting'
    this.#ping = 'sent'
    this.#send(parcel(0, toWorker.ping))
    return true
  }

  findBlocker(onFound: (blocker: Blocker) => void): void {
    void findBlocker(this.#worker.worker.threadId, this.#waitingSlot).then(onFound)
  }

  /**
   * Ends the thread after it has flushed its spans and its member has left. A thread with unfinished jobs ends at once:
   * it may be stuck, and its jobs must not go on.
   */
  terminate(): void {
    if (this.#unfinished > 0 || !(this.#isTracing || this.#hasMember)) return this.#worker.end()
    const flushed = this.#isTracing
      ? this.#ask(toWorker.flushSpans, flushMsMax, threadFlushes, (resolve) => (this.#onFlushed = resolve))
      : undefined
    const left = this.#hasMember
      ? this.#ask(toWorker.leave, leaveMsMax, this.#leaving, (resolve) => (this.#onLeft = resolve))
      : undefined
    void Promise.all([flushed, left]).then(() => this.#worker.end())
  }

  /** Resolves when the thread has answered, or the time is up. Until then, `waits` contains a promise for that. */
  async #ask(
    label: number,
    timeoutMs: number,
    waits: Set<Promise<void>>,
    keep: (resolve: () => void) => void,
  ): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    const timer = setTimeout(resolve, timeoutMs)
    keep(resolve)
    waits.add(promise)
    this.#send(parcel(0, label))
    await promise
    clearTimeout(timer)
    waits.delete(promise)
  }

  #send(one: Parcel): void {
    this.#outgoing.push(one)
    if (this.#outgoing.length === 1) void Promise.resolve().then(this.#postOrWait)
  }

  readonly #postOrWait = (): void => {
    if (this.#outgoing.length >= parcelsWorthSending) this.#post()
    else setImmediate(this.#post)
  }

  readonly #post = (): void => postParcels(this.#worker.worker, this.#outgoing)

  #onMessage(message: Uint8Array): void {
    for (const one of unpackParcels(message)) this.#onParcel(one)
  }

  #onParcel({ id, label, content }: Parcel): void {
    if (label === fromWorker.module) return this.#events.onModule(fromUtf8(content) ?? '')
    if (label === fromWorker.runMessage) return this.#events.onRunMessage?.(id, content)
    if (label === fromWorker.tracing) {
      this.#isTracing = true
      return
    }
    if (label === fromWorker.spansFlushed) return this.#onFlushed?.()
    if (label === fromWorker.joining) {
      this.#hasMember = true
      return
    }
    if (label === fromWorker.left) return this.#onLeft?.()
    if (label === fromWorker.imported) return this.#owner?.onImported(fromUtf8(content) ?? '')
    if (label === fromWorker.pong) {
      this.#ping = 'answered'
      return
    }
    if (label >= fromWorker.strayFault) return this.#onStrayFault(label, withoutSecrets(fromUtf8(content) ?? ''))
    if (label >= fromWorker.item)
      return this.#events.onOutput(id, outputs[label - fromWorker.item] as OutputKind, content)
    const status = statuses[label]
    assert(status !== undefined, 'a worker sends only known labels')
    this.#unfinished--
    this.#events.onResult(id, status, content)
  }

  #onStrayFault(label: number, detail: string): void {
    if (label === fromWorker.unownedFault && this.#faultsPrinted++ < faultsPrintedMax)
      process.stderr.write(`cardumen: thread "${this.#name}" had an error outside of its jobs:\n${safeText(detail)}\n`)
    this.#events.onStrayFault?.(detail)
  }

  #onEnd({ reason, detail }: WorkerEnd): void {
    // The thread may have had no job, in which case no caller would hear of it.
    if (reason === 'failed')
      process.stderr.write(
        `cardumen: thread "${this.#name}" ended with an error:\n${safeText(withoutSecrets(detail))}\n`,
      )
    // A run continues on another thread, so its caller does not hear of this either.
    else if (reason === 'out-of-memory')
      process.stderr.write(`cardumen: thread "${this.#name}" ran out of memory and was ended: ${detail}.\n`)
    this.#onFlushed?.()
    this.#onLeft?.()
    this.#tree.end()
    this.#events.onExit(reason, detail)
  }
}
