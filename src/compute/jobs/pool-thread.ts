/**
 * One thread of a pool, with its unanswered jobs.
 *
 * It counts withdrawn and cancelled jobs too, because they still take up room in the thread.
 */
import { type Instant, instant } from '../../base/identifiers.ts'
import type { OutputKind } from '../../platform/running-job.ts'
import { executionsMax, jobsPerWorkerMax, type WantedOutput } from '../../platform/workers.ts'
import type { Blocker, JobStatus, JobWorker, WorkerEvents, WorkerExit } from '../../platform/workers.ts'
import { assert } from '../../base/assert.ts'
import type { PoolRun } from '../../work/job-execution.ts'
import type { Lane } from './suspects.ts'

/** A job in the pool. Its owner needs it to call `abandon`. */
export interface PoolJob {
  /** Its slot in `thread`, while that has the job. */
  id: number
  /** Greater for jobs that were given to their thread later. */
  order: number
  readonly request: Uint8Array
  /** Called once, unless the job was abandoned. `reply` is an encoded `JobReply`. */
  readonly onReply: (status: 'ok' | 'failed', reply: Uint8Array) => void
  readonly reader: { readonly wanted: WantedOutput; onOutput(kind: OutputKind, value: Uint8Array): void } | undefined
  /** Set if the job executes a durable run. */
  readonly onRunMessage: ((message: Uint8Array) => void) | undefined
  readonly run: PoolRun | undefined
  readonly lane: Lane
  thread: PoolThread | undefined
  threadsTried: number
  isAbandoned: boolean
}

/**
 * Unfinished jobs of one thread. This is less than a worker's own limit, because a withdrawn job keeps its slot there
 * for a while.
 */
export const jobsPerThreadMax = 32
/** Streams that a thread holds beyond its jobs. Their readers may be waiting for the next job, so it needs room. */
const streamsMax = 256
/** Withdrawn jobs that the thread has not acknowledged yet. Beyond this number it gets no more jobs. */
const takenBackMax = jobsPerWorkerMax - jobsPerThreadMax - streamsMax - executionsMax
/** Cancelled jobs that may still run in a thread before it is replaced because of them. */
const abandonedMax = 16

export interface PoolThreadEvents {
  onResult(job: PoolJob, status: JobStatus, reply: Uint8Array): void
  /** A job has become a stream, which makes room for another. */
  onRoom(): void
  onModule(url: string): void
  onStrayFault(detail: string): void
  onExit(reason: WorkerExit, detail: string): void
}

export class PoolThread {
  readonly worker: JobWorker
  /** A reserved thread without a job may pass to another function. */
  lane: Lane
  /** How many jobs it has ever been given. */
  givenCount = 0
  /** The jobs by their id. A withdrawn job leaves at once, but its id is free only when the thread has answered. */
  readonly #slots: (PoolJob | undefined)[] = []
  readonly #freeIds: number[] = []
  #jobCount = 0
  /** Whether it has returned a result, or got its first job, since the pool last checked. */
  hasProgressed = true
  /** When the pool last saw progress. */
  progressAt: Instant = instant(0)
  isStalled = false
  /** Until then it stays even without work. */
  keptUntil = 0
  /** It takes no more jobs: its modules have changed or failed to load, or a job has harmed it. */
  isRetired = false
  #isEnding = false
  /** Jobs that have yielded an item. */
  readonly #streams = new Set<number>()
  /** Jobs that execute durable runs. The pool limits their number, so they take no room here. */
  #runCount = 0
  /** Runs that have begun. They mostly wait inside their steps, so they do not make the thread busy. */
  readonly #begunRuns = new Set<number>()
  #takenBack = 0
  #abandoned = 0

