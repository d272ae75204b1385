/** The server, which is also the worker. It has no login, so it listens on loopback only. Every request is safe to repeat. */
import { readFile } from 'node:fs/promises'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { exitOnSignal, isCardumenError, join } from 'cardumen'
import { sendEvents } from 'cardumen/http'
import { build } from 'esbuild'
import { z } from 'zod'
import { agent } from './agent.ts'
import { Chat, openChat } from './chat.ts'
import { latestTurns } from './history.ts'

const bodyBytesMax = 65_536
const statuses: Readonly<Record<string, number>> = { 'run-unknown': 404, 'run-ended': 409, 'key-reused': 409 }
const Action = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('ask'), text: z.string().min(1) }),
  z.object({ kind: z.literal('approve'), approvalId: z.string().max(128), approved: z.boolean() }),
  z.object({ kind: z.literal('stop') }),
])
export type Action = z.infer<typeof Action>

const html = await readFile(new URL('page.html', import.meta.url))
const { outputFiles } = await build({
  entryPoints: [`${import.meta.dirname}/page.tsx`],
  format: 'esm',
  bundle: true,
  minify: true,
  write: false,
})

const system = await join()
await system.serve(agent, { concurrency: 100 })
await system.serve(Chat, {
  messages: (_, { state }) => state.messages,
  ask({ chatId, questionId, text }, { state, start }) {
    state.messages = latestTurns([...state.messages, { id: questionId, role: 'user', parts: [{ type: 'text', text }] }])
    // The run is committed together with the question.
    start(system.open(agent).answer.with({ key: runKeyOf(chatId, questionId) }), chatId, questionId, state.messages)
  },
  save({ questionId, answer }, { state }) {
    state.messages = state.messages
      .filter(({ id }) => id !== answer.id)
      .flatMap((message) => (message.id === questionId ? [message, answer] : message))
  },
})

function runKeyOf(chatId: string, questionId: string): string {
  return `answer.${chatId}.${questionId}`
}

async function act(chatId: string, questionId: string, action: Action): Promise<unknown> {
  const run = system.runs.get(runKeyOf(chatId, questionId))
  switch (action.kind) {
    case 'ask':
      return await openChat(system, chatId).ask({ chatId, questionId, text: action.text }, { key: questionId })
    case 'approve':
      return await run.send(`approval ${action.approvalId}`, action.approved, { key: action.approvalId })
    case 'stop':
      return await run.cancel()
  }
}

async function onRequest(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
  const reply = (type: string, body: unknown) =>
    response.writeHead(200, { 'content-type': `${type}; charset=utf-8` }).end(body)
  const { pathname } = new URL(request.url ?? '', 'http://localhost')
  if (pathname === '/') return reply('text/html', html)
  if (pathname === '/page.js') return reply('text/javascript', outputFiles[0]?.contents)

  const [, chatId, questionId] = /^\/chats\/([\w-]{1,64})(?:\/([\w-]{1,64}))?$/.exec(pathname) ?? []
  if (chatId === undefined) return response.writeHead(404).end()
  // Check here that the user may see this chat.
  if (questionId === undefined)
    return reply('application/json', JSON.stringify(await openChat(system, chatId).messages()))
  if (request.method === 'GET')
    return await sendEvents(system.runs.get(runKeyOf(chatId, questionId)), request, response)
  if (request.method !== 'PUT') return response.writeHead(405).end()
  if (Number(request.headers['content-length'] ?? Infinity) > bodyBytesMax) return response.writeHead(413).end()
  const action = Action.safeParse(await json(request).catch(() => undefined))
  if (!action.success) return response.writeHead(400).end()
  await act(chatId, questionId, action.data)
  return response.writeHead(204).end()
}

const server = createServer((request, response) => {
  onRequest(request, response).catch((error: unknown) => {
    response.statusCode = (isCardumenError(error) && statuses[error.code]) || 500
    if (response.statusCode === 500) console.error(error)
    response.end()
  })
})
server.listen(Number(process.env.PORT ?? 3000), '127.0.0.1', () =>
  console.log(`Listening on http://127.0.0.1:${(server.address() as AddressInfo).port} as process ${process.pid}`),
)
exitOnSignal(system, server)
