/**
 * One batch of jobs that a queue has handed to this member. Its line says when each may begin (`job-line.ts`).
 *
 * A job begins without a write, and its row goes from ready to its outcome in a commit that it shares with others. It is
 * claimed, and continues as an ordinary run on the same thread, when it reaches a step, takes long, or ends in any unusual
 * way. Every write has the revision of the run as its condition. The batch ends when each job has ended, is claimed, or
 * is given back, so it never lasts long.
 *
 * The jobs of a segment commit their outcomes together. If one must be claimed or given back, the segment is unpacked.
 */
import { reportAs } from '../../../../base/background-errors.ts'
import { sleep } from '../../../../kernel/sleep.ts'
import type { Cancel } from '../../../../platform/clock.ts'
import type { ExecutionEnd } from '../../../../platform/journal.ts'
import { contentBytesMax } from '../../../contents/interface.ts'
import type { Code, OfferedCode } from '../code/code.ts'
import type { BatchEnd, BatchPace, BatchTerms } from '../state/interface.ts'
import { jobKeyOf } from '../state/queue-rows.ts'
import { generationOf, isSegment, keysOfJobs, type RunRow, type Segment, type StoredRun } from '../state/rows.ts'
import { unpackedJobsOf } from '../state/segments.ts'
import { attemptLimitOf } from '../state/decisions.ts'
import { EarlyExecution } from './early-execution.ts'
import { JobOutcomes } from './job-outcomes.ts'
import type { RunContext } from './run-record.ts'
import type { RunTable } from './run-table.ts'
import type { QuickFunction } from './runner-memory.ts'
import type { Slots } from './slots.ts'

/** A job is claimed after this long, plus 1 ms for each run on this member: a backlog must not cause more writes. */
const unclaimedMsMin = 100
/** A job waits this long for a thread before it is claimed, and at most as long in a line that moves. */
const waitMsMax = 1_000
/** After this many jobs with steps in a row, the next job of a function is expected to have some. */
const steppedCountMin = 8
const beginPollMs = 2
const nothing: readonly never[] = []

/** What a batch needs of its line. */
export interface BatchHost {
  readonly slots: Slots
  /** The time at which the line's latest job began. */
  readonly beganAtMs: number
  /** The batch needs more or fewer slots. */
  onChanged(): void
}

export interface BatchSource extends BatchTerms {
  readonly queue: string
  readonly jobCount: number
  /** Leaves out the jobs that have changed since their hand-out, or cannot be read. */
  load(this: void): Promise<readonly StoredRun[]>
  /** Called when no job waits or is executed without a claim any more. */
  onIdle(pace: BatchPace): void
}

interface Job {
  readonly key: string
  /** The job's own row, or that of its segment. */
  run: StoredRun
  segment: OpenSegment | undefined
  readonly index: number
  /** Only an executing job has a slot of the batch. One that has returned waits for its segment. */
  state: 'waiting' | 'executing' | 'returned' | 'settled'
  needsClaim: boolean
  /** It is expected to be quick and to have steps. */
  isStepped: boolean
  early: EarlyExecution | undefined
  beganAtMs: number
}

interface OpenSegment {
  readonly run: Segment
  readonly jobs: Job[]
  returnedCount: number
  /** Whether its commit or its unpacking is under way. */
  isClosing: boolean
}

export class JobBatch {
  readonly priority: number
  readonly ended: Promise<BatchEnd>
  executingCount = 0
  idleAtMs: number | undefined
  isGivingBack = false
  readonly #context: RunContext
  readonly #table: RunTable
  readonly #line: BatchHost
  readonly #source: BatchSource
  readonly #outcomes: JobOutcomes
  readonly #end = Promise.withResolvers<BatchEnd>()
  #jobs: Job[] = []
  /** The index keys of the rows that this batch has taken out of the ready jobs. */
  readonly #gone: string[] = []
  /** Undefined until the jobs are loaded. */
  #code: OfferedCode | undefined
  /** The functions whose jobs may begin without a claim. Undefined if all may. */
  #quickFunctions: Map<string, QuickFunction> | undefined
  /** The last so many of the jobs have not begun. */
  #waitingCount: number
  #claimedCount = 0
  #returnedCount = 0
  #busyMs = 0
  readonly #stepped = { count: 0, busyMs: 0 }
  /** Counts the reads and writes that are under way. */
  #pendingCount = 0
  #isRecalled = false
  #isAbandoned = false
  #hasRefused = false
  #hasLostWork = false
  #cancelTimer: Cancel | undefined
  #unwatchLease: Cancel | undefined

