/**
 * The rows by which servers are found: `port/<port>` holds the address of a port, `name/<name>/<port>` one server of a
 * name.
 *
 *   port/<port>          address proof kept|drawn serial
 *   name/<name>/<port>   capability address proof kept|drawn serial
 *
 * Anyone who can write to the engine can write a row, but cannot forge the proof in it (`port-proof.ts`): readers check
 * it before they send anything there. `kept` means that the port outlives its server's process, or has moved before,
 * so it may come back after it vanishes. The serial number distinguishes servers that one member has run on the same
 * port. These are pure functions; `server-entries.ts` writes the rows.
 */
import { fromHex } from '../../base/bytes.ts'
import { type Address, memberOf, type Port } from '../../base/identifiers.ts'
import { isName } from '../../base/name.ts'
import { fromUtf8, toUtf8 } from '../../base/text.ts'
import type { Operation } from '../../platform/engine.ts'
import { Capability } from '../capabilities/capability.ts'
import { portProofBytes } from './port-proof.ts'

export const namePrefix = 'name/'
export const inUsePrefix = `${namePrefix}:`
export const portPrefix = 'port/'
const lifetimes = ['drawn', 'kept'] as const

export interface PortRow {
  readonly address: Address
  /** Not yet checked. */
  readonly proof: Uint8Array
  readonly isKept: boolean
  readonly serial: number
}

export interface NameRow extends PortRow {
  readonly capability: Capability
}

export function portKeyOf(port: Port): string {
  return portPrefix + port
}

/** The row that allows another member to take the port over (`port-moves.ts`). */
export function ticketKeyOf(port: Port): string {
  return `move/${port}`
}

export function nameKeyOf(name: string, port: Port): string {
  return `${namePrefix}${name}/${port}`
}

/**
 * Records for good that the system uses a feature. The row lies among the names, which every member follows anyway, so
 * a system that never uses the feature needs no read and no watch for it. No name contains a colon.
 */
export function inUseMark(feature: string): Operation {
  return { kind: 'put', key: inUsePrefix + feature, value: new Uint8Array(0) }
}

export function encodePortRow({ address, proof, isKept, serial }: PortRow): Uint8Array {
  return toUtf8(`${address} ${proof.toHex()} ${lifetimes[isKept ? 1 : 0]} ${serial}`)
}

export function encodeNameRow(row: NameRow): Uint8Array {
  return toUtf8(`${Capability.toBytes(row.capability).toHex()} ${fromUtf8(encodePortRow(row)) ?? ''}`)
}

/** Returns undefined if the value is not a valid port row. */
export function decodePortRow(value: Uint8Array): PortRow | undefined {
  return portRowOf((fromUtf8(value) ?? '').split(' '))
}

export function decodeNameRow(value: Uint8Array): NameRow | undefined {
  const [hex = '', ...rest] = (fromUtf8(value) ?? '').split(' ')
  const bytes = fromHex(hex)
  const capability = bytes && Capability.fromBytes(bytes)
  const row = portRowOf(rest)
  return capability && row && { capability, ...row }
}

function portRowOf(parts: readonly string[]): PortRow | undefined {
  const [address = '', hex = '', lifetime = '', number = ''] = parts
  const proof = hex.length === portProofBytes * 2 ? fromHex(hex) : undefined
  const known: readonly string[] = lifetimes
  if (parts.length !== 4 || proof === undefined || !known.includes(lifetime) || !/^\d{1,15}$/.test(number))
    return undefined
  if (!/#\d{1,15}$/.test(address) || !isName(memberOf(address as Address))) return undefined
  return { address: address as Address, proof, isKept: lifetime === 'kept', serial: Number(number) }
}
