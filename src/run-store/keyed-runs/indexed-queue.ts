/** One queue of the `ClaimIndex`: its settings, its holders, and the first runs of each of its lines. */
import { firstNotBefore } from '../../base/binary-search.ts'
import { compareCodePoints } from '../../base/text.ts'
import {
  ageOf,
  type Candidate,
  compareLines,
  compareRuns,
  isInLine,
  type Lane,
  type Line,
  type LineName,
  lineOf,
  type Turn,
} from '../claims/lines.ts'
import { type QueueState, unchangedQueue } from '../claims/queue-state.ts'
import { type Holders, type QueueSource, wholeQueue } from '../claims/source.ts'
import { type GroupLimits, type RecentStarts, type RunFacts, runsPerClaimMax } from '../../platform/run-store.ts'
import { linePrefixOf, turnKeyOf } from './run-key-layout.ts'

/** A line that is cut keeps more runs than a claim takes. */
const runsPerLineMin = runsPerClaimMax + 1
const runsPerLineMax = 3 * runsPerClaimMax

export interface IndexedRun extends Candidate {
  /** The key of its row in a line or among the holders. That row has the value of the run's own. */
  readonly rowKey: string
  readonly value: Uint8Array
}

export interface IndexedLine {
  readonly name: LineName
  readonly prefix: string
  readonly runs: IndexedRun[]
  /** Set if the line is cut: the rows after this key are unknown. */
  knownUpTo: string | undefined
  /** The line as it stands in the order, while it has a run. */
  placed: Line | undefined
}

export interface Revised<Content> {
  readonly content: Content
  readonly revision: number
}

export class IndexedQueue {
  readonly id: string
  state: QueueState = unchangedQueue
  /** The revision of the row that changes with the settings, and with every claim under a limit. */
  fence = 0
  readonly groupLimits = new Map<string, GroupLimits>()
  /** The recent starts of each group, by the monotonic clock. */
  readonly starts = new Map<string, Revised<RecentStarts>>()
  /** The turns, by the keys of their rows. */
  readonly turns = new Map<string, Revised<Turn>>()
  readonly cutLines = new Set<IndexedLine>()
  readonly #runs = new Map<string, { readonly run: IndexedRun; readonly line: IndexedLine }>()
  /** The lines by group, and then by prefix. */
  readonly #lines = new Map<string, Map<string, IndexedLine>>()
  /** The lines of each lane, priority and state, in order. */
  readonly #orders = new Map<string, Line[]>()
  readonly #borrowers = new Map<string, Set<IndexedRun>>()
  readonly #holders = new Map<string, IndexedRun>()
  readonly #holderCounts = new Map<string, Holders>()
  #latestTurnMs = -Infinity

  constructor(id: string) {
    this.id = id
  }

  get isUnused(): boolean {
    const sizes = this.#lines.size + this.#holders.size + this.turns.size + this.starts.size + this.groupLimits.size
    return sizes === 0 && this.fence === 0 && this.state === unchangedQueue
  }

