/** Answers the standard operations of files, and reads for callers that have only calls. Members need no server. */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { portKeyOf } from '../../kernel/ports/server-rows.ts'
import type { Handlers } from '../../kernel/service.ts'
import type { ObjectHooks } from '../../kernel/standard/standard-objects.ts'
import type { FileStore } from './client.ts'
import { FileService, filesIdentity } from './interface.ts'
import { unknownFile } from './records.ts'
import type { FileRecord } from './rows.ts'

/** Serves until the member leaves, unless a member serves already. */
export async function serveFiles(store: FileStore): Promise<void> {
  const { member, records } = store
  if ((await member.engine.get(portKeyOf((await records.issuer()).port))) !== undefined) return
  const recordOf = async (object: number): Promise<FileRecord> => {
    const record = await records.read(object)
    if (record === undefined) throw unknownFile()
    return record
  }
  const handlers: Handlers<(typeof FileService)['operations']> = {
    async stat(_, { object }) {
      const { sizeBytes, modifiedMs, digest } = await recordOf(object)
      return { sizeBytes, modifiedMs, digest }
    },
    async *read(range, { object, signal }) {
      yield* store.piecesOf(await recordOf(object), { ...range, signal })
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
    await member.serve(FileService, handlers, {
      identity: filesIdentity,
      objects,
      speaksForItself: true,
      closesLast: true,
    })
  } catch (error) {
    if (!isCardumenError(error, 'port-taken')) throw error
  }
}
