/**
 * One pass of collection: marks the files that are named (`marking.ts`), condemns the other records, and deletes the
 * condemned records whose grace period is over. Each host then removes the bytes, as it does for any large value.
 *
 * First `trimming.ts` applies the bounds of folders.
 *
 * Nothing else is written before the marks are complete. Each write has the pass's fence and the revision of its row as
 * conditions, and comes directly after the watch has caught up. So a collector that was stopped, for however long,
 * changes nothing that was touched, linked or brought back meanwhile.
 */
import type { Signal } from '../../../base/signal.ts'
import { entriesAt } from '../../../kernel/engine-rows.ts'
import type { Owned } from '../../../kernel/ownership.ts'
import type { Engine, Entry, Operation } from '../../../platform/engine.ts'
import { referenceKey, readGraceMs } from '../../../core/contents/interface.ts'
import {
  decodeRemovedRow,
  headKeyOf,
  putRemovedRow,
  type RemovedRow,
  removedPrefix,
} from '../../../core/naming/directory/client.ts'
import { decodeFolderMode, folderModePrefix, putFolderMode } from '../../../core/naming/folder-modes.ts'
import { decodeRecord, encodeRecord, type FileRecord, isKept, objectOfKey, recordPrefix } from '../rows.ts'
import { Marking, type UpkeepParts } from './marking.ts'
import { forgetUnreferenced } from './plain-values.ts'
import { type Collected, dutyKeys, putRow, readRow, upkeepPrefix } from './rows.ts'
import { Trimming } from './trimming.ts'
import { Scanner } from '../../../core/store/scanner.ts'
import { runAsDuty } from '../../../core/store/duty.ts'

/** A file that has never had a name is left alone for this long, whatever the grace: its put may still be making copies. */
export const newFileMs = 3_600_000
/** A write needs one condition and up to two operations, and a transaction can have 128 of each. */
const writesAtOnce = 50

/** `condemned` in this pass, `waiting` for the end of its grace, `deleted`, or `reprieved` because it is named again. */
export type Fate = 'kept' | 'reprieved' | 'condemned' | 'waiting' | 'deleted'

export interface CollectedFile {
  readonly fate: Exclude<Fate, 'kept'>
  readonly object: number
  readonly sizeBytes: number
  /** Where it was put. */
  readonly path: string | undefined
}

export interface CollectOptions {
  /** True: reports what a pass would do, and changes no file. */
  readonly dryRun?: boolean | undefined
  /** True: begins no grace, applies no bound, and does not count as the hourly pass. No row grows, as a full disk needs. */
  readonly onlyDeletes?: boolean | undefined
  /** Called for each file that is not simply kept. */
  readonly onFile?: ((file: CollectedFile) => void) | undefined
  readonly signal?: Signal | undefined
}

/** `bytes` adds up the sizes of the files, even if they share contents. */
export type CollectReport = Readonly<Record<Fate, { files: number; bytes: number }>> & { readonly graceMs: number }

/**
 * Runs a pass when no other is running.
 * @throws CardumenError `content-missing` if a large value cannot be read; `cancelled`, `lease-lost`, `compacted`.
 */
export function collect(parts: UpkeepParts, options: CollectOptions = {}): Promise<CollectReport> {
  return runAsDuty(parts.member, dutyKeys.collector, options.signal, (owned, signal) =>
    collectAs(parts, owned, { ...options, signal }),
  )
}

export async function collectAs(parts: UpkeepParts, owned: Owned, options: CollectOptions): Promise<CollectReport> {
  const { engine, clock, address } = parts.member
  if (isWhole(options)) await new Trimming(parts.member, owned, options.signal).applyBounds()
  const marking = await Marking.begin(parts, options.signal)
  try {
    const graceMs = await readGraceMs(engine)
    const last = await readRow(engine, 'collected')
    const now = { address, wallMs: clock.wallMs(), monotonicMs: clock.now() }
    const collected = { ...now, collectorMs: collectorMsOf(last, now, graceMs) }
    return await new Pass(parts, owned, marking, collected, graceMs, options).run()
  } finally {
    marking.close()
  }
}

function isWhole({ dryRun, onlyDeletes }: CollectOptions): boolean {
  return dryRun !== true && onlyDeletes !== true
}

