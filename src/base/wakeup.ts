/** Lets one loop sleep until something has changed. */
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
    // V8 reports a second call to the host, which takes far longer than the first.
    this.#resolve = undefined
  }
}
