/**
 * Records the operations of clients as a history, with the invocation and the completion of each call.
 *
 * The important decision is how to record an error. An error that certainly came before the effect is recorded as
 * `fail`. Every other error is `info`, because the operation may have taken effect. A process whose last operation is
 * `info` must not act again, so its client continues under a new process number and keeps its name.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import type { HistoryEvent } from './read-history.ts'
import type { Json } from './history-values.ts'

/** An operation that a client is about to perform. */
export interface Invocation {
  readonly f: string
  readonly key?: Json
  readonly value?: Json
}

/** How an operation that threw is recorded: without effect, or with an unknown one. */
export type Completion = 'fail' | 'info'

/** The largest number of operations in one recorder; more are rejected with `too-large`. */
export const recordedOperationsMax = 1_000_000

/** Records the operations of clients as a history that the checkers can judge. */
export class HistoryRecorder {
  readonly #nowMs: () => number
  readonly #events: HistoryEvent[] = []
  /** The current process number of each client. */
  readonly #processes = new Map<number | string, number>()
  readonly #busy = new Set<number | string>()
  #nextProcess = 0
  #operations = 0
  #time = 0

  /**
   * @param nowMs - the clock for the history's times, in milliseconds. If it runs backwards, the recorded time stands
   * still.
   */
  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /**
   * The events in the order in which they were recorded. `JSON.stringify` of each event is one line of a history file.
   */
  get events(): readonly HistoryEvent[] {
    return this.#events
  }

  /**
   * Runs one operation of a client and returns its result or throws its error. A client runs one operation at a time.
   *
   * The completion records the result if it is JSON, or the value of the invocation if the result is undefined.
   * `decide` classifies errors; by default a CardumenError with executed `no` is `fail`, and any other error is `info`.
   * If an operation reports a mismatch as a result (such as a compare-and-set that returns false), throw an error
   * instead, so that it is recorded as `fail`.
   */
  async record<Result extends Json | undefined | void>(
    client: number | string,
    asked: Invocation,
    run: () => Promise<Result>,
    decide: (error: unknown) => Completion = completionOf,
  ): Promise<Result> {
    this.#begin(client)
    const process = this.#processes.getOrInsertComputed(client, () => this.#nextProcess++)
    const write = (type: HistoryEvent['type'], value: Json = asked.value ?? null): void => {
      this.#time = Math.max(this.#time, this.#nowMs())
      const event = { index: this.#events.length, time: this.#time, process, client: String(client), type, f: asked.f }
      this.#events.push(asked.key === undefined ? { ...event, value } : { ...event, key: asked.key, value })
    }
    write('invoke')
    try {
      const result = await run()
      write('ok', result as Json | undefined)
      return result
    } catch (error) {
      const completion = decide(error)
      write(completion)
      if (completion === 'info') this.#processes.delete(client)
      throw error
    } finally {
      this.#busy.delete(client)
    }
  }

  #begin(client: number | string): void {
    if (this.#busy.has(client))
      throw new CardumenError(
        'option-invalid',
        `Client ${client} already has an operation in progress; each client runs one at a time.`,
      )
    if (this.#operations >= recordedOperationsMax)
      throw new CardumenError('too-large', `The history is full: it has ${recordedOperationsMax} operations.`)
    this.#operations++
    this.#busy.add(client)
  }
}

function completionOf(error: unknown): Completion {
  return isCardumenError(error) && error.executed === 'no' ? 'fail' : 'info'
}
