/**
 * Pipes and sockets. As on NFS, only their names are shared: the kernel carries the data, within one mount.
 *
 * Each is stored as a symbolic link to a path that cannot exist. So every reader preserves it, and none takes it for an
 * empty file.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { toUtf8 } from '../../base/text.ts'
import type { FileStat } from '../storage/interface.ts'
import { fileTypes } from './interface.ts'

/** The stored target, by the type bits of a mode. */
export const specialTargets: ReadonlyMap<number, string> = new Map([
  [fileTypes.pipe, '/dev/null/cardumen-pipe'],
  [fileTypes.socket, '/dev/null/cardumen-socket'],
])

const typesByDigest = new Map(Array.from(specialTargets, ([type, target]) => [sha256(toUtf8(target)).toHex(), type]))

export function typeOf({ isSymbolicLink, digest = '' }: FileStat): number {
  return isSymbolicLink === true ? (typesByDigest.get(digest) ?? fileTypes.symbolicLink) : fileTypes.file
}

export function isSpecial(stat: FileStat): boolean {
  return specialTargets.has(typeOf(stat))
}
