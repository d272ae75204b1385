/**
 * Options of a pool, with their checks and default values.
 *
 * Every option has a default. Invalid values are refused before any thread is started.
 */
import type { Transferable } from 'node:worker_threads'
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkCount, checkOptionNames } from '../../base/option-checks.ts'
import type { ProgressOptions } from '../sending/function-output.ts'
import type { AsyncWaitOptions } from '../waiting/wait-options.ts'
import { usableThreads } from '../../os/container.ts'

/** Most threads in one pool. */
const threadsOfPoolMax = 256
/** Default for `queueMax`. */
const queueMaxDefault = 65_536
/** Default for `idleMs`. */
const idleMsDefault = 10_000
/** Highest value of `concurrency`. */
const concurrencyMax = 1_024
/** Lowest number of slots for tasks that threads can take; a power of two. Further tasks wait in the pool. */
const slotsMin = 256
const slotsMax = 4_096

/** The options of a `Pool`. */
export interface PoolOptions {
  /** The names of the threads begin with this name. */
  readonly name?: string
  /**
   * Fixed number of threads. If this, `threadsMin` and `threadsMax` are all left out, there is one thread per
   * processor.
   */
  readonly threads?: number
  /** Number of threads that are kept even when idle; may be 0. */
  readonly threadsMin?: number
  /** Highest number of threads, reached when there are enough tasks. */
  readonly threadsMax?: number
  /** How long an idle thread beyond `threadsMin` is kept. */
  readonly idleMs?: number
  /** Most tasks that may wait. Further ones are refused with `try-again`. */
  readonly queueMax?: number
  /**
   * Asynchronous functions that one thread may run at once. Keep it at 1 unless they spend most of their time waiting.
   */
  readonly concurrency?: number
  /** Memory limit of each thread. A thread that exceeds it is ended, and its task fails with `thread-exited`. */
  readonly memoryMegabytesMax?: number
}

/** Options of one task. `timeoutMs` starts when the task is submitted, not when it begins. */
export interface TaskOptions extends AsyncWaitOptions, ProgressOptions {
  /** Buffers and ports that are transferred to the thread instead of copied; the caller can no longer use them. */
  readonly transfer?: readonly Transferable[]
}

export interface PoolSettings {
  readonly name: string
  readonly threadsMin: number
  readonly threadsMax: number
  readonly idleMs: number
  readonly queueMax: number
  readonly concurrency: number
  readonly memoryMegabytesMax: number | undefined
  readonly slots: number
}

/** @throws CardumenError `option-invalid` */
export function settingsOf(options: PoolOptions): PoolSettings {
  checkOptionNames('Pool', options, [
    'name',
    'threads',
    'threadsMin',
    'threadsMax',
    'idleMs',
    'queueMax',
    'concurrency',
    'memoryMegabytesMax',
  ])
  const { name = 'pool', threads, memoryMegabytesMax } = options
  if (threads !== undefined && (options.threadsMin ?? options.threadsMax) !== undefined)
    throw new CardumenError(
      'option-invalid',
      'The option threads sets a fixed size; it cannot be combined with threadsMin or threadsMax.',
    )
  checkCount('threadsMin', options.threadsMin ?? 0, 0, threadsOfPoolMax)
  const threadsMax = threads ?? options.threadsMax ?? processors(options)
  const threadsMin = threads ?? options.threadsMin ?? threadsMax
  const { concurrency = 1, idleMs = idleMsDefault, queueMax = queueMaxDefault } = options
  checkCount(threads === undefined ? 'threadsMax' : 'threads', threadsMax, 1, threadsOfPoolMax)
  checkCount('threadsMin', threadsMin, 0, threadsMax)
  checkCount('concurrency', concurrency, 1, concurrencyMax)
  checkCount('idleMs', idleMs, 1, 2 ** 31 - 1)
  checkCount('queueMax', queueMax, 1, 2 ** 31 - 1)
  if (memoryMegabytesMax !== undefined) checkCount('memoryMegabytesMax', memoryMegabytesMax, 16, 1_048_576)
  return {
    name,
    threadsMin,
    threadsMax,
    idleMs,
    queueMax,
    concurrency,
    memoryMegabytesMax,
    slots: Math.min(slotsMax, Math.max(slotsMin, 2 ** Math.ceil(Math.log2(2 * threadsMax * concurrency)))),
  }
}

/** Default for `threadsMax`: one thread per processor, but no fewer than `threadsMin`. */
function processors({ threadsMin = 1 }: PoolOptions): number {
  return Math.max(1, threadsMin, usableThreads())
}
