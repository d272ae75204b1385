/** Waiting in shared memory: for a range of pages, and within a caller's limits. */
import { CardumenError, isCardumenError, withLastError } from '../../base/cardumen-error.ts'
import { linkedSignal, type Signal } from '../../base/signal.ts'
import { defaultTimeoutMs } from '../../kernel/calls/calls.ts'
import type { Member } from '../../kernel/member.ts'
import { settlesWithin, timerMsMax } from '../../kernel/sleep.ts'
import type { Clock } from '../../platform/clock.ts'
import type { MemoryOptions } from './interface.ts'
import type { Range } from './pager-protocol.ts'

/** Gives the work a signal that aborts with the caller's, when the time is up, and when the work has ended. */
export async function withinLimits<Result>(
  { clock, engine }: Pick<Member, 'clock' | 'engine'>,
  { signal, timeoutMs = defaultTimeoutMs }: MemoryOptions,
  work: (signal: Signal) => Promise<Result>,
): Promise<Result> {
  using source = linkedSignal(signal)
  const cancel = timeoutMs > timerMsMax ? undefined : clock.after(timeoutMs, () => source.abort())
  try {
    return await work(source.signal)
  } catch (error) {
    if (!isCardumenError(error, 'cancelled') || signal?.aborted === true) throw error
    const late = new CardumenError('timed-out', `The access to shared memory did not end within ${timeoutMs} ms.`, {
      executed: error.executed,
      hint: 'Look for an update that does not end, and in "cardumen status" for a member that does not answer.',
    })
    throw withLastError(late, engine.lastError)
  } finally {
    cancel?.()
  }
}

/** For work that others share, and that goes on without this caller. @throws CardumenError `cancelled`. */
export async function unlessAborted<Result>(clock: Clock, work: Promise<Result>, signal: Signal): Promise<Result> {
  if (await settlesWithin(clock, Infinity, work, signal)) return await work
  throw new CardumenError('cancelled', 'The access to shared memory was cancelled.', { cause: signal.reason })
}

interface Request extends Range {
  grant: (() => void) | undefined
}

/** Grants ranges in the order of the requests, and at the same time if they do not overlap. */
export class RangeLocks {
  readonly #clock: Clock
  readonly #holdersMax: number
  readonly #requests: Request[] = []

  constructor(clock: Clock, holdersMax = Infinity) {
    this.#clock = clock
    this.#holdersMax = holdersMax
  }

  /** The signal only ends the wait. @throws CardumenError `cancelled`. */
  async take({ from, to }: Range, signal?: Signal): Promise<Disposable> {
    const { promise, resolve } = Promise.withResolvers<void>()
    const request: Request = { from, to, grant: resolve }
    const release = (): void => {
      const at = this.#requests.indexOf(request)
      if (at >= 0) this.#requests.splice(at, 1)
      this.#grant()
    }
    this.#requests.push(request)
    this.#grant()
    try {
      await (signal === undefined ? promise : unlessAborted(this.#clock, promise, signal))
    } catch (error) {
      release()
      throw error
    }
    return { [Symbol.dispose]: release }
  }

  #grant(): void {
    for (const [at, request] of this.#requests.entries()) {
      if (at >= this.#holdersMax) return
      if (request.grant === undefined) continue
      const isInTheWay = ({ from, to }: Range): boolean => from < request.to && request.from < to
      const first = this.#requests.findIndex((other) => other === request || isInTheWay(other))
      if (first < at) continue
      request.grant()
      request.grant = undefined
    }
  }
}
