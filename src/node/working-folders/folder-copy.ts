/**
 * A folder of the system on the local disk, for a host without FUSE. One program uses it at a time, and the next one
 * fetches only what has changed.
 *
 * Other programs change the stored folder meanwhile. So only what this one has changed is stored, each file on the
 * condition that it still has the version that was copied.
 */
import { isUtf8 } from 'node:buffer'
import { type BigIntStats, lstatSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { lutimes, readlink, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { CardumenError, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { chunksOf } from '../../base/chunks.ts'
import { messageOf } from '../../base/thrown.ts'
import type { FileChange, Files, FileStat } from '../../services/files/interface.ts'
import { changesPerInstallMax } from '../../services/naming/directory/interface.ts'

export const copiedNamesMax = 100_000
export const copiedBytesMax = 8 * 1_073_741_824
const refusalsShownMax = 5
const filesAtOnce = 16
/** The kernel stamps files with a clock that lags by up to a tick. */
const tickMs = 10

/** A name as it was copied. `stamp` changes with the local file. */
type Copied = 'folder' | { readonly stat: FileStat; readonly stamp: string }

export class FolderCopy {
  readonly #files: Files
  /** The local folder that stands for the system's root. */
  readonly #base: string
  readonly #copied = new Map<string, Copied>()
  #folder = '/'
  #filledMs = 0
  /** Why some of the program's files are not stored. The others are stored all the same. */
  readonly #refusals: string[] = []

  constructor(files: Files, base: string) {
    this.#files = files
    this.#base = base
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
   * @throws CardumenError `changes-lost`.
   */
  async store(clockOffsetMs: number): Promise<void> {
    try {
      await this.#store(clockOffsetMs)
      if (this.#refusals.length > 0) throw new Error(this.#refusals.slice(0, refusalsShownMax).join(' '))
    } catch (cause) {
      const isClash = isCardumenError(cause, 'name-clash') || isCardumenError(cause, 'name-exists')
      const why = `${isClash ? 'Another program has changed the same file. ' : ''}${messageOf(cause)}`
      throw new CardumenError('changes-lost', `The program's changes were not all stored. ${why}`, {
        executed: 'yes',
        cause,
      })
    }
  }

  async #store(clockOffsetMs: number): Promise<void> {
    const local = this.#scan()
    const changed = [...local].filter(([path, stats]) => !this.#isUntouched(path, stats))
    // The newest goes last, so that a failure leaves no target without the files that were made before it.
    const written = changed
      .filter(([, stats]) => !stats.isDirectory())
      .sort(([, left], [, right]) => Number(left.mtimeNs - right.mtimeNs))
    const writes = await inBatches(written, ([path, stats]) => this.#upload(path, stats, clockOffsetMs))
    const gone = [...this.#copied].filter(([path, was]) => local.get(path)?.isDirectory() !== (was === 'folder'))
    // A file that has become a folder, or the reverse, must give up its name first.
    const reused = gone.map(([path]) => path).filter((path) => local.has(path))
    const { first = [], last = [] } = Object.groupBy(gone, ([path]) =>
      reused.some((each) => isWithin(path, each)) ? 'first' : 'last',
    )
    await this.#install([], first)
    for (const [path, stats] of changed) if (stats.isDirectory()) await this.#files.mkdir(path, { parents: true })
    await this.#install(writes.flat(), last)
  }

  async #install(writes: readonly FileChange[], gone: readonly (readonly [string, Copied])[]): Promise<void> {
    const removals = gone.flatMap(([path, was]): FileChange[] =>
      was === 'folder' ? [] : [{ kind: 'remove', path, expected: was.stat }],
    )
    for (const changes of chunksOf([...writes, ...removals], changesPerInstallMax)) await this.#files.install(changes)
    for (const [path, was] of gone.toReversed()) {
      if (was !== 'folder') continue
      try {
        const { kind, version } = await this.#files.stat(path)
        if (kind === 'folder') await this.#files.remove(path, { expected: version })
      } catch (error) {
        // Another program has removed the folder too, or has put something into it.
        if (!isCardumenError(error, 'name-unknown') && !isCardumenError(error, 'directory-not-empty')) throw error
      }
    }
  }

  async #upload(path: string, local: BigIntStats, clockOffsetMs: number): Promise<FileChange[]> {
    const was = this.#copied.get(path)
    const wasHidden = was === undefined && !isWithin(path, this.#folder)
    if (wasHidden && (await this.#files.stat(path).catch(recoverWith(undefined, 'name-unknown'))) !== undefined) {
      this.#refusals.push(`${path} exists, but a host without FUSE shows the program only ${this.#folder}.`)
      return []
    }
    const expected = was === 'folder' ? undefined : was?.stat
    const file = this.#base + path
    const isSymbolicLink = local.isSymbolicLink()
    const localMs = Number(local.mtimeMs)
    // Any other time was chosen by the program, as by `cp -p`.
    const isFromClock = localMs >= this.#filledMs - tickMs && localMs <= Date.now()
    const { capability } = await this.#files.create(isSymbolicLink ? await readlink(file) : { file }, {
      isSymbolicLink,
      isExecutable: !isSymbolicLink && (local.mode & 0o100n) !== 0n,
      modifiedMs: isFromClock ? Math.max(localMs, this.#filledMs) + clockOffsetMs : localMs,
      copies: expected?.copies,
    })
    return [
      expected === undefined ? { kind: 'enter', path, capability } : { kind: 'replace', path, capability, expected },
    ]
  }

  async #fetch(path: string, stat: FileStat): Promise<void> {
    const file = this.#base + path
    const mode = stat.isExecutable === true ? 0o755 : 0o644
    if (stat.isSymbolicLink === true) await symlink(await this.#files.text(stat.capability), file)
    else await writeFile(file, this.#files.stream(stat.capability), { flag: 'wx', mode })
    // Seconds in floating point would otherwise round into the millisecond before.
    const seconds = Math.max(0, stat.modifiedMs + 0.002) / 1_000
    await lutimes(file, seconds, seconds)
    this.#copied.set(path, { stat, stamp: stampOf(lstatSync(file, { bigint: true })) })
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
        this.#refusals.push(`The name of ${path} is not UTF-8.`)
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
    // Nothing may still write when a failure has the copy removed.
    await Promise.allSettled(pending)
    results.push(...(await Promise.all(pending)))
  }
  return results
}
