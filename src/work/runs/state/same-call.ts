/**
 * Tells whether two starts are the same call: of one function, with the same arguments and the same carried value (the
 * caller's context, such as a tenant). This makes a start idempotent. If a run already has the key, a start of the same
 * call returns that run, and any other start is normally refused.
 *
 * Arguments and carried values are stored as the caller wrote them. They are compared in a sorted form, so the order of
 * an object's properties does not matter.
 */
import { unmarked } from '../../../base/codec/buffer-marks.ts'
import { areSameArguments, isSameCarriedValue } from '../../../base/codec/comparable-form.ts'
import type { Values } from '../../../core/contents/client.ts'
import { isSameValue, type StoredValue } from '../../../core/contents/interface.ts'
import type { RunSpec } from './rows.ts'

export type StoredCall = Pick<RunSpec, 'module' | 'functionName' | 'input' | 'carried'>

export function isSameFunction(left: Omit<StoredCall, 'input'>, right: Omit<StoredCall, 'input'>): boolean {
  return left.module === right.module && left.functionName === right.functionName
}

/** It reads large arguments only if their digests differ and their sizes do not. @throws CardumenError `content-missing`. */
export async function isSameCall(contents: Values, left: StoredCall, right: StoredCall): Promise<boolean> {
  if (!isSameFunction(left, right) || !isSameCarriedValue(left.carried, right.carried)) return false
  if (isSameValue(left.input, right.input)) return true
  const [ours, theirs] = [plainSummaryOf(left.input), plainSummaryOf(right.input)]
  if (ours.digest !== undefined && ours.digest === theirs.digest) return true
  if (ours.sizeBytes !== undefined && theirs.sizeBytes !== undefined && ours.sizeBytes !== theirs.sizeBytes)
    return false
  return areSameArguments(await contents.load(left.input), await contents.load(right.input))
}

/**
 * The digest or the size of the arguments, as far as they are known without loading them. Both treat a Buffer like a
 * Uint8Array.
 */
function plainSummaryOf(input: StoredValue): { readonly digest?: string; readonly sizeBytes?: number } {
  if (input instanceof Uint8Array) return { sizeBytes: unmarked(input).length }
  return input.unmarkedDigest === undefined ? input : { digest: input.unmarkedDigest }
}
