/**
 * Defines how the run store arranges the runs that wait for a worker, and in which order workers get them. The
 * arrangement lets a claim (a worker's request for runs) skip whole sets of runs that it cannot take, without reading
 * each one.
 *
 * - A *lane* has the runs of one queue, module and route. A route is a label that restricts which workers may take a
 *   run. So a worker can take either all runs of a lane, or none.
 * - A *line* has the runs of a lane with one group, priority and state, oldest first. Its first run is its *head*. If
 *   the head cannot begin, no run behind it can.
 *
 * Lines are ordered by priority. Within a priority, they are ordered by the age of their head or by the last time that
 * their group was served, whichever is later, so that groups take turns.
 *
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

/** Whether the run may occupy a slot under a concurrency limit. */
export function isHolder({ state, isInterrupted, keepsSlot }: RunFacts): boolean {
  return state === 'running' || isInterrupted === true || keepsSlot === true
}

/** The facts as a reader gets them: a waiting run whose time has come is shown as ready, without a write. */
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

/**
 * The order of the runs that already have a slot in their queue, such as interrupted ones. Turns do not apply to them.
 */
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
