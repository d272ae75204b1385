/** Recognises a schema that converts its own output, which would change a stored value each time that it is checked. */
import { isSameValue } from './codec/same-value.ts'

/**
 * Whether the second check has changed something that the program gave. What it did not give is a default, which some
 * schemas check for the first time in their second pass.
 * @param first - a decoded copy of the first check's result, as `second` is of the second's.
 */
export function isConvertedAgain(given: unknown, first: unknown, second: unknown): boolean {
  if (given === undefined) return false
  if (!hasFields(given) || !hasFields(first) || !hasFields(second)) return !isSameValue(first, second)
  if (Array.isArray(first) && first.length !== second['length']) return true
  return Object.keys(first).some((name) => isConvertedAgain(given[name], first[name], second[name]))
}

/** The given value without the fields that the check has consumed or stripped. */
export function withoutDroppedFields(given: unknown, checked: unknown): unknown {
  if (!hasFields(given) || !hasFields(checked)) return given
  if (Array.isArray(given)) return given.map((item, at) => withoutDroppedFields(item, checked[at]))
  const kept = Object.keys(given).filter((name) => Object.hasOwn(checked, name))
  return Object.fromEntries(kept.map((name) => [name, withoutDroppedFields(given[name], checked[name])]))
}

function hasFields(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false
  return Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype
}
