/** The parameters of the procedure `write` for some rounds of transactions, and their results from its answer. */
import { type Revision, revision } from '../../base/identifiers.ts'
import { applyTransaction, type Done, type TransactionTable } from '../../platform/apply-transaction.ts'
import type { Condition, Entry, LeaseId, Operation, Transaction } from '../../platform/engine.ts'
import { type Answer, type Bytes, byteas, indexed, ints } from './wire.ts'
import { type KnownValues, sharedEndsOf } from './known-values.ts'

/** The revision that the process has seen is also one that the standby has. Leaving out a parameter would cost the server its default. */
export const writeSql = `call @.write(${Array.from({ length: 18 }, (_, index) => `$${index + 1}`).join()},$2,$19,$20,$21,$22,null,null,null)`

const conditionCodes = { absent: 0, present: -1, value: -2, impossible: -3 }

/** The arrays are the columns of three tables; `engine-sql.ts` describes them. */
export function parametersOf(rounds: readonly (readonly Transaction[])[], marks: string, known: KnownValues): Bytes[] {
  const ends: number[] = []
  const conditions = { owners: [] as number[], keys: [] as Bytes[], codes: [] as number[], values: [] as Bytes[] }
  const gets = { owners: [] as number[], keys: [] as Bytes[] }
  const patches: number[] = []
  const writes = {
    ...{ owners: [] as number[], keys: [] as Bytes[], longKeys: [] as Bytes[], values: [] as Bytes[] },
    ...{ leases: [] as number[], areFresh: [] as number[], summaries: [] as Bytes[] },
  }
  const addBranch = (branch: readonly Operation[], owner: number, holding: readonly Condition[] = []): void => {
    // One statement may write a row only once.
    const lastWrites = new Map<string, number>()
    let deleted: Set<string> | undefined
    for (const [index, { kind, key }] of branch.entries()) if (kind !== 'get') lastWrites.set(key, index)
    for (const [index, operation] of branch.entries()) {
      const { kind, key } = operation
      if (kind === 'get') {
        gets.owners.push(owner)
        gets.keys.push(indexed(key))
      } else if (lastWrites.get(key) !== index) {
        if (kind === 'delete') (deleted ??= new Set()).add(key)
      } else {
        const short = indexed(key)
        writes.owners.push(owner)
        writes.keys.push(short)
        writes.longKeys.push(short === key ? null : key)
        const put = kind === 'put' ? operation : undefined
        const patch = put && known.patchOf(put, holding)
        const [first, last] = patch && put.summary ? sharedEndsOf(put.summary, put.value) : [0, 0]
        if (patch !== undefined) patches.push(writes.owners.length, patch.at, patch.from, patch.length, first, last)
        writes.values.push(patch?.rest ?? put?.value ?? null)
        writes.summaries.push(put?.summary?.subarray(first, put.summary.length - last) ?? null)
        writes.leases.push(leaseNumberOf(put?.lease))
        writes.areFresh.push(kind === 'put' && deleted?.has(key) === true ? 1 : 0)
      }
    }
  }
  for (const round of rounds) {
    for (const [index, transaction] of round.entries()) {
      for (const condition of transaction.conditions ?? []) {
        conditions.owners.push(index + 1)
        conditions.keys.push(indexed(condition.key))
        conditions.codes.push(codeOf(condition))
        conditions.values.push(condition.kind === 'value' ? condition.equals : null)
      }
      addBranch(transaction.then, index + 1, transaction.conditions)
      if (transaction.otherwise !== undefined) addBranch(transaction.otherwise, -index - 1)
    }
    ends.push(conditions.owners.length, gets.keys.length, writes.owners.length)
  }
  return [
    ...[ints(ends), ints(conditions.owners), byteas(conditions.keys), ints(conditions.codes, 'int8')],
    ...[
      byteas(conditions.values),
      byteas(gets.keys),
      ints(writes.owners),
      byteas(writes.keys),
      byteas(writes.longKeys),
    ],
    ...[byteas(writes.values), ints(writes.leases, 'int8'), ints(writes.areFresh), marks],
    ...[ints(gets.owners), ints(patches), byteas(writes.summaries)],
  ]
}

/** Reads the part of the answer for the next round. A result is undefined if a put named a lease that has ended. */
export function resultsOf(
  round: readonly Transaction[],
  answer: Answer,
): { revision: Revision; results: (Done | undefined)[] } {
  const head = revision(answer.number())
  const [failed, lost, written] = [answer.intSet(), answer.intSet(), answer.intSet()]
  const before = new Map(answer.entries().map((entry) => [entry.key, entry]))
  const results = round.map(({ then, otherwise = [] }, index): Done | undefined => {
    if (lost.has(index + 1)) return undefined
    const succeeded = !failed.has(index + 1)
    const done: Done = { kind: 'done', succeeded, wrote: written.has(index + 1), revision: head }
    const branch = succeeded ? then : otherwise
    return branch.some(({ kind }) => kind === 'get') ? { ...done, reads: readsOf(branch, before, head) } : done
  })
  return { revision: head, results }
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
    put: (key, value, lease) =>
      void own.set(key, {
        key,
        value,
        lease,
        revision: head,
        createdRevision: table.get(key)?.createdRevision ?? head,
      }),
    delete: (key) => own.set(key, undefined).has(key),
    advance: () => head,
  }
  return (applyTransaction({ then: branch }, table, () => true) as Done).reads ?? []
}

function codeOf(condition: Condition): number {
  if (condition.kind !== 'revision') return conditionCodes[condition.kind]
  return Number.isSafeInteger(condition.equals) && condition.equals > 0 ? condition.equals : conditionCodes.impossible
}

/** 0 for none, and -1 for one that cannot exist. */
function leaseNumberOf(lease: LeaseId | undefined): number {
  return lease === undefined ? 0 : /^[1-9]\d{0,14}$/.test(lease) ? Number(lease) : -1
}
