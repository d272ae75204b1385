/** How the files of a system are used: counts from its rows, taken in one scan. It changes nothing. */
import type { Signal } from '../../../base/signal.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import type { Member } from '../../../kernel/member.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import type { Condition } from '../../../platform/engine.ts'
import { decodeReference, referencePrefix } from '../../../core/contents/interface.ts'
import { decodeRemovedRow, removedPrefix } from '../../../core/naming/directory/client.ts'
import { mayBeFile, objectIn } from '../../../core/naming/file-objects.ts'
import { decodeRecord, objectOfKey, recordKeyOf, recordPrefix } from '../rows.ts'
import { Marking, type UpkeepParts } from './marking.ts'
import { putRow, readRow } from './rows.ts'
import { Scanner } from '../../../core/store/scanner.ts'

const reportEveryMs = 60_000
/** Statistics must not keep a member from leaving. */
const closingMsMax = 2_000

/** A histogram. Each bucket counts the values from the previous bucket's `below` up to, but not including, its own. */
export type Distribution = readonly { readonly below: number; files: number; bytes: number }[]

export interface Usage {
  /** The sizes of the files that are referenced, in bytes. */
  readonly sizes: Distribution
  /** The ages of the same files, in milliseconds. */
  readonly ages: Distribution
  /** The times from a file's creation until its name was removed or replaced, for names in their grace period. */
  readonly lifetimes: Distribution
  /** How many rows and values mention each named file. */
  readonly names: Distribution
  readonly unnamed: { files: number; bytes: number }
  /** The different contents of all files, and how many of them belong to more than one file. */
  readonly contents: { count: number; bytes: number; shared: number }
  readonly reads: number
  readonly writes: number
  /** When the counting of reads and writes began, in milliseconds since 1970. */
  readonly sinceMs: number | undefined
}

const sizeBounds = [1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9]
const timeBounds = [1, 60, 3_600, 86_400, 7 * 86_400, 30 * 86_400, 365 * 86_400].map((seconds) => seconds * 1_000)
const nameBounds = [2, 3, 10]

/** @throws CardumenError `content-missing` if a large value cannot be read; `cancelled`. */
export async function usageOf(parts: UpkeepParts, signal?: Signal): Promise<Usage> {
  const { engine, clock } = parts.member
  const scanner = new Scanner(parts.member, signal)
  const { reads = 0, writes = 0, sinceMs } = (await readRow(engine, 'counts')) ?? {}
  const usage: Usage = {
    sizes: bucketsOf(sizeBounds),
    ages: bucketsOf(timeBounds),
    lifetimes: bucketsOf(timeBounds),
    names: bucketsOf(nameBounds),
    unnamed: { files: 0, bytes: 0 },
    contents: { count: 0, bytes: 0, shared: 0 },
    reads,
    writes,
    sinceMs,
  }
  const marking = await Marking.begin(parts, signal)
  await marking.markNamed().finally(marking.close)
  const nowMs = clock.wallMs()
  for await (const entries of scanner.pages(recordPrefix))
    for (const { key, value } of entries) {
      const { sizeBytes, createdMs } = decodeRecord({ key, value })
      const mentions = marking.mentionsOf(objectOfKey(key))
      if (mentions === 0) {
        usage.unnamed.files++
        usage.unnamed.bytes += sizeBytes
        continue
      }
      add(usage.sizes, sizeBytes, sizeBytes)
      add(usage.ages, nowMs - createdMs, sizeBytes)
      add(usage.names, mentions, sizeBytes)
    }
  for await (const entries of scanner.pages(removedPrefix))
    await Promise.all(
      entries.map(decodeRemovedRow).map(async ({ row, removedMs }) => {
        const file = row.capabilities.find(mayBeFile)
        const entry = file && (await engine.get(recordKeyOf(objectIn(file))))
        const record = entry && decodeRecord(entry)
        if (record !== undefined) add(usage.lifetimes, removedMs - record.createdMs, record.sizeBytes)
      }),
    )
  await countContents(scanner, usage.contents)
  return usage
}

/** References are in the order of their digests. */
async function countContents(scanner: Scanner, contents: Usage['contents']): Promise<void> {
  let last = { digest: '', files: 0 }
  for await (const entries of scanner.pages(referencePrefix))
    for (const referenceRow of entries.map(decodeReference)) {
      if (referenceRow?.holder.startsWith(recordPrefix) !== true) continue
      if (referenceRow.digest !== last.digest) {
        last = { digest: referenceRow.digest, files: 0 }
        contents.count++
        contents.bytes += referenceRow.sizeBytes
      }
      last.files++
      if (last.files === 2) contents.shared++
    }
}

function bucketsOf(bounds: readonly number[]): Distribution {
  return [...bounds, Infinity].map((below) => ({ below, files: 0, bytes: 0 }))
}

function add(distribution: Distribution, value: number, sizeBytes: number): void {
  const bucket = distribution.find(({ below }) => value < below)
  if (bucket === undefined) return
  bucket.files++
  bucket.bytes += sizeBytes
}

interface Counts {
  readonly reads: number
  readonly writes: number
}

/** Adds what one member has read and written to the counts of the system. A member that dies loses its last minute. */
export class CountReporter {
  readonly #member: Member
  readonly #counts: Counts
  #reported: Counts = { reads: 0, writes: 0 }
  #cancel: (() => void) | undefined

  /** @param counts - running totals, which the caller keeps increasing. */
  constructor(member: Member, counts: Counts) {
    this.#member = member
    this.#counts = counts
    this.#reportLater()
  }

  async close(): Promise<void> {
    this.#cancel?.()
    await settlesWithin(this.#member.clock, closingMsMax, this.#report())
  }

  #reportLater(): void {
    if (this.#member.endError !== undefined) return
    const report = (): void => {
      this.#reportLater()
      void this.#report()
    }
    this.#cancel = this.#member.clock.after(reportEveryMs, report, { background: true })
  }

  /** After an error the new counts are dropped, because they may have been added already. */
  async #report(): Promise<void> {
    const { engine, clock } = this.#member
    const reads = this.#counts.reads - this.#reported.reads
    const writes = this.#counts.writes - this.#reported.writes
    this.#reported = { ...this.#counts }
    try {
      let isDone = reads + writes === 0
      while (!isDone) {
        const row = await readRow(engine, 'counts')
        const sums = { reads: reads + (row?.reads ?? 0), writes: writes + (row?.writes ?? 0) }
        const put = putRow('counts', { ...sums, sinceMs: row?.sinceMs ?? clock.wallMs() })
        const { key } = put
        const unchanged: Condition = row ? { kind: 'revision', key, equals: row.revision } : { kind: 'absent', key }
        isDone = (await engine.transact({ conditions: [unchanged], then: [put] })).succeeded
      }
    } catch (error) {
      engine.background.report('store the counts of reads and writes', error, engineOutage)
    }
  }
}
