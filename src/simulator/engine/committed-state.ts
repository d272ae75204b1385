/**
 * The durable state of the virtual engine: its entries, the revision and the change log.
 *
 * Only commits change it, after their sync, so everything readable here survives a crash. It tracks which keys belong
 * to a lease, but not whether the lease still exists.
 */
import type { TransactionTable } from '../../platform/apply-transaction.ts'
import type { Change, Entry, LeaseId, Listing, ListOptions } from '../../platform/engine.ts'
import { revision as revisionOf, type Revision } from '../../base/identifiers.ts'
import { ChangeLog } from './change-log.ts'
import { OrderedKeys } from './ordered-keys.ts'

export class CommittedState implements TransactionTable {
  readonly log = new ChangeLog()
  readonly #entries = new Map<string, Entry>()
  readonly #keys = new OrderedKeys()
  readonly #keysOfLease = new Map<LeaseId, Set<string>>()
  #revision = 0
  /** What a transaction that writes adds to the revision. */
  #step = 1
  /** The changes of the transaction being applied. */
  #changes: Change[] = []

  get revision(): Revision {
    return revisionOf(this.#revision)
  }

  get(key: string): Entry | undefined {
    return this.#entries.get(key)
  }

  list(prefix: string, { after, entriesMax = Number.MAX_SAFE_INTEGER - 1 }: ListOptions): Listing {
    const keys = this.#keys.under(prefix, after, entriesMax + 1)
    const entries = keys.slice(0, entriesMax).flatMap((key) => this.#entries.get(key) ?? [])
    return { entries, revision: this.revision, more: keys.length > entriesMax }
  }

  put(key: string, value: Uint8Array, lease: LeaseId | undefined): void {
    const old = this.#entries.get(key)
    const revision = revisionOf(this.#revision + this.#step)
    if (old === undefined) this.#keys.add(key)
    else this.#unbind(old)
    this.#entries.set(key, { key, value, revision, createdRevision: old?.createdRevision ?? revision, lease })
    if (lease !== undefined) this.#bind(key, lease)
    this.#changes.push({ kind: 'put', key, value, lease })
  }

  delete(key: string): boolean {
    const old = this.#entries.get(key)
    if (old === undefined) return false
    this.#unbind(old)
    this.#entries.delete(key)
    this.#keys.remove(key)
    this.#changes.push({ kind: 'delete', key })
    return true
  }

  deleteBelow(prefix: string): boolean {
    const keys = this.#keys.under(prefix, undefined, Infinity)
    for (const key of keys) this.delete(key)
    return keys.length > 0
  }

  /** Deletes the lease's keys in one transaction, if it has any. */
  deleteLeased(lease: LeaseId): void {
    const keys = [...(this.#keysOfLease.get(lease) ?? [])]
    for (const key of keys) this.delete(key)
    if (keys.length > 0) this.advance()
  }

  /** Applies a transaction as part of the last revision, which no client may have seen yet. */
  withinLastRevision<Result>(apply: () => Result): Result {
    this.#step = 0
    const result = apply()
    this.#step = 1
    return result
  }

  advance(): Revision {
    this.#revision += this.#step
    this.log.append(this.revision, this.#changes)
    this.#changes = []
    return this.revision
  }

  #bind(key: string, lease: LeaseId): void {
    const keys = this.#keysOfLease.get(lease)
    if (keys === undefined) this.#keysOfLease.set(lease, new Set([key]))
    else keys.add(key)
  }

  #unbind({ key, lease }: Entry): void {
    const keys = lease === undefined ? undefined : this.#keysOfLease.get(lease)
    if (lease === undefined || keys === undefined) return
    keys.delete(key)
    if (keys.size === 0) this.#keysOfLease.delete(lease)
  }
}
