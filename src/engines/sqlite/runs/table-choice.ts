/** Makes the choice of a claim on the tables. It reads only lanes and lines that are not parked, and says which to park. */
import type { SQLInputValue } from 'node:sqlite'
import { choose } from '../../../run-store/claims/choice.ts'
import type { Lane, Line } from '../../../run-store/claims/lines.ts'
import type { Chosen } from '../../../run-store/claims/queue-choice.ts'
import { isLimited } from '../../../run-store/claims/queue-choice.ts'
import { type ClaimSource, earlierOf, type LaneCount, type Wake } from '../../../run-store/claims/source.ts'
import type { Among, Scope } from '../../../platform/run-store.ts'
import { laneSql, wakeLanesSql } from './line-table.ts'
import { paged, type Queries } from './run-queries.ts'
import { type Look, mustWake, TableQueue, wakeOf } from './queue-source.ts'
import type { StoredRun } from './run-rows.ts'

export interface TableChoice {
  readonly runs: readonly Chosen<StoredRun>[]
  readonly wake: Wake
  /** One of the queues that were looked at has a limit. */
  readonly hasMetLimits: boolean
  readonly isExhausted: boolean
  /** The runs of other workers hold some back. Valid only if the choice has left room. */
  readonly isDependent: boolean
  readonly blockedLines: readonly { readonly line: Line; readonly wake: Wake }[]
  readonly blockedLanes: readonly { readonly lane: Lane; readonly wake: Wake }[]
}

const promisingLanesMax = 8

const listed = '(SELECT value FROM json_each(?))'
/** A scope has few routes, and IN would build a temporary table. */
const ofRoutes = 'module = ? AND EXISTS (SELECT 1 FROM json_each(?) WHERE value = route) = ?'

interface ScopeStatements {
  readonly firstWakes: string
  readonly awakeLanes: string
  readonly promising: string
  /** The queues after the offer's last one, and then the others. */
  readonly awakeQueues: readonly string[]
}

/** A scope that names its queues looks each of them up, instead of passing the other queues of its work. */
function scopeStatements(among: 'IN' | 'NOT IN'): ScopeStatements {
  const ofScope = `${ofRoutes} AND queue ${among} ${listed}`
  const awake = `run_lanes INDEXED BY run_lanes_awake WHERE NOT is_parked AND ${ofScope}`
  const firstToWake = (kind: 'due' | 'rate', column = `${kind}_wake_ms`): string => `(
    SELECT ${column}
    FROM run_lanes INDEXED BY ${among === 'IN' ? 'sqlite_autoindex_run_lanes_1' : `run_lanes_by_${kind}_wake`}
    WHERE ${kind}_wake_ms IS NOT NULL AND ${ofScope}
    ORDER BY ${kind}_wake_ms
    LIMIT 1
  )`
  return {
    firstWakes: `SELECT ${firstToWake('due')}, ${firstToWake('rate')}`,
    awakeLanes: `SELECT ${laneSql} FROM ${awake}`,
    promising: `
      SELECT * FROM ${firstToWake('due', laneSql)}
      UNION ALL
      SELECT * FROM ${firstToWake('rate', laneSql)}
      UNION ALL
      SELECT ${laneSql} FROM ${awake} LIMIT ${promisingLanesMax}`,
    awakeQueues: ['>', '<='].map(
      (side) => `SELECT json_quote(queue) FROM ${awake} AND queue ${side} ? GROUP BY queue ORDER BY queue ${paged}`,
    ),
  }
}

const sql = {
  wakeDue: `${wakeLanesSql} WHERE module = ? AND due_wake_ms <= ?`,
  wakeRate: `${wakeLanesSql} WHERE module = ? AND rate_wake_ms <= ?`,
  onlyQueues: scopeStatements('IN'),
  otherQueues: scopeStatements('NOT IN'),
  running: `
    SELECT json_object('queue', line_queue, 'module', module, 'route', route, 'owner', owner, 'count', count(*))
    FROM runs INDEXED BY runs_by_state
    WHERE state = 'running' AND module = ?
    GROUP BY line_queue, route, owner`,
}

