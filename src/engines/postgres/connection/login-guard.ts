/**
 * Decides which of a server's requests for authentication are answered.
 *
 * The server chooses the method, and `pg` answers whatever it is asked. An impostor would ask for the password itself, or
 * skip the exchange that binds the login to its certificate. So each request is checked before `pg` sees it, also one
 * that follows another method's, and the login is checked again when it has ended.
 *
 * MD5 is answered like SCRAM without channel binding: neither reveals the password, and both let an impostor guess at it.
 */
import type { Socket } from 'node:net'
import { checkServerIdentity, TLSSocket } from 'node:tls'
import type pg from 'pg'
import type { AuthMethod, PostgresAddress } from './postgres-address.ts'
import { type UnsafeLogin, unsafeLogin } from './postgres-failure.ts'

type Rules = Pick<PostgresAddress['config'], 'requiresChannelBinding' | 'authMethods' | 'allowsReadablePassword'>

interface Peer {
  readonly host: string
  /** Whether the handshake demands a certificate of an authority that the user has chosen, or one for the host's name. */
  readonly isChecked: boolean
}

const methodsByEvent: Readonly<Record<string, AuthMethod>> = {
  authenticationCleartextPassword: 'password',
  authenticationMD5Password: 'md5',
  authenticationSASL: 'scram-sha-256',
}

export class LoginGuard {
  readonly #rules: Rules
  readonly #peer: Peer
  /** The method of the exchange that has ended, as far as the client can tell. */
  #completed: AuthMethod = 'none'
  #refusal: Error | undefined

  constructor(rules: Rules, peer: Peer) {
    this.#rules = rules
    this.#peer = peer
  }

  /** Set once a request was refused. The connection is then closed. */
  get refusal(): Error | undefined {
    return this.#refusal
  }

  watch(connection: pg.Connection): void {
    for (const [event, method] of Object.entries(methodsByEvent))
      connection.prependListener(event, ({ mechanisms = [] }: { readonly mechanisms?: readonly string[] }) => {
        const objection = this.#objectionTo(method, mechanisms, connection.stream as Socket)
        if (objection !== undefined) {
          this.#refusal ??= unsafeLogin(objection, method)
          connection.stream.destroy()
        } else if (method !== 'scram-sha-256') this.#completed = method
      })
    // `pg` fails the login if this message does not prove that the server knows the password.
    connection.on('authenticationSASLFinal', () => {
      this.#completed = 'scram-sha-256'
    })
  }

  /** Call it when the server has accepted the login, before any statement. */
  checkCompleted(): void {
    if (this.#refusal !== undefined) throw this.#refusal
    if (this.#completed !== 'none') return
    if (this.#rules.requiresChannelBinding) throw unsafeLogin('UNBOUND_LOGIN', 'none')
    if (this.#rules.authMethods?.includes('none') === false) throw unsafeLogin('UNLISTED_LOGIN', 'none')
  }

  #objectionTo(method: AuthMethod, mechanisms: readonly string[], socket: Socket): UnsafeLogin | undefined {
    const { requiresChannelBinding, authMethods, allowsReadablePassword } = this.#rules
    const canBind = socket instanceof TLSSocket && mechanisms.includes('SCRAM-SHA-256-PLUS')
    if (requiresChannelBinding && !canBind) return 'UNBOUND_LOGIN'
    if (authMethods?.includes(method) === false) return 'UNLISTED_LOGIN'
    if (method !== 'password' || allowsReadablePassword) return undefined
    return isLocal(this.#peer, socket) || isVerified(this.#peer, socket) ? undefined : 'READABLE_LOGIN'
  }
}

/** The socket's address counts, since a name may resolve to anything. */
function isLocal({ host }: Peer, { remoteAddress = '' }: Socket): boolean {
  return host.startsWith('/') || /^(?:::1$|(?:::ffff:)?127\.)/.test(remoteAddress)
}

/** A certificate that `verify-full` would accept counts in every mode. */
function isVerified({ host, isChecked }: Peer, socket: Socket): boolean {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return false
  return isChecked || checkServerIdentity(host, socket.getPeerCertificate()) === undefined
}
