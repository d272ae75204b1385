/** Decides whether a process with a key may use a system, and encrypts a system that has no values yet. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { storedMembers } from '../../../kernel/membership.ts'
import { encryptedPrefixes, keyRingKey, keyVariable } from '../../../platform/encryption.ts'
import type { Engine, Entry } from '../../../platform/engine.ts'
import { carriedPrefix } from '../../../platform/staging.ts'
import { referencePrefix } from '../../contents/interface.ts'
import { encryptedEngine } from './encrypted-engine.ts'
import { copiesWithNewDataKey, KeyRing, ringRowOf, userKeyOf, writeRing } from './key-ring.ts'

/**
 * @param isConverter - true only for `cardumen encrypt`.
 * @throws CardumenError `encryption-key-wrong`, `encryption-pending`, `state-damaged`, `state-newer`.
 */
export function openEncrypted(stored: Engine, ring: Entry, key: string, isConverter = false): Engine {
  const row = ringRowOf(ring)
  const keyRing = new KeyRing(stored, row, userKeyOf(key))
  if (row.stage !== 'converting' || isConverter) return encryptedEngine(stored, keyRing)
  throw new CardumenError('encryption-pending', 'The values of the system are being encrypted.', {
    hint: 'Wait for "cardumen encrypt", or repeat it if it was interrupted.',
  })
}

/** Resolves to the key ring of a system that had none. @throws CardumenError `encryption-pending` if it is in use. */
export async function encryptIfUnused(engine: Engine, key: string): Promise<Entry> {
  if (await isUnused(engine)) await writeRing(engine, undefined, { copies: copiesWithNewDataKey([userKeyOf(key)]) })
  // Another process may have been first, and may have begun to use the system.
  const ring = await engine.get(keyRingKey)
  if (ring !== undefined) return ring
  throw new CardumenError(
    'encryption-pending',
    'This process has a key, but the system is in use without encryption.',
    {
      hint: `Stop its processes, and run "cardumen encrypt" once with ${keyVariable} set.`,
    },
  )
}

async function isUnused(engine: Engine): Promise<boolean> {
  const prefixes = [...encryptedPrefixes, carriedPrefix, referencePrefix]
  const found = await Promise.all([
    storedMembers(engine),
    engine.runs.find({}, { by: 'key', runsMax: 1 }),
    ...prefixes.map(async (prefix) => (await engine.list(prefix, { entriesMax: 1 })).entries),
  ])
  return found.every(({ length }) => length === 0) && ((await engine.staging?.lastPosition()) ?? 0) === 0
}
