/** Shows the progress of one expense, at /#ID. It is a thin client, which executes nothing. It has no login. */
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { connect } from 'cardumen/client'
import { sendEvents } from 'cardumen/http'

const client = connect({ engine: process.env['DATABASE_URL'] })
const page = readFileSync(new URL('page.html', import.meta.url))

const server = createServer((request, response) => {
  const [, id] = /^\/expenses\/(\d{1,19})\/events$/.exec(request.url ?? '') ?? []
  if (id !== undefined)
    void sendEvents(client.runs.get(`expense-${id}`), request, response, { status: true, withResult: true })
  else if (request.url === '/') response.writeHead(200, { 'content-type': 'text/html; charset=utf-8' }).end(page)
  else response.writeHead(404).end()
})

server.listen(Number(process.env['PORT'] ?? 3000), '127.0.0.1', () =>
  console.log(`Listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`),
)
