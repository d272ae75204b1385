/**
 * Lets the package's CommonJS copy treat the built-in classes of Node's main realm as its own.
 *
 * Jest runs that copy in a `vm` context, where an error of `node:fs` is not an `Error`, and what `response.json()` returns is
 * not a plain object. Nothing imports this file: `scripts/bundle.ts` redirects `instanceof` and `Object.getPrototypeOf` to it.
 */
import { runInThisContext } from 'node:vm'

type Class = abstract new () => unknown

const builtIn = /^(?:Object|Map|Set|Date|RegExp|Promise|\w*(?:Array|ArrayBuffer|Error))$/
const main = runInThisContext('globalThis') as object
const inBoth = new Map<unknown, object>()
const ownPrototypes = new Map<unknown, unknown>()

for (const name of Object.getOwnPropertyNames(main).filter((each) => builtIn.test(each))) {
  const [own, other] = [globalThis, main].map((realm) => Reflect.get(realm, name) as Class | undefined)
  if (typeof own !== 'function' || typeof other !== 'function' || own === other) continue
  inBoth.set(own, { [Symbol.hasInstance]: (value: unknown) => value instanceof own || value instanceof other })
  ownPrototypes.set(other.prototype, own.prototype)
}

/** For the right side of `instanceof`. */
export function ofEitherRealm(given: unknown): unknown {
  return inBoth.get(given) ?? given
}

export function prototypeOf(value: unknown): unknown {
  const prototype = Reflect.getPrototypeOf(Object(value) as object)
  return ownPrototypes.get(prototype) ?? prototype
}
