/**
 * An uncommitted version of a file: a list of pieces, each a range of the original or bytes that were added. The
 * original is only read when the version is read or committed, so it may be of any size.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkCount } from '../../base/option-checks.ts'
import { toUtf8 } from '../../base/text.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { Assembly, type Part } from './assembly.ts'
import { editBytesMax, type FileEdit, type FileSource, type FileStat, type ReadFileOptions } from './interface.ts'
import { checkRead, collected, type Range, rangeOf } from './file-options.ts'

type Piece = Uint8Array | Range
type CommitOptions = NonNullable<Parameters<FileEdit['commit']>[0]>

export interface Original {
  /** Undefined for a version that starts empty. */
  readonly capability: Capability | undefined
  readonly sizeBytes: number
  stream(options: ReadFileOptions): AsyncIterable<Uint8Array>
  commit(source: FileSource, options: CommitOptions): Promise<FileStat>
}

export class Edit implements FileEdit {
  readonly #original: Original
  /** Replaced by each change, so that a read or commit in progress sees one state. */
  #pieces: readonly Piece[]
  #sizeBytes: number
  #addedBytes = 0

  constructor(original: Original) {
    this.#original = original
    this.#sizeBytes = original.sizeBytes
    this.#pieces = [{ offset: 0, sizeBytes: original.sizeBytes }]
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  modify(offset: number, given: Uint8Array | string): void {
    const bytes = copyOf(given)
    this.#splice(offset, Math.max(0, Math.min(bytes.length, this.#sizeBytes - offset)), bytes)
  }

  insert(offset: number, given: Uint8Array | string): void {
    this.#splice(offset, 0, copyOf(given))
  }

  delete(offset: number, sizeBytes: number): void {
    checkCount('sizeBytes', sizeBytes)
    this.#splice(offset, sizeBytes, new Uint8Array(0))
  }

  async read(options: ReadFileOptions = {}): Promise<Uint8Array> {
    checkRead(options)
    const { offset, sizeBytes } = rangeOf(this.#sizeBytes, options)
    return await collected(this.#assembly(slice(this.#pieces, offset, offset + sizeBytes), options), sizeBytes)
  }

  commit(options: CommitOptions = {}): Promise<FileStat> {
    return this.#original.commit(this.#assembly(this.#pieces, options), options)
  }

  #splice(offset: number, removedBytes: number, added: Uint8Array): void {
    checkCount('offset', offset)
    const end = offset + removedBytes
    if (end > this.#sizeBytes)
      throw new CardumenError('out-of-bounds', `The version has ${this.#sizeBytes} bytes, so it has no offset ${end}.`)
    // Pieces that were cut still hold all of their memory, so nothing is subtracted.
    if (this.#addedBytes + added.length > editBytesMax)
      throw new CardumenError(
        'too-large',
        `At most ${editBytesMax} bytes can be added to one version; commit it first.`,
      )
    this.#pieces = [...slice(this.#pieces, 0, offset), added, ...slice(this.#pieces, end, Infinity)]
    this.#addedBytes += added.length
    this.#sizeBytes += added.length - removedBytes
  }

  #assembly(pieces: readonly Piece[], { signal }: ReadFileOptions): Assembly {
    const { capability } = this.#original
    const stream = (range: ReadFileOptions) => this.#original.stream({ ...range, signal })
    return new Assembly(capability && { capability, stream }, pieces.map(partOf))
  }
}

function partOf(piece: Piece): Part {
  return piece instanceof Uint8Array
    ? { kind: 'new', sizeBytes: piece.length, pieces: () => [piece] }
    : { kind: 'kept', ...piece }
}

function slice(pieces: readonly Piece[], start: number, end: number): Piece[] {
  const sliced: Piece[] = []
  let at = 0
  for (const piece of pieces) {
    const isAdded = piece instanceof Uint8Array
    const sizeBytes = isAdded ? piece.length : piece.sizeBytes
    const from = Math.max(0, start - at)
    const to = Math.min(sizeBytes, end - at)
    at += sizeBytes
    if (from >= to) continue
    if (to - from === sizeBytes) sliced.push(piece)
    else sliced.push(isAdded ? piece.subarray(from, to) : { offset: piece.offset + from, sizeBytes: to - from })
  }
  return sliced
}

function copyOf(given: Uint8Array | string): Uint8Array {
  if (typeof given === 'string') return toUtf8(given)
  if (given instanceof Uint8Array) return new Uint8Array(given)
  throw new CardumenError('option-invalid', 'The contents of a change must be a text or a Uint8Array.')
}
