/**
 * A member's own disk: a few files, with control over when their bytes survive a crash.
 *
 * Data that was written but not synced may be lost in a crash, in whole or in part. All failures are a CardumenError:
 * `disk-full`, or `disk-failed`, after which the unsynced bytes of that file count as lost. Opening a file twice at the
 * same time is a bug in the program.
 */
import { CardumenError } from '../base/cardumen-error.ts'
import { quoted } from '../base/excerpt.ts'
import { toUtf8 } from '../base/text.ts'

const nameBytesMax = 255

/** A member's own files, whose bytes survive a crash once they are synced. */
export interface Disk {
  /** Opens a file of this member, and creates it if necessary. */
  open(name: string): Promise<DiskFile>
  /** Returns the names of the files, sorted as text. */
  list(): Promise<readonly string[]>
  /** Renames a file, replacing `target` if it exists. Atomic, and durable once it resolves. */
  rename(source: string, target: string): Promise<void>
  /** Does nothing if the file does not exist. Durable once it resolves. */
  remove(name: string): Promise<void>
}

/** An open file on a member's disk. */
export interface DiskFile {
  readonly name: string
  size(): Promise<number>
  /** Returns fewer bytes at the end of the file. */
  read(offset: number, sizeBytes: number): Promise<Uint8Array>
  /** Writes all bytes, or throws an error, after which any part of them may have been written. */
  write(offset: number, bytes: Uint8Array): Promise<void>
  truncate(sizeBytes: number): Promise<void>
  /** Resolves when everything written before the call is safe from a crash. */
  sync(): Promise<void>
  close(): Promise<void>
}

/**
 * The rule for file names on every disk: a name, never a path, and no two names for the same file.
 *
 * The length limit is the one of common file systems, which count bytes.
 * @throws CardumenError `name-invalid`.
 */
export function checkFileName(name: string): string {
  const isPlain = name !== '' && name !== '.' && name !== '..' && !/[/\\\0]|\p{Surrogate}/u.test(name)
  if (isPlain && name.length <= nameBytesMax && toUtf8(name).length <= nameBytesMax) return name
  throw new CardumenError('name-invalid', `${quoted(name)} is not a valid file name.`)
}
