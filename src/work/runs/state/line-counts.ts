/**
 * Keeps a log's count true: every printed line is stored, or is counted by a stored notice. Each row says how many lines
 * came before it, so the count outlasts the removal of older rows with their notices.
 */
import { weightOf } from '../../../base/counted-lines.ts'
import type { LineItem } from '../../../platform/run-output.ts'

/** Enough for the ranks of the largest gang. */
const sourcesRememberedMax = 256

/** A part of the head of a run's output. */
export interface LineCounts {
  /** How many more lines were printed than the offsets tell. Negative if remarks prevail. */
  readonly surplus?: number
  /** For each of the latest sources, the number of the last line that is stored or counted. */
  readonly sources?: readonly (readonly [source: string, end: number])[]
}

/** The row that follows the offset `last`. It has a notice for each gap in a source's numbers, and no line twice. */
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
