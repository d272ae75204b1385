/**
 * Drives a mount by paths, as Linux does through `src/files/node/mount/file-system.ts`. It works on any `System`.
 *
 * Like Linux, it caches names for as long as the mount allows, looks a path up again after ESTALE, and locks an inode
 * while it changes it. It caches neither attributes nor pages, checks no modes, and follows no symbolic links.
 * Errors are thrown as they are; `errnoOf` gives what a program would see.
 */
import { concatBytes } from '../../base/bytes.ts'
import { signalSource } from '../../base/signal.ts'
import { fromUtf8Lenient, toUtf8 } from '../../base/text.ts'
import type { Clock } from '../../platform/clock.ts'
import {
  attributesOf,
  changing,
  errnoOf,
  type FileInode,
  type FolderInode,
  type Inode,
  isWritable,
  type Lock,
  MountedFiles,
  Refusal,
  sizeOf,
} from '../../files/mount/client.ts'
import type { Caller, MountEvents, SpoolFolder } from '../../files/mount/interface.ts'
import type { System } from '../../system/system.ts'

/** As in `node:fs`. */
type OpenFlags = 'r' | 'r+' | 'w' | 'wx' | 'a'

export interface Descriptor {
  readonly caller: Caller
  readonly handle: number
  readonly file: FileInode
  readonly flags: OpenFlags
  position: number
}

interface Attributes extends ReturnType<typeof attributesOf> {
  readonly kind: Inode['kind']
  readonly number: number
  /** Without the type bits. */
  readonly mode: number
}

/** A name in a folder. */
interface Location {
  readonly folder: FolderInode
  readonly name: string
}

/** A process that leads its own session, and so counts as a program of its own. */
export function callerWith(pid: number): Caller {
  return { pid, name: `process ${pid}`, group: pid, ancestry: [pid], sessions: [pid] }
}

export class VirtualKernel {
  readonly mounted: MountedFiles
  readonly #clock: Clock
  readonly #entries = new Map<string, { readonly inode: Inode; untilMs: number }>()
  /** How often the mount has handed out each inode. */
  readonly #lookups = new Map<number, number>()
  /** The last operation that has asked for each inode's lock. */
  readonly #locks = new WeakMap<Inode, Promise<unknown>>()
  readonly #descriptors = new Set<Descriptor>()
  #pathsInUse = 0
  #lastHandle = 0

  /** Also stores what earlier mounts have left in the spool. The member must have the tag `command: mount`. */
  static async mount(system: System, spool: SpoolFolder, events: Partial<MountEvents> = {}): Promise<VirtualKernel> {
    const kernel = new VirtualKernel(system, spool, events)
    await kernel.mounted.recover()
    return kernel
  }

  private constructor(system: System, spool: SpoolFolder, events: Partial<MountEvents>) {
    this.#clock = system.clock
    this.mounted = new MountedFiles(system, {
      isSupervised: false,
      status: {},
      openSpool: () => spool,
      kernel: {
        dropAttributes: (id) => this.#lookups.has(id),
        dropPages: () => Promise.resolve(),
        isOutputOf: () => Promise.resolve(false),
      },
      onUnstored: () => undefined,
      onSettled: () => undefined,
      onWaiting: () => undefined,
      onDelay: () => undefined,
      ...events,
    })
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.mounted.close()
  }

