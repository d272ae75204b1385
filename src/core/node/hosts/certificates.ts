/**
 * Issues X.509 certificates for Ed25519 keys (RFC 5280, RFC 8410). Node can read and verify certificates but not write
 * them, so this file writes the DER itself. It parses none.
 *
 *   authority -> intermediate (a host) -> leaf (a member)
 *
 * An intermediate can issue leaves for any name. Servers that are recognised by their name, such as etcd, therefore need
 * an authority that has no intermediates.
 */
import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  hash,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto'
import { isIP, isIPv4 } from 'node:net'
import process from 'node:process'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { quoted } from '../../../base/excerpt.ts'

/** One certificate and its private key, both as PEM. */
export interface Credentials {
  readonly certificate: string
  readonly key: string
}

/** Milliseconds since 1970. Certificates keep whole seconds. */
export interface Validity {
  readonly fromMs: number
  readonly untilMs: number
}

export interface Subject {
  /** The common name. */
  readonly name: string
  /** Default: from a week ago, so that an issuer whose clock is ahead does no lasting harm, for twenty years. */
  readonly validity?: Validity
  /** An Ed25519 private key as PEM. Default: a new one. */
  readonly key?: string
}

export interface LeafSubject extends Subject {
  /** DNS names and IP addresses at which clients may expect the subject. */
  readonly addresses?: readonly string[]
}

const dayMs = 86_400_000
const tag = {
  boolean: 0x01,
  integer: 0x02,
  bits: 0x03,
  octets: 0x04,
  oid: 0x06,
  utf8: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
  keyIdentifier: 0x80,
  dnsName: 0x82,
  ipAddress: 0x87,
  version: 0xa0,
  extensions: 0xa3,
} as const
const oids = {
  ed25519: '2b6570',
  commonName: '550403',
  subjectKeyIdentifier: '551d0e',
  keyUsage: '551d0f',
  subjectAltName: '551d11',
  basicConstraints: '551d13',
  authorityKeyIdentifier: '551d23',
  extendedKeyUsage: '551d25',
  serverAuth: '2b06010505070301',
  clientAuth: '2b06010505070302',
} as const
const isTrue = der(tag.boolean, Buffer.of(0xff))
/** Key usages. A bit string starts with the number of unused bits in its last byte. */
const signsCertificates = der(tag.bits, Buffer.of(2, 0x04))
const signsHandshakes = der(tag.bits, Buffer.of(7, 0x80))

/** A self-signed authority, which may issue intermediates and leaves. */
export function createAuthority(subject: Subject): Credentials {
  return issue(undefined, subject, issuerExtensions(1))
}

/** An intermediate, which may issue only leaves. It cannot be presented in TLS without one. */
export function issueIntermediate(authority: Credentials, subject: Subject): Credentials {
  return issue(authority, subject, issuerExtensions(0))
}

/**
 * A certificate for TLS servers and clients. If the issuer is an intermediate, present
 * `leaf.certificate + issuer.certificate`.
 * @throws CardumenError `option-invalid` for an address that is neither a DNS name nor an IP address.
 */
export function issueLeaf(issuer: Credentials, subject: LeafSubject): Credentials {
  const extensions = [
    extension('basicConstraints', sequence(), 'critical'),
    extension('keyUsage', signsHandshakes, 'critical'),
    extension('extendedKeyUsage', sequence(oid('serverAuth'), oid('clientAuth'))),
  ]
  const names = subject.addresses?.map(alternativeName) ?? []
  if (names.length > 0) extensions.push(extension('subjectAltName', sequence(...names)))
  return issue(issuer, subject, extensions)
}

/** The SHA-256 of a certificate (PEM or DER), as 64 hexadecimal digits. */
export function fingerprintOf(certificate: string | Uint8Array): string {
  return hash('sha256', new X509Certificate(certificate).raw)
}

export function validityOf(certificate: string | Uint8Array): Validity {
  const { validFromDate, validToDate } = new X509Certificate(certificate)
  return { fromMs: validFromDate.getTime(), untilMs: validToDate.getTime() }
}

