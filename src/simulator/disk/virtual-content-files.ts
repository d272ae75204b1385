/**
 * A host's contents as one life of a member sees them, with the faults of that member's disk.
 *
 * A flipped bit affects one read and not the file, since no program could survive the loss of its only copy.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { CardumenError } from '../../base/cardumen-error.ts'
import { crc32 } from '../../base/crc32.ts'
import type { Clock } from '../../platform/clock.ts'
import type { ContentFiles, OpenFile } from '../../platform/content-files.ts'
import type { Later, VirtualDisk } from './virtual-disk.ts'

const operationMs = 0.05
const syncMs = 1.5
/** Only reported: the disk is full when a fault says so. */
const capacityBytes = 2 ** 40

export interface VirtualFile {
  bytes: Uint8Array
  modifiedMs: number
}

export function virtualContentFiles(
  files: Map<string, VirtualFile>,
  disk: VirtualDisk,
  later: Later,
  clock: Clock,
): ContentFiles {
  const pass = (delayMs = operationMs): Promise<void> => new Promise((resolve) => later(delayMs, resolve))
  const list = async (subfolder = ''): Promise<string[]> => {
    await pass()
    return [...files.keys()].filter((name) => name.slice(0, Math.max(0, name.indexOf('/'))) === subfolder)
  }
  const asRead = (bytes: Uint8Array): Uint8Array => {
    if (bytes[0] !== undefined && disk.strikes('bit-flip')) bytes[0] ^= 1
    return bytes
  }
  const findRoom = async (): Promise<void> => {
    await pass()
    if (disk.strikes('disk-full')) throw new CardumenError('disk-full', 'The disk of this member is full.')
  }
  const sync = async (): Promise<void> => {
    await pass(syncMs)
    if (disk.strikes('sync-failure')) throw new CardumenError('disk-failed', 'Syncing a content failed.')
  }
  const resize = (file: VirtualFile, sizeBytes: number): void => {
    const bytes = new Uint8Array(sizeBytes)
    bytes.set(file.bytes.subarray(0, sizeBytes))
    Object.assign(file, { bytes, modifiedMs: clock.wallMs() })
  }
  const opened = (file: VirtualFile): OpenFile => ({
    read: (offset, sizeBytes) => pass().then(() => asRead(file.bytes.slice(offset, offset + sizeBytes))),
    async write(offset, bytes) {
      await findRoom()
      resize(file, Math.max(file.bytes.length, offset + bytes.length))
      file.bytes.set(bytes, offset)
    },
    sync,
    [Symbol.asyncDispose]: () => pass(),
  })
  const withFile = async <Result>(name: string, use: (file: VirtualFile) => Result): Promise<Result | undefined> => {
    await pass()
    const file = files.get(name)
    return file && use(file)
  }
  return {
    isUsed: () => files.size > 0,
    digestOf: (bytes) => pass().then(() => sha256(bytes).toHex()),
    newHash() {
      const state = sha256.create()
      return { update: (bytes) => void state.update(bytes), digest: () => state.clone().digest().toHex() }
    },
    checksumOf: crc32,
    async freeBytes() {
      await pass()
      if (disk.strikes('disk-full')) return 0
      return [...files.values()].reduce((free, { bytes }) => free - bytes.length, capacityBytes)
    },
    list,
    async *scan(subfolder) {
      yield await list(subfolder)
    },
    has: (name) => pass().then(() => files.has(name)),
    stat: (name) => withFile(name, ({ bytes, modifiedMs }) => ({ sizeBytes: bytes.length, modifiedMs })),
    read: (name) => withFile(name, ({ bytes }) => asRead(bytes.slice())),
    open: (name) => withFile(name, opened),
    async create(name) {
      await findRoom()
      const file = files.getOrInsertComputed(name, () => ({ bytes: new Uint8Array(0), modifiedMs: clock.wallMs() }))
      return opened(file)
    },
    async write(name, bytes, options) {
      await findRoom()
      files.set(name, { bytes: new Uint8Array(bytes), modifiedMs: clock.wallMs() })
      if (options?.isSynced === true) await sync()
    },
    rename: async (source, target) =>
      (await withFile(source, (file) => files.delete(source) && files.set(target, file).has(target))) ?? false,
    link: async (source, target) =>
      (await withFile(source, (file) => !files.has(target) && files.set(target, file).has(target))) ?? false,
    syncNames: sync,
    remove: (name) => pass().then(() => void files.delete(name)),
  }
}
