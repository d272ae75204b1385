/**
 * Lets one process at a time convert. It rewrites the row `conversion` with its progress, and its writes have that row's
 * revision as a condition. The others wait, and take over if the row stands still. This needs no lease, so a thin client
 * can do it too.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Revision } from '../../../base/identifiers.ts'
import type { Signal } from '../../../base/signal.ts'
import { attempt } from '../../../base/thrown.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { conversionKey } from '../../../platform/carried-runs.ts'
import type { Clock } from '../../../platform/clock.ts'
import type { Condition, Engine, Entry, Transaction } from '../../../platform/engine.ts'
import type { QueueChange } from '../../../platform/run-store.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'

const pollMs = 100
const timeoutMsFirst = 5_000

/** How many runs and parts have moved, and how many other rows were removed. */
export type ConversionProgress = Readonly<Record<'runs' | 'parts' | 'removed', number>>

export interface ConversionOptions {
  readonly engine: Engine
  readonly clock: Clock
  readonly signal?: Signal | undefined
  /** Called often, also while another process converts. */
  readonly onProgress: (progress: ConversionProgress) => void
  readonly warn: (text: string) => void
}

export class ConversionFence {
  readonly #options: ConversionOptions
  #revision = 0 as Revision
  #progress: ConversionProgress = { runs: 0, parts: 0, removed: 0 }
  #timeoutMs = timeoutMsFirst

  constructor(options: ConversionOptions) {
    this.#options = options
  }

  /** Resolves to false if nothing is left to convert. @throws CardumenError `not-owner` if another process was faster. */
  async take(): Promise<boolean> {
    const { engine, clock, signal } = this.#options
    let changedAtMs = clock.now()
    for (;;) {
      const entry = await engine.get(conversionKey)
      if (entry === undefined) return false
      if (entry.revision !== this.#revision) {
        changedAtMs = clock.now()
        this.#onRow(entry)
      }
      if (entry.value.length === 0 || clock.now() - changedAtMs >= this.#timeoutMs) break
      await sleep(clock, pollMs, signal)
    }
    await this.renew()
    // Slow processes would otherwise keep interrupting each other.
    this.#timeoutMs *= 2
    return true
  }

  /** @throws CardumenError `not-owner` after a takeover, as do the methods below; `cancelled`. */
  async renew(counter: keyof ConversionProgress = 'runs', added = 0): Promise<void> {
    const { engine, signal, onProgress } = this.#options
    if (signal?.aborted === true)
      throw new CardumenError('cancelled', 'The conversion was cancelled.', { cause: signal.reason })
    this.#progress = { ...this.#progress, [counter]: this.#progress[counter] + added }
    const put = { kind: 'put', key: conversionKey, value: encodeRow(this.#progress) } as const
    const { succeeded, revision } = await engine.transact({ conditions: this.#conditions, then: [put] })
    if (!succeeded) throw new CardumenError('not-owner', 'Another process has taken over the conversion.')
    this.#revision = revision
    onProgress(this.#progress)
  }

  async commit(transactions: readonly Transaction[]): Promise<void> {
    const conditions = this.#conditions
    const results = await Promise.all(
      transactions.map((each) => this.#options.engine.transact({ ...each, conditions })),
    )
    const refused = transactions.find((_, index) => results[index]?.succeeded !== true)
    if (refused === undefined) return
    await this.renew()
    const message = `The run store already has one of the runs from ${refused.then[0]?.key} on; restore the state from a backup.`
    throw new CardumenError('state-damaged', message)
  }

  async changeQueue(id: string, change: QueueChange): Promise<void> {
    await this.#options.engine.runs.changeQueue(id, change, this.#conditions)
    // If the change was refused, so is the renewal.
    await this.renew()
  }

  /** Opens the system to all processes. */
  finish(): Promise<void> {
    return this.commit([{ then: [{ kind: 'delete', key: conversionKey }] }])
  }

  get #conditions(): readonly Condition[] {
    return [{ kind: 'revision', key: conversionKey, equals: this.#revision }]
  }

  #onRow(entry: Entry): void {
    this.#revision = entry.revision
    this.#progress = { ...this.#progress, ...attempt(() => decodeRow(entry)) }
    this.#options.onProgress(this.#progress)
  }
}
