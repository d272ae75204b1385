/**
 * Tells workers where the code of a module is. A run stores only the identifier of its module, which is the same on
 * every host and in every release folder (`module-identities.ts`). This file finds the module's files on this host, and
 * their *digest*, a hash that identifies the version.
 *
 * When a program starts a run, it *announces* its files in the module's row in the engine. Members that offer their
 * threads to others load the module from the place that this row names (`own-code.ts`). A work has no such row, since
 * its functions run in the processes that serve it.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { decode, encode } from '../../../base/codec/codec.ts'
import { attempt } from '../../../base/thrown.ts'
import type { Participant } from '../../../core/store/participant.ts'
import { inUseMark } from '../../../kernel/ports/server-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import { noDigest, packageScheme, type Project } from '../../../platform/project.ts'
import { workNameOf } from '../../../platform/work-modules.ts'
import { ExpectedVersion } from '../../model/expected-version.ts'
import { durableFeature, modulePrefix } from './interface.ts'
import { ModuleIdentities } from './module-identities.ts'
import { ReleaseOrder, versionOf } from './release-order.ts'
import { unlessUnreadable } from '../state/rows.ts'

const format = 1
const idCharactersMax = 1_000
const modulesKeptMax = 256

interface ModuleRow {
  readonly format: number
  /** Where the module was on `host`. */
  readonly url: string
  readonly host: string | undefined
  /** The digest of its files. It is empty in a simulation, where modules are not files. */
  readonly digest: string
  readonly release?: string | undefined
  /** The module's name by its package. Unset in older rows. */
  readonly name?: string | undefined
}

export type LastStart = ModuleRow & { readonly revision: number }

/** A copy of a module on this host. */
export interface Files {
  readonly url: string
  readonly digest: string
}

export class Versions {
  /** The release that the program has stated. A simulation may set it before the first import. */
  release: string | undefined
  readonly order: ReleaseOrder
  readonly identities: ModuleIdentities | undefined
  readonly #engine: Engine
  readonly #isPinnedCode: boolean
  readonly #project: Project | undefined
  /** Reads that have not been sent yet, so that calls made together share one. */
  readonly #reads = new Map<string, Promise<LastStart | undefined>>()
  readonly #writes = new Map<string, Promise<unknown>>()
  readonly #expected = new BoundedMap<string, ExpectedVersion>(modulesKeptMax)

  /** @param isPinnedCode - the files are those of a bundle, which must not count as a new version when they start runs. */
  constructor(
    member: Pick<Participant, 'engine' | 'clock'>,
    project: Project | undefined,
    release: string | undefined,
    isPinnedCode = false,
  ) {
    this.#isPinnedCode = isPinnedCode
    this.release = release
    this.order = new ReleaseOrder(member)
    this.#engine = member.engine
    this.#project = project
    this.identities =
      project && new ModuleIdentities(member.engine, project, (id) => this.lastStart(id).catch(unlessUnreadable))
  }

  get host(): string | undefined {
    return this.#project?.host
  }

  /**
   * @param mayWrite - false for a tool that only looks.
   * @throws CardumenError what the engine throws.
   */
  idOf(url: string, mayWrite = true): string | Promise<string> {
    if (this.identities === undefined || workNameOf(url) !== undefined) return url
    return mayWrite ? this.identities.idOf(url) : this.identities.find(url, false)
  }

