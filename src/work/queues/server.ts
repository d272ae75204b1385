/**
 * Keeps a worker supplied with jobs. It works out which runs this member can take, and divides them into *scopes*: one
 * module each, with some of its queues (`../runs/code/claim-scopes.ts`). Each scope gets a `Claimer`, which asks the
 * run store for runs whenever the worker has free slots.
 *
 * The scopes are computed again whenever a worker joins, leaves or changes its code. A member that has no code for runs
 * has no scopes, and sends no claims.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { isTemporary } from '../../base/temporary-errors.ts'
import { Wakeup } from '../../base/wakeup.ts'
import { retryWhile } from '../../core/store/retry.ts'
import { liveScopes, ownScopes, type RunContext, type RunTable } from '../runs/client.ts'
import { Claimer } from './claimer.ts'
import type { Queues } from './client.ts'

const declareAgainMs = 1_000

export class QueueServer {
  readonly #context: RunContext
  readonly #table: RunTable
  readonly #queues: Queues
  /** The claimers by module and queue. Each outlives changes of its scope, and so remembers which queue is next. */
  #claimers = new Map<string, Claimer>()
  /**
   * The same claimers, in the order in which they may claim. One that has claimed moves to the end, so that they take
   * turns when the worker is nearly full.
   */
  #inTurn: readonly Claimer[] = []
  /** The new claimers that wait until the limits which this process has declared are stored. */
  readonly #awaitingLimits = new Set<Claimer>()
  readonly #claimDue = new Wakeup()
  /** Some scope has no claimer yet, because the limits of its queues must first be brought up to date. */
  #isHeld = false
  #isStarted = false
  #isClosed = false

  constructor({ context, table }: { readonly context: RunContext; readonly table: RunTable }, queues: Queues) {
    this.#context = context
    this.#table = table
    this.#queues = queues
    table.onRoom = (jobModule) => {
      for (const claimer of this.#inTurn) claimer.onRoom(jobModule)
    }
    context.workers.changed.add(() => this.#onWorkersChanged())
    context.offer.settled.add(() => this.#onWorkersChanged())
  }

  close(): Promise<void> {
    this.#isClosed = true
    this.#onWorkersChanged()
    this.#claimDue.wake()
    return Promise.resolve()
  }

  /** Has every claimer ask the store, which may know of runs that it has yet to announce. */
  claimAgain(): void {
    this.#onWorkersChanged()
  }

  /** Whether the latest claim of every scope has left nothing to take. */
  get isWaiting(): boolean {
    return !this.#isHeld && this.#inTurn.every((claimer) => claimer.isWaiting)
  }

  /** While all wait: when time alone may bring a run, by the wall clock. */
  get retryAtMs(): number {
    return Math.min(...this.#inTurn.map((claimer) => claimer.retryAtMs))
  }

  /**
   * Computes the scopes again, and gives each its claimer. A module gets none while its queues may still have the
   * limits of a release that has left (`mayClaim`). A claimer whose scope is gone is switched off.
   */
  #onWorkersChanged(): void {
    const { member, workers, offer } = this.#context
    const own = this.#isClosed ? undefined : workers.known(member.address)
    const scopes = own === undefined ? [] : ownScopes(workers, own, (module) => offer.servingsOfModule(module))
    const others = scopes.length === 0 ? [] : liveScopes(workers)
    const former = this.#claimers
    this.#claimers = new Map()
    for (const scope of scopes.filter(({ module }) => offer.mayClaim(module))) {
      const id = `${scope.queue} ${scope.module}`
      const terms = {
        scope,
        others,
        version: own?.code.get(scope.module)?.version ?? '',
        hasPeers: workers.claimersOf(scope.module, scope.queue).length > 1,
      }
      const claimer = former.get(id) ?? this.#newClaimer()
      former.delete(id)
      this.#claimers.set(id, claimer)
      claimer.setTerms(terms)
    }
    this.#inTurn = [...this.#claimers.values()]
    this.#isHeld = scopes.some(({ module }) => !offer.mayClaim(module))
    for (const claimer of former.values()) claimer.setTerms(undefined)
  }

  #newClaimer(): Claimer {
    const claimer = new Claimer(this.#context, this.#table, () => this.#claimSoon())
    const declared = this.#queues.untilDeclared()
    if (declared !== undefined) void this.#awaitLimits(claimer, declared)
    return claimer
  }

  async #awaitLimits(claimer: Claimer, declared: Promise<void>): Promise<void> {
    const { member } = this.#context
    const isWanted = (): boolean => !this.#isClosed && member.endError === undefined
    // Stop waiting for limits that can never be stored. The program has already been told of that error.
    const unlessFinal = (error: unknown): void => {
      if (!isCardumenError(error) || isTemporary(error)) throw error
    }
    this.#awaitingLimits.add(claimer)
    const tryAgain = async (): Promise<void> => await this.#queues.untilDeclared()?.catch(unlessFinal)
    await declared.catch(() => retryWhile(member, 'store the limits of a queue', declareAgainMs, isWanted, tryAgain))
    this.#awaitingLimits.delete(claimer)
    this.#claimSoon()
  }

  /**
   * Claims in a microtask. One claim then offers all the slots that were freed in this turn of the event loop, and
   * shares a commit with the outcomes that freed them. The next turn would be too late, since the engine may send those
   * outcomes in this one.
   */
  #claimSoon(): void {
    if (this.#isStarted) return this.#claimDue.wake()
    this.#isStarted = true
    // Starting from a timer keeps the loop out of the asynchronous context of its first caller.
    this.#context.member.clock.soon(() => void this.#claimUntilClosed())
  }

  async #claimUntilClosed(): Promise<void> {
    while (!this.#isClosed) {
      const due = this.#claimDue.next()
      this.#claimInTurn()
      await due
    }
  }

  #claimInTurn(): void {
    for (const claimer of this.#inTurn)
      if (!this.#awaitingLimits.has(claimer) && claimer.claimIfDue() && claimer !== this.#inTurn.at(-1))
        this.#inTurn = [...this.#inTurn.filter((other) => other !== claimer), claimer]
  }
}
