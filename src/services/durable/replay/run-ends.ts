/** The errors and sentences with which an execution says how its function has ended. */
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { CancelReason, StepIdentity } from '../../../platform/journal.ts'
import type { PendingStep } from './live-steps.ts'
import { hasLost, mayHaveLost } from './races.ts'
import type { Mismatch } from './record-match.ts'
import { type Call, labelOf, listOf } from './step-requests.ts'

export type Returned = { readonly result: unknown } | { readonly error: unknown } | { readonly continuation: Call }

/** A `receive` is left out: it drops nothing, since the messages that were not read are reported. */
export function unfinishedOf(failed: readonly StepIdentity[], pending: Iterable<PendingStep>): string | undefined {
  const fates = { step: 'was aborted', sleep: 'was cut short', call: 'goes on by itself' } as const
  const labels = failed.map((identity) => `${labelOf(identity)}, which failed`)
  for (const { identity, tracked } of pending) {
    const { type } = identity
    if (type === 'receive' || type === 'start' || (type === 'step' ? hasLost : mayHaveLost)(tracked)) continue
    if (tracked.wasRaced !== true) labels.push(`${labelOf(identity)}, which ${fates[type]}`)
  }
  return labels.length === 0 ? undefined : `Its function returned without awaiting ${listOf(labels, '; ')}.`
}

/** The run ends with its cancellation whatever the function throws, which must not hide that work was not undone. */
export function cleanupFailureOf(
  error: unknown,
  step: StepIdentity | undefined,
  reason: CancelReason | undefined,
): string | undefined {
  if (step !== undefined) return `Its function then failed at ${labelOf(step)}: ${messageOf(error)}`
  return isCardumenError(error, reason) ? undefined : `Its function then threw: ${messageOf(error)}`
}

/** @param latest - what the function has done instead: it has ended, or has asked for this step last. */
export function mismatchText(key: string, { step, doubt }: Mismatch, latest: Returned | PendingStep): string {
  const recorded = `The run "${key}" has recorded ${labelOf(step)}, but`
  if (doubt !== undefined) return `${recorded} another step could get that record: ${doubt}.`
  if ('identity' in latest) return `${recorded} its function now asks for ${labelOf(latest.identity)} instead.`
  const act = 'error' in latest ? `threw "${messageOf(latest.error)}"` : 'returned'
  return `${recorded} its function ${act} without asking for it.`
}

export function divergenceOf(problem: string): CardumenError {
  const hint = 'Move random numbers, the time and all input and output into steps, and await only steps.'
  return new CardumenError('run-diverged', `${problem} Its code has not changed.`, { executed: 'unknown', hint })
}

export function failureOf(key: string, step: StepIdentity | undefined, error: unknown, cause: Error): CardumenError {
  const message = `The run "${key}" failed${step === undefined ? '' : ` at ${labelOf(step)}`}: ${messageOf(error)}`
  return new CardumenError('handler-failed', message, { executed: 'yes', cause })
}
