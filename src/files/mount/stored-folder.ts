/**
 * Reads and changes one stored folder for a mount. Nothing here is cached, except its times.
 *
 * The system's own directory makes each change in one transaction. A folder of another server is used through `Files`, and
 * so is every change that the directory refuses to make in that way.
 */
import { isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import {
  type FileStore,
  readFolderTimes,
  type Seen,
  type SeenFile,
  type SeenPage,
  type SeenPutOptions,
} from '../storage/client.ts'
import { type Files, type FileSource, rowNameOf, type Stat } from '../storage/interface.ts'
import { asFoundIn, type DirectoryConnection, masksIn } from '../../core/naming/directory/client.ts'
import type { Written } from '../../core/naming/directory/interface.ts'
import type { System } from '../../system/system.ts'
import { Refusal } from './errno.ts'
import { FolderTimes } from './folder-times.ts'
import { isOutage } from './outlast-outages.ts'

type Calling = Parameters<typeof DirectoryConnection.prototype.change<Written>>[2]

/** A folder's name in its parent. */
interface Named {
  readonly parent: StoredFolder
  readonly name: string
}

export class StoredFolder {
  readonly capability: Capability
  readonly times: FolderTimes
  readonly #system: System
  #files: Files | undefined
  #isOwn: boolean | undefined

  constructor(system: System, capability: Capability, times = new FolderTimes(system.clock)) {
    this.#system = system
    this.capability = capability
    this.times = times
  }

  get files(): Files {
    return (this.#files ??= this.#system.files.withoutHashing().at(this.capability))
  }

  async stat(name: string): Promise<Seen | undefined> {
    const store = await this.#ownStore()
    const find = async (): Promise<Seen> =>
      (await store?.seen.lookUp(this.capability, name)) ?? asSeen(await this.files.stat(name))
    const found = await find().catch(recoverWith(undefined, 'name-unknown', 'object-unknown'))
    // On Linux, the same text with its accents in another form is another name.
    return found?.name === name ? found : undefined
  }

  async *pages(after?: string): AsyncGenerator<SeenPage> {
    const store = await this.#ownStore()
    if (store !== undefined) return yield* store.seen.pages(this.capability, after)
    for await (const stat of this.files.list('/', { stat: true, after }))
      yield {
        entries: [{ name: stat.name, stat: stat.kind === 'other' ? undefined : asSeen(stat) }],
        isComplete: false,
      }
  }

  /** Resolves to true if the folder is known to be empty. */
  async readTimes(): Promise<boolean> {
    const store = await this.#ownStore()
    if (store === undefined) return false
    return (await this.times.learnFrom(() => readFolderTimes(store.member, this.capability))).count === 0
  }

  /** @throws CardumenError `name-clash`. */
  async put(name: string, source: FileSource, options: SeenPutOptions): Promise<SeenFile> {
    // It must not wait for a rejoin, since the caller has just checked its locks.
    const store = await this.#system.internals.files.store()
    if (await store.isOwnFolder(this.capability))
      return (await this.times.learnFrom(() => store.seen.put(this.capability, name, source, options))).file
    const { touchedMsMin: _, isPlaceholder: __, ...known } = options
    return await store.below(() => this.capability, false).put(name, source, known)
  }

  /** Returns what a look-up would find, if that is known. */
  async makeFolder(name: string, mode: number): Promise<Seen | undefined> {
    const store = await this.#ownStore()
    const { capability: parent } = this
    if (store === undefined) return await this.files.mkdir(name).then(() => undefined)
    const create = () => store.directoryAt(parent).createWithMode(rowNameOf(name), masksIn(parent), mode)
    const { capability, version = 0, enteredMs } = await this.times.learnFrom(create)
    if (enteredMs === undefined) return undefined
    return { kind: 'folder', name, capability: asFoundIn(parent, capability), version, modifiedMs: enteredMs, mode }
  }

  /**
   * Resolves to the revision of the removal, if the directory has made it in one step.
   * @param seen - what the name leads to.
   * @throws CardumenError `name-clash` if its row has changed.
   */
  async remove(name: string, seen: Seen | undefined): Promise<number | undefined> {
    const rowName = rowNameOf(name)
    if (seen?.kind === 'file')
      return await this.#change(
        (client, call) => client.remove({ path: [rowName], expected: seen.version }, call),
        () => this.files.remove(name, { expected: seen.version }),
      )
    if (seen?.kind === 'folder')
      return await this.#change(
        (client, call) => client.removeFolder({ name: rowName, folder: seen.capability }, call),
        () => this.files.remove(name, { expected: seen.version }),
      )
    await this.times.learnFrom(() => this.files.remove(name))
    return undefined
  }

  /** The paths begin at this folder. */
  async move(source: readonly string[], target: readonly string[], overwrites: boolean): Promise<void> {
    await this.#change(
      (client, call) => client.move({ source: source.map(rowNameOf), target: target.map(rowNameOf), overwrites }, call),
      () => this.files.move(source.join('/'), target.join('/'), { overwrite: overwrites }),
    )
  }

  /** @throws CardumenError `name-clash` if the original's row has changed, `too-large`. */
  async link(original: SeenFile, name: string): Promise<void> {
    if ((await this.#ownStore()) === undefined || original.digest === undefined) throw new Refusal('EPERM')
    const input = { original: rowNameOf(original.name), expected: original.version, name: rowNameOf(name) }
    await this.#call((client, call) => client.link(input, call))
  }

  /** @param named - undefined if another host has moved the folder to where this mount has not found it. */
  async setMode(mode: number, named: Named | undefined): Promise<void> {
    const row = named && { parent: named.parent.capability, name: rowNameOf(named.name) }
    await this.#change(
      (client, call) => client.setAttributes({ mode, named: row }, call),
      () => named?.parent.files.setFolderMode(named.name, mode) ?? Promise.reject(new Refusal('ESTALE')),
    )
  }

  /** Another server stores no time. */
  async setTime(modifiedMs: number): Promise<void> {
    if ((await this.#ownStore()) === undefined) return
    await this.#call((client, call) => client.setAttributes({ modifiedMs }, call))
  }

  async #change(inOneStep: Calling, throughFiles: () => Promise<void>): Promise<number | undefined> {
    try {
      if ((await this.#ownStore()) !== undefined) return (await this.#call(inOneStep)).version
    } catch (error) {
      if (!isCardumenError(error) || error.executed !== 'no' || isOutage(error)) throw error
    }
    await this.times.learnFrom(throughFiles)
    return undefined
  }

  #call(calling: Calling): Promise<Written> {
    return this.times.learnFrom(() =>
      this.#system.internals.directories.connection.change(this.capability, {}, calling),
    )
  }

  /** Undefined for a folder of another server. */
  async #ownStore(): Promise<FileStore | undefined> {
    const store = await currentStore(this.#system)
    this.#isOwn ??= await store.isOwnFolder(this.capability)
    return this.#isOwn ? store : undefined
  }
}

/** Waits while the member joins again, as `system.files` does. */
export function currentStore(system: System): Promise<FileStore> {
  return system.memberships.gate.call(undefined, () => system.internals.files.store())
}

/** A file of another server has only one time. */
function asSeen(stat: Stat): Seen {
  return stat.kind === 'file' && stat.digest === undefined ? { ...stat, changedMs: stat.modifiedMs } : stat
}
