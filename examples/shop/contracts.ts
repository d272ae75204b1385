/** What the shop keeps: accounts, stock and sales as durable objects, and a topic of sales. Money is in cents. */
import { defineService, defineTopic } from 'cardumen'
import { z } from 'zod'

export const prices = { tea: 300, cup: 700, pot: 2_500 }

/** Becomes a part of paths, keys and file names. */
export const Name = z.string().regex(/^[a-z0-9][a-z0-9-]{0,39}$/)
export const Product = z.enum(['tea', 'cup', 'pot'])
export const Amount = z.int().min(1).max(1_000_000)

export const Order = z.object({ id: Name, account: Name, product: Product })
export const Sale = Order.extend({ cents: Amount })
export type Sale = z.infer<typeof Sale>

export const Account = defineService(
  'account',
  {
    balance: { output: z.int(), reads: true },
    deposit: { input: Amount, output: z.int() },
    pay: { input: Sale },
  },
  { state: z.object({ cents: z.int().min(0).default(0) }) },
)

export const Stock = defineService(
  'stock',
  { count: { output: z.int(), reads: true }, add: { input: z.int(), output: z.int() } },
  { state: z.object({ count: z.int().min(0).default(0) }) },
)

const Totals = z.object({ orders: z.int().default(0), cents: z.int().default(0) })
export const Ledger = defineService(
  'ledger',
  { totals: { output: Totals, reads: true }, book: { input: Sale } },
  // A sale may be delivered again days later, after an outage or a replay, and must still find its key.
  { state: Totals, keyRetentionMs: Infinity },
)

export const Sales = defineTopic('sales', Sale)
