/**
 * The rows that claims depend on, in memory. Keys can be neither joined nor counted on the server, so an engine object
 * that claims reads these rows once, and then follows them with one watch. Of a long line it keeps only the beginning.
 *
 * Rates need no common clock: the index dates each claim that it hears of by its own monotonic clock. It uses the stored
 * times only for the claims from before it was loaded.
 */
import { compareCodePoints } from '../../base/text.ts'
import { isAmong, isInScope, lineOf, type Turn } from '../claims/lines.ts'
import { onOtherClock, withStarts } from '../claims/rate.ts'
import { type ClaimSource, type LaneCount, wholeQueue } from '../claims/source.ts'
import type { Transaction, WatchBatch } from '../../platform/engine.ts'
import type { GroupLimits, Offer } from '../../platform/run-store.ts'
import { type IndexedLine, IndexedQueue, type IndexedRun, type Revised } from './indexed-queue.ts'
import { deletion, hasVersion, type Keys, rowsPerPage } from './keys.ts'
import { below, lineKeyOf, prefixes, splitKey } from './run-key-layout.ts'
import { contentOf, queueStateOf, runRowOf, startsRowOf, type WorkerRow } from './keyed-rows.ts'

interface Row {
  readonly key: string
  /** Unset for a deletion. */
  readonly value?: Uint8Array
  readonly revision: number
}

export class ClaimIndex {
  /** All changes up to this revision are in the index. */
  revision = 0
  /** The workers' rows by key. `seenMs` is by the monotonic clock. */
  readonly workers = new Map<string, Revised<WorkerRow> & { readonly seenMs: number }>()
  readonly #keys: Keys
  readonly #queues = new Map<string, IndexedQueue>()
  readonly #holders = new Map<string, IndexedRun>()
  /** The queues that may have a line to fill. */
  readonly #changed = new Set<IndexedQueue>()
  #isLoaded = false

  constructor(keys: Keys) {
    this.#keys = keys
  }

