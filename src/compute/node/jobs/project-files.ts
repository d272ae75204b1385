/** The user's project on this machine's disk: portable paths in it, and the versions of its modules. */
import { hash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { attempt } from '../../../base/thrown.ts'
import type { ModuleVersion, Packages, Project } from '../../../platform/project.ts'
import { digestOf, FileDigests, packageFolder, realPathOf } from '../../../os/workers/file-digests.ts'
import { importedFiles, pathOfModule } from '../../../os/workers/imported-files.ts'
import { loadedFiles } from '../../../os/workers/loaded-files.ts'
import { isProject } from '../../../core/node/local/state-folder.ts'
import { nameIn, ProjectPackages } from './packages.ts'

const versionsKeptMax = 256

export interface VersionOnDisk extends ModuleVersion {
  /** The real path of each of `files`. */
  readonly paths: readonly string[]
}

export class ProjectFiles implements Project {
  readonly folder: string
  readonly host: string | undefined
  readonly packages: Packages
  readonly #versions = new BoundedMap<string, { readonly version: ModuleVersion; readonly digests: FileDigests }>(
    versionsKeptMax,
  )
  /** Modules whose files were checked since the last microtask, so that calls made together share one check. */
  readonly #checked = new Set<string>()

  constructor(folder: string, host?: string, mainScript?: string) {
    this.folder = folder
    this.host = host
    this.packages = new ProjectPackages(this, mainScript)
  }

  get isHome(): boolean {
    return realPathOf(this.folder) === attempt(() => realPathOf(homedir()))
  }

  nameAt(folder: string): string | undefined {
    // Confined code may not look outside its own folders.
    return attempt(() => (isProject(folder) ? (nameIn(folder) ?? basename(folder)) : undefined))
  }

  locationOf(pathOrUrl: string): string | undefined {
    const path = pathOfModule(pathOrUrl)
    const inside = path && this.#inside(path)
    if (inside === undefined) return undefined
    // A portable path is stored, and read on other hosts, so it has neither the drive nor the separators of Windows.
    const { pathname } = pathToFileURL(`/${inside.replaceAll(sep, '/')}`, { windows: false })
    return `.${pathname}${isAbsolute(pathOrUrl) ? '' : new URL(pathOrUrl).search}`
  }

  urlOf(location: string): string {
    return new URL(location, pathToFileURL(join(this.folder, '/'))).href
  }

  pathOf(location: string): string {
    return fileURLToPath(this.urlOf(location))
  }

  versionOf(module: string): ModuleVersion {
    const known = this.#versions.get(module)
    if (known !== undefined && this.#checked.has(module)) return known.version
    if (this.#checked.add(module).size === 1) queueMicrotask(() => this.#checked.clear())
    if (known !== undefined && known.digests.findOutdated() === undefined) return known.version
    const digests = new FileDigests()
    const version = this.readVersion(module, digests)
    this.#versions.set(module, { version, digests })
    return version
  }

  /** The result holds until `digests` finds a changed file. */
  readVersion(module: string, digests: FileDigests): VersionOnDisk {
    const start = pathOfModule(module)
    const found = start === undefined ? [] : importedFiles(start, digests)
    const paths = found.map(({ path }) => path)
    const files = found.map(({ digest }) => digest)
    const nameOf = (path: string): string => this.#inside(path) ?? path
    const digest = digestOfAll(files)
    let loadedDigest: string | undefined
    let earlier: readonly string[] | undefined
    const earlierDigests = (): readonly string[] =>
      (earlier ??= (['unchanged', 'crlf'] as const).map((lineEnds) =>
        digestOfAll(paths.map((path) => digestOf(path, packageFolder.test(path) ? 'unchanged' : lineEnds))),
      ))
    return {
      paths,
      files,
      digest,
      // Only durable runs need it. From then on, `digests` also checks the further files.
      get loadedDigest() {
        return (loadedDigest ??=
          start === undefined ? digest : digestOfAll(loadedFiles(start, digests).map((path) => digests.of(path))))
      },
      // The files are read again, so an edit since then must not count.
      hasDigest: (other) => other === digest || (earlierDigests().includes(other) && !digests.isOutdated()),
      nameOf: (index) => nameOf(paths[index] ?? paths[0] ?? module),
      computedFile: (fromModule) => {
        const path = resolve(paths[0] ?? '/', '..', fromModule)
        const isCompared = existsSync(path) && (this.host === undefined || this.#inside(path) !== undefined)
        return isCompared ? { name: nameOf(path), digest: digests.of(path) } : undefined
      },
    }
  }

  /** The path from the project's folder. Either of the two may have been reached through a symbolic link. */
  #inside(path: string): string | undefined {
    const real = realPathOf(this.folder)
    return [
      relative(this.folder, path),
      relative(real, path),
      relative(real, join(realPathOf(dirname(path)), basename(path))),
    ].find((each) => !/^\.\.(?:[\\/]|$)/.test(each) && !isAbsolute(each))
  }
}

function digestOfAll(files: readonly string[]): string {
  return hash('sha1', files.join(), 'base64url')
}
