/**
 * Loads the modules whose functions a program runs on threads and in processes, and finds their functions.
 *
 * Every thread and process loads modules here, so they all accept the same modules and report the same errors. The
 * functions of a CommonJS module are those of `module.exports`: Node finds only some of them as named exports.
 */
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { isAbsolute } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { types } from 'node:util'
import { functionUnknown, moduleFailed } from '../../base/module-errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { excerptOf } from '../../base/excerpt.ts'
import { fieldOf } from '../../base/thrown.ts'

export type ProgramFunction = (...args: readonly unknown[]) => unknown
type Exports = Readonly<Record<string, unknown>>

const compiled: Readonly<Record<string, string>> = { ts: 'js', mts: 'mjs', cts: 'cjs', tsx: 'js' }
/** Name under which Node exports `module.exports` of a CommonJS module that is imported. */
const commonJs = 'module.exports'

export class ProgramModule {
  readonly url: string
  /** Has no prototype, so it contains only what the module exports. */
  readonly #exports: Exports
  /** The properties of `module.exports`, if it is a CommonJS module. */
  readonly #commonJs: Exports

  private constructor(url: string, exports: Exports) {
    this.url = url
    this.#exports = exports
    this.#commonJs = Object(exports[commonJs] ?? {}) as Exports
  }

  /**
   * @param url - URL or absolute path
   * @throws CardumenError `module-failed`
   */
  static async load(url: string): Promise<ProgramModule> {
    try {
      return new ProgramModule(url, (await import(programModule(url))) as Exports)
    } catch (error) {
      throw moduleFailed(url, error)
    }
  }

  /**
   * Loads the module without returning to the event loop, so it must not use top-level `await`.
   * @throws CardumenError `module-failed`
   */
  static loadNow(url: string): ProgramModule {
    try {
      const path = fileURLToPath(programModule(url))
      const loaded: unknown = createRequire(path)(path)
      const exports = types.isModuleNamespaceObject(loaded)
        ? loaded
        : { __proto__: null, default: loaded, [commonJs]: loaded }
      return new ProgramModule(url, exports as Exports)
    } catch (error) {
      throw moduleFailed(url, error)
    }
  }

  /**
   * Looks the function up again each time, since a module can assign its exports later.
   * @throws CardumenError `function-unknown`
   */
  find(name: string): ProgramFunction {
    const found = this.#exported(name) as ProgramFunction
    if (typeof found !== 'function') throw functionUnknown(this.url, name)
    if (!Object.hasOwn(this.#commonJs, name) || isClass(found)) return found
    // A method of `module.exports` may use `this`. Unlike `bind`, a proxy keeps the prototype of a constructor.
    return new Proxy(found, { apply: (method, _, args: unknown[]) => method.apply(this.#commonJs, args) })
  }

  /** For Node, `default` is all of `module.exports`, while compilers put a default export into `exports.default`. */
  #exported(name: string): unknown {
    const named = this.#exports[name]
    return typeof named !== 'function' && Object.hasOwn(this.#commonJs, name) ? fieldOf(this.#commonJs, name) : named
  }

  /** Names of all exports, including those that are not functions. */
  names(): string[] {
    const names = new Set([...Object.keys(this.#exports), ...Object.keys(this.#commonJs)])
    names.delete(commonJs)
    return [...names]
  }

  functionNames(matches = (value: unknown): boolean => typeof value === 'function'): string[] {
    return this.names().filter((name) => matches(this.#exported(name)))
  }
}

export function isClass(target: object): boolean {
  return /^class\b/.test(Function.prototype.toString.call(target))
}

/**
 * Returns the URL of a module that is to run in another thread.
 * @throws CardumenError `option-invalid` if the name is neither a URL nor an absolute path
 */
export function moduleUrl(module: URL | string): string {
  const name = String(module)
  if (isAbsolute(name)) return pathToFileURL(name).href
  if (URL.canParse(name)) return name
  const shown = excerptOf(name)
  const way = name.startsWith('.') ? `new URL('${shown}', import.meta.url)` : `import.meta.resolve('${shown}')`
  throw new CardumenError(
    'option-invalid',
    `"${shown}" is neither a URL nor an absolute path, so another thread cannot find the module.`,
    { hint: `Pass ${way}.` },
  )
}

/**
 * Finds the file behind a module that the program names by `new URL('./job.ts', import.meta.url)`.
 *
 * Compilers and bundlers leave such a URL unchanged, so in their output it points to a TypeScript file that does not
 * exist. The compiled file is next to it.
 * @param name - URL or absolute path
 * @returns the URL to import, including its query
 * @throws Error if neither the file nor a compiled one exists
 */
export function programModule(name: string): string {
  const url = isAbsolute(name) ? pathToFileURL(name).href : name
  const [, stem, ending = '', rest = ''] = /^(file:[^?#]*\.)([a-z]+)([?#].*)?$/.exec(url) ?? []
  const compiledEnding = Object.hasOwn(compiled, ending) ? compiled[ending] : undefined
  if (stem === undefined || compiledEnding === undefined) return url
  const source = fileURLToPath(stem + ending)
  const output = fileURLToPath(stem + compiledEnding)
  // Node does not run TypeScript below node_modules, where a package may contain both files.
  const isRefused = /[\\/]node_modules[\\/]/.test(source) && existsSync(output)
  if (!isRefused && existsSync(source)) return url
  if (existsSync(output)) return stem + compiledEnding + rest
  throw new Error(
    `There is no file ${source} and no ${output}. If the program was compiled or bundled, compile or bundle this file too.`,
  )
}
