/**
 * Validates a transaction before the engine (the system's database) executes it, as when a job is started or records a
 * step. It checks keys, values and the number of operations against the limits in `engine.ts`, and that each write to a
 * run is well formed. Every engine uses these checks, so all of them refuse the same input.
 *
 * The file also copies transactions, for an engine that keeps one after the call has returned.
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
import { operationsOf, type RunFacts, type RunPut, type RunWrite } from './run-store.ts'

export interface CheckedTransaction {
  readonly transaction: Transaction
  /** Approximate size of keys and values. */
  readonly sizeBytes: number
}

type CopyBytes = (bytes: Uint8Array) => Uint8Array

/** @throws CardumenError `transaction-too-large`, `value-too-large`, `option-invalid`. */
export function checkTransaction(transaction: Transaction): CheckedTransaction {
  const { conditions, then, otherwise, runs } = transaction
  let sizeBytes = conditions === undefined ? 0 : checkPart(conditions)
  sizeBytes += checkPart(then)
  if (otherwise !== undefined) sizeBytes += checkPart(otherwise)
  if (runs !== undefined) sizeBytes += checkRuns(runs, then.length)
  return { transaction, sizeBytes }
}

/**
 * The caller may reuse its bytes while the engine works, so an engine that keeps a transaction must copy it.
 * @param copyRunBytes - may use a pool, if the engine neither stores nor clones the bytes of runs.
 */
export function copied(
  { transaction, sizeBytes }: CheckedTransaction,
  copyRunBytes: CopyBytes = ownCopyOf,
): CheckedTransaction {
  const { conditions, then, otherwise, runs } = transaction
  const copy: { -readonly [Part in keyof Transaction]: Transaction[Part] } = { then: then.map(copyOperation) }
  if (conditions?.length) copy.conditions = conditions.map(copyCondition)
  if (otherwise?.length) copy.otherwise = otherwise.map(copyOperation)
  if (runs?.length) copy.runs = runs.map((write) => copyRunWrite(write, copyRunBytes))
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
  checkCount(part.length)
  let sizeBytes = 0
  for (const item of part) {
    checkKey(item.key)
    sizeBytes += item.key.length
    if (item.kind === 'put') sizeBytes += checkValue(item.value)
    else if (item.kind === 'value') sizeBytes += checkValue(item.equals)
  }
  return sizeBytes
}

function checkCount(operations: number): void {
  if (operations <= operationsPerTransactionMax) return
  throw new CardumenError(
    'transaction-too-large',
    `A transaction has ${operations} operations; at most ${operationsPerTransactionMax} are allowed.`,
  )
}

/** Returns their size. */
function checkRuns(writes: readonly RunWrite[], operationsOnKeys: number): number {
  checkCount(writes.length)
  if (writes.length > 1 && new Set(writes.map(({ key }) => key)).size < writes.length)
    throw new CardumenError('option-invalid', 'A transaction must have at most one write for each run.')
  let operations = operationsOnKeys
  let sizeBytes = 0
  for (const write of writes) {
    operations += operationsOf(write)
    sizeBytes += checkRunWrite(write)
  }
  checkCount(operations)
  return sizeBytes
}

function checkRunWrite(write: RunWrite): number {
  const { key, ifParts, put, parts } = write
  checkKey(key)
  const flaw = flawOf(write)
  if (flaw !== undefined) throw new CardumenError('option-invalid', `The write of the run "${key}" ${flaw}.`)
  let sizeBytes = key.length
  if (put !== undefined) sizeBytes += checkFacts(put.facts) + checkValue(put.details)
  if (put?.input !== undefined) sizeBytes += checkValue(put.input)
  if (ifParts !== undefined) for (const { name } of ifParts) checkKey(name)
  if (parts === undefined) return sizeBytes
  for (const { name, value } of parts) {
    checkKey(name)
    sizeBytes += key.length + name.length + (value === undefined ? 0 : checkValue(value))
  }
  return sizeBytes
}

function flawOf({ ifVersion, put, parts = [], removes }: RunWrite): string | undefined {
  if (ifVersion === undefined && (put !== undefined || removes)) return 'needs `ifVersion`'
  if (removes && (put !== undefined || parts.length > 0)) return 'both removes and changes it'
  if (ifVersion === 0 && put !== undefined && put.input === undefined) return 'needs an input'
  if (parts.length > 1 && new Set(parts.map(({ name }) => name)).size < parts.length) return 'names a part twice'
  return undefined
}

/**
 * Checks a run's *facts*, the fields that become columns, and returns their size. If the database itself refused one,
 * all transactions that share the commit would fail.
 */
function checkFacts(facts: RunFacts): number {
  const { priority, order, startedAtMs, atMs, dueMs = 0, deadlineMs = 0, expiresMs = 0 } = facts
  if (!Number.isSafeInteger(priority) || !Number.isSafeInteger(order))
    throw new CardumenError('option-invalid', 'The priority and the order of a run must be whole numbers.')
  if (![startedAtMs, atMs, dueMs, deadlineMs, expiresMs].every(Number.isFinite))
    throw new CardumenError('option-invalid', 'The times of a run must be finite.')
  const { module, functionName, route, queue, group, tags, failure = '' } = facts
  let sizeBytes = checkText(module) + checkText(functionName) + checkText(route) + checkText(queue) + checkText(group)
  if (tags !== undefined) for (const tag of tags) sizeBytes += checkText(tag)
  return sizeBytes + failure.length
}

function checkText(text: string): number {
  if (text.isWellFormed()) return text.length
  throw new CardumenError('option-invalid', 'The names, the group and the tags of a run must be well-formed Unicode.')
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
  return operation.lease === undefined
    ? { kind: 'put', key: operation.key, value }
    : { kind: 'put', key: operation.key, value, lease: operation.lease }
}

function copyCondition(condition: Condition): Condition {
  return condition.kind === 'value' ? { ...condition, equals: new Uint8Array(condition.equals) } : { ...condition }
}

function copyRunWrite(write: RunWrite, copy: CopyBytes): RunWrite {
  const parts = write.parts?.map(({ name, value }) => ({ name, value: value && copy(value) }))
  return { ...write, put: write.put && copyRunPut(write.put, copy), parts }
}

function copyRunPut({ facts, details, input }: RunPut, copy: CopyBytes): RunPut {
  return { facts, details: copy(details), input: input && copy(input) }
}

function ownCopyOf(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes)
}
