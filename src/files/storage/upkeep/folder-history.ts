/** What the owner of a folder can do about the space of its history: purge a path, set a bound, and see the sizes. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { checkNumber } from '../../../base/option-checks.ts'
import type { Signal } from '../../../base/signal.ts'
import { runAsDuty } from '../../../core/store/duty.ts'
import { type Directory, homeViewOf } from '../../../core/naming/directory/client.ts'
import { objectIn } from '../../../core/naming/file-objects.ts'
import type { PurgeReport } from '../interface.ts'
import { fileNamesIn, otherFormsOf, rowNameOf, storedPathOf } from '../file-names.ts'
import { objectOfKey } from '../rows.ts'
import { collectAs, type CollectedFile } from './collection-pass.ts'
import type { UpkeepParts } from './marking.ts'
import { ObjectMarks } from './object-marks.ts'
import { dutyKeys, folderKeyOf, putFolderRow, readFolderRow } from './rows.ts'
import { freeSpace } from './space.ts'
import { CountedContents, removedMsOf, Subtree, type WalkedFolder, type WalkedRow } from './subtree.ts'
import { Trimming } from './trimming.ts'

/** Sizes are added up this many levels down, which tells `/home/ana` from `/home/ben`. */
const levelsShown = 2

/** One folder's size, without the subfolders that are listed separately. A shared content counts where it is found first. */
export interface FolderSize {
  readonly path: string
  presentBytes: number
  historyBytes: number
  historyBytesMax?: number | undefined
}

export interface FolderSizes {
  /** The largest first. */
  readonly folders: readonly FolderSize[]
  /** True if the time ran out before everything was counted. */
  readonly isCut: boolean
}

export class History {
  readonly #parts: UpkeepParts
  readonly #root: Directory

  constructor(parts: UpkeepParts, root: Directory) {
    this.#parts = parts
    this.#root = root
  }

