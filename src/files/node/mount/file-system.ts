/**
 * Answers version 7.31 of the FUSE protocol. The offsets are those of the structures in linux/fuse.h, which are named beside
 * them. A request that is missing here gets ENOSYS; the kernel then handles it alone, or refuses it.
 */
import { isUtf8 } from 'node:buffer'
import { execFile } from 'node:child_process'
import { constants, statfsSync } from 'node:fs'
import process from 'node:process'
import { Space } from '../../storage/client.ts'
import {
  attributesOf,
  changing,
  type FileInode,
  type FolderInode,
  type Inode,
  isWritable,
  type Listed,
  type Lock,
  MountedFiles,
  type MountedFilesOptions,
  outlast,
  Refusal,
  sizeOf,
} from '../../mount/client.ts'
import type { Caller, Kernel, Waiter } from '../../mount/interface.ts'
import type { System } from '../../../system/system.ts'
import { Callers, isOutputOf } from './callers.ts'
import { type Answer, Device, type Request, writeBytesMax } from './fuse-device.ts'
import { ReadGarbage } from './read-garbage.ts'
import { LocalSpoolFolder } from './spool-folder.ts'

const { O_APPEND, O_EXCL, O_RDWR, O_TRUNC, O_WRONLY, S_IFMT } = constants

const op = {
  lookup: 1,
  forget: 2,
  getattr: 3,
  setattr: 4,
  readlink: 5,
  symlink: 6,
  mknod: 8,
  mkdir: 9,
  unlink: 10,
  rmdir: 11,
  rename: 12,
  link: 13,
  open: 14,
  read: 15,
  write: 16,
  statfs: 17,
  release: 18,
  fsync: 20,
  flush: 25,
  init: 26,
  opendir: 27,
  readdir: 28,
  releasedir: 29,
  getLock: 31,
  setLock: 32,
  awaitLock: 33,
  create: 35,
  batchForget: 42,
  rename2: 45,
  lseek: 46,
} as const
const features = {
  asyncRead: 1,
  fcntlLocks: 1 << 1,
  atomicTruncate: 1 << 3,
  bigWrites: 1 << 5,
  flockLocks: 1 << 10,
  parallelLookups: 1 << 18,
  maxPages: 1 << 22,
}
const opened = { directIo: 1, keepCache: 2 }
const given = { mode: 1, size: 8, modified: 32, handle: 64, modifiedNow: 256 }
const seekData = 3
const renameNoReplace = 1
const lockTypes = { shared: 0, exclusive: 1, none: 2 }
const flockFlag = 1
const permissionBits = 0o777
const nameBytesMax = 255
const linkBytesMax = 4_095
const ownIds = [process.getuid?.() ?? 0, process.getgid?.() ?? 0]

export interface FileSystemOptions extends Omit<MountedFilesOptions, 'kernel' | 'openSpool'> {
  /** The open /dev/fuse of a folder that is mounted already. */
  readonly descriptor: number
  /** Where it is mounted, as this process sees it. */
  readonly folder: string
  readonly onFailure: (error: unknown) => void
}

/** Its process must never touch the mount. */
export class FileSystem implements AsyncDisposable {
  readonly #system: System
  readonly #options: FileSystemOptions
  readonly #device: Device
  readonly #mounted: MountedFiles
  readonly #inodes: MountedFiles['inodes']
  readonly #files: MountedFiles['files']
  readonly #folders: MountedFiles['folders']
  readonly #garbage = new ReadGarbage()
  /** By membership, since one that has ended can measure nothing. */
  readonly #spaces = new WeakMap<System['internals'], Space>()
  readonly #callers = new Callers()
  readonly #listings = new Map<number, readonly Listed[]>()
  readonly #texts = new Map<number, Buffer>()
  #lastHandle = 0
  #isClosed = false

