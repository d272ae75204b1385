/**
 * Tells the members of a backup from members that have crashed. After a restore both are gone and have left work behind, but the
 * former were alive at the backup, so their work must not pay for a crash.
 *
 * A backup lists them in one of its rows. An older backup lists none, so all count as crashed.
 */
import { type Address, incarnationOf } from '../../base/identifiers.ts'
import { attempt } from '../../base/thrown.ts'
import { incarnationInRow } from '../../kernel/membership.ts'
import type { Engine } from '../../platform/engine.ts'
import { decodeRow, encodeRow } from '../store/row-formats.ts'

export const backupMembersKey = 'backup-members'
const livesMax = 4_096

/**
 * @param memberValues - of the rows of the live members.
 * @param earlier - the value that the system has from its own restore. Those members may still own work.
 */
export function backupMembersValue(memberValues: readonly Uint8Array[], earlier: Uint8Array | undefined): Uint8Array {
  const live = memberValues.map(incarnationInRow)
  const lives = new Set([...livesIn(earlier), ...live.filter((life) => life !== undefined)])
  return encodeRow({ lives: [...lives].slice(-livesMax) })
}

/** Whether the member was alive at a backup from which the system has been restored. */
export async function isMemberOfBackup(engine: Pick<Engine, 'get'>, member: Address): Promise<boolean> {
  return livesIn((await engine.get(backupMembersKey))?.value).includes(incarnationOf(member))
}

function livesIn(value: Uint8Array | undefined): readonly number[] {
  return (
    (value &&
      attempt(() => (decodeRow({ key: backupMembersKey, value }) as { readonly lives: readonly number[] }).lives)) ??
    []
  )
}
