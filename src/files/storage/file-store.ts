/** Files by their capabilities: their records, contents and upkeep. `file-tree.ts` adds paths. */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import type { Signal } from '../../base/signal.ts'
import { engineOutage, isTemporaryFor } from '../../base/temporary-errors.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { Member } from '../../kernel/member.ts'
import { inUseMark } from '../../kernel/ports/server-rows.ts'
import { isDigest } from '../../platform/content-files.ts'
import type { ContentReference, FileContents, Prepared } from '../../core/contents/interface.ts'
import type { Directory } from '../../core/naming/directory/client.ts'
import { DirectoryService } from '../../core/naming/directory/interface.ts'
import { drawObject, filesFeature, objectIn } from '../../core/naming/file-objects.ts'
import { MemoryCache } from './access/caches.ts'
import type { FileHandle, FileTransaction, FileTransactionOptions, OpenFileOptions } from './access/interface.ts'
import { openFile } from './access/open.ts'
import { Pieces } from './access/pieces.ts'
import { transact } from './access/transaction.ts'
import { repairAll } from './copies/repair.ts'
import { FileWriter } from './file-writer.ts'
import {
  type BasicFiles,
  copiesDefault,
  type CopyFileOptions,
  type CreateFileOptions,
  type FileAttributes,
  FileService,
  type FileSource,
  type FileStat,
  type ReadFileOptions,
  type Stat,
} from './interface.ts'
import { collected, rangeOf } from './file-options.ts'
import { Records } from './file-records.ts'
import { attributesAfter, attributesOf, contentsOf, type FileRecord, isKept, recordKeyOf } from './rows.ts'
import { serveFiles } from './server.ts'
import { History } from './upkeep/folder-history.ts'
import { offerUpkeep } from './upkeep/offer-upkeep.ts'
import { setNeedsTrimming } from './upkeep/rows.ts'
import { CountReporter } from './upkeep/file-usage.ts'
import type { FileStoreParts } from './uploads.ts'

const cachedFileBytesMax = 65_536

const cachedBytesMax = 8 * 1_048_576

/** A member asks for the bounds on history to be applied each time that it has written this much. */
const untrimmedBytesMax = 32 * 1_048_576

/** Time for another server to say what kind of object it has. */
const probeMs = 5_000

export interface RecordOptions extends CreateFileOptions {
  /** The earliest time that the record gets, even if this member's clock is behind. */
  readonly touchedMsMin?: number | undefined
  /** See `FileRecord`. */
  readonly isPlaceholder?: boolean | undefined
  /** See `FileRecord`. */
  readonly isKept?: boolean | undefined
  /** May be given the file's rows instead of the engine, and must then commit them. */
  readonly defer?: ((rows: Prepared) => void) | undefined
}

export class BasicFileStore {
  readonly member: Member
  readonly directories: FileStoreParts['directories']
  readonly records: Records
  /** What this member has done since it joined. */
  readonly counts = { reads: 0, readBytes: 0, writes: 0, writtenBytes: 0 }
  /** Called when a background pass has failed. The pass is repeated in any case. */
  onUpkeepFailure: ((duty: string, error: Error) => void) | undefined
  readonly #parts: FileStoreParts
  readonly #reporter: CountReporter
  readonly #writer: FileWriter
  readonly #cached = new MemoryCache(cachedBytesMax)
  #isMarked = false
  #writtenBytesAtRequest = 0
  #pieces: Pieces | undefined
  #serving: Promise<void> | undefined

