/** A mock model. It streams one line of JSON for each token and, like a real one, does not say the same twice in a row. */
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import type { Message } from './agent.ts'

const { MODEL_PORT = 3001, TOKEN_MS = 300 } = process.env
const openings = ['Very well.', 'All right.', 'I see.']
let answers = 0

function answerTo({ role, text }: Message): { text: string; call?: object } {
  const order = /\d+/.exec(text)?.[0] ?? '42'
  if (role === 'user') return { text: `Let me look up order ${order}.`, call: { tool: 'findOrder', order } }
  if (text.includes('lost'))
    return { text: 'Your parcel was lost, so I would like to refund it.', call: { tool: 'refund', order } }
  return { text: text.includes('refunded') ? 'The money is on its way.' : 'I have not refunded anything.' }
}

const server = createServer(async (request, response) => {
  const last = ((await json(request).catch(() => [])) as Message[]).at(-1)
  if (last === undefined) return void response.writeHead(400).end()
  const { text, call } = answerTo(last)
  for (const token of `${openings[answers++ % openings.length]} ${text}`.split(/(?= )/)) {
    response.write(`${JSON.stringify({ token })}\n`)
    await delay(Number(TOKEN_MS))
  }
  response.end(`${JSON.stringify({ isDone: true, call })}\n`)
})
server.listen(Number(MODEL_PORT), '127.0.0.1', () =>
  console.log(`Listening on http://127.0.0.1:${(server.address() as AddressInfo).port}`),
)
