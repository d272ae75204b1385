/** One server, which answers requests and executes sign-ups. Start as many as you like, under a supervisor that restarts them. */
import type { Server } from 'node:http'
import { serve } from '@hono/node-server'
import { join } from 'cardumen'
import { createApp } from './app.ts'
import { onboarding, Tenant } from './onboarding.ts'

const { HOST = '127.0.0.1', PORT = 3000, LEASE_MS = 10_000 } = process.env
const requestsTimeoutMs = 10_000

const system = await join({ leaseTtlMs: Number(LEASE_MS) })
await system.serve(Tenant, { addUser: (_, { state }) => void state.users++, users: (_, { state }) => state.users })
await system.serve(onboarding)

const stopping = new AbortController()
const { fetch } = createApp(system, stopping.signal)
const server = serve({ fetch, hostname: HOST, port: Number(PORT) }, ({ port }) =>
  console.log(`Listening on http://${HOST}:${port}`),
) as Server

/** Ends the streams of events, which browsers continue elsewhere. Then it lets requests finish, and then steps. */
function stop(): void {
  if (stopping.signal.aborted) return
  stopping.abort()
  server.close(() => void system.close())
  // The connection of a stream becomes idle only after `close`, which would wait for its client.
  setInterval(() => server.closeIdleConnections(), 50).unref()
  setTimeout(() => void system.close(), requestsTimeoutMs).unref()
}
process.on('SIGTERM', stop).on('SIGINT', stop)
system.onStop(stop)

// A member that has ended never returns, and all its calls fail. Only a new process helps.
const ending = await system.ended
if (ending === 'expelled')
  console.error(`Exiting: this server lost its lease, because it could not run or reach the engine for ${LEASE_MS} ms.`)
else if (ending !== 'left') console.error(`Exiting: this server is no longer a member (${ending}).`)
process.exit(ending === 'left' ? 0 : 1)