  constructor(parts: FileStoreParts) {
    this.#parts = parts
    this.member = parts.member
    this.directories = parts.directories
    this.records = new Records(parts.member)
    this.#writer = new FileWriter(parts, this.records, this.counts)
    this.#reporter = new CountReporter(parts.member, this.counts)
    parts.member.onceInUse(filesFeature, () => {
      if (this.#isMarked) return
      this.#isMarked = true
      void offerUpkeep(parts, {
        repair: (_, signal) => repairAll(parts, signal),
        onFailure: (duty, error) => this.onUpkeepFailure?.(duty, error),
      })
    })
  }

  close(): Promise<void> {
    return this.#reporter.close()
  }

  open(files: BasicFiles, path: string, options?: OpenFileOptions): Promise<FileHandle> {
    const { member, contents, queues } = this.#parts
    const pieces = (this.#pieces ??= new Pieces(member, contents.cache, (capability) => this.ensureServed(capability)))
    return openFile({ member, pieces, queues }, files, path, options)
  }

  transaction<Result>(
    files: BasicFiles,
    work: (files: FileTransaction) => Promise<Result> | Result,
    options?: FileTransactionOptions,
  ): Promise<Result> {
    return transact(this.member, files, work, options)
  }

  historyOf(root: Directory): History {
    return new History(this.#parts, root)
  }

  directoryAt(capability: Capability): Directory {
    return this.directories.directory(capability)
  }

  /** Makes sure that a member answers calls with this capability. False if it does not name a file of this system. */
  async ensureServed(capability: Capability): Promise<boolean> {
    if (!(await this.records.isOwn(capability))) return false
    await (this.#serving ??= serveFiles(this, capability).finally(() => {
      this.#serving = undefined
    }))
    return true
  }

  async isOwnFolder(capability: Capability): Promise<boolean> {
    const root = await this.directories.root()
    return Capability.portOf(capability) === Capability.portOf(root) && objectIn(capability) !== 0
  }

  /**
   * An object that refuses the capability, or the operations of files and folders, is `other`.
   * @throws CardumenError if its server does not answer, since it could then be anything.
   */
  async kindOf(capability: Capability): Promise<Stat['kind']> {
    if (await this.records.isOwn(capability)) return 'file'
    if (await this.isOwnFolder(capability)) return 'folder'
    if (await this.#parts.resources.isResource(capability)) return 'other'
    const once = { timeoutMs: probeMs, semantics: 'at-most-once' } as const
    const { member } = this
    // A file that is gone is still a file, and a closed folder a folder, so that reading them reports what is wrong.
    if (await isAnswered(member.open(FileService, capability).stat(undefined, once), 'object-unknown')) return 'file'
    const page = { rowsMax: 1, columns: false, capabilities: false }
    const listing = member.open(DirectoryService, capability).list(page, once)
    return (await isAnswered(listing, 'access-refused')) ? 'folder' : 'other'
  }

  async create(source: FileSource, options: RecordOptions, path?: string): Promise<FileStat> {
    const { capability, record } = await this.createRecord(source, options, path)
    return statOf(capability, record)
  }

  async createRecord(
    source: FileSource,
    options: RecordOptions,
    path?: string,
  ): Promise<{ readonly capability: Capability; readonly record: FileRecord }> {
    const { copies = copiesDefault, durability = 'synced', touchedMsMin = 0, defer } = options
    const issuer = await this.records.issuer()
    const object = drawObject(this.member.random)
    const mayLookKept = options.isKept === true || (path === undefined && options.lineage === undefined)
    const recordOf = (contents: FileContents, modifiedMs?: number): FileRecord => {
      const nowMs = this.member.clock.wallMs()
      return {
        ...contents,
        ...timesAt(Math.max(nowMs, touchedMsMin)),
        modifiedMs: options.modifiedMs ?? modifiedMs ?? nowMs,
        copies,
        path,
        ...attributesOf(options),
        lineage: options.lineage,
        ...(options.isPlaceholder === true && { isPlaceholder: true }),
        ...(mayLookKept && { isKept: options.isKept === true }),
        ...(durability !== 'synced' && { isUnsynced: true }),
      }
    }
    const commit = this.#isMarked ? { defer } : { also: [inUseMark(filesFeature)] }
    const record = await this.#writer.write({ key: recordKeyOf(object), recordOf, ...commit }, source, options)
    this.counts.writes++
    if (this.counts.writtenBytes - this.#writtenBytesAtRequest >= untrimmedBytesMax) await this.#requestTrimming()
    return { capability: issuer.mintNew(object), record }
  }

  async #requestTrimming(): Promise<void> {
    this.#writtenBytesAtRequest = this.counts.writtenBytes
    await setNeedsTrimming(this.member.engine, true).catch(
      reportAs(this.member, 'ask for the bounds on history', [...engineOutage, 'disk-full']),
    )
  }

  /** A file of this system shares its contents with the copy. */
  async copy(original: Capability, path: string, changes: CopyFileOptions): Promise<FileStat> {
    if (!(await this.records.isOwn(original))) {
      const stat = await this.stat(original)
      const { modifiedMs = stat.modifiedMs, isExecutable, mode } = changes
      return await this.create(this.streamUnchanged(stat, {}), { modifiedMs, isExecutable, mode }, path)
    }
    const { clock, random } = this.member
    const known = await this.records.open(original, 'read')
    const { modifiedMs = known.record.modifiedMs } = changes
    const { mode, isExecutable } = attributesAfter(known.record, changes)
    const record = {
      ...known.record,
      ...timesAt(clock.wallMs()),
      path,
      modifiedMs,
      mode,
      isExecutable,
      lineage: undefined,
      isPlaceholder: undefined,
      isKept: undefined,
    }
    const object = drawObject(random)
    await this.#writer.share({ key: recordKeyOf(object), original: known }, record)
    return statOf((await this.records.issuer()).mintNew(object), record)
  }

  /** Removes the record of a file that was never handed out. If that fails, the collector does it. */
  async abandon(object: number): Promise<void> {
    await this.records.destroy(object).catch(reportAs(this.member, 'remove the record of an unused file', engineOutage))
  }

  async stat(capability: Capability): Promise<FileStat> {
    if (await this.records.isOwn(capability))
      return statOf(capability, (await this.records.open(capability, 'stat')).record)
    const { sizeBytes, modifiedMs } = await this.member.open(FileService, capability).stat()
    // Caches are keyed by digest, so a server that claimed another file's digest could replace that file's bytes.
    return statOf(capability, { sizeBytes, modifiedMs, digest: undefined, copies: 1 })
  }

  /** The other methods report the identifier of a file with layers as its digest. This replaces it with the SHA-256. */
  async hashed(stat: FileStat, signal?: Signal): Promise<FileStat> {
    if (stat.digest === undefined || isDigest(stat.digest)) return stat
    const object = objectIn(stat.capability)
    const record = await this.records.read(object)
    return { ...stat, digest: record && (await this.sha256Of(object, record, signal)) }
  }

  /**
   * The SHA-256 of a file. If the file has layers, the first call reads all of it. Returns undefined if its bytes are
   * lost, so that `stat` and listings still work.
   */
  async sha256Of(object: number, record: FileRecord, signal?: Signal): Promise<string | undefined> {
    if (record.layers === undefined) return record.digest
    if (record.sha256 !== undefined) return record.sha256
    const { contents } = this.#parts
    const compute = async (): Promise<string> => {
      const hash = contents.files.newHash()
      for await (const piece of contents.read(record, { signal })) hash.update(piece)
      const sha256 = hash.digest()
      await this.records
        .change(object, { sha256 })
        .catch(recoverWith(undefined, 'object-unknown'))
        .catch(reportAs(this.member, 'remember the SHA-256 of a file', engineOutage))
      return sha256
    }
    return await compute().catch(recoverWith(undefined, 'content-missing', 'disk-failed', 'store-failed'))
  }

  /** The contents that hold a file's bytes. @param stat - from `Files.withoutHashing`. */
  async contentsOf({ capability, digest, sizeBytes }: FileStat): Promise<ContentReference[]> {
    if (isDigest(digest)) return [{ digest, sizeBytes }]
    const record = digest === undefined ? undefined : await this.records.read(objectIn(capability))
    return record === undefined ? [] : contentsOf(record)
  }

  /** Like `stat`, for many files. All must belong to this system. */
  async statMany(capabilities: readonly Capability[]): Promise<Promise<FileStat>[]> {
    const records = await this.records.openMany(capabilities)
    return records.map(async (record, at) => statOf(capabilities[at] as Capability, await record))
  }

  async read(capability: Capability, options: ReadFileOptions): Promise<Uint8Array> {
    if (!(await this.records.isOwn(capability))) {
      const range = rangeOf((await this.stat(capability)).sizeBytes, options)
      return await collected(this.stream(capability, { ...options, ...range }), range.sizeBytes)
    }
    const { record } = await this.records.open(capability, 'read')
    const { offset, sizeBytes } = rangeOf(record.sizeBytes, options)
    if (record.sizeBytes > cachedFileBytesMax || record.layers !== undefined)
      return await collected(this.piecesOf(record, options), sizeBytes)
    const name = { digest: record.digest, offset: 0, sizeBytes: record.sizeBytes }
    let bytes = this.#cached.get(name)
    if (bytes === undefined) {
      bytes = await this.#parts.contents.readAll(record, options.signal)
      this.#cached.set(name, bytes)
    }
    this.counts.reads++
    this.counts.readBytes += sizeBytes
    return new Uint8Array(bytes.subarray(offset, offset + sizeBytes))
  }

  async *stream(capability: Capability, options: ReadFileOptions): AsyncGenerator<Uint8Array> {
    if (await this.records.isOwn(capability))
      return yield* this.piecesOf((await this.records.open(capability, 'read')).record, options)
    const { offset, sizeBytes, signal } = options
    yield* this.member
      .open(FileService, capability)
      .read({ offset, sizeBytes }, { timeoutMs: Infinity, ...(signal && { signal }) })
  }

  /** Like `stream`, but fails at the end if another server has changed the file since `seen`. */
  async *streamUnchanged(seen: FileStat, options: ReadFileOptions): AsyncGenerator<Uint8Array> {
    yield* this.stream(seen.capability, options)
    if (await this.records.isOwn(seen.capability)) return
    const { sizeBytes, modifiedMs } = await this.stat(seen.capability)
    if (sizeBytes !== seen.sizeBytes || modifiedMs !== seen.modifiedMs)
      throw new CardumenError('output-refused', 'The original file has changed on its server; start again.')
  }

  /** Reads a file's bytes. The caller must have checked the capability. */
  async *piecesOf(record: FileRecord, options: ReadFileOptions): AsyncGenerator<Uint8Array> {
    this.counts.reads++
    for await (const piece of this.#parts.contents.read(record, { ...options, mayCache: true })) {
      this.counts.readBytes += piece.length
      yield piece
    }
  }

  /**
   * Call this before a file gets a name, so that no pass of the collector deletes it. True if it needs `release`.
   * @throws as `Records.open`.
   */
  async revive(capability: Capability): Promise<boolean> {
    if (!(await this.records.isOwn(capability))) return false
    const { object, record } = await this.records.open(capability, 'link')
    await this.records.touch(object)
    return isKept(record)
  }

  /** Call this once a kept file has a name. From then on, it lives as long as something names it. */
  async release(capability: Capability): Promise<void> {
    await this.records
      .change(objectIn(capability), { isKept: false })
      .catch(recoverWith(undefined, 'object-unknown'))
      .catch(reportAs(this.member, 'leave a file to its path', engineOutage))
  }
}

export function statOf(
  capability: Capability,
  facts: Pick<FileStat, 'sizeBytes' | 'digest' | 'modifiedMs' | 'copies' | 'lineage'> & FileAttributes,
): FileStat {
  const { sizeBytes, digest, modifiedMs, copies } = facts
  return {
    kind: 'file',
    name: '',
    capability,
    version: 0,
    sizeBytes,
    digest,
    modifiedMs,
    copies,
    ...attributesOf(facts),
    ...(facts.lineage !== undefined && { lineage: facts.lineage }),
  }
}

function timesAt(nowMs: number): Pick<FileRecord, 'createdMs' | 'touchedMs' | 'condemnedMs'> {
  return { createdMs: nowMs, touchedMs: nowMs, condemnedMs: undefined }
}

/** Errors that say nothing about the object are thrown. @param expected - an error that counts as an answer. */
async function isAnswered(call: Promise<unknown>, expected: ErrorCode): Promise<boolean> {
  try {
    await call
    return true
  } catch (error) {
    if (!isCardumenError(error) || error.code === 'closed' || isTemporaryFor('file', error)) throw error
    return error.code === expected
  }
}
