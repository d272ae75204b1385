/**
 * The durable objects of the scenarios and the campaign, and what a member does with them for a client.
 *
 * An account lists its bookings, and every operation returns the state that it found. So each answer shows where its
 * call stands among all others, which `bank-records.ts` judges.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checked, finiteNumber, objectOf, oneOf, type Schema, text } from '../../kernel/schemas.ts'
import { defineService } from '../../kernel/service.ts'
import type { ObjectHandlers, ObjectServeOptions } from '../../work/objects/client.ts'
import type { System } from '../../system/system.ts'
import { pick } from '../../simulator/random-streams.ts'
import { persistently } from '../../simulator/runs/system-run.ts'

export const extras = ['none', 'slow', 'run', 'job', 'alarm', 'guard', 'throw', 'bad state'] as const

export interface Booking {
  readonly entry: string
  readonly sum: number
  /** What the handler does besides. */
  readonly extra: (typeof extras)[number]
}

export interface AccountState {
  balance: number
  entries: string[]
  /** Bookings that have set the alarm since it last rang. */
  armed: number
  /** How often the alarm rang without being set. */
  falseAlarms: number
}

export interface Order {
  readonly name: string
  readonly kind: 'call' | 'transaction' | 'abandoned transaction'
  readonly hasKey: boolean
  /** A step without a booking is a read. */
  readonly steps: readonly { readonly account: string; readonly booking?: Booking }[]
}

export interface Receipts {
  readonly receipt: (entry: string) => Promise<string>
}

const alarmMsMax = 5_000

const found = checked('the state of an account', (value): value is AccountState =>
  Number.isInteger((value as AccountState).balance),
)
const withDefaults: Schema<AccountState> = {
  '~standard': {
    ...found['~standard'],
    validate: (value) =>
      found['~standard'].validate({ balance: 0, entries: [], armed: 0, falseAlarms: 0, ...(value as object) }),
  },
}
const operations = {
  read: { output: found, reads: true },
  book: { input: objectOf({ entry: text(100), sum: finiteNumber(), extra: oneOf(...extras) }), output: found },
  ring: {},
} as const
const Account = defineService('account', operations, { state: withDefaults })
const ReplicatedAccount = defineService('replicated-account', operations, { state: withDefaults, replicated: true })

export function isReplicated(account: string): boolean {
  return account.endsWith('replicated')
}

/** The key of the run that a booking starts. */
export function receiptOf(entry: string): string {
  return `receipt-${entry}`
}

/** @param moduleUrl - exports `Receipts`. */
export async function serveAccounts(
  system: System,
  moduleUrl: string,
  options: ObjectServeOptions = {},
): Promise<void> {
  const handlers = handlersOf(system, moduleUrl)
  for (const service of [Account, ReplicatedAccount])
    await persistently(system, () => system.serve(service, handlers, options))
}

function handlersOf(system: System, moduleUrl: string): ObjectHandlers<typeof operations, typeof withDefaults> {
  const { receipt } = system.import<Receipts>(moduleUrl)
  return {
    read: (_, { state }) => ({ ...state, entries: [...state.entries] }),
    book: async ({ entry, sum, extra }, { state, guard, start, setAlarm }) => {
      const before = { ...state, entries: [...state.entries] }
      // These come first, so that a call which fails or waits has something to undo.
      state.entries.push(entry)
      state.balance += extra === 'bad state' ? 0.5 : sum
      if (startsRun(extra))
        start(receipt.with({ key: receiptOf(entry), ...(extra === 'job' && { queue: '/queues/receipts' }) }), entry)
      if (extra === 'alarm') state.armed++
      if (extra === 'alarm' || extra === 'throw') setAlarm('ring', system.random.below(alarmMsMax))
      if (extra === 'guard') guard(isGuardOpen(before))
      if (extra === 'slow' || extra === 'throw') await system.sleep(system.random.below(50))
      if (extra === 'throw') throw new Error(`${entry} is meant to fail.`)
      return before
    },
    ring: (_, { state }) => {
      if (state.armed === 0) state.falseAlarms++
      state.armed = 0
    },
  }
}

export function startsRun(extra: Booking['extra']): boolean {
  return ['run', 'job', 'throw', 'bad state'].includes(extra)
}

export function isGuardOpen({ entries }: AccountState): boolean {
  return entries.length % 2 === 0
}

/** Resolves to the state that each step found. */
export function execute(
  system: System,
  { name, kind, hasKey, steps }: Order,
  // Some calls outlast a lease. A guard may never open.
  timeoutMs: number = steps[0]?.booking?.extra === 'guard' ? 1_000 : pick(system.random, [5_000, 18_000]),
): Promise<readonly AccountState[]> {
  const options = { timeoutMs, ...(hasKey && { key: name }) }
  const serviceOf = (account: string) => (isReplicated(account) ? ReplicatedAccount : Account)
  if (kind === 'call')
    return Promise.all(
      steps.map(({ account, booking }) => {
        const object = system.open(serviceOf(account), account)
        return booking === undefined ? object.read(undefined, { timeoutMs }) : object.book(booking, options)
      }),
    )
  return system.transaction(async (tx) => {
    const states: AccountState[] = []
    for (const { account, booking } of steps) {
      const object = tx.open(serviceOf(account), account)
      states.push(await (booking === undefined ? object.read() : object.book(booking)))
    }
    if (kind === 'abandoned transaction') throw new CardumenError('cancelled', `${name} is meant to fail.`)
    return states
  }, options)
}

/** Resolves to the keys of the runs that the bookings of a bank have started, once all are done. */
export async function receiptsOf({ runs }: System, bank: string): Promise<readonly string[]> {
  const keys: string[] = []
  for await (const { key, state } of runs.list({ prefix: receiptOf(`${bank}.`) })) {
    if (state !== 'done') await runs.get(key).result({ timeoutMs: 5_000 })
    keys.push(key)
  }
  return keys
}
