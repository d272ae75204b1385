/** Executes the orders in this server, also those from before its restart. */
import { orders } from '@/lib/orders'
import { getSystem } from '@/lib/system'

export async function serveOrders(): Promise<void> {
  const system = await getSystem()
  await system.serve(orders)
  void system.ended.then((ending) => {
    if (ending === 'left') return
    console.error(`This server is no longer a member of its system (${ending}), and must be restarted.`)
    process.exit(1)
  })
}
