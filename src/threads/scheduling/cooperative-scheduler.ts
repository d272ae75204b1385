/**
 * Runs work inside one process by priority. The absolute priority of a piece of work is the priority of its "process"
 * plus its own relative priority, as in Chorus. A "process" here is a name with a priority, not a process of the
 * operating system. The scheduling rule can be chosen.
 *
 * Scheduling is cooperative, since JavaScript cannot be interrupted from outside: the scheduler can switch only where
 * the work offers to stop (`yield`, `await turn.offer()`), waits (`yield promise`, `await turn.waitAsync(promise)`) or ends.
 * An expired time slice ends at the next such point. Work without such points keeps all other work waiting. So does an
 * async function that awaits a promise without telling the scheduler, which then regards it as running.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkOptionNames } from '../../base/option-checks.ts'
import type { Schedule } from '../../protocols/scheduling/schedule-record.ts'
import { noTask, RuleDriver, type RuleOptions } from './rule-driver.ts'
import { type Reports, ScheduledJob, type Work } from './scheduled-job.ts'

/** What the scheduling rule knows about a piece of work. */
export interface WorkOptions {
  readonly name?: string
  /** Name of the process that the work belongs to. Default: `main`. */
  readonly process?: string
  /** Relative to the priority of its process; higher is more urgent. Default: 0. */
  readonly priority?: number
  /** The work's share, for the rules that use tickets. Default: 1. */
  readonly tickets?: number
}

/** A piece of work that was given to the scheduler. */
export interface ScheduledWork<Result> {
  readonly name: string
  readonly result: Promise<Result>
  /**
   * Sets the priority relative to the process. Takes effect at the next point where work can stop; has no effect once
   * this work has ended.
   */
  setPriority(priority: number): void
}

/** If the work offers to stop often enough, the program's timers and sockets are served at least this often. */
const eventLoopEveryMs = 1

/** Most process names that a scheduler accepts. Names are never forgotten. */
const processesMax = 10_000

/** A named group of work in this scheduler. */
interface Process {
  readonly number: number
  /** Undefined if no priority was set. */
  priority: number | undefined
  /** Number of pieces of work that have not ended. */
  works: number
}

interface StartedJob {
  readonly job: ScheduledJob
  readonly process: Process
}

/** Shares this thread among pieces of work by a scheduling rule. Each runs until it yields. */
export class CooperativeScheduler {
  readonly #driver: RuleDriver
  readonly #jobs = new Map<number, StartedJob>()
  readonly #processes = new Map<string, Process>()
  readonly #reports: Reports
  #lastTask = 0
  #isPumpPlanned = false
  #eventLoopRanMs = 0

  constructor(options: RuleOptions = {}) {
    this.#driver = new RuleDriver(options)
    this.#reports = {
      onOffer: (task) => this.#mayContinue({ kind: 'offer', task }),
      onBegin: (task) => this.#mayContinue({ kind: 'begin', task }),
      onWait: (task) => this.#tell({ kind: 'block', task }),
      onWoken: (task) => this.#tell({ kind: 'unblock', task }),
      onEnded: (task) => {
        const process = this.#jobs.get(task)?.process
        if (process !== undefined) process.works--
        this.#jobs.delete(task)
        this.#tell({ kind: 'end', task })
      },
      letEventLoopRun: () =>
        this.#isEventLoopDue() ? new Promise((resolve) => this.#afterEventLoop(resolve)) : undefined,
    }
  }

  /** Number of pieces of work that have not ended. */
  get size(): number {
    return this.#jobs.size
  }

  /** The schedule so far, for `drawSchedule`. Requires `isRecorded`. */
  get schedule(): Schedule {
    return this.#driver.scheduleNow()
  }

  /**
   * Sets the priority of a process, which is 64 by default. Added to the relative priority of any of its work, it must
   * be from 0 to 255. The setting is kept even if the process has no work left.
   * @throws CardumenError `option-invalid`, `capacity-reached` beyond `processesMax` names.
   */
  setProcessPriority(name: string, priority: number): void {
    const process = this.#process(name)
    this.#tell({ kind: 'adjust-process', process: process.number, priority })
    process.priority = priority
  }

  /**
   * Adds work, which starts when the rule chooses it, never immediately.
   * @throws CardumenError `option-invalid`, `capacity-reached`.
   */
  start<Result>(work: Work<Result>, options: WorkOptions = {}): ScheduledWork<Result> {
    checkOptionNames('start', options, ['name', 'process', 'priority', 'tickets'])
    const task = ++this.#lastTask
    const { name = `work ${task}`, process = 'main', priority = 0, tickets = 1 } = options
    const own = this.#process(process)
    // The scheduling machine forgets a process when its last work ends, so its priority is set again.
    if (own.works === 0 && own.priority !== undefined)
      this.#tell({ kind: 'adjust-process', process: own.number, priority: own.priority })
    this.#driver.add(name, { task, process: own.number, priority, tickets })
    own.works++
    const job = new ScheduledJob(task, work, this.#reports)
    this.#jobs.set(task, { job, process: own })
    this.#planPump()
    const result = job.outcome.promise as Promise<Result>
    return { name, result, setPriority: (changed) => this.#setPriority(task, changed) }
  }

  #setPriority(task: number, priority: number): void {
    if (this.#jobs.has(task)) this.#tell({ kind: 'adjust', task, priority })
  }

  #mayContinue(call: { readonly kind: 'offer' | 'begin'; readonly task: number }): boolean {
    this.#driver.tell(call)
    if (this.#driver.running === call.task) return true
    this.#planPump()
    return false
  }

  #tell(call: Parameters<RuleDriver['tell']>[0]): void {
    this.#driver.tell(call)
    this.#planPump()
  }

  /** Names are kept for the scheduler's lifetime, since a program has few. */
  #process(name: string): Process {
    const known = this.#processes.get(name)
    if (known !== undefined) return known
    if (this.#processes.size >= processesMax)
      throw new CardumenError('capacity-reached', `A scheduler can have at most ${processesMax} named processes.`)
    const process: Process = { number: this.#processes.size, priority: undefined, works: 0 }
    this.#processes.set(name, process)
    return process
  }

  #planPump(): void {
    if (this.#isPumpPlanned) return
    this.#isPumpPlanned = true
    queueMicrotask(() => this.#pump())
  }

  /**
   * Runs the chosen work, until none is ready or an async function is running. That function reports back
   * by itself.
   */
  #pump(isAfterEventLoop = false): void {
    for (;;) {
      const task = this.#driver.running
      const job = this.#jobs.get(task)?.job
      if (task === noTask || job === undefined || job.isRunningAsync) break
      if (this.#isEventLoopDue()) return this.#afterEventLoop(() => this.#pump(true))
      // Other work may have become ready since this one was chosen, and time spent in the event loop does not count
      // towards its time slice.
      if (!job.isMidSlice || isAfterEventLoop) this.#driver.tell({ kind: 'begin', task })
      isAfterEventLoop = false
      if (this.#driver.running === task) job.resume()
    }
    this.#isPumpPlanned = false
  }

  #isEventLoopDue(): boolean {
    return this.#driver.nowMs - this.#eventLoopRanMs > eventLoopEveryMs
  }

  #afterEventLoop(then: () => void): void {
    setImmediate(() => {
      this.#eventLoopRanMs = this.#driver.readMs()
      then()
    })
  }
}