  constructor(context: RunContext, table: RunTable, line: BatchHost, source: BatchSource) {
    this.#context = context
    this.#table = table
    this.#line = line
    this.#source = source
    this.#outcomes = new JobOutcomes(context)
    this.#waitingCount = source.jobCount
    this.priority = source.priority
    this.ended = this.#end.promise
  }

  get isLoaded(): boolean {
    return this.#code !== undefined
  }

  /** A job that is claimed takes one of the queue's slots with it. */
  get slotsNeeded(): number {
    return Math.min(this.#waitingCount, this.#source.width - this.executingCount - this.#claimedCount)
  }

  start(after: readonly Promise<unknown>[]): void {
    this.#track(this.#load(after).finally(() => this.isLoaded || this.#refuse()))
  }

  async #load(after: readonly Promise<unknown>[]): Promise<void> {
    const { member, closed, retry, offer, memory, runners } = this.#context
    const { module, queue, jobCount, load } = this.#source
    const [runs, code] = await Promise.all([retry(load), offer.codeOf(module, queue), ...after])
    await member.ownership.whenHeld(closed)
    if (code === undefined || this.#isAbandoned || !runners.takes(module, queue)) return
    for (const run of runs) {
      const segment: OpenSegment | undefined = isSegment(run)
        ? { run, jobs: [], returnedCount: 0, isClosing: false }
        : undefined
      for (const [index, key] of keysOfJobs(run).entries()) {
        const job: Job = {
          key,
          run,
          segment,
          index,
          state: 'waiting',
          needsClaim: false,
          isStepped: false,
          early: undefined,
          beganAtMs: 0,
        }
        this.#jobs.push(job)
        segment?.jobs.push(job)
      }
    }
    this.#code = code
    this.#waitingCount = this.#jobs.length
    this.#hasRefused = this.#jobs.length < jobCount
    if (code.kind === 'work' && code.slots.count < Infinity) this.#quickFunctions = memory.quickFunctionsOf(code)
    this.#checkLater(member.clock.now())
    this.#unwatchLease = member.ownership.abortOnLapse({ abort: () => this.abandon() })
    this.#line.onChanged()
  }

  /** The caller has a slot for it. */
  beginNext(): void {
    const [code, { queue, claimsFirst }] = [this.#code as OfferedCode, this.#source]
    if (!this.#table.hasRoomFor(queue)) {
      this.#refuse()
      return this.#line.slots.release()
    }
    const job = this.#jobs[this.#jobs.length - this.#waitingCount--] as Job
    if (job.state === 'settled') return this.#line.slots.release()
    const { row } = job.run
    job.state = 'executing'
    job.beganAtMs = this.#line.beganAtMs
    this.executingCount++
    this.#table.countUnclaimed(queue, 1)
    const quick = this.#quickFunctions?.get(row.functionName)
    // A step needs a claim. Sent now, that shares its commit with the outcome of the job that had the slot.
    if (quick !== undefined && quick.steppedCount >= steppedCountMin) {
      job.needsClaim = job.isStepped = true
      this.#stepped.count++
      this.#stepped.busyMs += quick.tookMs
    }
    // A slow job is claimed anyway. Claimed first, it is known to be running even if it blocks or ends the process.
    const mayBeSlow = this.#quickFunctions?.has(row.functionName) === false
    if (claimsFirst || mayBeSlow || job.needsClaim || code.kind === 'absent' || this.#needsOwner(row)) this.#claim(job)
    else this.#execute(job, code)
  }

  /**
   * Ends the batch soon. Jobs for which the line has slots still begin, so that recalls cannot starve them.
   * @param run - is claimed even while its thread loads the module, so that a cancellation gets there first.
   */
  recall(run?: string): void {
    for (const job of this.#jobs) job.needsClaim ||= job.key === run && job.state === 'executing'
    this.#isRecalled = true
    this.#line.onChanged()
  }

  /** Called when the line has begun what it can. */
  afterTurn(isFull: boolean): void {
    if (!this.isLoaded || this.idleAtMs !== undefined) return
    const { mayWait, width } = this.#source
    if (this.#isRecalled || (isFull && !mayWait) || this.#claimedCount >= width) this.giveBack()
    for (const job of this.#isRecalled ? this.#jobs : nothing) {
      if (job.state !== 'executing') continue
      const execution = job.early?.execution
      if (execution?.withdraw() === true) this.#drop(job)
      else if (job.needsClaim || execution?.hasBegun === true) this.#claim(job)
    }
    this.#review()
  }

  /** Leaves the jobs that have not begun for the queue to hand out again. */
  giveBack(): void {
    if (this.#waitingCount === 0) return
    const first = this.#jobs[this.#jobs.length - this.#waitingCount]
    this.#waitingCount = 0
    this.isGivingBack = true
    if (first?.segment !== undefined && first.index > 0) this.#unpack(first.segment)
    this.#line.onChanged()
  }

  /** Aborts the jobs that are not claimed, also those whose claim is waiting for the engine. */
  abandon(): void {
    this.#isAbandoned = this.#hasLostWork = true
    this.#refuse()
    for (const job of this.#jobs) {
      job.early?.interrupt()
      if (job.state === 'executing') this.#drop(job)
    }
    this.#review()
  }

  /** The job may have been cancelled without a hold. Its claim fails if it was, and that aborts it. */
  notifyInboxChanged(key: string): void {
    const job = this.#jobs.find((each) => each.key === key)
    if (job?.state === 'executing') this.#claim(job)
    else if (job !== undefined) job.needsClaim = true
  }

  #refuse(): void {
    this.#hasRefused = true
    this.giveBack()
  }

  /** A job that has had an owner may have a journal, output or a request to cancel. One that was lost may need a trial. */
  #needsOwner({ input, versions, losses, parent, deadlineAtMs, hasOutput, pin, unpinnedFrom }: RunRow): boolean {
    const wasEverPinned = pin !== undefined || unpinnedFrom !== undefined
    if (hasOutput === true || wasEverPinned || !(input instanceof Uint8Array)) return true
    const isLate = deadlineAtMs !== undefined && deadlineAtMs <= this.#context.member.clock.wallMs()
    return versions.length > 0 || losses > 0 || parent?.awaits === true || isLate
  }

  #execute(job: Job, code: Code): void {
    const { key, index } = job
    const { row } = job.run
    const { functionName, deadlineAtMs, failures, jobs } = row
    const request = {
      key,
      moduleUrl: code.url,
      functionName,
      terms: code.kind === 'work' ? undefined : code.terms,
      traceContext: jobs === undefined ? row.traceContext : jobs.traceContexts?.[index],
      deadlineAtMs,
      input: (jobs === undefined ? row.input : jobs.inputs[index]) as Uint8Array,
      journal: nothing,
      inbox: nothing,
      code: 'same' as const,
      untouched: 'unclaimed' as const,
      mayPin: true,
      generation: (jobs === undefined ? generationOf(row) : jobs.instances?.[index]) || undefined,
      attempt: failures && failures.count + 1,
      attempts: row.retries?.attempts,
      startedAtMs: jobs?.startTimes?.[index] ?? row.startedAtMs,
      attemptLimit: attemptLimitOf(row),
      valueBytesMax: contentBytesMax,
    }
    job.early = new EarlyExecution(code.execute, request, job.beganAtMs, (end) => this.#onEvent(job, end))
    if (job.early.execution !== undefined) return job.early.execution.begin()
    this.#refuse()
    this.#drop(job)
  }

  #onEvent(job: Job, end: ExecutionEnd | undefined): void {
    if (job.state !== 'executing') return
    if (end === undefined || job.early?.outcome === undefined) return this.#claim(job)
    const tookMs = this.#leave(job, 'returned')
    this.#returnedCount++
    this.#busyMs += tookMs
    const quick = this.#quickFunctions?.get(job.run.row.functionName)
    if (quick !== undefined) quick.steppedCount = 0
    if (tookMs > unclaimedMsMin) this.#quickFunctions?.delete(job.run.row.functionName)
    const { segment } = job
    if (segment === undefined) this.#commit(job)
    else if (++segment.returnedCount === segment.jobs.length && !segment.isClosing) this.#commitSegment(segment)
    this.#line.slots.release()
  }

  /** Returns how long the job was executing. The caller frees its slot. */
  #leave(job: Job, state: 'returned' | 'settled'): number {
    const { member, meter } = this.#context
    const tookMs = member.clock.now() - job.beganAtMs
    job.state = state
    this.executingCount--
    this.#table.countUnclaimed(this.#source.queue, -1)
    meter.onBusy(this.#source.queue, tookMs)
    this.#line.onChanged()
    return tookMs
  }

  #drop(job: Job): void {
    job.early?.execution?.abandon()
    this.isGivingBack = true
    this.#leave(job, 'settled')
    this.#line.slots.release()
    if (job.segment !== undefined) this.#unpack(job.segment)
  }

  #commit({ run, early }: Job): void {
    const committed = this.#outcomes.ofJob(run, early as EarlyExecution, this.#code as Code)
    this.#track(committed.then((isCommitted) => (isCommitted ? this.#onGone(run) : (this.#hasLostWork = true))))
  }

  #commitSegment(segment: OpenSegment): void {
    const { run, jobs } = segment
    const executions = jobs.map(({ early }) => early as EarlyExecution)
    const onSettled = (isCommitted: boolean): void => {
      segment.isClosing = isCommitted
      if (isCommitted) this.#onGone(run)
      else this.#unpack(segment)
    }
    segment.isClosing = true
    this.#track(this.#outcomes.ofSegment(run, executions, this.#code as Code).then(onSettled))
  }

