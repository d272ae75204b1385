/**
 * Reads a folder of this host that other programs may change at any time, and never anything outside it.
 *
 * Every entry is known by its real path, without symbolic links. A link is followed only if it ends inside the folder.
 * Since a part of a path can become a link later, the path is checked again after it has been opened.
 */
import { type BigIntStats, constants } from 'node:fs'
import { type FileHandle, lstat, open, opendir, readlink, realpath } from 'node:fs/promises'
import { dirname, join, sep } from 'node:path'
import process from 'node:process'
import { setTimeout } from 'node:timers/promises'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { pieceBytesMax } from '../../storage/interface.ts'
import { isStateFolder, leadsIntoState } from '../../../core/node/local/own-state.ts'

/** File systems take their times from a coarse clock: a second write within this time may leave no trace in them. */
const tickMs = 20

export interface HostEntry {
  readonly path: string
  readonly device: bigint
  readonly isFolder: boolean
  readonly sizeBytes: number
  readonly modifiedMs: number
  /** When the contents or attributes last changed, in microseconds. */
  readonly changedUs: number
  /** Differs after every change. */
  readonly stamp: string
}

export class HostFolder {
  readonly #root: string
  readonly #hidden: string

  /** Both paths must be real. @param hidden - the state folder. It and those of other systems count as outside. */
  constructor(root: string, hidden: string) {
    this.#root = root
    this.#hidden = hidden
  }

  /** Undefined unless the path leads to a regular file or a folder inside. @throws CardumenError `access-refused`. */
  async entryAt(given: string): Promise<HostEntry | undefined> {
    try {
      const path = await realpath(given)
      if (!isWithin(this.#root, path) || isWithin(this.#hidden, path)) return undefined
      if (isStateFolder(path, this.#hidden) || leadsIntoState(path, this.#root, this.#hidden)) return undefined
      const stats = await lstat(path, { bigint: true })
      return stats.isFile() || stats.isDirectory() ? entryOf(path, stats) : undefined
    } catch (error) {
      if (isAbsence(error)) return undefined
      throw failureOf(error)
    }
  }

  /** A link that cannot be followed is left out. A folder that cannot be searched fails, since it is not empty. */
  child(folder: HostEntry, name: string): Promise<HostEntry | undefined> {
    const path = join(folder.path, name)
    return this.entryAt(path).catch(async (error: unknown) => {
      const isLink = (await lstat(path).catch(() => undefined))?.isSymbolicLink() === true
      if (isLink && isCardumenError(error, 'access-refused')) return undefined
      throw error
    })
  }

  /**
   * The entry as it is now.
   * @throws CardumenError `object-unknown` if it is gone, or is a file that has changed; `disk-failed` for the root.
   */
  async current(entry: HostEntry): Promise<HostEntry> {
    const now = await this.entryAt(entry.path)
    if (entry.path === this.#root && (now?.isFolder !== true || (await isUnmounted(entry, now))))
      throw new CardumenError('disk-failed', 'The exported folder is missing on its host.', {
        hint: 'Mount its disk again, or stop the export.',
      })
    if (now?.path !== entry.path || !(entry.isFolder ? now.isFolder : now.stamp === entry.stamp)) throw changed()
    return now
  }

  /** In no order. The names are only candidates for `child`. */
  async *names(folder: HostEntry): AsyncGenerator<string> {
    try {
      for await (const { name } of await opendir(folder.path, { bufferSize: 1_024 })) yield name
    } catch (error) {
      throw failureOf(error)
    }
  }

  /** Checks after reading each piece, and before yielding it, that the file is still the one of `entry`. */
  async *read(entry: HostEntry, offset: number, sizeBytes: number): AsyncGenerator<Uint8Array> {
    try {
      // Without O_NONBLOCK, a pipe that has taken the file's place would block a thread.
      await using file = await open(entry.path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
      if ((await pathOfOpen(file, entry.path)) !== entry.path) throw changed()
      if (Math.abs(Date.now() - entry.changedUs / 1_000) < tickMs) await setTimeout(tickMs)
      await checkUnchanged(file, entry)
      const end = Math.min(entry.sizeBytes, offset + sizeBytes)
      for (let at = offset; at < end;) {
        const piece = new Uint8Array(Math.min(pieceBytesMax, end - at))
        const { bytesRead } = await file.read(piece, 0, piece.length, at)
        if (bytesRead === 0) throw changed()
        await checkUnchanged(file, entry)
        at += bytesRead
        yield piece.subarray(0, bytesRead)
      }
    } catch (error) {
      throw failureOf(error)
    }
  }
}

/** A disk that is unmounted leaves an empty folder of the disk around it. */
async function isUnmounted(before: HostEntry, now: HostEntry): Promise<boolean> {
  if (now.device === before.device) return false
  return now.device === (await lstat(dirname(now.path), { bigint: true }).catch(() => undefined))?.dev
}

function isWithin(folder: string, path: string): boolean {
  return path === folder || path.startsWith(folder.endsWith(sep) ? folder : folder + sep)
}

function entryOf(path: string, stats: BigIntStats): HostEntry {
  const { dev, ino, nlink, size, mtimeNs, ctimeNs } = stats
  return {
    path,
    device: dev,
    isFolder: stats.isDirectory(),
    sizeBytes: Number(size),
    modifiedMs: Number(stats.mtimeMs),
    changedUs: Math.max(1, Number(ctimeNs / 1_000n)),
    stamp: [dev, ino, nlink, size, mtimeNs, ctimeNs].join(),
  }
}

/** Only Linux tells where an open file is. Elsewhere the path is resolved once more. */
function pathOfOpen(file: FileHandle, path: string): Promise<string> {
  return process.platform === 'linux' ? readlink(`/proc/self/fd/${file.fd}`) : realpath(path)
}

async function checkUnchanged(file: FileHandle, { path, stamp }: HostEntry): Promise<void> {
  if (entryOf(path, await file.stat({ bigint: true })).stamp !== stamp) throw changed()
}

function changed(): CardumenError {
  return new CardumenError('object-unknown', 'The exported file or folder has changed or was removed on its host.', {
    hint: 'Look up its path again.',
  })
}

function isAbsence(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR', 'ELOOP', 'ENAMETOOLONG'].includes((error as NodeJS.ErrnoException).code ?? '')
}

/** Node's messages contain the path on the host, which callers must not learn. */
function failureOf(error: unknown): CardumenError {
  if (error instanceof CardumenError) return error
  if (isAbsence(error)) return changed()
  const { code = 'an unknown error' } = error as NodeJS.ErrnoException
  if (code === 'EACCES' || code === 'EPERM')
    return new CardumenError('access-refused', 'The user who exports the folder may not read this.')
  return new CardumenError('disk-failed', `The host of the exported folder could not read this: ${code}.`)
}
