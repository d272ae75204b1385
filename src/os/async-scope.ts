/**
 * Enters and leaves the contexts of AsyncLocalStorage.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'

/** The context in which it was created. */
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
 * A framework may load this module during a request, and Node has no call that leaves all storages. It keeps them under
 * the resource's symbol `context_frame`.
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

/** AsyncLocalStorage's own `run` copies the context to enter it and again to leave it: a tenth of a small call. */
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
