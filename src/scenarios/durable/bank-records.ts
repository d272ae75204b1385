/**
 * The clients' side of `bank.ts`: draws orders, records their outcomes and judges them.
 *
 * A call counts as a transaction of one step, and strict serialisability of those is linearizability. So one check
 * covers calls, transactions and their mixture.
 */
import { CardumenError, type Executed, isCardumenError } from '../../base/cardumen-error.ts'
import type { Random } from '../../base/random.ts'
import { checkSerializable, type ListAccess, type TransactionRecord } from '../../simulator/checkers/serializable.ts'
import { type Verdict, violated } from '../../simulator/checkers/verdict.ts'
import { pick } from '../../simulator/random-streams.ts'
import {
  type AccountState,
  type Booking,
  extras,
  isGuardOpen,
  isReplicated,
  type Order,
  receiptOf,
  startsRun,
} from './bank.ts'

/** Has a member carry the order out. `life` is its address. */
export type Teller = (order: Order) => Promise<{ readonly life: string; readonly states: readonly AccountState[] }>

/** All attempts of one order. Times count events, so no two are equal. */
interface Outcome {
  readonly startedAt: number
  isInDoubt: boolean
  answer?: { readonly at: number; readonly states: readonly AccountState[] }
}

export class BankRecords {
  readonly name: string
  readonly accounts: readonly string[]
  readonly #random: Random
  readonly #outcomes = new Map<Order, Outcome>()
  /** For each life of a member, the entries that it has seen of the replicated account. */
  readonly #replicaLengths = new Map<string, number>()
  readonly #violations = new Map<string, Verdict>()
  #orders = 0
  #events = 0

  constructor(name: string, random: Random) {
    this.name = name
    this.accounts = ['a', 'b', 'c', 'replicated'].map((account) => `/${name}/${account}`)
    this.#random = random
  }

  readOf(account: string): Order {
    return this.#order('call', [{ account }])
  }

  drawCall(): Order {
    const account = pick(this.#random, this.accounts)
    if (this.#random.below(2) === 0) return this.readOf(account)
    return this.#order('call', [{ account, booking: this.#booking(0, extras) }])
  }

  /** Accounts come in any order, so that transactions can deadlock; reads beside bookings invite write skew. */
  drawTransaction(): Order {
    const random = this.#random
    if (random.below(5) === 0)
      return this.#order(
        'transaction',
        this.accounts.map((account) => ({ account })),
      )
    const sum = 1 + random.below(100)
    const sums = pick(random, [
      [-sum, sum],
      [undefined, -sum, sum],
      [-sum, sum, undefined],
      [undefined, 0],
    ])
    const steps = sums.map((each) => ({
      account: pick(random, this.accounts),
      ...(each !== undefined && {
        booking: this.#booking(
          each,
          extras.filter((extra) => extra !== 'guard'),
        ),
      }),
    }))
    return this.#order(random.below(10) === 0 ? 'abandoned transaction' : 'transaction', steps)
  }

