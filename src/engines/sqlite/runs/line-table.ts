/** Keeps `run_lines` and `run_lanes` in step with the runs during one commit. Many changes of a line cost one update. */
import type { SQLInputValue } from 'node:sqlite'
import {
  isHolder,
  isInLine,
  type Lane,
  lineIdOf,
  type LineName,
  lineOf,
  type Turn,
} from '../../../run-store/claims/lines.ts'
import type { Wake } from '../../../run-store/claims/source.ts'
import type { RunFacts } from '../../../platform/run-store.ts'
import type { Queries } from './run-queries.ts'
import { hasLimits } from './sqlite-queue-rows.ts'

export const laneSql = "json_object('queue', queue, 'module', module, 'route', route)"
export const ofLaneSql = 'queue = ? AND module = ? AND route = ?'
/** Takes `lineValuesOf`. */
export const runsOfLineSql = `runs INDEXED BY runs_by_line
  WHERE line_queue = ? AND line_group = ? AND line_priority = ? AND module = ? AND route = ? AND state = +?
    AND line_due_ms IS NOT NULL
  ORDER BY line_due_ms, position, key`
export const wakeLinesSql = "UPDATE run_lines SET parked_for = '', wake_ms = 0"
export const wakeLanesSql = 'UPDATE run_lanes SET is_parked = 0, due_wake_ms = NULL, rate_wake_ms = NULL'

const ofTurn = 'queue = ? AND group_name = ? AND priority = ?'
const ofLine = `${ofTurn} AND module = ? AND route = ? AND state = ?`
const sql = {
  head: `SELECT line_due_ms, position, json_quote(key) FROM ${runsOfLineSql} LIMIT 1`,
  turn: `SELECT turn_ms, turn_sequence FROM run_lines WHERE ${ofTurn}`,
  putLine: `
    INSERT OR FAIL INTO run_lines
    VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
    ON CONFLICT DO UPDATE
    SET due_ms = excluded.due_ms,
      position = excluded.position,
      key = excluded.key,
      parked_for = excluded.parked_for,
      wake_ms = excluded.wake_ms
    WHERE (due_ms, position, key) <> (excluded.due_ms, excluded.position, excluded.key)`,
  deleteLine: `DELETE FROM run_lines WHERE ${ofLine}`,
  putLane: `
    INSERT OR FAIL INTO run_lanes (queue, module, route)
    VALUES (?, ?, ?)
    ON CONFLICT DO UPDATE
    SET is_parked = 0, due_wake_ms = NULL, rate_wake_ms = NULL
    WHERE is_parked`,
  anyLine: `SELECT 1 FROM run_lines INDEXED BY run_lines_in_order WHERE ${ofLaneSql}`,
  deleteLane: `DELETE FROM run_lanes WHERE ${ofLaneSql}`,
  setTurn: `UPDATE OR FAIL run_lines SET turn_ms = ?, turn_sequence = ? WHERE ${ofTurn}`,
  parkLine: `UPDATE OR FAIL run_lines SET parked_for = ?, wake_ms = ? WHERE ${ofLine}`,
  parkLane: `UPDATE OR FAIL run_lanes SET is_parked = 1, due_wake_ms = ?, rate_wake_ms = ? WHERE ${ofLaneSql}`,
  wakeForSlot: `${wakeLinesSql} WHERE queue = ? AND group_name = ? AND parked_for = 'slot'`,
  wakeGroup: `${wakeLinesSql} WHERE queue = ? AND group_name = ? AND parked_for IN ('slot', 'rate')`,
  wakeGroups: `${wakeLinesSql} WHERE queue = ? AND parked_for IN ('slot', 'rate')`,
  isAwake: `SELECT NOT is_parked FROM run_lanes WHERE ${ofLaneSql}`,
  wakeQueue: `${wakeLanesSql} WHERE queue = ? AND is_parked RETURNING ${laneSql}`,
}

export function lineValuesOf({ queue, group, priority, module, route, state }: LineName): SQLInputValue[] {
  return [queue, group, priority, module, route, state]
}

export function laneIdOf({ queue, module, route }: Lane): string {
  return JSON.stringify([queue, module, route])
}

export function isAwake(queries: Queries, { queue, module, route }: Lane): boolean {
  return queries.value(sql.isAwake, queue, module, route) === 1
}

export interface WokenLane {
  readonly lane: Lane
  /** How many ready runs it has gained. */
  readonly newRuns: number
}

interface LineChange {
  readonly line: LineName
  addedRuns: number
  /** One of the runs may have a slot, with which it need not wait for the head. */
  mayOvertake: boolean
}

export class LineTable {
  /** The lanes that may have more to give, and that no claim has emptied or parked since. */
  readonly woken = new Map<string, WokenLane>()
  /** Whether the facts of a run or the settings of a queue have changed. */
  hasChanges = false
  readonly #queries: Queries
  readonly #changedLines = new Map<string, LineChange>()
  readonly #turns = new Map<string, { readonly line: LineName; readonly turn: Turn }>()
  /** By queue, the groups in which a run may have given up a slot, or given one to its borrowers. */
  readonly #freedGroups = new Map<string, Set<string>>()

