/** Compares only the fields that a test names, since a later release may add others. */
import assert from 'node:assert/strict'

/** Unlike with `assert.partialDeepStrictEqual`, arrays must have the same length, and a wanted `undefined` matches an absent field. */
export function assertHas(actual: unknown, wanted: unknown): void {
  assert.deepEqual(namedPartOf(actual, wanted), wanted)
}

function namedPartOf(actual: unknown, wanted: unknown): unknown {
  if (Array.isArray(wanted) && Array.isArray(actual))
    return actual.map((item, index) => namedPartOf(item, wanted[index]))
  if (typeof actual !== 'object' || actual === null || wanted?.constructor !== Object) return actual
  return Object.fromEntries(
    Object.entries(wanted).map(([key, value]) => [key, namedPartOf(Reflect.get(actual, key), value)]),
  )
}
