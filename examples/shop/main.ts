/**
 * One member of a small web shop. Start several, each with its own port, and kill any of them at any time.
 *
 *     node examples/shop/main.ts 8001
 *     curl localhost:8001/deliveries -d '{"id": "d1", "product": "tea", "count": 10}'
 *     curl localhost:8001/deposits -d '{"id": "p1", "account": "ana", "cents": 1000}'
 *     curl localhost:8001/orders -d '{"id": "o1", "account": "ana", "product": "tea"}'
 *     curl localhost:8001/sales
 *     npm run cardumen -- work schedules /shop/report --run-now
 *
 * It has no login, so it listens only on this machine. Its schedule stays until you use --remove in the last command.
 */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { join } from 'cardumen'
import { keepBooks, openShop } from './shop.ts'
import { webServer } from './web.ts'

const [port = '8001'] = process.argv.slice(2)
if (!/^\d+$/.test(port) || Number(port) > 65_535) {
  console.error('Usage: node examples/shop/main.ts [port]    (default 8001; 0 takes a free one)')
  process.exit(port === '--help' ? 0 : 2)
}

await using system = await join()
const outbox = `${system.stateFolder}/shop-outbox`
await openShop(system, outbox)
await using server = webServer(system).listen(Number(port), '127.0.0.1')
await once(server, 'listening')
console.log(
  `The shop is at http://127.0.0.1:${(server.address() as AddressInfo).port} and writes its mails to ${outbox}`,
)

const stopping = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => stopping.abort())
await keepBooks(system, stopping.signal)
