/**
 * Serves the events of a run as server-sent events, from a Fetch handler or a Node handler.
 *
 *     id: 7        data: {"step":"ask","value":"Hello"}
 *     id: 8        event: drop   data: {"step":"ask"}
 *                  event: status data: {"state":"running","progress":40}
 *     id: end      event: end    data: {"state":"done"}
 *
 * An EventSource reconnects whenever a stream ends, with the last id. For `end` it gets 204, which stops it.
 * A stream that begins late opens with an id alone, so that a client has a position before its first event.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { CardumenError, isCardumenError, recoverWith } from '../base/cardumen-error.ts'
import type { ErrorCode } from '../base/error-codes.ts'
import { checkFlag, checkNumber, checkOptionNames } from '../base/option-checks.ts'
import { visible } from '../base/safe-text.ts'
import { linkedSignal } from '../base/signal.ts'
import { plain } from '../core/node/local/plain-value.ts'
import { checkEventsChoice, tailStart, type TailStart } from '../platform/run-output.ts'
import type { EventsOptions, RunHandle } from '../work/run-types.ts'
import { drained, mediaTypes } from './http-responses.ts'
import { statusOf } from './http-failure.ts'
import { type Frames, heartbeat, interleaved, withHeartbeats } from './frame-streams.ts'

/** The options of `eventsResponse` and `sendEvents`. */
export interface ServeEventsOptions extends Pick<EventsOptions, 'tail' | 'fromStep' | 'children'> {
  /** A quiet stream carries a comment this often, so that proxies keep it open. Default 15,000. */
  readonly heartbeatMs?: number | undefined
  /** Whether the last event has the result of a run that is done. Default false. */
  readonly withResult?: boolean | undefined
  /** Also sends what `run.watch` yields, as events of the type `status`. Default false. */
  readonly status?: boolean | undefined
  /** Ends the stream, for example when the server shuts down. The client then reconnects. */
  readonly signal?: AbortSignal | undefined
}

interface Answer {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly text?: string
  readonly frames?: Frames
}

const endId = 'end'
const endFrameStart = `id: ${endId}\n`
const heartbeatMsMax = 3_600_000
const noStore = { 'cache-control': 'no-store, no-transform' }
const streamHeaders = { ...noStore, 'content-type': `${mediaTypes.events}; charset=utf-8`, 'x-accel-buffering': 'no' }
const statuses: Partial<Record<ErrorCode, number>> = { 'run-unknown': 404, compacted: 410 }

/**
 * Answers a request of the Fetch API, as in Hono or Next.js, with the events of the run. Check first that the client
 * may see them.
 */
export async function eventsResponse(
  run: RunHandle,
  request: Request,
  options: ServeEventsOptions = {},
): Promise<Response> {
  const { status, headers, text = null, frames } = await answerTo(run, request.headers.get('last-event-id'), options)
  if (frames === undefined || request.method === 'HEAD')
    return new Response(request.method === 'HEAD' ? null : text, { status, headers })
  const left = linkedSignal(request.signal, options.signal)
  const stream = frames(left.signal)
  // A generator that no client pulls from would never see the signal.
  left.signal.addEventListener('abort', () => void stream.return())
  let isCancelled = false
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { done, value } = await stream.next()
      if (isCancelled) return
      if (done !== true) return controller.enqueue(Buffer.from(value))
      controller.close()
      left.abort()
    },
    cancel() {
      isCancelled = true
      left.abort()
    },
  })
  return new Response(body, { status, headers })
}

/**
 * Answers a request of `node:http`, as in Express or NestJS, with the events of the run. Check first that the client may
 * see them. Resolves when the answer has ended or the client has left.
 */
export async function sendEvents(
  run: RunHandle,
  request: IncomingMessage,
  response: ServerResponse,
  options: ServeEventsOptions = {},
): Promise<void> {
  const { status, headers, text, frames } = await answerTo(run, request.headers['last-event-id']?.toString(), options)
  if (response.destroyed || response.writableEnded) return
  response.writeHead(status, headers)
  if (frames === undefined || request.method === 'HEAD') {
    response.end(text)
    return
  }
  using left = linkedSignal(options.signal)
  response.once('close', () => left.abort())
  try {
    for await (const frame of frames(left.signal))
      if (!response.write(frame)) await drained(response, left.signal).catch(() => left.abort())
  } finally {
    response.end()
  }
}

