/**
 * Answers the standard operations of files, and reads for processes that can only make calls. Members read files
 * directly, and need no server.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Member } from '../../kernel/member.ts'
import { portKeyOf } from '../../kernel/ports/server-rows.ts'
import type { Handlers } from '../../kernel/service.ts'
import type { ObjectHooks } from '../../kernel/standard/standard-objects.ts'
import { MemoryCache } from './access/caches.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { askSubstitute, closeForSubstitute } from '../../core/members/status/client.ts'
import { FileService, filesIdentity, pieceBytesMax, type ReadFileOptions } from './interface.ts'
import { collected, rangeOf } from './file-options.ts'
import { type Records, unknownFile } from './file-records.ts'
import type { FileRecord } from './rows.ts'

const serverCacheBytesMax = 64 * 1_048_576

interface ServedStore {
  readonly member: Member
  readonly records: Records
  sha256Of(object: number, record: FileRecord, signal: ReadFileOptions['signal']): Promise<string | undefined>
  piecesOf(record: FileRecord, options: ReadFileOptions): AsyncGenerator<Uint8Array>
}

/** Serves until the member leaves, unless a member serves already. */
export async function serveFiles(store: ServedStore, wanted: Capability): Promise<void> {
  const { member, records } = store
  if ((await member.engine.get(portKeyOf((await records.issuer()).port))) !== undefined) return
  if (await askSubstitute(member, wanted)) return
  const recordOf = async (object: number): Promise<FileRecord> => {
    const record = await records.read(object)
    if (record === undefined) throw unknownFile()
    return record
  }
  const cached = new MemoryCache(serverCacheBytesMax)
  const handlers: Handlers<(typeof FileService)['operations']> = {
    async stat(_, { object, signal }) {
      const record = await recordOf(object)
      const { sizeBytes, modifiedMs } = record
      return { sizeBytes, modifiedMs, digest: await store.sha256Of(object, record, signal) }
    },
    async *read({ cache, ...range }, { object, signal }) {
      const record = await recordOf(object)
      if (cache !== true) return yield* store.piecesOf(record, { ...range, signal })
      const { offset: start, sizeBytes: wantedBytes } = rangeOf(record.sizeBytes, range)
      const end = start + wantedBytes
      for (let offset = start - (start % pieceBytesMax); offset < end; offset += pieceBytesMax) {
        const sizeBytes = Math.min(pieceBytesMax, record.sizeBytes - offset)
        const name = { digest: record.digest, offset, sizeBytes }
        const piece =
          cached.get(name) ?? (await collected(store.piecesOf(record, { offset, sizeBytes, signal }), sizeBytes))
        cached.set(name, piece)
        yield piece.subarray(Math.max(0, start - offset), end - offset)
      }
    },
  }
  const objects: ObjectHooks = {
    has: async (object) => (await records.read(object)) !== undefined,
    info: async (object) => `file of ${(await recordOf(object)).sizeBytes} bytes`,
    destroy: (object) => records.destroy(object),
    touched: (object) => records.touch(object),
    revoked: (object) => records.forget(object),
  }
  try {
    const served = await member.serve(FileService, handlers, {
      identity: filesIdentity,
      objects,
      speaksForItself: true,
      closesLast: true,
    })
    closeForSubstitute(member, served)
  } catch (error) {
    if (!isCardumenError(error, 'port-taken')) throw error
  }
}
