/**
 * The steps that a durable function has asked for and whose outcome it has not got yet, by id and in the order of
 * asking.
 *
 * Several steps can be pending at once, as in a `Promise.all` or a `Promise.race`. How the function has combined them
 * decides which may begin, which may take a message, and which outcomes must wait for others. The replayer asks this
 * class those questions in each turn.
 *
 * A *straggler* is a step or `step.map` that is still running when its `Promise.all` rejects. It keeps running, since
 * the function may await it. Any later step might be meant to undo it, so later steps wait for it, and it is aborted if
 * it holds them up for too long. If nothing waits for it, it is only reported.
 *
 * A step's *body* is its callback, and its *undo* is a callback that reverses it. A *cleanup* is a step inside
 * `step.cleanup`, and a *branch* is one function of a `step.all` or `step.race`. A step's `tracked` says how the
 * function has combined it with others (`waiting/races.ts`), and `latest` is its last journal entry, if it has begun.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { StepIdentity } from '../model/journal.ts'
import { hasEffect, idOf } from '../journal/entries.ts'
import { graceMs } from './cancellation/cleanup.ts'
import {
  hasUndo,
  isFailure,
  type LiveSteps,
  type Outcome,
  type PendingStep,
  type StepCancellation,
} from './live-steps.ts'
import {
  type AllInput,
  hasCertainlyLost,
  hasLost,
  isFollowed,
  isInDoubt,
  mayBeRaced,
  mayHaveLost,
} from './waiting/races.ts'
import { labelOf } from './step-requests.ts'

/** The steps of one `Promise.all`, or steps that were cancelled together. */
type Group = readonly { readonly identity: StepIdentity }[]

/** The failure of a `Promise.all` that has left stragglers. */
interface AllFailure {
  readonly step: StepIdentity
  readonly atMs: number
  /** How many steps the function had asked for by then. */
  readonly askedCount: number
}

/** A straggler that holds up its run is aborted this long after the failure. Some bodies end only by their signal. */
export const stragglerMsMax = 30_000
/** How many leading steps of each group no longer hold up a failure. It saves rescanning them at every failure. */
const endedCounts = new WeakMap<Group, number>()
/** How many leading steps of each group have been searched for stragglers. */
const searchedCounts = new WeakMap<Group, number>()
/** The `Promise.all`s whose failure has waited for `graceMs`, and now waits only for bodies that are not cancellable. */
const pastGrace = new WeakSet<Group>()

export class PendingSteps extends Map<string, PendingStep> {
  /** The identities of cancelled steps and the errors that cancelled them. Their rejections may go unhandled. */
  cancelled: WeakSet<object> | undefined
  readonly #live: LiveSteps
  /** In the order of their failures. */
  #stragglers: Map<AllInput, AllFailure> | undefined
  /** An overdue straggler that is left running, because the function may await it. */
  #overdue: { readonly step: PendingStep; readonly failure: AllFailure } | undefined

  constructor(live: LiveSteps) {
    super()
    this.#live = live
  }

  /** Whether a body has yet to end or a child has yet to start, not counting the losers of races. */
  hasUnawaitedWork(): boolean {
    for (const { request, tracked, latest } of this.values()) {
      const isWork =
        request.type === 'call' ? latest === undefined : request.type === 'step' || request.type === 'start'
      if (isWork && !mayHaveLost(tracked)) return true
    }
    return false
  }

  /**
   * Whether code waits for a sleep or a child, and so may have steps to come. A `receive` does not count, since a listener
   * never ends. Nothing follows the other inputs of a `Promise.all` that has failed.
   */
  hasFollowedWait(): boolean {
    const failedGroups = new Set<Group | undefined>()
    for (const { request, tracked, branch, cancellation } of this.values()) {
      // A `step.all` or `step.race` waits for its cancelled branches.
      if (branch !== undefined && cancellation !== undefined) return true
      const isWait = request.type === 'sleep' || request.type === 'call'
      const { all } = tracked.input
      if (!isWait || failedGroups.has(all) || !isFollowed(tracked)) continue
      if (all?.some(({ input }) => input.hasFailedItem) !== true) return true
      failedGroups.add(all)
    }
    return false
  }

