/**
 * `ContentFiles` in the state folder.
 *
 * For a small file, a trip to the thread pool costs more than the system call that it makes, so there are few of them.
 */
import { createHash, hash } from 'node:crypto'
import {
  closeSync,
  constants,
  existsSync,
  fsync,
  lstatSync,
  open as openFile,
  openSync,
  readFileSync,
  writeFile,
} from 'node:fs'
import { type FileHandle, link, mkdir, open, opendir, readFile, rename, stat, statfs, unlink } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { plainView } from '../../../base/bytes.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import {
  confinedCacheFolder,
  type ContentFiles,
  type ContentHashes,
  type Hash,
  type OpenFile,
} from '../../../platform/content-files.ts'
import type { OpenBucket } from '../../../platform/object-store.ts'
import { isConfined, syncRelayVariable } from '../local/bundle-variables.ts'

/** Up to this size, bytes are hashed and read on the member's thread. */
const inLineBytesMax = 65_536
const namesPerPage = 1_000
const { O_CREAT, O_DSYNC, O_RDWR, O_TRUNC, O_WRONLY } = constants
/** A descriptor can be closed on this thread; a `FileHandle` always uses the thread pool. */
const descriptors = { open: promisify(openFile), write: promisify(writeFile), sync: promisify(fsync) }

export function contentsPath(stateFolder: string): string {
  return join(stateFolder, 'contents')
}

/**
 * The folder of this account's cache of files. It lies outside `contents/`, which confined programs can read and write.
 * So they have a cache of their own in there. Undefined if another user has created the folder.
 */
export function cacheFolderOf(stateFolder: string, systemId: string): ContentFolder | undefined {
  if (isConfined()) return new ContentFolder(stateFolder, systemId, { subfolder: confinedCacheFolder })
  const uid = process.getuid?.() ?? 0
  const parent = join(stateFolder, `cache-1-${uid}`)
  const owner = attempt(() => lstatSync(parent, { throwIfNoEntry: false }))?.uid ?? uid
  return owner === uid ? new ContentFolder(stateFolder, systemId, { parent }) : undefined
}

export const contentHashes: ContentHashes = {
  async digestOf(bytes: Uint8Array): Promise<string> {
    if (bytes.length <= inLineBytesMax) return hash('sha256', bytes)
    return Buffer.from(await crypto.subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>)).toString('hex')
  },
  newHash(): Hash {
    const state = createHash('sha256')
    return { update: (bytes) => void state.update(bytes), digest: () => state.copy().digest('hex') }
  },
  checksumOf(bytes: Uint8Array): number {
    // An import would slow the start of every program.
    return process.getBuiltinModule('node:zlib').crc32(bytes)
  },
}

/** The client of buckets is loaded at its first use. */
export const openBucket: OpenBucket = async (address, closed) =>
  new (await import('../buckets/bucket.ts')).Bucket(address, closed)

export class ContentFolder implements ContentFiles {
  readonly digestOf = contentHashes.digestOf
  readonly newHash = contentHashes.newHash
  readonly checksumOf = contentHashes.checksumOf
  readonly path: string
  #areParentsSynced = false
  #runningSync: Promise<unknown> = Promise.resolve()
  #nextSync: Promise<void> | undefined

  /** Systems in etcd can share a state folder, and must not collect each other's files. */
  constructor(stateFolder: string, systemId: string, { parent = contentsPath(stateFolder), subfolder = '' } = {}) {
    this.path = join(parent, hash('sha256', systemId).slice(0, 16), subfolder)
  }

  isUsed(): boolean {
    return existsSync(this.path)
  }

