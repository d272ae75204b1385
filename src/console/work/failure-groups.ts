/** Groups failed runs whose errors differ only in ids and numbers. Status codes and error codes keep them apart. */
import { STATUS_CODES } from 'node:http'
import { hiddenFields } from '../../admin/hiding.ts'
import { attempt } from '../../base/thrown.ts'
import type { RunSummary } from '../../work/run-types.ts'

const functionsShownMax = 3
/** Each word is compared with the text before it, which takes quadratic time. */
const comparedCharactersMax = 1_000
/** A mail address, or a word; a number may have separators, as in 12.50 and 127.0.0.1:80. */
const word = /[\w.+-]+@\w[\w.-]*\w|[\p{L}\p{N}_-]+(?:(?<=\d)[.,:]\d[\w-]*)*/gu
/** A word varies between errors if it has a digit, is a mail address, or is hexadecimal that happens to have no digit. */
const variable = /\p{N}|@|^[a-f]{8,}$/u
const codeLabel =
  /(?:status|(?<!(?:zip|postal|coupon|promo|discount)[ _]?)code|errno|sqlstate|\bHTTP(?:\/[\d.]+)?)["':= ]+$/i
/** What comes before an HTTP status that has no label: the start of a message, a bracket, or a word such as "returned". */
const statusLead = /(?:^|: |[([]|\b(?:error|with|returned|responded|response|answered|replied|got|received) )$/i
const evidentCode = /^(?:E\d{5}|ORA-\d{5}|ERR_\w+)$/
const failedStep = /^at step(?:\.\w+)? ("(?:[^"\\]|\\.)*")(?: \(number (\d+)\))?: /

const patterns = new WeakMap<RunSummary, string>()

export interface FailureGroup {
  /** The error with `…` for what varies. It identifies the group. */
  readonly pattern: string
  /** The error and the key of the latest run. */
  readonly example: string
  readonly key: string
  readonly count: number
  readonly firstAtMs: number
  readonly lastAtMs: number
  readonly functionNames: readonly string[]
  /** The step at which the latest run has failed. */
  readonly step: { readonly name: string; readonly occurrence: number } | undefined
}

/** Undefined unless the run has failed. Every poll asks this of thousands of runs, so the answers are kept. */
export function patternOf(run: RunSummary): string | undefined {
  if (run.failure === undefined) return undefined
  const pattern =
    patterns.get(run) ??
    (withoutKey(hiddenFields().inText(run.failure).slice(0, comparedCharactersMax), run.key).replace(
      word,
      (text, at: number, whole: string) =>
        (text === run.key || variable.test(text)) && !isCode(text, whole.slice(0, at), whole.slice(at + text.length))
          ? '…'
          : text,
    ) ||
      '…')
  patterns.set(run, pattern)
  return pattern
}

/** A key of several words is not found among the words of the text. */
function withoutKey(text: string, key: string): string {
  if (key.match(word)?.[0] === key) return text
  const forms = [JSON.stringify(key).slice(1, -1), key].map((form) => RegExp.escape(form)).join('|')
  return text.replace(new RegExp(`(?<![\\p{L}\\p{N}])(?:${forms})(?![\\p{L}\\p{N}])`, 'gu'), '…')
}

function isCode(text: string, before: string, after: string): boolean {
  if (evidentCode.test(text) || codeLabel.test(before)) return true
  const phrase = /^[3-5]\d\d$/.test(text) ? STATUS_CODES[text] : undefined
  return phrase !== undefined && (statusLead.test(before) || after.replace(/^\W+/, '').startsWith(phrase))
}

/** The largest first. */
export function failureGroupsOf(runs: readonly RunSummary[]): FailureGroup[] {
  const failed = runs.filter(({ failure }) => failure !== undefined)
  return Array.from(Map.groupBy(failed, patternOf), ([pattern = '', alike]): FailureGroup => {
    alike.sort((left, right) => (left.endedAtMs ?? 0) - (right.endedAtMs ?? 0))
    const { key, failure: example = '', endedAtMs: lastAtMs = 0 } = alike.at(-1) as RunSummary
    const [, quoted = '', occurrence = 1] = failedStep.exec(example) ?? []
    const name = attempt(() => JSON.parse(quoted) as string)
    return {
      ...{ pattern, example, key, count: alike.length, firstAtMs: alike[0]?.endedAtMs ?? 0, lastAtMs },
      functionNames: [...new Set(alike.map(({ functionName }) => functionName))].slice(0, functionsShownMax),
      step: name === undefined ? undefined : { name, occurrence: Number(occurrence) },
    }
  }).sort((left, right) => right.count - left.count || right.lastAtMs - left.lastAtMs)
}

export function failedWith({ failure }: RunSummary, text: string): boolean {
  return failure !== undefined && hiddenFields().inText(failure).toLowerCase().includes(text.toLowerCase())
}
