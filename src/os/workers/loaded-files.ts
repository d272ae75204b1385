/**
 * Finds the files that this process would load for a module, without running it. They make up the version of its runs.
 *
 * It goes further than `imported-files.ts`, whose rules are fixed: it also asks Node's resolver, and thus the loaders and
 * conditions of this process, and it looks into the project's packages where a deployment has copied them.
 */
import { readdirSync } from 'node:fs'
import { isBuiltin, registerHooks } from 'node:module'
import { dirname, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { attempt } from '../../base/thrown.ts'
import { noDigest } from '../../platform/project.ts'
import { type FileDigests, ownPackage, packageFolder, representativeOf } from './file-digests.ts'
import { comments, fileAt, fileOf, pathOfModule, script, specifiersIn, textOf } from './imported-files.ts'

/** Where `pnpm deploy` and injected dependencies put the copy of a package of the workspace. */
const workspaceCopy = /[\\/]\.pnpm[\\/](?:[^\\/]*[@_])?file\+[^\\/]*[\\/]/
/** Such as import(`./steps/${name}.js`): a folder, and the fixed start and end of the names in it. */
const patternImport = /\bimport\(\s*`(\.\.?\/(?:[^`$\n]*\/)?)([^`$/\n]*)\$\{[^`}\n]*\}([^`$/\n]*\.\w+)`/g

/** The real paths, beginning with the module's. Every path that decided the result is recorded in `digests`. */
export function loadedFiles(module: string, digests: FileDigests): readonly string[] {
  const entry = fileAt(module, digests, (path) => path)
  const home = packageFolder.exec(entry)?.[0]
  const represent = (path: string): string =>
    workspaceCopy.test(path) || packageFolder.exec(path)?.[0] === home ? path : representativeOf(path)
  const paths = new Set([entry])
  using resolver = new Resolver()
  for (const path of paths) {
    if (!script.test(path)) continue
    const source = textOf(path)
    for (const specifier of specifiersIn(source)) {
      if (isBuiltin(specifier) || ownPackage.test(specifier)) continue
      const read = fileOf(specifier, dirname(path), digests, represent)
      const isThere = read !== undefined && digests.of(read) !== noDigest
      // Node's resolver remembers where a link led, so it is not asked about a package that is installed.
      const resolved = isThere && isInstalled(read) ? undefined : resolver.resolve(specifier, path)
      const loaded = resolved && fileAt(resolved, digests, represent)
      const isLoaded = loaded !== undefined && digests.of(loaded) !== noDigest
      if (read !== undefined && (isThere || !isLoaded)) paths.add(read)
      if (isLoaded) paths.add(loaded)
    }
    for (const each of matchingFiles(source, dirname(path))) paths.add(fileAt(each, digests, represent))
  }
  return [...paths]
}

function isInstalled(path: string): boolean {
  return packageFolder.test(path) && path === representativeOf(path)
}

function matchingFiles(source: string, from: string): string[] {
  return [...source.replace(comments, '').matchAll(patternImport)].flatMap(([, path = '', start = '', end = '']) => {
    const folder = resolve(from, path)
    const names = attempt(() => readdirSync(folder)) ?? []
    return names
      .filter((name) => name.startsWith(start) && name.endsWith(end))
      .toSorted()
      .map((name) => join(folder, name))
  })
}

/** `import.meta.resolve` ignores its second argument, the parent, without a flag. A hook sets the parent instead. */
class Resolver implements Disposable {
  #parentURL: string | undefined
  /** Bun and Deno may have no hooks. */
  readonly #hooks = attempt(() =>
    registerHooks({
      resolve: (specifier, context, next) => {
        const parentURL = context.parentURL === import.meta.url ? this.#parentURL : context.parentURL
        return next(specifier, { ...context, parentURL })
      },
    }),
  )

  resolve(specifier: string, parent: string): string | undefined {
    this.#parentURL = pathToFileURL(parent).href
    return this.#hooks && attempt(() => pathOfModule(import.meta.resolve(specifier)))
  }

  [Symbol.dispose](): void {
    this.#hooks?.deregister()
  }
}
