/**
 * Finds the properties that serialising a value would silently lose, so that the codec (`codec.ts`) can keep them or
 * refuse the value. These *extra fields* are properties with a symbol as their key, and properties that a program has
 * put on an array or another built-in container. Only enumerable properties count, as in a spread.
 */

/** Absent in a browser. */
declare const process:
  | { getBuiltinModule?(name: 'util'): { isDeepStrictEqual(this: void, left: unknown, right: unknown): boolean } }
  | undefined

let isDeepStrictEqual: ((left: unknown, right: unknown) => boolean) | undefined
const noNames: readonly string[] = []

export function symbolKeyOf(value: object): symbol | undefined {
  for (const key of Object.getOwnPropertySymbols(value))
    if (Object.prototype.propertyIsEnumerable.call(value, key)) return key
  return undefined
}

/** The names of an array's properties other than its items, such as the `index` and `groups` of a RegExp match. */
export function fieldNamesOfArray(array: readonly unknown[]): readonly string[] {
  // Listing the keys of a long array would make a string of each index.
  const count = Object.values(array).length
  let itemCount = array.length
  if (array.includes(undefined)) itemCount = array.reduce<number>((sum) => sum + 1, 0)
  return count === itemCount ? noNames : Object.keys(array).slice(itemCount)
}

/**
 * The key of the first property that was added to a built-in object which normally has none, such as a Map, a Date or a
 * typed array.
 */
export function extraKeyOf(value: object): string | symbol | undefined {
  if (!ArrayBuffer.isView(value) || value instanceof DataView) return Object.keys(value)[0] ?? symbolKeyOf(value)
  const view = value as Uint8Array
  // `Object.keys` of a typed array lists every index, which is slow. Node's deep comparison with a fresh view of the
  // same memory tells more cheaply whether there is any other key.
  if (typeof process !== 'undefined') isDeepStrictEqual ??= process.getBuiltinModule?.('util').isDeepStrictEqual
  if (isDeepStrictEqual === undefined || isDeepStrictEqual(view, view.subarray())) return undefined
  return Object.keys(view)[view.length] ?? symbolKeyOf(view)
}
