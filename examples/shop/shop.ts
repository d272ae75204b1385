/** The shop's logic. Every member runs all of it, so any one of them can die. */
import { isCardumenError, type System } from 'cardumen'
import type { z } from 'zod'
import { Account, Ledger, type Order, prices, type Sale, Sales, Stock } from './contracts.ts'

export async function openShop(system: System, outbox: string): Promise<void> {
  const mail = system.import<typeof import('./mail.ts')>(new URL('./mail.ts', import.meta.url))
  const queue = system.queue('/shop/mails', { concurrency: 8, perGroup: 1 })
  await system.offerRun({ threads: 1 })
  await system.serve(Account, {
    balance: (_, { state }) => state.cents,
    deposit: (cents, { state }) => (state.cents += cents),
    pay: (sale, { state, start }) => {
      // The payment and the job for its receipt are both kept, or neither.
      state.cents -= sale.cents
      start(mail.receipt.with({ queue, group: sale.account, attempts: 10 }), outbox, sale)
    },
  })
  await system.serve(Stock, {
    count: (_, { state }) => state.count,
    add: (count, { state }) => (state.count += count),
  })
  await system.serve(Ledger, {
    totals: (_, { state }) => state,
    book: ({ cents }, { state }) => {
      state.orders++
      state.cents += cents
    },
  })
  await system.schedule('/shop/report', '0 2 * * *', mail.report, { timeZone: 'Europe/Madrid', args: [outbox] })
}

/** Safe to repeat, and must be repeated after an error: the sale may be committed but not published yet. */
export async function placeOrder(system: System, order: z.infer<typeof Order>): Promise<Sale | { refused: string }> {
  const sale = { ...order, cents: prices[order.product] }
  const selling = system.transaction(
    async (tx) => {
      const account = tx.open(Account, `/shop/accounts/${order.account}`)
      const stock = tx.open(Stock, `/shop/stock/${order.product}`)
      if ((await account.balance()) < sale.cents) return { refused: 'not enough money' }
      if ((await stock.count()) === 0) return { refused: 'sold out' }
      await stock.add(-1)
      await account.pay(sale)
      return sale
    },
    { key: `order-${order.id}` },
  )
  const outcome = await selling.catch((error: unknown) => {
    if (isCardumenError(error, 'key-reused')) return { refused: 'another order has this id' }
    throw error
  })
  if (!('id' in outcome)) return outcome
  await system.publish(Sales, outcome, { id: outcome.id, key: outcome.account })
  return outcome
}

/** The members share one subscription. A sale may arrive twice, and the key books it once. */
export async function keepBooks(system: System, signal: AbortSignal): Promise<void> {
  const ledger = system.open(Ledger, '/shop/ledger')
  for await (const sale of system.subscribe(Sales, { as: 'books', signal })) await ledger.book(sale, { key: sale.id })
}
