/**
 * Deletes rows that a member has given up, as soon as the engine allows. They are under its lease, so they would
 * otherwise name it as an owner for as long as it lives.
 */
import type { Cancel, Clock } from '../platform/clock.ts'
import type { Condition, Engine, Entry } from '../platform/engine.ts'
import { equalBytes } from '../base/bytes.ts'
import { isCardumenError } from '../base/cardumen-error.ts'
import { engineOutage } from '../base/temporary-errors.ts'

const deleteRetryDelayMs = 500

interface Rows {
  /** Holds as long as no other owner has written them. */
  readonly condition: Condition
  readonly keys: readonly string[]
}

export class AbandonedRows {
  readonly #engine: Engine
  readonly #clock: Clock
  /** At most as many as were given up while the engine was unavailable. */
  readonly #waiting = new Map<string, Rows>()
  #cancelDeleting: Cancel | undefined
  #isClosed = false

  constructor(engine: Engine, clock: Clock) {
    this.#engine = engine
    this.#clock = clock
  }

  /** Whether a row with this value waits to be deleted. */
  has({ key, value }: Pick<Entry, 'key' | 'value'>): boolean {
    return [...this.#waiting.values()].some(
      ({ condition }) => condition.key === key && condition.kind === 'value' && equalBytes(condition.equals, value),
    )
  }

  async delete(rows: Rows): Promise<void> {
    try {
      await this.#delete(rows)
    } catch (error) {
      this.deleteLater(rows)
      throw error
    }
  }

  deleteLater(rows: Rows): void {
    this.#waiting.set(JSON.stringify(rows), rows)
    this.#deleteSoon()
  }

  /** @throws CardumenError what the engine throws. */
  async deleteAll(): Promise<void> {
    for (const [id, rows] of [...this.#waiting]) {
      if (this.#waiting.get(id) === rows) await this.#delete(rows)
      if (this.#waiting.get(id) === rows) this.#waiting.delete(id)
    }
  }

  close(): void {
    this.#isClosed = true
    this.#cancelDeleting?.()
  }

  async #delete({ condition, keys }: Rows): Promise<void> {
    await this.#engine.transact({ conditions: [condition], then: keys.map((key) => ({ kind: 'delete', key })) })
  }

  #deleteSoon(): void {
    if (this.#isClosed || this.#cancelDeleting !== undefined) return
    this.#cancelDeleting = this.#clock.after(deleteRetryDelayMs, () => void this.#onDue(), { background: true })
  }

  async #onDue(): Promise<void> {
    let isOver = false
    try {
      await this.deleteAll()
    } catch (error) {
      this.#engine.background.report('delete rows that it has given up', error, engineOutage)
      isOver = isCardumenError(error, 'closed')
    }
    this.#cancelDeleting = undefined
    if (this.#waiting.size > 0 && !isOver) this.#deleteSoon()
  }
}
