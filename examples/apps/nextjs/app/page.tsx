/** Lists the orders. One server action starts an order, and another sends it a message. */
import { revalidatePath } from 'next/cache'
import { connection } from 'next/server'
import type { ReactNode } from 'react'
import { z } from 'zod'
import { orders } from '@/lib/orders'
import { getSystem } from '@/lib/system'

async function order(form: FormData): Promise<void> {
  'use server'
  const { id, item } = z.object({ id: z.uuid(), item: z.string().min(1).max(100) }).parse(Object.fromEntries(form))
  const system = await getSystem()
  // The id comes with the form, so a form that is sent twice is one order.
  await system
    .open(orders)
    .order.with({ key: `order-${id}` })
    .start(item)
  revalidatePath('/')
}

async function pack(form: FormData): Promise<void> {
  'use server'
  const system = await getSystem()
  const run = system.runs.get(z.string().startsWith('order-').parse(form.get('key')))
  await run.send('packed', true)
  await run.result()
  revalidatePath('/')
}

export default async function Page(): Promise<ReactNode> {
  await connection() // Without it, `next build` would join a system to prerender this page.
  const system = await getSystem()
  const runs = await Array.fromAsync(system.runs.list({ prefix: 'order-' }))
  return (
    <main>
      <h1>Orders</h1>
      <form action={order}>
        <input type="hidden" name="id" value={crypto.randomUUID()} />
        <input name="item" aria-label="Item" required maxLength={100} /> <button>Order</button>
      </form>
      {runs.map(async ({ key, state }) => (
        <form key={key} action={pack}>
          <input type="hidden" name="key" value={key} />
          {state === 'done' ? await system.runs.get<string>(key).result() : `${key} is ${state} `}
          {['ready', 'running', 'waiting'].includes(state) && <button>Packed</button>}
        </form>
      ))}
    </main>
  )
}
