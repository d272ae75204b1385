/**
 * The form in which encoded arguments are compared. Neither the order of an object's fields counts, nor whether bytes are
 * a Buffer. The order of a list, a Map or a Set does.
 *
 * It rearranges the bytes without decoding them, so it needs no registered class and loses nothing of an error.
 */
import { concatBytes, equalBytes } from '../bytes.ts'
import { nextToken, taggedForm, unmarked } from './buffer-marks.ts'
import { fieldsTag, taggedDepthMax } from './tagged.ts'

export function areSameArguments(left: Uint8Array, right: Uint8Array): boolean {
  return equalBytes(left, right) || equalBytes(comparableForm(left), comparableForm(right))
}

/** For the values that runs carry for their middleware. A run without one differs from every run that has one. */
export function isSameCarriedValue(left: Uint8Array | undefined, right: Uint8Array | undefined): boolean {
  return left === undefined || right === undefined ? left === right : areSameArguments(left, right)
}

/** Checksums of this form are stored, so it must never change. */
export function comparableForm(encoded: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(unmarked(encoded))
  const isTagged = bytes[0] === taggedForm
  sortValue(bytes, Number(isTagged), isTagged, 0)
  return bytes
}

/** Sorts the fields of every object in the value that begins at `start`. Returns where the value ends. */
function sortValue(bytes: Uint8Array, start: number, isTagged: boolean, depth: number): number {
  const head = headAt(bytes, start)
  let at = nextToken(bytes, start)
  // Only damaged bytes are this deep.
  if (head === undefined || depth > 2 * taggedDepthMax) return at
  const skip = (from: number): number => sortValue(bytes, from, isTagged, depth + 1)
  const isListOfFields = isTagged && !head.isObject && bytes[at] === fieldsTag
  if (!head.isObject && !isListOfFields) {
    for (let index = 0; index < head.size && at < bytes.length; index++) at = skip(at)
    return at
  }
  if (isListOfFields) at++
  const first = at
  const count = isListOfFields ? (head.size - 1) / 2 : head.size
  const fields: Uint8Array[] = []
  while (fields.length < count && at < bytes.length) {
    const end = skip(skip(at))
    fields.push(bytes.subarray(at, end))
    at = end
  }
  // A field begins with its name, and no two have the same.
  if (fields.length > 1) bytes.set(concatBytes(fields.sort(compareBytes)), first)
  return at
}

/** Undefined for anything but a map or an array of MessagePack. */
function headAt(bytes: Uint8Array, at: number): { readonly isObject: boolean; readonly size: number } | undefined {
  const token = bytes[at] ?? 0
  if (token >= 0x80 && token < 0xa0) return { isObject: token < 0x90, size: token & 0x0f }
  if (token < 0xdc || token > 0xdf) return undefined
  const size = bytes.subarray(at + 1, nextToken(bytes, at)).reduce((sum, byte) => sum * 0x100 + byte, 0)
  return { isObject: token >= 0xde, size }
}

function compareBytes(left: Uint8Array, right: Uint8Array): number {
  const index = left.findIndex((byte, at) => byte !== right[at])
  return index === -1 ? left.length - right.length : (left[index] as number) - (right[index] ?? -1)
}
