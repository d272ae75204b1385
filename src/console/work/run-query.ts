/**
 * One query of the run store: the newest runs of one state that match a filter.
 *
 * The store knows neither arguments nor whole errors, so a query for those may read every run of its state. It then
 * continues in the background, and polls show what it has found so far.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Engine } from '../../platform/engine.ts'
import {
  type Criteria,
  isCountable,
  type ListedRun,
  listedRunOf,
  newestPages,
  selectorOf,
  totalOf,
} from '../../work/runs/read/inspect.ts'
import type { RunState } from '../../work/run-types.ts'

export const runsPerStateMax = 1_000
/** Failed runs are grouped by their errors, so more of them are read. */
const failedRunsMax = 5_000
const countedRunsMax = 100_000
/** No index has a tag or a key together with the state, so such a count reads each run. */
const countedRowsMax = 10_000
/** A query that reads more runs or takes longer is costly, and is repeated only after this many times its duration. */
const cheapRunsMax = 1_000
const cheapMsMax = 500
const restFactor = 9

export class RunQuery {
  readonly state: RunState
  readonly runs: ListedRun[] = []
  /** Resolves when the query has ended, also with an error. */
  readonly ended: Promise<void>
  /** How many runs the filter could not search. */
  readonly skipped = { large: 0, unreadable: 0 }
  readCount = 0
  isCostly = false
  /** Set if older matches were left out. */
  older: { readonly count: number; readonly isCut: boolean } | undefined
  failure: { readonly error: unknown } | undefined
  #staleAtMs = Infinity

  /** @param known - the matches of an earlier query with the same criteria. */
  constructor(engine: Engine, criteria: Criteria, state: RunState, known: readonly ListedRun[], signal: AbortSignal) {
    this.state = state
    const startMs = performance.now()
    this.ended = this.#read(engine, criteria, known, signal).then(
      () => {
        const nowMs = performance.now()
        this.isCostly = this.readCount > cheapRunsMax || nowMs - startMs > cheapMsMax
        this.#staleAtMs = this.isCostly ? nowMs + restFactor * (nowMs - startMs) : 0
      },
      (error: unknown) => {
        this.failure = { error }
        this.#staleAtMs = 0
      },
    )
  }

  get hasEnded(): boolean {
    return this.#staleAtMs !== Infinity
  }

  get isStale(): boolean {
    return performance.now() >= this.#staleAtMs
  }

  async #read(engine: Engine, criteria: Criteria, known: readonly ListedRun[], signal: AbortSignal): Promise<void> {
    const anyState = selectorOf(criteria)
    if (anyState === undefined || anyState.states?.includes(this.state) === false) return
    const selector = { ...anyState, states: [this.state] }
    const runsMax = this.state === 'failed' ? failedRunsMax : runsPerStateMax
    const before = new Map(known.map((run) => [run.summary.key, run]))
    for await (const entries of newestPages(engine, selector)) {
      const answers = entries.map((entry) => listedRunOf(engine, criteria, entry, before.get(entry.key)))
      for (const answer of await Promise.all(answers)) {
        if (typeof answer === 'object') this.runs.push(answer)
        else if (answer !== 'mismatch') this.skipped[answer]++
      }
      this.readCount += entries.length
      if (this.runs.length > runsMax) break
      // SQLite answers synchronously.
      await nextTurn(undefined, { signal })
    }
    if (this.runs.length <= runsMax) return
    this.runs.length = runsMax
    this.older = { count: 0, isCut: true }
    if (!isCountable(criteria)) return
    const countMax = (selector.tag ?? selector.prefix) === undefined ? countedRunsMax : countedRowsMax
    const total = totalOf(await engine.runs.count(selector, [], countMax))
    this.older = { count: Math.max(0, total - runsMax), isCut: total === countMax }
  }
}
