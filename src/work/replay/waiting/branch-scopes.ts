/**
 * `step.all` and `step.race`, which run several functions concurrently and cancel those that are no longer needed. One
 * such call is a *scope*, and each of its functions is a *branch*. A branch has its own `step`, so the branch of every
 * step is known.
 *
 * A scope is *decided* when a branch fails or wins, or when the code around it is cancelled. The steps of the other
 * branches are then cancelled. The scope's promise settles once no branch has a pending step or is still working
 * between steps (`plain-awaits.ts`).
 *
 * Both happen at the start of a turn of the replayer, so a replay repeats them at the same points. The scope itself has
 * no journal entry: a step that it cancels is recorded as failed.
 */
import { hasEffect } from '../../journal/entries.ts'
import { markCancelled } from '../cancellation/cancellable.ts'
import type { Branch, PendingStep } from '../live-steps.ts'
import { isCleanup, type PendingSteps } from '../pending-steps.ts'
import { hasLost } from './races.ts'
import type { ScopeRequest } from '../step-requests.ts'

interface Scope extends Pick<PromiseWithResolvers<unknown>, 'resolve' | 'reject'> {
  readonly request: ScopeRequest
  readonly parent: Branch | undefined
  readonly branches: Branch[]
  /** How many steps the function had asked for before it opened the scope. */
  readonly from: number
  /** The branch that has decided a race. */
  winner?: Branch
  /** Set once it is decided. */
  outcome?: { readonly value: unknown } | { readonly error: unknown }
  /** The cancellation of the code around it. */
  interruption?: Error
}

/** What scopes need of their `FunctionCall`. */
interface ScopedCall {
  readonly askedCount: number
  readonly plainAwaits: { readonly workingBranches: readonly Branch[] }
  readonly live: { readonly hasPlainCleanups: boolean }
  onBranchEnded(branch: Branch): void
  /** Gets what a branch throws when its scope already has an outcome. */
  onDropped(error: unknown): void
  onWon(winner: Branch): void
  awaitsWithheld(branches: readonly Branch[]): boolean
  undoLatestIn(branches: readonly Branch[], from: number, areLosers: boolean): boolean
}

export class Scopes {
  /** The names of the steps at which branches were abandoned. */
  readonly leftAt = new Set<string>()
  /** The branches whose scope has settled, and whose code has not ended. */
  readonly unended = new Set<Branch>()
  readonly #open = new Set<Scope>()
  /** The branches that were abandoned at a step in `leftAt`. */
  readonly #left = new WeakSet<Branch>()
  readonly #call: ScopedCall
  readonly #onDecided: () => void
  #hasSignalled = false

  constructor(call: ScopedCall, onDecided: () => void) {
    this.#call = call
    this.#onDecided = onDecided
  }

