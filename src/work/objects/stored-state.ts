/**
 * Opens a stored state under this program's definition, without losing what the schema does not know.
 *
 * Most schemas strip unknown fields. Those of a stored state are put back after each check, so another release finds
 * them again. Where that cannot be right, the state is refused and the error names the field. An object without unknown
 * fields pays for none of this in its changes.
 */
import { unmarked } from '../../base/codec/buffer-marks.ts'
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError, type Executed, isCardumenError } from '../../base/cardumen-error.ts'
import { encode } from '../../base/codec/codec.ts'
import { refused } from '../../base/schema-check.ts'
import { messageOf } from '../../base/thrown.ts'
import type { ObjectService } from '../../kernel/service.ts'
import type { Contents } from '../../core/contents/client.ts'
import type { ObjectRow } from './rows.ts'
import { copyOfState, encodeBounded, encodeState, encodeToStore, versionOf, withHint } from './object-state.ts'

/** Each probe checks the whole state once more. */
const probesMax = 32
/** Hardly any schema that looks at a value accepts this one, or makes of it what it made of the stored one. */
const probeValue = '\0probe'
const fieldsNamedMax = 5
/** A search for an item that the schema has converted goes through the whole list in vain. */
const missesMax = 16

/** The keys from the root of a state to a value: names of fields, keys of Maps, and positions in arrays and Sets. */
type Path = readonly unknown[]

interface Changes {
  /** Fields that only the first state has. */
  readonly removed: Path[]
  /** Fields that only the second state has. */
  readonly added: Path[]
  /** Values that differ, and collections whose keys or sizes do. */
  readonly replaced: Path[]
}

type Fields = Record<string, unknown>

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
    const state = await encodeToStore(service, value, path, 'no')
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
 * Like `encodeToStore`, for the change of an object that has unknown fields. The handler's copy has them, so they move and
 * are removed with the objects that they belong to.
 * @throws CardumenError `state-refused` also if the handler has built a nested object again without them.
 */
