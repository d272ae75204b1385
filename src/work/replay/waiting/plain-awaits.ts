/**
 * Detects whether a durable function is in a *plain await*: an `await` of anything other than a step. While it is, its
 * run must not be suspended or ended, its `step.all` must not settle, and a replay must not get ahead of it.
 *
 * JavaScript cannot show what a function awaits, but there are two signs. One is an *activity*, a timer or a request
 * that the code has started and that has not ended. The other is that there is no step which the code could be
 * awaiting.
 *
 * Neither sign proves that the code will go on, so each wait has a limit, after which it is reported. If it is only a
 * guess that the code is working, the run gives up its slot meanwhile (`../../runs/execute/parked-executions.ts`).
 *
 * A *branch* is one of the functions of a `step.all` or `step.race`. A *turn* is one round of the replayer's work.
 */
import type { Cancel, Clock } from '../../../platform/clock.ts'
import { Activities, awakeMsMax } from './activities.ts'
import { graceMs } from '../cancellation/cleanup.ts'
import type { Branch, PendingStep } from '../live-steps.ts'
import { labelOf, listOf } from '../step-requests.ts'

/** The end of an activity causes no event, so activities are polled at this interval. */
const pollMs = 10
/** Without an activity, only the limits have to be checked. */
const limitCheckMs = 1_000
/** An await that ends within this time costs less than giving up the slot and claiming it again. */
const briefMs = 50

interface PlainAwait {
  /** Undefined for the function itself. */
  readonly branch: Branch | undefined
  /** The label of the activity, if there is one. */
  readonly label?: string
  /** It may never end, like an interval. It is named in the warning, but is not waited for. */
  readonly isLasting: boolean
  readonly durationMs?: number | undefined
}

/** The part of `FunctionCall` that `PlainAwaits` reads. */
interface AwaitingCall {
  /** A count that grows whenever the function asks for a step, or a branch ends. */
  readonly progress: number
  readonly returned: unknown
  /** The function has been abandoned. */
  readonly isLeft: boolean
  /** The function has returned, but code that it has not awaited may still ask for a step. */
  readonly mayHaveLateSteps: boolean
  readonly pending: ReadonlyMap<string, PendingStep>
  /** `stepless` lists the unfinished branches that have no pending step. */
  readonly scopes: { stepless(pendingCount: number): Iterable<readonly [Branch, 'all' | 'race']> } | undefined
}

export interface AwaitClocks {
  readonly clock: Clock
  /** The clock that activities run on, if it is not `clock`. A test skips time only on `clock`. */
  readonly activityClock?: Pick<Clock, 'after'> | undefined
}

export class PlainAwaits {
  readonly activities = new Activities<Branch | undefined>()
  /** After the first plain await, the order of outcomes alone does not say how far the function has got. */
  hasSeenAny = false
  readonly #call: AwaitingCall
  readonly #clocks: AwaitClocks
  readonly #onChange: () => void
  #all: readonly PlainAwait[] = []
  /** Those of `#all` that are still worth waiting for. */
  #working: readonly PlainAwait[] = []
  /** The time by which the limits are measured. It passes only while something is waited for. */
  #waitedMs = 0
  #progress = 0
  #progressAtMs = 0
  #graceEndsMs: WeakMap<Branch, number> | undefined
  #cancelPoll: Cancel | undefined

  constructor(call: AwaitingCall, clocks: AwaitClocks, onChange: () => void) {
    this.#call = call
    this.#clocks = { clock: clocks.clock, activityClock: clocks.activityClock }
    this.#onChange = onChange
  }

  get isWorking(): boolean {
    return this.#working.length > 0
  }

  /** Whether all code that seems to be working may in fact be waiting for a step, and will not show that soon. */
  get isOnlyGuessed(): boolean {
    const quietMs = this.#waitedMs - this.#progressAtMs
    return this.#working.every((each) => !this.#isCertain(each) && Math.max(quietMs, each.durationMs ?? 0) > briefMs)
  }

