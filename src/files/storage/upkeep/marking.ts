/**
 * Finds the files that the system names.
 *
 * The roots are all rows of the engine outside the directory, the runs, and the large values that they hold. A directory counts
 * only if a root or another directory that counts names it, so cycles do not keep themselves. Pages are read at different
 * moments, and a capability may move from a row that was not read yet into one that was. So a watch runs from before the
 * first page, and everything that is written meanwhile is a root too. `run-mentions.ts` shows that watch the runs.
 */
import { fromBase64Url, toBase64Url } from '../../../base/base64url.ts'
import { concatBytes, fromHex } from '../../../base/bytes.ts'
import { CardumenError, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { type Port, revision } from '../../../base/identifiers.ts'
import { forwardAbort, type Signal, signalSource } from '../../../base/signal.ts'
import { toUtf8 } from '../../../base/text.ts'
import { objectStart } from '../../../kernel/capabilities/capability.ts'
import { asRead, newerRow } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Entry } from '../../../platform/engine.ts'
import { keyedRunsPrefix } from '../../../run-store/keyed-runs/run-key-layout.ts'
import { runMentionsKey } from '../../../platform/run-mentions.ts'
import { type Contents, holderExists } from '../../../core/contents/client.ts'
import { decodeReference, type ReferenceRow, referenceKey, referencePrefix } from '../../../core/contents/interface.ts'
import {
  decodeRemovedRow,
  headKeyOf,
  type RemovedRow,
  removedPrefix,
  rowsPrefix,
  rowsPrefixOf,
} from '../../../core/naming/directory/client.ts'
import { directoryIdentity, rootObject } from '../../../core/naming/directory/interface.ts'
import { filesIdentity } from '../interface.ts'
import { recordPrefix } from '../rows.ts'
import { ObjectMarks } from './object-marks.ts'
import { notePlain, plainPrefix, withoutPlain } from './plain-values.ts'
import { currentRevision } from './rows.ts'
import { Scanner } from '../../../core/store/scanner.ts'
import { beginsWith, hasUserValues, isEncrypted, mentioningStart } from '../../../platform/encryption.ts'

/** Version, port and object of a capability. */
const mentionBytes = objectStart + 16
/** The same in base64. Pieces of a value must overlap by this much. */
const mentionCharacters = (mentionBytes / 3) * 4

export interface UpkeepParts {
  readonly member: Member
  readonly contents: Contents
}

interface RootOptions {
  /** Notes in the engine which roots mention nothing, so that later passes need not read them. */
  readonly takesNotes?: boolean
  /** The marks may lead to the deletion of a file. */
  readonly mayDelete?: boolean
}

/** Marks: only a removed row leads to the object; or the system names it, plus 1 for each further mention. */
const removed = 1
const named = 2
const markMax = 255
type Level = typeof removed | typeof named

/** Where the holder begins in the key of a reference, after `content/`, a SHA-256 in hexadecimal, `/`. */
const holderStart = referenceKey('0'.repeat(64), '').length

export class Marking {
  /** Every later write is seen by the watch. */
  readonly fromRevision: number
  readonly #parts: UpkeepParts
  readonly #signal: Signal | undefined
  readonly #scanner: Scanner
  readonly #mentions: { readonly files: Mentions; readonly directories: Mentions }
  readonly #files = new ObjectMarks()
  readonly #directories = new ObjectMarks()
  readonly #unreadDirectories: Record<Level, number[]> = { [removed]: [], [named]: [] }
  /** Keys of references. */
  readonly #unreadValues = new Set<string>()
  readonly #watching = signalSource()
  #takesNotes = false
  #watchedRevision: number
  #watchFailure: { readonly error: unknown } | undefined
  #onWatched: (() => void) | undefined

