/** The agent and its tools. Each answer is a run of its own, so the thousandth costs no more than the hundredth. */
import { isStepCount, streamText, tool } from 'ai'
import { defineWork, step, type StepContext } from 'cardumen'
import { z } from 'zod'
import { durableModel, durableTool, endAnswer } from './adapter.ts'
import { openChat } from './chat.ts'
import { messageOf } from './errors.ts'
import { type ChatMessage, type Ending, modelMessagesOf } from './history.ts'
import { model } from './model.ts'

const Order = z.object({ order: z.string() })

function findOrder({ order }: z.infer<typeof Order>): string {
  return `Order ${order} was lost.`
}

function refund({ order }: z.infer<typeof Order>, { key }: StepContext): string {
  console.log(`refund of order ${order} with the key ${key}`) // A payment provider pays once for each key.
  return `Order ${order} was refunded.`
}

const tools = {
  findOrder: tool({ description: 'Finds an order.', inputSchema: Order, execute: durableTool('findOrder', findOrder) }),
  refund: tool({
    description: 'Refunds an order.',
    inputSchema: Order,
    execute: durableTool('refund', refund, { needsApproval: true }),
  }),
}

export const agent = defineWork('agent', {
  async answer(chatId: string, questionId: string, messages: ChatMessage[]): Promise<string> {
    let ending: Ending = { state: 'done' }
    try {
      const result = streamText({
        model: durableModel(model),
        messages: await modelMessagesOf(messages),
        tools,
        stopWhen: isStepCount(10),
        abortSignal: step.signal,
        maxRetries: 0, // The step has attempts.
        onError: () => {}, // The loop below throws the error.
      })
      for await (const part of result.stream) if (part.type === 'error') throw part.error
      return await result.text
    } catch (error) {
      ending = { state: 'failed', error: messageOf(error) }
      throw error
    } finally {
      if (step.signal.aborted) ending = { state: 'stopped' }
      await step.cleanup(() =>
        step(
          'save',
          async ({ system }) => {
            const answer = await endAnswer(system.runs.get(step.run.key), ending)
            await openChat(system, chatId).save({ questionId, answer })
          },
          { attempts: 10, timeoutMs: 60_000 },
        ),
      )
    }
  },
})
