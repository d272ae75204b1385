/**
 * Pieces of contents that were fetched from elsewhere, on this host's disk. It serves mounts, and handles with `client-disk`.
 *
 *   <digest>.<offset>.<size>  the bytes, followed by this name and their SHA-256
 *   swept                     its time is that of the last complete sweep
 *
 * The members of one account share it without an index or a lock, and any of them may die anywhere. Nothing is synced or
 * renamed: a file that is damaged or half-written is a miss. A hit grants nothing, so callers check the capability first.
 */
import { reportAs } from '../../base/background-errors.ts'
import { concatBytes, equalBytes } from '../../base/bytes.ts'
import { isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { chunksOf } from '../../base/chunks.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { toUtf8 } from '../../base/text.ts'
import { entriesAt } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import type { ContentFiles } from '../../platform/content-files.ts'
import { isReferenced, removalsInFlightMax } from './collect.ts'
import type { PieceName } from './interface.ts'
import { locationPrefix } from './object-rows.ts'

export const cacheBytesMax = 2 ** 30
/** A smaller piece counts as this much, which bounds the number of files. */
const pieceBytesMin = 32_768
/** The cache takes at most this share of the room that the disk would have without it. */
const roomShareMax = 0.1
/** A member looks at the folder again when it has added this share of the bound. */
const allowanceShare = 1 / 16
/** After a failure of the disk, nothing is added for this long, since each new try lists the folder. */
const restMs = 10_000
const firstSweepMs = 1_000
/** A member skips its turn if another has swept within this time, so two sweeps are at most twice as far apart. */
const sweepMs = 300_000
const stampName = 'swept'
/** A cache that fails only costs a fetch. */
const diskErrors: readonly ErrorCode[] = ['disk-full', 'disk-failed', 'state-unwritable', 'closed']

interface Entry {
  readonly name: string
  readonly digest: string
  readonly countedBytes: number
}

export class DiskCache {
  readonly files: ContentFiles
  readonly #member: Member
  /** What this member may add before it trims again. */
  #allowedBytes = 0
  #restsUntilMs = -Infinity
  #trimming: Promise<void> | undefined
  #isSweeping = false

  constructor(member: Member, files: ContentFiles) {
    this.#member = member
    this.files = files
  }

  /** @param isWhole - true if the piece is a whole content, and so must have the digest in its name. */
  async get(piece: PieceName, isWhole = false): Promise<Uint8Array | undefined> {
    const { sizeBytes } = piece
    const stored = await this.files.read(nameOf(piece), sizeBytes).catch(recoverWith(undefined, ...diskErrors))
    if (stored === undefined) return undefined
    this.startSweeps()
    const bytes = stored.subarray(0, sizeBytes)
    const digest = await this.files.digestOf(bytes)
    if (isWhole && digest !== piece.digest) return undefined
    return equalBytes(stored.subarray(sizeBytes), trailerOf(piece, digest)) ? bytes : undefined
  }

  /** The bytes must be verified, and must not change until this resolves. */
  async set(piece: PieceName, bytes: Uint8Array): Promise<void> {
    if (this.#member.clock.now() < this.#restsUntilMs) return
    const countedBytes = Math.max(pieceBytesMin, bytes.length)
    if (countedBytes > this.#allowedBytes)
      await (this.#trimming ??= this.#trim()
        .catch(this.#rest)
        .finally(() => (this.#trimming = undefined)))
    if (countedBytes > this.#allowedBytes) return
    this.#allowedBytes -= countedBytes
    const stored = concatBytes([bytes, trailerOf(piece, await this.files.digestOf(bytes))])
    await this.files.write(nameOf(piece), stored).catch(this.#rest)
    this.startSweeps()
  }

  /** Gives its room to something that needs it more. False if it had none. */
  clear(): Promise<boolean> {
    const removeAll = async (): Promise<boolean> => {
      const entries = await this.#entries()
      await this.#remove(entries)
      return entries.length > 0
    }
    this.#allowedBytes = 0
    return removeAll().catch(recoverWith(false, ...diskErrors))
  }

  /** Removes the pieces of contents that the system no longer has. @throws the errors of the engine. */
  async sweep(): Promise<void> {
    if (this.files.isUsed()) await this.#removeUnreferenced().catch(recoverWith(undefined, ...diskErrors))
  }

  /** From now on, sweeps at intervals. Does nothing where no piece was ever kept. */
  startSweeps(): void {
    if (this.#isSweeping || !this.files.isUsed()) return
    this.#isSweeping = true
    void this.#member.periodic.repeat({ firstAfterMs: firstSweepMs, everyMs: sweepMs, pass: () => this.#sweepIfDue() })
  }

  readonly #rest = (error: unknown): void => {
    if (!isCardumenError(error) || !diskErrors.includes(error.code)) throw error
    this.#allowedBytes = 0
    this.#restsUntilMs = this.#member.clock.now() + restMs
  }

  async #sweepIfDue(): Promise<void> {
    const stamp = await this.files.stat(stampName).catch(recoverWith(undefined, ...diskErrors))
    if (stamp === undefined || Math.abs(this.#member.clock.wallMs() - stamp.modifiedMs) >= sweepMs)
      await this.sweep().catch(reportAs(this.#member, "sweep the host's cache of files", engineOutage))
  }

  async #removeUnreferenced(): Promise<void> {
    const entries = await this.#entries()
    const gone = new Set(entries.map(({ digest }) => digest))
    // Locations can be read together. A content on the hosts' disks has none, and takes a request of its own.
    const keys = [...gone].map((digest) => locationPrefix + digest)
    for (const { key } of await entriesAt(this.#member.engine, keys)) gone.delete(key.slice(locationPrefix.length))
    for (const digest of gone) if (await isReferenced(this.#member, digest)) gone.delete(digest)
    await this.#remove(entries.filter(({ digest }) => gone.has(digest)))
    await this.files.write(stampName, Uint8Array.of(1))
  }

  /** Leaves room for the allowances of two members. The pieces that were written first go first. */
  async #trim(): Promise<void> {
    const entries = await this.#entries()
    let usedBytes = entries.reduce((sum, { countedBytes }) => sum + countedBytes, 0)
    const boundBytes = Math.min(cacheBytesMax, roomShareMax * (usedBytes + (await this.files.freeBytes())))
    const allowedBytes = allowanceShare * boundBytes
    if (usedBytes > boundBytes - 2 * allowedBytes) {
      const evicted: Entry[] = []
      for (const entry of await this.#oldestFirst(entries)) {
        // It removes more than it must, since reading the times is slow.
        if (usedBytes <= boundBytes - 4 * allowedBytes) break
        evicted.push(entry)
        usedBytes -= entry.countedBytes
      }
      await this.#remove(evicted)
    }
    this.#allowedBytes = allowedBytes
  }

  async #oldestFirst(entries: readonly Entry[]): Promise<Entry[]> {
    const timed: (Entry & { readonly atMs: number })[] = []
    const withTime = async (entry: Entry) => ({ ...entry, atMs: (await this.files.stat(entry.name))?.modifiedMs ?? 0 })
    for (const page of chunksOf(entries, removalsInFlightMax)) timed.push(...(await Promise.all(page.map(withTime))))
    return timed.sort((left, right) => left.atMs - right.atMs)
  }

  async #entries(): Promise<Entry[]> {
    return (await this.files.list()).flatMap((name) => {
      const [, digest, size] = /^(.+)\.\d+\.(\d+)$/.exec(name) ?? []
      return digest === undefined ? [] : { name, digest, countedBytes: Math.max(pieceBytesMin, Number(size)) }
    })
  }

  async #remove(entries: readonly Entry[]): Promise<void> {
    for (const page of chunksOf(entries, removalsInFlightMax))
      await Promise.all(page.map(({ name }) => this.files.remove(name)))
  }
}

function nameOf({ digest, offset, sizeBytes }: PieceName): string {
  return `${digest}.${offset}.${sizeBytes}`
}

function trailerOf(piece: PieceName, digest: string): Uint8Array {
  return toUtf8(`${nameOf(piece)} ${digest}`)
}
