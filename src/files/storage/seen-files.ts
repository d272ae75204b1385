/** What a mount needs of the system's own folders beyond `Files`: more facts of each file, in fewer requests. */
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { attempt } from '../../base/thrown.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { entriesAt } from '../../kernel/engine-rows.ts'
import { Batches } from '../../core/store/batches.ts'
import { dataBytesOf } from '../../core/contents/client.ts'
import type { Prepared, Span } from '../../core/contents/interface.ts'
import {
  type DirectoryClient,
  headKeyOf,
  masksIn,
  rowKeyOf,
  unlessInDoubt,
} from '../../core/naming/directory/client.ts'
import { unpackedRow, type Written } from '../../core/naming/directory/interface.ts'
import { objectIn } from '../../core/naming/file-objects.ts'
import { decodeFolderMode, folderModePrefix, readFolderModes } from '../../core/naming/folder-modes.ts'
import { type BasicFileStore, type RecordOptions, statOf } from './file-store.ts'
import { type FolderHead, folderHeadOf } from './read-folder-times.ts'
import type { FileSource, FileStat, FolderStat } from './interface.ts'
import { layersOf, unionOf } from './layering.ts'
import { fileNameOf, rowNameOf } from './file-names.ts'
import { isRefusal } from './file-records.ts'
import { decodeRecord, type FileRecord, recordKeyOf } from './rows.ts'
import { type Slot, Slots } from './file-slots.ts'
import type { FileStoreParts } from './uploads.ts'

const rowsPerPage = 256
/** A small file takes eight operations of a transaction. */
const filesPerCommitMax = 15

export interface SeenFile extends FileStat {
  /** When its record or its row was last written. Undefined if only a look-up can tell. */
  readonly changedMs?: number | undefined
  /** All of its names, if it has hard links. */
  readonly links?: readonly string[] | undefined
  /** Its bytes without the holes, or somewhat more. Undefined if it has no holes. */
  readonly dataBytes?: number | undefined
}

export type Seen = SeenFile | FolderStat

export interface SeenPage {
  /** A name has no `stat` if it leads to neither a folder nor a readable file of this system. */
  readonly entries: readonly { readonly name: string; readonly stat: Seen | undefined }[]
  /** True on the last page, if the listing has left out no name. */
  readonly isComplete: boolean
}

export interface SeenPutOptions extends RecordOptions {
  readonly expected: SeenFile | 'absent'
}

/** Names of a folder, each with what it has led to. */
interface Remembered {
  readonly folder: Capability
  readonly stats: ReadonlyMap<string, Seen | undefined>
}

export interface Rechecked {
  readonly head: FolderHead
  /** What a look-up would find now. It leaves out each name whose row has changed, or for which only a look-up can tell. */
  readonly stats: ReadonlyMap<string, Seen | undefined>
  /** True if the folder has no other names than those that were asked for. */
  readonly isComplete: boolean
}

interface SeenRow {
  readonly name: string
  readonly capability: Capability
  readonly version: number
  readonly enteredMs?: number | undefined
  readonly links?: readonly string[] | undefined
}

interface Storing {
  readonly folder: Capability
  readonly file: Parameters<DirectoryClient['storeFiles']>[0][number]
}

