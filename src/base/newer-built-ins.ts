/**
 * The built-ins of Node 24 that the sources use and Node 22 lacks, each with a substitute.
 *
 * Nothing imports this file: `scripts/bundle.ts` redirects each use to it. So the application's globals stay as they are.
 */

// oxlint-disable-next-line no-restricted-globals -- a plain name would be redirected to this file
const native = globalThis as Partial<typeof globalThis>

export const isError: (value: unknown) => boolean =
  native.Error?.isError?.bind(undefined) ??
  ((value) => {
    try {
      return Object.prototype.toString.call(value) === '[object Error]'
    } catch {
      return false
    }
  })

export function promiseTry<Args extends unknown[]>(call: (...args: Args) => unknown, ...args: Args): Promise<unknown> {
  return new Promise((resolve) => resolve(call(...args)))
}

class OwnSuppressedError extends Error {
  static {
    for (const named of [this, this.prototype])
      Object.defineProperty(named, 'name', { value: 'SuppressedError', configurable: true, writable: true })
  }

  constructor(error: unknown, suppressed: unknown, message?: string) {
    super(message)
    Object.defineProperties(this, { error: { value: error }, suppressed: { value: suppressed } })
  }
}

export const Suppressed = native.SuppressedError ?? OwnSuppressedError

class Cleanups {
  #pending: (() => unknown)[] | undefined = []

  get disposed(): boolean {
    return this.#pending === undefined
  }

  defer(cleanUp: () => unknown): void {
    this.#open().push(cleanUp)
  }

  adopt<Value>(value: Value, cleanUp: (value: Value) => unknown): Value {
    this.defer(() => cleanUp(value))
    return value
  }

  move(): this {
    const next = new (this.constructor as new () => this)()
    next.#pending = this.#open()
    this.#pending = undefined
    return next
  }

  /** Returns each cleanup only once, the latest first. */
  protected take(): (() => unknown)[] {
    const taken = this.#pending?.reverse() ?? []
    this.#pending = undefined
    return taken
  }

  #open(): (() => unknown)[] {
    if (this.#pending === undefined) throw new ReferenceError('The stack is already disposed.')
    return this.#pending
  }
}

class OwnStack extends Cleanups {
  use<Value extends Disposable | null | undefined>(value: Value): Value {
    return this.adopt(value, () => value?.[Symbol.dispose]())
  }

  dispose(): void {
    const errors: unknown[] = []
    for (const cleanUp of this.take()) {
      try {
        cleanUp()
      } catch (error) {
        errors.push(error)
      }
    }
    throwAll(errors)
  }

  [Symbol.dispose](): void {
    this.dispose()
  }
}

class OwnAsyncStack extends Cleanups {
  use<Value extends Partial<AsyncDisposable & Disposable> | null | undefined>(value: Value): Value {
    return this.adopt(value, () => (value?.[Symbol.asyncDispose] ?? value?.[Symbol.dispose])?.call(value))
  }

  async disposeAsync(): Promise<void> {
    const errors: unknown[] = []
    for (const cleanUp of this.take()) await promiseTry(cleanUp).catch((error: unknown) => errors.push(error))
    throwAll(errors)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.disposeAsync()
  }
}

function throwAll(errors: readonly unknown[]): void {
  if (errors.length > 0)
    throw errors.reduce((earlier, later) => new Suppressed(later, earlier, 'An error was suppressed during disposal'))
}

export const Stack = native.DisposableStack ?? OwnStack
export const AsyncStack = native.AsyncDisposableStack ?? OwnAsyncStack
