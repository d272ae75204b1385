/**
 * The statements that find and count runs, and read queues. Each has one column, `packed`, with a record for each row. They
 * call no routine, so a backup can use them whichever routines are installed. The server plans each for its values.
 */
import {
  type CountedFact,
  finishedStates,
  type PartName,
  type RunPage,
  type RunSelector,
  runStates,
} from '../../../platform/run-store.ts'
import { markOf, workMarkOf } from './marks.ts'
import { indexedName } from './records.ts'
import { factColumns, packedPartSql, packedRunSql, readClockMsSql, shownStateSql, wholeKeySql } from './rows.ts'
import { nameBytesMax, searchedBytesMax } from './tables-sql.ts'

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

/** Above every text with this beginning, since UTF-8 has no byte ff. */
export function endOf(prefix: string): Buffer {
  return Buffer.concat([Buffer.from(prefix), Buffer.of(0xff)])
}

/** The bounds of the indexed keys that may begin like this one. Long keys continue with their hashes. */
function seriesOf(key: string): readonly [first: Buffer, last: Buffer] {
  const first = Buffer.from(key).subarray(0, nameBytesMax)
  return [first, Buffer.concat([first, Buffer.alloc(33, 0xff)])]
}

/**
 * @param lastLongKey - the index has long keys with one beginning in the order of their hashes. If a page by key ends with
 * such a key, ask again with it. The runs up to the end of its series are then sorted.
 */
export function findQuery(filter: RunSelector, page: RunPage, lastLongKey?: string): Query {
  return (bind) => {
    const { by, after } = page
    const conditions = conditionsOf(filter, bind)
    const [direction, beyond] = page.isReversed === true ? ['desc', '<'] : ['asc', '>']
    let order = `${wholeKeySql} ${direction}`
    if (by !== 'key') {
      const time = factColumns[by]
      order = `${time} ${direction}, ${order}`
      conditions.push(`${time} is not null`)
      if (after !== undefined) {
        const ms = bind(after.ms ?? 0)
        conditions.push(`${time} ${beyond}= ${ms}`, `(${time} <> ${ms} or ${wholeKeySql} ${beyond} ${bind(after.key)})`)
      }
    } else {
      if (after !== undefined)
        conditions.push(`run.key >= ${bind(seriesOf(after.key)[0])}`, `${wholeKeySql} > ${bind(after.key)}`)
      if (lastLongKey !== undefined) conditions.push(`run.key <= ${bind(seriesOf(lastLongKey)[1])}`)
    }
    const scanOrder = by === 'key' && lastLongKey === undefined ? 'run.key' : order
    const limit = `limit ${limitOf(page.runsMax)}`
    const sources = sourcesOf(filter, by === 'atMs')
    const scans = (by === 'dueMs' ? sources.flatMap(dividedByDueTime) : sources).map(
      (source) => `(select * from ${[source, ...conditions].join(' and ')} order by ${scanOrder} ${limit})`,
    )
    return `select ${packedRunSql(shownStateSql)} as packed
      from (select * from (${scans.join(' union all ')}) run order by ${order} ${limit}) run`
  }
}

/** Each record has the count, the first due time and the facts. */
export function countQuery(filter: RunSelector, by: readonly CountedFact[], runsMax: number): Query {
  return (bind) => {
    const conditions = conditionsOf(filter, bind)
    const names = by.map((_, index) => `fact_${index}`)
    const facts = by.map((fact, index) => `${fact === 'state' ? shownStateSql : factColumns[fact]} as fact_${index}`)
    const scans = sourcesOf(filter).map(
      (source) => `select ${['due_ms', ...facts].join()} from ${[source, ...conditions].join(' and ')}`,
    )
    return `select record_send(row(${['count(*)', 'min(due_ms)', ...names].join()})) as packed
      from (${scans.join(' union all ')} limit ${limitOf(runsMax)}) counted group by (${names.join()}) having count(*) > 0`
  }
}

