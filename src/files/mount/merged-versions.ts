/**
 * Makes a version from changes. It replaces the latest one only if no other writer loses a byte.
 *
 * Appends go to the end of the latest version. Other writes are merged if the latest version still has the bytes that they
 * overwrite, or is empty. Emptying a file leaves what others have stored meanwhile, as if it had come first.
 * In any other case the changes become a file of their own, a *conflict*. So do changes whose `holder` has ended,
 * and those that are held back.
 */
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { chunksOf } from '../../base/chunks.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { Assembly, conflictNameOf, type Part, recordConflict, type SeenFile } from '../storage/client.ts'
import { fileNameOf } from '../storage/inspect.ts'
import { type FileStat, permissionsOf, pieceBytesMax } from '../storage/interface.ts'
import { homeViewOf } from '../../core/naming/directory/client.ts'
import type { System } from '../../system/system.ts'
import { attemptOver, versionWith } from './attempts.ts'
import { type Changes, endOf } from './unsaved-changes.ts'
import { Commits, type Draft, filesAtOnce } from './commits.ts'
import { changeStepMs, detach, type FileInode, type FolderInode, type Inodes, isSameFile } from './inodes.ts'
import { isExtensionOf, isSameLineage, lineageAfter, lineageOf, shortHashOf } from './version-lineage.ts'
import type { Spool } from './spool.ts'

/** Where a conflict goes whose folder is gone. */
interface Refuge {
  readonly folder: FolderInode
  readonly path: string
}

const reasons = {
  clash: 'Another writer has changed or removed it.',
  fenced: 'Its mount was killed or taken for dead, so another host may have taken over its lock or its program.',
  heldBack: 'An earlier change of their program has become a conflict, and they may depend on it.',
  unknown: 'An earlier attempt may have stored them, and the file has changed since.',
}

export interface Outcome {
  readonly stored: FileStat
  /** True if the stored bytes may differ from the base with the changes applied. */
  readonly isMerged: boolean
  /** True if the version before it was empty, so it has no bytes of other writers. */
  readonly isOverEmpty?: boolean
  /** Set if the new version is empty only because its program has not written yet. */
  readonly placeholder?: Capability | undefined
  readonly conflict?: { readonly path: string; readonly why: string }
  /** True if the conflict has only additions to a file that was removed. */
  readonly isRemovedLog?: boolean
}

type Plan = { readonly file: FileInode } & (
  | { readonly kind: 'settled'; readonly outcome: Outcome }
  | { readonly kind: 'conflict'; readonly reason: keyof typeof reasons; readonly holdsBack: boolean }
  | (Draft & { readonly kind: 'draft'; outcomeOf(stored: FileStat): Outcome })
)

export class Versions {
  readonly #system: System
  readonly #inodes: Inodes
  readonly #spool: Spool
  readonly #commits: Commits
  readonly #onProgress: () => void

  constructor(system: System, inodes: Inodes, spool: Spool, onProgress: () => void) {
    this.#system = system
    this.#inodes = inodes
    this.#spool = spool
    this.#commits = new Commits(system, inodes)
    this.#onProgress = onProgress
  }

