/** Narrows and revokes capabilities as a person asks for it, in `cardumen cap` and in the console. */
import { InvalidArgumentError } from 'commander'
import { CardumenError } from '../base/cardumen-error.ts'
import { Capability, type Restriction } from '../kernel/capabilities/capability.ts'
import { hasRights, rights, rightsText } from '../kernel/capabilities/rights.ts'
import type { Directory } from '../core/naming/directory/client.ts'
import type { System } from '../system/system.ts'
import { usageError } from './errors.ts'
import { parseRights } from './rights-text.ts'
import { parseDuration } from './units.ts'

export interface GivenRestriction {
  readonly rights?: string | undefined
  readonly operations?: string | undefined
  /** Milliseconds since 1970. */
  readonly expires?: number | undefined
}

export const expiryAdvice = 'Give a time from now such as 30m, 2h or 7d, or a future date such as 2030-01-31.'

/** @throws CardumenError `option-invalid`. */
export function restrictionOf({ rights: names, operations, expires }: GivenRestriction): Restriction {
  if (names === undefined && operations === undefined && expires === undefined)
    throw usageError('Nothing to restrict: give --rights, --operations or --expires.')
  return {
    ...(names !== undefined && { rights: parseRights(names) }),
    ...(operations !== undefined && { operations: operations.split(/[,\s]+/).filter((name) => name !== '') }),
    ...(expires !== undefined && { expiresAtMs: expires }),
  }
}

/** Converts a time from now, such as `2h`, or a future date to milliseconds since 1970. Undefined for anything else. */
export function parseExpiry(text: string): number | undefined {
  const nowMs = Date.now()
  const span = parseDuration(text)
  if (span !== undefined) return nowMs + span
  const atMs = /^\d{4}-\d{2}-\d{2}(?:$|T)/.test(text) ? Date.parse(text) : Number.NaN
  return atMs > nowMs ? atMs : undefined
}

export function expiryArgument(text: string): number {
  const atMs = parseExpiry(text)
  if (atMs !== undefined) return atMs
  throw new InvalidArgumentError(expiryAdvice)
}

/** A name may have several servers; only the one that issued the child is asked. */
export async function revokeChild(system: System, among: readonly Capability[], child: Capability): Promise<void> {
  const parent = among.find((each) => Capability.portOf(each) === Capability.portOf(child))
  if (parent === undefined) throw usageError('The capability to revoke belongs to another server than the target.')
  await system.standard(parent).revoke({ capability: child })
}

/**
 * Revokes all capabilities of a row's objects, and enters the new ones in their place.
 * @param seen - the version that the row must still have.
 */
export async function revokeRow(
  system: System,
  directory: Directory,
  path: string,
  seen?: number,
): Promise<readonly Capability[]> {
  const { capabilities, version } = await directory.lookup(path)
  // The look-up has applied the masks, so the next step could narrow the row for all its users.
  const weak = capabilities.find((each) => !hasRights(each.rights, rights.admin))
  if (weak !== undefined)
    throw new CardumenError(
      'right-missing',
      `Revoking all capabilities of ${path} needs the right admin; you have ${rightsText(weak.rights)}.`,
    )
  // Replaces the row with itself first: without the right to change it, this fails before anything is lost.
  const expected = await directory.replace(path, capabilities, { expected: seen ?? version })
  const fresh = await revokeEach(system, capabilities)
  await directory.replace(path, fresh, { expected })
  return fresh
}

export async function revokeEach(system: System, capabilities: readonly Capability[]): Promise<readonly Capability[]> {
  const fresh: Capability[] = []
  for (const each of capabilities) fresh.push(await system.revoke(each))
  return fresh
}
