/**
 * Keeps the changes of a mount's files in the spool until they are stored, and tries again for as long as that fails.
 *
 * Storing seals a set of changes, and programs meanwhile write to the next set. It is serialised with the operations
 * on the file's name (`inTurn`), so a version is never stored under a name that the file has just lost.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { isCardumenError } from '../../base/cardumen-error.ts'
import { isTemporaryFor } from '../../base/temporary-errors.ts'
import { messageOf } from '../../base/thrown.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { System } from '../../services/system.ts'
import type { Changes, Facts } from './changes.ts'
import { type FileInode, type FolderInode, type Inode, type Inodes, inTurn, pathOf, sizeOf } from './inodes.ts'
import { identityOf } from './lineage.ts'
import { pinLockName } from './locks.ts'
import { Spool } from './spool.ts'
import { type Outcome, textOf, versionFrom, Versions } from './versions.ts'

const tickMs = 1_000
const unstoredMsMax = 30_000
/** At its start and its end, a mount waits for transfers until they have stood still for this long. */
const stalledMs = 3_000

export interface WriteBackOptions {
  /** The folder that has the spool. Default: the state folder. */
  readonly localFolder?: string | undefined
  /** Called before the program gets the error, which most programs ignore. */
  readonly onUnstored: (path: string, why: string, conflict?: string) => void
  /** Called when changes that had failed are stored, or their file is removed. */
  readonly onSettled: (path: string) => void
  /** Called every few seconds while the start or the end of the mount waits for a transfer. */
  readonly onWaiting: () => void
}

interface Pending {
  dueAtMs: number
  /** The path under which a failure was reported. */
  failedPath?: string | undefined
  /** The file and its folder, which must stay known even if the kernel forgets them. */
  readonly pinned: readonly Inode[]
}

export class WriteBack {
  readonly spool: Spool
  readonly versions: Versions
  /** When a transfer last advanced. A large file may take any time. */
  progressAtMs = 0
  readonly #system: System
  readonly #inodes: Inodes
  readonly #options: WriteBackOptions
  readonly #pending = new Map<FileInode, Pending>()
  readonly #ticking = setInterval(() => this.#storeDue(), tickMs)

  constructor(system: System, inodes: Inodes, options: WriteBackOptions) {
    const root = inodes.root.capability
    this.#system = system
    this.#inodes = inodes
    this.#options = options
    this.spool = new Spool(options.localFolder ?? system.stateFolder, `${identityOf(root)} ${root.rights}`)
    this.versions = new Versions(system, inodes, () => (this.progressAtMs = performance.now()))
  }

