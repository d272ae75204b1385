/**
 * The releases of Cardumen. Each has a *level*, and live members work together if their levels are at most one apart.
 * The exception is a release that raises the format of the system (`src/engines/system-format.ts`), which works beside
 * no earlier one.
 *
 * Code that exists only for live members of the previous release says so in a comment, "Fallback for level N". A test
 * fails once that level has expired. Code that reads what an earlier release has stored never expires.
 */

/** The version of the running code. package.json has the same, but may be replaced under a running process. */
export const cardumenVersion = '0.8.0'

/** The level of each release. 0.1.1 calls itself 0.1.0, and 0.2.1 calls itself 0.2.0. */
export const levels = {
  '0.1.0': 1,
  '0.1.1': 2,
  '0.2.0': 3,
  '0.2.1': 4,
  '0.3.0': 5,
  '0.4.0': 6,
  '0.5.0': 7,
  '0.6.0': 8,
  '0.7.0': 9,
  '0.8.0': 10,
} as const

export type CardumenVersion = keyof typeof levels

export const ownLevel: number = levels[cardumenVersion]
/** Members below this level cannot open a converted system. Their rows only remain until their leases end. */
export const convertedLevel: number = levels['0.8.0']
export const oldestLevel: number = Math.max(ownLevel - 1, convertedLevel)

/** The level of the member that has written a row. A row without one counts as the oldest. */
export function levelOf({ level }: { readonly level?: number }): number {
  return level ?? 0
}

export function isCompatible(level: number): boolean {
  return level >= oldestLevel && level <= ownLevel + 1
}

/** Undefined for a release after this one. */
export function versionAt(level: number): string | undefined {
  return Object.entries(levels).find(([, each]) => each === level)?.[0]
}
