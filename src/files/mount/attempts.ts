/** Finds out whether an attempt to store changes took effect, after its answer was lost or its mount was killed. */
import { recoverWith } from '../../base/cardumen-error.ts'
import { sortableNumber } from '../../base/sortable-number.ts'
import { type FileStat, rowNameOf } from '../storage/interface.ts'
import { decodeRemovedRow, removedPrefixOf } from '../../core/naming/directory/client.ts'
import { objectIn } from '../../core/naming/file-objects.ts'
import type { System } from '../../system/system.ts'
import type { Attempt, Facts } from './unsaved-changes.ts'
import type { FolderInode } from './inodes.ts'
import { includes, lineageOf, remembersSince } from './version-lineage.ts'

export function attemptOver(latest: FileStat): Attempt {
  const { file, stamps } = lineageOf(latest)
  return { name: latest.name, version: latest.version, file, lastStamp: stamps[0] }
}

/**
 * Returns a version that has the changes. The latest version remembers only its last few writers, and none if the file
 * was replaced. Beyond that, the rows that are kept for `undelete` tell which version followed the attempt's base.
 */
export async function versionWith(
  system: System,
  folder: FolderInode,
  { stamp, attempt }: Facts,
  latest: FileStat | undefined,
): Promise<FileStat | 'none' | 'unknown'> {
  if (latest !== undefined && includes(latest, stamp)) return latest
  if (!attempt || (latest !== undefined && remembersSince(latest, attempt))) return 'none'
  const { name, version } = attempt
  const prefix = removedPrefixOf(objectIn(folder.stored.capability), rowNameOf(name))
  const page = { after: prefix + sortableNumber(version - 1), entriesMax: 2 }
  const [base, next] = (await system.internals.member.engine.list(prefix, page)).entries.map(decodeRemovedRow)
  const capability = next?.row.capabilities[0]
  // The successor may have been renamed, or collected.
  if (base?.version !== version || next?.row.enteredMs !== base.removedMs || capability === undefined) return 'unknown'
  const successor = await folder.stored.files.stat(capability).catch(recoverWith(undefined, 'object-unknown'))
  if (successor?.kind !== 'file') return 'unknown'
  return includes(successor, stamp) ? { ...successor, name, version: next.version } : 'none'
}
