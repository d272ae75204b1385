/**
 * Finds the run that keeps ending its members, for example by a crash in native code.
 *
 * A member's end says nothing about which of its runs caused it. So runs that have lost several members in a row begin
 * one at a time, each with a mark in its row, and only a marked run can be stopped for the next loss (`decisions.ts`).
 * A run that outlives its trial drops the mark and continues beside the next one.
 */
import type { RunRow } from './rows.ts'

/** Members end for many reasons, so this many losses in a row raise no suspicion. */
export const memberLossesUnsuspected = 3
/** A trial lasts this long, and twice as long after each further loss, so that it also catches a late crash. */
const trialMsMin = 3_000
const trialMsMax = 600_000
/** A run that has already lost a member during its trial gets this much of a lead. */
export const trialLeadMs = 1_000

/** The run that is on trial on this member. */
export interface Trials {
  current: string | undefined
}

/** Undefined if the run needs no trial. */
export function trialMsOf(row: RunRow): number | undefined {
  const beyond = memberLossesOf(row) - memberLossesUnsuspected
  return beyond < 0 ? undefined : Math.min(trialMsMax, trialMsMin * 2 ** beyond)
}

export function memberLossesOf({ losses, memberLosses = 0 }: RunRow): number {
  return losses === 0 ? 0 : memberLosses
}
