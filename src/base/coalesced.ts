/** Background work that is repeated whenever something has changed. */

/**
 * Returns a function that asks for a pass of `work`, and resolves when that pass is over. Passes never overlap, and all
 * calls that come before a pass has begun share it. So the last call is always followed by a whole pass.
 *
 * An error only ends its pass. If the pass should be retried, `work` must do that itself.
 */
export function coalesced(
  work: () => Promise<unknown> | undefined,
  onError: (error: unknown) => void,
): () => Promise<unknown> {
  let last: Promise<unknown> = Promise.resolve()
  let isDue = false
  return () => {
    if (isDue) return last
    isDue = true
    last = last.then(() => {
      isDue = false
      return work()?.catch(onError)
    })
    return last
  }
}
