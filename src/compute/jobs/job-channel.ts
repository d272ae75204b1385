/**
 * Sends jobs to one member. Jobs of the same turn of the event loop go in one message.
 *
 * Jobs share a message if they have the same options object. Each job still completes as soon as its own answer
 * arrives. A deadline, a cancellation or the member's death affects all jobs of the message that have no answer yet. A
 * job that sends items or progress has a message of its own, so that its reader delays and cancels no other.
 */
import type { Clock } from '../../platform/clock.ts'
import type { FoundCode } from '../../platform/project.ts'
import type { JobReply, WantedOutput } from '../../platform/workers.ts'
import type { CallOptions, Client } from '../../kernel/service.ts'
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { throwIfCancelled } from '../../platform/running-job.ts'
import { decode } from '../../base/codec/codec.ts'
import { packParcels, parcel, unpackParcels } from '../../base/parcels.ts'
import { jobLabel, labelsPerTicket, type Run, wantedByLabel } from '../interface.ts'

/** Most jobs in one message. */
const jobsTogetherMax = 128
/** A message that has reached this size gets no further job. */
const bytesTogetherMax = 131_072

/** The items of a job, and then its reply. */
export type JobItems = AsyncGenerator<unknown, JobReply | undefined, void>

export interface OutgoingJob {
  /** An encoded `JobRequest`. */
  readonly request: Uint8Array
  readonly options: CallOptions
  readonly wanted: WantedOutput | undefined
  /** Set if the job is to run the module that was sent to this member. */
  readonly ticket?: number | undefined
  onProgress(progress: unknown): void
  /** @throws CardumenError if the next items come from another version of the module. */
  onFound(found: FoundCode): void
  /** Called instead of `onReply` when a generator has yielded its first item. */
  onItems(first: unknown, rest: JobItems): void
  onReply(reply: JobReply): void
  onError(error: unknown): void
  /**
   * Called when the member is silent. Returns true if the job went elsewhere; a later answer from here is then ignored.
   */
  onSilence(): boolean
}

export interface ReportedLoad {
  readonly unfinished: number
  readonly threads: number
  readonly freeMegabytes: number
}

export type RunService = Client<(typeof Run)['operations']>

export class JobChannel {
  readonly #run: RunService
  readonly #clock: Clock
  readonly #onLoad: (load: ReportedLoad) => void
  /** Jobs to send at the end of the turn; bounded by what the callers have in flight. */
  #waiting: OutgoingJob[] = []
  /** The unfinished jobs of each message that was sent. */
  readonly #underWay = new Set<(OutgoingJob | undefined)[]>()

  constructor(run: RunService, clock: Clock, onLoad: (load: ReportedLoad) => void) {
    this.#run = run
    this.#clock = clock
    this.#onLoad = onLoad
  }

  get isFilling(): boolean {
    return this.#waiting.length > 0
  }

  send(job: OutgoingJob): void {
    if (job.wanted !== undefined) void this.#sendAlone(job)
    else if (this.#waiting.push(job) === 1) this.#clock.soon(() => this.#flush())
  }

  /** Tells the jobs that wait for this member that it is silent. */
  onSilence(): void {
    for (const jobs of [...this.#underWay]) {
      for (const [id, job] of jobs.entries()) if (job?.onSilence() === true) jobs[id] = undefined
    }
  }

  #flush(): void {
    const jobs = this.#waiting
    this.#waiting = []
    let start = 0
    let sizeBytes = 0
    for (let index = 0; index < jobs.length; index++) {
      sizeBytes += jobs[index]?.request.length ?? 0
      const isLast = sizeBytes >= bytesTogetherMax || index + 1 - start >= jobsTogetherMax
      if (!isLast && jobs[index + 1]?.options === jobs[index]?.options) continue
      void this.#sendTogether(jobs.slice(start, index + 1))
      start = index + 1
      sizeBytes = 0
    }
  }

  async #sendTogether(jobs: (OutgoingJob | undefined)[]): Promise<void> {
    const request = packParcels(jobs.map((job, id) => parcel(id, labelOf(job), job?.request)))
    const options = jobs[0]?.options
    this.#underWay.add(jobs)
    try {
      if (jobs.length === 1) this.#onAnswer(jobs, await this.#run.call(request, options))
      else for await (const message of this.#run.callMany(request, options)) this.#onAnswer(jobs, message)
      if (jobs.some((job) => job !== undefined)) throw unanswered()
    } catch (error) {
      fail(jobs, error)
    } finally {
      this.#underWay.delete(jobs)
    }
  }

  async #sendAlone(job: OutgoingJob): Promise<void> {
    const jobs: (OutgoingJob | undefined)[] = [job]
    const items = this.#itemsOf(job, () => jobs[0] === undefined)
    this.#underWay.add(jobs)
    try {
      const first = await items.next()
      if (jobs[0] === undefined) await items.return(undefined)
      else if (first.done === true) job.onReply(first.value as JobReply)
      else job.onItems(first.value, items)
    } catch (error) {
      fail(jobs, error)
    } finally {
      this.#underWay.delete(jobs)
    }
  }

