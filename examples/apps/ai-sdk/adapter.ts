/**
 * Makes the AI SDK durable. Each call of the model or of a tool is a step, and the SDK's own loop runs between them.
 * A replay gives the loop the recorded answers. The steps emit what the page shows, as the SDK's chunks.
 */
import { readUIMessageStream, type UIMessageChunk, wrapLanguageModel } from 'ai'
import { emit, isCardumenError, type RunHandle, step, type StepContext } from 'cardumen'
import { z } from 'zod'
import { messageOf, stepErrorOf } from './errors.ts'
import type { ChatMessage, Ending } from './history.ts'

type Model = ReturnType<typeof wrapLanguageModel>
type Params = Parameters<Model['doStream']>[0]
type Generated = Awaited<ReturnType<Model['doGenerate']>>
type Show = (chunk: UIMessageChunk) => void
export type ModelPart =
  Awaited<ReturnType<Model['doStream']>>['stream'] extends ReadableStream<infer Part> ? Part : never

const modelOptions = { attempts: 5, backoff: { initialMs: 500 }, timeoutMs: 300_000 }
const approvalTimeoutMs = 86_400_000
/** An event holds 256 KiB. */
const shownCharactersMax = 50_000
const show: Show = emit

/** A model for `streamText` and `generateText`, between steps. Turn `isShown` off for a call that is not part of the answer. */
export function durableModel(model: Parameters<typeof wrapLanguageModel>[0]['model'], { isShown = true } = {}): Model {
  const onChunk: Show = isShown ? show : () => {}

  function modelStep<Result>(call: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const attempt = async ({ signal }: StepContext): Promise<Result> => {
      onChunk({ type: 'start-step' })
      try {
        return await call(signal)
      } catch (error) {
        signal.throwIfAborted()
        onChunk({ type: 'data-retry', data: messageOf(error) })
        throw stepErrorOf(error)
      }
    }
    return step('model', attempt, modelOptions)
  }

  return wrapLanguageModel({
    model,
    middleware: {
      async wrapStream({ model, params }) {
        const parts = await modelStep((abortSignal) => stream(model, { ...params, abortSignal }, onChunk))
        return { stream: streamOf(parts) }
      },
      wrapGenerate: ({ model, params }) =>
        modelStep((abortSignal) => generate(model, { ...params, abortSignal }, onChunk)),
    },
  })
}

async function stream(model: Model, params: Params, onChunk: Show): Promise<ModelPart[]> {
  const parts: ModelPart[] = []
  for await (const part of (await model.doStream(params)).stream) {
    if (part.type === 'error') throw part.error
    if (/^(text|reasoning)-(start|delta|end)$/.test(part.type)) onChunk(part as UIMessageChunk)
    if (part.type === 'tool-call') onChunk(startOf(part))
    parts.push(part)
  }
  // A provider's package adds `finish` also to a stream that has closed early. Only the reason tells them apart.
  const reason = parts.findLast((part) => part.type === 'finish')?.finishReason
  if (reason === undefined || isFailure(reason) || (reason.unified === 'other' && reason.raw === undefined))
    throw new Error('The model has hung up in the middle of its answer.')
  return parts
}

async function generate(model: Model, params: Params, onChunk: Show): Promise<Generated> {
  const result = await model.doGenerate(params)
  if (isFailure(result.finishReason)) throw new Error('The model has not finished its answer.')
  for (const [index, part] of result.content.entries()) {
    if (part.type === 'tool-call') onChunk(startOf(part))
    if (part.type !== 'text' && part.type !== 'reasoning') continue
    const id = String(index)
    onChunk({ type: `${part.type}-start`, id, providerMetadata: part.providerMetadata })
    for (const delta of part.text.match(/.{1,10000}/gsu) ?? []) onChunk({ type: `${part.type}-delta`, id, delta })
    onChunk({ type: `${part.type}-end`, id })
  }
  // The raw request would store the whole chat again in each step.
  return { ...result, request: undefined, response: { ...result.response, headers: undefined, body: undefined } }
}

function isFailure({ unified }: Generated['finishReason']): boolean {
  return unified === 'interrupted' || unified === 'error'
}

/** The metadata ties a call to the reasoning before it, and the provider expects both in later requests. */
function startOf({
  toolCallId,
  toolName,
  providerMetadata,
}: Extract<ModelPart, { type: 'tool-call' }>): UIMessageChunk {
  return { type: 'tool-input-start', toolCallId, toolName, providerMetadata }
}

/** Returns the `execute` of a tool. The body runs at least once, so pass its `key` on as an idempotency key. */
export function durableTool<Input>(
  toolName: string,
  body: (input: Input, context: StepContext) => unknown,
  { needsApproval = false } = {},
) {
  return async (input: Input, { toolCallId }: { toolCallId: string }): Promise<unknown> => {
    await step(`announce ${toolCallId}`, () =>
      show({ type: 'tool-input-available', toolCallId, toolName, input: shortened(input) }),
    )
    if (needsApproval && !(await isApproved(toolCallId))) return 'The user has declined.'
    const use = async (context: StepContext): Promise<unknown> => {
      const output = (await body(input, context)) ?? null
      show({ type: 'tool-output-available', toolCallId, output: shortened(output) })
      return output
    }
    try {
      // Stop waits for a tool that has begun, so the chat records what it has done.
      return await step(`${toolName} ${toolCallId}`, use, { attempts: 3, timeoutMs: 60_000, cancellable: false })
    } catch (error) {
      await step(`report ${toolCallId}`, () =>
        show({ type: 'tool-output-error', toolCallId, errorText: messageOf(error) }),
      )
      throw error
    }
  }
}

/** Each call has a message of its own, so an answer that is sent twice does not approve the next call too. */
async function isApproved(toolCallId: string): Promise<boolean> {
  const approvalId = toolCallId
  await step(`request ${toolCallId}`, () => show({ type: 'tool-approval-request', approvalId, toolCallId }))
  const approved = await step
    .receive(`approval ${approvalId}`, z.boolean(), { timeoutMs: approvalTimeoutMs })
    .catch((error: unknown) => {
      if (isCardumenError(error, 'timed-out')) return false
      throw error
    })
  await step(`confirm ${toolCallId}`, () => {
    show({ type: 'tool-approval-response', approvalId, approved })
    if (!approved) show({ type: 'tool-output-denied', toolCallId })
  })
  return approved
}

/** Tells the page how the answer has ended, and returns the answer as the page has shown it. Call it in a step. */
export async function endAnswer(run: RunHandle, ending: Ending): Promise<ChatMessage> {
  show({ type: 'message-metadata', messageMetadata: ending })
  const events = await Array.fromAsync(run.events<UIMessageChunk>({ follow: false }))
  const chunks = events.flatMap(({ value }) => value ?? []).filter(({ type }) => type !== 'data-retry')
  let parts: ChatMessage['parts'] = []
  for await (const message of readUIMessageStream<ChatMessage>({ stream: streamOf(chunks) })) parts = message.parts
  return { id: run.key, role: 'assistant', metadata: ending, parts }
}

function shortened(value: unknown): unknown {
  const text = JSON.stringify(value)
  return text.length > shownCharactersMax ? `${text.slice(0, shownCharactersMax)}…` : JSON.parse(text)
}

function streamOf<Item>(items: readonly Item[]): ReadableStream<Item> {
  return new ReadableStream({
    start(controller) {
      for (const item of items) controller.enqueue(item)
      controller.close()
    },
  })
}
