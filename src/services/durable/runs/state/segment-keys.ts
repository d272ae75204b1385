/**
 * The keys of segments (`segments.ts`). A key tells how many jobs its segment has, so a queue need not read the row.
 *
 *     ID-COUNT/    its jobs have the drawn keys ID-COUNT.INDEX, which sort just before it
 *     ID+COUNT/    its jobs have other keys, which the row lists
 *
 * No run has such a key, since none ends with "/".
 */

/** Unpacking must fit into one transaction, with up to three rows for each job. */
export const segmentJobsMax = 40

const segmentKey = /^[\da-z]+-[\da-z]+[-+][\da-z]{2}\/$/
const indexes = Array.from({ length: segmentJobsMax }, (_, index) => twoDigits(index))
const drawnJobKey = /^([\da-z]+-[\da-z]+-[\da-z]{2})\.[\da-z]{0,2}$/

export function isSegmentKey(key: string): boolean {
  return key.endsWith('/') && segmentKey.test(key)
}

/** How many runs the row with this key stands for. */
export function jobCountOf(key: string): number {
  return isSegmentKey(key) ? Number.parseInt(key.slice(-3, -1), 36) : 1
}

/** The keys of a segment's jobs; undefined if only its row has them. */
export function drawnKeysOf(segment: string): string[] | undefined {
  if (segment.at(-4) !== '-') return undefined
  const stem = `${segment.slice(0, -1)}.`
  return indexes.slice(0, jobCountOf(segment)).map((index) => stem + index)
}

/** The segment for which this key was drawn. A key that lacks its last digits also finds it. */
export function segmentOfDrawnKey(key: string): string | undefined {
  const stem = drawnJobKey.exec(key)?.[1]
  return stem && `${stem}/`
}

function twoDigits(value: number): string {
  return value.toString(36).padStart(2, '0')
}
