/** Groups failed runs whose errors differ only in ids and numbers. */
import { hiddenFields } from '../../admin/hiding.ts'
import type { RunSummary } from '../../services/durable/types.ts'

const functionsShownMax = 3
/** A mail address, or a word; a number may have separators, as in 12.50 and 127.0.0.1:80. */
const word = /[\w.+-]+@\w[\w.-]*\w|[\p{L}\p{N}_-]+(?:(?<=\d)[.,:]\d[\w-]*)*/gu
/** It has a digit, is a mail address, or is hexadecimal that happens to have no digit. */
const variable = /\p{N}|@|^[a-f]{8,}$/u
const failedStep = /^at step(?:\.\w+)? "(.*?)"(?: \(number (\d+)\))?: /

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
    (hiddenFields()
      .inText(run.failure)
      .replace(word, (text) => (text === run.key || variable.test(text) ? '…' : text)) ||
      '…')
  patterns.set(run, pattern)
  return pattern
}

/** The largest first. */
export function failureGroupsOf(runs: readonly RunSummary[]): FailureGroup[] {
  const failed = runs.filter(({ failure }) => failure !== undefined)
  return Array.from(Map.groupBy(failed, patternOf), ([pattern = '', alike]): FailureGroup => {
    alike.sort((left, right) => (left.endedAtMs ?? 0) - (right.endedAtMs ?? 0))
    const { key, failure: example = '', endedAtMs: lastAtMs = 0 } = alike.at(-1) as RunSummary
    const [, name, occurrence = 1] = failedStep.exec(example) ?? []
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
