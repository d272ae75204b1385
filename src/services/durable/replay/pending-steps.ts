/**
 * The steps whose outcome the function has not got yet, by id and in the order in which it asked. The way in which it has
 * combined them decides which may begin, take a message or deliver their outcome.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { StepIdentity } from '../../../platform/journal.ts'
import { idOf } from './recorded-steps.ts'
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
  isShielded(): boolean {
    const mayBegin = this.beginTest()
    return [...this.values()].some((step) => isShielded(step) && (mayBegin(step) || !this.#live.waiting.has(step)))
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
    const isLeftBehind = (other: PendingStep): boolean =>
      this.has(other.id) && !(live.isOver(other) && live.ended.get(other)?.kind === 'failed')
    let blocked: Set<unknown> | undefined
    for (const [step, outcome] of live.ended) {
      const group = outcome.kind === 'failed' ? (step.tracked.inputsOfAll ?? step.cancellation) : undefined
      if (!live.isOver(step) || blocked?.has(group) === true) continue
      if (group === undefined || !this.#siblingsOf(step).some(isLeftBehind)) yield [step, outcome]
      else (blocked ??= new Set()).add(group)
    }
  }

  /** Those that were cancelled with it, and the other bodies of its `Promise.all`. */
  #siblingsOf({ tracked, cancellation }: PendingStep): PendingStep[] {
    const inputs = (tracked.inputsOfAll ?? []).flatMap(({ identity }) => this.get(idOf(identity)) ?? [])
    return [...(cancellation?.together ?? []), ...inputs.filter(({ request }) => request.type === 'step')]
  }

  /** When a step of a `Promise.all` has failed, its other bodies get a grace to end by themselves. Returns when the next is over. */
  endGraces(nowMs: number): number {
    const seen = new Set<unknown>([undefined])
    let nextMs = Infinity
    for (const [step, { kind, atMs }] of this.#live.ended) {
      if (kind !== 'failed' || seen.has(step.tracked.inputsOfAll)) continue
      seen.add(step.tracked.inputsOfAll)
      if (atMs + graceMs <= nowMs) this.cancelSiblingsOf(step)
      else nextMs = Math.min(nextMs, atMs + graceMs)
    }
    return nextMs
  }

  /** A replay also does this when it delivers the failure, since no body may begin again after what that sets off. */
  cancelSiblingsOf(step: PendingStep): void {
    if (step.tracked.inputsOfAll === undefined || step.cancellation !== undefined) return
    const isOpen = (other: PendingStep): boolean =>
      other.cancellation === undefined && !isShielded(other) && !this.#live.ended.has(other)
    this.cancel(this.#siblingsOf(step).filter(isOpen), `The ${labelOf(step.identity)} beside it has failed.`, false)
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

/** A cancellation waits until such a step has ended. */
export function isShielded({ request }: PendingStep): boolean {
  return request.type === 'step' && !request.cancellable
}

export function messagesOf({ request }: PendingStep): string[] {
  return request.type === 'receive' ? [...request.schemas.keys()] : []
}
