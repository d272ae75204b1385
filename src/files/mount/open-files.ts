/** Reads and changes the contents of a mount's files. `write-back.ts` stores the changes. */
import { concatBytes } from '../../base/bytes.ts'
import type { Signal } from '../../base/signal.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { FileStat } from '../storage/interface.ts'
import type { System } from '../../system/system.ts'
import { BlockCache, copied } from './block-cache.ts'
import type { Caller, Kernel } from './interface.ts'
import { type Changes, endOf, type Range } from './unsaved-changes.ts'
import { errnoOf, isDiskFull, Refusal } from './errno.ts'
import { Holes } from './holes.ts'
import {
  changeStepMs,
  type FileInode,
  type FolderInode,
  follows,
  type Inodes,
  isDirty,
  isSameFile,
  showRow,
  sizeOf,
} from './inodes.ts'
import { isSameLineage } from './version-lineage.ts'
import type { Lock } from './file-lock-table.ts'
import { isHeldBy, Locks } from './file-locks.ts'
import { outlast } from './outlast-outages.ts'
import { currentStore } from './stored-folder.ts'
import { Successors } from './successors.ts'
import { textOf } from './merged-versions.ts'
import type { WriteBack } from './write-back.ts'

/** An open file stays usable during an outage, so `fstat` and a look-up wait only this long for changes from elsewhere. */
const followMsMax = 1_000

export interface FileChanges {
  readonly sizeBytes?: number | undefined
  readonly modifiedMs?: number | undefined
  readonly mode?: number | undefined
}

export type Access = 'read' | 'append' | 'write'

interface Handle {
  readonly file: FileInode
  readonly access: Access
  /** The thread that opened it. */
  readonly pid: number
  /** Set if its access is `write`. */
  readonly writer: Caller | undefined
  readonly isWriteOnly: boolean
  /** The version that its program knows, if the grant of a lock has put a later one under it. */
  known?: FileStat | undefined
}

export class OpenFiles {
  readonly locks: Locks
  readonly #system: System
  readonly #kernel: Kernel
  readonly #inodes: Inodes
  readonly #writeBack: WriteBack
  readonly #blocks: BlockCache
  readonly #successors: Successors
  readonly #holes: Holes
  readonly #handles = new Map<number, Handle>()
  /** The files for which `follow` is asking the system. */
  readonly #following = new Map<FileInode, Promise<unknown>>()
  /** The versions of files that have left their folders. `follow` lists a folder only once for each. */
  readonly #gone = new WeakSet<FileStat>()
  /** The process that last changed each file under a lock, until it unlocks. */
  readonly #guardedWriters = new WeakMap<FileInode, number>()
  /** Writers share it, since a second one would not see the journals that the first is about to free. */
  #makingRoom: Promise<boolean> | undefined
  #writeCount = 0

  constructor(
    system: System,
    inodes: Inodes,
    writeBack: WriteBack,
    { kernel, isSupervised }: { readonly kernel: Kernel; readonly isSupervised: boolean },
  ) {
    this.#kernel = kernel
    this.#system = system
    this.#inodes = inodes
    this.#writeBack = writeBack
    this.#blocks = new BlockCache(system.files, inodes.smallFiles)
    this.#successors = new Successors(writeBack.versions)
    this.#holes = new Holes(system, this.#successors)
    this.locks = new Locks(system, {
      isSupervised,
      beforeRelease: () => writeBack.storeAll(),
      afterGrant: (file, lock) => this.#refreshAll(file, lock),
    })
  }