  /**
   * Whether the code is certainly working. A branch without steps may await one from outside, so it also needs an
   * activity.
   */
  #isCertain({ branch, label }: PlainAwait): boolean {
    if (branch === undefined) return label === undefined
    return branch.cancellation !== undefined || (label !== undefined && branch.steps.size === 0)
  }

  get isOverdue(): boolean {
    return this.#waitedMs - this.#progressAtMs >= awakeMsMax
  }

  get hasActivity(): boolean {
    return this.#all.some(({ label }) => label !== undefined)
  }

  /** The branches whose own code is working. */
  get workingBranches(): Branch[] {
    return this.#working.flatMap(({ branch }) => branch ?? [])
  }

  /** The warning to report if the run stops making progress now. */
  get problem(): string | undefined {
    if (this.#all.length === 0) return undefined
    const facts = this.#all.map(({ branch, label }) => {
      const fact = label === undefined ? 'awaits something that is not its step' : `has ${label} open outside of a step`
      return `${subjectOf(branch)} ${fact}.`
    })
    const waits = listOf(Array.from(this.#call.pending.values(), ({ identity }) => labelOf(identity)))
    return `${listOf([...new Set(facts)], ' ')} Meanwhile the run waits for ${waits}: move that work into a step, or use step.sleep.`
  }

  /** Call this at the start of a turn, when the function's promises have settled. */
  look(): void {
    const { progress, isLeft, mayHaveLateSteps } = this.#call
    if (progress !== this.#progress) this.#progressAtMs = this.#waitedMs
    this.#progress = progress
    // A function without steps does all its work in plain awaits.
    this.#all = (progress === 0 && !mayHaveLateSteps) || isLeft ? [] : this.#find()
    this.#working = this.#all.filter(({ branch, isLasting }) => !isLasting && this.#hasTime(branch))
    this.hasSeenAny ||= this.#all.length > 0
    this.close()
    if (this.isWorking) this.watch()
  }

  /** Causes a turn when code has stopped working, or its time is up. */
  watch(): void {
    const { clock, activityClock = clock } = this.#clocks
    const isActive = this.#working.some(({ label }) => label !== undefined)
    const delayMs = isActive ? pollMs : limitCheckMs
    const countBefore = this.#working.length
    const wasGuessed = this.isOnlyGuessed
    this.#cancelPoll ??= (isActive ? activityClock : clock).after(delayMs, () => {
      this.#waitedMs += delayMs
      this.look()
      if (!this.isWorking || this.#working.length < countBefore || this.isOnlyGuessed !== wasGuessed) this.#onChange()
    })
  }

  close(): void {
    this.#cancelPoll?.()
    this.#cancelPoll = undefined
  }

  /**
   * Lists the plain awaits, from three signs: an open activity of code that can still go on, a branch without a pending
   * step, and a function that has pending steps but has used none of their promises.
   */
  #find(): PlainAwait[] {
    const { pending, scopes, returned, mayHaveLateSteps } = this.#call
    const found: PlainAwait[] = []
    for (const { activity, owner: branch, mayBeRaced } of this.activities.open()) {
      // The losers of races end with the run.
      const mayGoOn = returned === undefined || (mayHaveLateSteps && mayBeRaced !== true)
      const isLive = branch === undefined ? mayGoOn : branch.state === 'running' && !branch.hasEnded
      if (isLive)
        found.push({ branch, label: activity.label, isLasting: activity.isLasting, durationMs: activity.durationMs })
    }
    // The branches of a `step.all` may wait for each other, as under a limit of concurrency.
    if (scopes !== undefined)
      for (const [branch, kind] of scopes.stepless(pending.size)) found.push({ branch, isLasting: kind === 'all' })
    if (returned === undefined && pending.size > 0 && !isAnyUsed(pending.values()))
      found.push({ branch: undefined, isLasting: false })
    return found
  }

  /** Whether to keep waiting for this code. A cancelled branch gets only `graceMs`, like an aborted body. */
  #hasTime(branch: Branch | undefined): boolean {
    if (branch?.cancellation === undefined) return !this.isOverdue
    this.#graceEndsMs ??= new WeakMap()
    const endMs = this.#graceEndsMs.get(branch)
    if (endMs === undefined || branch.steps.size > 0) this.#graceEndsMs.set(branch, this.#waitedMs + graceMs)
    return !this.isOverdue && this.#waitedMs < (endMs ?? Infinity)
  }
}

function isAnyUsed(steps: Iterable<PendingStep>): boolean {
  for (const { tracked } of steps) if (tracked.input.isUsed === true) return true
  return false
}

/** Begins a sentence about the code of a run. */
export function subjectOf(branch: Branch | undefined): string {
  return branch === undefined ? 'Its function' : `The branch "${branch.prefix.slice(0, -1)}"`
}
