/** The lanes of one queue, by priority and then in the order of their turns. A claim looks only at the first few. */
import { Lane, runsMax } from './lane.ts'
import type { ReadyKey } from './rows.ts'

/** However many lanes a queue has, they share the capacity of this many full lanes. */
const fullLanesMax = 4

export class Lanes {
  readonly #ordered: Lane[] = []
  readonly #byPrefix = new Map<string, Lane>()
  readonly #countOfModule = new Map<string, number>()

  get size(): number {
    return this.#ordered.length
  }

  get ordered(): readonly Lane[] {
    return this.#ordered
  }

  get modules(): string[] {
    return [...this.#countOfModule.keys()]
  }

  get(prefix: string): Lane | undefined {
    return this.#byPrefix.get(prefix)
  }

  /** Returns the run's lane, creating it if necessary. */
  open(ready: ReadyKey, start: 'empty' | 'unread'): Lane {
    const known = this.get(ready.lanePrefix)
    if (known !== undefined) return known
    const lane = new Lane(ready, start, () => runsMax * Math.min(1, fullLanesMax / this.size))
    this.#ordered.splice(this.#endOf(lane.priority), 0, lane)
    this.#byPrefix.set(lane.prefix, lane)
    this.#countOfModule.set(lane.module, (this.#countOfModule.get(lane.module) ?? 0) + 1)
    return lane
  }

  /** Yields this lane, and those of its module with lower priorities. */
  *from(lane: Lane): Generator<Lane> {
    for (let index = this.#ordered.indexOf(lane); index < this.size; index++) {
      const later = this.#ordered[index] as Lane
      if (later.module === lane.module) yield later
    }
  }

  /** Puts the lane behind the others of its priority, or drops it if it is empty. */
  endTurn(lane: Lane): void {
    if (lane.isEmpty) return this.#drop(lane)
    const index = this.#ordered.indexOf(lane)
    const end = this.#endOf(lane.priority)
    this.#ordered.copyWithin(index, index + 1, end)
    this.#ordered[end - 1] = lane
  }

  dropEmpty(): void {
    for (const lane of this.#ordered.filter(({ isEmpty }) => isEmpty)) this.#drop(lane)
  }

  #drop(lane: Lane): void {
    this.#ordered.splice(this.#ordered.indexOf(lane), 1)
    this.#byPrefix.delete(lane.prefix)
    const left = (this.#countOfModule.get(lane.module) ?? 0) - 1
    if (left > 0) this.#countOfModule.set(lane.module, left)
    else this.#countOfModule.delete(lane.module)
  }

  /** The index of the first lane with a lower priority. */
  #endOf(priority: number): number {
    const index = this.#ordered.findIndex((lane) => lane.priority > priority)
    return index < 0 ? this.size : index
  }
}
