/**
 * Builds objects that forward every use to another object, which is looked up again each time. For example, a client
 * that a program holds keeps working in this way after its process has rejoined the system and the real client has been
 * replaced. Unlike a copy or a subclass, forwarding also works for a class with private fields.
 */

/** Behaves like the object that `target` returns at that moment, except for the properties of `overrides`. */
export function viewOf<Target extends object>(target: () => Target, overrides: Partial<Target>): Target {
  return new Proxy(overrides, {
    get: (_, key) => (Object.hasOwn(overrides, key) ? Reflect.get(overrides, key) : boundProperty(target(), key)),
    has: (_, key) => key in overrides || key in target(),
    getPrototypeOf: () => Reflect.getPrototypeOf(target()),
    ownKeys: () => [],
  }) as Target
}

/**
 * Returns an ordinary object with the class and the properties of `target()`. Each use is forwarded to the object that
 * `target` returns at that moment. Unlike the proxy of `viewOf`, it can be spread, and its methods can be destructured
 * or replaced.
 */
export function forwardingTo<Target extends object>(target: () => Target): Target {
  const current = target as () => Record<PropertyKey, (...args: unknown[]) => unknown>
  const made = Object.create(Reflect.getPrototypeOf(current())) as Target
  for (let each: object | null = current(); each && each !== Object.prototype; each = Reflect.getPrototypeOf(each))
    for (const key of Reflect.ownKeys(each)) {
      if (key === 'constructor' || Object.hasOwn(made, key)) continue
      const { value, enumerable = false } = Reflect.getOwnPropertyDescriptor(each, key) ?? {}
      const access =
        typeof value === 'function'
          ? { value: (...args: unknown[]) => current()[key]?.(...args), writable: true }
          : { get: () => current()[key] }
      Object.defineProperty(made, key, { ...access, enumerable, configurable: true })
    }
  return made
}

/** Reads a property. A method of a class is bound, because it may use private fields. */
export function boundProperty(owner: object, key: string | symbol): unknown {
  const value: unknown = Reflect.get(owner, key)
  if (typeof value !== 'function' || key === 'constructor') return value
  // A getter may return a function too, which must keep its properties.
  for (let each = Reflect.getPrototypeOf(owner); each !== null; each = Reflect.getPrototypeOf(each))
    if (Reflect.getOwnPropertyDescriptor(each, key)?.value === value) return value.bind(owner)
  return value
}

/** The property under which a proxy gives the object that it stands for. */
export const originalKey: unique symbol = Symbol('original')

/** Unwraps a proxy of a function, for code that compares by identity. Any other value is returned as it is. */
export function originalOf(value: unknown): unknown {
  return typeof value === 'function' ? (Reflect.get(value, originalKey) ?? value) : value
}
