/** A file on the disk of this host that is to be stored in the system. Failures are the CardumenError `disk-failed`. */
export interface LocalFile {
  /** Undefined for a pipe or a device. */
  readonly sizeBytes: number | undefined
  readonly modifiedMs: number
  /** Differs for another file, and for this one after a change. */
  readonly version: string
  /** Each piece is only valid until the next is asked for. Fails at the end if the file has changed meanwhile. */
  piecesFrom(offset: number): AsyncIterable<Uint8Array>
  close(): Promise<void>
}

export type OpenLocalFile = (path: string) => Promise<LocalFile>
