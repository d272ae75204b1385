/**
 * Lists and brings back the rows that the directory has kept (`directory/rows.ts`).
 *
 * A row comes back into the directory that it was in, with its own capabilities and masks, so no column gets more than it
 * had. The caller needs the column `owner` there, whose holders could have changed the masks anyway. A directory that
 * was emptied and destroyed is made again, from the last removed row of each name that it had then.
 *
 * A name's history also has rows of other names in its directory: those of a hard link by which it was written, and that
 * of the backup to which an editor has renamed it. These come back as copies, and stay where they are.
 */
import { CardumenError, invalidOption, isCardumenError } from '../../../base/cardumen-error.ts'
import { checkNumber, checkOptionNames } from '../../../base/option-checks.ts'
import type { Signal } from '../../../base/signal.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Issuer } from '../../../kernel/capabilities/issuer.ts'
import { allRights, hasRights, rights } from '../../../kernel/capabilities/rights.ts'
import { asRead } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Condition } from '../../../platform/engine.ts'
import {
  commonMasks,
  decodeRemovedRow,
  decodeRow,
  type Directory,
  headKeyOf,
  homeViewOf,
  isOtherHome,
  putRemovedRow,
  type RemovedRow,
  removedPrefixOf,
  rowsPrefixOf,
} from '../../../core/naming/directory/client.ts'
import { changesPerInstallMax, directoryIdentity, rootObject } from '../../../core/naming/directory/interface.ts'
import { mayBeFile, objectIn } from '../../../core/naming/file-objects.ts'
import type { BasicFileStore } from '../file-store.ts'
import type { DeletedFile, UndeletedFile, UndeleteOptions } from '../interface.ts'
import { fileNameOf, fileNamesIn, otherFormsOf, rowNameOf, storedPathOf } from '../file-names.ts'
import { putFolderMode, readFolderModes } from '../../../core/naming/folder-modes.ts'
import { decodeRecord, encodeRecord, type FileRecord, recordKeyOf } from '../rows.ts'
import { unlessGone } from '../file-slots.ts'
import { Scanner } from '../../../core/store/scanner.ts'
import { type Lifetime, removalBeganMs } from './discarded-earlier.ts'
import { putFolderRow, readFolderRow } from './rows.ts'
import { copyOf } from './split-links.ts'

interface Folder {
  readonly directory: Directory
  readonly names: readonly string[]
  readonly number: number
  readonly isOwned: boolean
}

/** A removed row that can come back. */
interface Kept extends RemovedRow {
  readonly sizeBytes: number | undefined
  /** The number of its directory, if that was destroyed. */
  readonly destroyed: number | undefined
  readonly record?: FileRecord
  /** The revision at which it was removed. Unset for a version under another name. */
  readonly removedRevision?: number
  /** Set if the version lies under another name: in that removed row, or in a file that still exists. */
  readonly source?: RemovedRow | 'present'
}

interface HistoryOptions {
  /** True: includes the versions under other names. */
  readonly searches: boolean
  readonly signal?: Signal | undefined
}

/** One call that makes a destroyed folder again. */
interface Rebuilding {
  /** The directories rebuilt so far, by their old numbers, so that a cycle ends. */
  readonly rebuilt: Map<number, Capability>
  /** Whether the row had gone before the removal of the folder began. */
  readonly wasDiscarded: (kept: Kept) => boolean
  readonly skipsDiscarded: boolean
  readonly discarded: string[]
}

export class Undeleter {
  readonly #store: BasicFileStore
  readonly #member: Member
  readonly #root: Directory
  #issuer: Issuer | undefined

  constructor(store: BasicFileStore, root: Directory) {
    this.#store = store
    this.#member = store.member
    this.#root = root
  }

