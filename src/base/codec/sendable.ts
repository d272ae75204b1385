/**
 * Decides which values can be sent, and in which of the codec's two forms.
 *
 * `kindOf` walks a value once without recording a path, since nearly every value is fine. Only after a refusal does
 * `findCulprit` walk it again to find its path. A cycle is detected as nesting over the limit.
 */
import { isBareInstance } from './bare-instances.ts'
import { bufferPrototype } from './buffer-marks.ts'
import { extraKeyOf, fieldNamesOfArray, symbolKeyOf } from './extra-fields.ts'
import { isError } from '../thrown.ts'
import { registeredClassOf } from './registered-classes.ts'
import { abridged } from '../text.ts'
import { temporalTypeOf } from '../temporal.ts'

/** Largest nesting of arrays and objects; both sides refuse a deeper value. */
export const depthMax = 128
export const bigintDigitsMax = 16_384

/** JavaScript treats these names specially, so fields with them are never sent; a Map may have them as keys. */
export function isRefusedName(name: string): boolean {
  return name === '__proto__' || name === 'constructor'
}

/** Such a field would hide a method of its array, or look like an item. */
export function isRefusedInArray(name: string): boolean {
  return name in Array.prototype || /^\d+$/.test(name)
}

/** The most fields that msgpackr writes for one object; a larger one is sent in the tagged form. */
export const plainFieldsMax = 65_535
/** Up to this length, msgpackr keeps lone surrogates; in longer text it replaces them. */
export const keptCharactersMax = 63

/** Whether msgpackr would change this text: it is long and contains a lone surrogate. */
export function isCutText(text: string): boolean {
  return text.length > keptCharactersMax && !text.isWellFormed()
}

/** Counts the Buffers, bare instances and arrays with fields that checks and conversions have passed, so that `encode` need not search values that have none. */
export const met = { buffers: 0, bareInstances: 0, arraysWithFields: 0 }

declare const URL: { readonly prototype: object; new (href: string): object }

export function isUrl(value: object): value is { readonly href: string } {
  return Object.getPrototypeOf(value) === URL.prototype
}

export function urlOf(href: string): object {
  return new URL(href)
}

export function isRegExp(value: object): value is RegExp {
  return Object.getPrototypeOf(value) === RegExp.prototype
}

export type Kind = 'plain' | 'tagged' | 'refused'

export const typedArrayClasses = [
  Int8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
] as const

export function kindOf(value: unknown, depth: number): Kind {
  switch (typeof value) {
    case 'string':
      return isCutText(value) ? 'tagged' : 'plain'
    case 'number':
    case 'boolean':
    case 'undefined':
      return 'plain'
    case 'object':
      return value === null ? 'plain' : kindOfObject(value, depth)
    case 'bigint':
      return kindOfBigint(value)
    default:
      return 'refused'
  }
}

function kindOfObject(value: object, depth: number): Kind {
  const prototype: unknown = Object.getPrototypeOf(value)
  if (depth >= depthMax && !isLeaf(value, prototype)) return 'refused'
  if (prototype === Object.prototype || prototype === null)
    return kindOfFields(value as Record<string, unknown>, depth + 1)
  if (prototype === Array.prototype) return kindOfArray(value as readonly unknown[], depth + 1)
  if (isBuiltIn(value, prototype) && (extraKeyOf(value) !== undefined || isViewWithMethods(value))) return 'refused'
  if (isLeaf(value, prototype)) return 'plain'
  if (prototype === Map.prototype) return tagging(kindOfEntries(value as ReadonlyMap<unknown, unknown>, depth + 1))
  if (prototype === Set.prototype) return tagging(kindOfItems([...(value as ReadonlySet<unknown>)], depth + 1))
  if (isError(value) || prototype === ArrayBuffer.prototype || isTypedArray(value)) return 'tagged'
  if (isUrl(value) || isRegExp(value) || temporalTypeOf(value) !== undefined) return 'tagged'
  if (registeredClassOf(value) !== undefined) return 'tagged'
  if (!isBareInstance(value)) return 'refused'
  met.bareInstances++
  return Array.isArray(value) ? kindOfArray(value, depth + 1) : kindOfFields({ ...value }, depth + 1)
}

/** Whether it is sent without any fields of its own. */
function isBuiltIn(value: object, prototype: unknown): boolean {
  if (ArrayBuffer.isView(value) || isUrl(value) || isRegExp(value)) return true
  // oxlint-disable-next-line no-restricted-globals -- a Date is a sendable value; nothing here reads a clock
  if (prototype === Date.prototype || prototype === ArrayBuffer.prototype) return true
  return prototype === Map.prototype || prototype === Set.prototype || temporalTypeOf(value) !== undefined
}

/** Whether it is a typed array of a subclass that adds something. It would arrive with the built-in class. */
function isViewWithMethods(value: object): boolean {
  let prototype = ArrayBuffer.isView(value) ? Reflect.getPrototypeOf(value) : null
  while (prototype !== null && prototype !== bufferPrototype && !Object.hasOwn(prototype, 'BYTES_PER_ELEMENT')) {
    if (Reflect.ownKeys(prototype).some((key) => key !== 'constructor')) return true
    prototype = Reflect.getPrototypeOf(prototype)
  }
  return false
}

/** Whether the object cannot contain other values; MessagePack also treats it as a single value. */
function isLeaf(value: object, prototype: unknown): boolean {
  if (prototype === bufferPrototype) met.buffers++
  // oxlint-disable-next-line no-restricted-globals -- a Date is a sendable value; nothing here reads a clock
  return value instanceof Uint8Array || prototype === Date.prototype
}

