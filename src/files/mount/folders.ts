/** The operations on a mount's names, with the rules of POSIX. The kernel has already checked the kinds of their inodes. */
import { BoundedMap } from '../../base/bounded-map.ts'
import { isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { fromUtf8 } from '../../base/text.ts'
import type { RecordOptions, Seen } from '../storage/client.ts'
import { type FileAttributes, type FileSource, folderModeDefault } from '../storage/interface.ts'
import { isWritable } from './attributes.ts'
import { Refusal } from './errno.ts'
import {
  detach,
  type FileInode,
  type FolderInode,
  type Inode,
  inodeNameOf,
  type Inodes,
  inTurns,
  isDirty,
  move,
  strayOf,
} from './inodes.ts'
import { type Caller, fileTypes, type StatusFolders } from './interface.ts'
import { identityOf, isSameLineage } from './version-lineage.ts'
import type { Effect, NameChanges } from './name-changes.ts'
import type { OpenFiles } from './open-files.ts'
import { outlast } from './outlast-outages.ts'
import { specialTargets, typeOf } from './special-files.ts'
import type { TreeRemovals } from './tree-removals.ts'
import type { WriteBack } from './write-back.ts'

const statusName = 'system'
const statusInodesMax = 16_384
const lostRacesMax = 256

export interface Listed {
  readonly name: string
  readonly number: number
  /** The type bits of a mode, or 0 if the type is unknown. */
  readonly type: number
}

/** Makes an admitted change; see `NameChanges.apply`. */
type Change = <Result extends Seen | void>(
  folder: FolderInode,
  name: string,
  work: () => Promise<Result>,
  effect?: Effect,
) => Promise<Result | undefined>

export class Folders {
  readonly #inodes: Inodes
  readonly #open: OpenFiles
  readonly #writeBack: WriteBack
  readonly #names: NameChanges
  readonly #removals: TreeRemovals
  readonly #status: ReadonlyMap<string, StatusFolders[string]>
  /** The inodes of /system, by path. They are reused, because programs such as cp check that a file keeps its inode. */
  readonly #statusInodes = new BoundedMap<string, Inode>(statusInodesMax)

  constructor(
    inodes: Inodes,
    open: OpenFiles,
    writeBack: WriteBack,
    names: NameChanges,
    removals: TreeRemovals,
    status: StatusFolders,
  ) {
    this.#removals = removals
    this.#names = names
    this.#inodes = inodes
    this.#open = open
    this.#writeBack = writeBack
    this.#status = new Map(Object.entries(status))
  }

  async lookUp(folder: Inode, name: string): Promise<Inode | undefined> {
    const inode = await this.#find(folder, name)
    // The answer replaces what the kernel has cached from before the file got its links.
    if (inode?.kind === 'file' && inode.links !== undefined && inode.name === name) inode.namedUntilMs = 0
    return inode
  }

  async #find(folder: Inode, name: string): Promise<Inode | undefined> {
    if (folder.kind === 'status') return await this.#statusAt([...folder.path, name])
    if (folder.kind !== 'folder') throw new Refusal('ENOTDIR')
    const shown = folder.children.get(name)
    if (shown?.kind === 'file' && isDirty(shown)) await this.#open.storeIfOutdated(shown, folder)
    const child = folder.children.get(name)
    const file = child?.kind === 'file' ? child : undefined
    if (isDirty(file)) return file
    const before = file?.stored
    const stat = await this.#inodes.names.stat(folder, name)
    const stray = stat?.kind === 'file' ? strayOf(folder, stat) : undefined
    if (stray !== undefined && (await this.#rejoin(stray, folder, name))) return await this.#find(folder, name)
    // The answer may be older or newer than a change that this mount is making.
    if (file !== undefined && (isDirty(file) || file.turn !== undefined || file.stored !== before)) {
      if (!isDirty(file)) await file.turn?.catch(() => undefined)
      return await this.#find(folder, name)
    }
    if (stat !== undefined && inodeNameOf(folder, stat) === name) return this.#inodes.inodeOf(folder, stat)
    if (child !== undefined) detach(child)
    if (stat?.kind === 'file') {
      const linked = await this.#find(folder, inodeNameOf(folder, stat))
      return linked?.kind === 'file' && isSameLineage(linked.stored, stat) ? linked : await this.#find(folder, name)
    }
    return folder === this.#inodes.root && name === statusName ? await this.#statusAt([]) : undefined
  }

  async list(folder: Inode): Promise<Listed[]> {
    const listed = new Map<string, Listed>()
    const parent = folder.kind === 'folder' ? folder : undefined
    const add = (name: string, type: number, stat?: Seen): void => {
      listed.set(name, { name, type, number: this.#listedNumberOf(parent, name, stat) })
    }
    if (folder.kind === 'status') {
      const names = await this.#status.get(folder.path[0] ?? '')?.list()
      for (const name of names ?? this.#status.keys())
        add(name, names === undefined ? fileTypes.folder : fileTypes.file)
    } else if (folder.kind === 'folder') {
      if (folder === this.#inodes.root) add(statusName, fileTypes.folder)
      for await (const { entries } of this.#inodes.names.list(folder))
        for (const { name, stat } of entries) add(name, listedTypeOf(stat), stat)
    }
    return [
      { name: '.', number: folder.number, type: fileTypes.folder },
      { name: '..', number: (folder.parent ?? folder).number, type: fileTypes.folder },
      ...listed.values(),
    ]
  }

  #listedNumberOf(parent: FolderInode | undefined, name: string, stat: Seen | undefined): number {
    if (stat?.kind === 'folder') return this.#inodes.numberOfFolder(identityOf(stat.capability))
    const inode = parent?.children.get(stat === undefined ? name : inodeNameOf(parent, stat))
    // The name may have led to a folder when it was last looked up.
    if (inode !== undefined && (inode.kind !== 'folder' || stat === undefined)) return inode.number
    return this.#inodes.numberFor(parent, linksOf(stat)[0] ?? name)
  }

  async statusText([folder = '', name = '']: readonly string[]): Promise<string | undefined> {
    return await this.#status.get(folder)?.read(name)
  }

  /** Creates a file. Without O_EXCL, it returns the existing file if another host has created it first. */
  async create(caller: Caller, folder: FolderInode, name: string, mode: number, isExclusive: boolean): Promise<Inode> {
    for (;;) {
      try {
        return await this.#enter(caller, folder, name, '', { mode, isPlaceholder: true })
      } catch (error) {
        if (isExclusive || !isCardumenError(error, 'name-clash')) throw error
      }
      const found = await this.lookUp(folder, name)
      if (found === undefined) continue
      // ESTALE makes the kernel look the path up again.
      if (found.kind !== 'file' || found.stored.isSymbolicLink === true) throw new Refusal('ESTALE')
      return found
    }
  }

  /** For `mknod`, which cannot make a device. */
  async makeNode(caller: Caller, folder: FolderInode, name: string, type: number, mode: number): Promise<Inode> {
    const target = specialTargets.get(type)
    if (target === undefined && type !== fileTypes.file) throw new Refusal('EPERM')
    return await this.#enter(caller, folder, name, target ?? '', { mode, isSymbolicLink: target !== undefined })
  }

  async makeSymbolicLink(caller: Caller, folder: FolderInode, name: string, target: Uint8Array): Promise<Inode> {
    if ([...specialTargets.values()].includes(fromUtf8(target) ?? '')) throw new Refusal('EINVAL')
    return await this.#enter(caller, folder, name, target, { isSymbolicLink: true })
  }

  /** Adds a hard link in the file's own folder. Any other gets EPERM, since Python's `Maildir` gives up on EXDEV. */
  async link(caller: Caller, file: Inode, folder: FolderInode, name: string): Promise<Inode> {
    if (file.kind !== 'file') throw new Refusal('EPERM')
    if (file.parent !== folder) throw new Refusal(file.parent === undefined ? 'ENOENT' : 'EPERM')
    const change = await this.admit(caller, [...this.#writeBack.filesOf(caller), file])
    await inTurns([file], async () => {
      if (file.hasClashed === true) throw new Refusal('ESTALE')
      const add = () =>
        this.#changeAsSeen(folder, file.name, async (original) => {
          // ESTALE makes the kernel look the path up again.
          if (original?.kind !== 'file' || !isSameLineage(original, file.stored)) throw new Refusal('ESTALE')
          await folder.stored.link(original, name).catch((error: unknown) => {
            throw isCardumenError(error, 'too-large') ? new Refusal('EMLINK') : error
          })
          this.#inodes.names.onChanged(folder, original.name)
        })
      await change(folder, name, add, { what: 'entered', folder, name })
      file.links = [...(file.links ?? [file.name]), name]
      file.isOutdated = true
    })
    return file
  }

  async #enter(
    caller: Caller,
    folder: FolderInode,
    name: string,
    source: FileSource,
    attributes: FileAttributes & Pick<RecordOptions, 'isPlaceholder'>,
  ): Promise<Inode> {
    const change = await this.admit(caller)
    const put = () =>
      folder.stored.put(name, source, { ...attributes, modifiedMs: this.#inodes.nowMs, expected: 'absent' })
    const answer = await change(folder, name, put, { what: 'entered', folder, name })
    const stat = answer ?? (await outlast(caller.waiter, () => this.#inodes.names.stat(folder, name)))
    if (stat?.kind !== 'file') throw new Refusal('ENOENT')
    const inode = this.#inodes.inodeOf(folder, stat)
    if (inode.kind === 'file' && attributes.isPlaceholder === true) inode.placeholder = stat.capability
    return inode
  }

  async makeFolder(caller: Caller, folder: FolderInode, name: string, mode: number): Promise<Inode | undefined> {
    const change = await this.admit(caller)
    const make = () => folder.stored.makeFolder(name, mode)
    const answer = await change(folder, name, make, { what: 'entered', folder, name })
    if (answer !== undefined) return this.#inodes.inodeOf(folder, answer)
    return await outlast(caller.waiter, () => this.lookUp(folder, name))
  }

  /** The root has no name, so its mode lasts only as long as the mount. */
  async setMode(caller: Caller, folder: FolderInode, mode: number): Promise<void> {
    const change = await this.admit(caller)
    const { parent, name, stored } = folder
    const stat = parent && (await this.#inodes.names.stat(parent, name))
    if (parent !== undefined && stat?.kind === 'folder' && identityOf(stat.capability) === folder.identity) {
      const set = () => stored.setMode(mode, { parent: parent.stored, name }).then(() => ({ ...stat, mode }))
      if (mode !== (stat.mode ?? folderModeDefault)) await change(parent, name, set)
    } else if (parent !== undefined) {
      // Another host has moved it, and its new name may be cached with the old mode.
      await change(folder, '.', () => stored.setMode(mode, undefined)).finally(() => this.#inodes.names.clear())
    }
    folder.mode = mode
  }

  /** The kind is checked again, since another host may have replaced what the kernel saw. */
  async remove(caller: Caller, folder: FolderInode, name: string, isFolder: boolean): Promise<void> {
    const removed = await this.#inodesAt(folder, name)
    if (removed.length === 0 && name === statusName) throw new Refusal('EROFS')
    this.#writeBack.onRemoving(folder, name)
    // Removing a file is the way to give up on changes that cannot be stored.
    const isGivingUp = removed.some((inode) => this.#writeBack.hasFailed(inode))
    const isKept = (file: FileInode): boolean => !removed.includes(file) || file.links !== undefined
    const change = await this.admit(caller, isGivingUp ? [] : this.#writeBack.filesOf(caller).filter(isKept))
    await inTurns(removed, async () => {
      let last: Seen | undefined
      let revision: number | undefined
      const remove = () =>
        this.#changeAsSeen(folder, name, async (seen) => {
          if (isFolder && seen?.kind !== 'folder') throw new Refusal(seen === undefined ? 'ENOENT' : 'ENOTDIR')
          if (!isFolder && seen?.kind === 'folder') throw new Refusal('EISDIR')
          last = seen ?? last
          revision = await folder.stored.remove(name, seen)
        })
      // A file with changes is still shown after another host has removed it.
      await change(folder, name, remove, { what: 'removed', folder, name }).catch(
        isDirty(removed.at(-1)) ? recoverWith(undefined, 'name-unknown') : undefined,
      )
      for (const inode of removed) this.#onUnlinked(inode, name, last)
      await this.#removals.onRemoved(
        caller,
        revision,
        isFolder && revision !== undefined ? last?.capability : undefined,
      )
    })
  }

  async rename(
    caller: Caller,
    from: FolderInode,
    name: string,
    to: FolderInode,
    newName: string,
    overwrite: boolean,
  ): Promise<void> {
    const { names } = this.#inodes
    const moved = (await this.#inodesAt(from, name)).at(-1)
    const replaced = (await this.#inodesAt(to, newName)).at(-1)
    if (moved === undefined && name === statusName) throw new Refusal('EROFS')
    if (moved !== undefined && moved === replaced) return
    if (moved?.kind === 'file' && from !== to) await this.#prepareSplit(moved, from, name)
    const change = await this.admit(caller, [
      ...this.#writeBack.filesOf(caller),
      ...(moved?.kind === 'file' ? [moved] : []),
    ])
    const top = commonFolderOf(from, to)
    const source = top && (await this.#inodes.checkedPathOf(from, top))
    const target = top && (await this.#inodes.checkedPathOf(to, top))
    if (top === undefined || source === undefined || target === undefined) throw new Refusal('EXDEV')
    if (replaced?.kind === 'folder') await this.remove(caller, to, newName, true)
    const moveName = async (): Promise<void> => {
      try {
        await top.stored.move([...source, name], [...target, newName], overwrite)
      } catch (error) {
        // The folders belong to different servers, so the program must copy.
        const mustCopy = isCardumenError(error, 'not-a-directory') || isCardumenError(error, 'operation-unsupported')
        throw mustCopy ? new Refusal('EXDEV') : error
      } finally {
        names.onChanged(from, name)
        for (const folder of [from, to]) if (folder !== top) folder.stored.times.onChanged()
      }
    }
    const sources = await this.#inodesAt(from, name)
    const targets = await this.#inodesAt(to, newName)
    await inTurns([...sources, ...targets], async () => {
      if (moved?.kind === 'file' && moved.hasClashed === true) throw new Refusal('EBUSY')
      const last = targets.length > 0 ? await names.stat(to, newName) : undefined
      const left = moved?.kind === 'file' && from !== to ? await names.stat(from, name) : undefined
      await change(to, newName, moveName, { what: 'removed', folder: from, name })
      for (const inode of targets) this.#onUnlinked(inode, newName, last)
      // A hard link that leaves its folder becomes a copy. The inode, and so each descriptor, stays with the other names.
      for (const inode of sources)
        if (linksOf(left).length > 0) this.#onUnlinked(inode, name, left)
        else this.#move(inode, to, from === to && inode.name !== name ? inode.name : newName)
    })
  }

  /** Comes before a file's name moves to another folder, which splits it off if it is a hard link. */
  async #prepareSplit(file: FileInode, folder: FolderInode, name: string): Promise<void> {
    const links = linksOf(await this.#inodes.names.stat(folder, name))
    if (links.length === 0) return
    file.links = links
    // The kernel would take a cached name along, and reach the other names' inode by it. ESTALE makes it look the name up.
    if (file.name === name && this.#inodes.mayBeCached(file)) throw new Refusal('ESTALE')
    // The copy must have what a memory map has written.
    if (file.writers > 0) this.#inodes.dropPages(file)
    await file.dropping
  }

  /**
   * Comes before each change of a folder, which must neither overtake the program's earlier writes nor outlive its
   * locks. Returns the function that makes the change.
   */
  async admit(caller: Caller, earlier = this.#writeBack.filesOf(caller)): Promise<Change> {
    const fence = this.#open.locks.fenceOf(caller)
    await this.#writeBack.store(earlier)
    if (this.#writeBack.isHeldBack(caller.sessions)) throw new Refusal('ESTALE')
    return (folder, name, work, effect) => {
      const apply = () => this.#names.apply(caller, () => fence().then(work), effect)
      const removes = effect?.what === 'removed' && effect.folder === folder && effect.name === name
      return this.#inodes.names.change(folder, name, apply, removes)
    }
  }

  /** Makes a change that depends on what the name leads to, and repeats it if another host was faster. */
  async #changeAsSeen(
    folder: FolderInode,
    name: string,
    change: (seen: Seen | undefined) => Promise<void>,
  ): Promise<void> {
    const { names } = this.#inodes
    for (let lostRaces = 0; lostRaces < lostRacesMax; lostRaces++) {
      try {
        return await change(await names.stat(folder, name))
      } catch (error) {
        names.onChanged(folder, name)
        if (!isCardumenError(error, 'name-clash')) throw error
      }
    }
    throw new Refusal('EBUSY')
  }

  /** Moves the inode to this name if it has lost its own. False if nothing has changed. */
  async #rejoin(file: FileInode, folder: FolderInode, name: string): Promise<boolean> {
    const { epoch } = folder
    const { name: former } = file
    const own = former === name ? undefined : await this.#inodes.names.stat(folder, former)
    const isStillNamed = own?.kind === 'file' && isSameLineage(own, file.stored) && !linksOf(own).includes(name)
    if (isStillNamed) return folder.epoch !== epoch
    if (file.turn !== undefined) await file.turn.catch(() => undefined)
    else if (file.parent === folder && file.name === former && !isDirty(folder.children.get(name)))
      this.#move(file, folder, name)
    return true
  }

  /** The inode that a name leads to, preceded by the inodes of its earlier versions that are still in use. */
  async #inodesAt(folder: FolderInode, given: string): Promise<Inode[]> {
    const stat = folder.children.has(given) ? undefined : await this.#inodes.names.stat(folder, given)
    const name = stat === undefined ? given : inodeNameOf(folder, stat)
    const child = folder.children.get(name)
    if (child?.kind !== 'file') return child === undefined ? [] : [child]
    const isEarlier = (file: FileInode): boolean => file !== child && isSameLineage(file.stored, child.stored)
    return [...this.#open.inUseAt(folder, name).filter(isEarlier), child]
  }

  /** A file with hard links lives on under another of its names. @param last - what the name has led to. */
  #onUnlinked(inode: Inode, name: string, last: Seen | undefined): void {
    const isLinked = inode.kind === 'file' && last?.kind === 'file' && isSameLineage(inode.stored, last)
    const others = isLinked ? linksOf(last).filter((each) => each !== name) : []
    if (isLinked) {
      inode.links = others.length > 1 ? others : undefined
      inode.isOutdated = others.length > 0
    }
    // A file that has just become a conflict keeps that name.
    if (inode.name === name) this.#move(inode, others.length > 0 ? inode.parent : undefined, others[0])
  }

  #move(inode: Inode, parent: FolderInode | undefined, name?: string): void {
    move(inode, parent, name)
    if (inode.kind !== 'file') return
    inode.isOutdated = parent !== undefined
    this.#writeBack.onMoved(inode)
  }

  async #statusAt(path: readonly string[]): Promise<Inode | undefined> {
    const [folder, name] = path
    if (folder !== undefined && !this.#status.has(folder)) return undefined
    if (name !== undefined && (await this.statusText(path)) === undefined) return undefined
    const key = path.join('/')
    const known = this.#statusInodes.get(key)
    if (known !== undefined && known.lookups > 0) return known
    const inode = this.#inodes.add(undefined, key, this.#inodes.nowMs, { kind: 'status', path })
    this.#statusInodes.set(key, inode)
    return inode
  }
}

/** Returns the folder in which a name is about to change. */
export function changing(inode: Inode): FolderInode {
  if (inode.kind !== 'folder') throw new Refusal('EROFS')
  if (!isWritable(inode)) throw new Refusal('EACCES')
  return inode
}

/** The nearest folder that has both. Paths from there stay right when another host moves it. */
function commonFolderOf(one: FolderInode, other: FolderInode): FolderInode | undefined {
  const above = new Set<FolderInode>()
  for (let each: FolderInode | undefined = one; each !== undefined; each = each.parent) above.add(each)
  let common: FolderInode | undefined = other
  while (common !== undefined && !above.has(common)) common = common.parent
  return common
}

function linksOf(stat: Seen | undefined): readonly string[] {
  return (stat?.kind === 'file' ? stat.links : undefined) ?? []
}

function listedTypeOf(stat: Seen | undefined): number {
  if (stat?.kind === 'file') return typeOf(stat)
  return stat?.kind === 'folder' ? fileTypes.folder : 0
}
