/**
 * Writes the files and folders of `get` on this machine.
 *
 * A file is written beside its target, checked, synced and renamed, so the target is always the old file or the new one.
 * The partial file is named after the target and the contents, so that a later `get` of the same contents continues it.
 * Below the target that the user named, no symbolic link is followed: it could lead out of the target.
 */
import { hash, randomUUID } from 'node:crypto'
import { constants, type Stats } from 'node:fs'
import {
  access,
  type FileHandle,
  lstat,
  mkdir,
  open,
  readlink,
  realpath,
  rename,
  rm,
  stat,
  symlink,
} from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import { isProtected, protectedError } from '../../admin/protected-files.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Files, FileStat } from '../../files/storage/interface.ts'
import { forceHint } from '../shell/forcing.ts'
import { isSystemError, wrongKind } from '../shell/print-failure.ts'
import { pathWithin } from '../../admin/path-text.ts'
import { hashOf } from './local-reading.ts'
import { continuedBytesMin, type FileJob, type Outcome } from './file-transfer.ts'

type Job = FileJob<FileStat>

const { O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_RDONLY, O_RDWR, W_OK } = constants
const pathBytesMax = 4_096

/** The owner gets all permissions, since the folder is about to be filled. */
export async function makeLocalFolder(path: string, isNamed: boolean, mode = 0o777): Promise<void> {
  const present = await presentAt(path, isNamed)
  if (present === undefined) {
    if (isNamed) await mkdir(dirname(path), { recursive: true })
    await mkdir(path, { recursive: isNamed, mode: mode | 0o700 })
  } else if (present.isSymbolicLink()) throw wrongKind(path, 'a symbolic link, and nothing is written through it')
  else if (!present.isDirectory()) throw new CardumenError('not-a-directory', `${path} exists and is not a folder.`)
}

export async function presentAt(path: string, followsLinks: boolean): Promise<Stats | undefined> {
  try {
    return await (followsLinks ? stat : lstat)(path)
  } catch (error) {
    if (isSystemError(error) && error.code === 'ENOENT') return undefined
    throw error
  }
}

export async function download(files: Files, job: Job, isForced = false): Promise<Outcome> {
  const { file, target, isTargetNamed } = job
  const facts = { sizeBytes: file.sizeBytes, digest: file.digest }
  try {
    if (file.isSymbolicLink === true) return { ...facts, isUnchanged: await writeLink(files, job, isForced) }
    const present = await presentAt(target, isTargetNamed)
    if (present === undefined) return { ...facts, continuedBytes: await replace(files, job, target, undefined) }
    if (present.isDirectory()) throw wrongKind(target, 'a folder, not a file')
    if (isTargetNamed && !present.isFile()) {
      // A device or a pipe, such as /dev/null, must not be replaced.
      await using handle = await open(target, 'w')
      for await (const piece of files.stream(file.capability, { signal: job.signal })) await handle.writeFile(piece)
      return facts
    }
    const path = isTargetNamed ? await realpath(target) : target
    if (await isSame(job, path, present)) return { ...facts, isUnchanged: true }
    if (!isForced) await checkWritable(target, present)
    return { ...facts, continuedBytes: await replace(files, job, path, present.isFile() ? present.mode : undefined) }
  } catch (error) {
    // Name the target in the error, which would otherwise name the partial file, or no file at all.
    throw isSystemError(error) ? Object.assign(error, { path: target }) : error
  }
}

/** A rename would replace even a file that `cp` cannot open. Root can open any, so the mode counts too. */
async function checkWritable(path: string, present: Stats): Promise<void> {
  if (!present.isFile()) return
  const isRefused = await access(path, W_OK).then(
    () => false,
    (error: unknown) => isSystemError(error) && error.code === 'EACCES',
  )
  if (isRefused || isProtected(present)) throw protectedError(path, forceHint)
}

