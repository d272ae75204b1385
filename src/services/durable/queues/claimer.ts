/**
 * Offers the run store this worker's free slots for one scope. The store chooses the runs. A slot that becomes free is
 * offered at once, also while a claim is unanswered, so that it shares a commit with the outcome that has freed it.
 *
 * A claimer knows only whether another claim may be worthwhile. After a claim that has left slots free, it waits until
 * the store, a timer or the end of one of its own jobs says so.
 */
import { backoffMs } from '../../../base/backoff.ts'
import { signalSource } from '../../../base/signal.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import type { Offer } from '../../../platform/run-store.ts'
import { atWallTime } from '../../../store/wall-timer.ts'
import { type Refusal, type RunContext, type RunTable, without, workerKeyOf, type WorkerScope } from '../runs/client.ts'

const retryMsMin = 10
const retryMsMax = 1_000
/** How often a claimer checks whether it can take runs again that it had to leave. */
const obstacleRetryMs = 200

interface Terms {
  readonly scope: WorkerScope
  readonly others: Offer['others']
  /** The version of this member's code. Empty if it has only bundles. */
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
  /** Whether a claim may find a run. */
  #isDue = false
  /** The offer of the latest claim, until that is answered. */
  #unanswered: Offer | undefined
  #stopWaiting: (() => void) | undefined
  /** It waits for new runs, and no limit holds any back. */
  #isOutOfWork = false
  #lastQueue = ''
  /** The queues that the latest offer has left out, because they fill too much of the table. */
  #fullQueues: readonly string[] = []
  /**
   * Where slots set no bound, a claim takes one run more than the last has got. Otherwise the first worker to hear of a
   * burst would take all of it.
   */
  #lastCount = 0
  #failures = 0
  readonly #refusedRoutes = new Set<string>()

  /** @param claimSoon - has `claimIfDue` called. */
  constructor(context: RunContext, table: RunTable, claimSoon: () => void) {
    this.#context = context
    this.#table = table
    this.#claimSoon = claimSoon
  }

  setTerms(terms: Terms | undefined): void {
    this.#terms = terms
    this.#wake()
  }

  /** The end of a job may make room under the limits of its queue. */
  onRoom(jobModule: string | undefined): void {
    const mayHelp = jobModule === this.#terms?.scope.module && !this.#isOutOfWork
    if (this.#isDue || mayHelp || this.#hasRoomForFullQueue()) this.#wake()
  }

  #hasRoomForFullQueue(): boolean {
    return this.#fullQueues.some((queue) => !this.#table.isFilledBy(queue))
  }

  /** Returns whether it has sent a claim. */
  claimIfDue(): boolean {
    const terms = this.#terms
    const { member, offer: code } = this.#context
    if (terms === undefined || !this.#isDue || member.endError !== undefined) return false
    if (!code.has(terms.scope.module)) {
      this.#rest(obstacleRetryMs)
      return false
    }
    const isUnbounded = (code.workOf(terms.scope.module, terms.scope.queue)?.slots.count ?? Infinity) === Infinity
    if (isUnbounded && this.#unanswered !== undefined) return false
    const offer = this.#offerOf(terms, isUnbounded)
    if (offer.runsMax <= 0) return false
    void this.#claim(offer, terms.scope.queue)
    return true
  }

  #offerOf(
    { scope: { module, queue, queues, routes }, others, version, hasPeers }: Terms,
    isUnbounded: boolean,
  ): Offer {
    const { member, memory } = this.#context
    const { runsMax, fullQueues } = this.#table.roomFor(module, queue)
    this.#fullQueues = fullQueues
    return {
      module,
      queues: without(queues, fullQueues),
      routes: without(routes, [...this.#refusedRoutes]),
      worker: member.address,
      whilePresent: workerKeyOf(member.address),
      nowMs: member.clock.wallMs(),
      runsMax: hasPeers && isUnbounded ? Math.min(runsMax, this.#lastCount + 1) : runsMax,
      afterQueue: this.#lastQueue,
      others,
      label: version,
      marked: memory.functionsWithSteps(module, version),
    }
  }

  async #claim(offer: Offer, queue: string | undefined): Promise<void> {
    const { member } = this.#context
    this.#isDue = false
    this.#unanswered = offer
    try {
      const {
        runs,
        retryInMs = Infinity,
        isUnlimited = false,
      } = await this.#table.claim(offer, queue, (refusal) => this.#onRefused(refusal))
      const last = runs.at(-1)?.facts
      if (last !== undefined) this.#lastQueue = last.isExempt ? '' : last.queue
      this.#lastCount = runs.length
      this.#failures = 0
      if (this.#unanswered !== offer) return
      if (this.#isDue || runs.length === offer.runsMax || retryInMs <= 0) this.#wake()
      else this.#waitForWork(offer, offer.nowMs + retryInMs, isUnlimited)
    } catch (error) {
      member.background.report('claim runs', error, anyOutage)
      this.#rest(backoffMs(this.#failures++, retryMsMin, retryMsMax))
    } finally {
      if (this.#unanswered === offer) this.#unanswered = undefined
    }
  }

  #waitForWork(offer: Offer, untilMs: number, isUnlimited: boolean): void {
    const { engine, clock } = this.#context.member
    const wait = signalSource()
    const cancelTimer = atWallTime(clock, untilMs, () => this.#wake())
    this.#isOutOfWork = isUnlimited
    this.#stopWaiting = () => {
      this.#isOutOfWork = false
      cancelTimer()
      wait.abort()
    }
    void engine.runs.until({ kind: 'work', offer }, wait.signal).then(() => {
      if (!wait.signal.aborted) this.#wake()
    })
  }

  #rest(ms: number): void {
    this.#isDue = false
    this.#stopWaiting?.()
    this.#stopWaiting = this.#context.member.clock.after(ms, () => this.#wake(), { background: true })
  }

  #wake(): void {
    this.#stopWaiting?.()
    this.#stopWaiting = undefined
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
