/**
 * Segments: queued jobs that share one run row and one index row. Only 0.2.0 and 0.2.1 create them. The jobs have the
 * same function, queue, group, priority and options. Either none has begun, or all are done, or all are cancelled.
 *
 * A segment changes state like a run, as a whole. Readers see each of its jobs as a run (`readRun`). Whatever concerns one
 * job alone, such as a claim or a cancellation, first unpacks the segment: one transaction replaces it with the
 * ordinary rows of all its jobs. So a job is always in one place, and no other code writes to a job in a segment.
 *
 * If a job's key was not generated for the segment, its run row is a pointer to the segment, which reserves the key.
 */
import type { Engine, Operation, TransactionResult } from '../../../../platform/engine.ts'
import { type RunChange, unchanged, writesOf } from './changes.ts'
import { existingRun, indexKeysOf, jobsOf, readRun, runKeyOf, type StoredRun } from './rows.ts'

/** The unpackings in progress, by segment, so that callers who change jobs of one segment share a transaction. */
const unpackings = new WeakMap<Engine, Map<string, Promise<TransactionResult | undefined>>>()

export function removalOf({ key, row }: StoredRun): Operation[] {
  return [runKeyOf(key), ...indexKeysOf(key, row)].map((each) => ({ kind: 'delete', key: each }))
}

/** Fails if the segment has changed since it was read. */
export function unpackingOf(segment: StoredRun): RunChange {
  const writes = jobsOf(segment).flatMap((job) => writesOf(job.key, undefined, job.row, true))
  return { conditions: [unchanged(segment)], then: [...writes, ...removalOf(segment)] }
}

/** Tries once. The caller must read the job again to learn whether it was unpacked. */
export function unpack(engine: Engine, key: string): Promise<TransactionResult | undefined> {
  const open = unpackings.get(engine) ?? new Map<string, Promise<TransactionResult | undefined>>()
  const unpacking =
    open.get(key) ??
    readRun(engine, key)
      .then((segment) => segment && engine.transact(unpackingOf(segment)))
      .finally(() => open.delete(key))
  open.set(key, unpacking)
  unpackings.set(engine, open)
  return unpacking
}

/** Reads a run in order to change it. @throws CardumenError `run-unknown`. */
export async function unpackedRun(
  engine: Engine,
  key: string,
  isNeeded: (run: StoredRun) => boolean = () => true,
): Promise<StoredRun> {
  for (;;) {
    const run = await existingRun(engine, key)
    if (run.segment === undefined || !isNeeded(run)) return run
    await unpack(engine, run.segment)
  }
}
