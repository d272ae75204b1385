/**
 * The steps whose outcome the function has not got yet, by id and in the order in which it asked. The way in which it has
 * combined them decides which may begin, take a message or deliver their outcome.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { StepIdentity } from '../../../platform/journal.ts'
import { graceMs } from './cleanup.ts'
import type { LiveSteps, Outcome, PendingStep } from './live-steps.ts'
import { hasCertainlyLost, hasLost, isInDoubt, mayBeRaced, mayHaveLost } from './races.ts'
import { labelOf } from './step-requests.ts'

export class PendingSteps extends Map<string, PendingStep> {
  /** The steps that were cancelled by themselves, not with their run. */
  readonly cancelled = new WeakSet<StepIdentity>()
  readonly #live: LiveSteps

  constructor(live: LiveSteps) {
    super()
    this.#live = live
  }

  /** Whether a body has yet to end, or a child to start, that has not lost a race. */
  hasUnawaitedWork(): boolean {
    for (const { request, tracked, latest } of this.values()) {
      const isWork =
        request.type === 'call' ? latest === undefined : request.type === 'step' || request.type === 'start'
      if (isWork && !mayHaveLost(tracked)) return true
    }
    return false
  }

  /** Whether a cancellation of the run has to wait. */
  isShielded(isCatchingUp: boolean): boolean {
    const mayBegin = this.beginTest()
    return [...this.values()].some(
      (step) => isShielded(step, isCatchingUp) && (mayBegin(step) || !this.#live.waiting.has(step)),
    )
  }

  /** A body that has lost a race does not begin again, unless the function has nothing else to wait for. */
  beginTest(): (step: PendingStep) => boolean {
    let isAnyAwaited: boolean | undefined
    return ({ request, tracked, cancellation }) =>
      request.type !== 'step' ||
      cancellation !== undefined ||
      !hasCertainlyLost(tracked) ||
      !(isAnyAwaited ??= this.#isAnyAwaited())
  }

  /** The same holds for a `receive` and its message. One in doubt comes after the others of its name. */
  listenerTest(): (step: PendingStep) => boolean {
    let isAnyAwaited: boolean | undefined
    let wanted: ReadonlySet<string> | undefined
    return (asked) => {
      const { tracked } = asked
      if (asked.request.type === 'receive' && isInDoubt(tracked)) {
        wanted ??= new Set([...this.values()].filter((step) => !isInDoubt(step.tracked)).flatMap(messagesOf))
        if (messagesOf(asked).some((name) => wanted?.has(name))) return false
      }
      return !hasLost(tracked) || mayBeRaced(tracked) || !(isAnyAwaited ??= this.#isAnyAwaited())
    }
  }

  #isAnyAwaited(): boolean {
    return [...this.values()].some((step) => !hasLost(step.tracked))
  }

  /** An outcome waits for the aborted bodies of its step. A failure also waits for the steps that it would leave behind. */
  *deliverable(): Generator<[PendingStep, Outcome]> {
    const live = this.#live
    const isLeftBehind = (other: PendingStep): boolean => {
      const outcome = live.isOver(other) ? live.ended.get(other) : undefined
      return (
        this.has(other.id) && !(outcome !== undefined && (outcome.kind === 'failed' || this.#failsAll(other, outcome)))
      )
    }
    let blocked: Set<unknown> | undefined
    for (const [step, outcome] of live.ended) {
      const failsAll = this.#failsAll(step, outcome)
      const group = failsAll ? step.tracked.input.all : step.cancellation
      if (!live.isOver(step) || blocked?.has(group) === true) continue
      const others = group && [...(step.cancellation?.together ?? []), ...(failsAll ? this.#bodiesBeside(step) : [])]
      if (others?.some(isLeftBehind) === true) (blocked ??= new Set()).add(group)
      else yield [step, outcome]
    }
  }

  /** Whether this outcome rejects a `Promise.all`. A map that has failed does that with its last item. */
  #failsAll(step: PendingStep, { kind }: Outcome): boolean {
    const { input } = step.tracked
    if (input.all === undefined || (kind === 'done' && input.hasFailedItem !== true)) return false
    return (
      !('map' in step.request) || [...this.values()].every((other) => other === step || other.tracked.input !== input)
    )
  }

  #bodiesBeside({ tracked: { input } }: PendingStep): PendingStep[] {
    return [...this.values()].filter(
      ({ request, tracked }) => request.type === 'step' && tracked.input.all === input.all,
    )
  }

  /** When an input of a `Promise.all` has failed, its other bodies get a grace to end by themselves. Returns when the next is over. */
  endGraces(nowMs: number): number {
    const seen = new Set<unknown>()
    let nextMs = Infinity
    for (const [step, outcome] of this.#live.ended) {
      if (seen.has(step.tracked.input.all) || !this.#failsAll(step, outcome)) continue
      seen.add(step.tracked.input.all)
      if (outcome.atMs + graceMs <= nowMs) this.#cancelBodiesBeside(step)
      else nextMs = Math.min(nextMs, outcome.atMs + graceMs)
    }
    return nextMs
  }

  /** In a replay, this is where a failure cancels the bodies beside it: none may begin again after what it sets off. */
  onDelivered(step: PendingStep, outcome: Outcome): void {
    this.delete(step.id)
    if (this.#failsAll(step, outcome)) this.#cancelBodiesBeside(step)
    if (outcome.kind === 'failed') step.tracked.input.hasFailedItem = true
  }

  #cancelBodiesBeside(step: PendingStep): void {
    if (step.cancellation !== undefined) return
    const isOpen = (other: PendingStep): boolean =>
      other.cancellation === undefined && !isShielded(other) && !this.#live.ended.has(other)
    this.cancel(this.#bodiesBeside(step).filter(isOpen), `The ${labelOf(step.identity)} beside it has failed.`, false)
  }

  cancel(together: readonly PendingStep[], reason: string, isLoser: boolean): void {
    const error = new CardumenError('cancelled', `The step was cancelled. ${reason}`, { executed: 'unknown' })
    const cancellation = { error, together, isLoser }
    for (const step of together) {
      this.cancelled.add(step.identity)
      this.#live.cancelStep(step, cancellation)
    }
  }
}

/**
 * A cancellation waits until such a step has ended.
 * @param isCatchingUp - the function must get past its inserted bodies, to the records that its cleanup may have to undo.
 */
export function isShielded({ request, location }: PendingStep, isCatchingUp = false): boolean {
  return request.type === 'step' && (!request.cancellable || (isCatchingUp && location.isInserted === true))
}

export function messagesOf({ request }: PendingStep): string[] {
  return request.type === 'receive' ? [...request.schemas.keys()] : []
}
