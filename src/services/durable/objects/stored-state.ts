/**
 * Opens a stored state under this program's definition, without losing what the schema does not know.
 *
 * Most schemas strip unknown fields. Those of a stored state are put back after each check, so another release finds
 * them again. Where that cannot be right, the state is refused and the error names the field. An object without unknown
 * fields pays for none of this in its changes.
 */
import { equalBytes } from '../../../base/bytes.ts'
import { CardumenError, type Executed, isCardumenError } from '../../../base/cardumen-error.ts'
import { refused } from '../../../base/schema-check.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { ObjectService } from '../../../kernel/service.ts'
import type { Contents } from '../../contents/client.ts'
import type { ObjectRow } from './rows.ts'
import {
  alignItems,
  changesBetween,
  nameOf,
  overwrittenFields,
  type Path,
  pathTexts,
  textOf,
  valueAt,
  withValueAt,
} from './state-changes.ts'
import { copyOfState, encodeBounded, encodeState, versionOf, withHint } from './state.ts'

/** Each probe checks the whole state once more. */
const probesMax = 32
/** Hardly any schema that looks at a value accepts this one, or makes of it what it made of the stored one. */
const probeValue = '\0probe'
const fieldsNamedMax = 5

export interface OpenedState {
  readonly state: Uint8Array
  /** Stored fields that the schema does not know. They are in `state`. */
  readonly kept: readonly Path[]
  /** Fields that were not stored, and have got the schema's default. */
  readonly defaulted: readonly Path[]
}

/** What would happen if an object were opened. Fields are written like `state.items[].note`. */
export interface StateReport {
  /** The error that its calls would get. It names the fields. */
  readonly refusal: CardumenError | undefined
  /** Stored fields that the schema does not know, and that would be kept. */
  readonly kept: readonly string[]
  /** Fields that would get their default. Together with `kept`, that may hide a rename. */
  readonly defaulted: readonly string[]
}

