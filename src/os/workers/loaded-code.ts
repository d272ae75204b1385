/**
 * Records the files from which this thread's modules were loaded, and which of them imported which.
 *
 * A module is loaded only once, so a thread that has loaded an older version can only be replaced. Every file that a
 * module imports counts, however it is imported.
 */
import { existsSync } from 'node:fs'
import { createRequire, registerHooks } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { FileDigests, ownPackage, packageFolder, representativeOf } from './file-digests.ts'

export class LoadedCode extends FileDigests {
  /** Grows whenever `importsOf` has something new. */
  importCount = 0
  readonly #imports = new Map<string, Set<string>>()
  /** Only the entry point of a linked copy of Cardumen is recorded; otherwise each check would cover hundreds of files. */
  readonly #ownFiles = new Set<string>()

  /** From now on, records every file from which a module is loaded, unless they cannot change. */
  constructor(canChange = true) {
    super()
    if (!canChange) return
    if (typeof registerHooks !== 'function')
      throw new Error('This runtime has no module.registerHooks, which threads need. Use functions by name, or Node.')
    registerHooks({
      resolve: (specifier, context, next) => {
        const found = next(specifier, context)
        const parentUrl = context.parentURL ?? ''
        const isInternal = this.#ownFiles.has(parentUrl) && specifier.startsWith('.')
        if (isInternal || ownPackage.test(specifier)) this.#ownFiles.add(found.url)
        if (found.url.startsWith('file:') && !isInternal) this.#note(specifier, parentUrl, fileURLToPath(found.url))
        return found
      },
    })
  }

  /** Imports within installed packages are left out. */
  importsOf(path: string): Iterable<string> {
    return this.#imports.get(path) ?? []
  }

  #note(specifier: string, parentUrl: string, loaded: string): void {
    const path = representativeOf(loaded)
    this.of(path)
    const named = importedPath(specifier, parentUrl)
    if (named !== undefined) this.realPathOf(named)
    if (!parentUrl.startsWith('file:') || packageFolder.test(parentUrl) || ownPackage.test(specifier)) return
    const parent = fileURLToPath(parentUrl)
    const imports = this.#imports.get(parent) ?? new Set()
    if (!imports.has(path)) this.importCount++
    this.#imports.set(parent, imports.add(path))
  }
}

/** The file or package folder that an import names, before links are followed. Imports within packages are left out. */
function importedPath(specifier: string, parentUrl: string): string | undefined {
  if (specifier.startsWith('file:')) return fileURLToPath(specifier)
  if (specifier.startsWith('/')) return specifier
  if (!parentUrl.startsWith('file:') || packageFolder.test(parentUrl)) return undefined
  if (specifier.startsWith('.')) return join(fileURLToPath(parentUrl), '..', specifier)
  const name = specifier.split('/', specifier.startsWith('@') ? 2 : 1)
  const folders = createRequire(parentUrl).resolve.paths(specifier)
  return folders?.map((folder) => join(folder, ...name)).find(existsSync)
}