function issue(issuer: Credentials | undefined, subject: Subject, extensions: readonly Buffer[]): Credentials {
  const key = subject.key === undefined ? generateKeyPairSync('ed25519').privateKey : createPrivateKey(subject.key)
  const issuerKey = issuer === undefined ? key : createPrivateKey(issuer.key)
  const issuerName = issuer === undefined ? subject.name : commonNameOf(issuer.certificate)
  const { fromMs, untilMs } = subject.validity ?? {
    fromMs: Date.now() - 7 * dayMs,
    untilMs: Date.now() + 20 * 365 * dayMs,
  }
  const algorithm = sequence(oid('ed25519'))
  const identifiers = [
    extension('subjectKeyIdentifier', der(tag.octets, identifierOf(key))),
    extension('authorityKeyIdentifier', sequence(der(tag.keyIdentifier, identifierOf(issuerKey)))),
  ]
  const body = sequence(
    der(tag.version, der(tag.integer, Buffer.of(2))),
    // The first byte keeps the serial number positive and free of leading zeros.
    der(tag.integer, Buffer.of(1), randomBytes(16)),
    algorithm,
    distinguishedName(issuerName),
    sequence(time(fromMs), time(untilMs)),
    distinguishedName(subject.name),
    publicKeyInfo(key),
    der(tag.extensions, sequence(...extensions, ...identifiers)),
  )
  const signed = sequence(body, algorithm, der(tag.bits, Buffer.of(0), sign(undefined, body, issuerKey)))
  return {
    certificate: new X509Certificate(signed).toString(),
    key: key.export({ type: 'pkcs8', format: 'pem' }).toString(),
  }
}

function issuerExtensions(intermediatesMax: number): Buffer[] {
  return [
    extension('basicConstraints', sequence(isTrue, der(tag.integer, Buffer.of(intermediatesMax))), 'critical'),
    extension('keyUsage', signsCertificates, 'critical'),
  ]
}

function extension(name: keyof typeof oids, value: Buffer, importance?: 'critical'): Buffer {
  return sequence(oid(name), ...(importance === 'critical' ? [isTrue] : []), der(tag.octets, value))
}

function commonNameOf(certificate: string): string {
  // If `toLegacyObject` is the first to load Node's TLS code, a cycle there leaves `tls.createSecureContext` undefined.
  // A bare import would not do: bundlers remove it.
  process.getBuiltinModule('node:tls')
  return String(new X509Certificate(certificate).toLegacyObject().subject.CN)
}

function distinguishedName(commonName: string): Buffer {
  return sequence(der(tag.set, sequence(oid('commonName'), der(tag.utf8, Buffer.from(commonName)))))
}

function alternativeName(address: string): Buffer {
  if (isIP(address) !== 0 && !address.includes('%')) return der(tag.ipAddress, Buffer.from(addressBytes(address)))
  if (/^[\w-]+(\.[\w-]+)*$/.test(address)) return der(tag.dnsName, Buffer.from(address))
  throw new CardumenError('option-invalid', `${quoted(address)} is neither a DNS name nor an IP address.`)
}

function addressBytes(address: string): number[] {
  if (isIPv4(address)) return address.split('.').map(Number)
  const groupBytes = (group: string): number[] =>
    isIPv4(group) ? addressBytes(group) : [...Buffer.from(group.padStart(4, '0'), 'hex')]
  const [head = [], tail = []] = address.split('::').map((part) => part.split(':').filter(Boolean).flatMap(groupBytes))
  return [...head, ...Buffer.alloc(16 - head.length - tail.length), ...tail]
}

function publicKeyInfo(key: KeyObject): Buffer {
  return createPublicKey(key).export({ type: 'spki', format: 'der' })
}

function identifierOf(key: KeyObject): Buffer {
  return hash('sha256', publicKeyInfo(key), 'buffer').subarray(0, 20)
}

/** RFC 5280 requires two digits for years before 2050, and four from then on. */
function time(atMs: number): Buffer {
  const date = new Date(atMs)
  const text = Buffer.from(date.toISOString().replace(/[-:T]|\.\d+/g, ''))
  return date.getUTCFullYear() < 2050 ? der(tag.utcTime, text.subarray(2)) : der(tag.generalizedTime, text)
}

function oid(name: keyof typeof oids): Buffer {
  return der(tag.oid, Buffer.from(oids[name], 'hex'))
}

function sequence(...parts: readonly Buffer[]): Buffer {
  return der(tag.sequence, ...parts)
}

/** `| tag | length | content |`. A length from 128 on is preceded by the number of its bytes. */
function der(kind: number, ...parts: readonly Buffer[]): Buffer {
  const content = Buffer.concat(parts)
  if (content.length < 0x80) return Buffer.concat([Buffer.of(kind, content.length), content])
  const length: number[] = []
  for (let rest = content.length; rest > 0; rest >>>= 8) length.unshift(rest & 0xff)
  return Buffer.concat([Buffer.of(kind, 0x80 | length.length, ...length), content])
}
