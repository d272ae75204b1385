/**
 * Checks whether values can be sent to another thread or process unchanged.
 *
 * Structured clone throws at a function without saying where it is, and silently turns a class instance into a plain
 * object. So values are checked first, and an error names the path of the value. Fewer values can be sent to another
 * process: processes share no memory, and Node's own objects arrive there empty.
 */
import { types } from 'node:util'
import { MessagePort } from 'node:worker_threads'
import { extraKeyOf, symbolKeyOf } from '../../base/codec/extra-fields.ts'
import { isUrl } from '../../base/codec/sendable.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { abridged } from '../../base/text.ts'
import { temporalTypeOf } from '../../base/temporal.ts'
import { isShareable } from './shareable.ts'

export type Destination = 'thread' | 'process'

/** Deepest nesting of arrays, objects, maps and sets. */
const depthMax = 256
/** Longest path shown in an error, in characters. */
const pathLengthMax = 120

/** Checks the values of one message. An object that occurs several times is checked once. */
export class SendableCheck {
  readonly #seen = new Set<object>()
  readonly #to: Destination
  readonly #transfer: ReadonlySet<unknown>
  #errorDepth = 0
  /** Whether a `Shareable` object, a URL or a value of Temporal was found. */
  needsPlaceholders = false
  readonly buffers: Uint8Array[] = []
  readonly errors: Error[] = []

  /** `transfer`: objects that are transferred with the message. */
  constructor(to: Destination, transfer: ReadonlySet<unknown> = new Set()) {
    this.#to = to
    this.#transfer = transfer
  }

  /**
   * @param what - start of the path that an error names: `argument 2`, `the result`.
   * @throws CardumenError `cannot-travel`
   */
  look(value: unknown, what: string): void {
    try {
      this.#at(value, what, 0)
    } catch (cause) {
      if (isCardumenError(cause, 'cannot-travel')) throw cause
      // For example, a getter that throws or a revoked proxy.
      throw new CardumenError('cannot-travel', `${what} cannot be read: ${messageOf(cause)}`, { cause })
    }
  }

