/**
 * A worker's view of the ready runs of one module and priority in one queue. It has the first runs of each group, with
 * the groups in round-robin order.
 *
 * A lane takes changes from the watch, and asks for pages where it does not know enough. Its memory does not grow with the
 * backlog. The caller must apply no change while a page is being read; changes that the page already reflects do no harm.
 */
import { compareCodePoints } from '../../../base/text.ts'
import { beyond } from '../../../kernel/engine-rows.ts'
import type { Listing } from '../../../platform/engine.ts'
import type { StoredRun } from '../runs/client.ts'
import { parseReadyKey, type ReadyKey } from './rows.ts'

/** When a lane holds this many runs, changes from the watch no longer lengthen a group's list. */
export const runsMax = 4_096
/** Beyond this number of groups, some are forgotten until the next pass over the index. */
export const groupsMax = 16_384
const scanEntries = 128
const pageEntriesMin = 4
const pageEntriesMax = 512

/** A ready run, known by its index row. */
export interface ReadyRun extends ReadyKey {
  readonly seenAtMs: number
  /** The time at which this worker first considered claiming the run. */
  reachedAtMs?: number
  /** This worker cannot take the run, and leaves room for it in the queue's limits until this time. */
  roomUntilMs?: number
  /** This worker cannot execute the run now, and tries again at this time. */
  notBeforeMs?: number
  /** The run's row, once it has been requested. If the row is out of date, the claim fails. */
  stored?: Promise<StoredRun | undefined> | undefined
}

/** A page that the lane needs before it can tell what is next. */
export interface PageRequest {
  readonly prefix: string
  readonly after: string
  readonly entriesMax: number
  onPage(page: Listing, nowMs: number): void
}

interface Line {
  readonly prefix: string
  readonly group: string
  readonly runs: ReadyRun[]
  /** The group may have runs after this key that are not in `runs`. */
  unreadAfter: string | undefined
}

export class Lane {
  readonly prefix: string
  readonly module: string
  readonly priority: number
  /** Groups take turns in this order: `#scanned`, which came from pages, then the unread groups, then `#others`. */
  readonly #scanned = new Map<string, Line>()
  #unreadAfter: string | undefined
  readonly #others = new Map<string, Line>()
  readonly #runs = new Map<string, ReadyRun>()
  readonly #capacity: () => number
  #hasForgottenGroups = false

  /**
   * @param start - `empty` if the watch will report all runs of the lane.
   * @param capacity - takes the place of `runsMax` in a queue with many lanes.
   */
  constructor({ lanePrefix, module, priority }: ReadyKey, start: 'empty' | 'unread', capacity = (): number => runsMax) {
    this.#capacity = capacity
    this.prefix = lanePrefix
    this.module = module
    this.priority = priority
    this.#unreadAfter = start === 'unread' ? lanePrefix : undefined
  }

  get isEmpty(): boolean {
    return this.#groupCount === 0 && this.#unreadAfter === undefined
  }

