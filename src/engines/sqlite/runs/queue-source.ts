/** One queue, as the choice of a claim reads it from the tables. */
import { isInScope, type Lane, type Line } from '../../../run-store/claims/lines.ts'
import { isLimited } from '../../../run-store/claims/queue-choice.ts'
import type { QueueState } from '../../../run-store/claims/queue-state.ts'
import {
  earlierOf,
  type Holders,
  type LaneCount,
  never,
  type QueueSource,
  type Wake,
  wholeQueue,
} from '../../../run-store/claims/source.ts'
import type { GroupLimits, Offer, RecentStarts, RunState } from '../../../platform/run-store.ts'
import { laneSql, lineValuesOf, ofLaneSql, runsOfLineSql, wakeLinesSql } from './line-table.ts'
import { paged, type Queries } from './run-queries.ts'
import { hasGroupLimits, readGroupLimits, readQueueState, readStarts } from './sqlite-queue-rows.ts'
import { flagOfLender, keepsSlotIn, runColumns, runOf, type RunRow, type StoredRun } from './run-rows.ts'
import { isHolderSql, mayHaveSlotSql } from './run-schema.ts'

export interface Look {
  readonly queries: Queries
  readonly offer: Offer
  readonly clockMs: number
}

const lineColumns =
  'json_array(module, route, group_name, priority, state, key), due_ms, position, turn_ms, turn_sequence'
type LineRow = readonly [names: string, dueMs: number, order: number, turnMs: number | null, sequence: number]

const holders = `runs INDEXED BY runs_holding WHERE ${isHolderSql} AND queue = +?`
const countHolders = `
  SELECT total(state = 'running' AND NOT is_exempt), total(keeps_slot),
    total(is_interrupted AND NOT is_exempt AND state <> 'waiting'),
    total(is_interrupted AND NOT is_exempt AND state = 'waiting')
  FROM ${holders}`
const withSlot = (state: RunState): string =>
  `runs INDEXED BY runs_${state}_with_slot WHERE state = '${state}' AND ${mayHaveSlotSql} AND line_queue = ?`
const slotOrder = 'line_priority, line_due_ms, position, key'
const slotQueries = (condition: string): { readonly due: string; readonly next: string } => ({
  due: `
    SELECT ${runColumns}, ${slotOrder} FROM ${withSlot('ready')} ${condition}
    UNION ALL
    SELECT ${runColumns}, ${slotOrder} FROM ${withSlot('waiting')} ${condition} AND due_ms <= ?
    ORDER BY ${slotOrder} ${paged}`,
  next: `
    SELECT ${runColumns}
    FROM ${withSlot('waiting')} ${condition} AND due_ms > ? AND module = ? AND route = ?
    ORDER BY due_ms
    LIMIT 1`,
})
const firstWake = (parkedFor: string): string => `(
  SELECT min(wake_ms)
  FROM run_lines INDEXED BY run_lines_in_order
  WHERE queue = lane.queue AND module = lane.module AND route = lane.route AND parked_for = '${parkedFor}'
)`

const sql = {
  holdersOfQueue: countHolders,
  holdersOfGroup: `${countHolders} AND group_name = ?`,
  interruptedByLane: `
    SELECT json_object('queue', queue, 'module', module, 'route', route, 'state', state, 'count', count(*))
    FROM ${holders} AND is_interrupted AND NOT is_exempt
    GROUP BY module, route, state`,
  interrupted: slotQueries('AND is_interrupted'),
  withSlot: slotQueries(''),
  borrowers: `
    SELECT ${runColumns}
    FROM runs INDEXED BY runs_by_flag
    WHERE flag = ? AND line_queue = ? AND line_due_ms IS NOT NULL`,
  lanes: `SELECT ${laneSql} FROM run_lanes WHERE queue = ?`,
  firstWakes: `SELECT ${firstWake('due')}, ${firstWake('rate')} FROM run_lanes AS lane WHERE ${ofLaneSql}`,
  wakeLines: `${wakeLinesSql} WHERE ${ofLaneSql} AND parked_for = ? AND wake_ms <= ?`,
  lines: `
    SELECT ${lineColumns}
    FROM run_lines INDEXED BY run_lines_in_order
    WHERE ${ofLaneSql} AND parked_for = '' AND wake_ms = 0
    ORDER BY priority, place_ms, place_sequence, due_ms, position, key ${paged}`,
  linesOfGroup: `SELECT ${lineColumns} FROM run_lines WHERE queue = ? AND group_name = ?`,
  runs: `SELECT ${runColumns} FROM ${runsOfLineSql} ${paged}`,
}

