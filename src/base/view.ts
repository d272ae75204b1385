/** A view of an object with some properties replaced. Unlike a copy or a subclass, it works with private fields. */

/** Behaves like the object that `target` returns at that moment, except for the properties of `overrides`. */
export function viewOf<Target extends object>(target: () => Target, overrides: Partial<Target>): Target {
  return new Proxy(overrides, {
    get: (_, key) => (Object.hasOwn(overrides, key) ? Reflect.get(overrides, key) : boundProperty(target(), key)),
    has: (_, key) => key in overrides || key in target(),
    getPrototypeOf: () => Reflect.getPrototypeOf(target()),
    ownKeys: () => [],
  }) as Target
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

/** For code that knows objects by their identity. Any other value is returned as it is. */
export function originalOf(value: unknown): unknown {
  return typeof value === 'function' ? (Reflect.get(value, originalKey) ?? value) : value
}
