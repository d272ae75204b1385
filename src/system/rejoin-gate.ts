/**
 * Makes a program's calls, such as the start of a job, wait instead of fail while its process rejoins the system. A
 * process has to rejoin when its *lease*, its proof of life in the database, has expired. It then continues as a new
 * *member* (`memberships.ts`). The gate also repeats a call that failed for that reason, if its caller allows that.
 *
 * A process that was frozen, as on a serverless platform, gets its next request before it learns that its lease has
 * expired. So after a pause, calls also wait until the lease is either renewed or known to be lost. They do not wait if
 * the lease is uncertain only because the database is unreachable, since members can call each other without it.
 */
import { CardumenError, type Executed, isCardumenError } from '../base/cardumen-error.ts'
import { checkWait } from '../base/option-checks.ts'
import type { Signal } from '../base/signal.ts'
import { isTemporary } from '../base/temporary-errors.ts'
import { afterEarlierTries } from '../kernel/calls/call-failure.ts'
import { endErrors } from '../kernel/member-ending.ts'
import type { Member } from '../kernel/member.ts'
import { settlesWithin } from '../kernel/sleep.ts'
import type { MemberGate, Repetition } from '../core/store/member-gate.ts'
import type { RequestOptions } from '../core/store/engine-request.ts'

const waitMsDefault = 30_000
const tickMs = 1_000
/** A longer time between two ticks means that the process was paused. */
const pauseMsMin = 2 * tickMs
/** How long after a pause calls wait for the engine to renew or end the lease. */
const doubtMsMax = 10_000
const pollMs = 10

export class RejoinGate implements MemberGate {
  readonly #member: () => Member
  readonly #last: Signal
  /** Each function lets one waiting call go on. */
  readonly #waiting = new Set<() => void>()
  #isPolling = false
  /**
   * When this process was last seen running. It is wall time, because the monotonic clock stands still while a machine
   * is suspended.
   */
  #ranAtMs: number
  #resumedAtMs = -Infinity

  /** @param last - aborts once there will be no further member. */
  constructor(member: () => Member, last: Signal) {
    this.#member = member
    this.#last = last
    this.#ranAtMs = member().clock.wallMs()
    this.#tick()
  }

  call<Options extends RequestOptions | undefined, Answer>(
    options: Options,
    call: (options: Options) => Promise<Answer>,
    repetition: Repetition = 'never',
  ): Promise<Answer> {
    if (this.isOpen()) return this.#attempt(options, call, repetition)
    return this.#wait(options).then((rest) => this.#attempt(rest, call, repetition))
  }

  stream<Options extends RequestOptions | undefined, Item>(
    options: Options,
    open: (options: Options) => AsyncIterable<Item>,
  ): AsyncIterable<Item> {
    return this.isOpen() ? open(options) : this.#streamLater(options, open)
  }

  async *#streamLater<Options extends RequestOptions | undefined, Item>(
    options: Options,
    open: (options: Options) => AsyncIterable<Item>,
  ): AsyncGenerator<Item> {
    yield* open(await this.#wait(options))
  }

  #attempt<Options extends RequestOptions | undefined, Answer>(
    options: Options,
    call: (options: Options) => Promise<Answer>,
    repetition: Repetition,
  ): Promise<Answer> {
    if (repetition === 'never' || this.#last.aborted) return call(options)
    const member = this.#member()
    const beganMs = member.clock.now()
    return call(options).catch(async (error: unknown) => {
      if (!isOfLostLease(member, error) || this.#last.aborted) throw error
      const executed: Executed = error.executed
      const rest = shortened(options, member.clock.now() - beganMs)
      if (rest?.timeoutMs === 0 || (executed !== 'no' && repetition !== 'always')) throw error
      try {
        return await this.call(rest, call, repetition)
      } catch (later) {
        throw isCardumenError(later) ? afterEarlierTries(later, executed) : later
      }
    })
  }

  async #wait<Options extends RequestOptions | undefined>(options: Options): Promise<Options> {
    const { signal, timeoutMs = waitMsDefault }: RequestOptions = options ?? {}
    checkWait({ signal, timeoutMs })
    const { clock } = this.#member()
    const beganMs = clock.now()
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#waiting.add(resolve)
    if (!this.#isPolling) this.#poll()
    const isInTime = await settlesWithin(clock, timeoutMs === 0 ? waitMsDefault : timeoutMs, promise, signal)
    this.#waiting.delete(resolve)
    if (isInTime) return shortened(options, clock.now() - beganMs)
    if (signal?.aborted === true)
      throw new CardumenError('cancelled', 'The caller stopped waiting.', { cause: signal.reason })
    throw new CardumenError('lease-lost', 'This process has no valid lease, and could not join again in time.', {
      hint: 'It keeps trying. Check that the engine can be reached, and call again.',
    })
  }

  /** Polling is needed because a lease does not report its renewals. */
  #poll(): void {
    this.#isPolling = this.#waiting.size > 0 && !this.#isSettled()
    if (this.#isPolling) this.#member().clock.after(pollMs, () => this.#poll())
    else for (const release of this.#waiting) release()
  }

  isOpen(): boolean {
    return this.#waiting.size === 0 && this.#isSettled()
  }

  /** Whether calls may proceed: the current member is usable, or waiting would not bring a usable one. */
  #isSettled(): boolean {
    if (this.#last.aborted) return true
    const { endError, ownership, clock } = this.#member()
    if (endError !== undefined) return endError !== endErrors.expelled
    if (ownership.isHeld()) return true
    this.#noteRunning()
    return clock.now() - this.#resumedAtMs > doubtMsMax
  }

  #tick(): void {
    if (this.#last.aborted) return
    this.#noteRunning()
    this.#member().clock.after(tickMs, () => this.#tick(), { background: true })
  }

  #noteRunning(): void {
    const { clock } = this.#member()
    const nowMs = clock.wallMs()
    if (nowMs - this.#ranAtMs > pauseMsMin) this.#resumedAtMs = clock.now()
    this.#ranAtMs = nowMs
  }
}

/** Whether work has failed because its member was taken for dead. */
export function isOfLostLease({ endError }: Member, error: unknown): error is CardumenError {
  return endError === endErrors.expelled && isCardumenError(error) && (error.code === 'closed' || isTemporary(error))
}

function shortened<Options extends RequestOptions | undefined>(options: Options, spentMs: number): Options {
  if (options?.timeoutMs === undefined) return options
  return { ...options, timeoutMs: Math.max(0, Math.ceil(options.timeoutMs - spentMs)) }
}
