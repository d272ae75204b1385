/**
 * Finds and counts runs. The state file has no statistics, so this code chooses the index.
 *
 * A page can be found in two ways: by walking an index that has its order, or by sorting what a narrower index selects.
 * Either may pass millions of runs. So both are tried with a growing budget, and a search costs a few times the cheaper one.
 */
import type { SQLInputValue } from 'node:sqlite'
import { isFinished } from '../../../run-store/claims/lines.ts'
import {
  type CountedFact,
  type RunCount,
  type RunPage,
  type RunSelector,
  type RunState,
  runStates,
} from '../../../platform/run-store.ts'
import { prefixRange } from '../sqlite-reader.ts'
import { limited, limitOf, paged, type Queries } from './run-queries.ts'
import { columnOf } from './run-rows.ts'

/** The first budget, in runs to sort. */
const firstBudget = 4_096
const budgetGrowth = 4
/** A walk reads each run's row, while a sort mostly reads only its index. Rows that are close in time share their pages. */
const sortedPerWalked = { byKey: 32, byTime: 2 }
const comparedFacts = ['module', 'functionName', 'queue', 'group', 'owner', 'pin', 'flag'] as const

type Clause = readonly [sql: string, ...values: SQLInputValue[]]

interface Access {
  /** An access that serves `states` names an index for each state, since few indexes have the states that jobs pass through. */
  readonly from: string | ((state: RunState) => string)
  readonly order: RunPage['by']
  /** The fields of a filter that the index serves. With `states`, it has its order only within each state. */
  readonly serves: readonly (keyof RunSelector)[]
}

const indexed = (index: string): string => `runs INDEXED BY ${index}`

const linesWithoutQueue = `
  (
    SELECT group_name AS its_group, priority AS its_priority, module AS its_module, route AS its_route, state AS its_state
    FROM run_lines
    WHERE queue = ''
  )
  CROSS JOIN ${indexed('runs_by_line')}
    ON line_queue = '' AND line_group = its_group AND line_priority = its_priority AND module = its_module
      AND route = its_route AND state = its_state AND line_due_ms IS NOT NULL`

const accesses = {
  withoutQueue: { from: () => linesWithoutQueue, order: 'dueMs', serves: ['module', 'states'] },
  flag: { from: indexed('runs_by_flag'), order: 'key', serves: ['flag', 'prefix'] },
  pin: { from: indexed('runs_by_pin'), order: 'key', serves: ['pin', 'prefix'] },
  tag: { from: `run_tags CROSS JOIN ${indexed('runs_by_key')} USING (key)`, order: 'key', serves: ['tag', 'prefix'] },
  queue: {
    from: (state) => indexed(state === 'running' ? 'runs_holding' : 'runs_by_queue'),
    order: 'key',
    serves: ['queue', 'states', 'prefix'],
  },
  dueInQueue: {
    from: (state) => indexed(state === 'running' ? 'runs_holding' : 'runs_by_due_in_queue'),
    order: 'dueMs',
    serves: ['queue', 'states'],
  },
  functionName: {
    from: (state) => indexed(isFinished(state) ? 'runs_by_function' : 'runs_by_state'),
    order: 'atMs',
    serves: ['functionName', 'states', 'sinceMs', 'untilMs'],
  },
  key: { from: indexed('runs_by_key'), order: 'key', serves: ['prefix'] },
  atMs: { from: () => indexed('runs_by_state'), order: 'atMs', serves: ['states', 'sinceMs', 'untilMs'] },
  dueMs: {
    from: (state) => indexed(state === 'ready' || state === 'running' ? 'runs_by_state' : 'runs_by_due'),
    order: 'dueMs',
    serves: ['states'],
  },
  deadlineMs: { from: indexed('runs_by_deadline'), order: 'deadlineMs', serves: [] },
  expiresMs: { from: indexed('runs_by_expiry'), order: 'expiresMs', serves: [] },
} as const satisfies Record<string, Access>

const manyDueSql = `SELECT 1 FROM ${indexed('runs_by_due')} WHERE state = 'waiting' AND due_ms <= ? LIMIT 1 OFFSET ${firstBudget}`

interface Search {
  readonly queries: Queries
  readonly filter: RunSelector
  readonly nowMs: number
  /** The waiting runs that count as ready are selected by their due time, so that the later ones cost nothing. */
  readonly isByDueTime: boolean
}

type Position = NonNullable<RunPage['after']>

