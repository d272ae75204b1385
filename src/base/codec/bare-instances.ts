/**
 * Recognises a *bare instance*: an object or an array whose prototypes add nothing to it, so that a plain copy can do all
 * that it can. Examples are a DTO, the query that Fastify has parsed, and JSON that was parsed in a `vm` context.
 */

/** A proxy can make a chain of prototypes endless. */
const prototypesMax = 32

/** Its fields may still be values that cannot be sent. */
export function isBareInstance(value: object): boolean {
  const base = Array.isArray(value) ? Array : Object
  let prototype = Reflect.getPrototypeOf(value)
  for (let count = 0; prototype !== null && !isPrototypeOfAnyRealm(prototype, base); count++) {
    if (count === prototypesMax || Reflect.ownKeys(prototype).some((key) => key !== 'constructor')) return false
    prototype = Reflect.getPrototypeOf(prototype)
  }
  // A copy would lose hidden fields, and the fields of an array other than its items and its length.
  const keys = Reflect.ownKeys(value)
  return Array.isArray(value) ? keys.at(-1) === 'length' : keys.length === Object.keys(value).length
}

function isPrototypeOfAnyRealm(prototype: object, base: ArrayConstructor | ObjectConstructor): boolean {
  if (prototype === base.prototype) return true
  const owner: unknown = Reflect.getOwnPropertyDescriptor(prototype, 'constructor')?.value
  if (typeof owner !== 'function' || owner.name !== base.name || owner.prototype !== prototype) return false
  return base === Array ? Array.isArray(prototype) : Reflect.getPrototypeOf(prototype) === null
}
