/**
 * Checks the arguments of engine calls against the limits in `engine.ts`, and copies transactions, so that the caller may
 * reuse its bytes while the engine works. Every engine uses these checks, so all refuse the same input.
 */
import { CardumenError, invalidOption } from '../base/cardumen-error.ts'
import { toUtf8 } from '../base/text.ts'
import {
  type Condition,
  keyBytesMax,
  leaseTtlMsMax,
  leaseTtlMsMin,
  type Operation,
  operationsPerTransactionMax,
  type Transaction,
  valueBytesMax,
} from './engine.ts'

export interface CheckedTransaction {
  readonly transaction: Transaction
  /** Approximate size of keys and values. */
  readonly sizeBytes: number
}

/** @throws CardumenError `transaction-too-large`, `value-too-large`, `option-invalid`. */
export function checkTransaction(given: Transaction): CheckedTransaction {
  const { conditions = [], then, otherwise = [] } = given
  for (const part of [conditions, then, otherwise]) {
    if (part.length > operationsPerTransactionMax) {
      throw new CardumenError(
        'transaction-too-large',
        `A transaction has ${part.length} operations; at most ${operationsPerTransactionMax} are allowed.`,
      )
    }
  }
  const size = { bytes: 0 }
  const transaction: Transaction = {
    ...(conditions.length > 0 && { conditions: conditions.map((condition) => copyCondition(condition, size)) }),
    then: then.map((operation) => copyOperation(operation, size)),
    ...(otherwise.length > 0 && { otherwise: otherwise.map((operation) => copyOperation(operation, size)) }),
  }
  return { transaction, sizeBytes: size.bytes }
}

/** Like `checkTransaction`, but a fast path for a single operation, the most common case. */
export function checkOperation(operation: Operation): CheckedTransaction {
  const size = { bytes: 0 }
  return { transaction: { then: [copyOperation(operation, size)] }, sizeBytes: size.bytes }
}

/** @throws CardumenError `value-too-large`, `option-invalid`. */
export function checkKey(key: string): void {
  if (typeof key !== 'string' || key === '')
    throw new CardumenError('option-invalid', 'A key must be a non-empty string.')
  // A lone surrogate has no UTF-8 encoding, and would be stored as another key.
  if (/\p{Surrogate}/u.test(key)) throw new CardumenError('option-invalid', 'A key must be well-formed Unicode.')
  if (key.length * 3 > keyBytesMax && toUtf8(key).length > keyBytesMax) {
    throw new CardumenError('value-too-large', `A key is longer than ${keyBytesMax} bytes.`)
  }
}

/** @throws CardumenError `option-invalid`. */
export function checkLeaseTtl(ttlMs: number): void {
  if (ttlMs >= leaseTtlMsMin && ttlMs <= leaseTtlMsMax) return
  throw invalidOption('ttlMs', ttlMs, `between ${leaseTtlMsMin} and ${leaseTtlMsMax}`)
}

function copyOperation(operation: Operation, size: { bytes: number }): Operation {
  checkKey(operation.key)
  size.bytes += operation.key.length
  if (operation.kind !== 'put') return { kind: operation.kind, key: operation.key }
  const value = copyValue(operation.value, size)
  return operation.lease === undefined
    ? { kind: 'put', key: operation.key, value }
    : { kind: 'put', key: operation.key, value, lease: operation.lease }
}

function copyCondition(condition: Condition, size: { bytes: number }): Condition {
  checkKey(condition.key)
  size.bytes += condition.key.length
  return condition.kind === 'value' ? { ...condition, equals: copyValue(condition.equals, size) } : { ...condition }
}

function copyValue(value: Uint8Array, size: { bytes: number }): Uint8Array {
  if (!(value instanceof Uint8Array)) throw new CardumenError('option-invalid', 'A value must be a Uint8Array.')
  if (value.length > valueBytesMax)
    throw new CardumenError(
      'value-too-large',
      `A value has ${value.length} bytes; at most ${valueBytesMax} are allowed.`,
    )
  size.bytes += value.length
  // Copied to its own memory: structured cloning of a view would copy the whole buffer below it.
  return new Uint8Array(value)
}
