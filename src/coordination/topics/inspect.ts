/** What tools may read of topics. */
import { attempt } from '../../base/thrown.ts'
import type { Engine } from '../../platform/engine.ts'
import { tableById } from '../../core/store/row-formats.ts'
import { FailedPages } from './failed-pages.ts'
import { cursorOf, headPrefix, segmentsFrom, subscriptionKeyOf } from './rows.ts'

export const topicTable = tableById(headPrefix)

/** When the oldest message that a subscription still has to deliver was published, and when its oldest failed one failed. */
export async function oldestMessagesOf(
  engine: Engine,
  id: string,
  name: string,
): Promise<{ readonly openMs?: number | undefined; readonly failedMs?: number | undefined }> {
  const row = await engine.get(subscriptionKeyOf(id, name))
  const cursor = row && attempt(() => cursorOf(row))
  if (cursor === undefined) return {}
  const due = cursor.open.find(({ state }) => state === 'due')?.number ?? cursor.next
  const [segment] = await segmentsFrom(engine, id, Math.min(due, ...cursor.parked.map(({ from }) => from)), 1)
  for await (const { failedAtMs } of new FailedPages(engine, id, name, cursor).messages())
    return { openMs: segment?.atMs, failedMs: failedAtMs || undefined }
  return { openMs: segment?.atMs }
}
