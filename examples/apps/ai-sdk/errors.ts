/** Decides from a provider's error whether and when the model is called again. */
import { APICallError, LoadAPIKeyError } from 'ai'
import { NonRetryableError, RetryAfterError } from 'cardumen'
import { z } from 'zod'

const messageCharactersMax = 1_000
/** An error inside a stream is a plain object. A connection that breaks in the middle of an answer has the status 200. */
const Refusal = z.object({ isRetryable: z.literal(false), statusCode: z.number().min(400) })
const WithMessage = z.object({ message: z.string() })

/** The text that the page shows for an error. */
export function messageOf(error: unknown): string {
  return (WithMessage.safeParse(error).data?.message || String(error)).slice(0, messageCharactersMax)
}

/** Keeps only the message. The provider's error holds the whole request, and the SDK would add its own retries to the step's. */
export function stepErrorOf(error: unknown): Error {
  const message = messageOf(error)
  if (Refusal.safeParse(error).success || LoadAPIKeyError.isInstance(error)) return new NonRetryableError(message)
  const pauseMs = pauseMsOf(error)
  return pauseMs >= 0 ? new RetryAfterError(message, pauseMs) : new Error(message)
}

/** NaN if the provider asks for no pause. `Retry-After` has seconds or a date. */
function pauseMsOf(error: unknown): number {
  if (!APICallError.isInstance(error)) return error instanceof Error ? pauseMsOf(error.cause) : Number.NaN
  const { 'retry-after-ms': afterMs, 'retry-after': after } = error.responseHeaders ?? {}
  if (Number(afterMs) >= 0) return Number(afterMs)
  return Number(after) >= 0 ? Number(after) * 1_000 : Date.parse(after ?? '') - Date.now()
}
