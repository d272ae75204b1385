/** A member that owns durable objects, or one that calls them. */
import { z } from 'zod'
import { defineService, join } from '../../src/cardumen.ts'
import { answer, childArgument } from '../harness/answer.ts'

export interface Load {
  readonly call: 'change' | 'change with a key' | 'read' | 'null' | 'create'
  readonly objects: number
  readonly inFlight: number
}

export type ObjectMethods = {
  serve(argument: null): Promise<null>
  /** Returns objects a second. */
  create(objects: number): Promise<number>
  /** Fails unless the balances have grown by the number of changes. */
  run(load: Load & { forMs: number }): Promise<{ calls: number; ms: number }>
}

const Null = defineService('null', { nothing: {} })
const Account = defineService(
  'account',
  { balance: { output: z.number(), reads: true }, pay: { input: z.number(), output: z.number() } },
  { state: z.object({ balance: z.number().default(0) }) },
)

const system = await join({ home: childArgument<string>() })
const plain = system.open(Null)
const open = (index: number) => system.open(Account, `/accounts/${index}`)
let keys = 0
let created = 0

async function totalOf(objects: number): Promise<number> {
  const balances = await Promise.all(Array.from({ length: objects }, (_, index) => open(index).balance()))
  return balances.reduce((sum, balance) => sum + balance, 0)
}

const calls: Record<Load['call'], (account: ReturnType<typeof open>) => Promise<unknown>> = {
  change: (account) => account.pay(1),
  'change with a key': (account) => account.pay(1, { key: `payment-${keys++}` }),
  read: (account) => account.balance(),
  create: () => system.open(Account, `/new-accounts/${created++}`).balance(),
  null: () => plain.nothing(),
}

const methods: ObjectMethods = {
  async serve() {
    await system.serve(Null, { nothing: () => {} }, { name: Null.name })
    await system.serve(Account, {
      balance: (_, { state }) => state.balance,
      pay: (sum, { state }) => (state.balance += sum),
    })
    return null
  },
  async create(objects) {
    const startMs = performance.now()
    await totalOf(objects)
    return (1_000 * objects) / (performance.now() - startMs)
  },
  async run({ call, objects, inFlight, forMs }) {
    const accounts = Array.from({ length: objects }, (_, index) => open(index))
    const before = await totalOf(objects)
    const startMs = performance.now()
    let count = 0
    const loop = async (): Promise<void> => {
      while (performance.now() - startMs < forMs) await calls[call](accounts[count++ % objects] ?? open(0))
    }
    await Promise.all(Array.from({ length: inFlight }, loop))
    const ms = performance.now() - startMs
    const paid = (await totalOf(objects)) - before
    if (paid !== (call.startsWith('change') ? count : 0)) throw new Error(`${count} calls have added ${paid}.`)
    return { calls: count, ms }
  },
}

answer(methods, () => system.close())
