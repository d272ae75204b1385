/**
 * Tells the files that went with a folder from those that had been discarded before it.
 *
 * A recursive removal notes the revision at which it began. But a program may also remove a tree one name at a time. Without
 * a note, the removal is taken to be the last series in the folder's tree without a pause, and without a write to one of its
 * names.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Member } from '../../../kernel/member.ts'
import { objectIn } from '../../../core/naming/file-objects.ts'
import { putFolderRow } from './rows.ts'

export const pauseMsMin = 2_000

export interface Lifetime {
  readonly enteredMs: number
  readonly removedMs: number
}

/**
 * A name that was removed before the result counts as discarded.
 * @param rows - the last row of each name in the folder's tree.
 */
export function removalBeganMs(folderRemovedMs: number, rows: readonly Lifetime[]): number {
  const writtenMs = rows.reduce((latest, { enteredMs }) => Math.max(latest, enteredMs), -Infinity)
  let beganMs = folderRemovedMs
  for (const { removedMs } of rows.toSorted((left, right) => right.removedMs - left.removedMs)) {
    if (removedMs < writtenMs || beganMs - removedMs >= pauseMsMin) break
    beganMs = Math.min(beganMs, removedMs)
  }
  return beganMs
}

/** Call it after the removal, which has succeeded even if this fails. */
export async function noteRemoval(member: Member, folder: Capability, afterRevision: number): Promise<void> {
  await member.engine
    .transact({ then: [putFolderRow('removal', objectIn(folder), { afterRevision })] })
    .catch(reportAs(member, 'note the removal of a folder', [...engineOutage, 'disk-full']))
}
