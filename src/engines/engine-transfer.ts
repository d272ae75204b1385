/**
 * What backups, restores and migrations need of an engine on a server: to read all rows of a system, and to replace them.
 *
 * Rows do not fit into one transaction, so the system's record says how far a transfer has come. While it is `closed`,
 * no engine opens the system, and none that was open can write. Every step is conditional on the record as this object
 * last saw it: of two commands the later one wins, and a request that arrives late does nothing.
 *
 *     open ── freeze ──> frozen ── leave ──> emptied
 *       ^                  │ fill               │ fill
 *       └───── open ─── filling <───────────────┘
 */
import { CardumenError } from '../base/cardumen-error.ts'
import type { ObjectStore } from '../platform/object-store.ts'
import type { LeasedRow } from './system-format.ts'
import type { CopyOptions, Snapshot } from './engine-snapshot.ts'

/** Where a system has gone, and the id of the transfer that took it there. */
export interface Moved {
  readonly address: string
  readonly transfer: string
}

export interface TransferRecord {
  readonly systemId: string
  /** A sentence that says why the system must not be opened. */
  readonly closed?: string | undefined
  /** Absent while the system is open. Only in the stage `frozen` are its rows those of the system. */
  readonly stage?: 'frozen' | 'filling' | 'emptied' | undefined
  /** The id of the transfer that wrote the record, or that took the system away. */
  readonly transfer?: string | undefined
  /** Where the system has gone. In an older record it is the id of a host, and is set as soon as the system is frozen. */
  readonly taker?: string | undefined
}

export interface Transfer extends AsyncDisposable {
  readonly id: string
  /** The address, without a password. */
  readonly label: string
  /** Set if the server also keeps files and large values. `fill` empties it. */
  readonly objectStore?: ObjectStore
  /** Undefined if there is none, or it is damaged. */
  readonly record: TransferRecord | undefined
  /** Whether the place had nothing in it when it was read. */
  readonly wasEmpty: boolean
  /** The system's revision when the record was last read or written. */
  readonly revision: number
  /** The format of the system (`system-format.ts`). `fill` raises it too. */
  readonly format: number
  /** Does nothing if this or another process has done it. */
  raiseFormat(): Promise<void>
  /** Reads the record again. */
  refresh(): Promise<void>
  /** The rows under a prefix whose leases have not expired. */
  leasedRows(prefix: string): Promise<readonly LeasedRow[]>
  /** The rows of one moment. @throws CardumenError `system-absent`; while reading also `compacted`. */
  snapshot(isLeftOut: (key: string) => boolean): Promise<Snapshot>
  /** Closes the system, unless it has rows under one of the prefixes `signsOfLife`. Returns the keys of those. */
  freeze(closed: string, signsOfLife: readonly string[]): Promise<string[]>
  /** Closes the system for good. The record remains, to say where it has gone. */
  leave(closed: string, moved: Moved): Promise<void>
  /**
   * Replaces all rows but those under the prefixes `kept`, and leaves the system closed. Its revisions continue above the
   * snapshot's, and above all that it has had here.
   */
  fill(snapshot: Snapshot, closed: string, kept: readonly string[], options: CopyOptions): Promise<void>
  open(): Promise<void>
}

export function hasAllRows({ record }: Pick<Transfer, 'record'>): boolean {
  return record !== undefined && (record.stage ?? 'frozen') === 'frozen'
}

export function overtaken(label: string): CardumenError {
  return new CardumenError('state-in-use', `Another command is restoring or moving the system at ${label}.`, {
    hint: 'Let that one finish.',
  })
}
