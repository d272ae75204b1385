/**
 * Turns the source of a file into what the contents can commit: small bytes, or a draft.
 *
 * A draft with a name outlives a failure, and the next upload of that name continues it. A large file on disk is named
 * by its inode, size and times, so that its upload continues only while it is unchanged.
 */
import { CardumenError, invalidOption, isCardumenError } from '../../base/cardumen-error.ts'
import { holdSource } from '../../base/held-source.ts'
import { toUtf8 } from '../../base/text.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { OpenLocalFile } from '../../platform/local-file.ts'
import { type Contents, Draft, type OpenDraft } from '../../core/contents/client.ts'
import type { WaitQueues } from '../../coordination/locks/client.ts'
import type { Directory, DirectoryConnection } from '../../core/naming/directory/client.ts'
import type { Resources } from '../../core/naming/resources/client.ts'
import { isBlob } from './file-data.ts'
import { type CreateFileOptions, type FileSource, pieceBytesMax } from './interface.ts'
import { checkNotCancelled } from './file-options.ts'
import { reclaimSpace, Space } from './upkeep/space.ts'

export interface FileStoreParts {
  readonly member: Member
  readonly contents: Contents
  readonly resources: Resources
  readonly queues: () => WaitQueues
  readonly directories: {
    readonly connection: DirectoryConnection
    directory(capability: Capability): Directory
    root(): Promise<Capability>
  }
  /** Left out in a simulation. */
  readonly openLocalFile?: OpenLocalFile | undefined
}

type Pieces = Iterable<unknown> | AsyncIterable<unknown>
type Commit<Result> = (staged: Uint8Array | OpenDraft, modifiedMs?: number) => Promise<Result>

export class Uploads {
  readonly #parts: FileStoreParts
  readonly space: Space

  constructor(parts: FileStoreParts) {
    this.#parts = parts
    this.space = new Space(parts)
  }

  /** @throws what the source throws; CardumenError `option-invalid`, `cancelled`, `disk-full`, `disk-failed`. */
  async stage<Result>(source: FileSource, options: CreateFileOptions, commit: Commit<Result>): Promise<Result> {
    checkNotCancelled(options)
    if (typeof source === 'string') return await this.stage(toUtf8(source), options, commit)
    if (source instanceof ArrayBuffer) return await this.stage(new Uint8Array(source), options, commit)
    if (source instanceof Uint8Array && source.length <= pieceBytesMax) {
      // A copy, so that the bytes on disk have their digest even if the caller changes them.
      const bytes = new Uint8Array(source)
      await this.space.admit(bytes.length)
      const result = await commit(bytes)
      options.onProgress?.(source.length)
      return result
    }
    if (source instanceof Uint8Array) return await this.#stream((offset) => after([source], offset), options, commit)
    if (typeof source === 'function') {
      const use = { subject: 'What the source of a file returns' }
      return await this.#stream((offset) => holdSource(source(offset), use).source, options, commit)
    }
    if (isPieces(source)) return await this.#stream((offset) => after(source, offset), options, commit)
    if (isBlob(source)) return await this.#stream((offset) => after(source.stream() as Pieces, offset), options, commit)
    if (typeof source?.file === 'string') return await this.#stageFile(source.file, options, commit)
    throw invalidOption(
      'The source of a file',
      typeof source,
      'text, bytes, a Blob, an iterable of bytes, or { file: path }',
    )
  }

  async #stageFile<Result>(path: string, options: CreateFileOptions, commit: Commit<Result>): Promise<Result> {
    const { openLocalFile } = this.#parts
    if (openLocalFile === undefined)
      throw new CardumenError('operation-unsupported', 'A simulated member has no files on disk; pass bytes instead.')
    const file = await openLocalFile(path)
    const send = (upload?: string): Promise<Result> =>
      this.#stream(
        (offset) => file.piecesFrom(offset),
        { ...options, upload },
        (staged) => commit(staged, file.modifiedMs),
      )
    try {
      if ((file.sizeBytes ?? 0) <= pieceBytesMax) return await send()
      // A draft with a name would only be a second copy on the same disk.
      if ((await this.#parts.contents.currentStore()) !== 'disks') return await send()
      return await send(`disk file ${file.version}`).catch((error: unknown) => {
        // Another upload of the same file has taken the draft over.
        if (isCardumenError(error, 'closed') && this.#parts.member.endError === undefined) return send()
        throw error
      })
    } finally {
      await file.close()
    }
  }

  async #stream<Result>(
    piecesFrom: (offset: number) => Pieces,
    options: CreateFileOptions,
    commit: Commit<Result>,
  ): Promise<Result> {
    const { upload, onProgress } = options
    const draft = await this.#parts.contents.openDraft(upload, options.signal)
    try {
      onProgress?.(draft.sizeBytes)
      const pieces = piecesFrom(draft.sizeBytes)
      if (!isPieces(pieces)) throw invalidOption('What the source returns', typeof pieces, 'an iterable of bytes')
      for await (const given of options.signal === undefined ? pieces : this.#untilCancelled(pieces, options)) {
        const piece = checkedPiece(given)
        for (let at = 0; at < piece.length; at += pieceBytesMax) {
          checkNotCancelled(options)
          await this.space.admit(Math.min(pieceBytesMax, piece.length - at))
          await draft.append(piece.subarray(at, at + pieceBytesMax))
          onProgress?.(draft.sizeBytes)
        }
      }
      // A draft on this host's disk reaches a shared store only now.
      if (draft instanceof Draft) await this.space.admit(draft.sizeBytes)
      return await commit(draft)
    } catch (error) {
      // Continuing would not mend a wrong source, and a full disk needs the space.
      const isUseless = isCardumenError(error, 'input-refused') || isCardumenError(error, 'disk-full')
      await (upload === undefined || isUseless ? draft.discard() : draft.close()).catch(() => undefined)
      // Otherwise repeated attempts would fill the disk with deleted parts.
      if (isCardumenError(error, 'disk-full') && draft.sizeBytes > 0) await reclaimSpace(this.#parts)
      throw error
    }
  }

  /** A source that stays silent must not keep a cancelled upload and its draft open. */
  async *#untilCancelled(pieces: Pieces, options: CreateFileOptions): AsyncGenerator<Uint8Array> {
    const source = after(pieces, 0)
    try {
      for (;;) {
        const next = source.next()
        await settlesWithin(this.#parts.member.clock, Infinity, next, options.signal)
        checkNotCancelled(options)
        const step = await next
        if (step.done === true) return
        yield step.value
      }
    } finally {
      // It takes effect only after the source has answered.
      const ending = source.return(undefined).catch(() => undefined)
      await settlesWithin(this.#parts.member.clock, Infinity, ending, options.signal)
    }
  }
}

/** Skips what an earlier attempt has stored. */
async function* after(pieces: Pieces, offset: number): AsyncGenerator<Uint8Array> {
  let left = offset
  for await (const given of pieces) {
    const piece = checkedPiece(given)
    if (piece.length > left) yield piece.subarray(left)
    left = Math.max(0, left - piece.length)
  }
  if (left > 0)
    throw new CardumenError(
      'input-refused',
      `The source is shorter than the ${offset} bytes that this upload has stored.`,
    )
}

function isPieces(value: unknown): value is Pieces {
  return typeof value === 'object' && value !== null && (Symbol.asyncIterator in value || Symbol.iterator in value)
}

function checkedPiece(piece: unknown): Uint8Array {
  if (piece instanceof Uint8Array) return piece
  throw invalidOption('A piece of the source', typeof piece, 'a Uint8Array')
}
