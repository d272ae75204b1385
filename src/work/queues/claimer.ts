/**
 * The loop by which a worker asks for jobs. It sends the run store a *claim* with an *offer*, which says how many free
 * slots the worker has and which runs it can take. The store chooses the runs within the limits of their queues, and
 * makes this worker their owner. `../runs/claim/owned-runs.ts` then executes them.
 *
 * A worker has one claimer for each *scope*: one module, with some of its queues and routes. (A route is a label on a
 * run that restricts which workers may take it.)
 *
 * A claimer only decides when another claim is worthwhile. A slot that becomes free is offered at once, even while a
 * claim is unanswered, so that the new claim shares a commit with the outcome that freed the slot. After a claim that
 * has left slots free, the claimer waits until the store reports new work, a timer fires, or one of its own jobs ends.
 *
 * `workOff` is the call with which a short-lived worker executes runs for a limited time. Runs that were too long even
 * for a whole call have the route `lastTurnRoute`. The *table* (`RunTable`) has the runs that this worker is executing.
 */
import { reportAs } from '../../base/background-errors.ts'
import { backoffMs } from '../../base/backoff.ts'
import { signalSource } from '../../base/signal.ts'
import { anyOutage } from '../../base/temporary-errors.ts'
import { isAmong } from '../../run-store/claims/lines.ts'
import type { Cancel } from '../../platform/clock.ts'
import { type Claimed, hasLeftRoom, type Offer } from '../../platform/run-store.ts'
import { atWallTime } from '../../core/store/wall-timer.ts'
import {
  labelOf,
  lastTurnRoute,
  type Refusal,
  type RunContext,
  type RunTable,
  without,
  type WorkerScope,
} from '../runs/client.ts'

const retryMsMin = 10
const retryMsMax = 1_000
/** How often a claimer checks whether it can take runs again that it had to leave. */
const obstacleRetryMs = 200
/**
 * For this long, a new worker behaves as if it were short-lived. Claims begin with `serve`, and the program may be
 * about to call `workOff`.
 */
const undecidedMs = 2_000

/** What this claimer may claim. It changes when workers join or leave. */
interface Terms {
  readonly scope: WorkerScope
  /** The scopes of all live workers, by which the store tells which jobs another worker could take. */
  readonly others: Offer['others']
  /** The version of this member's code. Empty if it has only *bundles*, stored copies of older versions. */
  readonly version: string
  /** Other workers claim the same runs. */
  readonly hasPeers: boolean
}

export class Claimer {
  readonly #context: RunContext
  readonly #table: RunTable
  readonly #claimSoon: () => void
  /** Undefined once the member no longer has this scope. */
  #terms: Terms | undefined
  /** No claim has been sent since `setTerms`. */
  #hasNewTerms = false
  /** Whether a claim may find a run. */
  #isDue = false
  /** The offer of the latest claim, until that is answered. */
  #unanswered: Offer | undefined
  #cancelTimer: Cancel | undefined
  /** Aborts the wait for the store. A signal is costly to create, so it is reused until a wait has to be cut short. */
  #waits = signalSource()
  #isWaitingForStore = false
  #retryAtMs = Infinity
  /** The latest answer has left slots free, and no limit has held a run back. */
  #isOutOfWork = false
  /** A job has ended since the latest claim was sent. */
  #hasJobEnded = false
  /** The queue of the last claimed run. The next claim begins after it, so that queues take turns. */
  #lastQueue = ''
  /** The queues that the latest offer has left out, because their jobs already fill their share of the `RunTable`. */
  #fullQueues: readonly string[] = []
  /**
   * How many runs the last claim got, or 0 if it left none behind. A worker with unlimited slots and with peers asks
   * for only one more than that. Otherwise the first worker to hear of a burst would take all of it.
   */
  #lastCount = 0
  /**
   * Whether offers include the runs that were too long for a whole call of `workOff`. Those come last, so this is set
   * only after a claim without them has left slots free.
   */
  #isLastTurn = false
  readonly #createdAtMs: number
  #failures = 0
  #isSearching = false
  /** The routes of runs that this worker has had to give back. Offers leave them out for a while. */
  readonly #refusedRoutes = new Set<string>()

  /** @param claimSoon - asks the `QueueServer` to call `claimIfDue` soon. */
  constructor(context: RunContext, table: RunTable, claimSoon: () => void) {
    this.#context = context
    this.#table = table
    this.#claimSoon = claimSoon
    this.#createdAtMs = context.member.clock.now()
  }

  setTerms(terms: Terms | undefined): void {
    this.#terms = terms
    this.#hasNewTerms = true
    this.#wake()
  }

