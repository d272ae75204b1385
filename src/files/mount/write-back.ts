/**
 * Keeps the changes of a mount's files in the spool until they are stored, and tries again for as long as that fails.
 *
 * Storing seals a set of changes, and programs meanwhile write to the next set. It is serialised with the operations
 * on the file's name (`inTurns`), so a version is never stored under a name that the file has just lost.
 * A file is always stored with the other files of its program (`write-order.ts`).
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { isTemporaryFor } from '../../base/temporary-errors.ts'
import { messageOf } from '../../base/thrown.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { settlesWithin, sleep } from '../../kernel/sleep.ts'
import type { Cancel, Clock } from '../../platform/clock.ts'
import type { System } from '../../system/system.ts'
import { type Caller, isSameProgram, type MountEvents, type Sessions } from './interface.ts'
import type { Changes, Facts } from './unsaved-changes.ts'
import { Refusal } from './errno.ts'
import { detach, type FileInode, type FolderInode, type Inode, type Inodes, inTurns, pathOf, sizeOf } from './inodes.ts'
import { pinLockName } from './file-locks.ts'
import { isOutage } from './outlast-outages.ts'
import type { Spool } from './spool.ts'
import { type Outcome, textOf, versionFrom, Versions } from './merged-versions.ts'
import { changesAfter, groupsOf, isChangedBy, nextBatch, withCompanions } from './write-order.ts'

const lostRacesMax = 256
const tickMs = 1_000
const unstoredMsMax = 30_000
/** At its start and its end, a mount waits for transfers until they have stood still for this long. */
const stalledMs = 3_000

type WriteBackOptions = MountEvents & { readonly isSupervised: boolean }

interface Pending {
  dueAtMs: number
  /** The path under which a failure was reported. */
  failedPath?: string | undefined
  isDelayed?: boolean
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
  /** The conflicts that are still open, with their authors and the names that they had. */
  readonly #holding = new Map<FileInode, { readonly authors: readonly Sessions[]; readonly name: string }>()
  readonly #clock: Clock
  #cancelTick: Cancel
  #lastCut = 0
  #lastChange = 0