  async *list(path: string, signal?: Signal): AsyncGenerator<DeletedFile> {
    const names = fileNamesIn(await storedPathOf(this.#root, path))
    const name = names.pop()
    const parent = await this.#folderAt(names)
    const unread = name === undefined ? [parent] : []
    if (name !== undefined) {
      const rowName = rowNameOf(name)
      const history =
        parent.isOwned && hasName(parent.directory, rowName)
          ? await this.#historyOf(parent.number, name, { searches: true, signal })
          : []
      for (const kept of history) if (kept.source !== 'present' && !isPlaceholder(kept)) yield shown(kept, names)
      const [found] = await parent.directory.lookupMany([rowName])
      if (found !== undefined) unread.push(...(await this.#below(parent, rowName, found.capability)))
    }
    const seen = new Set<number>()
    for (let folder = unread.pop(); folder !== undefined; folder = unread.pop()) {
      if (!folder.isOwned || seen.has(folder.number)) continue
      seen.add(folder.number)
      for await (const kept of this.#keptIn(folder.number, undefined, signal))
        if (!isPlaceholder(kept) && hasName(folder.directory, kept.name)) yield shown(kept, folder.names)
      for await (const row of folder.directory.list('/', { capabilities: true, ...(signal && { signal }) })) {
        const capability = row.isDirectory ? row.capabilities?.[0] : undefined
        if (capability !== undefined) unread.push(...(await this.#below(folder, row.name, capability)))
      }
    }
  }

  async restore(path: string, options: UndeleteOptions = {}): Promise<UndeletedFile> {
    checkOptionNames('undelete', options, ['version', 'as', 'overwrite', 'skipDiscarded'])
    const { version, as, skipDiscarded = true } = options
    if (typeof skipDiscarded !== 'boolean') throw invalidOption('skipDiscarded', skipDiscarded, 'true or false')
    if (version !== undefined) checkNumber('version', version, { kind: 'count', least: -Infinity })
    const typed = fileNamesIn(path)
    const name = typed.pop()
    if (name === undefined) throw new CardumenError('name-invalid', 'Give the path of a file or a folder.')
    const otherName = as === undefined ? undefined : rowNameOf(as)
    const names = fileNamesIn(await storedPathOf(this.#root, typed.join('/')))
    const { directory, number, isOwned } = await this.#folderAt(names)
    if (!isOwned)
      throw new CardumenError('access-refused', `To bring ${path} back, you need the column "owner" of its folder.`)
    const history = hasName(directory, rowNameOf(name)) ? await this.#historyToRestore(number, name, version) : []
    const kept =
      version === undefined ? await this.#lastContents(history) : history.find((each) => each.version === version)
    if (kept === undefined) throw nothingKept(path, version)
    // A file that was made private after this version must not become readable through it.
    let { masks } = kept.row
    let hasSuccessor = kept.how === 'replaced'
    for (const later of history.slice(history.indexOf(kept) + 1)) {
      if (hasSuccessor) masks = commonMasks(masks, later.row.masks)
      hasSuccessor &&= later.how === 'replaced'
    }
    if (hasSuccessor) masks = commonMasks(masks, (await directory.getMasks(kept.name).catch(unlessGone)) ?? masks)
    const target = otherName ?? kept.name
    const restored = shown({ ...kept, name: target }, names)
    const expected = await versionToReplace(directory, target, kept, restored.path, options.overwrite)
    const { source } = kept
    if (source !== 'present' && !(await this.#renew(source ?? kept))) throw nothingKept(path, version)
    const capabilities = await this.#capabilitiesOf(kept)
    const discarded: string[] = []
    if (expected !== undefined) await directory.replace(target, capabilities, { expected })
    else if (kept.destroyed === undefined) await directory.enter(target, capabilities, { masks })
    else {
      const wasDiscarded = await this.#discardedBefore(kept.destroyed, kept.removedMs)
      const rebuilding = { rebuilt: new Map(), wasDiscarded, skipsDiscarded: skipDiscarded, discarded }
      await this.#rebuild(kept.destroyed, await directory.create(target, { masks }), restored.path, rebuilding)
    }
    const isShared = source !== undefined || kept.alsoAt !== undefined
    if (!isShared) await this.#member.engine.delete(putRemovedRow(kept).key)
    return discarded.length === 0 ? restored : { ...restored, discarded }
  }

  /**
   * The newest version that a user would call the previous one. That is not a placeholder, nor a version from which a mount
   * has made the present file by changing only its mode or time, as editors do after they have written it.
   */
  async #lastContents(history: readonly Kept[]): Promise<Kept | undefined> {
    const newest = history.at(-1)
    if (newest === undefined) return undefined
    const real = history.filter((kept) => !isPlaceholder(kept))
    // A file that was removed while it was still open and empty has had no other contents.
    if (real.length === 0) return newest.how === 'removed' ? newest : undefined
    const present = newest.how === 'replaced' ? await this.#presentRecordOf(newest) : undefined
    const isLikePresent = ({ how, record }: Kept): boolean =>
      how === 'replaced' && present?.lineage !== undefined && record?.digest === present.digest
    return real.findLast((kept) => !isLikePresent(kept)) ?? real.at(-1)
  }

  async #presentRecordOf({ directory, name }: Kept): Promise<FileRecord | undefined> {
    const entry = await this.#member.engine.get(rowsPrefixOf(directory) + name)
    const file = entry && decodeRow(entry).capabilities.find(mayBeFile)
    return file && (await this.#store.records.read(objectIn(file)))
  }

  /** A hard link comes back as a copy, since its other names have gone their own way. */
  async #capabilitiesOf({ name, row, hadLinks, source }: Kept): Promise<readonly Capability[]> {
    return hadLinks || source !== undefined
      ? await Promise.all(row.capabilities.map((each) => copyOf(this.#store, each, name)))
      : row.capabilities
  }

  async #discardedBefore(destroyed: number, folderRemovedMs: number): Promise<Rebuilding['wasDiscarded']> {
    const removal = await readFolderRow(this.#member.engine, 'removal', destroyed)
    if (removal !== undefined) return ({ removedRevision = Infinity }) => removedRevision <= removal.afterRevision
    const beganMs = removalBeganMs(folderRemovedMs, await this.#lifetimesIn(destroyed))
    return ({ removedMs }) => removedMs < beganMs
  }

  async #lifetimesIn(destroyed: number): Promise<Lifetime[]> {
    const lifetimes: Lifetime[] = []
    const folders = new Set([destroyed])
    for (const folder of folders)
      for await (const kept of lastOfEachName(this.#keptIn(folder))) {
        lifetimes.push({ enteredMs: kept.row.enteredMs, removedMs: kept.removedMs })
        if (kept.destroyed !== undefined) folders.add(kept.destroyed)
      }
    return lifetimes
  }

  /**
   * Fills a new directory with the rows of a destroyed one. The removed rows stay, so an interrupted call can be
   * repeated.
   */
  async #rebuild(destroyed: number, directory: Directory, path: string, rebuilding: Rebuilding): Promise<void> {
    const { rebuilt } = rebuilding
    const number = objectIn(directory.capability)
    rebuilt.set(destroyed, directory.capability)
    await this.#inherit(destroyed, number)
    const pending: Kept[] = []
    const enterPending = async (): Promise<void> => {
      const rows = pending.splice(0)
      const areKept = await Promise.all(rows.map((kept) => this.#renew(kept)))
      const changes = rows
        .filter((_, at) => areKept[at])
        .map(
          async (kept) =>
            ({
              kind: 'enter',
              path: kept.name,
              capability: await this.#capabilitiesOf(kept),
              masks: kept.row.masks,
            }) as const,
        )
      if (changes.length > 0) await directory.install(await Promise.all(changes))
    }
    for await (const kept of lastOfEachName(this.#keptIn(destroyed))) {
      const innerPath = `${path}/${fileNameOf(kept.name)}`
      const isDiscarded = rebuilding.wasDiscarded(kept)
      if (isDiscarded) rebuilding.discarded.push(innerPath)
      if (isDiscarded && rebuilding.skipsDiscarded) {
        // It becomes a removed row of the new folder, so that it can still be brought back by its path.
        await this.#renew(kept, number)
        continue
      }
      // A discarded folder is named without its contents.
      const inner = isDiscarded ? { ...rebuilding, discarded: [] } : rebuilding
      const { masks } = kept.row
      const known = kept.destroyed === undefined ? undefined : rebuilt.get(kept.destroyed)
      if (kept.destroyed === undefined) pending.push(kept)
      else if (known !== undefined) await directory.enter(kept.name, known, { masks })
      else await this.#rebuild(kept.destroyed, await directory.create(kept.name, { masks }), innerPath, inner)
      if (pending.length === changesPerInstallMax) await enterPending()
    }
    await enterPending()
  }

  /** Gives a new folder the mode and the bound of a destroyed one, and lets a purge find the rows that stay there. */
  async #inherit(destroyed: number, folder: number): Promise<void> {
    const { engine } = this.#member
    const mode = (await readFolderModes(engine, [destroyed])).get(destroyed)
    const bound = await readFolderRow(engine, 'bound', destroyed)
    const then = [putFolderRow('rebuilt', folder, { from: destroyed })]
    if (mode !== undefined) then.push(putFolderMode({ folder, mode }))
    if (bound !== undefined) then.push(putFolderRow('bound', folder, bound))
    await engine.transact({ then })
  }

  /** Starts the row's grace again, so that no pass takes its files before it is entered. False if it has expired. */
  async #renew(kept: RemovedRow, directory = kept.directory): Promise<boolean> {
    const { engine } = this.#member
    const { key } = putRemovedRow(kept)
    const file = directory === kept.directory ? kept.row.capabilities.find(mayBeFile) : undefined
    for (;;) {
      const conditions: Condition[] = [{ kind: 'present', key }]
      const then = [putRemovedRow({ ...kept, directory, noticedMs: undefined })]
      const entry = file && (await engine.get(recordKeyOf(objectIn(file))))
      if (entry !== undefined) {
        // A purge may still take the row, but it spares a file that was touched after its removal.
        const record = decodeRecord(entry)
        const touchedMs = Math.max(record.touchedMs, kept.removedMs) + 1
        conditions.push(asRead(entry.key, entry))
        then.push({ kind: 'put', key: entry.key, value: encodeRecord({ ...record, touchedMs }) })
      }
      const { succeeded, reads } = await engine.transact({ conditions, then, otherwise: [{ kind: 'get', key }] })
      if (succeeded || reads[0] === undefined) return succeeded
    }
  }

  /** Spares the search of the whole directory if the name's own rows decide, so that a loop over many files stays fast. */
  async #historyToRestore(directory: number, name: string, version: number | undefined): Promise<Kept[]> {
    const own = await this.#historyOf(directory, name, { searches: false })
    const newest = own.at(-1)
    const isEnough =
      version === undefined
        ? newest?.how === 'removed' && !isPlaceholder(newest) && (await this.#presentRecordOf(newest)) === undefined
        : own.some((kept) => kept.version === version)
    return isEnough ? own : await this.#historyOf(directory, name, { searches: true })
  }

  /** The versions of a name, oldest first; if it has none, those of the same text with its accents in another form. */
  async #historyOf(directory: number, name: string, { searches, signal }: HistoryOptions): Promise<Kept[]> {
    const forms = [name, ...otherFormsOf(name)].map(rowNameOf)
    const elsewhere = searches ? await this.#keptElsewhere(directory, forms, signal) : []
    for (const form of forms) {
      const versions = new Map<number, Kept>()
      for await (const kept of this.#keptIn(directory, form, signal)) versions.set(kept.version, kept)
      const present = await this.#member.engine.get(rowsPrefixOf(directory) + form)
      const newestVersion = present?.revision ?? [...versions.keys()].at(-1) ?? 0
      for (const kept of elsewhere) {
        // A rename counts only once the name has been used again.
        const isMove = kept.row.former?.version === kept.version && kept.version > newestVersion
        if (kept.name === form && !isMove && !versions.has(kept.version)) versions.set(kept.version, kept)
      }
      if (versions.size > 0) return [...versions.values()].sort((left, right) => left.version - right.version)
    }
    return []
  }

  /** The versions that these names have lost, and that lie under other names of the directory. */
  async #keptElsewhere(directory: number, names: readonly string[], signal: Signal | undefined): Promise<Kept[]> {
    const scanner = new Scanner(this.#member, signal)
    const elsewhere: Kept[] = []
    const add = async (removed: RemovedRow, source: RemovedRow | 'present'): Promise<void> => {
      const kept = await this.#examine(removed)
      if (kept !== undefined) elsewhere.push({ ...kept, source })
    }
    const addRenamed = async (row: RemovedRow['row'], source: RemovedRow | 'present'): Promise<void> => {
      const { former, enteredMs: removedMs } = row
      if (former !== undefined && names.includes(former.name))
        await add({ directory, ...former, row, how: 'replaced', removedMs, noticedMs: undefined }, source)
    }
    for await (const entries of scanner.pages(removedPrefixOf(directory)))
      for (const removed of entries.map(decodeRemovedRow)) {
        await addRenamed(removed.row, removed)
        for (const name of removed.alsoAt ?? []) if (names.includes(name)) await add({ ...removed, name }, removed)
      }
    for await (const entries of scanner.pages(rowsPrefixOf(directory)))
      for (const entry of entries) await addRenamed(decodeRow(entry), 'present')
    return elsewhere
  }

  /** Yields the rows that can be brought back, ordered by name and then from the oldest version to the newest. */
  async *#keptIn(directory: number, rowName?: string, signal?: Signal): AsyncGenerator<Kept> {
    for await (const entries of new Scanner(this.#member, signal).pages(removedPrefixOf(directory, rowName))) {
      const examined = entries.map(async (entry) => {
        const kept = await this.#examine(decodeRemovedRow(entry))
        return kept && { ...kept, removedRevision: entry.createdRevision }
      })
      yield* (await Promise.all(examined)).filter((each) => each !== undefined)
    }
  }

  async #examine(removed: RemovedRow): Promise<Kept | undefined> {
    const [capability] = removed.row.capabilities
    if (capability === undefined) return undefined
    if (mayBeFile(capability)) {
      const record = await this.#store.records.read(objectIn(capability))
      return record && { ...removed, record, sizeBytes: record.sizeBytes, destroyed: undefined }
    }
    if (await this.#isDirectory(capability)) return { ...removed, sizeBytes: undefined, destroyed: undefined }
    const mayRebuild = await this.#gaveEverything(capability)
    return mayRebuild ? { ...removed, sizeBytes: undefined, destroyed: objectIn(capability) } : undefined
  }

  /** A new directory has all rights, so it must not replace a capability that was narrowed, revoked or made up. */
  async #gaveEverything(capability: Capability): Promise<boolean> {
    const { caveats } = Capability.partsOf(capability)
    if (capability.rights !== allRights || caveats.length > 0) return false
    try {
      await (await this.#directories()).verify(capability)
      return true
    } catch (error) {
      if (isCardumenError(error) && error.code.startsWith('capability-')) return false
      throw error
    }
  }

  async #folderAt(names: readonly string[]): Promise<Folder> {
    const directory = await this.#root.open(names.map(rowNameOf).join('/'))
    if (await this.#isDirectory(directory.capability)) return await folderOf(directory, names)
    throw new CardumenError('not-a-directory', `/${names.join('/')} is not a folder of this system.`)
  }

  /** Empty unless the row leads to a folder that the caller owns. */
  async #below(parent: Folder, rowName: string, capability: Capability): Promise<Folder[]> {
    if (!hasRights(capability.rights, rights.owner) || !(await this.#isDirectory(capability))) return []
    try {
      return [await folderOf(await parent.directory.open(rowName), [...parent.names, fileNameOf(rowName)])]
    } catch (error) {
      if (isCardumenError(error) && /^(capability-|right-|name-|object-)/.test(error.code)) return []
      throw error
    }
  }

  async #isDirectory(capability: Capability): Promise<boolean> {
    if (Capability.portOf(capability) !== (await this.#directories()).port) return false
    const object = objectIn(capability)
    // The root is written when the directory is first served.
    return object === rootObject || (await this.#member.engine.get(headKeyOf(object))) !== undefined
  }

  async #directories(): Promise<Issuer> {
    return (this.#issuer ??= await this.#member.issuer(directoryIdentity))
  }
}

async function folderOf(directory: Directory, names: readonly string[]): Promise<Folder> {
  const { capability } = directory
  // This listing makes the server check that the capability is genuine and has the right to list.
  await directory.list('/', { prefix: '..' }).next()
  return { directory, names, number: objectIn(capability), isOwned: hasRights(capability.rights, rights.owner) }
}

/** Undefined if the name is free. */
async function versionToReplace(
  directory: Directory,
  name: string,
  { row: { masks }, sizeBytes }: Kept,
  path: string,
  overwrite: boolean | undefined,
): Promise<number | undefined> {
  const [present] = await directory.lookupMany([name])
  if (present === undefined) return undefined
  if (overwrite !== true)
    throw new CardumenError('name-exists', `${path} exists already.`, {
      hint: 'Bring it back under another name, or let it overwrite the present file.',
    })
  if (sizeBytes === undefined || !mayBeFile(present.capability))
    throw new CardumenError('wrong-kind', `Only a file can be overwritten, by a file; give ${path} another name.`)
  // A row that is replaced keeps its masks.
  if ((await directory.getMasks(name)).every((mask, column) => hasRights(masks[column] ?? 0, mask)))
    return present.version
  throw new CardumenError('access-refused', `The masks of ${path} now give rights that the old version denied.`, {
    hint: 'Bring it back under another name, or narrow the masks first.',
  })
}

async function* lastOfEachName(rows: AsyncIterable<Kept>): AsyncGenerator<Kept> {
  let last: Kept | undefined
  for await (const row of rows) {
    if (last?.how === 'removed' && last.name !== row.name) yield last
    last = row
  }
  if (last?.how === 'removed') yield last
}

function isPlaceholder({ record }: Kept): boolean {
  return record?.isPlaceholder === true
}

function shown({ name, version, how, removedMs, sizeBytes }: Kept, folder: readonly string[]): DeletedFile {
  const path = `/${[...folder, fileNameOf(name)].join('/')}`
  return { path, kind: sizeBytes === undefined ? 'folder' : 'file', version, how, removedMs, sizeBytes }
}

function nothingKept(path: string, version: number | undefined): CardumenError {
  const what = version === undefined ? 'No deleted version' : `No version ${version}`
  return new CardumenError('name-unknown', `${what} of ${path} is kept.`, {
    hint: '"cardumen undelete" lists what can be brought back.',
  })
}

/** The rows of the engine also have the history of other people's homes. */
function hasName({ capability }: Directory, rowName: string): boolean {
  return !isOtherHome(homeViewOf(capability), rowName)
}
