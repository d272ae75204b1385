/**
 * What two gateways say to each other: HTTP/2 over TLS 1.3, which provides many calls on one connection, flow control
 * and cancellation. Each request is a POST.
 *
 *     /1/hello                    grant, authorization           once, before anything else
 *     /1/call/<operation>         size, rights, timeout-ms (if there is one); the encoded argument
 *     /1/stream/<operation>       the same
 *     /1/object/call/…, stream/…  the same, and the ticket of an object that was handed over
 *
 * Each response is any number of items and then an end or a failure, all as `| kind u8 | length u32 | bytes |`. A call
 * has one item. A response that stops earlier says nothing about whether the call ran. Neither side trusts the other.
 */
import type { Http2Session } from 'node:http2'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { CardumenError, type Executed } from '../base/cardumen-error.ts'
import { isErrorCode } from '../base/error-codes.ts'
import { safeText } from '../base/safe-text.ts'
import { fieldOf, isError } from '../base/thrown.ts'
import { objectOf, oneOf, optional, text } from '../kernel/schemas.ts'
import { checkedJson } from '../core/node/local/checked-json.ts'

/** The encoded size of an argument, a result or an item. */
export const gatewayBodyBytesMax = 8 * 1_048_576
/** Time to connect and show the invitation. */
export const greetingMsMax = 20_000
export const helloPath = '/1/hello'
export const tlsOptions = { minVersion: 'TLSv1.3' as const, ALPNProtocols: ['h2'] }
const resetsPerSecondMax = 1_000
const windowBytes = 1_048_576
const sessionWindowBytes = 4 * windowBytes
/** Node refuses streams above `maxSessionMemory` megabytes; here the quota is what bounds the memory. */
export const sessionOptions = {
  maxSessionMemory: 4_096,
  maxOutstandingPings: 1_000,
  // Each cancelled call resets a stream, and a connection that resets more than this is dropped.
  streamResetBurst: 10_000,
  streamResetRate: resetsPerSecondMax,
  settings: { enablePush: false, initialWindowSize: windowBytes, maxConcurrentStreams: 512 },
}
export const frameHeaderBytes = 5
const kinds = { item: 1, end: 2, failure: 3 } as const
const pingEveryMs = 5_000
const silenceMsMax = 30_000
const textCharactersMax = 8_192
const sentence = text(textCharactersMax)
const failureSchema = objectOf({
  code: sentence,
  message: sentence,
  executed: oneOf('no', 'yes', 'unknown'),
  cause: optional(objectOf({ name: sentence, message: sentence, code: optional(sentence) })),
})

export const endFrame = frameOf(kinds.end, new Uint8Array(0))

export function itemFrame(body: Uint8Array): Buffer {
  return frameOf(kinds.item, body)
}

/** Only the name, the message and the code of a cause are sent. */
export function failureFrame({ code, message, executed, cause }: CardumenError): Buffer {
  const cut = (value: unknown): string | undefined =>
    typeof value === 'string' ? value.slice(0, textCharactersMax) : undefined
  const thrown = isError(cause)
    ? { name: cut(cause.name) ?? 'Error', message: cut(cause.message) ?? '', code: cut(fieldOf(cause, 'code')) }
    : undefined
  return frameOf(kinds.failure, Buffer.from(JSON.stringify({ code, message: cut(message), executed, cause: thrown })))
}

/**
 * Yields the items of a response.
 * @throws CardumenError the failure that it ends with, or `frame-refused`; another error if it stops early.
 */
