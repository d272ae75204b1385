/**
 * The partner's connection to a gateway. It sends its secret only to the certificate that the invitation names, and
 * connects again when a call needs it. A request is repeated only if the gateway has said that it did not take it.
 */
import { once } from 'node:events'
import { type ClientHttp2Session, connect, constants, type OutgoingHttpHeaders } from 'node:http2'
import { isIP } from 'node:net'
import { connect as connectTls } from 'node:tls'
import { CardumenError, type Executed, isCardumenError, restated } from '../base/cardumen-error.ts'
import { messageOf } from '../base/thrown.ts'
import { ServedCall } from '../kernel/calls/call-context.ts'
import { errorOfFailure } from '../kernel/calls/call-failure.ts'
import type { CallContext } from '../kernel/service.ts'
import type { Forwarder, Served } from '../kernel/serving.ts'
import { settlesWithin, sleep } from '../kernel/sleep.ts'
import type { Clock } from '../platform/clock.ts'
import { fingerprintOf } from '../core/node/hosts/certificates.ts'
import { translated } from './boundary.ts'
import { type Invitation, parseAddress } from './invitation.ts'
import { calledTicketOf, carrierOfProxy, proxyOf } from './gateway-tickets.ts'
import {
  checkSize,
  greetingMsMax,
  helloPath,
  itemsOf,
  keepUp,
  malformed,
  readingAhead,
  sessionOptions,
  tlsOptions,
} from './gateway-wire.ts'

/** How long a call waits for a gateway that is restarting, and the pause between two attempts. */
const retryWindowMs = 2_000
const retryDelayMs = 200
/** A timer may fire this much before its time. */
const earlyMs = 5

export class GatewayLink implements Forwarder {
  readonly #invitation: Invitation
  readonly #clock: Clock
  readonly #served: Promise<Served>
  readonly #closing = new AbortController()
  #session: ClientHttp2Session | undefined
  #connecting: Promise<ClientHttp2Session> | undefined

  /** @param served - the service whose calls it passes on. That issues the proxies. */
  constructor(invitation: Invitation, clock: Clock, served: Promise<Served>) {
    this.#served = served
    this.#invitation = invitation
    this.#clock = clock
  }

  /** @throws CardumenError `unreachable`, `handshake-refused`, `capability-refused`, `-revoked`, `-expired`. */
  async connect(): Promise<ClientHttp2Session> {
    if (this.#session?.closed === false && !this.#session.destroyed) return this.#session
    this.#connecting ??= this.#dial().finally(() => (this.#connecting = undefined))
    return await this.#connecting
  }

  close(): void {
    this.#closing.abort()
  }

  async call(operation: string, body: Uint8Array, context: CallContext): Promise<Uint8Array> {
    let result: Uint8Array | undefined
    for await (const item of this.#ask('call', operation, body, context)) {
      if (result !== undefined) throw malformed()
      result = item
    }
    if (result === undefined) throw malformed()
    return result
  }

  stream(operation: string, body: Uint8Array, context: CallContext): AsyncIterable<Uint8Array> {
    return this.#ask('stream', operation, body, context)
  }

  async *#ask(
    kind: keyof Forwarder,
    operation: string,
    argument: Uint8Array,
    context: CallContext,
  ): AsyncGenerator<Uint8Array> {
    checkSize('argument', argument.length, 'no')
    const served = await this.#served
    const body = await translated('argument', argument, 'no', (proxy) => carrierOfProxy(served, proxy))
    const ticket = calledTicketOf(context)?.toString('base64url')
    const path = `/1/${ticket === undefined ? '' : 'object/'}${kind}/${operation}`
    const { signal, rights } = context
    const clock = this.#clock
    const [deadlineMs, retryUntilMs] = [clock.now() + ServedCall.leftMsOf(context), clock.now() + retryWindowMs]
    const givenUp = (executed: Executed): CardumenError =>
      errorOfFailure({ code: clock.now() >= deadlineMs - earlyMs ? 'timed-out' : 'cancelled', executed }, operation)
    for (;;) {
      const connecting = this.connect()
      await settlesWithin(clock, Infinity, connecting, signal)
      if (signal.aborted) throw givenUp('no')
      const session = await connecting.catch((error: unknown) => {
        if (!isCardumenError(error, 'unreachable') || clock.now() >= retryUntilMs) throw error
      })
      const timeoutMs = Math.max(0, Math.ceil(deadlineMs - clock.now()))
      const headers = { size: body.length, rights, ticket, ...(timeoutMs < 1e15 && { 'timeout-ms': timeoutMs }) }
      const request = session && requestOn(session, path, headers, signal)
      if (request !== undefined) {
        let executed: Executed = 'unknown'
        try {
          for await (const item of itemsOf(request.end(body))) {
            executed = 'yes'
            yield await translated('result', item, 'yes', (carrier) => proxyOf(served, carrier))
          }
          return
        } catch (error) {
          if (isCardumenError(error)) throw error
          if (signal.aborted) throw givenUp(executed)
          const message = `The connection to the gateway broke; ${operation} ${executed === 'yes' ? 'ran' : 'may have run'}.`
          if (executed === 'yes' || request.rstCode !== constants.NGHTTP2_REFUSED_STREAM)
            throw new CardumenError('unreachable', message, { executed })
        }
      }
      if (session !== undefined && clock.now() >= retryUntilMs)
        throw new CardumenError('unreachable', 'The gateway takes no calls.')
      await sleep(clock, retryDelayMs, signal).catch(() => Promise.reject(givenUp('no')))
    }
  }

