/**
 * The member's side of one user process: makes the calls that the process asks for.
 *
 * The process is not trusted, so each request is checked and what it holds here is bounded. A call goes only to a
 * capability that the request contains, never to a name. Arguments and results are not decoded.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import { concatBytes } from '../../base/bytes.ts'
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { decode } from '../../base/codec/codec.ts'
import { checkWait } from '../../base/option-checks.ts'
import { type SignalSource, signalSource } from '../../base/signal.ts'
import { encodeError } from '../../kernel/calls/errors-on-the-wire.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { anyCapability, bytes, objectOf, oneOf, text, truth, wholeNumber } from '../../kernel/schemas.ts'
import { type CallOptions, isOperationName, type Service } from '../../kernel/service.ts'
import { relayedBytesMax } from '../../platform/processes.ts'
import { answerKind, checkRelayedSize, type RelayedCall, type RelayRequest } from './interface.ts'

/** Calls and streams of one process at once, and the size of their requests together. */
export const relayedCallsMax = 1_024
const heldBytesMax = 67_108_864
const callersKeptMax = 256

/** The options of a call are checked when it begins. */
const callRequest = objectOf({
  kind: oneOf('call'),
  id: wholeNumber(),
  capability: anyCapability(),
  service: text(128),
  operation: text(64),
  isStandard: truth(),
  isStream: truth(),
  isIdempotent: truth(),
  body: bytes(relayedBytesMax),
})
const laterRequest = objectOf({ kind: oneOf('next', 'cancel'), id: wholeNumber() })

type Caller = (body: Uint8Array, options: CallOptions) => Promise<Uint8Array> | AsyncIterable<Uint8Array>
type Open = (service: Service, capability: Capability) => object

interface OpenCall {
  readonly subject: string
  readonly isStream: boolean
  readonly sizeBytes: number
  readonly cancellation: SignalSource
  readonly results: AsyncIterator<Uint8Array>
  isRead: boolean
}

export class CallRelay {
  readonly #open: Open
  readonly #calls = new Map<number, OpenCall>()
  readonly #callers = new BoundedMap<string, Caller>(callersKeptMax)
  #heldBytes = 0
  #isClosed = false

  constructor(open: Open) {
    this.#open = open
  }

  /** Never rejects: an error is an answer too. */
  async answer(message: Uint8Array): Promise<Uint8Array> {
    try {
      const request = requestIn(message)
      if (this.#isClosed) throw new CardumenError('closed', 'The user process has ended.')
      if (request.kind === 'call') this.#begin(request, message.length)
      const value = request.kind === 'cancel' ? this.#cancel(request.id) : await this.#read(request.id)
      return value === undefined ? Uint8Array.of(answerKind.end) : concatBytes([Uint8Array.of(answerKind.value), value])
    } catch (error) {
      let body = encodeError(error)
      if (body.length > relayedBytesMax && isCardumenError(error))
        body = encodeError(restated(error, { cause: undefined }))
      return concatBytes([Uint8Array.of(answerKind.error), body])
    }
  }

  /** Cancels the calls that the process has left behind. */
  close(): void {
    this.#isClosed = true
    for (const id of this.#calls.keys()) this.#end(id)
  }

  #begin(request: RelayedCall, sizeBytes: number): void {
    const { id, body, isStream, timeoutMs, semantics, priority } = request
    if (this.#calls.has(id)) throw malformed()
    if (this.#calls.size >= relayedCallsMax || this.#heldBytes + sizeBytes > heldBytesMax)
      throw new CardumenError(
        'try-again',
        `A user process can have ${relayedCallsMax} calls in progress, with ${heldBytesMax} bytes of arguments.`,
      )
    checkWait({ timeoutMs })
    const caller = this.#callerOf(request)
    const cancellation = signalSource()
    const options = { signal: cancellation.signal, timeoutMs, semantics, priority } as CallOptions
    const results = (async function* (): AsyncGenerator<Uint8Array> {
      const answer = caller(body, options)
      if (Symbol.asyncIterator in answer) yield* answer
      else yield answer
    })()
    const subject = `${request.service}.${request.operation}`
    this.#calls.set(id, { subject, isStream, sizeBytes, cancellation, results, isRead: false })
    this.#heldBytes += sizeBytes
  }

  /** Undefined at the end of a stream. */
  async #read(id: number): Promise<Uint8Array | undefined> {
    const call = this.#calls.get(id)
    if (call === undefined) throw new CardumenError('cancelled', 'The stream was cancelled.', { executed: 'yes' })
    if (call.isRead) throw malformed()
    call.isRead = true
    let hasMore = false
    try {
      const next = await call.results.next()
      if (next.done === true) return undefined
      checkRelayedSize(`The result of ${call.subject}`, next.value, 'yes')
      hasMore = call.isStream && !call.cancellation.signal.aborted
      return next.value
    } finally {
      call.isRead = false
      if (!hasMore) this.#end(id)
    }
  }

  /** A call that waits for its server counts against the limits until the kernel has given it up. */
  #cancel(id: number): undefined {
    const call = this.#calls.get(id)
    if (call?.isRead === true) call.cancellation.abort()
    else this.#end(id)
  }

  #end(id: number): void {
    const call = this.#calls.get(id)
    this.#calls.delete(id)
    this.#heldBytes -= call?.sizeBytes ?? 0
    call?.cancellation.abort()
  }

  #callerOf({ capability, service: name, operation, isStandard, isStream, isIdempotent }: RelayedCall): Caller {
    const key = [Capability.toText(capability), operation, isStandard, isStream, isIdempotent, name].join(' ')
    const known = this.#callers.get(key)
    if (known !== undefined) return known
    // The call carries this member's key, which must not open what is bound to this member.
    if (Capability.partsOf(capability).caveats.some(({ kind }) => kind === 'holder'))
      throw new CardumenError('capability-refused', 'A user process cannot use a capability that is bound to a holder.')
    if (!isOperationName(operation)) throw malformed()
    const operations = { [operation]: { raw: true, stream: isStream, idempotent: isIdempotent } }
    const client = this.#open({ name, operations, ...(isStandard && { prefix: 'std.' }) }, capability)
    const caller = (client as Record<string, Caller>)[operation] as Caller
    this.#callers.set(key, caller)
    return caller
  }
}

function requestIn(message: Uint8Array): RelayRequest {
  const request = decode(message)
  if ([callRequest, laterRequest].some((schema) => 'value' in schema['~standard'].validate(request)))
    return request as RelayRequest
  throw malformed()
}

function malformed(): CardumenError {
  return new CardumenError('frame-refused', 'The request of the user process is malformed.')
}
