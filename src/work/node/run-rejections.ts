/**
 * Keeps the rejection of a step from ending the process.
 *
 * A step that fails or is cancelled also rejects the async functions that await it, such as a listener that nothing awaits in
 * turn. Node would end the process for that, and again at each replay. A listener of `unhandledRejection` cannot help, since the
 * application's own listeners would exit too. So the event is taken away before them, but only if it comes from the code
 * between the steps of a run that claims it.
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
