/**
 * Compares the code of a worker thread with what the caller of a job expects.
 *
 * Files that are imported by a literal name are compared before any of them is loaded. Files with a computed name are
 * known only once they are loaded: those that the module's top level imports are confirmed by the caller before the
 * function runs, and those that the function itself imports are reported with its next item or outcome.
 */
import { dirname, relative, sep } from 'node:path'
import { BoundedMap } from '../../../base/bounded-map.ts'
import { anyDigest, type ExpectedCode, type FoundCode, parseTerms } from '../../../platform/project.ts'
import type { LoadedCode } from '../../../os/workers/loaded-code.ts'
import type { ProjectFiles, VersionOnDisk } from './project-files.ts'

/** Beyond this number the oldest terms are forgotten, and checked again when they return. */
const termsMax = 1_024

/** One module as this thread has it. It never changes: after an edit, the thread is replaced. */
class ThreadModule {
  readonly version: VersionOnDisk
  /** How many files of `computed` were loaded with the module. */
  computedAtLoad: number | undefined
  readonly #code: LoadedCode
  readonly #known: Set<string>
  readonly #computed: (readonly [path: string, digest: string])[] = []
  #importsSeen = 0

  constructor(version: VersionOnDisk, code: LoadedCode) {
    this.version = version
    this.#code = code
    this.#known = new Set(version.paths)
  }

  /** The files that it has imported beyond those of `version`. The list only grows. */
  get computed(): readonly (readonly [path: string, digest: string])[] {
    if (this.#importsSeen === this.#code.importCount) return this.#computed
    this.#importsSeen = this.#code.importCount
    const folder = dirname(this.version.paths[0] ?? '/')
    for (const parent of this.#known) {
      for (const path of this.#code.importsOf(parent)) {
        if (!this.#known.has(path))
          this.#computed.push([relative(folder, path).replaceAll(sep, '/'), this.#code.of(path)])
        this.#known.add(path)
      }
    }
    return this.#computed
  }
}

export class JobTerms {
  /** The module as the caller names it, and as this host does. */
  readonly named: string
  readonly url: string
  /** A job of this group has run here, so the later ones run the same code even if its files are edited. */
  isPinned = false
  readonly #isGroup: boolean
  readonly #isOfThisHost: boolean
  readonly #expected: ExpectedCode | undefined
  readonly #module: ThreadModule
  #reported = 0

  constructor(named: string, text: string, project: ProjectFiles, moduleAt: (url: string) => ThreadModule) {
    const { isGroup, expected } = parseTerms(text)
    this.named = named
    this.#isOfThisHost = expected?.host === project.host
    this.url = expected?.place === undefined || this.#isOfThisHost ? named : project.urlOf(expected.place)
    this.#isGroup = isGroup
    this.#expected = expected
    this.#module = moduleAt(this.url)
  }

  /** Each of these three returns what the caller must be told, or undefined if all is as expected. */
  beforeLoad(): FoundCode | undefined {
    const { version } = this.#module
    return this.#expected === undefined || version.hasDigest(this.#expected.digest)
      ? undefined
      : { files: version.files }
  }

  beforeCall(): FoundCode | undefined {
    if (this.isPinned) return undefined
    const { computed } = this.#module
    const atLoad = (this.#module.computedAtLoad ??= computed.length)
    const found = this.#unconfirmed(
      computed.filter(([path], index) => index < atLoad || this.#expected?.computed?.[path] !== undefined),
    )
    this.isPinned = this.#isGroup && found === undefined
    return found
  }

  /**
   * One differing file ends a whole group, so a group of this host hears of each file once. A caller on another host
   * ignores the answer to a job that it has moved during a silence, so it is told every time.
   */
  afterCall(): FoundCode | undefined {
    const { computed } = this.#module
    if (computed.length === this.#reported) return undefined
    const found = this.#unconfirmed(computed.slice(this.#reported))
    if (this.#isGroup && this.#isOfThisHost) this.#reported = computed.length
    return found
  }

  #unconfirmed(files: ThreadModule['computed']): FoundCode | undefined {
    if (this.#expected === undefined || files.length === 0) return undefined
    const { computed = {} } = this.#expected
    const open = files.filter(([path, digest]) => computed[path] !== digest && computed[path] !== anyDigest)
    return open.length === 0 ? undefined : { computed: Object.fromEntries(open) }
  }
}

/** Returns the function that gives the terms of a job request, from memory if it has seen them before. */
export function termsReader(project: ProjectFiles, code: LoadedCode): (module: string, text: string) => JobTerms {
  const known = new BoundedMap<string, JobTerms>(termsMax)
  const modules = new Map<string, ThreadModule>()
  const moduleAt = (url: string): ThreadModule => {
    const module = modules.get(url) ?? new ThreadModule(project.readVersion(url, code), code)
    modules.set(url, module)
    return module
  }
  return (module, text) => {
    let terms = known.get(text)
    if (terms?.named === module) return terms
    terms = new JobTerms(module, text, project, moduleAt)
    known.set(text, terms)
    return terms
  }
}
