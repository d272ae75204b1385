/** Finds and counts runs. The state file has no statistics, so this code chooses the index. */
import type { SQLInputValue } from 'node:sqlite'
import {
  type CountedFact,
  type RunCount,
  type RunPage,
  type RunSelector,
  runStates,
} from '../../../platform/run-store.ts'
import { prefixRange } from '../reader.ts'
import { limited, limitOf, type Queries } from './queries.ts'
import { columnOf } from './run-rows.ts'

/** Up to this many runs of a narrow index are sorted, which saves a walk through the index that has the order. */
const sortedRunsMax = 4_096
const comparedFacts = ['module', 'functionName', 'queue', 'group', 'owner', 'pin', 'flag'] as const

type Clause = readonly [sql: string, ...values: SQLInputValue[]]

interface Access {
  readonly from: string
  readonly order: RunPage['by']
  /** The fields of a filter that the index serves. With `states`, it has its order only within each state. */
  readonly serves: readonly (keyof RunSelector)[]
}

const accesses = {
  flag: { from: 'runs INDEXED BY runs_by_flag', order: 'key', serves: ['flag', 'prefix'] },
  pin: { from: 'runs INDEXED BY runs_by_pin', order: 'key', serves: ['pin', 'prefix'] },
  tag: { from: 'run_tags CROSS JOIN runs INDEXED BY runs_by_key USING (key)', order: 'key', serves: ['tag', 'prefix'] },
  queue: { from: 'runs INDEXED BY runs_by_queue', order: 'key', serves: ['queue', 'states', 'prefix'] },
  key: { from: 'runs INDEXED BY runs_by_key', order: 'key', serves: ['prefix'] },
  atMs: { from: 'runs INDEXED BY runs_by_state', order: 'atMs', serves: ['states', 'sinceMs', 'untilMs'] },
  deadlineMs: { from: 'runs INDEXED BY runs_by_deadline', order: 'deadlineMs', serves: [] },
  expiresMs: { from: 'runs INDEXED BY runs_by_expiry', order: 'expiresMs', serves: [] },
} as const satisfies Record<string, Access>

export function findIds(queries: Queries, given: RunSelector, page: RunPage, nowMs: number): number[] {
  const filter = narrowed(given)
  if (filter.states?.length === 0) return []
  const { by, isReversed = false, after, runsMax } = page
  const order = by === 'key' ? ['key'] : [columnOf[by], 'key']
  const bounds: Clause[] = by === 'key' ? [] : [[`${columnOf[by]} IS NOT NULL`]]
  if (after !== undefined && by !== 'key')
    bounds.push([`(${order.join(', ')}) ${isReversed ? '<' : '>'} (?, ?)`, after.ms ?? 0, after.key])
  const access = accessFor(queries, filter, by, nowMs)
  const conditions = [...bounds, ...conditionsOf(filter, access, by === 'key' ? after?.key : undefined)]
  const [select, ...values] = selectionOf(`id, ${order.join(', ')}`, access, conditions, filter, nowMs)
  const sorting = order.map((column) => (isReversed ? `${column} DESC` : column)).join(', ')
  return queries
    .rows<[number]>(`${select} ORDER BY ${sorting} ${limited}`, ...values, limitOf(runsMax))
    .map(([id]) => id)
}

export function countRuns(
  queries: Queries,
  given: RunSelector,
  by: readonly CountedFact[],
  runsMax: number,
  nowMs: number,
): RunCount[] {
  const filter = narrowed(given)
  if (filter.states?.length === 0) return []
  const access = narrowestFor(filter)
  const columns = ['due_ms', ...by.map((name) => columnOf[name])].join(', ')
  const [select, ...values] = selectionOf(columns, access, conditionsOf(filter, access), filter, nowMs)
  const facts = by.map((name) =>
    name === 'state' ? "iif(state = 'waiting' AND due_ms <= now_ms, 'ready', state)" : columnOf[name],
  )
  const rows = queries.rows<[string, number, number | null]>(
    `SELECT json_array(${facts.join(', ')}), count(*), min(due_ms) FROM (SELECT ? AS now_ms), (${select} ${limited})
      ${by.length === 0 ? '' : `GROUP BY ${facts.join(', ')}`} HAVING count(*) > 0`,
    nowMs,
    ...values,
    limitOf(runsMax),
  )
  return rows.map(([json, count, firstDueMs]) => {
    const shared = (JSON.parse(json) as unknown[])
      .map((value, index) => [by[index], value])
      .filter(([, value]) => value !== null)
    return { ...(Object.fromEntries(shared) as object), count, firstDueMs: firstDueMs ?? undefined }
  })
}