export class SeenFiles {
  readonly #store: BasicFileStore
  readonly #parts: FileStoreParts
  /** Files that wait for the same folder share a commit. If that is refused, each is sent alone and gets its own answer. */
  readonly #commits = new Batches<Storing, Written>(filesPerCommitMax, async ({ folder }, gather) => {
    const files = gather().map(({ file }) => file)
    const together = files.length > 1 ? await this.#send(folder, files).catch(unlessInDoubt) : undefined
    return files.map((file) => together ?? this.#send(folder, [file]))
  })

  constructor(store: BasicFileStore, parts: FileStoreParts) {
    this.#store = store
    this.#parts = parts
    store.records.shareChecks()
  }

  /** Undefined where a page would have no `stat`. @throws CardumenError as `Directory.lookup`. */
  async lookUp(folder: Capability, name: string): Promise<Seen | undefined> {
    const path = [rowNameOf(name)]
    const { found } = await this.#parts.directories.connection.read(folder, {}, (client, call) =>
      client.lookup({ path }, call),
    )
    const capability = found?.capabilities[0]
    return found && capability && (await this.#examine(folder, [{ ...found, name, capability }]))[0]
  }

  async *pages(folder: Capability, afterName?: string): AsyncGenerator<SeenPage> {
    const { connection } = this.#parts.directories
    const wanted = { rowsMax: rowsPerPage, columns: false, capabilities: true }
    let after = afterName && rowNameOf(afterName)
    let position: Uint8Array | undefined
    let hasAll = afterName === undefined
    for (;;) {
      const page = await connection.read(folder, {}, (client, call) =>
        client.list({ ...wanted, after, position }, call),
      )
      const rows = page.rows.flatMap((packed): SeenRow[] => {
        const { name, capabilities: [capability] = [], version, enteredMs } = unpackedRow(packed)
        return capability ? [{ name: fileNameOf(name), capability, version, enteredMs, links: packed[9] }] : []
      })
      const stats = await this.#examine(folder, rows)
      hasAll &&= rows.length === page.rows.length
      yield { entries: rows.map(({ name }, at) => ({ name, stat: stats[at] })), isComplete: hasAll && !page.more }
      if (!page.more) return
      after = page.rows.at(-1)?.[0]
      position = page.position
    }
  }

  /**
   * Compares what earlier look-ups have found with the engine's rows, in one request if the engine can. It does not check
   * the capabilities of the folders.
   */
  async recheck(folders: readonly Remembered[]): Promise<Rechecked[]> {
    const { records, member } = this.#store
    const issuer = await records.issuer()
    const ownKeyOf = (folder: Capability, stat: Seen | undefined): string | undefined => {
      const port = stat && Capability.portOf(stat.capability)
      if (stat?.kind === 'file' && port === issuer.port) return recordKeyOf(objectIn(stat.capability))
      const isFolder = stat?.kind === 'folder' && port === Capability.portOf(folder)
      return isFolder ? folderModePrefix + objectIn(stat.capability) : undefined
    }
    const asked = folders.map(({ folder, stats }) => {
      const directory = objectIn(folder)
      const rows = [...stats].flatMap(([name, stat]) => {
        const rowName = attempt(() => rowNameOf(name))
        if (rowName === undefined) return []
        return { name, stat, rowKey: rowKeyOf(directory, rowName), ownKey: ownKeyOf(folder, stat) }
      })
      return { headKey: headKeyOf(directory), rows }
    })
    const keys = asked.flatMap(({ headKey, rows }) => [
      headKey,
      ...rows.flatMap(({ rowKey, ownKey }) => (ownKey === undefined ? rowKey : [rowKey, ownKey])),
    ])
    const [verify, found] = await Promise.all([
      issuer.verifier(),
      member.engine.getMany?.(keys) ?? entriesAt(member.engine, keys),
    ])
    const entries = new Map(found.map((entry) => [entry.key, entry]))
    const renewed = async (stat: Seen, ownKey: string): Promise<Seen | undefined> => {
      const entry = entries.get(ownKey)
      if (stat.kind !== 'file') return { ...stat, mode: entry && decodeFolderMode(entry).mode }
      if (entry === undefined || (await verify(stat.capability).catch(unlessRefused)) === undefined) return undefined
      return { ...seenFileOf({ ...stat, enteredMs: stat.changedMs }, decodeRecord(entry)), links: stat.links }
    }
    return await Promise.all(
      asked.map(async ({ headKey, rows }) => {
        const stats = new Map<string, Seen | undefined>()
        for (const { name, stat, rowKey, ownKey } of rows) {
          if (entries.get(rowKey)?.revision !== stat?.version) continue
          const now = stat && ownKey !== undefined ? await renewed(stat, ownKey) : undefined
          if (now !== undefined || stat === undefined) stats.set(name, now)
        }
        const head = folderHeadOf(entries.get(headKey))
        const present = new Set(rows.map(({ rowKey }) => rowKey).filter((key) => entries.has(key)))
        return { head, stats, isComplete: present.size === head.count }
      }),
    )
  }

  /** Stores a file without a name. */
  async create(source: FileSource, options: RecordOptions): Promise<SeenFile> {
    const { capability, record } = await this.#store.createRecord(source, options)
    return { ...seenFileOf({ name: '', capability, version: 0 }, record), changedMs: undefined }
  }

  /**
   * Like `Files.put`, for a name that the caller has just seen: only the commit checks `expected`. If the contents go to
   * the database, that commit also has the file's record. The source may be read twice.
   */
  async put(
    folder: Capability,
    name: string,
    source: FileSource,
    options: SeenPutOptions,
  ): Promise<Written & { readonly file: SeenFile }> {
    try {
      return await this.#put(folder, name, source, options, true)
    } catch (error) {
      if (!isCardumenError(error, 'operation-unsupported')) throw error
    }
    return await this.#put(folder, name, source, options, false)
  }

  /** Makes a placeholder an ordinary empty file. @throws CardumenError `object-unknown`. */
  async confirmEmpty(placeholder: Capability): Promise<void> {
    const { records } = this.#store
    if (await records.isOwn(placeholder)) await records.change(objectIn(placeholder), { isPlaceholder: undefined })
  }

  /** The bytes of small files by their digests, as far as two requests can fetch them. */
  async readAll(files: readonly FileStat[]): Promise<ReadonlyMap<string, Uint8Array>> {
    if (this.#parts.member.engine.objectStore?.readAll === undefined) return new Map()
    const capabilities = files.map(({ capability }) => capability)
    const opening = await this.#store.records.openMany(capabilities, 'read')
    const permitted = Promise.all(opening.map((record) => record.catch(unlessRefused))).then((records) =>
      records.flatMap((record) => record?.digest ?? []),
    )
    const references = files.flatMap(({ digest, sizeBytes }) => (digest === undefined ? [] : { digest, sizeBytes }))
    const [contents] = await Promise.all([this.#parts.contents.readSmall(references, permitted), permitted])
    this.#store.counts.reads += contents.size
    for (const bytes of contents.values()) this.#store.counts.readBytes += bytes.length
    return contents
  }

  /** The ranges of a file of this system that are not holes, in order. */
  async spansOf({ capability }: FileStat): Promise<Span[]> {
    const { record } = await this.#store.records.open(capability, 'read')
    const spans = await Promise.all(layersOf(record).map((layer) => this.#parts.contents.layers.spansOf(layer)))
    return unionOf(spans.flat())
  }

  async #put(
    folder: Capability,
    name: string,
    source: FileSource,
    options: SeenPutOptions,
    inOneStep: boolean,
  ): ReturnType<SeenFiles['put']> {
    const { expected } = options
    const slots = new Slots(this.#store, this.#store.directoryAt(folder))
    const slot = slots.asSeen(name, expected)
    let prepared: Prepared | undefined
    let written: Written = {}
    const defer = inOneStep ? (rows: Prepared) => (prepared = rows) : undefined
    const { capability, record } = await this.#store.createRecord(source, { ...options, defer }, slot.path)
    const send = async ({ found }: Slot): Promise<number> => {
      const how = found
        ? ({ kind: 'replace', expected: found.version } as const)
        : ({ kind: 'enter', ...masksIn(folder) } as const)
      const rows = prepared && { conditions: prepared.conditions, then: prepared.then }
      written = await this.#commits.add(Capability.toText(folder), {
        folder,
        file: { ...how, name: slot.name, capability, rows },
      })
      if (written.version !== undefined) return written.version
      throw new CardumenError('output-refused', 'The directory has told no version.', { executed: 'unknown' })
    }
    try {
      const version = await slots.enter(slot, capability, options, inOneStep ? send : undefined)
      prepared?.onCommitted?.()
      const { enteredMs } = written
      const file = seenFileOf({ name, capability, version, enteredMs }, record)
      return { ...written, file: { ...file, links: expected === 'absent' ? undefined : expected.links } }
    } catch (error) {
      if (isCardumenError(error) && error.executed === 'no')
        await (prepared === undefined ? this.#store.abandon(objectIn(capability)) : prepared.onRefused?.())
      throw error
    }
  }

  #send(folder: Capability, files: readonly Storing['file'][]): Promise<Written> {
    return this.#parts.directories.connection.change(folder, {}, (client, call) => client.storeFiles(files, call))
  }

  /** The records and the modes share a request. */
  async #examine(folder: Capability, rows: readonly SeenRow[]): Promise<(Seen | undefined)[]> {
    const { records, member } = this.#store
    const { port } = await records.issuer()
    const isFolder = ({ capability }: SeenRow): boolean =>
      Capability.portOf(capability) === Capability.portOf(folder) && objectIn(capability) !== 0
    const files = rows.filter(({ capability }) => Capability.portOf(capability) === port)
    const opening = await records.openMany(files.map(({ capability }) => capability))
    const [found, modes] = await Promise.all([
      Promise.all(opening.map((record) => record.catch(unlessRefused))),
      readFolderModes(
        member.engine,
        rows.filter(isFolder).map(({ capability }) => objectIn(capability)),
      ),
    ])
    const recordOf = new Map(files.map((row, at) => [row, found[at]]))
    return rows.map((row) => {
      const record = recordOf.get(row)
      if (record !== undefined) return seenFileOf(row, record)
      const { name, capability, version, enteredMs } = row
      if (!isFolder(row) || enteredMs === undefined) return undefined
      return { kind: 'folder', name, capability, version, modifiedMs: enteredMs, mode: modes.get(objectIn(capability)) }
    })
  }
}

function seenFileOf({ name, capability, version, enteredMs = 0, links }: SeenRow, record: FileRecord): SeenFile {
  return {
    ...statOf(capability, record),
    name,
    version,
    changedMs: Math.max(enteredMs, record.touchedMs),
    links: links?.map(fileNameOf),
    dataBytes: record.layers?.reduce((sum, layer) => sum + dataBytesOf(layer), 0),
  }
}

function unlessRefused(error: unknown): undefined {
  if (isCardumenError(error) && isRefusal(error)) return undefined
  throw error
}
