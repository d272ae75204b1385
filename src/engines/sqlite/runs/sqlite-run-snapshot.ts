/** Reads the whole run store from a state file that does not change meanwhile. */
import type { StatementSync } from 'node:sqlite'
import { changesOf } from '../../../run-store/claims/queue-state.ts'
import { onOtherClock } from '../../../run-store/claims/rate.ts'
import { wholeQueue } from '../../../run-store/claims/source.ts'
import type { RunItem, RunSnapshot, RunStoreItem } from '../../../platform/run-snapshot.ts'
import type { QueueChange } from '../../../platform/run-store.ts'
import type { DatabaseSync } from '../node-sqlite.ts'
import { Queries } from './run-queries.ts'
import { readAllGroupLimits, readQueueState, readStarts } from './sqlite-queue-rows.ts'
import { type ClockReading, readRateClock } from './rate-clock.ts'
import { readAllParts, readEntry, readLatestVersion, readParts, readVersion } from './run-rows.ts'

const partsPerPage = 64

const sql = {
  itemCount: 'SELECT (SELECT count(*) FROM runs) + (SELECT count(*) FROM run_parts)',
  nextId: 'SELECT min(id) FROM runs WHERE id > ?',
  queues: `
    SELECT json_quote(queue)
    FROM (SELECT queue FROM run_queues UNION SELECT queue FROM run_group_limits UNION SELECT queue FROM run_starts)`,
  groupsWithStarts: 'SELECT json_quote(group_name) FROM run_starts WHERE queue = ?',
}

export function runSnapshotOf(database: DatabaseSync): RunSnapshot {
  const statements = new Map<string, StatementSync>()
  const queries = new Queries((text) => {
    const statement = statements.get(text) ?? database.prepare(text)
    statement.setReturnArrays(true)
    statements.set(text, statement)
    return statement
  })
  const reading = readRateClock(queries)
  return {
    latestVersion: readLatestVersion(queries),
    itemCount: queries.value<number>(sql.itemCount) ?? 0,
    *items() {
      yield* runsIn(queries)
      yield* partsIn(queries)
      for (const id of queries.parsed<string>(sql.queues))
        for (const change of changesIn(queries, id, reading)) yield { kind: 'queue', id, change }
    },
    runs: () => runsIn(queries),
    part: (key, name) => readParts(queries, key, { names: [name] })[0]?.value,
    has: (key, part) => readVersion(queries, key, part) > 0,
  }
}

function* runsIn(queries: Queries): Generator<RunItem, void> {
  let id = queries.value<number>(sql.nextId, 0)
  while (id !== undefined) {
    const entry = readEntry(queries, id)
    if (entry !== undefined) yield { kind: 'run', ...entry }
    id = queries.value<number>(sql.nextId, id)
  }
}

function* partsIn(queries: Queries): Generator<RunStoreItem, void> {
  let parts = readAllParts(queries, undefined, partsPerPage)
  while (parts.length > 0) {
    for (const part of parts) yield { kind: 'part', ...part }
    parts = readAllParts(queries, parts.at(-1), partsPerPage)
  }
}

function* changesIn(queries: Queries, queue: string, { clockMs, wallMs }: ClockReading): Generator<QueueChange, void> {
  yield* changesOf(readQueueState(queries, queue))
  for (const { group, ...limits } of readAllGroupLimits(queries, queue)) yield { kind: 'limit-group', group, limits }
  for (const group of queries.parsed<string>(sql.groupsWithStarts, queue)) {
    const starts = onOtherClock(readStarts(queries, queue, group), clockMs, wallMs)
    yield { kind: 'restore-starts', ...(group !== wholeQueue && { group }), starts }
  }
}