  hasLane(isWanted: (lane: Lane) => boolean): boolean {
    return [...this.#orders.values()].some(([first]) => first !== undefined && isWanted(first))
  }

  /** With `keepSlot`, a run anywhere in a line may have its lender's slot. */
  needsMoreOf(line: IndexedLine): boolean {
    return line.runs.length < runsPerLineMin || this.state.limits.keepSlot === true
  }

  /** The number of runs that wait for the same turn as this line. Infinity if not all are known. */
  countAtTurn({ group, priority }: Pick<LineName, 'group' | 'priority'>): number {
    const lines = this.#linesOf(group).filter(({ name }) => name.priority === priority)
    return lines.reduce((sum, line) => sum + (line.knownUpTo === undefined ? line.runs.length : Infinity), 0)
  }

  addRun(run: IndexedRun): IndexedLine {
    this.removeRun(run.rowKey)
    const line = this.#lineOf(lineOf(run.facts))
    if (line.knownUpTo !== undefined && compareCodePoints(run.rowKey, line.knownUpTo) > 0) return line
    const index = indexIn(line, run.rowKey)
    line.runs.splice(index, 0, run)
    this.#runs.set(run.rowKey, { run, line })
    const { lender } = run.facts
    if (lender !== undefined)
      this.#borrowers.set(lender, (this.#borrowers.get(lender) ?? new Set<IndexedRun>()).add(run))
    if (index === 0) this.#place(line)
    if (line.runs.length > runsPerLineMax && !this.needsMoreOf(line)) {
      for (const { rowKey } of line.runs.slice(runsPerLineMax).reverse()) this.removeRun(rowKey)
      this.setKnownUpTo(line, line.runs.at(-1)?.rowKey)
    }
    return line
  }

  removeRun(rowKey: string): void {
    const { run, line } = this.#runs.get(rowKey) ?? {}
    if (run === undefined || line === undefined) return
    this.#runs.delete(rowKey)
    const index = indexIn(line, rowKey)
    line.runs.splice(index, 1)
    const { lender } = run.facts
    if (lender !== undefined) {
      const borrowers = this.#borrowers.get(lender)
      borrowers?.delete(run)
      if (borrowers?.size === 0) this.#borrowers.delete(lender)
    }
    if (index === 0) this.#place(line)
    this.#dropIfEmpty(line)
  }

  setKnownUpTo(line: IndexedLine, rowKey: string | undefined): void {
    line.knownUpTo = rowKey
    if (rowKey === undefined) this.cutLines.delete(line)
    else this.cutLines.add(line)
    this.#dropIfEmpty(line)
  }

  setTurn(rowKey: string, group: string, turn: Revised<Turn> | undefined): void {
    if (turn === undefined) this.turns.delete(rowKey)
    else this.turns.set(rowKey, turn)
    this.#latestTurnMs = Math.max(this.#latestTurnMs, turn?.content.atMs ?? -Infinity)
    for (const line of this.#linesOf(group)) this.#place(line)
  }

  setHolder(key: string, run: IndexedRun | undefined): void {
    const previous = this.#holders.get(key)
    if (previous !== undefined) this.#count(previous.facts, -1)
    this.#holders.delete(key)
    if (run === undefined) return
    this.#holders.set(key, run)
    this.#count(run.facts, 1)
  }

  sourceAt(nowMs: number): QueueSource<IndexedRun> {
    return {
      id: this.id,
      state: this.state,
      hasGroupLimits: this.groupLimits.size > 0,
      limitsOf: (group) => this.groupLimits.get(group),
      startsOf: (group) => this.starts.get(group)?.content ?? [],
      holdersOf: (group) => this.#holdersOf(group),
      interrupted: () => this.#interrupted().map(({ facts }) => ({ ...lineOf(facts), count: 1 })),
      keepsSlot: (key) => this.#holders.get(key)?.facts.keepsSlot === true,
      runsWithSlot: () => [...this.#interrupted(), ...this.#inKeptSlots()].sort(compareRuns),
      borrowersOf: (key) => [...(this.#borrowers.get(key) ?? [])],
      lines: (isWanted) =>
        [...this.#orders.values()]
          .filter(([first]) => first !== undefined && isWanted(first))
          .map((lines) => upToFirstDueAfter(lines, Math.max(nowMs, this.#latestTurnMs))),
      linesOf: (group) => this.#linesOf(group).flatMap(({ placed }) => placed ?? []),
      runsOf: (line) => (this.#lines.get(line.group)?.get(linePrefixOf(line))?.runs ?? []).values(),
    }
  }

  #interrupted(): IndexedRun[] {
    return [...this.#holders.values()].filter(({ facts }) => facts.isInterrupted && this.#isInOwnLine(facts))
  }

  #inKeptSlots(): IndexedRun[] {
    if (this.state.limits.keepSlot !== true) return []
    return [...this.#holders.values()]
      .filter(({ facts }) => facts.keepsSlot)
      .flatMap((keeper) => [keeper, ...(this.#borrowers.get(keeper.key) ?? [])])
      .filter(({ facts }) => this.#isInOwnLine(facts))
  }

  #isInOwnLine(facts: RunFacts): boolean {
    return isInLine(facts) && lineOf(facts).queue === this.id
  }

  #holdersOf(group: string): Holders {
    return this.#holderCounts.get(group) ?? { running: 0, interrupted: 0, backingOff: 0, kept: 0 }
  }

  #count(facts: RunFacts, change: number): void {
    for (const group of new Set([wholeQueue, facts.group])) {
      const holders = this.#holdersOf(group)
      if (facts.state === 'running' && !facts.isExempt) holders.running += change
      if (facts.isInterrupted && !facts.isExempt)
        holders[facts.state === 'waiting' ? 'backingOff' : 'interrupted'] += change
      if (facts.keepsSlot) holders.kept += change
      if (holders.running + holders.interrupted + holders.backingOff + holders.kept === 0)
        this.#holderCounts.delete(group)
      else this.#holderCounts.set(group, holders)
    }
  }

  #linesOf(group: string): IndexedLine[] {
    return [...(this.#lines.get(group)?.values() ?? [])]
  }

  #lineOf(name: LineName): IndexedLine {
    const prefix = linePrefixOf(name)
    const lines = this.#lines.get(name.group) ?? new Map<string, IndexedLine>()
    const line = lines.get(prefix) ?? { name, prefix, runs: [], knownUpTo: undefined, placed: undefined }
    this.#lines.set(name.group, lines.set(prefix, line))
    return line
  }

  #dropIfEmpty({ name, prefix, runs, knownUpTo }: IndexedLine): void {
    if (runs.length > 0 || knownUpTo !== undefined) return
    const lines = this.#lines.get(name.group)
    lines?.delete(prefix)
    if (lines?.size === 0) this.#lines.delete(name.group)
  }

  #place(line: IndexedLine): void {
    const { name, runs } = line
    const orderId = JSON.stringify([name.module, name.route, name.priority, name.state])
    const order = this.#orders.get(orderId) ?? []
    const indexOf = (placed: Line): number => firstNotBefore(order, (each) => compareLines(each, placed) < 0)
    if (line.placed !== undefined) order.splice(order.indexOf(line.placed, indexOf(line.placed)), 1)
    line.placed = runs[0] && { ...name, head: ageOf(runs[0]), turn: this.turns.get(turnKeyOf(name))?.content }
    if (line.placed !== undefined) order.splice(indexOf(line.placed), 0, line.placed)
    if (order.length === 0) this.#orders.delete(orderId)
    else this.#orders.set(orderId, order)
  }
}

function indexIn({ runs }: IndexedLine, rowKey: string): number {
  return firstNotBefore(runs, (run) => compareCodePoints(run.rowKey, rowKey) < 0)
}

/** Behind all turns, lines are in the order of their heads, so the later ones are not due either. */
function* upToFirstDueAfter(lines: readonly Line[], ms: number): Generator<Line, void> {
  for (const line of lines) {
    yield line
    if (line.state === 'waiting' && line.head.dueMs > ms) return
  }
}
