/**
 * The codec's second form: every array begins with a tag that gives its type. Errors have this form on every route:
 * `packError` and `unpackError` convert them for threads and processes, which copy plain data without the codec.
 *
 * A value is converted to MessagePack's own types: an array to `[0, …items]`, a Map to `[1, key, value, …]`, a Set to
 * `[2, …items]` and so on, see `tagOf`. Objects and simple values are not changed. The conversion copies the whole value,
 * but only values that contain such types pay for it. Tags are part of the protocol: never reuse one.
 */
import { plainView } from '../bytes.ts'
import { isBareInstance } from './bare-instances.ts'
import { asBuffer, isBuffer } from './buffer-marks.ts'
import { CardumenError } from '../cardumen-error.ts'
import { isErrorCode } from '../error-codes.ts'
import {
  asError,
  attempt,
  fieldNamesOf,
  fieldOf,
  isError,
  isInstance,
  messageOf,
  textOf,
  withoutStack,
} from '../thrown.ts'
import { stackReceived, stackToSend } from '../error-stacks.ts'
import { fieldNamesOfArray } from './extra-fields.ts'
import { isFlood } from './hash-flood.ts'
import { registeredClassOf, registeredClassOfTag } from './registered-classes.ts'
import {
  bigintDigitsMax,
  depthMax,
  isCutText,
  isRefusedInArray,
  isRefusedName,
  isTypedArray,
  keptCharactersMax,
  kindOf,
  plainFieldsMax,
  typedArrayClasses,
  isRegExp,
  isUrl,
  met,
  urlOf,
} from './sendable.ts'
import { abridged } from '../text.ts'
import { partsOfTemporal, temporalOfParts, temporalTypeOf } from '../temporal.ts'

const tagOf = {
  array: 0,
  map: 1,
  set: 2,
  error: 3,
  bigint: 4,
  arrayBuffer: 5,
  typedArray: 6,
  registered: 7,
  /** `[8, …pieces]`: long text that contains a lone surrogate. */
  cutText: 8,
  /** `[9, key, value, …]`: an object with such a text as a key. */
  fields: 9,
  /** `[10, href]` */
  url: 10,
  /** `[11, source, flags]` */
  regExp: 11,
  /** `[12, type, …parts]`: a value of Temporal. */
  temporal: 12,
  /** `[13, length, …items, key, value, …]`: an array with fields beside its items. */
  arrayWithFields: 13,
} as const

export const fieldsTag: number = tagOf.fields

/** Limits for what an error carries: nested causes, levels of nested data, errors, and characters and bytes. */
const causesMax = 8
const carriedDepthMax = 16
const carriedErrorsMax = 32
const carriedSizeMax = 1_048_576
/** Depth limit for MessagePack: each level of a tagged value is one level, with an error and its causes at the bottom. */
export const taggedDepthMax = depthMax + causesMax + carriedDepthMax

/** The room that is left for what an error carries. */
interface Room {
  readonly depth: number
  readonly causes: number
  readonly left: { errors: number; size: number }
}

/**
 * @param room - for parts of an error, which need not be checked by `kindOf`. Throws for a part that cannot be sent, or
 *   that exceeds the room.
 */
