/**
 * Finds the row at which a file is to be entered, and enters it by compare-and-set. Calls that wait for the same folder
 * are sent together, since a directory commits one change at a time.
 */
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { hasRights, rights } from '../../kernel/capabilities/rights.ts'
import { Batches } from '../../core/store/batches.ts'
import {
  copyLimitIn,
  type Directory,
  type Entering,
  enterTogether,
  type Found,
  masksIn,
  openOrCreate,
} from '../../core/naming/directory/client.ts'
import { changesPerInstallMax, pathsPerLookupMax } from '../../core/naming/directory/interface.ts'
import { objectIn } from '../../core/naming/file-objects.ts'
import type { BasicFileStore } from './file-store.ts'
import type { CopyMasksOptions, ExpectedVersion, FileStat, LinkOptions } from './interface.ts'
import { fileNamesIn, rowNameOf, storedPathOf } from './file-names.ts'
import { checkExpected } from './file-options.ts'

/** How often a change is sent again whose answer was lost. */
const doubtsMax = 4
const changedMeanwhile = ['name-clash', 'name-exists', 'name-unknown', 'object-unknown']

/** A row that may or may not exist. */
export interface Slot {
  /** In file names, like `fileName`. The others are names of rows. */
  readonly path: string
  readonly fileName: string
  readonly way: readonly string[]
  readonly name: string
  readonly rowPath: string
  readonly folder: Directory
  readonly found: Found | undefined
}

type Wanted = Omit<Slot, 'folder' | 'found'>

