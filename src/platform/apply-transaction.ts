/**
 * Defines what a transaction does. The *engine*, the system's database, maps keys to values, and its transactions are
 * like those of etcd: if all `conditions` hold, the operations in `then` are applied, and otherwise those in
 * `otherwise`. A transaction can also write durable runs, which is how a job is started or finished. Each transaction
 * that writes gets a *revision* from a growing counter.
 *
 * The engines share this code, so a transaction means the same in each. They supply the storage as a
 * `TransactionTable`, and decide when it reaches the disk.
 *
 * Conditions and leases are checked before anything is written. So where several transactions share one commit of the
 * database, none of them ever has to be rolled back on its own.
 */
import { equalBytes } from '../base/bytes.ts'
import type { Revision } from '../base/identifiers.ts'
import type { Condition, Entry, LeaseId, Operation, Transaction } from './engine.ts'
import type { RunWrite } from './run-store.ts'

/** The entries, as seen inside a commit. */
export interface TransactionTable {
  /** The revision of the last transaction that wrote. */
  readonly revision: Revision
  get(key: string): Entry | undefined
  /** For a table in which this is cheaper than `get`. */
  revisionOf?(key: string): Revision | undefined
  put(key: string, value: Uint8Array, lease: LeaseId | undefined): void
  /** False if the key was absent. */
  delete(key: string): boolean
  /**
   * Deletes all keys with this prefix, and returns false if there were none. Only an engine that keeps its runs as
   * ordinary keys needs it.
   */
  deleteBelow?(prefix: string): boolean
  /** Ends a transaction that wrote, and returns its revision. */
  advance(): Revision
}

/**
 * The durable runs, as seen inside a commit. It is for an engine in which a run's version is the revision of its last
 * write.
 */
export interface RunTransactionTable {
  /** Whether all their conditions hold. */
  accepts(writes: readonly RunWrite[]): boolean
  /** Call it only after `accepts` has returned true for the same writes. */
  apply(writes: readonly RunWrite[]): void
}

export interface Done {
  readonly kind: 'done'
  readonly succeeded: boolean
  readonly wrote: boolean
  readonly revision: Revision
  /** The version of the runs and parts that were written. */
  readonly version?: number | undefined
  /** Absent if nothing was read. */
  readonly reads?: readonly (Entry | undefined)[]
}

export interface LeaseLost {
  readonly kind: 'failed'
  readonly failure: { readonly code: 'lease-lost'; readonly message: string; readonly executed: 'no' }
}

/**
 * Deletes all keys that begin with `key`. It is internal to the run store that keeps runs as ordinary keys, so
 * `Engine.transact` does not take it.
 */
interface PrefixDeletion {
  readonly kind: 'delete'
  readonly key: string
  readonly isPrefix: true
}

export function prefixDeletion(prefix: string): PrefixDeletion {
  return { kind: 'delete', key: prefix, isPrefix: true }
}

export function isPrefixDeletion(operation: Operation): boolean {
  return 'isPrefix' in operation
}

export function applyTransaction(
  transaction: Transaction,
  table: TransactionTable,
  isLease: (id: LeaseId) => boolean,
  runTable?: RunTransactionTable,
): Done | LeaseLost {
  const { conditions = [], runs = [] } = transaction
  const succeeded = conditions.every((condition) => holds(condition, table)) && (runTable?.accepts(runs) ?? true)
  const operations = succeeded ? transaction.then : (transaction.otherwise ?? [])
  const lost = operations.find(
    (operation) => operation.kind === 'put' && operation.lease !== undefined && !isLease(operation.lease),
  )
  if (lost !== undefined) {
    return {
      kind: 'failed',
      failure: { code: 'lease-lost', message: `the lease of key ${lost.key} has ended`, executed: 'no' },
    }
  }
  const reads: (Entry | undefined)[] = []
  let wrote = succeeded && runs.some(changesRun)
  if (wrote) runTable?.apply(runs)
  for (const operation of operations) wrote = operate(operation, table, reads) || wrote
  const revision = wrote ? table.advance() : table.revision
  return reads.length === 0
    ? { kind: 'done', succeeded, wrote, revision }
    : { kind: 'done', succeeded, wrote, revision, reads }
}

export function putsAnything(transaction: Transaction): boolean {
  const isPut = (operation: Operation): boolean => operation.kind === 'put'
  return (
    transaction.then.some(isPut) || (transaction.otherwise ?? []).some(isPut) || (transaction.runs ?? []).some(putsRun)
  )
}

function putsRun({ put, parts = [] }: RunWrite): boolean {
  return put !== undefined || parts.some(({ value }) => value !== undefined)
}

/** False if the write has only conditions. */
export function changesRun({ put, parts = [], removes }: RunWrite): boolean {
  return put !== undefined || parts.length > 0 || removes === true
}

export function holds(condition: Condition, table: TransactionTable): boolean {
  if (condition.kind === 'value') {
    const entry = table.get(condition.key)
    return entry !== undefined && equalBytes(entry.value, condition.equals)
  }
  const revision = table.revisionOf ? table.revisionOf(condition.key) : table.get(condition.key)?.revision
  switch (condition.kind) {
    case 'absent':
      return revision === undefined
    case 'present':
      return revision !== undefined
    case 'revision':
      return revision === condition.equals
  }
}

/** True if it changed something. */
function operate(operation: Operation, table: TransactionTable, reads: (Entry | undefined)[]): boolean {
  switch (operation.kind) {
    case 'put':
      table.put(operation.key, operation.value, operation.lease)
      return true
    case 'delete':
      return isPrefixDeletion(operation) ? table.deleteBelow?.(operation.key) === true : table.delete(operation.key)
    case 'get':
      reads.push(table.get(operation.key))
      return false
  }
}

/**
 * Decides which consecutive transactions of one engine object may share a revision: those that do not touch a key which
 * an earlier one may write. So each sees the state before that revision, and no key is written twice in it.
 */
export class SharedRevision {
  readonly #written = new Set<string>()
  readonly #isWritten = ({ key }: { readonly key: string }): boolean => this.#written.has(key)
  readonly #note = ({ kind, key }: Operation): void => void (kind !== 'get' && this.#written.add(key))
  /** A transaction that deletes a prefix has its revision to itself. */
  #isExclusive = false

  get mayWrite(): boolean {
    return this.#written.size > 0
  }

  /** Adds the transaction; false if it needs a later revision. */
  admit({ conditions, then, otherwise }: Transaction): boolean {
    if (conditions?.some(this.#isWritten) || then.some(this.#isWritten) || otherwise?.some(this.#isWritten))
      return false
    const isExclusive = then.some(isPrefixDeletion)
    if (this.#isExclusive || (isExclusive && this.mayWrite)) return false
    this.#isExclusive = isExclusive
    then.forEach(this.#note)
    otherwise?.forEach(this.#note)
    return true
  }
}