  open(
    request: ScopeRequest,
    parent: Branch | undefined,
    call: (branch: Branch, work: () => unknown) => unknown,
  ): Promise<unknown> {
    if (request.branches.length === 0) return Promise.resolve({})
    const { promise, resolve, reject } = Promise.withResolvers<unknown>()
    const scope: Scope = { request, parent, branches: [], from: this.#call.askedCount, resolve, reject }
    const results = request.branches.map(([name]): [string, unknown] => [name, undefined])
    let left = request.kind === 'all' ? results.length : 1
    this.#open.add(scope)
    for (const [index, [name, work]] of request.branches.entries()) {
      const prefix = `${parent?.prefix ?? ''}${request.name}.${name}.`
      const branch: Branch = { lineage: [], siblings: scope.branches, steps: new Set(), prefix, state: 'running' }
      branch.lineage.push(branch, ...lineageOf(parent))
      scope.branches.push(branch)
      const onReturned = (value: unknown): void => {
        if (branch.state === 'running') branch.state = 'returned'
        results[index] = [name, value]
        this.#call.onBranchEnded(branch)
        if (--left > 0) return
        if (scope.outcome === undefined) scope.winner = branch
        if (scope.winner === branch && request.kind === 'race') this.#call.onWon(branch)
        scope.outcome ??= { value: request.kind === 'all' ? Object.fromEntries(results) : { name, value } }
      }
      const onThrown = (error: unknown): void => {
        this.#call.onBranchEnded(branch)
        // As in a `finally` block, the failure of a cleanup takes the place of the cancellation.
        if (scope.outcome !== undefined && scope.interruption === undefined) this.#call.onDropped(error)
        else if (scope.outcome === undefined || error !== scope.interruption) scope.outcome = { error }
      }
      const onEnded = (): void => {
        this.unended.delete(branch)
        this.#onDecided()
      }
      void new Promise((settle) => settle(call(branch, work))).then(onReturned, onThrown).then(onEnded)
    }
    return promise
  }

  /** The branches that have no step to await: neither one of their own, nor one from outside of their scope. */
  *stepless(pendingCount: number): Generator<readonly [Branch, ScopeRequest['kind']]> {
    for (const { branches, request } of this.#open) {
      if (branches.reduce((count, { steps }) => count + steps.size, 0) < pendingCount) continue
      for (const branch of branches)
        if (branch.steps.size === 0 && !branch.hasEnded && !this.#left.has(branch) && !this.#hasScope(branch))
          yield [branch, request.kind]
    }
  }

  #hasScope(branch: Branch): boolean {
    return [...this.#open].some(({ parent }) => parent === branch)
  }

  /** False if the branch must be abandoned: its scope has settled, or it asks again for a step that was cancelled. */
  admits(branch: Branch | undefined, name: string): boolean {
    const isLeft = lineageOf(branch).some(({ state, cancelled }) => state === 'closed' || cancelled?.has(name))
    if (isLeft) this.leftAt.add(name)
    if (isLeft && branch !== undefined) this.#left.add(branch)
    return !isLeft
  }

  /** Called when a branch, or the whole run, is cancelled. The scopes inside throw `error` even if they have a winner. */
  onCancelled(steps: readonly PendingStep[], cancelled: Branch | undefined, error: Error): void {
    for (const step of steps)
      for (const branch of lineageOf(step.branch))
        if (isWithin(branch, cancelled)) (branch.cancelled ??= new Set()).add(step.identity.name)
    for (const scope of this.#open) {
      if (!isWithin(scope.parent, cancelled)) continue
      scope.interruption = error
      scope.outcome = { error }
      for (const branch of scope.branches) {
        this.#noteIfUnaware(branch)
        branch.cancelled ??= new Set()
        this.#hasSignalled = markCancelled(branch, error) || this.#hasSignalled
      }
    }
  }

  #noteIfUnaware(branch: Branch): void {
    if (branch.cancelled !== undefined || branch.steps.size > 0 || branch.source !== undefined) return
    branch.isUnaware = this.#call.plainAwaits.workingBranches.includes(branch) && !this.#hasScope(branch)
  }

  /**
   * Cancels the steps that decided scopes no longer need, and settles a scope whose branches have stopped. Returns true
   * if the function may notice a change, which ends the turn.
   * @param awaitsCode - false while replaying records whose execution did not wait for code between steps.
   */
  advance(pending: PendingSteps, awaitsCode: boolean): boolean {
    const working = new Set(awaitsCode ? this.#call.plainAwaits.workingBranches.flatMap(lineageOf) : [])
    for (const scope of this.#open) {
      const { request, branches, outcome } = scope
      if (outcome === undefined) continue
      this.#hasSignalled = false
      for (const branch of branches)
        if (working.has(branch) || this.#isReachable(branch)) this.#cancel(branch, request, 'value' in outcome, pending)
      if (this.#hasSignalled) return true
      if (branches.some(({ steps }) => steps.size > 0) || this.#hasDecidedInside(scope)) continue
      if (branches.some((branch) => working.has(branch)) || this.#call.awaitsWithheld(branches)) continue
      if (this.#call.undoLatestIn(unwantedOf(scope), scope.from, 'value' in outcome)) return true
      for (const branch of branches) {
        branch.state = 'closed'
        if (!branch.hasEnded && !this.#left.has(branch)) this.unended.add(branch)
      }
      this.#open.delete(scope)
      if ('error' in outcome) scope.reject(outcome.error)
      else scope.resolve(outcome.value)
      return true
    }
    return false
  }

  #hasDecidedInside({ branches }: Scope): boolean {
    const own = new Set(branches)
    return [...this.#open].some(({ outcome, parent }) => outcome && lineageOf(parent).some((each) => own.has(each)))
  }

  /**
   * Whether the branch can be cancelled now. In an older run, it needs a pending step or a signal through which to
   * learn of that.
   */
  #isReachable({ steps, source }: Branch): boolean {
    return steps.size > 0 || source !== undefined || !this.#call.live.hasPlainCleanups
  }

  /** A branch that has returned loses only its leftover steps. Any other branch is cancelled once, like a run. */
  #cancel(branch: Branch, request: ScopeRequest, isWon: boolean, pending: PendingSteps): void {
    const hasReturned = branch.state === 'returned'
    if (branch.cancelled !== undefined && !hasReturned) return
    const steps = [...branch.steps]
    if (!hasReturned && steps.some((step) => delaysCancellation(step, branch))) return
    const together = steps.filter((step) => step.cancellation === undefined && (!hasReturned || isLeftOver(step)))
    if (hasReturned && together.length === 0) return
    const reason = `step.${request.kind} "${request.name}" no longer needs this branch.`
    const error = pending.cancel(together, reason, hasReturned || isWon)
    if (hasReturned) return
    this.#noteIfUnaware(branch)
    branch.cancelled ??= new Set()
    this.onCancelled(steps, branch, error)
    this.#hasSignalled = markCancelled(branch, error) || this.#hasSignalled
  }
}

function isLeftOver({ identity, tracked }: PendingStep): boolean {
  return !hasEffect(identity) || hasLost(tracked)
}

function delaysCancellation(step: PendingStep, { lineage }: Branch): boolean {
  const { request, tracked } = step
  if (request.type === 'start' || isCleanup(step, lineage.length)) return true
  return request.type === 'step' && !request.cancellable && !hasLost(tracked)
}

/** The branches whose results the function does not get. */
function unwantedOf({ request, branches, outcome, winner }: Scope): readonly Branch[] {
  if (outcome !== undefined && 'error' in outcome) return branches
  return request.kind === 'race' ? branches.filter((branch) => branch !== winner) : []
}

/** An undefined `outer` stands for the whole run. */
function isWithin(inner: Branch | undefined, outer: Branch | undefined): boolean {
  return outer === undefined || lineageOf(inner).includes(outer)
}

function lineageOf(branch: Branch | undefined): readonly Branch[] {
  return branch?.lineage ?? []
}
