/**
 * What one process remembers of the staged rows that cannot take effect yet, so that a pass need not read them again.
 *
 * A *hold* is a row that has failed for now, its *head*, with the later rows that must follow it. Only the head is tried
 * again. Once that is gone, the hold is forgotten, and its other rows are read like new ones.
 */
import type { Positions } from '../../platform/staging.ts'
import { PositionGaps } from './position-gaps.ts'

export interface HeldWrite {
  readonly position: number
  readonly partitions: readonly string[]
  /** See `Placement`. */
  readonly facts?: unknown
}

export interface Hold {
  readonly head: number
  readonly writes: HeldWrite[]
  readonly sinceMs: number
  triedAtMs: number
}

export class HeldRows {
  readonly #holds = new Set<Hold>()
  /** By partition, the writes that each hold has in it. */
  readonly #partitions = new Map<string, Map<Hold, HeldWrite[]>>()
  #gaps: PositionGaps | undefined
  #count = 0

  get count(): number {
    return this.#count
  }

  all(): Hold[] {
    return [...this.#holds]
  }

  has(hold: Hold): boolean {
    return this.#holds.has(hold)
  }

  holdsIn(partition: string): Hold[] {
    return [...(this.#partitions.get(partition)?.keys() ?? [])]
  }

  writesIn(partition: string): HeldWrite[] {
    return [...(this.#partitions.get(partition)?.values() ?? [])].flat()
  }

  /** Adds the write to a hold that it must follow. False if there is none. */
  addFollower(write: HeldWrite): boolean {
    // A row with a later position may have been committed first.
    for (const partition of write.partitions)
      for (const [hold, writes] of this.#partitions.get(partition) ?? [])
        if (writes.some(({ position }) => position < write.position)) {
          this.#enter(hold, write)
          return true
        }
    return false
  }

  /** Add the writes of a page in their order. */
  add(write: HeldWrite, nowMs: number): void {
    if (this.addFollower(write)) return
    const hold: Hold = { head: write.position, writes: [], sinceMs: nowMs, triedAtMs: nowMs }
    this.#holds.add(hold)
    this.#enter(hold, write)
  }

  forget(hold: Hold): void {
    this.#holds.delete(hold)
    this.#count -= hold.writes.length
    this.#gaps = undefined
    for (const partition of hold.writes.flatMap(({ partitions }) => partitions)) {
      const holds = this.#partitions.get(partition)
      holds?.delete(hold)
      if (holds?.size === 0) this.#partitions.delete(partition)
    }
  }

  /** The positions up to `last` that no held row has. An open transaction may still commit a row at any of them. */
  gapsUpTo(last: number): Positions[] {
    if (this.#gaps === undefined) {
      this.#gaps = new PositionGaps()
      const positions = this.all().flatMap(({ writes }) => writes.map(({ position }) => position))
      for (const position of positions.sort((left, right) => left - right)) this.#gaps.add(position)
    }
    return this.#gaps.upTo(last)
  }

  #enter(hold: Hold, write: HeldWrite): void {
    hold.writes.push(write)
    this.#count++
    this.#gaps?.add(write.position)
    for (const partition of write.partitions)
      this.#partitions.getOrInsert(partition, new Map()).getOrInsert(hold, []).push(write)
  }
}