async function answerTo(
  run: RunHandle,
  after: string | null | undefined,
  options: ServeEventsOptions,
): Promise<Answer> {
  checkOptionNames('a stream of events', options, [
    'heartbeatMs',
    'withResult',
    'status',
    'tail',
    'fromStep',
    'children',
    'signal',
  ])
  const { heartbeatMs = 15_000, withResult = false, status: withStatus = false, tail, fromStep, children } = options
  checkFlag('withResult', withResult)
  checkFlag('status', withStatus)
  checkEventsChoice(options)
  checkNumber('heartbeatMs', heartbeatMs, { kind: 'duration', least: 1, most: heartbeatMsMax })
  if (after === endId) return { status: 204, headers: noStore }
  const start: TailStart = {}
  const choice = { after, tail, fromStep, [tailStart]: start }
  const isLate = (tail ?? fromStep) !== undefined
  try {
    // The status must not wait for the first event. This read also settles where the tail begins.
    for await (const _ of run.events({ ...(isLate ? choice : { after, tail: 0 }), follow: false })) break
  } catch (error) {
    if (!isCardumenError(error)) throw error
    const status = statuses[error.code] ?? statusOf(error)
    // An EventSource gives up at any status but 200, and reconnects after an empty stream.
    if (status === 503 || status === 504) return { status: 200, headers: streamHeaders, text: heartbeat }
    const headers = { ...noStore, 'content-type': mediaTypes.json }
    return { status, headers, text: `${JSON.stringify({ code: error.code })}\n` }
  }
  const events: Frames = (signal) => framesOf(run, { ...choice, children }, withResult, signal)
  const frames: Frames = withStatus ? (signal) => framesWithStatus(run, events, signal) : events
  const opening = isLate && (after ?? '') === '' ? `id: ${start.offset ?? 0}\n\n` : heartbeat
  return {
    status: 200,
    headers: streamHeaders,
    frames: (signal) => withHeartbeats(opening, frames, heartbeatMs, signal),
  }
}

/**
 * The events decide when the stream ends. The last status comes before the `end`, at which a client stops listening. All
 * statuses are of one run: if another takes the key, the stream ends early, and the client reconnects.
 */
async function* framesWithStatus(run: RunHandle, events: Frames, signal: AbortSignal): AsyncGenerator<string, void> {
  let told: string | undefined
  let startedAtMs: number | undefined
  async function* statuses(own: AbortSignal): AsyncGenerator<string, void> {
    for await (const status of run.watch({ signal: own })) {
      startedAtMs ??= status.startedAtMs
      if (status.startedAtMs !== startedAtMs)
        throw new CardumenError('run-unknown', 'The run was removed, and another has taken its key.')
      yield frameOf(undefined, plain(status, false), 'status')
    }
  }
  /** Looks once more after the run's end, since the events may go on with a run that has taken the key. */
  async function* liveStatuses(own: AbortSignal): AsyncGenerator<string, void> {
    yield* statuses(own)
    for await (const _ of statuses(own)) break
  }
  try {
    for await (const frame of interleaved(events, liveStatuses, signal)) {
      if (frame.startsWith(endFrameStart))
        for await (const last of statuses(signal)) {
          if (last !== told) yield last
          break
        }
      yield frame
      if (frame.startsWith(endFrameStart)) return
      if (!frame.startsWith('id: ')) told = frame
    }
  } catch (error) {
    if (!isCardumenError(error)) throw error
  }
}

/** Yields the frames of a run. If reading fails, it leaves out the `end` event, so that the client reconnects. */
async function* framesOf(
  run: RunHandle,
  choice: EventsOptions,
  withResult: boolean,
  signal: AbortSignal,
): AsyncGenerator<string, void> {
  let last = choice.after
  try {
    try {
      for await (const { kind, offset, step, value, missed, child } of run.events({ ...choice, signal })) {
        last = offset
        yield kind === 'drop'
          ? frameOf(offset, { step, child }, kind)
          : frameOf(offset, { step, value: plain(value, false), missed, child })
      }
    } catch (error) {
      recoverWith(undefined, 'run-stopped')(error)
    }
    const { state, endedAtMs } = await run.describe({ stepsLimit: 0, signal })
    // The run may have been retried meanwhile.
    if (endedAtMs === undefined && state !== 'stopped') return
    const result = state === 'done' && withResult ? plain(await run.result({ signal }), false) : undefined
    // This throws if another run has taken the key, whose outcome must not follow these events.
    for await (const _ of run.events({ after: last, follow: false, signal })) break
    yield frameOf(endId, { state, result }, 'end')
  } catch (error) {
    if (!isCardumenError(error)) throw error
  }
}

/**
 * JSON has no line breaks of its own, so no value can end its frame or forge another.
 * @param id - a frame without one leaves the offset at which the client would resume.
 */
function frameOf(id: number | string | undefined, data: unknown, event?: string): string {
  const head = (id === undefined ? '' : `id: ${id}\n`) + (event === undefined ? '' : `event: ${event}\n`)
  return `${head}data: ${visible(JSON.stringify(data))}\n\n`
}
