/**
 * Packs a module with what it needs: the files that it imports or names by `new URL('./…', import.meta.url)`, their
 * package.json files, and installed packages as a whole, with their dependencies.
 *
 * Nothing is compiled or rewritten. The files keep their paths relative to each other, symbolic links included, so Node
 * resolves imports in the bundle as it does here, and stack traces have the lines of the sources.
 */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { basename, dirname, isAbsolute, join, relative, sep } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { messageOf } from '../../../base/thrown.ts'
import type { PackedModule } from '../../../platform/bundle-files.ts'
import { noDigest } from '../../../platform/project.ts'
import { contentBytesMax } from '../../../core/contents/interface.ts'
import { FileDigests, packageFolder, realPathOf } from '../../../os/workers/file-digests.ts'
import {
  fileOf,
  installedDependencies,
  nearest,
  pathOfModule,
  script,
  specifiersIn,
} from '../../../os/workers/imported-files.ts'
import { programModule } from '../../../os/workers/program-module.ts'
import { archiveFormat, bundleFilesMax, isBelowAny, writeArchive } from './archive.ts'
import { ownCodeFolder, ownFolder } from './own-package.ts'
import { computedImportIn, urlsIn } from './source-scan.ts'

export const bundleBytesMax = contentBytesMax
export const thisPlatform = `${process.platform}-${process.arch}`
const neverLoaded = /\.d\.[cm]?ts$|\.[cm]?[jt]s\.map$/

export async function pack(
  module: string,
  projectFolder: string,
  preloads: readonly string[] = [],
): Promise<PackedModule> {
  const digests = new FileDigests()
  const isCurrent = currentCheck(digests)
  try {
    return { archive: await new Packing(realPathOf(projectFolder), digests).archiveOf(module, preloads), isCurrent }
  } catch (error) {
    return { archive: { obstacle: messageOf(error) }, isCurrent }
  }
}

/** A function of its own, so that the check does not keep the archive in memory. */
function currentCheck(digests: FileDigests): () => boolean {
  return () => !digests.isOutdated()
}

/** All paths in here are absolute. Its errors are sentences for the user. */
class Packing {
  readonly #project: string
  readonly #digests: FileDigests
  readonly #files = new Map<string, Uint8Array>()
  readonly #ownFiles = new Set<string>()
  /** Files of the project, and for each installed package its package.json. Grows while it is walked. */
  readonly #needed = new Set<string>()
  #sizeBytes = 0

  constructor(project: string, digests: FileDigests) {
    this.#project = project
    this.#digests = digests
  }

