/**
 * The model's claim: the comment of `Offer`, rule by rule. It sorts and counts all runs again for every choice.
 *
 * No period of a rate ends during a generated test, so a rate is a plain count here.
 */
import type { Among, GroupLimits, Offer, QueueLimits, RunEntry, RunFacts, Scope } from '../../src/platform/run-store.ts'

export interface ModelState {
  readonly runs: Map<string, RunEntry>
  readonly queues: Map<string, ModelQueue>
  /** By `laneOf`. */
  readonly turns: Map<string, Turn>
  turnsGiven: number
}

export interface ModelQueue {
  limits: QueueLimits
  readonly groupLimits: Map<string, GroupLimits>
  pausedUntilMs: number
  heldUntilMs: number
  /** The claims of each group, and under `undefined` those of the queue. */
  readonly starts: Map<string | undefined, number>
}

export interface Turn {
  readonly atMs: number
  readonly number: number
}

type SortKey = readonly (number | string)[]

/** Changes the state as the claim does, except for versions. */
export function chooseRuns(state: ModelState, offer: Offer): RunEntry[] {
  const ids = new Set([...state.runs.values()].map(({ facts }) => placeOf(facts).queue))
  const inTurn = sortedBy(ids, (id) => [compare([id], [offer.afterQueue]) > 0 ? 0 : 1, id])
  const queues = inTurn.map((id) => new QueueClaim(state, offer, id))
  const chosen: RunEntry[] = []
  while (chosen.length < offer.runsMax) {
    const queue = queues.shift()
    if (queue === undefined) break
    const run = queue.next()
    if (run === undefined) continue
    chosen.push(run)
    queues.push(queue)
  }
  return chosen
}

/** One queue during one claim. */
class QueueClaim {
  readonly #state: ModelState
  readonly #offer: Offer
  readonly #id: string
  readonly #queue: ModelQueue
  readonly #turns: Map<string, Turn>
  readonly #seen = new Set<string>()
  /** The places that runs of other workers have taken: under the limits of groups, and under those of the queue. */
  readonly #groupPlaces = new Set<string>()
  readonly #queuePlaces: Scope[] = []

  constructor(state: ModelState, offer: Offer, id: string) {
    this.#state = state
    this.#offer = offer
    this.#id = id
    this.#queue = queueOf(state, id)
    this.#turns = new Map(state.turns)
  }