/**
 * The clock that measures grace periods. Between two passes of one member it follows the monotonic clock. Between
 * members it follows the wall clocks, but moves by at most half the grace, in either direction. So a clock that jumps
 * cannot end a grace that has just begun, and the errors of alternating hosts cancel out.
 */
function collectorMsOf(last: Collected | undefined, now: Omit<Collected, 'collectorMs'>, graceMs: number): number {
  if (last === undefined) return now.wallMs
  if (last.address === now.address) return last.collectorMs + now.monotonicMs - last.monotonicMs
  return last.collectorMs + Math.max(-graceMs / 2, Math.min(graceMs / 2, now.wallMs - last.wallMs))
}

class Pass {
  readonly #engine: Engine
  readonly #owned: Owned
  readonly #marking: Marking
  readonly #now: Collected
  readonly #options: CollectOptions
  readonly #scanner: Scanner
  readonly #report: CollectReport

  constructor(
    { member }: UpkeepParts,
    owned: Owned,
    marking: Marking,
    now: Collected,
    graceMs: number,
    options: CollectOptions,
  ) {
    this.#engine = member.engine
    this.#owned = owned
    this.#marking = marking
    this.#now = now
    this.#options = options
    this.#scanner = new Scanner(member, options.signal)
    const none = (): CollectReport[Fate] => ({ files: 0, bytes: 0 })
    this.#report = { kept: none(), reprieved: none(), condemned: none(), waiting: none(), deleted: none(), graceMs }
  }

