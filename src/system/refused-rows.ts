/** Keeps the row of a refused staged write whole, so that an operator can repeat the call (`refused-calls.ts`). */
import type { AbsorberParts } from '../core/store/staged-appliers.ts'
import type { Values } from '../core/contents/client.ts'
import { contentBytesMax, referenceConditions, type StoredValue } from '../core/contents/interface.ts'

/** A row may be larger than the largest value, so it is stored in pieces. They go when their holder does. */
export function keeperOf(contents: Values): AbsorberParts['keep'] {
  return async (value, holder) => {
    const pieces: StoredValue[] = []
    for (let at = 0; at < value.length; at += contentBytesMax)
      pieces.push(await contents.store(value.subarray(at, at + contentBytesMax), holder))
    return { kept: pieces, conditions: pieces.flatMap((piece) => referenceConditions(piece, holder)) }
  }
}