  /** @param callerOf - called only where it matters, since it may have to ask the operating system. */
  open(
    file: FileInode,
    handle: number,
    access: Access,
    pid: number,
    callerOf: (pid: number) => Caller,
    isWriteOnly: boolean,
  ): void {
    this.#handles.set(handle, {
      file,
      access,
      pid,
      isWriteOnly,
      writer: access === 'write' ? callerOf(pid) : undefined,
    })
    file.opens++
    if (access === 'write') file.writers++
    if (access !== 'read') file.openWriteHandles++
  }

  openerOf(handle: number): number {
    return this.#handles.get(handle)?.pid ?? 0
  }

  /** The files that are open or changed under a name. There are several if versions have come from elsewhere. */
  inUseAt(folder: FolderInode | undefined, name: string): FileInode[] {
    const all = new Set([...this.#openFiles(), ...this.#writeBack.files])
    return [...all].filter((file) => file.parent === folder && file.name === name)
  }

  read(file: FileInode, offset: number, sizeBytes: number): ReturnType<BlockCache['read']> {
    return isDirty(file)
      ? this.#readChanged(file, offset, sizeBytes)
      : this.#readStored(file, file.stored, offset, sizeBytes)
  }

  /** For SEEK_DATA and SEEK_HOLE. */
  async seek(file: FileInode, offset: number, wanted: 'data' | 'hole'): Promise<number> {
    // The kernel first writes back what a memory map has put into a hole.
    if (file.writers > 0) this.#inodes.dropPages(file)
    await file.dropping
    return await this.#holes.seek(file, offset, wanted)
  }

  /** Call this before a `write` call. Outside a lock, it must not overwrite bytes that only a grant has brought in. */
  beforeWrite(caller: Caller, number: number): void {
    const handle = this.#handles.get(number)
    if (handle?.known === undefined) return
    if (!this.locks.holdsAny(caller) && handle.file.hasClashed !== true)
      this.#changesOf(caller, handle.file).note({ seen: textOf(handle.known) })
    handle.known = undefined
  }

  /** Returns a promise only if the spool is full. Storing then makes room, so a file can be larger than the local disk. */
  write(
    caller: Caller,
    file: FileInode,
    offset: number,
    bytes: Uint8Array,
    isAppend: boolean,
  ): Promise<void> | undefined {
    try {
      this.#write(caller, file, offset, bytes, isAppend)
      return undefined
    } catch (error) {
      if (!isDiskFull(error)) throw error
      const copy = new Uint8Array(bytes)
      const writesBefore = this.#writeCount
      this.#makingRoom ??= this.#writeBack.makeRoom().finally(() => (this.#makingRoom = undefined))
      return this.#makingRoom.then((hasFreed) =>
        // Other writers may have taken the room again.
        hasFreed || this.#writeCount !== writesBefore
          ? this.write(caller, file, offset, copy, isAppend)
          : this.#write(caller, file, offset, copy, isAppend),
      )
    }
  }

  /** For an `open` with O_TRUNC. */
  empty(caller: Caller, file: FileInode): void {
    this.#changesOf(caller, file).note({ isEmptiedAtOpen: true })
    this.#truncate(caller, file, 0)
  }

  /** @param isOpen - true if a `close` will follow, which stores the change. */
  async change(
    caller: Caller,
    file: FileInode,
    { sizeBytes, modifiedMs, mode }: FileChanges,
    isOpen: boolean,
  ): Promise<void> {
    const isStoredLater = isOpen || (isDirty(file) && file.opens > 0)
    if (sizeBytes !== undefined) this.#truncate(caller, file, sizeBytes)
    if (modifiedMs !== undefined && modifiedMs !== file.modifiedMs) {
      this.#changesOf(caller, file).note({ modifiedMs })
      file.modifiedMs = modifiedMs
    }
    if (mode !== undefined && mode !== file.mode) {
      this.#changesOf(caller, file).note({ mode })
      file.mode = mode
    }
    if (!isStoredLater) await outlast(caller.waiter, () => this.sync(file))
  }

  async sync(file: FileInode): Promise<void> {
    await this.#writeBack.store([file])
    if (isStale(file)) throw new Refusal('ESTALE')
  }

  /**
   * The file is stored first, since only a file without changes can be refreshed. So is what the program wrote before an
   * exclusive lock, since that must survive the loss of the lock.
   */
  async lock(file: FileInode, lock: Lock, mayWait: boolean, signal: Signal): Promise<void> {
    const isFirst = lock.isExclusive && !this.locks.isGuarded(lock.caller)
    const earlier = isFirst ? this.#writeBack.filesOf(lock.caller) : []
    await this.#writeBack.store([...this.inUseAt(file.parent, file.name), ...earlier])
    await this.locks.take(file, lock, mayWait, signal)
  }

  /** Always releases the lock, but fails if what was written under it has become a conflict. */
  async unlock(file: FileInode, lock: Lock): Promise<void> {
    await this.locks.release(file, ({ family, owner }) => family === lock.family && owner === lock.owner, lock)
    const written = [...this.#openFiles()].filter((each) => this.#guardedWriters.get(each) === lock.caller.pid)
    for (const each of written) this.#guardedWriters.delete(each)
    if (written.some(isStale)) throw new Refusal('ESTALE')
  }

  /** Stores a file's pending changes if another host has changed the file, since they would hide the new version. */
  async storeIfOutdated(file: FileInode, folder: FolderInode): Promise<void> {
    const { name, stored } = file
    const asking = this.#inodes.names.stat(folder, name).catch(() => stored)
    if (!(await this.#answersSoon(asking)) || isSameFile(stored, await asking)) return
    // The answer may be a version that this mount was just storing. `store` reports its own errors.
    await file.turn?.catch(() => undefined)
    if (file.stored === stored) await this.#writeBack.store([file]).catch(() => undefined)
  }

  /** A process closes a descriptor. */
  async flush(handle: number, pid: number, lockOwner: bigint): Promise<void> {
    const { file, access } = this.#handles.get(handle) ?? {}
    if (file === undefined) return
    try {
      if (access === 'read') return
      // A shell that redirects to a file closes its first descriptor at once. That must not publish an empty version.
      if (isDirty(file) && sizeOf(file) === 0 && (await this.#kernel.isOutputOf(pid, file.number))) return
      await this.sync(file)
    } finally {
      await this.locks.release(file, ({ family, owner }) => family === 'fcntl' && owner === lockOwner)
    }
  }

  /** A change through a memory map can come after the last `close`, and is stored here. */
  async release(handle: number): Promise<void> {
    const { file, access } = this.#handles.get(handle) ?? {}
    if (file === undefined) return
    this.#handles.delete(handle)
    file.opens--
    if (file.opens === 0) this.#writeBack.onClosed(file)
    if (access === 'write') file.writers--
    if (access !== 'read') file.openWriteHandles--
    await Promise.all([this.#confirmEmpty(file), this.locks.release(file, (lock) => lock.handle === handle)])
    if (file.opens > 0) return
    file.lockName = undefined
    this.#writeBack.dropIfUnreachable(file)
    if (file.changes.at(-1)?.isSealed === false) await this.#writeBack.store([file])
  }

  /** Shows in an open file what other hosts have appended, also after they have renamed it. Updates ctime and links. */
  async follow(file: FileInode): Promise<void> {
    if (file.parent === undefined || isDirty(file) || this.#gone.has(file.stored)) return
    if (!this.#following.has(file)) {
      const asking = this.#showAppends(file, file.parent)
        .catch(() => undefined)
        .finally(() => this.#following.delete(file))
      this.#following.set(file, this.#answersSoon(asking))
    }
    await this.#following.get(file)
  }

  /** A file that its last writer has left empty is really empty, so `undelete` must not pass over that version. */
  async #confirmEmpty(file: FileInode): Promise<void> {
    if (file.openWriteHandles > 0) return
    if (file.turn !== undefined) await file.turn.catch(() => undefined)
    const { placeholder, parent } = file
    if (placeholder === undefined || parent === undefined || isDirty(file)) return
    file.placeholder = undefined
    // No program can learn of an error here, and the file itself is stored.
    await currentStore(this.#system)
      .then(({ seen }) => seen.confirmEmpty(placeholder))
      .catch(() => undefined)
  }

  async #showAppends(file: FileInode, folder: FolderInode): Promise<void> {
    const { stored } = file
    const { epoch } = folder
    const latest = await this.#writeBack.versions.latestOf(file, folder)
    if (file.stored !== stored) return
    if (latest !== undefined && follows(file, latest)) this.#inodes.show(file, latest, false)
    else if (latest !== undefined && isSameFile(stored, latest) && folder.epoch === epoch) showRow(file, latest)
    // A listing can miss a file that is being renamed.
    const isCertain = folder.epoch === epoch && file.turn === undefined
    if (isCertain && (latest === undefined || !isSameLineage(latest, stored))) this.#gone.add(stored)
  }

  #answersSoon(asking: Promise<unknown>): Promise<boolean> {
    return settlesWithin(this.#system.internals.member.clock, followMsMax, asking)
  }

  #write(caller: Caller, file: FileInode, offset: number, bytes: Uint8Array, isAppend: boolean): void {
    // After a clash, appends go on into the conflict file, as a log would go on after `rm` on a local disk.
    if (isStale(file) && !isAppend) throw new Refusal('ESTALE')
    const isMisplaced = isAppend && offset !== sizeOf(file)
    const { nowMs } = this.#inodes
    this.#changesOf(caller, file).write(isAppend ? undefined : offset, bytes, nowMs)
    this.#writeCount += 1
    file.modifiedMs = nowMs
    if (isMisplaced) this.#inodes.dropPages(file)
  }

  #truncate(caller: Caller, file: FileInode, sizeBytes: number): void {
    file.modifiedMs = this.#inodes.nowMs
    this.#changesOf(caller, file).truncate(sizeBytes, file.modifiedMs)
  }

  #openFiles(): Set<FileInode> {
    return new Set(Array.from(this.#handles.values(), ({ file }) => file))
  }

  #changesOf(caller: Caller, file: FileInode): Changes {
    const isLocked = this.locks.isLocked(file)
    const isGuarded = this.locks.isGuarded(caller)
    const changes = this.#writeBack.changesOf(file, caller, isGuarded)
    file.changedMs = Math.max(this.#inodes.nowMs, file.changedMs + changeStepMs)
    if (isGuarded && file.hasClashed !== true) this.#guardedWriters.set(file, caller.pid)
    if (isLocked && changes.facts.isLocked !== true) changes.note({ isLocked })
    return changes
  }

  #handlesOf(file: FileInode): Handle[] {
    return [...this.#handles.values()].filter((handle) => handle.file === file)
  }

  /**
   * Brings the open files up to date when a lock is granted, since a lock may guard other files than its own. A writer
   * that has no reason to read its file again remembers what it knew; see `beforeWrite`.
   */
  async #refreshAll(locked: FileInode, lock: Lock): Promise<void> {
    const isOutsider = ({ writer }: Handle): boolean =>
      writer !== undefined && !isHeldBy(lock, writer) && !lock.caller.ancestry.includes(writer.pid)
    // A program that has emptied a file does not read it, unless it is the lock.
    const learns = (handle: Handle, known: FileStat): boolean =>
      !isOutsider(handle) && (handle.file === locked || known.sizeBytes > 0)
    const show = (file: FileInode, latest: FileStat): void => {
      for (const handle of this.#handlesOf(file))
        if (handle.writer !== undefined && !learns(handle, file.stored)) handle.known ??= file.stored
      this.#inodes.show(file, latest, true)
    }
    for (const handle of this.#handles.values())
      if (handle.known !== undefined && learns(handle, handle.known)) handle.known = undefined
    const refresh = async (file: FileInode): Promise<void> => {
      const { parent, name, stored } = file
      if (parent === undefined) return
      const latest = await (file === locked
        ? this.#writeBack.versions.latestOf(file, parent)
        : this.#inodes.names.stat(parent, name))
      if (file.stored !== stored) return await refresh(file)
      const isOutdated = latest?.kind === 'file' && !isSameFile(stored, latest) && isSameLineage(stored, latest)
      // An empty file that only other programs are filling stays empty, so that its conflict has only their bytes.
      // One that can be read must not: the holder may have inherited it from a parent that has ended.
      const isFilling = (handle: Handle): boolean => handle.isWriteOnly && isOutsider(handle)
      if (file !== locked && sizeOf(file) === 0 && this.#handlesOf(file).every(isFilling)) return
      if (isOutdated && isDirty(file)) {
        await this.#writeBack.store([file])
        // Storing brings a file up to date, unless it was emptied.
        if (file.stored.sizeBytes === 0) return await refresh(file)
      } else if (isOutdated) show(file, latest)
      await file.dropping
    }
    const refreshing = Array.from(this.#openFiles(), (file) =>
      refresh(file).catch((error: unknown) => {
        if (file === locked || errnoOf(error) === 'EIO') throw error
      }),
    )
    await Promise.all(refreshing)
  }

  #readStored(file: FileInode, stored: FileStat, offset: number, wantedBytes: number): ReturnType<BlockCache['read']> {
    const sizeBytes = Math.min(wantedBytes, stored.sizeBytes - offset)
    if (sizeBytes <= 0) return []
    return this.#successors.use(file, stored, (version) => {
      const pieces = this.#blocks.read(version, offset, sizeBytes)
      // The answer of a second attempt arrives in a promise, so it must not lie in a buffer of the cache.
      return version === stored ? pieces : copied(pieces)
    })
  }

  async #readChanged(file: FileInode, offset: number, wantedBytes: number): Promise<Uint8Array[]> {
    const { stored } = file
    const bytes = new Uint8Array(Math.max(0, Math.min(wantedBytes, sizeOf(file) - offset)))
    const targetOf = (range: Range): Uint8Array => bytes.subarray(range.offset - offset, endOf(range) - offset)
    let missing: Range[] = [{ offset, sizeBytes: bytes.length }]
    for (const changes of file.changes.toReversed())
      missing = missing.flatMap((range) => changes.readInto(targetOf(range), range.offset))
    for (const range of missing) {
      const pieces = this.#readStored(file, stored, range.offset, range.sizeBytes)
      targetOf(range).set(concatBytes(pieces instanceof Promise ? await pieces : pieces))
    }
    return [bytes]
  }
}

function isStale({ hasClashed, isClashTolerated }: FileInode): boolean {
  return hasClashed === true && isClashTolerated !== true
}
