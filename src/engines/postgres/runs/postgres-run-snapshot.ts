/** Reads all that the run store holds, inside the caller's read-only transaction. */
import type { RunSnapshot, RunStoreItem } from '../../../platform/run-snapshot.ts'
import type { QueueChange, RunEntry } from '../../../platform/run-store.ts'
import { recordOf } from '../connection/binary-records.ts'
import { type PackedQueue, packedQueueSql, settingsOf } from './postgres-queue-rows.ts'
import { indexedName } from './run-parameters.ts'
import { entriesOf, namedPartsOf, packedPartSql, packedRunSql, wholeKeySql } from './run-columns.ts'
import { latestRecordSql, nameBytesMax } from './tables-sql.ts'

const rowsPerPage = 256
const allRunsSql = '(select * from @.live_runs union all select * from @.ended_runs) run'
const partsSql = `
  select record_send(row(${wholeKeySql}, ${packedPartSql})) as packed
  from ${allRunsSql}
  join @.run_parts part on part.run = run.id`

/** A tally has only the indexed form of a long group, so its name is taken from a run or a limit. */
const startsSql = `
  select record_send(row(queue, name, starts_ms, start_counts)) as packed
  from @.tallies tally,
    lateral (
      select case
        when length(group_id) <= ${nameBytesMax} then group_id
        else coalesce(
          (select long_group from @.group_limits where queue = tally.queue and group_id = tally.group_id),
          (select long_group from ${allRunsSql} where group_id = tally.group_id limit 1)
        )
      end as name
    ) whole
  where cardinality(starts_ms) > 0 and name is not null`

/** Runs a statement in which `@` stands for the schema, and resolves to its rows. */
export type SnapshotQuery = (sql: string, values: unknown[]) => Promise<readonly object[]>

export async function runSnapshotOf(query: SnapshotQuery): Promise<RunSnapshot> {
  let cursorCount = 0
  const packedOf = async (sql: string, values: unknown[] = []): Promise<Buffer[]> =>
    (await query(sql, values)).map((row) => (row as { readonly packed: Buffer }).packed)

  async function* rowsOf(sql: string): AsyncGenerator<Buffer> {
    const cursor = `stored_runs_${++cursorCount}`
    await query(`declare ${cursor} no scroll cursor for ${sql}`, [])
    for (;;) {
      const page = await packedOf(`fetch ${rowsPerPage} from ${cursor}`)
      yield* page
      if (page.length < rowsPerPage) break
    }
    await query(`close ${cursor}`, [])
  }

  async function* runs(): AsyncGenerator<RunEntry> {
    for await (const packed of rowsOf(`select ${packedRunSql('run.state')} as packed from ${allRunsSql}`))
      yield* entriesOf(packed)
  }

  async function* items(): AsyncGenerator<RunStoreItem> {
    for await (const packed of rowsOf(`select ${packedQueueSql} as packed from @.queues settings`)) {
      const queue = recordOf<PackedQueue>(packed)
      for (const change of changesOf(queue)) yield { kind: 'queue', id: queue[0].toString(), change }
    }
    for await (const packed of rowsOf(startsSql)) {
      const [id, group, times, counts] = recordOf<[Buffer, Buffer, number[], number[]]>(packed)
      const starts = times.map((atMs, index) => [atMs, counts[index] ?? 0] as const)
      const change = { kind: 'restore-starts', ...(group.length > 0 && { group: group.toString() }), starts } as const
      yield { kind: 'queue', id: id.toString(), change }
    }
    for await (const run of runs()) yield { kind: 'run', ...run }
    for await (const packed of rowsOf(partsSql))
      for (const part of namedPartsOf(packed)) yield { kind: 'part', ...part }
  }

  async function has(key: string, part?: string): Promise<boolean> {
    const sql = `
      select from ${allRunsSql}
      where key = $1
        and ($2::bytea is null or exists (select from @.run_parts where run_parts.run = run.id and name = $2))`
    const names = [key, part].map((name) => (name === undefined ? null : Buffer.from(indexedName(name))))
    return (await query(sql, names)).length > 0
  }

  async function part(key: string, name: string): Promise<Uint8Array | undefined> {
    const sql = `${partsSql} where run.key = $1 and part.name = $2`
    const [packed] = await packedOf(sql, [Buffer.from(indexedName(key)), Buffer.from(indexedName(name))])
    return packed && namedPartsOf(packed)[0]?.value
  }

  // A system of format 2 has no sequence of versions, and is backed up before it is converted.
  const [totals] = await packedOf(`
    select record_send(row(
      greatest(${latestRecordSql}, pg_sequence_last_value(to_regclass('@.run_versions'))),
      (select count(*) from @.run_inputs) + (select count(*) from @.run_parts)
    )) as packed`)
  const [latestVersion, itemCount] = recordOf<[number, number]>(totals)
  return { latestVersion, itemCount, items, runs, has, part }
}

function changesOf(queue: PackedQueue): QueueChange[] {
  const { limits, groupLimits, pausedUntilMs } = settingsOf(queue)
  const [, heldUntilMs = 0] = queue
  const changes: QueueChange[] = [{ kind: 'limit', limits }]
  if (pausedUntilMs !== undefined) changes.push({ kind: 'pause', untilMs: pausedUntilMs })
  if (heldUntilMs > 0) changes.push({ kind: 'hold', untilMs: heldUntilMs })
  for (const { group, ...own } of groupLimits) changes.push({ kind: 'limit-group', group, limits: own })
  return changes
}