export function tagged(value: unknown, room?: Room): unknown {
  if (room !== undefined) takeRoom(value, room)
  if (typeof value === 'string') return isCutText(value) ? taggedText(value) : value
  if (typeof value === 'bigint') return taggedBigint(value)
  if (typeof value !== 'object' || value === null) return value
  const inside = room && { ...room, depth: room.depth - 1 }
  if (Array.isArray(value)) {
    // An error keeps the items even if the fields could not be sent.
    const names = room === undefined ? fieldNamesOfArray(value) : []
    const items: unknown[] = names.length === 0 ? [tagOf.array] : [tagOf.arrayWithFields, value.length]
    for (const item of value) items.push(tagged(item, inside))
    for (const name of names) items.push(tagged(name), tagged(Reflect.get(value, name)))
    return items
  }
  const part = (each: unknown): unknown => tagged(each, inside)
  // What an error carries is copied: structured clone would send the whole memory behind a view.
  const bytesToSend = (bytes: Uint8Array): Uint8Array => (room === undefined ? bytes : copyOf(bytes))
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Object.prototype || prototype === null) return taggedFields(Object.entries(value), part)
  // oxlint-disable-next-line no-restricted-globals -- a Date is a sendable value; nothing here reads a clock
  if (value instanceof Date) return value
  if (value instanceof Uint8Array) return bytesToSend(value)
  if (value instanceof Map) return [tagOf.map, ...[...value].flat().map(part)]
  if (value instanceof Set) return [tagOf.set, ...[...value].map(part)]
  if (isError(value)) return taggedError(value, room)
  if (value instanceof ArrayBuffer) return [tagOf.arrayBuffer, bytesToSend(new Uint8Array(value))]
  if (isTypedArray(value)) {
    const kind = typedArrayClasses.findIndex((typedArray) => value instanceof typedArray)
    return [tagOf.typedArray, kind, bytesToSend(new Uint8Array(value.buffer, value.byteOffset, value.byteLength))]
  }
  // Errors leave these out: their stored format has no such tags, and a URL may contain a password.
  if (room === undefined && isUrl(value)) return [tagOf.url, value.href]
  if (room === undefined && isRegExp(value)) return [tagOf.regExp, tagged(value.source), value.flags]
  const temporalType = temporalTypeOf(value)
  if (temporalType !== undefined) return [tagOf.temporal, ...partsOfTemporal(value, temporalType)]
  const registered = registeredClassOf(value)
  if (registered !== undefined) return [tagOf.registered, registered.tag, plainView(registered.toBytes(value))]
  if (room === undefined && isBareInstance(value)) return taggedFields(Object.entries(value), part)
  throw new TypeError('an instance of a class cannot be sent')
}

function copyOf(bytes: Uint8Array): Uint8Array {
  if (!isBuffer(bytes)) return new Uint8Array(bytes)
  met.buffers++
  return asBuffer(new Uint8Array(bytes))
}

/**
 * Reverses `tagged`. Throws for input that `tagged` could not have produced.
 * @param depth - how deep this value is nested in the whole.
 */
export function untagged(value: unknown, depth = 0): unknown {
  // oxlint-disable-next-line no-restricted-globals -- a Date is a sendable value; nothing here reads a clock
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array || value instanceof Date) return value
  if (!Array.isArray(value)) return untaggedFields(value as Record<string, unknown>, depth)
  const items: readonly unknown[] = value
  if (items[0] === tagOf.bigint) return untaggedBigint(items[1])
  if (items[0] === tagOf.cutText) return untaggedText(items.slice(1))
  if (depth >= depthMax) throw malformed('something nested too deep')
  switch (items[0]) {
    case tagOf.array:
      return items.slice(1).map((item) => untagged(item, depth + 1))
    case tagOf.arrayWithFields:
      return untaggedArrayWithFields(items, depth + 1)
    case tagOf.map:
      return untaggedMap(items, depth + 1)
    case tagOf.set:
      return untaggedSet(items, depth + 1)
    case tagOf.error:
      return untaggedError(items)
    case tagOf.arrayBuffer:
      return bytesOf(items[1]).slice().buffer
    case tagOf.typedArray:
      return untaggedTypedArray(items[1], bytesOf(items[2]))
    case tagOf.registered:
      return untaggedInstance(items[1], bytesOf(items[2]))
    case tagOf.fields:
      return untaggedObject(items, depth + 1)
    case tagOf.url:
      return urlOf(stringOf(items[1]))
    case tagOf.regExp:
      return new RegExp(stringOf(untagged(items[1], depthMax)), stringOf(items[2]))
    case tagOf.temporal:
      return temporalOfParts(items.slice(1))
    default:
      throw malformed('an array without a known tag')
  }
}

