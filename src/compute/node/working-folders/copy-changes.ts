/**
 * Stores what a program has changed in a copy, although others may have changed the same files.
 *
 * A copy shows only the result of the writes. So a file counts as appended to if it has its inode, and still begins with
 * the bytes that were copied. Two appends are merged. In any other clash the stored file stays, and the program's version
 * becomes a *conflict* beside it.
 */
import { createHash, randomUUID } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { readlink } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { type CardumenError, isCardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { isTemporaryFor } from '../../../base/temporary-errors.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import { pagesOf } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import { Assembly, conflictNameOf, recordConflict } from '../../../files/storage/client.ts'
import {
  type FileChange,
  type Files,
  type FileStat,
  type Pieces,
  type Stat,
  permissionsOf,
  rowNameOf,
} from '../../../files/storage/interface.ts'
import { decodeRemovedRow, removedPrefixOf } from '../../../core/naming/directory/client.ts'
import { changesPerInstallMax } from '../../../core/naming/directory/interface.ts'
import { objectIn } from '../../../core/naming/file-objects.ts'
import { applyOnce, identityOf, isOutage, lineageAfter, outlast } from '../../../files/mount/client.ts'
import type { Waiter } from '../../../files/mount/interface.ts'

const mergeAttemptsMax = 256

export interface LocalFile {
  readonly file: string
  readonly sizeBytes: number
  readonly modifiedMs: number
  /** Undefined for a symbolic link. */
  readonly mode: number | undefined
  readonly hasSameInode: boolean
}

/** `base` is the version that was copied. `version` is the program's, which has no name yet. */
export type Change = { readonly kind: 'remove'; readonly path: string; readonly base: FileStat } | Write | Append

interface Write {
  readonly kind: 'write'
  readonly path: string
  readonly base: FileStat | undefined
  readonly version: FileStat
}

interface Append extends Omit<Write, 'kind'> {
  readonly kind: 'append'
  readonly base: FileStat
  readonly local: LocalFile
}

export class CopyChanges {
  /** Why some changes are not stored. The others are stored all the same. */
  readonly refusals: string[] = []
  readonly #member: Member
  readonly #files: Files
  readonly #isRepeatable: boolean

  /** @param isRepeatable - whether the program runs again after a clash. Then it is better to store nothing. */
  constructor(member: Member, files: Files, isRepeatable: boolean) {
    this.#member = member
    this.#files = files
    this.#isRepeatable = isRepeatable
  }

  async upload(path: string, local: LocalFile, base: FileStat | undefined): Promise<Write | Append> {
    if (base !== undefined && (await isAppendedTo(local, base)))
      return { kind: 'append', path, base, local, version: await this.#append(local, base, base) }
    const { file, mode, modifiedMs } = local
    const isSymbolicLink = mode === undefined
    const source = isSymbolicLink ? await readlink(file) : { file }
    const version = await this.#files.create(source, {
      isSymbolicLink,
      mode,
      modifiedMs,
      copies: base?.copies,
      temporary: true,
    })
    return { kind: 'write', path, base, version }
  }

  async install(changes: readonly Change[], waiter: Waiter | undefined): Promise<void> {
    for (const chunk of chunksOf(changes, changesPerInstallMax)) {
      try {
        await this.#installOnce(
          chunk.map((change) => fileChangeOf(change)),
          waiter,
        )
      } catch (error) {
        if (!isRefusal(error)) throw error
        if (this.#isRepeatable) await this.#checkAllFit(chunk)
        for (const change of chunk) await this.unlessRefused(outlast(waiter, () => this.#installAlone(change, waiter)))
      }
    }
  }

  /** Awaits `work`. A failure that concerns only one name is added to `refusals` instead of being thrown. */
  async unlessRefused(work: Promise<unknown>): Promise<void> {
    try {
      await work
    } catch (error) {
      if (!isRefusal(error)) throw error
      this.refusals.push(error.message)
    }
  }

  /** If the file's folder is gone, the conflict lies in the nearest one above it. */
  async keepAsConflict({ path, version }: Write | Append, why: string): Promise<void> {
    let folder = dirname(path)
    while (folder !== '/' && (await this.#latest(folder))?.kind !== 'folder') folder = dirname(folder)
    const conflict = join(folder, conflictNameOf(basename(path), randomUUID()))
    await this.#files.copy(version.capability, conflict, { expected: 'absent', masksMax: [] })
    const { capability } = await this.#files.stat(folder)
    await recordConflict(this.#member, { original: path, path: conflict, folder: capability })
    this.refusals.push(`${why} This program's version is kept as ${conflict}.`)
  }

  /** All changes take effect or none, so any one of the new versions shows it. Removals alone are safe to repeat. */
  async #installOnce(changes: readonly FileChange[], waiter: Waiter | undefined): Promise<void> {
    const isApplied = async (): Promise<boolean> => {
      for (const change of changes)
        if ('capability' in change && (await this.#hasHadName(change.capability, change.path))) return true
      return false
    }
    await applyOnce(waiter, () => this.#files.install(changes), isApplied)
  }

  /** A version that another program has replaced or removed is still among the rows that are kept for `undelete`. */
  async #hasHadName(version: Capability, path: string): Promise<boolean> {
    const isMeant = (each: Capability): boolean => identityOf(each) === identityOf(version)
    const latest = await this.#latest(path)
    if (latest !== undefined && isMeant(latest.capability)) return true
    const folder = await this.#latest(dirname(path))
    if (folder === undefined) return false
    const prefix = removedPrefixOf(objectIn(folder.capability), rowNameOf(basename(path)))
    for await (const { entries } of pagesOf(this.#member.engine, prefix))
      if (entries.some((entry) => decodeRemovedRow(entry).row.capabilities.some(isMeant))) return true
    return false
  }

  async #checkAllFit(changes: readonly Change[]): Promise<void> {
    for (const change of changes) {
      const latest = await this.#latest(change.path)
      if (!isDone(change, latest) && !(await this.#fits(change, latest))) throw new Error(clashAt(change.path))
    }
  }

  async #installAlone(change: Change, waiter: Waiter | undefined): Promise<void> {
    let why = clashAt(change.path)
    for (let attempt = 0; attempt < mergeAttemptsMax; attempt++) {
      const latest = await this.#latest(change.path)
      if (isDone(change, latest)) return
      if ((latest !== undefined && latest.kind !== 'file') || !(await this.#fits(change, latest))) break
      try {
        const merged =
          change.kind === 'append' && latest !== undefined
            ? { ...change, version: await this.#append(change.local, change.base, latest) }
            : change
        await this.#installOnce([fileChangeOf(merged, latest)], waiter)
        return
      } catch (error) {
        if (!isRefusal(error)) throw error
        if (error.code === 'name-clash' || error.code === 'name-exists') continue
        why = `${change.path}: ${error.message}`
        break
      }
    }
    if (change.kind === 'remove') this.refusals.push(`${why} It was not removed.`)
    else await this.keepAsConflict(change, why)
  }

  /** Whether the change can follow the latest version without costing another writer a byte. */
  async #fits(change: Change, latest: Stat | undefined): Promise<boolean> {
    const { base } = change
    if (base === undefined || latest?.kind !== 'file') return base === undefined && latest === undefined
    if (latest.capability.equals(base.capability)) return true
    if (change.kind !== 'append' || latest.isSymbolicLink === true) return false
    // On an empty file, `>` cannot be told from `>>`. So only a program that has added nothing is merged.
    if (base.sizeBytes === 0) return !this.#isRepeatable && change.local.sizeBytes === 0
    return (await digestOf(this.#files.stream(latest.capability, { sizeBytes: base.sizeBytes }))) === base.digest
  }

  /** Makes a version of `latest` with the bytes that the local file has beyond `base`. */
  #append(local: LocalFile, base: FileStat, latest: FileStat): Promise<FileStat> {
    const { capability, copies } = latest
    // To mounts it stays the same file, so that their readers follow it and their locks hold.
    const lineage = lineageAfter(latest, ['copy', 0], true)
    const pieces = (): Pieces => createReadStream(local.file, { start: base.sizeBytes })
    const parts = [
      { kind: 'kept', offset: 0, sizeBytes: latest.sizeBytes },
      { kind: 'new', sizeBytes: local.sizeBytes - base.sizeBytes, pieces },
    ] as const
    const source = new Assembly(
      { capability, stream: (range) => this.#files.stream(capability, range) },
      parts.filter(({ sizeBytes }) => sizeBytes > 0),
    )
    const mode = local.mode === permissionsOf(base) ? permissionsOf(latest) : local.mode
    const modifiedMs = capability.equals(base.capability)
      ? local.modifiedMs
      : Math.max(local.modifiedMs, latest.modifiedMs)
    return this.#files.create(source, { mode, modifiedMs, copies, lineage, temporary: true })
  }

  #latest(path: string): Promise<Stat | undefined> {
    return this.#files.stat(path).catch(recoverWith(undefined, 'name-unknown', 'not-a-directory', 'wrong-kind'))
  }
}

function fileChangeOf(change: Change, expected = change.base): FileChange {
  const { path } = change
  if (change.kind === 'remove') return { kind: 'remove', path, expected: expected ?? change.base }
  const { capability } = change.version
  return expected === undefined ? { kind: 'enter', path, capability } : { kind: 'replace', path, capability, expected }
}

/** Whether another program has removed the same file, or created the one that this program has only touched. */
function isDone(change: Change, latest: Stat | undefined): boolean {
  if (change.kind === 'remove') return latest === undefined
  return change.base === undefined && change.version.sizeBytes === 0 && latest?.kind === 'file'
}

async function isAppendedTo({ file, mode, sizeBytes, hasSameInode }: LocalFile, base: FileStat): Promise<boolean> {
  if (!hasSameInode || mode === undefined || base.isSymbolicLink === true || sizeBytes < base.sizeBytes) return false
  return base.sizeBytes === 0 || (await digestOf(createReadStream(file, { end: base.sizeBytes - 1 }))) === base.digest
}

async function digestOf(pieces: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash('sha256')
  for await (const piece of pieces) hash.update(piece)
  return hash.digest('hex')
}

/**
 * Whether a change has certainly failed for good. Otherwise it may have taken effect, and a retry could append twice.
 */
function isRefusal(error: unknown): error is CardumenError {
  return isCardumenError(error) && error.executed !== 'unknown' && !isTemporaryFor('file', error) && !isOutage(error)
}

function clashAt(path: string): string {
  return `Another program has changed ${path}.`
}
