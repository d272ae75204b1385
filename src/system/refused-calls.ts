/** Reads the call of a refused staged write, as `refused-rows.ts` has kept it. */
import { concatBytes } from '../base/bytes.ts'
import { decode } from '../base/codec/codec.ts'
import { fromUtf8Lenient } from '../base/text.ts'
import { attempt } from '../base/thrown.ts'
import type { Engine } from '../platform/engine.ts'
import { type RefusedWrite, refusedPrefix, type StagedWrite, writeOf } from '../core/store/staged-rows.ts'
import type { Values } from '../core/contents/client.ts'
import type { StoredValue } from '../core/contents/interface.ts'
import type { StagedPublish } from '../coordination/topics/publishing.ts'
import { readQueue } from '../work/queues/inspect.ts'
import { callOf } from '../work/runs/start/repeatable-call.ts'
import type { StagedMessage, StagedStart } from '../work/runs/start/staged-runs.ts'

export interface RefusedCall {
  /** The arguments or the message. For a call from SQL, the whole call. Unset if an older row has left out a large one. */
  readonly value?: unknown
  /** For a write from TypeScript, the rest of the call. Unset in older rows. */
  readonly call?: object | undefined
}

/** @throws CardumenError `content-missing`, and what the engine throws. */
export async function readRefusedCall(
  engine: Engine,
  contents: Values,
  { id, kind, kept, bytes }: RefusedWrite & { readonly id: string },
): Promise<RefusedCall> {
  if (kept === undefined) return { value: bytes && valueOf(kind, bytes) }
  const pieces = await Promise.all((kept as readonly StoredValue[]).map((piece) => contents.load(piece)))
  const write = writeOf({ id: refusedPrefix + id, value: concatBytes(pieces) })
  return { value: valueOf(kind, write.bytes), call: await restOf(engine, write) }
}

function valueOf(kind: string | undefined, bytes: Uint8Array): unknown {
  return attempt(() =>
    kind?.endsWith('-json') === true ? (JSON.parse(fromUtf8Lenient(bytes)) as unknown) : decode(bytes),
  )
}

async function restOf(engine: Engine, write: StagedWrite): Promise<object | undefined> {
  if (write.kind === 'publish') {
    const { topic, key, id } = write as StagedPublish
    return { topic: typeof topic === 'string' ? topic : topic.path, key, id }
  }
  if (!['start', 'send', 'send-after-sql'].includes(write.kind)) return undefined
  return await callOf(write as StagedStart | StagedMessage, async (queue) => (await readQueue(engine, queue))?.path)
}
