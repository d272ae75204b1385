/**
 * Accounts for the lines that are missing from a run's log. A program can print faster than its lines can be stored,
 * and some are then dropped. The log gets a notice such as "[120 lines were left out]" in their place, so every printed
 * line is either stored or counted. `output-rows.ts` calls this for each row of lines that it writes.
 *
 * A *source*, such as one process, numbers its lines, which reveals gaps and repeats. The *weight* of a stored line is
 * the number of printed lines that it stands for. Each row also says how many lines came before it, so the total stays
 * right when older rows are deleted with their notices.
 */
import { weightOf } from '../../../base/counted-lines.ts'
import type { LineItem } from '../../../platform/run-output.ts'

/** Enough for every process of the largest gang (a group of programs that start together). */
const sourcesRememberedMax = 256

/** These fields are stored in the head of a run's output (`output-rows.ts`). */
export interface LineCounts {
  /**
   * The number of printed lines minus the number of stored ones. It can be negative, since some stored lines are
   * remarks that stand for no printed line.
   */
  readonly surplus?: number
  /** For each of the latest sources, the number of the last line that is stored or counted. */
  readonly sources?: readonly (readonly [source: string, end: number])[]
}

/**
 * Returns the lines to store after the offset `last`, and the new counts. It adds a notice for each gap in a source's
 * numbers, and leaves out lines that are stored already.
 */
export function countedRow(
  before: LineCounts,
  last: number,
  items: readonly LineItem[],
): { readonly lines: readonly LineItem[]; readonly counts: LineCounts } {
  if (before.surplus === undefined && items.every(({ place, weight }) => (place ?? weight) === undefined))
    return { lines: items, counts: {} }
  const sources = new Map(before.sources)
  const lines: LineItem[] = []
  for (const { place, ...line } of items) {
    if (place === undefined) {
      lines.push(line)
      continue
    }
    const known = sources.get(place.source) ?? 0
    if (place.end <= known) continue
    sources.set(place.source, place.end)
    const missing = place.end - weightOf(line) - known
    if (missing > 0) lines.push(noticeBefore(line, place.label, missing))
    if (weightOf(line) > 0) lines.push(line)
  }
  let { surplus = 0 } = before
  if (lines[0] !== undefined && surplus !== 0) lines[0] = { ...lines[0], linesBefore: last + surplus }
  for (const line of lines) surplus += weightOf(line) - 1
  return { lines, counts: { surplus, sources: [...sources].slice(-sourcesRememberedMax) } }
}

function noticeBefore({ coloured: _coloured, ...line }: LineItem, label: string, weight: number): LineItem {
  const text = `${label}[${weight} lines were left out: they came faster than they could be stored]`
  return { ...line, level: 'warn', text, weight }
}