/** Resolves to true if the link is there already. */
async function writeLink(files: Files, job: Job, isForced: boolean): Promise<boolean> {
  const { file, target, isTargetNamed, signal } = job
  const bytes = Buffer.from(await files.read(file.capability, { sizeBytes: pathBytesMax, signal }))
  if (bytes.includes(0)) throw wrongKind(target, 'a symbolic link whose target is not a valid path, and was left out')
  const present = await presentAt(target, false)
  if (present?.isSymbolicLink() === true) {
    if (bytes.equals(await readlink(target, 'buffer'))) return true
    // A link that the user names, such as /dev/stdout, stands for what it leads to.
    if (isTargetNamed) throw wrongKind(target, 'another symbolic link', 'Remove it first.')
  } else if (present?.isFile() === false) throw wrongKind(target, 'not a file, so a symbolic link cannot replace it')
  if (present !== undefined && !isForced) await checkWritable(target, present)
  const partial = pathWithin(dirname(target), `.cardumen-${randomUUID()}.part`)
  await symlink(bytes, partial)
  try {
    await rename(partial, target)
  } finally {
    await rm(partial, { force: true })
  }
  return false
}

/** The executable bit is never taken away, since older records of files do not store it. */
function permissionsFor({ isExecutable }: FileStat, mode: number): number {
  const isMissing = isExecutable === true && (mode & 0o100) === 0
  return (mode & 0o777) | (isMissing ? (mode & 0o444) >> 2 : 0)
}

/** Compares the contents. If they are the same, it also corrects the modification time and the executable bit. */
async function isSame(job: Job, path: string, present: Stats): Promise<boolean> {
  const { sizeBytes, digest, modifiedMs } = job.file
  if (!present.isFile() || present.size !== sizeBytes || digest === undefined) return false
  await using handle = await open(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
  if ((await hashOf(handle, sizeBytes, job)).digest('hex') !== digest) return false
  if (Math.abs(present.mtimeMs - modifiedMs) >= 1) await setTime(handle, modifiedMs)
  const permissions = permissionsFor(job.file, present.mode)
  if (permissions !== (present.mode & 0o777)) await handle.chmod(permissions)
  return true
}

/** Resolves to the number of bytes that an earlier command had written. A replaced file keeps its permissions. */
async function replace(files: Files, job: Job, path: string, mode: number | undefined): Promise<number> {
  const { digest, sizeBytes, modifiedMs } = job.file
  const isContinuable = digest !== undefined && sizeBytes >= continuedBytesMin
  const key = isContinuable ? `${basename(path)}/${digest}` : randomUUID()
  const name = `.cardumen-${hash('sha256', key).slice(0, 24)}.part`
  const partial = pathWithin(dirname(path), name)
  // The umask applies to a new file, as with cp. Its owner must be able to continue the partial file.
  const wanted = job.file.mode ?? 0o666
  await using handle = await open(partial, O_RDWR | O_CREAT | O_NOFOLLOW, mode === undefined ? wanted | 0o600 : 0o600)
  try {
    let continuedBytes = isContinuable ? Math.min((await handle.stat()).size, sizeBytes) : 0
    if (!(await fill(files, job, handle, continuedBytes))) {
      if (continuedBytes === 0 || !(await fill(files, job, handle, 0)))
        throw new CardumenError('content-missing', `${job.source} arrived with other contents than its SHA-256 names.`)
      continuedBytes = 0
    }
    if (mode !== undefined || job.file.mode !== undefined || job.file.isExecutable === true)
      await handle.chmod(permissionsFor(job.file, mode ?? (await handle.stat()).mode & wanted))
    await setTime(handle, modifiedMs)
    await handle.sync()
    await rename(partial, path)
    return continuedBytes
  } catch (error) {
    // If the local disk failed or is full, its space is given back.
    if (!isContinuable || isSystemError(error)) await rm(partial, { force: true })
    throw error
  }
}

/** Writes the file from `start` on, and says whether the whole has the right SHA-256. */
async function fill(files: Files, job: Job, handle: FileHandle, start: number): Promise<boolean> {
  const { file, signal } = job
  const running = await hashOf(handle, start, job)
  let position = start
  for await (const piece of files.stream(file.capability, { offset: start, signal })) {
    signal.throwIfAborted()
    running.update(piece)
    for (let at = 0; at < piece.length;)
      at += (await handle.write(piece, at, piece.length - at, position + at)).bytesWritten
    position += piece.length
    job.onProgress(position)
  }
  if (start > 0) await handle.truncate(position)
  return file.digest === undefined || running.digest('hex') === file.digest
}

function setTime(handle: FileHandle, modifiedMs: number): Promise<void> {
  // The time is passed on as a fraction of seconds, which could otherwise be rounded down to the millisecond before.
  return handle.utimes(new Date(), String((modifiedMs + 0.002) / 1_000))
}
