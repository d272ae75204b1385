/** The parameters of the procedure `write` for some rounds of transactions, and their results from its answer. */
import { type Revision, revision } from '../../../base/identifiers.ts'
import { applyTransaction, type Done, type TransactionTable } from '../../../platform/apply-transaction.ts'
import type { Condition, Entry, LeaseId, Operation, Transaction } from '../../../platform/engine.ts'
import { topicOf } from '../../key-hash.ts'
import { partKinds } from '../system/engine-sql.ts'
import type { Bytes } from '../connection/packer.ts'
import type { ClaimedRun } from '../runs/run-columns.ts'
import { type Answer, byteas, byteasOrNull, cut, indexed, ints, intsOrNull } from '../system/binary-values.ts'

const placeholders = Array.from({ length: 25 }, (_, index) => `$${index + 1}`).join()
export const writeSql: string = `call @.write(${placeholders},null)`
export const writeWithinSql = (lockWaitMs: number): string => `call @.write_within(${lockWaitMs},${placeholders},null)`

const conditionCodes = { absent: 0, present: -1, value: -2, impossible: -3 }

type Write = Exclude<Operation, { kind: 'get' }>

export interface Answered extends Done {
  /** The answer of the transaction's command, if that was executed. */
  readonly answer?: Buffer | undefined
  /** The runs that all claims of the request have taken. Unset if the request was repeated. */
  readonly claimed?: readonly ClaimedRun[] | undefined
  /** The survey of the transaction's claim has found that it needs an order. */
  readonly needsOrder?: boolean
}

export interface RoundResult {
  readonly revision: Revision
  /** A result is undefined if a put named a lease that has ended. */
  readonly results: readonly (Done | undefined)[]
  /** The answer of the command that ends the round. */
  readonly command?: Buffer | undefined
  /** The writes that the log has for this round, in their order. */
  readonly logged: readonly Write[]
  readonly topics: ReadonlySet<string>
}

/** The arrays are the columns of three tables. `key-write-sql.ts` describes them; its indexes begin at 1. */
export class WriteRequest {
  readonly #rounds: { transactions: readonly Transaction[]; writesFrom: number; writesTo: number }[] = []
  readonly #ends = [0, 0, 0]
  readonly #steps: number[] = []
  readonly #cutTopicIndexes = new Map<string, number>()
  readonly #topicIndexes = new Map<string, number>()
  readonly #topics: Buffer[] = []
  readonly #conditions = { owners: [] as number[], keys: [] as Bytes[], codes: [] as number[], values: [] as Bytes[] }
  readonly #gets = { owners: [] as number[], keys: [] as Bytes[] }
  readonly #writes = {
    operations: [] as Write[],
    topics: [] as string[],
    owners: [] as number[],
    keys: [] as Bytes[],
    longKeys: [] as Bytes[],
    values: [] as Bytes[],
    leases: [] as number[],
  }
  readonly #recreated: number[] = []

  constructor(rounds: readonly (readonly Transaction[])[]) {
    for (const round of rounds) this.#addRound(round)
  }

  /** The parameters from `ends` to `recreated`. */
  parameters(): Bytes[] {
    const conditions = this.#conditions
    const gets = this.#gets
    const writes = this.#writes
    return [
      ints(this.#ends),
      ints(this.#steps),
      byteasOrNull(this.#topics),
      intsOrNull(conditions.owners),
      byteasOrNull(conditions.keys),
      intsOrNull(conditions.codes, 'int8'),
      byteasOrNull(conditions.values),
      intsOrNull(gets.owners),
      byteasOrNull(gets.keys),
      intsOrNull(writes.owners),
      byteas(writes.keys),
      byteasOrNull(writes.longKeys),
      byteasOrNull(writes.values),
      writes.leases.some((lease) => lease !== 0) ? ints(writes.leases, 'int8') : null,
      intsOrNull(this.#recreated),
    ]
  }

  resultsOf(answer: Answer): RoundResult[] {
    return this.#rounds.map(({ transactions, writesFrom, writesTo }) => {
      const { head, failed, lost, absent, before, version, command } = partsOf(answer)
      const logged: Write[] = []
      const topics = new Set<string>()
      const writers = new Set<number>()
      for (let index = writesFrom; index < writesTo; index++) {
        const owner = this.#writes.owners[index] as number
        const number = Math.abs(owner)
        const isChosen = failed.has(number) ? owner < 0 : owner > 0
        if (!isChosen || lost.has(number) || absent.has(index + 1)) continue
        logged.push(this.#writes.operations[index] as Write)
        topics.add(this.#writes.topics[index] as string)
        writers.add(number)
      }
      const results = transactions.map(({ then, otherwise = [], runs }, index): Done | undefined => {
        if (lost.has(index + 1)) return undefined
        const succeeded = !failed.has(index + 1)
        const done: Done = {
          kind: 'done',
          succeeded,
          wrote: writers.has(index + 1),
          revision: head,
          version: succeeded && runs !== undefined ? version : undefined,
        }
        const branch = succeeded ? then : otherwise
        return branch.some(({ kind }) => kind === 'get') ? { ...done, reads: readsOf(branch, before, head) } : done
      })
      return { revision: head, results, command, logged, topics }
    })
  }

  #addRound(transactions: readonly Transaction[]): void {
    const conditions = this.#conditions
    const { operations } = this.#writes
    const writesFrom = operations.length
    for (const [index, transaction] of transactions.entries()) {
      for (const condition of transaction.conditions ?? []) {
        conditions.owners.push(index + 1)
        conditions.keys.push(indexed(condition.key))
        conditions.codes.push(codeOf(condition))
        conditions.values.push(condition.kind === 'value' ? condition.equals : null)
      }
      this.#addBranch(transaction.then, index + 1)
      if (transaction.otherwise !== undefined) this.#addBranch(transaction.otherwise, -index - 1)
    }
    this.#addSteps(writesFrom)
    this.#ends.push(conditions.owners.length, this.#gets.keys.length, this.#steps.length)
    this.#rounds.push({ transactions, writesFrom, writesTo: operations.length })
  }

  #addBranch(branch: readonly Operation[], owner: number): void {
    // One statement may write a row only once.
    const lastWrites = new Map<string, number>()
    let deleted: Set<string> | undefined
    for (const [index, { kind, key }] of branch.entries()) if (kind !== 'get') lastWrites.set(key, index)
    for (const [index, operation] of branch.entries()) {
      const { kind, key } = operation
      if (kind === 'get') {
        this.#gets.owners.push(owner)
        this.#gets.keys.push(indexed(key))
      } else if (lastWrites.get(key) !== index) {
        if (kind === 'delete') {
          deleted ??= new Set()
          deleted.add(key)
        }
      } else {
        this.#addWrite(operation, owner)
        if (kind === 'put' && deleted?.has(key) === true) this.#recreated.push(this.#writes.owners.length)
      }
    }
  }

  #addWrite(operation: Write, owner: number): void {
    const writes = this.#writes
    const short = indexed(operation.key)
    const put = operation.kind === 'put' ? operation : undefined
    writes.operations.push(operation)
    writes.topics.push(topicOf(operation.key))
    writes.owners.push(owner)
    writes.keys.push(short)
    writes.longKeys.push(short === operation.key ? null : operation.key)
    writes.values.push(put?.value ?? null)
    writes.leases.push(leaseNumberOf(put?.lease))
  }

  /** Groups the writes of the last round by their rows in the log. */
  #addSteps(writesFrom: number): void {
    const { topics } = this.#writes
    const rows = new Map<number, number[]>()
    for (let index = writesFrom; index < topics.length; index++) {
      const topic = this.#indexOf(topics[index] as string)
      const row = rows.get(topic)
      if (row === undefined) rows.set(topic, [index + 1])
      else row.push(index + 1)
    }
    for (const [topic, row] of rows) {
      for (const write of row) this.#steps.push(write)
      this.#steps.push(-topic)
    }
  }

  #indexOf(topic: string): number {
    let index = this.#topicIndexes.get(topic)
    if (index === undefined) {
      // Topics that are equal once they are cut share a row of the log.
      const bytes = cut(topic)
      const id = bytes.toString('latin1')
      index = this.#cutTopicIndexes.get(id) ?? this.#topics.push(bytes)
      this.#cutTopicIndexes.set(id, index)
      this.#topicIndexes.set(topic, index)
    }
    return index
  }
}

