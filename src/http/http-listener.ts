/** An HTTP or HTTPS server on a port of its own, with bounds on what a client can make it hold, and an access log. */
import { once } from 'node:events'
import { createServer, type RequestListener, type Server, type ServerResponse, STATUS_CODES } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo, Socket } from 'node:net'
import { CardumenError } from '../base/cardumen-error.ts'
import { checkOptionNames } from '../base/option-checks.ts'
import { messageOf } from '../base/thrown.ts'
import { AccessLog, type AccessLogOptions } from '../core/node/local/access-log.ts'
import { sendFailure } from './http-responses.ts'
import { loadCertificate, type TlsOptions } from './certificate.ts'
import { failureOf, Refusal } from './http-failure.ts'
import { dropUnreadBody, refusedBodyMsMax } from './request-body.ts'

const headerBytesMax = 16 * 1_024
/** Proxies keep an idle connection for 60 s. If the server closes it first, a request that is on its way gets a 502. */
const idleMsMax = 75_000
/** It runs from the start of a connection, which a proxy may open before it has a request. */
const headersMsMax = 75_000
/** For the whole request to arrive. The answer may take longer. */
const requestMsMax = 300_000
const connectionsMax = 4_096

/** Where and how a listener accepts requests. */
export interface ListenOptions extends TlsOptions, AccessLogOptions {
  /** Default: a free port. */
  readonly port?: number | undefined
  /** An address of this machine. Default 127.0.0.1. */
  readonly listen?: string | undefined
}

export interface Listener {
  /** Ends with a slash. */
  readonly url: string
  /** Stops listening, and cuts off the requests that are still running after `timeoutMs`. Never rejects. */
  close(timeoutMs?: number): Promise<void>
}

interface Connection {
  /** The answer to its latest request. */
  response?: ServerResponse
  /** How much of what it has sent is in the access log. */
  loggedBytes: number
}

/**
 * What is left of the options when those of the listener are taken out.
 * @throws CardumenError `option-invalid` for an option that neither the handler nor the listener has.
 */
export function handlerOptionsOf<Options extends ListenOptions>(
  subject: string,
  options: Options,
  handlerOptionNames: readonly string[],
): Omit<Options, keyof ListenOptions> {
  checkOptionNames(subject, options, [...handlerOptionNames, 'port', 'listen', 'cert', 'key', 'accessLog'])
  const { port: _port, listen: _listen, cert: _cert, key: _key, accessLog: _accessLog, ...others } = options
  return others
}

/**
 * The handler sends "100 Continue" when it reads a body through `request-body.ts`.
 * @param subject - begins the message of the error.
 * @param options - the access log leaves out its `token`.
 * @param requestTimeout - 0 for a handler that takes uploads of any length, and limits their pauses itself.
 * @throws CardumenError `option-invalid` if it cannot listen, or cannot use the certificate or the log.
 */
export async function listen(
  subject: string,
  handler: RequestListener,
  options: ListenOptions & { readonly token?: string | undefined },
  requestTimeout = requestMsMax,
): Promise<Listener> {
  const certificate = await loadCertificate(options)
  const log = await AccessLog.open(options, options.token)
  const timeouts = { headersTimeout: headersMsMax, keepAliveTimeout: idleMsMax, requestTimeout }
  const limits = { maxHeaderSize: headerBytesMax, ...timeouts }
  const tlsServer = certificate && createTlsServer({ ...limits, ...certificate.pair, handshakeTimeout: headersMsMax })
  const server = tlsServer ?? createServer(limits)
  const connections = new Connections(server, log)
  server.on(tlsServer ? 'secureConnection' : 'connection', (socket: Socket) => connections.add(socket))
  for (const event of ['request', 'checkContinue']) server.on(event, connections.tracking(handler))
  server.on('checkExpectation', connections.tracking(refuseExpectation))
  server.on('clientError', (error, socket) => connections.onUnreadable(error, socket as Socket))
  server.maxConnections = connectionsMax
  // Idle connections must not keep new clients out.
  server.on('drop', () => server.closeIdleConnections())
  try {
    // An empty address would mean every interface.
    await once(server.listen(options.port ?? 0, options.listen || '127.0.0.1'), 'listening')
  } catch (cause) {
    const hint = 'Choose another port, or an address of this machine.'
    throw new CardumenError('option-invalid', `${subject} cannot listen: ${messageOf(cause)}.`, { hint, cause })
  }
  const closing = new AbortController()
  void certificate?.watch((pair) => tlsServer?.setSecureContext(pair), closing.signal)
  const { address, family, port } = server.address() as AddressInfo
  return {
    url: `${tlsServer ? 'https' : 'http'}://${family === 'IPv6' ? `[${address}]` : address}:${port}/`,
    async close(timeoutMs = 0) {
      closing.abort()
      server.close()
      await connections.close(timeoutMs)
      await log?.flush()
    },
  }
}

