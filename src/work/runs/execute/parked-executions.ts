/**
 * Keeps the functions of waiting runs in memory while they may still be doing something outside of steps.
 *
 * When a durable function only waits for a sleep, a message or a child, its run is stored as waiting, and frees its
 * slot. But the function may also have set an ordinary timer, for example, and nothing tells whether it awaits that. So
 * the run waits in the store like any other, while its execution (this call of the function) is *parked*: it stays on
 * its thread, but gets no outcome and begins no step.
 *
 * If the function then continues by itself, the run becomes ready. If this member claims it, the same execution goes
 * on. Any other member replays the run, and this time keeps the slot during that await, which is now known to be real
 * (`staysAwake`).
 */
import { reportAs } from '../../../base/background-errors.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import type { Execution, ExecutionEnd, Suspension } from '../../model/journal.ts'
import { executionsMax } from '../../../platform/workers.ts'
import type { Code } from '../code/code.ts'
import { updateOf } from '../state/run-transactions.ts'
import { parkedMsMax, waitingState } from '../decide/owner-decisions.ts'
import { journalIdOf, readRun, type RunRow } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import type { Relay } from './execution-relay.ts'
import type { RunContext } from './run-record.ts'

const parkedMax = executionsMax / 2

export interface ParkedExecution {
  readonly key: string
  /** The row with which the run began to wait. */
  readonly row: RunRow
  readonly code: Code
  readonly executionId: number
  readonly execution: Execution
  readonly relay: Relay
}

export class ParkedExecutions {
  readonly #context: RunContext
  readonly #onRoom: () => void
  /** Oldest first. Each value resolves when its execution is no longer watched. */
  readonly #all = new Map<ParkedExecution, Promise<unknown>>()
  /**
   * The latest execution of each run, by key. Earlier ones stay in `#all`, since one of them may be the only one that
   * lasts long enough to see the function continue.
   */
  readonly #latest = new Map<string, ParkedExecution>()

  constructor(context: RunContext, onRoom: () => void) {
    this.#context = context
    this.#onRoom = onRoom
  }

  get size(): number {
    return this.#all.size
  }

  add(parked: ParkedExecution): void {
    const [oldest] = this.#all.keys()
    if (oldest !== undefined && this.size >= parkedMax) this.#drop(oldest)
    const watching = Promise.resolve()
      .then(() => this.#watch(parked))
      .catch(reportAs(this.#context.member, 'watch the code of a waiting run', anyOutage))
      .finally(() => this.#drop(parked))
    this.#all.set(parked, watching)
    this.#latest.set(parked.key, parked)
  }

  /**
   * Returns the execution that can continue the run, if nothing was recorded since it was parked. A run with
   * `staysAwake` is continued only by an execution that has itself seen the function go on.
   */
  take(key: string, row: RunRow, code: Code): ParkedExecution | undefined {
    const parked = this.#latest.get(key)
    if (parked === undefined || parked.relay.end !== undefined) return undefined
    if (parked.code.version !== code.version || !isAtSamePosition(parked.row, row)) return undefined
    if (row.staysAwake === true && !parked.relay.hasGoneOn) return undefined
    this.#remove(parked)
    return parked
  }

  /** Makes the runs ready, so that other members watch their code. */
  async drain(): Promise<void> {
    for (const { execution } of this.#all.keys()) execution.drain()
    await Promise.all(this.#all.values())
  }

  close(): void {
    for (const parked of this.#all.keys()) this.#drop(parked)
  }

  /**
   * Follows a parked execution through its *relay*, which receives the thread's messages. If the function continues,
   * the run is made ready, and the execution is kept for the claim. If it ends first, `#onEnd` updates the run. After
   * `parkedMsMax` without news, it is dropped.
   */
  async #watch(parked: ParkedExecution): Promise<void> {
    const { relay } = parked
    const { clock } = this.#context.member
    let isWoken = false
    while (this.#all.has(parked)) {
      if (relay.hasGoneOn && !isWoken) {
        isWoken = true
        await this.#wake(parked, true)
      } else if (relay.end !== undefined) return isWoken ? undefined : await this.#onEnd(parked, relay.end)
      else if (!(await settlesWithin(clock, parkedMsMax, relay.wakeup.next()))) return
    }
  }

  /**
   * A parked execution has ended. After a lost thread or a failed middleware, the run is not parked again
   * (`staysAwake`), so that a further failure happens under an owner and is counted.
   */
  #onEnd(parked: ParkedExecution, end: ExecutionEnd): Promise<void> {
    if (end.kind === 'suspended' && end.wakeAtMs !== 0) return this.#onAsleep(parked, end)
    return this.#wake(parked, end.kind !== 'suspended')
  }

  #wake(parked: ParkedExecution, staysAwake: boolean): Promise<void> {
    const state = enter.ready('wake', this.#context.member.clock.wallMs())
    return this.#update(parked, () => ({ state, ...(staysAwake && { staysAwake }) }))
  }

  /** The function has been suspended without continuing, so the run needs to wake only for what its steps await. */
  #onAsleep(parked: ParkedExecution, end: Suspension): Promise<void> {
    // `isWarm`: the thread keeps the suspended function in memory, which saves a replay.
    if (end.isWarm === true) this.#context.memory.onWarm(parked.key, parked.row, parked.code, parked.executionId)
    const state = waitingState('delay', end)
    return this.#update(parked, (row) => (isSameWait(parked.row, row) ? { state } : undefined))
  }

  /** Changes the run if it still waits beside a parked execution. */
  async #update(parked: ParkedExecution, fieldsOf: (row: RunRow) => Partial<RunRow> | undefined): Promise<void> {
    const { engine, retry } = this.#context
    const tryOnce = async (): Promise<boolean> => {
      const run = await readRun(engine, parked.key)
      if (run === undefined || !('isParked' in run.row.state) || journalIdOf(run) !== journalIdOf(parked)) return true
      const fields = this.#all.has(parked) ? fieldsOf(run.row) : undefined
      return fields === undefined || (await engine.transact(updateOf(run, fields))).succeeded
    }
    while (!(await retry(tryOnce))) continue
  }

  #drop(parked: ParkedExecution): void {
    if (!this.#all.has(parked)) return
    parked.execution.abandon()
    this.#remove(parked)
  }

  #remove(parked: ParkedExecution): void {
    this.#all.delete(parked)
    if (this.#latest.get(parked.key) === parked) this.#latest.delete(parked.key)
    parked.relay.wakeup.wake()
    this.#onRoom()
  }
}

function isAtSamePosition(before: RunRow, row: RunRow): boolean {
  const isSameJournal = journalIdOf({ row: before }) === journalIdOf({ row })
  const hasGrown = before.pages !== row.pages || before.tail.length !== row.tail.length
  return isSameJournal && !hasGrown && before.failures?.count === row.failures?.count
}

/** Newer code may wait for something else at the same position. */
function isSameWait(before: RunRow, row: RunRow): boolean {
  return isAtSamePosition(before, row) && JSON.stringify(before.state) === JSON.stringify(row.state)
}
