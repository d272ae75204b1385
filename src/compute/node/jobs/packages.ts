/**
 * Names a module by its package, so that the name depends neither on the folder of a release nor on how the package was
 * installed: as a member of a workspace, through a link, or as a copy.
 */
import { existsSync } from 'node:fs'
import { basename, dirname, join, relative, sep } from 'node:path'
import { pathToFileURL } from 'node:url'
import { attempt } from '../../../base/thrown.ts'
import { packageFolder, realPathOf } from '../../../os/workers/file-digests.ts'
import { manifestOf, pathOfModule } from '../../../os/workers/imported-files.ts'
import {
  type FormerModule,
  isSamePlace,
  type ModuleIdentity,
  packageScheme,
  type Packages,
  type Project,
} from '../../../platform/project.ts'
import { workspaceMembersOf } from '../../../core/node/local/workspaces.ts'

interface Package {
  readonly folder: string
  readonly name: string | undefined
}

const installedPath = /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)\//
const nameParts = /^package:((?:@[^/]+\/)?[^/]+)\/(.+)$/

export class ProjectPackages implements Packages {
  readonly #project: Project
  readonly #mainScript: string | undefined

  constructor(project: Project, mainScript: string | undefined) {
    this.#project = project
    this.#mainScript = mainScript
  }

  identityOf(module: string): ModuleIdentity {
    const path = pathOfModule(module)
    if (path === undefined) return { location: undefined, name: undefined }
    const real = join(realPathOf(dirname(path)), basename(path))
    const own = this.#packageOf(real)
    const inPackage =
      own && portable(relative(own.folder, real)) + (module.startsWith('file:') ? new URL(module).search : '')
    const name = own?.name === undefined ? undefined : `${packageScheme}${own.name}/${inPackage}`
    const inProject = this.#project.locationOf(module)
    if (name !== undefined && (packageFolder.test(real) || inProject?.includes('/node_modules/') === true))
      return { location: undefined, name }
    // A program that was started from another folder still has its own package as its project.
    const isElsewhere = inProject === undefined || !hasManifest(this.#project.folder)
    const isOfProgram = own !== undefined && own.folder === this.#programFolder
    return { location: isElsewhere && isOfProgram ? `./${inPackage}` : inProject, name }
  }

  urlOf(name: string): string | undefined {
    const [, wanted, path] = nameParts.exec(name) ?? []
    if (wanted === undefined || path === undefined) return undefined
    for (const folder of this.#folders(wanted)) if (nameIn(folder) === wanted) return urlIn(folder, path)
    return undefined
  }

  successorOf(former: FormerModule, imported: readonly string[]): string | undefined {
    const pathname = URL.parse(former.url)?.pathname
    if (pathname === undefined) return undefined
    const segments = pathname.split('/').slice(1)
    const endings = segments.map((_, index) => segments.slice(index).join('/') + new URL(former.url).search)
    const folders = [...this.#folders(installedPath.exec(pathname)?.[1])]
    const found = folders.flatMap((folder) => endings.map((ending) => urlIn(folder, ending)).filter(exists))
    const isStillThere = former.host === this.#project.host && exists(former.url)
    const formerName = isStillThere ? this.identityOf(former.url).name : undefined
    const signs: readonly ((url: string) => boolean)[] = [
      (url) => isSamePlace(former.url, url),
      (url) =>
        formerName === undefined ? this.#hasSamePackagePath(pathname, url) : this.identityOf(url).name === formerName,
      (url) =>
        !isStillThere &&
        basename(url) === basename(former.url) &&
        this.#project.versionOf(url).hasDigest(former.digest),
    ]
    const candidates = [...imported, ...found].filter((url) => {
      const { name = '', location } = this.identityOf(url)
      return endings.includes(nameParts.exec(name)?.[2] ?? location?.slice('./'.length) ?? '')
    })
    for (const isMatch of signs) {
      const matches = candidates.filter(isMatch)
      const identities = new Set(
        matches.map((url) => this.identityOf(url)).map(({ name, location }) => name ?? location),
      )
      if (identities.size > 0) return identities.size === 1 ? matches[0] : undefined
    }
    return undefined
  }

  /** Whether the path ends with the package of the module, by its name or its folder, and the module's path in it. */
  #hasSamePackagePath(pathname: string, module: string): boolean {
    const [, name, path] = nameParts.exec(this.identityOf(module).name ?? '') ?? []
    if (name === undefined || path === undefined) return false
    const { folder = '' } = this.#packageOf(realPathOf(pathOfModule(module) ?? '/')) ?? {}
    return [name, basename(name), portable(basename(folder))].some((each) => pathname.endsWith(`/${each}/${path}`))
  }

  get #programFolder(): string | undefined {
    if (this.#mainScript === undefined) return undefined
    return upwards(dirname(realPathOf(this.#mainScript))).find(hasManifest)
  }

  /** A package.json without a name may only set the module type of a folder, unless that folder is the project. */
  #packageOf(real: string): Package | undefined {
    const projects = [realPathOf(this.#project.folder), this.#programFolder]
    for (const folder of upwards(dirname(real)).filter(hasManifest)) {
      const name = nameIn(folder)
      if (name !== undefined || projects.includes(folder)) return { folder, name }
    }
    return undefined
  }

  /** Where packages may be, nearest first. Links are not followed, since a deployment may move them. */
  *#folders(installedName: string | undefined): Generator<string> {
    const roots = new Set([this.#project.folder, this.#programFolder ?? this.#project.folder])
    yield* roots
    for (const folder of [...roots].flatMap(upwards)) {
      if (installedName !== undefined)
        for (const store of ['node_modules', 'node_modules/.pnpm/node_modules'])
          yield join(folder, store, installedName)
      const members = workspaceMembersOf(folder)
      if (members.length > 0) yield* [folder, ...members]
    }
  }
}

function upwards(folder: string): string[] {
  return folder === dirname(folder) ? [folder] : [folder, ...upwards(dirname(folder))]
}

function hasManifest(folder: string): boolean {
  return isThere(join(folder, 'package.json'))
}

export function nameIn(folder: string): string | undefined {
  const { name } = manifestOf(join(folder, 'package.json'))
  return typeof name === 'string' && /^(?:@[^/]+\/)?[^/]+$/.test(name) ? name : undefined
}

/** A relative path as a part of a URL. */
function portable(path: string): string {
  return pathToFileURL(`/${path.replaceAll(sep, '/')}`, { windows: false }).pathname.slice(1)
}

function urlIn(folder: string, path: string): string {
  return new URL(`./${path}`, pathToFileURL(join(folder, '/'))).href
}

function exists(url: string): boolean {
  return isThere(pathOfModule(url) ?? '')
}

/** Confined code is refused even this question about a path outside its folders. */
function isThere(path: string): boolean {
  return attempt(() => existsSync(path)) === true
}
