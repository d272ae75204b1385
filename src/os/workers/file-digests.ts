/**
 * Remembers the digests of files, and checks whether the files have changed since.
 *
 * A check costs one `stat` per file. A file is read again only if its `stat` differs, or if a change might not show
 * there: file systems record times in steps of some milliseconds, so two changes in quick succession may look like one.
 *
 * Node loads a file by its real path. Deployments and pnpm change versions by moving a symbolic link and leave the old
 * files as they are, so the targets of links are checked too.
 */
import { hash } from 'node:crypto'
import { readFileSync, realpathSync, type Stats, statSync } from 'node:fs'
import { attempt } from '../../base/thrown.ts'
import { noDigest } from '../../platform/project.ts'

interface KnownFile {
  readonly digest: string
  stats: Stats | undefined
  /** The file had changed so recently that a further change might not show in its `stat`. */
  isFresh: boolean
}

/** Longer than the time step of any common file system. */
const freshMs = 50
/** Files whose line ends do not change their meaning: JavaScript reads CRLF as LF even in a template. */
const sourceFile = /\.(?:[cm]?[jt]sx?|json)$/
export const packageFolder = /^.*[\\/]node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+[\\/]/
/** Hosts may run neighbouring releases of Cardumen, so it is not part of a module's version. */
export const ownPackage = /^cardumen(?:\/|$)/

export class FileDigests {
  readonly #files = new Map<string, KnownFile>()
  /** The real path of each path that leads through a symbolic link. */
  readonly #links = new Map<string, string>()
  #outdatedFile: string | undefined

  /** The digest of the file as it was when it was first asked for. */
  of(path: string): string {
    const known = this.#files.get(path)
    if (known !== undefined) return known.digest
    const stats = statsOf(path)
    const digest = stats?.isFile() === true ? digestOf(path) : noDigest
    this.#files.set(path, { digest, stats, isFresh: isFresh(stats) })
    return digest
  }

  /** Where the path led when it was first asked for. */
  realPathOf(path: string): string {
    const target = this.#links.get(path) ?? realPathOf(path)
    if (target !== path) this.#links.set(path, target)
    return target
  }

  get links(): ReadonlyMap<string, string> {
    return this.#links
  }

  /** The digest of each file and the target of each link, by path. */
  get digests(): Readonly<Record<string, string>> {
    return Object.fromEntries([
      ...this.#links,
      ...[...this.#files].map(([path, { digest }]) => [path, digest] as const),
    ])
  }

  /** True once a check has found a changed file, and from then on. */
  isOutdated(): boolean {
    return this.findOutdated() !== undefined
  }

  /** The path of the first file that a check found changed. */
  findOutdated(): string | undefined {
    if (this.#outdatedFile !== undefined) return this.#outdatedFile
    for (const [path, file] of this.#files) if (hasChanged(path, file)) return (this.#outdatedFile = path)
    for (const [path, target] of this.#links) if (realPathOf(path) !== target) return (this.#outdatedFile = path)
    return undefined
  }
}

/** An installed package is represented by its package.json, any other file by itself. */
export function representativeOf(path: string): string {
  const folder = packageFolder.exec(path)?.[0]
  return folder === undefined ? path : `${folder}package.json`
}

export function realPathOf(path: string): string {
  return attempt(() => realpathSync.native(path)) ?? path
}

function hasChanged(path: string, file: KnownFile): boolean {
  const stats = statsOf(path)
  const { stats: before } = file
  const looksSame = stats?.ctimeMs === before?.ctimeMs && stats?.size === before?.size && stats?.ino === before?.ino
  if (looksSame && !file.isFresh) return false
  file.stats = stats
  file.isFresh = isFresh(stats)
  return digestOf(path) !== file.digest
}

function isFresh(stats: Stats | undefined): boolean {
  return stats !== undefined && Math.abs(Date.now() - stats.ctimeMs) < freshMs
}

function statsOf(path: string): Stats | undefined {
  return attempt(() => statSync(path, { throwIfNoEntry: false }))
}

/** @param lineEnds - of a source file. With `lf`, a checkout has the same digests whichever line ends Git gave it. */
export function digestOf(path: string, lineEnds: 'lf' | 'crlf' | 'unchanged' = 'lf'): string {
  try {
    const bytes = readFileSync(path)
    if (lineEnds === 'unchanged' || !sourceFile.test(path) || (lineEnds === 'lf' && !bytes.includes('\r\n')))
      return hash('sha1', bytes)
    const text = bytes.toString('latin1').replace(/\r?\n/g, lineEnds === 'lf' ? '\n' : '\r\n')
    return hash('sha1', Buffer.from(text, 'latin1'))
  } catch {
    return noDigest
  }
}
