/**
 * Where a run waits for a claim, and in which order.
 *
 * A *lane* has the runs of one queue, module and route, so a worker can take all of them or none. A *line* has the runs
 * of a lane with one group, priority and state, by age. If its *head* cannot begin, no run behind it can.
 * PostgreSQL divides a lane further, by priority and state (`src/engines/postgres/runs/lanes-sql.ts`).
 */
import { compareCodePoints } from '../../base/text.ts'
import {
  type Among,
  finishedStates,
  type FinishedState,
  type RunFacts,
  type RunState,
  type Scope,
} from '../../platform/run-store.ts'

export interface Candidate {
  readonly key: string
  readonly facts: RunFacts
}

export type Lane = Pick<RunFacts, 'queue' | 'module' | 'route'>
export type LineName = Lane & Pick<RunFacts, 'group' | 'priority' | 'state'>

export interface Age {
  readonly dueMs: number
  readonly order: number
  readonly key: string
}

/** When a group was last served. `sequence` is positive, and orders the turns of one time. */
export interface Turn {
  readonly atMs: number
  readonly sequence: number
}

export interface Line extends LineName {
  readonly head: Age
  readonly turn: Turn | undefined
}

export function isFinished(state: RunState): state is FinishedState {
  return (finishedStates as readonly RunState[]).includes(state)
}

export function isInLine({ state, dueMs }: RunFacts): boolean {
  return state === 'ready' || (state === 'waiting' && dueMs !== undefined)
}

/** Whether the run may count for a limit. */
export function isHolder({ state, isInterrupted, keepsSlot }: RunFacts): boolean {
  return state === 'running' || isInterrupted === true || keepsSlot === true
}

/** The facts as a reader gets them. */
export function factsAt(facts: RunFacts, nowMs: number): RunFacts {
  return facts.state === 'waiting' && (facts.dueMs ?? Infinity) <= nowMs ? { ...facts, state: 'ready' } : facts
}

export function lineOf({ queue, module, route, group, priority, state, isExempt }: RunFacts): LineName {
  return isExempt
    ? { queue: '', module, route, group: '', priority: 0, state }
    : { queue, module, route, group, priority, state }
}

export function lineIdOf({ queue, module, route, group, priority, state }: LineName): string {
  return JSON.stringify([queue, module, route, group, priority, state])
}

export function ageOf({ key, facts }: Candidate): Age {
  return { dueMs: facts.dueMs ?? facts.startedAtMs, order: facts.order, key }
}

export function isInScope({ module, queues, routes }: Scope, lane: Lane): boolean {
  return lane.module === module && isAmong(queues, lane.queue) && isAmong(routes, lane.route)
}

export function isAmong(among: Among, name: string): boolean {
  return 'only' in among ? among.only.includes(name) : !among.except.includes(name)
}

/** The order of the runs that have a slot. */
export function compareRuns(left: Candidate, right: Candidate): number {
  return lineOf(left.facts).priority - lineOf(right.facts).priority || compareAges(ageOf(left), ageOf(right))
}

export function compareLines(left: Line, right: Line): number {
  if (left.priority !== right.priority) return left.priority - right.priority
  const first = placeOf(left)
  const second = placeOf(right)
  return first.atMs - second.atMs || first.sequence - second.sequence || compareAges(left.head, right.head)
}

function placeOf({ head, turn }: Line): Turn {
  return turn !== undefined && turn.atMs >= head.dueMs ? turn : { atMs: head.dueMs, sequence: 0 }
}

function compareAges(left: Age, right: Age): number {
  return left.dueMs - right.dueMs || left.order - right.order || compareCodePoints(left.key, right.key)
}
