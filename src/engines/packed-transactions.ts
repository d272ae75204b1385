/**
 * Serialises transactions for the message from the main thread to the thread that commits them (`engine-thread.ts`). On
 * SQLite, the transactions that start and finish a job pass through here.
 *
 * `postMessage` would clone an object for each operation, which costs more than committing it. So a batch of
 * transactions is flattened into three things: `text` has all keys and lease ids, `values` has all bytes, and `fields`
 * has numbers that give each operation's kind and say where its strings and bytes end.
 */
import type { CheckedTransaction } from '../platform/checked-transaction.ts'
import type { Condition, Operation, Transaction } from '../platform/engine.ts'
import type { RunFacts, RunWrite } from '../platform/run-store.ts'

type Item = Condition | Operation

const kinds: readonly Item['kind'][] = ['put', 'delete', 'get', 'absent', 'present', 'revision', 'value']
const noText = -1
const none: readonly never[] = []
const sharedBytes = 131_072

export interface PackedTransactions {
  readonly kind: 'transactions'
  readonly fields: Float64Array
  readonly text: string
  readonly values: Uint8Array
}

/**
 * A write to a run, as it is put into `text` as JSON. Each byte array is replaced by the offset of its end in `values`.
 */
interface PackedRunWrite extends Omit<RunWrite, 'put' | 'parts'> {
  readonly put?: { readonly facts: RunFacts; readonly details: number; readonly input?: number | undefined } | undefined
  readonly parts?: readonly { readonly name: string; readonly value?: number | undefined }[] | undefined
}

export class TransactionPacker {
  #fields: number[] = []
  #text = ''
  readonly #shared = new Uint8Array(sharedBytes)
  #values = this.#shared
  #usedBytes = 0
  readonly #onPacked: (packed: PackedTransactions) => void

  constructor(onPacked: (packed: PackedTransactions) => void) {
    this.#onPacked = onPacked
  }

  /** Copies the transaction. */
  add({ transaction, sizeBytes }: CheckedTransaction): void {
    if (this.#usedBytes + this.#text.length + sizeBytes > sharedBytes) this.flush()
    if (sizeBytes > sharedBytes) this.#values = new Uint8Array(sizeBytes)
    this.#fields.push(sizeBytes)
    this.#addItems(transaction.conditions)
    this.#addItems(transaction.then)
    this.#addItems(transaction.otherwise)
    const runs = transaction.runs?.map((write) => this.#packRunWrite(write))
    this.#fields.push(runs === undefined ? noText : this.#addText(JSON.stringify(runs)))
  }

  flush(): void {
    if (this.#fields.length === 0) return
    const values = this.#values === this.#shared ? this.#shared.slice(0, this.#usedBytes) : this.#values
    this.#onPacked({ kind: 'transactions', fields: new Float64Array(this.#fields), text: this.#text, values })
    this.#text = ''
    this.#fields = []
    this.#values = this.#shared
    this.#usedBytes = 0
  }

  #addItems(items: readonly Item[] = none): void {
    const fields = this.#fields
    fields.push(items.length)
    for (const item of items) {
      fields.push(kinds.indexOf(item.kind), this.#addText(item.key))
      if (item.kind === 'put')
        fields.push(this.#addValue(item.value), item.lease === undefined ? noText : this.#addText(item.lease))
      else if (item.kind === 'value') fields.push(this.#addValue(item.equals))
      else if (item.kind === 'revision') fields.push(item.equals)
    }
  }

  #packRunWrite({ key, ifVersion, ifOwner, ifParts, removes, put, parts }: RunWrite): PackedRunWrite {
    return {
      key,
      ifVersion,
      ifOwner,
      ifParts: ifParts?.map(({ name, version }) => ({ name, version })),
      removes,
      put: put && {
        facts: put.facts,
        details: this.#addValue(put.details),
        input: put.input && this.#addValue(put.input),
      },
      parts: parts?.map(({ name, value }) => ({ name, value: value && this.#addValue(value) })),
    }
  }

  /** Returns where the text ends. */
  #addText(text: string): number {
    return (this.#text += text).length
  }

  /** Returns where the value ends. */
  #addValue(value: Uint8Array): number {
    this.#values.set(value, this.#usedBytes)
    return (this.#usedBytes += value.length)
  }
}

export function unpackTransactions({ fields, text, values }: PackedTransactions): CheckedTransaction[] {
  let at = 0
  let usedBytes = 0
  const valueUpTo = (end: number): Uint8Array => values.subarray(usedBytes, (usedBytes = end))
  const nextValue = (): Uint8Array => valueUpTo(fields[at++] as number)
  let textAt = 0
  const nextText = (): string | undefined => {
    const end = fields[at++] as number
    return end === noText ? undefined : text.slice(textAt, (textAt = end))
  }
  const nextItem = (): unknown => {
    const kind = kinds[fields[at++] as number]
    const key = nextText()
    if (kind === 'put') return { kind, key, value: nextValue(), lease: nextText() }
    if (kind === 'value') return { kind, key, equals: nextValue() }
    return kind === 'revision' ? { kind, key, equals: fields[at++] } : { kind, key }
  }
  const nextItems = <Kind extends Item>(): readonly Kind[] => {
    const count = fields[at++] as number
    if (count === 0) return none
    const items = [nextItem() as Kind]
    while (items.length < count) items.push(nextItem() as Kind)
    return items
  }
  const unpacked: CheckedTransaction[] = []
  while (at < fields.length) {
    const sizeBytes = fields[at++] as number
    const onKeys: Transaction = { conditions: nextItems(), then: nextItems(), otherwise: nextItems() }
    const runs = nextText()
    unpacked.push({
      sizeBytes,
      transaction: runs === undefined ? onKeys : { ...onKeys, runs: unpackRuns(runs, valueUpTo) },
    })
  }
  return unpacked
}

function unpackRuns(json: string, valueUpTo: (end: number) => Uint8Array): RunWrite[] {
  const optional = (end: number | undefined): Uint8Array | undefined => (end === undefined ? undefined : valueUpTo(end))
  return (JSON.parse(json) as PackedRunWrite[]).map(({ key, ifVersion, ifOwner, ifParts, removes, put, parts }) => ({
    key,
    ifVersion,
    ifOwner,
    ifParts,
    removes,
    put: put && { facts: put.facts, details: valueUpTo(put.details), input: optional(put.input) },
    parts: parts?.map(({ name, value }) => ({ name, value: optional(value) })),
  }))
}
