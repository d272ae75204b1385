/** Equality of values that have been through the codec. */
import { equalBytes } from '../bytes.ts'
import { encode } from './codec.ts'
import { fieldNamesOfArray } from './extra-fields.ts'

const fieldsMark = Symbol('fields')

/** Compares decoded values. The order of an object's fields does not count, nor do an error's stack and further fields. */
export function isSameValue(left: unknown, right: unknown): boolean {
  if (typeof left !== 'object' || typeof right !== 'object' || left === null || right === null)
    return Object.is(left, right)
  if (left === right) return true
  if (left instanceof Uint8Array && right instanceof Uint8Array) return equalBytes(left, right)
  if (Object.getPrototypeOf(left) !== Object.getPrototypeOf(right)) return false
  const [ours, theirs] = [partsOf(left), partsOf(right)]
  return ours.length === theirs.length && ours.every((part, index) => isSameValue(part, theirs[index]))
}

function partsOf(value: object): readonly unknown[] {
  if (Array.isArray(value)) {
    const fields = fieldNamesOfArray(value).map((name) => [name, Reflect.get(value, name) as unknown])
    return fields.length === 0 ? value : [...(value as unknown[]), fieldsMark, Object.fromEntries(fields)]
  }
  if (value instanceof Map || value instanceof Set) return [...value]
  if (value instanceof Error) return [value.name, value.message, (value as { code?: unknown }).code, value.cause]
  if (Object.getPrototypeOf(value) !== Object.prototype) return [encode(value)]
  return Object.entries(value).sort(([left], [right]) => (left < right ? -1 : 1))
}
