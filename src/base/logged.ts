/**
 * Prevents remote calls when a remote object is merely logged.
 *
 * `JSON.stringify`, string templates and `console.log` call methods of the values that they print. On an object whose
 * methods are all remote, such a call would run something elsewhere and leave a promise that is never awaited.
 */

/** Properties for `Object.create`, with the symbols that templates and `console.log` look up first. */
export function loggedAs(text: string): PropertyDescriptorMap {
  const value = (): string => text
  return { [Symbol.toPrimitive]: { value }, [Symbol.for('nodejs.util.inspect.custom')]: { value } }
}

/**
 * Returns an object that has a function of every name, because only the thread or member that loads the module knows
 * what it exports. `make` creates each function at its first use.
 * @param text - shown when the object is logged.
 * @param make - returns undefined for a name that the object must not have.
 */
export function functionsByName(text: string, make: (name: string) => unknown): object {
  const made = new Map<string, unknown>()
  const target = Object.freeze(Object.create(null, loggedAs(text)) as object)
  return new Proxy(target, {
    get(_, name) {
      if (typeof name === 'symbol') return Reflect.get(target, name) as unknown
      // `await`, and returning this object from an async function, read the property `then`.
      if (name === 'then') return undefined
      return made.getOrInsertComputed(name, make)
    },
  })
}

const calledByPrinting: ReadonlySet<string> = new Set(['toJSON', 'toString', 'toLocaleString', 'valueOf'])

/** Returns `call`. If printing also calls a method of this name, the result runs `call` only when it is awaited. */
export function unlessPrinted<Args extends readonly unknown[], Result>(
  name: string,
  call: (...args: Args) => Promise<Result>,
): (...args: Args) => Promise<Result> {
  return calledByPrinting.has(name) ? (...args) => new CallOnceAwaited(() => call(...args)) : call
}

class CallOnceAwaited<Result> implements Promise<Result> {
  readonly #call: () => Promise<Result>
  #result: Promise<Result> | undefined

  constructor(call: () => Promise<Result>) {
    this.#call = call
  }

  then<Fulfilled = Result, Rejected = never>(
    onFulfilled?: ((value: Result) => Fulfilled | PromiseLike<Fulfilled>) | null,
    onRejected?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Fulfilled | Rejected> {
    this.#result ??= this.#call()
    return this.#result.then(onFulfilled, onRejected)
  }

  catch<Rejected = never>(
    onRejected?: ((reason: unknown) => Rejected | PromiseLike<Rejected>) | null,
  ): Promise<Result | Rejected> {
    return this.then(undefined, onRejected)
  }

  finally(onFinally?: (() => void) | null): Promise<Result> {
    return this.then(undefined).finally(onFinally)
  }

  get [Symbol.toStringTag](): string {
    return 'Promise'
  }
}
