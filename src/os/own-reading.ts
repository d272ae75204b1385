/**
 * Lets Cardumen's own code read the real time while it is called from a user's durable function.
 *
 * Such a function is *replayed* after a crash or a wait: it runs again from the start, and must see the same values as
 * before. So globals such as `Date.now` are replaced by wrappers that record their results and return them again
 * (`src/work/node/replayed-globals.ts`). Cardumen's own readings, as for a timeout, must be neither recorded nor
 * replayed. `readOwn` sets a flag that tells the wrappers to pass the call through.
 */
const stateKey = Symbol.for('cardumen.reading.own')

/** This state is global, because a daemon and the module that it runs may use different copies of the package. */
export const ownReading = ((globalThis as { [stateKey]?: { isUnderWay: boolean } })[stateKey] ??= { isUnderWay: false })

const replacedKey = Symbol.for('cardumen.reading.replaced')

export function markAsWrapper(wrapper: object, original: unknown): void {
  Object.defineProperty(wrapper, replacedKey, { value: { wrapper, original } })
}

/** The function that a wrapper has replaced. Any other value is returned, also a mock that shows a wrapper's properties. */
export function unwrapped<Value>(value: Value): Value {
  const mark = Reflect.get(Object(value) as object, replacedKey) as { wrapper: unknown; original: Value } | undefined
  return mark !== undefined && mark.wrapper === value ? mark.original : value
}

/** Calls `read` with recording and replay turned off, so that it gets real values. */
export function readOwn<Value>(read: () => Value): Value {
  const before = ownReading.isUnderWay
  ownReading.isUnderWay = true
  try {
    return read()
  } finally {
    ownReading.isUnderWay = before
  }
}

/** `Date.now()`, for code that a durable function may call between its steps. */
export function realDateMs(): number {
  return readOwn(dateMs)
}

function dateMs(): number {
  return Date.now()
}
