/** How much of a chat is stored, shown and given to the model. To keep all of it, also write it to your database in the step `save`. */
import { convertToModelMessages, isToolUIPart, type ModelMessage, type UIMessage } from 'ai'

export type Ending = { state: 'done' | 'stopped' } | { state: 'failed'; error: string }
/** A part `data-retry` has the error of an attempt, until the next attempt begins. */
export type ChatMessage = UIMessage<Ending, { retry: string }>
type Part = ChatMessage['parts'][number]

const turnsMax = 20

export function latestTurns(messages: ChatMessage[]): ChatMessage[] {
  const first = messages.filter(({ role }) => role === 'user').at(-turnsMax)
  return first === undefined ? messages : messages.slice(messages.indexOf(first))
}

/**
 * Providers refuse a call without its result, reasoning without the item that followed it, and the id of an item that they
 * never finished. So an answer that was cut short goes back to the model as plain text and finished calls.
 */
export function modelMessagesOf(messages: ChatMessage[]): Promise<ModelMessage[]> {
  return convertToModelMessages(
    messages.map((message) =>
      message.role !== 'assistant' || isWhole(message)
        ? message
        : { ...message, parts: message.parts.flatMap(plainPartsOf) },
    ),
  )
}

function isWhole({ metadata, parts }: ChatMessage): boolean {
  // A model can use up its tokens while it reasons.
  return metadata?.state === 'done' && parts.at(-1)?.type !== 'reasoning' && !parts.some(lacksResult)
}

function lacksResult(part: Part): boolean {
  return isToolUIPart(part) && !part.state.startsWith('output-')
}

function plainPartsOf(part: Part): Part[] {
  if (part.type === 'reasoning' || lacksResult(part)) return []
  if (part.type === 'text') return part.text.trim() === '' ? [] : [{ type: 'text', text: part.text }]
  return [isToolUIPart(part) ? { ...part, callProviderMetadata: undefined } : part]
}