  /** The pages are from different moments. The index is exact once the changes up to the last of them are applied. */
  async load(): Promise<void> {
    let after = ''
    while (!this.#isLoaded) {
      const { entries, revision, more } = await this.#keys.list(prefixes.claims, { after, entriesMax: rowsPerPage })
      if (after === '') this.revision = revision
      const lastLine = entries.map((entry) => this.#set(entry)).at(-1)
      after = lastLine?.knownUpTo === undefined ? (entries.at(-1)?.key ?? after) : `${lastLine.prefix}~`
      this.#isLoaded = !more
    }
  }

  apply({ revision, changes }: WatchBatch): void {
    for (const change of changes) this.#set({ ...change, revision })
    this.revision = revision
  }

  /** False while a line has too few runs for a choice. */
  get isFilled(): boolean {
    return this.#shortLine() === undefined
  }

  /** No change may be applied meanwhile. */
  async fill(): Promise<void> {
    for (;;) {
      const line = this.#shortLine()
      if (line?.knownUpTo === undefined) return
      const { entries, more } = await this.#keys.list(line.prefix, { after: line.knownUpTo, entriesMax: rowsPerPage })
      this.queue(line.name.queue).setKnownUpTo(line, more ? entries.at(-1)?.key : undefined)
      for (const entry of entries) this.#set(entry)
    }
  }

  queue(id: string): IndexedQueue {
    const queue = this.#queues.get(id) ?? new IndexedQueue(id)
    this.#queues.set(id, queue)
    this.#changed.add(queue)
    return queue
  }

  /** Leaves out a run whose own row is damaged, until it is written again. */
  ignore(run: IndexedRun): void {
    this.queue(lineOf(run.facts).queue).removeRun(lineKeyOf(run))
    if (run.rowKey.startsWith(prefixes.holder)) this.#setHolder(run.key, undefined)
  }

  sourceFor(offer: Offer): ClaimSource<IndexedRun> {
    const round = ({ id }: IndexedQueue): number => (compareCodePoints(id, offer.afterQueue) > 0 ? 0 : 1)
    const queues = [...this.#queues.values()]
      .filter((queue) => isAmong(offer.queues, queue.id) && queue.hasLane((lane) => isInScope(offer, lane)))
      .sort((left, right) => round(left) - round(right) || compareCodePoints(left.id, right.id))
    return {
      clockMs: this.#keys.clock.now(),
      version: this.revision,
      *queues() {
        for (const queue of queues) yield queue.sourceAt(offer.nowMs)
      },
      runningOf: (module) => this.#runningOf(module),
    }
  }

  /** Deletions of the turns that no run waits for, and of the starts that no rate counts. */
  *leftovers(): Generator<Transaction, void> {
    const removal = (key: string, revision: number): Transaction => ({
      conditions: [hasVersion(key, revision)],
      then: [deletion(key)],
    })
    for (const queue of this.#queues.values()) {
      for (const [key, { revision }] of queue.turns)
        if (queue.countAtTurn(turnNameOf(splitKey(key, prefixes.turn)?.[1] ?? '')) === 0) yield removal(key, revision)
      const { rate, ratePerGroup } = queue.state.limits
      for (const [group, { content, revision }] of queue.starts) {
        const { perMs = 0 } = (group === wholeQueue ? rate : (queue.groupLimits.get(group)?.rate ?? ratePerGroup)) ?? {}
        if (content.every(([atMs]) => atMs + perMs <= this.#keys.clock.now()))
          yield removal(below(prefixes.starts, queue.id) + group, revision)
      }
    }
  }

  #runningOf(module: string): LaneCount[] {
    return [...this.#holders.values()]
      .filter(({ facts }) => facts.state === 'running' && facts.module === module)
      .map(({ facts }) => ({ ...lineOf(facts), owner: facts.owner, count: 1 }))
  }

  #shortLine(): IndexedLine | undefined {
    for (const queue of this.#changed) {
      for (const line of queue.cutLines) if (queue.needsMoreOf(line)) return line
      this.#changed.delete(queue)
      if (queue.isUnused) this.#queues.delete(queue.id)
    }
    return undefined
  }

  /** Returns the line to which the row was added. */
  #set(row: Row): IndexedLine | undefined {
    const { key, value, revision } = row
    const section = key.slice(0, key.indexOf('/', prefixes.claims.length) + 1)
    if (section === prefixes.holder) this.#setHolder(key.slice(section.length), indexedRunOf(row))
    else if (section === prefixes.worker) {
      const content = contentOf<WorkerRow>(value)
      if (content === undefined) this.workers.delete(key)
      else this.workers.set(key, { content, revision, seenMs: this.#keys.clock.now() })
    } else {
      const [id, rest = ''] = splitKey(key, section) ?? []
      if (id === undefined) return undefined
      const run = section === prefixes.line ? indexedRunOf(row) : undefined
      if (run !== undefined) return this.queue(id).addRun(run)
      this.#setInQueue(this.queue(id), section, rest, row)
    }
    return undefined
  }

  #setInQueue(queue: IndexedQueue, section: string, rest: string, row: Row): void {
    const { key, value, revision } = row
    switch (section) {
      case prefixes.line:
        return queue.removeRun(key)
      case prefixes.starts:
        return this.#setStarts(queue, rest, row)
      case prefixes.turn: {
        const content = contentOf<Turn>(value)
        return queue.setTurn(key, turnNameOf(rest).group, content && { content, revision })
      }
      case prefixes.fence:
        queue.fence = value === undefined ? 0 : revision
        return
      case prefixes.queue:
        queue.state = queueStateOf(value)
        return
      case prefixes.group: {
        const limits = contentOf<GroupLimits>(value)
        if (limits === undefined) queue.groupLimits.delete(rest)
        else queue.groupLimits.set(rest, limits)
      }
    }
  }

  #setStarts(queue: IndexedQueue, group: string, { value, revision }: Row): void {
    const { clock } = this.#keys
    const known = queue.starts.get(group)
    if (known !== undefined && known.revision >= revision) return
    const { starts, added } = startsRowOf(value) ?? {}
    queue.starts.delete(group)
    if (starts === undefined) return
    const content =
      this.#isLoaded && added !== undefined
        ? withStarts(known?.content ?? [], added.perMs, clock.now(), added.count)
        : onOtherClock(starts, clock.wallMs(), clock.now())
    queue.starts.set(group, { content, revision })
  }

  #setHolder(key: string, run: IndexedRun | undefined): void {
    for (const id of queuesOf(this.#holders.get(key))) this.queue(id).setHolder(key, undefined)
    for (const id of queuesOf(run)) this.queue(id).setHolder(key, run)
    if (run === undefined) this.#holders.delete(key)
    else this.#holders.set(key, run)
  }
}

/** An exempt run keeps its slot in one queue, and waits in another. */
function queuesOf(holder: IndexedRun | undefined): string[] {
  if (holder === undefined) return []
  return holder.facts.isExempt ? [holder.facts.queue, ''] : [holder.facts.queue]
}

function indexedRunOf({ key, value }: Row): IndexedRun | undefined {
  const row = runRowOf(value)
  // A view would retain the whole answer of the engine.
  return row && value && { key: row.key, facts: row.facts, rowKey: key, value: new Uint8Array(value) }
}

function turnNameOf(rest: string): { readonly priority: number; readonly group: string } {
  const slash = rest.indexOf('/')
  return { priority: Number(rest.slice(0, slash)), group: rest.slice(slash + 1) }
}