/** Only a running run has an owner. */
function narrowed(filter: RunSelector): RunSelector {
  if (filter.owner === undefined) return filter
  return { ...filter, states: (filter.states ?? runStates).filter((state) => state === 'running') }
}

function narrowestFor({ flag, states, tag, pin, queue, prefix }: RunSelector): Access {
  if (flag !== undefined) return accesses.flag
  if (states?.every((state) => state === 'running') && !queue) return accesses.atMs
  if (tag !== undefined) return accesses.tag
  if (pin !== undefined) return accesses.pin
  if (queue) return accesses.queue
  return prefix ? accesses.key : accesses.atMs
}

function accessFor(queries: Queries, filter: RunSelector, by: RunPage['by'], nowMs: number): Access {
  if (by === 'deadlineMs') return accesses[by]
  const narrowest = narrowestFor(filter)
  if (by === narrowest.order || by === 'dueMs' || filter.owner !== undefined) return narrowest
  if (narrowest.serves.every((name) => filter[name] === undefined)) return accesses[by]
  const served: RunSelector = Object.fromEntries(narrowest.serves.map((name) => [name, filter[name]]))
  const [select, ...values] = selectionOf('1', narrowest, conditionsOf(served, narrowest), served, nowMs)
  return queries.row(`${select} LIMIT 1 OFFSET ${sortedRunsMax}`, ...values) === undefined ? narrowest : accesses[by]
}

/** On an index by state, each state has a SELECT of its own, and SQLite merges them in order. */
function selectionOf(
  columns: string,
  access: Access,
  conditions: readonly Clause[],
  filter: RunSelector,
  nowMs: number,
): Clause {
  const select = ([states, ...values]: Clause): Clause =>
    joined([[`SELECT ${columns} FROM ${access.from} WHERE (${states})`, ...values], ...conditions], 'AND')
  const states = stateConditionsOf(filter, nowMs)
  if (access.serves.includes('states')) return joined(states.map(select), 'UNION ALL')
  return select(filter.states === undefined ? ['TRUE'] : joined(states, 'OR'))
}

function stateConditionsOf({ states = runStates }: RunSelector, nowMs: number): Clause[] {
  return runStates.flatMap((state): Clause[] => {
    if (state !== 'waiting' || states.includes('ready') === states.includes('waiting'))
      return states.includes(state) ? [[`state = '${state}'`]] : []
    return [
      [`state = 'waiting' AND ${states.includes('ready') ? 'due_ms <= ?' : '(due_ms IS NULL OR due_ms > ?)'}`, nowMs],
    ]
  })
}

function conditionsOf(filter: RunSelector, access: Access, afterKey?: string): Clause[] {
  const { tag, prefix = '', sinceMs, untilMs } = filter
  const conditions: Clause[] = access === accesses.queue ? [["queue <> ''"]] : []
  for (const name of comparedFacts) {
    const value = filter[name]
    if (value !== undefined) conditions.push([`${columnOf[name]} = +?`, value])
  }
  if (tag !== undefined)
    conditions.push([
      access === accesses.tag ? 'tag = ?' : 'EXISTS (SELECT 1 FROM run_tags WHERE tag = ? AND key = runs.key)',
      tag,
    ])
  if (prefix !== '' || afterKey !== undefined) {
    const { low, high } = prefixRange(prefix, afterKey)
    conditions.push(['key >= ? AND key < ?', low, high])
  }
  if (sinceMs !== undefined) conditions.push(['at_ms >= ?', sinceMs])
  if (untilMs !== undefined) conditions.push(['at_ms < ?', untilMs])
  return conditions
}

function joined(clauses: readonly Clause[], operator: string): Clause {
  return [clauses.map(([sql]) => sql).join(` ${operator} `), ...clauses.flatMap(([, ...values]) => values)]
}
