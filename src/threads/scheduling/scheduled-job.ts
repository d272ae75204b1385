/**
 * One piece of work of the cooperative scheduler: a generator or an async function, which is resumed when the rule
 * chooses it.
 *
 * A generator runs only while this class steps it. An async function continues by itself after each `await`, so once
 * it is resumed it counts as running until it offers to stop, waits or ends.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { fieldOf, isThenable } from '../../base/thrown.ts'

/** `yield` offers to stop; `yield promise` waits for the promise and returns its value. */
export type GeneratorWork<Result> = () => Generator<unknown, Result, never>
/** Work for a `CooperativeScheduler`, written as an async function. */
export type AsyncWork<Result> = (turn: WorkTurn) => Promise<Result>
/** What a `CooperativeScheduler` runs: a generator or an async function. */
export type Work<Result = unknown> = GeneratorWork<Result> | AsyncWork<Result>

/**
 * How an async function communicates with the scheduler. Use it only while the function is running, and make one call
 * at a time.
 */
export interface WorkTurn {
  /** Offers to stop here. Resolves when the work may continue. */
  offer(): Promise<void>
  /** Lets other work run until the promise has settled and this work is chosen again. */
  waitAsync<Value>(promise: PromiseLike<Value>): Promise<Value>
}

export interface Reports {
  /** Returns whether the task may continue immediately. */
  onOffer(task: number): boolean
  /** Like `onOffer`, for a task that continues after the event loop has run. */
  onBegin(task: number): boolean
  onWait(task: number): void
  onWoken(task: number): void
  onEnded(task: number): void
  /** Lets the event loop run if it is due; otherwise returns undefined. */
  letEventLoopRun(): Promise<void> | undefined
}

/** The value or error with which a generator is resumed. */
type Resumption = { readonly value: unknown } | { readonly error: unknown }

const nothing: Resumption = { value: undefined }

export class ScheduledJob {
  readonly task: number
  readonly outcome = Promise.withResolvers<unknown>()
  readonly #work: Work
  readonly #reports: Reports
  readonly #turn: WorkTurn
  #generator: Generator<unknown, unknown, unknown> | undefined
  #resumption = nothing
  /** Resumes an async function that waits to be chosen. */
  #resumeAsync: (() => void) | undefined
  #hasStarted = false
  #isMidSlice = false
  #isRunningAsync = false
  #hasEnded = false

  constructor(task: number, work: Work, reports: Reports) {
    this.task = task
    this.#work = work
    this.#reports = reports
    this.#turn = {
      offer: async () => this.#offerAsync(),
      waitAsync: async (promise) => this.#waitAsync(promise),
    }
  }

  /** Whether the work has just offered to stop and may continue in the same time slice. */
  get isMidSlice(): boolean {
    return this.#isMidSlice
  }

  /** Whether the work is an async function that is running. It reports back by itself. */
  get isRunningAsync(): boolean {
    return this.#isRunningAsync
  }

  /** Call this when the rule has chosen the work and `isRunningAsync` is false. */
  resume(): void {
    if (!this.#hasStarted) return this.#begin()
    if (this.#generator !== undefined) return this.#stepGenerator(this.#generator)
    this.#isRunningAsync = true
    this.#resumeAsync?.()
  }

  #begin(): void {
    this.#hasStarted = true
    // An async function may offer to stop before it returns its promise.
    this.#isRunningAsync = true
    // The function may throw before it returns a generator or a promise.
    try {
      const work = this.#work
      const made: unknown = typeof work === 'function' ? work(this.#turn) : undefined
      if (isGenerator(made)) {
        this.#isRunningAsync = false
        this.#generator = made
        return this.#stepGenerator(this.#generator)
      }
      if (!isThenable(made)) throw notWork()
      Promise.resolve(made).then(
        (value) => this.#end('resolve', value),
        (error: unknown) => this.#end('reject', error),
      )
    } catch (error) {
      this.#end('reject', error)
    }
  }

  #stepGenerator(generator: Generator<unknown, unknown, unknown>): void {
    const resumption = this.#resumption
    this.#resumption = nothing
    try {
      const step = 'error' in resumption ? generator.throw(resumption.error) : generator.next(resumption.value)
      const { value } = step
      if (step.done === true) this.#end('resolve', value)
      else if (isThenable(value)) this.#waitInGenerator(value)
      else this.#isMidSlice = this.#reports.onOffer(this.task)
    } catch (error) {
      this.#end('reject', error)
    }
  }

  #waitInGenerator(promise: PromiseLike<unknown>): void {
    this.#isMidSlice = false
    this.#reports.onWait(this.task)
    const wake = (resumption: Resumption): void => {
      this.#resumption = resumption
      this.#reports.onWoken(this.task)
    }
    // `Promise.resolve` ensures that even a foreign thenable settles only once.
    Promise.resolve(promise).then(
      (value) => wake({ value }),
      (error: unknown) => wake({ error }),
    )
  }

  async #offerAsync(): Promise<void> {
    this.#checkRunning()
    if (!this.#reports.onOffer(this.task)) return this.#suspend()
    const eventLoopTurn = this.#reports.letEventLoopRun()
    if (eventLoopTurn === undefined) return
    await eventLoopTurn
    if (this.#hasEnded) return
    if (!this.#reports.onBegin(this.task)) return this.#suspend()
  }

  async #waitAsync<Value>(promise: PromiseLike<Value>): Promise<Value> {
    this.#checkRunning()
    const resumed = this.#suspend()
    this.#reports.onWait(this.task)
    // The work may have ended without awaiting this promise.
    const wake = (): void => {
      if (!this.#hasEnded) this.#reports.onWoken(this.task)
    }
    const settling = Promise.resolve(promise)
    settling.then(wake, wake)
    await resumed
    return settling
  }

  #suspend(): Promise<void> {
    this.#isRunningAsync = false
    return new Promise((resolve) => {
      this.#resumeAsync = resolve
    })
  }

  #checkRunning(): void {
    if (this.#isRunningAsync) return
    throw new CardumenError(
      'thread-state',
      'Work can call offer() and waitAsync() only while it is running, and only one at a time.',
    )
  }

  #end(how: 'resolve' | 'reject', result: unknown): void {
    this.#isRunningAsync = false
    this.#hasEnded = true
    this.#reports.onEnded(this.task)
    this.outcome[how](result)
  }
}

function isGenerator(value: unknown): value is Generator<unknown, unknown, unknown> {
  return typeof value === 'object' && value !== null && typeof fieldOf(value, 'throw') === 'function'
}

function notWork(): CardumenError {
  return new CardumenError(
    'option-invalid',
    'The work is neither a generator function (function*) nor an async function.',
  )
}
