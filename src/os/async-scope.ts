/**
 * Enters and leaves the contexts of AsyncLocalStorage.
 */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'

/** Before Node 24, `enterWith` changes the resource itself, so the value would outlast its call. */
const hasContextFrames = Number.parseInt(process.versions.node, 10) >= 24
const outside = new AsyncResource('cardumen')

/**
 * Calls `run` in the context in which the program loaded this module, and returns its result.
 *
 * Node runs the callbacks of a socket, timer or thread in the context in which it was created. Without this, they would
 * see the storage of whichever request happened to need it first.
 */
export function outsideRequests<Result>(run: () => Result): Result {
  return outside.runInAsyncScope(run)
}

/** Makes the current call or job known throughout the asynchronous code of its function. */
export class AsyncScope<Value> {
  readonly #storage = new AsyncLocalStorage<Value>()
  readonly #resource = new AsyncResource('cardumen scope')

  /** AsyncLocalStorage's own `run` copies the context to enter it and again to leave it: a tenth of a small call. */
  run<Args extends readonly unknown[], Result>(value: Value, work: (...args: Args) => Result, ...args: Args): Result {
    return this.#resource.runInAsyncScope(() => {
      if (!hasContextFrames) return this.#storage.run(value, work, ...args)
      this.#storage.enterWith(value)
      return work(...args)
    })
  }

  current(): Value | undefined {
    return this.#storage.getStore()
  }
}

/** For the same reason, this storage leaves a context by dropping it. */
export class QuickStorage<Value> extends AsyncLocalStorage<Value> {
  override run<Result>(value: Value, work: () => Result): Result {
    if (!hasContextFrames) return super.run(value, work)
    return new AsyncResource('cardumen scope').runInAsyncScope(() => {
      this.enterWith(value)
      return work()
    })
  }
}
