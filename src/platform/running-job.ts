/**
 * The link between a function that is executing and its caller on another thread or in another process. It holds the
 * function's abort signal, and sends what the function produces before its result: the items that a generator yields,
 * and reports of progress. Jobs, tasks of a pool, threads, processes and the simulator all use it, each with its own
 * `JobOutput` as the transport.
 *
 * Items have flow control. Only a limited number may be unread, which is the sender's *credit*, so a slow reader pauses
 * the generator. Progress cannot work that way, since a synchronous function never gets to see an acknowledgement. It
 * is rate-limited instead: reports may be dropped, but the latest always arrives.
 */
import { CardumenError } from '../base/cardumen-error.ts'
import { itemsOf } from '../base/generator-call.ts'
import { type Signal, type SignalSource, signalSource } from '../base/signal.ts'
import { asError, fieldOf, isThenable } from '../base/thrown.ts'
import type { Cancel } from './clock.ts'
import type { HasOutput } from './run-output.ts'

/** `found` comes before an item of a job whose generator has imported files that its caller must compare. */
export type OutputKind = 'item' | 'progress' | 'found'

export interface JobOutput {
  readonly clock: { now(): number; soon(run: () => void): void; after(delayMs: number, run: () => void): Cancel }
  /**
   * Sends at once, since the function may not return to the event loop. Throws if the value cannot be sent.
   * @returns its size in bytes, if that is known
   */
  send(kind: OutputKind, value: unknown): number | void
  /** The generator waits for its reader. */
  onPause?(): void
}

/** Time that a function has to finish after its caller has given up. Its thread is ended after that. */
export const overtimeMs = 1_000
/** Items that are sent before the reader has taken any. */
const itemsAheadMax = 32
/** Items of a job wait in its member, outside the memory limit of the thread, so their size is limited too. */
const bytesAheadMax = 8_388_608
/** A burst of this many progress reports is sent whole; after that, one in each interval. */
export const reportsInBurstMax = 128
const reportIntervalMs = 10
/** After this long, a thread returns to its event loop, so that other jobs run and a cancellation arrives. */
export const turnMsMax = 5

export class RunningJob {
  /** Set if `stream` failed because an item could not be sent, and not because the generator threw. */
  hasUnsendableItem = false
  /** Set if the job executes a durable run, which then takes its progress. */
  run: HasOutput | undefined
  #output: JobOutput | undefined
  #source: SignalSource | undefined
  #isCancelled = false
  /** The sizes of the items that the reader has not taken yet. */
  readonly #ahead: number[] = []
  #aheadBytes = 0
  #resume: (() => void) | undefined
  /**
   * The state of the rate limit: the time by which all reports so far would have been sent, at one in each interval.
   */
  #reportsDueMs: number | undefined
  #heldReport: { value: unknown; readonly cancel: Cancel } | undefined

  /** @param output - left out if the caller wants only the result. */
  constructor(output?: JobOutput) {
    this.#output = output
  }

  /** Created on first use, since most jobs never ask for it. */
  get signal(): Signal {
    this.#source ??= signalSource()
    if (this.#isCancelled) this.#source.abort()
    return this.#source.signal
  }

  cancel(): void {
    this.#isCancelled = true
    this.#output = undefined
    this.#source?.abort()
    this.#resume?.()
  }

  /** Call this when the reader has taken an item. */
  grant(): void {
    this.#aheadBytes -= this.#ahead.shift() ?? 0
    if (this.#hasCredit) this.#resume?.()
  }

  get #hasCredit(): boolean {
    return this.#ahead.length < itemsAheadMax && this.#aheadBytes < bytesAheadMax
  }

  /** Sends the items of a function's result, and returns what the generator returns. Closes it if it ends early. */
  async stream(result: unknown): Promise<unknown> {
    try {
      return await this.#sendItems(result)
    } catch (error) {
      // A generator that stops because its signal aborted has not failed.
      if (this.#isCancelled && fieldOf(asError(error), 'name') === 'AbortError') return undefined
      throw error
    }
  }

  async #sendItems(result: unknown): Promise<unknown> {
    let returned: unknown
    const items = async function* (): AsyncGenerator {
      returned = yield* itemsOf(isThenable(result) ? await result : result)
    }
    const output = this.#output
    if (output === undefined) return undefined
    let turnStartMs = output.clock.now()
    for await (const item of items()) {
      this.hasUnsendableItem = true
      const sizeBytes = this.#output?.send('item', item) ?? 0
      this.hasUnsendableItem = false
      this.#ahead.push(sizeBytes)
      this.#aheadBytes += sizeBytes
      if (!this.#hasCredit && !this.#isCancelled) {
        output.onPause?.()
        await new Promise<void>((resolve) => (this.#resume = resolve))
      } else if (output.clock.now() - turnStartMs > turnMsMax) {
        await new Promise<void>((resolve) => output.clock.soon(resolve))
        turnStartMs = output.clock.now()
      }
      if (this.#isCancelled) break
    }
    return returned
  }

  report(value: unknown): void {
    if (this.run !== undefined) return this.run.output.report(value)
    if (this.#output === undefined) return
    const { clock } = this.#output
    const nowMs = clock.now()
    const dueMs = Math.max(nowMs, this.#reportsDueMs ?? nowMs)
    if (dueMs - nowMs < reportsInBurstMax * reportIntervalMs) {
      this.#reportsDueMs = dueMs + reportIntervalMs
      this.#takeHeldReport()
      this.#output.send('progress', value)
    } else if (this.#heldReport !== undefined) this.#heldReport.value = value
    else this.#heldReport = { value, cancel: clock.after(reportIntervalMs, () => this.#sendHeldReport()) }
  }

  /** Call this before the result is sent. Nothing is sent afterwards. */
  finish(): void {
    this.#sendHeldReport()
    this.#output = undefined
  }

  #sendHeldReport(): void {
    const held = this.#takeHeldReport()
    try {
      if (held !== undefined) this.#output?.send('progress', held.value)
    } catch {
      // The value cannot be sent. Its `report` call has already returned and cannot throw, so the report is dropped.
    }
  }

  #takeHeldReport(): { readonly value: unknown } | undefined {
    const held = this.#heldReport
    this.#heldReport = undefined
    held?.cancel()
    return held
  }
}

/** For the reader of a stream: once its signal has aborted, it does not want the items that have already arrived. */
export function throwIfCancelled(signal: Signal | undefined): void {
  if (signal?.aborted !== true) return
  throw new CardumenError('cancelled', 'The stream was cancelled by its signal.', {
    executed: 'unknown',
    cause: signal.reason,
  })
}

/** The body of a step that a job is executing now. */
export interface RunningBody {
  readonly name: string
  readonly sinceMs: number
  readonly hasTimeout: boolean
}
