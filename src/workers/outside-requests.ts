/**
 * Runs code outside the AsyncLocalStorage context of the current request.
 *
 * Node runs the callbacks of a socket, timer or thread in the context in which it was created. Without this, they would
 * see the storage of whichever request happened to need it first.
 */
import { AsyncResource } from 'node:async_hooks'

const outside = new AsyncResource('cardumen')

/** Calls `run` in the context in which the program loaded this module, and returns its result. */
export function outsideRequests<Result>(run: () => Result): Result {
  return outside.runInAsyncScope(run)
}
