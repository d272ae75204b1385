/** Work that only one member at a time may do, under a row that it claims. */
import { ignoreStop } from '../../base/background-errors.ts'
import { linkedSignal, type Signal, whenAborted } from '../../base/signal.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { toUtf8 } from '../../base/text.ts'
import type { Member } from '../../kernel/member.ts'
import type { Claim, Owned } from '../../kernel/ownership.ts'
import { pause } from './retry.ts'

const claimCounts = new WeakMap<Member, number>()

export interface Duty {
  /** Names the work in a warning, after "could not". */
  readonly task: string
  readonly key: string
  /** Ends the offer, and the ownership with it. */
  readonly signal: Signal
  /** Waits until the row is this member's. */
  readonly claim: (row: Claim) => Promise<Owned>
  /** The wait before the next claim. By default it grows with each term. */
  readonly retryDelayMs?: number
  /** Whether this member still offers to do the duty. Default: true until the member has ended. */
  readonly isOffered?: () => boolean
}

/**
 * Claims the row, works, releases the row, and starts again, for as long as the duty is offered. A CardumenError only
 * ends the term, so that another member can try: a newer release may be able to read rows that this one cannot. Rejects
 * only for a bug.
 */
export async function offerDuty(member: Member, duty: Duty, work: (owned: Owned) => Promise<void>): Promise<void> {
  const { key, signal, retryDelayMs } = duty
  const isOffered = (): boolean => !signal.aborted && (duty.isOffered?.() ?? member.endError === undefined)
  let owned: Owned | undefined
  using offer = linkedSignal(signal)
  whenAborted(offer.signal, () => owned?.forget())
  for (let terms = 0; isOffered(); terms++) {
    try {
      owned = await duty.claim({ key, value: toUtf8(member.address) })
      if (isOffered()) await work(owned)
    } catch (error) {
      member.background.report(duty.task, error, anyOutage)
    } finally {
      // A member that has ended does not wait for the engine: the row goes with its lease.
      const released = owned?.release()
      if (member.endError === undefined) await released
      owned = undefined
    }
    await pause(member.clock, terms, signal, retryDelayMs).catch(ignoreStop)
  }
}

/**
 * Waits until no other pass of this duty runs, or its member has died. `work` must write under the fence of `owned`. Its
 * signal aborts with the given one, and when this member may have lost the duty.
 * @throws what `work` throws; CardumenError `cancelled`, or the member's `endError`.
 */
export async function runAsDuty<Result>(
  member: Member,
  key: string,
  signal: Signal | undefined,
  work: (owned: Owned, signal: Signal) => Promise<Result>,
): Promise<Result> {
  const count = (claimCounts.get(member) ?? 0) + 1
  claimCounts.set(member, count)
  using source = linkedSignal(signal)
  const unwatch = member.ownership.abortOnLapse(source)
  let owned: Owned | undefined
  try {
    const claim = { key, value: toUtf8(`${member.address} ${count}`) }
    owned = await member.ownership.claim(claim, source.signal)
    return await work(owned, source.signal)
  } finally {
    unwatch()
    if (member.endError === undefined) await owned?.release()
  }
}
