/**
 * One member's certificate, and its check of the certificates of its peers.
 *
 * The member issues its own, with its host's key, whenever a new connection needs a fresh one. So renewal needs no timer
 * and no other host, and follows a clock that jumps. Certificates count only when a connection starts.
 *
 * OpenSSL proves that the peer holds its certificate's key. The chain is checked here: it has exactly one valid shape,
 * and OpenSSL's own refusal would tell neither side which certificate or clock is wrong.
 */
import { constants, generateKeyPairSync, type KeyObject, X509Certificate } from 'node:crypto'
import { createSecureContext } from 'node:tls'
import type { SecureContext, TLSSocket } from 'node:tls'
import type { Clock } from '../../../platform/clock.ts'
import type { Signer } from '../../../platform/crypto.ts'
import type { Certification } from '../../../platform/network.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { rawKey, signerWith } from '../platform/host-crypto.ts'
import { issueLeaf } from './certificates.ts'
import type { HostFile } from './host-file.ts'

/** The clocks of two hosts may differ by this much. */
export const clockSkewMsMax = 3_600_000
const renewAfterMs = 600_000
const bindingBytes = 32
/** Fastest first, on processors with AES instructions. */
const ciphers = 'TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256'

export type CertifiedHost = Pick<HostFile, 'name' | 'authority' | 'certificate' | 'key'>

export class MemberCertificates {
  readonly signer: Signer
  readonly #host: CertifiedHost
  readonly #clock: Pick<Clock, 'wallMs'>
  readonly #key: string
  readonly #authorityKey: KeyObject
  #current: { readonly context: SecureContext; readonly issuedMs: number }

  /** @throws CardumenError `state-damaged` */
  constructor(host: CertifiedHost, clock: Pick<Clock, 'wallMs'>) {
    const { privateKey } = generateKeyPairSync('ed25519')
    this.signer = signerWith(privateKey)
    this.#key = privateKey.export({ type: 'pkcs8', format: 'pem' }).toString()
    this.#host = host
    this.#clock = clock
    try {
      this.#authorityKey = new X509Certificate(host.authority).publicKey
      this.#current = this.#issue()
    } catch (cause) {
      throw new CardumenError('state-damaged', `The key or a certificate of the host "${host.name}" cannot be read.`, {
        cause,
        hint: 'Expel this host with "cardumen host expel", remove its host.json, and join with a new token.',
      })
    }
  }

  /** The context for a connection that starts now. */
  context(): SecureContext {
    if (Math.abs(this.#clock.wallMs() - this.#current.issuedMs) > renewAfterMs) this.#current = this.#issue()
    return this.#current.context
  }

  /** Call this once the socket's TLS handshake has finished. Both members show a reason, so it names the hosts. */
  certify(socket: TLSSocket): Certification {
    const member = socket.getPeerX509Certificate()
    const host = member?.issuerCertificate
    if (member === undefined || host === undefined || !this.#isOurs(member, host))
      return { kind: 'refused', reason: 'a member of another system: the two hosts have different authorities' }
    // The name that the peer's host gives itself; it is only shown.
    const name = JSON.stringify(member.subject.replace('CN=', '').slice(0, 64))
    const reason =
      this.#lapseOf(host, `the host ${name}`, 'if that is right, enrol the host again') ??
      this.#lapseOf(member, `a member on ${name}`, 'set the clocks of both hosts')
    if (reason !== undefined) return { kind: 'refused', reason }
    const binding = socket.exportKeyingMaterial(bindingBytes, 'EXPORTER-Channel-Binding', Buffer.alloc(0))
    return { kind: 'certified', publicKey: rawKey(member.publicKey), binding }
  }

  #isOurs(member: X509Certificate, host: X509Certificate): boolean {
    const isChain = host.ca && host.verify(this.#authorityKey) && !member.ca && member.verify(host.publicKey)
    return isChain && member.publicKey.asymmetricKeyType === 'ed25519'
  }

  /** Why the certificate is not valid at this time; undefined if it is. */
  #lapseOf({ validFromDate, validToDate }: X509Certificate, owner: string, remedy: string): string | undefined {
    const now = new Date(this.#clock.wallMs())
    if (validFromDate <= now && now <= validToDate) return undefined
    const lapse = now > validToDate ? `expired at ${shown(validToDate)}` : `is not valid before ${shown(validFromDate)}`
    return `the certificate of ${owner} ${lapse}, and the clock of "${this.#host.name}" shows ${shown(now)}; ${remedy}`
  }

  #issue(): { context: SecureContext; issuedMs: number } {
    const host = this.#host
    const issuedMs = this.#clock.wallMs()
    const marginMs = clockSkewMsMax + renewAfterMs
    const validity = { fromMs: issuedMs - marginMs, untilMs: issuedMs + marginMs }
    const { certificate, key } = issueLeaf(host, { name: host.name, key: this.#key, validity })
    const context = createSecureContext({
      key,
      cert: certificate + host.certificate,
      ca: host.authority,
      ciphers,
      minVersion: 'TLSv1.3',
      // A resumed session shows no certificate. Node keeps no sessions itself, so without tickets none can be resumed.
      secureOptions: constants.SSL_OP_NO_TICKET,
    })
    return { context, issuedMs }
  }
}

function shown(date: Date): string {
  return Number.isNaN(date.getTime()) ? 'an invalid time' : `${date.toISOString().slice(0, 16)}Z`
}
