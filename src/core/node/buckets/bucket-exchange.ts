/** One HTTP request to a bucket or a source of credentials, repeated after failures that pass. */
import { type IncomingHttpHeaders, type IncomingMessage, request as httpRequest } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { setTimeout as delay } from 'node:timers/promises'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'

/** A transfer may take any time, as long as it moves. */
const silenceMsMax = 30_000
/** The pauses add up to about 12 seconds. */
const attemptsMax = 8
/** A server that stays silent is not waited for that often. */
const silencesMax = 2
const pauseMsMin = 100
const pauseMsMax = 5_000
/** For an answer that has no bytes of an object. */
const textBytesMax = 65_536
const passingStatuses = [408, 429, 500, 502, 503, 504]
/** The codes that Amazon's SDK counts as transient or as throttling. Many come with the status 400. */
const passingCodes =
  /Throttl|LimitExceeded|^(RequestTimeout|InternalError|SlowDown|IDPCommunicationError|TooManyRequests|PriorRequestNotComplete|ProvisionedThroughputExceeded|TransactionInProgress)/
const passingSystemCodes = /^E(CONN|PIPE|TIMEDOUT|AI_AGAIN|NOTFOUND|HOST|NET)/

export interface Request {
  /** What messages call the server. */
  readonly label: string
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE'
  readonly url: URL
  /** Called for each attempt. */
  headers(): Promise<Record<string, string>> | Record<string, string>
  readonly body?: Uint8Array | undefined
  /** Set if a successful answer is the bytes of an object. */
  readonly expectedBytes?: number | undefined
  readonly signal?: AbortSignal | undefined
  /** Default true. */
  readonly isRetried?: boolean
}

export interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
  /** Undefined after a success. Otherwise the server's code, such as `NoSuchKey`, or else the status. */
  readonly error: string | undefined
}

/** Returns the last answer, whatever its status. @throws CardumenError `store-failed` if there is none; `cancelled`. */
export async function exchange(request: Request): Promise<Answer> {
  const { label, url, signal, isRetried = true } = request
  for (let attempts = 1, silences = 0; ; attempts++) {
    const isLast = !isRetried || attempts === attemptsMax
    try {
      const answer = await send(request)
      const passes = passingStatuses.includes(answer.status) || passingCodes.test(answer.error ?? '')
      if (!passes || isLast) return answer
    } catch (error) {
      if (signal?.aborted === true)
        throw new CardumenError('cancelled', 'The transfer was cancelled.', { cause: signal.reason })
      if (isCardumenError(error)) throw error
      const { code = '', message } = error as NodeJS.ErrnoException
      if (code === 'ETIMEDOUT') silences++
      if (!passingSystemCodes.test(code) || isLast || silences === silencesMax)
        throw new CardumenError('store-failed', `${label} did not answer at ${url.origin}: ${message || code}`, {
          hint: 'Check the network, and the endpoint in the address or in AWS_ENDPOINT_URL.',
        })
    }
    const pauseMs = Math.min(pauseMsMax, pauseMsMin * 2 ** (attempts - 1))
    await delay((pauseMs * (1 + Math.random())) / 2, undefined, { signal }).catch(() => undefined)
  }
}

/** The text of the first element with this name. Answers are flat enough to do without a parser. */
export function elementOf(xml: Buffer, name: string): string | undefined {
  const entities: Record<string, string> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'", '#34': '"', '#39': "'" }
  const text = new RegExp(`<${name}>([^<]*)</${name}>`).exec(xml.toString())?.[1]
  return text?.replace(/&(#?\w+);/g, (whole, entity: string) => entities[entity] ?? whole)
}

async function send(request: Request): Promise<Answer> {
  const { method, url, body, expectedBytes, signal } = request
  signal?.throwIfAborted()
  const headers = { ...(await request.headers()), ...(body && { 'content-length': body.length }) }
  const answered = Promise.withResolvers<IncomingMessage>()
  const options = { method, headers, signal, timeout: silenceMsMax }
  const sent = (url.protocol === 'https:' ? httpsRequest : httpRequest)(url, options, answered.resolve)
  let receiver: { destroy(error: Error): unknown } = sent
  sent.on('error', answered.reject).on('timeout', () => {
    receiver.destroy(Object.assign(new Error(`it was silent for ${silenceMsMax} ms`), { code: 'ETIMEDOUT' }))
  })
  sent.end(body)
  const response = await answered.promise
  receiver = response
  const chunks: Buffer[] = []
  let sizeBytes = 0
  for await (const chunk of response as AsyncIterable<Buffer>) {
    chunks.push(chunk)
    sizeBytes += chunk.length
    if (sizeBytes > (expectedBytes ?? 0) + textBytesMax) break
  }
  const { statusCode: status = 0 } = response
  const bytes = Buffer.concat(chunks)
  // The completion of an upload can fail after its status was sent.
  const hasFailed = status >= 300 || (expectedBytes === undefined && bytes.includes('<Error>'))
  const error = hasFailed ? (elementOf(bytes, 'Code') ?? `HTTP status ${status}`) : undefined
  return { status, headers: response.headers, body: bytes, error }
}
