/**
 * Finds the run that keeps ending its members, for example by a crash in native code.
 *
 * A member's end says nothing about which of its runs caused it. So runs that have lost several members in a row begin
 * one at a time, each with a mark in its row, and only a marked run can be stopped for the next loss (`decisions.ts`).
 * A run that outlives its trial drops the mark and continues beside the next one.
 */
import { backoffMs } from '../../../../base/backoff.ts'
import { sleep } from '../../../../kernel/sleep.ts'
import type { Cancel } from '../../../../platform/clock.ts'
import { memberLossesOf, memberLossesUnsuspected } from '../state/decisions.ts'
import type { RunRecord } from './run-record.ts'

/** A trial lasts this long, and twice as long after each further loss, so that it also catches a late crash. */
const trialMsMin = 3_000
const trialMsMax = 600_000
/** A run that has already lost a member during its trial gets this much of a lead. */
const trialLeadMs = 1_000

export class Trial {
  /** The run has outlived its trial, and the owner should call `pass`. */
  isOver = false
  readonly #record: RunRecord
  #cancelTimer: Cancel | undefined

  constructor(record: RunRecord) {
    this.#record = record
  }

  /** Resolves to the reason why the run must wait, if another is on trial here. */
  async beginIfDue(): Promise<string | undefined> {
    const { context, row, key } = this.#record
    const losses = memberLossesOf(row)
    if (losses < memberLossesUnsuspected || this.#cancelTimer !== undefined) return undefined
    if (row.losses <= memberLossesUnsuspected) await sleep(context.member.clock, trialLeadMs, context.closed)
    if (context.onTrial !== undefined)
      return `The run has lost its member ${losses} times in a row. Such runs begin one at a time, and it waits for "${context.onTrial}".`
    context.onTrial = key
    await this.#record.annotate({ isOnTrial: true })
    const trialMs = backoffMs(losses - memberLossesUnsuspected, trialMsMin, trialMsMax)
    this.#cancelTimer = context.member.clock.after(trialMs, () => {
      this.isOver = true
      this.#record.wake?.()
    })
    return undefined
  }

  async pass(): Promise<void> {
    this.isOver = false
    await this.#record.annotate({ isOnTrial: undefined })
    this.leave()
  }

  leave(): void {
    const { context, key } = this.#record
    this.#cancelTimer?.()
    if (context.onTrial === key) context.onTrial = undefined
  }
}
