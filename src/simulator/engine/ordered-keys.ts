/**
 * A set of keys, ordered by their UTF-8 bytes. This is the order of code points, which differs from JavaScript's string
 * order.
 *
 * It is a sorted array. Insertion moves the keys behind the new one, which is cheaper than a tree for the few thousand
 * keys of a simulated system.
 */
import { firstNotBefore } from '../binary-search.ts'

export class OrderedKeys {
  readonly #keys: string[] = []

  /** Adds a key that is not in the set yet. */
  add(key: string): void {
    this.#keys.splice(this.#firstFrom(key), 0, key)
  }

  /** Removes a key; does nothing if it is missing. */
  remove(key: string): void {
    const place = this.#firstFrom(key)
    if (this.#keys[place] === key) this.#keys.splice(place, 1)
  }

  /** Returns at most `countMax` keys that start with `prefix` and are greater than `after`, if given. */
  under(prefix: string, after: string | undefined, countMax: number): readonly string[] {
    const isAfterLater = after !== undefined && compareKeys(after, prefix) >= 0
    let place = this.#firstFrom(isAfterLater ? after : prefix)
    if (isAfterLater && this.#keys[place] === after) place++
    const found: string[] = []
    for (; found.length < countMax; place++) {
      const key = this.#keys[place]
      if (key === undefined || !key.startsWith(prefix)) break
      found.push(key)
    }
    return found
  }

  #firstFrom(key: string): number {
    return firstNotBefore(this.#keys, (each) => compareKeys(each, key) < 0)
  }
}

/** Compares two well-formed strings by code points; returns a negative number, 0 or a positive number. */
function compareKeys(left: string, right: string): number {
  const length = Math.min(left.length, right.length)
  for (let index = 0; index < length; index++) {
    const difference = rank(left.charCodeAt(index)) - rank(right.charCodeAt(index))
    if (difference !== 0) return difference
  }
  return left.length - right.length
}

/** Surrogates encode the highest code points, but as UTF-16 units they are below U+E000. */
function rank(unit: number): number {
  return unit >= 0xd800 && unit <= 0xdfff ? unit + 0x10000 : unit
}
