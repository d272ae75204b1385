/**
 * The gateway of the system that grants: it accepts connections, and ties each to the grant whose secret it shows first.
 * Until then a connection is a stranger's: it has one request and little time, and makes way for newer ones.
 * `served-grant.ts` makes the calls.
 */
import { once } from 'node:events'
import {
  type IncomingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2'
import type { AddressInfo, Socket } from 'node:net'
import { createServer, type Server, type TLSSocket } from 'node:tls'
import { CardumenError, isCardumenError } from '../base/cardumen-error.ts'
import { checkCount, checkOptionNames } from '../base/option-checks.ts'
import { messageOf } from '../base/thrown.ts'
import { type CloseOptions, ClosingTime } from '../kernel/closing-time.ts'
import { follow, type Following } from '../kernel/follow-prefix.ts'
import type { System } from '../system/system.ts'
import { AccessLog, type AccessLogOptions } from '../core/node/local/access-log.ts'
import { AuditTally } from './audit-tally.ts'
import { credentialsOf, grantRows, isSecretOf, noteOf } from './grants.ts'
import { isHex, portDefault } from './invitation.ts'
import { sendLast, ServedGrant } from './served-grant.ts'
import {
  endFrame,
  failureFrame,
  greetingMsMax,
  helloPath,
  keepUp,
  readingAhead,
  sessionOptions,
  tlsOptions,
} from './gateway-wire.ts'

/** The options of `serveGateway`. */
export interface ServeGatewayOptions extends AccessLogOptions {
  /** Default 7443; 0 takes a free one. */
  readonly port?: number | undefined
  /** The address to listen on. Default `127.0.0.1`. */
  readonly listen?: string | undefined
}

/** A gateway that `serveGateway` is serving. */
export interface ServedGateway extends AsyncDisposable {
  /** Where it listens, as `host:port`. */
  readonly address: string
  /** Takes no more calls, and lets running ones finish for up to 10 seconds, or `timeoutMs`. */
  close(options?: CloseOptions): Promise<void>
}

export const strangersMax = 64
export const connectionsPerGrantMax = 16
const tickMs = 1_000
/** How long the connections of a grant that has ended stay open, so that their calls learn why. */
const lingerMs = 20_000

interface Connection {
  readonly ends: string
  /** The TCP socket, and then the TLS socket over it. */
  socket: Socket
  session?: ServerHttp2Session
  served?: ServedGrant
  /** It is dropped at this time. */
  untilMs: number
}

/**
 * Serves all grants of the system, also those made later, until it or the system is closed.
 * @throws CardumenError `option-invalid` if it cannot listen.
 */
export async function serveGateway(system: System, options: ServeGatewayOptions = {}): Promise<ServedGateway> {
  checkOptionNames('serveGateway', options, ['port', 'listen', 'accessLog'])
  const { port = portDefault } = options
  // Node would take a string for the path of a Unix socket.
  checkCount('port', port, 0, 65_535)
  return await system.memberships.keep(
    'its gateway',
    () => startGateway(system, port, options),
    async (_, former) => {
      await former.close({ timeoutMs: 0 })
      return await startGateway(system, Number(former.address.split(':').at(-1)), options)
    },
  )
}

/** It closes with the current member. */
async function startGateway(system: System, port: number, options: ServeGatewayOptions): Promise<ServedGateway> {
  const { member } = system.internals
  const { certificate: cert, key } = await credentialsOf(member.engine)
  const log = await AccessLog.open(options)
  const gateway = new Gateway(system, createServer({ ...tlsOptions, cert, key, noDelay: true }), log)
  try {
    await gateway.start(port, options.listen)
  } catch (error) {
    await gateway.close()
    throw error
  }
  void member.ended.then(() => gateway.close({ timeoutMs: 0 }))
  return gateway
}

class Gateway implements ServedGateway {
  address = ''
  readonly #system: System
  readonly #tally: AuditTally
  readonly #server: Server
  readonly #log: AccessLog | undefined
  readonly #timer = setInterval(() => this.#onTick(), tickMs).unref()
  /** The oldest first. */
  readonly #connections = new Set<Connection>()
  /** By the key of their row. A grant stays here without connections, so that its quota does. */
  readonly #grants = new Map<string, ServedGrant>()
  readonly #answers = new Set<Promise<void>>()
  #following: Following | undefined
  #closingTime: ClosingTime | undefined
  #closed: Promise<void> | undefined

  constructor(system: System, server: Server, log: AccessLog | undefined) {
    this.#log = log
    this.#system = system
    this.#server = server
    server.on('connection', (socket: Socket) => this.#onConnection(socket))
    server.on('secureConnection', (socket) => this.#onSecure(socket))
    this.#tally = new AuditTally(system.internals.member.audit, () => system.clock.now())
  }

  async start(port: number, listen: string | undefined): Promise<void> {
    this.#following = await follow(this.#system.internals.member, grantRows.prefix, {
      // A grant may be newer than the listing, so one that is missing is looked up again.
      onListing: () => this.#grants.forEach((_, key) => void this.#recheck(key)),
      onChange: ({ kind, key }) => void (kind === 'delete' && this.#onRevoked(key)),
    })
    try {
      // An empty address would mean every interface.
      await once(this.#server.listen(port, listen || '127.0.0.1'), 'listening')
    } catch (cause) {
      const hint = 'Choose another port, or an address of this machine to listen on.'
      throw new CardumenError('option-invalid', `The gateway cannot listen: ${messageOf(cause)}.`, { hint, cause })
    }
    // A connection that cannot be accepted, for lack of file descriptors, does not end the gateway.
    this.#server.on('error', () => undefined)
    const bound = this.#server.address() as AddressInfo
    this.address = `${bound.family === 'IPv6' ? `[${bound.address}]` : bound.address}:${bound.port}`
  }

  async close(options: CloseOptions = {}): Promise<void> {
    this.#closingTime ??= new ClosingTime(this.#system.clock, options)
    this.#closingTime.shorten(options)
    await (this.#closed ??= this.#close(this.#closingTime))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(time: ClosingTime): Promise<void> {
    this.#server.close()
    const ends = [...this.#connections].map(({ socket }) => new Promise((resolve) => socket.once('close', resolve)))
    for (const connection of this.#connections) {
      if (connection.served === undefined) this.#drop(connection)
      else connection.session?.close()
    }
    await time.allows(Promise.all(ends))
    for (const connection of this.#connections) this.#drop(connection)
    clearInterval(this.#timer)
    await this.#following?.close()
    await Promise.all(this.#answers)
    await Promise.all([this.#tally.close(), this.#log?.flush()])
  }

  #onConnection(socket: Socket): void {
    this.#makeRoom(undefined, strangersMax)
    const connection: Connection = { ends: endsOf(socket), socket, untilMs: this.#system.clock.now() + greetingMsMax }
    this.#connections.add(connection)
    socket.once('close', () => this.#drop(connection))
  }

  #onSecure(socket: TLSSocket): void {
    const ends = endsOf(socket)
    const connection = [...this.#connections].findLast((each) => each.ends === ends && each.session === undefined)
    if (connection === undefined) return void socket.destroy()
    const drop = (): void => this.#drop(connection)
    const client = socket.remoteAddress
    let hasGreeted = false
    connection.socket = socket.on('error', drop)
    connection.session = performServerHandshake(readingAhead(socket), sessionOptions).on('error', drop)
    connection.session.on('stream', (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => {
      stream.on('error', () => undefined)
      const { served } = connection
      // Node is still reading from the session.
      if (served === undefined && hasGreeted) return void setImmediate(drop)
      if (stream.destroyed || stream.closed) return
      hasGreeted = true
      stream.respond({ ':status': 200 })
      const logEnd = this.#log?.begin(client, headers[':method'], headers[':path'])
      const answer = (served?.answer(stream, headers) ?? this.#greet(connection, stream, headers)).then((code) =>
        logEnd?.({ status: 200, partner: connection.served?.grant.partner, code }),
      )
      this.#answers.add(answer)
      void answer.then(() => this.#answers.delete(answer))
    })
  }

  /** Resolves to the code of the refusal, if any. */
  async #greet(
    connection: Connection,
    stream: ServerHttp2Stream,
    headers: IncomingHttpHeaders,
  ): Promise<string | undefined> {
    let served: ServedGrant
    try {
      served = await this.#grantShown(headers)
    } catch (error) {
      if (!isCardumenError(error)) throw error
      const note = { what: 'partner-refused', who: this.#system.internals.member.address, name: 'strangers' } as const
      this.#tally.add(note, { [error.code]: 1 })
      await sendLast(stream, failureFrame(error))
      return error.code
    }
    const ending = served.ending()
    if (ending !== undefined) {
      this.#tally.add(noteOf(this.#system, 'partner-refused', served.grant), { [ending.code]: 1 })
      await sendLast(stream, failureFrame(ending))
      return ending.code
    }
    if (connection.session?.destroyed !== false) return 'cancelled'
    this.#makeRoom(served, connectionsPerGrantMax)
    connection.served = served
    connection.untilMs = Infinity
    keepUp(connection.session, connection.socket, () => this.#drop(connection))
    this.#tally.add(noteOf(this.#system, 'partner-connected', served.grant), { connections: 1 })
    await sendLast(stream, endFrame)
    return undefined
  }

  /** A wrong secret gets the same answer as an id that does not exist. */
  async #grantShown({ ':path': path, grant: id, authorization = '' }: IncomingHttpHeaders): Promise<ServedGrant> {
    if (path !== helloPath || typeof id !== 'string' || !isHex(id))
      throw new CardumenError('handshake-refused', 'This gateway expects an invitation of version 1 first.')
    const row = await grantRows.get(this.#system.internals.member.engine, id).catch(() => {
      throw new CardumenError('unreachable', 'The gateway cannot check the invitation at the moment.')
    })
    if (row === undefined || !isSecretOf(row.value, authorization))
      throw new CardumenError('capability-refused', 'The gateway does not know this invitation; it may be revoked.')
    return this.#grants.getOrInsertComputed(row.entry.key, () => new ServedGrant(this.#system, row.value, this.#tally))
  }

  /** Drops the oldest, which is the most likely to be dead or idle. */
  #makeRoom(served: ServedGrant | undefined, most: number): void {
    const alike = [...this.#connections].filter((each) => each.served === served)
    if (alike[0] !== undefined && alike.length >= most) this.#drop(alike[0])
  }

  #drop(connection: Connection): void {
    this.#connections.delete(connection)
    connection.session?.destroy()
    connection.socket.destroy()
  }

  async #recheck(key: string): Promise<void> {
    // If the engine fails again, another listing follows.
    if ((await this.#system.internals.member.engine.get(key).catch(() => null)) === undefined) this.#onRevoked(key)
  }

  #onRevoked(key: string): void {
    this.#grants.get(key)?.onRevoked()
    this.#grants.delete(key)
  }

  #onTick(): void {
    const nowMs = this.#system.clock.now()
    for (const connection of this.#connections) {
      if (connection.served?.ending() !== undefined) connection.untilMs = Math.min(connection.untilMs, nowMs + lingerMs)
      if (connection.untilMs <= nowMs) this.#drop(connection)
    }
    this.#tally.writeDue()
  }
}

/** Node does not say which TCP socket a TLS socket belongs to, but their addresses are the same. */
function endsOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`
}
