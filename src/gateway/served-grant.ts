/**
 * A grant in use at a gateway: checks each request of the partner, makes the call inside this system, and answers.
 *
 * Each call reads the grant's row before it starts, so none starts after a revocation, or while the gateway is cut off
 * from the engine. A call is made at most once, since only the partner's program knows whether it may run twice.
 */
import { once } from 'node:events'
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2'
import { BoundedMap } from '../base/bounded-map.ts'
import { CardumenError, type Executed, isCardumenError, restated } from '../base/cardumen-error.ts'
import { excerptOf } from '../base/excerpt.ts'
import type { Capability } from '../kernel/capabilities/capability.ts'
import { allRights } from '../kernel/capabilities/rights.ts'
import { type CallOptions, isOperationName } from '../kernel/service.ts'
import type { System } from '../system/system.ts'
import type { AuditTally } from './audit-tally.ts'
import { forPartner, translated } from './boundary.ts'
import { grantRows, isBuiltIn, lookupOf, noteOf, type StoredGrant } from './grants.ts'
import { QuotaMeter } from './quota.ts'
import { Tickets } from './gateway-tickets.ts'
import { checkSize, endFrame, failureFrame, frameHeaderBytes, itemFrame } from './gateway-wire.ts'

const callersMax = 512

interface Request {
  readonly operation: string
  /** Set for a call of an object that was handed over. */
  readonly ticket: string | undefined
  readonly isStream: boolean
  readonly sizeBytes: number
  /** Those of the capability that the partner's program used in its own system. */
  readonly rights: number
  readonly deadlineMs: number
}

type Caller = (body: Uint8Array, options: CallOptions) => Promise<Uint8Array> | AsyncIterable<Uint8Array>

export class ServedGrant {
  readonly grant: StoredGrant
  readonly #system: System
  readonly #tally: AuditTally
  readonly #meter: QuotaMeter
  readonly #tickets: Tickets | undefined
  readonly #running = new Set<AbortController>()
  /** Each remembers where the service is. Bounded by `callersMax`. */
  readonly #callers = new BoundedMap<string, Caller>(callersMax)
  #ending: CardumenError | undefined

  constructor(system: System, grant: StoredGrant, tally: AuditTally) {
    this.grant = grant
    this.#system = system
    this.#tally = tally
    this.#meter = new QuotaMeter(grant.quota)
    this.#tickets = grant.ticketKey === undefined ? undefined : new Tickets(grant.ticketKey, grant.objects ?? 0)
  }