/** Objects with too many fields become a Map, which msgpackr writes in the same format without a size limit. */
function taggedFields(entries: readonly (readonly [string, unknown])[], part: (value: unknown) => unknown): unknown {
  if (entries.some(([key]) => isRefusedName(key))) throw new TypeError('no field may have this name')
  if (entries.some(([key]) => isCutText(key))) return [tagOf.fields, ...entries.flat().map(part)]
  if (entries.length > plainFieldsMax) return new Map(entries.map(([key, item]) => [key, part(item)]))
  const fields: Record<string, unknown> = {}
  for (const [key, item] of entries) fields[key] = part(item)
  return fields
}

function untaggedObject(items: readonly unknown[], depth: number): object {
  if (items.length % 2 !== 1) throw malformed('an object with a key without a value')
  const fields: Record<string, unknown> = {}
  for (let index = 1; index < items.length; index += 2) {
    const key = untagged(items[index], depth)
    if (typeof key !== 'string' || isRefusedName(key)) throw malformed('a field with a forbidden name')
    fields[key] = untagged(items[index + 1], depth)
  }
  return fields
}

function untaggedArrayWithFields(items: readonly unknown[], depth: number): unknown[] {
  const [, length] = items
  if (typeof length !== 'number' || !Number.isInteger(length) || length < 0 || length > items.length - 2)
    throw malformed('an array with a wrong length')
  const fields = untaggedObject([tagOf.fields, ...items.slice(2 + length)], depth)
  if (Object.keys(fields).some(isRefusedInArray)) throw malformed('a field with a forbidden name')
  return Object.assign(
    items.slice(2, 2 + length).map((item) => untagged(item, depth)),
    fields,
  )
}

function untaggedFields(fields: Record<string, unknown>, depth: number): object {
  if (depth >= depthMax) throw malformed('something nested too deep')
  const whole: Record<string, unknown> = {}
  for (const key of Object.keys(fields)) whole[key] = untagged(fields[key], depth + 1)
  return whole
}

function untaggedMap(items: readonly unknown[], depth: number): Map<unknown, unknown> {
  if (items.length % 2 !== 1) throw malformed('a Map with a key without a value')
  const keys: unknown[] = []
  for (let index = 1; index < items.length; index += 2) keys.push(untagged(items[index], depth))
  if (isFlood(keys)) throw malformed('a Map whose keys were chosen to be slow')
  const map = new Map<unknown, unknown>()
  for (let index = 0; index < keys.length; index++) map.set(keys[index], untagged(items[index * 2 + 2], depth))
  return map
}

function untaggedSet(items: readonly unknown[], depth: number): Set<unknown> {
  const members = items.slice(1).map((item) => untagged(item, depth))
  if (isFlood(members)) throw malformed('a Set whose members were chosen to be slow')
  return new Set(members)
}

/**
 * Splits the text into pieces that are too short for msgpackr to change. A surrogate pair that is split between two
 * pieces is complete again when they are joined.
 */
function taggedText(text: string): unknown {
  const pieces: unknown[] = [tagOf.cutText]
  for (let at = 0; at < text.length; at += keptCharactersMax) pieces.push(text.slice(at, at + keptCharactersMax))
  return pieces
}

function untaggedText(pieces: readonly unknown[]): string {
  if (!pieces.every((piece) => typeof piece === 'string')) throw malformed('text with a piece that is not a string')
  return pieces.join('')
}

function taggedBigint(value: bigint): unknown {
  if (BigInt.asIntN(64, value) === value || BigInt.asUintN(64, value) === value) return value
  return [tagOf.bigint, value.toString(16)]
}

function untaggedBigint(text: unknown): bigint {
  if (typeof text !== 'string' || text.length > bigintDigitsMax + 1 || !/^-?[0-9a-f]+$/.test(text))
    throw malformed('a bigint')
  return text.startsWith('-') ? -BigInt(`0x${text.slice(1)}`) : BigInt(`0x${text}`)
}

/** An error as plain data, which every route can send. */
export type PackedError = readonly unknown[]

/** Packs any thrown value, even one that throws when it is read. */
export function packError(thrown: unknown): PackedError {
  return taggedError(asError(thrown))
}

