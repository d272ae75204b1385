/**
 * The statements that find and count runs. Each has one column, `packed`, with a record for each row.
 *
 * A page can be found in two ways: by *walking* an index that has its order, or by *sorting* what another index
 * selects. The planner assumes that matches are spread evenly, and cannot estimate a rare tag, so it may walk past
 * millions of runs. Where the choice matters, a statement therefore tries both ways with a budget.
 */
import {
  type CountedFact,
  finishedStates,
  type RunPage,
  type RunSelector,
  runStates,
} from '../../../platform/run-store.ts'
import { ownPath } from '../system/settings-sql.ts'
import { wakeHashOf, workHashOf } from './run-wake-hashes.ts'
import { type Bind, limitOf, type Query } from './packed-queries.ts'
import { indexedName } from './run-parameters.ts'
import { factColumns, packedRunSql, readClockMsSql, shownStateSql, wholeKeySql } from './run-columns.ts'
import { nameBytesMax, searchedBytesMax } from './tables-sql.ts'

/** A walk passes at most this many runs for each run of the page. */
const shortWalkFactor = 8
const longWalkFactor = 200
const shortSortRunsMax = 2_048

const isWaiting = `run.state = 'waiting'`
const isDue = `run.due_ms <= ${readClockMsSql}`
/** The due times of ready runs make the planner expect many of these, though there are usually none. */
const hasComeDue = `${isWaiting} and ${isDue}`

/**
 * Only a routine can give a statement its own settings behind a pooler. The planner counts the ways that are never
 * tried, so it would compile the statement, which takes far longer than to execute it.
 */
export const searchRoutine: string = `
create function @.search(system_id text, seen bigint, seen_runs bigint[], query text, texts bytea[])
returns bytea language plpgsql stable ${ownPath}
set jit = off set enable_seqscan = off set max_parallel_workers_per_gather = 0 set work_mem = '32MB' as $$
declare
  packed bytea;
begin
  execute format('select string_agg(packed, null) from (%s) found', query) into packed using texts;
  return record_send(row(@.shown_version(system_id, seen, seen_runs), packed));
end $$;
`

/** The last two arguments of the routine. */
export function searchOf(query: Query): { readonly sql: string; readonly texts: readonly Buffer[] } {
  const texts: Buffer[] = []
  const sql = query((value) =>
    typeof value === 'number' ? `'${value}'::float8` : `$1[${texts.push(Buffer.from(value))}]`,
  )
  return { sql, texts }
}

interface Source {
  readonly table: '@.live_runs' | '@.ended_runs'
  /** The condition on the state, if there is one. */
  readonly state?: string
}

/**
 * @param lastLongKey - the index has long keys with one beginning in the order of their hashes. If a page by key ends with
 * such a key, ask again with it. The runs up to the end of its series are then sorted.
 */
export function findQuery(filter: RunSelector, page: RunPage, lastLongKey?: string): Query {
  return (bind) => {
    const { by } = page
    const direction = page.isReversed === true ? 'desc' : 'asc'
    const order = [...(by === 'key' ? [] : [factColumns[by]]), wholeKeySql].map((each) => `${each} ${direction}`).join()
    const scanOrder = by === 'key' && lastLongKey === undefined ? 'run.key' : order
    const runsMax = limitOf(page.runsMax)
    const bounds = boundsOf(page, lastLongKey, bind)
    const conditions = [...bounds, ...conditionsOf(filter, bind)]
    const scanOf = (source: Source): string => {
      const { table, state = 'true' } = source
      const matches = [state, ...conditions].join(' and ')
      const served = lastLongKey === undefined ? servedByWalk(source, filter, by) : undefined
      if (served === undefined)
        return `(select * from ${table} run where ${matches} order by ${scanOrder} limit ${runsMax})`
      const walkedState = state === hasComeDue ? isWaiting : state
      const walked = [by === 'key' ? 'true' : walkedState, ...bounds, ...conditionsOf(served, bind)].join(' and ')
      return eitherWay({ table, walked, matches, direction: by === 'key' ? undefined : direction, runsMax })
    }
    const sources = sourcesOf(filter, by === 'atMs')
    const scans = (by === 'dueMs' ? sources.flatMap(dividedByDueTime) : sources).map(scanOf)
    return `select ${packedRunSql(shownStateSql)} as packed
      from (select * from (${scans.join(' union all ')}) run order by ${order} limit ${runsMax}) run`
  }
}

