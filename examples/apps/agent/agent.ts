/** The agent's loop. Each answer of the model and each use of a tool is a step, so a crash repeats at most one of them. */
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import { defineWork, emit, NonRetryableError, step } from 'cardumen'
import { z } from 'zod'

const { MODEL_URL = 'http://127.0.0.1:3001' } = process.env
const turnsMax = 10

const ToolCall = z.object({ tool: z.enum(['findOrder', 'refund']), order: z.string() })
const Chunk = z.union([
  z.object({ token: z.string() }),
  z.object({ isDone: z.literal(true), call: ToolCall.optional() }),
])

export type Message = { readonly role: 'user' | 'assistant' | 'tool'; readonly text: string }
export type AgentEvent = { readonly text: string } | { readonly approval: string; readonly question: string }

const tools = {
  findOrder: (order: string) => `Order ${order} cost 30 euros, and was lost.`,
  refund(order: string, key: string) {
    console.log(`refund of order ${order} with the key ${key}`) // A payment provider pays once for each key.
    return `Order ${order} was refunded.`
  },
}

export const agent = defineWork('agent', {
  async chat(question: string): Promise<string> {
    const messages: Message[] = [{ role: 'user', text: question }]
    for (let turn = 1; turn <= turnsMax; turn++) {
      const { text, call } = await step(`model ${turn}`, ({ signal }) => askModel(messages, signal), {
        attempts: 5,
        timeoutMs: 60_000,
      })
      if (call === undefined) return text
      const isAllowed = call.tool !== 'refund' || (await isApproved(`approval-${turn}`, `Refund order ${call.order}?`))
      const outcome = isAllowed
        ? await step(`tool ${turn}`, ({ key }) => tools[call.tool](call.order, key))
        : 'The user declined.'
      messages.push({ role: 'assistant', text }, { role: 'tool', text: outcome })
    }
    throw new Error(`The model has not finished in ${turnsMax} turns.`)
  },
})

/** Each question has a message of its own, so that an answer which is sent twice does not approve the next one too. */
async function isApproved(approval: string, question: string): Promise<boolean> {
  emit({ approval, question } satisfies AgentEvent)
  return (await Promise.race([step.receive(approval, z.boolean()), step.sleep('a day', 86_400_000)])) === true
}

/** Emits the tokens as they come. If the step begins again, readers are told to drop them. */
async function askModel(
  messages: readonly Message[],
  signal: AbortSignal,
): Promise<{ text: string; call?: z.infer<typeof ToolCall> }> {
  const { ok, status, body } = await fetch(MODEL_URL, { method: 'POST', body: JSON.stringify(messages), signal })
  if (!ok || body === null)
    throw new (status === 429 || status >= 500 ? Error : NonRetryableError)(`The model answered ${status}.`)
  let text = ''
  for await (const line of createInterface(Readable.fromWeb(body))) {
    const chunk = Chunk.parse(JSON.parse(line))
    if ('isDone' in chunk) return { text, call: chunk.call }
    emit({ text: chunk.token } satisfies AgentEvent)
    text += chunk.token
  }
  throw new Error('The model has hung up in the middle of its answer.')
}