  /** Close the result. */
  static async begin(parts: UpkeepParts, signal: Signal | undefined): Promise<Marking> {
    const { member } = parts
    const files = new Mentions((await member.issuer(filesIdentity)).port)
    const directories = new Mentions((await member.issuer(directoryIdentity)).port)
    return new Marking(parts, { files, directories }, await currentRevision(member.engine), signal)
  }

  private constructor(
    parts: UpkeepParts,
    mentions: { readonly files: Mentions; readonly directories: Mentions },
    fromRevision: number,
    signal: Signal | undefined,
  ) {
    this.#parts = parts
    this.#mentions = mentions
    this.#signal = signal
    this.#scanner = new Scanner(parts.member, signal)
    this.fromRevision = fromRevision
    this.#watchedRevision = fromRevision
    forwardAbort(signal, this.#watching)
    void this.#watch()
  }

  readonly close = (): void => this.#watching.abort()

  /** How often rows and values mention the file, up to 254. Rows that were written meanwhile may count twice. */
  mentionsOf(file: number): number {
    return Math.max(0, this.#files.get(file) - removed)
  }

  /** Whether only `undelete` could lead to the file. */
  isRemoved(file: number): boolean {
    return this.#files.get(file) === removed
  }

  /** Reads only what has a path. */
  async markTree(): Promise<void> {
    this.#onDirectory(rootObject, named)
    await this.#readOn()
  }

  /**
   * Reads all roots, and what they lead to.
   * @throws CardumenError `content-missing` and others: the marks are incomplete then.
   */
  async markNamed({ takesNotes = false, mayDelete = false }: RootOptions = {}): Promise<void> {
    this.#takesNotes = takesNotes
    this.#onDirectory(rootObject, named)
    const needles = [...this.#mentions.files.needles, ...this.#mentions.directories.needles]
    const skipped = [
      referencePrefix,
      recordPrefix,
      removedPrefix,
      rowsPrefix,
      runMentionsKey,
      plainPrefix,
      keyedRunsPrefix,
    ]
    for await (const entry of this.#scanner.keysWith(needles, skipped)) this.#onRow(entry)
    await this.#markRuns(needles, mayDelete)
    for await (const entries of this.#scanner.pages(referencePrefix)) {
      for (const entry of entries) this.#onRow(entry)
      await this.#readOn()
    }
  }

  async markRemoved(isInGrace: (row: RemovedRow) => boolean): Promise<void> {
    for await (const entries of this.#scanner.pages(removedPrefix))
      for (const entry of entries) if (isInGrace(decodeRemovedRow(entry))) this.#onRow(entry)
    await this.#readOn()
  }

  /** Marks these removed rows after all. `catchUp` follows them. */
  spare(entries: readonly Entry[]): void {
    for (const entry of entries) this.#onRow(entry)
  }

  /**
   * Resolves when the marks include everything that was named at the last call of `write`.
   * @param write - writes any row, and resolves to the revision.
   * @throws CardumenError as `markNamed`, and `compacted` if the watch fell too far behind.
   */
  async catchUp(write: () => Promise<number>): Promise<void> {
    do {
      const written = await write()
      while (this.#watchedRevision < written) {
        if (this.#watchFailure !== undefined) throw this.#watchFailure.error
        await new Promise<void>((resolve) => (this.#onWatched = resolve))
      }
      // New directories and values need no further round, or a busy system would never let this end.
    } while (await this.#readOn())
  }

  /** An empty `runMentionsKey` says that no run mentions anything, since the commit of a mention would have filled it. */
  async #markRuns(needles: readonly Uint8Array[], mayDelete: boolean): Promise<void> {
    const { engine } = this.#parts.member
    const note = await engine.get(runMentionsKey)
    // A store on ordered keys need not write that key.
    const keepsNote = engine.runs.searchBytes !== undefined
    const isNoted = keepsNote && note?.value.length === 0
    // An older note does not cover the tags that a worker adds to a run, so those are searched before a deletion.
    if (isNoted && !mayDelete) return
    let hasFound = false
    for await (const { key, value } of this.#scanner.runsWith(
      needles,
      isNoted ? ['runs'] : ['runs', 'inputs', 'parts'],
    )) {
      hasFound = true
      this.#onName(key)
      this.#onBytes(value, named)
    }
    if (!keepsNote || !this.#takesNotes) return
    const conditions = [asRead(runMentionsKey, note)]
    // The key is never deleted: its absence could then hide a mention from an older pass.
    const value = new Uint8Array(hasFound ? 1 : 0)
    if (hasFound === isNoted) await engine.transact({ conditions, then: [{ kind: 'put', key: runMentionsKey, value }] })
  }

  async #watch(): Promise<void> {
    const options = { from: revision(this.fromRevision + 1), signal: this.#watching.signal }
    try {
      for await (const batch of this.#parts.member.engine.watch('', options)) {
        for (const change of batch.changes) if (change.kind === 'put') this.#onRow(change)
        this.#watchedRevision = batch.revision
        this.#onWatched?.()
      }
      throw new CardumenError('cancelled', 'The pass was interrupted.', { cause: this.#signal?.reason })
    } catch (error) {
      this.#watchFailure = { error }
      this.#onWatched?.()
    }
  }

  #onRow({ key, value }: Pick<Entry, 'key' | 'value'>): void {
    if (key.startsWith(referencePrefix)) {
      // The contents of files are not searched.
      if (!key.startsWith(recordPrefix, holderStart)) this.#unreadValues.add(key)
      return
    }
    this.#onBytes(value, key.startsWith(removedPrefix) ? removed : named)
    this.#onName(key)
  }

  #onName(name: string): void {
    if (name.includes('cap:')) this.#onBytes(toUtf8(name), named)
  }

  /** Returns whether the bytes mention anything. */
  #onBytes(bytes: Uint8Array, level: Level): boolean {
    let hasFound = false
    this.#mentions.directories.find(bytes, (directory) => {
      hasFound = true
      this.#onDirectory(directory, level)
    })
    this.#mentions.files.find(bytes, (file) => {
      hasFound = true
      const mark = this.#files.get(file)
      this.#files.set(file, Math.max(level, level === named ? Math.min(markMax, mark + 1) : mark))
    })
    return hasFound
  }

  #onDirectory(directory: number, level: Level): void {
    if (this.#directories.get(directory) >= level) return
    this.#directories.set(directory, level)
    this.#unreadDirectories[level].push(directory)
  }

  /**
   * Reads the directories and large values that were found. True if one of them may have lost a capability before it was
   * read, to a row that the watch has not reported yet.
   */
  async #readOn(): Promise<boolean> {
    let mayHaveMoved = false
    const referenceKeys = [...this.#unreadValues]
    this.#unreadValues.clear()
    for (const key of await withoutPlain(this.#parts.member.engine, referenceKeys))
      if (!(await this.#readValue(key))) mayHaveMoved = true
    for (;;) {
      const level = this.#unreadDirectories[named].length > 0 ? named : removed
      const directory = this.#unreadDirectories[level].pop()
      if (directory === undefined) return mayHaveMoved
      for await (const entries of this.#scanner.pages(rowsPrefixOf(directory)))
        for (const { value } of entries) this.#onBytes(value, level)
      mayHaveMoved ||= await this.#isOlderThanPass(directory)
    }
  }

  /** All rows of a younger directory come through the watch. */
  async #isOlderThanPass(directory: number): Promise<boolean> {
    const head = await this.#parts.member.engine.get(headKeyOf(directory))
    return head === undefined || head.createdRevision <= this.fromRevision
  }

  /** False if the value has gone meanwhile. */
  async #readValue(key: string): Promise<boolean> {
    const referenceRow = await this.#referenceAt(key)
    // No row refers to a value before it is stored, and the watch reports that.
    if (referenceRow?.isStored !== true) return referenceRow !== undefined
    let isPlain = true
    try {
      let tail: Uint8Array = new Uint8Array(0)
      for await (const piece of this.#piecesOf(referenceRow)) {
        const bytes = concatBytes([tail, piece])
        if (this.#onBytes(bytes, named)) isPlain = false
        tail = bytes.slice(1 - mentionCharacters)
        await this.#scanner.pause()
      }
    } catch (error) {
      if (!isCardumenError(error) || error.code === 'cancelled') throw error
      const hasHolder = await holderExists(this.#parts.member.engine, referenceRow.holder)
      if (!hasHolder || (await this.#referenceAt(key)) === undefined) return false
      const message = `The large value of the row ${referenceRow.holder} may name files, and cannot be read. ${error.message}`
      throw restated(error, { message })
    }
    if (isPlain && this.#takesNotes) await notePlain(this.#parts.member.engine, key)
    return true
  }

  /** An encrypted value can only be read whole. Its beginning tells whether that is worth it. */
  async *#piecesOf(referenceRow: ReferenceRow): AsyncGenerator<Uint8Array> {
    const { member, contents } = this.#parts
    let mayBeEncrypted = member.engine.encryption !== undefined && hasUserValues(referenceRow.holder)
    for await (const piece of contents.read(referenceRow, { signal: this.#signal })) {
      if (mayBeEncrypted && isEncrypted(piece)) {
        if (beginsWith(piece, mentioningStart)) yield await contents.load(referenceRow, this.#signal)
        return
      }
      mayBeEncrypted = false
      yield piece
    }
  }

  async #referenceAt(key: string): Promise<ReferenceRow | undefined> {
    const entry = await this.#parts.member.engine.get(key)
    const referenceRow = entry && decodeReference(entry)
    if (entry === undefined || referenceRow !== undefined) return referenceRow
    throw newerRow(key)
  }
}

/**
 * Finds the objects of one server that bytes mention, without knowing their format: capabilities as bytes and as text.
 * It does not check that they are genuine, so a revoked or damaged capability still keeps its file.
 */
class Mentions {
  readonly #start: Uint8Array
  readonly #textStart: Uint8Array

  constructor(port: Port) {
    this.#start = concatBytes([Uint8Array.of(1), fromHex(port) as Uint8Array])
    this.#textStart = toUtf8(toBase64Url(this.#start.subarray(0, objectStart - (objectStart % 3))))
  }

  /** Every mention begins with one of these. */
  get needles(): readonly Uint8Array[] {
    return [this.#start, this.#textStart]
  }

  find(bytes: Uint8Array, onObject: (object: number) => void): void {
    eachMatch(bytes, this.#start, mentionBytes, (at) => onObject(objectAt(bytes, at)))
    eachMatch(bytes, this.#textStart, mentionCharacters, (at) => {
      const decoded = fromBase64Url(String.fromCharCode(...bytes.subarray(at, at + mentionCharacters)))
      if (decoded !== undefined) onObject(objectAt(decoded, 0))
    })
  }
}

/** Searches for a byte of the port, which is random; the first byte of a capability is common in other data. */
const anchor = 3

function eachMatch(bytes: Uint8Array, start: Uint8Array, length: number, onMatch: (at: number) => void): void {
  const wanted = start[anchor] ?? 0
  for (let hit = bytes.indexOf(wanted, anchor); hit >= 0; hit = bytes.indexOf(wanted, hit + 1)) {
    const at = hit - anchor
    if (at + length > bytes.length) return
    let same = 0
    while (same < start.length && bytes[at + same] === start[same]) same++
    if (same === start.length) onMatch(at)
  }
}

function objectAt(bytes: Uint8Array, at: number): number {
  let object = 0
  for (let index = mentionBytes - 8; index < mentionBytes; index++) object = object * 256 + (bytes[at + index] ?? 0)
  return object
}
