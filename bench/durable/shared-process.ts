/** A member that serves accounts, and reads their replicas or runs transactions over them. */
import { z } from 'zod'
import { defineService, join } from '../../src/cardumen.ts'
import { answer, childArgument } from '../harness/answer.ts'

export type SharedMethods = {
  serve(argument: null): Promise<null>
  /** Returns nanoseconds a read. */
  read(load: { what: keyof typeof reads; forMs: number }): Promise<number>
  /** Returns transactions a second. Fails unless the total stays the same. */
  transfer(load: { objects: number; inFlight: number; forMs: number }): Promise<number>
}

const READS_PER_LOOK = 10_000
const state = z.object({ balance: z.number().default(0), currency: z.string().default('EUR') })
const operations = {
  balance: { output: z.number(), reads: true },
  all: { output: state, reads: true },
  pay: { input: z.number(), output: z.number() },
} as const
const Account = defineService('account', operations, { state })
const Replicated = defineService('replicated', operations, { state, replicated: true })

const system = await join({ home: childArgument<string>() })
const replica = system.open(Replicated, '/replicated')
const local = {
  state: state.parse({}),
  async balance() {
    return this.state.balance
  },
}
/** Each has a loop of its own, so that the compiler treats them alike. */
const reads = {
  async local() {
    for (let count = 0; count < READS_PER_LOOK; count++) await local.balance()
  },
  async number() {
    for (let count = 0; count < READS_PER_LOOK; count++) await replica.balance()
  },
  async record() {
    for (let count = 0; count < READS_PER_LOOK; count++) await replica.all()
  },
}

async function rateOf(work: () => Promise<unknown>, inFlight: number, forMs: number): Promise<number> {
  const startMs = performance.now()
  let count = 0
  const loop = async (): Promise<void> => {
    for (; performance.now() - startMs < forMs; count++) await work()
  }
  await Promise.all(Array.from({ length: inFlight }, loop))
  return (1_000 * count) / (performance.now() - startMs)
}

async function checkTotal(objects: number): Promise<void> {
  const balances = Array.from({ length: objects }, (_, index) => system.open(Account, `/accounts/${index}`).balance())
  const total = (await Promise.all(balances)).reduce((sum, balance) => sum + balance, 0)
  if (total !== 0) throw new Error(`The transactions have changed the total by ${total}.`)
}

const methods: SharedMethods = {
  async serve() {
    for (const service of [Account, Replicated])
      await system.serve(service, {
        balance: (_, context) => context.state.balance,
        all: (_, context) => context.state,
        pay: (sum, context) => (context.state.balance += sum),
      })
    await replica.pay(1)
    return null
  },
  read: async ({ what, forMs }) => 1e9 / READS_PER_LOOK / (await rateOf(reads[what], 1, forMs)),
  async transfer({ objects, inFlight, forMs }) {
    const move = (): Promise<void> => {
      const from = system.random.below(objects)
      const to = (from + 1 + system.random.below(objects - 1)) % objects
      return system.transaction(async (tx) => {
        await tx.open(Account, `/accounts/${from}`).pay(-1)
        await tx.open(Account, `/accounts/${to}`).pay(1)
      })
    }
    await checkTotal(objects)
    const rate = await rateOf(move, inFlight, forMs)
    await checkTotal(objects)
    return rate
  },
}

answer(methods, () => system.close())
