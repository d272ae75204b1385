/**
 * A counter in a store that entries of the token ring read and write with their fencing tokens. It shows what exclusion
 * is for.
 *
 * The store rejects any access with a token older than one it has seen. Each entry adds one to the value it has read,
 * so two entries that overlap with effect lose an addition. Requests may arrive late, even after their sender has died.
 */
import type { FencingToken } from './messages.ts'

export class GuardedStore {
  /** The number of accepted writes; equal to the value as long as no addition was lost. */
  accepted = 0
  value = 0
  readonly #isFenced: boolean
  #newest: FencingToken = [0, 0]

  /** @param isFenced - false only in tests that check that a violation is found. */
  constructor(isFenced = true) {
    this.#isFenced = isFenced
  }

  /** The greatest token seen; lesser ones are rejected. */
  get newest(): FencingToken {
    return this.#newest
  }

  /** Returns the value, or undefined if the token was rejected. */
  read(token: FencingToken): number | undefined {
    return this.#admits(token) ? this.value : undefined
  }

  /** Writes the value; returns false if the token was rejected. */
  write(token: FencingToken, value: number): boolean {
    if (!this.#admits(token)) return false
    this.value = value
    this.accepted++
    return true
  }

  #admits(token: FencingToken): boolean {
    const isStale = isOlder(token, this.#newest)
    if (!isStale) this.#newest = token
    return !isStale || !this.#isFenced
  }
}

export function isOlder(left: FencingToken, right: FencingToken): boolean {
  return left[0] < right[0] || (left[0] === right[0] && left[1] < right[1])
}
