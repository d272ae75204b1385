/** Checks and copies the state of an object. Between calls it exists as bytes, which no handler can reach. */
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError, type Executed, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { decode, encodeWithin } from '../../base/codec/codec.ts'
import { isConvertedAgain } from '../../base/repeated-conversion.ts'
import { checked, refused } from '../../base/schema-check.ts'
import { attempt } from '../../base/thrown.ts'
import type { ObjectService } from '../../kernel/service.ts'

/** The limit applies to a result too. Each change decodes and encodes the whole state on the main thread. */
const stateBytesMax = 16 * 1_048_576
/** A schema may drop a part of a state, but is not asked to walk more than this. */
const uncheckedBytesMax = 2 * stateBytesMax
/** The services whose schema has no default of its own. Finding that out costs an error with its stack. */
const withFieldDefaults = new WeakSet<ObjectService>()

type Encoding = Uint8Array | Promise<Uint8Array>

export function versionOf({ objects }: ObjectService): number {
  return objects.migrations?.length ?? 0
}

/** @throws CardumenError `state-refused`, `cannot-travel`, `too-large`. */
export function encodeState({ objects }: ObjectService, state: unknown, subject: string, executed: Executed): Encoding {
  return checked(objects.state, state, { code: 'state-refused', executed, subject }, (accepted) =>
    encodeBounded(accepted, `The state of ${subject}`, executed),
  )
}

/**
 * Like `encodeState`, for a state that will be stored. That state is checked again with each change and by each owner,
 * so the schema must leave its own output as it is.
 */
export function encodeToStore(service: ObjectService, state: unknown, subject: string, executed: Executed): Encoding {
  // A schema may change its argument in place, or strip what cannot be encoded.
  const before = attempt(() => encodeWithin(state, uncheckedBytesMax) ?? 'too-large')
  if (before === 'too-large') throw tooLarge(`The state of ${subject}`, executed)
  const given = (): unknown => (before === undefined ? state : copyOfState(before))
  const check = (value: unknown, next: (bytes: Uint8Array) => Encoding): Encoding => {
    const bytes = encodeState(service, value, subject, executed)
    return bytes instanceof Promise ? bytes.then(next) : next(bytes)
  }
  const checkAgain = (first: Uint8Array): Encoding =>
    check(copyOfState(first), (second) => {
      if (equalBytes(first, second) || !isConvertedAgain(given(), copyOfState(first), copyOfState(second))) return first
      return check(given(), (repeated) => {
        // A schema that stamps the state with the time or a random value has not converted anything.
        if (!equalBytes(first, repeated)) return first
        const why =
          'its schema changes its own output, so each call would convert it again; convert in a handler instead'
        throw refused({ code: 'state-refused', executed, subject }, why)
      })
    })
  return check(state, (first) => (before !== undefined && equalBytes(before, first) ? first : checkAgain(first)))
}

export function encodeBounded(value: unknown, what: string, executed: Executed): Uint8Array {
  let bytes: Uint8Array | undefined
  try {
    bytes = encodeWithin(value, stateBytesMax)
  } catch (error) {
    throw isCardumenError(error)
      ? restated(error, { message: `${what} was refused: ${error.message}`, executed })
      : error
  }
  if (bytes === undefined) throw tooLarge(what, executed)
  return bytes
}

function tooLarge(what: string, executed: Executed): CardumenError {
  return new CardumenError('too-large', `${what} was refused: it is over the limit of ${stateBytesMax} bytes.`, {
    executed,
    hint: 'Spread the data over several objects, or keep it in a file and store its name.',
  })
}

/** The schema's default, or that of each of its fields. */
export async function firstState(service: ObjectService, path: string): Promise<Uint8Array> {
  const subject = `the new object ${path}`
  const from = async (seed: unknown): Promise<Uint8Array> => encodeState(service, seed, subject, 'no')
  try {
    const whole = withFieldDefaults.has(service) ? undefined : await from(undefined).catch(() => undefined)
    const state = await encodeToStore(service, copyOfState(whole ?? (await from({}))), subject, 'no')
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

/** A copy for reads to share. JavaScript cannot freeze the contents of a typed array. */
export function frozenState(bytes: Uint8Array): unknown {
  const state = copyOfState(bytes)
  freeze(state)
  return state
}

// oxlint-disable-next-line no-restricted-globals -- this reads no time
const containers = [Map, Set, Date]
const changingMethods = containers
  .flatMap(({ prototype }) => Object.getOwnPropertyNames(prototype))
  .filter((name) => /^(?:set|add$|delete$|clear$|getOrInsert)/.test(name))
/** `Object.freeze` does not reach the contents of a Map, a Set or a Date, so these hide the methods that change them. */
const refusedChanges = Object.fromEntries(changingMethods.map((name) => [name, { value: refuseChange }]))

function refuseChange(): never {
  throw new TypeError('An operation with reads: true cannot change the state. Change a copy, or remove that option.')
}

function freeze(value: unknown): void {
  if (typeof value !== 'object' || value === null) return
  if (containers.some((type) => value instanceof type)) Object.defineProperties(value, refusedChanges)
  if (value instanceof Map || value instanceof Set) value.forEach(freeze)
  else if (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype)
    Object.values(Object.freeze(value)).forEach(freeze)
}

export function withHint(error: unknown, hint: string): unknown {
  return isCardumenError(error, 'state-refused') ? restated(error, { hint }) : error
}
