/** Writes the result of a call, the items of a stream, or an error as an HTTP response. */
import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { isCardumenError } from '../base/cardumen-error.ts'
import { redacted, safeLine, visible } from '../base/safe-text.ts'
import type { OperationDefinition } from '../kernel/service.ts'
import type { System } from '../system/system.ts'
import { failureOf, needsLogging, publicFailureOf, statusOf } from './http-failure.ts'
import type { ResultWriter } from './result-json.ts'

export const mediaTypes = {
  json: 'application/json',
  lines: 'application/x-ndjson',
  events: 'text/event-stream',
  bytes: 'application/octet-stream',
} as const

/** A stream occupies a handler of its server, so a client that stops reading must not keep it. */
const unreadMsMax = 60_000
/** TCP then finds out whether the client of a quiet stream still exists. */
const probeAfterMs = 30_000

/** An operation of a service, as its answers need it. */
export interface Operation {
  readonly name: string
  /** `service.operation`. */
  readonly subject: string
  readonly definition: OperationDefinition
  readonly results: ResultWriter
}

interface Framing {
  readonly type: string
  item(value: unknown, results: ResultWriter): string | Uint8Array
  readonly end: string
  /** Without it, an error cuts the connection. */
  error?(json: string): string
}

const lines: Framing = {
  type: mediaTypes.lines,
  item: (value, results) => `{"item":${results.jsonOf(value)}}\n`,
  end: '{"end":true}\n',
  error: (json) => `{"error":${json}}\n`,
}
const events: Framing = {
  type: mediaTypes.events,
  item: (value, results) => `data: ${results.jsonOf(value)}\n\n`,
  end: 'event: end\ndata: true\n\n',
  error: (json) => `event: error\ndata: ${json}\n\n`,
}
const bytes: Framing = { type: mediaTypes.bytes, item: (value) => value as Uint8Array, end: '' }

export function sendResult(response: ServerResponse, { definition, results }: Operation, result: unknown): void {
  const { raw, output } = definition
  if (raw === true) send(response, 200, mediaTypes.bytes, result as Uint8Array)
  else if (output === undefined) response.writeHead(204).end()
  else sendJson(response, 200, results.jsonOf(result))
}

export function sendJson(response: ServerResponse, status: number, json: string): void {
  send(response, status, mediaTypes.json, `${json}\n`)
}

export function sendFailure(
  response: ServerResponse,
  error: unknown,
  status = statusOf(error),
  operation?: Operation,
): void {
  // The user's server may have answered meanwhile, after a timeout of its own.
  if (response.writableEnded) return
  if (response.headersSent) return void response.destroy()
  if (status === 401 && !response.hasHeader('www-authenticate')) response.setHeader('www-authenticate', 'Bearer')
  if (status === 413) response.setHeader('connection', 'close')
  sendJson(response, status, failureJsonOf(error, status, operation))
}

/** Gives the operator the text of an error that the client does not get. */
export function logFailure(system: System, subject: string, error: unknown, status: number): void {
  if (!needsLogging(error, status)) return
  const { code, message } = failureOf(error)
  system.internals.member.background.warn(safeLine(`${subject} failed: [${code}] ${message}`))
}

/**
 * Takes the next item only when the client has room for it. The status waits for the first item, so that a call that
 * is refused gets the status of its error.
 * @param signal - the one that cancels the call.
 * @throws the stream's error, also after it has sent that as the last frame.
 */
export async function sendStream(
  response: ServerResponse,
  operation: Operation,
  items: AsyncIterable<unknown>,
  signal: AbortSignal,
): Promise<void> {
  const wantsEvents = response.req.headers.accept?.includes(mediaTypes.events) === true
  const framing = operation.definition.raw === true ? bytes : wantsEvents ? events : lines
  const begun = (): ServerResponse =>
    response.headersSent ? response : response.writeHead(200, { 'content-type': framing.type })
  response.socket?.setKeepAlive(true, probeAfterMs)
  try {
    for await (const item of items)
      if (!begun().write(framing.item(item, operation.results))) await drained(response, signal)
    begun().end(framing.end)
  } catch (error) {
    const isOpen = response.headersSent && !response.writableEnded && !response.writableNeedDrain
    if (isOpen && framing.error !== undefined)
      response.end(framing.error(failureJsonOf(error, statusOf(error), operation)))
    throw error
  }
}

/** Waits until the client has room, and cuts it off if that takes too long. */
export async function drained(response: ServerResponse, signal: AbortSignal): Promise<void> {
  const timer = setTimeout(() => response.destroy(), unreadMsMax)
  try {
    await once(response, 'drain', { signal })
  } finally {
    clearTimeout(timer)
  }
}

function send(response: ServerResponse, status: number, type: string, body: string | Uint8Array): void {
  response.writeHead(status, { 'content-type': type, 'content-length': Buffer.byteLength(body) }).end(body)
}

/** Clients tell a handler's own errors apart by their name or code. Their other fields stay in the system. */
function failureJsonOf(error: unknown, status: number, operation: Operation | undefined): string {
  const thrown = isCardumenError(error, 'handler-failed') ? error.cause : undefined
  const { name, code } = (thrown ?? {}) as { readonly name?: unknown; readonly code?: unknown }
  const shown = (field: unknown): string | undefined => (typeof field === 'string' ? redacted(field) : undefined)
  const cause = thrown === undefined ? undefined : { name: shown(name), code: shown(code) }
  const failure = publicFailureOf(error, status)
  const isNamed = operation === undefined || failure.message.includes(operation.subject)
  const message = isNamed ? failure.message : `${operation.subject}: ${failure.message}`
  return visible(JSON.stringify({ ...failure, message, operation: operation?.name, cause }))
}
