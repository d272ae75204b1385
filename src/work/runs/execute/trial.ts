/**
 * Finds the run that keeps crashing the processes that execute it, for example in native code, so that this run can be
 * stopped and the others spared.
 *
 * A worker executes many runs at once, so a crash does not show which one caused it. A run becomes a *suspect* when it
 * has been through a crash and has few left before it is stopped (`../state/crash-counts.ts`). A worker executes a
 * suspect *on trial*: the closer it is to being stopped, the fewer other suspects run beside it, and on its last chance
 * none does.
 *
 * A crash counts against a suspect only while its row marks it as on trial (`../decide/owner-decisions.ts`). A run that
 * survives its trial keeps running, and the next suspects may begin beside it.
 */
import { backoffMs } from '../../../base/backoff.ts'
import type { Clock } from '../../../platform/clock.ts'
import { crashesLeftOf, crashesOf, memberLossesOf, trialsBeforeStop } from '../state/crash-counts.ts'
import type { RunRow } from '../state/rows.ts'

/**
 * While other suspects wait, a trial lasts this long. That doubles for each crash that came after a trial had ended,
 * and so did not count.
 */
const trialMsMin = 3_000
/**
 * No trial lasts longer. A worker that ends later is more likely to have been replaced by a deployment than crashed by
 * the run.
 */
const trialMsMax = 600_000
/** Each crash divides the number of suspects that may run together by this factor. */
const narrowing = 6
const capacity = narrowing ** (trialsBeforeStop - 1)

export interface Trial {
  /** The run has survived its trial. Its owner should clear `isOnTrial`, and then call `end`. */
  isOver: boolean
  onOver: (() => void) | undefined
  end(): void
}

/** The trials on one member. */
export class Trials {
  readonly #clock: Clock
  readonly #open = new Map<Trial, { readonly weight: number; readonly untilMs: number }>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns whether the suspect can go on trial now. If not, it ends the trials that have lasted long enough. */
  makeRoomFor(row: RunRow): boolean {
    if ([...this.#open.values()].reduce((sum, each) => sum + each.weight, weightOf(row)) <= capacity) return true
    for (const [trial, { untilMs }] of this.#open) if (untilMs <= this.#clock.now()) conclude(trial)
    return false
  }

  /** Undefined if the suspect must wait for other trials to end. */
  begin(row: RunRow): Trial | undefined {
    if (!this.makeRoomFor(row)) return undefined
    const cancelTimer = this.#clock.after(trialMsMax, () => conclude(trial), { background: true })
    const end = (): void => {
      trial.isOver = false
      cancelTimer()
      this.#open.delete(trial)
    }
    const trial: Trial = { isOver: false, onOver: undefined, end }
    const untilMs = this.#clock.now() + backoffMs(memberLossesOf(row) - crashesOf(row), trialMsMin, trialMsMax)
    this.#open.set(trial, { weight: weightOf(row), untilMs })
    return trial
  }
}

function conclude(trial: Trial): void {
  trial.isOver = true
  trial.onOver?.()
}

function weightOf(row: RunRow): number {
  return capacity / narrowing ** (crashesLeftOf(row) - 1)
}