  /**
   * Records that a program uses the files at `url`.
   * @throws CardumenError `module-failed` if there is no such file, and what the engine throws.
   */
  async announce(id: string, url: string): Promise<void> {
    if (id.length > idCharactersMax)
      throw invalidOption("The length of the module's URL", id.length, `at most ${idCharactersMax} for a durable run`)
    if (this.#isPinnedCode && (await this.lastStart(id)) !== undefined) return
    const digest = this.filesAt(url)?.digest
    if (digest === undefined)
      throw new CardumenError('module-failed', `The module ${url} does not exist or cannot be read.`)
    const { host, release } = this
    if (!this.#isPinnedCode) await this.order.add(id, versionOf(digest, release), release)
    const row = await this.lastStart(id)
    const isSame = row !== undefined && row.release === release && this.#hasDigest(url, row.digest)
    const name = this.identities?.nameOf(id)
    if (isSame && row.name === name && (row.url === url || row.host !== host)) return
    const version = `${digest} ${url} ${id}`
    const value = encode({ format, url, host, digest: isSame ? row.digest : digest, release, name } satisfies ModuleRow)
    const written = this.#writes.getOrInsertComputed(version, () =>
      this.#engine
        .transact({ then: [{ kind: 'put', key: modulePrefix + id, value }, inUseMark(durableFeature)] })
        .finally(() => this.#writes.delete(version)),
    )
    await written
  }

  /** Announces this host's copy of the module, and resolves to whether there is one. */
  async adopt(id: string): Promise<boolean> {
    const files = workNameOf(id) === undefined ? this.ownFiles(id, await this.lastStart(id)) : undefined
    if (files !== undefined) await this.announce(id, files.url)
    return files !== undefined
  }

  /** Undefined if the module does not exist. */
  filesAt(url: string): Files | undefined {
    const version = this.#project?.versionOf(url)
    return version?.files[0] === noDigest ? undefined : { url, digest: version?.loadedDigest ?? '' }
  }

  /** The copy in this member's project, or else what is now where the module was last started from. */
  ownFiles(id: string, start: ModuleRow | undefined): Files | undefined {
    return this.#urlsOf(id, start)
      .map((url) => this.filesAt(url))
      .findLast((files) => files !== undefined)
  }

  /**
   * The module's copy in a project that is not deployed yet. It is never the one of the last start, unless its identifier
   * is that URL and it has no successor.
   */
  async urlInProject(id: string, candidates: readonly string[]): Promise<string | undefined> {
    const last = await this.lastStart(id).catch(unlessUnreadable)
    const own = this.ownFiles(id, undefined)?.url
    if (last === undefined || last.name !== undefined || (own !== undefined && own !== id)) return own
    return this.#project?.packages.successorOf(last, candidates) ?? own
  }

  /** A copy on this host of the files that another member has. */
  copyOf(id: string, source: Omit<ModuleRow, 'format'>): Files | undefined {
    const url = this.#urlsOf(id, source).find((each) => this.#hasDigest(each, source.digest))
    return url === undefined ? undefined : this.filesAt(url)
  }

  /** The files that a thread must find at this URL. */
  expectedAt(url: string): ExpectedVersion {
    const expected = this.#expected.get(url) ?? new ExpectedVersion(this.#project, url)
    this.#expected.set(url, expected)
    return expected
  }

  /** Where the module may be on this host: where it was started from, or in this member's own project. */
  #urlsOf(id: string, row: Pick<ModuleRow, 'url' | 'host'> | undefined): readonly string[] {
    if (this.identities === undefined || !(id.startsWith('./') || id.startsWith(packageScheme))) return [id]
    const started = row !== undefined && row.host === this.host ? row.url : undefined
    return [started, this.identities.urlOf(id)].filter((url) => url !== undefined)
  }

  #hasDigest(url: string, digest: string): boolean {
    const own = this.filesAt(url)?.digest
    return own === digest || (own !== undefined && this.#project?.versionOf(url).hasDigest(digest) === true)
  }

  /** @throws CardumenError `state-newer`, and what the engine throws. */
  lastStart(id: string): Promise<LastStart | undefined> {
    const read =
      this.#reads.get(id) ??
      Promise.resolve().then(async () => {
        this.#reads.delete(id)
        const entry = await this.#engine.get(modulePrefix + id)
        const row = entry && attempt(() => decode(entry.value) as ModuleRow | undefined)
        // The next start or retry writes a damaged row again.
        if (entry === undefined || typeof row?.format !== 'number') return undefined
        if (row.format !== format)
          throw new CardumenError('state-newer', `The runs of ${id} were started by a newer version of cardumen.`)
        if (typeof row.name === 'string') this.identities?.onNamed(id, row.name)
        return { ...row, revision: entry.revision }
      })
    this.#reads.set(id, read)
    return read
  }
}
