/**
 * Removes the expired answers of objects that are no longer changed. An object that commits removes its own.
 *
 *     object/swept/"SERVICE"/    when the last pass over that service's objects ended
 */
import type { Signal } from '../../base/signal.ts'
import { entriesAt } from '../../kernel/engine-rows.ts'
import type { Member } from '../../kernel/member.ts'
import { attempt } from '../../base/thrown.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import { scoped } from '../runs/client.ts'
import { dataPrefix, dataPrefixOf, objectKeyOf, objectOf, objectPrefix, removeAnswersBefore } from './rows.ts'

/** Passes are as far apart as the retention is long, within these bounds. */
const intervalMsMin = 3_600_000
const intervalMsMax = 86_400_000
/** An answer and a state may each have 64 KiB. */
const rowsPerPage = 32

/** Does nothing until a pass is due. Two passes at once do no harm. */
export async function sweepIdleAnswers(
  { engine, clock }: Member,
  service: string,
  retentionMs: number,
  signal: Signal,
): Promise<void> {
  const key = scoped('object/swept/', service)
  const last = await engine.get(key)
  const intervalMs = Math.min(intervalMsMax, Math.max(intervalMsMin, retentionMs))
  if (last !== undefined && Math.abs(clock.wallMs() - (decodeRow(last) as { atMs: number }).atMs) < intervalMs) return
  const oldestMs = clock.wallMs() - retentionMs
  let after: string | undefined
  for (;;) {
    const { entries } = await engine.list(dataPrefix, {
      entriesMax: rowsPerPage,
      ...(after !== undefined && { after }),
    })
    const ids = [...new Set(entries.map((entry) => entry.key.slice(dataPrefix.length).split('/', 1)[0] ?? ''))]
    const lastId = ids.at(-1)
    if (lastId === undefined) break
    for (const entry of await entriesAt(engine, ids.map(objectKeyOf))) {
      if (signal.aborted) return
      const row = attempt(() => objectOf(entry))
      if (row?.service === service && row.sweptAtMs < oldestMs)
        await removeAnswersBefore(engine, entry.key.slice(objectPrefix.length), oldestMs)
    }
    // The rest of that object's rows need not be read.
    after = `${dataPrefixOf(lastId)}~`
  }
  if (after !== undefined) await engine.put(key, encodeRow({ atMs: clock.wallMs() }))
}
