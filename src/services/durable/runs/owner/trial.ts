/**
 * Finds the run that keeps ending its members, for example by a crash in native code.
 *
 * A member's end says nothing about which of its runs caused it. So the closer a run is to being stopped, the fewer other
 * suspects begin beside it, and the last time none does. Its row says that it is on trial, and only then does the next crash
 * count against it (`../state/decisions.ts`). A run that outlives its trial continues beside the next ones.
 */
import { backoffMs } from '../../../../base/backoff.ts'
import type { Clock } from '../../../../platform/clock.ts'
import { crashesLeftOf, crashesOf, memberLossesOf, trialsBeforeStop } from '../state/decisions.ts'
import type { RunRow } from '../state/rows.ts'

/** While other suspects wait, a trial lasts this long, and twice as long after each crash that came too late to count. */
const trialMsMin = 3_000
/** A longer run is more likely to meet a deployment than to cause a crash. */
const trialMsMax = 600_000
/** Each crash leaves this fraction of the suspects: one in six. */
const narrowing = 6
const capacity = narrowing ** (trialsBeforeStop - 1)

export interface Trial {
  /** The run has outlived its trial. Its owner should remove the mark, and then call `end`. */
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

  /** Undefined if the suspect must wait for others. */
  begin(row: RunRow): Trial | undefined {
    const nowMs = this.#clock.now()
    const weight = capacity / narrowing ** (crashesLeftOf(row) - 1)
    if ([...this.#open.values()].reduce((sum, each) => sum + each.weight, weight) > capacity) {
      for (const [trial, { untilMs }] of this.#open) if (untilMs <= nowMs) conclude(trial)
      return undefined
    }
    const cancelTimer = this.#clock.after(trialMsMax, () => conclude(trial), { background: true })
    const end = (): void => {
      trial.isOver = false
      cancelTimer()
      this.#open.delete(trial)
    }
    const trial: Trial = { isOver: false, onOver: undefined, end }
    const untilMs = nowMs + backoffMs(memberLossesOf(row) - crashesOf(row), trialMsMin, trialMsMax)
    this.#open.set(trial, { weight, untilMs })
    return trial
  }
}

function conclude(trial: Trial): void {
  trial.isOver = true
  trial.onOver?.()
}
