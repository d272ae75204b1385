/**
 * Records the files from which this thread's modules were loaded, and checks whether they have changed since.
 *
 * A module is loaded only once, so a thread that has loaded an older version can only be replaced. Every file that a
 * module imports counts, however it is imported; an installed package is represented by its package.json. A check costs
 * one `stat` per file. A file is read again only if its `stat` differs, or if a change might not show there: file
 * systems record times in steps of some milliseconds, so two changes in quick succession may look like one.
 *
 * Node loads a file by its real path. Deployments and pnpm change versions by moving a symbolic link and leave the old
 * files as they are, so the targets of links are compared too.
 */
import * as nodeCrypto from 'node:crypto'
import { existsSync, readFileSync, realpathSync, type Stats, statSync } from 'node:fs'
import * as nodeModule from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

interface LoadedFile {
  readonly digest: string
  stats: Stats | undefined
  /** The file had changed so recently that a further change might not show in its `stat`. */
  isFresh: boolean
}

/** Longer than the time step of any common file system. */
const freshMs = 50
const packageFolder = /^.*[\\/]node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+[\\/]/

export class LoadedCode {
  readonly #files = new Map<string, LoadedFile>()
  /** The real path of each imported path that leads through a symbolic link. */
  readonly #links = new Map<string, string>()
  #digests: Readonly<Record<string, string>> | undefined
  #outdatedFile: string | undefined

  /** From now on, records every file from which a module is loaded. */
  constructor() {
    nodeModule.registerHooks({
      resolve: (specifier, context, next) => {
        const found = next(specifier, context)
        if (!found.url.startsWith('file:')) return found
        this.#note(fileURLToPath(found.url))
        this.#noteLink(importedPath(specifier, context.parentURL))
        return found
      },
    })
  }

  /** The digest of each file and the target of each link, by path. */
  get digests(): Readonly<Record<string, string>> {
    this.#digests ??= Object.fromEntries([
      ...this.#links,
      ...[...this.#files].map(([path, { digest }]) => [path, digest] as const),
    ])
    return this.#digests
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

  #noteLink(path: string | undefined): void {
    if (path === undefined || this.#links.has(path)) return
    const target = realPathOf(path)
    if (target === path) return
    this.#links.set(path, target)
    this.#digests = undefined
  }

  #note(loaded: string): void {
    const folder = packageFolder.exec(loaded)?.[0]
    const path = folder === undefined ? loaded : `${folder}package.json`
    if (this.#files.has(path)) return
    const stats = statsOf(path)
    this.#files.set(path, { digest: digestOf(path), stats, isFresh: isFresh(stats) })
    this.#digests = undefined
  }
}

/** The file or package folder that an import names, before links are followed. Imports within packages are left out. */
function importedPath(specifier: string, parentUrl = ''): string | undefined {
  if (specifier.startsWith('file:')) return fileURLToPath(specifier)
  if (specifier.startsWith('/')) return specifier
  if (!parentUrl.startsWith('file:') || packageFolder.test(parentUrl)) return undefined
  if (specifier.startsWith('.')) return join(fileURLToPath(parentUrl), '..', specifier)
  const name = specifier.split('/', specifier.startsWith('@') ? 2 : 1)
  const folders = nodeModule.createRequire(parentUrl).resolve.paths(specifier)
  return folders?.map((folder) => join(folder, ...name)).find(existsSync)
}

function realPathOf(path: string): string {
  try {
    return realpathSync.native(path)
  } catch {
    return path
  }
}

function hasChanged(path: string, file: LoadedFile): boolean {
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
  try {
    return statSync(path, { throwIfNoEntry: false })
  } catch {
    return undefined
  }
}

/** Returns a text that cannot be a digest if the file is unreadable. */
function digestOf(path: string): string {
  try {
    return nodeCrypto.hash('sha1', readFileSync(path))
  } catch {
    return 'unreadable'
  }
}
