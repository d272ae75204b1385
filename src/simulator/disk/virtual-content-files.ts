/**
 * A host's large values as one life of a member sees them, with the faults of that member's disk.
 *
 * A flipped bit affects one read and not the file, since no program could survive the loss of its only copy.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { toHex } from '../../base/bytes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { ContentFiles } from '../../platform/content-files.ts'
import type { Later, VirtualDisk } from './virtual-disk.ts'

const operationMs = 0.05
const writeMs = 3

export function virtualContentFiles(files: Map<string, Uint8Array>, disk: VirtualDisk, later: Later): ContentFiles {
  const pass = (delayMs = operationMs): Promise<void> => new Promise((resolve) => later(delayMs, resolve))
  return {
    isUsed: () => files.size > 0,
    digestOf: (bytes) => pass().then(() => toHex(sha256(bytes))),
    list: () => pass().then(() => [...files.keys()]),
    has: (name) => pass().then(() => files.has(name)),
    remove: (name) => pass().then(() => void files.delete(name)),
    async read(name) {
      await pass()
      const bytes = files.get(name)?.slice()
      if (bytes?.[0] !== undefined && disk.strikes('bit-flip')) bytes[0] ^= 1
      return bytes
    },
    async write(name, bytes) {
      await pass(writeMs)
      if (disk.strikes('disk-full')) throw new CardumenError('disk-full', 'The disk of this member is full.')
      if (disk.strikes('sync-failure')) throw new CardumenError('disk-failed', `Syncing "${name}" failed.`)
      files.set(name, new Uint8Array(bytes))
    },
    async rename(source, target) {
      await pass()
      const bytes = files.get(source)
      files.delete(source)
      if (bytes !== undefined) files.set(target, bytes)
    },
  }
}
