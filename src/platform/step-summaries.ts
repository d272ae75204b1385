/**
 * What the SQL views show of a page of a journal. SQL cannot decode MessagePack, so the page's last field is a text: a
 * JSON array of summaries, followed by its size in bytes. A view finds it from the end of the page.
 */
import { toUtf8 } from '../base/text.ts'
import type { StepType } from './journal.ts'

export const summarySizeDigits = 6
/** A page has fewer entries than this. */
export const positionsPerPage = 10_000

/** It is stored, so items may only be added at the end. It never has an argument or a result. */
export type StepSummary = readonly [
  name: string,
  occurrence: number,
  type: StepType,
  state: 'began' | 'postponed' | 'done' | 'failed' | 'cancelled',
  atMs: number,
  attempt?: number,
  tookMs?: number,
  error?: string,
]

export function summaryFieldOf(summaries: readonly StepSummary[]): string {
  const json = JSON.stringify(summaries)
  const sizeBytes = /[^ -~]/.test(json) ? toUtf8(json).length : json.length
  return json + String(sizeBytes).padStart(summarySizeDigits, '0')
}
