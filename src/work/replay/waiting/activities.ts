/**
 * The *activities* of a durable function: the timers and I/O that it has started between its steps. While one is open,
 * the function may still be working, so its run should not be suspended (`plain-awaits.ts`).
 * `src/work/node/run-activities.ts` detects them.
 */

export interface Activity {
  /** Such as "a timer". */
  readonly label: string
  /** The activity may never end, like an interval, so it does not keep a run awake. */
  readonly isLasting: boolean
  /** How long it takes, if that is known. */
  readonly durationMs?: number
  isOver(): boolean
}

/** A run stays awake this long for code that takes no step. */
export const awakeMsMax = 60_000
/** The key of the method of `step` to which the host reports activities. */
export const onActivityKey: unique symbol = Symbol.for('cardumen.step.activity')
export type ActivityListener = { readonly [onActivityKey]?: (activity: Activity) => void }

/** Ended activities are dropped early, since a timer that has fired still retains its closure, which may be large. */
const unprunedMin = 1

interface OwnedActivity<Owner> {
  readonly activity: Activity
  readonly owner: Owner
  /** The code that started it may have been an input of a race with steps, and may have lost. */
  mayBeRaced?: true
}

export class Activities<Owner> {
  #all: OwnedActivity<Owner>[] = []
  #pruneAtLength = unprunedMin

  add(activity: Activity, owner: Owner): void {
    if (this.#all.length >= this.#pruneAtLength) this.#pruneAtLength = 2 * this.open().length + unprunedMin
    this.#all.push({ activity, owner })
  }

  /** Call this when steps are raced against other code, which may own any of the open activities. */
  onRace(): void {
    for (const each of this.open()) each.mayBeRaced = true
  }

  /** Drops the activities that have ended, and returns the rest. */
  open(): readonly OwnedActivity<Owner>[] {
    if (this.#all.length > 0) this.#all = this.#all.filter(({ activity }) => !activity.isOver())
    return this.#all
  }
}
