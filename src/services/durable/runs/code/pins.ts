/**
 * What a pin means for a run. The owner writes it before the function's first body, when the thread has found the mark.
 * From then on only that version executes the run: a member that has it, or else its bundle (`pinned-bundles.ts`).
 */
import type { Participant } from '../../../../store/participant.ts'
import { sleep } from '../../../../kernel/sleep.ts'
import { workNameOf } from '../../../../platform/work-targets.ts'
import type { WriteGuard } from '../../../../store/request.ts'
import { updateOf } from '../state/changes.ts'
import { versionText } from './release-order.ts'
import { existingRun, type Pin, pinOf } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'

const runningPollMs = 50

/** The problem of a pinned run whose version is not alive. */
export function pinProblemOf(module: string, pin: Pin): string {
  const work = workNameOf(module)
  const cause =
    work === undefined
      ? `and no live member has that version of ${module} or may execute its bundle. It continues when one does, such as "cardumen up"`
      : `and no live member serves that version of the work ${work}. It continues when one does`
  return `It is pinned to ${versionText(pin)}, ${cause}, or when you unpin it.`
}

export function unpinnableProblemOf(module: string, obstacle: string): string {
  return `The function is pinned, but ${module} cannot be kept as a bundle: ${obstacle.replace(/\.?$/, '.')} Move the function to a module without that import, or remove "pinned".`
}

/** Resolves to false if the run has no pin. Rewriting its row would cut off a running step, so this waits until it has no owner. */
export async function unpinRun({ engine, clock }: Participant, key: string, progress: WriteGuard): Promise<boolean> {
  for (;;) {
    const run = await existingRun(engine, key)
    const [pin, { state }] = [pinOf(run.row), run.row]
    if (pin === undefined) return false
    if (state.kind === 'running') {
      progress.obstacle = `The run ${JSON.stringify(key)} is being executed: try again when it waits.`
      await sleep(clock, runningPollMs, progress.signal)
      continue
    }
    progress.obstacle = undefined
    const change = updateOf(run, {
      pin: undefined,
      unpinnedFrom: pin.version,
      ...('isMisfit' in state && { state: enter.ready('resume', clock.wallMs()) }),
    })
    if ((await progress.transact(change)).succeeded) return true
  }
}
