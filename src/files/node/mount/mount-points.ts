/**
 * The local paths at which a person has the system's files. Stored files contain such paths, as a venv does, so that
 * person's programs get the same ones on every host.
 *
 * The owner of a folder can remove it even while another namespace has a mount on it, and put other files in its place.
 * So the files are never shown at a path that a stranger could have created.
 */
import { statSync } from 'node:fs'
import { lstat, mkdir, readdir, realpath, stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import process from 'node:process'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import { systemFolderOf } from '../../../core/node/local/mount-table.ts'
import { defaultMountPoint } from '../../../core/node/local/host-settings.ts'
import { defaultMountPointOf } from './default-path.ts'

const writableByAll = 0o002
const sticky = 0o1000
export const commonPathHint =
  'Have root create an empty folder on each machine, as with "sudo mkdir /shared", and choose it with "cardumen shell --mount-point /shared -c true".'

/** Resolves to the real path of an empty folder that no other user can replace. @throws CardumenError `option-invalid`. */
export async function checkedMountPoint(given: string): Promise<string> {
  // The mount creates this one itself.
  if (given === defaultMountPoint()) return given
  try {
    await mkdir(given, { recursive: true, mode: 0o755 })
    const path = await realpath(given)
    for (const folder of [...foldersDownTo(given), ...foldersDownTo(path)]) {
      const [{ uid }, { mode }] = await Promise.all([lstat(folder), stat(dirname(folder))])
      if (!isOwnOrRoot(uid)) throw new Error(`${folder} belongs to the user ${uid}, who could replace it`)
      if ((mode & (writableByAll | sticky)) === writableByAll) throw new Error(`every user could replace ${folder}`)
    }
    const mount = systemFolderOf(path, { isReal: true })
    if (mount !== undefined && mount.mountPoint !== path) throw new Error('it lies in a mount of the files')
    if (mount === undefined && (await readdir(path)).length > 0) throw new Error('it is not empty')
    return path
  } catch (cause) {
    throw new CardumenError('option-invalid', `The files cannot appear at ${given}: ${messageOf(cause)}.`, {
      hint: commonPathHint,
      cause,
    })
  }
}

/**
 * Creates those folders of a caller's path that any user could create, as in /tmp. Resolves to the reason if the path
 * is not safe to use. The caller may own it, and so may the user whose default path it is.
 */
export async function claimMountPoint(path: string, callerId: number | undefined): Promise<string | undefined> {
  for (const folder of foldersDownTo(path)) {
    const parent = await stat(dirname(folder)).catch(() => undefined)
    // The launcher creates the rest, if need be in the program's namespace only.
    if (parent === undefined) return undefined
    if ((parent.mode & writableByAll) === 0) continue
    await mkdir(folder, { mode: 0o755 }).catch(() => undefined)
    try {
      const { uid } = await lstat(folder)
      const isUsersDefault = `${folder}-`.startsWith(`${defaultMountPointOf(uid)}-`)
      if (!isOwnOrRoot(uid) && uid !== callerId && !isUsersDefault) return `${folder} belongs to the user ${uid}`
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'ENOENT' ? undefined : messageOf(error)
    }
  }
  return undefined
}

/** In a user namespace root has another number, which the owner of `/` shows. */
function isOwnOrRoot(userId: number): boolean {
  return userId === process.getuid?.() || userId === 0 || userId === statSync('/').uid
}

function foldersDownTo(given: string): string[] {
  const path = resolve(given)
  return path === dirname(path) ? [] : [...foldersDownTo(dirname(path)), path]
}