function kindOfFields(fields: Record<string, unknown>, depth: number): Kind {
  if (symbolKeyOf(fields) !== undefined) return 'refused'
  let kind: Kind = 'plain'
  let count = 0
  for (const key in fields) {
    const value = fields[key]
    const isShortText = typeof value === 'string' && value.length <= keptCharactersMax
    const fieldKind = isRefusedName(key) ? 'refused' : isShortText ? 'plain' : kindOf(value, depth)
    if (fieldKind === 'refused') return fieldKind
    if (fieldKind === 'tagged' || isCutText(key)) kind = 'tagged'
    count++
  }
  return count > plainFieldsMax ? 'tagged' : kind
}

function kindOfArray(array: readonly unknown[], depth: number): Kind {
  const kind = kindOfItems(array, depth)
  if (kind === 'refused' || symbolKeyOf(array) !== undefined) return 'refused'
  const names = fieldNamesOfArray(array)
  if (names.length === 0) return kind
  met.arraysWithFields++
  const isRefused = (name: string): boolean =>
    isRefusedInArray(name) || kindOf(Reflect.get(array, name), depth) === 'refused'
  return names.some(isRefused) ? 'refused' : 'tagged'
}

function kindOfItems(items: readonly unknown[], depth: number): Kind {
  let kind: Kind = 'plain'
  for (let index = 0; index < items.length; index++) {
    const itemKind = kindOf(items[index], depth)
    if (itemKind === 'refused') return itemKind
    if (itemKind === 'tagged') kind = itemKind
  }
  return kind
}

function kindOfEntries(map: ReadonlyMap<unknown, unknown>, depth: number): Kind {
  for (const [key, value] of map) {
    if (kindOf(key, depth) === 'refused' || kindOf(value, depth) === 'refused') return 'refused'
  }
  return 'tagged'
}

function kindOfBigint(value: bigint): Kind {
  if (BigInt.asIntN(64, value) === value || BigInt.asUintN(64, value) === value) return 'plain'
  return value.toString(16).length <= bigintDigitsMax ? 'tagged' : 'refused'
}

function tagging(kind: Kind): Kind {
  return kind === 'plain' ? 'tagged' : kind
}

export function isTypedArray(value: object): value is InstanceType<(typeof typedArrayClasses)[number]> {
  return ArrayBuffer.isView(value) && typedArrayClasses.some((typedArray) => value instanceof typedArray)
}

export interface Culprit {
  readonly path: string
  readonly reason: string
}

/** Finds the first part of a refused value that is itself at fault. Undefined if everything in it can be sent. */
export function findCulprit(value: unknown, path: string, depth: number): Culprit | undefined {
  if (kindOf(value, depth) !== 'refused') return undefined
  if (typeof value !== 'object' || value === null) return { path, reason: reasonOf(value) }
  if (depth >= depthMax)
    return { path: shortened(path), reason: `it is nested more than ${depthMax} levels deep, or contains itself` }
  for (const [step, part] of partsOf(value)) {
    if (step.startsWith('.') && isRefusedName(step.slice(1)))
      return { path: path + step, reason: 'no field may have this name' }
    const culprit = findCulprit(part, path + step, depth + 1)
    if (culprit !== undefined) return culprit
  }
  return { path, reason: lostFieldIn(value) ?? reasonOf(value) }
}

/** Says which field of the object itself cannot be sent, whatever its value. */
export function lostFieldIn(value: object): string | undefined {
  if (isBuiltIn(value, Object.getPrototypeOf(value))) {
    const key = extraKeyOf(value)
    return key === undefined ? undefined : `${reasonOf(value)} with the field ${String(key)}, which would be lost`
  }
  const name = Array.isArray(value) ? fieldNamesOfArray(value).find(isRefusedInArray) : undefined
  if (name !== undefined) return `an array may not have the field ${name}`
  const prototype: unknown = Object.getPrototypeOf(value)
  const isData = prototype === Object.prototype || prototype === Array.prototype || prototype === null
  const symbol = isData ? symbolKeyOf(value) : undefined
  return symbol === undefined ? undefined : `it has a field with the key ${String(symbol)}, which would be lost`
}

function* partsOf(value: object): Generator<readonly [string, unknown]> {
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === Array.prototype || (Array.isArray(value) && isBareInstance(value))) {
    for (const [index, item] of Array.from(value as readonly unknown[]).entries()) yield [`[${index}]`, item]
    for (const name of fieldNamesOfArray(value as readonly unknown[])) yield [`.${name}`, Reflect.get(value, name)]
  } else if (prototype === Set.prototype) {
    for (const item of value as ReadonlySet<unknown>) yield ['.values()', item]
  } else if (prototype === Map.prototype) {
    for (const [key, item] of value as ReadonlyMap<unknown, unknown>) {
      yield ['.keys()', key]
      yield [typeof key === 'string' ? `.get(${JSON.stringify(key)})` : '.values()', item]
    }
  } else if (prototype === Object.prototype || prototype === null || isBareInstance(value)) {
    for (const [key, item] of Object.entries(value))
      yield [/^[A-Za-z_$][\w$]*$/.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`, item]
  }
}

function reasonOf(value: unknown): string {
  if (typeof value === 'bigint') return `it is a bigint of over ${bigintDigitsMax} hexadecimal digits`
  if (typeof value !== 'object' || value === null) return `it is a ${typeof value}`
  if (value instanceof Promise) return 'it is a promise; await it first'
  if (Object.prototype.toString.call(value).endsWith('Generator]'))
    return 'it is a generator; only a function* streams its items'
  const prototype = Object.getPrototypeOf(value) as { readonly constructor?: { readonly name?: unknown } } | null
  return `it is an instance of ${String(prototype?.constructor?.name ?? 'a class')}`
}

function shortened(path: string): string {
  return abridged(path, 80)
}
