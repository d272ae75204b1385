/** Applies one change to many items. A failure of one item does not stop the others. */
import { messageOf } from '../../base/thrown.ts'
import { changesAtOnce } from '../../admin/run-changes.ts'
import type { KeptRun, UnchangedRun } from '../../work/run-types.ts'

export type Reason =
  | UnchangedRun['reason']
  | Exclude<KeptRun['reason'], 'fork' | 'shared' | 'ancestor'>
  | 'removed'
  | 'malformed'
  | 'retried'
export interface Unchanged {
  readonly reason: Reason
  readonly canForce?: boolean
  /** For `malformed`: what the run's schema has said of the message. */
  readonly detail?: string | undefined
}
/** The answer to one change. A text is the key of a fork. */
export type ChangeAnswer = true | string | Unchanged

export interface Outcome {
  changed: number
  /** Items that no longer existed, or whose state did not allow the change. */
  unchanged: number
  failed: number
  /** Runs that a retry or a fork has skipped, because they were cancelled or forked. */
  leftOut?: number
  /** Counts the items in `unchanged` and `leftOut` by reason. */
  reasons?: Partial<Record<Reason, number>>
  firstError?: string
  /** Set if the change has not ended yet. */
  continues?: boolean
}

function countAnswer(outcome: Outcome, answer: ChangeAnswer): void {
  if (typeof answer === 'object') countUnchanged(outcome, 'unchanged', answer.reason)
  else outcome.changed++
}

export function countUnchanged(outcome: Outcome, kind: 'unchanged' | 'leftOut', reason: Reason): void {
  outcome[kind] = (outcome[kind] ?? 0) + 1
  outcome.reasons ??= {}
  outcome.reasons[reason] = (outcome.reasons[reason] ?? 0) + 1
}

/** @throws the first error, if all have failed. */
export async function changeMany<Item>(
  items: readonly Item[],
  change: (item: Item) => Promise<ChangeAnswer>,
  signal: AbortSignal,
  outcome: Outcome = { changed: 0, unchanged: 0, failed: 0 },
): Promise<Outcome> {
  for (let start = 0; start < items.length; start += changesAtOnce) {
    signal.throwIfAborted()
    const some = items.slice(start, start + changesAtOnce)
    for (const result of await Promise.allSettled(some.map(async (item) => await change(item)))) {
      if (result.status === 'fulfilled') {
        countAnswer(outcome, result.value)
        continue
      }
      outcome.failed++
      if (outcome.failed === items.length) throw result.reason
      outcome.firstError ??= messageOf(result.reason)
    }
  }
  return outcome
}
