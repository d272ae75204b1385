/** Checks, migrates and copies the state of an object. Between calls it exists as bytes, which no handler can reach. */
import { CardumenError, type Executed, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { decode, encode } from '../../base/codec.ts'
import { checked, refused } from '../../base/schema-check.ts'
import { messageOf } from '../../base/thrown.ts'
import type { ObjectService } from '../../kernel/service.ts'
import type { Contents } from '../contents/client.ts'
import type { ObjectRow } from './rows.ts'

/** Also of a result. Each change decodes and encodes the whole state on the main thread. */
export const stateBytesMax = 16 * 1_048_576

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
    return await from(undefined).catch(() => from({}))
  } catch (error) {
    throw withHint(error, 'Give the schema, or each of its fields, a default.')
  }
}

/** @throws CardumenError `wrong-kind`, `state-newer`. */
export function checkReadable(service: ObjectService, row: ObjectRow): void {
  const { path, version } = row
  if (row.service !== service.name)
    throw new CardumenError('wrong-kind', `${path} is an object of the service ${row.service}, not of ${service.name}.`)
  if (version > versionOf(service))
    throw new CardumenError(
      'state-newer',
      `${path} has been through ${version} migrations, but this program has only ${versionOf(service)}; upgrade it.`,
    )
}

/**
 * Returns a stored state in this program's version.
 * @throws CardumenError `wrong-kind`, `state-newer`, `state-refused`, `content-missing`.
 */
export async function openState(contents: Contents, service: ObjectService, row: ObjectRow): Promise<Uint8Array> {
  const { path, version } = row
  checkReadable(service, row)
  let state = copyOfState(await contents.load(row.state))
  try {
    for (const [index, migrate] of service.objects.migrations?.entries() ?? []) {
      try {
        if (index >= version) state = migrate(state as never)
      } catch (cause) {
        const why = `migration ${index + 1} threw "${messageOf(cause)}"`
        throw refused({ code: 'state-refused', executed: 'no', subject: path }, why, cause)
      }
    }
    return await encodeState(service, state, path, 'no')
  } catch (error) {
    throw withHint(error, `The stored state is unchanged. Add or correct a migration of the service ${service.name}.`)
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

function withHint(error: unknown, hint: string): unknown {
  return isCardumenError(error, 'state-refused') ? restated(error, { hint }) : error
}
