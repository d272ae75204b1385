/**
 * Chooses the next runs of one queue for a *claim*, a worker's request for runs (`choice.ts`). This is where a queue's
 * pause, priorities, fairness between groups, and concurrency and rate limits take effect. The full rules are in the
 * comment on `Offer` (`src/platform/run-store.ts`).
 *
 * The runs that already *have a slot* under the queue's concurrency limit come first, such as those whose worker died.
 * The others follow in the order of their *lines*, each of which has the runs of one group and priority (`lines.ts`). A
 * run that only other workers can execute is not chosen, but it uses up its share of the limits, so that later runs do
 * not overtake it (`other-workers.ts`).
 */
import type { Offer, Rate, RunFacts } from '../../platform/run-store.ts'
import { Budget } from './budget.ts'
import { type Cursor, LineOrder } from './line-order.ts'
import {
  ageOf,
  type Candidate,
  compareRuns,
  isInScope,
  type Lane,
  type Line,
  type LineName,
  lineOf,
  type Turn,
} from './lines.ts'
import { OtherWorkers } from './other-workers.ts'
import { stoppedUntilMsOf } from './queue-state.ts'
import { type ClaimSource, earlierOf, never, type QueueSource, type Wake, wholeQueue } from './source.ts'

export interface Chosen<Run> {
  readonly run: Run
  readonly line: LineName
  /** The run's facts after the claim. */
  readonly facts: RunFacts
  /** The new turn of its group. */
  readonly turn: Turn | undefined
  readonly queueRate: Rate | undefined
  readonly groupRate: Rate | undefined
}

/**
 * The turns that one claim gives to groups are numbered from the store's version in these steps, so they sort before
 * the turns of the next claim. A sequence need not be a whole number.
 */
const sequenceStep = 2 ** -12

export function isLimited({ state, hasGroupLimits }: QueueSource<Candidate>): boolean {
  return hasGroupLimits || Object.keys(state.limits).length > 0
}

export class QueueChoice<Run extends Candidate> {
  readonly queue: QueueSource<Run>
  /**
   * The lines from which no worker can get a run until their `wake`, or until a write changes them, their group or the
   * limits.
   */
  readonly blockedLines: { readonly line: Line; readonly wake: Wake }[] = []
  wake: Wake = never
  /** Whether all lanes of the offer in this queue are blocked until `wake`, once the claim is written. */
  isBlocked = false
  readonly #offer: Offer
  readonly #source: ClaimSource<Run>
  readonly #others: OtherWorkers
  readonly #isLimited: boolean
  readonly #budgets = new Map<string, Budget>()
  /** The runs that were chosen or left to other workers. */
  readonly #handled = new Set<string>()
  /** Whether each chosen run keeps a slot. */
  readonly #keepers = new Map<string, boolean>()
  /** The groups in which a run of other workers has taken a place. */
  readonly #sharedGroups = new Set<string>()
  #dependsOnWorkers = false
  #turns = 0

  constructor(offer: Offer, source: ClaimSource<Run>, queue: QueueSource<Run>) {
    this.queue = queue
    this.#offer = offer
    this.#source = source
    this.#others = new OtherWorkers(offer, source)
    this.#isLimited = isLimited(queue)
  }

