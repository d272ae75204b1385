/**
 * The folder for a system's Unix sockets: a short path that only its user can access.
 *
 * The path of a Unix socket must be shorter than about 100 bytes, and the path of the state folder may be long. So the
 * sockets are in a separate folder, named after a hash of the state folder's path. It is created with mode 0700; an
 * existing one is used only if it is a real directory of this user that no other user can enter.
 *
 * Without a runtime folder, `/dev/shm` is used, because services often see a different `/tmp` than other processes
 * (systemd's `PrivateTmp`). Any of these folders may be deleted while a listener is using it, by a logout or by a
 * cleanup of old files; `keepSocket` detects that.
 *
 * Windows has named pipes instead. They have no files, and by default only their user and administrators can write to them.
 */
import { hash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { lstat, mkdir, readdir, realpath, stat, unlink } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { CardumenError } from '../base/cardumen-error.ts'

/** `sun_path` has 104 bytes on macOS and 108 on Linux, the last of them zero. */
export const socketPathBytesMax = 103
const hashDigits = 16
/** Length of the longest name in the folder: `/`, the hash of a listener's name, `.sock`. */
const nameBytes = 1 + hashDigits + 5
/** A younger socket may belong to a listener that is about to listen. */
const staleAgeMsMin = 10_000
const probeTimeoutMs = 500
/** Interval between two checks that a socket still exists. */
const pollMs = 1_000
const sharedMemory = '/dev/shm'

export const hasSocketFiles = process.platform !== 'win32'
export const pipePrefix = '\\\\.\\pipe\\cardumen-'

/**
 * Creates and checks the socket folder for the system in this state folder, and returns its path.
 * @param runtime - with '', a service and a login of the same user get the same folder.
 * @throws CardumenError `state-unwritable`
 */
export async function openSocketFolder(
  stateFolder: string,
  runtime: string = process.env['XDG_RUNTIME_DIR'] ?? '',
): Promise<string> {
  // Resolves links, so that a state folder has the same socket folder whichever path leads to it.
  const name = shortHash(await realpath(stateFolder).catch(() => resolve(stateFolder)))
  if (!hasSocketFiles) return privateFolder(join(tmpdir(), 'cardumen', name))
  const inRuntime = join(runtime, `cardumen-${name}`)
  if (runtime !== '' && fits(inRuntime) && (await isPrivate(runtime))) return privateFolder(inRuntime)
  const user = `cardumen-${process.getuid?.() ?? 'user'}`
  let failure: unknown = new CardumenError(
    'state-unwritable',
    `No folder has a path that is short enough for sockets; ${tmpdir()} is too long.`,
  )
  for (const candidate of [sharedMemory, tmpdir(), '/tmp']) {
    const parent = join(candidate, user)
    if (!existsSync(candidate) || !fits(join(parent, name))) continue
    try {
      await privateFolder(parent)
      return await privateFolder(join(parent, name))
    } catch (error) {
      failure = error
    }
  }
  throw failure
}

/**
 * Watches the socket's file. When it has vanished, calls `restore` until that succeeds.
 * @returns a function that stops watching.
 */
export function keepSocket(path: () => string, restore: () => Promise<void>): () => void {
  if (!hasSocketFiles) return () => undefined
  let isRestoring = false
  const look = async (): Promise<void> => {
    if (isRestoring || existsSync(path())) return
    isRestoring = true
    // A failure is retried at the next check: a runtime folder comes back with the next login.
    await restore().catch(() => undefined)
    isRestoring = false
  }
  const timer = setInterval(() => void look(), pollMs)
  timer.unref()
  return () => clearInterval(timer)
}

/** The path of a listener's socket in the folder. The name is hashed, because it may be long. */
export function socketPath(folder: string, name: string): string {
  return join(folder, `${shortHash(name)}.sock`)
}

/** What to listen on, or connect to, for the socket with this path. */
export function socketAddress(path: string): string {
  return hasSocketFiles ? path : pipePrefix + shortHash(path.toLowerCase())
}

/** Removes the sockets in the folder that have no listener any more. */
export async function removeStaleSockets(folder: string): Promise<void> {
  const names = (await readdir(folder)).filter((name) => name.endsWith('.sock'))
  await Promise.all(names.map((name) => removeIfStale(join(folder, name))))
}

async function removeIfStale(path: string): Promise<void> {
  try {
    const { mtimeMs } = await stat(path)
    if (Date.now() - mtimeMs >= staleAgeMsMin && (await hasNoListener(path))) await unlink(path)
  } catch {
    // Another process has removed it, or it belongs to another user and does no harm.
  }
}

/** True only if there is no listener, and there will never be one with this name. */
export function hasNoListener(path: string): Promise<boolean> {
  return new Promise((settle) => {
    const socket = connect(socketAddress(path))
    socket.setTimeout(probeTimeoutMs)
    const end = (isRefused: boolean): void => {
      socket.destroy()
      settle(isRefused)
    }
    socket.once('connect', () => end(false))
    socket.once('timeout', () => end(false))
    socket.once('error', (error: NodeJS.ErrnoException) =>
      end(error.code === 'ECONNREFUSED' || error.code === 'ENOENT'),
    )
  })
}

/**
 * Creates the folder if necessary.
 * @throws CardumenError `state-unwritable`, also if other users can enter it.
 */
export async function privateFolder(path: string): Promise<string> {
  try {
    await mkdir(path, { mode: 0o700, recursive: true })
  } catch (cause) {
    throw new CardumenError('state-unwritable', `The folder for sockets, ${path}, cannot be created.`, { cause })
  }
  if (await isPrivate(path)) return path
  throw new CardumenError('state-unwritable', `The folder for sockets, ${path}, is not private.`, {
    hint: `Make sure that ${path} is a directory that you own, with mode 0700, or remove it.`,
  })
}

async function isPrivate(path: string): Promise<boolean> {
  try {
    const found = await lstat(path)
    const isOwn = process.getuid === undefined || found.uid === process.getuid()
    return found.isDirectory() && isOwn && (process.platform === 'win32' || (found.mode & 0o077) === 0)
  } catch {
    return false
  }
}

function fits(folder: string): boolean {
  return Buffer.byteLength(folder) + nameBytes <= socketPathBytesMax
}

function shortHash(text: string): string {
  return hash('sha256', text, 'hex').slice(0, hashDigits)
}
