/**
 * Segments: queued jobs that share one run row and one index row. Only 0.2.0 and 0.2.1 create them.
 * The jobs have the same function, queue, group,
 * priority and options, and none has begun; or all are done, or all cancelled.
 *
 * A segment changes state like a run, as a whole. Readers see each of its jobs as a run (`readRun`). Whatever concerns one
 * job alone, such as a claim or a cancellation, first unpacks the segment: one transaction replaces it with the
 * ordinary rows of all its jobs. So a job is always in one place, and no other code writes to a job in a segment.
 *
 * The run row of a job whose key was not drawn for the segment is a pointer to it, which keeps the key taken.
 */
import type { Engine, Operation, TransactionResult } from '../../../../platform/engine.ts'
import { type RunChange, unchanged, writesOf } from './changes.ts'
import { existingRun, indexKeysOf, jobsOf, readRun, runKeyOf, type StoredRun } from './rows.ts'

/** The unpackings under way, by segment. Callers that cancel all jobs of one share a transaction. */
const unpackings = new WeakMap<Engine, Map<string, Promise<TransactionResult | undefined>>>()

export function removalOf({ key, row }: StoredRun): Operation[] {
  return [runKeyOf(key), ...indexKeysOf(key, row)].map((each) => ({ kind: 'delete', key: each }))
}

/** Fails if the segment has changed since it was read. */
export function unpackingOf(segment: StoredRun): RunChange {
  const writes = jobsOf(segment).flatMap((job) => writesOf(job.key, undefined, job.row, true))
  return { conditions: [unchanged(segment)], then: [...writes, ...removalOf(segment)] }
}

/** Tries once. The caller reads again to see what it has achieved. */
export function unpack(engine: Engine, key: string): Promise<TransactionResult | undefined> {
  const open = unpackings.get(engine) ?? new Map<string, Promise<TransactionResult | undefined>>()
  const unpacking =
    open.get(key) ??
    readRun(engine, key)
      .then((segment) => segment && engine.transact(unpackingOf(segment)))
      .finally(() => open.delete(key))
  unpackings.set(engine, open.set(key, unpacking))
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
