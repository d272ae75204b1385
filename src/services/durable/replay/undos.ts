/**
 * The steps with an `undo` that have succeeded. A replay builds this list again, so it is not stored.
 *
 * An undo is a step of its own, whose entries name the step that it undoes. A retry drops the records of both
 * (`recorded-steps.ts`), so that step then runs again under a new key.
 */
import type { Branch, PendingStep } from './live-steps.ts'
import { type BodyRequest, hasEffect } from './step-requests.ts'

/** The `cleanupDepth` of an undo, which shields it from every cancellation. */
export const undoDepth = Infinity

export interface Undoable {
  readonly step: PendingStep
  readonly request: BodyRequest
  /** How many steps the function had asked for before it got the result. */
  readonly askedCount: number
  /** The number of the first step without an undo that may have used the result. For a race's winner, `step.number`. */
  firstUser: number
  hasFailed: boolean
}

export class Undos {
  /** In the order of their successes. */
  readonly #open: Undoable[] = []
  readonly #unused = new Set<Undoable>()
  /** The steps undone after a failure or cancellation, each with the number of steps asked for by then. */
  readonly #undone = new Map<Undoable, number>()

  get latest(): Undoable | undefined {
    return this.#open.at(-1)
  }

  onDone(step: PendingStep, readResult: () => unknown, askedCount: number): void {
    const { request } = step
    if (step.cleanupDepth !== undefined || !hasEffect(step.identity)) return
    if (request.type === 'step' && request.undo !== undefined) {
      const undoable = {
        step,
        request: undoRequestOf(request, readResult),
        askedCount,
        firstUser: Infinity,
        hasFailed: false,
      }
      this.#open.push(undoable)
      this.#unused.add(undoable)
      return
    }
    for (const earlier of this.#unused) {
      if (step.number < earlier.askedCount) break
      if (areSiblings(earlier.step.branch, step.branch)) continue
      earlier.firstUser = step.number
      this.#unused.delete(earlier)
    }
  }

  /** @param from - how many steps the function had asked for before it entered these branches. */
  latestIn(branches: ReadonlySet<Branch>, from: number): Undoable | undefined {
    const found = this.#open.findLast(
      ({ step, askedCount }) => askedCount <= from || step.branch?.lineage.some((branch) => branches.has(branch)),
    )
    return found !== undefined && found.askedCount > from ? found : undefined
  }

  /** The records of a race's losers stay in a retry, and would decide the race if the winner's steps had to run again. */
  onWon(winner: Branch): void {
    for (const undoable of this.#open) {
      if (undoable.step.branch?.lineage.includes(winner) !== true) continue
      undoable.firstUser = undoable.step.number
      this.#unused.delete(undoable)
    }
  }

  /** @param isLoser - its branch has lost a race, which a retry does not change. */
  onUndoing(undoable: Undoable, askedCount: number, isLoser: boolean): void {
    this.#open.splice(this.#open.lastIndexOf(undoable), 1)
    this.#unused.delete(undoable)
    if (!isLoser) this.#undone.set(undoable, askedCount)
  }

  /**
   * Whether a retry may repeat the undone steps: their undos have succeeded, and no step that stays can have used their results.
   * @param from - how many steps the function had asked for before its failure.
   */
  allowRetry(from: number): boolean {
    for (const [{ firstUser, hasFailed }, undoneAt] of this.#undone)
      if (undoneAt >= from && (hasFailed || firstUser < from)) return false
    return true
  }
}

export function undoNameOf({ step }: Undoable): string {
  return `${step.identity.name}.undo`
}

/** An undo has the attempts and the time limit of its step. Its own result is not kept. */
function undoRequestOf(request: BodyRequest, readResult: () => unknown): BodyRequest {
  return {
    type: 'step',
    body: async (context) => {
      await request.undo?.(readResult(), context)
    },
    attempts: request.attempts,
    timeoutMs: request.timeoutMs,
    once: false,
    cancellable: false,
    pauseMsAfter: (attempt, subject) => request.pauseMsAfter(attempt, subject),
  }
}

/** Whether the two are in different branches of one scope. */
function areSiblings(left: Branch | undefined, right: Branch | undefined): boolean {
  const isBeside = (one: Branch): boolean =>
    right?.lineage.some((other) => other !== one && other.siblings === one.siblings) === true
  return left?.lineage.some(isBeside) === true
}
