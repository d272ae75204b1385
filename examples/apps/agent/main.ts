/** The server: it starts chats, streams their events, and passes approvals on. It has no login, so it listens on loopback only. */
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { CardumenError, join } from 'cardumen'
import { sendEvents } from 'cardumen/http'
import { agent } from './agent.ts'

const statuses: Readonly<Record<string, number>> = { 'run-unknown': 404, 'run-exists': 409, 'run-ended': 409 }

const system = await join()
await system.serve(agent)

async function onRequest(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname, searchParams } = new URL(request.url ?? '', 'http://localhost')
  const [, key, approval] = /^\/chats\/([\w-]{1,64})(?:\/(approval-\d{1,2}))?$/.exec(pathname) ?? []
  if (key === undefined) return void response.writeHead(404).end()
  if (request.method === 'GET') return await sendEvents(system.runs.get(key), request, response)
  if (request.method !== 'PUT') return void response.writeHead(405).end()
  if (approval === undefined)
    await system
      .open(agent)
      .chat.with({ key })
      .start(searchParams.get('question') ?? '')
  else await system.runs.get(key).send(approval, searchParams.get('answer') === 'yes', { key: approval })
  response.writeHead(202).end()
}

const server = createServer((request, response) => {
  onRequest(request, response).catch((error: unknown) => {
    const status = (error instanceof CardumenError && statuses[error.code]) || 500
    response.writeHead(status).end(String(error))
  })
})
server.listen(Number(process.env.PORT ?? 3000), '127.0.0.1', () =>
  console.log(`Listening on http://127.0.0.1:${(server.address() as AddressInfo).port} as process ${process.pid}`),
)

console.error(`Exiting: this server is no longer a member (${await system.ended}).`)
process.exit(1)
