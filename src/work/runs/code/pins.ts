/**
 * The messages for a user whose pinned run cannot continue.
 *
 * A function that is marked as `pinned` must finish on the version of the code that began it. The worker writes that
 * version into the run's row, as its *pin*, before the body of the first step. From then on, only a member that has
 * this version executes the run, or else one that loads its stored copy (`pinned-bundles.ts`).
 */
import { workNameOf } from '../../../platform/work-modules.ts'
import type { Pin } from '../state/rows.ts'
import { versionText } from './release-order.ts'

/** The problem of a pinned run whose version is not alive. */
export function pinProblemOf(module: string, pin: Pin): string {
  const work = workNameOf(module)
  const cause =
    work === undefined
      ? `and no live member has that version of ${module} or may execute its bundle. The run continues when one does, such as "cardumen up"`
      : `and no live member serves that version of the work ${work}. The run continues when one does`
  return `The run is pinned to ${versionText(pin)}, ${cause}, or when you unpin it.`
}

export function unpinnableProblemOf(module: string, obstacle: string): string {
  return `The function is pinned, but ${module} cannot be kept as a bundle: ${obstacle.replace(/\.?$/, '.')} Move the function to a module without that import, or remove "pinned".`
}