  constructor(queries: Queries) {
    this.#queries = queries
  }

  onRunChanged(before: RunFacts | undefined, after: RunFacts | undefined): void {
    this.hasChanges = true
    for (const facts of [before, after]) {
      if (facts === undefined) continue
      if (isInLine(facts)) {
        const change = this.#changeOf(lineOf(facts))
        change.addedRuns += facts === after ? 1 : -1
        change.mayOvertake ||= isHolder(facts) || facts.lender !== undefined
      }
      if (facts.queue !== '' && (facts === before ? isHolder(facts) : facts.keepsSlot))
        this.#freedGroups.set(facts.queue, (this.#freedGroups.get(facts.queue) ?? new Set<string>()).add(facts.group))
    }
  }

  /** @param group - set if the change concerns no other. */
  onQueueChanged(queue: string, group: string | undefined): void {
    if (group === undefined) this.#queries.run(sql.wakeGroups, queue)
    else this.#queries.run(sql.wakeGroup, queue, group)
    this.#wakeQueue(queue)
    this.hasChanges = true
  }

  setTurn(line: LineName, turn: Turn): void {
    this.#turns.set(JSON.stringify([line.queue, line.group, line.priority]), { line, turn })
  }

  /** Call it before the tables are read, and before anything is parked. */
  flush(): void {
    if (this.#changedLines.size + this.#turns.size + this.#freedGroups.size === 0) return
    const queries = this.#queries
    // Empty lines go last, since a new line takes the turn of its group from the others.
    const empty: LineName[] = []
    for (const change of this.#changedLines.values()) if (!this.#putHead(change)) empty.push(change.line)
    for (const line of empty) this.#delete(line)
    for (const { line, turn } of this.#turns.values())
      queries.run(sql.setTurn, turn.atMs, turn.sequence, line.queue, line.group, line.priority)
    for (const [queue, groups] of this.#freedGroups) {
      if (!hasLimits(queries, queue)) continue
      for (const group of groups) if (group !== '') queries.run(sql.wakeForSlot, queue, group)
      this.#wakeQueue(queue)
    }
    this.#changedLines.clear()
    this.#turns.clear()
    this.#freedGroups.clear()
  }

  parkLine(line: LineName, wake: Wake): void {
    this.#queries.run(sql.parkLine, ...parkingOf(wake), ...lineValuesOf(line))
  }

  parkLane(lane: Lane, { dueMs, rateMs }: Wake): void {
    const times = [dueMs, rateMs].map((ms) => (ms === Infinity ? null : ms))
    this.#queries.run(sql.parkLane, ...times, lane.queue, lane.module, lane.route)
    this.woken.delete(laneIdOf(lane))
  }

  #changeOf(line: LineName): LineChange {
    const id = lineIdOf(line)
    const change = this.#changedLines.get(id) ?? { line, addedRuns: 0, mayOvertake: false }
    this.#changedLines.set(id, change)
    return change
  }

  #wakeQueue(queue: string): void {
    for (const lane of this.#queries.parsed<Lane>(sql.wakeQueue, queue)) this.#onWoken(lane, 0)
  }

  #onWoken(lane: Lane, newRuns: number): void {
    const id = laneIdOf(lane)
    this.woken.set(id, { lane, newRuns: newRuns + (this.woken.get(id)?.newRuns ?? 0) })
  }

  /** False if the line is empty. */
  #putHead({ line, addedRuns, mayOvertake }: LineChange): boolean {
    const queries = this.#queries
    const head = queries.row<[number, number, string]>(sql.head, ...lineValuesOf(line))
    if (head === undefined) return false
    const [dueMs, position, key] = head
    const turn = queries.row<SQLInputValue[]>(sql.turn, line.queue, line.group, line.priority) ?? [null, null]
    const parking = line.state === 'waiting' ? ['due', dueMs] : ['', 0]
    const isNewHead = queries.change(
      sql.putLine,
      ...lineValuesOf(line),
      dueMs,
      position,
      JSON.parse(key) as string,
      ...turn,
      ...parking,
    )
    if (!isNewHead && !mayOvertake) return true
    queries.run(sql.putLane, line.queue, line.module, line.route)
    this.#onWoken(line, line.state === 'ready' ? addedRuns : 0)
    return true
  }

  #delete(line: LineName): void {
    const lane = [line.queue, line.module, line.route]
    this.#queries.run(sql.deleteLine, ...lineValuesOf(line))
    if (this.#queries.row(sql.anyLine, ...lane) !== undefined) return
    this.#queries.run(sql.deleteLane, ...lane)
    this.woken.delete(laneIdOf(line))
  }
}

function parkingOf({ dueMs, rateMs }: Wake): readonly [parkedFor: string, wakeMs: number] {
  if (dueMs < Infinity) return ['due', dueMs]
  return rateMs < Infinity ? ['rate', rateMs] : ['slot', 0]
}