  /**
   * Tries once to store the oldest changes of these files, and returns the outcomes of those that are done. After a
   * failure it can be called again, and stores nothing twice. Each inode gets the name of its version.
   * @param holdBack - called before a file becomes a conflict that later changes must not overtake.
   */
  async store(
    files: readonly FileInode[],
    holdBack: (file: FileInode) => void,
  ): Promise<(readonly [FileInode, Outcome])[]> {
    const plans: Plan[] = []
    for (const chunk of chunksOf(files, filesAtOnce))
      plans.push(...(await Promise.all(chunk.map((file) => this.#plan(file)))))
    const settled = plans.filter((plan) => plan.kind === 'settled')
    if (settled.length > 0) return settled.map(({ file, outcome }) => [file, outcome])
    const lost = plans.find((plan) => plan.kind === 'conflict')
    if (lost?.holdsBack === true) holdBack(lost.file)
    if (lost !== undefined) {
      const outcome = await this.#storeConflict(lost.file, lost.reason)
      return [[lost.file, { ...outcome, isRemovedLog: !lost.holdsBack }]]
    }
    const drafts = plans.filter((plan) => plan.kind === 'draft')
    const versions = await this.#commits.commit(drafts, () => {
      for (const { file, changes, latest } of drafts) {
        const mayAct = changes.facts.holder === undefined || this.#system.internals.member.ownership.mayAct()
        if (!mayAct || this.isFenced(file))
          throw new CardumenError('closed', 'This mount may have been taken for dead.')
        this.#spool.note(changes, { attempt: attemptOver(latest) })
      }
    })
    if (versions === 'in-doubt') return []
    for (const { changes } of drafts.slice(versions.length)) this.#spool.note(changes, { attempt: null })
    return drafts.slice(0, versions.length).map((draft, at) => [draft.file, draft.outcomeOf(versions[at] as FileStat)])
  }

  /** Whether the file's oldest changes have outlived their `holder`. They can still go into its conflict. */
  isFenced({ changes, hasClashed }: FileInode): boolean {
    const holder = changes[0]?.facts.holder
    return holder !== undefined && holder !== this.#system.internals.member.address && hasClashed !== true
  }

  /**
   * The file's latest version, also if another host has renamed it within its folder. If it is gone, returns the file
   * that has its name now.
   */
  async latestOf(file: FileInode, folder: FolderInode): Promise<SeenFile | undefined> {
    const { name, parent } = file
    const found = await this.#inodes.names.stat(folder, name)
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

  async #plan(file: FileInode): Promise<Plan> {
    const settled = (outcome: Outcome): Plan => ({ kind: 'settled', file, outcome })
    const conflict = (reason: keyof typeof reasons, holdsBack = true): Plan => ({
      kind: 'conflict',
      file,
      reason,
      holdsBack,
    })
    const folder = file.parent as FolderInode
    const changes = file.changes[0] as Changes
    const base = file.stored
    const { stamp, seen, holder } = changes.facts
    const known = seen === undefined ? base : versionFrom(seen)
    const isEmpty = changes.sizeBytes === 0
    const latest = await this.latestOf(file, folder)
    const done = await versionWith(this.#system, folder, changes.facts, latest)
    if (typeof done === 'object') {
      const isOwn = lineageOf(done).stamps[0]?.[0] === stamp[0] && done.sizeBytes === changes.sizeBytes
      return settled(isEmpty && !isOwn ? stillEmpty(known, done) : { stored: done, isMerged: !isOwn })
    }
    const isGone = latest === undefined || !isSameLineage(latest, base)
    // A change of attributes alone is dropped if the file is gone.
    if (isGone && changes.isAppend && changes.writtenRanges().length === 0)
      return settled({ stored: base, isMerged: false })
    if (isGone && isEmpty && changes.facts.isEmptiedAtOpen === true) return settled(stillEmpty(known, base))
    if (this.isFenced(file)) return conflict('fenced')
    // On a local disk too, a program continues after its log was removed.
    if (latest === undefined) return conflict('clash', !changes.keepsBase)
    if (changes.facts.isHeldBack === true && !changes.keepsBase && file.hasClashed !== true) return conflict('heldBack')
    if (done === 'unknown') return conflict('unknown')
    const isOverEmpty = latest.sizeBytes === 0
    const isOverNothing = isOverEmpty && changes.keptBytes === 0
    const isMerged = !isOverNothing && (seen !== undefined || !hasSameBytes(latest, base))
    if (isMerged && !(await this.#canMerge(changes, known, latest))) return conflict('clash')
    const rest = isEmpty && isMerged ? storedSince(known, latest) : undefined
    const keepsBytes = rest === undefined ? changes.isAppend || (changes.keepsBase && !isMerged) : rest.offset === 0
    const { source, options: attributes } = this.#contentsOf(changes, latest, rest && [rest])
    const touchedMsMin = Math.max(file.changedMs, (latest.changedMs ?? 0) + changeStepMs)
    const staysEmpty = isEmpty && (rest?.sizeBytes ?? 0) === 0
    const isPlaceholder = staysEmpty && (file.openWriteHandles > 0 || file.changes.length > 1)
    const options = { ...attributes, touchedMsMin, isPlaceholder, lineage: lineageAfter(latest, stamp, keepsBytes) }
    const outcomeOf = (stored: FileStat): Outcome => ({
      ...(rest === undefined ? { stored, isMerged, isOverEmpty } : stillEmpty(known, stored)),
      placeholder: isPlaceholder ? stored.capability : undefined,
    })
    if (holder !== undefined) await this.#system.internals.member.ownership.whenHeld()
    return { kind: 'draft', file, changes, folder, latest, source, options, outcomeOf }
  }

  async #search(folder: FolderInode, version: FileStat): Promise<FileStat | undefined> {
    for await (const { entries } of this.#inodes.names.pages(folder))
      for (const { stat } of entries) if (stat?.kind === 'file' && isSameLineage(stat, version)) return stat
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
        if (before === undefined || now === undefined) return false
        // Beyond the end of the base, the other writer may have left a hole.
        const padded = new Uint8Array(now.length)
        padded.set(before.subarray(0, now.length))
        if (!equalBytes(padded, now)) return false
        this.#onProgress()
      }
    return true
  }

  /** The conflict lies beside the file, unless its folder is gone. Only owners and this mount's column can read it. */
  async #storeConflict(file: FileInode, reason: keyof typeof reasons, refuge?: Refuge): Promise<Outcome> {
    const folder = refuge?.folder ?? (file.parent as FolderInode)
    const changes = file.changes[0] as Changes
    const { root } = this.#inodes
    const { stamp, path: original } = changes.facts
    const name = conflictNameOf(file.name, shortHashOf(stamp.join('.')))
    const isCollected = await root.stored.files
      .stat(file.stored.capability)
      .then(() => false, recoverWith(true, 'object-unknown'))
    const base = isCollected ? { ...file.stored, sizeBytes: 0 } : file.stored
    const { source, options } = this.#contentsOf(changes, base)
    let stored: FileStat
    try {
      stored = await folder.stored.files.put(name, source, { ...options, masksMax: [] })
    } catch (error) {
      if (folder === root || !isCardumenError(error, 'object-unknown')) throw error
      return await this.#storeConflict(
        file,
        reason,
        (refuge ? undefined : await this.#homeAround(original)) ?? { folder: root, path: '' },
      )
    } finally {
      this.#inodes.names.onChanged(folder, name)
      folder.stored.times.onChanged()
    }
    const path = `${refuge?.path ?? (folder === root ? '' : original.slice(0, original.lastIndexOf('/')))}/${name}`
    const why = reasons[reason]
    await recordConflict(this.#system.internals.member, {
      original,
      path,
      folder: folder.stored.capability,
      ...(reason !== 'clash' && { why }),
    })
    detach(file)
    file.parent = folder
    file.name = name
    return { stored, isMerged: isCollected, conflict: { path, why } }
  }

  /** Everyone sees the root, so a file of a home must not go there. */
  async #homeAround(original: string): Promise<Refuge | undefined> {
    const { root } = this.#inodes
    const [names] = homeViewOf(root.stored.capability)
    const path = names && `/${names.map(fileNameOf).join('/')}`
    if (path === undefined || !original.startsWith(`${path}/`)) return undefined
    const home = await root.stored.files.stat(path).catch(recoverWith(undefined, 'name-unknown', 'object-unknown'))
    return home?.kind === 'folder' ? { folder: this.#inodes.folderWith(home.capability), path } : undefined
  }

  #contentsOf(
    changes: Changes,
    over: FileStat,
    parts = changes.partsOver(over.sizeBytes),
  ): Pick<Draft, 'source' | 'options'> {
    const { capability, copies, isSymbolicLink } = over
    const { files } = this.#system
    const source = new Assembly({ capability, stream: (range) => files.stream(capability, range) }, parts)
    const mode = changes.facts.mode ?? permissionsOf(over)
    const modifiedMs = changes.modifiedMs ?? over.modifiedMs
    return { source, options: { mode, modifiedMs, copies, isSymbolicLink, onProgress: this.#onProgress } }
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
