/**
 * Deep-copies plain data: primitives, arrays, plain objects, Maps, Sets and Uint8Arrays.
 *
 * This is several times faster than `structuredClone`, which supports many more types. An object that occurs in two
 * places is still one object in the copy, because machines may compare by identity. Bytes are shared instead of copied,
 * since machines never write into a message body. Anything else is rejected, because it could not be compared or saved
 * either.
 */
import { CardumenError } from '../../base/cardumen-error.ts'

export function clonePlain<Value>(value: Value): Value {
  if (typeof value !== 'object' || value === null) return value
  return isFlat(value) ? { ...value } : (cloneObject(value, new Copies()) as Value)
}

/** Like `clonePlain`, but shares objects that are not plain data instead of rejecting them. */
export function copyPlainParts<Value>(value: Value): Value {
  if (typeof value !== 'object' || value === null) return value
  return isFlat(value) ? { ...value } : (cloneObject(value, new LenientCopies()) as Value)
}

/**
 * Whether a plain object contains no other object. Most messages are flat, and are copied without a table of copies.
 */
function isFlat(value: object): boolean {
  if (Object.getPrototypeOf(value) !== Object.prototype) return false
  for (const key in value) {
    const held: unknown = (value as Readonly<Record<string, unknown>>)[key]
    if (typeof held === 'object' && held !== null) return false
  }
  return true
}

class Copies extends Map<object, object> {
  onOther(source: object): object {
    throw notPlain(source)
  }
}

class LenientCopies extends Copies {
  override onOther(source: object): object {
    return source
  }
}

function cloneObject(source: object, copies: Copies): object {
  const known = copies.get(source)
  if (known !== undefined) return known
  const prototype: unknown = Object.getPrototypeOf(source)
  if (prototype === Object.prototype || prototype === null) return cloneFields(source, copies)
  if (Array.isArray(source)) return cloneArray(source, copies)
  if (source instanceof Map) return cloneMap(source, copies)
  if (source instanceof Set) return cloneSet(source, copies)
  if (source instanceof Uint8Array) return source
  return copies.onOther(source)
}

export function notPlain(value: unknown): CardumenError {
  const what = typeof value === 'object' && value !== null ? value.constructor.name : typeof value
  return new CardumenError(
    'cannot-travel',
    `The state or a message of a machine contains a ${what}, which cannot be copied.`,
    { hint: 'Use only primitives, arrays, plain objects, Map, Set and Uint8Array.' },
  )
}

function cloned(value: unknown, copies: Copies): unknown {
  return typeof value === 'object' && value !== null ? cloneObject(value, copies) : value
}

function cloneFields(source: object, copies: Copies): object {
  const copy: Record<string, unknown> = { ...source }
  copies.set(source, copy)
  for (const key in copy) {
    const value = copy[key]
    if (typeof value === 'object' && value !== null) copy[key] = cloneObject(value, copies)
  }
  return copy
}

function cloneArray(source: readonly unknown[], copies: Copies): object {
  const copy = source.slice()
  copies.set(source, copy)
  for (let index = 0; index < copy.length; index++) copy[index] = cloned(copy[index], copies)
  return copy
}

function cloneMap(source: ReadonlyMap<unknown, unknown>, copies: Copies): object {
  const copy = new Map<unknown, unknown>()
  copies.set(source, copy)
  for (const [key, value] of source) copy.set(cloned(key, copies), cloned(value, copies))
  return copy
}

function cloneSet(source: ReadonlySet<unknown>, copies: Copies): object {
  const copy = new Set<unknown>()
  copies.set(source, copy)
  for (const value of source) copy.add(cloned(value, copies))
  return copy
}