  async freeBytes(): Promise<number> {
    let path = this.path
    while (!existsSync(path) && path !== dirname(path)) path = dirname(path)
    const { bavail, bsize } = await statfs(path).catch(this.#fail)
    return bavail * bsize
  }

  async list(subfolder?: string): Promise<readonly string[]> {
    return (await Array.fromAsync(this.scan(subfolder))).flat()
  }

  async *scan(subfolder?: string): AsyncGenerator<readonly string[]> {
    const prefix = subfolder === undefined ? '' : `${subfolder}/`
    const folder = await opendir(this.#pathOf(prefix), { bufferSize: namesPerPage }).catch(this.#unlessAbsent)
    let page: string[] = []
    try {
      for await (const entry of folder ?? []) {
        if (!entry.isDirectory()) page.push(prefix + entry.name)
        if (page.length < namesPerPage) continue
        yield page
        page = []
      }
    } catch (cause) {
      this.#fail(cause)
    }
    yield page
  }

  async has(name: string): Promise<boolean> {
    return (await this.stat(name)) !== undefined
  }

  async stat(name: string): ReturnType<ContentFiles['stat']> {
    const found = await stat(this.#pathOf(name)).catch(this.#unlessAbsent)
    return found && { sizeBytes: found.size, modifiedMs: found.mtimeMs }
  }

  async read(name: string, expectedBytes = Number.POSITIVE_INFINITY): Promise<Uint8Array | undefined> {
    const path = this.#pathOf(name)
    try {
      const bytes = expectedBytes <= inLineBytesMax ? readFileSync(path) : await readFile(path)
      // A small buffer is part of a pool, which its reader must not see or transfer.
      return bytes.length === bytes.buffer.byteLength ? plainView(bytes) : new Uint8Array(bytes)
    } catch (cause) {
      return this.#unlessAbsent(cause)
    }
  }

  async open(name: string, mode: 'read' | 'update'): Promise<OpenFile | undefined> {
    const handle = await open(this.#pathOf(name), mode === 'read' ? 'r' : 'r+').catch(this.#unlessAbsent)
    return handle && openFileOf(handle, this.#pathOf(name), this.#fail)
  }

  async create(name: string): Promise<OpenFile> {
    const handle = await this.#creating(name, (path) => open(path, O_RDWR | O_CREAT, 0o600))
    return openFileOf(handle, this.#pathOf(name), this.#fail)
  }

  write(name: string, bytes: Uint8Array, { isSynced } = { isSynced: false }): Promise<void> {
    // The flag saves a call. On macOS it would not flush the drive's cache.
    const syncsByFlag = isSynced && process.platform === 'linux' && bytes.length > 0
    const flag = O_WRONLY | O_CREAT | O_TRUNC | (syncsByFlag ? O_DSYNC : 0)
    return this.#creating(name, async (path) => {
      // A file with unsynced bytes may be slow to close, so it is not closed on this thread.
      if (!syncsByFlag) {
        await using handle = await open(path, flag, 0o600)
        await handle.writeFile(bytes)
        return isSynced ? await syncHandle(handle, path) : undefined
      }
      const descriptor = await descriptors.open(path, flag, 0o600)
      await descriptors.write(descriptor, bytes).finally(() => closeSync(descriptor))
    })
  }

  async rename(source: string, target: string): Promise<boolean> {
    const move = (): Promise<boolean | undefined> =>
      rename(this.#pathOf(source), this.#pathOf(target)).then(() => true, this.#unlessAbsent)
    if (await move()) return true
    if (!(await this.has(source))) return false
    await this.#createFolderOf(target)
    return (await move()) ?? false
  }

  link(source: string, target: string): Promise<boolean> {
    return link(this.#pathOf(source), this.#pathOf(target)).then(
      () => true,
      () => false,
    )
  }

  /** A sync that is already running may have missed the caller's change, so callers share the next one. */
  syncNames(): Promise<void> {
    if (this.#nextSync !== undefined) return this.#nextSync
    const next = this.#runningSync.then(() => {
      this.#nextSync = undefined
      return this.#syncFolders().catch(this.#fail)
    })
    this.#runningSync = next.catch(() => undefined)
    return (this.#nextSync = next)
  }

  async remove(name: string): Promise<void> {
    await unlink(this.#pathOf(name)).catch(this.#unlessAbsent)
  }

  #pathOf(name: string): string {
    return `${this.path}/${name}`
  }

  async #syncFolders(): Promise<void> {
    await syncFolder(this.path)
    // Another process may have created the folder and died before it synced. A confined program may not open them.
    if (this.#areParentsSynced || isConfined()) return
    await syncFolder(dirname(this.path))
    await syncFolder(dirname(dirname(this.path)))
    this.#areParentsSynced = true
  }

  async #creating<Result>(name: string, create: (path: string) => Promise<Result>): Promise<Result> {
    try {
      return await create(this.#pathOf(name))
    } catch (cause) {
      this.#unlessAbsent(cause)
      await this.#createFolderOf(name)
      return await create(this.#pathOf(name)).catch(this.#fail)
    }
  }

  async #createFolderOf(name: string): Promise<void> {
    await mkdir(dirname(this.#pathOf(name)), { recursive: true, mode: 0o700 }).catch(this.#fail)
    this.#areParentsSynced = false
  }

  readonly #unlessAbsent = (cause: unknown): undefined =>
    (cause as NodeJS.ErrnoException).code === 'ENOENT' ? undefined : this.#fail(cause)

  readonly #fail = (cause: unknown): never => {
    const { code, resource } = cause as NodeJS.ErrnoException & { readonly resource?: string }
    if (code === 'ENOSPC' || code === 'EDQUOT') {
      const hint = 'Free some space there. "cardumen undelete --purge PATH" frees that of removed files.'
      throw new CardumenError('disk-full', `The disk has no room for a file or large value in ${this.path}.`, {
        cause,
        hint,
      })
    }
    // Node names a path that it denies. No flag allows `fsync`, which it denies without one.
    const hint =
      code === 'ERR_ACCESS_DENIED' && !resource
        ? 'Start Node without --permission, or use the option "contents" to keep them in PostgreSQL or a bucket.'
        : `Check the permissions and the disk of ${this.path}.`
    throw new CardumenError('disk-failed', `The folder of files and large values cannot be used: ${messageOf(cause)}`, {
      cause,
      hint,
    })
  }
}

function openFileOf(handle: FileHandle, path: string, fail: (cause: unknown) => never): OpenFile {
  return {
    async read(offset, sizeBytes) {
      const bytes = plainView(Buffer.allocUnsafeSlow(sizeBytes))
      for (let done = 0; done < sizeBytes;) {
        const { bytesRead } = await handle.read(bytes, done, sizeBytes - done, offset + done).catch(fail)
        if (bytesRead === 0) return bytes.slice(0, done)
        done += bytesRead
      }
      return bytes
    },
    async write(offset, bytes) {
      for (let done = 0; done < bytes.length;)
        done += (await handle.write(bytes, done, bytes.length - done, offset + done).catch(fail)).bytesWritten
    },
    sync: () => syncHandle(handle, path).catch(fail),
    [Symbol.asyncDispose]: () => handle.close().catch(() => undefined),
  }
}

async function syncHandle(handle: FileHandle, path: string): Promise<void> {
  const relay = isConfined() && process.env[syncRelayVariable]
  if (relay) await (await import('./sync-relay.ts')).syncThroughRelay(relay, path)
  else await handle.sync()
}

/** Unlike the engine's function of this name, it does not block the thread. Windows cannot open a folder. */
async function syncFolder(path: string): Promise<void> {
  if (process.platform === 'win32') return
  // Node's permission model refuses to sync a descriptor.
  if ('permission' in process) {
    await using folder = await open(path, 'r')
    return await syncHandle(folder, path)
  }
  const descriptor = openSync(path, 'r')
  await descriptors.sync(descriptor).finally(() => closeSync(descriptor))
}
