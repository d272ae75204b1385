/**
 * What the kernel knows of the mount.
 *
 * The inode of a file shows one version, and the changes that this mount makes to it. A version from elsewhere gets another
 * inode, as if it had been renamed into place, unless it only adds bytes. So the kernel's cached pages stay right, except
 * after a merge and when a lock is granted, where they are dropped.
 *
 * Names are cached under the directory's lease (`known-names.ts`). The kernel's own way to drop a name takes the lock of its folder, so two
 * mounts that write there would wait for each other. A recall therefore drops only the attributes, which takes no lock, and
 * answers the next use with ESTALE, upon which the kernel looks the path up again. A folder or an open file must not get
 * that answer; there the recall waits until the kernel's entry has expired.
 *
 * A file with hard links has one inode, under one of its names. The kernel looks each of them up at every use.
 */
import { toUtf8 } from '../../base/text.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { settlesWithin, sleep } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'
import { fileNameOf, type FileStat, folderModeDefault, permissionsOf, type Stat } from '../storage/interface.ts'
import type { Seen, SeenFile } from '../storage/client.ts'
import { NameLease, type Recall } from '../../core/naming/directory/client.ts'
import type { System } from '../../system/system.ts'
import type { Changes } from './unsaved-changes.ts'
import { Refusal } from './errno.ts'
import type { Kernel } from './interface.ts'
import { KnownNames } from './known-names.ts'
import { identityOf, isExtensionOf, isSameLineage, lineageOf } from './version-lineage.ts'
import { SmallFiles } from './small-files.ts'
import { isSpecial } from './special-files.ts'
import { StoredFolder } from './stored-folder.ts'

const kernelCacheMs = 1_000
/** Added to the life of a cached name, which the kernel counts only from when the asking process runs again. */
const marginMs = 100
/** A change advances a file's ctime by at least this much, even if the clock stands still or goes back. */
export const changeStepMs = 1 / 1_024
/** The longest that a move of a folder waits for this mount's kernel to follow it. */
const followMsMax = 500

interface Common {
  /** Names the inode to the kernel, and is never used again. */
  readonly id: number
  /** The inode number that `stat` shows. A folder's follows from its identity, and any other from its first name. */
  readonly number: number
  /** Undefined for the root, and once this mount has removed the name. */
  parent: FolderInode | undefined
  name: string
  modifiedMs: number
  /** Its ctime, which never goes back. */
  changedMs: number
  lookups: number
  opens: number
  /** Until this time, the kernel may reach the inode by its name without a look-up. */
  namedUntilMs: number
  isRecalled: boolean
}

interface FolderState {
  readonly kind: 'folder'
  readonly identity: string
  readonly children: Map<string, Inode>
  /** Its linked files, pipes and sockets by lineage, so that they keep their inodes when another host takes a name away. */
  readonly byLineage: Map<string, FileInode>
  stored: StoredFolder
  mode: number
  /** Counts the changes of its names. */
  epoch: number
  recalledAtMs: number
}

interface FileState {
  readonly kind: 'file'
  stored: SeenFile
  links?: SeenFile['links']
  /** True if a change has left its ctime or its links to the next look-up. */
  isOutdated?: boolean
  mode: number
  /** The sets of changes that are not stored yet, oldest first. */
  readonly changes: Changes[]
  /** The number of open handles that may write elsewhere than at the end. */
  writers: number
  /** The number of open handles that may write at all. */
  openWriteHandles: number
  /** The version that this mount has stored as a placeholder, until the last of those handles is closed. */
  placeholder?: Capability | undefined
  /** Set when its changes have become a conflict. */
  hasClashed?: boolean
  /** Set if its program goes on writing into that conflict, without an error. */
  isClashTolerated?: boolean
  /** Set from its first lock or conflict until its last close. */
  lockName?: string | undefined
  /** Resolves when the kernel has no pages of an earlier version. */
  dropping?: Promise<unknown>
  /** The last operation in the file's queue; see `inTurns`. */
  turn?: Promise<unknown> | undefined
}

