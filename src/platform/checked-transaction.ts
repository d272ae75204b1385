/**
 * Checks the arguments of engine calls against the limits in `engine.ts`. Every engine uses these checks, so all
 * refuse the same input.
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
export function checkTransaction(transaction: Transaction): CheckedTransaction {
  const { conditions = [], then, otherwise = [] } = transaction
  return { transaction, sizeBytes: checkPart(conditions) + checkPart(then) + checkPart(otherwise) }
}

/** The caller may reuse its bytes while the engine works, so an engine that keeps a transaction must copy it. */
export function copied({ transaction, sizeBytes }: CheckedTransaction): CheckedTransaction {
  const { conditions = [], then, otherwise = [] } = transaction
  const copy: Transaction = {
    ...(conditions.length > 0 && { conditions: conditions.map(copyCondition) }),
    then: then.map(copyOperation),
    ...(otherwise.length > 0 && { otherwise: otherwise.map(copyOperation) }),
  }
  return { transaction: copy, sizeBytes }
}

/** @throws CardumenError `value-too-large`, `option-invalid`. */
export function checkKey(key: string): void {
  if (typeof key !== 'string' || key === '')
    throw new CardumenError('option-invalid', 'A key must be a non-empty string.')
  // A lone surrogate has no UTF-8 encoding, and would be stored as another key.
  if (!key.isWellFormed()) throw new CardumenError('option-invalid', 'A key must be well-formed Unicode.')
  if (key.length * 3 > keyBytesMax && toUtf8(key).length > keyBytesMax) {
    throw new CardumenError('value-too-large', `A key is longer than ${keyBytesMax} bytes.`)
  }
}

/** @throws CardumenError `option-invalid`. */
export function checkLeaseTtl(ttlMs: number): void {
  if (ttlMs >= leaseTtlMsMin && ttlMs <= leaseTtlMsMax) return
  throw invalidOption('ttlMs', ttlMs, `between ${leaseTtlMsMin} and ${leaseTtlMsMax}`)
}

/** Returns its size. */
function checkPart(part: readonly (Condition | Operation)[]): number {
  if (part.length > operationsPerTransactionMax)
    throw new CardumenError(
      'transaction-too-large',
      `A transaction has ${part.length} operations; at most ${operationsPerTransactionMax} are allowed.`,
    )
  let sizeBytes = 0
  for (const item of part) {
    checkKey(item.key)
    sizeBytes += item.key.length
    if (item.kind === 'put') sizeBytes += checkValue(item.value)
    else if (item.kind === 'value') sizeBytes += checkValue(item.equals)
  }
  return sizeBytes
}

function checkValue(value: Uint8Array): number {
  if (!(value instanceof Uint8Array)) throw new CardumenError('option-invalid', 'A value must be a Uint8Array.')
  if (value.length === 0 && (value.buffer as { readonly detached?: boolean }).detached === true)
    throw new CardumenError('option-invalid', 'The buffer of a value was transferred; write a copy of it.')
  if (value.length <= valueBytesMax) return value.length
  throw new CardumenError('value-too-large', `A value has ${value.length} bytes; at most ${valueBytesMax} are allowed.`)
}

function copyOperation(operation: Operation): Operation {
  if (operation.kind !== 'put') return { kind: operation.kind, key: operation.key }
  const value = new Uint8Array(operation.value)
  if (operation.summary !== undefined) return { ...operation, value, summary: new Uint8Array(operation.summary) }
  return operation.lease === undefined
    ? { kind: 'put', key: operation.key, value }
    : { kind: 'put', key: operation.key, value, lease: operation.lease }
}

function copyCondition(condition: Condition): Condition {
  return condition.kind === 'value' ? { ...condition, equals: new Uint8Array(condition.equals) } : { ...condition }
}
