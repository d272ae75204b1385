/**
 * The worker threads of one member, and the jobs that they run.
 *
 * Threads start when there is work and end after some time without any. A job goes to the thread with the fewest jobs.
 * A thread gets several at a time, since most jobs are short or wait for something. The pool corrects the cases where
 * this is bad: jobs stuck behind a long one are withdrawn and given to a free thread. A thread that exits, runs out of
 * memory or never returns from a job is replaced; jobs that it had not begun go to another thread, and only those it
 * had begun fail, as `unknown`. The pool does not know the callers and never repeats a job that has begun.
 *
 * Jobs that may have cost a thread get threads of their own, and so do runs with `once` steps (`suspects.ts`). A
 * thread that stays blocked is left to the job that blocks it (`blocked-thread.ts`).
 *
 * In a container, every new thread needs the consent of the `ThreadBudget`. Jobs wait in the queues until it is given.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import type { Cancel, Clock } from '../../platform/clock.ts'
import { decode } from '../../base/codec/codec.ts'
import { BlockWatch, checkMs, nameOf, type Relief } from './blocked-thread.ts'
import {
  decodeMessage,
  encodeMessage,
  type FromReplayer,
  jobRequestOf,
  type ToReplayer,
} from '../../work/model/execution-messages.ts'
import { JobExecution, type RunJob } from '../../work/job-execution.ts'
import type { Execution, ExecutionEvents, ExecutionRequest } from '../../work/model/journal.ts'
import type { Project } from '../../platform/project.ts'
import { overtimeMs } from '../../platform/running-job.ts'
import {
  executionsMax,
  type JobReply,
  type JobStatus,
  type ThreadBudget,
  type ThreadNeed,
  type WorkerExit,
  type Workers,
} from '../../platform/workers.ts'
import { encodeFailure } from '../../platform/job-replies.ts'
import { modulesListedMax } from '../interface.ts'
import { type PoolJob, PoolThread } from './pool-thread.ts'
import { isReserved, type Lane, Suspects } from './suspects.ts'

/** Jobs that no thread has yet. Beyond this number, jobs are refused. */
export const jobsQueuedMax = 16_384
/** How many threads a job is given to if they end before it begins. */
export const threadsPerJobMax = 3
/** Replacements that `load` reports. */
export const replacementsKeptMax = 8

/** Spent threads that even a small pool keeps beyond its limit: each edit under an open stream leaves one behind. */
const spentAllowed = 8

/** How long a thread without work stays for the waiting runs that it keeps warm, and how many of them the pool knows. */
const warmMs = 300_000
const warmRunsMax = 4_096
/** Threads beyond the limit, for each of the lanes `spread` and `alone`. */
const threadsPerLaneMax = 8
/** Threads beyond the limit for runs with `once` steps. Each loads the program, and opens its connections. */
const reservedThreadsMax = 16
/** A module that causes a stray fault whenever it is loaded must not cost a thread for each job. */
const retirementsApartMs = 1_000

const tickMs = 10
/** Time without a result after which a thread gives jobs away, and gets none while another thread has room. */
const stalledMs = 40

export interface PoolOptions {
  readonly member?: string
  readonly name: string
  readonly threadsMax: number
  readonly memoryMegabytesMax: number
  readonly project?: Project | undefined
  readonly budget?: ThreadBudget | undefined
  /** Time without work after which a thread ends. */
  readonly idleMs: number
}

export interface Replacement {
  readonly reason: WorkerExit
  readonly detail: string
  readonly atMs: number
}

export class JobPool {
  readonly #workers: Workers
  readonly #clock: Clock
  readonly #options: PoolOptions
  readonly #threads: PoolThread[] = []
  readonly #watches = new Map<PoolThread, BlockWatch>()
  readonly #queue = new Set<PoolJob>()
  /** Jobs that wait for a thread of their own. */
  readonly #queueAlone = new Set<PoolJob>()
  readonly #suspects: Suspects
  readonly #modules = new Set<string>()
  readonly #replacements: Replacement[] = []
  /** By the key of a run. */
  readonly #warmThreads = new BoundedMap<string, PoolThread>(warmRunsMax)
  #replacedCount = 0
  #givenCount = 0
  #threadCount = 0
  #unfinished = 0
  #executionCount = 0
  #checkedAtMs = -Infinity
  #retiredAtMs = -Infinity
  #cancelTick: Cancel | undefined
  #isTickSoon = false
  /** The budget has refused something since the queues were last tried. */
  #lacksMemory = false
  #isClosed = false

