/**
 * Counts what the log of a run or a service lacks. Offsets alone cannot, since one removed line may have been the notice
 * of thousands.
 */

/** Says how a line of a log relates to the lines that were printed. */
export interface CountedLine {
  /** How many printed lines it stands for: those that a notice reports as left out, or 0 for a remark. Default 1. */
  readonly weight?: number
  /** How many lines were printed before it. Left out if that is the number of lines that the log has had before it. */
  readonly linesBefore?: number
}

export function weightOf({ weight = 1 }: CountedLine): number {
  return weight
}

/** A stored row has `linesBefore` only in its first line. This adds it to the others; `last` is the last one's offset. */
export function withLinesBefore<Line extends CountedLine>(row: readonly Line[], last: number): Line[] {
  const start = last - row.length
  let next = row[0]?.linesBefore ?? start
  return row.map((line, index) => {
    const linesBefore = next
    next += weightOf(line)
    return linesBefore === start + index ? line : { ...line, linesBefore }
  })
}

type ReadLine = CountedLine & { readonly offset: number }

/**
 * How many printed lines lie between two lines of a log.
 * @param earlier - undefined for the beginning of the log.
 * @param base - the offset before the log's first line.
 */
export function linesBetween(earlier: ReadLine | undefined, later: ReadLine, base: number): number {
  const skipped = later.offset - 1 - (earlier?.offset ?? base)
  if (skipped === 0) return 0
  const startOf = ({ offset, linesBefore }: ReadLine): number => linesBefore ?? offset - 1 - base
  const count = startOf(later) - (earlier === undefined ? 0 : startOf(earlier) + weightOf(earlier))
  // Older lines have no counts, and the later line may be one of them.
  return count < 0 ? skipped : count
}
