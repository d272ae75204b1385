/**
 * Transactions on their way to the engine's thread: one flat list of fields, and one buffer with all values. Cloning
 * an object for each operation and a buffer for each value would cost more than committing them.
 */
import type { CheckedTransaction } from '../platform/checked-transaction.ts'
import type { Condition, LeaseId, Operation } from '../platform/engine.ts'

type Item = Condition | Operation

const kinds: readonly Item['kind'][] = ['put', 'delete', 'get', 'absent', 'present', 'revision', 'value']
const sharedBytes = 131_072

export interface PackedTransactions {
  readonly kind: 'transactions'
  readonly fields: readonly unknown[]
  readonly values: Uint8Array
}

export class TransactionPacker {
  #fields: unknown[] = []
  readonly #shared = new Uint8Array(sharedBytes)
  #values = this.#shared
  #usedBytes = 0
  readonly #onPacked: (packed: PackedTransactions) => void

  constructor(onPacked: (packed: PackedTransactions) => void) {
    this.#onPacked = onPacked
  }

  /** Copies the transaction. */
  add({ transaction, sizeBytes }: CheckedTransaction): void {
    if (this.#usedBytes + sizeBytes > sharedBytes) this.flush()
    if (sizeBytes > sharedBytes) this.#values = new Uint8Array(sizeBytes)
    this.#fields.push(sizeBytes)
    this.#addItems(transaction.conditions)
    this.#addItems(transaction.then)
    this.#addItems(transaction.otherwise)
  }

  flush(): void {
    if (this.#fields.length === 0) return
    const values = this.#values === this.#shared ? this.#shared.slice(0, this.#usedBytes) : this.#values
    this.#onPacked({ kind: 'transactions', fields: this.#fields, values })
    this.#fields = []
    this.#values = this.#shared
    this.#usedBytes = 0
  }

  #addItems(items: readonly Item[] = []): void {
    const fields = this.#fields
    fields.push(items.length)
    for (const item of items) {
      fields.push(kinds.indexOf(item.kind), item.key)
      if (item.kind === 'put') fields.push(this.#addValue(item.value), item.lease)
      else if (item.kind === 'value') fields.push(this.#addValue(item.equals))
      else if (item.kind === 'revision') fields.push(item.equals)
    }
  }

  /** Returns where the value ends. */
  #addValue(value: Uint8Array): number {
    this.#values.set(value, this.#usedBytes)
    return (this.#usedBytes += value.length)
  }
}

export function unpackTransactions({ fields, values }: PackedTransactions): CheckedTransaction[] {
  let at = 0
  let usedBytes = 0
  const nextValue = (): Uint8Array => values.subarray(usedBytes, (usedBytes = fields[at++] as number))
  const nextItem = (): unknown => {
    const kind = kinds[fields[at++] as number]
    const key = fields[at++]
    if (kind === 'put') return { kind, key, value: nextValue(), lease: fields[at++] as LeaseId | undefined }
    if (kind === 'value') return { kind, key, equals: nextValue() }
    return kind === 'revision' ? { kind, key, equals: fields[at++] } : { kind, key }
  }
  const nextItems = <Kind extends Item>(): Kind[] => {
    const items: Kind[] = []
    for (let left = fields[at++] as number; left > 0; left--) items.push(nextItem() as Kind)
    return items
  }
  const unpacked: CheckedTransaction[] = []
  while (at < fields.length)
    unpacked.push({
      sizeBytes: fields[at++] as number,
      transaction: { conditions: nextItems(), then: nextItems(), otherwise: nextItems() },
    })
  return unpacked
}
