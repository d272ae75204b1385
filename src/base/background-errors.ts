/**
 * What becomes of an error that no caller receives.
 *
 * A background task is silent only when it is being stopped, or for the codes that it names. Any other CardumenError is
 * counted, and logged once for each task and code; in a simulation, that warning fails the run. An error of another class
 * is a bug, and is thrown on.
 */
import { evictOldest } from './bounded-map.ts'
import { type CardumenError, isCardumenError } from './cardumen-error.ts'
import type { ErrorCode } from './error-codes.ts'
import { unreadableCodes } from './temporary-errors.ts'

/** The task's signal has aborted, or what it works for has ended. */
const stopCodes: readonly ErrorCode[] = ['cancelled', 'closed', 'lease-lost']
const causesKeptMax = 1_024

/** The errors of one engine object, and of the member or thin client that uses it. */
export class BackgroundErrors {
  /** Gets the first error of each cause, as a sentence for the log. */
  warn: (text: string) => void
  readonly #logged = new Set<string>()
  #count = 0
  #isClosed = false

  constructor(warn: (text: string) => void) {
    this.warn = warn
  }

  /** The number of unexpected errors so far, including repeats that were not logged. */
  get count(): number {
    return this.#count
  }

  /**
   * @param task - completes "could not …". It must not contain a key or a name, since each task is logged once.
   * @param expected - name a code only if the work is repeated later, or nothing is lost without it.
   */
  report(task: string, error: unknown, expected: readonly ErrorCode[] = []): undefined {
    if (!isUnexpected(error, expected) || this.#isClosed) return
    this.#count++
    // Each unreadable row needs its own repair, whichever task meets it.
    const cause = unreadableCodes.includes(error.code) ? error.message : `${task} ${error.code}`
    if (this.#logged.has(cause)) return
    evictOldest(this.#logged.add(cause), causesKeptMax)
    const hint = error.hint === undefined ? '' : ` ${error.hint}`
    this.warn(`A background task could not ${task}: [${error.code}] ${error.message}${hint}`)
  }

  /** Call it when the member or the engine has ended. All tasks fail then, for a reason that is reported elsewhere. */
  close(): void {
    this.#isClosed = true
  }
}

/** An engine, a member or a thin client. */
export interface BackgroundOwner {
  readonly background: BackgroundErrors
}

/** `BackgroundErrors.report` for the `catch` of a promise. */
export function reportAs(
  owner: BackgroundOwner,
  task: string,
  expected?: readonly ErrorCode[],
): (error: unknown) => undefined {
  return (error) => owner.background.report(task, error, expected)
}

/** @throws the error itself, if it is not a CardumenError. */
export function isUnexpected(error: unknown, expected: readonly ErrorCode[]): error is CardumenError {
  if (!isCardumenError(error)) throw error
  // A member that was called may have met the outage, or may be stopping.
  const { code } = error.code === 'handler-failed' && isCardumenError(error.cause) ? error.cause : error
  return !stopCodes.includes(code) && !expected.includes(code)
}

/** For the `catch` of a wait that fails only when it is stopped. */
export function ignoreStop(error: unknown): undefined {
  if (isUnexpected(error, [])) throw error
}