  async *#itemsOf(job: OutgoingJob, isElsewhere: () => boolean): JobItems {
    const request = packParcels([parcel(0, labelOf(job), job.request)])
    for await (const message of this.#run.callMany(request, job.options)) {
      if (isElsewhere()) return undefined
      if (job.wanted === 'items') throwIfCancelled(job.options.signal)
      for (const { id, label, content } of unpackParcels(message)) {
        if (label === jobLabel.load) this.#onLoad(loadOf(id, content))
        else if (label === jobLabel.progress) job.onProgress(decoded(content))
        else if (label === jobLabel.found) job.onFound(decoded(content) as FoundCode)
        else if (label === jobLabel.item) yield decoded(content)
        else return decoded(content) as JobReply
      }
    }
    throw unanswered()
  }

  /**
   * The first parcel is the member's load. It is applied before the jobs are answered, because it still includes them.
   */
  #onAnswer(jobs: (OutgoingJob | undefined)[], message: Uint8Array): void {
    for (const { id, label, content } of unpackParcels(message)) {
      if (label === jobLabel.load) this.#onLoad(loadOf(id, content))
      else {
        const job = jobs[id]
        jobs[id] = undefined
        if (job !== undefined) answer(job, content)
      }
    }
  }
}

function labelOf(job: OutgoingJob | undefined): number {
  return wantedByLabel.indexOf(job?.wanted) + labelsPerTicket * (job?.ticket ?? 0)
}

function answer(job: OutgoingJob, content: Uint8Array): void {
  let reply: JobReply
  try {
    reply = decoded(content) as JobReply
  } catch (error) {
    return job.onError(error)
  }
  job.onReply(reply)
}

function decoded(content: Uint8Array): unknown {
  try {
    return decode(content)
  } catch (cause) {
    throw new CardumenError('output-refused', 'The output of the job cannot be decoded.', { executed: 'yes', cause })
  }
}

function unanswered(): CardumenError {
  return new CardumenError('worker-exited', 'The member ended the request without an answer.', { executed: 'unknown' })
}

function fail(jobs: (OutgoingJob | undefined)[], error: unknown): void {
  for (const [id, job] of jobs.entries()) {
    jobs[id] = undefined
    job?.onError(errorForJob(error))
  }
}

/**
 * Makes a separate error for each job, so that its stack shows who made the call. If the message was handled, a job in
 * it may still never have begun, because it was waiting for a thread.
 */
function errorForJob(error: unknown): unknown {
  if (!isCardumenError(error) || error.code === 'module-differs') return error
  return restated(error, { executed: error.executed === 'yes' ? 'unknown' : error.executed })
}

function loadOf(unfinished: number, content: Uint8Array): ReportedLoad {
  if (content.length !== 8) throw new CardumenError('frame-refused', 'The load report of a member is malformed.')
  const view = new DataView(content.buffer, content.byteOffset, content.length)
  return { unfinished, threads: view.getUint32(0, true), freeMegabytes: view.getUint32(4, true) }
}
