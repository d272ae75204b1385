/**
 * Keeps a failed or cancelled step from crashing the worker through an unhandled rejection.
 *
 * Such a step also rejects the async functions that await it, and nothing may be awaiting those, as with a listener
 * that runs in the background. Node would end the process for that, and again at each replay of the run.
 *
 * A listener for `unhandledRejection` cannot help, since the application's own listeners may exit too. So
 * `process.emit` is wrapped, and drops the event before any listener sees it. It does so only if the rejection comes
 * from the code between a run's steps, and that run has taken responsibility for it.
 */
import process from 'node:process'
import { runOf, sharedByCopies, stepScopeKey } from '../replay/step.ts'

let isWrapped = false

export function interceptRejections(): void {
  if (isWrapped) return
  isWrapped = true
  const emit = Reflect.get(process, 'emit') as (this: unknown, ...args: unknown[]) => boolean
  Reflect.set(process, 'emit', function (this: unknown, ...args: unknown[]): boolean {
    return (args[0] === 'unhandledRejection' && isClaimed(args[1])) || emit.apply(this, args)
  })
}

/** Node emits the event in the asynchronous context in which the promise was rejected. */
function isClaimed(reason: unknown): boolean {
  const step = sharedByCopies[stepScopeKey]?.getStore()
  return typeof step === 'function' && runOf(step)?.claimsRejection?.(reason) === true
}