export class TableQueue implements QueueSource<StoredRun> {
  readonly id: string
  readonly state: QueueState
  readonly hasGroupLimits: boolean
  readonly ownLanes: readonly Lane[]
  /** When the first parked line of the offer wakes. Set by `lines`. */
  parkedUntil: Wake = never
  readonly #look: Look
  readonly #queries: Queries
  readonly #lanes: readonly Lane[]

  constructor(look: Look, id: string) {
    const { queries, offer } = look
    this.#look = look
    this.#queries = queries
    this.#lanes = queries.parsed<Lane>(sql.lanes, id)
    this.id = id
    this.state = readQueueState(queries, id)
    this.hasGroupLimits = hasGroupLimits(queries, id)
    this.ownLanes = this.#lanes.filter((lane) => isInScope(offer, lane))
  }

  limitsOf(group: string): GroupLimits | undefined {
    return readGroupLimits(this.#queries, this.id, group)
  }

  startsOf(group: string): RecentStarts {
    return readStarts(this.#queries, this.id, group)
  }

  holdersOf(group: string): Holders {
    const row =
      group === wholeQueue
        ? this.#queries.row(sql.holdersOfQueue, this.id)
        : this.#queries.row(sql.holdersOfGroup, this.id, group)
    const [running, kept, interrupted, backingOff] = row as [number, number, number, number]
    return { running, interrupted, backingOff, kept }
  }

  interrupted(): readonly (LaneCount & Pick<Line, 'state'>)[] {
    return this.#queries.parsed(sql.interruptedByLane, this.id)
  }

  keepsSlot(key: string): boolean {
    return keepsSlotIn(this.#queries, this.id, key)
  }

  *runsWithSlot(): Generator<StoredRun, void> {
    const { id } = this
    const { nowMs } = this.#look.offer
    const { due, next } = this.state.limits.keepSlot === true ? sql.withSlot : sql.interrupted
    yield* runsIn(this.#queries.lazily(due, id, id, nowMs))
    // Without limits, no line is parked for a slot, so its head tells when it is due.
    if (!isLimited(this)) return
    for (const { module, route } of this.ownLanes) yield* runsIn(this.#queries.rows(next, id, nowMs, module, route))
  }

  borrowersOf(key: string): readonly StoredRun[] {
    return this.#queries.rows<RunRow>(sql.borrowers, flagOfLender(key), this.id).map(runOf)
  }

  lines(isWanted: (lane: Lane) => boolean): readonly Iterator<Line, void>[] {
    return this.#lanes.filter(isWanted).map((lane) => {
      const wake = this.#wakeLinesOf(lane)
      if (this.ownLanes.includes(lane)) this.parkedUntil = earlierOf(this.parkedUntil, wake)
      return this.#linesIn(this.#queries.lazily(sql.lines, lane.queue, lane.module, lane.route))
    })
  }

  linesOf(group: string): Iterable<Line> {
    return this.#linesIn(this.#queries.rows(sql.linesOfGroup, this.id, group))
  }

  runsOf(line: Line): Iterator<StoredRun, void> {
    return runsIn(this.#queries.lazily(sql.runs, ...lineValuesOf(line)))
  }

  /** Returns when the next of the others wakes. */
  #wakeLinesOf({ queue, module, route }: Lane): Wake {
    const firstWakes = (): Wake => wakeOf(this.#queries.row(sql.firstWakes, queue, module, route))
    const wake = firstWakes()
    if (!mustWake(this.#look, wake)) return wake
    this.#queries.run(sql.wakeLines, queue, module, route, 'due', this.#look.offer.nowMs)
    this.#queries.run(sql.wakeLines, queue, module, route, 'rate', this.#look.clockMs)
    return firstWakes()
  }

  *#linesIn(rows: Iterable<LineRow>): Generator<Line, void> {
    for (const [names, dueMs, order, atMs, sequence] of rows) {
      const [module, route, group, priority, state, key] = JSON.parse(names) as [
        string,
        string,
        string,
        number,
        RunState,
        string,
      ]
      const turn = atMs === null ? undefined : { atMs, sequence }
      yield { queue: this.id, module, route, group, priority, state, head: { dueMs, order, key }, turn }
    }
  }
}

export function wakeOf(row: readonly [dueMs: number | null, rateMs: number | null] | undefined): Wake {
  return { dueMs: row?.[0] ?? Infinity, rateMs: row?.[1] ?? Infinity }
}

export function mustWake({ offer, clockMs }: Look, { dueMs, rateMs }: Wake): boolean {
  return dueMs <= offer.nowMs || rateMs <= clockMs
}

function* runsIn(rows: Iterable<RunRow>): Generator<StoredRun, void> {
  for (const row of rows) yield runOf(row)
}
