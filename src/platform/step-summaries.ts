/**
 * Makes the steps of a run visible to the SQL views that operators query.
 *
 * A run records its steps in its *journal*, which is stored in *pages* of MessagePack. SQL cannot decode that. So each
 * page has a text as its last field: a JSON array with short summaries of its steps, followed by the size of that JSON
 * in bytes, as six digits. A view reads the size from the end of the page, and so finds the JSON without decoding the
 * rest.
 */
import { fromUtf8Lenient, toUtf8 } from '../base/text.ts'

/** `call` starts another run and awaits its result; `start` only starts it. */
export type StepType = 'step' | 'sleep' | 'receive' | 'call' | 'start'
import { attempt } from '../base/thrown.ts'

export const pageName: RegExp = /^journal\/\d{8}$/
export const summarySizeDigits = 6
/** A page has fewer entries than this. */
export const positionsPerPage = 10_000

/**
 * One step as the views show it, without its arguments or result. This is a stored format, so items may only be added
 * at the end.
 */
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

/**
 * Extracts the summary field from a stored page, and replaces each error text in it by `errorOf(text)`. Returns
 * undefined if this part of the run is not a page of the journal, or has no such field.
 */
export function summaryFieldIn(
  name: string,
  part: Uint8Array,
  errorOf: (error: string) => string,
): Uint8Array | undefined {
  const end = part.length - summarySizeDigits
  if (!pageName.test(name) || end < 1) return undefined
  const size = /^](\d+)$/.exec(fromUtf8Lenient(part, end - 1, part.length))?.[1]
  const summaries = size && attempt(() => JSON.parse(fromUtf8Lenient(part, end - Number(size), end)) as StepSummary[])
  if (!Array.isArray(summaries)) return undefined
  const changed = summaries.map((summary) =>
    summary[7] === undefined ? summary : summary.with(7, errorOf(summary[7])),
  )
  return toUtf8(summaryFieldOf(changed as StepSummary[]))
}
