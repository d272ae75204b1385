/** What programs see of `files.open` and `files.transaction`. `docs/reference/files.md` has the promises in full. */
import type { Signal } from '../../../base/signal.ts'
import type { FileData } from '../file-data.ts'

export const semanticsNames = ['unix', 'session', 'immutable'] as const
export const transferNames = ['whole', 'remote'] as const
export const cacheNames = ['none', 'server-memory', 'client-disk', 'client-memory'] as const
export const writesNames = ['write-through', 'delayed', 'on-close', 'central'] as const
export const weakeningNames = ['stale-reads', 'late-writes', 'early-writes'] as const

/** The options of `files.open`, which choose how the file is shared and cached. */
export interface OpenFileOptions {
  /** `write` also reads, and creates a file that does not exist. Default `read`. */
  readonly mode?: 'read' | 'write' | undefined
  /**
   * `unix` (default): every read sees the last write. `session`: the handle sees the file as it was opened, and its
   * changes appear on close. `immutable`: only a new file can be written. The fourth is `files.transaction`.
   */
  readonly semantics?: (typeof semanticsNames)[number] | undefined
  /** `whole` (default): one call fetches the file. `remote`: one call for each block that is read. */
  readonly transfer?: (typeof transferNames)[number] | undefined
  /** The size of a block of `remote`. Default 8,192. */
  readonly blockBytes?: number | undefined
  /** Where bytes are kept for later reads, also those of other handles. Default `client-memory`. */
  readonly cache?: (typeof cacheNames)[number] | undefined
  /**
   * When changes are stored. Default `write-through` for `unix`, otherwise `on-close`. With `central`, `open` waits
   * until the file has only readers or only this writer, and reads do not ask for the current version.
   */
  readonly writes?: (typeof writesNames)[number] | undefined
  /** How long `delayed` keeps a change. Default 1,000. */
  readonly delayMs?: number | undefined
  /** How long a `unix` handle reads a version without asking whether it is current. Default 0. */
  readonly maxAgeMs?: number | undefined
  /**
   * The weaker promises that the caller accepts. `unix` needs `stale-reads` for `maxAgeMs`, and `late-writes` for
   * `delayed` and `on-close`. `session` needs `early-writes` for `write-through` and `delayed`.
   */
  readonly accept?: readonly (typeof weakeningNames)[number][] | undefined
  /** Ends the wait of `central` with `cancelled`. */
  readonly signal?: Signal | undefined
  /** Ends the wait of `central` with `timed-out`. Default 30,000. */
  readonly timeoutMs?: number | undefined
}

/** Which part of an open file to read. */
export interface FileRange {
  readonly offset?: number | undefined
  readonly sizeBytes?: number | undefined
}

/** An open file. Its calls take effect in the order in which they were made. Text is written as UTF-8. */
export interface FileHandle extends AsyncDisposable {
  /** Returns fewer bytes at the end of the file. Default: all of it. */
  read(range?: FileRange): Promise<Uint8Array>
  text(): Promise<string>
  size(): Promise<number>
  /** A gap after the end of the file is filled with zeros. */
  write(offset: number, data: Uint8Array | string): Promise<void>
  append(data: Uint8Array | string): Promise<void>
  /** Shortens the file, or extends it with zeros. Default 0. */
  truncate(sizeBytes?: number): Promise<void>
  /** Stores the changes now. Refused where they must not appear before the close. */
  flush(): Promise<void>
  /** Stores the changes. The handle is closed even if that fails. */
  close(): Promise<void>
}

/** The files as one attempt of a transaction sees them, its own changes included. */
export interface FileTransaction {
  exists(path: string): Promise<boolean>
  read(path: string, range?: FileRange): Promise<Uint8Array>
  text(path: string): Promise<string>
  /** Creates or replaces a file, in a folder that exists. Each attempt needs a new stream or generator. */
  put(path: string, data: FileData): Promise<void>
  remove(path: string): Promise<void>
}

/** The options of `files.transaction`. */
export interface FileTransactionOptions {
  /** No attempt starts or commits after it has aborted. */
  readonly signal?: Signal | undefined
  /** No further attempt starts after this long. Default 30,000. */
  readonly timeoutMs?: number | undefined
}