/** Each source is a table with a first condition. One for each state lets an index give the order by time. */
function sourcesOf({ states, queue, sinceMs, untilMs }: RunSelector, isByTime = false): string[] {
  if (!isByTime && (states ?? queue ?? sinceMs ?? untilMs) === undefined)
    return ['@.live_runs run where true', '@.ended_runs run where true']
  const wanted = runStates.filter((state) => states?.includes(state) ?? true)
  const sources = wanted.map((state) => {
    const table = finishedStates.some((finished) => finished === state) ? '@.ended_runs' : '@.live_runs'
    const isUndue = state === 'waiting' && !wanted.includes('ready')
    return `${table} run where run.state = '${state}'${isUndue ? ` and (run.due_ms <= ${readClockMsSql}) is not true` : ''}`
  })
  if (wanted.includes('ready') && !wanted.includes('waiting'))
    sources.push(`@.live_runs run where run.state = 'waiting' and run.due_ms <= ${readClockMsSql}`)
  return sources.length > 0 ? sources : ['@.live_runs run where false']
}

/** Two indexes have the ready runs by their due time (`tables-sql.ts`). */
function dividedByDueTime(source: string): string[] {
  if (!source.endsWith(`run.state = 'ready'`)) return [source]
  return [`${source} and run.due_ms = run.at_ms`, `${source} and run.due_ms <> run.at_ms`]
}

function conditionsOf(filter: RunSelector, bind: Bind): string[] {
  const { module, pin, flag, tag, prefix = '', sinceMs, untilMs } = filter
  const conditions: string[] = []
  for (const fact of ['module', 'functionName', 'queue', 'group', 'owner', 'pin'] as const)
    if (filter[fact] !== undefined) conditions.push(`${factColumns[fact]} = ${bind(filter[fact])}`)
  for (const fact of ['pin', 'functionName'] as const) {
    if (filter[fact] === undefined) continue
    const start = Buffer.from(filter[fact]).subarray(0, searchedBytesMax)
    conditions.push(`substring(${factColumns[fact]}, 1, ${searchedBytesMax}) = ${bind(start)}`)
  }
  if (pin !== undefined && module !== undefined) conditions.push(`run.work_mark = ${workMarkOf(module)}`)
  if (filter.owner !== undefined) conditions.push(`run.state = 'running'`)
  if (flag !== undefined) conditions.push(`run.flag = encode(${bind(flag)}, 'escape')`)
  if (tag !== undefined) conditions.push(`run.tag_marks @> '{${markOf(tag)}}'`, `${bind(tag)} = any(run.tags)`)
  if (prefix !== '') {
    const [first, last] = seriesOf(prefix)
    conditions.push(`run.key between ${bind(first)} and ${bind(last)}`)
    if (indexedName(prefix) !== prefix) conditions.push(`position(${bind(prefix)} in run.long_key) = 1`)
  }
  if (sinceMs !== undefined) conditions.push(`run.at_ms >= ${bind(sinceMs)}`)
  if (untilMs !== undefined) conditions.push(`run.at_ms < ${bind(untilMs)}`)
  return conditions
}

/** Each record has a run's key and one packed part. They are in the order of the indexes. */
export function allPartsQuery(after: PartName | undefined, partsMax: number): Query {
  return (bind) => {
    const key = bind(indexedName(after?.key ?? ''))
    const limit = `limit ${limitOf(partsMax)}`
    const firstName = bind(Buffer.concat([Buffer.from(indexedName(after?.name ?? '')), Buffer.of(0)]))
    const scans = ['@.live_runs', '@.ended_runs'].map(
      (table) => `(select run.key, ${wholeKeySql} as whole_key, part.* from ${table} run,
        lateral (select * from @.run_parts p where p.run = run.id and name >= case when run.key = ${key} then ${firstName} else '' end
          order by name ${limit}) part
        where run.key >= ${key} order by run.key, name ${limit})`,
    )
    return `select record_send(row(whole_key, ${packedPartSql})) as packed
      from (${scans.join(' union all ')} order by key, name ${limit}) part`
  }
}

/** One record, with how long the queue still records, the version after which it has all endings, and a page of them. */
export function endingsQuery(queue: string, cursor: number | undefined): Query {
  return (bind) => {
    const after = `from @.endings where queue = q.id and version > ${bind(cursor ?? Number.MAX_SAFE_INTEGER)}::bigint`
    return `select record_send(row(followed_until_ms - ${readClockMsSql}, endings_after, page_end,
        (select string_agg(record_send(row(key, state, at_ms)), '' order by version, position)
          ${after} and version <= coalesce(page_end, ${Number.MAX_SAFE_INTEGER})))) as packed
      from @.queues q left join lateral (select version as page_end ${after} order by version offset ${endingsPerPage - 1} limit 1) page on true
      where q.id = ${bind(queue)} and followed_until_ms is not null`
  }
}
