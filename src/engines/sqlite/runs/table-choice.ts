/** Makes the choice of a claim on the tables. It reads only lanes and lines that are not parked, and says which to park. */
import type { SQLInputValue } from 'node:sqlite'
import { choose } from '../../../platform/claims/choice.ts'
import type { Lane, Line } from '../../../platform/claims/lines.ts'
import type { Chosen } from '../../../platform/claims/queue-choice.ts'
import { isLimited } from '../../../platform/claims/queue-choice.ts'
import { type ClaimSource, earlierOf, type LaneCount, type Wake } from '../../../platform/claims/source.ts'
import type { Among } from '../../../platform/run-store.ts'
import { wakeLanesSql } from './line-table.ts'
import { paged } from './queries.ts'
import { type Look, mustWake, TableQueue, wakeOf } from './queue-source.ts'
import type { StoredRun } from './run-rows.ts'

export interface TableChoice {
  readonly runs: readonly Chosen<StoredRun>[]
  readonly wake: Wake
  /** One of the queues that were looked at has a limit. */
  readonly hasMetLimits: boolean
  readonly blockedLines: readonly { readonly line: Line; readonly wake: Wake }[]
  readonly blockedLanes: readonly { readonly lane: Lane; readonly wake: Wake }[]
}

const listed = '(SELECT value FROM json_each(?))'
const ofRoutes = `module = ? AND (route IN ${listed}) = ?`
const firstWake = (
  kind: 'due' | 'rate',
): string => `(SELECT ${kind}_wake_ms FROM run_lanes INDEXED BY run_lanes_by_${kind}_wake
  WHERE ${kind}_wake_ms IS NOT NULL AND ${ofRoutes} AND (queue IN ${listed}) = ? ORDER BY ${kind}_wake_ms LIMIT 1)`
/** The queues after the offer's last one, and then the others. */
const awakeQueues = (among: 'IN' | 'NOT IN'): string[] =>
  ['>', '<='].map(
    (side) => `SELECT json_quote(queue) FROM run_lanes INDEXED BY run_lanes_awake
      WHERE NOT is_parked AND ${ofRoutes} AND queue ${among} ${listed} AND queue ${side} ?
      GROUP BY queue ORDER BY queue ${paged}`,
  )

const sql = {
  firstWakes: `SELECT ${firstWake('due')}, ${firstWake('rate')}`,
  wakeDue: `${wakeLanesSql} WHERE module = ? AND due_wake_ms <= ?`,
  wakeRate: `${wakeLanesSql} WHERE module = ? AND rate_wake_ms <= ?`,
  onlyQueues: awakeQueues('IN'),
  otherQueues: awakeQueues('NOT IN'),
  running: `SELECT json_object('queue', line_queue, 'module', module, 'route', route, 'owner', owner, 'count', count(*))
    FROM runs INDEXED BY runs_by_state WHERE state = 'running' AND module = ? GROUP BY line_queue, route, owner`,
}

export function chooseInTables(look: Look, version: number, runsMax: number): TableChoice {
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
  const { runs, queues } = choose(look.offer, source, runsMax)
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
    hasMetLimits: queues.some(({ queue }) => isLimited(queue)),
    blockedLanes,
    blockedLines: queues.flatMap(({ blockedLines }) => blockedLines),
  }
}

/** Returns when the next of the offer's other lanes wakes. */
function wakeLanes(look: Look): Wake {
  const { queries, offer, clockMs } = look
  const scope = [offer.module, ...valuesOf(offer.routes), ...valuesOf(offer.queues)]
  const firstWakes = (): Wake => wakeOf(queries.row(sql.firstWakes, ...scope, ...scope))
  const wake = firstWakes()
  if (!mustWake(look, wake)) return wake
  queries.run(sql.wakeDue, offer.module, offer.nowMs)
  queries.run(sql.wakeRate, offer.module, clockMs)
  return firstWakes()
}

function* queuesInTurn(look: Look): Generator<TableQueue, void> {
  const { module, routes, queues, afterQueue } = look.offer
  const [names] = valuesOf(queues)
  for (const query of 'only' in queues ? sql.onlyQueues : sql.otherQueues)
    for (const [id] of look.queries.lazily<[string]>(query, module, ...valuesOf(routes), names, afterQueue))
      yield new TableQueue(look, JSON.parse(id) as string)
}

function valuesOf(among: Among): readonly [names: string, isListed: SQLInputValue] {
  return 'only' in among ? [JSON.stringify(among.only), 1] : [JSON.stringify(among.except), 0]
}
