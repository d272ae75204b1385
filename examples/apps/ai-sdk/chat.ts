/** A chat is a durable object that holds its latest messages. `main.ts` has its handlers. */
import { defineService, type System } from 'cardumen'
import { z } from 'zod'
import type { ChatMessage } from './history.ts'

const Message = z.custom<ChatMessage>()

export const Chat = defineService(
  'chat',
  {
    messages: { output: z.array(Message), reads: true },
    ask: { input: z.object({ chatId: z.string(), questionId: z.string(), text: z.string().min(1) }) },
    save: { input: z.object({ questionId: z.string(), answer: Message }) },
  },
  { state: z.object({ messages: z.array(Message).default([]) }) },
)

export function openChat(system: System, chatId: string) {
  return system.open(Chat, `/chats/${chatId}`)
}
