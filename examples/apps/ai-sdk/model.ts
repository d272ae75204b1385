/** A mock model, which needs no key. For a real one, install its provider and export its model from this file instead. */
import { randomUUID } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { MockLanguageModelV4 } from 'ai/test'
import type { ModelPart } from './adapter.ts'

type Request = Parameters<MockLanguageModelV4['doStream']>[0]

const isTest = process.env.NODE_TEST_CONTEXT !== undefined
const tokenMs = Number(process.env.TOKEN_MS ?? (isTest ? 0 : 40))
const usage = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
}
let unreliableCalls = 0

function replyTo(heard: string): { text: string; reasoning?: string; toolName?: string; breaks?: boolean } {
  if (heard.includes('declined')) return { text: 'I have not refunded anything.' }
  if (heard.includes('was refunded')) return { text: 'The money is on its way.' }
  if (heard.includes('was lost')) return { text: 'Your parcel was lost.', toolName: 'refund' }
  if (/order/i.test(heard))
    return { text: 'Let me look it up.', reasoning: 'I need the state of the order.', toolName: 'findOrder' }
  if (/count/i.test(heard)) return { text: Array.from({ length: 500 }, (_, index) => index + 1).join(' ') }
  if (/fail/i.test(heard))
    return ++unreliableCalls % 2 === 1
      ? { text: 'This answer will break off', breaks: true }
      : { text: 'The second attempt has worked.' }
  return { text: 'Say "order", "count" or "fail".' }
}

async function* partsOf({ prompt, abortSignal }: Request): AsyncGenerator<ModelPart> {
  const { text, reasoning, toolName, breaks } = replyTo(JSON.stringify(prompt.at(-1)?.content))
  if (reasoning !== undefined) {
    yield { type: 'reasoning-start', id: 'reasoning' }
    yield { type: 'reasoning-delta', id: 'reasoning', delta: reasoning }
    yield { type: 'reasoning-end', id: 'reasoning' }
  }
  yield { type: 'text-start', id: 'text' }
  for (const delta of text.split(/(?= )/)) {
    yield { type: 'text-delta', id: 'text', delta }
    await delay(tokenMs, undefined, { signal: abortSignal })
  }
  if (breaks) throw new Error('The model is overloaded.')
  yield { type: 'text-end', id: 'text' }
  if (toolName !== undefined) yield { type: 'tool-call', toolCallId: randomUUID(), toolName, input: '{"order":"42"}' }
  yield {
    type: 'finish',
    usage,
    finishReason: { unified: toolName === undefined ? 'stop' : 'tool-calls', raw: undefined },
  }
}

export const model: MockLanguageModelV4 = new MockLanguageModelV4({
  async doGenerate(request) {
    model.doGenerateCalls.length = 0
    const parts = await Array.fromAsync(partsOf(request))
    const text = parts.map((part) => (part.type === 'text-delta' ? part.delta : '')).join('')
    const calls = parts.filter((part) => part.type === 'tool-call')
    const finishReason = { unified: calls.length === 0 ? 'stop' : 'tool-calls', raw: undefined } as const
    return { content: [{ type: 'text', text }, ...calls], finishReason, usage, warnings: [] }
  },
  async doStream(request) {
    model.doStreamCalls.length = 0 // The mock would keep every request.
    const parts = partsOf(request)
    const stream = new ReadableStream<ModelPart>({
      async pull(controller) {
        const { done, value } = await parts.next()
        if (done) controller.close()
        else controller.enqueue(value)
      },
    })
    return { stream }
  },
})