/** The connections of a server, each with its latest request. */
class Connections {
  readonly #server: Server
  readonly #log: AccessLog | undefined
  readonly #open = new Map<Socket, Connection>()
  /** With TLS, these lie below the others, and include those that are still in their handshake. */
  readonly #tcpSockets = new Set<Socket>()

  constructor(server: Server, log: AccessLog | undefined) {
    this.#server = server
    this.#log = log
    server.on('connection', (socket) =>
      this.#tcpSockets.add(socket.once('close', () => this.#tcpSockets.delete(socket))),
    )
  }

  add(socket: Socket): void {
    this.#open.set(socket, { loggedBytes: 0 })
    socket.once('close', () => this.#open.delete(socket))
  }

  tracking(handler: RequestListener): RequestListener {
    return (request, response) => {
      const { socket } = request
      const connection = this.#open.get(socket) ?? { loggedBytes: 0 }
      connection.response = response
      const logEnd = this.#log?.begin(socket.remoteAddress, request.method, request.url)
      response.once('close', () => {
        const status = response.headersSent ? response.statusCode : 0
        logEnd?.({ status, sentBytes: unloggedBytes(socket, connection), isComplete: response.writableFinished })
        if (!this.#server.listening && !isBusy(connection)) socket.destroy()
      })
      handler(request, response)
    }
  }

  /** Node's own answer has no body, and is lost if the client is still sending. */
  onUnreadable({ code = '' }: NodeJS.ErrnoException, socket: Socket): void {
    const connection = this.#open.get(socket)
    const refusal = refusalFor(code)
    // The parser reports each further piece too.
    if (socket.writableEnded && code.startsWith('HPE_')) return
    if (connection === undefined || refusal === undefined || !socket.writable) return void socket.destroy()
    const { response } = connection
    const isInBody = response?.req.complete === false
    if (response !== undefined && (isInBody ? response.headersSent : isBusy(connection))) return void socket.destroy()
    const { status } = refusal
    const body = `${JSON.stringify(failureOf(refusal))}\n`
    const headers = `connection: close\r\ncontent-type: application/json\r\ncontent-length: ${Buffer.byteLength(body)}`
    socket.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${headers}\r\n\r\n${body}`)
    // The handler learns from the end of the connection that its request has failed.
    if (isInBody) return socket.destroySoon()
    this.#log?.begin(socket.remoteAddress)({ status, sentBytes: unloggedBytes(socket, connection), isComplete: true })
    if (status === 408) return socket.destroySoon()
    const timer = setTimeout(() => socket.destroy(), refusedBodyMsMax).unref()
    socket.once('close', () => clearTimeout(timer))
  }

  /** Each connection ends with its running request, or after `timeoutMs`. */
  async close(timeoutMs: number): Promise<void> {
    const ends = [...this.#open].map(([socket, connection]) => {
      if (timeoutMs === 0 || !isBusy(connection)) socket.destroy()
      return new Promise((resolve) => socket.once('close', resolve))
    })
    const cutOff = (): void => this.#tcpSockets.forEach((socket) => socket.destroy())
    const timer = setTimeout(cutOff, timeoutMs)
    await Promise.all(ends)
    clearTimeout(timer)
    cutOff()
  }
}

function isBusy({ response }: Connection): boolean {
  return response?.writableFinished === false
}

function unloggedBytes({ bytesWritten }: Socket, connection: Connection): number {
  const before = connection.loggedBytes
  connection.loggedBytes = bytesWritten
  return bytesWritten - before
}

/** Undefined for an error of the connection itself. */
function refusalFor(code: string): Refusal | undefined {
  if (code === 'HPE_HEADER_OVERFLOW')
    return new Refusal(431, 'too-large', `The headers of the request are over ${headerBytesMax} bytes.`)
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT') return new Refusal(408, 'timed-out', 'The request took too long to arrive.')
  return code.startsWith('HPE_') ? new Refusal(400, 'input-refused', 'The request is not valid HTTP/1.1.') : undefined
}

const refuseExpectation: RequestListener = (request, response) => {
  dropUnreadBody(request, response)
  sendFailure(response, new Refusal(417, 'header-invalid', 'The header "Expect" can only be 100-continue.'))
}
