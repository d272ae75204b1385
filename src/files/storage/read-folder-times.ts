/** The time that mounts show for a folder. It is in the directory's head, which every change of a name rewrites. */
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { Member } from '../../kernel/member.ts'
import type { Entry } from '../../platform/engine.ts'
import { decodeHead, headKeyOf } from '../../core/naming/directory/client.ts'
import type { Written } from '../../core/naming/directory/interface.ts'
import { objectIn } from '../../core/naming/file-objects.ts'

/** A folder has no times until its first change. */
export interface FolderHead extends Written {
  /** The number of its rows. Undefined if it was destroyed. */
  readonly count: number | undefined
}

export async function readFolderTimes({ engine }: Member, folder: Capability): Promise<FolderHead> {
  return folderHeadOf(await engine.get(headKeyOf(objectIn(folder))))
}

export function folderHeadOf(entry: Entry | undefined): FolderHead {
  const { modifiedMs, changedMs, count } = entry === undefined ? {} : decodeHead(entry)
  return { times: { modifiedMs, changedMs }, version: entry?.revision, count }
}
