/**
 * The system's files as one mount shows them, with the rules of POSIX. A kernel drives it: Linux through FUSE, or the
 * simulator. That kernel resolves paths, checks modes and kinds, and changes only one name of a folder at a time.
 */
import type { System } from '../../system/system.ts'
import { isWritable } from './attributes.ts'
import { Refusal } from './errno.ts'
import { Folders } from './folders.ts'
import { type FolderInode, type Inode, Inodes } from './inodes.ts'
import type { Caller, Kernel, MountEvents, SpoolFolder, StatusFolders } from './interface.ts'
import { identityOf } from './version-lineage.ts'
import { NameChanges } from './name-changes.ts'
import { type FileChanges, OpenFiles } from './open-files.ts'
import { Spool } from './spool.ts'
import { TreeRemovals } from './tree-removals.ts'
import { WriteBack } from './write-back.ts'

export { attributesOf, isWritable } from './attributes.ts'
export { Changes, type Facts } from './unsaved-changes.ts'
export { type Errno, errnoOf, isDiskFull, Refusal } from './errno.ts'
export { changing, type Listed } from './folders.ts'
export { type FileInode, type FolderInode, type Inode, sizeOf } from './inodes.ts'
export { identityOf, lineageAfter, shortHashOf } from './version-lineage.ts'
export type { Lock } from './file-lock-table.ts'
export { applyOnce, isOutage, outlast } from './outlast-outages.ts'

export interface MountedFilesOptions extends MountEvents {
  /** True if its programs start elsewhere once this member has ended. What it leaves then becomes conflicts. */
  readonly isSupervised: boolean
  readonly kernel: Kernel
  readonly status: StatusFolders
  /** @param root - identifies the mount's root and its rights there. */
  readonly openSpool: (root: string) => SpoolFolder
}

/** The member must have the tag `command: mount`. It must do nothing else, since it is not told of its own changes. */
export class MountedFiles {
  readonly inodes: Inodes
  readonly folders: Folders
  readonly files: OpenFiles
  readonly spool: SpoolFolder
  readonly #names: NameChanges
  readonly #writeBack: WriteBack

  constructor(system: System, options: MountedFilesOptions) {
    const root = system.directory.capability
    this.spool = options.openSpool(spoolRootOf(root))
    system.internals.contents.cacheReads()
    this.#names = new NameChanges(system)
    this.inodes = new Inodes(system, options.kernel, (folder, name) => this.files.inUseAt(folder, name))
    this.#writeBack = new WriteBack(system, this.inodes, new Spool(this.spool, system.internals.member.crypto), options)
    this.files = new OpenFiles(system, this.inodes, this.#writeBack, options)
    this.folders = new Folders(
      this.inodes,
      this.files,
      this.#writeBack,
      this.#names,
      new TreeRemovals(system),
      options.status,
    )
  }

  /** When a transfer last advanced, by the member's monotonic clock. */
  get progressAtMs(): number {
    return this.#writeBack.progressAtMs
  }

  /** Stores what earlier mounts on this machine have left. */
  recover(): Promise<void> {
    return this.#writeBack.recover()
  }

  /** Call this when the program that led the session has ended. */
  async finish(session: number): Promise<void> {
    await this.#names.finish(session)
    await this.#writeBack.finish(session)
  }

  async close(): Promise<void> {
    await this.#writeBack.close()
    await this.inodes.close()
  }

  /** False if `refresh` must come before the attributes from a look-up are shown. */
  isCurrent(inode: Inode): boolean {
    return inode.kind !== 'folder' || this.inodes.names.hasCurrentTimes(inode)
  }

  /** Brings the attributes up to date for `stat`. Returns a promise only if it must ask. */
  refresh(inode: Inode): Promise<void> | undefined {
    if (inode.kind === 'folder') return this.isCurrent(inode) ? undefined : this.inodes.names.refreshTimes(inode)
    return inode.kind === 'file' && (inode.opens > 0 || inode.isOutdated === true)
      ? this.files.follow(inode)
      : undefined
  }

  /** @param isOpen - true if the program has used a descriptor, so that a `close` will follow. */
  async change(caller: Caller, inode: Inode, changes: FileChanges, isOpen: boolean): Promise<void> {
    if (!isWritable(inode)) throw new Refusal(inode.kind === 'status' ? 'EROFS' : 'EACCES')
    if (inode.kind === 'file') await this.files.change(caller, inode, changes, isOpen)
    else if (inode.kind === 'folder') await this.#changeFolder(caller, inode, changes)
    else inode.modifiedMs = changes.modifiedMs ?? inode.modifiedMs
  }

  async #changeFolder(caller: Caller, folder: FolderInode, { mode, modifiedMs }: FileChanges): Promise<void> {
    if (mode !== undefined) await this.folders.setMode(caller, folder, mode)
    if (modifiedMs !== undefined) {
      const change = await this.folders.admit(caller)
      await change(folder, '.', () => folder.stored.setTime(Math.floor(modifiedMs)))
      folder.modifiedMs = modifiedMs
    }
    await this.refresh(folder)
  }
}

/** Mounts take over each other's journals only if this is equal. */
export function spoolRootOf(root: System['directory']['capability']): string {
  return `${identityOf(root)} ${root.rights}`
}
