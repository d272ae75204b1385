/** What tells a database from its copies. A copy has all rows of the original, so these facts come from the server. */
import { hash } from 'node:crypto'
import type { LeaseId } from '../../../platform/engine.ts'
import type { DatabaseFacts, DatabaseIdentity } from '../../../platform/object-store.ts'
import type { Database } from '../connection/database.ts'
import { sqlStateOf } from '../connection/postgres-failure.ts'
import { nameOf } from '../connection/server-name.ts'

/** A restore or a migration by Cardumen leaves the gap that begins at 0. The quotes name the first version, which a backup finds too. */
const identitySql = `
select @."incarnation"() as start,
  concat_ws(' ', (select oid from pg_database where datname = current_database()), '@.system'::regclass::oid) as tables,
  current_setting('port') as port,
  (select setting from pg_settings where name = 'data_directory') as directory,
  (select incarnation from @.system) = @."incarnation"() and not exists (select from @.gaps where after > 0) as is_first`

/** The cluster and its timeline. Some providers refuse these functions. */
const optionalSql = [
  'select system_identifier::text as fact from pg_control_system()',
  'select left(pg_walfile_name(pg_current_wal_lsn()), 8) as fact',
]

/** If the commit that recorded the last gap was trimmed, a later one stands for it. A clock that was set back proves nothing. */
const inheritedSql = `
select id::text from @.leases,
  (select at, revision from @.commits where revision >= (select max(before) from @.gaps) order by revision limit 1) as resumed
where renewed < resumed.at and resumed.at <= clock_timestamp()
  and exists (select from @.kv where lease = leases.id and created < resumed.revision)`

const reading = { isRead: true }
const formerTimelinesMax = 64

/** Returns a function that reads the identity with one statement, unless the server has started since its last call. */
export function identityReader(database: Database): () => Promise<DatabaseFacts> {
  let server: { readonly start: string; readonly facts: readonly (string | undefined)[] } | undefined
  return async () => {
    type Row = { start: string; tables: string; port: string; directory: string | null; is_first: boolean }
    const { start, tables, port, directory, is_first } = (await database.query<Row>(identitySql, [], reading))
      .rows[0] as Row
    if (server?.start !== start) server = { start, facts: await clusterFacts(database) }
    const [cluster, timeline] = server.facts
    const identityAt = (label: string, onTimeline: string | undefined): DatabaseIdentity => {
      const facts = [cluster, onTimeline].filter((fact) => fact !== undefined)
      const placeOf = (text: string): string => hash('sha256', [label, text, ...facts].join('\n')).slice(0, 32)
      const outline = placeOf(`${tables} ${port}`)
      const place = directory === null ? outline : placeOf(`${tables} ${port} ${directory}`)
      return { start, place, outline, label, isFirstStart: is_first }
    }
    // A physical copy differs from its original in nothing but its address.
    const { address } = database
    const label = address.label.replace(/\/\/[^@]*@/, '//')
    return {
      ...identityAt(label, timeline),
      cluster,
      tables,
      timeline,
      addresses: address.servers.map((each) => `${nameOf(each)}/${address.config.database}`),
      formerIdentities: (other) => [
        identityAt(other, timeline),
        ...timelinesBefore(timeline).map((each) => identityAt(label, each)),
      ],
    }
  }
}

/** They are written as in the name of a file of the log. */
function timelinesBefore(timeline = '1'): string[] {
  const number = Number.parseInt(timeline, 16)
  return Array.from({ length: Math.min(number - 1, formerTimelinesMax) }, (_, index) =>
    (number - 1 - index).toString(16).toUpperCase().padStart(8, '0'),
  )
}

/** See `Engine.inheritedLeases`. */
export async function inheritedLeases(database: Database): Promise<ReadonlySet<LeaseId>> {
  return new Set((await database.query<{ id: string }>(inheritedSql, [], reading)).rows.map(({ id }) => id))
}

async function clusterFacts(database: Database): Promise<(string | undefined)[]> {
  const facts: (string | undefined)[] = []
  for (const sql of optionalSql)
    try {
      facts.push((await database.query<{ fact: string }>(sql, [], reading)).rows[0]?.fact ?? '')
    } catch (error) {
      // No privilege, no such function, not supported, or not in this state.
      if (!/^(42|0A|55|XX)/.test(sqlStateOf(error) ?? '')) throw error
      facts.push(undefined)
    }
  return facts
}
