/** `Engine.select`. It may pass over millions of rows, so it takes a connection of its own and holds up no other read. */
import type { Entry, Selection } from '../../platform/engine.ts'
import type { Database } from './database.ts'
import type { StoredSystem } from './stored-system.ts'
import { Answer, byteas, ints } from './wire.ts'

const timeoutMs = 90_000

/** UTF-8 has no byte ff. The order keeps each range a scan of the index. */
const selectSql = `select @.head($1, $2), @.sized(coalesce(string_agg(packed, ''), '')) answer from (
  select packed from unnest($3::bytea[], $4::int[]) r(prefix, filtered), lateral (
    select @.entry(e) packed from @.kv e
    where k >= prefix and k < prefix || decode('ff', 'hex') and (filtered = 0 or value = any($5::bytea[])) order by k) found
  limit $6) chosen`

export async function select(
  system: StoredSystem,
  database: Database,
  { ranges, values, entriesMax }: Selection,
): Promise<Entry[]> {
  const prefixes = byteas(ranges.map(({ prefix }) => prefix))
  const given = [prefixes, ints(ranges.map(({ isFiltered }) => Number(isFiltered))), byteas(values), entriesMax]
  return new Answer((await system.call(database, selectSql, given, { isRead: true, timeoutMs })).answer).entries()
}
