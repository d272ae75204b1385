/**
 * Helpers for Node's AsyncLocalStorage, which carries values along a chain of asynchronous calls. Cardumen uses it so
 * that code inside a job or a handler can find out which job or call it belongs to.
 *
 * This file provides a faster way to enter such a context. It also provides a way to leave all contexts, so that
 * Cardumen's long-lived timers and sockets do not inherit that of the application's request which happened to create
 * them.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'

/** Captures the asynchronous context in which it is created, so that `runInAsyncScope` can return to it later. */
export class SavedContext extends AsyncResource {
  constructor() {
    super('cardumen')
  }

  /** Jest reports a resource without this method as an open handle. */
  hasRef(): boolean {
    return false
  }
}

/**
 * An empty context. A web framework may load this module during a request, so the context that is captured here may not
 * be empty. Node has no API to leave all storages, so we clear the symbol `context_frame`, under which it keeps them.
 */
const outside = new SavedContext()
for (const key of Object.getOwnPropertySymbols(outside))
  if (key.description === 'context_frame') Reflect.set(outside, key, undefined)

/**
 * Calls `run` in an empty context, and returns its result.
 *
 * Node runs the callbacks of a socket, timer or thread in the context in which it was created. Without this, they would
 * see the storage of whichever request happened to need it first.
 */
export function outsideRequests<Result>(run: () => Result): Result {
  return outside.runInAsyncScope(run)
}

/**
 * An AsyncLocalStorage with a faster `run`. Node's own copies the context to enter it and again to leave it, which
 * takes a tenth of the time of a small call.
 */
export class QuickStorage<Value> extends AsyncLocalStorage<Value> {
  override run<Result, Args extends readonly unknown[]>(
    value: Value,
    work: (...args: Args) => Result,
    ...args: Args
  ): Result {
    return this.runWithin(new SavedContext(), value, work, args)
  }

  /** Adds the value to the context of the resource. */
  protected runWithin<Result, Args extends readonly unknown[]>(
    resource: AsyncResource,
    value: Value,
    work: (...args: Args) => Result,
    args: Args,
  ): Result {
    return resource.runInAsyncScope(() => {
      this.enterWith(value)
      return work(...args)
    })
  }
}

/** Makes the current call or job known throughout the asynchronous code of its function, which sees no context of the caller. */
export class AsyncScope<Value> extends QuickStorage<Value> {
  override run<Result, Args extends readonly unknown[]>(
    value: Value,
    work: (...args: Args) => Result,
    ...args: Args
  ): Result {
    return this.runWithin(outside, value, work, args)
  }

  current(): Value | undefined {
    return this.getStore()
  }
}