  /** The named files whose changes are not stored yet. */
  get files(): FileInode[] {
    return [...this.#pending.keys()]
  }

  /** Continues with what ended mounts have left in the spool. */
  async recover(): Promise<void> {
    for (const sets of this.spool.takeOver()) {
      const { folder, stored, name } = (sets[0] as Changes).facts
      const parent = this.#inodes.folderWith(Capability.parse(folder))
      const file = this.#inodes.addFile(parent, { ...versionFrom(stored), name })
      file.changes.push(...sets)
      this.#track(file, parent)
    }
    await this.#storeWhileAdvancing()
  }

  /** The set that takes the file's next change. */
  changesOf(file: FileInode): Changes {
    const last = file.changes.at(-1)
    if (last?.isSealed === false) return last
    const facts = { ...placeOf(file), path: pathOf(file), baseBytes: sizeOf(file), sinceMs: this.#inodes.nowMs }
    const changes = this.spool.begin(facts, last)
    file.changes.push(changes)
    if (file.parent === undefined) changes.unlink()
    else if (last === undefined) this.#track(file, file.parent)
    return changes
  }

  /** Stores the changes that were made so far. Call it inside `inTurn`. */
  async store(file: FileInode): Promise<void> {
    const pending = this.#pending.get(file)
    if (pending === undefined) return
    pending.dueAtMs = performance.now() + unstoredMsMax - tickMs
    try {
      for (const changes of file.changes.slice()) {
        changes.isSealed = true
        await this.#onStored(file, await this.versions.store(file, file.parent as FolderInode, changes))
      }
      this.#settle(pending)
    } catch (error) {
      if (isOutage(error)) pending.dueAtMs = performance.now() + tickMs
      else if (isCardumenError(error)) this.#system.internals.member.background.report('store a mounted file', error)
      this.#keep(file, pending, messageOf(error))
      throw error
    }
  }

  /** Stores the changes that were made so far to any file. It outlasts an outage, but gives up on a file that is refused. */
  async storeAll(): Promise<void> {
    const storing = this.files.map(async (file) => {
      while (await inTurn(file, () => this.store(file)).then(() => false, isOutage)) await delay(tickMs)
    })
    await Promise.all(storing)
  }

  /** Tries once to store each file, and waits until its journals are freed. False if no written bytes were freed. */
  async makeRoom(): Promise<boolean> {
    const freeing = this.files.map(async (file) => {
      const sets = file.changes.slice()
      await inTurn(file, () => this.store(file))
      for (const changes of sets) if (!file.changes.includes(changes)) await changes.closed
      return sets.some((changes) => changes.writtenRanges().length > 0)
    })
    return (await Promise.allSettled(freeing)).some((result) => result.status === 'fulfilled' && result.value)
  }

  /** Call this inside `inTurn`, after the file was renamed or removed. */
  onMoved(file: FileInode): void {
    if (file.parent !== undefined) {
      for (const changes of file.changes) this.spool.note(changes, { ...placeOf(file), path: pathOf(file) })
      return
    }
    for (const changes of file.changes) changes.unlink()
    this.#settle(this.#pending.get(file))
    this.#untrack(file)
    this.dropIfUnreachable(file)
  }

  dropIfUnreachable(file: FileInode): void {
    if (file.parent !== undefined || file.opens > 0) return
    for (const [index, changes] of file.changes.splice(0).entries()) this.spool.end(changes, index === 0)
  }

  async close(): Promise<void> {
    clearInterval(this.#ticking)
    await this.#storeWhileAdvancing()
    for (const [file, pending] of this.#pending) {
      pending.failedPath = undefined
      this.#keep(file, pending, 'The mount has ended; the next one on this machine continues.')
    }
    this.spool.close()
  }

  async #onStored(file: FileInode, { stored, isMerged, isOverEmpty, conflict }: Outcome): Promise<void> {
    const [done, next] = file.changes as [Changes, Changes?]
    const place = placeOf({ ...file, stored })
    const hasUnseenBytes = isMerged && isOverEmpty !== true
    if (next?.isAppend === true) this.spool.note(next, { ...place, baseBytes: stored.sizeBytes })
    else if (next !== undefined)
      this.spool.note(next, { ...place, ...(hasUnseenBytes && { seen: textOf(file.stored) }) })
    // A lock on the conflict would not exclude the programs that have the original open.
    if (conflict !== undefined && file.opens > 0) pinLockName(file)
    file.changes.shift()
    this.spool.end(done, next === undefined)
    this.#inodes.show(file, stored, isMerged)
    if (next === undefined) this.#untrack(file)
    if (conflict !== undefined) {
      file.hasClashed = true
      const why = `Another writer has changed or removed it. This version is now ${conflict}.`
      this.#options.onUnstored(done.facts.path, why, conflict)
    }
    // The name may lead to another inode, for a version that came from elsewhere while this one was open.
    const named = file.parent?.children.get(file.name)
    if (named !== file) await Promise.all([this.#inodes.recall(named), this.#inodes.recall(file)])
  }

  #keep(file: FileInode, pending: Pending, why: string): void {
    for (const changes of file.changes) this.spool.keep(changes, why)
    const path = file.changes[0]?.facts.path ?? pathOf(file)
    if (pending.failedPath === undefined) this.#options.onUnstored(path, `${why} They wait in ${this.spool.folder}.`)
    pending.failedPath ??= path
  }

  #settle(pending: Pending | undefined): void {
    if (pending?.failedPath === undefined) return
    this.#options.onSettled(pending.failedPath)
    pending.failedPath = undefined
  }

  #storeDue(): void {
    const nowMs = performance.now()
    // `store` has reported the error.
    for (const [file, { dueAtMs }] of this.#pending)
      if (dueAtMs <= nowMs && file.turn === undefined) inTurn(file, () => this.store(file)).catch(() => undefined)
  }

  async #storeWhileAdvancing(): Promise<void> {
    const storing = this.storeAll()
    while (!(await settlesWithin(this.#system.internals.member.clock, stalledMs, storing))) {
      if (performance.now() - this.progressAtMs > stalledMs) return
      this.#options.onWaiting()
    }
  }

  #track(file: FileInode, folder: FolderInode): void {
    const pinned = [file, folder]
    for (const inode of pinned) inode.lookups++
    this.#pending.set(file, { dueAtMs: performance.now() + unstoredMsMax - tickMs, pinned })
  }

  #untrack(file: FileInode): void {
    for (const { id } of this.#pending.get(file)?.pinned ?? []) this.#inodes.forget(id, 1)
    this.#pending.delete(file)
  }
}

function placeOf({ parent, name, stored }: FileInode): Pick<Facts, 'folder' | 'name' | 'stored'> {
  return {
    folder: parent === undefined ? '' : Capability.toText(parent.capability),
    name,
    stored: textOf(stored),
  }
}

function isOutage(error: unknown): boolean {
  return isCardumenError(error) && (error.code === 'closed' || isTemporaryFor('file', error))
}