/** Each record has the count, the first due time and the facts. */
export function countQuery(filter: RunSelector, by: readonly CountedFact[], runsMax: number): Query {
  return (bind) => {
    const conditions = conditionsOf(filter, bind)
    const names = by.map((_, index) => `fact_${index}`)
    const facts = by.map((fact, index) => `${fact === 'state' ? shownStateSql : factColumns[fact]} as fact_${index}`)
    // Each scan has the limit too, or it may be planned as a bitmap of all its matches.
    const limit = runsMax === Infinity ? '' : `limit ${limitOf(runsMax)}`
    const scans = sourcesOf(filter).map(
      ({ table, state = 'true' }) =>
        `(select ${['due_ms', ...facts].join()} from ${table} run where ${[state, ...conditions].join(' and ')} ${limit})`,
    )
    return `select record_send(row(${['count(*)', 'min(due_ms)', ...names].join()})) as packed
      from (select * from (${scans.join(' union all ')}) scanned ${limit}) counted
      group by (${names.join()}) having count(*) > 0`
  }
}

/** The part of a filter that the index of the order serves. Undefined if the choice is left to the planner. */
function servedByWalk({ table, state }: Source, filter: RunSelector, by: RunPage['by']): RunSelector | undefined {
  const { tag, prefix, functionName, queue, sinceMs, untilMs } = filter
  if (by === 'atMs' && state === hasComeDue) return { queue, sinceMs, untilMs }
  // Few runs have a flag or an owner.
  if ((filter.flag ?? filter.owner) !== undefined || (table === '@.live_runs' && tag === undefined)) return undefined
  if (by === 'key') return (state ?? tag) === undefined ? undefined : { prefix }
  if (by !== 'atMs' || (tag ?? prefix) === undefined) return undefined
  if (queue !== undefined || table === '@.live_runs') return { queue, sinceMs, untilMs }
  return { functionName, sinceMs, untilMs }
}

interface Scan {
  readonly table: string
  /** The condition of the runs that a walk passes. */
  readonly walked: string
  readonly matches: string
  /** Set for a page by time. */
  readonly direction: 'asc' | 'desc' | undefined
  readonly runsMax: number
}

/**
 * Each way yields the keys of the page, or null if its budget is spent, and `coalesce` executes no later way than it
 * must. "materialized" and "offset 0" hide the order and the limit from the planner. The caller orders and cuts runs
 * with the same time.
 */
function eitherWay({ table, walked, matches, direction, runsMax }: Scan): string {
  const first = (count: number): string =>
    direction === undefined
      ? `order by key limit ${count}`
      : `order by at_ms ${direction} fetch first ${count} rows with ties`
  const walk = (factor: number): string => `(select array_agg(key) from (
      select key from (select * from ${table} run where ${walked} ${first(factor * runsMax)}) run
      where ${matches} ${first(runsMax)}) page having count(*) >= ${runsMax})`
  const matching = `select key, at_ms from ${table} run where ${matches}`
  const sort = (runs: string): string => `array(select key from ${runs} run ${first(runsMax)})`
  const shortSort = `(with matching as materialized (${matching})
    select ${sort('matching')} where not exists (select from matching offset ${shortSortRunsMax}))`
  const ways = [walk(shortWalkFactor), shortSort, walk(longWalkFactor), sort(`(${matching} offset 0)`)]
  return `(select run.* from unnest(coalesce(${ways.join()})) chosen,
    lateral (select * from ${table} where key = chosen offset 0) run)`
}

