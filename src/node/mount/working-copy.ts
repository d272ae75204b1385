/** The bytes of a file that is being changed: in memory while they are few, then in a local file that has no name. */
import { randomUUID } from 'node:crypto'
import { close, ftruncateSync, openSync, readSync, unlinkSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { type FileSource, pieceBytesMax } from '../../services/files/interface.ts'

const memoryBytesMax = 65_536

export class WorkingCopy {
  sizeBytes = 0
  readonly #folder: string
  #bytes = Buffer.alloc(0)
  #descriptor: number | undefined

  constructor(folder: string) {
    this.#folder = folder
  }

  write(offset: number, bytes: Uint8Array): void {
    const end = offset + bytes.length
    this.#reserve(end)
    if (this.#descriptor === undefined) this.#bytes.set(bytes, offset)
    else writeAll(this.#descriptor, bytes, offset)
    this.sizeBytes = Math.max(this.sizeBytes, end)
  }

  truncate(sizeBytes: number): void {
    this.#reserve(sizeBytes)
    if (this.#descriptor === undefined) this.#bytes.fill(0, sizeBytes)
    else ftruncateSync(this.#descriptor, sizeBytes)
    this.sizeBytes = sizeBytes
  }

  read(offset: number, sizeBytes: number, into?: Buffer): Uint8Array {
    const end = Math.max(offset, Math.min(this.sizeBytes, offset + sizeBytes))
    if (this.#descriptor === undefined) return Buffer.from(this.#bytes.subarray(offset, end))
    const bytes = into ?? Buffer.allocUnsafe(end - offset)
    return bytes.subarray(0, readSync(this.#descriptor, bytes, 0, end - offset, offset))
  }

  /** Each piece overwrites the one before it. */
  *piecesFrom(offset: number): Generator<Uint8Array> {
    const piece = Buffer.allocUnsafe(Math.min(this.sizeBytes, pieceBytesMax))
    for (let at = offset; at < this.sizeBytes; at += pieceBytesMax) yield this.read(at, pieceBytesMax, piece)
  }

  asSource(): FileSource {
    return this.sizeBytes <= pieceBytesMax ? this.read(0, pieceBytesMax) : this.piecesFrom(0)
  }

  /** Freeing a large file takes long, so it happens in the background. */
  close(): void {
    if (this.#descriptor !== undefined) close(this.#descriptor, () => undefined)
    this.#descriptor = undefined
  }

  #reserve(sizeBytes: number): void {
    if (this.#descriptor !== undefined || sizeBytes <= this.#bytes.length) return
    if (sizeBytes <= memoryBytesMax) {
      this.#bytes = Buffer.concat([this.#bytes], Math.min(memoryBytesMax, 2 * sizeBytes))
      return
    }
    const path = join(this.#folder, `mount-${randomUUID()}`)
    this.#descriptor = openSync(path, 'wx+', 0o600)
    try {
      unlinkSync(path)
      writeAll(this.#descriptor, this.#bytes.subarray(0, this.sizeBytes), 0)
    } catch (error) {
      this.close()
      throw error
    }
    this.#bytes = Buffer.alloc(0)
  }
}

function writeAll(descriptor: number, bytes: Uint8Array, offset: number): void {
  for (let at = 0; at < bytes.length; ) at += writeSync(descriptor, bytes, at, bytes.length - at, offset + at)
}
