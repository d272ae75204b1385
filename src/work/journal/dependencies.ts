/**
 * Describes which steps of a run may have built on which others. When a run fails or is cancelled, `journal-judge.ts`
 * needs this to decide whether another attempt or a retry is safe.
 *
 * The stored journal cannot tell. It has the order of the steps' outcomes, but neither the function's concurrent
 * branches nor the options of its steps. So the code that replays the function collects this information, in the types
 * of this file.
 *
 * A function *asks for* a step when it calls `step()`, and steps are numbered in that order. A step may depend on
 * another if it was asked for after the function got that one's outcome, unless they are in different *branches* of one
 * *scope*, such as a `step.all` or a `step.race`. An *undo* is a function that takes a step back.
 */
import type { StepIdentity } from '../model/journal.ts'
import type { UndoLedger } from './undo-ledger.ts'

interface Branch {
  /** The same object for all branches of one scope. */
  readonly siblings: object
  /** The branch itself, followed by the branches that enclose it. */
  readonly lineage: readonly Branch[]
}

/** Where a step was asked for. */
export interface StepPosition {
  /** How many steps the function had asked for before. */
  readonly number: number
  readonly branch: Branch | undefined
}

export interface AskedStep extends StepPosition {
  readonly id: string
  readonly identity: StepIdentity
  readonly isOnce: boolean
  /** The step was asked for inside `step.cleanup`. */
  readonly isCleanup: boolean
}

export interface EndedStep extends AskedStep {
  /** How many steps the function had asked for before it got this step's outcome. */
  readonly askedCount: number
}

export interface FailedStep extends EndedStep {
  /** The step was cancelled, or left running, because a concurrent step had failed. */
  readonly isCollateral: boolean
  /** For a call: its child has succeeded, was never started, or can continue where it was cancelled. */
  readonly isResumable: boolean
  /** The function has not dealt with this failure, and the step has not lost a race. */
  readonly isOpen: boolean
}

/** The function has thrown. */
export interface Failure {
  /** The step whose error was thrown. */
  readonly cause: StepIdentity | undefined
  readonly failures: readonly FailedStep[]
  /** The steps that have succeeded since the first failure. */
  readonly successes: readonly EndedStep[]
  /** A step had taken effect before the first failure. */
  readonly hasEarlierEffect: boolean
  /** How many steps the function has asked for in all. */
  readonly askedCount: number
  /** A trial replay has shown that no step depends on the failures. */
  readonly isIndependent: boolean
  readonly areCleanupsDeclared: boolean
}

export interface Cancellation {
  /** How many steps the function had asked for when it was cancelled. */
  readonly from: number
  /** The steps of `step.cleanup` since then. */
  readonly cleanups: readonly Pick<AskedStep, 'identity' | 'isOnce'>[]
  /** The first step with an effect since then. */
  readonly firstEffect: StepIdentity | undefined
  /** The key of a child that was cancelled with the run, and cannot continue. */
  readonly unresumableChild: string | undefined
  readonly isDeadline: boolean
}

/** A step that has taken effect, or may have. */
export interface Effect {
  readonly step: Pick<AskedStep, 'id' | 'identity' | 'branch'>
  /** How many steps the function had asked for before it got the outcome. */
  readonly askedCount: number
  readonly atMs: number
}

export interface UndoneEffect extends Effect {
  /** The step would not run again as it did. */
  isFixed?: true
  /** Its undo has begun, and has not succeeded. */
  isHalfUndone?: boolean
  /** The branches of the scope that has undone it. */
  scope?: readonly Branch[]
}

/** A step that was asked for after one with an undo. */
export interface Follower {
  readonly step: AskedStep
  /** Its code says that running it again is harmless. */
  readonly isRepeatable: boolean
  /** The step has an effect or has taken a message, and was not undone. */
  isKept: boolean
}

export interface UndoneSteps {
  /** The steps undone after a failure or cancellation, each with the number of steps asked for by then. */
  readonly undone: ReadonlyMap<UndoneEffect, number>
  /** By id, in the order in which they were asked for. */
  readonly followers: ReadonlyMap<string, Follower>
}

export interface Dependencies {
  /** Undefined in a run without undos, as is `ledger`. */
  readonly undos: UndoneSteps | undefined
  readonly ledger: UndoLedger | undefined
  /** The latest unread message. It may be the answer to an undone step. */
  readonly unread: { readonly name: string; readonly atMs: number } | undefined
  /** Whether a retry would keep an effect that a cleanup at this position may have undone. */
  readonly keepsEffectBefore: (position: StepPosition) => boolean
}

export function precedes(earlier: StepPosition, later: StepPosition): boolean {
  return earlier.number < later.number && !areSiblings(earlier.branch, later.branch)
}

/** Whether a step may have used the outcome of an earlier one. */
export function follows({ number, branch }: StepPosition, { step, askedCount }: Effect): boolean {
  return askedCount <= number && !areSiblings(step.branch, branch)
}

/** Whether the two are in different branches of one scope. */
export function areSiblings(left: Branch | undefined, right: Branch | undefined): boolean {
  const isBeside = (one: Branch): boolean =>
    right?.lineage.some((other) => other !== one && other.siblings === one.siblings) === true
  return left?.lineage.some(isBeside) === true
}