  async run(): Promise<CollectReport> {
    await this.#marking.markTree()
    // The other roots may be far larger than the files, and matter only for a file without a path.
    const { hasUnnamed, mayDelete } = await this.#lookAhead()
    if (hasUnnamed) await this.#marking.markNamed({ takesNotes: isWhole(this.#options), mayDelete })
    await this.#marking.markRemoved((row) => this.#options.onlyDeletes === true || !this.#isOver(row.noticedMs))
    await this.#catchUp()
    if (isWhole(this.#options)) {
      await this.#commit([], [putRow('collected', this.#now)])
      // Removed rows expire before records are swept. So a concurrent `undelete` either finds its row gone, or has
      // rewritten the row, which marks its files.
      for await (const entries of this.#scanner.pages(removedPrefix)) await this.#ageRemovedRows(entries)
      for await (const entries of this.#scanner.pages(folderModePrefix)) await this.#ageFolderModes(entries)
      await forgetUnreferenced(this.#engine, this.#scanner)
    }
    for await (const entries of this.#scanner.pages(recordPrefix)) await this.#sweep(entries)
    return this.#report
  }

  /** What the sweep could do with the marks so far. It keeps every record that is written later. */
  async #lookAhead(): Promise<{ readonly hasUnnamed: boolean; readonly mayDelete: boolean }> {
    let hasUnnamed = false
    for await (const entries of this.#scanner.pages(recordPrefix))
      for (const entry of entries) {
        if (entry.revision > this.#marking.fromRevision || this.#marking.mentionsOf(objectOfKey(entry.key)) > 0)
          continue
        const record = decodeRecord(entry)
        if (isKept(record)) continue
        hasUnnamed = true
        if (this.#isOver(record.condemnedMs)) return { hasUnnamed, mayDelete: true }
      }
    return { hasUnnamed, mayDelete: false }
  }

  async #ageRemovedRows(entries: readonly Entry[]): Promise<void> {
    const writeOf = (entry: Entry, row: RemovedRow): Operation[] => {
      if (entry.revision > this.#marking.fromRevision) return []
      if (row.noticedMs === undefined) return [putRemovedRow({ ...row, noticedMs: this.#now.collectorMs })]
      return this.#isOver(row.noticedMs) ? [{ kind: 'delete', key: entry.key }] : []
    }
    const due = entries.flatMap((entry) => writeOf(entry, decodeRemovedRow(entry)).map((write) => ({ entry, write })))
    for (const batch of batchesOf(due)) {
      const rows = batch.map(({ entry }) => entry)
      const writes = batch.map(({ write }) => write)
      // The files of a row that stays must stay too.
      if (!(await this.#commit(rows, writes))) this.#marking.spare(rows)
    }
  }

  async #ageFolderModes(entries: readonly Entry[]): Promise<void> {
    for (const batch of batchesOf(entries)) {
      const headKeys = batch.map((entry) => headKeyOf(decodeFolderMode(entry).folder))
      const heads = new Set((await entriesAt(this.#engine, headKeys)).map(({ key }) => key))
      const writes = batch.flatMap((entry): Operation[] => {
        const row = decodeFolderMode(entry)
        if (heads.has(headKeyOf(row.folder))) return []
        if (row.goneMs === undefined) return [putFolderMode({ ...row, goneMs: this.#now.collectorMs })]
        return this.#isOver(row.goneMs) ? [{ kind: 'delete', key: entry.key }] : []
      })
      if (writes.length > 0) await this.#commit(batch, writes)
    }
  }

  async #sweep(entries: readonly Entry[]): Promise<void> {
    const due: Judged[] = []
    for (const entry of entries) {
      const judged = this.#judge(entry)
      if (judged.write === undefined || this.#options.dryRun === true) this.#count(judged)
      else due.push(judged)
    }
    for (const batch of batchesOf(due)) {
      if (batch.some(({ fate }) => fate === 'deleted')) await this.#catchUp()
      const judged = batch.map(({ entry }) => this.#judge(entry))
      const writes = judged.flatMap(({ write, record }): Operation[] => {
        if (write?.kind !== 'delete') return write === undefined ? [] : [write]
        // The references of layers would not fit into the transaction. The sweep of the contents removes them.
        if (record.layers !== undefined) return [write]
        return [write, { kind: 'delete', key: referenceKey(record.digest, write.key) }]
      })
      const rows = judged.map(({ entry }) => entry)
      // If one record has changed, the others wait for the next pass.
      const isDone = await this.#commit(rows, writes)
      for (const each of judged) this.#count(isDone ? each : { ...each, fate: 'kept' })
    }
  }

  #judge(entry: Entry): Judged {
    const { key } = entry
    const record = decodeRecord(entry)
    const object = objectOfKey(key)
    const judged = (fate: Fate, write?: Operation): Judged => ({ entry, record, fate, write })
    const put = (condemnedMs?: number): Operation => ({
      kind: 'put',
      key,
      value: encodeRecord({ ...record, condemnedMs }),
    })
    const isCondemned = record.condemnedMs !== undefined
    if (entry.revision > this.#marking.fromRevision || isKept(record)) return judged('kept')
    if (this.#marking.mentionsOf(object) > 0) return isCondemned ? judged('reprieved', put()) : judged('kept')
    const isRemoved = this.#marking.isRemoved(object)
    if (isCondemned)
      return this.#isOver(record.condemnedMs) && !isRemoved
        ? judged('deleted', { kind: 'delete', key })
        : judged('waiting')
    if (this.#options.onlyDeletes === true) return judged('kept')
    const isNew = !isRemoved && Math.abs(this.#now.wallMs - record.touchedMs) < newFileMs
    return isNew ? judged('kept') : judged('condemned', put(this.#now.collectorMs))
  }

  #isOver(graceFromMs: number | undefined): boolean {
    return graceFromMs !== undefined && this.#now.collectorMs - graceFromMs >= this.#report.graceMs
  }

  #count({ entry, record: { sizeBytes, path }, fate }: Judged): void {
    this.#report[fate].files++
    this.#report[fate].bytes += sizeBytes
    if (fate !== 'kept') this.#options.onFile?.({ fate, object: objectOfKey(entry.key), sizeBytes, path })
  }

  #catchUp(): Promise<void> {
    const then = [{ kind: 'put', key: `${upkeepPrefix}barrier`, value: new Uint8Array(0) } as const]
    return this.#marking.catchUp(async () => (await this.#owned.commit({ then }, this.#options.signal)).revision)
  }

  /** False if one of the rows has changed. */
  async #commit(rows: readonly Entry[], then: readonly Operation[]): Promise<boolean> {
    const conditions = rows.map(({ key, revision }) => ({ kind: 'revision', key, equals: revision }) as const)
    return (await this.#owned.commit({ conditions, then }, this.#options.signal)).succeeded
  }
}

interface Judged {
  readonly entry: Entry
  readonly record: FileRecord
  readonly fate: Fate
  readonly write: Operation | undefined
}

function* batchesOf<Item>(items: readonly Item[]): Generator<readonly Item[]> {
  for (let start = 0; start < items.length; start += writesAtOnce) yield items.slice(start, start + writesAtOnce)
}
