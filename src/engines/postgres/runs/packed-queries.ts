/** The statements that read all parts and a queue's endings. Each has one column, `packed`, with a record for each row. */
import type { PartName } from '../../../platform/run-store.ts'
import { indexedName } from './run-parameters.ts'
import { packedPartSql, readClockMsSql, wholeKeySql } from './run-columns.ts'

/** A page of endings ends with the commit that has this many. */
const endingsPerPage = 1_000
const rowsMax = 2 ** 40

/** Returns the placeholder of a value. A text becomes a `bytea`, and a number a `float8`. */
export type Bind = (value: string | Buffer | number) => string
export type Query = (bind: Bind) => string

/** @param valuesBefore - how many values the caller puts first. */
export function bound(query: Query, valuesBefore = 0): { readonly sql: string; readonly values: unknown[] } {
  const values: unknown[] = []
  const sql = query((value) => {
    const isNumber = typeof value === 'number'
    return `$${valuesBefore + values.push(isNumber ? value : Buffer.from(value))}::${isNumber ? 'float8' : 'bytea'}`
  })
  return { sql, values }
}

export function limitOf(count: number): number {
  return Math.min(rowsMax, Math.max(0, Math.floor(count)))
}

/** Returns a bound above every text with this beginning, since UTF-8 has no byte ff. */
export function endOf(prefix: string): Buffer {
  return Buffer.concat([Buffer.from(prefix), Buffer.of(0xff)])
}

/** Each record has a run's key and one packed part. They are in the order of the indexes. */
export function allPartsQuery(after: PartName | undefined, partsMax: number): Query {
  return (bind) => {
    const key = bind(indexedName(after?.key ?? ''))
    const limit = `limit ${limitOf(partsMax)}`
    const firstName = bind(Buffer.concat([Buffer.from(indexedName(after?.name ?? '')), Buffer.of(0)]))
    const scans = ['@.live_runs', '@.ended_runs'].map(
      (table) => `(
        select run.key, ${wholeKeySql} as whole_key, part.*
        from ${table} run,
          lateral (
            select *
            from @.run_parts
            where run_parts.run = run.id and name >= case when run.key = ${key} then ${firstName} else '' end
            order by name ${limit}
          ) part
        where run.key >= ${key}
        order by run.key, name ${limit}
      )`,
    )
    return `
      select record_send(row(whole_key, ${packedPartSql})) as packed
      from (${scans.join(' union all ')} order by key, name ${limit}) part`
  }
}

/**
 * One record, with how long the queue still records, the version after which it has all endings, the next cursor,
 * and a page of endings. Only ordered requests record endings, so none commits after one with a greater version.
 */
export function endingsQuery(queue: string, cursor: number | undefined): Query {
  return (bind) => {
    const after = `
      from @.endings
      where queue = settings.id and version > ${bind(cursor ?? Number.MAX_SAFE_INTEGER)}::bigint`
    return `
      select record_send(row(
        followed_until_ms - ${readClockMsSql}, endings_after,
        coalesce(page_end, greatest(endings_after, (select max(version) from @.endings where queue = settings.id))),
        (
          select string_agg(record_send(row(key, state, at_ms)), '' order by version, position)
          ${after} and version <= coalesce(page_end, ${Number.MAX_SAFE_INTEGER})
        )
      )) as packed
      from @.queues settings
      left join lateral (
        select version as page_end ${after} order by version offset ${endingsPerPage - 1} limit 1
      ) page on true
      where settings.id = ${bind(queue)} and followed_until_ms is not null`
  }
}
