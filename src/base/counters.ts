/**
 * Keeps a count for each string key. A key is dropped when its count falls to zero, so the memory in use does not grow
 * with the number of keys that have ever been counted.
 */
export class Counters {
  readonly #counts = new Map<string, number>()

  of(key: string): number {
    return this.#counts.get(key) ?? 0
  }

  add(key: string, change: number): void {
    const count = this.of(key) + change
    if (count > 0) this.#counts.set(key, count)
    else this.#counts.delete(key)
  }

  keys(): Iterable<string> {
    return this.#counts.keys()
  }
}
