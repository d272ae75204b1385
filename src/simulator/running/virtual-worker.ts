/**
 * One virtual thread: its queue of jobs, the modules it has loaded, and its pending answers.
 *
 * Messages between the thread and its owner take one turn of the clock, and all jobs or answers of one turn are sent
 * together, as with real threads. A job can be withdrawn until the moment it begins; whether it has begun can be asked
 * at any time. The cost of a job is split randomly into a part before and a part after its call, so that crashes hit
 * both jobs that have not acted yet and jobs whose answer is lost.
 */
import type { Random } from '../../base/random.ts'
import type { Signal } from '../../base/signal.ts'
import type { Clock } from '../../platform/clock.ts'
import type {
  Blocker,
  Job,
  JobRequest,
  JobStatus,
  JobWorker,
  WorkerEvents,
  WorkerExit,
} from '../../platform/workers.ts'
import { jobsPerWorkerMax } from '../../platform/workers.ts'
import { decodeMessage, encodeMessage, historyOf, type ToReplayer } from '../../work/model/execution-messages.ts'
import { executionOf, type ThreadExecution } from '../../work/replay/first-call.ts'
import type { Replayer } from '../../work/replay/replayer.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { assert } from '../../base/assert.ts'
import { functionUnknown, moduleFailed } from '../../base/module-errors.ts'
import { isGeneratorFunction } from '../../base/generator-call.ts'
import { type OutputKind, RunningJob } from '../../platform/running-job.ts'
import { messageOf } from '../../base/thrown.ts'
import { decode, encode } from '../../base/codec/codec.ts'
import {
  type Answer,
  generatorAnswer,
  malformedAnswer,
  okAnswer,
  refusedAnswer,
  thrownAnswer,
} from '../../platform/job-replies.ts'
import { calledStepIfAny, type Step, withSystem } from '../../work/replay/step.ts'
import { WarmRuns } from '../../work/replay/waiting/warm-runs.ts'
import { PartClock } from './part-clock.ts'
import { listed, registeredUnder } from './registered.ts'
import type { System } from '../../system/system.ts'
import { lent } from '../../system/lent-system.ts'

/** Creates the exports of a simulated module, for each thread that loads it. */
export type ModuleFactory = (surroundings: ModuleSurroundings) => ModuleExports | Promise<ModuleExports>

/** Modules by URL or by the end of their path. */
export type Modules = Readonly<Record<string, ModuleFactory>>

/** The exports of a simulated module, by name. */
export type ModuleExports = Readonly<Record<string, unknown>>

/** What a module in a virtual thread uses instead of the real machine. */
export interface ModuleSurroundings {
  /** A clock that ends with the thread. */
  readonly clock: Clock
  readonly random: Random
  /** The thread's name. */
  readonly name: string
  /** Like `jobSignal` in a real thread, but it must be called before the job's first `await`. */
  readonly jobSignal: () => Signal | undefined
  /** Returns the job's `reportProgress`; call it before the job's first `await`. */
  readonly progressReporter?: () => (progress: unknown) => void
  /** Returns the `step` of the current run, for modules that cannot import it; call it before the first `await`. */
  readonly durableStep?: () => Step
  /**
   * Returns a function that blocks the thread like a computation of this length, which may be Infinity; call it before
   * the job's first `await`.
   */
  readonly computer?: () => (durationMs: number) => Promise<void>
  /** Ends the thread, like `process.exit` in a real one. */
  readonly exit: (code: number) => void
}

export interface VirtualWorkersOptions {
  /** The clock of the member's life; timers of a life that has ended never fire. */
  readonly clock: Clock
  readonly random: Random
  readonly modules: Modules
  /** The system that jobs get. Left out if the threads have no member. */
  readonly system?: () => System
  /** How long a thread takes to start. Default 0. */
  readonly startMs?: number
  /** Draws how long a job keeps its thread busy. Default 0. */
  readonly drawJobMs?: () => number
}

