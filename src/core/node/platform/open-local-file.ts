/** Reads a file of this host for `files.put`. */
import type { BigIntStats } from 'node:fs'
import { open } from 'node:fs/promises'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { LocalFile } from '../../../platform/local-file.ts'

const pieceBytes = 1_048_576
const pieceBytesMin = 16_384

export async function openLocalFile(path: string): Promise<LocalFile> {
  const fail = (cause: unknown): never => {
    if (isCardumenError(cause)) throw cause
    throw new CardumenError('disk-failed', `${path} cannot be read: ${messageOf(cause)}`, { cause })
  }
  const handle = await open(path).catch(fail)
  const stats = await handle.stat({ bigint: true }).catch(async (error: unknown) => {
    await handle.close()
    return fail(error)
  })
  // The files in /proc claim to be empty.
  const sizeBytes = stats.isFile() && stats.size > 0 ? Number(stats.size) : undefined
  return {
    sizeBytes,
    modifiedMs: Number(stats.mtimeMs),
    version: `${versionOf(stats)} ${stats.ctimeNs}`,
    async *piecesFrom(offset) {
      const buffer = new Uint8Array(Math.max(pieceBytesMin, Math.min(pieceBytes, sizeBytes ?? pieceBytes)))
      for (let at = offset; ;) {
        const { bytesRead } = await handle
          .read(buffer, 0, buffer.length, sizeBytes === undefined ? null : at)
          .catch(fail)
        if (bytesRead === 0) break
        at += bytesRead
        yield buffer.subarray(0, bytesRead)
      }
      if (sizeBytes !== undefined && versionOf(await handle.stat({ bigint: true }).catch(fail)) !== versionOf(stats))
        throw new CardumenError('disk-failed', `${path} changed while it was read; store it again.`)
    },
    close: () => handle.close(),
  }
}

function versionOf({ dev, ino, size, mtimeNs }: BigIntStats): string {
  return `${dev} ${ino} ${size} ${mtimeNs}`
}
