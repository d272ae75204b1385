/**
 * The local folder with a mount's journals (`src/files/mount/unsaved-changes.ts`), which outlives the mount.
 *
 *     spool-1-<uid>/<root>.<namespace>.<life>.<random>/<writer>.<number>     a journal
 *     spool-1-<uid>/<root>.<namespace>.<life>.<random>/<writer>.why          why it is not stored
 *     spool-1-<uid>/<root>.<namespace>.<life>.<random>/reserve               holds room for notes on a full disk
 *
 * A mount holds a `flock` on its folder, which also tells other containers whether it lives. It takes over the journals of the
 * ended mounts that had the same root.
 *
 * Spools lie in the state folder. The temporary folder is only the fallback for a read-only disk, since it may be in memory.
 * A state folder may have become writable since, so both are searched.
 */
import { spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import {
  accessSync,
  closeSync,
  constants,
  copyFileSync,
  existsSync,
  fsyncSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import process from 'node:process'
import { attempt, messageOf } from '../../../base/thrown.ts'
import { syncFolder } from '../../../engines/sqlite/state-files.ts'
import { ignoreInGit } from '../../../os/git-ignore.ts'
import { isCertainlyDead, lifeNamespace, ownLife } from '../../../os/process-life.ts'
import { Changes, type Facts, isDiskFull, shortHashOf } from '../../mount/client.ts'
import type { Journal, SpoolFolder } from '../../mount/interface.ts'
import { JournalFile } from './mount-journal-file.ts'

/** A live mount has tried to store a journal long before this. */
const overdueMs = 120_000
const reserveBytes = 65_536

export interface Spooled extends Pick<Facts, 'path' | 'sinceMs'> {
  readonly journal: string
  readonly why: string
}

export class LocalSpoolFolder implements SpoolFolder {
  readonly path: string
  readonly #stateFolder: string
  readonly #prefix: string
  #hasReserve = false

  /** @param root - identifies the mount's root and its rights there. */
  constructor(stateFolder: string, root: string) {
    this.#stateFolder = stateFolder
    const [lasting, temporary] = placesOf(stateFolder)
    const all = canWriteStateFolder(stateFolder) ? lasting : temporary
    mkdirSync(all, { recursive: true, mode: 0o700 })
    if (lstatSync(all).uid !== process.getuid?.()) throw new Error(`${all} belongs to another user. Remove it.`)
    this.#prefix = `${shortHashOf(root)}.`
    // The folder gets its final name only when it is locked, or another mount could take it over.
    const unnamed = mkdtempSync(join(all, 'new-'))
    if (lock(unnamed) === undefined)
      throw new Error(
        `${all} cannot be locked. A mount needs "flock" of util-linux, and a state folder on a local disk.`,
      )
    this.path = join(all, `${this.#prefix}${lifeNamespace()}.${ownLife()}.${randomBytes(6).toString('hex')}`)
    renameSync(unnamed, this.path)
  }

  create(writer: string, number: number): Journal {
    if (!this.#hasReserve) this.#fillReserve()
    return new JournalFile(join(this.path, `${writer}.${number}`), 'wx+')
  }

  explain(writer: string, why: string | undefined): void {
    const path = join(this.path, `${writer}.why`)
    if (why === undefined) rmSync(path, { force: true })
    else this.withReserve(() => writeFileSync(path, why, { flush: true }))
  }

  takeOver(): Journal[] {
    for (const folder of spoolsOf(this.#stateFolder).filter(isWritable)) {
      const held = folder !== this.path && basename(folder).startsWith(this.#prefix) ? lock(folder) : undefined
      if (held === undefined) continue
      try {
        moveJournals(folder, this.path)
        rmSync(folder, { recursive: true, force: true })
      } catch (error) {
        // They wait for a mount that has room, and `status` shows them.
        if (!isDiskFull(error)) throw error
      } finally {
        closeSync(held)
      }
    }
    return journalsIn(this.path).flatMap((path) => attempt(() => new JournalFile(path, 'r+')) ?? [])
  }

  close(): void {
    if (journalsIn(this.path).length === 0) rmSync(this.path, { recursive: true, force: true })
  }

  withReserve(write: () => void): void {
    try {
      write()
    } catch (error) {
      if (!isDiskFull(error)) throw error
      this.#hasReserve = false
      rmSync(join(this.path, 'reserve'), { force: true })
      write()
      this.#fillReserve()
    }
  }

  /** Takes as much as fits. The bytes are random, because a disk may compress them. */
  #fillReserve(): void {
    attempt(() => {
      writeFileSync(join(this.path, 'reserve'), randomBytes(reserveBytes))
      this.#hasReserve = true
    })
  }
}

/** The changes on this machine that should have been stored by now. */
export function overdueIn(stateFolder: string, nowMs: number): Spooled[] {
  return spooledIn(stateFolder, (journal, changedMs) => reasonFor(journal, nowMs - changedMs))
}

/** Whether a mount with this root would take the journal over. */
export function isJournalOf(journal: string, root: string): boolean {
  return basename(dirname(journal)).startsWith(`${shortHashOf(root)}.`)
}

/** The files with changes on this machine, overdue or not. */
export function spooledPaths(stateFolder: string): string[] {
  return [...new Set(spooledIn(stateFolder, () => '').map(({ path }) => path))].sort()
}

/** @param reasonOf - returns undefined for a journal to leave out. */
function spooledIn(
  stateFolder: string,
  reasonOf: (journal: string, changedMs: number) => string | undefined,
): Spooled[] {
  return spoolsOf(stateFolder)
    .flatMap(journalsIn)
    .flatMap((journal) => {
      const stats = statSync(journal, { throwIfNoEntry: false })
      const why = stats && reasonOf(journal, stats.mtimeMs)
      if (stats === undefined || why === undefined) return []
      try {
        const changes = Changes.read(new JournalFile(journal, 'r'))
        changes?.close()
        return changes === undefined ? [] : { journal, why, path: changes.facts.path, sinceMs: changes.facts.sinceMs }
      } catch (error) {
        if (!existsSync(journal)) return []
        return { journal, why: `It cannot be read: ${messageOf(error)}`, path: journal, sinceMs: stats.mtimeMs }
      }
    })
}

function reasonFor(journal: string, ageMs: number): string | undefined {
  const [, namespace, life] = basename(dirname(journal)).split('.').map(Number)
  if (namespace === lifeNamespace() && isCertainlyDead(life ?? 0)) return 'Their mount has ended.'
  const noted = attempt(() => readFileSync(reasonPathOf(journal), 'utf8'))
  return noted ?? (ageMs > overdueMs ? 'Their mount is slow, paused or gone.' : undefined)
}

/** The folders for this user's spools. TMPDIR may have been set or changed since an earlier mount. */
function placesOf(stateFolder: string): readonly [lasting: string, temporary: string, usualTemporary: string] {
  const name = `spool-1-${process.getuid?.()}`
  const temporary = `cardumen-${name}-${shortHashOf(stateFolder)}`
  return [join(stateFolder, name), join(tmpdir(), temporary), join('/tmp', temporary)]
}

/** Any user could have created a place in the temporary folder, with journals that would overwrite files. */
function spoolsOf(stateFolder: string): string[] {
  return [...new Set(placesOf(stateFolder))]
    .filter((place) => attempt(() => lstatSync(place).uid === process.getuid?.()))
    .flatMap(pathsIn)
}

/** Creates it if need be: on PostgreSQL, a host works without one. */
function canWriteStateFolder(stateFolder: string): boolean {
  attempt(() => {
    if (mkdirSync(stateFolder, { recursive: true, mode: 0o700 }) !== undefined) ignoreInGit(stateFolder)
  })
  return isWritable(stateFolder)
}

function isWritable(folder: string): boolean {
  try {
    accessSync(folder, constants.W_OK)
    return true
  } catch {
    return false
  }
}

/** Between disks, no journal appears until all are copied, since a writer's journals build on each other. */
function moveJournals(from: string, to: string): void {
  const names = journalsIn(from).map((journal) => basename(journal))
  try {
    for (const name of names) renameSync(join(from, name), join(to, name))
    return
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EXDEV') throw error
  }
  const drafts = mkdtempSync(join(to, 'drafts-'))
  try {
    for (const name of names) copyToDisk(join(from, name), join(drafts, name))
    moveJournals(drafts, to)
    syncFolder(to)
  } finally {
    rmSync(drafts, { recursive: true, force: true })
  }
}

function copyToDisk(from: string, to: string): void {
  copyFileSync(from, to)
  const descriptor = openSync(to, 'r+')
  try {
    fsyncSync(descriptor)
  } finally {
    closeSync(descriptor)
  }
}

/**
 * Locks a folder and returns its descriptor, or undefined if that fails. Node has no `flock`, but a lock that a child
 * process takes on our descriptor lasts until we close it.
 */
function lock(folder: string): number | undefined {
  const descriptor = attempt(() => openSync(folder, 'r'))
  if (descriptor === undefined) return undefined
  if (spawnSync('flock', ['-n', '0'], { stdio: [descriptor, 'ignore', 'ignore'] }).status === 0) return descriptor
  closeSync(descriptor)
  return undefined
}

function pathsIn(folder: string): string[] {
  return (attempt(() => readdirSync(folder)) ?? []).map((name) => join(folder, name))
}

function journalsIn(folder: string): string[] {
  return pathsIn(folder).filter((path) => /\.\d+$/.test(path))
}

function reasonPathOf(journal: string): string {
  return journal.replace(/\d+$/, 'why')
}
