/**
 * The upkeep that a member repeats in the background.
 *
 * A timer only decides when a task looks for work. Whether any is due must be a stored fact, such as the age of a row or
 * the time of the last pass. A row of short-lived members then does what a permanent one would, if each calls `catchUp`.
 */
import { linkedSignal, type Signal, signalSource } from '../base/signal.ts'
import type { Clock } from '../platform/clock.ts'
import { sleep } from './sleep.ts'

export interface PeriodicTask {
  /** Spares a short program the first pass. */
  readonly firstAfterMs: number
  /** Counts from the end of a pass. */
  readonly everyMs: number
  /** Ends the task. So does the end of the member. */
  readonly signal?: Signal | undefined
  /** Called before each wait. The signal that it returns ends that wait early. */
  readonly wakeSignal?: () => Signal
  /** Handles the errors that it expects. */
  pass(): Promise<unknown>
}

export class PeriodicTasks {
  readonly #clock: Clock
  readonly #ended = signalSource()
  readonly #hurried = signalSource()
  /** One item for each task that has yet to finish its first pass. */
  readonly #firstPasses = new Set<Promise<void>>()

  constructor(clock: Clock, ended: Promise<unknown>) {
    this.#clock = clock
    void ended.then(() => this.#ended.abort())
  }

  /** Resolves when the task has ended, and rejects if a pass does. Does not keep the process alive. */
  async repeat(task: PeriodicTask): Promise<void> {
    using stopper = linkedSignal(this.#ended.signal, task.signal)
    const passAfter = async (delayMs: number, hurried?: Signal): Promise<void> => {
      using wait = linkedSignal(stopper.signal, hurried, task.wakeSignal?.())
      await sleep(this.#clock, delayMs, wait.signal, { background: true }).catch(() => undefined)
      if (!stopper.signal.aborted) await task.pass()
    }
    const first = passAfter(task.firstAfterMs, this.#hurried.signal)
    this.#firstPasses.add(first)
    await first.finally(() => this.#firstPasses.delete(first))
    while (!stopper.signal.aborted) await passAfter(task.everyMs)
  }

  /** From now on, no task waits for its first pass. Resolves when each has had it, also those that a pass has added. */
  async catchUp(): Promise<void> {
    this.#hurried.abort()
    while (this.#firstPasses.size > 0) await Promise.allSettled(this.#firstPasses)
  }
}
