/** Checks tuples. A space stores what the writer's schema returns, and each reader checks that with its own schema. */
import type { StandardSchemaV1 } from '@standard-schema/spec'
import { restated } from '../../base/cardumen-error.ts'
import { decode, encode, isTooLarge } from '../../base/codec/codec.ts'
import { isSameValue } from '../../base/codec/same-value.ts'
import { isConvertedAgain, withoutDroppedFields } from '../../base/repeated-conversion.ts'
import { checked, refused } from '../../base/schema-check.ts'
import { tupleBytesMax } from './rows.ts'
import { CardumenError } from '../../base/cardumen-error.ts'

/** A schema that adds the time gives another result whenever the clock ticks between two checks. */
const trialsMax = 4
/** A schema may drop a part of a tuple, but is not asked to walk more than this. */
const uncheckedBytesMax = 16 * 1_048_576

/** @throws CardumenError `input-refused`. */
export async function validated(schema: StandardSchemaV1, value: unknown, subject: string): Promise<unknown> {
  return await checked(schema, value, { code: 'input-refused', executed: 'no', subject }, (tuple) => tuple)
}

/**
 * A schema that refuses its own output would hide the tuple from all readers, and one that changes it would give them
 * a wrong value.
 * @throws CardumenError `input-refused`, `cannot-travel`.
 */
export async function tupleToStore(schema: StandardSchemaV1, input: unknown, subject: string): Promise<unknown> {
  if (isTooLarge(input, uncheckedBytesMax))
    throw new CardumenError('too-large', `The tuple is over the limit of ${tupleBytesMax} bytes.`)
  // A schema may change its argument in place, so copies are compared.
  const check = async (value: unknown): Promise<{ tuple: unknown; copy: unknown }> => {
    const tuple = await validated(schema, value, subject)
    return { tuple, copy: decode(encode(tuple)) }
  }
  for (let trial = 0; trial < trialsMax; trial++) {
    const first = await check(input)
    const second = await check(first.tuple)
    if (isSameValue(first.copy, second.copy)) return second.tuple
    if (isConvertedAgain(input, first.copy, second.copy)) continue
    // A field that was computed from a dropped one looks like a default, but the second check has lost its value.
    const kept = withoutDroppedFields(input, first.copy)
    const bare = isSameValue(input, kept) ? undefined : await check(kept).catch(() => undefined)
    if (bare !== undefined && isSameValue(bare.copy, second.copy)) continue
    if (isSameValue(second.copy, (await check(second.tuple)).copy)) return second.tuple
  }
  const why = 'its schema changes its own output, so each reader would convert the tuple again'
  throw restated(refused({ code: 'input-refused', executed: 'no', subject }, why), {
    hint: 'Convert the value before the call, and give the space a schema of the converted value.',
  })
}