interface ThreadJob extends Job {
  claim: 'waiting' | 'begun' | 'withdrawn'
  /** Whether the job has been answered or abandoned, so that a later result is ignored. */
  isOver: boolean
  readonly running: RunningJob
  replayer?: ThreadExecution
}

const nothing = new Uint8Array(0)

export class VirtualWorker implements JobWorker {
  readonly #options: VirtualWorkersOptions
  readonly #events: WorkerEvents
  readonly #clock: PartClock
  readonly #system: System
  readonly #surroundings: ModuleSurroundings
  /** All unanswered jobs. Kept after the thread has ended, for `withdraw`. */
  readonly #jobs = new Map<number, ThreadJob>()
  #arrived: ThreadJob[] = []
  #cancelled: ThreadJob[] = []
  readonly #told: (readonly [job: ThreadJob | undefined, message: Uint8Array])[] = []
  readonly #loaded = new Map<string, ModuleExports>()
  readonly #warmRuns = new WarmRuns<Replayer>()
  #outgoing: (() => void)[] = []
  #current: ThreadJob | undefined
  #rehearsalStep: Step | undefined
  /** The number of reasons why the thread cannot receive messages at the moment. */
  #computing = 0
  #blocker: Blocker | undefined
  #isReady = false
  #isTurnDue = false
  #isEnded = false

