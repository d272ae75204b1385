/**
 * Checks a value before `codec.ts` serialises it, as when a job is started with arguments or a step returns a result.
 * The answer is a `Kind`: the value fits ordinary MessagePack (`plain`), needs the extended encoding for types such as
 * Map and Error (`tagged`), contains something that cannot be serialised (`refused`), or is `too-large`.
 *
 * `kindOf` walks a value once without recording a path, since nearly every value is fine. Only after a refusal does
 * `findCulprit` walk it again, to find the path of the offending part for the error message.
 *
 * The walk also adds up a lower bound of the encoded size, and stops at the caller's limit. A value can be tiny in
 * memory and huge when it is encoded: an array may have holes, and one object may be referenced many times. So an
 * array's length is counted before its items are read, and a large object is walked only once.
 */
import { isBareInstance } from './bare-instances.ts'
import { bufferPrototype } from './buffer-marks.ts'
import { extraKeyOf, fieldNamesOfArray, symbolKeyOf } from './extra-fields.ts'
import { isError } from '../thrown.ts'
import { registeredClassOf } from './registered-classes.ts'
import { excerptOf, quoted } from '../excerpt.ts'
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

/**
 * Running totals of three rare things that checks and conversions have met. `encode` compares them before and after a
 * walk, and skips the special handling if a total has not changed. A *bare instance* is an instance of a class without
 * methods, which is sent as plain data.
 */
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

export type Kind = 'plain' | 'tagged' | 'refused' | 'too-large'

/** The size of `undefined`, which also stands for a hole in an array. */
export const holeBytes = 3
/**
 * The result for a nested object is cached if its walk has read this many values, and the whole value is already larger
 * than `forgottenBytesMax`. Small values thus need no cache.
 */
const rememberedStepsMin = 32
const forgottenBytesMax = 65_536
/** Measuring an Error means serialising it. One takes about a megabyte at most, so the first few are not measured. */
const unmeasuredErrorsMax = 4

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

/**
 * A value that is not `too-large` may still exceed the limit, so its bytes must be checked too.
 * @param packError - gives the form in which an error is sent.
 */
export function kindOf(value: unknown, bytesMax = Infinity, packError?: (error: Error) => unknown): Kind {
  const walk = new Walk(bytesMax, packError)
  const kind = walk.kindOf(value)
  return kind !== 'refused' && walk.isOverLimit ? 'too-large' : kind
}

export function holesIn(array: readonly unknown[]): number {
  return Math.max(0, array.length - Object.values(array).length)
}

interface WalkedPart {
  readonly kind: Kind
  readonly sizeBytes: number
  /**
   * The depth at which it was walked. If it occurs deeper, it is walked again, since it may exceed `depthMax` there.
   */
  readonly depth: number
}

/** One traversal of a value. In the size, the first byte of each nested value is counted by its container. */
class Walk {
  readonly #bytesMax: number
  readonly #packError: ((error: Error) => unknown) | undefined
  readonly #ancestors: object[] = []
  #walked: Map<object, WalkedPart> | undefined
  #sizeBytes = 1
  #steps = 0
  #errors = 0

  constructor(bytesMax: number, packError: ((error: Error) => unknown) | undefined) {
    this.#bytesMax = bytesMax
    this.#packError = packError
  }

  get isOverLimit(): boolean {
    return this.#sizeBytes > this.#bytesMax
  }

  kindOf(value: unknown): Kind {
    switch (typeof value) {
      case 'string':
        if (!this.#fits(value.length)) return 'too-large'
        return isCutText(value) ? 'tagged' : 'plain'
      case 'number':
        if ((value | 0) !== value) this.#sizeBytes += 4
        return 'plain'
      case 'boolean':
        return 'plain'
      case 'undefined':
        this.#sizeBytes += holeBytes - 1
        return 'plain'
      case 'object':
        return value === null ? 'plain' : this.#kindOfPart(value)
      case 'bigint':
        return this.#kindOfBigint(value)
      default:
        return 'refused'
    }
  }

  #fits(sizeBytes: number): boolean {
    this.#sizeBytes += sizeBytes
    return !this.isOverLimit
  }

