/**
 * An open file: one immutable version, and the changes that are not stored yet.
 *
 * The policies differ in three decisions only: when the handle asks the directory for the current version, when it
 * stores its changes as a new version, and what it expects of the row when it does.
 */
import { CardumenError, invalidOption, isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { checkCount, checkOptionNames } from '../../../base/option-checks.ts'
import { fromUtf8Lenient, toUtf8 } from '../../../base/text.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Cancel } from '../../../platform/clock.ts'
import type { Hold } from '../../../coordination/locks/interface.ts'
import { Assembly } from '../assembly.ts'
import { type BasicFiles, type CreateFileOptions, type FileSource, type FileStat, readBytesMax } from '../interface.ts'
import { leadsNowhere } from '../file-records.ts'
import { applyChanges, type Change, copyOverlap, keptBytes, partsAfter, sizeAfter } from './handle-changes.ts'
import type { FileHandle, FileRange } from './interface.ts'
import type { Pieces } from './pieces.ts'
import type { Policy } from './policy.ts'
import {
  isClash,
  keptFrom,
  masksToKeep,
  missing,
  statIfExists,
  untilNoClash,
  type Version,
  versionAt,
} from './path-versions.ts'

/** A handle that has this many bytes or changes in memory stores them before it takes another. */
const pendingBytesMax = 64 * 1_048_576
export const pendingChangesMax = 16_384
/** Up to this size a handle stores a whole copy, which its cache can keep. */
const copiedBytesMax = 65_536
/** Readers and the SHA-256 go through every zero of a hole, so a wrong offset must not make a huge one. */
const gapBytesMax = 1_024 * 1_048_576

/** The first change of a new file, which makes it appear even if nothing is written to it. */
const creation: Change = { kind: 'truncate', sizeBytes: 0 }

export interface HandleParts {
  readonly member: Member
  readonly files: BasicFiles
  readonly pieces: Pieces
  readonly path: string
  readonly policy: Policy
  /** The file's lock, if it was opened with central control. The handle releases it. */
  readonly hold: Hold | undefined
}

export class Handle implements FileHandle {
  readonly #parts: HandleParts
  /** Undefined for a new file that has not been stored. */
  #version: Version | undefined
  /** When the version was last known to be current; -Infinity after a write with an unknown outcome. */
  #askedMs = 0
  /** The opened file's masks. If its name has gone meanwhile, the close must not bring it back with more rights. */
  #masks: readonly number[] | undefined
  #changes: Change[] = []
  #pendingBytes = 0
  /** The last piece that a whole transfer has fetched or stored. The handle keeps it even without a cache. */
  #copy: { readonly digest: string; readonly offset: number; readonly bytes: Uint8Array } | undefined
  #lastCall: Promise<unknown> = Promise.resolve()
  #closing: Promise<void> | undefined
  #cancelDelay: Cancel | undefined
  /** Why a delayed write failed, until a call has reported it. */
  #failure: { readonly error: unknown } | undefined

  static async open(parts: HandleParts): Promise<Handle> {
    const handle = new Handle(parts)
    await handle.#begin().catch((error: unknown) => {
      parts.hold?.release()
      throw error
    })
    return handle
  }

  private constructor(parts: HandleParts) {
    this.#parts = parts
  }

  async read(range: FileRange = {}): Promise<Uint8Array> {
    checkOptionNames('read', range, ['offset', 'sizeBytes'])
    const { offset = 0, sizeBytes = Number.MAX_SAFE_INTEGER } = range
    checkCount('offset', offset)
    checkCount('sizeBytes', sizeBytes)
    return await this.#serialised(async () => {
      await this.#refresh()
      const wantedBytes = Math.max(0, Math.min(sizeBytes, this.#sizeBytes - offset))
      if (wantedBytes <= readBytesMax) return await this.#window(offset, wantedBytes)
      throw new CardumenError('too-large', `One read returns at most ${readBytesMax} bytes; read ranges of the file.`)
    })
  }

  async text(): Promise<string> {
    return fromUtf8Lenient(await this.read())
  }

  size(): Promise<number> {
    return this.#serialised(() => this.#refresh().then(() => this.#sizeBytes))
  }

  async write(offset: number, data: Uint8Array | string): Promise<void> {
    checkCount('offset', offset)
    await this.#change({ kind: 'write', offset, bytes: copyOf(data) })
  }

  async append(data: Uint8Array | string): Promise<void> {
    await this.#change({ kind: 'append', bytes: copyOf(data) })
  }

  async truncate(sizeBytes = 0): Promise<void> {
    checkCount('sizeBytes', sizeBytes)
    await this.#change({ kind: 'truncate', sizeBytes })
  }

  flush(): Promise<void> {
    return this.#serialised(async () => {
      const { path, policy } = this.#parts
      if (!this.#isPrivate || !policy.mayWrite) return await this.#store()
      const why = `With ${policy.semantics} semantics the changes of ${path} must not appear before the close.`
      throw new CardumenError('option-invalid', why, { hint: 'Close the file, and open it again.' })
    })
  }

  close(): Promise<void> {
    return (this.#closing ??= this.#lastCall.then(async () => {
      try {
        // Changes that a delayed write has kept get another attempt.
        if (this.#changes.length === 0) this.#reportFailure()
        await this.#store()
      } finally {
        this.#forgetChanges()
        this.#copy = undefined
        await this.#parts.hold?.[Symbol.asyncDispose]()
      }
    }))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  get #sizeBytes(): number {
    return this.#changes.reduce(sizeAfter, this.#version?.sizeBytes ?? 0)
  }

  /** Whether changes must stay invisible until the close. */
  get #isPrivate(): boolean {
    const { semantics, stores } = this.#parts.policy
    return semantics !== 'unix' && stores === 'on-close'
  }

  async #begin(): Promise<void> {
    const { member, files, path, policy } = this.#parts
    await untilNoClash(member, path, {}, async () => {
      this.#askedMs = member.clock.now()
      this.#version = await versionAt(files, path)
      if (policy.mayWrite && policy.semantics === 'session' && this.#version !== undefined)
        this.#masks = await masksToKeep(files, path)
      if (this.#version !== undefined) return
      if (!policy.mayWrite) throw missing(path)
      if (policy.semantics === 'unix') this.#version = (await files.put(path, '', { expected: 'absent' })) as Version
      else this.#changes.push(creation)
    })
    if (policy.semantics === 'immutable' && policy.mayWrite && this.#version !== undefined) throw exists(path)
  }

  #serialised<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#closing !== undefined)
      return Promise.reject(new CardumenError('closed', `The handle of ${this.#parts.path} is closed.`))
    const result = this.#lastCall.then(() => {
      this.#reportFailure()
      return work()
    })
    this.#lastCall = result.catch(() => undefined)
    return result
  }

  #reportFailure(): void {
    if (this.#failure === undefined) return
    const failure = this.#failure.error
    this.#failure = undefined
    if (!isCardumenError(failure)) throw failure
    throw restated(failure, { message: `A delayed write to ${this.#parts.path} failed: ${failure.message}` })
  }

  /** Asks for the current version, unless the policy says that the known one will do. */
  async #refresh(): Promise<void> {
    const { member, policy, hold } = this.#parts
    // The lease is checked by the clock, because a process that was paused gets the signal of its hold late.
    const isHeld = hold !== undefined && member.ownership.isHeld() && !hold.signal.aborted
    const maxAgeMs = isHeld ? Infinity : policy.maxAgeMs
    if (policy.semantics === 'unix' && member.clock.now() - this.#askedMs >= maxAgeMs) await this.#ask()
  }

  async #ask(): Promise<void> {
    const { member, files, path } = this.#parts
    const askedMs = member.clock.now()
    const version = await versionAt(files, path)
    if (version === undefined) throw missing(path)
    this.#version = version
    this.#askedMs = askedMs
  }

  /** Reads a range with the changes applied. It returns a new array, because pieces are shared with caches. */
  async #window(start: number, sizeBytes: number): Promise<Uint8Array> {
    const { policy } = this.#parts
    const version = this.#version
    const baseBytes = version?.sizeBytes ?? 0
    const window = new Uint8Array(sizeBytes)
    const end = Math.min(start + sizeBytes, keptBytes(baseBytes, this.#changes))
    if (version !== undefined && start < end)
      for (let offset = start - (start % policy.pieceBytes); offset < end; offset += policy.pieceBytes)
        copyOverlap(window, start, await this.#piece(version, offset, policy), offset)
    applyChanges(window, start, baseBytes, this.#changes)
    return window
  }

  async #piece(version: Version, offset: number, policy: Policy): Promise<Uint8Array> {
    if (this.#copy?.digest === version.digest && this.#copy.offset === offset) return this.#copy.bytes
    const bytes = await this.#parts.pieces.get(version, offset, policy)
    if (policy.transfer === 'whole') this.#copy = { digest: version.digest, offset, bytes }
    return bytes
  }

  #change(change: Change): Promise<void> {
    return this.#serialised(async () => {
      const { member, path, policy } = this.#parts
      if (!policy.mayWrite) throw new CardumenError('right-missing', `${path} was not opened with mode: 'write'.`)
      if ('bytes' in change && change.bytes.length === 0) return
      await this.#checkGap(change)
      if (this.#pendingBytes >= pendingBytesMax || this.#changes.length >= pendingChangesMax)
        await (this.#isPrivate ? this.#spill() : this.#store())
      this.#changes.push(change)
      this.#pendingBytes += 'bytes' in change ? change.bytes.length : 0
      if (policy.stores === 'write-through') await this.#store().finally(() => this.#forgetChanges())
      if (policy.stores === 'delayed') this.#cancelDelay ??= member.clock.after(policy.delayMs, () => this.#onDelay())
    })
  }

  async #checkGap(change: Change): Promise<void> {
    if (change.kind === 'append') return
    const offset = change.kind === 'write' ? change.offset : change.sizeBytes
    const isTooFar = (): boolean => offset > gapBytesMax && offset - this.#sizeBytes > gapBytesMax
    if (isTooFar()) await this.#refresh()
    if (isTooFar())
      throw new CardumenError(
        'too-large',
        `${offset} is over ${gapBytesMax} bytes past the end of ${this.#parts.path}.`,
      )
  }

  #onDelay(): void {
    this.#cancelDelay = undefined
    if (this.#closing !== undefined) return
    this.#lastCall = this.#lastCall.then(() => this.#store()).catch((error: unknown) => (this.#failure = { error }))
  }

  /** Makes the changes the current version. After an error they are kept only if they certainly were not stored. */
  async #store(): Promise<void> {
    if (this.#changes.length === 0) return
    const { files, path, policy } = this.#parts
    // A session that has written nothing must not empty a file that another writer has created meanwhile.
    const onlyCreates = this.#changes.at(-1) === creation
    try {
      if (policy.semantics === 'unix') await this.#merge()
      else {
        const expected = policy.semantics === 'immutable' || onlyCreates ? 'absent' : undefined
        const masksMax = this.#masks && (await statIfExists(files, path)) === undefined ? this.#masks : undefined
        await this.#makeVersion((source, kept) => files.put(path, source, { ...kept, expected, masksMax }))
      }
    } catch (error) {
      if (policy.semantics === 'immutable' && isClash(error)) throw exists(path)
      if (onlyCreates && isClash(error)) return this.#forgetChanges()
      if (isCardumenError(error) && error.executed === 'no') throw error
      // A second attempt could append twice. A session replaces the whole file, so it can be repeated.
      if (policy.semantics !== 'unix') throw error
      this.#forgetChanges()
      this.#askedMs = -Infinity
      throw error
    }
  }

  /** Applies the changes to the current version, and again to the winner's if it loses the race for the row. */
  async #merge(): Promise<void> {
    const { member, files, path } = this.#parts
    await untilNoClash(member, path, {}, async (attempt) => {
      await (attempt === 0 ? this.#refresh() : this.#ask())
      const expected = this.#version
      await this.#makeVersion((source, kept) => files.put(path, source, { ...kept, expected }))
    })
  }

  /** Moves the changes from memory into a version that has no path. */
  #spill(): Promise<void> {
    return this.#makeVersion((source, kept) => this.#parts.files.create(source, { ...kept, temporary: true }))
  }

  async #makeVersion(put: (source: FileSource, kept: CreateFileOptions) => Promise<FileStat>): Promise<void> {
    const { member, pieces, policy } = this.#parts
    const askedMs = member.clock.now()
    const sizeBytes = this.#sizeBytes
    const isSmall = sizeBytes <= copiedBytesMax
    const isAtHand =
      this.#copy?.digest === this.#version?.digest || keptBytes(this.#version?.sizeBytes ?? 0, this.#changes) === 0
    const bytes = sizeBytes <= policy.pieceBytes && (isSmall || isAtHand) ? await this.#window(0, sizeBytes) : undefined
    const kept = keptFrom(this.#version)
    const source = isSmall && bytes !== undefined ? bytes : this.#assembly()
    const version = (await put(source, kept).catch((error: unknown) => {
      // The opened version may have been collected. The handle's own copy is then stored whole.
      if (bytes === undefined || source === bytes || !leadsNowhere(error)) throw error
      return put(bytes, kept)
    })) as Version
    this.#version = version
    this.#askedMs = askedMs
    this.#forgetChanges()
    if (bytes === undefined) return
    if (policy.transfer === 'whole') this.#copy = { digest: version.digest, offset: 0, bytes }
    await pieces.keep(version, policy, bytes)
  }

  #assembly(): Assembly {
    const { capability, sizeBytes = 0 } = this.#version ?? {}
    return new Assembly(
      capability && { capability, stream: (range) => this.#parts.files.stream(capability, range) },
      partsAfter(sizeBytes, this.#changes),
    )
  }

  #forgetChanges(): void {
    this.#changes = []
    this.#pendingBytes = 0
    this.#cancelDelay?.()
    this.#cancelDelay = undefined
  }
}

/** The caller may use its array again as soon as the call has returned. */
function copyOf(data: Uint8Array | string): Uint8Array {
  if (typeof data === 'string') return toUtf8(data)
  if (data instanceof Uint8Array) return new Uint8Array(data)
  throw invalidOption('The data to write', data, 'a Uint8Array or a string')
}

function exists(path: string): CardumenError {
  return new CardumenError('name-exists', `${path} exists, and with immutable semantics only a new file is written.`, {
    hint: 'Choose another path, or replace the file as a whole with files.put.',
  })
}