  constructor(name: string, options: VirtualWorkersOptions, events: WorkerEvents) {
    this.#options = options
    this.#events = events
    this.#system = lent(options.system ?? noSystem)
    this.#clock = new PartClock(options.clock, (error) => this.end('failed', messageOf(error)))
    this.#surroundings = {
      clock: this.#clock,
      random: options.random,
      name,
      jobSignal: () => this.#current?.running.signal,
      progressReporter: () => {
        const job = this.#current?.running
        return (progress) => job?.report(progress)
      },
      durableStep: () => {
        const step = calledStepIfAny() ?? this.#rehearsalStep ?? this.#current?.replayer?.step
        if (step !== undefined) return step
        throw new CardumenError(
          'not-durable',
          'durableStep() needs a run: call the function with start, and ask before its first await.',
        )
      },
      computer: () => {
        const job = this.#current
        return (durationMs) => this.#block(job, durationMs)
      },
      exit: (code) => this.end('exited', `it exited with code ${code}`),
    }
    this.#clock.after(options.startMs ?? 0, () => this.#onStarted(), { background: true })
  }

  submit({ id, request, wanted, isRun = false }: Job): void {
    assert(this.#jobs.size < jobsPerWorkerMax, 'a worker is given no more jobs than it has slots')
    const send = (kind: OutputKind, value: unknown): void => {
      const encoded = encode(value)
      this.#send(() => this.#events.onOutput(id, kind, encoded))
    }
    const running = new RunningJob(wanted && { clock: this.#clock, send })
    const job: ThreadJob = { id, wanted, isRun, request: request.slice(), claim: 'waiting', isOver: false, running }
    this.#jobs.set(id, job)
    this.#arrived.push(job)
    this.#turnSoon()
  }

  withdraw(id: number): boolean {
    const job = this.#jobs.get(id)
    if (job?.claim !== 'waiting') return false
    job.claim = 'withdrawn'
    return true
  }

  cancel(id: number): void {
    const job = this.#jobs.get(id)
    if (job === undefined) return
    this.#cancelled.push(job)
    this.#turnSoon()
  }

  grant(id: number): void {
    const job = this.#jobs.get(id)
    this.#clock.soon(() => this.#ifUnanswered(job)?.running.grant())
  }

  tell(id: number, message: Uint8Array): void {
    this.#told.push([this.#jobs.get(id), message])
    this.#turnSoon()
  }

  hasTurned(): boolean {
    return this.#blocker === undefined
  }

  findBlocker(onFound: (blocker: Blocker) => void): void {
    onFound(this.#blocker ?? 'unknown')
  }

  terminate(): void {
    this.end('terminated', '')
  }

  /** Ends the thread. Its code stops where it next waits, and unsent answers are lost. `onExit` follows. */
  end(reason: WorkerExit, detail: string): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.#clock.end()
    this.#outgoing = []
    this.#options.clock.soon(() => this.#events.onExit(reason, detail))
  }

  #onStarted(): void {
    this.#isReady = true
    this.#takeTurn()
  }

  #turnSoon(): void {
    if (this.#isTurnDue || !this.#isReady || this.#computing > 0) return
    this.#isTurnDue = true
    this.#clock.soon(() => this.#takeTurn())
  }

  #takeTurn(): void {
    this.#isTurnDue = false
    // The thread has become busy since this turn was scheduled; it takes a turn when it is free again.
    if (this.#computing > 0) return
    for (const job of this.#cancelled.splice(0)) this.#onCancel(job)
    for (const [job, message] of this.#told.splice(0))
      this.#ifUnanswered(job)?.replayer?.onMessage(decodeMessage(message) as ToReplayer)
    // Answers are sent before the next job makes the thread busy.
    this.#flush()
    while (this.#computing === 0 && !this.#isEnded) {
      const job = this.#arrived.shift()
      if (job === undefined) break
      this.#begin(job)
    }
  }

  /** While a message is on its way, its job may be answered and its id given to another. */
  #ifUnanswered(job: ThreadJob | undefined): ThreadJob | undefined {
    return job !== undefined && this.#jobs.get(job.id) === job ? job : undefined
  }

  #onCancel(job: ThreadJob): void {
    if (job.claim !== 'begun' || job.isOver) return
    job.running.cancel()
    job.replayer?.close()
    this.#answer(job, 'abandoned', nothing)
  }

  #begin(job: ThreadJob): void {
    if (job.claim === 'withdrawn') return this.#answer(job, 'withdrawn', nothing)
    job.claim = 'begun'
    const costMs = this.#options.drawJobMs?.() ?? 0
    if (costMs <= 0) return this.#run(job, 0)
    const beforeMs = costMs * this.#options.random.next()
    this.#compute(beforeMs, () => this.#run(job, costMs - beforeMs))
  }

  /** Keeps the thread busy for this time, in which it neither receives nor sends messages. */
  #compute(durationMs: number, then: () => void): void {
    this.#computing++
    this.#clock.after(durationMs, () => {
      then()
      this.#hearAgain()
    })
  }

  /** Unlike `#compute`, this also holds the timers of the other jobs. */
  #block(job: ThreadJob | undefined, durationMs: number): Promise<void> {
    this.#blocker = this.#ifUnanswered(job)?.id ?? 'no-job'
    this.#computing++
    this.#clock.suspend()
    return new Promise((resolve) => {
      if (durationMs === Infinity) return
      this.#options.clock.after(durationMs, () => {
        if (this.#isEnded) return
        this.#blocker = undefined
        this.#clock.resume()
        resolve()
        this.#hearAgain()
      })
    })
  }

  #hearAgain(): void {
    this.#computing--
    if (this.#computing === 0 && !this.#isEnded) this.#takeTurn()
  }

  #run(job: ThreadJob, restMs: number): void {
    try {
      const [url, name, args] = decode(job.request) as JobRequest
      const exports = this.#loaded.get(url)
      if (exports !== undefined) this.#call(job, restMs, url, exports, name, args)
      else void this.#loadThenCall(job, restMs, url, name, args)
    } catch (error) {
      this.#finish(job, malformedAnswer(error))
    }
  }

  /**
   * Loads a module and then calls its function. The thread is busy meanwhile, because loading a module runs its code.
   */
  async #loadThenCall(
    job: ThreadJob,
    restMs: number,
    url: string,
    name: string | undefined,
    args: readonly unknown[],
  ): Promise<void> {
    this.#computing++
    try {
      const exports = await this.#load(url)
      if (!this.#isEnded) this.#call(job, restMs, url, exports, name, args)
    } catch (error) {
      this.#finish(job, refusedAnswer(moduleFailed(url, error)))
    } finally {
      this.#hearAgain()
    }
  }

  async #load(url: string): Promise<ModuleExports> {
    const { modules } = this.#options
    const factory = registeredUnder(modules, url)
    if (factory === undefined) throw new Error(`The simulation has no such module; ${listed(modules)}.`)
    const exports = await withSystem(this.#system, () => factory(this.#surroundings))
    this.#loaded.set(url, exports)
    this.#send(() => this.#events.onModule(url))
    return exports
  }

  #call(
    job: ThreadJob,
    restMs: number,
    url: string,
    exports: ModuleExports,
    name: string | undefined,
    args: readonly unknown[],
  ): void {
    if (name === undefined) return this.#finish(job, okAnswer(functionsOf(exports)))
    const target = Object.hasOwn(exports, name) ? exports[name] : undefined
    if (typeof target !== 'function') return this.#finish(job, refusedAnswer(functionUnknown(url, name)))
    if (job.isRun !== true && job.wanted !== 'items' && isGeneratorFunction(target))
      return this.#finish(job, generatorAnswer())
    if (job.isRun === true && this.#cancelled.includes(job)) return this.#onCancel(job)
    this.#current = job
    try {
      withSystem(this.#system, () => {
        if (job.isRun === true) this.#replayerFor(job, exports, args).start(target as () => unknown)
        else {
          const result: unknown = Reflect.apply(target, undefined, args)
          void this.#finishWith(job, job.wanted === 'items' ? job.running.stream(result) : result)
        }
      })
    } catch (error) {
      this.#finish(job, thrownAnswer(error, job.running))
    } finally {
      this.#current = undefined
    }
    if (restMs > 0 && !this.#isEnded) this.#compute(restMs, () => undefined)
  }

  #replayerFor(job: ThreadJob, exports: ModuleExports, args: readonly unknown[]): ThreadExecution {
    job.replayer = executionOf(historyOf(args), {
      warmRuns: this.#warmRuns,
      crypto: { randomBytes: (length) => Uint8Array.from({ length }, () => this.#options.random.below(256)) },
      system: this.#system,
      clock: this.#clock,
      exportNameOf: (target) => functionsOf(exports).find((name) => exports[name] === target),
      exportNamed: (name) => exports[name],
      send: (message) => {
        const bytes = encodeMessage(message)
        this.#send(() => this.#events.onRunMessage?.(job.id, bytes))
      },
      rehearse: (step, call) => {
        this.#rehearsalStep = step
        withSystem(this.#system, call)
        this.#rehearsalStep = undefined
      },
      abortJob: () => job.running.cancel(),
      onEnd: (end) => this.#finish(job, okAnswer(end)),
    })
    job.running.run = job.replayer
    for (const [told, message] of this.#told)
      if (told === job) job.replayer.onMessage(decodeMessage(message) as ToReplayer)
    return job.replayer
  }

  async #finishWith(job: ThreadJob, result: unknown): Promise<void> {
    try {
      this.#finish(job, okAnswer(await result))
    } catch (error) {
      this.#finish(job, thrownAnswer(error, job.running))
    }
  }

  #finish(job: ThreadJob, { status, reply }: Answer): void {
    if (!job.isOver) this.#answer(job, status, reply)
  }

  #answer(job: ThreadJob, status: JobStatus, reply: Uint8Array): void {
    job.isOver = true
    job.running.finish()
    this.#send(() => {
      this.#jobs.delete(job.id)
      this.#events.onResult(job.id, status, reply)
    })
  }

  #send(one: () => void): void {
    if (this.#isEnded) return
    if (this.#outgoing.push(one) === 1 && this.#computing === 0) this.#turnSoon()
  }

  #flush(): void {
    const outgoing = this.#outgoing
    this.#outgoing = []
    for (const one of outgoing) one()
  }
}

function functionsOf(exports: ModuleExports): readonly string[] {
  return Object.keys(exports).filter((key) => typeof exports[key] === 'function')
}

function noSystem(): never {
  throw new CardumenError('closed', 'This thread belongs to no member, so its jobs have no system.')
}
