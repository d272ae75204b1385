/**
 * The folder in which a host keeps files and values that are too large for the engine. All members of the host share it.
 *
 * A name is a file name, or a subfolder, a slash and a file name; folders are created by the first write. Every method
 * that returns a promise can fail with the CardumenErrors `disk-full` and `disk-failed`.
 */
export interface ContentFiles extends ContentHashes {
  /** Whether a file was ever written here. */
  isUsed(): boolean
  freeBytes(): Promise<number>
  /** The names of the files in the folder itself, or in a subfolder that is known to be small. */
  list(subfolder?: string): Promise<readonly string[]>
  /** Like `list`, page by page. A file that is added or removed meanwhile may be missed. */
  scan(subfolder?: string): AsyncIterable<readonly string[]>
  has(name: string): Promise<boolean>
  /** Undefined if the file does not exist. */
  stat(name: string): Promise<{ readonly sizeBytes: number; readonly modifiedMs: number } | undefined>
  /** Undefined if the file does not exist. `expectedBytes` only chooses the fastest way to read. */
  read(name: string, expectedBytes?: number): Promise<Uint8Array | undefined>
  /** Undefined if the file does not exist. */
  open(name: string, mode: 'read' | 'update'): Promise<OpenFile | undefined>
  /** Opens a file for reading and writing, and creates it if it does not exist. */
  create(name: string): Promise<OpenFile>
  /** Creates or overwrites a file. Not atomic; `isSynced` covers its bytes, but not its name. */
  write(name: string, bytes: Uint8Array, options?: { readonly isSynced: boolean }): Promise<void>
  /** Atomic, but a crash of the machine may undo it. False if `source` does not exist. */
  rename(source: string, target: string): Promise<boolean>
  /** Gives a file a second name. False if that is not possible, as when `target` exists. */
  link(source: string, target: string): Promise<boolean>
  /** Makes the present names in the folder itself durable. Concurrent callers share the work. */
  syncNames(): Promise<void>
  /** Does nothing if the file does not exist. */
  remove(name: string): Promise<void>
}

export interface ContentHashes {
  /** SHA-256 in hexadecimal. Large inputs are hashed off the member's thread. */
  readonly digestOf: (bytes: Uint8Array) => Promise<string>
  readonly newHash: () => Hash
  /** CRC-32. */
  readonly checksumOf: (bytes: Uint8Array) => number
}

/** A SHA-256 in progress. */
export interface Hash {
  update(bytes: Uint8Array): void
  /** The digest of the bytes so far, in hexadecimal. */
  digest(): string
}

/** It stays the same file when it is renamed or removed. */
export interface OpenFile {
  /** Returns fewer bytes only at the end of the file. */
  read(offset: number, sizeBytes: number): Promise<Uint8Array>
  write(offset: number, bytes: Uint8Array): Promise<void>
  sync(): Promise<void>
  /** Closes the file. Never rejects. */
  [Symbol.asyncDispose](): Promise<void>
}

export function isDigest(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{64}$/.test(value)
}

/** Undefined for a file that Cardumen did not name after a digest. */
export function digestInName(name: string): string | undefined {
  return name
    .slice(name.indexOf('/') + 1)
    .split('.', 1)
    .find(isDigest)
}

/**
 * The subfolder in which confined programs cache pieces of files. Each collection empties
 * it, since none of those programs may be left to remove the pieces of purged files.
 */
export const confinedCacheFolder = 'cache'
