/** The timers and requests that a function has started between its steps. The host reports them: see `run-activities.ts`. */

export interface Activity {
  /** Such as "a timer". */
  readonly label: string
  /** The activity may never end, like an interval, so it does not keep a run awake. */
  readonly isLasting: boolean
  isOver(): boolean
}

/** A run stays awake this long for code that takes no step. */
export const awakeMsMax = 60_000
/** The key of the method of `step` to which the host reports activities. */
export const onActivityKey: unique symbol = Symbol.for('cardumen.step.activity')
export type ActivityListener = { readonly [onActivityKey]?: (activity: Activity) => void }

const unprunedMin = 64

export class Activities<Owner> {
  readonly #owners = new Map<Activity, Owner>()
  #pruneAtSize = unprunedMin

  add(activity: Activity, owner: Owner): void {
    if (this.#owners.size >= this.#pruneAtSize) this.#pruneAtSize = 2 * this.open().size + unprunedMin
    this.#owners.set(activity, owner)
  }

  /** Drops the activities that have ended, and returns the rest. */
  open(): ReadonlyMap<Activity, Owner> {
    for (const activity of this.#owners.keys()) if (activity.isOver()) this.#owners.delete(activity)
    return this.#owners
  }
}
