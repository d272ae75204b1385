/**
 * Tells an autoscaler which staged rows a worker has tried in vain, since another worker could not apply them either.
 *
 *     staged/held    "LAST COUNT UNTIL": so many rows up to this position were held up; it counts until that time
 *
 * The value is text, since the view `work_demand` reads it too. A row that is committed later at an earlier position
 * exceeds the count. The tally expires, because the worker that ends an obstacle may leave before it applies the rows.
 */
import { recoverWith } from '../../base/cardumen-error.ts'
import { fromUtf8Lenient, toUtf8 } from '../../base/text.ts'
import type { Engine } from '../../platform/engine.ts'
import { heldTallyKey, heldTallyPattern, type Staging } from '../../platform/staging.ts'
import type { Participant } from './participant.ts'

const tallyKeptMs = 600_000

/** Call this after a pass over all rows up to `last` has left some. */
export async function tallyHeldRows({ engine, clock }: Participant, staging: Staging, last: number): Promise<void> {
  const { count } = await staging.extent(last)
  const text = `${last} ${count} ${Math.floor(clock.wallMs()) + tallyKeptMs}`
  await engine.put(heldTallyKey, toUtf8(text)).catch(recoverWith(undefined, 'disk-full'))
}

/** The number of committed rows that are not known to be held up. */
export async function countUntriedRows(engine: Engine, staging: Staging, nowMs: number): Promise<number> {
  const [all, entry] = await Promise.all([staging.count(), engine.get(heldTallyKey)])
  const tally = entry && heldTallyPattern.exec(fromUtf8Lenient(entry.value))
  const [last = 0, count = 0, untilMs = 0] = tally?.slice(1).map(Number) ?? []
  if (all === 0 || untilMs <= nowMs) return all
  return Math.max(0, all - Math.min(count, (await staging.extent(last)).count))
}
