/**
 * Completes the token of a run from a webhook. The token is the last part of the path, and the body is the answer.
 *
 * Only POST counts, since mail scanners and link previews fetch every URL that they see. The token is the credential,
 * so no origin is checked, and no answer repeats it.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { isCardumenError } from '../base/cardumen-error.ts'
import { parseExactJson } from '../base/exact-json.ts'
import { checkCount, checkOptionNames } from '../base/option-checks.ts'
import type { System } from '../system/system.ts'
import { failureOf, Refusal, statusOf } from './http-failure.ts'
import { dropUnreadBody, parsedBody, readBody, readElsewhere } from './request-body.ts'

const bodyBytesMaxDefault = 1_048_576
const statusByCode: Readonly<Record<string, number>> = {
  'callback-unknown': 404,
  'callback-used': 409,
  'callback-expired': 410,
  'run-ended': 410,
  'capacity-reached': 503,
}

/** The options of `tokenHandler`. */
export interface TokenHandlerOptions {
  /** A larger body is refused with 413, and leaves the token unused. Default 1 MiB. */
  readonly bodyBytesMax?: number | undefined
}

/** Takes a request of the Fetch API, or one of Node with its response. It never rejects. */
export interface TokenHandler {
  (request: Request): Promise<Response>
  (request: IncomingMessage, response: ServerResponse): Promise<void>
}

interface Answer {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

/**
 * Returns a handler for `POST …/TOKEN`. The run gets a JSON body as its value, a form as an object of texts, any other
 * body as text, and an empty one as undefined.
 * @throws CardumenError `option-invalid`.
 */
export function tokenHandler(system: Pick<System, 'runs'>, options: TokenHandlerOptions = {}): TokenHandler {
  checkOptionNames('tokenHandler', options, ['bodyBytesMax'])
  const { bodyBytesMax = bodyBytesMaxDefault } = options
  checkCount('bodyBytesMax', bodyBytesMax, 0)

  async function answerTo(
    { method, url = '' }: Request | IncomingMessage,
    read: () => Promise<unknown>,
  ): Promise<Answer> {
    try {
      if (method !== 'POST') throw new Refusal(405, 'method-refused', 'A token is completed with POST.')
      const token = (url.split(/[?#]/, 1)[0] ?? '').split('/').findLast(Boolean) ?? ''
      await system.runs.completeToken(token, await read())
      return jsonAnswer(200, { completed: true })
    } catch (error) {
      const status = (isCardumenError(error) ? statusByCode[error.code] : undefined) ?? statusOf(error)
      const { code, message, executed } = failureOf(error)
      return jsonAnswer(status, { error: { code, executed, message: status < 500 ? message : 'Try again later.' } })
    }
  }

  async function handle(request: Request | IncomingMessage, response?: ServerResponse): Promise<Response | undefined> {
    // A framework may pass a second argument of its own with a request of the Fetch API.
    if (typeof response?.writeHead !== 'function') {
      const { body, ...init } = await answerTo(request, () => readFetched(request as Request, bodyBytesMax))
      return new Response(body, init)
    }
    const incoming = request as IncomingMessage
    const { status, headers, body } = await answerTo(incoming, async () => {
      const type = incoming.headers['content-type']
      const parsed = parsedBody(incoming)
      if (parsed === undefined) return valueOf(await readBody(incoming, response, bodyBytesMax), type)
      checkSize(Number(incoming.headers['content-length'] ?? 0), bodyBytesMax)
      return parsed.body instanceof Uint8Array ? valueOf(parsed.body, type) : parsed.body
    })
    dropUnreadBody(incoming, response)
    if (!response.headersSent) response.writeHead(status, headers).end(body)
    return undefined
  }
  return handle as TokenHandler
}

async function readFetched({ headers, body, bodyUsed }: Request, sizeBytesMax: number): Promise<unknown> {
  if (bodyUsed) throw readElsewhere()
  checkSize(Number(headers.get('content-length') ?? 0), sizeBytesMax)
  const pieces: Uint8Array[] = []
  let sizeBytes = 0
  for await (const piece of (body ?? []) as AsyncIterable<Uint8Array>) {
    checkSize((sizeBytes += piece.length), sizeBytesMax)
    pieces.push(piece)
  }
  return valueOf(Buffer.concat(pieces), headers.get('content-type') ?? undefined)
}

function checkSize(sizeBytes: number, sizeBytesMax: number): void {
  if (sizeBytes > sizeBytesMax) throw new Refusal(413, 'too-large', `The request is over ${sizeBytesMax} bytes.`)
}

function valueOf(bytes: Uint8Array, contentType = ''): unknown {
  if (bytes.length === 0) return undefined
  const type = contentType.split(';', 1)[0]?.trim().toLowerCase() ?? ''
  if (type.startsWith('multipart/')) throw new Refusal(415, 'type-refused', 'Send JSON, text or a URL-encoded form.')
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes)
    if (type === 'application/x-www-form-urlencoded') return Object.fromEntries(new URLSearchParams(text))
    return /[/+]json$/.test(type) ? parseExactJson(text) : text
  } catch (error) {
    if (isCardumenError(error, 'too-large')) throw new Refusal(413, error.code, error.message)
    throw new Refusal(400, 'body-damaged', 'The body is not valid UTF-8, or not valid JSON. The token was not used.')
  }
}

function jsonAnswer(status: number, content: object): Answer {
  const headers = {
    'content-type': 'application/json',
    'cache-control': 'no-store',
    ...(status === 405 && { allow: 'POST' }),
  }
  return { status, headers, body: JSON.stringify(content) }
}
