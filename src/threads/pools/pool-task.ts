/**
 * One task of a pool, from `run` to its result: the request, its promise, and the timer and signal that can end it
 * early.
 *
 * A task ends only once, and then releases its timer and signal. The pool keeps track of where the task is and whether
 * a thread has begun it.
 */
import type { WantedOutput } from '../../platform/workers.ts'
import type { PackedArguments } from '../sending/arguments.ts'
import { copyOfArguments } from './argument-copy.ts'
import type { TaskOptions } from './pool-options.ts'
import { nothing } from './task-board.ts'

/** Longest delay of Node's timers, 24 days. Longer timeouts are treated as none. */
const timerMsMax = 2 ** 31 - 1

export class PoolTask {
  readonly name: string
  values: readonly unknown[]
  options: TaskOptions
  /** The task's slot on the board; `nothing` before it is published and after its thread has finished it. */
  slot: number = nothing
  /**
   * The arguments, if they must be sent as a message. Otherwise they are in the slot, and the thread that takes the
   * slot begins the task.
   */
  packed: PackedArguments | undefined
  /** The arguments have been sent to the thread that asked for them. */
  isSent = false
  isDone = false
  /** If output is wanted, the last of the values is the port for it. */
  wanted: WantedOutput | undefined
  readonly #resolve: (value: unknown) => void
  #hasOwnArguments = false
  #timer: NodeJS.Timeout | undefined
  #onAbort: (() => void) | undefined

  constructor(name: string, values: readonly unknown[], options: TaskOptions, resolve: (value: unknown) => void) {
    this.name = name
    this.values = values
    this.options = options
    this.#resolve = resolve
  }

  /**
   * Call this before the caller gets control again, unless the arguments are in the task's slot by then.
   * @throws CardumenError `cannot-travel`
   */
  copyArguments(): void {
    if (this.#hasOwnArguments) return
    this.#hasOwnArguments = true
    const { values, options } = this
    if (options.transfer === undefined && !values.some((value) => typeof value === 'object')) return
    const copy = copyOfArguments({ values, transfer: options.transfer ?? [] })
    this.values = copy.values
    if (options.transfer !== undefined) this.options = { ...options, transfer: copy.transfer }
  }

  watch(onTimeout: () => void, onAbort: () => void): void {
    const { timeoutMs, signal } = this.options
    if (timeoutMs !== undefined && timeoutMs <= timerMsMax) this.#timer = setTimeout(onTimeout, timeoutMs)
    if (signal === undefined) return
    this.#onAbort = onAbort
    signal.addEventListener('abort', onAbort)
  }

  succeed(value: unknown): void {
    this.#end()
    this.#resolve(value)
  }

  fail(error: Error): void {
    this.#end()
    this.#resolve(withCallSite(error))
  }

  #end(): void {
    this.isDone = true
    if (this.#timer !== undefined) clearTimeout(this.#timer)
    if (this.#onAbort !== undefined) this.options.signal?.removeEventListener('abort', this.#onAbort)
  }
}

/** Works like `answerOf`, but appends the awaiting code to the stack, which may be that of the function's own error. */
async function withCallSite(error: Error): Promise<never> {
  await Promise.resolve()
  await Promise.resolve()
  const site = { stack: '' }
  Error.captureStackTrace(site, withCallSite)
  error.stack += String(site.stack).replace(/^.*/, '')
  throw error
}

/**
 * Tasks that wait in the pool, in order of arrival.
 *
 * A set keeps this order and removes a cancelled task from the middle in constant time. One iterator is kept across
 * calls, since a new one would have to skip everything that was removed before.
 */
export class TaskBacklog {
  readonly #tasks = new Set<PoolTask>()
  #next = this.#tasks.values()

  get size(): number {
    return this.#tasks.size
  }

  add(task: PoolTask): void {
    this.#tasks.add(task)
  }

  /** Removes and returns the oldest task, or undefined if there is none. */
  take(): PoolTask | undefined {
    if (this.#tasks.size === 0) return undefined
    let next = this.#next.next()
    if (next.done === true) {
      this.#next = this.#tasks.values()
      next = this.#next.next()
    }
    if (next.done === true) return undefined
    this.#tasks.delete(next.value)
    return next.value
  }

  /** Returns false if the task is not in the backlog. */
  remove(task: PoolTask): boolean {
    return this.#tasks.delete(task)
  }

  all(): PoolTask[] {
    return [...this.#tasks]
  }
}