  /** Why the grant is no longer valid; undefined while it is. Noticing that it has expired cancels its calls. */
  ending(): CardumenError | undefined {
    if ((this.grant.expiresAtMs ?? Infinity) <= this.#system.clock.wallMs())
      this.#end(new CardumenError('capability-expired', 'The grant has expired.'))
    return this.#ending
  }

  onRevoked(): void {
    this.#end(new CardumenError('capability-revoked', 'The grant was revoked.'))
  }

  /** Resolves to the code of the error that the partner got, if any. Never rejects. */
  async answer(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): Promise<string | undefined> {
    const running = new AbortController()
    stream.once('close', () => running.abort())
    let hasSlot = false
    let last: Buffer
    let code: string | undefined
    try {
      const request = this.#admit(headers)
      hasSlot = true
      this.#running.add(running)
      const sent = await bodyOf(stream, request.sizeBytes, running.signal).finally(() => this.#refuseIfEnded('no'))
      const body = await translated('argument', sent, 'no', (carrier) => this.#tickets?.capabilityOf(carrier))
      await this.#confirm()
      last = await this.#call(request, body, stream, running.signal)
    } catch (error) {
      const failure = isCardumenError(error) ? error : forPartner(error)
      code = failure.code
      if (failure.executed === 'no') this.#tally.add(noteOf(this.#system, 'partner-refused', this.grant), { [code]: 1 })
      last = failureFrame(failure)
    }
    this.#running.delete(running)
    // The call keeps its slot until its answer has left, so a partner that does not read cannot fill our memory.
    await sendLast(stream, last)
    if (hasSlot) this.#meter.end()
    return code
  }

  #end(reason: CardumenError): void {
    this.#ending ??= reason
    for (const running of this.#running) running.abort()
  }

  #refuseIfEnded(executed: Executed): void {
    const ending = this.ending()
    if (ending !== undefined) throw restated(ending, { executed })
  }

  #admit(headers: IncomingHttpHeaders): Request {
    this.#refuseIfEnded('no')
    const nowMs = this.#system.clock.now()
    const request = requestOf(headers, nowMs)
    if (request.ticket === undefined && this.grant.operations?.includes(request.operation) === false)
      throw new CardumenError(
        'right-missing',
        `The grant does not include the operation "${excerptOf(request.operation)}".`,
      )
    checkSize('argument', request.sizeBytes, 'no')
    this.#meter.begin(request.sizeBytes, nowMs)
    return request
  }

  async #confirm(): Promise<void> {
    const row = await this.#system.internals.member.engine.get(grantRows.key(this.grant.id)).catch(() => {
      throw new CardumenError('unreachable', 'The gateway cannot check the grant at the moment.')
    })
    if (row === undefined) this.onRevoked()
    this.#refuseIfEnded('no')
  }

  /** Sends the items of a stream, and resolves to the last bytes of the answer. */
  async #call(request: Request, body: Uint8Array, stream: ServerHttp2Stream, signal: AbortSignal): Promise<Buffer> {
    const { clock } = this.#system
    const timeoutMs = Math.max(0, request.deadlineMs - clock.now())
    let bytes = body.length
    let hasRun = true
    try {
      for await (const own of this.#results(request, body, { signal, timeoutMs })) {
        const result = await translated('result', own, 'yes', (handed) => this.#carrierOf(handed))
        this.#refuseIfEnded('yes')
        checkSize('result', result.length, 'yes')
        if (request.isStream) this.#meter.addItem(frameHeaderBytes + result.length, clock.now())
        else this.#meter.addResult(result.length, clock.now())
        bytes += result.length
        if (!request.isStream) return Buffer.concat([itemFrame(result), endFrame])
        if (!stream.destroyed && stream.write(itemFrame(result))) continue
        await once(stream, 'drain', { signal }).catch(() => {
          this.#refuseIfEnded('yes')
          throw new CardumenError('cancelled', 'The stream was cancelled.', { executed: 'yes' })
        })
      }
      return endFrame
    } catch (error) {
      hasRun = !isCardumenError(error) || error.executed !== 'no'
      throw error
    } finally {
      if (hasRun) this.#tally.add(noteOf(this.#system, 'partner-called', this.grant), { calls: 1, bytes })
    }
  }

  /** The only place where errors from inside the system arise. */
  async *#results(request: Request, body: Uint8Array, options: CallOptions): AsyncGenerator<Uint8Array> {
    try {
      const answer = this.#callerOf(request)(body, options)
      if (Symbol.asyncIterator in answer) yield* answer
      else yield answer
    } catch (error) {
      const failure = forPartner(error)
      this.#refuseIfEnded(failure.executed)
      throw failure
    }
  }

  async #carrierOf(handed: Capability): Promise<Capability | undefined> {
    if (this.#tickets === undefined || (await isBuiltIn(this.#system, handed))) return undefined
    return this.#tickets.carrierOf(handed)
  }

  #objectOf(ticket: string, rights: number): Capability {
    const capability = this.#tickets?.open(Buffer.from(ticket, 'base64url'), rights)
    if (capability !== undefined) return capability
    throw new CardumenError('capability-refused', 'The object was not handed over under this grant.')
  }

  #callerOf({ operation, isStream, rights, ticket }: Request): Caller {
    const object = ticket === undefined ? undefined : this.#objectOf(ticket, rights)
    const key = `${operation} ${isStream} ${rights} ${object?.branch}`
    const known = this.#callers.get(key)
    if (known !== undefined) return known
    const service = { name: 'granted', operations: { [operation]: { raw: true, stream: isStream } } } as const
    const target = object ?? lookupOf(this.#system, this.grant, rights)
    const caller = this.#system.internals.member.openFound(service, target)[operation] as Caller
    this.#callers.set(key, caller)
    return caller
  }
}

/** Resolves when the bytes were passed to the connection, or the stream has closed. */
export function sendLast(stream: ServerHttp2Stream, bytes: Buffer): Promise<void> {
  return new Promise((resolve) => {
    if (stream.destroyed || stream.closed) return resolve()
    stream.once('close', resolve)
    stream.write(bytes, () => resolve())
    stream.end()
  })
}

/** @throws CardumenError `frame-refused`, `operation-unknown` */
function requestOf(headers: IncomingHttpHeaders, nowMs: number): Request {
  const [, ofObject, kind, operation = ''] = /^\/1\/(object\/)?(call|stream)\/(.*)$/.exec(headers[':path'] ?? '') ?? []
  const numberIn = (name: string): number => (/^\d{1,15}$/.test(String(headers[name])) ? Number(headers[name]) : NaN)
  const [sizeBytes, rights] = [numberIn('size'), numberIn('rights')]
  const timeoutMs = headers['timeout-ms'] === undefined ? Infinity : numberIn('timeout-ms')
  if (kind === undefined || !(sizeBytes >= 0 && rights <= allRights && timeoutMs >= 0))
    throw new CardumenError('frame-refused', 'The request is malformed.')
  // This also keeps out the standard operations, such as `std.destroy`.
  if (!isOperationName(operation)) throw new CardumenError('operation-unknown', 'This is not a valid operation name.')
  const ticket = ofObject && String(headers['ticket'])
  return { operation, ticket, isStream: kind === 'stream', sizeBytes, rights, deadlineMs: nowMs + timeoutMs }
}

/** The size is not sent as `content-length`, since a body that is cut short would then end the whole connection. */
async function bodyOf(stream: ServerHttp2Stream, sizeBytes: number, signal: AbortSignal): Promise<Uint8Array> {
  const body = new Uint8Array(sizeBytes)
  let at = 0
  stream.on('data', (chunk: Buffer) => {
    if (at + chunk.length <= sizeBytes) body.set(chunk, at)
    else stream.destroy()
    at += chunk.length
  })
  await once(stream, 'end', { signal }).catch(() => undefined)
  if (at === sizeBytes) return body
  throw new CardumenError('cancelled', 'The call ended before its argument had arrived.')
}
