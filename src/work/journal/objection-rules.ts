/**
 * Says whether a failed or cancelled run may continue, once `journal-judge.ts` has found an *objection*: a reason why
 * keeping its recorded steps may be unsafe, such as that one of them has been undone. The table has a ruling for each
 * objection and each way to continue: an automatic attempt, a user's retry, or a fork.
 *
 * The file also turns an objection into the fields that are stored with the run's end, and into a sentence for the
 * user. `npm run reference` copies the table and its comments into the manual.
 */
import type { RetryObstacle, RetryVerdict } from '../model/journal.ts'

export type Action = 'attempt' | 'retry' | 'fork'
/** `force` overrides the refusal of a retry or a fork. */
export type Ruling = 'accept' | 'refuse'

/** An action is left out if it cannot meet the situation. */
export interface Rule extends Readonly<Partial<Record<Action, Ruling>>> {
  /** The reason that the run's end stores. A parent's call does not continue a child that has one. */
  readonly storedAs?: RetryObstacle['reason']
}

const table = {
  /** The failed step is marked `once`. */
  once: { attempt: 'refuse', retry: 'accept', fork: 'accept' },
  /** The failed step is a `step.call`, or `step.all` has cancelled a child that cannot simply continue. */
  call: { attempt: 'refuse', retry: 'accept', fork: 'accept' },
  /** A `step.cleanup` may have undone a step that would be kept. */
  cleanup: { attempt: 'refuse', retry: 'refuse', fork: 'refuse', storedAs: 'cleanup' },
  /** A plain step has followed the failure, as in `catch`, and may have done the same. */
  'after-failure': { attempt: 'refuse', retry: 'refuse', fork: 'refuse', storedAs: 'cleanup' },
  /** A step that a cancellation had skipped was run or waived. */
  skipped: { retry: 'refuse', fork: 'refuse', storedAs: 'skipped' },
  /** A cancelled run has cleaned up, and keeps no earlier effect. */
  'cleaned-up': { retry: 'accept', fork: 'accept', storedAs: 'cleanup' },
  /** A child that was cancelled with the run has cleaned up, or has failed by itself. */
  child: { retry: 'accept', fork: 'accept', storedAs: 'child' },
  /** A step would be kept although it was undone, or its branch owes that undo. */
  undone: { fork: 'refuse' },
  /** The undo of a step has begun, and has not succeeded. */
  undoing: { attempt: 'refuse', retry: 'refuse', fork: 'refuse', storedAs: 'undoing' },
  /** The undo of a step was waived, or has passed to a fork or a child. */
  'given-up': { attempt: 'refuse', retry: 'refuse', fork: 'refuse', storedAs: 'given-up' },
  /** An undone step was followed by a message, by a child that still runs, or by a result that stays and is not `repeatable`. */
  kept: { attempt: 'refuse', retry: 'refuse', storedAs: 'kept' },
  /** An undone step was followed by a step whose outcome is unknown, as after a timeout, and that is not `repeatable`. */
  unknown: { attempt: 'refuse', retry: 'refuse', storedAs: 'unknown' },
  /** An unread message was sent after a step that is now undone. */
  unread: { retry: 'refuse', storedAs: 'unread' },
  /** An undone step has ignored its signal, and may have taken effect after its undo. */
  overdue: { attempt: 'refuse', retry: 'refuse', storedAs: 'overdue' },
  /** An undone step had won a race. */
  fixed: { attempt: 'refuse', retry: 'refuse', storedAs: 'fixed' },
  /** The code that `retryUndos` has executed does not fit the records. */
  unasked: { retry: 'refuse', storedAs: 'unasked' },
} satisfies Record<string, Rule>

export interface Objection extends Omit<RetryObstacle, 'reason'> {
  readonly reason: keyof typeof table
}

/** What may have become of a step that would be kept. */
export interface Fate extends Objection {
  /** Follows the name of the step in a sentence. */
  readonly clause: string
}

export const rules: Readonly<Record<Objection['reason'], Rule>> = table

export function rulingOn(action: Action, objection: Objection | undefined): Ruling {
  return objection === undefined ? 'accept' : (rules[objection.reason][action] ?? 'refuse')
}

/**
 * The fields in which a run's end stores an objection.
 * @param hasThrown - the function has failed by itself. Such an end refuses a retry even without `needsForce`.
 */
export function verdictOf(objection: Objection | undefined, hasThrown = false): RetryVerdict {
  const reason = objection && rules[objection.reason].storedAs
  if (objection === undefined || reason === undefined) return {}
  const needsForce = !hasThrown && rulingOn('retry', objection) === 'refuse'
  return { mayBeUndone: true, ...(needsForce && { needsForce }), retryObstacle: { ...objection, reason } }
}

export function obstacleText({ reason, step, undone }: RetryObstacle): string {
  const name = JSON.stringify(step)
  const earlier = `the undone step ${JSON.stringify(undone)}`
  return {
    kept: `A retry would keep step ${name}, which followed ${earlier}.`,
    stale: `A retry would keep step ${name}, which followed an undone step.`,
    unknown: `The step ${name} followed ${earlier}, and may have taken effect.`,
    unread: `The unread message ${name} may be the answer to ${earlier}.`,
    cleanup: `The cleanup of the run includes step ${name}.`,
    child: `The cancelled child ${name} cannot continue.`,
    undoing: `The undos of the run have failed or were interrupted at step ${name}.`,
    overdue: `The step ${name} ignored its signal, and may have taken effect after its undo.`,
    fixed: `The undone step ${name} cannot run again, since it has won a race.`,
    'given-up': `The undo of step ${name} was waived, or has passed to another run.`,
    skipped: `The step ${name}, which a cancellation had skipped, was run or waived.`,
    unasked: `The code that ran its undos did not ask for its step ${name}.`,
  }[reason]
}

export function cureText(step: string): string {
  return `If step ${JSON.stringify(step)} is safe to repeat under a new key, as a read is, give it the option repeatable: true, deploy that, and retry.`
}
