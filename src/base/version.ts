/**
 * The releases of Cardumen. Each has a *level*, and live members work together if their levels are at most one apart.
 *
 * Code that exists only for live members of the previous release says so in a comment, "Fallback for level N". A test
 * fails once that level has expired. Code that reads what an earlier release has stored never expires.
 */

/** The version of the running code. package.json has the same, but may be replaced under a running process. */
export const cardumenVersion = '0.3.0'

/** The level of each release. 0.1.1 calls itself 0.1.0, and 0.2.1 calls itself 0.2.0. */
export const levels = {
  '0.1.0': 1,
  '0.1.1': 2,
  '0.2.0': 3,
  '0.2.1': 4,
  '0.3.0': 5,
} as const

export const ownLevel: number = levels[cardumenVersion]
export const oldestLevel: number = ownLevel - 1

/** The fields that identify a release, in a member's own row or in its row as a worker. */
interface ReleaseMarks {
  readonly level?: number
  readonly format?: number
  readonly edition?: number
  readonly hasChannel?: boolean
}

/**
 * The highest level that the writer of a row can have. Releases before 0.3.0 store no level. The rows of 0.1.0 and
 * 0.1.1 look alike, and 0.2.0 differs from 0.2.1 only in its row as a worker.
 */
export function levelOf({ level, format, edition, hasChannel }: ReleaseMarks): number {
  if (typeof level === 'number') return level
  if (edition !== undefined) return hasChannel === true ? levels['0.2.1'] : levels['0.2.0']
  return format === undefined ? levels['0.1.1'] : levels['0.2.1']
}

export function isCompatible(level: number): boolean {
  return Math.abs(level - ownLevel) <= 1
}

/** Undefined for a release after this one. */
export function versionAt(level: number): string | undefined {
  return Object.entries(levels).find(([, each]) => each === level)?.[0]
}
