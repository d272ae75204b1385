/**
 * `step.all` and `step.race`. Each branch is a function with a `step` of its own, so it is known which steps are its.
 *
 * A scope is decided when a branch fails, or wins. The steps of the others are then cancelled, and the scope settles once no
 * step of any branch is pending. Both happen at the start of a turn, so a replay repeats them at the same points. The scope
 * itself has no record: a step that it cancels is recorded as failed.
 */
import { stemOf } from './cleanup.ts'
import type { Branch, PendingStep } from './live-steps.ts'
import { isShielded, type PendingSteps } from './pending-steps.ts'
import { hasLost } from './races.ts'
import type { ScopeRequest } from './step-requests.ts'

interface Decided {
  readonly request: ScopeRequest
  readonly parent: Branch | undefined
  readonly branches: readonly Branch[]
  readonly hasFailed: boolean
  settle(): void
}

export class Scopes {
  readonly #decided = new Set<Decided>()
  readonly #onDecided: () => void

  constructor(onDecided: () => void) {
    this.#onDecided = onDecided
  }

  open(
    request: ScopeRequest,
    parent: Branch | undefined,
    call: (branch: Branch, work: () => unknown) => unknown,
  ): Promise<unknown> {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>()
    const branches: Branch[] = []
    const results = request.branches.map(([name]): [string, unknown] => [name, undefined])
    let left = request.kind === 'all' ? results.length : 1
    const decide = (hasFailed: boolean, settle: () => void): void => {
      left = -1
      this.#decided.add({ request, parent, branches, hasFailed, settle })
      this.#onDecided()
    }
    if (left === 0) resolve({})
    for (const [index, [name, work]] of request.branches.entries()) {
      const branch: Branch = { parent, prefix: `${parent?.prefix ?? ''}${request.name}.${name}.`, state: 'running' }
      branches.push(branch)
      const onReturned = (value: unknown): void => {
        if (branch.state === 'running') branch.state = 'returned'
        results[index] = [name, value]
        if (--left === 0)
          decide(false, () => resolve(request.kind === 'all' ? Object.fromEntries(results) : { name, value }))
      }
      const onThrown = (error: unknown): void => {
        if (left > 0) decide(true, () => reject(error))
      }
      new Promise((settle) => settle(call(branch, work))).then(onReturned, onThrown)
    }
    return promise
  }

  /** Cancels the steps that no decided scope needs. Returns true if a scope has settled, which is all that a turn may do. */
  advance(pending: PendingSteps): boolean {
    for (const scope of this.#decided) {
      const { kind, name } = scope.request
      let isBusy = false
      for (const branch of scope.branches) {
        const steps = [...pending.values()].filter((step) => isWithin(step.branch, branch))
        isBusy ||= steps.length > 0 || [...this.#decided].some(({ parent }) => isWithin(parent, branch))
        const together = unneeded(branch, steps)
        if (together.length === 0) continue
        const reason = `step.${kind} "${name}" no longer needs this branch.`
        pending.cancel(together, reason, !scope.hasFailed || branch.state === 'returned')
        if (branch.state === 'running') onCancelled(together, branch.parent)
      }
      if (isBusy) continue
      for (const branch of scope.branches) branch.state = 'closed'
      this.#decided.delete(scope)
      scope.settle()
      return true
    }
    return false
  }
}

/** A branch that has returned is left like a function that has. Any other is cancelled once, like a run. */
function unneeded({ state, cancelled }: Branch, steps: readonly PendingStep[]): readonly PendingStep[] {
  const open = steps.filter(({ cancellation }) => cancellation === undefined)
  if (state === 'returned')
    return open.filter(({ request: { type }, tracked }) => type === 'sleep' || type === 'receive' || hasLost(tracked))
  const mustWait = open.some((step) => step.request.type === 'start' || (isShielded(step) && !hasLost(step.tracked)))
  return cancelled !== undefined || mustWait ? [] : open
}

/** These steps throw a cancellation, in all of their branches that are inside of `outer`. */
export function onCancelled(steps: readonly PendingStep[], outer: Branch | undefined): void {
  for (const step of steps)
    for (let { branch } = step; branch !== undefined && branch !== outer; branch = branch.parent)
      (branch.cancelled ??= new Set()).add(stemOf(step.identity.name))
}

/** A branch is left where it is if its scope has settled, or if it ignores its cancellation and asks for that step again. */
export function mayAsk(branch: Branch | undefined, name: string): boolean {
  if (branch === undefined) return true
  return branch.state !== 'closed' && branch.cancelled?.has(stemOf(name)) !== true && mayAsk(branch.parent, name)
}

function isWithin(inner: Branch | undefined, outer: Branch): boolean {
  return inner !== undefined && (inner === outer || isWithin(inner.parent, outer))
}
