/**
 * Checks the output of the decoder against rules that are written independently of it.
 *
 * Only plain data, the built-in classes that the codec supports, and capabilities are allowed. There must be nothing that can be called
 * or awaited, no field name with a special meaning in JavaScript, and no more parts, characters and bytes in total than input bytes.
 */
import { Capability } from '../../src/kernel/capabilities/capability.ts'
import { typedArrayClasses } from '../../src/base/codec/sendable.ts'

const keysRefused = new Set<PropertyKey>(['__proto__', 'constructor'])
const fieldsOfErrors = new Set<PropertyKey>(['name', 'message', 'stack', 'code', 'cause'])
const errors = [Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError]
const errorPrototypes = new Set<unknown>(errors.map((each) => each.prototype))
const buffers = new Set<unknown>([Uint8Array, Buffer, ...typedArrayClasses].map((each) => each.prototype))

/** Returns undefined, or what is wrong with a value that was decoded from this many bytes. */
export function flawOf(value: unknown, sizeBytes: number): string | undefined {
  const open: unknown[] = [value]
  let size = 0
  while (open.length > 0) {
    const part = open.pop()
    size += sizeOf(part)
    const flaw = flawOfPart(part, open)
    if (flaw !== undefined) return `decoding yields ${flaw}`
  }
  return size <= sizeBytes ? undefined : `decoding ${sizeBytes} bytes yields ${size} parts, characters and bytes`
}

/** Each part counts as at least one byte, the one that encodes its type. */
function sizeOf(part: unknown): number {
  if (typeof part === 'string') return 1 + part.length
  if (ArrayBuffer.isView(part) || part instanceof ArrayBuffer) return 1 + part.byteLength
  return 1
}

/** Checks one part, and pushes the values inside it to `open`. */
function flawOfPart(part: unknown, open: unknown[]): string | undefined {
  if (typeof part === 'function' || typeof part === 'symbol') return `a ${typeof part}`
  if (typeof part !== 'object' || part === null) return undefined
  if (typeof (part as { readonly then?: unknown }).then === 'function') return 'something that can be awaited'
  const prototype: unknown = Object.getPrototypeOf(part)
  if (prototype === Array.prototype) return flawOfArray(part as unknown[], open)
  if (prototype === Object.prototype) return flawOfFields(part as Record<string, unknown>, open)
  if (prototype === Map.prototype) {
    for (const entry of part as ReadonlyMap<unknown, unknown>) open.push(entry[0], entry[1])
  } else if (prototype === Set.prototype) {
    for (const item of part as ReadonlySet<unknown>) open.push(item)
  } else if (errorPrototypes.has(prototype)) return flawOfError(part as Error, open)
  else if (buffers.has(prototype) || prototype === URL.prototype || prototype === RegExp.prototype) return undefined
  else if (prototype !== Date.prototype && prototype !== ArrayBuffer.prototype && prototype !== Capability.prototype)
    return `an instance of ${String((part as { readonly constructor?: { readonly name?: unknown } }).constructor?.name)}`
  return Reflect.ownKeys(part).length === 0 ? undefined : 'a built-in object with fields of its own'
}

function flawOfArray(items: readonly unknown[], open: unknown[]): string | undefined {
  if (Reflect.ownKeys(items).length !== items.length + 1) return 'an array with holes, or with fields'
  for (const item of items) open.push(item)
  return undefined
}

function flawOfFields(fields: Record<string, unknown>, open: unknown[]): string | undefined {
  for (const key of Reflect.ownKeys(fields)) {
    if (typeof key !== 'string' || keysRefused.has(key)) return `a field named ${String(key)}`
    open.push(key, fields[key])
  }
  return undefined
}

/** The texts of an error are sent with it; its class takes one byte. */
function flawOfError(error: Error, open: unknown[]): string | undefined {
  const odd = Reflect.ownKeys(error).find((key) => !fieldsOfErrors.has(key))
  if (odd !== undefined) return `an error with a field ${String(odd)}`
  if (typeof error.message !== 'string' || typeof error.stack !== 'string') return 'an error without its texts'
  open.push(error.message, error.stack)
  if ('cause' in error) open.push(error.cause)
  return undefined
}
