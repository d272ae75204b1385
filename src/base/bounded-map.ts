/**
 * Size limits for caches, so that a long-running process does not grow without end. When a `BoundedMap` is full, the
 * entry that was added first is evicted. Reading an entry does not renew it; to do that, delete it and set it again.
 */

export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #sizeMax: number
  /**
   * Points at the oldest key. It is kept between evictions, because in V8 a new iterator would have to step over the
   * empty slots of all entries that were evicted before.
   */
  #oldest: Iterator<Key, undefined> | undefined

  constructor(sizeMax: number) {
    super()
    this.#sizeMax = sizeMax
  }

  override set(key: Key, value: Value): this {
    super.set(key, value)
    if (this.size > this.#sizeMax) super.delete((this.#oldest ??= this.keys()).next().value as Key)
    return this
  }

  /** The built-in would insert without `set`, and so exceed the bound. The same holds for `getOrInsertComputed`. */
  override getOrInsert(key: Key, value: Value): Value {
    return this.getOrInsertComputed(key, () => value)
  }

  override getOrInsertComputed(key: Key, compute: (key: Key) => Value): Value {
    if (this.has(key)) return this.get(key) as Value
    const value = compute(key)
    this.set(key, value)
    return value
  }

  /** Drops the iterator, as `clear` does. An idle iterator keeps alive every hash table that V8 replaces in the map. */
  override delete(key: Key): boolean {
    this.#oldest = undefined
    return super.delete(key)
  }

  override clear(): void {
    this.#oldest = undefined
    super.clear()
  }
}

/**
 * Applies the same limit to a plain `Set` or `Map`, as in the state of a protocol's state machine, which must be plain
 * data. Call it after adding.
 */
export function evictOldest<Key>(keys: Set<Key> | Map<Key, unknown>, sizeMax: number): void {
  while (keys.size > sizeMax) keys.delete(keys.keys().next().value as Key)
}