export function unpackError(packed: PackedError): Error {
  return attempt(() => untaggedError(packed)) ?? new Error('an error that cannot be read was thrown')
}

/** Bytes that are sent with an error and that the codec does not read. Durable functions note its class there. */
export const errorNotes = new WeakMap<Error, Uint8Array>()

/** Whether an error can carry this value whole, as one of its fields. */
export function isCarried(value: unknown): boolean {
  const left = { errors: carriedErrorsMax - 1, size: carriedSizeMax }
  return attempt(() => [tagged(value, { depth: carriedDepthMax - 2, causes: causesMax - 1, left })]) !== undefined
}

export const errorClasses = [
  AggregateError,
  EvalError,
  RangeError,
  ReferenceError,
  SuppressedError,
  SyntaxError,
  TypeError,
  URIError,
]
/** Fields that have their own position in a packed error. */
const sentApart: ReadonlySet<string> = new Set(['name', 'message', 'stack', 'code', 'cause'])
/** Fields of the built-in classes, which are not enumerable. */
const hiddenFields = ['errors', 'error', 'suppressed']

/**
 * Errors can always be sent: `[3, name, message, stack, code, cause, fields, class, note]`. Older rows have only the
 * first six or eight. Texts are cut where the room ends, a cause that cannot be sent becomes text, and of the error's own fields
 * those that cannot be sent are left out. The class is only named if `name` does not say it.
 */
function taggedError(error: Error, within?: Room): PackedError {
  const left = within?.left ?? { errors: carriedErrorsMax - 1, size: carriedSizeMax }
  const room = { depth: (within?.depth ?? carriedDepthMax) - 1, causes: (within?.causes ?? causesMax) - 1, left }
  const code = fieldOf(error, 'code')
  const stack = fieldOf(error, 'stack')
  const cause = fieldOf(error, 'cause')
  const name = cut(textOf(fieldOf(error, 'name') ?? 'Error'), left)
  const message = cut(messageOf(error), left)
  const sentStack = stackToSend(name, message, typeof stack === 'string' ? cut(stack, left) : '')
  let knownCode: unknown
  if (typeof code === 'number') knownCode = code
  else if (typeof code === 'string') knownCode = tagged(cut(code, left))
  const fields = taggedOwnFields(error, { ...room, depth: room.depth - 1 })
  const packed = [tagOf.error, tagged(name), tagged(message), sentStack, knownCode, taggedThrown(cause, room)]
  const known = errorClasses.find((each) => isInstance(error, each))
  const note = errorNotes.get(error)
  if (note !== undefined) return [...packed, fields, known?.name, note]
  if (known !== undefined && known.name !== name) return [...packed, fields, known.name]
  return fields.length > 1 ? [...packed, fields] : packed
}

function taggedOwnFields(error: Error, room: Room): readonly unknown[] {
  const fields: unknown[] = [tagOf.fields]
  for (const key of new Set([...fieldNamesOf(error), ...hiddenFields])) {
    const value = fieldOf(error, key)
    if (value === undefined || sentApart.has(key) || isRefusedName(key)) continue
    try {
      fields.push(tagged(key, room), key === 'errors' ? taggedErrors(value, room) : tagged(value, room))
    } catch {
      // The field cannot be sent, or not within the room.
    }
  }
  return fields
}

/** Sends up to `carriedErrorsMax` items of a list of errors. An item that cannot be sent becomes text. */
function taggedErrors(errors: unknown, room: Room): unknown {
  if (!Array.isArray(errors)) return tagged(errors, room)
  const inside = { ...room, depth: room.depth - 1 }
  return [tagOf.array, ...errors.slice(0, carriedErrorsMax).map((each) => taggedThrown(each, inside))]
}

function taggedThrown(thrown: unknown, room: Room): unknown {
  try {
    return tagged(thrown, room)
  } catch {
    return tagged(cut(textOf(thrown), room.left))
  }
}