  /** Whether the store has nothing for it now, as of its latest claim. */
  get isWaiting(): boolean {
    return this.#isWaitingForStore && this.#refusedRoutes.size === 0
  }

  /** While it waits: when time alone may bring a run, by the wall clock. */
  get retryAtMs(): number {
    return this.#retryAtMs
  }

  /** Called when this worker has a free slot again. If a job has ended, its queue's limits may also admit another. */
  onRoom(jobModule: string | undefined): void {
    this.#hasJobEnded ||= jobModule === this.#terms?.scope.module
    if (this.#mayFindRun || this.#hasRoomForFullQueue()) this.#wake()
  }

  get #mayFindRun(): boolean {
    return this.#isDue || (this.#hasJobEnded && !this.#isOutOfWork)
  }

  #hasRoomForFullQueue(): boolean {
    return this.#fullQueues.length > 0 && this.#fullQueues.some((queue) => !this.#table.isFilledBy(queue))
  }

  /**
   * Sends a claim if one may find a run and there is capacity for it, and returns whether it has. Without the code it
   * tries again later, and during a shutdown it claims only awaited runs. A worker with unlimited slots has only one
   * claim open at a time.
   */
  claimIfDue(): boolean {
    const terms = this.#terms
    const { member, offer: code } = this.#context
    if (terms === undefined || !this.#isDue || member.endError !== undefined) return false
    if (!code.has(terms.scope.module)) {
      this.#rest(obstacleRetryMs)
      return false
    }
    if (this.#table.pause !== undefined) {
      if (!this.#isSearching) void this.#claimAwaited(terms)
      return false
    }
    const isUnbounded = (code.workOf(terms.scope.module, terms.scope.queue)?.slots.count ?? Infinity) === Infinity
    if (isUnbounded && this.#unanswered !== undefined) return false
    const offer = this.#offerOf(terms, isUnbounded)
    if (offer.runsMax <= 0) return false
    void this.#claim(offer, terms.scope.queue)
    return true
  }

  /**
   * While the process shuts down, it claims only the runs that it is awaiting (`ClaimPause`). The store cannot report
   * when one of those is next in its queue, so the claimer polls.
   */
  async #claimAwaited(terms: Terms): Promise<void> {
    const { module, queue } = terms.scope
    const onError = reportAs(this.#context.member, 'find awaited runs', anyOutage)
    this.#isSearching = true
    const open = (await this.#table.pause?.openQueues(module).catch(onError)) ?? []
    const offer = this.#offerOf(terms, false)
    const only = open.filter((id) => isAmong(offer.queues, id))
    if (terms === this.#terms && only.length > 0 && offer.runsMax > 0)
      await this.#claim({ ...offer, queues: { only } }, queue)
    this.#isSearching = false
    this.#rest(obstacleRetryMs)
  }

  /**
   * Builds the offer: the scope, without the queues that have filled their share of the table, and without the routes
   * that this worker has refused or has too little time for.
   */
  #offerOf(
    { scope: { module, queue, queues, routes }, others, version, hasPeers }: Terms,
    isUnbounded: boolean,
  ): Offer {
    const { member, workerKey, offer: code } = this.#context
    const unfit = this.#table.unfitRoutesOf(module)
    // Runs that are left out for lack of time keep their positions only if `others` has a scope for them. `others`
    // lacks this worker if its event loop was blocked, and the scope is then added below.
    const isMissing = unfit !== undefined && !others.some(({ workers }) => workers?.includes(member.address))
    const { runsMax, fullQueues, isAhead } = this.#table.roomFor(module, queue, { mayHold: true })
    this.#fullQueues = fullQueues
    const leftOut = [...this.#refusedRoutes, ...(unfit ?? [])]
    if (!this.#isLastTurn && (unfit !== undefined || member.clock.now() - this.#createdAtMs < undecidedMs))
      leftOut.push(lastTurnRoute)
    const wanted = hasPeers && isUnbounded ? Math.min(runsMax, this.#lastCount + 1) : runsMax
    return {
      module,
      queues: without(queues, fullQueues),
      routes: leftOut.length === 0 ? routes : without(routes, leftOut),
      worker: member.address,
      whilePresent: workerKey,
      nowMs: member.clock.wallMs(),
      runsMax: wanted,
      // A claim for one run is full even if that was the only run. This asks the store to say so, or this worker would
      // claim again and wake another, both in vain.
      hasMoreRoom: wanted === 1 && runsMax > 1,
      afterQueue: this.#lastQueue,
      others: isMissing ? [...others, { module, queues, routes, slots: runsMax }] : others,
      label: labelOf(version, isAhead),
      // A marked claim stores that the job has steps. A prefetched job may never begin, so it must not be marked.
      marked: isAhead ? [] : (code.workOf(module, queue)?.withSteps ?? []),
      isAhead,
      isFollowUp: this.#unanswered !== undefined && !this.#hasNewTerms,
    }
  }

  async #claim(offer: Offer, queue: string | undefined): Promise<void> {
    const { member } = this.#context
    this.#isDue = false
    this.#hasJobEnded = false
    this.#hasNewTerms = false
    this.#unanswered = offer
    try {
      this.#onClaimed(offer, await this.#table.claim(offer, queue, (refusal) => this.#onRefused(refusal)))
    } catch (error) {
      member.background.report('claim runs', error, anyOutage)
      this.#rest(backoffMs(this.#failures++, retryMsMin, retryMsMax))
    } finally {
      if (this.#unanswered === offer) this.#unanswered = undefined
    }
  }

  /**
   * Decides what follows the answer to a claim. The claimer goes again at once if the claim was full, if only the runs
   * with `lastTurnRoute` are left to try, or if something has changed meanwhile. Otherwise it waits for the store. An
   * answer to any but the latest claim decides nothing.
   */
  #onClaimed(offer: Offer, claimed: Claimed): void {
    const { runs, retryInMs = Infinity, isUnlimited, isExhausted } = claimed
    const last = runs.at(-1)?.facts
    if (last !== undefined) this.#lastQueue = last.isExempt ? '' : last.queue
    this.#lastCount = isExhausted === true ? 0 : runs.length
    this.#failures = 0
    if (runs.some(({ facts }) => facts.route === lastTurnRoute)) this.#isLastTurn = false
    if (this.#unanswered !== offer) return
    const isFull = !hasLeftRoom(offer, claimed)
    if (!isFull && this.#beginsLastTurn(offer)) return this.#wake()
    this.#isOutOfWork = isUnlimited === true && !isFull && retryInMs > 0
    // After a claim that prefetches, the store does not report new runs to this worker. An ordinary claim must follow.
    if (isFull || offer.isAhead === true || this.#mayFindRun) this.#wake()
    // A store may answer from memory, and must not keep the event loop from turning.
    else if (retryInMs <= 0) this.#context.member.clock.soon(() => this.#wake())
    else this.#waitForWork(offer, retryInMs)
  }

  #beginsLastTurn({ routes }: Offer): boolean {
    if (this.#isLastTurn || this.#terms === undefined) return false
    this.#isLastTurn = !isAmong(routes, lastTurnRoute) && isAmong(this.#terms.scope.routes, lastTurnRoute)
    return this.#isLastTurn
  }

  #waitForWork(offer: Offer, retryInMs: number): void {
    const { engine, clock } = this.#context.member
    const waits = this.#waits
    // The clock may have been set back since the offer.
    this.#retryAtMs = Math.min(offer.nowMs, clock.wallMs()) + retryInMs
    if (retryInMs < Infinity) this.#cancelTimer = atWallTime(clock, this.#retryAtMs, () => this.#wake())
    this.#isWaitingForStore = true
    void engine.runs.until({ kind: 'work', offer }, waits.signal).then(() => {
      if (waits === this.#waits) this.#onWork()
    })
  }

  #onWork(): void {
    this.#isWaitingForStore = false
    this.#wake()
  }

  #stopWaiting(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
    if (!this.#isWaitingForStore) return
    this.#isWaitingForStore = false
    // The default reason is an error with a stack trace.
    this.#waits.abort('woken')
    this.#waits = signalSource()
  }

  /** Makes no claim for this long, unless something wakes the claimer. */
  #rest(ms: number): void {
    this.#isDue = false
    this.#hasJobEnded = false
    this.#isOutOfWork = false
    this.#stopWaiting()
    this.#cancelTimer = this.#context.member.clock.after(ms, () => this.#wake(), { background: true })
  }

  #wake(): void {
    this.#stopWaiting()
    this.#isDue = true
    if (this.#terms !== undefined) this.#claimSoon()
  }

  #onRefused(refusal: Refusal): void {
    if (this.#refusedRoutes.has(refusal.route)) return
    this.#refusedRoutes.add(refusal.route)
    this.#reviewLater(refusal)
  }

  #reviewLater(refusal: Refusal): void {
    const review = (): void => {
      if (this.#terms !== undefined && !refusal.isOver()) return this.#reviewLater(refusal)
      this.#refusedRoutes.delete(refusal.route)
      this.#wake()
    }
    this.#context.member.clock.after(obstacleRetryMs, review, { background: true })
  }
}