  /** A failed function cancels these and waits for them, since a child that succeeds later could not be undone. */
  get undoableCalls(): PendingStep[] {
    return [...this.values()].filter((step) => step.request.type === 'call' && hasUndo(step) && !isCleanup(step))
  }

  get isCleaningUp(): boolean {
    return [...this.values()].some((step) => isCleanup(step))
  }

  /** Returns a test of whether a step must wait for the cancelled steps of its run or branch to end. */
  overtakingTest(): (step: PendingStep) => boolean {
    if (this.cancelled === undefined) return () => false
    const open = [...this.values()].flatMap(({ cancellation }) => cancellation ?? [])
    const isOfRun = open.some((each) => each.isOfRun)
    const errors = new Set<Error | undefined>(open.map(({ error }) => error))
    return ({ cancellation, branch }) =>
      cancellation === undefined && (isOfRun || branch?.lineage.some((each) => errors.has(each.cancellation)) === true)
  }

  /** Forgets steps whose outcomes the function will not get. */
  drop(steps: readonly PendingStep[]): void {
    for (const step of steps) {
      this.delete(step.id)
      step.branch?.lineage.forEach((branch) => branch.steps.delete(step))
    }
  }

  /** Whether a step with `cancellable: false` would put off the cancellation of a child. */
  get shieldsCalls(): boolean {
    const steps = [...this.values()]
    return steps.some(isUncancellable) && steps.some((step) => step.request.type === 'call' && !isCleanup(step))
  }

  /** Whether a cancellation of the run has to wait, because a cleanup or a step that is not cancellable is pending. */
  isShielded(isCatchingUp: boolean): boolean {
    const mayBegin = this.beginTest()
    return [...this.values()].some(
      (step) => isShielded(step, isCatchingUp) && (mayBegin(step) || !this.#live.waiting.has(step)),
    )
  }

  /**
   * Returns a test of whether a step may begin. The loser of a race does not, unless the function awaits nothing else.
   */
  beginTest(): (step: PendingStep) => boolean {
    let isAnyAwaited: boolean | undefined
    return ({ request, tracked, cancellation }) => {
      if (request.type !== 'step' || cancellation !== undefined || !hasCertainlyLost(tracked)) return true
      isAnyAwaited ??= this.#isAnyAwaited()
      return !isAnyAwaited
    }
  }

  /**
   * Returns a test of whether a `receive` may take a message. One that has lost a race may not, unless the function has
   * nothing else to wait for. One that may have lost gives way to other steps that wait for the same message.
   */
  listenerTest(): (step: PendingStep) => boolean {
    let isAnyAwaited: boolean | undefined
    let wanted: ReadonlySet<string> | undefined
    return (asked) => {
      const { tracked } = asked
      if (asked.request.type === 'receive' && isInDoubt(tracked)) {
        wanted ??= new Set([...this.values()].filter((step) => !isInDoubt(step.tracked)).flatMap(messagesOf))
        if (messagesOf(asked).some((name) => wanted?.has(name))) return false
      }
      if (!hasLost(tracked) || mayBeRaced(tracked)) return true
      isAnyAwaited ??= this.#isAnyAwaited()
      return !isAnyAwaited
    }
  }

  #isAnyAwaited(): boolean {
    return [...this.values()].some((step) => !hasLost(step.tracked))
  }

