/**
 * Makes sure that a remote call runs the same version of a module as its caller has. That is the caller's own copy of
 * the files at the time of the call, or at the start of a `map`.
 *
 * Each job carries *terms*: a short text with one digest of the module and its imports. A thread that has other code
 * answers with the digests of its files, and the caller then finds the file that differs. A single call on one machine
 * expects no version, since caller and server read the same disk.
 */
import { CardumenError, type Executed } from '../../base/cardumen-error.ts'
import {
  anyDigest,
  type FoundCode,
  type ModuleVersion,
  noDigest,
  type Project,
  termsText,
} from '../../platform/project.ts'

export interface Difference {
  readonly file: string
  readonly kind: 'content' | 'computed' | 'absent-there' | 'absent-here'
}

export class ExpectedVersion {
  readonly #project: Project | undefined
  readonly #module: string
  readonly #group: string
  #version: ModuleVersion | undefined
  #computed: Record<string, string> | undefined
  #terms: string | undefined

  /**
   * @param project - undefined in a simulation, where modules are not files.
   * @param group - unique among all callers, for calls that stay with the version of the first.
   */
  constructor(project: Project | undefined, module: string, group = '') {
    this.#project = project
    this.#module = module
    this.#group = group
  }

  get isGroup(): boolean {
    return this.#group !== ''
  }

  get host(): string | undefined {
    return this.#project?.host
  }

  /** The digest of the version in the latest terms. */
  get digest(): string | undefined {
    return this.#version?.digest
  }

  /** The terms for a job that is sent now. */
  terms(): string {
    const project = this.#project
    const version = (this.isGroup && this.#version) || project?.versionOf(this.#module)
    if (version === this.#version && this.#terms !== undefined) return this.#terms
    if (version !== this.#version) this.#computed = undefined
    this.#version = version
    const where = project?.host === undefined ? {} : { host: project.host, place: project.locationOf(this.#module) }
    this.#terms = termsText(this.#group, version && { ...where, digest: version.digest, computed: this.#computed })
    return this.#terms
  }

  /**
   * Compares the code that a thread has found with the caller's, and returns the first file that differs.
   *
   * A *computed* file is one whose name the module computes when it imports it. Later terms list those that a thread
   * needs to have confirmed, and those that have differed.
   */
  compare({ files, computed = {} }: FoundCode, executed: Executed): Difference | undefined {
    if (executed === 'no') this.terms()
    const version = this.#version
    if (version === undefined) return undefined
    let difference = files && differenceOf(version, version.files, files)
    for (const [path, digest] of Object.entries(computed)) {
      const own = version.computedFile(path)
      const differs = own !== undefined && own.digest !== digest
      if (differs) difference ??= { file: own.name, kind: 'computed' }
      if (!differs && executed !== 'no') continue
      this.#computed = { ...this.#computed, [path]: own?.digest ?? anyDigest }
      this.#terms = undefined
    }
    return difference
  }

  /** Whether the caller's own files have changed since its group began. */
  get wasEdited(): boolean {
    if (!this.isGroup) return false
    return this.#project?.host === undefined || this.#project.versionOf(this.#module) !== this.#version
  }
}

/** Both lists follow the same imports up to the first file that differs, so either side's `version` can name it. */
export function differenceOf(
  version: ModuleVersion,
  callers: readonly string[],
  servers: readonly string[],
): Difference | undefined {
  const index = [...callers, undefined].findIndex((digest, at) => digest !== servers[at])
  if (index === -1) return undefined
  const file = version.nameOf(index)
  if (servers[index] === noDigest) return { file, kind: 'absent-there' }
  return { file, kind: callers[index] === noDigest ? 'absent-here' : 'content' }
}

export function moduleDiffers(
  subject: string,
  { file, kind }: Difference,
  host: string,
  executed: Executed,
): CardumenError {
  const reason = {
    content: `on host ${host} differs from the caller's copy`,
    computed: `on host ${host} differs from the caller's copy, and cannot be sent because its name is computed`,
    'absent-there': `does not exist on host ${host}`,
    'absent-here': `exists on host ${host}, but the caller has no copy to compare it with`,
  }[kind]
  const hint = 'Put the same version of the project on both hosts, and start their members in it.'
  return new CardumenError('module-differs', `${subject}: ${file} ${reason}.`, { executed, hint })
}