  next(): RunEntry | undefined {
    const { nowMs } = this.#offer
    if (this.#queue.pausedUntilMs > nowMs || this.#queue.heldUntilMs > nowMs) return undefined
    for (;;) {
      const due = this.#runs().filter(({ key, facts }) => isDue(facts, nowMs) && !this.#seen.has(key))
      const [run] = sortedBy(due, (each) => this.#rankOf(each))
      if (run === undefined) return undefined
      this.#seen.add(run.key)
      if (!isInScope(run.facts, this.#offer)) this.#leaveToOthers(run)
      else if (this.#groupAdmits(run) && this.#queueAdmits(run)) return this.#take(run)
    }
  }

  #runs(): RunEntry[] {
    return [...this.#state.runs.values()].filter(({ facts }) => placeOf(facts).queue === this.#id)
  }

  #rankOf(run: RunEntry): SortKey {
    const { priority } = placeOf(run.facts)
    const { dueMs = 0, order } = run.facts
    const age = [dueMs, 0, order, run.key]
    if (hasSlot(this.#state, run)) return [0, priority, ...age]
    const turn = this.#turns.get(laneOf(run.facts))
    const later = turn !== undefined && turn.atMs >= dueMs ? [turn.atMs, 1, turn.number, ''] : age
    return [1, priority, ...later, ...age]
  }

  #groupAdmits(run: RunEntry): boolean {
    const { group } = placeOf(run.facts)
    if (group === '') return true
    const { limits, groupLimits } = this.#queue
    const { concurrency = limits.perGroup, rate = limits.ratePerGroup } = groupLimits.get(group) ?? {}
    const places = this.#groupPlaces.has(group) ? 1 : 0
    return this.#hasRoom(run, group, concurrency ?? Infinity, places, (rate?.calls ?? Infinity) - places)
  }

  #queueAdmits(run: RunEntry): boolean {
    const { concurrency = Infinity, rate } = this.#queue.limits
    const places = this.#queuePlaces.length
    return this.#hasRoom(run, undefined, concurrency, places, (rate?.calls ?? Infinity) - places)
  }

  #hasRoom(run: RunEntry, group: string | undefined, limit: number, places: number, calls: number): boolean {
    const concurrency = limit - places
    if ((this.#queue.starts.get(group) ?? 0) >= calls) return false
    const all = [...this.#state.runs.values()]
      .map(({ facts }) => facts)
      .filter((facts) => facts.queue === this.#id && (group === undefined || facts.group === group))
    const running = all.filter((facts) => facts.state === 'running' && !facts.isExempt).length
    if (hasSlot(this.#state, run)) return running < concurrency
    if (this.#queue.limits.keepSlot)
      return Math.max(running, all.filter((facts) => facts.keepsSlot).length) < concurrency
    const scopes = [this.#offer, ...this.#offer.others]
    const interrupted = all
      .filter((facts) => facts.isInterrupted && !facts.isExempt && (facts.state === 'ready' || limit === 1))
      .filter((facts) => group !== undefined || scopes.some((scope) => isInScope(facts, scope)))
    return running + interrupted.length < concurrency
  }

  #leaveToOthers(run: RunEntry): void {
    const scope = this.#offer.others.find((other) => isInScope(run.facts, other))
    const { limits, groupLimits } = this.#queue
    if (scope === undefined || Object.keys(limits).length + groupLimits.size === 0) return
    // A run that has a slot is counted already.
    if (hasSlot(this.#state, run)) return
    const isAdmitted = this.#groupAdmits(run)
    this.#groupPlaces.add(placeOf(run.facts).group)
    const isRunning = ({ facts }: RunEntry): boolean =>
      facts.state === 'running' &&
      (isInScope(facts, scope) ||
        (facts.module === scope.module && scope.workers?.includes(facts.owner ?? '') === true))
    const freeSlots = scope.slots - [...this.#state.runs.values()].filter(isRunning).length
    const placesMax = Math.max(freeSlots, 'only' in scope.routes || this.#runs().some(isRunning) ? 0 : 1)
    if (!isAdmitted || this.#queuePlaces.filter((taker) => taker === scope).length >= placesMax) return
    this.#queuePlaces.push(scope)
    this.#sendToBack(run)
  }

  #sendToBack({ facts }: RunEntry): Turn {
    const turn = { atMs: this.#offer.nowMs, number: this.#state.turnsGiven++ }
    this.#turns.set(laneOf(facts), turn)
    return turn
  }

  #take(run: RunEntry): RunEntry {
    const { worker, label, marked } = this.#offer
    const { limits, starts } = this.#queue
    if (!hasSlot(this.#state, run)) this.#state.turns.set(laneOf(run.facts), this.#sendToBack(run))
    for (const counted of [undefined, run.facts.group]) starts.set(counted, (starts.get(counted) ?? 0) + 1)
    const getsSlot = limits.keepSlot === true && !lendersOf(this.#state, run).some(({ facts }) => facts.keepsSlot)
    const facts: RunFacts = {
      ...run.facts,
      state: 'running',
      owner: worker,
      isInterrupted: undefined,
      deadlineMs: undefined,
      keepsSlot: run.facts.isExempt ? run.facts.keepsSlot : getsSlot || undefined,
    }
    const claimed = { ...run, facts, claim: { label, isMarked: marked.includes(facts.functionName) } }
    this.#state.runs.set(run.key, claimed)
    return claimed
  }
}

export function queueOf({ queues }: ModelState, id: string): ModelQueue {
  const unchanged = { limits: {}, groupLimits: new Map(), pausedUntilMs: 0, heldUntilMs: 0, starts: new Map() }
  return queues.getOrInsert(id, unchanged)
}

/** Names the runs that share a turn. */
export function laneOf(facts: RunFacts): string {
  const { queue, group, priority } = placeOf(facts)
  return JSON.stringify([queue, group, priority])
}

function placeOf(facts: RunFacts): Pick<RunFacts, 'queue' | 'group' | 'priority'> {
  return facts.isExempt ? { queue: '', group: '', priority: 0 } : facts
}

export function isDue({ state, dueMs = Infinity }: RunFacts, nowMs: number): boolean {
  return state === 'ready' || (state === 'waiting' && dueMs <= nowMs)
}

export function hasSlot(state: ModelState, run: RunEntry): boolean {
  if (run.facts.isInterrupted) return true
  if (!queueOf(state, placeOf(run.facts).queue).limits.keepSlot) return false
  return [run, ...lendersOf(state, run)].some(({ facts }) => facts.keepsSlot)
}

export function lendersOf({ runs }: ModelState, run: RunEntry): RunEntry[] {
  return [...runs.values()].filter(({ key, facts }) => key === run.facts.lender && facts.queue === run.facts.queue)
}

export function isInScope(facts: RunFacts, { module, queues, routes }: Scope): boolean {
  return facts.module === module && isAmong(placeOf(facts).queue, queues) && isAmong(facts.route, routes)
}

function isAmong(name: string, among: Among): boolean {
  return 'only' in among ? among.only.includes(name) : !among.except.includes(name)
}

export function sortedBy<Item>(items: Iterable<Item>, keyOf: (item: Item) => SortKey): Item[] {
  const keyed = Array.from(items, (item) => ({ item, key: keyOf(item) }))
  return keyed.sort((left, right) => compare(left.key, right.key)).map(({ item }) => item)
}

function compare(left: SortKey, right: SortKey): number {
  const index = left.findIndex((field, at) => field !== right[at])
  if (index < 0) return 0
  const [one, other] = [left[index], right[index]]
  if (typeof one === 'number' && typeof other === 'number') return one - other
  return Buffer.compare(Buffer.from(String(one)), Buffer.from(String(other)))
}
