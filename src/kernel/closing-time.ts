/** The time limit of a close. Closing again can shorten it, but not extend it. */
import { checkOptionalNumber, checkOptionNames } from '../base/option-checks.ts'
import type { Cancel, Clock } from '../platform/clock.ts'
import { timerMsMax } from './sleep.ts'

/** Limits how long a close waits for running work. */
export interface CloseOptions {
  /**
   * Time for running calls and jobs to finish; those still running after it are interrupted. Default 10,000; 0 does not
   * wait, and also ends a close that is already in progress.
   */
  readonly timeoutMs?: number
}

export const closeTimeoutMsDefault = 10_000

interface Wait {
  deadline: number
  cancel: Cancel | undefined
  readonly onLate: () => void
}

export class ClosingTime {
  readonly #clock: Clock
  #timeoutMs: number
  #deadline: number
  readonly #waits = new Set<Wait>()

  constructor(clock: Clock, options: CloseOptions) {
    this.#clock = clock
    this.#timeoutMs = checkCloseOptions(options) ?? closeTimeoutMsDefault
    this.#deadline = clock.now() + this.#timeoutMs
  }

  /** Applies later options only if they leave less time. */
  shorten(options: CloseOptions): void {
    const timeoutMs = checkCloseOptions(options)
    if (timeoutMs === undefined) return
    this.#timeoutMs = Math.min(this.#timeoutMs, timeoutMs)
    const deadline = this.#clock.now() + timeoutMs
    this.#deadline = Math.min(this.#deadline, deadline)
    for (const wait of this.#waits) this.#arm(wait, Math.min(wait.deadline, deadline))
  }

  /** Resolves to true when the work has settled, whether it succeeded or failed, and to false when the time is up. */
  allows(work: Promise<unknown>): Promise<boolean> {
    return this.#wait(work, this.#deadline)
  }

  /**
   * Like `allows`, for steps after the work, such as telling the peers. They get their own time limit, unless the close
   * has a timeout of 0.
   */
  allowsAfterwards(work: Promise<unknown>, timeoutMsMax: number): Promise<boolean> {
    return this.#wait(work, this.#clock.now() + Math.min(this.#timeoutMs, timeoutMsMax))
  }

  #wait(work: Promise<unknown>, deadline: number): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (isInTime: boolean): void => {
        wait.cancel?.()
        this.#waits.delete(wait)
        resolve(isInTime)
      }
      const wait: Wait = { deadline, cancel: undefined, onLate: () => end(false) }
      this.#waits.add(wait)
      this.#arm(wait, deadline)
      const onSettled = (): void => end(true)
      work.then(onSettled, onSettled)
    })
  }

  #arm(wait: Wait, deadline: number): void {
    wait.cancel?.()
    wait.deadline = deadline
    const leftMs = Math.max(0, deadline - this.#clock.now())
    wait.cancel = leftMs > timerMsMax ? undefined : this.#clock.after(leftMs, wait.onLate)
  }
}

/**
 * Returns the timeout. `close` may be a listener, as in `child.once('exit', served.close)`, so an argument that is not an
 * object counts as no options.
 * @throws CardumenError `option-invalid`.
 */
export function checkCloseOptions(
  options: CloseOptions | null | undefined,
  otherNames: readonly string[] = [],
): number | undefined {
  if (typeof options !== 'object' || options === null) return undefined
  checkOptionNames('close', options, ['timeoutMs', ...otherNames])
  checkOptionalNumber('timeoutMs', options.timeoutMs)
  return options.timeoutMs
}