  async archiveOf(module: string, preloads: readonly string[]): Promise<Uint8Array> {
    const named = pathOfModule(module)
    if (named === undefined) throw new Error(`${module} is not a file.`)
    this.#digests.of(named)
    const url = new URL(programModule(module))
    const found = pathOfModule(url.href) ?? named
    if (this.#digests.of(found) === noDigest) throw new Error(`there is no file ${found}.`)
    const entry = realPathOf(found)
    this.#needed.add(entry)
    const first = preloads.map((preload) => this.#needPreload(preload))
    for (const path of this.#needed) {
      const installed = packageFolder.exec(path)?.[0]
      if (installed === undefined) this.#addSource(path)
      else if (!this.#files.has(`${installed}package.json`)) this.#addPackage(installed)
      await nextTurn()
    }
    const archive = this.#write(entry, url.search, first)
    if (archive.length > bundleBytesMax) throw tooLarge(this.#nameOf(entry))
    // The module itself needs no link, but a new target makes the bundle outdated.
    this.#digests.realPathOf(found)
    return archive
  }

  #needPreload(module: string): string {
    const path = pathOfModule(module)
    if (path === undefined || this.#digests.of(path) === noDigest)
      throw new Error(`there is no file ${path ?? module}.`)
    this.#need(realPathOf(path))
    return realPathOf(path)
  }

  #addSource(path: string): void {
    const bytes = this.#add(path)
    const folder = dirname(path)
    const manifest = nearest(folder, 'package.json', this.#digests)
    if (manifest !== undefined) this.#add(manifest)
    if (!script.test(path)) return
    const source = new TextDecoder().decode(bytes)
    const computed = computedImportIn(source)
    if (computed !== undefined) throw new Error(`${this.#nameOf(path)} imports a computed name: ${computed}`)
    for (const specifier of specifiersIn(source)) {
      const found = fileOf(specifier, folder, this.#digests)
      if (pathOfModule(specifier) === undefined || this.#isOwn(found)) this.#need(found)
      else throw new Error(`${this.#nameOf(path)} imports the absolute path ${specifier}.`)
    }
    for (const specifier of urlsIn(source)) this.#need(fileOf(specifier, folder, this.#digests))
  }

  /** An import that finds nothing here may be optional; otherwise it fails there as it does here. */
  #need(path: string | undefined): void {
    if (path === undefined || this.#digests.of(path) === noDigest) return
    if (this.#isOwn(path)) this.#ownFiles.add(path)
    else this.#needed.add(path)
  }

  #isOwn(path: string | undefined): boolean {
    return path !== undefined && isInside(ownCodeFolder, path) && !path.includes(`${sep}fixtures${sep}`)
  }

  #addPackage(folder: string): void {
    const folders = [folder]
    for (const each of folders) {
      for (const entry of readdirSync(each, { withFileTypes: true })) {
        const path = join(each, entry.name)
        const isDependency = each === folder && entry.name === 'node_modules'
        if (entry.isDirectory() && !isDependency) folders.push(path)
        else if (!neverLoaded.test(path) && statSync(path, { throwIfNoEntry: false })?.isFile() === true)
          this.#add(path)
      }
    }
    for (const manifest of installedDependencies(join(folder, 'package.json'), this.#digests)) {
      const real = this.#digests.realPathOf(manifest)
      // The imports of an installed package are not followed, so even a linked dependency is needed whole.
      if (packageFolder.test(real)) this.#needed.add(real)
      else if (!this.#files.has(real)) this.#addPackage(dirname(real))
    }
  }

  #add(path: string): Uint8Array {
    const known = this.#files.get(path)
    if (known !== undefined) return known
    this.#sizeBytes += statSync(path).size
    if (this.#sizeBytes > bundleBytesMax || this.#files.size >= bundleFilesMax) throw tooLarge(this.#nameOf(path))
    const isCheckout = path === join(ownFolder, 'package.json') && basename(ownCodeFolder) === 'src'
    const bytes = isCheckout ? scopeOfCheckout : readFileSync(path)
    this.#files.set(path, bytes)
    return bytes
  }

  #write(entry: string, query: string, preloads: readonly string[]): Uint8Array {
    const links = [...this.#digests.links]
      .filter(([, target]) => this.#files.has(target) || this.#ownFiles.has(target))
      .map(([path, target]) =>
        basename(path) === 'package.json' && packageFolder.test(path)
          ? { path: dirname(path), target: dirname(target) }
          : { path, target },
      )
      .filter(({ path, target }) => path !== target && !this.#files.has(path))
    const isInProject = isInside(this.#project, entry)
    let root = isInProject ? this.#project : dirname(entry)
    for (const path of [...this.#files.keys(), ...this.#ownFiles, ...links.map((link) => link.path)])
      while (!isInside(root, path) && root !== dirname(root)) root = dirname(root)
    const portablePath = (path: string, from = root): string => relative(from, path).split(sep).join('/')
    const linked = new Set(links.map(({ path }) => portablePath(path)))
    // A loader may start a compiler of its package. Other bundles ignore modes, so that their digests do not depend on them.
    const isExecutable = (path: string): true | undefined =>
      (preloads.length > 0 && (statSync(path).mode & 0o100) !== 0) || undefined
    const files = [...this.#files]
      .map(([path, bytes]) => ({ path: portablePath(path), bytes, isExecutable: isExecutable(path) }))
      .sort((left, right) => (left.path < right.path ? -1 : 1))
    const addon = files.find(({ path }) => path.endsWith('.node'))
    const index = {
      format: archiveFormat,
      module: portablePath(entry),
      query,
      project: isInProject ? portablePath(this.#project) : '',
      addon: addon && { path: addon.path, platform: thisPlatform },
      preloads: preloads.length > 0 ? preloads.map((path) => portablePath(path)) : undefined,
      files: files.map(({ bytes, ...file }) => ({ ...file, sizeBytes: bytes.length })),
      links: links
        .map(({ path, target }) => ({ path: portablePath(path), target: portablePath(target) }))
        .filter(({ path }) => !isBelowAny(path, linked)),
      ownLinks: [...this.#ownFiles].map((path) => ({
        path: portablePath(path),
        target: portablePath(path, ownFolder),
      })),
    }
    return writeArchive(
      index,
      files.map(({ bytes }) => bytes),
    )
  }

  #nameOf(path: string): string {
    return isInside(this.#project, path) ? relative(this.#project, path) : path
  }
}

/** For modules in a checkout of Cardumen, whose real package.json would resolve `cardumen` inside the bundle. */
const scopeOfCheckout = Buffer.from('{ "type": "module" }\n')

function tooLarge(name: string): Error {
  return new Error(`with ${name} it has more than ${bundleBytesMax} bytes or ${bundleFilesMax} files.`)
}

function isInside(folder: string, path: string): boolean {
  const way = relative(folder, path)
  return way.split(sep)[0] !== '..' && !isAbsolute(way)
}
