/**
 * What a bounded queue carries: numbers, bytes, or any values that structured clone supports.
 *
 * Items are encoded before the queue is touched and decoded from a copy, so the queue itself only moves numbers, or
 * bytes of a known length.
 */
import { deserialize, serialize } from 'node:v8'
import { CardumenError } from '../../base/cardumen-error.ts'
import { isShareable } from '../travel/shareable.ts'
import { assertCount } from '../waiting/option-checks.ts'

/** What the queue carries, as plain data that can be sent to other threads. */
export type QueueOf = 'numbers' | { readonly bytesMax: number } | { readonly valueBytesMax: number }

export interface Contents<T> {
  /** Undefined for numbers. */
  readonly bytesMax: number | undefined
  encode(item: T): number | Uint8Array
  decode(encoded: number | Uint8Array): T
}

const itemBytesMax = 16_777_216

export function contentsOf(of: QueueOf): Contents<unknown> {
  if (of === 'numbers') return numbers() as Contents<unknown>
  if ('bytesMax' in of) return bytes(of.bytesMax) as Contents<unknown>
  return values(of.valueBytesMax)
}

function numbers(): Contents<number> {
  return {
    bytesMax: undefined,
    encode(item) {
      if (typeof item !== 'number') throw new CardumenError('option-invalid', `${String(item)} is not a number`)
      return item
    },
    decode: (item) => item as number,
  }
}

function bytes(bytesMax: number): Contents<Uint8Array> {
  assertCount('bytesMax', bytesMax, 1, itemBytesMax)
  return { bytesMax, encode: (item) => checked(item, bytesMax), decode: (item) => item as Uint8Array }
}

function values(bytesMax: number): Contents<unknown> {
  assertCount('valueBytesMax', bytesMax, 1, itemBytesMax)
  return {
    bytesMax,
    encode: (item) => checked(serialized(item), bytesMax),
    decode: (item) => deserialize(item as Uint8Array),
  }
}

function serialized(item: unknown): Uint8Array {
  // Structured clone would turn it into an empty object.
  if (isShareable(item))
    throw new CardumenError('cannot-travel', 'locks, shared arrays and other shared objects cannot be put into a queue')
  try {
    return serialize(item)
  } catch (error) {
    throw new CardumenError('cannot-travel', 'the value contains something that structured clone does not support', {
      cause: error,
    })
  }
}

function checked(item: Uint8Array, bytesMax: number): Uint8Array {
  if (!(item instanceof Uint8Array)) throw new CardumenError('option-invalid', 'the item is not a Uint8Array')
  if (item.length > bytesMax) {
    throw new CardumenError(
      'too-large',
      `an item of ${item.length} bytes is too large: the limit for this queue is ${bytesMax}`,
    )
  }
  return item
}
