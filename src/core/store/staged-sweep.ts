/** Removes the applied records that no absorber needs any more (`absorber.ts`), and old refusals. */
import { attempt } from '../../base/thrown.ts'
import { deleteRows, pagesOf } from '../../kernel/engine-rows.ts'
import { type Condition, type Engine, type Entry, operationsPerTransactionMax } from '../../platform/engine.ts'
import type { Staging } from '../../platform/staging.ts'
import type { Participant } from './participant.ts'
import { decodeRow, encodeRow } from './row-formats.ts'
import { donePrefix, epochKey, refusedPrefix, refusedWrites, sameEpoch } from './staged-rows.ts'

/** An applied record is kept at least this long, which outlasts the repetitions of `Staging.add`. */
const sweepEveryMs = 60_000
/** Each piece renews the epoch, so that all absorbers read their rows again. A sweep that is cut off keeps its whole pieces. */
const appliedPerPiece = 16_384
const refusalsKeptDays = 30

export function isSweepDue(epoch: Entry | undefined, nowMs: number): boolean {
  const sweptAtMs = (epoch && attempt(() => (decodeRow(epoch) as { readonly atMs: number }).atMs)) ?? 0
  return Math.abs(nowMs - sweptAtMs) >= sweepEveryMs
}

/** Removes the applied records from before the last sweep. It writes nothing if there is nothing to remove, now or later. */
export async function sweepIfDue({ engine, clock }: Participant, staging: Staging): Promise<void> {
  const epoch = await engine.get(epochKey)
  if (!isSweepDue(epoch, clock.wallMs())) return
  const renew = async (conditions: readonly Condition[]): Promise<boolean> => {
    const value = encodeRow({ atMs: clock.wallMs() })
    return (await engine.transact({ conditions, then: [{ kind: 'put', key: epochKey, value }] })).succeeded
  }
  const hasRecords = (await engine.list(donePrefix, { entriesMax: 1 })).entries.length > 0
  if (hasRecords && !(await renew([sameEpoch(epoch)]))) return
  await removeOldRefusals(engine, clock.wallMs())
  if (!hasRecords || epoch === undefined) return
  for await (const keys of recordsBefore(engine, epoch)) {
    // The process that wrote an applied record may have died before it removed the row.
    await staging.remove(keys.map((key) => key.slice(donePrefix.length)))
    await renew([])
    await deleteRows(engine, keys)
  }
}

async function* recordsBefore(engine: Engine, epoch: Entry): AsyncGenerator<readonly string[]> {
  const keys: string[] = []
  for await (const { entries } of pagesOf(engine, donePrefix)) {
    for (const { key, revision } of entries) if (revision < epoch.revision) keys.push(key)
    if (keys.length >= appliedPerPiece) yield keys.splice(0)
  }
  if (keys.length > 0) yield keys
}

async function removeOldRefusals(engine: Engine, nowMs: number): Promise<void> {
  const keys: string[] = []
  for await (const { id, atMs } of refusedWrites(engine)) {
    if (atMs >= nowMs - refusalsKeptDays * 86_400_000) break
    keys.push(refusedPrefix + id)
    if (keys.length === operationsPerTransactionMax) await deleteRows(engine, keys.splice(0))
  }
  await deleteRows(engine, keys)
}
