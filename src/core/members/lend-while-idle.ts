/**
 * Decides when a workstation is lent: from the moment its owner has been away for long enough, until the first sign of them.
 * A probe that fails or is late counts as such a sign, because the owner matters more than the work.
 */
import { ignoreStop } from '../../base/background-errors.ts'
import { literalOf } from '../../base/cardumen-error.ts'
import { type Signal, type SignalSource, signalSource } from '../../base/signal.ts'
import { messageOf } from '../../base/thrown.ts'
import { settlesWithin, sleep } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'

/** A workstation's state, as `lend` reports it. */
export interface Lending {
  readonly state: 'lent' | 'in-use'
  /** Set while the probe fails. */
  readonly failure?: string | undefined
}

export interface Lender {
  readonly clock: Clock
  readonly afterMs: number
  /** Milliseconds since the owner was last seen. It is not called again until it has answered. */
  readonly probe: (isLent: boolean) => number | Promise<number>
  /** Runs the members until the signal aborts, and resolves when they are gone. */
  readonly work: (signal: Signal) => Promise<void>
  readonly onChange: (lending: Lending) => void
}

/** These three add up to less than the 5 s within which a workstation is free. */
const pollMs = 250
const probeMsMax = 1_500
export const leaveMsMax = 3_000
/** The part of `leaveMsMax` in which running steps may finish. */
export const finishMsMax = 1_000

/** Resolves when the signal has aborted and the members are gone. */
export async function lendWhileIdle({ clock, afterMs, probe, work, onChange }: Lender, signal: Signal): Promise<void> {
  let loan: { readonly source: SignalSource; readonly ended: Promise<void> } | undefined
  let told: Lending | undefined
  let asked: Promise<number | string> | undefined
  const endLoan = async (): Promise<void> => {
    loan?.source.abort()
    await loan?.ended
    loan = undefined
  }
  try {
    while (!signal.aborted) {
      // An answer that was late is out of date.
      const isStale = asked !== undefined
      asked ??= readingOf(probe, loan !== undefined)
      const hasAnswered = await settlesWithin(clock, probeMsMax, asked, signal)
      if (signal.aborted) return
      const reading = hasAnswered && !isStale ? await asked : `The probe has not answered within ${probeMsMax} ms.`
      if (hasAnswered) asked = undefined
      if (typeof reading === 'string' || reading < afterMs) await endLoan()
      else if (loan === undefined) {
        const source = signalSource()
        loan = { source, ended: work(source.signal) }
      }
      const failure = typeof reading === 'string' ? reading : undefined
      const state = loan === undefined ? 'in-use' : 'lent'
      if (state !== told?.state || failure !== told.failure) onChange((told = { state, ...(failure && { failure }) }))
      await sleep(clock, pollMs, signal).catch(ignoreStop)
    }
  } finally {
    await endLoan()
  }
}

/** The time, or why there is none. */
export async function readingOf(probe: Lender['probe'], isLent: boolean): Promise<number | string> {
  try {
    const idleMs: unknown = await probe(isLent)
    return typeof idleMs === 'number' && idleMs >= 0 ? idleMs : `The probe gave ${literalOf(idleMs)}, not milliseconds.`
  } catch (error) {
    return messageOf(error) || 'The probe has failed.'
  }
}
