/** Checks and copies the state of an object. Between calls it exists as bytes, which no handler can reach. */
import { CardumenError, type Executed, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { decode, encode } from '../../../base/codec/codec.ts'
import { checked } from '../../../base/schema-check.ts'
import type { ObjectService } from '../../../kernel/service.ts'

/** The limit applies to a result too. Each change decodes and encodes the whole state on the main thread. */
const stateBytesMax = 16 * 1_048_576
/** The services whose schema has no default of its own. Finding that out costs an error with its stack. */
const withFieldDefaults = new WeakSet<ObjectService>()

export function versionOf({ objects }: ObjectService): number {
  return objects.migrations?.length ?? 0
}

/** @throws CardumenError `state-refused`, `cannot-travel`, `too-large`. */
export function encodeState(
  { objects }: ObjectService,
  state: unknown,
  subject: string,
  executed: Executed,
): Uint8Array | Promise<Uint8Array> {
  return checked(objects.state, state, { code: 'state-refused', executed, subject }, (accepted) =>
    encodeBounded(accepted, `The state of ${subject}`, executed),
  )
}

export function encodeBounded(value: unknown, what: string, executed: Executed): Uint8Array {
  try {
    const bytes = encode(value)
    if (bytes.length <= stateBytesMax) return bytes
    throw new CardumenError('too-large', `it has ${bytes.length} bytes, and the limit is ${stateBytesMax}.`, {
      hint: 'Spread the data over several objects, or keep it in a file and store its name.',
    })
  } catch (error) {
    throw isCardumenError(error)
      ? restated(error, { message: `${what} was refused: ${error.message}`, executed })
      : error
  }
}

/** The schema's default, or that of each of its fields. */
export async function firstState(service: ObjectService, path: string): Promise<Uint8Array> {
  const from = async (seed: unknown): Promise<Uint8Array> => encodeState(service, seed, `the new object ${path}`, 'no')
  try {
    const whole = withFieldDefaults.has(service) ? undefined : await from(undefined).catch(() => undefined)
    const state = await from(copyOfState(whole ?? (await from({}))))
    if (whole === undefined) withFieldDefaults.add(service)
    return state
  } catch (error) {
    throw withHint(error, 'The schema, or each of its fields, needs a default, and it must accept its own output.')
  }
}

/** Decodes a copy of the bytes, because byte arrays in the result are views of them. */
export function copyOfState(bytes: Uint8Array): unknown {
  return decode(new Uint8Array(bytes))
}

/** A copy for reads to share. JavaScript cannot freeze the contents of a Map, a Set, a Date or a typed array. */
export function frozenState(bytes: Uint8Array): unknown {
  const state = copyOfState(bytes)
  freeze(state)
  return state
}

function freeze(value: unknown): void {
  if (typeof value !== 'object' || value === null) return
  if (value instanceof Map || value instanceof Set) value.forEach(freeze)
  else if (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype)
    Object.values(Object.freeze(value)).forEach(freeze)
}

export function withHint(error: unknown, hint: string): unknown {
  return isCardumenError(error, 'state-refused') ? restated(error, { hint }) : error
}