  async purge(path: string, signal?: Signal): Promise<PurgeReport> {
    const { member } = this.#parts
    const subtree = new Subtree(member, { signal })
    const { walks, exists } = await this.#walksAt(subtree, await this.#namesIn(path))
    const report = { versions: 0, deleted: { files: 0, bytes: 0 }, skipped: subtree.skipped }
    const purged = new ObjectMarks()
    const onFile = ({ fate, object, sizeBytes }: CollectedFile): void => {
      if (fate !== 'deleted' || purged.get(object) === 0) return
      report.deleted.files++
      report.deleted.bytes += sizeBytes
    }
    await runAsDuty(member, dutyKeys.collector, signal, async (owned, whileOwned) => {
      const trimming = new Trimming(member, owned, whileOwned)
      for (const walk of walks)
        for await (const rows of walk) {
          const expired = await trimming.expire(rows.filter((row) => removedMsOf(row) !== undefined))
          report.versions += expired.length
          for (const { record } of expired) if (record !== undefined) purged.set(objectOfKey(record.key), 1)
        }
      if (report.versions === 0 && !exists)
        throw new CardumenError('name-unknown', `${path} does not exist, and no deleted version of it is kept.`, {
          hint: '"cardumen undelete" lists what is kept. "cardumen collect" completes a purge that was interrupted.',
        })
      await collectAs(this.#parts, owned, { onFile, onlyDeletes: true, signal: whileOwned })
    })
    await freeSpace(this.#parts)
    return report
  }

  async setBound(path: string, historyBytesMax: number | 'default'): Promise<void> {
    if (historyBytesMax !== 'default')
      checkNumber('historyBytesMax', historyBytesMax, { kind: 'count', allowsInfinity: true })
    const { member } = this.#parts
    const { number } = await this.#ownedFolder(new Subtree(member), await this.#namesIn(path))
    if (historyBytesMax === 'default') await member.engine.delete(folderKeyOf('bound', number))
    else await member.engine.transact({ then: [putFolderRow('bound', number, { historyBytesMax })] })
  }

  async sizes(path: string, timeoutMs = Infinity): Promise<FolderSizes> {
    const { member } = this.#parts
    const endMs = member.clock.now() + timeoutMs
    const subtree = new Subtree(member, { entersShared: true })
    const top = await this.#ownedFolder(subtree, await this.#namesIn(path))
    const depth = top.names.length + levelsShown
    const counted = new CountedContents()
    const sizes = new Map<string, FolderSize>()
    const asked = new WeakSet<WalkedFolder>()
    const sizeOf = async (folder: WalkedFolder): Promise<FolderSize> => {
      const shown = `/${folder.names.slice(0, depth).join('/')}`
      const size = sizes.getOrInsertComputed(shown, () => ({ path: shown, presentBytes: 0, historyBytes: 0 }))
      if (folder.names.length <= depth && folder.removedMs === undefined && !asked.has(folder)) {
        asked.add(folder)
        size.historyBytesMax = (await readFolderRow(member.engine, 'bound', folder.number))?.historyBytesMax
      }
      return size
    }
    await sizeOf(top)
    let isCut = false
    for await (const rows of subtree.rowsIn(top)) {
      for (const row of rows) {
        const size = await sizeOf(row.folder)
        if (removedMsOf(row) === undefined) size.presentBytes += counted.add(row.record)
        else size.historyBytes += counted.add(row.record)
      }
      isCut = member.clock.now() > endMs
      if (isCut) break
    }
    const folders = [...sizes.values()].filter((size) => totalBytesOf(size) > 0 || size.historyBytesMax !== undefined)
    return { folders: folders.sort((left, right) => totalBytesOf(right) - totalBytesOf(left)), isCut }
  }

  /** The history of a path is in the folder that it leads to, and under its name in the folder above. */
  async #walksAt(
    subtree: Subtree,
    names: readonly string[],
  ): Promise<{ readonly walks: readonly AsyncIterable<readonly WalkedRow[]>[]; readonly exists: boolean }> {
    const name = names.at(-1)
    if (name === undefined) return { walks: [subtree.rowsIn(await this.#ownedFolder(subtree, names))], exists: true }
    const above = names.slice(0, -1)
    const parent = await this.#open(above)
    const [found] = await parent.lookupMany([rowNameOf(name)])
    const isFolder = found !== undefined && (await subtree.isFolder(found.capability))
    const walks = isFolder ? [subtree.rowsIn(await this.#ownedFolder(subtree, names))] : []
    if (!isFolder || (await subtree.isOwned(parent.capability))) {
      const folder = await this.#ownedFolder(subtree, above)
      const forms = found === undefined ? [name, ...otherFormsOf(name)] : [name]
      walks.push(firstWithRows(forms.map((form) => subtree.removedIn(folder, rowNameOf(form)))))
    }
    return { walks, exists: found !== undefined }
  }

  async #ownedFolder(subtree: Subtree, names: readonly string[]): Promise<WalkedFolder> {
    const path = `/${names.join('/')}`
    const { capability } = await this.#open(names)
    if (!(await subtree.isFolder(capability)))
      throw new CardumenError('not-a-directory', `${path} is not a folder of this system.`)
    if (await subtree.isOwned(capability)) return { number: objectIn(capability), names, view: homeViewOf(capability) }
    throw new CardumenError(
      'access-refused',
      `To manage the history of ${path}, you need its column "owner" and the rights "read" and "modify".`,
    )
  }

  #open(names: readonly string[]): Promise<Directory> {
    return this.#root.open(names.map(rowNameOf).join('/'))
  }

  async #namesIn(path: string): Promise<string[]> {
    // An unset variable in a script must not mean the root.
    if (typeof path !== 'string' || path === '')
      throw new CardumenError('name-invalid', 'Give a path. The root is "/".')
    return fileNamesIn(await storedPathOf(this.#root, path))
  }
}

export function totalBytesOf({ presentBytes, historyBytes }: FolderSize): number {
  return presentBytes + historyBytes
}

async function* firstWithRows(
  walks: readonly AsyncIterable<readonly WalkedRow[]>[],
): AsyncGenerator<readonly WalkedRow[]> {
  for (const walk of walks) {
    let hasRows = false
    for await (const rows of walk) {
      hasRows ||= rows.length > 0
      yield rows
    }
    if (hasRows) return
  }
}
