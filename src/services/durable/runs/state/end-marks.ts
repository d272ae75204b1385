/**
 * The value of an ended or stopped run's row in the index by state. It has the run's time and queue, so that a queue can count
 * and follow its finished jobs without an index of its own, and without their rows, which may be gone by then.
 *
 * Earlier releases and repairs leave the value empty. Only the run's row tells its queue then.
 */
import { attempt } from '../../../../base/thrown.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { decodeRow, encodeRow, type Row } from '../../../../store/rows.ts'
import type { RunState } from '../../types.ts'
import { readableRunsAt, runOfStateKey, type RunRow, stateKeyOf } from './rows.ts'
import { drawnKeysOf, isSegmentKey } from './segment-keys.ts'

const empty = new Uint8Array(0)
const notAnEnd = Uint8Array.of(0)

type Mark = readonly [queue: string, atMs: number, isEnding: boolean, keys: readonly string[] | undefined]

/** A job or a segment that has ended or stopped. */
export interface MarkedEnd {
  readonly key: string
  readonly jobKeys: readonly string[]
  readonly state: Exclude<RunState, 'ready' | 'running' | 'waiting'>
  readonly atMs: number
  /** False if the row was written for another reason, such as the unpacking of a segment that had ended before. */
  readonly isEnding: boolean
}

export function queueOf({ job, formerJob }: RunRow): string | undefined {
  return (job ?? formerJob)?.queue
}

export function endMarkOf(row: RunRow, isEnding: boolean): Uint8Array {
  if (!('atMs' in row.state)) return empty
  // A fork reserves its key with a row that only looks cancelled.
  if (row.isBeingRemoved === true) return notAnEnd
  return encodeRow([queueOf(row) ?? '', row.state.atMs, isEnding, row.jobs?.keys] satisfies Mark)
}

/** What a row of the index by state says of its run. Undefined if only the run's row can tell. */
export function markedFactsOf(row: Row): { readonly queue?: string; readonly endedAtMs?: number } | undefined {
  if (row.value.length <= notAnEnd.length) return row.value.length === 0 ? undefined : {}
  const mark = attempt(() => decodeRow(row) as Mark)
  return mark && { queue: mark[0], ...(stateOf(row.key) !== 'stopped' && { endedAtMs: mark[1] }) }
}

/** Picks the finished jobs of a queue from rows of the index by state, in their order. */
export async function endsAmong(engine: Engine, queue: string, rows: readonly Row[]): Promise<MarkedEnd[]> {
  const unmarked = rows.filter(({ key, value }) => value.length === 0 && stateOf(key) !== 'waiting')
  const runs = await readableRunsAt(engine, [...new Set(unmarked.map(({ key }) => runOfStateKey(key)))])
  const derived = new Map(runs.map(({ key, row }) => [stateKeyOf(key, row), endMarkOf(row, true)]))
  return rows.flatMap((row) => {
    const value = derived.get(row.key) ?? row.value
    const mark = value.length > notAnEnd.length ? attempt(() => decodeRow({ key: row.key, value }) as Mark) : undefined
    if (mark?.[0] !== queue) return []
    const [, atMs, isEnding, keys] = mark
    const key = runOfStateKey(row.key)
    const jobKeys = isSegmentKey(key) ? (keys ?? drawnKeysOf(key) ?? []) : [key]
    return { key, jobKeys, state: stateOf(row.key) as MarkedEnd['state'], atMs, isEnding }
  })
}

function stateOf(stateKey: string): string | undefined {
  return stateKey.split('/', 3)[2]
}
