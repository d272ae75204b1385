/** How far a sweep has got. Its steps record this, so a retry needs none of the items' runs, which may have expired. */
import type { HostRecord } from './failing-hosts.ts'
import type { ReservedTime } from './reserved-time.ts'

export interface Tally {
  readonly total: number
  /** One bit for each item. */
  readonly succeeded: Uint8Array
  /** The items before this one have succeeded, have failed, or are active. */
  next: number
  /** The items that have been taken, and have not ended. */
  active: number[]
  done: number
  failed: number
  /** The failed item with the lowest number. */
  firstFailure?: { readonly number: number; readonly exitCode: number }
  hosts?: HostRecord[]
  /** The sum over the items that have ended, in all rounds. */
  used?: ReservedTime | undefined
}

export function newTally(total: number): Tally {
  return { total, succeeded: new Uint8Array(Math.ceil((total + 1) / 8)), next: 1, active: [], done: 0, failed: 0 }
}

export function copyOf(tally: Tally): Tally {
  const { succeeded, active, hosts } = tally
  const records = hosts && { hosts: hosts.map((record) => ({ ...record })) }
  return { ...tally, succeeded: Uint8Array.from(succeeded), active: [...active], ...records }
}

/** Keeps only the successes, and the reserved time. */
export function tallyForRetry({ total, succeeded, done, used }: Tally): Tally {
  return { ...newTally(total), succeeded, done, used }
}

/** Makes the next item that has not succeeded active. Undefined if none is left. */
export function takeItem(tally: Tally): number | undefined {
  while (hasSucceeded(tally, tally.next)) tally.next++
  if (tally.next > tally.total) return undefined
  tally.active.push(tally.next)
  return tally.next++
}

export function countEnd(tally: Tally, number: number, exitCode: number): void {
  if (hasSucceeded(tally, number)) return
  tally.active = tally.active.filter((each) => each !== number)
  if (exitCode === 0) {
    tally.succeeded[number >> 3] = (tally.succeeded[number >> 3] ?? 0) | bitOf(number)
    tally.done++
  } else {
    if (number < (tally.firstFailure?.number ?? Infinity)) tally.firstFailure = { number, exitCode }
    tally.failed++
  }
}

export function isComplete({ total, done, failed }: Tally): boolean {
  return done + failed === total
}

function hasSucceeded({ succeeded }: Tally, number: number): boolean {
  return ((succeeded[number >> 3] ?? 0) & bitOf(number)) !== 0
}

function bitOf(number: number): number {
  return 1 << (number % 8)
}
