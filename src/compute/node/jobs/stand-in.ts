/**
 * Stands in for an object that does not exist yet, so that `system.open(…).add(…)` works while the member is joining.
 *
 * Every property and every result of a stand-in is another stand-in. The calls are made in their order as soon as the
 * object is there. A stand-in can be awaited, looped over with `for await`, and passed to the calls of other stand-ins.
 */
import { AsyncResource } from 'node:async_hooks'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { boundProperty, originalKey } from '../../../base/object-view.ts'

/** Returns the real value, or throws what prevented it. Call it only after the arrival. */
type Real = () => unknown
type Callable = (...args: unknown[]) => unknown

/** Deep enough for `{ capabilities: { root } }` and `{ args: [value] }`. */
const argumentDepthMax = 3
const reals = new WeakMap<object, Real>()

export function notJoinedYet(what: string): CardumenError {
  return new CardumenError('try-again', `${what} is not known yet, because this thread is still joining its system.`, {
    executed: 'no',
    hint: 'Get the system with `await join()`, which returns when the thread has joined.',
  })
}

/** @returns a function that gives the stand-in for a property of the coming object. */
export function standInsFor(coming: Promise<object>): (key: string | symbol) => unknown {
  let waiting: (() => void)[] | undefined = []
  let root: Real
  const onArrival = (real: Real): void => {
    root = real
    for (const run of waiting ?? []) run()
    waiting = undefined
  }
  coming.then(
    (value) => onArrival(() => value),
    (error: unknown) => onArrival(throwing(error)),
  )
  const later = (run: () => void): void => (waiting === undefined ? run() : void waiting.push(AsyncResource.bind(run)))
  const awaited = (real: Real): Promise<unknown> => new Promise<void>((resolve) => later(resolve)).then(real)

  function property(real: Real, key: string | symbol): unknown {
    if (key === 'then' || key === 'catch' || key === 'finally')
      return (...handlers: unknown[]) => (boundProperty(awaited(real), key) as Callable)(...handlers)
    if (waiting === undefined) return key === originalKey ? real() : boundProperty(Object(real()) as object, key)
    if (key === Symbol.asyncIterator)
      return async function* (): AsyncGenerator {
        return yield* (await awaited(real)) as AsyncIterable<unknown>
      }
    if (key === Symbol.toPrimitive || key === Symbol.iterator || key === 'toJSON')
      return throwing(notJoinedYet('This value'))
    if (typeof key === 'symbol' && key !== Symbol.asyncDispose) return undefined
    return standIn(() => boundProperty(real() as object, key))
  }

  function call(real: Real, args: readonly unknown[]): unknown {
    const apply = (): unknown => (real() as Callable)(...args.map((arg) => realOf(arg)))
    if (waiting === undefined) return apply()
    let result: Real
    later(() => (result = outcomeOf(apply)))
    return standIn(() => result())
  }

  function standIn(real: Real): object {
    const proxy = new Proxy(() => undefined, {
      get: (_, key) => property(real, key),
      apply: (_, __, args) => call(real, args),
    })
    reals.set(proxy, real)
    return proxy
  }

  return (key) => property(() => root(), key)
}

/** Replaces the stand-ins in an argument. A value that has none is returned as it is. */
function realOf(value: unknown, depth = 0): unknown {
  if (typeof value === 'function') return reals.has(value) ? reals.get(value)?.() : value
  if (typeof value !== 'object' || value === null || depth === argumentDepthMax) return value
  if (!Array.isArray(value) && Object.getPrototypeOf(value) !== Object.prototype) return value
  const changed = Object.entries(value).flatMap(([key, each]: [string, unknown]) => {
    const real = realOf(each, depth + 1)
    return Object.is(real, each) ? [] : [[key, real] as const]
  })
  if (changed.length === 0) return value
  return Object.assign(Array.isArray(value) ? [...value] : { ...value }, Object.fromEntries(changed))
}

function outcomeOf(work: () => unknown): Real {
  try {
    const value = work()
    return () => value
  } catch (error) {
    return throwing(error)
  }
}

function throwing(error: unknown): () => never {
  return () => {
    throw error
  }
}