export async function* itemsOf(response: AsyncIterable<Buffer>): AsyncGenerator<Uint8Array, void> {
  let chunks: Buffer[] = []
  let sizeBytes = 0
  let neededBytes = frameHeaderBytes
  let hasEnded = false
  for await (const chunk of response) {
    chunks.push(chunk)
    sizeBytes += chunk.length
    if (sizeBytes < neededBytes) continue
    let rest = Buffer.concat(chunks)
    for (neededBytes = frameHeaderBytes; rest.length >= neededBytes; neededBytes = frameHeaderBytes) {
      neededBytes += rest.readUInt32BE(1)
      if (hasEnded || neededBytes > frameHeaderBytes + gatewayBodyBytesMax) throw malformed()
      if (rest.length < neededBytes) break
      const body = new Uint8Array(rest.subarray(frameHeaderBytes, neededBytes))
      if (rest[0] === kinds.item) yield body
      else if (rest[0] === kinds.end) hasEnded = true
      else throw rest[0] === kinds.failure ? failureIn(body) : malformed()
      rest = rest.subarray(neededBytes)
    }
    chunks = [rest]
    sizeBytes = rest.length
  }
  if (!hasEnded) throw new Error('the response stopped before its end')
}

export function malformed(): CardumenError {
  return new CardumenError('frame-refused', 'The other gateway sent a malformed answer.', { executed: 'unknown' })
}

/** @throws CardumenError `too-large` */
export function checkSize(what: string, sizeBytes: number, executed: Executed): void {
  if (sizeBytes <= gatewayBodyBytesMax) return
  const message = `The ${what} has ${sizeBytes} bytes; the limit between systems is ${gatewayBodyBytesMax}.`
  throw new CardumenError('too-large', message, { executed })
}

/**
 * The socket as a session must get it. Node's HTTP/2 stops reading while a write is in progress, which takes minutes on a
 * slow link. This reads on, a little further than flow control lets the other side send, so that `keepUp` hears it.
 */
export function readingAhead(socket: Socket): Duplex {
  const stream = new Duplex({
    readableHighWaterMark: sessionWindowBytes + windowBytes,
    read: () => void socket.resume(),
    writev: (chunks, done) => void socket.write(Buffer.concat(chunks.map(({ chunk }) => chunk as Buffer)), done),
    final: (done) => void socket.end(done),
    destroy(error, done) {
      socket.destroy()
      done(error)
    },
  })
  socket.on('data', (chunk) => {
    if (!stream.push(chunk)) socket.pause()
  })
  socket.once('end', () => stream.push(null)).once('close', () => stream.destroy())
  return stream
}

/**
 * Opens the window of an authenticated session, and calls `onSilent` when no byte has arrived for `silenceMsMax`.
 * A ping or its answer can wait behind megabytes of data, so each side keeps sending pings without waiting for answers.
 */
export function keepUp(session: Http2Session, socket: Socket, onSilent: () => void): void {
  session.setLocalWindowSize(sessionWindowBytes)
  let silentMs = 0
  socket.on('data', () => (silentMs = 0))
  const timer = setInterval(() => {
    if (silentMs >= silenceMsMax || session.destroyed) return onSilent()
    // A session that is closing cancels pings, but it lasts only as long as its calls.
    if (session.closed) return
    silentMs += pingEveryMs
    session.ping(() => undefined)
  }, pingEveryMs).unref()
  session.once('close', () => clearInterval(timer))
}

function frameOf(kind: number, body: Uint8Array): Buffer {
  const frame = Buffer.allocUnsafe(frameHeaderBytes + body.length)
  frame.writeUInt8(kind)
  frame.writeUInt32BE(body.length, 1)
  frame.set(body, frameHeaderBytes)
  return frame
}

function failureIn(body: Uint8Array): CardumenError {
  const failure = checkedJson(failureSchema, body)
  if (failure === undefined) return malformed()
  const { code, executed, cause: thrown } = failure
  const cause = thrown && new Error(safeText(thrown.message))
  if (thrown !== undefined && cause !== undefined) {
    cause.name = safeText(thrown.name)
    cause.stack = `${cause.name}: ${cause.message}`
    if (thrown.code !== undefined) Object.assign(cause, { code: safeText(thrown.code) })
  }
  return new CardumenError(isErrorCode(code) ? code : 'handler-failed', safeText(failure.message), { executed, cause })
}
