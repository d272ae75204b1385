/**
 * Gives each module (a file with durable functions) an identifier that is the same on every host and in every release.
 * A run stores that identifier, and a worker uses it to find the file on its own host.
 *
 * The identifier is the module's path in the project, or else its *name*: its package and its path within that. A path
 * alone is ambiguous, since it depends on where the program was started, and two packages may have the same one. So the
 * first member that uses a named module decides on its identifier, and stores the decision:
 *
 *     durable/identity/package:NAME/PATH    its identifier
 *     durable/identity/./PATH               the name of the module that has this path as its identifier
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import type { Revision } from '../../../base/identifiers.ts'
import { attempt } from '../../../base/thrown.ts'
import type { Engine } from '../../../platform/engine.ts'
import {
  type FormerModule,
  isSamePlace,
  noDigest,
  type Packages,
  packageScheme,
  type Project,
} from '../../../platform/project.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { asRead } from '../../../kernel/engine-rows.ts'

const identityPrefix = 'durable/identity/'
const modulesKeptMax = 256

/** The module's row, if it has one. */
export type LastUse = FormerModule & { readonly name?: string | undefined }

export class ModuleIdentities {
  readonly #engine: Engine
  readonly #project: Project
  readonly #lastUseOf: (id: string) => Promise<LastUse | undefined>
  readonly #ids = new BoundedMap<string, Promise<string>>(modulesKeptMax)
  /** By identifier, the names that this member has given to modules, and those in the modules' rows. */
  readonly #ownNames = new Map<string, string>()
  readonly #storedNames = new Map<string, string>()
  readonly #urls = new BoundedMap<string, string>(modulesKeptMax)

  constructor(engine: Engine, project: Project, lastUseOf: (id: string) => Promise<LastUse | undefined>) {
    this.#engine = engine
    this.#project = project
    this.#lastUseOf = lastUseOf
  }

  /** @throws CardumenError what the engine throws. */
  idOf(url: string): Promise<string> {
    const known = this.#ids.get(url)
    if (known !== undefined) return known
    const id = this.find(url, true)
    this.#ids.set(url, id)
    id.catch(() => this.#ids.delete(url))
    return id
  }

  /** @param decides - if false, nothing is written, and another member may still decide otherwise. */
  async find(url: string, decides: boolean): Promise<string> {
    const { location, name } = this.#project.packages.identityOf(url)
    if (name === undefined) return location ?? url
    for (;;) {
      const decided = await this.#read(name)
      if (decided.value !== undefined) {
        this.#ownNames.set(decided.value, name)
        return decided.value
      }
      const holder = location === undefined ? undefined : await this.#read(location)
      const isFree = location !== undefined && (await this.#mayHave(location, holder?.value, name, url))
      const id = isFree ? location : name
      if (!decides) return id
      const rows = [{ ...decided, value: id }, ...(isFree && holder !== undefined ? [{ ...holder, value: name }] : [])]
      await this.#engine.transact({
        conditions: rows.map((row) => asRead(row.key, row)),
        then: rows.map(({ key, value }) => ({ kind: 'put', key, value: encodeRow({ is: value }) })),
      })
    }
  }

  onNamed(id: string, name: string): void {
    this.#storedNames.set(id, name)
  }

  nameOf(id: string): string | undefined {
    return this.#ownNames.get(id) ?? this.#storedNames.get(id)
  }

  /** Where the module is in this member's project. Never the file of another package that has the same path. */
  urlOf(id: string): string | undefined {
    const name = id.startsWith(packageScheme) ? id : this.nameOf(id)
    const key = `${name} ${id}`
    const url = this.#urls.get(key) ?? (name && this.#project.packages.urlOf(name)) ?? this.#atPath(id, name)
    if (url !== undefined) this.#urls.set(key, url)
    return url
  }

  /**
   * The identifier that the module of an older row has now, if that is another. Such a row has an absolute URL
   * for a module outside the project, and a path that depends on the working folder or the package manager.
   */
  async successorOf(id: string, imported: readonly string[]): Promise<string | undefined> {
    const last = id.startsWith(packageScheme) ? undefined : await this.#lastUseOf(id)
    if (last === undefined || last.name !== undefined || (await this.#read(id)).value !== undefined) return undefined
    const { packages } = this.#project
    const url = packages.successorOf(last, imported)
    if (url === undefined) return undefined
    const own = id.startsWith('./') ? this.#project.urlOf(id) : undefined
    // A path that exists in this project never moves to another file.
    if (own !== undefined && this.#exists(own) && nameIn(packages, own) !== nameIn(packages, url)) return undefined
    const successor = await this.idOf(url)
    return successor === id || successor.startsWith('file:') ? undefined : successor
  }

  #atPath(id: string, name: string | undefined): string | undefined {
    if (!id.startsWith('./')) return undefined
    const url = this.#project.urlOf(id)
    return name === undefined || this.#project.packages.identityOf(url).name === undefined ? url : undefined
  }

  /** A path stays with the module that has had it, also when its package is renamed. */
  async #mayHave(location: string, holder: string | undefined, name: string, url: string): Promise<boolean> {
    const { packages, host } = this.#project
    const last = await this.#lastUseOf(location)
    if (last !== undefined && last.host === host && isSamePlace(last.url, url)) return true
    if (holder !== undefined || last === undefined) return (holder ?? name) === name
    const others = [last.host === host ? last.url : undefined, packages.successorOf(last, [])]
    return others.every(
      (each) => each === undefined || !this.#exists(each) || (packages.identityOf(each).name ?? name) === name,
    )
  }

  #exists(url: string): boolean {
    return this.#project.versionOf(url).files[0] !== noDigest
  }

  /** A row that cannot be read is written again. */
  async #read(of: string): Promise<{ key: string; value: string | undefined; revision: Revision | undefined }> {
    const key = identityPrefix + of
    const entry = await this.#engine.get(key)
    const value = entry && attempt(() => (decodeRow(entry) as { readonly is?: unknown }).is)
    return { key, value: typeof value === 'string' ? value : undefined, revision: entry?.revision }
  }
}

function nameIn(packages: Packages, url: string): string {
  const { name, location } = packages.identityOf(url)
  return name ?? location ?? url
}
