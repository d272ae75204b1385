/** Views of a system for code that uses it without owning it: steps, jobs and the handlers of objects. */
import type { System } from '../system.ts'

/** Behaves like the object that `target` returns at that moment, except for the properties of `overrides`. */
export function viewOf<Target extends object>(target: () => Target, overrides: Partial<Target>): Target {
  return new Proxy(overrides, {
    get(_, key): unknown {
      if (Object.hasOwn(overrides, key)) return Reflect.get(overrides, key)
      const current = target()
      const value: unknown = Reflect.get(current, key)
      // Methods that use private fields need their own object as `this`.
      return typeof value === 'function' && key !== 'constructor' ? value.bind(current) : value
    },
    has: (_, key) => key in overrides || key in target(),
    getPrototypeOf: () => Reflect.getPrototypeOf(target()),
    ownKeys: () => [],
  }) as Target
}

/** The system as a step, a job or a handler gets it. Its member belongs to others, so nothing here ends it. */
export function lent(system: () => System): System {
  const close = (): Promise<void> => Promise.resolve()
  return viewOf(system, { close, [Symbol.asyncDispose]: close, stop: () => undefined, onStop: () => undefined })
}
