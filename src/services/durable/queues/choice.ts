/**
 * Chooses the runs of one queue that a worker should claim next. It changes nothing in the engine.
 *
 * All workers see the same order, and would all claim the first run. So each run has a preferred worker, and the other
 * workers briefly leave the run to it. This only avoids failed claims and spreads the work: the engine decides who
 * wins.
 */
import type { Lane, PageRequest, ReadyRun } from './lane.ts'
import type { Lanes } from './lanes.ts'
import { Budget, type QueueLimits } from './limits.ts'

/** How long a worker leaves a run to the workers preferred to it. Each doubling of their number adds this time again. */
const graceMs = 50
/** A worker with other runs to claim skips a run for at most this long, even if the preferred workers are active. */
const turnTimeoutMs = 500
const passedMax = 2_048

/** A worker's position among the workers that take a module's runs from a queue. */
export interface Position {
  /** -1 if the worker does not take these runs. */
  readonly index: number
  readonly count: number
}

/** What a worker knows of a queue. */
export interface QueueFacts {
  readonly limits: QueueLimits | undefined
  readonly lanes: Lanes
  /** By index key, the runs that go before all lanes, because they have a slot already or need this worker's code. */
  readonly first: ReadonlyMap<string, ReadyRun & { readonly isReferred?: true }>
  /** The time of the latest claim by another worker, or the time from which such claims are expected. */
  readonly rivalAtMs: number
  positionOf(module: string): Position
}

/** What a worker can take now. The answers may change after each run. */
export interface Room {
  hasRoomFor(module: string): boolean
  /** Whether the run is still in this worker's table, for example while the worker is giving it up. */
  has(key: string): boolean
}

export class Choice {
  readonly #queue: QueueFacts
  readonly #room: Room
  readonly #budget: Budget
  readonly #nowMs: number
  #changesAtMs = Infinity

  constructor(queue: QueueFacts, room: Room, nowMs: number) {
    this.#queue = queue
    this.#room = room
    this.#budget = new Budget(queue.limits, nowMs)
    this.#nowMs = nowMs
  }

  /** The time at which a run that was held back may be chosen, if nothing else changes. */
  get changesAtMs(): number {
    return Math.min(this.#changesAtMs, this.#budget.growsAtMs)
  }

  /** A run that is left to another worker counts for the limits too, so no later run takes its slot. */
  *runs(): Generator<ReadyRun | PageRequest> {
    const { first, limits, lanes } = this.#queue
    const budget = this.#budget
    for (const run of first.values()) {
      const kind = limits?.covers(run.key) === true ? 'kept' : 'new'
      const position = this.#queue.positionOf(run.module)
      if (run.isReferred !== true && position.index < 0) {
        if (position.count === 0 && kind === 'kept') budget.lendSlot()
        continue
      }
      if (!budget.queueAdmits(kind) || !budget.groupAdmits(run.group, kind)) continue
      budget.take(run.group, kind)
      if (this.#room.hasRoomFor(run.module) && this.#isAvailable(run)) yield run
    }
    const { ordered, modules } = lanes
    const lowest = ordered.findLast(({ module }) => this.#canTake(module))?.priority ?? -Infinity
    const isFull = (): boolean => !budget.queueAdmits('new') || !modules.some((module) => this.#canTake(module))
    let priority = ordered[0]?.priority
    for (const lane of ordered) {
      if (lane.priority !== priority && isFull()) return
      priority = lane.priority
      if (this.#canTake(lane.module)) yield* this.#ownRunsOf(lane, lane.priority < lowest)
      else if (limits?.isLimited === true) yield* this.#leaveRoomFor(lane)
    }
  }

  *#ownRunsOf(lane: Lane, hasLower: boolean): Generator<ReadyRun | PageRequest> {
    const { index, count } = this.#queue.positionOf(lane.module)
    const passed: { readonly run: ReadyRun; readonly untilMs: number }[] = []
    for (const run of this.#admittedOf(lane)) {
      if (!this.#room.hasRoomFor(lane.module)) return
      if ('onPage' in run) {
        yield run
        continue
      }
      this.#budget.take(run.group, 'new')
      if (!this.#isAvailable(run)) continue
      const waitMs = graceMs * Math.ceil(Math.log2(1 + ((run.number + index) % count)))
      run.reachedAtMs ??= this.#nowMs
      const { reachedAtMs } = run
      const contestedUntilMs = Math.max(run.seenAtMs, this.#queue.rivalAtMs) + waitMs
      if (Math.min(contestedUntilMs, reachedAtMs + turnTimeoutMs) <= this.#nowMs) yield run
      else passed.push({ run, untilMs: Math.min(contestedUntilMs, reachedAtMs + waitMs) })
      if (passed.length === passedMax) break
    }
    // Do not wait if this slot would go to a lower priority: the preferred worker may have no free slot.
    const isUrgent = hasLower && this.#budget.queueAdmits('new')
    for (const { run, untilMs } of passed) {
      if (!this.#room.hasRoomFor(lane.module)) return
      if (isUrgent || this.#hasCome(untilMs)) yield run
    }
  }

  /** The modules of a queue share its limits, so the workers of another module get a moment to take their turn. */
  *#leaveRoomFor(lane: Lane): Generator<PageRequest> {
    const { index, count } = this.#queue.positionOf(lane.module)
    if (count === (index < 0 ? 0 : 1)) return
    let passed = 0
    for (const run of this.#admittedOf(lane)) {
      if ('onPage' in run) return yield run
      run.roomUntilMs ??= this.#nowMs + turnTimeoutMs
      // The run's workers had no free slot when room was last left for it, but may have one now.
      if (run.roomUntilMs + turnTimeoutMs <= this.#nowMs) run.roomUntilMs = this.#nowMs + graceMs
      if (this.#hasCome(run.roomUntilMs) || ++passed > passedMax) return
      this.#budget.take(run.group, 'new')
    }
  }

  *#admittedOf(lane: Lane): Generator<ReadyRun | PageRequest> {
    const budget = this.#budget
    if (!budget.queueAdmits('new')) return
    for (const run of lane.inOrder((group) => budget.groupAdmits(group, 'new'))) {
      if ('onPage' in run || !this.#queue.first.has(run.indexKey)) yield run
      if (!budget.queueAdmits('new')) return
    }
  }

  #canTake(module: string): boolean {
    return this.#queue.positionOf(module).index >= 0 && this.#room.hasRoomFor(module)
  }

  #isAvailable({ key, notBeforeMs = -Infinity }: ReadyRun): boolean {
    return !this.#room.has(key) && this.#hasCome(notBeforeMs)
  }

  #hasCome(atMs: number): boolean {
    if (atMs > this.#nowMs) this.#changesAtMs = Math.min(this.#changesAtMs, atMs)
    return atMs <= this.#nowMs
  }
}

/** The runs that are likely to be chosen next, so that their rows can be read before a slot is free. */
export function likelyRunsOf(lanes: Iterable<Lane>, { index, count }: Position, runsMax: number): ReadyRun[] {
  const runs: ReadyRun[] = []
  let passed = 0
  for (const lane of lanes)
    for (const run of lane.inOrder(() => true)) {
      if ('onPage' in run || runs.length === runsMax || passed === passedMax) return runs
      if ((run.number + index) % count === 0) runs.push(run)
      else passed++
    }
  return runs
}