  get #groupCount(): number {
    return this.#scanned.size + this.#others.size
  }

  /** Yields the runs in the order in which they should start. Runs after a `PageRequest` may be out of order. */
  *inOrder(admits: (group: string) => boolean): Generator<ReadyRun | PageRequest> {
    let round: Iterable<Line | PageRequest> = this.#firstRound()
    for (let depth = 0; ; depth++) {
      const longer: Line[] = []
      for (const line of round) {
        if ('onPage' in line) return yield line
        if (!admits(line.group)) continue
        const run = line.runs[depth]
        if (run !== undefined) {
          longer.push(line)
          yield run
        } else if (line.unreadAfter !== undefined) yield this.#requestFor(line, line.unreadAfter)
      }
      if (longer.length === 0) return
      round = longer
    }
  }

  *#firstRound(): Generator<Line | PageRequest> {
    yield* this.#scanned.values()
    if (this.#unreadAfter !== undefined) {
      const onPage: PageRequest['onPage'] = (page, nowMs) => this.#onScanned(page, nowMs)
      yield { prefix: this.prefix, after: this.#unreadAfter, entriesMax: scanEntries, onPage }
    }
    yield* this.#others.values()
  }

  add(ready: ReadyKey, nowMs: number): void {
    const known = this.#runs.get(ready.indexKey)
    if (known !== undefined) known.stored = undefined
    if (known !== undefined || isAfter(ready.indexKey, this.#unreadAfter)) return
    let line = this.#lineOf(ready.group)
    if (line === undefined) {
      const mayHaveEarlierRuns = this.#hasForgottenGroups
      line = this.#addLine(this.#others, ready)
      if (mayHaveEarlierRuns) line.unreadAfter = line.prefix
    }
    this.#insert(line, ready, nowMs)
  }

  /** Removes a run that any worker has claimed, and ends its group's turn. Returns whether the run was known. */
  remove(indexKey: string): boolean {
    const run = this.#runs.get(indexKey)
    const line = run && this.#lineOf(run.group)
    if (run === undefined || line === undefined) return false
    this.#runs.delete(indexKey)
    // A run that has waited is in V8's old generation, and would keep its row until the next full collection.
    run.stored = undefined
    line.runs.splice(line.runs.indexOf(run), 1)
    this.#scanned.delete(line.group)
    this.#others.delete(line.group)
    this.#others.set(line.group, line)
    this.#dropIfEmpty(line)
    return true
  }

  /** Forgets the group's runs, so that they are read again. The group keeps its turn. */
  invalidate(group: string): void {
    const line = this.#lineOf(group)
    if (line === undefined) return
    for (const { indexKey } of line.runs.splice(0)) this.#runs.delete(indexKey)
    line.unreadAfter = line.prefix
  }

  /** Begins another pass over the index, if the last one is over and groups were forgotten. */
  recallForgotten(): void {
    if (!this.#hasForgottenGroups || this.#unreadAfter !== undefined) return
    for (const known of [this.#scanned, this.#others, this.#runs]) known.clear()
    this.#hasForgottenGroups = false
    this.#unreadAfter = this.prefix
  }

  #onScanned({ entries, more }: Listing, nowMs: number): void {
    let line: Line | undefined
    for (const { key } of entries) {
      const ready = parseReadyKey(key)
      line = this.#lineOf(ready.group) ?? this.#addLine(this.#scanned, ready)
      this.#insert(line, ready, nowMs)
    }
    this.#unreadAfter = undefined
    if (more && line !== undefined) {
      line.unreadAfter ??= entries.at(-1)?.key
      if (line.prefix !== this.prefix) this.#unreadAfter = beyond(line.prefix)
    }
    if (this.#groupCount === 0) this.recallForgotten()
  }

  #requestFor(line: Line, after: string): PageRequest {
    const onPage: PageRequest['onPage'] = ({ entries, more }, nowMs) => {
      if (this.#lineOf(line.group) !== line) return
      for (const { key } of entries) line.runs.push(this.#remember(parseReadyKey(key), nowMs))
      line.unreadAfter = more ? entries.at(-1)?.key : undefined
      this.#dropIfEmpty(line)
    }
    const share = Math.floor(runsMax / this.#groupCount)
    return { prefix: line.prefix, after, entriesMax: Math.min(pageEntriesMax, Math.max(pageEntriesMin, share)), onPage }
  }

  #insert(line: Line, ready: ReadyKey, nowMs: number): void {
    if (isAfter(ready.indexKey, line.unreadAfter)) return
    const { runs } = line
    const position = runs.findLastIndex(({ indexKey }) => isAfter(ready.indexKey, indexKey)) + 1
    runs.splice(position, 0, this.#remember(ready, nowMs))
    if (this.#runs.size <= this.#capacity() || runs.length === 1) return
    this.#runs.delete((runs.pop() as ReadyRun).indexKey)
    line.unreadAfter = runs.at(-1)?.indexKey
  }

  #remember(ready: ReadyKey, seenAtMs: number): ReadyRun {
    const run = { ...ready, seenAtMs }
    this.#runs.set(run.indexKey, run)
    return run
  }

  #lineOf(group: string): Line | undefined {
    return this.#others.get(group) ?? this.#scanned.get(group)
  }

  #addLine(lines: Map<string, Line>, { group, groupPrefix }: ReadyKey): Line {
    if (this.#groupCount >= groupsMax) {
      const source = this.#others.size > 0 ? this.#others : this.#scanned
      const [forgotten = ''] = source.keys()
      this.invalidate(forgotten)
      source.delete(forgotten)
      this.#hasForgottenGroups = true
    }
    const line: Line = { prefix: groupPrefix, group, runs: [], unreadAfter: undefined }
    lines.set(group, line)
    return line
  }

  #dropIfEmpty({ group, runs, unreadAfter }: Line): void {
    if (runs.length > 0 || unreadAfter !== undefined) return
    this.#scanned.delete(group)
    this.#others.delete(group)
    if (this.#groupCount === 0) this.recallForgotten()
  }
}

function isAfter(key: string, bound: string | undefined): boolean {
  return bound !== undefined && compareCodePoints(key, bound) > 0
}