  /** Makes one attempt. An order with a key may have several, also at the same time. */
  async attempt(order: Order, teller: Teller): Promise<readonly AccountState[]> {
    const outcome = this.#outcomes.getOrInsertComputed(order, () => ({ startedAt: ++this.#events, isInDoubt: false }))
    const lengthsBefore = new Map(this.#replicaLengths)
    const { life, states } = await teller(order).catch((error: unknown) => {
      outcome.isInDoubt ||= !isCardumenError(error) || error.executed !== 'no'
      throw error
    })
    outcome.answer ??= { at: ++this.#events, states }
    const { name, steps } = order
    this.#expect(!isMeantToFail(order), 'no-trace', `${name} succeeded although it is meant to fail.`)
    this.#expect(
      JSON.stringify(states) === JSON.stringify(outcome.answer.states),
      'first-answer',
      `${name} was repeated with its key and got another answer.`,
    )
    if (steps.length === this.accounts.length) this.#expectTotal(name, states)
    for (const [at, { account, booking }] of steps.entries()) {
      const state = states[at] as AccountState
      this.#expect(state.falseAlarms === 0, 'alarms', `The alarm of ${account} rang although it was not set.`)
      this.#expect(booking?.extra !== 'guard' || isGuardOpen(state), 'guards', `${name} passed a closed guard.`)
      if (!isReplicated(account)) continue
      const length = state.entries.length + (booking === undefined ? 0 : 1)
      const known = lengthsBefore.get(life) ?? 0
      if (readsReplica(order))
        this.#expect(length >= known, 'replicas', `${name} read ${length} entries on ${life}, which knew ${known}.`)
      if (readsReplica(order) || booking !== undefined)
        this.#replicaLengths.set(life, Math.max(length, this.#replicaLengths.get(life) ?? 0))
    }
    return states
  }

  /**
   * Makes a last booking on each account, and compares the entries with the replicas and the runs.
   * @throws CardumenError while the bank is not at rest; try again then.
   */
  async audit(tellers: readonly Teller[], listReceipts: () => Promise<readonly string[]>): Promise<void> {
    const bookAll = (): Promise<AccountState[]> =>
      Promise.all(
        this.accounts.map((account) => {
          const order = this.#order('call', [{ account, booking: this.#booking(0, ['none']) }])
          return this.attempt(order, tellers[0] as Teller)
        }),
      ).then((states) => states.flat())
    const before = await bookAll()
    const receipts = await listReceipts()
    const states = await bookAll()
    for (const [at, account] of this.accounts.entries()) {
      const { entries, armed } = states[at] as AccountState
      if (entries.length - 1 !== before[at]?.entries.length) throw notAtRest(`${account} is still changing.`)
      if (armed > 0) throw notAtRest(`The alarm of ${account} has not rung.`)
      for (const teller of tellers) {
        const [copy] = await this.attempt(this.readOf(account), teller)
        if (copy?.entries.length !== entries.length + 1) throw notAtRest(`A member reads another state of ${account}.`)
      }
    }
    this.#expectTotal('The audit', states)
    const booked = new Set(states.flatMap(({ entries }) => entries))
    for (const { entry, extra } of [...this.#outcomes.keys()].flatMap(bookingsOf))
      if (startsRun(extra))
        this.#expect(
          booked.has(entry) === receipts.includes(receiptOf(entry)),
          'starts',
          `Only ${booked.has(entry) ? 'the booking' : 'the run'} of ${entry} was kept.`,
        )
  }

  /** Call this when all attempts are over. */
  judge(): readonly Verdict[] {
    const records = [...this.#outcomes].map(([order, outcome]) => recordOf(order, outcome))
    return [checkSerializable(records), ...this.#violations.values()]
  }

  #order(kind: Order['kind'], steps: Order['steps']): Order {
    const hasKey = steps.some(({ booking }) => booking !== undefined) && this.#random.below(2) === 0
    return { name: `${kind} ${this.name}.${++this.#orders}`, kind, hasKey, steps }
  }

  #booking(sum: number, choices: readonly Booking['extra'][]): Booking {
    const extra = this.#random.below(2) === 0 ? 'none' : pick(this.#random, choices)
    return { entry: `${this.name}.${++this.#orders}`, sum, extra }
  }

  #expectTotal(reader: string, states: readonly AccountState[]): void {
    const total = states.reduce((sum, { balance }) => sum + balance, 0)
    this.#expect(total === 0, 'total', `${reader} found a total of ${total} instead of 0.`)
  }

  #expect(holds: boolean, claim: string, text: string): void {
    if (!holds && !this.#violations.has(claim)) this.#violations.set(claim, violated(claim, text))
  }
}

export function bookingsOf({ steps }: Order): readonly Booking[] {
  return steps.flatMap(({ booking }) => booking ?? [])
}

export function isMeantToFail(order: Order): boolean {
  return (
    order.kind === 'abandoned transaction' ||
    bookingsOf(order).some(({ extra }) => extra === 'throw' || extra === 'bad state')
  )
}

function readsReplica({ kind, steps }: Order): boolean {
  return kind === 'call' && steps.every(({ account, booking }) => isReplicated(account) && booking === undefined)
}

function recordOf(order: Order, { startedAt, isInDoubt, answer }: Outcome): TransactionRecord {
  const accesses = order.steps.flatMap(({ account: key, booking }, at): ListAccess[] => [
    { kind: 'read', key, values: answer?.states[at]?.entries ?? [] },
    ...(booking === undefined ? [] : [{ kind: 'append' as const, key, value: booking.entry }]),
  ])
  const unanswered: Executed = isInDoubt && !isMeantToFail(order) ? 'unknown' : 'no'
  return {
    name: order.name,
    accesses,
    // A replica may lag behind changes that have ended.
    ...(!readsReplica(order) && { startedMs: startedAt }),
    ...(answer === undefined ? { executed: unanswered } : { executed: 'yes', endedMs: answer.at }),
  }
}

function notAtRest(why: string): CardumenError {
  return new CardumenError('timed-out', why)
}
