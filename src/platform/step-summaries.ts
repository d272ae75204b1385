/**
 * What the SQL views show of a page of a journal. SQL cannot decode MessagePack, so the page's last field is a text: a
 * JSON array of summaries, followed by its size in bytes. A view finds it from the end of the page.
 */
import { fromUtf8Lenient, toUtf8 } from '../base/text.ts'

/** `call` starts another run and awaits its result; `start` only starts it. */
export type StepType = 'step' | 'sleep' | 'receive' | 'call' | 'start'
import { attempt } from '../base/thrown.ts'

export const pageName: RegExp = /^journal\/\d{8}$/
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

/** The field at the end of a part, with another text for each error. Undefined unless the part is a page that has one. */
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
