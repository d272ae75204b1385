/**
 * Which version of a module its runs continue on: the one that a `start` used last, so a rollback counts as new.
 *
 * A module is identified by its path in the project, which stays the same on every host and in every release folder.
 * Its row is read at each start and each execution. A copy kept by a watch could lag, and a run would then begin on
 * the version that its own start has just replaced. A work has no row: its runs continue on whatever code serves it.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { decode, encode } from '../../../base/codec/codec.ts'
import { attempt } from '../../../base/thrown.ts'
import { inUseMark } from '../../../kernel/ports/server-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import { noDigest, type Project } from '../../../platform/project.ts'
import { workNameOf } from '../../../platform/work-targets.ts'
import { ExpectedVersion } from '../../compute/client.ts'
import { durableFeature, modulePrefix } from './interface.ts'

const format = 1
const idCharactersMax = 1_000
const modulesKeptMax = 256

interface ModuleRow {
  readonly format: number
  /** Where the module was on `host`. */
  readonly url: string
  readonly host: string | undefined
  /** Empty in a simulation, where modules are not files. */
  readonly digest: string
}

export type CurrentCode =
  /** `terms` are for the thread; `expected` judges an execution that ends as `differs`. */
  | {
      readonly kind: 'here'
      readonly url: string
      readonly digest: string
      readonly terms: string
      readonly expected: ExpectedVersion
    }
  /** This member cannot take runs of the module. */
  | { readonly kind: 'missing'; readonly digest: string; readonly reason: string }

export class Versions {
  readonly #engine: Engine
  readonly #project: Project | undefined
  /** Reads that have not been sent yet, so that calls made together share one. */
  readonly #reads = new Map<string, Promise<ModuleRow | undefined>>()
  readonly #writes = new Map<string, Promise<unknown>>()
  readonly #ids = new BoundedMap<string, string>(modulesKeptMax)
  readonly #ownUrls = new BoundedMap<string, string>(modulesKeptMax)
  readonly #expected = new BoundedMap<string, ExpectedVersion>(modulesKeptMax)

  constructor(engine: Engine, project: Project | undefined) {
    this.#engine = engine
    this.#project = project
  }

  idOf(url: string): string {
    if (workNameOf(url) !== undefined) return url
    return remembered(this.#ids, url, () => this.#project?.locationOf(url) ?? url)
  }

  /**
   * Makes the files at `url` the module's current version.
   * @throws CardumenError `module-failed` if there is no such file, and what the engine throws.
   */
  async announce(id: string, url: string): Promise<void> {
    if (workNameOf(id) !== undefined) return
    if (id.length > idCharactersMax)
      throw invalidOption("The length of the module's URL", id.length, `at most ${idCharactersMax} for a durable run`)
    const digest = this.#digestOf(url)
    if (digest === undefined)
      throw new CardumenError('module-failed', `The module ${url} does not exist or cannot be read.`)
    const host = this.#project?.host
    const row = await this.#read(id)
    const isSame = row !== undefined && this.#hasDigest(url, row.digest)
    if (isSame && (row.url === url || row.host !== host)) return
    const version = `${digest} ${url} ${id}`
    const value = encode({ format, url, host, digest: isSame ? row.digest : digest } satisfies ModuleRow)
    const written =
      this.#writes.get(version) ??
      this.#engine
        .transact({ then: [{ kind: 'put', key: modulePrefix + id, value }, inUseMark(durableFeature)] })
        .finally(() => this.#writes.delete(version))
    this.#writes.set(version, written)
    await written
  }

  /** Makes this host's copy of the module its current version, if there is one. */
  async adopt(id: string): Promise<void> {
    if (workNameOf(id) !== undefined) return
    const url = this.#urlsOf(id, await this.#read(id)).findLast((each) => this.#digestOf(each) !== undefined)
    if (url !== undefined) await this.announce(id, url)
  }

  /** @throws CardumenError `state-newer`, and what the engine throws. */
  async current(id: string): Promise<CurrentCode> {
    const row = await this.#read(id)
    const digest = row?.digest ?? ''
    const urls = this.#urlsOf(id, row)
    const url = urls.find((each) => this.#hasDigest(each, digest))
    if (url !== undefined) {
      const expected = remembered(this.#expected, url, () => new ExpectedVersion(this.#project, url))
      return { kind: 'here', url, digest, terms: expected.terms(), expected }
    }
    const found = urls.map((each) => this.#digestOf(each)).find((each) => each !== undefined)
    const where = this.#project?.host === undefined ? 'this machine' : `host ${this.#project.host}`
    const has = found === undefined ? 'no such file' : `version ${found}`
    return {
      kind: 'missing',
      digest,
      reason: `The last start used version ${digest} of ${id}, but ${where} has ${has}.`,
    }
  }

  /** Where the module may be on this host: where it was started from, or in this member's own project. */
  #urlsOf(id: string, row: ModuleRow | undefined): readonly string[] {
    const project = this.#project
    if (project === undefined || !id.startsWith('./')) return [id]
    const own = remembered(this.#ownUrls, id, () => project.urlOf(id))
    return row !== undefined && row.host === project.host ? [row.url, own] : [own]
  }

  /** Undefined if the module does not exist. */
  #digestOf(url: string): string | undefined {
    const version = this.#project?.versionOf(url)
    return version?.files[0] === noDigest ? undefined : (version?.digest ?? '')
  }

  #hasDigest(url: string, digest: string): boolean {
    return this.#digestOf(url) !== undefined && (this.#project?.versionOf(url).hasDigest(digest) ?? digest === '')
  }

  #read(id: string): Promise<ModuleRow | undefined> {
    const read =
      this.#reads.get(id) ??
      Promise.resolve().then(async () => {
        this.#reads.delete(id)
        const entry = await this.#engine.get(modulePrefix + id)
        const row = entry && attempt(() => decode(entry.value) as ModuleRow | undefined)
        // The next start or retry writes a damaged row again.
        if (typeof row?.format !== 'number') return undefined
        if (row.format === format) return row
        throw new CardumenError('state-newer', `The runs of ${id} were started by a newer version of cardumen.`)
      })
    this.#reads.set(id, read)
    return read
  }
}

function remembered<Value>(known: Map<string, Value>, key: string, make: () => Value): Value {
  const value = known.get(key) ?? make()
  known.set(key, value)
  return value
}