  #kindOfPart(value: object): Kind {
    const depth = this.#ancestors.length
    const walked = this.#walked?.get(value)
    if (walked !== undefined && depth <= walked.depth) return this.#fits(walked.sizeBytes) ? walked.kind : 'too-large'
    if (this.#ancestors.includes(value)) return 'refused'
    const bytesBefore = this.#sizeBytes
    const stepsBefore = this.#steps
    this.#ancestors.push(value)
    const kind = this.#kindOfObject(value, depth)
    this.#ancestors.pop()
    if (this.#steps - stepsBefore >= rememberedStepsMin && this.#sizeBytes > forgottenBytesMax) {
      this.#walked ??= new Map()
      this.#walked.set(value, { kind, sizeBytes: this.#sizeBytes - bytesBefore, depth })
      this.#steps = stepsBefore
    }
    return kind
  }

  #kindOfObject(value: object, depth: number): Kind {
    const prototype: unknown = Object.getPrototypeOf(value)
    if (depth >= depthMax && !isLeaf(value, prototype)) return 'refused'
    if (prototype === Object.prototype || prototype === null)
      return this.#kindOfFields(value as Record<string, unknown>)
    if (prototype === Array.prototype) return this.#kindOfArray(value as readonly unknown[])
    if (!this.#fits(leastBytesOf(value))) return 'too-large'
    if (isBuiltIn(value, prototype) && (extraKeyOf(value) !== undefined || isViewWithMethods(value))) return 'refused'
    if (isLeaf(value, prototype)) return 'plain'
    if (prototype === Map.prototype) {
      const map = value as ReadonlyMap<unknown, unknown>
      return this.#kindOfMembers(2 * map.size, map.keys(), map.values())
    }
    if (prototype === Set.prototype) return this.#kindOfMembers((value as Set<unknown>).size, value as Set<unknown>)
    if (isError(value)) return this.#kindOfError(value)
    if (prototype === ArrayBuffer.prototype || isTypedArray(value)) return 'tagged'
    if (isUrl(value) || isRegExp(value) || temporalTypeOf(value) !== undefined) return 'tagged'
    if (registeredClassOf(value) !== undefined) return 'tagged'
    if (!isBareInstance(value)) return 'refused'
    met.bareInstances++
    return Array.isArray(value) ? this.#kindOfArray(value) : this.#kindOfFields({ ...value })
  }

  #kindOfFields(fields: Record<string, unknown>): Kind {
    if (symbolKeyOf(fields) !== undefined) return 'refused'
    let kind: Kind = 'plain'
    let count = 0
    for (const key in fields) {
      if (isRefusedName(key)) return 'refused'
      if (!this.#fits(key.length + 2)) return 'too-large'
      const fieldKind = this.kindOf(fields[key])
      if (isFailure(fieldKind)) return fieldKind
      if (fieldKind === 'tagged' || isCutText(key)) kind = 'tagged'
      count++
    }
    this.#steps += count
    return count > plainFieldsMax ? 'tagged' : kind
  }

  #kindOfArray(array: readonly unknown[]): Kind {
    const { length } = array
    const roomBytes = this.#bytesMax - this.#sizeBytes
    if (!this.#fits(length)) return 'too-large'
    if (length * holeBytes > roomBytes && holesIn(array) * holeBytes > roomBytes) return 'too-large'
    if (symbolKeyOf(array) !== undefined) return 'refused'
    this.#steps += length
    let kind: Kind = 'plain'
    for (let index = 0; index < length; index++) {
      const itemKind = this.kindOf(array[index])
      if (isFailure(itemKind)) return itemKind
      if (itemKind === 'tagged') kind = itemKind
    }
    const names = fieldNamesOfArray(array)
    if (names.length === 0) return kind
    met.arraysWithFields++
    if (names.some(isRefusedInArray)) return 'refused'
    const fields = names.map((name): unknown => Reflect.get(array, name))
    return this.#kindOfMembers(2 * names.length, names, fields)
  }

  #kindOfMembers(count: number, ...lists: readonly Iterable<unknown>[]): Kind {
    if (!this.#fits(count)) return 'too-large'
    this.#steps += count
    for (const list of lists)
      for (const member of list) {
        const kind = this.kindOf(member)
        if (isFailure(kind)) return kind
      }
    return 'tagged'
  }

