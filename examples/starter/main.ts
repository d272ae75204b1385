/** Executes orders, and starts one: `node main.ts [KEY]`. */
import { join } from 'cardumen'
import { orders } from './orders.ts'

const key = process.argv[2] ?? 'order-1'

await using system = await join()
await system.serve(orders, { concurrency: 20 })
// The system closes at the end of this file, and lets running steps finish.
const stopped = new Promise((resolve) => process.on('SIGINT', resolve).on('SIGTERM', resolve))

const run = await system.open(orders).order.with({ key }).start('book')
console.log(`Process ${process.pid} ${run.isNew ? 'started' : 'found'} ${key}. To approve it: node approve.ts ${key}`)
console.log(await Promise.race([run.result(), stopped.then(() => `${key} continues at the next start.`)]))
