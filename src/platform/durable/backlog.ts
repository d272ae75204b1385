/**
 * The entries of a journal that an execution has not replayed yet.
 *
 * Unchanged code must have asked for each step by the time its entry comes up. After a change of code, or a retry, it
 * may ask in another order, and the oldest entry that it has asked for comes next.
 */
import type { Entry, StepEntry, StepIdentity } from './journal.ts'

export type Replayable = Exclude<Entry, { kind: 'retried' | 'threw' }>

interface Recorded {
  readonly id: string
  readonly entry: Replayable
  readonly position: number
  /** The code need not ask for it: for example, it cleaned up after a failure that has been retried. */
  isOptional: boolean
  isTaken: boolean
}

const cancellationId = 'cancelled'

export function idOf({ type, name, occurrence }: StepIdentity): string {
  return `${type} ${occurrence} ${name}`
}

export class Backlog {
  readonly isStrict: boolean
  readonly #records: readonly Recorded[]
  /** Newest first. Only needed if the order is not strict. */
  readonly #byId: ReadonlyMap<string, Recorded[]> | undefined
  #oldest = 0

  constructor(journal: readonly Entry[], isCodeChanged: boolean) {
    this.#records = recordsInForce(journal)
    this.isStrict = !isCodeChanged && !this.#records.some((record) => record.isOptional)
    if (!this.isStrict) this.#byId = Map.groupBy(this.#records.toReversed(), (record) => record.id)
  }

  get isEmpty(): boolean {
    return this.#oldest === this.#records.length
  }

  /** The oldest step that the code has yet to ask for. */
  get unasked(): StepEntry | undefined {
    for (const { entry, isOptional, isTaken } of this.#records.slice(this.#oldest))
      if (!isOptional && !isTaken && entry.kind !== 'cancelled') return entry
    return undefined
  }

  /** Takes the next entry, if it concerns the pending steps, which are given by `idOf`. */
  take(pending: ReadonlyMap<string, unknown>): Replayable | undefined {
    const oldest = this.#records[this.#oldest]
    if (oldest === undefined || pending.size === 0) return undefined
    const next = oldest.id === cancellationId || pending.has(oldest.id) ? oldest : this.#oldestOf(pending.keys())
    if (next === undefined) return undefined
    next.isTaken = true
    this.#byId?.get(next.id)?.pop()
    while (this.#records[this.#oldest]?.isTaken === true) this.#oldest++
    return next.entry
  }

  #oldestOf(ids: Iterable<string>): Recorded | undefined {
    let oldest = this.#byId?.get(cancellationId)?.at(-1)
    for (const id of ids) {
      const record = this.#byId?.get(id)?.at(-1)
      if (record !== undefined && record.position < (oldest?.position ?? Infinity)) oldest = record
    }
    return oldest
  }
}

/** Leaves out the failures and cancellations that have been retried. */
function recordsInForce(journal: readonly Entry[]): Recorded[] {
  let records: Recorded[] = []
  let thrownId: string | undefined
  for (const [position, entry] of journal.entries()) {
    if (entry.kind === 'threw') thrownId = idOf(entry)
    else if (entry.kind === 'retried') {
      records = afterRetry(records, thrownId ?? cancellationId, entry.skipsUnasked === true)
      thrownId = undefined
    } else {
      const id = entry.kind === 'cancelled' ? cancellationId : idOf(entry)
      records.push({ id, entry, position, isOptional: false, isTaken: false })
    }
  }
  return records
}

function afterRetry(records: readonly Recorded[], retriedId: string, skipsUnasked: boolean): Recorded[] {
  const from = skipsUnasked ? 0 : records.findLastIndex((record) => record.id === retriedId)
  if (from !== -1) for (const record of records.slice(from)) record.isOptional = true
  return records.filter((record) => record.id !== retriedId)
}
