/** Encodes a page of a journal, together with the summary that the SQL views read. */
import { type StepSummary, summaryFieldOf } from '../../../../platform/step-summaries.ts'
import { encodeFields } from '../../../../store/rows.ts'
import { failureTextOf } from './failure-text.ts'
import type { StoredEntry } from './rows.ts'

const charactersMax = 300

export function encodePage(entries: readonly StoredEntry[]): Uint8Array {
  const summaries = entries.map(summaryOf).filter((summary) => summary !== undefined)
  return encodeFields([entries, summaryFieldOf(summaries)])
}

/** Undefined for an entry that only serves the replay. */
function summaryOf(entry: StoredEntry): StepSummary | undefined {
  if (!('name' in entry) || entry.kind === 'threw' || 'cancels' in entry || 'isCopy' in entry) return undefined
  const step = [sqlTextOf(entry.name), entry.occurrence + 1, entry.type] as const
  const atMs = Math.floor(entry.atMs)
  if (entry.kind === 'began' || entry.kind === 'child') return [...step, 'began', atMs]
  const tookMs = Math.round(entry.tookMs ?? 0)
  if (entry.kind === 'done') return [...step, 'done', atMs, entry.attempt, tookMs]
  if ('isPostponed' in entry) return [...step, 'postponed', atMs, entry.attempt + 1, tookMs]
  if (entry.kind === 'attempt' && entry.attempt === 0) return undefined
  const state = 'isCancelled' in entry ? 'cancelled' : 'failed'
  return [...step, state, atMs, entry.attempt, tookMs, sqlTextOf(failureTextOf(entry.value))]
}

/** PostgreSQL refuses JSON with a NUL or half a surrogate pair. */
function sqlTextOf(text: string): string {
  return text.slice(0, charactersMax).replaceAll('\0', '?').toWellFormed()
}
