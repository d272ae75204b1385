/** What `stat` shows of an inode. */
import { hasRights, rights } from '../../kernel/capabilities/rights.ts'
import { usedBytesOf } from './holes.ts'
import { type Inode, sizeOf } from './inodes.ts'
import { fileTypes } from './interface.ts'
import { isSpecial, typeOf } from './special-files.ts'

export interface Attributes {
  /** With the type bits. */
  readonly mode: number
  readonly linkCount: number
  readonly sizeBytes: number
  readonly usedBytes: number
  readonly modifiedMs: number
  readonly changedMs: number
}

export function attributesOf(inode: Inode): Attributes {
  const hasBytes = inode.kind === 'file' && !isSpecial(inode.stored)
  const times = inode.kind === 'folder' ? inode.stored.times.latest : undefined
  return {
    mode: modeOf(inode),
    linkCount: linkCountOf(inode),
    sizeBytes: hasBytes ? sizeOf(inode) : 0,
    usedBytes: hasBytes ? usedBytesOf(inode) : 0,
    // The fraction of a folder's time tells changes within one millisecond apart.
    modifiedMs: times?.modifiedMs ?? Math.floor(inode.modifiedMs),
    changedMs: Math.max(inode.changedMs, times?.changedMs ?? times?.modifiedMs ?? 0),
  }
}

/** A folder's count of 1 tells `find` that it cannot infer the number of subfolders. */
function linkCountOf(inode: Inode): number {
  if (inode.kind !== 'file') return 1
  return inode.parent === undefined ? 0 : (inode.links?.length ?? 1)
}

/** A new version of a file changes its name's row, so the folder decides. */
export function isWritable(inode: Inode): boolean {
  const folder = inode.kind === 'folder' ? inode : inode.parent
  return folder === undefined ? inode.kind === 'file' : hasRights(folder.stored.capability.rights, rights.modify)
}

function modeOf(inode: Inode): number {
  const access = isWritable(inode) ? 0o644 : 0o444
  if (inode.kind === 'other') return fileTypes.socket | access
  if (inode.kind === 'status' && inode.path.length > 1) return fileTypes.file | access
  if (inode.kind === 'status') return fileTypes.folder | access | 0o111
  const type = inode.kind === 'file' ? typeOf(inode.stored) : fileTypes.folder
  if (type === fileTypes.symbolicLink) return type | 0o777
  return type | (isWritable(inode) ? inode.mode : inode.mode & ~0o222)
}
