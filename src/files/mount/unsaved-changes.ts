/**
 * Changes to a file that are not stored yet. They lie over a *base*: a stored version, or earlier changes.
 *
 * Each change is a record in a local journal before its program gets the answer, so another process can continue after a kill.
 * A record has its kind (1 byte), an offset and a time (8 each), the length of its body (4), and the body.
 */
import { concatBytes } from '../../base/bytes.ts'
import { fromUtf8Lenient, toUtf8 } from '../../base/text.ts'
import type { Part } from '../storage/client.ts'
import { pieceBytesMax } from '../storage/interface.ts'
import type { Journal, Sessions } from './interface.ts'

const kinds = { facts: 1, write: 2, append: 3, truncate: 4 } as const
const headBytes = 21
/** A larger body is not worth copying to save a system call. */
const joinedBytesMax = 4_096

/** Names one set of changes. A writer stores its sets in the order of their numbers. */
export type Stamp = readonly [writer: string, number: number]

/** The version that a put was about to replace: its row, its lineage, and the newest stamp in that. */
export interface Attempt {
  readonly name: string
  readonly version: number
  readonly file: string
  readonly lastStamp: Stamp | undefined
}

export interface Facts {
  readonly stamp: Stamp
  /** Only for messages. */
  readonly path: string
  readonly sinceMs: number
  /** The folder's capability and the stored version, as text. */
  readonly folder: string
  readonly stored: string
  readonly name: string
  readonly baseBytes: number
  readonly mode?: number
  readonly modifiedMs?: number
  /** Set if the changes were made under a lock, so they may depend on all of the base. */
  readonly isLocked?: boolean
  /** Set if an `open` with O_TRUNC has emptied the file. */
  readonly isEmptiedAtOpen?: boolean
  /** Set if the base was merged after these changes began: the last version before the merge, as text. */
  readonly seen?: string
  /** The programs that made the changes. */
  readonly authors?: readonly Sessions[]
  /** Set when the changes are sealed; see `write-order.ts`. */
  readonly cut?: number
  /** Set if an earlier change of their program has become a conflict. They may then only add bytes. */
  readonly isHeldBack?: boolean
  /** Set while a put may have taken effect. */
  readonly attempt?: Attempt | null
  /** The address of the only member that may store them: once it has ended, another host may have their lock or program. */
  readonly holder?: string
}

export interface Range {
  readonly offset: number
  readonly sizeBytes: number
}

/** Written bytes, which begin at `at` in the journal. */
interface Extent extends Range {
  readonly at: number
}

type Span = (Range & { readonly kind: 'kept' | 'zeros' }) | (Extent & { readonly kind: 'new' })

export class Changes {
  /** Set once storing has begun. Later changes belong to the next set. */
  isSealed = false
  /** The places of their first and last change among all of the mount's. Both are 0 after a recovery. */
  firstChange = 0
  lastChange = 0
  readonly #journal: Journal
  readonly #closing = Promise.withResolvers<void>()
  #journalBytes = 0
  #facts: Facts | undefined
  /** In order, and without overlaps. */
  #extents: Extent[] = []
  #sizeBytes = 0
  #keptBytes = 0
  #writtenBytes = 0
  /** The size that the last truncation has set. */
  #truncatedBytes = 0
  #modifiedMs: number | undefined
  #isAppend = true
  #isUnlinked = false

  static create(journal: Journal, facts: Facts): Changes {
    const changes = new Changes(journal)
    try {
      changes.note(facts)
    } catch (error) {
      changes.discard()
      throw error
    }
    return changes
  }