  async #dial(): Promise<ClientHttp2Session> {
    const { id, secret, certificate, address } = this.#invitation
    const { host, port } = parseAddress(address)
    // The fingerprint decides, instead of an authority and a name.
    const socket = connectTls({
      ...tlsOptions,
      host,
      port,
      rejectUnauthorized: false,
      ...(!isIP(host) && { servername: host }),
    })
    const drop = (): void => void socket.destroy(new Error('no answer in time'))
    const timer = setTimeout(drop, greetingMsMax)
    socket.setNoDelay().on('error', () => undefined)
    this.#closing.signal.addEventListener('abort', drop)
    socket.once('close', () => this.#closing.signal.removeEventListener('abort', drop))
    try {
      await once(socket, 'secureConnect', { signal: this.#closing.signal })
      const shown = socket.getPeerX509Certificate()
      if (shown === undefined || fingerprintOf(shown.raw) !== certificate)
        throw new CardumenError(
          'handshake-refused',
          `${address} shows another certificate than the invitation names.`,
          {
            hint: 'Check the address: this is not the gateway that made the invitation.',
          },
        )
      const session = connect('https://gateway', { ...sessionOptions, createConnection: () => readingAhead(socket) })
      session.on('error', () => undefined)
      const hello = requestOn(session, helloPath, { grant: id, authorization: secret })
      if (hello === undefined) throw new Error('the connection was closed')
      if ((await itemsOf(hello.end()).next()).done !== true) throw malformed()
      keepUp(session, socket, drop)
      this.#session = session
      return session
    } catch (error) {
      socket.destroy()
      // The same gateway has accepted this secret before, so the grant is gone.
      if (isCardumenError(error, 'capability-refused') && this.#session !== undefined)
        throw new CardumenError('capability-revoked', 'The grant was revoked.')
      if (isCardumenError(error)) throw restated(error, { executed: 'no' })
      throw new CardumenError('unreachable', `The gateway at ${address} cannot be reached: ${messageOf(error)}.`, {
        hint: 'Check the address, and that "cardumen gateway serve" runs there.',
      })
    } finally {
      clearTimeout(timer)
    }
  }
}

/** Undefined if the session takes no more requests; nothing was sent then. */
function requestOn(
  session: ClientHttp2Session,
  path: string,
  headers: OutgoingHttpHeaders,
  signal?: AbortSignal,
): ReturnType<ClientHttp2Session['request']> | undefined {
  if (session.closed || session.destroyed) return undefined
  const request = session.request({ ':method': 'POST', ':path': path, ...headers }, signal && { signal })
  return request.on('error', () => undefined)
}
