/**
 * A snapshot of accounts between which money moves. No two transfers have the same amount, so an amount names one.
 *
 * A right sum is not enough, since the opening balances have it too. The claim looks for a cut through the true
 * histories that explains every record, and that is not earlier than the call on the member that asked.
 */
import { pick } from '../../simulator/random-streams.ts'
import type { ClientSetup, ClientStep } from '../protocol/algorithm.ts'
import type { Claim } from '../protocol/algorithm-claim.ts'
import type { Problem, Solution } from './problem.ts'

/** Moves money to another member, or starts a snapshot. */
export type Call =
  { readonly kind: 'transfer'; readonly to: string; readonly amount: number } | { readonly kind: 'snapshot' }
/** Money has arrived, or the member's part of the snapshot is complete. */
export type Outcome =
  | { readonly kind: 'received'; readonly amount: number }
  | { readonly kind: 'recorded'; readonly balance: number; readonly inTransit: number }
type Recorded = Extract<Outcome, { kind: 'recorded' }>

/**
 * Each member opens with 1,000. The call `transfer` takes an amount from it, and the outcome `received` adds that on the
 * member `to`. After each call `snapshot`, each member has the outcome `recorded`: its balance, and the sum on its way to it.
 */
export type SnapshotSolution<State, Message, Timer = never, Persisted = never> = Solution<
  State,
  Message,
  Timer,
  Call,
  Outcome,
  Persisted
>

const openingBalance = 1_000

interface Account {
  /** The amounts in order: negative if sent, positive if received. */
  readonly changes: number[]
  /** The amounts that were sent to this member. */
  readonly incoming: Set<number>
  /** The number of changes before each call `snapshot`, on the member that got it. */
  readonly asks: number[]
  readonly records: Recorded[]
}

/** An account's part in one snapshot. */
interface Part extends Account {
  readonly askedAt: number | undefined
  readonly record: Recorded | undefined
}

const transfersArrive: Claim<unknown, Call, Outcome, Map<number, string>> = {
  name: 'transfers',
  ledger: () => new Map(),
  observe(targets, seen) {
    if (seen.kind === 'call' && seen.call.kind === 'transfer') targets.set(seen.call.amount, seen.call.to)
    if (seen.kind !== 'outcome' || seen.outcome.kind !== 'received') return undefined
    const { amount } = seen.outcome
    if (targets.get(amount) !== seen.member) return `${seen.member} receives ${amount}, which is not on its way there`
    return void targets.delete(amount)
  },
  eventually: (_view, [lost]) => lost && `${lost[1]} never receives ${lost[0]}`,
}

const consistentCut: Claim<unknown, Call, Outcome, Map<string, Account>> = {
  name: 'consistent-cut',
  ledger: ({ members }) =>
    new Map(members.map((member) => [member, { changes: [], incoming: new Set(), asks: [], records: [] }])),
  observe(accounts, seen) {
    const account = accounts.get(seen.member)
    if (account === undefined) return undefined
    if (seen.kind === 'call' && seen.call.kind === 'snapshot') account.asks.push(account.changes.length)
    if (seen.kind === 'call' && seen.call.kind === 'transfer') {
      account.changes.push(-seen.call.amount)
      accounts.get(seen.call.to)?.incoming.add(seen.call.amount)
    }
    if (seen.kind !== 'outcome') return undefined
    if (seen.outcome.kind === 'received') return void account.changes.push(seen.outcome.amount)
    const number = account.records.push(seen.outcome) - 1
    const all = [...accounts.values()].map((each) => ({
      ...each,
      askedAt: each.asks[number],
      record: each.records[number],
    }))
    if (all.every(({ askedAt }) => askedAt === undefined))
      return number > 0 ? `${seen.member} records twice` : `${seen.member} records before the call snapshot`
    return all.every(({ record }) => record !== undefined) ? flawOf(all) : undefined
  },
}

const allRecord: Claim<unknown, Call, Outcome, { asks: number; readonly records: Record<string, number> }> = {
  name: 'progress',
  ledger: () => ({ asks: 0, records: {} }),
  observe(ledger, seen) {
    const { records } = ledger
    if (seen.kind === 'call' && seen.call.kind === 'snapshot') ledger.asks++
    if (seen.kind === 'outcome' && seen.outcome.kind === 'recorded')
      records[seen.member] = (records[seen.member] ?? 0) + 1
  },
  eventually({ states }, { asks, records }) {
    const missing = [...states.keys()].filter((member) => (records[member] ?? 0) < Math.max(asks, 1))
    return missing.length === 0 ? undefined : `no record ever comes from ${missing.join(', ')}`
  },
}

function flawOf(accounts: readonly Part[]): string | undefined {
  const total = sum(accounts.flatMap(({ record }) => (record === undefined ? [] : [record.balance, record.inTransit])))
  const expected = accounts.length * openingBalance
  if (total !== expected) return `the snapshot adds up to ${total}, but there are ${expected}`
  return hasCut(accounts, accounts, new Set())
    ? undefined
    : 'the sum is right, but no consistent cut since the call has these records'
}

/** Tries each moment at which the next member had its recorded balance. `cut` has the changes up to the moments so far. */
function hasCut(all: readonly Part[], [next, ...rest]: readonly Part[], cut: ReadonlySet<number>): boolean {
  if (next === undefined) {
    const isInTransit = (amount: number): boolean => cut.has(-amount) && !cut.has(amount)
    return (
      [...cut].every((change) => change < 0 || cut.has(-change)) &&
      all.every(({ incoming, record }) => sum([...incoming].filter(isInTransit)) === record?.inTransit)
    )
  }
  for (let count = next.askedAt ?? 0; count <= next.changes.length; count++) {
    const past = next.changes.slice(0, count)
    if (openingBalance + sum(past) === next.record?.balance && hasCut(all, rest, new Set([...cut, ...past])))
      return true
  }
  return false
}

function sum(amounts: readonly number[]): number {
  return amounts.reduce((total, amount) => total + amount, 0)
}

/** The pauses are as short as a message's delay, so that money is on its way when the first member asks. */
function client({ index, members, others, rounds, way, random }: ClientSetup): ClientStep<Call, Outcome>[] {
  const calls = Array.from({ length: rounds }, (_, round): Call => {
    const to = way === 'explore' ? (members[index + 1] ?? 'm1') : pick(random, others)
    return { kind: 'transfer', to, amount: round * members.length + index + 1 }
  })
  if (index === 0) calls.splice(Math.floor(rounds / 2), 0, { kind: 'snapshot' })
  return calls.map((call) => ({ call, afterMs: 10 * random.next() }))
}

/** All transfers arrive, and the records of all members show one consistent cut. */
export const snapshotProblem: Problem<Call, Outcome> = {
  name: 'snapshot',
  client,
  claims: [consistentCut, transfersArrive, allRecord],
}
