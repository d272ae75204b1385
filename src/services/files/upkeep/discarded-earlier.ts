/**
 * Tells the files that went with a folder from those that had been discarded before it.
 *
 * A recursive removal notes the revision at which it began (`name-removal.ts`). But `rm -r` in a mount is a series of single
 * removals. It is taken to be the last series in the folder's tree without a pause, and without a write to one of its names.
 */
export const pauseMsMin = 2_000

export interface Lifetime {
  readonly enteredMs: number
  readonly removedMs: number
}

/**
 * A name that was removed before the result counts as discarded.
 * @param rows - the last row of each name in the folder's tree.
 */
export function removalBeganMs(folderRemovedMs: number, rows: readonly Lifetime[]): number {
  const writtenMs = rows.reduce((latest, { enteredMs }) => Math.max(latest, enteredMs), -Infinity)
  let beganMs = folderRemovedMs
  for (const { removedMs } of rows.toSorted((left, right) => right.removedMs - left.removedMs)) {
    if (removedMs < writtenMs || beganMs - removedMs >= pauseMsMin) break
    beganMs = Math.min(beganMs, removedMs)
  }
  return beganMs
}