  constructor(lane: Lane, start: (events: WorkerEvents) => JobWorker, events: PoolThreadEvents) {
    this.lane = lane
    this.worker = start({
      onModule: (url) => events.onModule(url),
      onOutput: (id, kind, value) => {
        const job = this.#slots[id]
        if (job?.isAbandoned === false) job.reader?.onOutput(kind, value)
        if (kind !== 'item' || this.#streams.has(id)) return
        this.#streams.add(id)
        events.onRoom()
      },
      onRunMessage: (id, message) => {
        this.#begunRuns.add(id)
        this.hasProgressed = true
        const job = this.#slots[id]
        if (job?.isAbandoned === false) job.onRunMessage?.(message)
      },
      onStrayFault: (detail) => events.onStrayFault(detail),
      onExit: (reason, detail) => events.onExit(reason, detail),
      onResult: (id, status, reply) => {
        this.#freeIds.push(id)
        if (status === 'withdrawn') this.#takenBack--
        else events.onResult(this.#takeOut(id, status), status, reply)
      },
    })
  }

  get jobCount(): number {
    return this.#jobCount
  }

  /** Oldest first. */
  jobs(): PoolJob[] {
    return this.#slots.filter((job) => job !== undefined).sort((left, right) => left.order - right.order)
  }

  has(job: PoolJob): boolean {
    return this.#slots[job.id] === job
  }

  /**
   * Whether the thread is retired or has too many cancelled jobs still running. It then takes no more jobs and ends
   * after its last one.
   */
  get isSpent(): boolean {
    return this.isRetired || this.#abandoned >= abandonedMax
  }

  get hasRoom(): boolean {
    const jobs = this.#jobCount - this.#runCount - Math.min(this.#streams.size, streamsMax)
    return jobs < jobsPerThreadMax && this.#takenBack < takenBackMax && !this.isSpent && !this.#isEnding
  }

  /** The number of jobs, without the runs that have begun. */
  get load(): number {
    return this.#jobCount - this.#begunRuns.size
  }

  /** Whether the thread should be heard from soon. One that a step blocks does not even acknowledge withdrawals. */
  get owesAnswer(): boolean {
    return this.load > 0 || (this.#begunRuns.size > 0 && this.#takenBack > 0)
  }

  /** The jobs to give away if it stalls: the later half, or all that may be stuck behind a step. */
  get surplus(): readonly PoolJob[] {
    const jobs = this.jobs()
    if (this.#runCount > 0) return jobs.filter((job) => !this.#begunRuns.has(job.id))
    return jobs.slice(Math.floor(jobs.length / 2))
  }

  /** The load, plus a penalty if no job makes progress. Runs that have begun only break ties. */
  get burden(): number {
    return this.load + this.#begunRuns.size / executionsMax + (this.isStalled ? jobsPerThreadMax : 0)
  }

  give(job: PoolJob): void {
    const isRun = job.onRunMessage !== undefined
    if (isRun) this.#runCount++
    if (!this.owesAnswer) this.hasProgressed = true
    job.id = this.#freeIds.pop() ?? this.#slots.length
    this.#slots[job.id] = job
    this.#jobCount++
    this.givenCount++
    if (this.lane === 'alone') this.isRetired = true
    this.worker.submit({ id: job.id, request: job.request, wanted: job.reader?.wanted, isRun })
  }

  /** The answer may come at once. None comes if the thread is ending. */
  findBlocker(onFound: (blocker: Blocker<PoolJob>) => void): void {
    if (this.worker.findBlocker === undefined) return onFound('unknown')
    // The job may be answered, and its id given to another, before the answer is here.
    const slots = [...this.#slots]
    this.worker.findBlocker((blocker) => {
      if (!this.#isEnding) onFound(typeof blocker === 'number' ? (slots[blocker] ?? 'no-job') : blocker)
    })
  }

  /** Ends the thread. It takes no more jobs, but may need a while to exit. */
  end(): void {
    if (this.#isEnding) return
    this.#isEnding = true
    this.worker.terminate()
  }

  /** Returns true if the job had not begun and was withdrawn from this thread. */
  takeBack(job: PoolJob): boolean {
    if (!this.has(job) || !this.worker.withdraw(job.id)) return false
    this.#takenBack++
    if (job.onRunMessage !== undefined) this.#runCount--
    this.#remove(job)
    return true
  }

  /** Removes and returns the jobs of a thread that has exited. */
  takeAll(): readonly PoolJob[] {
    this.#isEnding = true
    const jobs = this.jobs()
    for (const job of jobs) this.#remove(job)
    return jobs
  }

  #remove(job: PoolJob): void {
    this.#slots[job.id] = undefined
    this.#jobCount--
  }

  #takeOut(id: number, status: JobStatus): PoolJob {
    const job = this.#slots[id]
    assert(job !== undefined, 'a worker answers only jobs that it has')
    this.#remove(job)
    if (job.reader !== undefined) this.#streams.delete(id)
    if (job.onRunMessage !== undefined) {
      this.#runCount--
      this.#begunRuns.delete(id)
    }
    if (status === 'abandoned') this.#abandoned++
    if (status === 'outdated') this.isRetired = true
    return job
  }
}
