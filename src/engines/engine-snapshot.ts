/** The lasting state of a system at one moment, in the form in which it passes from one engine to another. */
import { CardumenError } from '../base/cardumen-error.ts'
import type { Signal } from '../base/signal.ts'
import { carriedRowOf, conversionKey, strandedPrefix } from '../platform/carried-runs.ts'
import type { RunSnapshot } from '../platform/run-snapshot.ts'
import { parseRowName } from '../platform/run-store.ts'
import { systemFormat } from './system-format.ts'

export interface SnapshotRow {
  readonly key: string
  readonly value: Uint8Array
  readonly revision: number
  readonly createdRevision: number
}

/** Disposing of it lets a server forget that moment. */
export interface Snapshot extends Partial<AsyncDisposable> {
  readonly systemId: string
  readonly revision: number
  /** The format of the system. A copy keeps it, so that the release which has stored the rows can still read them. */
  readonly format: number
  /** About the number of rows; for progress. */
  readonly rowCount: number
  /**
   * Rows under a lease are left out. They are read as they are needed, so memory does not grow with their number.
   * @param after - a key with the prefix, to continue an earlier listing.
   */
  rows(prefix?: string, after?: string): AsyncIterable<SnapshotRow> | Iterable<SnapshotRow>
  get(key: string): Promise<SnapshotRow | undefined> | SnapshotRow | undefined
  /** Set if it has a run store. `get` does not find its runs. */
  readonly runs?: RunSnapshot | undefined
}

export interface CopyOptions {
  /** Called with the completed fraction, from 0 to 1, of the rows or of what `phase` names. */
  readonly onProgress?: (done: number, phase?: string) => void
  readonly signal?: Signal
}

export interface NoteOptions extends CopyOptions {
  /** Called with a sentence about something that did not stop the command. */
  readonly onNote?: (text: string) => void
}

/** Both fit etcd's default limits for one transaction. */
const batchRowsMax = 128
const batchBytesMax = 1_048_576
const skippedRevisions = 2 ** 27

/** Adds a run store to the listing of all rows, in the form that any engine can take (`carried-runs.ts`). */
export function withRuns<Rows extends Snapshot>(snapshot: Rows, runs: RunSnapshot): Rows {
  const revision = Math.max(snapshot.revision, runs.latestVersion)
  async function* allRows(): AsyncGenerator<SnapshotRow, void> {
    yield* snapshot.rows()
    let count = 0
    for await (const item of runs.items()) {
      const { key, value } = carriedRowOf(item, revision, count++)
      // A stranded row may have the name of a newer part. The conversion merges the two.
      const isTaken = key.startsWith(strandedPrefix) && (await snapshot.get(key)) !== undefined
      yield { key: isTaken ? `${key}.${revision}` : key, value, revision, createdRevision: revision }
    }
    if (count > 0 && (await snapshot.get(conversionKey)) === undefined) yield conversionRowAt(revision)
  }
  return {
    ...snapshot,
    revision,
    rowCount: snapshot.rowCount + runs.itemCount,
    rows: (prefix = '', after) => (prefix === '' ? allRows() : snapshot.rows(prefix, after)),
    runs,
  }
}

/** Whether the holder of a content exists: a row, a run, or a part of one. */
export async function hasHolder(snapshot: Pick<Snapshot, 'get' | 'runs'>, holder: string): Promise<boolean> {
  if ((await snapshot.get(holder)) !== undefined) return true
  const name = parseRowName(holder)
  return name !== undefined && (await snapshot.runs?.has(name.key, name.part)) === true
}

/** For a target that has this release's format, whatever the snapshot has. */
export function withFormatRaised(snapshot: Snapshot): Snapshot {
  if (snapshot.format === systemFormat) return snapshot
  async function* rows(): AsyncGenerator<SnapshotRow, void> {
    for await (const row of snapshot.rows()) if (row.key !== conversionKey) yield row
    yield conversionRowAt(snapshot.revision)
  }
  return { ...snapshot, format: systemFormat, rows }
}

function conversionRowAt(revision: number): SnapshotRow {
  return { key: conversionKey, value: new Uint8Array(0), revision, createdRevision: revision }
}

/** Yields the rows in batches, and reports progress. @throws CardumenError `cancelled` */
export async function* batchesOf(
  snapshot: Snapshot,
  { onProgress, signal }: CopyOptions,
  rowsMax: number = batchRowsMax,
): AsyncGenerator<SnapshotRow[], void> {
  let batch: SnapshotRow[] = []
  let batchBytes = 0
  let done = 0
  for await (const row of snapshot.rows()) {
    throwIfCopyCancelled(signal)
    const sizeBytes = Buffer.byteLength(row.key) + row.value.length
    if (batch.length === rowsMax || (batch.length > 0 && batchBytes + sizeBytes > batchBytesMax)) {
      yield batch
      done += batch.length
      if (done <= snapshot.rowCount) onProgress?.(done / snapshot.rowCount)
      batch = []
      batchBytes = 0
    }
    batch.push(row)
    batchBytes += sizeBytes
  }
  yield batch
  onProgress?.(1)
}

export function throwIfCopyCancelled(signal: Signal | undefined): void {
  if (signal?.aborted === true) throw new CardumenError('cancelled', 'The copy was cancelled.')
}

/**
 * If the state after a backup is lost, so is the last revision of the system. A restore therefore skips 134 million
 * revisions, which is 200 a second for a week.
 */
export function revisionAfterLoss(backedUp: number): number {
  return backedUp + skippedRevisions
}