interface Parts {
  readonly head: Revision
  /** The transactions whose conditions have failed. */
  readonly failed: ReadonlySet<number>
  /** The transactions that have named a lease that has ended. */
  readonly lost: ReadonlySet<number>
  /** The deletions that have found no key. */
  readonly absent: ReadonlySet<number>
  readonly before: ReadonlyMap<string, Entry>
  readonly version: number | undefined
  readonly command: Buffer | undefined
}

/** Reads the parts of the next round. */
function partsOf(answer: Answer): Parts {
  let failed: ReadonlySet<number> = new Set()
  let lost: ReadonlySet<number> = new Set()
  let absent: ReadonlySet<number> = new Set()
  let version: number | undefined
  let command: Buffer | undefined
  const before = new Map<string, Entry>()
  for (;;) {
    const kind = answer.int()
    if (kind === partKinds.revision)
      return { head: revision(answer.number()), failed, lost, absent, before, version, command }
    if (kind === partKinds.failed) failed = answer.intSet()
    else if (kind === partKinds.lost) lost = answer.intSet()
    else if (kind === partKinds.absent) absent = answer.intSet()
    else if (kind === partKinds.runs) {
      version = answer.number()
      command = answer.bytes()
    } else for (const entry of answer.entries()) before.set(entry.key, entry)
  }
}

/** The server sends the entries from before the round, so the branch's own writes are applied here. */
function readsOf(
  branch: readonly Operation[],
  before: ReadonlyMap<string, Entry>,
  head: Revision,
): readonly (Entry | undefined)[] {
  const own = new Map<string, Entry | undefined>()
  const table: TransactionTable = {
    revision: head,
    get: (key) => (own.has(key) ? own : before).get(key),
    put: (key, value, lease) => {
      const createdRevision = table.get(key)?.createdRevision ?? head
      own.set(key, { key, value, lease, revision: head, createdRevision })
    },
    delete: (key) => {
      own.set(key, undefined)
      return true
    },
    advance: () => head,
  }
  return (applyTransaction({ then: branch }, table, () => true) as Done).reads ?? []
}

function codeOf(condition: Condition): number {
  if (condition.kind !== 'revision') return conditionCodes[condition.kind]
  return Number.isSafeInteger(condition.equals) && condition.equals > 0 ? condition.equals : conditionCodes.impossible
}

/** Returns 0 for no lease, and -1 for an id that cannot exist. */
function leaseNumberOf(lease: LeaseId | undefined): number {
  if (lease === undefined) return 0
  return /^[1-9]\d{0,14}$/.test(lease) ? Number(lease) : -1
}
