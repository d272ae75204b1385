/**
 * Finds the fields that a plain copy of a value would drop: those under a symbol, and those that a program has put on an
 * array or another built-in container. As for a spread, only enumerable fields count.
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

/** The fields beside its items, such as the `index` and the `groups` of a match. */
export function fieldNamesOfArray(array: readonly unknown[]): readonly string[] {
  // Listing the keys of a long array would make a string of each index.
  const count = Object.values(array).length
  let itemCount = array.length
  if (array.includes(undefined)) itemCount = array.reduce<number>((sum) => sum + 1, 0)
  return count === itemCount ? noNames : Object.keys(array).slice(itemCount)
}

/** The first field of a built-in object that has none of its own by nature, such as a Map, a Date or a typed array. */
export function extraKeyOf(value: object): string | symbol | undefined {
  if (!ArrayBuffer.isView(value) || value instanceof DataView) return Object.keys(value)[0] ?? symbolKeyOf(value)
  const view = value as Uint8Array
  // The language can list the keys of a typed array only with all its indices. Node compares the others without them.
  if (typeof process !== 'undefined') isDeepStrictEqual ??= process.getBuiltinModule?.('util').isDeepStrictEqual
  if (isDeepStrictEqual === undefined || isDeepStrictEqual(view, view.subarray())) return undefined
  return Object.keys(view)[view.length] ?? symbolKeyOf(view)
}
