/**
 * Encodes one page of a run's *journal*, the log of its steps from which the run is replayed. A worker writes one or
 * more pages whenever it commits steps.
 *
 * SQL cannot decode the entries. So each page also has a short summary of its steps, with their names, states and
 * times, which the SQL views read.
 */
import { type StepSummary, summaryFieldOf } from '../../../platform/step-summaries.ts'
import { encodeFields } from '../../../core/store/row-formats.ts'
import { failureTextOf } from './run-failure-text.ts'
import type { StoredEntry } from './rows.ts'

const charactersMax = 300

export function encodePage(entries: readonly StoredEntry[]): Uint8Array {
  const summaries = entries.map(summaryOf).filter((summary) => summary !== undefined)
  return encodeFields([entries, summaryFieldOf(summaries)])
}

/**
 * Undefined for an entry that only serves the replay. That includes a note about undos, a request to cancel a child, a
 * refused message, and attempt 0, which only carries facts for the step. A summary has the step's name, number, type,
 * state and time, and then its attempt, duration and error where it has those.
 */
function summaryOf(entry: StoredEntry): StepSummary | undefined {
  if (!('name' in entry) || entry.kind === 'threw' || entry.kind === 'undo') return undefined
  if ('cancels' in entry || 'refuses' in entry || 'isCopy' in entry) return undefined
  const { type } = entry
  const name = sqlTextOf(entry.name)
  const number = entry.occurrence + 1
  const atMs = Math.floor(entry.atMs)
  if (entry.kind === 'began' || entry.kind === 'child') return [name, number, type, 'began', atMs]
  const tookMs = Math.round(entry.tookMs ?? 0)
  if (entry.kind === 'done') return [name, number, type, 'done', atMs, entry.attempt, tookMs]
  if ('isPostponed' in entry) return [name, number, type, 'postponed', atMs, entry.attempt + 1, tookMs]
  if (entry.kind === 'attempt' && entry.attempt === 0) return undefined
  const state = 'isCancelled' in entry ? 'cancelled' : 'failed'
  return [name, number, type, state, atMs, entry.attempt, tookMs, sqlTextOf(failureTextOf(entry.value))]
}

/** PostgreSQL refuses JSON with a NUL or half a surrogate pair. */
function sqlTextOf(text: string): string {
  const short = text.slice(0, charactersMax).toWellFormed()
  return short.includes('\0') ? short.replaceAll('\0', '?') : short
}
