/** Stores and loads values of any size for rows of the engine, and looks after the files of this host. */
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import { type ContentFiles, isDigest, readContent } from '../../platform/content-files.ts'
import type { Operation } from '../../platform/engine.ts'
import { collect } from './collect.ts'
import { Copies } from './copies.ts'
import {
  contentBytesMax,
  type ContentReference,
  decodeHold,
  encodeHold,
  type Hold,
  holdKey,
  holdPrefix,
  inlineBytesMax,
  type StoredValue,
} from './interface.ts'

/** Short, so that programs that run only briefly collect too. */
const firstUpkeepMs = 1_000
export const upkeepMs = 600_000

export class Contents {
  readonly files: ContentFiles
  readonly #member: Member
  readonly #copies: Copies
  #stopUpkeep: (() => void) | undefined
  #passes = 0

  constructor(member: Member, files: ContentFiles) {
    this.files = files
    this.#member = member
    this.#copies = new Copies(member, files)
  }

  /**
   * Returns what to put in a row: small bytes as they are, otherwise a reference to a file that is synced on this host,
   * and on a second one if there is one. It can be repeated after any error.
   * @param holder - the key of a row; the file is kept while it exists. If it does not exist yet, see `heldConditions`.
   * @throws CardumenError `too-large`, `disk-full`, `disk-failed`, `unreachable`, `cancelled`, and those of the engine.
   */
  async store(bytes: Uint8Array, holder: string, signal?: Signal): Promise<StoredValue> {
    return bytes.length <= inlineBytesMax ? bytes : await this.storeFile(bytes, holder, signal)
  }

  /** Like `store`, but small values become files too. */
  async storeFile(bytes: Uint8Array, holder: string, signal?: Signal): Promise<ContentReference> {
    const sizeBytes = bytes.length
    if (sizeBytes > contentBytesMax)
      throw new CardumenError(
        'too-large',
        `The value has ${sizeBytes} bytes; at most ${contentBytesMax} can be stored.`,
        {
          hint: 'Keep the data in a file or an object store, and pass its name.',
        },
      )
    const { engine, clock } = this.#member
    const digest = await this.files.digestOf(bytes)
    const key = holdKey(digest, holder)
    const read: Operation[] = [{ kind: 'get', key }]
    const hold = (isStored: boolean): Operation[] => [
      { kind: 'put', key, value: encodeHold({ sizeBytes, atMs: clock.wallMs(), isStored }) },
    ]
    try {
      for (;;) {
        const begun = await engine.transact({
          conditions: [{ kind: 'absent', key }],
          then: hold(false),
          otherwise: read,
        })
        const { revision, createdRevision } = begun.reads[0] ?? { ...begun, createdRevision: begun.revision }
        await Promise.all([this.write(digest, bytes), this.#copies.make(bytes, signal)])
        const conditions = [{ kind: 'revision', key, equals: revision } as const]
        const ended = await engine.transact({ conditions, then: hold(true), otherwise: read })
        // The files are safe only if the hold has existed all the time.
        if (ended.succeeded || ended.reads[0]?.createdRevision === createdRevision) return { digest, sizeBytes }
      }
    } catch (error) {
      // A hold or a file that is left over has no effect on the caller's work.
      throw isCardumenError(error) ? restated(error, { executed: 'no' }) : error
    }
  }

  /**
   * Returns the verified bytes. A file that is missing or damaged here is fetched from another host, and kept.
   * @throws CardumenError `content-missing`, `disk-failed`, `cancelled`, `state-damaged`.
   */
  async load(value: StoredValue, signal?: Signal): Promise<Uint8Array> {
    if (value instanceof Uint8Array) return value
    const bytes = await this.find(value, signal)
    if (bytes !== undefined) return bytes
    throw new CardumenError('content-missing', `No running host has an intact copy of the value ${value.digest}.`, {
      hint: 'Start the hosts that are down, or restore a backup.',
    })
  }

  /** Like `load`, but returns undefined instead of throwing `content-missing`. */
  async find(reference: ContentReference, signal?: Signal): Promise<Uint8Array | undefined> {
    const { digest } = reference
    if (!isDigest(digest)) throw new CardumenError('state-damaged', 'The reference to a large value is not valid.')
    const own = await readContent(this.files, digest).catch(asCardumenError)
    if (own instanceof Uint8Array) return own
    const fetched = await this.#copies.fetch(reference, signal)
    // A full disk must not prevent reading.
    if (fetched !== undefined) await this.write(digest, fetched).catch(asCardumenError)
    else if (own !== undefined) throw own
    return fetched
  }

  /** Yields each hold that a row needs, and whether its value exists. Verifies and repairs the files of this host. */
  async *verify(): AsyncGenerator<Hold & { readonly isFound: boolean }> {
    const { engine } = this.#member
    for await (const { entries } of pagesOf(engine, holdPrefix)) {
      const holds = entries.flatMap((entry) => decodeHold(entry) ?? []).filter(({ isStored }) => isStored)
      const digests = holds.map(({ digest }) => digest)
      const uncopied = new Set((await this.#copies.missingElsewhere(digests)) ?? digests)
      for (const hold of holds) {
        const isOnlyElsewhere = !uncopied.has(hold.digest) && !(await this.files.has(hold.digest))
        const isFound = isOnlyElsewhere || (await this.find(hold)) !== undefined
        if ((await engine.get(hold.holder)) !== undefined) yield { ...hold, isFound }
      }
    }
  }

  /** Writes a file on this host only. It must have a hold already. */
  async write(digest: string, bytes: Uint8Array): Promise<void> {
    await this.files.write(digest, bytes).finally(() => this.startUpkeep())
  }

  /** From now on, runs `upkeep` at intervals. Does nothing on a host that has never stored a file. */
  startUpkeep(): void {
    if (this.#stopUpkeep !== undefined || !this.files.isUsed()) return
    this.#scheduleUpkeep(firstUpkeepMs)
    void this.#member.ended.then(() => this.#stopUpkeep?.())
  }

  /** Removes this host's files that no row needs, and gives the others a second copy if they have none. */
  async upkeep(): Promise<void> {
    await this.#copies.replenish(await collect(this.#member, this.files, ++this.#passes))
  }

  /** After a failure, the next pass does what is left. */
  #scheduleUpkeep(delayMs: number): void {
    if (this.#member.farewell !== undefined) return
    const pass = async (): Promise<void> => {
      await this.upkeep().catch(asCardumenError)
      this.#scheduleUpkeep(upkeepMs)
    }
    this.#stopUpkeep = this.#member.clock.after(delayMs, () => void pass(), { background: true })
  }
}

function asCardumenError(error: unknown): CardumenError {
  if (isCardumenError(error)) return error
  throw error
}
