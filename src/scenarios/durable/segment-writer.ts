/** Writes segments as 0.2.1 does. Later releases only read them, so scenarios and tests get theirs from here. */
import { assert } from '../../base/assert.ts'
import { encode } from '../../base/codec/codec.ts'
import type { Operation } from '../../platform/engine.ts'
import {
  drawnKeysOf,
  firstRow,
  type PlannedStart,
  runKeyOf,
  type RunRow,
  writesOf,
} from '../../services/durable/runs/client.ts'
import type { System } from '../../services/system.ts'

const pointerFormat = 2
const empty = new Uint8Array(0)

interface SegmentJob extends Pick<RunRow, 'startId'> {
  readonly key: string
  readonly input: Uint8Array
}

/** @param id - a generated key. */
export function segmentKeyOf(id: string, count: number, hasDrawnKeys: boolean): string {
  return `${id}${hasDrawnKeys ? '-' : '+'}${count.toString(36).padStart(2, '0')}/`
}

/** The writes of a new segment. Its state, place and options are those of `shared`. */
export function packingOf(key: string, shared: RunRow, jobs: readonly SegmentJob[]): Operation[] {
  const columns: RunRow['jobs'] = {
    inputs: jobs.map(({ input }) => input),
    ...(drawnKeysOf(key) === undefined && { keys: jobs.map((job) => job.key) }),
    ...(jobs.some(({ startId }) => startId !== undefined) && { startIds: jobs.map(({ startId }) => startId) }),
  }
  const writes = writesOf(key, undefined, { ...shared, input: empty, jobs: columns })
  const value = encode([pointerFormat, key])
  for (const job of columns.keys ?? []) writes.push({ kind: 'put', key: runKeyOf(job), value })
  return writes
}

/**
 * Adds jobs to their queue as one segment, and resolves to their keys.
 * @param plans - they differ only in their arguments and keys, which must be free.
 */
export async function addSegment({ internals }: System, plans: readonly PlannedStart[]): Promise<string[]> {
  const { starts } = internals.runs
  const [first] = plans
  assert(first !== undefined, 'a segment has jobs')
  const template = await starts.templateOf(first)
  // Each job takes a position in the queue.
  const rows = plans.map(() => firstRow(starts.specOf(template, empty)))
  const key = segmentKeyOf(starts.drawKey(), plans.length, first.isKeyDrawn)
  await internals.member.engine.transact({ then: packingOf(key, rows[0] as RunRow, plans) })
  return drawnKeysOf(key) ?? plans.map((plan) => plan.key)
}
