/**
 * The MD5 and SHA-1 of files, which are the checksums that rclone and ownCloud's clients compare.
 *
 * The rows are a cache, with one for each content. An upload writes its row; for other files, the first request that wants
 * the checksums reads the file. A row names one file with that content, and a sweep removes it when that file is gone.
 * Files of other servers have no digest by which a row could be found, so their checksums are kept only in memory.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import { decode, encode } from '../../base/codec/codec.ts'
import { entriesAt } from '../../kernel/engine-rows.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import { ownerKeyOf } from '../../files/storage/client.ts'
import type { FileStat, Stat } from '../../files/storage/interface.ts'
import type { System } from '../../system/system.ts'
import { Checksums } from '../checksums.ts'
import { sweepRows } from './owned-rows.ts'
import { idOf } from './dav-tree.ts'

const prefix = 'dav/checksums/'
const readingsAtOnceMax = 4
const readingsWaitingMax = 4_096
const foreignFilesMax = 100_000
/** How long a request waits for files to be read. The readings continue, so a later request gets their results. */
export const checksumWaitMsMax = 30_000

/** In hexadecimal. */
export interface FileChecksums {
  readonly md5: string
  readonly sha1: string
}

interface Row extends FileChecksums {
  readonly ownerKey: string
}

export function newFileChecksums(): Checksums {
  return new Checksums('md5', 'sha1')
}

export class ChecksumTable {
  readonly #system: System
  readonly #closing = new AbortController()
  /** By key. They never reject. */
  readonly #readings = new Map<string, Promise<unknown>>()
  /** The last reading of each lane, after which the next one starts. */
  readonly #lanes: Promise<unknown>[] = []
  /** By key, the oldest first. */
  readonly #foreign = new BoundedMap<string, FileChecksums>(foreignFilesMax)
  #readingCount = 0

  constructor(system: System) {
    this.#system = system
  }

  close(): void {
    this.#closing.abort()
  }

  /** One result for each of `stats`. It is undefined for a folder, and for a file that cannot be read by `untilMs`. */
  async read(stats: readonly Stat[], untilMs: number): Promise<readonly (FileChecksums | undefined)[]> {
    const {
      clock,
      internals: { member },
    } = this.#system
    const files = stats.filter((stat) => stat.kind === 'file')
    const rows = new Map<string, FileChecksums>()
    const known = (file: FileStat): FileChecksums | undefined => rows.get(keyOf(file)) ?? this.#foreign.get(keyOf(file))
    const missing = (): FileStat[] => files.filter((file) => known(file) === undefined)
    const lookUp = async (): Promise<void> => {
      for (const { key, value } of await entriesAt(member.engine, [...new Set(missing().filter(hasDigest).map(keyOf))]))
        rows.set(key, decode(value) as Row)
    }
    await lookUp()
    const readings = missing().flatMap((file) => this.#readingOf(file) ?? [])
    if (readings.length > 0 && clock.now() < untilMs) {
      await settlesWithin(clock, untilMs - clock.now(), Promise.all(readings))
      await lookUp()
    }
    return stats.map((stat) => (stat.kind === 'file' ? known(stat) : undefined))
  }

  /** @param checksums - from `newFileChecksums`, updated with the whole file. */
  async put(file: FileStat, checksums: Checksums): Promise<void> {
    const sums = { md5: checksums.hexOf('md5') ?? '', sha1: checksums.hexOf('sha1') ?? '' }
    if (file.digest !== undefined)
      return void (await this.#system.internals.member.engine.put(
        keyOf(file),
        encode({ ...sums, ownerKey: ownerKeyOf(file) }),
      ))
    this.#foreign.set(keyOf(file), sums)
  }

  /** A request's files do not hash, so that a listing reads none of them. */
  async sha256Of(file: FileStat, signal: AbortSignal): Promise<string | undefined> {
    return (await (await this.#system.internals.files.store()).hashed(file, signal)).digest
  }

  sweep(): Promise<void> {
    return sweepRows(this.#system.internals.member.engine, prefix, ({ value }) => (decode(value) as Row).ownerKey)
  }

  #readingOf(file: FileStat): Promise<unknown> | undefined {
    const key = keyOf(file)
    if (this.#readings.has(key) || this.#readings.size >= readingsWaitingMax) return this.#readings.get(key)
    const lane = this.#readingCount++ % readingsAtOnceMax
    const reading = Promise.resolve(this.#lanes[lane])
      .then(() => this.#calculate(file))
      // The listing must not fail with it. A GET of the file reports the error, and the next request tries again.
      .catch(() => undefined)
      .finally(() => this.#readings.delete(key))
    this.#lanes[lane] = reading
    this.#readings.set(key, reading)
    return reading
  }

  async #calculate(file: FileStat): Promise<void> {
    const { signal } = this.#closing
    signal.throwIfAborted()
    const checksums = newFileChecksums()
    for await (const piece of this.#system.files.stream(file.capability, { signal })) checksums.update(piece)
    await this.put(file, checksums)
  }
}

/** Whether it is a file of this system. */
export function hasDigest(stat: Stat): boolean {
  return stat.kind === 'file' && stat.digest !== undefined
}

/** The capability of an exported file names one version. For other servers, only the size and time tell versions apart. */
function keyOf(file: FileStat): string {
  return prefix + (file.digest ?? `${idOf(file)} ${file.sizeBytes} ${file.modifiedMs}`)
}
