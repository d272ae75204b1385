/**
 * Inspects a thrown value safely, for example to record why a job has failed. User code can throw anything, including
 * values that throw again when they are read: an object without a prototype, a getter that throws, a revoked proxy. The
 * readers here never throw, so such a value cannot keep the outcome of a call from being reported.
 */

const shownPartsMax = 100_000

/** Also recognises errors of another realm, such as a `vm` context. */
export function isError(thrown: unknown): thrown is Error {
  return Error.isError(thrown) || isInstance(thrown, Error)
}

/** Like `instanceof`, but false where that would throw, as it does for a revoked proxy. */
export function isInstance<Instance>(
  value: unknown,
  of: abstract new (...args: never[]) => Instance,
): value is Instance {
  try {
    return value instanceof of
  } catch {
    return false
  }
}

/** Reads a field of an error; undefined if reading it throws. */
export function fieldOf(error: object, name: PropertyKey): unknown {
  try {
    return Reflect.get(error, name)
  } catch {
    return undefined
  }
}

/** The names of an error's own enumerable fields; none if they cannot be read. */
export function fieldNamesOf(error: object): readonly string[] {
  return attempt(() => Object.keys(error)) ?? []
}

/** The class and message of an error, as V8 writes them above its stack. */
export function headlineOf(thrown: unknown): string {
  const error = asError(thrown)
  return `${textOf(fieldOf(error, 'name') ?? 'Error')}: ${messageOf(error)}`
}

/** The message of an error, or any other value as text. */
export function messageOf(thrown: unknown): string {
  return isError(thrown) ? textOf(fieldOf(thrown, 'message') ?? '') : textOf(thrown)
}

export function asError(thrown: unknown): Error {
  return isError(thrown) ? thrown : new Error(`a value that is not an Error was thrown: ${textOf(thrown)}`)
}

/** Converts any value to text for a message. A value with very many nested items gets a placeholder instead. */
export function textOf(value: unknown): string {
  const text = attempt(() => (Array.isArray(value) ? joined(value, { parts: shownPartsMax }) : String(value)))
  // Show the fields of an object that has no text of its own.
  if (text !== undefined && !text.startsWith('[object ')) return text
  const left = { parts: shownPartsMax }
  const json = attempt(() => JSON.stringify(value, (key, part: unknown) => counted(part, left, key)))
  return json ?? text ?? (left.parts < 0 ? 'a value that is too large to show' : 'a value that cannot be read')
}

/** Like `String`, which would have no bound for an array with holes or shared parts. */
function joined(items: readonly unknown[], left: { parts: number }): string {
  return Array.from(items, (item) => {
    if (!Array.isArray(item)) return counted(String(item ?? ''), left)
    return joined(counted(item, left), left)
  }).join()
}

/** Charges one item to the budget in `left`, plus one for every 100 characters, and throws when that is used up. */
function counted<Part>(part: Part, left: { parts: number }, key = ''): Part {
  left.parts -= 1 + (key.length + (typeof part === 'string' ? part.length : 0)) / 100
  if (left.parts < 0) throw new RangeError('too many parts')
  return part
}

/** Undefined if `read` throws. */
export function attempt<Result>(read: () => Result): Result | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}

/** False if reading `then` throws: such a value is not a promise, and cannot be sent either. */
export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && value !== null && typeof fieldOf(value, 'then') === 'function'
}

/**
 * Creates an error without capturing a stack, which is slow. An error from another process brings its own stack, and
 * the stack of a wrapping error would show only Cardumen's code.
 */
export function withoutStack(make: () => Error): Error {
  const settings = Error as unknown as { stackTraceLimit?: unknown }
  const limit = settings.stackTraceLimit
  settings.stackTraceLimit = 0
  try {
    return make()
  } finally {
    settings.stackTraceLimit = limit
  }
}