  constructor(system: System, options: FileSystemOptions) {
    this.#system = system
    this.#options = options
    const kernel: Kernel = {
      dropAttributes: (id) => this.#device.dropAttributes(id),
      dropPages: (id) => this.#device.dropPages(id),
      // Another process must ask: if this one were killed meanwhile, it would wait for its own answer.
      lookUp: (path) => new Promise((resolve) => execFile('test', ['-d', options.folder + path], resolve)),
      isOutputOf,
    }
    const openSpool = (root: string): LocalSpoolFolder => new LocalSpoolFolder(system.stateFolder, root)
    this.#mounted = new MountedFiles(system, { ...options, kernel, openSpool })
    this.#inodes = this.#mounted.inodes
    this.#files = this.#mounted.files
    this.#folders = this.#mounted.folders
    this.#device = new Device(options.descriptor, {
      onRequest: (request) => (options.isSupervised ? this.#outlast(request) : this.#onRequest(request)),
      onUndelivered: (opcode, answer) => void this.#undoOpen(opcode, answer).catch(() => undefined),
      onFailure: options.onFailure,
      onOverdue: options.isSupervised ? (pid, reason) => this.#onDelay(pid, reason) : undefined,
      stalledMs: () => system.clock.now() - this.#mounted.progressAtMs,
    })
  }

  /** Stores what earlier mounts on this machine have left. */
  recover(): Promise<void> {
    return this.#mounted.recover()
  }

  /** Call this when the program that led the session has ended. False if the end of this mount may have caused that. */
  async finish(session: number): Promise<boolean> {
    await this.#mounted.finish(session)
    return this.#isMember()
  }

  get unmounted(): Promise<unknown> {
    return this.#device.ended
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true
    this.#device.close()
    await this.#mounted.close()
  }

  async #statfs(): Promise<Answer> {
    const { internals } = this.#system
    const space = this.#spaces.getOrInsertComputed(internals, () => new Space(internals))
    const figures = await space.figures()
    if (figures === undefined) {
      const { blocks, bfree, bavail, files, ffree, bsize } = statfsSync(this.#system.stateFolder)
      return [packed([blocks, bfree, bavail, files, ffree], [bsize, nameBytesMax, bsize], 80)]
    }
    const blockBytes = 4_096
    const total = Math.ceil(figures.totalBytes / blockBytes)
    const free = Math.floor(figures.freeBytes / blockBytes)
    return [packed([total, free, free, total, free], [blockBytes, nameBytesMax, blockBytes], 80)]
  }

  #isMember(): boolean {
    return !this.#isClosed && this.#system.internals.member.endError === undefined
  }

  #onDelay(pid: number, reason: string): void {
    this.#options.onDelay(this.#callers.of(pid).sessions, reason)
  }

  /** Repeats a request during an outage. Once a handler has had an effect, it must itself wait with the caller's `waiter`. */
  #outlast(request: Request): Answer | Promise<Answer> {
    const waiter: Waiter = {
      clock: this.#system.clock,
      isMember: () => this.#isMember(),
      isWaiting: request.isWaiting,
      onDelay: (reason) => this.#onDelay(request.pid, reason),
    }
    const first = this.#onRequest(request, waiter)
    if (!(first instanceof Promise)) return first
    const kept = { ...request, body: Buffer.from(request.body) }
    let attempts = 0
    return outlast(waiter, () => (attempts++ === 0 ? first : copied(this.#onRequest(kept, waiter))))
  }

  #onRequest({ opcode, id, pid, body, interruption }: Request, waiter?: Waiter): Answer | Promise<Answer> {
    const inodes = this.#inodes
    const folders = this.#folders
    const caller = (): Caller => ({ ...this.#callers.of(pid), waiter })
    switch (opcode) {
      case op.init:
        return initAnswer(body)
      case op.statfs:
        return this.#statfs()
      case op.lookup:
        return this.#entry(folders.lookUp(inodes.get(id), nameAt(body, 0)))
      case op.forget:
        inodes.forget(id, longAt(body, 0))
        return undefined
      case op.batchForget:
        for (let at = 8; at < body.length; at += 16) inodes.forget(longAt(body, at), longAt(body, at + 8))
        return undefined
      case op.getattr: {
        const inode = inodes.getCurrent(id)
        return this.#mounted.refresh(inode)?.then(() => this.#attributes(inode)) ?? this.#attributes(inode)
      }
      case op.setattr:
        return this.#setAttributes(caller(), inodes.getCurrent(id), body)
      case op.readlink:
        return this.#files.read(asFile(inodes.getCurrent(id)), 0, linkBytesMax)
      case op.symlink: {
        const target = Buffer.from(body.subarray(body.indexOf(0) + 1, -1))
        return this.#entry(folders.makeSymbolicLink(caller(), this.#changing(id), nameAt(body, 0), target))
      }
      case op.mknod: {
        const mode = body.readUInt32LE(0)
        return this.#entry(
          folders.makeNode(caller(), this.#changing(id), nameAt(body, 16), mode & S_IFMT, mode & permissionBits),
        )
      }
      case op.link:
        return this.#entry(
          folders.link(caller(), inodes.getCurrent(longAt(body, 0)), this.#changing(id), nameAt(body, 8)),
        )
      case op.mkdir:
        return this.#entry(
          folders.makeFolder(caller(), this.#changing(id), nameAt(body, 8), body.readUInt32LE(0) & permissionBits),
        )
      case op.unlink:
      case op.rmdir:
        return done(folders.remove(caller(), this.#changing(id), nameAt(body, 0), opcode === op.rmdir))
      case op.rename:
      case op.rename2: {
        const flags = opcode === op.rename ? 0 : body.readUInt32LE(8)
        const at = opcode === op.rename ? 8 : 16
        if (flags > renameNoReplace) return 'EINVAL'
        const name = nameAt(body, at)
        const newName = nameAt(body, body.indexOf(0, at) + 1)
        return done(
          folders.rename(caller(), this.#changing(id), name, this.#changing(longAt(body, 0)), newName, flags === 0),
        )
      }
      case op.create:
        return this.#create(
          caller(),
          pid,
          this.#changing(id),
          nameAt(body, 16),
          body.readUInt32LE(0),
          body.readUInt32LE(4),
        )
      case op.open:
        return this.#open(pid, inodes.getCurrent(id), body.readUInt32LE(0))
      case op.read: {
        const text = this.#texts.get(longAt(body, 0))
        const offset = longAt(body, 8)
        const sizeBytes = body.readUInt32LE(16)
        this.#garbage.onRead(sizeBytes)
        return text
          ? [text.subarray(offset, offset + sizeBytes)]
          : this.#files.read(asFile(inodes.get(id)), offset, sizeBytes)
      }
      case op.write: {
        // fuse_write_in
        const offset = offsetAt(body, 8)
        const isAppend = has(body.readUInt32LE(32), O_APPEND)
        const bytes = body.subarray(40)
        // The kernel names no process for the pages of a memory map.
        const writer = this.#callers.of(pid || this.#files.openerOf(longAt(body, 0)))
        if (pid !== 0) this.#files.beforeWrite(writer, longAt(body, 0))
        const waiting = this.#files.write(writer, asFile(inodes.get(id)), offset, bytes, isAppend)
        const answer = [packed([], [bytes.length, 0])]
        return waiting?.then(() => answer) ?? answer
      }
      case op.lseek: {
        // fuse_lseek_in
        const wanted = body.readUInt32LE(16) === seekData ? 'data' : 'hole'
        return this.#files
          .seek(asFile(inodes.get(id)), longAt(body, 8), wanted)
          .then((offset) => [packed([offset], [])])
      }
      case op.flush:
        return done(this.#files.flush(longAt(body, 0), pid, body.readBigUInt64LE(16)))
      case op.fsync: {
        const inode = inodes.get(id)
        return inode.kind === 'file' ? done(this.#files.sync(inode)) : []
      }
      case op.getLock:
        return this.#testLock(asFile(inodes.get(id)), this.#lockIn(body, pid))
      case op.setLock:
      case op.awaitLock: {
        const file = asFile(inodes.get(id))
        const lock = this.#lockIn(body, pid)
        if (body.readUInt32LE(32) === lockTypes.none) return done(this.#files.unlock(file, lock))
        return done(this.#files.lock(file, lock, opcode === op.awaitLock, interruption()))
      }
      case op.opendir:
        return [packed([++this.#lastHandle], [0, 0])]
      case op.readdir:
        return this.#list(inodes.get(id), longAt(body, 0), longAt(body, 8), body.readUInt32LE(16))
      case op.release:
      case op.releasedir:
        return done(this.#release(longAt(body, 0)))
      default:
        return 'ENOSYS'
    }
  }

  #changing(id: number): FolderInode {
    return changing(this.#inodes.get(id))
  }

  /** fuse_entry_out. The kernel never keeps the absence of a name, since there would be no inode to recall. */
  async #entry(finding: Promise<Inode | undefined>): Promise<Answer> {
    const inode = await finding
    return inode === undefined ? 'ENOENT' : this.#entryOf(inode)
  }

  #entryOf(inode: Inode): Uint8Array[] {
    const name = timeOf(this.#inodes.handOut(inode))
    // The kernel asks again for a folder whose time must be read first.
    const attributes = timeOf(this.#mounted.isCurrent(inode) ? this.#inodes.attributesKeptMs(inode) : 0)
    return [
      packed([inode.id, 0, name.seconds, attributes.seconds], [name.nanos, attributes.nanos]),
      packedAttributes(inode),
    ]
  }

  /** fuse_attr_out */
  #attributes(inode: Inode): Answer {
    const { seconds, nanos } = timeOf(this.#inodes.attributesKeptMs(inode))
    return [packed([seconds], [nanos, 0]), packedAttributes(inode)]
  }

  /** fuse_setattr_in. Owners and the higher bits of a mode are ignored, so that `cp -a` and `tar` succeed. */
  async #setAttributes(caller: Caller, inode: Inode, body: Buffer): Promise<Answer> {
    const valid = body.readUInt32LE(0)
    const timeMs = has(valid, given.modifiedNow)
      ? this.#inodes.nowMs
      : longAt(body, 40) * 1_000 + Math.floor(body.readUInt32LE(60) / 1e6)
    const changes = {
      sizeBytes: has(valid, given.size) ? offsetAt(body, 16) : undefined,
      modifiedMs: has(valid, given.modified) ? timeMs : undefined,
      mode: has(valid, given.mode) ? body.readUInt32LE(68) & permissionBits : undefined,
    }
    await this.#mounted.change(caller, inode, changes, has(valid, given.handle))
    return this.#attributes(inode)
  }

  async #create(
    caller: Caller,
    pid: number,
    folder: FolderInode,
    name: string,
    flags: number,
    mode: number,
  ): Promise<Answer> {
    const file = asFile(await this.#folders.create(caller, folder, name, mode & permissionBits, has(flags, O_EXCL)))
    const handle = await this.#openFile(pid, file, sizeOf(file) === 0 ? flags & ~O_TRUNC : flags)
    return [...this.#entryOf(file), handle]
  }

  /** fuse_open_out */
  async #open(pid: number, inode: Inode, flags: number): Promise<Answer> {
    const writes = has(flags, O_WRONLY | O_RDWR | O_TRUNC)
    if (inode.kind === 'status') {
      if (writes) return 'EROFS'
      const text = await this.#folders.statusText(inode.path)
      if (text === undefined) return 'ENOENT'
      this.#texts.set(++this.#lastHandle, Buffer.from(text))
      return [packed([this.#lastHandle], [opened.directIo, 0])]
    }
    if (writes && !isWritable(inode)) return 'EACCES'
    return [await this.#openFile(pid, asFile(inode), flags)]
  }

  async #openFile(pid: number, file: FileInode, flags: number): Promise<Buffer> {
    const writing = has(flags, O_APPEND) ? 'append' : 'write'
    const handle = ++this.#lastHandle
    if (has(flags, O_TRUNC)) this.#files.empty(this.#callers.of(pid), file)
    const access = has(flags, O_WRONLY | O_RDWR | O_TRUNC) ? writing : 'read'
    this.#files.open(file, handle, access, pid, (opener) => this.#callers.of(opener), has(flags, O_WRONLY))
    // The page cache would cut an append in two, and another host's could come between the halves.
    const isDirect = has(flags, O_APPEND) && has(flags, O_WRONLY)
    await file.dropping
    return packed([handle], [opened.keepCache | (isDirect ? opened.directIo : 0), 0])
  }

  async #release(handle: number): Promise<void> {
    this.#texts.delete(handle)
    this.#listings.delete(handle)
    await this.#files.release(handle)
  }

  async #undoOpen(opcode: number, answer: readonly Uint8Array[]): Promise<void> {
    if (opcode === op.open || opcode === op.create) await this.#release(longAt(Buffer.concat(answer.slice(-1)), 0))
  }

  /** fuse_lk_in */
  #lockIn(body: Buffer, pid: number): Lock {
    return {
      handle: longAt(body, 0),
      owner: body.readBigUInt64LE(8),
      start: body.readBigUInt64LE(16),
      end: body.readBigUInt64LE(24),
      isExclusive: body.readUInt32LE(32) === lockTypes.exclusive,
      pid: body.readUInt32LE(36),
      caller: this.#callers.of(pid),
      opener: this.#callers.of(this.#files.openerOf(longAt(body, 0))),
      family: has(body.readUInt32LE(40), flockFlag) ? 'flock' : 'fcntl',
    }
  }

  /** fuse_lk_out */
  async #testLock(file: FileInode, wanted: Lock): Promise<Answer> {
    const held = await this.#files.locks.test(file, wanted)
    if (held === undefined) return [packed([0, 0], [lockTypes.none, 0])]
    const type = held.isExclusive ? lockTypes.exclusive : lockTypes.shared
    return [new Uint8Array(BigUint64Array.of(held.start, held.end).buffer), packed([], [type, held.pid])]
  }

  /** fuse_dirent. A listing is read whole at its start, so that changes meanwhile neither skip nor repeat a name. */
  async #list(folder: Inode, handle: number, start: number, roomBytes: number): Promise<Answer> {
    const listing = (start > 0 ? this.#listings.get(handle) : undefined) ?? (await this.#folders.list(folder))
    this.#listings.set(handle, listing)
    const entries: Buffer[] = []
    for (let at = start, leftBytes = roomBytes; at < listing.length; at++) {
      const { name, number, type } = listing[at] as Listed
      const nameBytes = Buffer.byteLength(name)
      const entry = packed([number, at + 1], [nameBytes, type >> 12], 24 + Math.ceil(nameBytes / 8) * 8)
      entry.write(name, 24)
      leftBytes -= entry.length
      if (leftBytes < 0) break
      entries.push(entry)
    }
    return [Buffer.concat(entries)]
  }
}

/** fuse_init_out */
function initAnswer(body: Buffer): Answer {
  const readAheadBytes = body.readUInt32LE(8)
  const offered = body.readUInt32LE(12)
  const wanted = Object.values(features).reduce((all, flag) => all | flag)
  const backgroundMax = 64
  const congestion = 48
  const timeStepNanos = 1e6
  const limits = [backgroundMax | (congestion << 16), writeBytesMax, timeStepNanos, writeBytesMax / 4_096]
  return [packed([], [7, 31, readAheadBytes, offered & wanted, ...limits], 64)]
}

/** fuse_attr */
function packedAttributes(inode: Inode): Buffer {
  const { mode, linkCount, sizeBytes, usedBytes, modifiedMs, changedMs } = attributesOf(inode)
  const [modified, changed] = [timeOf(modifiedMs), timeOf(changedMs)]
  return packed(
    [inode.number, sizeBytes, Math.ceil(usedBytes / 512), modified.seconds, modified.seconds, changed.seconds],
    [modified.nanos, modified.nanos, changed.nanos, mode, linkCount, ...ownIds, 0, 131_072, 0],
  )
}

/** Every answer has its fields of 64 bits first, and then those of 32. */
function packed(
  longs: readonly number[],
  words: readonly number[],
  sizeBytes = 8 * longs.length + 4 * words.length,
): Buffer {
  const bytes = Buffer.allocUnsafe(sizeBytes).fill(0)
  let at = 0
  for (const long of longs) {
    at = bytes.writeUInt32LE(long >>> 0, at)
    at = bytes.writeInt32LE(Math.floor(long / 2 ** 32) | 0, at)
  }
  for (const word of words) at = bytes.writeUInt32LE(word >>> 0, at)
  return bytes
}

function longAt(body: Buffer, at: number): number {
  return body.readUInt32LE(at) + body.readInt32LE(at + 4) * 2 ** 32
}

function offsetAt(body: Buffer, at: number): number {
  const offset = longAt(body, at)
  if (!Number.isSafeInteger(offset + writeBytesMax)) throw new Refusal('EFBIG')
  return offset
}

function nameAt(body: Buffer, at: number): string {
  const bytes = body.subarray(at, body.indexOf(0, at))
  if (!isUtf8(bytes)) throw new Refusal('EILSEQ')
  const name = bytes.toString()
  // The system's limit counts characters, not bytes, so a long name from another operating system can be opened.
  if (name.length > nameBytesMax) throw new Refusal('ENAMETOOLONG')
  return name
}

function timeOf(ms: number): { readonly seconds: number; readonly nanos: number } {
  const seconds = Math.floor(ms / 1_000)
  return { seconds, nanos: Math.floor((ms - seconds * 1_000) * 1e6) }
}

function has(flags: number, any: number): boolean {
  return (flags & any) !== 0
}

function asFile(inode: Inode): FileInode {
  if (inode.kind !== 'file') throw new Refusal('EINVAL')
  return inode
}

/** An immediate answer may lie in a buffer that the block cache reuses. */
function copied(answer: Answer | Promise<Answer>): Answer | Promise<Answer> {
  return typeof answer === 'object' && !(answer instanceof Promise) ? [Buffer.concat(answer)] : answer
}

async function done(work: Promise<void>): Promise<Answer> {
  await work
  return []
}
