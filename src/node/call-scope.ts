/** Node's implementation of `CallScope`: the current call is known throughout the asynchronous code of its handler. */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import type { CallScope } from '../platform/call-scope.ts'

const calls = new AsyncLocalStorage<object>()
const handlers = new AsyncResource('cardumen handler')

export const hostCallScope: CallScope = {
  // `calls.run` copies the context to enter it and again to leave it, which takes a tenth of a small call.
  run: (call, work, ...given) =>
    handlers.runInAsyncScope(() => {
      calls.enterWith(call)
      return work(...given)
    }),
  current: () => calls.getStore(),
}
