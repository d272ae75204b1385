/** Gives the steps of earlier releases the summaries that the SQL views read. What cannot be read stays as it is. */
import { attempt } from '../../../base/thrown.ts'
import type { PartWrite } from '../../../platform/run-store.ts'
import { decodeFields, type Row } from '../../../core/store/row-formats.ts'
import { encodePage } from '../state/journal-page.ts'
import { pagePartOf } from '../state/run-parts.ts'
import { hasRecords, isJournalPart, journalEndOf, type RunRow } from '../state/rows.ts'
import { pageName } from '../../../platform/step-summaries.ts'

export function convertedPart(name: string, row: Row): PartWrite {
  return { name, value: (pageName.test(name) ? attempt(() => withSummary(row)) : undefined) ?? row.value }
}

/** Earlier releases kept the latest steps in the run's row. */
export function withTailAsPage(before: RunRow): { readonly row: RunRow; readonly page?: PartWrite } {
  const { pages, tail, cutOffAt } = before
  const value = hasRecords({ pages: 0, tail }) ? attempt(() => encodePage(tail)) : undefined
  if (value === undefined) return { row: before }
  const row = { ...before, pages: pages + 1, tail: [] }
  return {
    row: { ...row, cutOffAt: cutOffAt === journalEndOf(before) ? journalEndOf(row) : undefined },
    page: { name: pagePartOf(pages), value },
  }
}

function withSummary(row: Row): Uint8Array {
  const [, entries, summary] = decodeFields(row)
  return summary === undefined && isJournalPart(entries) ? encodePage(entries) : row.value
}