  stat(target: string | Descriptor): Promise<Attributes> {
    return this.#withInode(target, async (inode) => {
      await this.mounted.refresh(inode)
      const attributes = attributesOf(inode)
      return { ...attributes, kind: inode.kind, number: inode.number, mode: attributes.mode & 0o777 }
    })
  }

  /** `truncate`, `chmod` and `utimes`. Linux tells the mount of the descriptor only for `ftruncate`. */
  change(caller: Caller, target: string | Descriptor, changes: Parameters<MountedFiles['change']>[2]): Promise<void> {
    const isOpen = typeof target !== 'string' && changes.sizeBytes !== undefined
    return this.#withInode(target, (inode) =>
      this.#locked([inode], () => this.mounted.change(caller, inode, changes, isOpen)),
    )
  }

  async list(path: string): Promise<string[]> {
    const listed = await this.#withInode(path, (inode) =>
      this.#locked([inode], () => this.mounted.folders.list(asFolder(inode))),
    )
    return listed.map(({ name }) => name).filter((name) => name !== '.' && name !== '..')
  }

  mkdir(caller: Caller, path: string, mode = 0o755): Promise<void> {
    return this.#withLocation(path, async (location, found) => {
      if (found !== undefined) throw new Refusal('EEXIST')
      this.#enter(
        location,
        existing(await this.mounted.folders.makeFolder(caller, changing(location.folder), location.name, mode)),
      )
    })
  }

  link(caller: Caller, original: string, path: string): Promise<void> {
    const { folders } = this.mounted
    return this.#withInode(original, (file) =>
      this.#withLocation(path, async (location) => {
        // Linux never takes the new name from its cache.
        this.#entries.delete(keyOf(location))
        if ((await this.#lookUp(location)) !== undefined) throw new Refusal('EEXIST')
        this.#enter(
          location,
          await this.#locked([file], () => folders.link(caller, file, changing(location.folder), location.name)),
        )
      }),
    )
  }

  rmdir(caller: Caller, path: string): Promise<void> {
    return this.#withLocation(path, (location, found) => this.#remove(caller, location, asFolder(existing(found))))
  }

  unlink(caller: Caller, path: string): Promise<void> {
    return this.#withLocation(path, (location, found) => this.#remove(caller, location, asFile(existing(found))))
  }

  rename(caller: Caller, source: string, target: string): Promise<void> {
    return this.#retryingStale(async () => {
      if (target.startsWith(`${source}/`)) throw new Refusal('EINVAL')
      if (source.startsWith(`${target}/`)) throw new Refusal('ENOTEMPTY')
      const from = await this.#locationOf(source)
      const to = await this.#locationOf(target)
      // One after the other and from the top, as `rmdir` locks them.
      const [upper, lower] = isWithin(from.folder, to.folder) ? [to.folder, from.folder] : [from.folder, to.folder]
      const move = (): Promise<void> => this.#move(caller, from, to)
      if (upper !== lower && isWithin(lower, upper)) await this.#locked([upper], () => this.#locked([lower], move))
      else await this.#locked([upper, lower], move)
    })
  }

  open(caller: Caller, path: string, flags: OpenFlags, mode = 0o644): Promise<Descriptor> {
    const { folders, inodes } = this.mounted
    if (flags === 'r' || flags === 'r+')
      return this.#withInode(path, (inode) => this.#open(caller, asFile(inode), flags, false))
    return this.#withLocation(path, async (location, found) => {
      if (found !== undefined) {
        const current = inodes.getCurrent(found.id)
        if (flags === 'wx') throw new Refusal('EEXIST')
        return await this.#open(caller, asFile(current), flags, flags === 'w')
      }
      const file = asFile(await folders.create(caller, changing(location.folder), location.name, mode, flags === 'wx'))
      this.#enter(location, file)
      return await this.#open(caller, file, flags, flags === 'w' && sizeOf(file) > 0)
    })
  }

  async read(descriptor: Descriptor, offset = 0, wantedBytes = Infinity): Promise<Uint8Array> {
    const sizeBytes = Math.min(wantedBytes, (await this.stat(descriptor)).sizeBytes - offset)
    if (sizeBytes <= 0) return new Uint8Array(0)
    const pieces = this.mounted.files.read(descriptor.file, offset, sizeBytes)
    // An immediate answer may lie in a buffer that the block cache reuses.
    return concatBytes(pieces instanceof Promise ? await pieces : pieces).slice()
  }

  /** Opens, reads and closes a file. */
  async text(caller: Caller, path: string): Promise<string> {
    const descriptor = await this.open(caller, path, 'r')
    try {
      return fromUtf8Lenient(await this.read(descriptor))
    } finally {
      await this.close(descriptor)
    }
  }

  /** @param offset - as for `pwrite`. */
  write(descriptor: Descriptor, data: string | Uint8Array, offset?: number): Promise<void> {
    const { caller, file, flags, handle } = descriptor
    const bytes = typeof data === 'string' ? toUtf8(data) : data
    return this.#locked([file], async () => {
      const start = flags === 'a' ? sizeOf(file) : (offset ?? descriptor.position)
      this.mounted.files.beforeWrite(caller, handle)
      await this.mounted.files.write(caller, file, start, bytes, flags === 'a')
      if (offset === undefined) descriptor.position = start + bytes.length
    })
  }

  fsync({ file }: Descriptor): Promise<void> {
    return this.#locked([file], () => this.mounted.files.sync(file))
  }

  flock({ caller, file, handle }: Descriptor, type: 'exclusive' | 'shared' | 'unlock', mayWait = true): Promise<void> {
    const { files } = this.mounted
    const lock: Lock = {
      family: 'flock',
      owner: BigInt(handle),
      handle,
      pid: caller.pid,
      caller,
      opener: caller,
      start: 0n,
      end: 2n ** 63n - 1n,
      isExclusive: type === 'exclusive',
    }
    return type === 'unlock' ? files.unlock(file, lock) : files.lock(file, lock, mayWait, signalSource().signal)
  }

  /** Unlike Linux, it waits for the release of the handle. No program sees an error of that. */
  async close(descriptor: Descriptor): Promise<void> {
    const { caller, file, handle } = descriptor
    try {
      await this.#locked([file], () => this.mounted.files.flush(handle, caller.pid, BigInt(caller.pid)))
    } finally {
      await this.mounted.files.release(handle).catch(() => undefined)
      this.#descriptors.delete(descriptor)
    }
  }

  /** Forgets the inodes that no open file needs, as under memory pressure. Does nothing while a call uses a path. */
  dropCaches(): void {
    if (this.#pathsInUse > 0) return
    const { inodes } = this.mounted
    this.#entries.clear()
    for (const [id, count] of this.#lookups) {
      if ([...this.#descriptors].some(({ file }) => isWithin(file, inodes.get(id)))) continue
      this.#lookups.delete(id)
      inodes.forget(id, count)
    }
  }

  async #open(caller: Caller, file: FileInode, flags: OpenFlags, empties: boolean): Promise<Descriptor> {
    if (flags !== 'r' && !isWritable(file)) throw new Refusal('EACCES')
    const descriptor = { caller, file, flags, handle: ++this.#lastHandle, position: 0 }
    const writing = flags === 'a' ? 'append' : 'write'
    if (empties) this.mounted.files.empty(caller, file)
    this.mounted.files.open(
      file,
      descriptor.handle,
      flags === 'r' ? 'read' : writing,
      caller.pid,
      () => caller,
      flags === 'w',
    )
    this.#descriptors.add(descriptor)
    await file.dropping
    return descriptor
  }

  async #remove(caller: Caller, location: Location, inode: Inode): Promise<void> {
    await this.#locked([inode], () =>
      this.mounted.folders.remove(caller, changing(location.folder), location.name, inode.kind === 'folder'),
    )
    this.#entries.delete(keyOf(location))
  }

  async #move(caller: Caller, from: Location, to: Location): Promise<void> {
    const moved = existing(await this.#lookUp(from))
    this.#entries.delete(keyOf(to))
    const replaced = await this.#lookUp(to)
    if (moved === replaced) return
    if (replaced !== undefined && (replaced.kind === 'folder') !== (moved.kind === 'folder'))
      throw new Refusal(moved.kind === 'folder' ? 'ENOTDIR' : 'EISDIR')
    const entry = this.#entries.get(keyOf(from))
    try {
      await this.#locked([moved, replaced ?? moved], () =>
        this.mounted.folders.rename(caller, changing(from.folder), from.name, changing(to.folder), to.name, true),
      )
    } finally {
      this.#entries.delete(keyOf(from))
      this.#entries.delete(keyOf(to))
    }
    // Linux moves the cached name, which keeps its inode and its time.
    if (entry !== undefined) this.#entries.set(keyOf(to), entry)
  }

  #withInode<Result>(target: string | Descriptor, work: (inode: Inode) => Promise<Result>): Promise<Result> {
    if (typeof target !== 'string') return work(target.file)
    return this.#retryingStale(async () => {
      const { id } = await this.#resolve(target)
      return await work(this.mounted.inodes.getCurrent(id))
    })
  }

  /** Runs a change of a name under the lock of its folder. */
  #withLocation<Result>(
    path: string,
    work: (location: Location, found: Inode | undefined) => Promise<Result>,
  ): Promise<Result> {
    return this.#retryingStale(async () => {
      const location = await this.#locationOf(path)
      return await this.#locked([location.folder], async () => work(location, await this.#lookUp(location)))
    })
  }

  async #retryingStale<Result>(work: () => Promise<Result>): Promise<Result> {
    this.#pathsInUse++
    try {
      return await work()
    } catch (error) {
      if (errnoOf(error) !== 'ESTALE') throw error
      for (const entry of this.#entries.values()) entry.untilMs = -Infinity
      return await work()
    } finally {
      this.#pathsInUse--
    }
  }

  async #locationOf(path: string): Promise<Location> {
    const start = path.lastIndexOf('/') + 1
    return { folder: asFolder(await this.#resolve(path.slice(0, start))), name: path.slice(start) }
  }

  async #resolve(path: string): Promise<Inode> {
    let inode: Inode = this.mounted.inodes.root
    for (const name of path.split('/').filter((each) => each !== '')) {
      const location: Location = { folder: asFolder(inode), name }
      // Linux checks a name that it knows without the folder's lock.
      const needed: Inode[] = this.#entries.has(keyOf(location)) ? [] : [inode]
      inode = existing(await this.#locked(needed, () => this.#lookUp(location)))
    }
    return inode
  }

  async #lookUp(location: Location): Promise<Inode | undefined> {
    const key = keyOf(location)
    const entry = this.#entries.get(key)
    if (entry !== undefined && this.#clock.now() < entry.untilMs) return entry.inode
    const inode = await this.mounted.folders.lookUp(location.folder, location.name)
    const isOvertaken = this.#entries.get(key) !== entry
    if (inode !== undefined) this.#enter(location, inode)
    if (inode === undefined || isOvertaken) this.#entries.delete(key)
    return inode
  }

  #enter(location: Location, inode: Inode): void {
    this.#lookups.set(inode.id, (this.#lookups.get(inode.id) ?? 0) + 1)
    this.#entries.set(keyOf(location), { inode, untilMs: this.#clock.now() + this.mounted.inodes.handOut(inode) })
  }

  #locked<Result>(inodes: readonly Inode[], work: () => Promise<Result>): Promise<Result> {
    const working = Promise.allSettled(inodes.flatMap((inode) => this.#locks.get(inode) ?? [])).then(work)
    for (const inode of inodes) this.#locks.set(inode, working)
    return working
  }
}

function keyOf({ folder, name }: Location): string {
  return `${folder.id}/${name}`
}

function isWithin(inode: Inode | undefined, top: Inode): boolean {
  return inode !== undefined && (inode === top || isWithin(inode.parent, top))
}

function existing(inode: Inode | undefined): Inode {
  if (inode === undefined) throw new Refusal('ENOENT')
  return inode
}

function asFolder(inode: Inode): FolderInode {
  if (inode.kind !== 'folder') throw new Refusal('ENOTDIR')
  return inode
}

function asFile(inode: Inode): FileInode {
  if (inode.kind !== 'file') throw new Refusal(inode.kind === 'folder' ? 'EISDIR' : 'EINVAL')
  return inode
}