export class Slots {
  readonly root: Directory
  readonly #store: BasicFileStore
  readonly #lookups = new Batches<Wanted, Slot>(pathsPerLookupMax, async ({ way }, gather) => {
    await this.#soon()
    const batch = gather()
    const folder = await this.root.open(`/${way.join('/')}`)
    // A look-up of several names reads them one after another, and then waits for the commits in progress.
    return batch.map(async (wanted) => ({ ...wanted, folder, found: (await folder.lookupMany([wanted.name]))[0] }))
  })
  readonly #entries = new Batches<Entering & Pick<Slot, 'folder'>, number>(
    changesPerInstallMax,
    async ({ folder }, gather) => {
      await this.#soon()
      return enterTogether(folder, gather())
    },
  )

  constructor(store: BasicFileStore, root: Directory) {
    this.#store = store
    this.root = root
  }

  /**
   * The last name is taken exactly as it is, so that a new file gets the name that it was given.
   * @throws CardumenError `name-unknown` if the folder is missing; `right-missing` if it cannot be changed.
   */
  async find(given: string, parents = false): Promise<Slot> {
    const names = fileNamesIn(given)
    const rowNames = names.map(rowNameOf)
    const [fileName, name, way] = [names.at(-1), rowNames.at(-1), rowNames.slice(0, -1)]
    if (fileName === undefined || name === undefined)
      throw new CardumenError('name-invalid', 'This path means the root folder; add a name.')
    const path = `/${names.join('/')}`
    const wanted = { path, fileName, way, name, rowPath: `/${rowNames.join('/')}` }
    const slot = await this.#lookups.add(way.join('/'), wanted).catch(async (error: unknown) => {
      if (isCardumenError(error, 'not-a-directory'))
        throw restated(error, { message: `${path} leads through something that is not a folder.` })
      if (!isCardumenError(error, 'name-unknown')) throw error
      const typed = `/${names.slice(0, -1).join('/')}`
      const stored = await storedPathOf(this.root, typed)
      if (stored !== typed) return await this.find(`${stored}/${fileName}`, parents)
      if (!parents) throw error
      let folder = this.root
      for (const each of way) folder = await openOrCreate(folder, each, path)
      return await this.#lookups.add(way.join('/'), wanted)
    })
    if (hasRights(slot.folder.capability.rights, rights.modify)) return slot
    throw new CardumenError('right-missing', `Changing ${path} needs the right modify in its folder.`)
  }

  /** Like `find`, for a name that should exist: its accents may be stored in another form. */
  async findExisting(given: string, parents = false): Promise<Slot> {
    const slot = await this.find(given, parents)
    const stored = slot.found === undefined ? await storedPathOf(this.root, slot.path) : slot.path
    return stored === slot.path ? slot : await this.find(stored)
  }

  /** Finds the row for a new file. @throws CardumenError as `find`, and `name-clash`, `wrong-kind`. */
  async findFree(path: string, options: LinkOptions): Promise<Slot> {
    checkExpected(options)
    const { expected, parents } = options
    const isNew = expected === undefined || expected === 'absent'
    const slot = await (isNew ? this.find(path, parents) : this.findExisting(path, parents))
    await this.#checkFree(slot, expected)
    return slot
  }

  /** A row of the root as the caller has seen it, without a look-up. `enter` finds out if it has changed. */
  asSeen(fileName: string, seen: FileStat | 'absent'): Slot {
    const name = rowNameOf(fileName)
    const found =
      seen === 'absent'
        ? undefined
        : { name, capability: seen.capability, capabilities: [seen.capability], version: seen.version }
    return { path: `/${fileName}`, fileName, way: [], name, rowPath: `/${name}`, folder: this.root, found }
  }

  /** Resolves to the version of the row. @param send - makes one attempt. @throws CardumenError `name-clash`, `wrong-kind`. */
  async enter(
    first: Slot,
    capability: Capability,
    { expected, masksMax }: LinkOptions & CopyMasksOptions,
    send = (slot: Slot): Promise<number> => this.#send(slot, capability, masksMax),
  ): Promise<number> {
    const doubts: CardumenError[] = []
    for (let slot = first; ;) {
      const { found, folder } = slot
      let failure: CardumenError
      try {
        return await send(slot)
      } catch (error) {
        if (!isCardumenError(error)) throw error
        if (error.executed !== 'no') doubts.push(error)
        else if (!changedMeanwhile.includes(error.code)) throw doubts[0] ?? error
        failure = error
      }
      slot = await this.find(slot.path).catch((error: unknown) => Promise.reject(doubts[0] ?? error))
      const isUnchanged = slot.found?.version === found?.version
      if (
        !isUnchanged &&
        slot.found !== undefined &&
        doubts.length > 0 &&
        isSameObject(slot.found.capability, capability)
      )
        return slot.found.version
      // After a lost answer, another writer may have replaced this very file; writing it again would undo that.
      if (doubts.length > (isUnchanged ? doubtsMax : 0)) throw doubts[0] ?? failure
      // The row exists, but is hidden from the caller.
      if (isUnchanged && failure.code === 'name-exists') throw doubts[0] ?? failure
      // The folder is gone, but the path still leads to it, as when it is the root.
      if (failure.code === 'object-unknown' && isSameObject(slot.folder.capability, folder.capability))
        throw doubts[0] ?? failure
      await this.#checkFree(slot, expected)
    }
  }

  #send(
    { found, name: path, folder }: Slot,
    capability: Capability,
    masksMax: CopyMasksOptions['masksMax'],
  ): Promise<number> {
    const limit = masksMax && { masks: copyLimitIn(folder.capability, masksMax) }
    return this.#entries.add(
      Capability.toText(folder.capability),
      found === undefined
        ? { kind: 'enter', folder, path, capability, ...masksIn(folder.capability, masksMax) }
        : { kind: 'replace', folder, path, capability, expected: found.version, ...limit },
    )
  }

  async #checkFree({ path, found }: Slot, expected: ExpectedVersion | undefined): Promise<void> {
    if (expected !== undefined && !isAsExpected(found, expected)) throw clashAt(path, found)
    const kind = found && (await this.#store.kindOf(found.capability))
    if (kind !== undefined && kind !== 'file') throw notAFile(path, kind)
  }

  #soon(): Promise<void> {
    return new Promise((resolve) => this.#store.member.clock.soon(resolve))
  }
}

function isAsExpected(found: Found | undefined, expected: ExpectedVersion): boolean {
  if (typeof expected !== 'object') return expected === (found?.version ?? 'absent')
  return found?.version === expected.version && isSameObject(found.capability, expected.capability)
}

export function clashAt(path: string, found: Found | undefined): CardumenError {
  const state = found === undefined ? 'does not exist' : `exists with version ${found.version}`
  return new CardumenError('name-clash', `${path} ${state}, which was not expected; nothing was changed.`)
}

export function notAFile(target: string | Capability, kind: 'folder' | 'other'): CardumenError {
  const subject = typeof target === 'string' ? target : 'The object of this capability'
  return new CardumenError('wrong-kind', `${subject} is ${kind === 'folder' ? 'a folder, ' : ''}not a file.`)
}

export function unlessGone(error: unknown): undefined {
  if (isCardumenError(error, 'name-unknown') || isCardumenError(error, 'object-unknown')) return undefined
  throw error
}

export function identityOf(capability: Capability): string {
  return `${Capability.portOf(capability)}/${objectIn(capability)}`
}

function isSameObject(one: Capability, other: Capability): boolean {
  return identityOf(one) === identityOf(other)
}
