/**
 * Seeded operations for a run store. They depend on the model's state, so that most writes succeed, and so that the
 * contract allows only one result.
 *
 * The time of claims lies shortly before the store's clock, and every other time is either near it or hours ahead. So
 * no result depends on how long the test takes.
 */
import { isFinished } from '../../src/run-store/claims/lines.ts'
import { type Random, seededRandom } from '../../src/base/random.ts'
import {
  type Among,
  finishedStates,
  type Offer,
  type QueueChange,
  type Rate,
  type RunFacts,
  type RunSelector,
  runStates,
  type RunWrite,
} from '../../src/platform/run-store.ts'
import { bytes } from './engine-assertions.ts'
import { hourMs, type RunBed, scopeOf } from './run-store-bed.ts'
import { lendersOf, hasSlot, isDue, isInScope, laneOf, queueOf, type Turn } from './run-store-model-claim.ts'
import type { RunStoreModel } from './run-store-model.ts'

/** The last two sort differently by code points and by UTF-16. */
const roots = ['a', 'B', 'a%', 'a_', 'a\0', 'c', 'd', 'é', '\uffff', '😀']
export const runKeys = roots.flatMap((root) => [root, `${root}-2`, `${root}/1`, `${root}/1/x`])
export const partNames = ['bell', 'inbox/\0', 'inbox/é', 'journal/00000000', 'journal/00000001', 'sent/', 'sent/a']
const functionNames = ['send', 'erase']
const workers = ['w1', 'w2']
const tags = ['red', 'red/dark', 'r\0']
const pins = ['v1', 'v2']
const flags = ['incompatible', 'unreadable', 'triggered'] as const

/** A run such as "a/1/x" borrows from "a", and only seems to be below "a/1". */
function lenderOf(key: string, { state, flag }: RunFacts): string | undefined {
  if (flag !== undefined || isFinished(state)) return undefined
  return key.includes('/') ? key.slice(0, key.indexOf('/')) : undefined
}

export class OperationGenerator {
  nowMs: number
  readonly namedQueues: readonly string[]
  readonly #isPlain: boolean
  readonly #random: Random
  readonly #bed: RunBed
  readonly #model: RunStoreModel
  readonly #farMs: number
  readonly #modules: readonly string[]
  readonly #routes: readonly string[]
  readonly #queues: readonly string[]
  readonly #groups: readonly string[]
  readonly #priorities: readonly number[]
  readonly #forgettableTurns = new Set<Turn>()

  /**
   * Each seed uses only some values of each fact, so that some seeds have many runs in one group.
   * @param isPlain - there are no groups and no limits, which a store may serve by other statements.
   */
  constructor(seed: number, bed: RunBed, model: RunStoreModel, isPlain = false) {
    this.#isPlain = isPlain
    this.#random = seededRandom(seed)
    this.#bed = bed
    this.#model = model
    this.nowMs = bed.nowMs() - 60_000
    this.#farMs = this.nowMs + 10 * hourMs
    this.namedQueues = this.#firstOf([`${bed.queue}a`, `${bed.queue}B`, `${bed.queue}é`])
    this.#queues = this.chance(0.5) ? this.namedQueues : ['', ...this.namedQueues]
    this.#modules = this.#firstOf(['mail', 'mail/2', 'm\0'])
    this.#routes = this.#firstOf(['', 'pinned'])
    this.#groups = isPlain ? [''] : ['ann', ...this.#firstOf(['', 'Bob', 'ann/\0', '😀'])]
    this.#priorities = this.#firstOf([10, 0, 255])
  }

  chance(probability: number): boolean {
    return this.#random.next() < probability
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.#random.below(items.length)] as Item
  }

  some<Item>(items: readonly Item[], probability = 0.5): Item[] {
    return items.filter(() => this.chance(probability))
  }

  /** A time near `nowMs`, from few enough values that ties are common. */
  nearMs(): number {
    return this.nowMs + this.pick([-20, -3, -1, -0.5, 0, 0, 1, 2.5, 10])
  }