  /** Its jobs go on meanwhile. Those that another process has changed are dropped afterwards. */
  #unpack(segment: OpenSegment): void {
    if (segment.isClosing || this.#isAbandoned) return
    segment.isClosing = true
    const { engine, retry } = this.#context
    const continueSingly = (unpacked: readonly StoredRun[] | undefined): void => {
      if (unpacked === undefined) return this.abandon()
      const runs = new Map(unpacked.map((run) => [run.key, run]))
      if (runs.size > 0) this.#onGone(segment.run)
      for (const job of segment.jobs) {
        job.segment = undefined
        job.run = runs.get(job.key) ?? job.run
        if (!runs.has(job.key)) {
          if (job.state === 'executing') this.#drop(job)
          this.#hasLostWork ||= job.early !== undefined
          job.state = 'settled'
        } else if (job.state === 'returned') this.#commit(job)
        else if (job.state === 'executing' && job.needsClaim) this.#claim(job)
      }
    }
    this.#track(
      retry(() => unpackedJobsOf(engine, segment.run))
        .catch(reportAs(engine, 'unpack a segment'))
        .then(continueSingly),
    )
  }

  #claim(job: Job): void {
    job.needsClaim = true
    if (job.segment !== undefined) return this.#unpack(job.segment)
    this.#claimedCount++
    this.#leave(job, 'settled')
    this.#track(this.#handToTable(job))
  }

  /** The job keeps its slot until this member gives it up. A quick one with steps frees it when it returns, like one without. */
  async #handToTable({ key, run, early, isStepped }: Job): Promise<void> {
    const { member, closed } = this.#context
    const [{ clock }, table, { slots }] = [member, this.#table, this.#line]
    if (!(await table.takeJob(run, this.#code as OfferedCode, early))) {
      this.#hasRefused = true
      this.#hasLostWork ||= early !== undefined
      return slots.release()
    }
    this.#onGone(run)
    void Promise.resolve(isStepped ? table.untilReturned(key) : table.outcome(key)).then(() => slots.release())
    // The end of the batch tells a pause that none of its jobs is still to begin.
    if (early !== undefined || this.#code?.kind !== 'work') return
    // Polls are counted, since another job may take all of the time.
    for (let polls = waitMsMax / beginPollMs; polls > 0 && table.isAboutToBegin(key); polls--)
      await sleep(clock, beginPollMs, closed)
  }

  #onGone({ key, row }: StoredRun): void {
    this.#gone.push(jobKeyOf(key, row) as string)
  }

  /** Claims the jobs that take long, and gives back those that wait behind them. */
  #checkLater(loadedAtMs: number): void {
    const { clock } = this.#context.member
    const periodMs = unclaimedMsMin + this.#table.size + Math.min(this.slotsNeeded, this.#line.slots.count, waitMsMax)
    const check = (): void => {
      if (this.idleAtMs !== undefined) return
      const nowMs = clock.now()
      if (nowMs - this.#line.beganAtMs > periodMs / 2 || nowMs - loadedAtMs > waitMsMax) this.giveBack()
      for (const job of this.#jobs) {
        const limitMs = job.early?.execution?.hasBegun === true ? periodMs / 2 : waitMsMax
        if (job.state === 'executing' && nowMs - job.beganAtMs > limitMs) this.#claim(job)
      }
      this.#checkLater(loadedAtMs)
    }
    // After a stall of the process, quick jobs get the two turns that they need to end.
    this.#cancelTimer = clock.after(periodMs, () => clock.soon(() => clock.soon(check)))
  }

  #track(work: Promise<unknown>): void {
    this.#pendingCount++
    void work.catch(reportAs(this.#context.member, 'execute a batch of jobs')).then(() => {
      this.#pendingCount--
      this.#review()
    })
  }

  #review(): void {
    if (this.#waitingCount + this.executingCount > 0) return
    if (this.idleAtMs === undefined) {
      this.idleAtMs = this.#context.member.clock.now()
      this.#cancelTimer?.()
      this.#outcomes.flush()
      const pace = { claimed: this.#claimedCount, returned: this.#returnedCount, busyMs: this.#busyMs }
      this.#source.onIdle({ ...pace, stepped: this.#stepped, isGivingBack: this.isGivingBack })
    }
    if (this.#pendingCount > 0) return
    this.#unwatchLease?.()
    this.#jobs = []
    this.#end.resolve({ jobs: this.#gone, hasRefused: this.#hasRefused, hasLostWork: this.#hasLostWork })
  }
}