export function findIds(queries: Queries, given: RunSelector, page: RunPage, nowMs: number): number[] {
  const filter = narrowed(given)
  if (filter.states?.length === 0) return []
  // Many due runs would be slow to sort.
  const isByDueTime = wantsOnlyDue(filter) && queries.row(manyDueSql, nowMs) === undefined
  const search = { queries, filter, nowMs, isByDueTime }
  if (page.by === 'deadlineMs') return idsIn(search, accesses.deadlineMs, page)
  const sparse = sparseAccessFor(filter)
  if (sparse !== undefined) return idsIn(search, sparse, page)
  const ordered = orderedAccessFor(filter, page.by)
  const others = alternativesTo(ordered, filter)
  const isInLine = (state: RunState): boolean => state === 'ready' || (state === 'waiting' && page.by === 'dueMs')
  if (filter.queue === '' && filter.states?.every(isInLine) === true) others.unshift(accesses.withoutQueue)
  if (others.length === 0) return idsIn(search, ordered, page)
  for (let budget = firstBudget; ; budget *= budgetGrowth) {
    const narrow = others.find((access) => hasAtMost(search, access, budget))
    if (narrow !== undefined) return idsIn(search, narrow, page)
    const walked =
      budget / (page.by === 'atMs' && budget > firstBudget ? sortedPerWalked.byTime : sortedPerWalked.byKey)
    const end = positionAfter(search, ordered, { ...page, runsMax: page.runsMax + walked })
    const ids = idsIn(search, ordered, page, end)
    if (end === undefined || ids.length === page.runsMax) return ids
  }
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
  const search = { queries, filter, nowMs, isByDueTime: wantsOnlyDue(filter) && !filter.prefix }
  const access = sparseAccessFor(filter) ?? narrowestFor(search)
  const columns = ['due_ms', ...by.map((name) => columnOf[name])].join(', ')
  const [select, ...values] = selectionOf(columns, access, conditionsOf(filter, access), search)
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
      .map((value, index) => [by[index], by[index] === 'isExempt' ? value === 1 || null : value])
      .filter(([, value]) => value !== null)
    return { ...(Object.fromEntries(shared) as object), count, firstDueMs: firstDueMs ?? undefined }
  })
}

function wantsOnlyDue({ states = [] }: RunSelector): boolean {
  return states.includes('ready') && !states.includes('waiting')
}

/** Only a running run has an owner. */
function narrowed(filter: RunSelector): RunSelector {
  if (filter.owner === undefined) return filter
  return { ...filter, states: (filter.states ?? runStates).filter((state) => state === 'running') }
}

/** Few runs have a flag, or are running. */
function sparseAccessFor({ flag, states, queue }: RunSelector): Access | undefined {
  if (flag !== undefined) return accesses.flag
  if (states?.every((state) => state === 'running')) return queue ? accesses.queue : accesses.atMs
  return undefined
}

/** The accesses that usually select the fewest runs come first. */
function accessesFor({ tag, pin, queue, prefix, functionName }: RunSelector): Access[] {
  const usable: Access[] = []
  if (tag !== undefined) usable.push(accesses.tag)
  if (pin !== undefined) usable.push(accesses.pin)
  if (queue) usable.push(accesses.queue)
  if (prefix) usable.push(accesses.key)
  return [...usable, functionName === undefined ? accesses.atMs : accesses.functionName]
}

function orderedAccessFor(filter: RunSelector, by: RunPage['by']): Access {
  if (by === 'dueMs' && filter.queue) return accesses.dueInQueue
  return accessesFor(filter).find(({ order }) => order === by) ?? accesses[by]
}

/** The accesses that serve a part of the filter which this one does not. */
function alternativesTo(access: Access, filter: RunSelector): Access[] {
  const isLeft = (name: keyof RunSelector): boolean => filter[name] !== undefined && !access.serves.includes(name)
  return accessesFor(filter).filter(({ serves }) => serves.some(isLeft))
}

function narrowestFor(search: Search): Access {
  const [first = accesses.atMs] = accessesFor(search.filter)
  return alternativesTo(first, search.filter).find((access) => hasAtMost(search, access, firstBudget)) ?? first
}

function servedBy({ serves }: Access, filter: RunSelector): RunSelector {
  return Object.fromEntries(serves.map((name) => [name, filter[name]]))
}

function hasAtMost(search: Search, access: Access, runsMax: number): boolean {
  const filter = servedBy(access, search.filter)
  const [select, ...values] = selectionOf('1', access, conditionsOf(filter, access), { ...search, filter })
  return search.queries.row(`${select} ${paged}`, ...values, 1, runsMax) === undefined
}

