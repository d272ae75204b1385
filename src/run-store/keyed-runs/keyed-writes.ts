/**
 * Sends all transactions of an engine object, with their runs turned into keys.
 *
 * Changing a run's indexes takes its previous facts. They are usually known, since the caller got the version from a
 * claim, a read or a write. Otherwise they are read first, and later transactions wait, to keep the order of the calls.
 */
import { reportAs } from '../../base/background-errors.ts'
import { BoundedMap } from '../../base/bounded-map.ts'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { chunksOf } from '../../base/chunks.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { type Done, putsAnything } from '../../platform/apply-transaction.ts'
import type { CheckedTransaction } from '../../platform/checked-transaction.ts'
import type { Transaction } from '../../platform/engine.ts'
import type { RunFacts, RunWrite } from '../../platform/run-store.ts'
import { deletion, hasVersion, type Keys, sized } from './keys.ts'
import { prefixes } from './run-key-layout.ts'
import { runRowOf, unreadableFacts } from './keyed-rows.ts'
import { conditionsOf, operationsFor } from './run-operations.ts'

const knownRunsMax = 4_096
const deletionsAtOnce = 64

/** One item for each write of a transaction. */
type FactsBefore = readonly (RunFacts | undefined)[]

export class Writes {
  readonly #keys: Keys
  readonly #known = new BoundedMap<string, { readonly version: number; readonly facts: RunFacts }>(knownRunsMax)
  /** Resolves when all waiting transactions were sent. Undefined if none waits. */
  #waiting: Promise<void> | undefined

  constructor(keys: Keys) {
    this.#keys = keys
  }

  get waiting(): Promise<void> | undefined {
    return this.#waiting
  }

  remember(key: string, version: number, facts: RunFacts): void {
    if (version > (this.#known.get(key)?.version ?? 0)) this.#known.set(key, { version, facts })
  }

  /** Commits one of the store's own transactions. */
  async transact(transaction: Transaction): Promise<Done> {
    this.#keys.checkOpen()
    return this.commit(sized(transaction))
  }

  commit(checked: CheckedTransaction): Promise<Done> {
    const { runs = [] } = checked.transaction
    const known = runs.map((write) => this.#knownFactsOf(write))
    const isKnown = runs.every((write, index) => known[index] !== undefined || !needsFacts(write))
    if (isKnown && this.#waiting === undefined) return this.#send(checked, known)
    return new Promise((resolve, reject) => {
      const reading = isKnown ? Promise.resolve(known) : this.#readFacts(runs)
      const sent: Promise<void> = Promise.allSettled([reading, this.#waiting]).then(([before]) => {
        if (this.#waiting === sent) this.#waiting = undefined
        if (before.status === 'fulfilled') resolve(this.#send(checked, before.value))
        else reject(before.reason as Error)
      })
      this.#waiting = sent
    })
  }

  #knownFactsOf({ key, ifVersion }: RunWrite): RunFacts | undefined {
    const known = this.#known.get(key)
    return known?.version === ifVersion ? known?.facts : undefined
  }

  /** Facts of another version do no harm, since the transaction then fails. */
  async #readFacts(runs: readonly RunWrite[]): Promise<FactsBefore> {
    const rows = await this.#keys.read(runs.map(({ key }) => prefixes.run + key))
    return runs.map((write, index) =>
      needsFacts(write) ? (runRowOf(rows[index]?.value)?.facts ?? unreadableFacts) : undefined,
    )
  }

  #send(checked: CheckedTransaction, before: FactsBefore): Promise<Done> {
    return before.length === 0 ? this.#keys.commit(checked) : this.#sendRuns(checked.transaction, before)
  }

  async #sendRuns(
    { conditions = [], then, otherwise = [], runs = [] }: Transaction,
    before: FactsBefore,
  ): Promise<Done> {
    const nowMs = this.#keys.clock.wallMs()
    const onKeys: Transaction = {
      conditions: [...conditions, ...runs.flatMap(conditionsOf)],
      then: [...then, ...runs.flatMap((write, index) => operationsFor(write, before[index], nowMs))],
      otherwise,
    }
    const done = await this.#keys.commit(sized(onKeys)).catch((error: unknown) => this.#deleteWhileFull(onKeys, error))
    if (!done.succeeded) return done
    for (const write of runs) {
      if (write.put !== undefined) this.remember(write.key, done.revision, write.put.facts)
      else if (write.removes) this.#known.delete(write.key)
      else if (mayLeaveNote(write)) this.#dropNoteIfAbsent(write.key)
    }
    return { ...done, version: done.revision }
  }

  /** No member can change a run while the engine is full, so the conditions are checked only before the deletions. */
  async #deleteWhileFull(transaction: Transaction, error: unknown): Promise<Done> {
    const deleteOne = this.#keys.deleteWhileFull?.bind(this.#keys)
    if (deleteOne === undefined || !isCardumenError(error, 'disk-full') || putsAnything(transaction)) throw error
    const done = await this.#keys.commit(
      sized({ ...transaction, then: transaction.then.filter(({ kind }) => kind === 'get') }),
    )
    if (!done.succeeded) return done
    const deletions = transaction.then.filter(({ kind }) => kind === 'delete')
    const first = deletions.filter(({ key }) => !key.startsWith(prefixes.run))
    const last = deletions.filter(({ key }) => key.startsWith(prefixes.run))
    for (const some of [...chunksOf(first, deletionsAtOnce), last]) await Promise.all(some.map(deleteOne))
    return { ...done, wrote: true }
  }

  #dropNoteIfAbsent(key: string): void {
    this.transact({ conditions: [hasVersion(prefixes.run + key)], then: [deletion(prefixes.note + key)] }).catch(
      reportAs(this.#keys, 'remove a row of an absent run', engineOutage),
    )
  }
}

function needsFacts({ ifVersion, put, removes }: RunWrite): boolean {
  return ifVersion !== 0 && (put !== undefined || removes === true)
}

/** The deletion of a part succeeds even if its run is absent. */
function mayLeaveNote({ ifVersion, ifOwner, parts = [] }: RunWrite): boolean {
  return !ifVersion && ifOwner === undefined && parts.length > 0 && parts.every(({ value }) => value === undefined)
}
