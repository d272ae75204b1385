/** Bounds for caches. The entry that was added first is evicted first; to renew an entry, delete it and set it again. */

export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #sizeMax: number
  /** Kept between evictions, because a new iterator has to step over the slots of all earlier ones. */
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

  /** Drops the iterator, as `clear` does: while it rests, it retains every table that the map replaces. */
  override delete(key: Key): boolean {
    this.#oldest = undefined
    return super.delete(key)
  }

  override clear(): void {
    this.#oldest = undefined
    super.clear()
  }
}

/** Bounds a set, or a map in the state of a machine, which must be plain data. Call it after adding. */
export function evictOldest<Key>(keys: Set<Key> | Map<Key, unknown>, sizeMax: number): void {
  while (keys.size > sizeMax) keys.delete(keys.keys().next().value as Key)
}