export async function encodeKeeping(
  service: ObjectService,
  change: { readonly before: Uint8Array; readonly state: unknown; readonly unknownNames: readonly string[] },
  subject: string,
): Promise<Uint8Array> {
  const split = async (
    bytes: Uint8Array,
    check: typeof encodeState,
  ): Promise<{ whole: unknown; known: unknown; unknown: Path[] }> => {
    const whole = copyOfState(bytes)
    const known = copyOfState(await check(service, copyOfState(bytes), subject, 'yes'))
    alignItems(whole, known)
    const unknown = changesBetween(whole, known).removed.filter((path) => change.unknownNames.includes(nameOf(path)))
    return { whole, known, unknown }
  }
  const after = await split(encodeBounded(change.state, `The state of ${subject}`, 'yes'), encodeToStore)
  const before = await split(change.before, encodeState)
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

/** The kind is the same for one field of all the items of a list or a record. */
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

/** Compares two decoded states field by field. It looks only at values, so it works with every schema library. */
function changesBetween(before: unknown, after: unknown): Changes {
  const changes: Changes = { removed: [], added: [], replaced: [] }
  const compare = (left: unknown, right: unknown, path: Path): void => {
    if (left === right) return
    if (left === undefined) return void changes.added.push(path)
    if (hasFields(left) && hasFields(right)) {
      for (const name of new Set([...Object.keys(left), ...Object.keys(right)]))
        if (Object.hasOwn(right, name)) compare(childOf(left, name), right[name], [...path, name])
        else if (left[name] !== undefined) changes.removed.push([...path, name])
      return
    }
    const [from, to] = [itemsOf(left), itemsOf(right)]
    if (from !== undefined && from.size === to?.size && [...from.keys()].every((key) => to.has(key)))
      for (const [key, item] of from) compare(item, to.get(key), [...path, key])
    else if (textOf(left) !== textOf(right)) changes.replaced.push(path)
  }
  compare(before, after, [])
  return changes
}

/** A schema may sort or filter an array. This does the same to the arrays of its input, in place, so that positions match. */
function alignItems(input: unknown, output: unknown): void {
  if (Array.isArray(input) && Array.isArray(output) && output.some(hasFields) && !agrees(input, output)) {
    const sources = sourcesOf(output, input)
    if (sources !== undefined) Object.assign(input, sources, { length: sources.length })
  }
  for (const [key, child] of hasFields(output) ? Object.entries(output) : (itemsOf(output) ?? []))
    if (typeof child === 'object') alignItems(childOf(input, key), child)
}

/** For each item, the candidate that it was made from. Items that were converted get the remaining ones in order. */
function sourcesOf(items: readonly unknown[], candidates: readonly unknown[]): unknown[] | undefined {
  const isSameLength = items.length === candidates.length
  const stays = items.map((item, index) => isSameLength && agrees(candidates[index], item))
  const left = candidates.filter((_, index) => stays[index] !== true)
  const sources = items.map((item, index) => (stays[index] === true ? candidates[index] : item))
  const missed: number[] = []
  for (const [index, item] of items.entries()) {
    if (stays[index] === true) continue
    const found = left.findIndex((candidate) => agrees(candidate, item))
    if (found !== -1) sources[index] = left.splice(found, 1)[0]
    else if (missed.push(index) > missesMax) return undefined
  }
  if (isSameLength) for (const index of missed) sources[index] = left.shift()
  return sources
}

/** Whether the fields that both have are equal. */
function agrees(left: unknown, right: unknown): boolean {
  if (hasFields(left) && hasFields(right))
    return Object.keys(right).every((name) => left[name] === undefined || agrees(left[name], right[name]))
  if (Array.isArray(left) && Array.isArray(right))
    return left.length === right.length && right.every((item, index) => agrees(left[index], item))
  return Object(left) === left ? changesBetween(left, right).replaced.length === 0 : Object.is(left, right)
}

/**
 * Those of the fields that `after` lacks although it has an object in the place of theirs. A field whose object was
 * removed, or has moved in its list, is not among them.
 */
function overwrittenFields(before: unknown, after: unknown, fields: readonly Path[]): Path[] {
  const texts = new Map<unknown, Set<string>>()
  const includes = (list: Iterable<unknown>, item: unknown): boolean => {
    if (!texts.has(list)) texts.set(list, new Set(Array.from(list, textOf)))
    return texts.get(list)?.has(textOf(item)) === true
  }
  return fields.filter((path) => {
    let [left, right] = [before, after]
    for (const key of path.slice(0, -1)) {
      const [from, to] = [childOf(left, key), childOf(right, key)]
      if (isList(left) && isList(right) && (includes(right, from) || includes(left, to))) return false
      ;[left, right] = [from, to]
    }
    return hasFields(right) && !Object.hasOwn(right, nameOf(path))
  })
}

function valueAt(state: unknown, path: Path): unknown {
  return path.reduce(childOf, state)
}

/** Changes the state in place, and returns it. The parent of the value must exist. The items of a Set stay. */
function withValueAt(state: unknown, path: Path, value: unknown): unknown {
  if (path.length === 0) return value
  const [parent, key] = [valueAt(state, path.slice(0, -1)), path.at(-1)]
  if (parent instanceof Map) parent.set(key, value)
  // An assignment to a field called "__proto__" would change the prototype.
  else Object.defineProperty(parent, String(key), { value, enumerable: true, writable: true, configurable: true })
  return state
}

/** The last name in the path. */
function nameOf(path: Path): string {
  return path.findLast((key) => typeof key === 'string') ?? ''
}

/** Writes paths like `state.items[].note`, once for all the items of a list. */
function pathTexts(paths: readonly Path[]): string[] {
  const stepText = (key: unknown): string => (typeof key === 'string' ? `.${key}` : '[]')
  return [...new Set(paths.map((path) => `state${path.map(stepText).join('')}`))]
}

function textOf(value: unknown): string {
  return unmarked(encode(value)).toHex()
}

function childOf(parent: unknown, key: unknown): unknown {
  if (hasFields(parent)) return Object.hasOwn(parent, String(key)) ? parent[String(key)] : undefined
  if (Array.isArray(parent)) return parent[key as number]
  return parent instanceof Map && parent.has(key) ? parent.get(key) : itemsOf(parent)?.get(key)
}

/** Keys that are objects differ between two copies of a Map, so such a Map counts as a list of its entries. */
function itemsOf(value: unknown): ReadonlyMap<unknown, unknown> | undefined {
  if (value instanceof Map && [...value.keys()].every((key) => Object(key) !== key)) return value
  return value instanceof Map || isList(value) ? new Map([...value].entries()) : undefined
}

function isList(value: unknown): value is unknown[] | Set<unknown> {
  return Array.isArray(value) || value instanceof Set
}

function hasFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype
}