  #at(value: unknown, path: string, depth: number): void {
    if (typeof value === 'function')
      return this.#refuse(path, 'a function', 'Name an exported function of a module instead.')
    if (typeof value === 'symbol') return this.#refuse(path, 'a symbol')
    if (typeof value !== 'object' || value === null || this.#seen.has(value)) return
    if (depth > depthMax) return this.#refuse(path, `nested more than ${depthMax} deep`)
    this.#seen.add(value)
    const lostKey = lostKeyOf(value)
    if (lostKey !== undefined) this.#refuse(`${path}[${String(lostKey)}]`, 'a field', lostFieldHint)
    if (Buffer.isBuffer(value)) this.buffers.push(value)
    if (isShareable(value) || (isRebuilt(value) && this.#errorDepth === 0)) this.needsPlaceholders = true
    else if (!this.#isLeaf(value, path)) this.#inside(value, path, depth + 1)
  }

  #inside(value: object, path: string, depth: number): void {
    if (types.isMap(value)) return this.#insideMap(value, path, depth)
    if (types.isSet(value)) return [...value].forEach((one, index) => this.#at(one, `${path}[${index}]`, depth))
    if (types.isNativeError(value)) return this.#insideError(value, path, depth)
    if (!Array.isArray(value) && !isPlain(value))
      return this.#refuse(path, `an instance of ${classNameOf(value)}`, instanceHint)
    for (const [key, part] of Object.entries(value)) this.#at(part, `${path}${stepText(key, value)}`, depth)
  }

  #insideMap(map: Map<unknown, unknown>, path: string, depth: number): void {
    let index = 0
    for (const [key, part] of map) {
      this.#at(key, `${path} key ${index}`, depth)
      this.#at(part, `${path} value ${index}`, depth)
      index++
    }
  }

  /** Structured clone copies an error's cause, but shareable objects, URLs and values of Temporal in it cannot be replaced. */
  #insideError(error: Error, path: string, depth: number): void {
    const { cause } = error
    this.errors.push(error)
    if (isShareable(cause)) return this.#refuse(`${path}.cause`, 'a shared object in an error')
    this.#errorDepth++
    this.#at(cause, `${path}.cause`, depth)
    this.#errorDepth--
  }

  #isLeaf(value: object, path: string): boolean {
    if (types.isPromise(value)) this.#refuse(path, 'a promise', 'Await it first.')
    if (types.isGeneratorObject(value))
      this.#refuse(path, 'a generator', 'To stream its items, export a function* itself.')
    if (types.isProxy(value)) this.#refuse(path, 'a proxy')
    if (value instanceof MessagePort && !this.#transfer.has(value))
      this.#refuse(path, 'a message port that is not in the transfer list')
    const memory = this.#to === 'process' ? sharedMemoryIn(value) : undefined
    if (memory !== undefined) this.#refuse(path, memory, sharedMemoryHint)
    return isData(value) || (this.#to === 'thread' && isOfPlatform(value)) || this.#transfer.has(value)
  }

  #refuse(path: string, what: string, hint?: string): never {
    const text = abridged(path, pathLengthMax)
    throw new CardumenError(
      'cannot-travel',
      `${text} is ${what}, which cannot be sent to another ${this.#to}.`,
      hint === undefined ? {} : { hint },
    )
  }
}

const lostFieldHint = 'Only plain objects and arrays keep their fields, and none under a symbol.'

/** A field that structured clone would drop. */
export function lostKeyOf(value: object): string | symbol | undefined {
  if (types.isProxy(value) || types.isBoxedPrimitive(value) || isShareable(value)) return undefined
  if (Array.isArray(value) || isPlain(value)) return symbolKeyOf(value)
  return isData(value) || types.isMap(value) || types.isSet(value) || isRebuilt(value) ? extraKeyOf(value) : undefined
}

/** Hint for errors about shared memory that would go to another process. */
export const sharedMemoryHint = 'Threads share memory, processes do not: use a Thread, a RegisterFile or a Channel.'

function sharedMemoryIn(value: object): string | undefined {
  if (types.isSharedArrayBuffer(value)) return 'a SharedArrayBuffer'
  const isView = ArrayBuffer.isView(value) && types.isSharedArrayBuffer(value.buffer)
  return isView ? 'a view of a SharedArrayBuffer' : undefined
}

/** Whether structured clone cannot copy it, so that it is sent as plain data and built again. */
export function isRebuilt(value: object): boolean {
  return isUrl(value) || temporalTypeOf(value) !== undefined
}

export function isData(value: object): boolean {
  return (
    ArrayBuffer.isView(value) ||
    types.isAnyArrayBuffer(value) ||
    types.isDate(value) ||
    types.isRegExp(value) ||
    types.isBoxedPrimitive(value)
  )
}

/**
 * Objects of Node that structured clone supports. Their constructors are compared too, so that a user's class of the
 * same name does not count.
 */
const platformClasses = [
  'MessagePort',
  'Blob',
  'File',
  'CryptoKey',
  'ReadableStream',
  'WritableStream',
  'TransformStream',
]

function isOfPlatform(value: object): boolean {
  if (types.isKeyObject(value)) return true
  const name = classNameOf(value)
  return platformClasses.includes(name) && Reflect.get(globalThis, name) === value.constructor
}

const instanceHint = 'It would arrive as a plain object. Send its data, and create the instance where it arrives.'

export function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype === null || prototype === Object.prototype) return true
  // Also accepts a plain object of another realm, such as a `vm` context.
  return typeof prototype === 'object' && Object.getPrototypeOf(prototype) === null && classNameOf(value) === 'Object'
}

function classNameOf(value: object): string {
  const { constructor } = value
  return typeof constructor === 'function' && constructor.name !== '' ? constructor.name : 'a class'
}

function stepText(key: string, of: object): string {
  return Array.isArray(of) ? `[${key}]` : `.${key}`
}