/** `status` is a folder or file of /system. `other` is an object that is neither a file nor a folder. */
type State =
  FolderState | FileState | { readonly kind: 'status'; readonly path: readonly string[] } | { readonly kind: 'other' }

export type FolderInode = Common & FolderState
export type FileInode = Common & FileState
export type Inode = Common & State

/** The files that are open or changed under a name. */
type InUseAt = (folder: FolderInode, name: string) => readonly FileInode[]

export class Inodes {
  readonly root: FolderInode
  readonly names: KnownNames
  readonly smallFiles: SmallFiles
  readonly #system: System
  readonly #clock: Clock
  readonly #kernel: Kernel
  readonly #inUseAt: InUseAt
  readonly #lease: NameLease
  readonly #byId = new Map<number, Inode>()
  /** How many inodes have each number. */
  readonly #numbers = new Map<number, number>()
  readonly #folders = new Map<string, FolderInode>()
  #lastId = 0

  constructor(system: System, kernel: Kernel, inUseAt: InUseAt) {
    const root = system.directory.capability
    this.#system = system
    this.#clock = system.clock
    this.#kernel = kernel
    this.#inUseAt = inUseAt
    this.root = this.#folderOf(undefined, '', root, 0)
    this.root.lookups = Infinity
    this.#lease = new NameLease({ member: () => system.internals.member, root, drop: (recalls) => this.#drop(recalls) })
    this.smallFiles = new SmallFiles(system)
    this.names = new KnownNames(system, this.#lease, (page) => this.smallFiles.onPage(page))
  }

  close(): Promise<void> {
    return this.#lease.close()
  }

  get(id: number): Inode {
    const inode = this.#byId.get(id)
    if (inode === undefined) throw new Refusal('ESTALE')
    return inode
  }

  /** Like `get`, but throws ESTALE if the request may have come by a cached name that was recalled. */
  getCurrent(id: number): Inode {
    const inode = this.get(id)
    if (inode.isRecalled && canBeStale(inode) && this.mayBeCached(inode)) throw new Refusal('ESTALE')
    return inode
  }

  /** Counts an answer that names the inode. Returns for how long the kernel may keep the name. */
  handOut(inode: Inode): number {
    const { parent, name } = inode
    const nowMs = this.#clock.now()
    // The kernel repeats a look-up only once, so a folder that others are changing must not cause a second ESTALE.
    const mayKeep = parent !== undefined && nowMs > parent.recalledAtMs + kernelCacheMs && this.names.has(parent, name)
    inode.lookups++
    inode.isRecalled = false
    if (inode.kind === 'file' && (inode.links !== undefined || isSpecial(inode.stored)))
      parent?.byLineage.set(lineageOf(inode.stored).file, inode)
    else dropLineage(inode)
    if (inode.kind === 'file' && inode.links !== undefined) return 0
    const keptMs = mayKeep ? Math.max(0, Math.min(kernelCacheMs, this.#lease.leftMs - marginMs)) : 0
    inode.namedUntilMs = keptMs === 0 ? 0 : nowMs + keptMs + marginMs
    return keptMs
  }

  attributesKeptMs(inode: Inode): number {
    return inode.isRecalled || (inode.kind === 'file' && inode.isOutdated === true) ? 0 : kernelCacheMs
  }

  forget(id: number, lookups: number): void {
    const inode = this.#byId.get(id)
    if (inode === undefined) return
    inode.lookups -= lookups
    if (inode.lookups > 0) return
    this.#byId.delete(id)
    const others = (this.#numbers.get(inode.number) ?? 1) - 1
    if (others > 0) this.#numbers.set(inode.number, others)
    else this.#numbers.delete(inode.number)
    if (inode.kind === 'folder') {
      this.#folders.delete(inode.identity)
      this.names.forget(inode)
    }
    dropLineage(inode)
    detach(inode)
  }

  add<Given extends State>(
    parent: FolderInode | undefined,
    name: string,
    modifiedMs: number,
    state: Given,
    number: number = this.numberFor(parent, name),
  ): Common & Given {
    const unused = {
      changedMs: state.kind === 'file' ? 0 : modifiedMs,
      lookups: 0,
      opens: 0,
      namedUntilMs: 0,
      isRecalled: false,
    }
    const inode = { id: ++this.#lastId, number, parent, name, modifiedMs, ...unused, ...state }
    this.#numbers.set(number, (this.#numbers.get(number) ?? 0) + 1)
    this.#byId.set(inode.id, inode)
    parent?.children.set(name, inode)
    return inode
  }

  numberFor(parent: FolderInode | undefined, name: string): number {
    return this.#freeNumberFor(`${parent?.identity}/${name}`)
  }

  /** The same under every name and in every mount. An incremental `tar` tells a renamed folder from a new one by it. */
  numberOfFolder(identity: string): number {
    return this.#folders.get(identity)?.number ?? this.#freeNumberFor(identity)
  }

  #freeNumberFor(text: string): number {
    const hash = this.#system.internals.member.crypto.sha256(toUtf8(text))
    let number = Number.parseInt(hash.subarray(0, 6).toHex(), 16)
    while (this.#numbers.has(number)) number++
    return number
  }

  /** Finds or makes the inode for what a name leads to. */
  inodeOf(parent: FolderInode, stat: Seen): Inode {
    const { name, modifiedMs } = stat
    const child = parent.children.get(name)
    if (stat.kind === 'folder') {
      const folder = this.#folderOf(parent, name, stat.capability, modifiedMs)
      folder.mode = stat.mode ?? folderModeDefault
      folder.changedMs = Math.max(folder.changedMs, modifiedMs)
      return folder
    }
    if (stat.kind !== 'file')
      return child?.kind === 'other' ? child : this.add(parent, name, modifiedMs, { kind: 'other' })
    if (child?.kind !== 'file') return this.addFile(parent, stat)
    // The ends of a pipe or a socket meet in the kernel's inode, so it must outlast a change of mode or time.
    const isSameSpecial = isSpecial(stat) && isSameLineage(child.stored, stat)
    if (isSameFile(child.stored, stat) || follows(child, stat) || isSameSpecial) {
      this.show(child, stat, false)
      return child
    }
    return this.addFile(parent, stat)
  }

  /**
   * Makes an inode for a version. It keeps the number of an earlier version that is open for writing or locked, because
   * a program may compare the numbers to check that the name still leads to its file.
   */
  addFile(parent: FolderInode, stored: SeenFile): FileInode {
    const { name, modifiedMs } = stored
    const earlier = this.#inUseAt(parent, name).find(
      (file) => (file.writers > 0 || file.lockName !== undefined) && isSameLineage(file.stored, stored),
    )
    const state: FileState = {
      kind: 'file',
      stored,
      mode: permissionsOf(stored),
      changes: [],
      writers: 0,
      openWriteHandles: 0,
    }
    const number = earlier?.number ?? this.numberFor(parent, stored.links?.[0] ?? name)
    const file = this.add(parent, name, modifiedMs, state, number)
    showRow(file, stored)
    return file
  }

  /** Finds or makes the inode of a folder whose name is not known. */
  folderWith(capability: Capability): FolderInode {
    return this.#folders.get(identityOf(capability)) ?? this.#folderOf(undefined, '', capability, 0)
  }

  /** Puts a version under the file's changes. @param hasOtherBytes - true if the kernel's pages may differ from it. */
  show(file: FileInode, stored: SeenFile, hasOtherBytes: boolean): void {
    if (stored !== file.stored) showRow(file, stored)
    file.stored = stored
    file.mode = file.changes.at(-1)?.facts.mode ?? permissionsOf(stored)
    file.modifiedMs = file.changes.at(-1)?.modifiedMs ?? stored.modifiedMs
    if (hasOtherBytes) this.dropPages(file)
  }

  dropPages(file: FileInode): void {
    file.dropping = this.#kernel.dropPages(file.id)
  }

  dropAttributes({ id }: Inode): void {
    this.#kernel.dropAttributes(id)
  }

  /** The names that lead from `top` to the folder. Undefined if another host has moved a folder on the way. */
  async checkedPathOf(folder: FolderInode, top: FolderInode): Promise<string[] | undefined> {
    if (folder === top) return []
    const { parent, name } = folder
    const stat = parent && (await this.names.stat(parent, name))
    if (parent === undefined || stat === undefined || identityOf(stat.capability) !== folder.identity) return undefined
    const above = await this.checkedPathOf(parent, top)
    return above && [...above, name]
  }

  /** Whether the kernel may reach the inode by its name without a look-up. */
  mayBeCached(inode: Inode): boolean {
    return this.#clock.now() < inode.namedUntilMs
  }

  /** Resolves when no program can reach the inode without a look-up. */
  async recall(inode: Inode | undefined): Promise<void> {
    if (inode === undefined) return
    const leftMs = inode.namedUntilMs - this.#clock.now()
    if (leftMs <= 0) return
    inode.isRecalled = true
    if (!this.#kernel.dropAttributes(inode.id) || !canBeStale(inode)) await sleep(this.#clock, leftMs, undefined)
  }

  /** The time that a change gets. */
  get nowMs(): number {
    return this.#system.clock.wallMs()
  }

  async #drop(recalls: readonly Recall[] | 'all'): Promise<void> {
    const onChange = (folder: FolderInode): void => {
      folder.epoch++
      folder.stored.times.onChanged()
      folder.recalledAtMs = this.#clock.now()
      this.#kernel.dropAttributes(folder.id)
    }
    if (recalls === 'all') {
      this.names.clear()
      this.#folders.forEach(onChange)
      await Promise.all([...this.#byId.values()].map((inode) => this.recall(inode)))
      return
    }
    const port = Capability.portOf(this.root.stored.capability)
    const rows: { readonly folder: FolderInode; readonly name: string }[] = []
    for (const { directory, name } of recalls) {
      const folder = this.#folders.get(`${port}/${directory}`)
      if (folder === undefined) continue
      onChange(folder)
      if (name === undefined) this.names.forget(folder)
      else rows.push({ folder, name: fileNameOf(name) })
    }
    for (const { folder, name } of rows) this.names.onChanged(folder, name)
    const dropping = rows.map(async ({ folder, name }, at) => {
      const child = folder.children.get(name)
      // A move recalls its old name, and then its new one.
      const next = rows[at + 1]
      const following = child?.kind === 'folder' && next !== undefined && this.#follow(child, next.folder, next.name)
      await Promise.all([this.recall(child), following && settlesWithin(this.#clock, followMsMax, following)])
    })
    await Promise.all(dropping)
  }

  /** Tells the kernel where another host has moved a folder, so that `getcwd` stays right for the programs in it. */
  async #follow(folder: FolderInode, parent: FolderInode, name: string): Promise<void> {
    const stat = await this.names.stat(parent, name)
    if (stat !== undefined && identityOf(stat.capability) === folder.identity)
      await this.#kernel.lookUp?.(`${pathOf(parent)}/${name}`)
  }

  /** A folder has one inode, which moves to the name by which it was last found. */
  #folderOf(parent: FolderInode | undefined, name: string, capability: Capability, modifiedMs: number): FolderInode {
    const identity = identityOf(capability)
    const present = this.#folders.get(identity)
    if (present === undefined) {
      const state = {
        identity,
        byLineage: new Map<string, FileInode>(),
        stored: new StoredFolder(this.#system, capability),
        mode: folderModeDefault,
        epoch: 0,
        recalledAtMs: -Infinity,
      }
      const number = this.numberOfFolder(identity)
      const folder = this.add(parent, name, modifiedMs, { kind: 'folder', children: new Map(), ...state }, number)
      this.#folders.set(identity, folder)
      return folder
    }
    for (let above = parent; above !== undefined; above = above.parent)
      if (above === present) throw new Refusal('ELOOP')
    if (present.stored.capability !== capability && !present.stored.capability.equals(capability)) {
      present.stored = new StoredFolder(this.#system, capability, present.stored.times)
      // It may show other rows, and other rights.
      this.names.forget(present)
    }
    move(present, parent, name)
    return present
  }
}

/** Takes over what the file's row tells. */
export function showRow(file: FileInode, { changedMs, links }: SeenFile): void {
  file.isOutdated = changedMs === undefined
  if (changedMs === undefined) return
  file.changedMs = Math.max(file.changedMs, changedMs)
  file.links = links
}

/** The name under which the folder has the inode of this version or an earlier one. It differs only for a hard link. */
export function inodeNameOf(folder: FolderInode, stat: Seen): string {
  if (stat.kind !== 'file') return stat.name
  const hasInode = (name: string): boolean => {
    const child = folder.children.get(name)
    return child?.kind === 'file' && isSameLineage(child.stored, stat)
  }
  return stat.links?.find(hasInode) ?? stat.name
}

/** The file's inode, if the folder has it under none of the file's names. */
export function strayOf(folder: FolderInode, stat: SeenFile): FileInode | undefined {
  const file = folder.byLineage.size > 0 ? folder.byLineage.get(lineageOf(stat).file) : undefined
  if (file?.parent !== folder || !isSameLineage(file.stored, stat)) return undefined
  const child = folder.children.get(inodeNameOf(folder, stat))
  return child?.kind === 'file' && isSameLineage(child.stored, stat) ? undefined : file
}

function isKnownByLineage(file: FileInode): boolean {
  const known = file.parent?.byLineage
  return known !== undefined && known.size > 0 && known.get(lineageOf(file.stored).file) === file
}

function dropLineage(inode: Inode): void {
  if (inode.kind === 'file' && isKnownByLineage(inode)) inode.parent?.byLineage.delete(lineageOf(inode.stored).file)
}

/** Without a parent, the inode has no name any more. */
export function move(inode: Inode, parent: FolderInode | undefined, name = inode.name): void {
  detach(inode)
  if (parent !== inode.parent) dropLineage(inode)
  inode.parent = parent
  inode.name = name
  parent?.children.set(name, inode)
}

/** The next look-up of its name makes a new inode. */
export function detach(inode: Inode): void {
  if (inode.parent?.children.get(inode.name) === inode) inode.parent.children.delete(inode.name)
}

/** The path by which this mount last found it. */
export function pathOf({ parent, name }: Inode): string {
  return parent === undefined ? '' : `${pathOf(parent)}/${name}`
}

/** Runs `work` after the earlier operations on these files. It queues for all at once, so there is no deadlock. */
export function inTurns(inodes: readonly Inode[], work: () => Promise<void>): Promise<void> {
  const files = inodes.filter((inode) => inode.kind === 'file')
  const earlier = files.flatMap((file) => file.turn ?? [])
  const turn: Promise<void> = (earlier.length > 0 ? Promise.allSettled(earlier).then(work) : work()).finally(() => {
    for (const file of files) if (file.turn === turn) file.turn = undefined
  })
  for (const file of files) file.turn = turn
  return turn
}

export function isDirty(inode: Inode | undefined): boolean {
  return inode?.kind === 'file' && inode.changes.length > 0
}

export function sizeOf({ changes, stored }: FileInode): number {
  return (changes.at(-1) ?? stored).sizeBytes
}

/**
 * Whether an open file should show a version that was extended elsewhere. It must not if a handle may write at any
 * offset, since that could overwrite the added bytes without having seen them.
 */
export function follows(file: FileInode, latest: FileStat): boolean {
  return file.opens > 0 && file.writers === 0 && !isDirty(file) && isExtensionOf(latest, file.stored)
}

export function isSameFile(one: FileStat | undefined, other: Stat | undefined): boolean {
  if (one === other) return true
  if (one === undefined || other?.kind !== 'file' || identityOf(one.capability) !== identityOf(other.capability))
    return false
  return one.digest !== undefined || (one.sizeBytes === other.sizeBytes && one.modifiedMs === other.modifiedMs)
}

/** The mount sees no opens of pipes and sockets. A file that is known by its lineage may be handed out under another name. */
function canBeStale(inode: Inode): boolean {
  if (inode.kind !== 'file' || inode.opens > 0) return false
  return inode.links === undefined && !isSpecial(inode.stored) && !isKnownByLineage(inode)
}
