/**
 * A connection between members of two hosts: mutual TLS over a connected TCP socket, or over a stream of the relay.
 *
 * TLS starts only when the owner handles the connection. So the kernel's limits on handshakes (how many, how long, how
 * often) also cover TLS, and a stranger that waits or is turned away costs no cryptography.
 */
import { Socket } from 'node:net'
import { connect, TLSSocket } from 'node:tls'
import type { Role } from '../../../kernel/links/handshake.ts'
import type { Connection, ConnectionEvents } from '../../../platform/network.ts'
import { outsideRequests } from '../../../os/async-scope.ts'
import { SocketConnection } from '../platform/socket-connection.ts'
import type { MemberCertificates } from './member-certificates.ts'
import type { RelayedStream } from './stream-relay.ts'

export class TlsConnection implements Connection {
  readonly isEncrypted = true
  readonly isRelayed: boolean
  readonly #carrier: Socket | RelayedStream
  readonly #role: Role
  readonly #certificates: MemberCertificates
  /** Over the carrier until TLS starts. */
  #stream: SocketConnection

  constructor(carrier: Socket | RelayedStream, role: Role, certificates: MemberCertificates) {
    this.isRelayed = !(carrier instanceof Socket)
    this.#carrier = carrier
    this.#role = role
    this.#certificates = certificates
    this.#stream = new SocketConnection(carrier)
  }

  /** TLS delivers only whole records of up to 16 KiB, which can take seconds on a slow link. */
  get arrivedBytes(): number {
    return this.#carrier.bytesRead
  }

  get bufferedBytes(): number {
    return this.#stream.bufferedBytes
  }

  handle(events: ConnectionEvents): void {
    const start = (): void => {
      if (!this.#carrier.destroyed) this.#stream = new SocketConnection(this.#encrypt(events))
      this.#stream.handle(events)
    }
    // An owner that refuses the connection destroys it right after this call.
    outsideRequests(() => queueMicrotask(start))
  }

  write(chunks: readonly Uint8Array[]): boolean {
    return this.#stream.write(chunks)
  }

  pause(): void {
    this.#stream.pause()
  }

  resume(): void {
    this.#stream.resume()
  }

  end(): void {
    this.#stream.end()
  }

  destroy(): void {
    this.#stream.destroy()
  }

  #encrypt(events: ConnectionEvents): TLSSocket {
    // `certify` checks the peer's certificates instead of OpenSSL.
    const options = { secureContext: this.#certificates.context(), rejectUnauthorized: false }
    const socket =
      this.#role === 'dialler'
        ? connect({ ...options, socket: this.#carrier, checkServerIdentity: () => undefined })
        : new TLSSocket(this.#carrier, { ...options, isServer: true, requestCert: true })
    socket.once('secure', () => events.onEncrypted?.(this.#certificates.certify(socket)))
    socket.on('error', () => socket.destroy())
    return socket
  }
}