  constructor(system: System, inodes: Inodes, spool: Spool, options: WriteBackOptions) {
    this.#clock = system.clock
    this.#system = system
    this.#inodes = inodes
    this.#options = options
    this.spool = spool
    this.#cancelTick = this.#clock.after(tickMs, () => this.#storeDue())
    this.versions = new Versions(system, inodes, this.spool, () => (this.progressAtMs = this.#clock.now()))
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
      if (this.versions.isFenced(file)) detach(file)
      for (const { facts } of sets) this.#lastCut = Math.max(this.#lastCut, facts.cut ?? 0)
    }
    await this.#storeWhileAdvancing()
  }

  /** The set that takes the file's next change. @param isGuarded - true if the caller holds a lock that excludes other mounts. */
  changesOf(file: FileInode, { sessions }: Caller, isGuarded: boolean): Changes {
    const changes = this.#openSetOf(file)
    const { authors = [], holder } = changes.facts
    if (!authors.some(([session]) => session === sessions[0])) changes.note({ authors: [...authors, sessions] })
    if (holder === undefined && (isGuarded || this.#options.isSupervised))
      changes.note({ holder: this.#system.internals.member.address })
    if (changes.facts.isHeldBack !== true && this.isHeldBack(sessions)) changes.note({ isHeldBack: true })
    changes.lastChange = ++this.#lastChange
    changes.firstChange ||= changes.lastChange
    return changes
  }

  /** Whether the program may not know yet of a conflict. It learns of it at the latest when it closes that file. */
  isHeldBack(program: Sessions): boolean {
    return [...this.#holding.values()].some(({ authors }) => authors.some((author) => isSameProgram(author, program)))
  }

  /** Call this at the file's last close. */
  onClosed(file: FileInode): void {
    this.#holding.delete(file)
  }

  /** Removing a conflict or its original gives up on it, so it holds nothing back any more. */
  onRemoving(folder: FolderInode, name: string): void {
    for (const [file, original] of this.#holding)
      if (file.parent === folder && (file.name === name || original.name === name)) this.#holding.delete(file)
  }

  /** The files in which the caller's program has changes. */
  filesOf({ sessions }: Caller): FileInode[] {
    return this.files.filter((file) => isChangedBy(file, sessions))
  }

  /** False while a supervised program only waits for the end of an outage. */
  hasFailed(inode: Inode): boolean {
    const pending = inode.kind === 'file' ? this.#pending.get(inode) : undefined
    return pending?.failedPath !== undefined && pending.isDelayed !== true
  }

  /** Stores the changes that were made so far to these files. Calls that wait for the same turn share the next cut. */
  async store(files: readonly FileInode[]): Promise<void> {
    const due = new Set(files.flatMap(({ changes }) => changes))
    for (;;) {
      const left = files.filter((file) => this.#pending.has(file) && due.has(file.changes[0] as Changes))
      const group = withCompanions(left, this.files)
      const turns = [...files, ...group].flatMap(({ turn }) => turn ?? [])
      if (turns.length > 0) await Promise.allSettled(turns)
      else if (left.length > 0) return await inTurns(group, () => this.#storeGroup(group))
      if (left.length === 0) return
    }
  }

  /** Stores the changes that were made so far to any file. It outlasts an outage, but gives up on a program that is refused. */
  async storeAll(): Promise<void> {
    const isWorthWaiting = (error: unknown): boolean => this.#isWorthWaiting(error)
    const storing = groupsOf(this.files).map(async (group) => {
      while (await this.store(group).then(() => false, isWorthWaiting)) await sleep(this.#clock, tickMs, undefined)
    })
    await Promise.all(storing)
  }

  /** Stores what an ended program has left, and outlasts an outage. What is refused can only become a conflict later. */
  async finish(session: number): Promise<void> {
    const isOwn = ({ facts }: Changes): boolean => facts.authors?.some((author) => author.includes(session)) === true
    const files = this.files.filter(({ changes }) => changes.some(isOwn))
    const onFailed = (error: unknown): boolean => {
      const isDelay = this.#isWorthWaiting(error)
      if (isDelay) this.#options.onDelay([session], messageOf(error))
      return isDelay
    }
    while (await this.store(files).then(() => false, onFailed)) await sleep(this.#clock, tickMs, undefined)
    for (const changes of files.flatMap((file) => file.changes.filter(isOwn)))
      this.spool.note(changes, { holder: `ended session ${session}` })
  }

  /**
   * Empties the host's cache. If that is empty, tries once to store each file, and waits until its journals are freed.
   * False if no bytes were freed.
   */
  async makeRoom(): Promise<boolean> {
    if ((await this.#system.internals.contents.cache?.clear()) === true) return true
    const freeing = groupsOf(this.files).map(async (group) => {
      const sets = group.flatMap(({ changes }) => changes)
      await this.store(group)
      for (const changes of sets) if (!group.some((file) => file.changes.includes(changes))) await changes.closed
      return sets.some((changes) => changes.writtenRanges().length > 0)
    })
    const results = await Promise.allSettled(freeing)
    if (results.some((result) => result.status === 'fulfilled' && result.value)) return true
    // A supervised write then waits, since there will be room after the outage.
    for (const result of results)
      if (this.#options.isSupervised && result.status === 'rejected' && isOutage(result.reason)) throw result.reason
    return false
  }

  /** Call this inside `inTurns`, after the file was renamed or removed. */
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
    this.#cancelTick()
    await this.#storeWhileAdvancing()
    for (const [file, pending] of this.#pending) {
      pending.failedPath = undefined
      this.#keep(file, pending, 'The mount has ended; the next one on this machine continues.')
    }
    this.spool.folder.close()
  }

  #isWorthWaiting(error: unknown): boolean {
    return mayPass(error) || (this.#options.isSupervised && isOutage(error))
  }

  #openSetOf(file: FileInode): Changes {
    const last = file.changes.at(-1)
    if (last?.isSealed === false) return last
    const facts = { ...placeOf(file), path: pathOf(file), baseBytes: sizeOf(file), sinceMs: this.#inodes.nowMs }
    const changes = this.spool.begin(facts, last)
    file.changes.push(changes)
    if (file.parent === undefined) changes.unlink()
    else if (last === undefined) this.#track(file, file.parent)
    return changes
  }

  async #storeGroup(group: readonly FileInode[]): Promise<void> {
    const pendings = group.map((file) => [file, this.#pending.get(file) as Pending] as const)
    for (const [, pending] of pendings) pending.dueAtMs = this.#clock.now() + unstoredMsMax - tickMs
    try {
      this.#cut(group)
      let lostRaces = 0
      for (let batch = nextBatch(group); batch.length > 0; batch = nextBatch(group)) {
        const outcomes = await this.versions.store(batch, (file) => this.#holdBack(file))
        if (outcomes.length === 0 && ++lostRaces === lostRacesMax) throw new Refusal('EBUSY')
        await Promise.all(outcomes.map(([file, outcome]) => this.#onStored(file, outcome)))
      }
    } catch (error) {
      if (isCardumenError(error) && !mayPass(error))
        this.#system.internals.member.background.report('store a mounted file', error, ['content-missing'])
      for (const [file, pending] of pendings.filter(([each]) => hasSealed(each))) {
        if (mayPass(error)) pending.dueAtMs = this.#clock.now() + tickMs
        pending.isDelayed = this.#options.isSupervised && isOutage(error)
        this.#keep(file, pending, messageOf(error))
      }
      throw error
    } finally {
      for (const [file, pending] of pendings) if (!hasSealed(file)) this.#settle(pending)
    }
  }

  /** A program that locks a file relies on its contents, so it must learn of a conflict. */
  #toleratesConflict({ facts }: Changes): boolean {
    return facts.isLocked !== true && this.#options.toleratesConflict?.(facts.path) === true
  }

  #holdBack(file: FileInode): void {
    if (this.#toleratesConflict(file.changes[0] as Changes)) return
    for (const changes of changesAfter(file, this.files))
      if (changes.facts.isHeldBack !== true) this.spool.note(changes, { isHeldBack: true })
    // A lost lock refuses its holder's changes by itself, until it is released.
    if (file.opens > 0 && !this.versions.isFenced(file))
      this.#holding.set(file, { authors: file.changes[0]?.facts.authors ?? [], name: file.name })
  }

  #cut(group: readonly FileInode[]): void {
    const cut = ++this.#lastCut
    for (const changes of group.flatMap((file) => file.changes)) {
      changes.isSealed = true
      if (changes.facts.cut === undefined) this.spool.note(changes, { cut })
    }
  }

  async #onStored(file: FileInode, outcome: Outcome): Promise<void> {
    const { stored, isMerged, isOverEmpty, placeholder, conflict, isRemovedLog } = outcome
    const [done, next] = file.changes as [Changes, Changes?]
    const place = placeOf({ ...file, stored })
    const hasUnseenBytes = isMerged && isOverEmpty !== true
    if (next?.isAppend === true) this.spool.note(next, { ...place, baseBytes: stored.sizeBytes })
    else if (next !== undefined)
      this.spool.note(next, { ...place, ...(hasUnseenBytes && { seen: textOf(file.stored) }) })
    // A lock on the conflict would not exclude the programs that have the original open.
    if (conflict !== undefined && file.opens > 0) pinLockName(file)
    this.#inodes.smallFiles.onStored(stored, done)
    file.changes.shift()
    file.placeholder = placeholder
    this.spool.end(done, next === undefined)
    this.#inodes.show(file, stored, isMerged)
    // Storing has advanced the file's ctime.
    this.#inodes.dropAttributes(file)
    if (next === undefined) this.#untrack(file)
    if (conflict !== undefined) {
      file.hasClashed = true
      file.isClashTolerated = this.#toleratesConflict(done)
      this.#options.onUnstored(done.facts.path, `${conflict.why} This version is now ${conflict.path}.`, {
        conflict: conflict.path,
        authors: done.facts.authors,
        isRemovedLog,
        ...(file.isClashTolerated && { isTolerated: true }),
      })
    }
    // The name may lead to another inode, for a version that came from elsewhere while this one was open.
    const named = file.parent?.children.get(file.name)
    if (named !== file) await Promise.all([this.#inodes.recall(named), this.#inodes.recall(file)])
  }

  #keep(file: FileInode, pending: Pending, why: string): void {
    for (const changes of file.changes) this.spool.keep(changes, why)
    const path = file.changes[0]?.facts.path ?? pathOf(file)
    const authors = file.changes.flatMap(({ facts }) => facts.authors ?? [])
    if (pending.failedPath === undefined)
      this.#options.onUnstored(path, `${why} They wait in ${this.spool.folder.path}.`, { authors })
    pending.failedPath ??= path
  }

  #settle(pending: Pending | undefined): void {
    if (pending?.failedPath === undefined) return
    this.#options.onSettled(pending.failedPath)
    pending.failedPath = undefined
  }

  #storeDue(): void {
    this.#cancelTick = this.#clock.after(tickMs, () => this.#storeDue())
    const nowMs = this.#clock.now()
    for (const [file, pending] of this.#pending) {
      // Fenced changes go at once, because they hide the latest version from other programs.
      const isDue = pending.dueAtMs <= nowMs || (this.versions.isFenced(file) && !hasSealed(file))
      if (!isDue || file.turn !== undefined) continue
      pending.dueAtMs = nowMs + unstoredMsMax
      // `store` has reported the error.
      this.store([file]).catch(() => undefined)
    }
  }

  async #storeWhileAdvancing(): Promise<void> {
    const storing = this.storeAll()
    while (!(await settlesWithin(this.#clock, stalledMs, storing))) {
      if (this.#clock.now() - this.progressAtMs > stalledMs) return
      this.#options.onWaiting()
    }
  }

  #track(file: FileInode, folder: FolderInode): void {
    const pinned = [file, folder]
    for (const inode of pinned) inode.lookups++
    this.#pending.set(file, { dueAtMs: this.#clock.now() + unstoredMsMax - tickMs, pinned })
  }

  #untrack(file: FileInode): void {
    for (const { id } of this.#pending.get(file)?.pinned ?? []) this.#inodes.forget(id, 1)
    this.#pending.delete(file)
  }
}

function placeOf({ parent, name, stored }: FileInode): Pick<Facts, 'folder' | 'name' | 'stored'> {
  return {
    folder: parent === undefined ? '' : Capability.toText(parent.stored.capability),
    name,
    stored: textOf(stored),
  }
}

function hasSealed({ changes }: FileInode): boolean {
  return changes[0]?.isSealed === true
}

function mayPass(error: unknown): boolean {
  return (
    isCardumenError(error) && (error.code === 'closed' || error.code === 'lease-lost' || isTemporaryFor('file', error))
  )
}