  *runs(): Generator<Chosen<Run>, void> {
    const stoppedUntilMs = stoppedUntilMsOf(this.queue.state)
    if (stoppedUntilMs > this.#offer.nowMs) this.#wakeAt({ ...never, dueMs: stoppedUntilMs })
    else {
      this.#lendSlots()
      yield* this.#runsWithSlot(this.queue.runsWithSlot())
      yield* this.#runsInLines()
    }
    this.isBlocked = !this.#dependsOnWorkers
  }

  /**
   * Stops counting the slots of interrupted runs that no live worker can execute. They would otherwise block the whole
   * queue.
   */
  #lendSlots(): void {
    const budget = this.#budgetOf(wholeQueue)
    if (budget.concurrency === Infinity) return
    const lanes = this.queue.interrupted()
    this.#dependsOnWorkers ||= lanes.length > 0
    for (const lane of lanes) if (!this.#isServed(lane)) budget.removeInterrupted(lane.state, lane.count)
  }

  *#runsWithSlot(runs: Iterable<Run>): Generator<Chosen<Run>, void> {
    for (const run of runs) {
      const line = lineOf(run.facts)
      if (!this.#isServed(line) || this.#handled.has(run.key) || !this.#hasSlot(run)) continue
      const wake = this.#waitOf(line, ageOf(run).dueMs, true)
      if (wake !== undefined) {
        if (this.#isOwn(line)) this.#wakeAt(wake)
        continue
      }
      if (!this.#queueAdmits(true)) return
      if (this.#isOwn(line)) yield* this.#choose(run, line, undefined)
      else this.#leave(run, line)
    }
  }

  *#runsInLines(): Generator<Chosen<Run>, void> {
    const order = new LineOrder(
      this.queue,
      (lane) => this.#isServed(lane),
      (lane) => this.#isOwn(lane) || (this.#isLimited && this.#others.havePlaceFor(lane)),
    )
    for (;;) {
      const cursor = order.take()
      if (cursor === undefined) return
      if (!this.#lineAdmits(cursor)) continue
      if (!this.#queueAdmits(false)) return
      const { line } = cursor
      // Another worker's lane may have an earlier run of this group, even if that worker has no free slot. Add the
      // group's lines, and choose again.
      if (this.#offer.others.length > 0 && this.#groupBudgetOf(line)?.isLimited && order.addGroup(line.group)) {
        order.putBack(cursor)
        continue
      }
      const run = order.headOf(cursor)
      if (run === undefined) continue
      if (!this.#handled.has(run.key)) {
        if (!this.#isOwn(line) && !this.#leave(run, line)) continue
        const turn: Turn = { atMs: this.#offer.nowMs, sequence: this.#source.version + ++this.#turns * sequenceStep }
        order.setTurn(line, turn)
        if (this.#isOwn(line)) yield* this.#choose(run, line, turn)
      }
      order.advance(cursor)
    }
  }

  #lineAdmits({ line, behind }: Cursor<Run>): boolean {
    const wake = this.#waitOf(line, line.head.dueMs, false)
    if (wake === undefined) return true
    const isOwn = this.#isOwn(line)
    if (isOwn) this.#wakeAt(wake)
    if ((isOwn || behind === undefined) && !this.#sharedGroups.has(line.group)) this.blockedLines.push({ line, wake })
    return false
  }

  /** Undefined if a run is due, and its group admits it. */
  #waitOf(line: LineName, dueMs: number, hasSlot: boolean): Wake | undefined {
    if (line.state === 'waiting' && dueMs > this.#offer.nowMs) return { ...never, dueMs }
    return this.#groupBudgetOf(line)?.blockedUntil(hasSlot)
  }

  #queueAdmits(hasSlot: boolean): boolean {
    const wake = this.#budgetOf(wholeQueue).blockedUntil(hasSlot)
    if (wake !== undefined) this.#wakeAt(wake)
    return wake === undefined
  }

  /**
   * Yields the run. If it now keeps a slot (`keepSlot`), this also yields its descendants that can borrow that slot.
   */
  *#choose(run: Run, line: LineName, turn: Turn | undefined): Generator<Chosen<Run>, void> {
    const keepsSlot = this.#willKeepSlot(run)
    const ofQueue = this.#budgetOf(wholeQueue)
    const ofGroup = this.#groupBudgetOf(line)
    ofQueue.take(run.facts, keepsSlot)
    ofGroup?.take(run.facts, keepsSlot)
    this.#handled.add(run.key)
    this.#keepers.set(run.key, keepsSlot)
    const facts = claimedFacts(run.facts, this.#offer.worker, keepsSlot)
    yield { run, line, facts, turn, queueRate: ofQueue.rate, groupRate: ofGroup?.rate }
    if (keepsSlot && !run.facts.keepsSlot)
      yield* this.#runsWithSlot(this.queue.borrowersOf(run.key).toSorted(compareRuns))
  }

  /**
   * Leaves a run to other workers, and counts it against the limits. Returns false if those workers are too busy for it
   * to count against the queue's.
   */
  #leave(run: Run, line: LineName): boolean {
    const keepsSlot = this.#willKeepSlot(run)
    this.#dependsOnWorkers = true
    this.#handled.add(run.key)
    if (!this.#sharedGroups.has(line.group)) this.#groupBudgetOf(line)?.take(run.facts, keepsSlot)
    this.#sharedGroups.add(line.group)
    if (!this.#others.takePlace(line)) return false
    this.#budgetOf(wholeQueue).take(run.facts, keepsSlot)
    return true
  }

  #willKeepSlot(run: Run): boolean {
    if (run.facts.isExempt) return run.facts.keepsSlot === true
    return this.queue.state.limits.keepSlot === true && !this.#borrowsSlot(run)
  }

  #hasSlot(run: Run): boolean {
    return run.facts.isInterrupted === true || run.facts.keepsSlot === true || this.#borrowsSlot(run)
  }

  #borrowsSlot({ facts: { lender } }: Run): boolean {
    return lender !== undefined && (this.#keepers.get(lender) ?? this.queue.keepsSlot(lender))
  }

  #isOwn(lane: Lane): boolean {
    return isInScope(this.#offer, lane)
  }

  /** Whether the lane's runs matter to this claim. Those of other workers do only if the queue has limits to share. */
  #isServed(lane: Lane): boolean {
    return this.#isOwn(lane) || (this.#isLimited && this.#others.serve(lane))
  }

  #groupBudgetOf({ group }: LineName): Budget | undefined {
    return group === '' || !this.#isLimited ? undefined : this.#budgetOf(group)
  }

  #budgetOf(group: string): Budget {
    const budget = this.#budgets.get(group) ?? new Budget(this.queue, group, this.#source.clockMs)
    this.#budgets.set(group, budget)
    return budget
  }

  #wakeAt(wake: Wake): void {
    this.wake = earlierOf(this.wake, wake)
  }
}

function claimedFacts(facts: RunFacts, owner: string, keepsSlot: boolean): RunFacts {
  const { isInterrupted: _isInterrupted, deadlineMs: _deadlineMs, keepsSlot: _keepsSlot, ...kept } = facts
  return { ...kept, state: 'running', owner, ...(keepsSlot && { keepsSlot }) }
}
