/**
 * Puts a check before functions of this process, and removes it again.
 *
 * A guarded function behaves like the original: it has the same properties and creates the same instances, and calls the
 * original if the check allows it. Removing the check restores the original property, except where other code has replaced
 * the function in the meantime.
 */
import { syncBuiltinESMExports } from 'node:module'
import { promisify } from 'node:util'
import { unwrapped } from '../../../os/own-reading.ts'
import { insteadOfDate, type Refusal, refusals } from './refused.ts'

/** Throws if the function must not be called at this moment. */
export type Watch = (name: string, instead: string) => void

type AnyFunction = (...args: readonly unknown[]) => unknown

/** Properties of functions that are themselves functions, and do the same in another form. */
const formKeys: readonly (string | symbol)[] = ['native', 'bigint', promisify.custom]

interface Patch {
  readonly holder: object
  readonly key: string
  readonly before: PropertyDescriptor
  readonly after: PropertyDescriptor
}

/** Returns a function that removes the check. */
export function watchAll(watch: Watch): () => void {
  const patches: Patch[] = []
  const watched = new Map<unknown, AnyFunction>()
  for (const refusal of refusals()) {
    for (const key of keysOf(refusal)) {
      const patch = patchOf(refusal, key, watch, watched)
      if (patch !== undefined) patches.push(patch)
    }
  }
  const restoreDate = guardDate(watch)
  for (const { holder, key, after } of patches) Object.defineProperty(holder, key, after)
  syncBuiltinESMExports()
  return () => {
    restoreDate()
    for (const patch of patches.toReversed()) restore(patch)
    syncBuiltinESMExports()
  }
}

function keysOf({ holder, keys }: Refusal): readonly string[] {
  return keys ?? Object.getOwnPropertyNames(holder).filter((key) => /^[a-z]/.test(key) && key !== 'constructor')
}

/** Undefined if this Node does not have the function, or it cannot be replaced. */
function patchOf(
  { holder, name, instead }: Refusal,
  key: string,
  watch: Watch,
  watched: Map<unknown, AnyFunction>,
): Patch | undefined {
  const before = Object.getOwnPropertyDescriptor(holder, key)
  if (before?.configurable !== true) return undefined
  const original: unknown = before.get === undefined ? before.value : before.get.call(holder)
  if (typeof original !== 'function') return undefined
  const fullName = name === '' ? key : `${name.startsWith('node:') ? `${name} ` : `${name}.`}${key}`
  const guarded = watched.getOrInsertComputed(original, () =>
    watchedFunction(original as AnyFunction, () => watch(fullName, instead)),
  )
  const after: PropertyDescriptor =
    before.get === undefined ? { ...before, value: guarded } : { ...before, get: () => guarded }
  return { holder, key, before, after }
}

/** The proxy has its own target, because a proxy of the original would have to return its frozen properties unguarded. */
function watchedFunction(original: AnyFunction, check: () => void): AnyFunction {
  const shadow: AnyFunction = function () {
    return undefined
  }
  const guarded: AnyFunction = new Proxy(shadow, {
    apply(_, self, args) {
      check()
      return Reflect.apply(original, self, args)
    },
    construct(_, args, newTarget) {
      check()
      return Reflect.construct(original, args, newTarget === guarded ? original : newTarget) as object
    },
    get(_, key) {
      const value: unknown = Reflect.get(original, key)
      return formKeys.includes(key) && typeof value === 'function'
        ? watchedFunction(value as AnyFunction, check)
        : value
    },
    set: (_, key, value) => Reflect.set(original, key, value),
    has: (_, key) => Reflect.has(original, key),
    getPrototypeOf: () => Reflect.getPrototypeOf(original),
  })
  return guarded
}

/** Only the current time is refused; a Date of a given time is a value like any other. */
function guardDate(watch: Watch): () => void {
  const before = Date
  const guarded: DateConstructor = new Proxy(Date, {
    apply(target, self, args) {
      watch('Date()', insteadOfDate)
      return Reflect.apply(target, self, args) as string
    },
    construct(target, args, newTarget) {
      if (args.length === 0) watch('new Date()', insteadOfDate)
      return Reflect.construct(target, args, newTarget === guarded ? target : newTarget) as Date
    },
  })
  // An assignment keeps the getter that durable runs put there.
  globalThis.Date = guarded
  return () => {
    if (Date === guarded) globalThis.Date = before
  }
}

function restore({ holder, key, before, after }: Patch): void {
  const present = Object.getOwnPropertyDescriptor(holder, key)
  // A durable run may have wrapped the guard. The next one wraps the original.
  if (unwrapped<unknown>(present?.value) === after.value && present?.get === after.get)
    Object.defineProperty(holder, key, before)
}