export function chooseInTables(look: Look, version: number): TableChoice {
  let wake = wakeLanes(look)
  const running = new Map<string, readonly LaneCount[]>()
  const source: ClaimSource<StoredRun> = {
    clockMs: look.clockMs,
    version,
    queues: () => queuesInTurn(look),
    runningOf(module) {
      const lanes = running.get(module) ?? look.queries.parsed<LaneCount>(sql.running, module)
      running.set(module, lanes)
      return lanes
    },
  }
  const { offer } = look
  // To learn whether a run is left, it first tries to choose one more.
  const tried = choose(offer, source, offer.runsMax + Number(offer.hasMoreRoom === true))
  const isExhausted = offer.hasMoreRoom === true && tried.runs.length === offer.runsMax
  const { runs, queues, hasMetLimits } =
    tried.runs.length > offer.runsMax ? choose(offer, source, offer.runsMax) : tried
  const blockedLanes: TableChoice['blockedLanes'][number][] = []
  for (const choice of queues) {
    const { parkedUntil, ownLanes } = choice.queue as TableQueue
    const ofQueue = earlierOf(choice.wake, parkedUntil)
    if (choice.isBlocked) blockedLanes.push(...ownLanes.map((lane) => ({ lane, wake: ofQueue })))
    wake = earlierOf(wake, ofQueue)
  }
  return {
    runs,
    wake,
    isExhausted,
    hasMetLimits: hasMetLimits || queues.some(({ queue }) => isLimited(queue)),
    isDependent: queues.some(({ isBlocked }) => !isBlocked),
    blockedLanes,
    blockedLines: queues.flatMap(({ blockedLines }) => blockedLines),
  }
}

/** Some lanes of the scope that are awake, and those that wake first. */
export function promisingLanes(queries: Queries, scope: Scope): Lane[] {
  const values = scopeValuesOf(scope)
  return queries.parsed<Lane>(statementsOf(scope).promising, ...values, ...values, ...values)
}

/** False if a claim would get neither a run nor an earlier time. */
export function mayGetMore(queries: Queries, scope: Scope, known: Wake): boolean {
  const { dueMs, rateMs } = firstWakeOf(queries, scope)
  return (
    dueMs < known.dueMs ||
    rateMs < known.rateMs ||
    queries.row(statementsOf(scope).awakeLanes, ...scopeValuesOf(scope)) !== undefined
  )
}

function firstWakeOf(queries: Queries, scope: Scope): Wake {
  const values = scopeValuesOf(scope)
  return wakeOf(queries.row(statementsOf(scope).firstWakes, ...values, ...values))
}

/** Returns when the next of the offer's other lanes wakes. */
function wakeLanes(look: Look): Wake {
  const { queries, offer, clockMs } = look
  const wake = firstWakeOf(queries, offer)
  if (!mustWake(look, wake)) return wake
  queries.run(sql.wakeDue, offer.module, offer.nowMs)
  queries.run(sql.wakeRate, offer.module, clockMs)
  return firstWakeOf(queries, offer)
}

function* queuesInTurn(look: Look): Generator<TableQueue, void> {
  const { queries, offer } = look
  for (const query of statementsOf(offer).awakeQueues)
    for (const [id] of queries.lazily<[string]>(query, ...scopeValuesOf(offer), offer.afterQueue))
      yield new TableQueue(look, JSON.parse(id) as string)
}

function statementsOf({ queues }: Scope): ScopeStatements {
  return 'only' in queues ? sql.onlyQueues : sql.otherQueues
}

function scopeValuesOf({ module, routes, queues }: Scope): SQLInputValue[] {
  const [names] = valuesOf(queues)
  return [module, ...valuesOf(routes), names]
}

function valuesOf(among: Among): readonly [names: string, isListed: SQLInputValue] {
  return 'only' in among ? [JSON.stringify(among.only), 1] : [JSON.stringify(among.except), 0]
}
