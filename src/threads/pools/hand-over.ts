/**
 * A result whose buffers are transferred to the caller instead of copied.
 *
 * Only the function that created a buffer knows that nothing else uses it, so the function has to request the transfer.
 * The buffer is empty on its side afterwards.
 */
import type { Transferable } from 'node:worker_threads'
import { checkList } from '../../base/option-checks.ts'

/** A result whose buffers are transferred instead of copied. */
export class HandedOver<Value> {
  readonly value: Value
  readonly transfer: readonly Transferable[]

  constructor(value: Value, transfer: readonly Transferable[]) {
    this.value = value
    this.transfer = transfer
  }
}

/**
 * Use this to return a result from a function that a pool runs: `return handOver(pixels, [pixels.buffer])`. The caller
 * receives `pixels`.
 */
export function handOver<Value>(value: Value, transfer: readonly Transferable[]): HandedOver<Value> {
  checkList('The second argument of handOver', transfer)
  return new HandedOver(value, transfer)
}
