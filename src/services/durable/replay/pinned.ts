/** The mark of a pinned function. The replayer finds it, and asks the run's owner for the pin (`runs/code/pins.ts`). */
import { invalidOption } from '../../../base/cardumen-error.ts'

/** It is global, because a module may use another copy of the package than the member that executes it. */
const pinnedKey = Symbol.for('cardumen.pinned')

/**
 * Marks a durable function so that its runs finish on the release that began them, and returns that same function.
 * For a module, the system keeps the code while a run needs it. For a work, a member of that release must stay up.
 * @throws CardumenError `option-invalid` if it is not given a function.
 */
export function pinned<Function extends (...args: never[]) => unknown>(durableFunction: Function): Function {
  if (typeof durableFunction !== 'function')
    throw invalidOption('The type of the argument of pinned', typeof durableFunction, 'function')
  return Object.defineProperty(durableFunction, pinnedKey, { value: true })
}

export function isPinned(value: unknown): boolean {
  return typeof value === 'function' && Reflect.get(value, pinnedKey) === true
}
