/** Changes all that match a filter. One that fails does not keep the others from being changed. */
import { messageOf } from '../../base/thrown.ts'
import { changesAtOnce } from '../../admin/run-changes.ts'

export interface Outcome {
  changed: number
  /** Those that were gone, or whose state did not allow it. */
  unchanged: number
  failed: number
  firstError?: string
  /** Set if the change has not ended yet. */
  continues?: boolean
}

/** @throws the first error, if all have failed. */
export async function changeMany<Item>(
  items: readonly Item[],
  change: (item: Item) => Promise<boolean | string | void>,
  signal: AbortSignal,
  outcome: Outcome = { changed: 0, unchanged: 0, failed: 0 },
): Promise<Outcome> {
  for (let start = 0; start < items.length; start += changesAtOnce) {
    signal.throwIfAborted()
    const some = items.slice(start, start + changesAtOnce)
    for (const result of await Promise.allSettled(some.map(async (item) => await change(item)))) {
      if (result.status === 'fulfilled') outcome[result.value ? 'changed' : 'unchanged']++
      else if (++outcome.failed === items.length) throw result.reason
      else outcome.firstError ??= messageOf(result.reason)
    }
  }
  return outcome
}
