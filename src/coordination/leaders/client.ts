/**
 * Leadership: a lock that is held while a function runs, and asked for again when it is lost.
 *
 * A candidate with a higher priority never takes the lock away. The leader sees it in the queue, aborts its own work, and
 * releases the lock when that has returned, so an orderly change has no overlap.
 */
import { isTemporary } from '../../base/temporary-errors.ts'
import { type CloseOptions, ClosingTime } from '../../kernel/closing-time.ts'
import { endErrors, refusalAfter } from '../../kernel/member-ending.ts'
import type { Member } from '../../kernel/member.ts'
import { CardumenError, invalidOption, isCardumenError } from '../../base/cardumen-error.ts'
import { checkNumber, checkWait } from '../../base/option-checks.ts'
import { memberOf } from '../../base/identifiers.ts'
import { linkedSignal, type Signal, type SignalSource, whenAborted } from '../../base/signal.ts'
import { isOutranked, type Ticket, type WaitQueues } from '../locks/client.ts'
import type { Hold } from '../locks/interface.ts'
import type { Resources, ResourceTarget } from '../../core/naming/resources/client.ts'
import type { Leader, LeadOptions, Term } from './interface.ts'

type Work<Result> = (term: Term) => Result | Promise<Result>

/** Undefined also while the first candidate makes way for a higher priority. */
export function leaderOf(tickets: readonly Ticket[]): Leader | undefined {
  const [first] = tickets
  if (first === undefined || isOutranked(first, tickets)) return undefined
  return { member: memberOf(first.address), token: first.token, priority: first.priority }
}

export class Leaders {
  readonly #member: Member
  readonly #resources: Resources
  readonly #queues: WaitQueues
  /** One for each candidate and observer. */
  readonly #stoppers = new Set<SignalSource>()
  readonly #terms = new Set<Promise<unknown>>()
  #closingTime: ClosingTime | undefined

  constructor(member: Member, resources: Resources, queues: WaitQueues) {
    this.#member = member
    this.#resources = resources
    this.#queues = queues
  }

  async lead<Result>(target: ResourceTarget, options: LeadOptions, work: Work<Result>): Promise<Result | undefined> {
    if (typeof work !== 'function') throw invalidOption('The third argument of lead', work, 'a function')
    const { priority = 0 } = options
    checkNumber('priority', priority, { kind: 'number', least: -Infinity })
    const stopper = this.#begin('lead', options.signal)
    const { signal } = stopper
    try {
      while (!signal.aborted) {
        const { id, path } = await this.#resources.open(target, 'leader', 'modify', { signal })
        const hold = await this.#queues.acquire({ id, path, kind: 'leader', units: 1 }, { priority, signal })
        const term = this.#runTerm(id, hold, signal, work)
        this.#terms.add(term)
        const finished = await term.finally(() => this.#terms.delete(term))
        if (finished !== undefined) return finished.result
      }
    } catch (error) {
      if (!isCausedBy(signal, error)) throw error
    } finally {
      stopper.abort()
    }
    this.#refuseIfLost('lead')
    return undefined
  }

  /** A slow reader gets only the latest state, so nothing piles up. */
  async *watch(target: ResourceTarget, given: Signal | undefined): AsyncGenerator<Leader | undefined> {
    const stopper = this.#begin('leader', given)
    const { signal } = stopper
    try {
      const { id } = await this.#resources.open(target, 'leader', 'read', { signal })
      let wake = (): void => {}
      const nextChange = (): Promise<void> =>
        new Promise((resolve) => {
          wake = resolve
        })
      let changed = nextChange()
      let latest: Leader | undefined
      const stop = this.#queues.observe(id, (tickets) => {
        latest = leaderOf(tickets)
        wake()
      })
      whenAborted(signal, stop)
      whenAborted(signal, () => wake())
      for (let toldToken: number | undefined = -1; ;) {
        await changed
        if (signal.aborted) break
        changed = nextChange()
        if (latest?.token === toldToken) continue
        toldToken = latest?.token
        yield latest
      }
    } catch (error) {
      if (!isCausedBy(signal, error)) throw error
    } finally {
      stopper.abort()
    }
    this.#refuseIfLost('leader')
  }

  async current(target: ResourceTarget, signal: Signal | undefined): Promise<Leader | undefined> {
    for await (const leader of this.watch(target, signal)) return leader
    if (signal?.aborted !== true) throw refusalAfter(endErrors.left, 'leader')
    throw new CardumenError('cancelled', 'The look-up of the leader was cancelled.', { cause: signal.reason })
  }

  /** Withdraws all candidates, and waits for the work of those that lead. Calling it again can shorten the wait. */
  async close(options: CloseOptions): Promise<void> {
    const { clock, endError } = this.#member
    this.#closingTime ??= new ClosingTime(clock, options)
    this.#closingTime.shorten(endError === undefined ? options : { timeoutMs: 0 })
    for (const stopper of this.#stoppers) stopper.abort(refusalAfter(endError ?? endErrors.left, 'lead'))
    await this.#closingTime.allows(Promise.allSettled(this.#terms))
  }

  /** Resolves to undefined if the term ended before the work did. */
  async #runTerm<Result>(
    id: string,
    hold: Hold,
    stopped: Signal,
    work: Work<Result>,
  ): Promise<{ readonly result: Result } | undefined> {
    const term = linkedSignal(stopped, hold.signal)
    const { signal } = term
    const stopObserving = this.#queues.observe(id, (tickets) => {
      if (tickets[0]?.token === hold.token && leaderOf(tickets) === undefined)
        term.abort(new CardumenError('cancelled', 'A candidate with a higher priority waits to lead.'))
    })
    try {
      if (term.signal.aborted) return undefined
      const result = await work({ token: hold.token, signal })
      return signal.aborted ? undefined : { result }
    } catch (error) {
      if (isCausedBy(signal, error)) return undefined
      throw error
    } finally {
      stopObserving()
      await hold[Symbol.asyncDispose]()
    }
  }

  #begin(subject: string, signal: Signal | undefined): SignalSource {
    checkWait({ signal })
    if (this.#closingTime !== undefined) throw refusalAfter(this.#member.endError ?? endErrors.left, subject)
    const stopper = linkedSignal(signal)
    this.#stoppers.add(stopper)
    whenAborted(stopper.signal, () => this.#stoppers.delete(stopper))
    return stopper
  }

  #refuseIfLost(subject: string): void {
    const { endError } = this.#member
    if (endError !== undefined && endError !== endErrors.left) throw refusalAfter(endError, subject)
  }
}

/** Whether the error only says that the work was stopped, or met the failure that stopped it. */
function isCausedBy(signal: Signal, error: unknown): boolean {
  if (!signal.aborted) return false
  const { name, cause } = Object(error) as Partial<Error>
  if (error === signal.reason || cause === signal.reason || name === 'AbortError') return true
  return isCardumenError(error) && (error.code === 'cancelled' || error.code === 'closed' || isTemporary(error))
}