/** Runs the migrations and the schema as an owner would, and writes nothing. @throws CardumenError `content-missing`. */
export async function examineState(
  contents: Pick<Contents, 'load'>,
  service: ObjectService,
  row: ObjectRow,
): Promise<StateReport> {
  const stored = await contents.load(row.state)
  try {
    const { kept, defaulted } = await openState(service, row, stored)
    return { refusal: undefined, kept: pathTexts(kept), defaulted: pathTexts(defaulted) }
  } catch (refusal) {
    if (!isCardumenError(refusal)) throw refusal
    return { refusal, kept: [], defaulted: [] }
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
 * @throws CardumenError `wrong-kind`, `state-newer`, `state-refused`.
 */
export async function openState(service: ObjectService, row: ObjectRow, stored: Uint8Array): Promise<OpenedState> {
  const { path, version } = row
  checkReadable(service, row)
  try {
    let value = copyOfState(stored)
    for (const [index, migration] of service.objects.migrations?.entries() ?? [])
      if (index >= version) value = migrated(value, migration, index + 1, path)
    const given = version < versionOf(service) ? encodeBounded(value, `The state of ${path}`, 'no') : stored
    const state = await encodeState(service, value, path, 'no')
    if (equalBytes(state, given)) return { state, kept: [], defaulted: [] }
    const opened = await withUnknownFields(service, path, given, state)
    // A migration that has changed the state may leave the old field behind, as in `{ ...old, credit: old.balance }`.
    if (equalBytes(given, stored)) checkIsNoRename(row, opened)
    return opened
  } catch (error) {
    throw withHint(error, `The stored state is unchanged. Add or correct a migration of the service ${service.name}.`)
  }
}

/** The names to store in the object's row, and to pass to `encodeKeeping`. */
export function unknownNamesOf({ kept }: OpenedState): string[] | undefined {
  return kept.length === 0 ? undefined : [...new Set(kept.map(nameOf))].toSorted()
}

/**
 * Like `encodeState`, for the change of an object that has unknown fields. The handler's copy has them, so they move and
 * are removed with the objects that they belong to.
 * @throws CardumenError `state-refused` also if the handler has built a nested object again without them.
 */
export async function encodeKeeping(
  service: ObjectService,
  change: { readonly before: Uint8Array; readonly state: unknown; readonly unknownNames: readonly string[] },
  subject: string,
): Promise<Uint8Array> {
  const split = async (bytes: Uint8Array): Promise<{ whole: unknown; known: unknown; unknown: Path[] }> => {
    const whole = copyOfState(bytes)
    const known = copyOfState(await encodeState(service, copyOfState(bytes), subject, 'yes'))
    alignItems(whole, known)
    const unknown = changesBetween(whole, known).removed.filter((path) => change.unknownNames.includes(nameOf(path)))
    return { whole, known, unknown }
  }
  const after = await split(encodeBounded(change.state, `The state of ${subject}`, 'yes'))
  const before = await split(change.before)
  copyFields(after.whole, after.known, after.unknown)
  const lost = overwrittenFields(before.whole, after.known, fewerIn(after.unknown, before.unknown))
  // A new root is still the state of the same object. A new nested object may stand for something else.
  const nested = lost.filter((path) => path.length > 1)
  if (nested.length > 0)
    throw withHint(
      refusalOf(subject, 'yes', `it would lose ${listOf(nested)}, which the schema does not know`),
      'Change nested objects in place or copy them with "...", add the field to the schema, or drop it in a migration.',
    )
  copyFields(before.whole, after.known, lost)
  return encodeBounded(after.known, `The state of ${subject}`, 'yes')
}

/** The fields of `before` with a name that occurs less often in `after`, and those of the root. */
function fewerIn(after: readonly Path[], before: readonly Path[]): Path[] {
  const [from, to] = [Map.groupBy(before, nameOf), Map.groupBy(after, nameOf)]
  return [...from].flatMap(([name, paths]) =>
    paths.length > (to.get(name)?.length ?? 0) ? paths : paths.filter((path) => path.length === 1),
  )
}

/**
 * A schema may also convert a value, or move it to another field, and then nothing is lost. To tell that from ignoring
 * it, the state is checked again with another value in its place.
 */
async function withUnknownFields(
  service: ObjectService,
  subject: string,
  given: Uint8Array,
  accepted: Uint8Array,
): Promise<OpenedState> {
  const [whole, known] = [copyOfState(given), copyOfState(accepted)]
  const check = async (value: unknown): Promise<Uint8Array> => await encodeState(service, value, subject, 'no')
  const probe = async (state: Uint8Array, path: Path, other: unknown): Promise<Uint8Array | undefined> => {
    const value = withValueAt(copyOfState(state), path, other)
    return Object.is(valueAt(value, path), other) ? await check(value).catch(() => undefined) : undefined
  }
  const ignores = async (path: Path, other: unknown): Promise<boolean> => {
    const probed = await probe(given, path, other)
    return probed !== undefined && textOf(valueAt(copyOfState(probed), path)) === textOf(valueAt(known, path))
  }
  // A conversion to a boolean makes the same of all truthy values, so it takes a falsy one to tell it from a fallback.
  for (const path of samplesOf(changesBetween(whole, known).replaced))
    if ((await ignores(path, probeValue)) && (valueAt(known, path) !== true || (await ignores(path, Number.NaN))))
      throw refusalOf(subject, 'no', `the schema would replace the stored ${listOf([path])} with a fallback`)
  alignItems(whole, known)
  const aligned = encodeBounded(whole, `The state of ${subject}`, 'no')
  const { removed, added } = changesBetween(whole, known)
  const converted = new Set<string>()
  for (const path of samplesOf(removed)) {
    const probed = await probe(aligned, path, probeValue)
    // Defaults such as the time or a random number differ with each check.
    const isRead =
      probed === undefined || (!equalBytes(probed, accepted) && equalBytes(await check(copyOfState(aligned)), accepted))
    if (isRead) converted.add(kindOf(path))
  }
  const kept = removed.filter((path) => !converted.has(kindOf(path)))
  copyFields(whole, known, kept)
  return { state: encodeBounded(known, `The state of ${subject}`, 'no'), kept, defaulted: added }
}

/** A field that the last owner did not know either has not been renamed by this program. */
function checkIsNoRename({ path, unknownNames = [] }: ObjectRow, { kept, defaulted }: OpenedState): void {
  const gone = kept.filter((field) => !unknownNames.includes(nameOf(field)))
  if (gone.length === 0 || defaulted.length === 0) return
  const why = `the schema does not know the stored ${listOf(gone)}, and would give ${listOf(defaulted)} a default`
  throw refusalOf(path, 'no', `${why}, which looks like a rename`)
}

/** A schema with defaults would take a promise, or nothing, for a new object and so erase the state. */
function migrated(state: unknown, migration: (state: never) => unknown, number: number, path: string): unknown {
  let next: unknown
  try {
    next = migration(state as never)
  } catch (cause) {
    throw refusalOf(path, 'no', `migration ${number} threw "${messageOf(cause)}"`, cause)
  }
  if (next === undefined && state !== undefined) throw refusalOf(path, 'no', `migration ${number} returned nothing`)
  if (!(next instanceof Promise)) return next
  next.catch(() => undefined)
  throw refusalOf(path, 'no', `migration ${number} returned a promise`)
}

function copyFields(from: unknown, to: unknown, fields: readonly Path[]): void {
  for (const path of fields) withValueAt(to, path, valueAt(from, path))
}

/** The same for one field of all the items of a list or a record. */
function kindOf(path: Path): string {
  return `${path.length} ${nameOf(path)}`
}

/** One path of each kind. */
function samplesOf(paths: readonly Path[]): Path[] {
  return [...new Map(paths.map((path) => [kindOf(path), path])).values()].slice(0, probesMax)
}

function listOf(paths: readonly Path[]): string {
  const texts = pathTexts(paths)
  const more = texts.length - fieldsNamedMax
  return texts.slice(0, fieldsNamedMax).join(', ') + (more > 0 ? ` and ${more} more` : '')
}

function refusalOf(subject: string, executed: Executed, why: string, cause?: unknown): CardumenError {
  return refused({ code: 'state-refused', executed, subject }, why, cause)
}
