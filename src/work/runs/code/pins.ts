/**
 * What a pin means for a run. The owner writes it before the function's first body, when the thread has found the mark.
 * From then on only that version executes the run: a member that has it, or else its bundle (`pinned-bundles.ts`).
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
