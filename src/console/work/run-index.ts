/**
 * The newest runs of each state, in memory: of all runs, or of those that a filter matches.
 *
 * The engine's indexes order ended runs by key, not by time, and know neither members nor errors. So this reads all runs
 * once, in the background and a page at a time, and follows their changes from then on. Polls read only what it keeps.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { chunksOf } from '../../base/chunks.ts'
import { watchAfter } from '../../kernel/follow.ts'
import { type Engine, type Entry, operationsPerTransactionMax } from '../../platform/engine.ts'
import {
  candidatesOf,
  type Criteria,
  drawnKeysOf,
  type IndexedRun,
  indexedRunOf,
  isSegmentKey,
  keyOfRun,
  readRunEntries,
  recentPages,
  runEntriesOf,
  runningTable,
  runPrefix,
  type Verdict,
  verdictByJournal,
  verdictByRow,
} from '../../services/durable/runs/read/inspect.ts'
import { type RunState, runStates } from '../../services/durable/types.ts'
import { pagesYielding } from './listing.ts'

export const runsPerStateMax = 5_000
const journalsAtOnce = 64

export class RunIndex {
  /** Resolves when all runs have been read once, or the index has ended. */
  readonly whenRead: Promise<void>
  readonly #engine: Engine
  readonly #runsMax: number
  readonly #criteria: Criteria | undefined
  readonly #closing = new AbortController()
  readonly #runs = new Map(runStates.map((state) => [state, new Map<string, IndexedRun>()]))
  readonly #cutStates = new Set<RunState>()
  /** While the first reading lasts: the runs that the watch has reported, whose listed rows may be outdated. */
  #changed: Set<string> | undefined = new Set()
  /** The latest rows of the runs whose journals must be read to tell whether they match. */
  readonly #undecided = new Map<string, Entry>()
  readonly #skipped = { large: new Set<string>(), unreadable: new Set<string>() }
  #readCount = 0
  #revision = 0
  #failure: { readonly error: unknown } | undefined

  constructor(engine: Engine, runsMax = runsPerStateMax, criteria?: Criteria) {
    this.#criteria = criteria
    this.#engine = engine
    this.#runsMax = runsMax
    this.whenRead = this.#read().catch((error: unknown) => this.#fail(error))
  }

  /** How many runs it has read so far; undefined once it has read all. */
  get progress(): number | undefined {
    return this.#changed && this.#readCount
  }

  /** The last revision that it has seen. */
  get revision(): number {
    return this.#revision
  }

  /** Set if it no longer follows the runs. */
  get failure(): { readonly error: unknown } | undefined {
    return this.#failure
  }

  /** The states of which older runs were dropped. */
  get cutStates(): readonly RunState[] {
    return [...this.#cutStates]
  }

  /**
   * Whether a state whose older runs were dropped is now less than half full, so that the runs should be read again.
   */
  get isDepleted(): boolean {
    return this.cutStates.some((state) => (this.#runs.get(state)?.size ?? 0) < this.#runsMax / 2)
  }

  /** How many runs the filter could not search. */
  get skipped(): { readonly large: number; readonly unreadable: number } {
    return { large: this.#skipped.large.size, unreadable: this.#skipped.unreadable.size }
  }

  /** Reads the journals that the filter needs. Polls call it, so a busy run's journal is not read at each of its steps. */
  async decide(): Promise<void> {
    const decideOne = async ([key, entry]: readonly [string, Entry]): Promise<void> => {
      const verdict = await verdictByJournal(this.#engine, this.#criteria ?? {}, entry)
      const latest = this.#undecided.get(key)
      if (latest === undefined) return
      this.#apply(entry, verdict)
      if (latest !== entry) this.#undecided.set(key, latest)
    }
    for (const some of chunksOf([...this.#undecided], journalsAtOnce)) await Promise.all(some.map(decideOne))
  }

  all(): IndexedRun[] {
    return [...this.#runs.values()].flatMap((runs) => [...runs.values()])
  }

  get(key: string): IndexedRun | undefined {
    for (const runs of this.#runs.values()) if (runs.has(key)) return runs.get(key)
    return undefined
  }

  close(): void {
    this.#closing.abort()
  }

  async #read(): Promise<void> {
    const engine = this.#engine
    const live = await engine.list(runningTable.prefix, { entriesMax: operationsPerTransactionMax })
    this.#watch(live.revision).catch((error: unknown) => this.#fail(error))
    // Running and failed runs come first, wherever their keys sort.
    const failed = (await candidatesOf(engine, { ...this.#criteria, state: 'failed' }, runsPerStateMax)) ?? []
    const keys = [...live.entries.map((entry) => runningTable.read(entry)), ...failed].map(({ key }) => key)
    while (keys.length > 0) this.#onListed(await readRunEntries(engine, keys.splice(0, operationsPerTransactionMax)))
    for await (const entries of this.#pages()) {
      if (this.#closing.signal.aborted) return
      this.#readCount += this.#onListed(entries)
    }
    await this.decide()
    this.#changed = undefined
  }

  async *#pages(): AsyncGenerator<readonly Entry[]> {
    if (this.#criteria === undefined)
      for await (const { entries } of pagesYielding(this.#engine, runPrefix)) yield entries
    else for await (const entries of recentPages(this.#engine, this.#criteria)) yield await nextTurn(entries)
  }

  #watch(after: number): Promise<void> {
    return watchAfter(this.#engine, runPrefix, after, this.#closing.signal, (change, revision) => {
      this.#changed?.add(change.key)
      if (change.kind === 'delete') return this.#onDeleted(keyOfRun(change))
      for (const entry of runEntriesOf({ ...change, revision, createdRevision: revision })) this.#put(entry)
    })
  }

  /** The jobs of a segment that was unpacked have rows of their own, and stay. */
  #onDeleted(key: string): void {
    this.#remove(key)
    if (!isSegmentKey(key)) return
    for (const job of drawnKeysOf(key) ?? []) if (this.get(job)?.segment === key) this.#remove(job)
  }

  /** Returns the number of runs in the rows. */
  #onListed(entries: readonly Entry[]): number {
    const runs = entries.flatMap((entry) => (this.#changed?.has(entry.key) === true ? [] : runEntriesOf(entry)))
    for (const entry of runs) if (this.#changed?.has(entry.key) !== true) this.#put(entry)
    return runs.length
  }

  #put(entry: Entry): void {
    this.#revision = Math.max(this.#revision, entry.revision)
    const verdict = this.#criteria === undefined ? 'match' : verdictByRow(this.#criteria, entry)
    if (verdict === undefined) this.#undecided.set(keyOfRun(entry), entry)
    else this.#apply(entry, verdict)
  }

  #apply(entry: Entry, verdict: Verdict): void {
    const before = this.#remove(keyOfRun(entry))
    if (verdict === 'large' || verdict === 'unreadable') this.#skipped[verdict].add(keyOfRun(entry))
    if (verdict !== 'match') return
    const run = indexedRunOf(entry, before)
    const { key, state } = run.summary
    const runs = this.#runs.get(state)?.set(key, run)
    if (runs === undefined || runs.size <= this.#runsMax) return
    this.#cutStates.add(state)
    // A fifth goes at once, so that sorting is rare.
    const oldest = [...runs.values()].sort((left, right) => left.atMs - right.atMs).slice(0, Math.ceil(runs.size / 5))
    for (const { summary } of oldest) runs.delete(summary.key)
  }

  #remove(key: string): IndexedRun | undefined {
    for (const keys of [this.#undecided, this.#skipped.large, this.#skipped.unreadable]) keys.delete(key)
    const run = this.get(key)
    if (run !== undefined) this.#runs.get(run.summary.state)?.delete(key)
    return run
  }

  #fail(error: unknown): void {
    this.#failure ??= { error }
    this.close()
  }
}
