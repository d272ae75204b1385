/**
 * The checksum of a backup. SQLite checks only the structure of its file, so a changed value would go unnoticed.
 *
 * The seal follows the last page, where SQLite ignores it: a mark, and the SHA-256 of all pages. Pages are multiples of
 * 512 bytes, so the size alone says whether a file has a seal, and no flipped bit makes it look like a file without one.
 */
import { createHash } from 'node:crypto'
import { type FileHandle, open } from 'node:fs/promises'
import { CardumenError } from '../../base/cardumen-error.ts'
import { type CopyOptions, throwIfCopyCancelled } from '../engine-snapshot.ts'

const mark = Buffer.from('cardumen-sha-256')
const sealBytes = mark.length + 32
const pageBytesMin = 512
const pieceBytes = 1_048_576

export function isSealedSize(sizeBytes: number): boolean {
  return sizeBytes % pageBytesMin === sealBytes
}

/** The file must be closed, and have no log beside it. */
export async function seal(path: string, options: CopyOptions = {}): Promise<void> {
  await using file = await open(path, 'r+')
  const { size } = await file.stat()
  const sealed = await sealOf(file, size, options)
  try {
    let at = 0
    while (at < sealBytes) {
      const { bytesWritten } = await file.write(sealed, at, sealBytes - at, size + at)
      at += bytesWritten
    }
  } catch (error) {
    await file.truncate(size)
    throw error
  }
  await file.sync()
}

/** Call this before the file is changed. */
export async function unseal(path: string): Promise<void> {
  await using file = await open(path, 'r+')
  const { size } = await file.stat()
  if (isSealedSize(size)) await file.truncate(size - sealBytes)
}

/**
 * False if the file has no seal, as in older backups and in those that SQLite itself has made.
 * @throws CardumenError `state-damaged`, `cancelled`.
 */
export async function checkSeal(path: string, options: CopyOptions = {}): Promise<boolean> {
  await using file = await open(path, 'r')
  const { size } = await file.stat()
  if (size % pageBytesMin === 0) return false
  if (!isSealedSize(size)) throw new CardumenError('state-damaged', 'it was cut off, or is not a backup')
  const { buffer: found } = await file.read(Buffer.alloc(sealBytes), 0, sealBytes, size - sealBytes)
  if (found.equals(await sealOf(file, size - sealBytes, options))) return true
  throw new CardumenError('state-damaged', 'it does not match its SHA-256')
}

async function sealOf(file: FileHandle, sizeBytes: number, { signal, onProgress }: CopyOptions): Promise<Buffer> {
  const hash = createHash('sha256')
  const piece = Buffer.allocUnsafe(Math.min(pieceBytes, sizeBytes))
  for (let at = 0; at < sizeBytes;) {
    throwIfCopyCancelled(signal)
    const { bytesRead } = await file.read(piece, 0, Math.min(pieceBytes, sizeBytes - at), at)
    if (bytesRead === 0) throw new CardumenError('state-damaged', 'it became shorter while it was read')
    hash.update(piece.subarray(0, bytesRead))
    at += bytesRead
    onProgress?.(at / sizeBytes)
  }
  return Buffer.concat([mark, hash.digest()])
}