  /** Reads a journal, without a last record that is cut short. Returns undefined if no record is complete. */
  static read(journal: Journal): Changes | undefined {
    const changes = new Changes(journal)
    changes.isSealed = true
    changes.#replay()
    if (changes.#facts !== undefined) return changes
    changes.close()
    return undefined
  }

  private constructor(journal: Journal) {
    this.#journal = journal
  }

  get facts(): Facts {
    return this.#facts as Facts
  }

  get closed(): Promise<void> {
    return this.#closing.promise
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** How much of the base no truncation has removed. */
  get keptBytes(): number {
    return this.#keptBytes
  }

  /** Bytes that were written twice count once. */
  get writtenBytes(): number {
    return this.#writtenBytes
  }

  /** Undefined if the changes leave the file's time alone. */
  get modifiedMs(): number | undefined {
    return this.#modifiedMs
  }

  /** True if all writes had O_APPEND, so that they fit any base. */
  get isAppend(): boolean {
    return this.#isAppend
  }

  get keepsBase(): boolean {
    return Math.min(this.#keptBytes, this.#extents[0]?.offset ?? Infinity) === this.facts.baseBytes
  }

  /** @param offset - undefined to append. */
  write(offset: number | undefined, bytes: Uint8Array, nowMs: number): void {
    if (offset === undefined) return this.#record(kinds.append, 0, nowMs, bytes)
    const [first] = this.#isUnlinked ? this.#spans(offset, offset + bytes.length) : []
    // A scratch file without a name is never stored, so its journal must not grow with each overwrite.
    if (first?.kind === 'new' && first.sizeBytes === bytes.length) this.#journal.write(first.at, bytes)
    else this.#record(kinds.write, offset, nowMs, bytes)
  }

  truncate(sizeBytes: number, nowMs: number): void {
    this.#record(kinds.truncate, sizeBytes, nowMs, new Uint8Array(0))
  }

  /** Records new facts. `baseBytes` may change only if all writes are appends, which then move to the new end. */
  note(facts: Partial<Facts>): void {
    this.#record(kinds.facts, 0, 0, toUtf8(JSON.stringify(facts)))
    this.#applyFacts(facts)
  }

  /** Copies the written bytes from `offset` on into `target`. Returns the ranges that the base must supply. */
  readInto(target: Uint8Array, offset: number): Range[] {
    const kept: Range[] = []
    for (const span of this.#spans(offset, offset + target.length)) {
      if (span.kind === 'new') this.#journal.read(span.at, target.subarray(span.offset - offset, endOf(span) - offset))
      if (span.kind === 'kept') kept.push(span)
    }
    return kept
  }

  /** Writes that adjoin count as one. */
  writtenRanges(): Range[] {
    const ranges: { offset: number; sizeBytes: number }[] = []
    for (const { offset, sizeBytes } of this.#extents) {
      const last = ranges.at(-1)
      if (last !== undefined && endOf(last) === offset) last.sizeBytes += sizeBytes
      else ranges.push({ offset, sizeBytes })
    }
    return ranges
  }

  /** The parts of the version that results if the changes are made to a file of this size. */
  partsOver(originalBytes: number): Part[] {
    const { baseBytes } = this.facts
    const shiftBytes = this.#isAppend ? originalBytes - baseBytes : 0
    const keptBytes = this.#keptBytes < baseBytes ? Math.min(this.#keptBytes, originalBytes) : originalBytes
    const parts: Part[] = []
    let offset = 0
    for (const range of this.writtenRanges()) {
      parts.push(...gapOf(offset, range.offset + shiftBytes, keptBytes))
      parts.push({ kind: 'new', sizeBytes: range.sizeBytes, pieces: () => this.#piecesOf(range) })
      offset = endOf(range) + shiftBytes
    }
    parts.push(...gapOf(offset, Math.max(keptBytes, offset, this.#truncatedBytes), keptBytes))
    return parts
  }

  /** Cuts the journal after its last complete record, so that more can follow. */
  dropTornRecord(): void {
    this.#journal.truncate(this.#journalBytes)
  }

  sync(): void {
    this.#journal.sync()
  }

  /** Removes the journal's name. This process can still read the changes, but no other will take them over. */
  unlink(): void {
    this.#isUnlinked = true
    this.#journal.unlink()
  }

  discard(): void {
    this.unlink()
    this.close()
  }

  close(): void {
    this.#closing.resolve(this.#journal.close())
  }

  #record(kind: number, offset: number, nowMs: number, body: Uint8Array): void {
    const bytes = new Uint8Array(headBytes)
    const head = new DataView(bytes.buffer)
    head.setUint8(0, kind)
    head.setFloat64(1, offset, true)
    head.setFloat64(9, nowMs, true)
    head.setUint32(17, body.length, true)
    try {
      const isJoined = body.length <= joinedBytesMax
      this.#journal.write(this.#journalBytes, isJoined ? concatBytes([bytes, body]) : bytes)
      if (!isJoined) this.#journal.write(this.#journalBytes + headBytes, body)
    } catch (error) {
      this.dropTornRecord()
      throw error
    }
    this.#apply(head)
  }

  #replay(): void {
    const journalBytes = this.#journal.sizeBytes()
    const bytes = new Uint8Array(headBytes)
    const head = new DataView(bytes.buffer)
    while (this.#journal.read(this.#journalBytes, bytes) === headBytes) {
      const at = this.#journalBytes + headBytes
      const bodyBytes = head.getUint32(17, true)
      // A power cut can leave zeros at the end.
      if (bytes[0] === 0 || at + bodyBytes > journalBytes) return
      this.#apply(head)
      if (bytes[0] !== kinds.facts) continue
      const body = new Uint8Array(bodyBytes)
      this.#journal.read(at, body)
      this.#applyFacts(JSON.parse(fromUtf8Lenient(body)) as Partial<Facts>)
    }
  }

  #apply(head: DataView): void {
    const kind = head.getUint8(0)
    const offset = kind === kinds.append ? this.#sizeBytes : head.getFloat64(1, true)
    const extent = { offset, sizeBytes: head.getUint32(17, true), at: this.#journalBytes + headBytes }
    this.#journalBytes = extent.at + extent.sizeBytes
    if (kind === kinds.facts) return
    this.#modifiedMs = head.getFloat64(9, true)
    if (kind === kinds.truncate) {
      this.#isAppend &&= offset === this.#sizeBytes
      this.#replace(offset, Infinity, [])
      this.#keptBytes = Math.min(this.#keptBytes, offset)
      this.#sizeBytes = offset
      if (!this.#isAppend) this.#truncatedBytes = offset
    } else if (extent.sizeBytes > 0) {
      this.#isAppend &&= kind === kinds.append
      this.#replace(offset, endOf(extent), [extent])
      this.#sizeBytes = Math.max(this.#sizeBytes, endOf(extent))
    }
  }

  #applyFacts(facts: Partial<Facts>): void {
    this.#facts = { ...this.facts, ...facts }
    this.#modifiedMs = facts.modifiedMs ?? this.#modifiedMs
    if (facts.baseBytes === undefined) return
    const shiftBytes = facts.baseBytes - this.#keptBytes
    this.#extents = this.#extents.map((extent) => ({ ...extent, offset: extent.offset + shiftBytes }))
    this.#keptBytes += shiftBytes
    this.#sizeBytes += shiftBytes
  }

  #replace(start: number, end: number, added: readonly Extent[]): void {
    const from = this.#firstEndingAfter(start)
    const until = this.#firstEndingAfter(end)
    const before = clipped(this.#extents[from], 0, start)
    const after = clipped(this.#extents[until], end, Infinity)
    const inserted = [...before, ...added, ...after]
    for (const { sizeBytes } of this.#extents.splice(from, until + 1 - from, ...inserted))
      this.#writtenBytes -= sizeBytes
    for (const { sizeBytes } of inserted) this.#writtenBytes += sizeBytes
  }

  #firstEndingAfter(offset: number): number {
    let low = 0
    let high = this.#extents.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if (endOf(this.#extents[middle] as Extent) > offset) high = middle
      else low = middle + 1
    }
    return low
  }

  *#spans(start: number, end: number): Generator<Span> {
    let offset = start
    for (let index = this.#firstEndingAfter(start); ; index++) {
      const [extent] = clipped(this.#extents[index], start, end)
      yield* gapOf(offset, extent?.offset ?? end, this.#keptBytes)
      if (extent === undefined) return
      yield { kind: 'new', ...extent }
      offset = endOf(extent)
    }
  }

  *#piecesOf(range: Range): Generator<Uint8Array> {
    const buffer = new Uint8Array(Math.min(range.sizeBytes, pieceBytesMax))
    for (let { offset } = range; offset < endOf(range); offset += buffer.length) {
      const piece = buffer.subarray(0, endOf(range) - offset)
      this.readInto(piece, offset)
      yield piece
    }
  }
}

export function endOf({ offset, sizeBytes }: Range): number {
  return offset + sizeBytes
}

/** The part of an extent between two offsets, if there is one. */
function clipped(extent: Extent | undefined, start: number, end: number): Extent[] {
  if (extent === undefined) return []
  const offset = Math.max(extent.offset, start)
  const sizeBytes = Math.min(endOf(extent), end) - offset
  return sizeBytes > 0 ? [{ offset, sizeBytes, at: extent.at + offset - extent.offset }] : []
}

/** A range that was not written has the bytes of the base as far as that is kept, and then zeros. */
function* gapOf(start: number, end: number, keptBytes: number): Generator<Part & Span> {
  const border = Math.min(end, Math.max(start, keptBytes))
  if (start < border) yield { kind: 'kept', offset: start, sizeBytes: border - start }
  if (border < end) yield { kind: 'zeros', offset: border, sizeBytes: end - border }
}