  constructor(workers: Workers, clock: Clock, options: PoolOptions) {
    this.#workers = workers
    this.#clock = clock
    this.#options = options
    this.#suspects = new Suspects(clock)
  }

  /** Returns undefined if there is no room; the job will then not run. */
  submit(request: Uint8Array, onReply: PoolJob['onReply'], reader?: PoolJob['reader']): PoolJob | undefined {
    if (this.#isClosed || this.#queue.size + this.#queueAlone.size >= jobsQueuedMax) return undefined
    return this.#add(request, this.#suspects.laneOfCall(request), onReply, reader)
  }

  /** Executes a durable run until it ends or only waits. Returns undefined if there is no room. */
  execute(run: ExecutionRequest, events: ExecutionEvents): Execution | undefined {
    if (this.#isClosed || this.#executionCount >= executionsMax) return undefined
    const lane = this.#suspects.admit(run)
    const { key, moduleUrl, functionName, terms } = run
    const code = { moduleUrl, terms }
    const warm = run.resumes === undefined ? undefined : this.#warmThreads.get(key)
    return new JobExecution(run, events, this.#clock, (execution, cancel): RunJob => {
      if (typeof lane !== 'string') {
        this.#clock.soon(() => execution.onReply(decode(lane) as JobReply))
        return withoutThread
      }
      const onAnswer: PoolJob['onReply'] = (_, bytes) => {
        const reply = decode(bytes) as JobReply
        if (reply[0] === 1 && reply[1].code === 'module-failed') this.#suspects.onLoadFailed(code, bytes)
        execution.onReply(reply)
      }
      const onRunMessage = (message: Uint8Array): void => {
        if (lane !== 'shared') this.#suspects.onLoaded(code)
        execution.onMessage(decodeMessage(message) as FromReplayer)
      }
      this.#executionCount++
      const request = jobRequestOf(run, cancel, lane === 'shared' || lane === 'spread')
      const job = this.#add(request, lane, onAnswer, undefined, onRunMessage, execution, warm)
      if (job.thread === undefined) this.#clock.soon(() => this.#reportWait(job))
      const tell = (message: ToReplayer): void => {
        if (job.thread?.has(job) === true) job.thread.worker.tell?.(job.id, encodeMessage(message))
      }
      return {
        tell,
        abandon: () => this.abandon(job),
        withdraw: () => this.#withdraw(job),
        onWarm: () => job.thread && this.#onWarm(key, job.thread),
        onOnceStep: () => this.#suspects.onOnceStep({ moduleUrl, functionName }),
        onStuck: (onOwnFault) => this.#onStuck(job, onOwnFault),
      }
    })
  }

  #reportWait(job: PoolJob): void {
    const isApart = this.#queueAlone.has(job)
    if (this.#lacksMemory && (isApart || this.#queue.has(job))) job.run?.reportProblem(waitsForMemory)
    else if (isApart) job.run?.reportProblem(isReserved(job.lane) ? waitsForReservedThread : waitsToRunAlone)
  }

  #onWarm(key: string, thread: PoolThread): void {
    thread.keptUntil = this.#clock.now() + warmMs
    this.#warmThreads.delete(key)
    this.#warmThreads.set(key, thread)
  }

  #withdraw(job: PoolJob): boolean {
    if (!this.#queue.delete(job) && !this.#queueAlone.delete(job) && job.thread?.takeBack(job) !== true) return false
    this.#countOut(job)
    return true
  }