  /**
   * The outcomes that the function may get now. An outcome waits for the aborted bodies of its step. A failure also
   * waits for the steps that were cancelled with it and, for up to `graceMs`, for the other bodies of its
   * `Promise.all`.
   */
  *deliverable(): Generator<[PendingStep, Outcome]> {
    let busy: Set<Group | undefined> | undefined
    for (const [step, outcome] of this.#live.ended) {
      if (!this.has(step.id)) continue
      const together = step.cancellation?.together
      const inputs = this.#failsAll(step, outcome) ? step.tracked.input.all : undefined
      if (busy?.has(together) === true || busy?.has(inputs) === true || !this.#live.isOver(step)) continue
      if (this.#isBusy(together)) (busy ??= new Set()).add(together)
      else if (this.#isBusy(inputs, 'step')) (busy ??= new Set()).add(inputs)
      else yield [step, outcome]
    }
  }

  /** Whether a step of the group may still take effect or deliver a result. With `type`, only bodies count. */
  #isBusy(group: Group | undefined, type?: 'step'): boolean {
    if (group === undefined) return false
    for (let index = endedCounts.get(group) ?? 0; index < group.length; index++) {
      const step = this.get(idOf((group[index] as Group[number]).identity))
      if (step !== undefined && this.#keepsBusy(step, group, type)) return true
      endedCounts.set(group, index + 1)
    }
    return false
  }

  /**
   * Whether this step still holds back a failure in its group. Among cancelled steps, it does until it has ended. In a
   * `Promise.all`, a body also does while its success has yet to be delivered, so that the function gets that first.
   * After the grace period, a body that could be aborted no longer counts.
   */
  #keepsBusy(step: PendingStep, group: Group, type: 'step' | undefined): boolean {
    if (type !== undefined && step.request.type !== type) return false
    if (pastGrace.has(group) && this.#isAbortable(step)) return false
    const outcome = this.#live.isOver(step) ? this.#live.ended.get(step) : undefined
    if (outcome === undefined) return true
    return type !== undefined && !isFailure(outcome) && !this.#failsAll(step, outcome)
  }

  /** Whether this outcome rejects a `Promise.all`. A map that has failed does that with its last item. */
  #failsAll({ tracked: { input } }: PendingStep, outcome: Outcome): boolean {
    return input.all !== undefined && input.pending.size === 1 && (isFailure(outcome) || input.hasFailedItem === true)
  }

  /**
   * Marks each `Promise.all` whose failure has waited long enough. Returns the earliest time at which one can be
   * delivered.
   */
  endGraces(nowMs: number): number {
    let nextMs = Infinity
    for (const [step, outcome] of this.#live.ended) {
      const group = step.tracked.input.all
      if (group === undefined || pastGrace.has(group) || !this.#failsAll(step, outcome)) continue
      if (outcome.atMs + graceMs <= nowMs) pastGrace.add(group)
      nextMs = Math.min(nextMs, Math.max(nowMs, outcome.atMs + graceMs))
    }
    return nextMs
  }

  /**
   * Call this when the function gets an outcome. If that rejects a `Promise.all`, its open bodies become stragglers.
   */
  onDelivered(step: PendingStep, outcome: Outcome, askedCount: number): void {
    const { input } = step.tracked
    this.delete(step.id)
    if (this.#failsAll(step, outcome) && step.cancellation === undefined)
      this.#addStragglers(input.all as Group, { step: step.identity, atMs: outcome.atMs, askedCount })
    if (isFailure(outcome)) input.hasFailedItem = true
    // A replay cannot know whether a straggler was aborted, so every failure of a straggler counts as an abort.
    if (isFailure(outcome) && this.isStraggler(step)) (this.cancelled ??= new WeakSet()).add(step.identity)
    input.pending.delete(step.tracked)
    step.branch?.lineage.forEach(({ steps }) => steps.delete(step))
  }

  #addStragglers(group: Group, failure: AllFailure): void {
    for (const step of this.#bodiesAmong(group.slice(searchedCounts.get(group)))) {
      const hasFailed = this.#live.isOver(step) && this.#live.ended.get(step)?.kind === 'failed'
      if (!hasFailed && !this.isStraggler(step)) (this.#stragglers ??= new Map()).set(step.tracked.input, failure)
    }
    searchedCounts.set(group, group.length)
  }

  isStraggler({ tracked }: PendingStep): boolean {
    return this.#stragglers?.has(tracked.input) === true
  }

  /** Whether the step must not begin yet, because it may undo a straggler. */
  awaitsStraggler(step: PendingStep): boolean {
    if (this.#stragglers === undefined) return false
    for (const [input, failure] of this.#stragglers) {
      if (this.#bodiesAmong([...input.pending]).length > 0) return this.#follows(step, failure)
      this.#stragglers.delete(input)
    }
    return false
  }

  /** Whether the step comes after the failure. Later items of a straggling map count as before the map's failure. */
  #follows({ identity, number, tracked, latest, cancellation }: PendingStep, { askedCount }: AllFailure): boolean {
    if (!hasEffect(identity) || latest !== undefined || cancellation !== undefined) return false
    return number >= askedCount && (this.#stragglers?.get(tracked.input)?.askedCount ?? Infinity) > askedCount
  }

  /**
   * Aborts overdue stragglers that hold up a step, or the end of the run or a branch. Returns the time at which the
   * next straggler is overdue. One that holds up nothing is left running, and is reported as `problem`.
   */
  limitStragglers(nowMs: number, hasReturned: boolean): number {
    if (this.#stragglers === undefined) return Infinity
    const held = [...this.#live.waiting].filter((step) => this.awaitsStraggler(step))
    let nextMs = Infinity
    for (const [input, failure] of this.#stragglers) {
      const isAtEnd = hasReturned || this.#bodiesAmong([...input.pending]).some(isInEndingBranch)
      const holdsUp = isAtEnd || held.some((step) => this.#follows(step, failure))
      const running = this.#bodiesAmong([...input.pending]).find((step) => this.#live.running.has(step))
      if (!holdsUp && running === undefined) continue
      if (failure.atMs + stragglerMsMax > nowMs) nextMs = Math.min(nextMs, failure.atMs + stragglerMsMax)
      else if (holdsUp) this.#abortStraggler(input, failure)
      else this.#overdue = running && { step: running, failure }
    }
    return nextMs
  }

  get problem(): string | undefined {
    if (this.#overdue === undefined) return undefined
    const { step, failure } = this.#overdue
    if (!this.#live.running.has(step) || step.cancellation !== undefined) return undefined
    return `The ${labelOf(step.identity)} is still running ${stragglerMsMax / 1_000} s after the ${labelOf(failure.step)} failed their Promise.all. If only its signal ends it, use step.all, or give it a timeoutMs.`
  }

  /** Aborts all stragglers now. Returns whether any of their bodies is still in the time that it gets to stop. */
  abortStragglers(): boolean {
    if (this.#stragglers === undefined) return false
    for (const [input, failure] of this.#stragglers) this.#abortStraggler(input, failure)
    return this.#live.stoppingBodies.some((step) => this.isStraggler(step))
  }

  #abortStraggler({ pending }: AllInput, failure: AllFailure): void {
    const open = this.#bodiesAmong([...pending]).filter((step) => this.#isAbortable(step))
    if (open.length > 0) this.cancel(open, `The ${labelOf(failure.step)} beside it has failed.`, false)
  }

  #isAbortable(step: PendingStep): boolean {
    return step.cancellation === undefined && !isShielded(step) && !this.#live.ended.has(step)
  }

  #bodiesAmong(group: Group): PendingStep[] {
    return group.flatMap(({ identity }) => (identity.type === 'step' ? (this.get(idOf(identity)) ?? []) : []))
  }

  cancel(together: readonly PendingStep[], reason: string, isLoser: boolean): Error {
    const error = new CardumenError('cancelled', `The step was cancelled. ${reason}`, { executed: 'unknown' })
    this.cancelWith({ error, together, isLoser })
    this.cancelled?.add(error)
    return error
  }

  cancelWith(cancellation: StepCancellation): void {
    this.cancelled ??= new WeakSet()
    for (const step of cancellation.together) {
      this.cancelled.add(step.identity)
      this.#live.cancelStep(step, cancellation)
    }
  }
}

/**
 * Whether a cancellation must wait until this step has ended.
 * @param isCatchingUp - records are left to replay, which a cleanup may have to undo. The function can reach them only
 * past the steps that changed code has inserted.
 */
export function isShielded(step: PendingStep, isCatchingUp = false): boolean {
  const { request, location } = step
  if (isCleanup(step)) return true
  return request.type === 'step' && (!request.cancellable || (isCatchingUp && location.isInserted === true))
}

export function isUncancellable({ request, cleanupDepth }: PendingStep): boolean {
  return request.type === 'step' && !request.cancellable && cleanupDepth === undefined
}

/** Whether the step belongs to a cleanup of the run, or of the branch at this depth. */
export function isCleanup({ cleanupDepth = -1, tracked }: PendingStep, depth = 0): boolean {
  return cleanupDepth >= depth && !hasLost(tracked)
}

function isInEndingBranch({ branch }: PendingStep): boolean {
  return branch?.lineage.some(({ state, cancelled }) => state !== 'running' || cancelled !== undefined) === true
}

export function messagesOf({ request }: PendingStep): string[] {
  return request.type === 'receive' ? [...request.schemas.keys()] : []
}
