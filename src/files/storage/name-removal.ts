/**
 * Removes one name, and the folders that have no name left without it.
 *
 * All names of a folder are equal: no row is the original and none the link. So a folder that can still be reached by a
 * name outside the removed tree keeps its contents. Most folders are known to have only one name (`soleKeyOf`). The first
 * one that is not makes the removal read all rows of the directory, once.
 */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { Standard } from '../../kernel/standard/standard-service.ts'
import {
  decodeRow,
  type Directory,
  type Found,
  rowsPrefix,
  rowsPrefixOf,
  soleKeyOf,
} from '../../core/naming/directory/client.ts'
import { rootObject } from '../../core/naming/directory/interface.ts'
import { Scanner } from '../../core/store/scanner.ts'
import { mayBeFile, objectIn } from '../../core/naming/file-objects.ts'
import type { BasicFileStore } from './file-store.ts'
import { fileNameOf } from './file-names.ts'
import { leadsNowhere } from './file-records.ts'
import { type Slot, unlessGone } from './file-slots.ts'
import { noteRemoval } from './upkeep/discarded-earlier.ts'
import { currentRevision } from './upkeep/rows.ts'

type RowLocation = Pick<Slot, 'path' | 'name' | 'folder'>

export class Removal {
  readonly #store: BasicFileStore
  readonly #root: Directory
  readonly #top: Slot
  readonly #found: Found
  /** Folders that were entered, so that a loop ends. */
  readonly #entered = new Set<number>()
  #unnamed: Promise<ReadonlySet<number>> | undefined

  /** @param root - where the path of `top` starts. */
  constructor(store: BasicFileStore, root: Directory, top: Slot, found: Found) {
    this.#store = store
    this.#root = root
    this.#top = top
    this.#found = found
  }

  /** @throws CardumenError `name-clash`, `directory-not-empty`. */
  async run(recursive: boolean): Promise<void> {
    const { member } = this.#store
    const { capability } = this.#found
    const isTree = recursive && (await this.#store.isOwnFolder(capability))
    const afterRevision = isTree ? await currentRevision(member.engine) : undefined
    await this.#removeRow(this.#top, this.#found, recursive)
    if (afterRevision !== undefined && this.#entered.has(objectIn(capability)))
      await noteRemoval(member, capability, afterRevision)
  }

  async #removeRow(location: RowLocation, { capability, version }: Found, recursive: boolean): Promise<void> {
    const number = objectIn(capability)
    if ((await this.#store.isOwnFolder(capability)) && !this.#entered.has(number) && (await this.#goesToo(number))) {
      this.#entered.add(number)
      const folder = this.#store.directoryAt(capability)
      try {
        if (recursive) await this.#empty(location.path, folder)
        if (await location.folder.removeFolder(location.name, capability, version)) return
        await this.#destroy(location.path, folder)
      } catch (error) {
        if (!leadsNowhere(error)) throw error
        // A valid capability of the same folder may still follow.
        this.#entered.delete(number)
      }
    }
    await location.folder.remove(location.name, { expected: version })
  }

  async #empty(folderPath: string, folder: Directory): Promise<void> {
    for await (const { name, version, capabilities = [] } of folder.list('/', { capabilities: true })) {
      const [capability] = capabilities
      const found = capability && { name, version, capability, capabilities }
      const location = { path: `${folderPath}/${fileNameOf(name)}`, name, folder }
      await (found === undefined ? folder.remove(name) : this.#removeListed(location, found)).catch(unlessGone)
    }
  }

  /** The removal of a hard link has given the file's other names a newer version than the listing has. */
  async #removeListed(location: RowLocation, listed: Found): Promise<void> {
    try {
      await this.#removeRow(location, listed, true)
    } catch (error) {
      if (!isCardumenError(error, 'name-clash') || !mayBeFile(listed.capability)) throw error
      await location.folder.install([
        { kind: 'remove', path: location.name, expectedObject: objectIn(listed.capability) },
      ])
    }
  }

  /** Destroying is atomic with the check for rows, so a file that is entered meanwhile is not lost. */
  async #destroy(path: string, folder: Directory): Promise<void> {
    const notEmpty = new CardumenError('directory-not-empty', `${path} is not empty.`)
    for await (const _ of folder.list()) throw notEmpty
    try {
      await this.#store.member.open(Standard, folder.capability).destroy()
    } catch (error) {
      if (isCardumenError(error, 'directory-not-empty')) throw notEmpty
      // Without the right destroy, only the name goes.
      if (!isCardumenError(error, 'right-missing')) throw error
    }
  }

  async #goesToo(folder: number): Promise<boolean> {
    if ((await this.#store.member.engine.get(soleKeyOf(folder))) !== undefined) return true
    return (await (this.#unnamed ??= this.#findUnnamed())).has(folder)
  }

  /** The folders that can be reached only through the removed name. */
  async #findUnnamed(): Promise<ReadonlySet<number>> {
    const children = await this.#readChildren()
    const below = reachedFrom([objectIn(this.#found.capability)], children)
    // The root of the system needs no name, and neither does the one where the caller's paths begin.
    const outside = [
      rootObject,
      objectIn(this.#root.capability),
      ...[...children.keys()].filter((each) => !below.has(each)),
    ]
    for (const folder of reachedFrom(outside, children)) below.delete(folder)
    return below
  }

  /** The folders in each folder of the system, as they will be without the removed name. */
  async #readChildren(): Promise<ReadonlyMap<number, readonly number[]>> {
    const port = Capability.portOf(this.#found.capability)
    const removedKey = rowsPrefixOf(objectIn(this.#top.folder.capability)) + this.#top.name
    const children = new Map<number, number[]>()
    for await (const entries of new Scanner(this.#store.member).pages(rowsPrefix))
      for (const { key, value } of entries)
        for (const capability of key === removedKey ? [] : decodeRow({ key, value }).capabilities) {
          if (Capability.portOf(capability) !== port) continue
          const parent = Number.parseInt(key.slice(rowsPrefix.length), 16)
          if (!children.has(parent)) children.set(parent, [])
          children.get(parent)?.push(objectIn(capability))
        }
    return children
  }
}

function reachedFrom(starts: readonly number[], children: ReadonlyMap<number, readonly number[]>): Set<number> {
  const reached = new Set(starts)
  for (const folder of reached) for (const child of children.get(folder) ?? []) reached.add(child)
  return reached
}