  #add(
    request: Uint8Array,
    lane: Lane,
    onReply: PoolJob['onReply'],
    reader: PoolJob['reader'],
    onRunMessage?: PoolJob['onRunMessage'],
    run?: PoolJob['run'],
    preferred?: PoolThread,
  ): PoolJob {
    const job: PoolJob = {
      id: 0,
      order: 0,
      request,
      onReply,
      reader,
      onRunMessage,
      run,
      lane,
      thread: undefined,
      threadsTried: 0,
      isAbandoned: false,
    }
    this.#unfinished++
    const isFit = preferred?.lane === lane && (isReserved(lane) ? preferred.jobCount === 0 : !preferred.isStalled)
    if (isFit && preferred.hasRoom && this.#threads.includes(preferred)) this.#give(preferred, job)
    else this.#dispatch(job)
    return job
  }

  /**
   * Call this when the reply is no longer needed. Returns true if the job had not begun, and then it never will. A job
   * that has begun gets a little time to finish before its thread is ended.
   */
  abandon(job: PoolJob): boolean {
    if (job.isAbandoned) return false
    job.isAbandoned = true
    const { thread } = job
    if (this.#withdraw(job)) return true
    if (thread?.has(job) === true) this.#cancelOn(thread, job)
    return false
  }

  /** Jobs that are queued or given to a thread. */
  get unfinished(): number {
    return this.#unfinished
  }

  get threads(): number {
    return this.#threads.length
  }

  get replacedCount(): number {
    return this.#replacedCount
  }

  /** The latest replacements, oldest first. */
  get replacements(): readonly Replacement[] {
    return this.#replacements
  }

  /** Modules that at least one thread has loaded. */
  get modules(): readonly string[] {
    return [...this.#modules]
  }

  /**
   * Returns jobs that have not begun to their callers, which send them to another member. Jobs that have begun may
   * finish here.
   */
  giveBack(): void {
    for (const thread of this.#threads) for (const job of thread.jobs()) if (thread.takeBack(job)) this.#queue.add(job)
    const message = 'The member is leaving and did not run the job.'
    const failure = encodeFailure({ code: 'address-unknown', executed: 'no', message })
    for (const job of [...this.#queue, ...this.#queueAlone]) this.#end(job, 'failed', failure)
    this.#queue.clear()
    this.#queueAlone.clear()
  }

  close(): void {
    this.#isClosed = true
    this.#cancelTick?.()
    this.giveBack()
    for (const thread of this.#threads) thread.end()
  }

  #dispatch(job: PoolJob): void {
    const thread = this.#threadFor(job.lane)
    if (thread !== undefined) this.#give(thread, job)
    else if (job.lane === 'shared') this.#queue.add(job)
    else this.#queueAlone.add(job)
  }

  #threadFor(lane: Lane): PoolThread | undefined {
    if (lane === 'shared') return this.#roomiest()
    if (isReserved(lane)) return this.#reservedThread(lane)
    const threads = this.#threads.filter((thread) => thread.lane === lane)
    const [best] = threads.filter(({ hasRoom }) => hasRoom).toSorted((left, right) => left.jobCount - right.jobCount)
    if (best?.jobCount !== 0 && threads.length < threadsPerLaneMax) return this.#grow(lane, threads.length === 0, best)
    return lane === 'alone' ? undefined : (best ?? this.#roomiest())
  }

  /**
   * Returns a thread without another job. At the limit, a run joins others of its function, unless that has harmed a thread.
   * One function may use up the limit, so the others have a few more threads.
   */
  #reservedThread(lane: Lane): PoolThread | undefined {
    const reserved = this.#threads.filter((thread) => isReserved(thread.lane))
    const byBurden = reserved.filter(({ hasRoom }) => hasRoom).sort((left, right) => left.burden - right.burden)
    const own = byBurden.find((thread) => thread.lane === lane)
    const free = own?.jobCount === 0 ? own : byBurden.find(({ jobCount }) => jobCount === 0)
    if (free !== undefined) return Object.assign(free, { lane })
    const threadsMax = this.#options.threadsMax + reservedThreadsMax + (own === undefined ? threadsPerLaneMax : 0)
    const busy = this.#suspects.mayShare(lane)
      ? (own ?? byBurden.find((thread) => this.#suspects.mayShare(thread.lane)))
      : undefined
    return reserved.length < threadsMax ? this.#grow(lane, own === undefined, busy) : busy
  }

  /** Starts a thread if the budget has a place for it. Otherwise the job may join a busy one, while memory is left. */
  #grow(lane: Lane, isFirst: boolean, busy?: PoolThread): PoolThread | undefined {
    if (this.#admit(isFirst ? 'first thread' : 'another thread')) return this.#startThread(lane)
    return busy !== undefined && this.#admit('busy thread') ? busy : undefined
  }

  #admit(need: ThreadNeed): boolean {
    const { budget, threadsMax } = this.#options
    if (budget === undefined || budget.admit(need, threadsMax)) return true
    this.#lacksMemory = true
    if (!this.#isTickSoon) this.#tickAfter(tickMs)
    return false
  }

  #give(thread: PoolThread, job: PoolJob): void {
    job.order = ++this.#givenCount
    job.thread = thread
    job.threadsTried++
    thread.give(job)
    if (!this.#isTickSoon) this.#tickAfter(tickMs)
  }

  /**
   * Spent threads end after their jobs. Until then they do not count towards the limit, up to as many as the limit
   * itself, or `spentAllowed`.
   */
  get #threadsMax(): number {
    return this.#options.threadsMax + Math.min(this.#spentCount, this.#spentMax)
  }

  get #spentCount(): number {
    let spent = 0
    for (const thread of this.#threads) if (thread.isSpent && thread.lane === 'shared') spent++
    return spent
  }

  get #spentMax(): number {
    return Math.max(spentAllowed, this.#options.threadsMax)
  }

  /** Returns the thread with the fewest jobs, or a new one if all are busy and the pool may grow. */
  #roomiest(): PoolThread | undefined {
    let best: PoolThread | undefined
    let count = 0
    let isFirst = true
    for (const thread of this.#threads) {
      if (thread.lane !== 'shared') continue
      count++
      isFirst &&= thread.isSpent
      if (thread.hasRoom && (best === undefined || thread.burden < best.burden)) best = thread
    }
    if (count >= this.#threadsMax || best?.burden === 0) return best
    return this.#grow('shared', isFirst) ?? best
  }

  #startThread(lane: Lane): PoolThread {
    const name = `${this.#options.name} ${++this.#threadCount}`
    const { member, memoryMegabytesMax, project, budget } = this.#options
    const thread: PoolThread = new PoolThread(
      lane,
      (events) => this.#workers.start({ name, member, memoryMegabytesMax, project }, events),
      {
        onResult: (job, status, reply) => this.#onResult(thread, job, status, reply),
        onRoom: () => this.#fill(thread),
        onModule: (url) => this.#onModule(url),
        onStrayFault: (detail) => this.#onStrayFault(thread, detail),
        onExit: (reason, detail) => {
          leaveBudget?.()
          this.#onExit(thread, reason, detail)
        },
      },
    )
    const leaveBudget = budget?.add(() => {
      if (thread.jobCount === 0) thread.end()
    })
    this.#threads.push(thread)
    this.#watches.set(thread, new BlockWatch(thread))
    return thread
  }

  #onResult(thread: PoolThread, job: PoolJob, status: JobStatus, reply: Uint8Array): void {
    thread.hasProgressed = true
    thread.isStalled = false
    if (job.lane !== 'shared' && job.run === undefined) this.#suspects.onCallAnswered(job.request)
    if (status === 'outdated' && !job.isAbandoned) this.#dispatchAgain(job)
    else this.#end(job, status === 'ok' ? 'ok' : 'failed', reply)
    this.#fill(thread)
    if (thread.isSpent && thread.jobCount === 0) thread.end()
    if (this.#queueAlone.size > 0 && thread.lane !== 'shared') this.#giveQueued()
  }

  /**
   * Gives a job to another thread after an outdated one refused it. A new thread is up to date, unless the files keep
   * changing.
   */
  #dispatchAgain(job: PoolJob): void {
    if (job.threadsTried < this.#threadsMax + threadsPerJobMax) return this.#dispatch(job)
    const message = 'The module, or one that it imports, kept changing while it was being loaded.'
    this.#end(job, 'failed', encodeFailure({ code: 'module-failed', executed: 'no', message }))
  }

  #fill(thread: PoolThread): void {
    while (this.#queue.size > 0 && thread.hasRoom && thread.lane === 'shared') this.#giveNext(thread)
  }

  #giveNext(thread: PoolThread): void {
    for (const job of this.#queue) {
      this.#queue.delete(job)
      this.#give(thread, job)
      return
    }
  }

  #end(job: PoolJob, status: 'ok' | 'failed', reply: Uint8Array): void {
    this.#countOut(job)
    if (!job.isAbandoned) job.onReply(status, reply)
  }

  #countOut(job: PoolJob): void {
    this.#unfinished--
    if (job.onRunMessage !== undefined) this.#executionCount--
  }

  #onModule(url: string): void {
    if (this.#modules.size < modulesListedMax) this.#modules.add(url)
  }

  /** The thread's jobs finish there, and a new thread loads the modules again for later ones. */
  #onStrayFault(thread: PoolThread, detail: string): void {
    const nowMs = this.#clock.now()
    if (thread.isSpent || nowMs - this.#retiredAtMs < retirementsApartMs || this.#spentCount >= this.#spentMax) return
    this.#retiredAtMs = nowMs
    this.#noteReplacement('failed', detail)
    thread.isRetired = true
    if (thread.jobCount === 0) thread.end()
    this.#giveQueued()
  }

  #onExit(thread: PoolThread, reason: WorkerExit, detail: string): void {
    this.#watches.delete(thread)
    this.#threads.splice(this.#threads.indexOf(thread), 1)
    const jobs = thread.takeAll()
    if (jobs.length > 0 || reason !== 'terminated') this.#noteReplacement(reason, detail)
    if (this.#threads.length === 0) this.#modules.clear()
    for (const job of jobs) this.#onJobLost(thread, job, reason, detail)
    this.#giveQueued()
  }

  #giveQueued(): void {
    this.#lacksMemory = false
    const full = new Set<Lane>()
    for (const job of this.#queueAlone) {
      const next = full.has(job.lane) ? undefined : this.#threadFor(job.lane)
      if (next === undefined) {
        full.add(job.lane)
        continue
      }
      this.#queueAlone.delete(job)
      this.#give(next, job)
    }
    while (this.#queue.size > 0) {
      const next = this.#roomiest()
      if (next === undefined) return
      this.#giveNext(next)
    }
  }

  #onJobLost(thread: PoolThread, job: PoolJob, reason: WorkerExit, detail: string): void {
    const hadBegun = !thread.worker.withdraw(job.id)
    if (!hadBegun && !this.#isClosed && !job.isAbandoned && job.threadsTried < threadsPerJobMax) {
      job.thread = undefined
      if (job.lane === 'shared') this.#queue.add(job)
      else this.#dispatch(job)
      return
    }
    if (hadBegun && job.run === undefined && !job.isAbandoned) this.#suspects.onCallLost(job.request)
    if (hadBegun && job.run !== undefined && isReserved(job.lane)) this.#suspects.onHarm(job.run.request)
    const message = `The worker thread that ${hadBegun ? 'ran' : 'was to run'} the job ${exitText(reason, this.#options)} and was replaced${detail === '' ? '.' : `: ${detail}`}`
    this.#end(job, 'failed', encodeFailure({ code: 'worker-exited', executed: hadBegun ? 'unknown' : 'no', message }))
  }

  #noteReplacement(reason: WorkerExit, detail: string): void {
    this.#replacedCount++
    this.#replacements.push({ reason, detail: detail.slice(0, 1_000), atMs: this.#clock.wallMs() })
    if (this.#replacements.length > replacementsKeptMax) this.#replacements.shift()
  }

  #cancelOn(thread: PoolThread, job: PoolJob): void {
    thread.worker.cancel(job.id)
    this.#clock.after(
      overtimeMs,
      () => {
        if (!thread.has(job)) return
        if (thread.jobCount === 1) return thread.end()
        thread.findBlocker((blocker) => {
          const isHeldUp = typeof blocker === 'object' && !blocker.isAbandoned
          if (thread.has(job) && !isHeldUp) thread.end()
        })
      },
      { background: true },
    )
  }

  #onStuck(job: PoolJob, onOwnFault: () => void): void {
    const { thread, run } = job
    if (thread?.has(job) !== true) return onOwnFault()
    thread.findBlocker((blocker) => {
      if (!thread.has(job)) return onOwnFault()
      if (typeof blocker === 'object' && blocker !== job)
        return this.#onBlocked(thread, { culprit: blocker, waiting: [job], overdue: [job] })
      if (run !== undefined) this.#suspects.onHarm(run.request)
      onOwnFault()
    })
  }

  #onBlocked(thread: PoolThread, { culprit, waiting, overdue }: Relief): void {
    if (waiting.length > 0) thread.isRetired = true
    if (waiting.length > 0 && culprit?.run !== undefined) {
      this.#suspects.onHarm(culprit.run.request)
      culprit.run.reportProblem('The run has blocked its thread for seconds. It computes, or is in an endless loop.')
    }
    for (const job of waiting) if (thread.takeBack(job)) this.#dispatch(job)
    const cause = culprit === undefined ? 'code that could not be identified' : nameOf(culprit)
    const message = `The job was given up because its worker thread was blocked by ${cause}.`
    for (const job of overdue) {
      if (!thread.has(job) || job.isAbandoned) continue
      job.isAbandoned = true
      thread.worker.cancel(job.id)
      if (job.run === undefined) this.#suspects.onCallLost(job.request)
      job.onReply('failed', encodeFailure({ code: 'worker-exited', executed: 'unknown', message }))
    }
    for (const job of waiting) if (thread.has(job)) job.run?.reportProblem(`The run's thread is blocked by ${cause}.`)
    if (thread.jobs().every(({ isAbandoned }) => isAbandoned)) thread.end()
    this.#giveQueued()
  }

  #onTick(): void {
    this.#isTickSoon = false
    const now = this.#clock.now()
    const isCheckDue = now - this.#checkedAtMs >= checkMs
    if (isCheckDue) this.#checkedAtMs = now
    for (const thread of [...this.#threads]) {
      if (isCheckDue && thread.jobCount > 0)
        this.#watches.get(thread)?.check((relief) => this.#onBlocked(thread, relief))
      if (thread.hasProgressed) thread.progressAt = now
      thread.hasProgressed = false
      thread.isStalled = thread.owesAnswer && now - thread.progressAt > stalledMs
      if (thread.isStalled && (thread.lane === 'shared' || isReserved(thread.lane))) this.#relieve(thread)
      const isIdle = now > Math.max(thread.progressAt + this.#options.idleMs, thread.keptUntil)
      if (thread.jobCount === 0 && (isIdle || thread.isSpent)) thread.end()
    }
    if (this.#lacksMemory) this.#giveQueued()
    if (this.#threads.length > 0) this.#tickAfter(this.#unfinished > 0 ? tickMs : this.#options.idleMs / 4)
  }

  #tickAfter(delayMs: number): void {
    this.#cancelTick?.()
    this.#isTickSoon = delayMs === tickMs
    this.#cancelTick = this.#clock.after(delayMs, () => this.#onTick(), { background: true })
  }

  /** Gives jobs behind a long one to a free thread. */
  #relieve(stalled: PoolThread): void {
    const free = stalled.jobCount > 1 ? this.#threadFor(stalled.lane) : undefined
    if (free === undefined || free.owesAnswer) return
    for (const job of stalled.surplus) if (stalled.takeBack(job)) this.#give(free, job)
  }
}

const waitsForMemory = 'The run waits for a thread, because its container has no memory for another.'

const waitsToRunAlone = `The run has lost its thread more than once, and waits for one of the ${threadsPerLaneMax} threads that run such jobs alone.`

const waitsForReservedThread =
  'The run has a `once` step and waits for a thread of its own, because runs with such steps have recently ended or blocked threads.'

const withoutThread: RunJob = {
  tell: () => undefined,
  abandon: () => undefined,
  withdraw: () => true,
  onStuck: (onOwnFault) => onOwnFault(),
}

function exitText(reason: WorkerExit, options: PoolOptions): string {
  switch (reason) {
    case 'exited':
      return 'exited'
    case 'out-of-memory':
      return `ran out of memory (${options.memoryMegabytesMax} MB)`
    case 'terminated':
      return 'did not return from a job and was ended'
    case 'failed':
      return 'failed with an error that no job caught'
  }
}
