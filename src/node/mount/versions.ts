/**
 * Makes a version from changes. It replaces the latest one only if no other writer loses a byte.
 *
 * Appends go to the end of the latest version. Other writes are merged if the latest version still has the bytes that they
 * overwrite, or is empty. Emptying a file leaves what others have stored meanwhile, as if it had come first.
 * In any other case the changes become a file of their own, a *conflict*.
 */
import { isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { Assembly, conflictNameOf, type Part, recordConflict } from '../../services/files/client.ts'
import { type FileStat, permissionsOf, pieceBytesMax, type PutOptions } from '../../services/files/interface.ts'
import type { System } from '../../services/system.ts'
import { type Changes, endOf } from './changes.ts'
import { Refusal } from './errno.ts'
import { detach, type FileInode, type FolderInode, type Inodes, isSameFile } from './inodes.ts'
import { includes, isExtensionOf, isSameLineage, lineageAfter, lineageOf } from './lineage.ts'
import { shortHashOf } from './spool.ts'

const attemptsMax = 256

export interface Outcome {
  readonly stored: FileStat
  /** True if the stored bytes may differ from the base with the changes applied. */
  readonly isMerged: boolean
  /** True if the version before it was empty, so it has no bytes of other writers. */
  readonly isOverEmpty?: boolean
  /** The path of the conflict. */
  readonly conflict?: string
}

export class Versions {
  readonly #system: System
  readonly #inodes: Inodes
  readonly #onProgress: () => void

  constructor(system: System, inodes: Inodes, onProgress: () => void) {
    this.#system = system
    this.#inodes = inodes
    this.#onProgress = onProgress
  }

  /** After a failure it can be called again, and stores nothing twice. The inode gets the name of the version. */
  async store(file: FileInode, folder: FolderInode, changes: Changes): Promise<Outcome> {
    const base = file.stored
    const { stamp, seen } = changes.facts
    const known = seen === undefined ? base : versionFrom(seen)
    const isEmpty = changes.sizeBytes === 0
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const latest = await this.latestOf(file, folder)
      if (latest !== undefined && includes(latest, stamp)) {
        const isOwn = lineageOf(latest).stamps[0]?.[0] === stamp[0] && latest.sizeBytes === changes.sizeBytes
        return isEmpty && !isOwn ? stillEmpty(known, latest) : { stored: latest, isMerged: !isOwn }
      }
      const isGone = latest === undefined || !isSameLineage(latest, base)
      // A change of attributes alone is dropped if the file is gone.
      if (isGone && changes.isAppend && changes.writtenRanges().length === 0) return { stored: base, isMerged: false }
      if (isGone && isEmpty && changes.facts.isEmptiedAtOpen === true) return stillEmpty(known, base)
      if (latest === undefined) return await this.#storeConflict(file, folder, changes)
      const isOverEmpty = latest.sizeBytes === 0
      const isOverNothing = isOverEmpty && changes.keptBytes === 0
      const isMerged = !isOverNothing && (seen !== undefined || !hasSameBytes(latest, base))
      if (isMerged && !(await this.#canMerge(changes, known, latest)))
        return await this.#storeConflict(file, folder, changes)
      const rest = isEmpty && isMerged ? storedSince(known, latest) : undefined
      const keepsBytes = rest === undefined ? changes.isAppend || (changes.keepsBase && !isMerged) : rest.offset === 0
      const options = { lineage: lineageAfter(latest, stamp, keepsBytes), expected: latest }
      const stored = await this.#put(folder, latest.name, changes, latest, options, rest && [rest]).catch(
        recoverWith(undefined, 'name-clash'),
      )
      if (stored === undefined) continue
      return rest === undefined ? { stored, isMerged, isOverEmpty } : stillEmpty(known, stored)
    }
    throw new Refusal('EBUSY')
  }

  /**
   * The file's latest version, also if another host has renamed it within its folder. If it is gone, returns the file
   * that has its name now.
   */
  async latestOf(file: FileInode, folder: FolderInode): Promise<FileStat | undefined> {
    const { name, parent } = file
    const found = await this.#inodes.stat(folder, name)
    const named = found?.kind === 'file' ? found : undefined
    if (named !== undefined && isSameLineage(named, file.stored)) return named
    const renamed = await this.#search(folder, file.stored).catch(recoverWith(undefined, 'object-unknown'))
    if (renamed === undefined) return named?.isSymbolicLink === true ? undefined : named
    // This mount has moved it meanwhile.
    if (file.name !== name || file.parent !== parent) return renamed
    detach(file)
    file.name = renamed.name
    return renamed
  }

  async #search(folder: FolderInode, version: FileStat): Promise<FileStat | undefined> {
    for await (const stat of this.#inodes.list(folder))
      if (stat.kind === 'file' && isSameLineage(stat, version)) return stat
    return undefined
  }

  async #canMerge(changes: Changes, base: FileStat, latest: FileStat): Promise<boolean> {
    if (changes.isAppend) return true
    if (!isSameLineage(latest, base)) return false
    if (latest.sizeBytes === 0) return true
    // An `open` finds the latest version, so what has been stored since then has really come later.
    if (changes.sizeBytes === 0) return changes.facts.isEmptiedAtOpen === true || isExtensionOf(latest, base)
    const isCut = changes.keptBytes < changes.facts.baseBytes || latest.sizeBytes < base.sizeBytes
    if (isCut || changes.facts.isLocked === true) return false
    for (const range of changes.writtenRanges())
      for (let { offset } = range; offset < Math.min(endOf(range), latest.sizeBytes); offset += pieceBytesMax) {
        const piece = { offset, sizeBytes: Math.min(pieceBytesMax, endOf(range) - offset) }
        const read = ({ capability }: FileStat): Promise<Uint8Array | undefined> =>
          this.#system.files.read(capability, piece).catch(recoverWith(undefined, 'object-unknown'))
        const [before, now] = await Promise.all([
          offset < base.sizeBytes ? read(base) : new Uint8Array(0),
          read(latest),
        ])
        // Beyond the end of the base, the other writer may have left a hole.
        if (before === undefined || now === undefined || !Buffer.concat([before], now.length).equals(now)) return false
        this.#onProgress()
      }
    return true
  }

  /** The conflict lies beside the file, or in the root if its folder is gone. Only owners and this mount's column can read it. */
  async #storeConflict(file: FileInode, folder: FolderInode, changes: Changes): Promise<Outcome> {
    const { root } = this.#inodes
    const { stamp, path: original } = changes.facts
    const name = conflictNameOf(file.name, shortHashOf(stamp.join('.')))
    const isCollected = await root.files
      .stat(file.stored.capability)
      .then(() => false, recoverWith(true, 'object-unknown'))
    const base = isCollected ? { ...file.stored, sizeBytes: 0 } : file.stored
    let stored: FileStat
    try {
      stored = await this.#put(folder, name, changes, base, { masksMax: [] })
    } catch (error) {
      if (folder === root || !isCardumenError(error, 'object-unknown')) throw error
      return await this.#storeConflict(file, root, changes)
    }
    const path = `${folder === root ? '' : original.slice(0, original.lastIndexOf('/'))}/${name}`
    await recordConflict(this.#system.internals.member, { original, path, folder: folder.capability })
    detach(file)
    file.parent = folder
    file.name = name
    return { stored, isMerged: isCollected, conflict: path }
  }

  #put(
    folder: FolderInode,
    name: string,
    changes: Changes,
    over: FileStat,
    more: PutOptions,
    parts = changes.partsOver(over.sizeBytes),
  ): Promise<FileStat> {
    const { capability, copies, isSymbolicLink } = over
    const { files } = this.#system
    const source = new Assembly({ capability, stream: (range) => files.stream(capability, range) }, parts)
    const mode = changes.facts.mode ?? permissionsOf(over)
    const modifiedMs = changes.modifiedMs ?? over.modifiedMs
    const options = { mode, modifiedMs, copies, isSymbolicLink, onProgress: this.#onProgress, ...more }
    return this.#inodes.change(folder, name, () => folder.files.put(name, source, options))
  }
}

export function textOf(version: FileStat): string {
  return JSON.stringify({ ...version, capability: Capability.toText(version.capability) })
}

export function versionFrom(text: string): FileStat {
  const version = JSON.parse(text) as Omit<FileStat, 'capability'> & { readonly capability: string }
  return { ...version, capability: Capability.parse(version.capability) }
}

/** The bytes that were appended to `known`, or all of a version that was rewritten. */
function storedSince(known: FileStat, latest: FileStat): Part & { readonly kind: 'kept' } {
  const offset = isExtensionOf(latest, known) ? known.sizeBytes : 0
  return { kind: 'kept', offset, sizeBytes: latest.sizeBytes - offset }
}

/**
 * The outcome for a file that was emptied while others wrote to it. The program goes on with the version that it knew,
 * cut to zero bytes, so it cannot overwrite the others' bytes without having seen them.
 */
function stillEmpty({ capability, lineage }: FileStat, attributes: FileStat): Outcome {
  return { stored: { ...attributes, capability, lineage, sizeBytes: 0 }, isMerged: false }
}

function hasSameBytes(latest: FileStat, base: FileStat): boolean {
  return isSameFile(base, latest) || (isExtensionOf(latest, base) && latest.sizeBytes === base.sizeBytes)
}
