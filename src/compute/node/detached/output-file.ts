/**
 * Copies one output of an attempt into a file of the system, for `exec --output`.
 *
 * Each addition is a new version, which takes the path only from the version before it. So a repeated write adds nothing
 * twice, and an attempt that was given up cannot change its successor's file. While the files are unavailable, the
 * program waits as for a full pipe.
 */
import { CardumenError, isCardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { Cancel } from '../../../platform/clock.ts'
import type { Files, FileStat, Stat } from '../../../files/storage/interface.ts'
import { type Asker, retryCall } from '../../../core/store/retry.ts'
import { isOutage } from '../../../files/mount/client.ts'

export const unstoredBytesMax = 8_388_608
export const storeAfterMs = 10_000

export interface OutputTarget extends Asker {
  readonly files: Files
  readonly mode?: number | undefined
  /** Called when bytes cannot be stored. Later ones are discarded, and `copy` throws at its end. */
  onFailure(): void
}

export class OutputFile {
  readonly #target: OutputTarget
  readonly #path: string
  #stored: FileStat | undefined
  #chunks: Uint8Array[] = []
  #unstoredBytes = 0
  #cancelTimer: Cancel | undefined
  #storing = Promise.resolve()
  #failure: CardumenError | undefined

  constructor(target: OutputTarget, path: string) {
    this.#target = target
    this.#path = path
  }

  /** Renames an earlier file to `PATH.~NUMBER~`, unless it is empty. @throws CardumenError `changes-lost`. */
  async open(creation: 'now' | 'at-first-byte'): Promise<void> {
    try {
      if (creation === 'now' && (await this.#tryPut(new Uint8Array(0)))) return
      await this.#persist(() => this.#freePath())
      if (creation === 'now') await this.#append(new Uint8Array(0))
    } catch (error) {
      throw this.#failureOf(error)
    }
  }

  /** Passes the chunks on, and ends when the file has them all. @throws CardumenError `changes-lost`. */
  async *copy(output: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void> {
    try {
      for await (const chunk of output) {
        this.#chunks.push(chunk)
        this.#unstoredBytes += chunk.length
        this.#cancelTimer ??= this.#target.clock.after(storeAfterMs, () => void this.#store())
        yield chunk
        if (this.#unstoredBytes >= unstoredBytesMax) await this.#store()
      }
    } finally {
      await this.#store()
    }
    if (this.#failure !== undefined) throw this.#failure
  }

  #store(): Promise<void> {
    this.#storing = this.#storing.then(async () => {
      const bytes = Buffer.concat(this.#chunks)
      this.#chunks = []
      this.#unstoredBytes = 0
      this.#cancelTimer?.()
      this.#cancelTimer = undefined
      if (bytes.length === 0 || this.#failure !== undefined) return
      try {
        if (!(await this.#tryPut(bytes))) await this.#append(bytes)
      } catch (error) {
        this.#failure = this.#failureOf(error)
        this.#target.onFailure()
      }
    })
    return this.#storing
  }

  /**
   * Stores a file's first bytes with fewer requests than `#append`. After false, the caller must take that longer way,
   * which waits out an outage, and recognises this write if only its answer was lost.
   */
  async #tryPut(bytes: Uint8Array): Promise<boolean> {
    if (this.#stored !== undefined && this.#stored.sizeBytes > 0) return false
    try {
      this.#stored = await this.#target.files.put(this.#path, bytes, {
        expected: this.#stored ?? 'absent',
        parents: true,
        mode: this.#target.mode,
      })
      return true
    } catch (error) {
      if (!isCardumenError(error)) throw error
      return false
    }
  }

  async #append(bytes: Uint8Array): Promise<void> {
    const { files, mode } = this.#target
    const next = await this.#persist(async () => {
      if (this.#stored === undefined) return await files.create(bytes, { mode, temporary: true })
      const edit = await files.edit(this.#stored.capability)
      edit.insert(edit.sizeBytes, bytes)
      return await edit.commit({ temporary: true })
    })
    this.#stored = await this.#persist(async () => {
      try {
        return await files.link(this.#path, next.capability, { expected: this.#stored ?? 'absent', parents: true })
      } catch (error) {
        if (!isCardumenError(error, 'name-clash')) throw error
        // An earlier try may have succeeded without an answer.
        const found = await this.#find(this.#path)
        if (found?.kind === 'file' && found.digest === next.digest) return found
        throw new Error('another program has changed or removed that file.', { cause: error })
      }
    })
  }

  async #freePath(): Promise<void> {
    const { files } = this.#target
    const earlier = await this.#find(this.#path)
    if (earlier === undefined) return
    if (earlier.kind !== 'file') throw new Error('it exists, and is not a file.')
    if (earlier.sizeBytes === 0) return await files.remove(this.#path)
    let number = 1
    while ((await this.#find(`${this.#path}.~${number}~`)) !== undefined) number++
    await files.move(this.#path, `${this.#path}.~${number}~`)
  }

  #find(path: string): Promise<Stat | undefined> {
    return this.#target.files.stat(path).catch(recoverWith(undefined, 'name-unknown'))
  }

  #persist<Result>(work: () => Promise<Result>): Promise<Result> {
    return retryCall(this.#target, { mayRunTwice: true, isWorthAnother: isOutage }, work)
  }

  #failureOf(cause: unknown): CardumenError {
    const message = `The output could not be stored in ${this.#path}: ${messageOf(cause)}`
    return new CardumenError('changes-lost', message, { cause })
  }
}
