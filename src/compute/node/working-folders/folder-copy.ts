/**
 * A folder of the system on the local disk, for a host without FUSE. One program uses it at a time, and the next one
 * fetches only what has changed.
 *
 * Other programs change the stored folder meanwhile. So only what this one has changed is stored (`copy-changes.ts`).
 *
 * A copy lies at another path than the caller's files. A recipe must give the result that it would give there, so its copy
 * takes no file that contains the caller's path, and stores nothing if a file contains the copy's path. Other
 * programs get a warning in both cases, since such a file may be only a log.
 */
import { isUtf8 } from 'node:buffer'
import { type BigIntStats, lstatSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { chmod, lutimes, symlink, writeFile } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { CardumenError, isCardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { chunksOf } from '../../../base/chunks.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { Member } from '../../../kernel/member.ts'
import { type Files, type FileStat, permissionsOf } from '../../../files/storage/interface.ts'
import { outlast } from '../../../files/mount/client.ts'
import type { Waiter } from '../../../files/mount/interface.ts'
import { type Change, CopyChanges } from './copy-changes.ts'
import { findInFile } from './text-search.ts'

export const copiedNamesMax = 100_000
export const copiedBytesMax = 8 * 1_073_741_824
const refusalsShownMax = 5
const filesAtOnce = 16
/** The kernel stamps files with a clock that lags by up to a tick. */
const tickMs = 10
/** Such a script puts its folder on the PATH. If that folder is missing, the host's own tools run without an error. */
const activationScript = 'bin/activate'

interface Caller {
  readonly mountPoints: readonly string[]
  readonly isRecipe: boolean
}

/** A name as it was copied. `stamp` changes with the local file. */
type Copied =
  | 'folder'
  | { readonly stat: FileStat; readonly stamp: string; readonly inode: bigint; readonly warning: string | undefined }

export class FolderCopy {
  readonly #files: Files
  /** The local folder that stands for the system's root. */
  readonly #base: string
  readonly #copied = new Map<string, Copied>()
  #folder = '/'
  #filledMs = 0
  readonly #changes: CopyChanges
  readonly #caller: Caller

  constructor(member: Member, files: Files, base: string, caller: Caller = { mountPoints: [], isRecipe: false }) {
    this.#changes = new CopyChanges(member, files, caller.isRecipe)
    this.#caller = caller
    this.#files = files
    this.#base = base
  }

  /** One for each copied file that contains a path of the caller. */
  get warnings(): string[] {
    return [...this.#copied.values()].flatMap((each) => (each === 'folder' ? [] : (each.warning ?? [])))
  }

  /**
   * Refuses a command that activates a stored environment, in one of its words or in a script that they name.
   * @throws CardumenError `process-failed`.
   */
  async checkActivation(folder: string, words: readonly string[]): Promise<void> {
    const warning = this.warnings.find((each) => each.includes(`/${activationScript} `))
    if (warning === undefined) return
    for (const word of words) {
      const path = resolve(folder, word)
      const copied = this.#copied.get(path)
      const isFile = typeof copied === 'object' && copied.stat.isSymbolicLink !== true
      if (
        word.includes(activationScript) ||
        (isFile && (await findInFile(this.#base + path, false, [activationScript])))
      )
        throw new CardumenError('process-failed', warning)
    }
  }

  /** @param program - a file that is copied too, wherever it lies. @throws CardumenError `too-large`, and those of `files`. */
  async fill(folder: string, program?: string): Promise<void> {
    const stored = await this.#list(folder, program)
    const current = new Set<string>()
    for (const [path, local] of this.#scan()) {
      if (this.#isUntouched(path, local) && isSame(this.#copied.get(path), stored.get(path))) current.add(path)
      else rmSync(this.#base + path, { recursive: true, force: true })
    }
    for (const path of this.#copied.keys()) if (!current.has(path)) this.#copied.delete(path)
    const missing: [string, FileStat][] = []
    for (const [path, stat] of stored) {
      if (current.has(path)) continue
      if (stat === 'folder') {
        mkdirSync(this.#base + path)
        this.#copied.set(path, stat)
      } else missing.push([path, stat])
    }
    await inBatches(missing, ([path, stat]) => this.#fetch(path, stat))
    this.#folder = folder
    this.#filledMs = Date.now()
  }

  /**
   * @param clockOffsetMs - from this host's clock to the caller's, in which the times of new files are stored.
   * @param waiter - given for a detached program, whose changes wait for the end of an outage.
   * @throws CardumenError `changes-lost`; `operation-unsupported` if a recipe has written down the copy's path.
   */
  async store(clockOffsetMs: number, warn?: (text: string) => void, waiter?: Waiter): Promise<void> {
    try {
      await this.#store(clockOffsetMs, warn, waiter)
      const { refusals } = this.#changes
      const more = refusals.length > refusalsShownMax ? [`There are ${refusals.length - refusalsShownMax} more.`] : []
      if (refusals.length > 0) throw new Error([...refusals.slice(0, refusalsShownMax), ...more].join(' '))
    } catch (cause) {
      if (isCardumenError(cause, 'operation-unsupported')) throw cause
      throw new CardumenError('changes-lost', `The program's changes were not all stored. ${messageOf(cause)}`, {
        executed: 'yes',
        cause,
      })
    }
  }

  async #store(clockOffsetMs: number, warn?: (text: string) => void, waiter?: Waiter): Promise<void> {
    const local = this.#scan()
    const changed = [...local].filter(([path, stats]) => !this.#isUntouched(path, stats))
    // The newest goes last, so that a failure leaves no target without the files that were made before it.
    const written = changed
      .filter(([, stats]) => !stats.isDirectory())
      .sort(([, left], [, right]) => Number(left.mtimeNs - right.mtimeNs))
    const withOwnPath = await inBatches(written, async ([path, stats]) => {
      const file = this.#base + path
      if (stats.isFile() && (stats.mode & 0o400n) === 0n) await chmod(file, 0o400)
      return (await findInFile(file, stats.isSymbolicLink(), [this.#base])) === undefined ? [] : [path]
    })
    const [dependent] = withOwnPath.flat()
    if (dependent !== undefined && this.#caller.isRecipe) throw dependsOnPath(dependent)
    if (dependent !== undefined)
      warn?.(`${dependent} refers to ${this.#base}, a temporary copy on a host without FUSE.`)
    const writes = await inBatches(written, ([path, stats]) =>
      outlast(waiter, () => this.#upload(path, stats, clockOffsetMs)),
    )
    const gone = [...this.#copied].filter(([path, was]) => local.get(path)?.isDirectory() !== (was === 'folder'))
    // A file that has become a folder, or the reverse, must give up its name first.
    const reused = gone.map(([path]) => path).filter((path) => local.has(path))
    const { first = [], last = [] } = Object.groupBy(gone, ([path]) =>
      reused.some((each) => isWithin(path, each)) ? 'first' : 'last',
    )
    await this.#install([], first, waiter)
    for (const [path, stats] of changed)
      if (stats.isDirectory())
        await this.#changes.unlessRefused(outlast(waiter, () => this.#files.mkdir(path, { parents: true })))
    await this.#install(writes.flat(), last, waiter)
  }

  async #install(
    writes: readonly Change[],
    gone: readonly (readonly [string, Copied])[],
    waiter: Waiter | undefined,
  ): Promise<void> {
    const removals = gone.flatMap(([path, was]): Change[] =>
      was === 'folder' ? [] : [{ kind: 'remove', path, base: was.stat }],
    )
    await this.#changes.install([...writes, ...removals], waiter)
    for (const [path, was] of gone.toReversed())
      if (was === 'folder') await outlast(waiter, () => this.#removeFolder(path))
  }

  async #removeFolder(path: string): Promise<void> {
    try {
      const { kind, version } = await this.#files.stat(path)
      if (kind === 'folder') await this.#files.remove(path, { expected: version })
    } catch (error) {
      // Another program has removed the folder too, or has put something into it.
      if (!isCardumenError(error, 'name-unknown') && !isCardumenError(error, 'directory-not-empty')) throw error
    }
  }

  async #upload(path: string, local: BigIntStats, clockOffsetMs: number): Promise<Change[]> {
    const was = this.#copied.get(path)
    const copied = was === 'folder' ? undefined : was
    const localMs = Number(local.mtimeMs)
    // Any other time was chosen by the program, as by `cp -p`.
    const isFromClock = localMs >= this.#filledMs - tickMs && localMs <= Date.now()
    const file = {
      file: this.#base + path,
      sizeBytes: Number(local.size),
      mode: local.isSymbolicLink() ? undefined : Number(local.mode & 0o777n),
      modifiedMs: isFromClock ? Math.max(localMs, this.#filledMs) + clockOffsetMs : localMs,
      hasSameInode: copied?.inode === local.ino,
    }
    const change = await this.#changes.upload(path, file, copied?.stat)
    const wasHidden = was === undefined && !isWithin(path, this.#folder)
    if (!wasHidden || (await this.#files.stat(path).catch(recoverWith(undefined, 'name-unknown'))) === undefined)
      return [change]
    const why = `${path} exists, but a host without FUSE shows the program only ${this.#folder}.`
    if (this.#caller.isRecipe) throw new CardumenError('operation-unsupported', why)
    await this.#changes.unlessRefused(this.#changes.keepAsConflict(change, why))
    return []
  }

  async #fetch(path: string, stat: FileStat): Promise<void> {
    const file = this.#base + path
    const { isSymbolicLink = false } = stat
    if (isSymbolicLink) await symlink(await this.#files.text(stat.capability), file)
    else await writeFile(file, this.#files.stream(stat.capability), { flag: 'wx' })
    const { mountPoints, isRecipe } = this.#caller
    const prefixes = mountPoints.map((each) => `${each}/`)
    const found = await findInFile(file, isSymbolicLink, prefixes)
    const warning = found && `${path} refers to ${found.slice(0, -1)}, which only a host with FUSE can show.`
    if (warning !== undefined && isRecipe) throw new CardumenError('process-failed', warning)
    if (!isSymbolicLink) await chmod(file, permissionsOf(stat))
    // Seconds in floating point would otherwise round into the millisecond before.
    const seconds = Math.max(0, stat.modifiedMs + 0.002) / 1_000
    await lutimes(file, seconds, seconds)
    const local = lstatSync(file, { bigint: true })
    this.#copied.set(path, { stat, stamp: stampOf(local), inode: local.ino, warning })
  }

  /** Each folder comes before its contents. */
  async #list(folder: string, program: string | undefined): Promise<ReadonlyMap<string, FileStat | 'folder'>> {
    const stored = new Map<string, FileStat | 'folder'>()
    const addFolder = (path: string): void => {
      if (path === '/') return
      addFolder(dirname(path))
      stored.set(path, 'folder')
    }
    addFolder(folder)
    let sizeBytes = 0
    for await (const stat of this.#files.walk(folder)) {
      if (stat.kind !== 'other') stored.set(join(folder, stat.path), stat.kind === 'file' ? stat : 'folder')
      if (stat.kind === 'file') sizeBytes += stat.sizeBytes
      if (stored.size > copiedNamesMax || sizeBytes > copiedBytesMax)
        throw new CardumenError(
          'too-large',
          `${folder} has over ${copiedNamesMax} names or ${copiedBytesMax} bytes, which a host without FUSE does not copy.`,
        )
    }
    if (program === undefined || isWithin(program, folder)) return stored
    const stat = await this.#files.stat(program)
    addFolder(dirname(program))
    return stat.kind === 'file' ? stored.set(program, stat) : stored
  }

  /** Each folder comes before its contents. Links are not followed; sockets and pipes are removed. */
  #scan(folder = '', found = new Map<string, BigIntStats>()): ReadonlyMap<string, BigIntStats> {
    for (const name of readdirSync(this.#base + folder, 'buffer')) {
      const path = `${folder}/${name.toString()}`
      if (!isUtf8(name)) {
        this.#changes.refusals.push(`The name of ${path} is not UTF-8.`)
        continue
      }
      const stats = lstatSync(this.#base + path, { bigint: true })
      if (stats.isFile() || stats.isDirectory() || stats.isSymbolicLink()) found.set(path, stats)
      else rmSync(this.#base + path)
      if (stats.isDirectory()) this.#scan(path, found)
    }
    return found
  }

  #isUntouched(path: string, local: BigIntStats): boolean {
    const was = this.#copied.get(path)
    return was === 'folder' ? local.isDirectory() : was?.stamp === stampOf(local)
  }
}

export function dependsOnPath(result: string): CardumenError {
  return new CardumenError('operation-unsupported', `Without FUSE, ${result} would contain a temporary path.`)
}

export function isWithin(path: string, folder: string): boolean {
  return folder === '/' || path === folder || path.startsWith(`${folder}/`)
}

function isSame(was: Copied | undefined, now: FileStat | 'folder' | undefined): boolean {
  if (typeof was !== 'object' || typeof now !== 'object') return was === now
  const { capability, version, modifiedMs } = was.stat
  return capability.equals(now.capability) && version === now.version && modifiedMs === now.modifiedMs
}

function stampOf({ ino, mode, size, mtimeNs, ctimeNs }: BigIntStats): string {
  return `${ino} ${mode} ${size} ${mtimeNs} ${ctimeNs}`
}

async function inBatches<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  for (const batch of chunksOf(items, filesAtOnce)) {
    const pending = batch.map(work)
    // Wait for the whole batch, so that nothing is still writing when the copy is removed after a failure.
    await Promise.allSettled(pending)
    results.push(...(await Promise.all(pending)))
  }
  return results
}
