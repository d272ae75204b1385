/** Reads open files of this machine in pieces, so that their size does not matter for memory. */
import { createHash, type Hash } from 'node:crypto'
import type { FileHandle } from 'node:fs/promises'

export const pieceBytes = 1_024 * 1_024

/** Yields the bytes from `start` up to `end`, or to the end of the file if that comes first. */
export async function* piecesOf(handle: FileHandle, start: number, end: number): AsyncGenerator<Uint8Array> {
  for (let position = start; position < end;) {
    const buffer = Buffer.allocUnsafeSlow(Math.min(pieceBytes, end - position))
    const { bytesRead } = await handle.read(buffer, 0, buffer.length, position)
    if (bytesRead === 0) return
    position += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
}

/** The SHA-256 of the first bytes, to which more can be added. */
export async function hashOf(
  handle: FileHandle,
  sizeBytes: number,
  job: { readonly signal: AbortSignal; onProgress(doneBytes: number): void },
): Promise<Hash> {
  const hash = createHash('sha256')
  let doneBytes = 0
  for await (const piece of piecesOf(handle, 0, sizeBytes)) {
    job.signal.throwIfAborted()
    hash.update(piece)
    job.onProgress((doneBytes += piece.length))
  }
  return hash
}