function takeRoom(value: unknown, { left, depth, causes }: Room): void {
  const size = ownSizeOf(value)
  const isNested = typeof value === 'object' && value !== null
  if (!isNested && kindOf(value) === 'refused') throw new TypeError('it cannot be sent')
  if (size > left.size || (isNested && depth < 0)) throw new RangeError('no room is left')
  if (isError(value)) {
    if (causes >= 0) left.errors--
    if (causes < 0 || left.errors < 0) throw new RangeError('too many errors')
  }
  left.size -= size
}

/** Counts characters, bytes and items, without what the items hold. */
function ownSizeOf(value: unknown): number {
  if (typeof value === 'string' || Array.isArray(value)) return value.length
  if (typeof value !== 'object' || value === null || isError(value)) return 1
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return value.byteLength
  if (value instanceof Map || value instanceof Set) return value.size + 1
  return Object.keys(value).reduce((sum, key) => sum + key.length, 1)
}

function cut(text: string, left: Room['left']): string {
  const kept = abridged(text, left.size)
  left.size = Math.max(0, left.size - text.length)
  return kept
}

const errorClassesByName = new Map(errorClasses.map((each) => [each.name as unknown, each]))

function untaggedError(items: readonly unknown[]): Error {
  const name = untagged(items[1], depthMax)
  const message = untagged(items[2], depthMax)
  const stack = untagged(items[3], depthMax)
  const code = untagged(items[4], depthMax)
  const known = untagged(items[7], depthMax)
  if (typeof name !== 'string' || typeof message !== 'string' || typeof stack !== 'string') throw malformed('an Error')
  const cause = untagged(items[5], depthMax - carriedDepthMax)
  const options = cause === undefined ? {} : { cause }
  const isOurs = name === 'CardumenError' && typeof code === 'string' && isErrorCode(code)
  const error = withoutStack(() =>
    isOurs ? new CardumenError(code, message, { executed: 'unknown', ...options }) : new Error(message, options),
  )
  const builtIn = errorClassesByName.get(known ?? name)
  if (builtIn !== undefined) Object.setPrototypeOf(error, builtIn.prototype)
  if (error.name !== name) define(error, 'name', name)
  error.stack = stackReceived(name, message, stack)
  if (typeof code === 'string' || typeof code === 'number') Object.assign(error, { code })
  for (const [key, value] of Object.entries(untaggedOwnFields(items[6])))
    if (!sentApart.has(key) && !(key in Object.prototype)) define(error, key, value, !hiddenFields.includes(key))
  if (items[8] instanceof Uint8Array) errorNotes.set(error, new Uint8Array(items[8]))
  return error
}

function untaggedOwnFields(items: unknown): object {
  if (items === undefined) return {}
  if (!Array.isArray(items) || items[0] !== tagOf.fields) throw malformed('an Error with malformed fields')
  return untaggedObject(items, depthMax - carriedDepthMax)
}

function define(error: Error, key: string, value: unknown, enumerable = false): void {
  Object.defineProperty(error, key, { value, configurable: true, writable: true, enumerable })
}

function untaggedTypedArray(kind: unknown, bytes: Uint8Array): unknown {
  const typedArray = typeof kind === 'number' ? typedArrayClasses[kind] : undefined
  if (typedArray === undefined || bytes.length % typedArray.BYTES_PER_ELEMENT !== 0) throw malformed('a typed array')
  return new typedArray(bytes.slice().buffer)
}

function untaggedInstance(tag: unknown, bytes: Uint8Array): object {
  const registered = registeredClassOfTag(tag)
  if (registered === undefined) throw malformed('an instance of an unknown class')
  return registered.fromBytes(bytes)
}

function bytesOf(value: unknown): Uint8Array {
  if (!(value instanceof Uint8Array)) throw malformed('a part without its bytes')
  return isBuffer(value) ? plainView(value) : value
}

function stringOf(value: unknown): string {
  if (typeof value !== 'string') throw malformed('a part without its text')
  return value
}

function malformed(what: string): CardumenError {
  return new CardumenError('frame-refused', `A value contains ${what}.`)
}