  #kindOfError(error: Error): Kind {
    if (this.#packError === undefined || ++this.#errors <= unmeasuredErrorsMax) return 'tagged'
    const inner = new Walk(Infinity, undefined)
    inner.kindOf(this.#packError(error))
    this.#steps += rememberedStepsMin
    return this.#fits(inner.#sizeBytes - 1) ? 'tagged' : 'too-large'
  }

  #kindOfBigint(value: bigint): Kind {
    if (BigInt.asIntN(64, value) === value || BigInt.asUintN(64, value) === value) return 'plain'
    const digits = value.toString(16).length
    if (digits > bigintDigitsMax) return 'refused'
    return this.#fits(digits) ? 'tagged' : 'too-large'
  }
}

function isFailure(kind: Kind): boolean {
  return kind === 'refused' || kind === 'too-large'
}

/** For an object that is sent as its bytes or its text; otherwise 0. */
function leastBytesOf(value: object): number {
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return value.byteLength
  if (isUrl(value)) return value.href.length
  return isRegExp(value) ? value.source.length : 0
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

export function isTypedArray(value: object): value is InstanceType<(typeof typedArrayClasses)[number]> {
  return ArrayBuffer.isView(value) && typedArrayClasses.some((typedArray) => value instanceof typedArray)
}

export interface Culprit {
  readonly path: string
  readonly reason: string
}

/** Finds the first part of a refused value that is itself at fault. Undefined if everything in it can be sent. */
export function findCulprit(value: unknown, path: string, ancestors: readonly object[] = []): Culprit | undefined {
  if (typeof value !== 'object' || value === null)
    return kindOf(value) === 'refused' ? { path, reason: reasonOf(value) } : undefined
  if (ancestors.includes(value)) return { path, reason: 'it contains itself' }
  const prototype: unknown = Object.getPrototypeOf(value)
  if (ancestors.length >= depthMax && !isLeaf(value, prototype))
    return { path: abridged(path, 80), reason: `it is nested more than ${depthMax} levels deep` }
  const parts = partsOf(value, prototype)
  if (parts === undefined)
    return kindOf(value) === 'refused' ? { path, reason: lostFieldIn(value) ?? reasonOf(value) } : undefined
  const lostField = lostFieldIn(value)
  if (lostField !== undefined) return { path, reason: lostField }
  const inside = [...ancestors, value]
  for (const [step, part] of parts) {
    if (step.startsWith('.') && isRefusedName(step.slice(1)))
      return { path: path + step, reason: 'no field may have this name' }
    const culprit = findCulprit(part, path + step, inside)
    if (culprit !== undefined) return culprit
  }
  return undefined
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

type Parts = Iterable<readonly [step: string, part: unknown]>

/** In the order of the walk, so that the search reads nothing that was not measured. Undefined for an object without parts. */
function partsOf(value: object, prototype: unknown): Parts | undefined {
  if (prototype === Set.prototype) return namedAlike('.values()', value as ReadonlySet<unknown>)
  if (prototype === Map.prototype) return partsOfMap(value as ReadonlyMap<unknown, unknown>)
  const isData = prototype === Object.prototype || prototype === Array.prototype || prototype === null
  if (!isData && (isBuiltIn(value, prototype) || !isBareInstance(value))) return undefined
  return Array.isArray(value) ? partsOfArray(value) : partsOfFields(value)
}

function* namedAlike(step: string, parts: Iterable<unknown>): Parts {
  for (const part of parts) yield [step, part]
}

function* partsOfMap(map: ReadonlyMap<unknown, unknown>): Parts {
  yield* namedAlike('.keys()', map.keys())
  for (const [key, item] of map) yield [typeof key === 'string' ? `.get(${quoted(key)})` : '.values()', item]
}

function* partsOfArray(array: readonly unknown[]): Parts {
  for (const [index, item] of array.entries()) yield [`[${index}]`, item]
  for (const name of fieldNamesOfArray(array)) yield [`.${excerptOf(name)}`, Reflect.get(array, name)]
}

function* partsOfFields(fields: object): Parts {
  for (const [key, item] of Object.entries(fields))
    yield [/^[A-Za-z_$][\w$]*$/.test(key) ? `.${excerptOf(key)}` : `[${quoted(key)}]`, item]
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
