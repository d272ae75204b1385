/**
 * How an object is handed to a partner without a row on either side.
 *
 * The granting gateway encrypts the capability under a key of the grant, which gives a *ticket*. Between the gateways travels a
 * *carrier*: it has the form of a capability, with the ticket and the limits as its caveats, and opens nothing. The partner's gateway
 * gives its programs a *proxy*, a capability of its own with those caveats.
 */
import { createCipheriv, createDecipheriv, createHmac, hash } from 'node:crypto'
import { CardumenError } from '../base/cardumen-error.ts'
import { port } from '../base/identifiers.ts'
import { attempt } from '../base/thrown.ts'
import { Capability, encodeHeader, portBytes, withCaveats } from '../kernel/capabilities/capability.ts'
import { type Caveat, payloadBytesMax } from '../kernel/capabilities/caveats.ts'
import { tailBytes } from '../kernel/capabilities/chain.ts'
import type { CallContext } from '../kernel/service.ts'
import type { Served } from '../kernel/serving.ts'

const cipher = 'aes-256-gcm'
const nonceBytes = 12
const authTagLength = 16
const noPort = port('00'.repeat(portBytes))
/** Half of it encrypts, and half derives the nonces. */
export const ticketKeyBytes = 64

/** The granting side. */
export class Tickets {
  readonly #cipherKey: Buffer
  readonly #nonceKey: Buffer
  readonly #rightsMax: number

  constructor(hexKey: string, rightsMax: number) {
    const key = Buffer.from(hexKey, 'hex')
    this.#cipherKey = key.subarray(0, ticketKeyBytes / 2)
    this.#nonceKey = key.subarray(ticketKeyBytes / 2)
    this.#rightsMax = rightsMax
  }

  /** Undefined for a capability that is bound to a holder. The nonce follows from the capability, so equal ones stay equal. */
  carrierOf(handed: Capability): Capability | undefined {
    if (caveatsOf(handed).some(({ kind }) => kind === 'holder')) return undefined
    const capability = narrowed(handed, this.#rightsMax)
    const bytes = Capability.toBytes(capability)
    const nonce = createHmac('sha256', this.#nonceKey).update(bytes).digest().subarray(0, nonceBytes)
    const sealing = createCipheriv(cipher, this.#cipherKey, nonce, { authTagLength })
    const ticket = Buffer.concat([nonce, sealing.update(bytes), sealing.final(), sealing.getAuthTag()])
    const caveats: Caveat[] = []
    for (let at = 0; at < ticket.length; at += payloadBytesMax)
      caveats.push({ kind: 'ticket', bytes: ticket.subarray(at, at + payloadBytesMax) })
    if (capability.expiresAtMs !== undefined) caveats.push({ kind: 'expiry', atMs: capability.expiresAtMs })
    return carrier(capability.rights, caveats)
  }

  /** The capability that a partner hands back, with the limits that it has added. */
  capabilityOf(returned: Capability): Capability | undefined {
    const capability = this.open(ticketIn(returned), returned.rights)
    if (capability === undefined) return undefined
    const { expiresAtMs = Infinity } = capability
    const isAdded = (caveat: Caveat): boolean =>
      caveat.kind === 'operations' || (caveat.kind === 'expiry' && caveat.atMs < expiresAtMs)
    return withCaveats(capability, caveatsOf(returned).filter(isAdded))
  }

  /** Undefined unless this grant has issued the ticket. */
  open(ticket: Buffer, rights: number): Capability | undefined {
    const capability = attempt(() => {
      const opening = createDecipheriv(cipher, this.#cipherKey, ticket.subarray(0, nonceBytes), { authTagLength })
      opening.setAuthTag(ticket.subarray(-authTagLength))
      return new Capability(
        Buffer.concat([opening.update(ticket.subarray(nonceBytes, -authTagLength)), opening.final()]),
      )
    })
    return capability && narrowed(capability, rights)
  }
}

/** Whatever the other system sends, a program gets only a capability of the gateway. Undefined if there is no ticket. */
export function proxyOf(gateway: Served, received: Capability): Capability | undefined {
  const ticket = ticketIn(received)
  if (ticket.length === 0) return undefined
  return withCaveats(gateway.capabilityFor(objectOf(ticket), received.rights), caveatsOf(received))
}

/** Undefined unless the capability is a valid proxy of this gateway. A narrower holder must not borrow the rights of its ticket. */
export function carrierOfProxy(gateway: Served, proxy: Capability): Capability | undefined {
  const caveats = caveatsOf(proxy)
  const lists = caveats.flatMap((caveat) => (caveat.kind === 'operations' ? [caveat.names] : []))
  const operation = lists[0]?.find((name) => lists.every((names) => names.includes(name)))
  const opened = gateway.opens(proxy, operation === undefined ? {} : { operation })
  return opened?.object === objectOf(ticketIn(proxy)) ? carrier(opened.rights, caveats) : undefined
}

/** Undefined for a call of the granted service itself. @throws CardumenError `capability-refused` */
export function calledTicketOf({ object, capability }: CallContext): Buffer | undefined {
  if (object === 0) return undefined
  const ticket = ticketIn(capability)
  if (object === objectOf(ticket)) return ticket
  throw new CardumenError('capability-refused', 'The capability does not name an object of the other system.')
}

function carrier(rights: number, caveats: readonly Caveat[]): Capability {
  const header = encodeHeader({ port: noPort, object: 0, generation: 0, rights, keyId: 0 })
  return withCaveats(Capability.fromHeader(header, new Uint8Array(tailBytes)), caveats)
}

/** It adds a caveat only if that changes something, since a capability has room for few. */
function narrowed(capability: Capability, rights: number): Capability {
  return (capability.rights & ~rights) === 0 ? capability : capability.restrict({ rights })
}

function ticketIn(capability: Capability): Buffer {
  return Buffer.concat(caveatsOf(capability).flatMap((caveat) => (caveat.kind === 'ticket' ? [caveat.bytes] : [])))
}

/** Each ticket has an object number of its own, by which the partner can revoke its proxies. */
function objectOf(ticket: Buffer): number {
  return 1 + Number(hash('sha256', ticket, 'buffer').readBigUInt64BE() >> 12n)
}

function caveatsOf(capability: Capability): readonly Caveat[] {
  return Capability.partsOf(capability).caveats
}
