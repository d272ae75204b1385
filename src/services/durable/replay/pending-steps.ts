/**
 * The steps whose outcome the function has not got yet, by id and in the order in which it asked. The way in which it has
 * combined them decides which may begin, take a message or deliver their outcome.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { StepIdentity } from '../../../platform/journal.ts'
import { graceMs } from './cleanup.ts'
import type { LiveSteps, Outcome, PendingStep } from './live-steps.ts'
import { hasCertainlyLost, hasLost, isInDoubt, mayBeRaced, mayHaveLost } from './races.ts'
import { idOf } from './recorded-steps.ts'
import { labelOf } from './step-requests.ts'

type Group = readonly { readonly identity: StepIdentity }[]

/** How many steps at the start of a group have ended, or been cancelled. Without these, each failure would look at all. */
const [endedCounts, cancelledCounts] = [new WeakMap<Group, number>(), new WeakMap<Group, number>()]

export class PendingSteps extends Map<string, PendingStep> {
  /** The steps that were cancelled by themselves, not with their run, and the errors for that. */
  cancelled: WeakSet<object> | undefined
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

  /**
   * An outcome waits for the aborted bodies of its step. A failure also waits for the steps that it would leave behind: those
   * that were cancelled with it, and the other bodies of its `Promise.all`.
   */
  *deliverable(): Generator<[PendingStep, Outcome]> {
    let busy: Set<Group | undefined> | undefined
    for (const [step, outcome] of this.#live.ended) {
      const together = step.cancellation?.together
      const inputs = this.#failsAll(step, outcome) ? step.tracked.input.all : undefined
      if (busy?.has(together) === true || busy?.has(inputs) === true || !this.#live.isOver(step)) continue
      if (this.#isBusy(together)) (busy ??= new Set()).add(together)
      else if (this.#isBusy(inputs, 'step')) (busy ??= new Set()).add(inputs)
      else yield [step, outcome]
    }
  }

  /** Whether a step of the group, of any type or of this one, may still take effect or deliver a result. */
  #isBusy(group: Group | undefined, type?: 'step'): boolean {
    if (group === undefined) return false
    for (let index = endedCounts.get(group) ?? 0; index < group.length; endedCounts.set(group, ++index)) {
      const step = this.get(idOf((group[index] as Group[number]).identity))
      if (step === undefined || (type !== undefined && step.request.type !== type)) continue
      const outcome = this.#live.isOver(step) ? this.#live.ended.get(step) : undefined
      if (outcome === undefined || (outcome.kind === 'done' && !this.#failsAll(step, outcome))) return true
    }
    return false
  }

  /** Whether this outcome rejects a `Promise.all`. A map that has failed does that with its last item. */
  #failsAll({ tracked: { input } }: PendingStep, { kind }: Outcome): boolean {
    return input.all !== undefined && input.pending.size === 1 && (kind === 'failed' || input.hasFailedItem === true)
  }

  /** When an input of a `Promise.all` has failed, its other bodies get a grace to end by themselves. Returns when the next is over. */
  endGraces(nowMs: number): number {
    if (this.#live.ended.size === 0) return Infinity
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
    const { input } = step.tracked
    this.delete(step.id)
    if (this.#failsAll(step, outcome)) this.#cancelBodiesBeside(step)
    if (outcome.kind === 'failed') input.hasFailedItem = true
    input.pending.delete(step.tracked)
    step.branch?.lineage.forEach(({ steps }) => steps.delete(step))
  }

  #cancelBodiesBeside(step: PendingStep): void {
    const group = step.tracked.input.all
    if (group === undefined || step.cancellation !== undefined) return
    const open = group
      .slice(cancelledCounts.get(group))
      .flatMap(({ identity }) => (identity.type === 'step' ? (this.get(idOf(identity)) ?? []) : []))
      .filter((other) => other.cancellation === undefined && !isShielded(other) && !this.#live.ended.has(other))
    cancelledCounts.set(group, group.length)
    if (open.length > 0) this.cancel(open, `The ${labelOf(step.identity)} beside it has failed.`, false)
  }

  cancel(together: readonly PendingStep[], reason: string, isLoser: boolean): Error {
    const error = new CardumenError('cancelled', `The step was cancelled. ${reason}`, { executed: 'unknown' })
    const cancellation = { error, together, isLoser }
    this.cancelled ??= new WeakSet()
    for (const step of together) {
      this.cancelled.add(step.identity)
      this.#live.cancelStep(step, cancellation)
    }
    this.cancelled.add(error)
    return error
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
