/** The files below one directory: everything that has to do with paths. `BasicFileStore` handles the files themselves. */
import { CardumenError, invalidOption, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { checkOptionNames, checkWait, isDenseList } from '../../base/option-checks.ts'
import { isTemporaryFor } from '../../base/temporary-errors.ts'
import { fromUtf8Lenient } from '../../base/text.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { hasRights, rights } from '../../kernel/capabilities/rights.ts'
import { whileMember } from '../../kernel/membership.ts'
import { Standard } from '../../kernel/standard/standard-service.ts'
import {
  commonMasks,
  copyLimitIn,
  type DirectoryChange,
  type Found,
  type Masks,
  masksIn,
  recallListings,
} from '../../core/naming/directory/client.ts'
import { objectIn } from '../../core/naming/file-objects.ts'
import { masksToKeep } from './access/path-versions.ts'
import { Edit } from './edit.ts'
import type { BasicFileStore } from './file-store.ts'
import { putFolderMode, readFolderModes } from '../../core/naming/folder-modes.ts'
import type {
  BasicFiles,
  CopyFileOptions,
  CopyMasksOptions,
  CreateFileOptions,
  DeletedFile,
  FileChange,
  FileEdit,
  FileEntry,
  FileSource,
  FileStat,
  FileTarget,
  FolderStat,
  LinkOptions,
  ListFilesOptions,
  PurgeReport,
  PutOptions,
  ReadFileOptions,
  Stat,
  UndeletedFile,
  UndeleteOptions,
} from './interface.ts'
import { folderModeDefault } from './interface.ts'
import { fileNameOf, rowNameOf, rowPathOf, storedPathOf } from './file-names.ts'
import {
  checkCopies,
  checkCreate,
  checkMasksMax,
  checkMode,
  checkNotCancelled,
  checkRead,
  createNames,
  expectationOf,
  linkNames,
} from './file-options.ts'
import { isRefusal, leadsNowhere } from './file-records.ts'
import { Removal } from './name-removal.ts'
import { attributesAfter } from './rows.ts'
import { clashAt, identityOf, notAFile, type Slot, Slots, unlessGone } from './file-slots.ts'
import { splitOff } from './upkeep/split-links.ts'
import { Undeleter } from './upkeep/undelete.ts'

/** Rows of a listing that are examined at once. */
const rowsInFlightMax = 256
/** How often a file is looked up while another server keeps replacing it. */
const lookupsMax = 8
const copyNames = [...linkNames, 'masksMax']
const putNames = [...createNames, ...copyNames]

type Named = Omit<FileEntry, 'kind'>

interface Listed {
  readonly named: Named
  /** Undefined unless it is a folder, or a file of this system. */
  readonly kind: 'file' | 'folder' | undefined
  readonly enteredMs: number
}

export class FileTree implements BasicFiles {
  readonly #store: BasicFileStore
  readonly #root: () => Capability
  /** False for `Files.withoutHashing`. */
  readonly #hashes: boolean
  #opened: Slots | undefined

  constructor(store: BasicFileStore, root: () => Capability, hashes: boolean) {
    this.#store = store
    this.#root = root
    this.#hashes = hashes
  }

  async put(path: string, source: FileSource, options: PutOptions = {}): Promise<FileStat> {
    checkOptionNames('put', options, putNames)
    checkCreate(options)
    return await this.#enterNew(path, options, (whole) => this.#store.create(source, options, whole))
  }

  async create(source: FileSource, options: CreateFileOptions = {}): Promise<FileStat> {
    checkOptionNames('create', options, createNames)
    checkCreate(options)
    const stat = await this.#store.create(source, { ...options, isKept: options.temporary !== true })
    return await this.#reported(stat, options)
  }

  async read(target: FileTarget, options: ReadFileOptions = {}): Promise<Uint8Array> {
    checkRead(options)
    return await this.#store.read((await this.#file(target, options)).capability, options)
  }

  async text(target: FileTarget, options?: ReadFileOptions): Promise<string> {
    return fromUtf8Lenient(await this.read(target, options))
  }

  async *stream(target: FileTarget, options: ReadFileOptions = {}): AsyncGenerator<Uint8Array> {
    checkRead(options)
    yield* this.#store.stream((await this.#file(target, options)).capability, options)
  }

  async stat(target: FileTarget): Promise<Stat> {
    if (target instanceof Capability) return await this.#statOf(await this.#resolve(target), async () => 0)
    const first = await this.#lookUp(target)
    return await this.#latestStatOf(
      first.named,
      () => this.#resolve(target),
      () => this.#enteredMs(first.rowPath),
    )
  }

  async getMasks(path: string): Promise<Masks | undefined> {
    const { root } = this.#slots
    return rowPathOf(path) === '/' ? undefined : await this.#asStored(path, (rowPath) => root.getMasks(rowPath))
  }

  async narrow(path: string, masksMax: Masks): Promise<void> {
    checkMasksMax({ masksMax: masksMax ?? null })
    const { named, rowPath } = await this.#lookUp(path)
    const { root } = this.#slots
    const present = await root.getMasks(rowPath)
    const folder = await root.open(rowPath.slice(0, rowPath.lastIndexOf('/')))
    const limit = copyLimitIn(folder.capability, masksMax)
    if (present.some((mask, column) => !hasRights(limit[column] ?? 0, mask)))
      await root.chmod(rowPath, commonMasks(present, limit), { expected: named.version })
  }

  list(target: FileTarget, options: ListFilesOptions & { readonly stat: true }): AsyncIterable<Stat>
  list(target?: FileTarget, options?: ListFilesOptions): AsyncIterable<FileEntry>
  async *list(target: FileTarget = '/', options: ListFilesOptions = {}): AsyncIterable<FileEntry> {
    checkOptionNames('list', options, ['stat', 'after', 'signal'])
    checkWait(options)
    const { signal, stat = false, after } = options
    if (after !== undefined && typeof after !== 'string') throw invalidOption('after', after, 'the name of a file')
    const start = after !== undefined && { after: rowNameOf(after) }
    const { capability: folder } = await this.#resolve(target, options)
    const { port } = await this.#store.records.issuer()
    const rows = this.#store.directoryAt(folder).list('/', { capabilities: true, ...start, ...(signal && { signal }) })
    const pending: Listed[] = []
    try {
      for await (const { name: rowName, capabilities, version, enteredMs, isDirectory } of rows) {
        const capability = capabilities?.[0]
        if (capability === undefined) continue
        const name = fileNameOf(rowName)
        let kind: Listed['kind']
        if (isDirectory) kind = 'folder'
        else if (Capability.portOf(capability) === port) kind = 'file'
        if (kind !== undefined && !stat && pending.length === 0) yield { name, kind, capability, version }
        else pending.push({ named: { name, capability, version }, kind, enteredMs })
        if (pending.length >= rowsInFlightMax) yield* await this.#examine(folder, pending.splice(0), options)
      }
    } catch (error) {
      if (!isCardumenError(error, 'not-a-directory')) throw error
      throw restated(error, { message: `${typeof target === 'string' ? target : 'This object'} is not a folder.` })
    }
    yield* await this.#examine(folder, pending, options)
  }

  async *walk(
    target: FileTarget = '/',
    options: Pick<ListFilesOptions, 'signal'> = {},
  ): AsyncGenerator<Stat & { readonly path: string }> {
    checkOptionNames('walk', options, ['signal'])
    checkWait(options)
    const { capability } = await this.#resolve(target, options)
    const entered = new Set<string>()
    const folders = [{ capability, start: '' }]
    let missed: CardumenError | undefined
    for (let folder = folders.pop(); folder !== undefined; folder = folders.pop()) {
      const identity = identityOf(folder.capability)
      if (entered.has(identity)) continue
      const below: typeof folders = []
      try {
        for await (const stat of this.list(folder.capability, { ...options, stat: true })) {
          const path = folder.start + stat.name
          entered.add(identity)
          yield { ...stat, path }
          missed ??= stat.unreachable && notReached(path, stat.unreachable)
          if (stat.kind === 'folder') below.push({ capability: stat.capability, start: `${path}/` })
        }
      } catch (error) {
        // A valid capability of the same folder may still follow.
        if (folder.start === '' || !leadsNowhere(error)) throw error
        // Another server may only have forgotten the capability, as an export does when it starts again.
        if (isCardumenError(error, 'object-unknown') && !(await this.#store.isOwnFolder(folder.capability)))
          missed ??= notReached(folder.start, error)
      }
      for (const each of below.reverse()) folders.push(each)
    }
    if (missed !== undefined) throw missed
  }

  async mkdir(
    path: string,
    options: Pick<LinkOptions, 'parents'> & CopyMasksOptions & Pick<FolderStat, 'mode'> = {},
  ): Promise<void> {
    checkOptionNames('mkdir', options, ['parents', 'masksMax', 'mode'])
    checkMasksMax(options)
    const { parents = false, masksMax, mode = folderModeDefault } = options
    checkMode(mode)
    const { root } = this.#slots
    const isFolder = async (rowPath: string): Promise<boolean> => {
      const found = rowPath === '/' ? root : await root.lookup(rowPath).catch(unlessGone)
      return found !== undefined && (await this.#store.kindOf(found.capability)) === 'folder'
    }
    if (parents && (await isFolder(rowPathOf(path)))) return
    const { folder, rowPath } = await this.#slots.find(path, parents)
    await root.createWithMode(rowPath, masksIn(folder.capability, masksMax), mode).catch(async (error: unknown) => {
      if (!parents || !isCardumenError(error, 'name-exists') || !(await isFolder(rowPath))) throw error
    })
  }

  async setFolderMode(path: string, mode: number): Promise<void> {
    checkMode(mode)
    const slot = await this.#slots.findExisting(path)
    const { capability } = existing(slot)
    if (!(await this.#store.isOwnFolder(capability)))
      throw new CardumenError('wrong-kind', `${slot.path} is not a folder of this system.`)
    if (!hasRights(capability.rights, rights.modify))
      throw new CardumenError('right-missing', `Changing the mode of ${slot.path} needs the right modify.`)
    // The directory's server checks the capability, which may have been revoked.
    await this.#store.member.open(Standard, capability).info()
    await this.#storeMode(slot.rowPath, capability, mode)
  }

  async remove(
    path: string,
    options: { readonly expected?: number | undefined; readonly recursive?: boolean | undefined } = {},
  ): Promise<void> {
    checkOptionNames('remove', options, ['expected', 'recursive'])
    const { expected, recursive = false } = options
    for (;;) {
      const slot = await this.#slots.findExisting(path)
      if (slot.found === undefined && (await slot.folder.removeRetired(slot.name, expected))) return
      const found = existing(slot)
      if (expected !== undefined && expected !== found.version) throw clashAt(slot.path, found)
      try {
        return await new Removal(this.#store, this.#slots.root, slot, found).run(recursive)
      } catch (error) {
        if (expected !== undefined || !isCardumenError(error, 'name-clash')) throw error
      }
    }
  }

  async move(
    source: string,
    target: string,
    options: { readonly overwrite?: boolean | undefined } = {},
  ): Promise<void> {
    checkOptionNames('move', options, ['overwrite'])
    const { root } = this.#slots
    if (options.overwrite !== true && (await this.#tryMove(source, target))) return
    for (;;) {
      const [from, to] = await Promise.all([this.#slots.findExisting(source), this.#slots.find(target)])
      const { capability, capabilities, version } = existing(from)
      const replaced = options.overwrite === true ? to.found : undefined
      if (
        replaced !== undefined &&
        from.name === to.name &&
        identityOf(from.folder.capability) === identityOf(to.folder.capability)
      )
        return
      try {
        if (replaced === undefined) {
          await root.move(from.rowPath, to.rowPath)
          return
        }
        await Promise.all([this.#checkIsFile(source, capability), this.#checkIsFile(target, replaced.capability)])
        const masks = await masksOf(from)
        await root.install([
          { kind: 'remove', path: from.rowPath, expected: version },
          { kind: 'replace', path: to.rowPath, capability: capabilities, expected: replaced.version, masks },
        ])
        return
      } catch (error) {
        // A hard link cannot leave its folder. The directory checks that last, so a move that fails anyway splits nothing.
        const row = { folder: from.folder.capability, name: from.name, capability, version }
        if (isCardumenError(error, 'operation-unsupported') && (await splitOff(this.#store, row))) continue
        const hasAppeared =
          isCardumenError(error, 'name-exists') && (await this.#slots.find(target)).found !== undefined
        if (options.overwrite !== true || !(hasAppeared || isCardumenError(error, 'name-clash'))) throw error
      }
    }
  }

  async copy(source: FileTarget, target: string, options: CopyFileOptions = {}): Promise<FileStat> {
    checkOptionNames('copy', options, [...copyNames, 'modifiedMs', 'isExecutable', 'mode'])
    checkCreate(options)
    const { capability } = await this.#file(source)
    const masksMax = options.masksMax ?? (typeof source === 'string' ? await masksToKeep(this, source) : undefined)
    return await this.#enterNew(target, { ...options, masksMax }, (whole) =>
      this.#store.copy(capability, whole, options),
    )
  }

  async link(path: string, capability: Capability, options: LinkOptions = {}): Promise<FileStat> {
    checkOptionNames('link', options, linkNames)
    checkCapability(capability)
    await this.#checkIsFile(capability, capability)
    const [stat, slot] = await Promise.all([this.#store.stat(capability), this.#slots.findFree(path, options)])
    const reported = await this.#reported(stat)
    const isKept = await this.#store.revive(capability)
    const version = await this.#slots.enter(slot, capability, options)
    if (isKept) await this.#store.release(capability)
    return { ...reported, name: slot.fileName, version }
  }

  async install(changes: readonly FileChange[]): Promise<number> {
    if (!isDenseList(changes)) throw invalidOption('The argument of install', changes, 'a list of changes')
    const { root } = this.#slots
    const slots = await Promise.all(changes.map((change) => this.#slotOf(change)))
    // A file that loses one name and gets another is moved, so it takes its masks along.
    const masksOfMoved = async (capability: Capability): Promise<Masks | undefined> => {
      const left = slots.filter((slot) => slot?.found && identityOf(slot.found.capability) === identityOf(capability))
      const masks = await Promise.all(left.map((slot) => masksOf(slot as Slot)))
      return masks.length === 0 ? undefined : masks.reduce(commonMasks)
    }
    const kept: Capability[] = []
    const prepare = async (change: FileChange, at: number): Promise<DirectoryChange> => {
      const expectation = change.kind !== 'enter' && change.expected !== undefined && expectationOf(change.expected)
      if (change.kind === 'check') {
        const path = rowPathOf(expectation ? await storedPathOf(root, change.path) : change.path)
        return { kind: 'check', path, ...expectation }
      }
      const { folder, rowPath: path } = slots[at] as Slot
      if (change.kind === 'remove') return { kind: 'remove', path, ...expectation }
      const { capability } = change
      checkCapability(capability)
      await this.#checkIsFile(capability, capability)
      if (await this.#store.revive(capability)) kept.push(capability)
      const masks = await masksOfMoved(capability)
      if (change.kind === 'enter') return { ...change, path, ...(masks ? { masks } : masksIn(folder.capability)) }
      return { ...change, path, ...expectationOf(change.expected), ...(masks && { masks }) }
    }
    const version = await root.install(await Promise.all(changes.map(prepare)))
    await Promise.all(kept.map((capability) => this.#store.release(capability)))
    return version
  }

  async setCopies(target: FileTarget, copies: number): Promise<void> {
    checkCopies(copies)
    const { records } = this.#store
    const { capability } = await this.#file(target)
    if (!(await records.isOwn(capability)))
      throw new CardumenError('operation-unsupported', 'This file belongs to another server, which keeps no copies.')
    await records.touch((await records.open(capability, 'setCopies')).object, { copies })
  }

  async setModified(target: FileTarget, modifiedMs: number): Promise<void> {
    if (!Number.isFinite(modifiedMs)) throw invalidOption('modifiedMs', modifiedMs, 'milliseconds since 1970')
    const { records } = this.#store
    const { capability } = await this.#file(target)
    if (!(await records.isOwn(capability)))
      throw new CardumenError('operation-unsupported', 'This file belongs to another server, which keeps its time.')
    await records.touch((await records.open(capability, 'setModified')).object, { modifiedMs })
    await recallListings(this.#store.member)
  }

  async touch(target: FileTarget): Promise<void> {
    const { records, member } = this.#store
    const { capability } = await this.#file(target)
    if (await records.isOwn(capability)) await records.touch((await records.open(capability, 'std.touch')).object)
    else await member.open(Standard, capability).touch({})
  }

  async *deleted(path = '/', options: Pick<ListFilesOptions, 'signal'> = {}): AsyncGenerator<DeletedFile> {
    checkOptionNames('deleted', options, ['signal'])
    checkWait(options)
    yield* new Undeleter(this.#store, this.#slots.root).list(path, options.signal)
  }

  async undelete(path: string, options?: UndeleteOptions): Promise<UndeletedFile> {
    return await new Undeleter(this.#store, this.#slots.root).restore(path, options)
  }

  async purge(path: string, options: Pick<ListFilesOptions, 'signal'> = {}): Promise<PurgeReport> {
    checkOptionNames('purge', options, ['signal'])
    checkWait(options)
    return await this.#store.historyOf(this.#slots.root).purge(path, options.signal)
  }

  async setHistory(path: string, historyBytesMax: number | 'default'): Promise<void> {
    await this.#store.historyOf(this.#slots.root).setBound(path, historyBytesMax)
  }

  async edit(target?: FileTarget): Promise<FileEdit> {
    const { records } = this.#store
    const named = target === undefined ? undefined : await this.#file(target)
    const own = named && (await records.isOwn(named.capability)) ? named.capability : undefined
    const copies = own && (await records.open(own, 'edit')).record.copies
    const edited = typeof target === 'string' ? target : undefined
    const masksMax = edited === undefined ? undefined : await masksToKeep(this, edited)
    let current = named
    const original = named && (await this.#store.stat(named.capability))
    return new Edit({
      capability: original?.capability,
      sizeBytes: original?.sizeBytes ?? 0,
      stream: (range) => this.#store.streamUnchanged(original as FileStat, range),
      commit: async (source, committed) => {
        checkOptionNames('commit', committed, [...putNames, 'path'])
        const { path = edited, ...given } = committed
        checkCreate(given)
        const { mode, isExecutable, isSymbolicLink } = attributesAfter(original, given)
        const options = { ...given, mode, isExecutable, isSymbolicLink }
        if (own !== undefined) await records.open(own, 'commit')
        if (path === undefined) return await this.create(source, { copies, ...options })
        const isEdited = edited !== undefined && rowPathOf(path) === rowPathOf(edited)
        const expected = options.expected ?? (isEdited ? current : undefined)
        const stat = await this.put(path, source, { copies, ...(!isEdited && { masksMax }), ...options, expected })
        if (isEdited) current = stat
        return stat
      },
    })
  }

  get #slots(): Slots {
    // A daemon's root changes when it is revoked.
    const root = this.#root()
    if (this.#opened?.root.capability === root) return this.#opened
    checkCapability(root)
    this.#opened = new Slots(this.#store, this.#store.directoryAt(root))
    return this.#opened
  }

  async #resolve(target: FileTarget, options?: Pick<ReadFileOptions, 'signal'>): Promise<Named> {
    if (target instanceof Capability) return { name: '', capability: target, version: 0 }
    return (await this.#lookUp(target, options)).named
  }

  #lookUp(
    path: string,
    { signal }: Pick<ReadFileOptions, 'signal'> = {},
  ): Promise<{ readonly named: Named; readonly rowPath: string }> {
    return this.#asStored(path, async (rowPath) => {
      const { root } = this.#slots
      if (rowPath === '/') return { named: { name: '', capability: root.capability, version: 0 }, rowPath }
      return { named: namedBy(await root.lookup(rowPath, signal && { signal })), rowPath }
    })
  }

  /** Tries the path as it was given, and then with its accents as they are stored. */
  async #asStored<Answer>(path: string, ask: (rowPath: string) => Promise<Answer>): Promise<Answer> {
    const rowPath = rowPathOf(path)
    try {
      return await ask(rowPath)
    } catch (error) {
      if (!isCardumenError(error, 'name-unknown')) throw error
      const stored = rowPathOf(await storedPathOf(this.#slots.root, path))
      if (stored === rowPath) throw error
      return await ask(stored)
    }
  }

  /** Most moves need no look-up. False if the directory refuses this one: look-ups then find the names, or the reason. */
  async #tryMove(source: string, target: string): Promise<boolean> {
    const { root } = this.#slots
    if (!(await this.#store.isOwnFolder(root.capability))) return false
    try {
      await root.move(rowPathOf(source), rowPathOf(target))
      return true
    } catch (error) {
      if (!isCardumenError(error) || error.executed !== 'no' || isTemporaryFor('file', error)) throw error
      return false
    }
  }

  /** Undefined for a change that only checks. */
  async #slotOf(change: FileChange): Promise<Slot | undefined> {
    if (change.kind === 'check') return undefined
    const isAnyVersion = change.kind === 'remove' && change.expected === undefined
    const path = isAnyVersion ? await storedPathOf(this.#slots.root, change.path) : change.path
    return await this.#slots.findFree(path, { expected: change.kind === 'enter' ? 'absent' : change.expected })
  }

  async #file(target: FileTarget, options?: ReadFileOptions): Promise<Named> {
    const named = await this.#resolve(target, options)
    await this.#checkIsFile(target, named.capability)
    return named
  }

  async #checkIsFile(target: FileTarget, capability: Capability): Promise<void> {
    const kind = await this.#store.kindOf(capability)
    if (kind !== 'file') throw notAFile(target, kind)
  }

  async #statOf(named: Named, enteredMs: () => Promise<number>): Promise<Stat> {
    const kind = await this.#store.kindOf(named.capability)
    if (kind === 'file') return { ...(await this.#reported(await this.#store.stat(named.capability))), ...named }
    const numbers = (await this.#store.isOwnFolder(named.capability)) ? [objectIn(named.capability)] : []
    const [modifiedMs, modes] = await Promise.all([enteredMs(), readFolderModes(this.#store.member.engine, numbers)])
    return { ...named, kind, modifiedMs, ...modeIn(modes, named) }
  }

  #reported(stat: FileStat, options?: Pick<ReadFileOptions, 'signal'>): Promise<FileStat> | FileStat {
    return this.#hashes ? this.#store.hashed(stat, options?.signal) : stat
  }

  /**
   * Like `#statOf`, but looks the name up again if the object is gone. The capability of an exported file ends when the
   * file changes, which must not look as if the name had been removed.
   */
  async #latestStatOf(first: Named, lookUp: () => Promise<Named>, enteredMs: () => Promise<number>): Promise<Stat> {
    for (let named = first, count = 0; count < lookupsMax; count++) {
      try {
        return await this.#statOf(named, enteredMs)
      } catch (error) {
        if (!isCardumenError(error, 'object-unknown')) throw error
        const before = identityOf(named.capability)
        named = await lookUp()
        if (identityOf(named.capability) === before) throw error
      }
    }
    throw new CardumenError('file-changed', `${first.name} kept changing on its server while it was examined.`)
  }

  /** An object that refuses its capability, or whose server is away, must not fail the listing of the others. */
  async #examine(folder: Capability, rows: readonly Listed[], options: ListFilesOptions): Promise<FileEntry[]> {
    const { stat = false } = options
    const folders = stat && (await this.#store.isOwnFolder(folder)) ? rows.filter(({ kind }) => kind === 'folder') : []
    const numbers = folders.map(({ named }) => objectIn(named.capability))
    const modes = await readFolderModes(this.#store.member.engine, numbers)
    const own = stat ? rows.filter(({ kind }) => kind === 'file').map(({ named }) => named.capability) : []
    const ownStats = (await this.#store.statMany(own)).values()
    const examine = async ({ named, kind: known, enteredMs: modifiedMs }: Listed): Promise<FileEntry | Stat> => {
      const ownStat = known === 'file' ? ownStats.next().value : undefined
      try {
        if (!stat) return { ...named, kind: known ?? (await this.#store.kindOf(named.capability)) }
        if (ownStat !== undefined) return { ...(await ownStat), ...named }
        if (known === 'folder') return { ...named, kind: known, modifiedMs, ...modeIn(modes, named) }
        const lookUp = async () => namedBy(await this.#store.directoryAt(folder).lookup(rowNameOf(named.name)))
        return await this.#latestStatOf(named, lookUp, async () => modifiedMs)
      } catch (error) {
        if (!isCardumenError(error) || error.code === 'closed' || (known === 'file' && !isRefusal(error))) throw error
        const isUnknown = isTemporaryFor('file', error) || error.code === 'file-changed'
        return { ...named, kind: 'other', ...(stat && { modifiedMs }), ...(isUnknown && { unreachable: error }) }
      }
    }
    const entries = await Promise.all(rows.map(examine))
    // Files are hashed one at a time, which bounds the memory.
    for (const [at, entry] of entries.entries())
      if (stat && entry.kind === 'file') entries[at] = await this.#reported(entry as FileStat, options)
    return entries
  }

  /** Stores the mode, then rewrites the folder's row unchanged, so that mounts drop the name from their caches. */
  async #storeMode(rowPath: string, folder: Capability, mode: number): Promise<void> {
    const { root } = this.#slots
    const { engine, address } = this.#store.member
    const then = [putFolderMode({ folder: objectIn(folder), mode })]
    for (;;) {
      // A mount that has lost its locks must change nothing.
      const { succeeded } = await engine.transact({ conditions: [await whileMember(engine, address)], then })
      if (succeeded) break
    }
    try {
      const { version } = await root.lookup(rowPath)
      await root.chmod(rowPath, await root.getMasks(rowPath), { expected: version })
    } catch (error) {
      // Another change of the row has already invalidated the caches.
      if (!isCardumenError(error, 'name-clash') && !isCardumenError(error, 'name-unknown')) throw error
    }
  }

  /** Only a listing tells when a row was entered. */
  async #enteredMs(rowPath: string): Promise<number> {
    if (rowPath === '/') return 0
    const at = rowPath.lastIndexOf('/')
    for await (const row of this.#slots.root.list(rowPath.slice(0, at), { prefix: rowPath.slice(at + 1) }))
      return row.enteredMs
    return 0
  }

  async #enterNew(path: string, options: PutOptions, make: (path: string) => Promise<FileStat>): Promise<FileStat> {
    checkMasksMax(options)
    const slot = await this.#slots.findFree(path, options)
    return await this.#enterAt(slot, await make(slot.path), options)
  }

  async #enterAt(slot: Slot, stat: FileStat, options: PutOptions): Promise<FileStat> {
    try {
      const reported = await this.#reported(stat, options)
      checkNotCancelled(options)
      return { ...reported, name: slot.fileName, version: await this.#slots.enter(slot, stat.capability, options) }
    } catch (error) {
      if (isCardumenError(error) && error.executed === 'no') await this.#store.abandon(objectIn(stat.capability))
      throw error
    }
  }
}

function modeIn(modes: ReadonlyMap<number, number>, { capability }: Named): Pick<FolderStat, 'mode'> {
  const mode = modes.get(objectIn(capability))
  return mode === undefined ? {} : { mode }
}

function namedBy({ name, capability, version }: Found): Named {
  return { name: fileNameOf(name), capability, version }
}

/** Reads a row's masks. The change that uses them must expect the row's version, in case they change meanwhile. */
async function masksOf({ folder, name, path }: Slot): Promise<Masks> {
  const masks = await folder.getMasks(name).catch(unlessGone)
  if (masks === undefined) throw clashAt(path, undefined)
  return masks
}

function notReached(path: string, error: CardumenError): CardumenError {
  return restated(error, {
    message: `${path} could not be reached, so files may be missing. ${error.message}`,
    cause: error,
  })
}

function existing({ found, path }: Slot): Found {
  if (found !== undefined) return found
  throw new CardumenError('name-unknown', `${path} does not exist.`)
}

function checkCapability(given: Capability): void {
  if (!(given instanceof Capability)) throw invalidOption('The capability', typeof given, 'a Capability')
}