  writes(): RunWrite[] {
    const running = this.#model.find({ states: ['running'] }, { by: 'key' }).map(({ key }) => key)
    const keys = new Set([...this.some(running, 0.3).slice(0, 3), ...this.some(runKeys, 0.06).slice(0, 4)])
    keys.add(this.pick(runKeys))
    this.#noteForgettableTurns(keys)
    return [...keys].map((key) => ({ ...this.#write(key), ...this.#conditions(key) }))
  }

  offer(): Offer {
    const offer = this.#bed.offer({
      module: this.pick(this.#modules),
      queues: this.#among(['', ...this.namedQueues]),
      routes: this.#among(this.#routes),
      worker: this.pick(workers),
      nowMs: this.nowMs,
      runsMax: this.#canSlotsMove() ? 1 : this.pick([0, 1, 1, 2, 3, 5, 10]),
      afterQueue: this.pick(['', ...this.namedQueues]),
      label: this.pick(['', 'release 2']),
      marked: this.some(functionNames),
      hasMoreRoom: this.chance(0.5),
    })
    if (this.chance(0.6)) return offer
    // The contract does not say how several queues share the free slots of another scope.
    const queue = this.pick(this.namedQueues)
    return { ...offer, queues: { only: [queue] }, others: this.#others(offer.module, queue) }
  }

  limit(): QueueChange {
    if (this.#isPlain) return { kind: 'limit', limits: {} }
    const limits = {
      ...(this.chance(0.6) && { concurrency: this.pick([1, 2, 3, 6]) }),
      ...(this.chance(0.5) && { perGroup: this.pick([1, 1, 2]) }),
      ...(this.chance(0.2) && { rate: this.#rate([4, 12]) }),
      ...(this.chance(0.2) && { ratePerGroup: this.#rate([2, 5]) }),
      ...(this.chance(0.3) && { keepSlot: true }),
    }
    return { kind: 'limit', limits }
  }

  queueChange(): QueueChange {
    const soonMs = this.nowMs + this.pick([1.25, 5.25])
    const limits = {
      ...(this.chance(0.5) && { concurrency: this.pick([1, 3, Infinity]) }),
      ...(this.chance(0.3) && { rate: this.#rate([1, 6]) }),
    }
    return this.pick<QueueChange>([
      this.limit(),
      this.limit(),
      { kind: 'limit-group', group: this.pick(this.#groups) || 'ann', limits: this.#isPlain ? {} : limits },
      { kind: 'pause', untilMs: this.pick([soonMs, soonMs, this.#farMs, Infinity]) },
      { kind: 'resume' },
      { kind: 'resume' },
      { kind: 'hold', untilMs: this.pick([0, soonMs]) },
    ])
  }

  /** Sets the count of every rate, since the contract does not say what a changed rate remembers. */
  restoredStarts(id: string): QueueChange[] {
    const { limits, groupLimits } = queueOf(this.#model.state, id)
    const groups = this.#groups.filter((group) => group !== '' && (groupLimits.get(group)?.rate ?? limits.ratePerGroup))
    return [...groups, ...(limits.rate ? [undefined] : [])].map((group) => ({
      kind: 'restore-starts',
      group,
      starts: this.chance(0.3) ? [[this.nowMs, 1]] : [],
    }))
  }

  selector(): RunSelector {
    const fields: readonly RunSelector[] = [
      { states: [this.pick(runStates)] },
      { states: [...new Set([this.pick(runStates), ...this.some(runStates)])] },
      { module: this.pick(this.#modules) },
      { functionName: this.pick(functionNames) },
      { queue: this.pick(this.#queues) },
      { group: this.pick(this.#groups) },
      { owner: this.pick(workers) },
      { pin: this.pick(pins) },
      { flag: this.pick(flags) },
      { tag: this.pick(tags) },
      { prefix: this.pick(roots) + this.pick(['', '/']) },
      { sinceMs: this.nearMs() },
      { untilMs: this.nearMs() },
    ]
    return Object.assign({}, ...this.some(fields, 0.12)) as RunSelector
  }

  #write(key: string): RunWrite {
    const run = this.#model.state.runs.get(key)
    const ifVersion = run?.version ?? 0
    if (run !== undefined && this.chance(0.08)) return { key, ifVersion, removes: true }
    const parts = this.some(partNames, 0.15).map((name) => ({ name, value: this.#maybe(0.7, this.#bytes()) }))
    if (this.chance(run === undefined ? 0.03 : 0.1)) return { key, parts }
    const isNew = run === undefined || this.chance(0.2)
    const facts = this.#afterForgettableTurn(this.#nextFacts(isNew ? this.#newFacts() : run.facts))
    return {
      key,
      ifVersion,
      parts,
      put: {
        facts: { ...facts, lender: lenderOf(key, facts) },
        details: this.#bytes(),
        input: isNew ? this.#bytes() : undefined,
      },
    }
  }

  #conditions(key: string): Partial<RunWrite> {
    const run = this.#model.state.runs.get(key)
    const name = this.pick(partNames)
    const version = this.chance(0.85) ? this.#model.partVersion(key, name) : this.pick([0, 1])
    return {
      ...(this.chance(0.02) && { ifVersion: run === undefined ? 1 : run.version - 1 }),
      ifOwner: this.chance(0.02) ? this.pick(workers) : this.#maybe(0.3, run?.facts.owner),
      ifParts: this.#maybe(0.2, [{ name, version }]),
    }
  }

  #newFacts(): RunFacts {
    const queue = this.pick(this.#queues)
    return this.#bed.facts({
      module: this.pick(this.#modules),
      functionName: this.pick(functionNames),
      route: this.pick(this.#routes),
      queue,
      // Earlier tests have left a turn in the implicit queue, which orders nothing as long as that has one group.
      group: queue === '' ? '' : this.pick(this.#groups),
      priority: this.pick(this.#priorities),
      order: this.pick([0, 1, 10, 2 ** 40]),
      startedAtMs: this.nearMs(),
    })
  }

  #nextFacts(before: RunFacts): RunFacts {
    const wasRunning = before.state === 'running'
    const facts: RunFacts = {
      ...before,
      atMs: before.startedAtMs,
      dueMs: undefined,
      owner: undefined,
      isInterrupted: undefined,
      deadlineMs: undefined,
      expiresMs: undefined,
      isExempt: this.#maybe(0.05, true),
      pin: this.#maybe(0.3, this.pick(pins)),
      tags: this.#maybe(0.4, this.#firstOf(this.chance(0.5) ? tags : tags.toReversed())),
      flag: this.#maybe(0.15, this.pick(flags)),
      attempt: this.#maybe(0.1, 2),
      failure: this.#maybe(0.1, 'Error: "no" \\ \0'),
    }
    if (wasRunning && this.chance(0.15)) return before
    if (wasRunning && this.chance(0.2))
      return { ...facts, state: 'ready', dueMs: before.dueMs ?? this.nowMs, isInterrupted: true }
    if (wasRunning && this.chance(0.2))
      return { ...facts, state: 'waiting', dueMs: this.pick([this.#farMs, this.nearMs()]), isInterrupted: true }
    if (this.chance(wasRunning ? 0.5 : 0.1)) {
      const expiresMs = this.#maybe(0.7, this.nearMs())
      return { ...facts, state: this.pick(finishedStates), atMs: this.nowMs, keepsSlot: undefined, expiresMs }
    }
    if (facts.queue === '' && this.chance(0.1)) return { ...facts, state: 'running', owner: this.pick(workers) }
    const deadlineMs = this.#maybe(0.2, this.nearMs())
    if (this.chance(0.7)) return { ...facts, state: 'ready', dueMs: Math.min(this.nowMs, this.nearMs()), deadlineMs }
    const dueMs = this.pick([undefined, this.#farMs, this.nearMs(), this.nowMs + 4])
    return { ...facts, state: 'waiting', dueMs, deadlineMs }
  }

  #noteForgettableTurns(written: ReadonlySet<string>): void {
    const { state } = this.#model
    const waiting = [...state.runs.values()].filter(
      (run) => !written.has(run.key) && isDue(run.facts, this.nowMs) && !hasSlot(state, run),
    )
    const grouped = waiting.filter(({ facts }) => facts.group !== '')
    const contested = new Set(grouped.map(({ facts }) => laneOf({ ...facts, group: '' })))
    const needed = waiting.filter(({ facts }) => facts.group !== '' || contested.has(laneOf(facts)))
    const lanes = new Set(needed.map(({ facts }) => laneOf(facts)))
    for (const [lane, turn] of state.turns) if (!lanes.has(lane)) this.#forgettableTurns.add(turn)
  }

  /** Makes a run younger than a turn that the store may have forgotten, so that its place is the same either way. */
  #afterForgettableTurn(facts: RunFacts): RunFacts {
    const turns = [facts, { ...facts, group: '' }].flatMap((each) => this.#model.state.turns.get(laneOf(each)) ?? [])
    const atMs = Math.max(...turns.filter((turn) => this.#forgettableTurns.has(turn)).map((turn) => turn.atMs))
    if ((facts.dueMs ?? Infinity) > atMs) return facts
    this.nowMs = Math.max(this.nowMs, atMs + 1)
    return { ...facts, dueMs: atMs + 1 }
  }

  /** The contract does not say whether a slot that one run takes or frees reaches its relatives in the same claim. */
  #canSlotsMove(): boolean {
    const { state } = this.#model
    return [...state.runs.values()]
      .filter(({ facts }) => isDue(facts, this.nowMs) && queueOf(state, facts.queue).limits.keepSlot)
      .some((run) => lendersOf(state, run).some(({ facts }) => run.facts.keepsSlot ?? isDue(facts, this.nowMs)))
  }

  /** Scopes that do not overlap, and whose due runs have no slot yet. */
  #others(module: string, queue: string): Offer['others'] {
    const { state } = this.#model
    const { keepSlot, ...limits } = queueOf(state, queue).limits
    // The contract does not say whether `keepSlot` alone counts as a limit.
    if (keepSlot && Object.keys(limits).length === 0) return []
    const withSlot = [...state.runs.values()].filter(
      (run) => run.facts.queue === queue && isDue(run.facts, this.nowMs) && hasSlot(state, run),
    )
    return this.#modules
      .filter((other) => other !== module)
      .map((other) => ({ ...scopeOf(other), routes: this.#among(this.#routes), slots: this.pick([1, 2, 4, 50]) }))
      .filter((scope) => !withSlot.some(({ facts }) => isInScope(facts, scope)))
  }

  #among(names: readonly string[]): Among {
    if (this.chance(0.7)) return { except: [] }
    return this.chance(0.5) ? { only: this.some(names, 0.7) } : { except: this.some(names, 0.3) }
  }

  #rate(calls: readonly number[]): Rate {
    return { calls: this.pick(calls), perMs: 24 * hourMs }
  }

  #bytes(): Uint8Array {
    return bytes(this.chance(0.1) ? '' : `\0é${this.#random.below(1_000)}`)
  }

  #maybe<const Value>(probability: number, value: Value): Value | undefined {
    return this.chance(probability) ? value : undefined
  }

  #firstOf<Item>(items: readonly Item[]): Item[] {
    return items.slice(0, 1 + this.#random.below(items.length))
  }
}
