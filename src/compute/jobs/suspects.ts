/**
 * Decides which jobs are kept away from the others, and remembers what that takes.
 *
 * When a thread is lost, any of its jobs may be the cause. They are first spread over separate threads, and those that
 * lose a thread again run alone. From then on, a job can lose its thread only by its own fault.
 *
 * A `once` step cannot be repeated, so each run of a function that has one gets a reserved thread.
 *
 * A run brings its losses in its row. A plain call that is repeated is recognised by the bytes of its request.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import type { Instant } from '../../base/identifiers.ts'
import type { Clock } from '../../platform/clock.ts'
import type { ExecutionRequest } from '../../work/model/journal.ts'
import type { PoolRun } from '../../work/job-execution.ts'

/** The threads that may run a job: the ordinary ones, those for suspects, a new one for it alone, or its function's. */
export type Lane = 'shared' | 'spread' | 'alone' | `reserved for ${string}`

type Code = Pick<ExecutionRequest, 'moduleUrl' | 'terms'>

const reservedPrefix = 'reserved for '
const entriesMax = 1_024
const lostCallKeptMs = 60_000
const harmKeptMs = 600_000
const loadFailureKeptMs = 60_000
/** Only a new thread can load a module again, so runs get the latest error for this long. */
const loadPauseMs = 1_000
/** The same, while one run is trying. */
const loadingMsMax = 5_000
const hashedBytesMax = 4_096

export class Suspects {
  readonly #clock: Clock
  readonly #lostCalls: Recent<number>
  readonly #harmful: Recent<true>
  readonly #reservedLanes = new BoundedMap<string, Lane>(entriesMax)
  readonly #loadFailures: Recent<{ readonly reply: Uint8Array; untilMs: number }>

  constructor(clock: Clock) {
    this.#clock = clock
    this.#lostCalls = new Recent(clock, lostCallKeptMs)
    this.#harmful = new Recent(clock, harmKeptMs)
    this.#loadFailures = new Recent(clock, loadFailureKeptMs)
  }

  laneOfCall(request: Uint8Array): Lane {
    return this.#lostCalls.isEmpty ? 'shared' : laneAfter(this.#lostCalls.get(hashOf(request)) ?? 0)
  }

  onCallLost(request: Uint8Array): void {
    const key = hashOf(request)
    this.#lostCalls.set(key, (this.#lostCalls.get(key) ?? 0) + 1)
  }

  onCallAnswered(request: Uint8Array): void {
    this.#lostCalls.delete(hashOf(request))
  }

  /** Returns the run's lane, or the reply that it gets without a thread because its module has just failed to load. */
  admit(run: ExecutionRequest): Lane | Uint8Array {
    const failure = this.#loadFailures.isEmpty ? undefined : this.#loadFailures.get(codeOf(run))
    if (failure !== undefined) {
      const nowMs = this.#clock.now()
      if (nowMs < failure.untilMs) return failure.reply
      failure.untilMs = nowMs + loadingMsMax
    }
    const reserved = this.#reservedLanes.size === 0 ? undefined : this.#reservedLanes.get(functionOf(run))
    if (reserved !== undefined) return (run.threadLosses ?? 0) > 0 ? 'alone' : reserved
    const isRisky = failure !== undefined || (!this.#harmful.isEmpty && this.#harmful.get(functionOf(run)) === true)
    return laneAfter(Math.max(run.threadLosses ?? 0, isRisky ? 1 : 0))
  }

  /** The run has blocked or ended a thread. Later runs of its function stay off the ordinary threads, and share no reserved one. */
  onHarm(run: PoolRun['request']): void {
    this.#harmful.set(functionOf(run), true)
  }

  /** @param lane - a reserved one. */
  mayShare(lane: Lane): boolean {
    return this.#harmful.get(lane.slice(reservedPrefix.length)) === undefined
  }

  onOnceStep(run: PoolRun['request']): void {
    this.#reservedLanes.set(functionOf(run), `${reservedPrefix}${functionOf(run)}`)
  }

  onLoadFailed(run: Code, reply: Uint8Array): void {
    this.#loadFailures.set(codeOf(run), { reply: reply.slice(), untilMs: this.#clock.now() + loadPauseMs })
  }

  onLoaded(run: Code): void {
    if (!this.#loadFailures.isEmpty) this.#loadFailures.delete(codeOf(run))
  }
}

export function isReserved(lane: Lane): boolean {
  return lane.startsWith(reservedPrefix)
}

export function functionOf({ moduleUrl, functionName }: PoolRun['request']): string {
  return `${functionName} of ${moduleUrl}`
}

function codeOf({ moduleUrl, terms }: Code): string {
  return `${moduleUrl} ${terms}`
}

function laneAfter(losses: number): Lane {
  return losses === 0 ? 'shared' : losses === 1 ? 'spread' : 'alone'
}

/** A collision only gives a call another thread than it needs. */
function hashOf(request: Uint8Array): string {
  let hash = 0
  for (const byte of request.subarray(0, hashedBytesMax)) hash = (Math.imul(hash, 31) + byte) | 0
  return `${request.length} ${hash}`
}

/** A bounded map whose entries expire. They are in the order in which they were set. */
class Recent<Value> {
  readonly #entries = new Map<string, { readonly value: Value; readonly at: Instant }>()
  readonly #clock: Clock
  readonly #keptMs: number

  constructor(clock: Clock, keptMs: number) {
    this.#clock = clock
    this.#keptMs = keptMs
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0
  }

  get(key: string): Value | undefined {
    this.#prune()
    return this.#entries.get(key)?.value
  }

  set(key: string, value: Value): void {
    this.#entries.delete(key)
    this.#entries.set(key, { value, at: this.#clock.now() })
    this.#prune()
  }

  delete(key: string): void {
    this.#entries.delete(key)
  }

  #prune(): void {
    const now = this.#clock.now()
    for (const [key, { at }] of this.#entries) {
      if (this.#entries.size <= entriesMax && now - at < this.#keptMs) return
      this.#entries.delete(key)
    }
  }
}
