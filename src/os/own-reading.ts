/**
 * Lets Cardumen read the real time while a durable function calls it. The function itself may get a recorded time from
 * `Date`: see `src/work/node/replayed-globals.ts`.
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

/** Calls `read`, which gets no recorded value and records none. */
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
