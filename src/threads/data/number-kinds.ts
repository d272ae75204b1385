/**
 * The kinds of numbers that shared memory can hold, with their TypeScript types and sizes.
 *
 * The names are those of JavaScript's typed arrays in lower case. `integer` marks the kinds that Atomics supports; the
 * language has no atomic operations for floats.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import type { StructViews } from './struct-views.ts'

const kinds = {
  int8: { bytes: 1, integer: true, view: Int8Array },
  uint8: { bytes: 1, integer: true, view: Uint8Array },
  int16: { bytes: 2, integer: true, view: Int16Array },
  uint16: { bytes: 2, integer: true, view: Uint16Array },
  int32: { bytes: 4, integer: true, view: Int32Array },
  uint32: { bytes: 4, integer: true, view: Uint32Array },
  float32: { bytes: 4, integer: false, view: Float32Array },
  float64: { bytes: 8, integer: false, view: Float64Array },
  bigint64: { bytes: 8, integer: true, view: BigInt64Array },
  biguint64: { bytes: 8, integer: true, view: BigUint64Array },
} as const

/** The type of a number in shared memory, such as `int32`. */
export type NumberKind = keyof typeof kinds
/** A kind of number that has atomic operations. */
export type IntegerKind = Exclude<NumberKind, 'float32' | 'float64'>
/** The JavaScript type of a kind of number. */
export type ValueOf<K extends NumberKind> = K extends 'bigint64' | 'biguint64' ? bigint : number

/** The typed array of a kind, over shared memory. */
export type ViewOf<K extends NumberKind> = StructViews[K]
type NumberView = ViewOf<NumberKind>

export function isNumberKind(value: unknown): value is NumberKind {
  return typeof value === 'string' && Object.hasOwn(kinds, value)
}

export function isInteger(kind: NumberKind): kind is IntegerKind {
  return kinds[kind].integer
}

export function bytesOf(kind: NumberKind): number {
  if (!isNumberKind(kind)) throw new CardumenError('option-invalid', `"${excerptOf(kind)}" is not a kind of number`)
  return kinds[kind].bytes
}

/** A typed array over part of the memory. The caller has checked the range. */
export function viewOf(kind: NumberKind, memory: SharedArrayBuffer, offsetBytes: number, length: number): NumberView {
  const View = kinds[kind].view as unknown as new (memory: SharedArrayBuffer, at: number, length: number) => NumberView
  return new View(memory, offsetBytes, length)
}
