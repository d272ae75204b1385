/**
 * Replaces the user's key while the system runs.
 *
 *     add the new key → restart each process with it → remove the old key
 *
 * Both changes are refused while a live member has a key that would no longer open the ring.
 */
import { CardumenError } from '../../../../base/cardumen-error.ts'
import { membersWithoutKeys } from '../../../../kernel/membership.ts'
import { keyRingKey, keyVariable } from '../../../../platform/encryption.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { keyIdOf } from '../../../../core/node/encryption/cipher.ts'
import {
  copiesWithNewDataKey,
  dataKeysIn,
  keyNameOf,
  keyNamesOf,
  type RingRow,
  ringRowOf,
  userKeyOf,
  writeRing,
} from '../../../../core/node/encryption/key-ring.ts'
import { auditWrite } from '../audit-write.ts'
import { ofLivingHolders, type OnWait } from '../living-holders.ts'

const namesShownMax = 8

/** Lets both keys open the system. It can be repeated. @throws CardumenError `encryption-pending`, `state-in-use`. */
export function addKey(engine: Engine, ownKey: string, newKey: string, onWait?: OnWait): Promise<RingRow> {
  const [own, next] = [userKeyOf(ownKey), userKeyOf(newKey)]
  return changeRing(engine, onWait, (row) => {
    if (keyNamesOf(row).includes(keyNameOf(next.id))) return row
    if (row.copies.length === 1) return { ...row, copies: copiesWithNewDataKey([own, next], dataKeysIn(row, own)) }
    throw new CardumenError('state-in-use', `The system already has the two keys ${keyNamesOf(row).join(' and ')}.`, {
      hint: `Finish that rotation first: run "cardumen encrypt --remove-other-key" with the key that stays in ${keyVariable}.`,
    })
  })
}

/** Afterwards only this key opens the system. @throws CardumenError `encryption-pending`, `state-in-use`. */
export function removeOtherKey(engine: Engine, ownKey: string, onWait?: OnWait): Promise<RingRow> {
  const own = userKeyOf(ownKey)
  return changeRing(engine, onWait, (row) => {
    dataKeysIn(row, own)
    return row.copies.length === 1 ? row : { ...row, copies: row.copies.filter((copy) => keyIdOf(copy) === own.id) }
  })
}

async function changeRing(engine: Engine, onWait: OnWait, change: (row: RingRow) => RingRow): Promise<RingRow> {
  for (;;) {
    const entry = await engine.get(keyRingKey)
    if (entry === undefined)
      throw new CardumenError('encryption-pending', 'The system is not encrypted, so it has no key to replace.', {
        hint: 'Run "cardumen encrypt" without an option.',
      })
    const row = ringRowOf(entry)
    const next = change(row)
    if (next === row) return row
    await checkMembersHave(engine, keyNamesOf(next), onWait)
    const [before, after] = [new Set(keyNamesOf(row)), new Set(keyNamesOf(next))]
    const name = `encryption key ${[...before.symmetricDifference(after)].join(' ')}`
    const audit = auditWrite(engine, 'encrypt', entry.revision, {
      what: after.size > before.size ? 'created' : 'revoked',
      name,
    })
    if (await writeRing(engine, entry, next, [audit])) return next
  }
}

async function checkMembersHave(engine: Engine, keyNames: readonly string[], onWait: OnWait): Promise<void> {
  const names = await ofLivingHolders(engine, () => membersWithoutKeys(engine, keyNames), onWait)
  if (names.length === 0) return
  const more = names.length > namesShownMax ? `, and ${names.length - namesShownMax} more` : ''
  const shown = names.slice(0, namesShownMax).join(', ') + more
  throw new CardumenError(
    'state-in-use',
    `These members still have another key than ${keyNames.join(' or ')}: ${shown}.`,
    {
      hint: 'Restart them with the key that stays, and repeat this command. A member that has died counts until its lease expires.',
    },
  )
}
