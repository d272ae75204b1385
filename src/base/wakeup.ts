/**
 * Lets one asynchronous loop sleep until other code tells it that something has changed. It is like a condition
 * variable with a single waiter: the loop checks its condition, awaits `next`, and checks again.
 */
export class Wakeup {
  #resolve: (() => void) | undefined

  /**
   * Resolves at the next `wake`; an earlier `wake` is not remembered. A pending promise of an earlier call never
   * resolves.
   */
  next(): Promise<void> {
    return new Promise((resolve) => {
      this.#resolve = resolve
    })
  }

  /** A spurious call is harmless. */
  wake(): void {
    this.#resolve?.()
    // Avoid resolving the promise twice: V8 reports that to Node, which takes far longer than the first call.
    this.#resolve = undefined
  }
}