/** Where a walk is when it has passed `runsMax` runs, whether or not they match. Undefined if it ends before. */
function positionAfter(search: Search, access: Access, page: RunPage): Position | undefined {
  const [select, ...values] = orderedSelectionOf({ ...search, filter: servedBy(access, search.filter) }, access, page)
  const sql = `SELECT json_quote(key), ${page.by === 'key' ? 0 : columnOf[page.by]} FROM (${select} ${paged})`
  const row = search.queries.row<[string, number]>(sql, ...values, 1, limitOf(page.runsMax))
  return row && { key: JSON.parse(row[0]) as string, ms: row[1] }
}

function idsIn(search: Search, access: Access, page: RunPage, end?: Position): number[] {
  const [select, ...values] = orderedSelectionOf(search, access, page, end)
  return search.queries.rows<[number]>(`${select} ${limited}`, ...values, limitOf(page.runsMax)).map(([id]) => id)
}

/** @param end - the first position that is left out. */
function orderedSelectionOf(search: Search, access: Access, page: RunPage, end?: Position): Clause {
  const { filter } = search
  const { by, isReversed = false, after } = page
  const order = by === 'key' ? ['key'] : [columnOf[by], 'key']
  const bounds: Clause[] = []
  if (by !== 'key') {
    const [later, earlier] = isReversed ? ['<', '>'] : ['>', '<']
    if (after !== undefined) bounds.push([`(${order.join(', ')}) ${later} (?, ?)`, after.ms ?? 0, after.key])
    if (end !== undefined) bounds.push([`(${order.join(', ')}) ${earlier} (?, ?)`, end.ms ?? 0, end.key])
    bounds.push([`${columnOf[by]} IS NOT NULL`])
  }
  const conditions = by === 'key' ? conditionsOf(filter, access, after?.key, end?.key) : conditionsOf(filter, access)
  const [select, ...values] = selectionOf(`id, ${order.join(', ')}`, access, [...bounds, ...conditions], search)
  return [`${select} ORDER BY ${order.map((column) => (isReversed ? `${column} DESC` : column)).join(', ')}`, ...values]
}

/** On an index by state, each state has a SELECT of its own, and SQLite merges them in order. */
function selectionOf(
  columns: string,
  access: Access,
  conditions: readonly Clause[],
  { filter, nowMs, isByDueTime }: Search,
): Clause {
  const { from } = access
  const select = (source: string, [states, ...values]: Clause): Clause =>
    joined([[`SELECT ${columns} FROM ${source} WHERE (${states})`, ...values], ...conditions], 'AND')
  const states = stateConditionsOf(filter, nowMs)
  if (typeof from === 'string')
    return select(from, filter.states === undefined ? ['TRUE'] : joined([...states.values()], 'OR'))
  const byDueTime = access.serves.includes('queue') ? accesses.dueInQueue : accesses.dueMs
  const selects = Array.from(states, ([state, condition]) =>
    select(state === 'waiting' && isByDueTime ? byDueTime.from(state) : from(state), condition),
  )
  return joined(selects, 'UNION ALL')
}

/** The condition for each stored state that the filter selects. */
function stateConditionsOf({ states = runStates }: RunSelector, nowMs: number): Map<RunState, Clause> {
  const wanted = runStates.filter((state) => states.includes(state))
  const conditions = new Map(wanted.map((state): [RunState, Clause] => [state, [`state = '${state}'`]]))
  if (states.includes('ready') === states.includes('waiting')) return conditions
  const time = states.includes('ready') ? 'due_ms <= ?' : '(due_ms IS NULL OR due_ms > ?)'
  return conditions.set('waiting', [`state = 'waiting' AND ${time}`, nowMs])
}

function conditionsOf(filter: RunSelector, access: Access, afterKey?: string, endKey?: string): Clause[] {
  const { tag, prefix = '', sinceMs, untilMs } = filter
  const conditions: Clause[] = access.serves.includes('queue') ? [["queue <> ''"]] : []
  for (const name of comparedFacts) {
    const value = filter[name]
    if (value !== undefined) conditions.push([`${columnOf[name]} = +?`, value])
  }
  if (tag !== undefined)
    conditions.push([
      access === accesses.tag ? 'tag = ?' : 'EXISTS (SELECT 1 FROM run_tags WHERE tag = ? AND key = runs.key)',
      tag,
    ])
  if (prefix !== '' || afterKey !== undefined || endKey !== undefined) {
    const { low, high } = prefixRange(prefix, afterKey)
    conditions.push(['key >= ? AND key < ?', low, endKey ?? high])
  }
  if (sinceMs !== undefined) conditions.push(['at_ms >= ?', sinceMs])
  if (untilMs !== undefined) conditions.push(['at_ms < ?', untilMs])
  return conditions
}

function joined(clauses: readonly Clause[], operator: string): Clause {
  return [clauses.map(([sql]) => sql).join(` ${operator} `), ...clauses.flatMap(([, ...values]) => values)]
}