/** Most indexes begin with the state. They give the order by time only to a source with one state. */
function sourcesOf({ states, queue, functionName, sinceMs, untilMs }: RunSelector, isByTime = false): Source[] {
  if (!isByTime && (states ?? queue ?? functionName ?? sinceMs ?? untilMs) === undefined)
    return [{ table: '@.live_runs' }, { table: '@.ended_runs' }]
  const wanted = states ?? runStates
  const live = (['ready', 'running'] as const)
    .filter((state) => wanted.includes(state))
    .map((state) => `run.state = '${state}'`)
  if (wanted.includes('waiting'))
    live.push(`${isWaiting}${wanted.includes('ready') ? '' : ` and (${isDue}) is not true`}`)
  else if (wanted.includes('ready')) live.push(hasComeDue)
  const finished = finishedStates.filter((state) => wanted.includes(state)).map((state) => `'${state}'`)
  const ended = isByTime || finished.length === 0 ? finished : [finished.join()]
  const sources = [
    ...live.map((state): Source => ({ table: '@.live_runs', state })),
    ...ended.map((list): Source => ({ table: '@.ended_runs', state: `run.state in (${list})` })),
  ]
  return sources.length > 0 ? sources : [{ table: '@.live_runs', state: 'false' }]
}

/** Two indexes have the ready runs by their due time (`tables-sql.ts`). */
function dividedByDueTime(source: Source): Source[] {
  if (source.state !== `run.state = 'ready'`) return [source]
  return ['=', '<>'].map((operator) => ({ ...source, state: `${source.state} and run.due_ms ${operator} run.at_ms` }))
}

function boundsOf({ by, after, isReversed }: RunPage, lastLongKey: string | undefined, bind: Bind): string[] {
  if (by !== 'key') {
    const time = factColumns[by]
    if (after === undefined) return [`${time} is not null`]
    const beyond = isReversed === true ? '<' : '>'
    const ms = bind(after.ms ?? 0)
    return [`${time} ${beyond}= ${ms}`, `(${time} <> ${ms} or ${wholeKeySql} ${beyond} ${bind(after.key)})`]
  }
  const upper = lastLongKey === undefined ? [] : [`run.key <= ${bind(seriesOf(lastLongKey)[1])}`]
  if (after === undefined) return upper
  if (Buffer.byteLength(after.key) < nameBytesMax) return [`run.key > ${bind(after.key)}`, ...upper]
  return [`run.key >= ${bind(seriesOf(after.key)[0])}`, recheck(`${wholeKeySql} > ${bind(after.key)}`), ...upper]
}

function conditionsOf(filter: RunSelector, bind: Bind): string[] {
  const { module, functionName, pin, flag, tag, prefix = '', sinceMs, untilMs } = filter
  const conditions: string[] = []
  for (const fact of ['module', 'functionName', 'queue', 'group', 'owner', 'pin'] as const)
    if (filter[fact] !== undefined) conditions.push(`${factColumns[fact]} = ${bind(filter[fact])}`)
  if (functionName !== undefined && Buffer.byteLength(functionName) <= searchedBytesMax)
    conditions.push(`length(run.function_name) <= ${searchedBytesMax}`)
  if (pin !== undefined)
    conditions.push(
      `substring(run.pin, 1, ${searchedBytesMax}) = ${bind(Buffer.from(pin).subarray(0, searchedBytesMax))}`,
    )
  if (pin !== undefined && module !== undefined) conditions.push(`run.work_mark = ${workHashOf(module)}`)
  if (filter.owner !== undefined) conditions.push(`run.state = 'running'`)
  if (flag !== undefined) conditions.push(`run.flag = encode(${bind(flag)}, 'escape')`)
  if (tag !== undefined)
    conditions.push(`run.tag_marks @> '{${wakeHashOf(tag)}}'`, recheck(`${bind(tag)} = any(run.tags)`))
  if (prefix !== '') {
    const [first, last] = seriesOf(prefix)
    conditions.push(`run.key between ${bind(first)} and ${bind(last)}`)
    if (indexedName(prefix) !== prefix) conditions.push(recheck(`position(${bind(prefix)} in run.long_key) = 1`))
  }
  if (sinceMs !== undefined) conditions.push(`run.at_ms >= ${bind(sinceMs)}`)
  if (untilMs !== undefined) conditions.push(`run.at_ms < ${bind(untilMs)}`)
  return conditions
}

/** A condition that confirms what an index has selected. In this form, the planner expects nearly every run to pass it. */
function recheck(condition: string): string {
  return `nullif(${condition}, false) is not null`
}

/** The bounds of the indexed keys that may begin like this one. Long keys continue with their hashes. */
function seriesOf(key: string): readonly [first: Buffer, last: Buffer] {
  const first = Buffer.from(key).subarray(0, nameBytesMax)
  return [first, Buffer.concat([first, Buffer.alloc(33, 0xff)])]
}
