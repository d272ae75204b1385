/** Stores the contents of a new file, and commits its record together with a reference to each of them. */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Operation } from '../../platform/engine.ts'
import { encodeIndex } from '../../core/contents/client.ts'
import {
  type ContentReference,
  type FileContents,
  referenceKey,
  type Layer,
  type Prepared,
} from '../../core/contents/interface.ts'
import { failUnchanged } from './access/path-versions.ts'
import { Assembly } from './assembly.ts'
import { copiesDefault, type CreateFileOptions, type FileSource, pieceBytesMax } from './interface.ts'
import { bytesIn, isWhole, type Layering, layersOf, planLayers, rewriting } from './layering.ts'
import { checkNotCancelled, collected } from './file-options.ts'
import { type KnownFile, type Records, unknownFile } from './file-records.ts'
import { contentsOf, encodeRecord, type FileRecord, recordKeyOf } from './rows.ts'
import { type FileStoreParts, Uploads } from './uploads.ts'

interface NewFile {
  readonly key: string
  /** Further operations that are committed with the record. */
  readonly also?: readonly Operation[]
  readonly defer?: ((rows: Prepared) => void) | undefined
  /** The file whose contents it may share. */
  readonly original?: KnownFile | undefined
  /** @param modifiedMs - the time of a source on disk. */
  recordOf(contents: FileContents, modifiedMs?: number): FileRecord
}

export class FileWriter {
  readonly #parts: FileStoreParts
  readonly #records: Records
  readonly #uploads: Uploads
  readonly #counts: { writtenBytes: number }

  constructor(parts: FileStoreParts, records: Records, counts: { writtenBytes: number }) {
    this.#parts = parts
    this.#records = records
    this.#uploads = new Uploads(parts)
    this.#counts = counts
  }

  async write(file: NewFile, source: FileSource, options: CreateFileOptions): Promise<FileRecord> {
    // An expected digest and a resumable upload concern all bytes of the file.
    if (!(source instanceof Assembly) || options.sha256 !== undefined || options.upload !== undefined)
      return await this.#upload(file, source, options)
    const capability = source.parts.some(({ kind }) => kind === 'kept') ? source.original?.capability : undefined
    if (capability === undefined) return await this.#assemble(file, source, options)
    if (!(await this.#records.isOwn(capability))) return await this.#upload(file, source, options)
    const original = await this.#records.open(capability, 'read').catch(failUnchanged)
    source.checkWithin(original.record.sizeBytes)
    return await this.#assemble({ ...file, original }, source, options).catch(failUnchanged)
  }

  /** Commits a record that has only contents of the original. @throws CardumenError `object-unknown`. */
  async share(file: Omit<NewFile, 'recordOf'>, record: FileRecord): Promise<FileRecord> {
    const rows = this.#rowsOf(file, record)
    if (file.defer !== undefined) file.defer(rows)
    else if (!(await this.#parts.member.engine.transact(rows)).succeeded) throw unknownFile()
    return record
  }

  async #assemble(file: NewFile, assembly: Assembly, options: CreateFileOptions): Promise<FileRecord> {
    checkNotCancelled(options)
    const { contents, member } = this.#parts
    const { sizeBytes } = assembly
    const before = file.original?.record
    const plan = await this.#plan(assembly, before, options)
    const { shared, written } = plan
    const id = isWhole(plan, sizeBytes) ? undefined : `${member.crypto.randomBytes(16).toHex()}-layers`
    const recordWith = (layers: readonly Layer[]): FileRecord =>
      file.recordOf(
        id === undefined ? { digest: (layers[0] as Layer).digest, sizeBytes } : { digest: id, sizeBytes, layers },
      )
    const first = written[0]
    const last = written.at(-1)
    if (first === undefined || last === undefined) {
      options.onProgress?.(sizeBytes)
      return await this.share(file, recordWith(shared))
    }
    const indexed = written.length > 1 ? written : []
    const index = encodeIndex(indexed)
    const skippedBytes = sizeBytes - bytesIn(written)
    const layerBytes = bytesIn(written) + index.length
    // A mount repeats a refused version, and would otherwise upload most of it each time.
    if (layerBytes > pieceBytesMax) await this.#uploads.space.admit(layerBytes)
    async function* pieces(): AsyncGenerator<Uint8Array> {
      const { signal } = options
      yield* assembly.piecesIn(written, (range) => contents.read(before as FileRecord, { ...range, signal }))
      yield index
    }
    const place = { start: first.start, end: last.end, indexEntries: indexed.length }
    return await this.#upload(
      { ...file, recordOf: (added) => recordWith([...shared, { ...added, ...place }]) },
      layerBytes <= pieceBytesMax ? await collected(pieces(), layerBytes) : pieces(),
      { ...options, onProgress: (doneBytes) => options.onProgress?.(Math.min(sizeBytes, skippedBytes + doneBytes)) },
    ).catch((error: unknown) => {
      throw shared.length > 0 && isCardumenError(error, 'name-clash') ? unknownFile() : error
    })
  }

  async #plan(assembly: Assembly, original: FileRecord | undefined, options: CreateFileOptions): Promise<Layering> {
    const { contents } = this.#parts
    const { copies = copiesDefault } = options
    // Do not share the bytes of an original that has fewer copies, or whose put did not sync them.
    const isWeaker = original !== undefined && (original.copies < copies || original.isUnsynced === true)
    if (isWeaker) return rewriting(assembly.sizeBytes)
    const layers = original === undefined ? [] : layersOf(original)
    return await planLayers(assembly, layers, (layer) => contents.layers.spansOf(layer))
  }

  #upload(file: NewFile, source: FileSource, options: CreateFileOptions): Promise<FileRecord> {
    const { copies = copiesDefault, durability, sha256: expectedDigest, signal } = options
    return this.#uploads.stage(source, options, async (staged, modifiedMs) => {
      let record: FileRecord | undefined
      const recordOf = (added: ContentReference): FileRecord => (record ??= file.recordOf(added, modifiedMs))
      const rowsOf = (added: ContentReference) => this.#rowsOf(file, recordOf(added), added)
      const committing = { holder: file.key, rowsOf, copies, durability, expectedDigest, signal }
      const mayDefer = file.defer !== undefined && staged instanceof Uint8Array && expectedDigest === undefined
      const prepared = mayDefer ? await this.#parts.contents.prepare(staged, committing) : undefined
      if (mayDefer && prepared !== undefined) {
        file.defer?.(prepared)
        this.#counts.writtenBytes += staged.length
        return record as FileRecord
      }
      const added = await this.#parts.contents.commit(staged, committing)
      this.#counts.writtenBytes += added.sizeBytes
      return recordOf(added)
    })
  }

  /**
   * A shared content gets its new reference only while the original still has one, so no sweep can find it without any.
   * @param added - the content whose hold `Contents.commit` writes.
   */
  #rowsOf(
    { key, original, also = [] }: Omit<NewFile, 'recordOf'>,
    record: FileRecord,
    added?: ContentReference,
  ): Prepared {
    const shared = contentsOf(record).filter(({ digest }) => digest !== added?.digest)
    const source = original === undefined || shared.length === 0 ? undefined : recordKeyOf(original.object)
    const needed = source === undefined ? [] : [source, ...shared.map(({ digest }) => referenceKey(digest, source))]
    return {
      conditions: [{ kind: 'absent', key }, ...needed.map((each) => ({ kind: 'present', key: each }) as const)],
      then: [
        ...shared.map((content) => this.#parts.contents.referenceOfFile(content, key)),
        { kind: 'put', key, value: encodeRecord(record) },
        ...also,
      ],
    }
  }
}
