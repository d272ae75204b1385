/** The agent's side of `redeeming-messages.ts`. Strangers can connect to it, so their number, time and bytes are bounded. */
import { hash, timingSafeEqual } from 'node:crypto'
import type { Socket } from 'node:net'
import { createServer, type Server, type TLSSocket } from 'node:tls'
import { CardumenError, isCardumenError } from '../../../../base/cardumen-error.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { issueLeaf } from '../certificates.ts'
import type { HostFile } from '../host-file.ts'
import { checkHostLocation } from '../host-location.ts'
import { enterHost, hostRows, tokenRows } from '../host-rows.ts'
import { listenOnHost } from '../listen-on-host.ts'
import { exchangeMsMax, lineOf, type MessageOf, proofOf, receive, requestSchema } from './redeeming-messages.ts'

const connectionsMax = 64
const requestLengthMax = 4_096
/** A transaction is repeated if another joiner has changed the token or taken the name; the next round says which. */
const roundsMax = 3

export class TokenServer implements Disposable {
  readonly #host: HostFile
  readonly #engine: Engine
  readonly #log: (text: string) => void
  readonly #server: Server
  readonly #sockets = new Set<Socket>()

  constructor(host: HostFile, engine: Engine, log: (text: string) => void) {
    this.#host = host
    this.#engine = engine
    this.#log = log
    const { certificate: cert, key } = issueLeaf(host, { name: 'agent' })
    this.#server = createServer({ cert, key, minVersion: 'TLSv1.3' }, (socket) => void this.#serve(socket))
    this.#server.on('connection', (socket: Socket) => this.#onConnection(socket))
  }

  /** Returns the port. It prefers the same one at every start, since tokens contain it. */
  listen(earlier = 0): Promise<number> {
    const { address, ports } = this.#host
    const port = ports?.first ?? earlier
    return listenOnHost(this.#server, address, { first: port, last: port }).catch(() =>
      listenOnHost(this.#server, address, ports),
    )
  }

  [Symbol.dispose](): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  /** The oldest connection makes room, so idle ones cannot keep a joiner out. */
  #onConnection(socket: Socket): void {
    const [oldest] = this.#sockets
    if (oldest !== undefined && this.#sockets.size >= connectionsMax) this.#sockets.delete(oldest.destroy())
    this.#sockets.add(socket)
    const deadline = setTimeout(() => socket.destroy(), exchangeMsMax)
    socket.once('close', () => {
      clearTimeout(deadline)
      this.#sockets.delete(socket)
    })
  }

  async #serve(socket: TLSSocket): Promise<void> {
    socket.on('error', () => undefined) // `receive` reports it.
    const { authority, certificate } = this.#host
    try {
      socket.write(lineOf({ authority, certificate, nowMs: Date.now() }))
      const request = await receive(socket, requestSchema, requestLengthMax)
      socket.end(lineOf({ sealed: await this.#redeem(socket, request) }))
      this.#log(`the host ${request.name} at ${request.address} has redeemed the token ${request.id}`)
    } catch (error) {
      if (!isCardumenError(error)) socket.destroy()
      else socket.end(lineOf({ refusal: { code: error.code, message: error.message, hint: error.hint } }))
    }
  }

  async #redeem(socket: TLSSocket, request: MessageOf<typeof requestSchema>): Promise<string> {
    const { id } = request
    const refused = (why: string): CardumenError => new CardumenError('token-refused', `The token ${id} ${why}.`)
    const redeemer = hash('sha256', `${id} ${request.attempt}`)
    checkHostLocation(request)
    for (let round = 0; round < roundsMax; round++) {
      const row = await tokenRows.get(this.#engine, id)
      if (row === undefined) {
        const isUsed = (await hostRows.list(this.#engine)).some((host) => host.value.id === id)
        throw refused(isUsed ? 'was already used' : 'has expired or was revoked')
      }
      const { value: token, entry } = row
      if (!isSameSecret(request.proof, proofOf(socket, Buffer.from(token.proofKey, 'hex'))))
        throw refused('has a wrong secret')
      if ((token.redeemer ?? redeemer) !== redeemer) throw refused('was already used')
      // The token's lease needs no clock, but it starts again whenever etcd elects a leader.
      if (Date.now() > token.expiresMs)
        throw refused(`has expired: it was valid until ${new Date(token.expiresMs).toISOString()}`)
      const put = tokenRows.put(id, { ...token, redeemer }, entry.lease)
      if (await enterHost(this.#engine, request, { entry, put })) return token.sealed
    }
    throw refused('is being used by another process')
  }
}

function isSameSecret(left: string, right: string): boolean {
  return timingSafeEqual(hash('sha256', left, 'buffer'), hash('sha256', right, 'buffer'))
}
