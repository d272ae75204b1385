/**
 * The capabilities of detached programs after `cardumen rekey`. A run's arguments cannot be rewritten, so they keep the old
 * ones, and a supervisor exchanges those before each attempt.
 *
 *     reissued/SHA-256    for the capability with that hash, the one with the same restrictions under the current key
 *
 * This gives nothing to the holder of a leaked capability: only a member can read these rows, and it can read the root too.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { Engine } from '../../platform/engine.ts'
import { isOfReplacedKey, withCurrentRoot } from '../../core/naming/directory/client.ts'
import { type CapabilitySet, capabilitySet, rootName } from '../../core/naming/environment.ts'
import type { System } from '../../system/system.ts'

export const reissuedPrefix = 'reissued/'

/** No host can start the program. The keys were changed without reissuing its root, such as on a host that lacked its arguments. */
export class ReplacedRootError extends Error {}

export function reissuedKeyOf(capability: Capability): string {
  return reissuedPrefix + sha256(Capability.toBytes(capability)).toHex()
}

/**
 * What a program gets for the capabilities that it was submitted with, after any revocation of the root or change of keys.
 * @throws ReplacedRootError
 */
export async function currentCapabilities(system: System, submitted: CapabilitySet): Promise<CapabilitySet> {
  const { engine } = system.internals.member
  const current = system.environment[rootName]
  const keyIdOf = (root: Capability | undefined): number | undefined => root && Capability.partsOf(root).keyId
  // A change of keys is one of all keys, so the usual program needs no read.
  if (current !== undefined && keyIdOf(submitted[rootName]) === keyIdOf(current))
    return withCurrentRoot(submitted, current)
  const reissued = await reissuedOf(engine, submitted)
  if (!(await isOfReplacedKey(engine, reissued[rootName]))) return withCurrentRoot(reissued, current)
  throw new ReplacedRootError(
    '"cardumen rekey" has ended the root of this program. Submit it again with "cardumen exec".',
  )
}

export async function reissuedOf(engine: Engine, submitted: CapabilitySet): Promise<CapabilitySet> {
  const entries = Object.entries(submitted).map(async ([name, capability]) => {
    const row = await engine.get(reissuedKeyOf(capability))
    return [name, (row && Capability.fromBytes(row.value)) ?? capability] as const
  })
  return capabilitySet(Object.fromEntries(await Promise.all(entries)))
}
