/**
 * The properties of a capability, for people and for scripts. None of them can be used to open the object: only `--text`
 * prints the text of a capability.
 */
import { Capability } from '../kernel/capabilities/capability.ts'
import { rightsText } from '../kernel/capabilities/rights.ts'
import type { Directory } from '../core/naming/directory/client.ts'

export interface CapabilityFacts {
  readonly port: string
  readonly object: number
  readonly generation: number
  readonly rights: string
  /** Absent if all operations are allowed. */
  readonly operations?: readonly string[]
  /** ISO 8601. Absent if it never expires. */
  readonly expiresAt?: string
  /** Public keys. A capability that is bound to two different keys cannot be used by any member. */
  readonly holders?: readonly string[]
  readonly caveats: number
  readonly branch: string
}

/** The root is a special case, because it has no row. */
export async function capabilitiesAt(directory: Directory, path: string): Promise<readonly Capability[]> {
  return path === '/' ? [directory.capability] : (await directory.lookup(path)).capabilities
}

/** A short name of an object, as the audit shows it: the start of its server's port, and its number. */
export function objectLabel({ port, object }: { readonly port?: string; readonly object?: number }): string {
  return `${port?.slice(0, 6) ?? ''}${object === undefined ? '' : `:${object}`}`
}

export function factsOf(capability: Capability): CapabilityFacts {
  const { port, object, generation, caveats } = Capability.partsOf(capability)
  const lists = caveats.flatMap((caveat) => (caveat.kind === 'operations' ? [caveat.names] : []))
  const holders = caveats.flatMap((caveat) => (caveat.kind === 'holder' ? [caveat.publicKey.toHex()] : []))
  const { expiresAtMs } = capability
  return {
    port,
    object,
    generation,
    rights: rightsText(capability.rights),
    ...(lists.length > 0 && { operations: inAll(lists) }),
    ...(expiresAtMs !== undefined && { expiresAt: isoTime(expiresAtMs) }),
    ...(holders.length > 0 && { holders: [...new Set(holders)] }),
    caveats: caveats.length,
    branch: capability.branch,
  }
}

function inAll([first = [], ...others]: readonly (readonly string[])[]): readonly string[] {
  return first.filter((name) => others.every((list) => list.includes(name)))
}

/** Handles times that are later than a Date can represent. */
function isoTime(atMs: number): string {
  const date = new Date(atMs)
  return Number.isNaN(date.getTime()) ? 'after the year 275760' : date.toISOString()
}
