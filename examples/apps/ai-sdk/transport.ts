/** Connects `useChat` to the runs of one chat. An EventSource reconnects by itself, and continues after its last event. */
import type { ChatTransport, UIMessageChunk } from 'ai'
import type { ChatMessage } from './history.ts'
import type { Action } from './main.ts'

const attemptsMax = 60

export class RunTransport implements ChatTransport<ChatMessage> {
  readonly #chatUrl: string
  /** The question that is being answered. */
  #questionId: string | undefined
  #asked: Promise<void> | undefined

  constructor(chatUrl: string, messages: readonly ChatMessage[]) {
    const last = messages.at(-1)
    this.#chatUrl = chatUrl
    this.#questionId = last?.role === 'user' ? last.id : undefined
  }

  /** Sends only the new question, since the server has the rest. */
  async sendMessages({ messages }: { messages: ChatMessage[] }): Promise<ReadableStream<UIMessageChunk>> {
    const question = messages.at(-1)
    const text = question?.parts.find((part) => part.type === 'text')?.text ?? ''
    this.#questionId = question?.id
    this.#asked = this.#put({ kind: 'ask', text })
    await this.#asked
    return this.#chunks()
  }

  async reconnectToStream(): Promise<ReadableStream<UIMessageChunk> | null> {
    return this.#questionId === undefined ? null : this.#chunks()
  }

  /** Stops the answer, or approves one of its tools. */
  async act(action: Action): Promise<void> {
    await this.#asked
    await this.#put(action)
  }

  /** Waits up to a minute for a server that is away. */
  async #put(action: Action): Promise<void> {
    const url = `${this.#chatUrl}/${this.#questionId}`
    for (let attempt = 1; attempt <= attemptsMax; attempt++) {
      const response = await fetch(url, { method: 'PUT', body: JSON.stringify(action) }).catch(() => undefined)
      if (response?.ok) return
      if (response !== undefined && response.status < 500)
        throw new Error(`The server has answered ${response.status}.`)
      await new Promise((resolve) => setTimeout(resolve, 1_000))
    }
    throw new Error('The server does not answer.')
  }

  #chunks(): ReadableStream<UIMessageChunk> {
    const source = new EventSource(`${this.#chatUrl}/${this.#questionId}`)
    let modelStep: string | undefined
    return new ReadableStream({
      start(controller) {
        const end = (hasFailed: boolean): void => {
          source.close()
          controller.enqueue(
            hasFailed ? { type: 'error', errorText: 'The server has given no reason.' } : { type: 'finish' },
          )
          controller.close()
        }
        source.addEventListener('message', ({ data }) => {
          const { step, value } = JSON.parse(data) as { step: string; value: UIMessageChunk }
          if (value.type === 'start-step') modelStep = step
          controller.enqueue(value)
        })
        // The model begins again. A tool that does so only replaces its own chunk.
        source.addEventListener('drop', ({ data }) => {
          if (JSON.parse(data).step === modelStep) controller.enqueue({ type: 'reset-step' })
        })
        source.addEventListener('end', ({ data }) => end(!['done', 'cancelled'].includes(JSON.parse(data).state)))
        source.addEventListener('error', () => {
          if (source.readyState === EventSource.CLOSED) end(true)
        })
      },
      cancel: () => source.close(),
    })
  }
}
