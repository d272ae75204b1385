/**
 * Waits until a run has ended or stopped, which is what `run.result()` does. It watches the run's row in the store, so
 * it works in any process, whichever worker executes the run.
 *
 * If another run has taken the key meanwhile, the caller still gets the outcome of the run that it meant, as long as
 * that is kept. If the run's deadline passes and no worker acts on it, the caller enforces it (`deadlines.ts`).
 */
import { reportAs } from '../../../base/background-errors.ts'
import { recoverWith } from '../../../base/cardumen-error.ts'
import { linkedSignal, type Signal } from '../../../base/signal.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { timerMsMax } from '../../../kernel/sleep.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { Subject } from '../../../platform/run-store.ts'
import type { Participant } from '../../../core/store/participant.ts'
import { type DeadlineParts, enforceDeadline } from './deadlines.ts'
import { readKeptOutcome } from '../state/run-removal.ts'
import {
  isFinished,
  readRun,
  runIdOf,
  type StoredRun,
  type StoredState,
  unknownRun,
  unlessUnreadable,
} from '../state/rows.ts'

export type FinalState = Extract<StoredState, { readonly kind: 'done' | 'failed' | 'cancelled' | 'stopped' }>

/** After a run's deadline, the oldest worker gets this long to enforce it before the waiting caller does. */
const deadlineGraceMs = 1_000

export class Endings {
  readonly #member: Participant
  readonly #parts: DeadlineParts

  constructor(member: Participant, { contents, starts, reports }: Omit<DeadlineParts, 'engine'>) {
    this.#parts = { engine: member.engine, contents, starts, reports }
    this.#member = member
  }

  /**
   * Reads the run, and waits for a change, until it has finished. `isLate` is set once the deadline has passed.
   * @param runId - which run with this key is meant. Default: the one that has the key now.
   * @throws CardumenError `run-unknown`, the member's `endError`, and what the engine throws; the signal's reason.
   */
  async wait(key: string, signal: Signal, runId?: string): Promise<FinalState> {
    const { engine, clock } = this.#member
    for (let isLate = false; ;) {
      if (signal.aborted) throw signal.reason
      if (this.#member.endError !== undefined) throw this.#member.endError
      const run = await readRun(engine, key)
      if (runId !== undefined && runId !== (run && runIdOf(run.row))) {
        const replaced = await readKeptOutcome(engine, key, runId)
        if (replaced !== undefined) return replaced
      }
      if (run === undefined) throw unknownRun()
      runId = runIdOf(run.row)
      if (isFinished(run.row.state)) return run.row.state
      if (isLate)
        await enforceDeadline(this.#parts, run, clock.wallMs()).catch(reportAs(engine, 'enforce a deadline', anyOutage))
      isLate = await this.#untilEndOrDeadline(run, signal)
    }
  }

  /** Resolves to whether the wait has ended for the deadline. */
  async #untilEndOrDeadline(run: StoredRun, signal: Signal): Promise<boolean> {
    const { engine, clock } = this.#member
    using wait = linkedSignal(signal)
    const delayMs = Math.max(0, (run.row.deadlineAtMs ?? Infinity) - clock.wallMs()) + deadlineGraceMs
    // The timer also keeps the process alive.
    const cancel = clock.after(Math.min(timerMsMax, Math.ceil(delayMs)), () => wait.abort())
    await engine.runs.until(endOf(run), wait.signal)
    cancel()
    return wait.signal.aborted
  }
}

/** A stopped or damaged run counts as finished: it waits for an operator, and must not hold up other runs. */
export async function unfinishedRun(engine: Engine, key: string): Promise<StoredRun | undefined> {
  const run = await readRun(engine, key).catch(recoverWith(undefined, 'state-damaged'))
  return run === undefined || isFinished(run.row.state) ? undefined : run
}

/** Also resolves when the signal aborts. Unlike a wait for a result, it does not keep the process alive. */
export async function untilFinished(engine: Engine, key: string, signal: Signal): Promise<void> {
  while (!signal.aborted) {
    const run = await unfinishedRun(engine, key).catch(unlessUnreadable)
    if (run === undefined) return
    await engine.runs.until(endOf(run), signal)
  }
}

/**
 * What to watch. The store already counts a run that was set aside as unreadable as stopped, so any change of it is
 * awaited.
 */
function endOf({ key, version, isSetAside }: StoredRun): Subject {
  return { kind: isSetAside ? 'change' : 'end', key, version }
}
