/**
 * Each user's path in /tmp, which stored files, venvs and queued programs may contain.
 *
 * A script that cleans up /tmp deletes the files of a mount that lies there, but it does not follow a symbolic link. So
 * the path is a link to the mount point.
 */
import { existsSync, lstatSync, readdirSync, readlinkSync, rmdirSync, symlinkSync, unlinkSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import process from 'node:process'
import { attempt } from '../../../base/thrown.ts'
import { mountedFolders, systemFolderOf } from '../../../core/node/local/mount-table.ts'

/** A mount that was killed may have left such a file in the folder. */
const holdName = /^\.held-by-(\d+)-/

export function defaultMountPointOf(userId: number | undefined): string {
  return `/tmp/cardumen-files-${userId}`
}

/** This user's. There is a second choice, because another user's member may have created the first for a program. */
export function ownDefaultPaths(): readonly [usual: string, second: string] {
  const usual = defaultMountPointOf(process.getuid?.())
  return [usual, `${usual}-${hostname()}`]
}

export function isDefaultPath(path: string): boolean {
  return /^\/tmp\/cardumen-files-\d+(-[^/]+)?$/.test(path)
}

export function isInTmp(path: string): boolean {
  return path.startsWith('/tmp/')
}

/** Undefined unless the path is a link. */
export function targetOf(path: string): string | undefined {
  return attempt(() => readlinkSync(path))
}

/** Makes the path a link, unless that would replace something of another user, or a folder that is in use. */
export function putLink(path: string, target: string): void {
  if (systemFolderOf(path, { isReal: true }) !== undefined || targetOf(path) === target) return
  removeOwnLink(path)
  if (isOwn(path) && !isInUse(path)) attempt(() => rmdirSync(path))
  attempt(() => symlinkSync(target, path))
}

/** Links this user's default paths to the mount point, and returns those that stored files may contain. */
export function linkOwnPaths(chosen: string): string[] {
  const [usual, second] = ownDefaultPaths()
  const paths = isOwn(second) ? [usual, second] : [usual]
  for (const path of paths) putLink(path, chosen)
  return paths
}

export function removeOwnLink(path: string): void {
  if (targetOf(path) !== undefined && isOwn(path)) attempt(() => unlinkSync(path))
}

/** Linux lets a folder be removed while another namespace has a mount on it, and detaches that mount. */
function isInUse(folder: string): boolean {
  dropEndedHolds(folder)
  if (attempt(() => readdirSync(folder))?.length !== 0) return true
  return readdirSync('/proc').some((name) => /^\d+$/.test(name) && mountedFolders(name).includes(folder))
}

export function isHold(name: string): boolean {
  return holdName.test(name)
}

function dropEndedHolds(folder: string): void {
  for (const name of attempt(() => readdirSync(folder)) ?? []) {
    const [, pid] = holdName.exec(name) ?? []
    if (pid !== undefined && !existsSync(`/proc/${pid}`)) attempt(() => unlinkSync(join(folder, name)))
  }
}

export function isOwn(path: string): boolean {
  return attempt(() => lstatSync(path).uid === process.getuid?.()) === true
}
