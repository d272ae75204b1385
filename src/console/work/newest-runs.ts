/** The newest runs of each state for a filter. Pages that poll share the queries, and a costly answer is kept for a while. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Engine } from '../../platform/engine.ts'
import type { Criteria, ListedRun } from '../../work/runs/read/inspect.ts'
import { type RunState, runStates } from '../../work/run-types.ts'
import { RunQuery } from './run-query.ts'

const idleMs = 15_000
/** Typing starts a search for each letter, so an unfinished search is dropped after this time without a request. */
const searchIdleMs = 4_000
const filtersMax = 16

export interface FoundRuns {
  readonly runs: readonly ListedRun[]
  /** The matches that are too old to be among `runs`. */
  readonly older: readonly { readonly state: RunState; readonly count: number; readonly isCut: boolean }[]
  /** How many runs were read so far; undefined once the answer is complete. */
  readonly progress: number | undefined
  readonly skipped: { readonly large: number; readonly unreadable: number }
}

interface Asked {
  /** `previous` is shown until `latest` has ended. */
  readonly queries: Map<RunState, { readonly latest: RunQuery; readonly previous: RunQuery | undefined }>
  readonly stopper: AbortController
  requests: number
  idle?: NodeJS.Timeout
}

export class NewestRuns {
  readonly #engine: Engine
  readonly #signal: AbortSignal
  /** The queries by their criteria, the least recently used first. */
  readonly #asked = new Map<string, Asked>()

  constructor(engine: Engine, signal: AbortSignal) {
    this.#engine = engine
    this.#signal = signal
    signal.addEventListener('abort', () => {
      for (const id of this.#asked.keys()) this.#forget(id)
    })
  }

  /** Waits at most `waitMsMax` for a complete answer. */
  async find(criteria: Criteria, waitMsMax: number): Promise<FoundRuns> {
    this.#signal.throwIfAborted()
    const id = JSON.stringify(criteria)
    const asked = this.#use(id)
    const ended = Promise.all(runStates.map((state) => this.#refresh(asked, criteria, state)))
    await (waitMsMax === Infinity ? ended : Promise.race([ended, delay(waitMsMax, undefined, { ref: false })]))
    const queries = Array.from(asked.queries.values(), ({ latest, previous }) =>
      latest.hasEnded ? latest : (previous ?? latest),
    )
    const keptMs = queries.every(({ hasEnded }) => hasEnded) ? idleMs : searchIdleMs
    if (--asked.requests === 0) asked.idle = setTimeout(() => this.#forget(id), keptMs).unref()
    return answerOf(queries)
  }

  /** Resolves at once if a costly query has an earlier answer. */
  async #refresh({ queries, stopper }: Asked, criteria: Criteria, state: RunState): Promise<void> {
    let current = queries.get(state)
    if (current === undefined || current.latest.isStale) {
      const previous = current?.latest.failure === undefined ? current?.latest : undefined
      current = { previous, latest: new RunQuery(this.#engine, criteria, state, previous?.runs ?? [], stopper.signal) }
      queries.set(state, current)
    }
    if (current.previous?.isCostly !== true) await current.latest.ended
  }

  #use(id: string): Asked {
    const asked: Asked = this.#asked.get(id) ?? { queries: new Map(), stopper: new AbortController(), requests: 0 }
    asked.requests++
    clearTimeout(asked.idle)
    this.#asked.delete(id)
    this.#asked.set(id, asked)
    for (const [oldest, { requests }] of [...this.#asked].slice(0, -filtersMax))
      if (requests === 0) this.#forget(oldest)
    return asked
  }

  #forget(id: string): void {
    this.#asked.get(id)?.stopper.abort()
    clearTimeout(this.#asked.get(id)?.idle)
    this.#asked.delete(id)
  }
}

function answerOf(queries: readonly RunQuery[]): FoundRuns {
  for (const { failure } of queries) if (failure !== undefined) throw failure.error
  const sum = (countOf: (query: RunQuery) => number): number => queries.reduce((all, each) => all + countOf(each), 0)
  // A run that has changed its state between two queries may be in both.
  const runs = new Map<string, ListedRun>()
  for (const run of queries.flatMap((query) => query.runs))
    if (run.version > (runs.get(run.summary.key)?.version ?? 0)) runs.set(run.summary.key, run)
  return {
    runs: [...runs.values()],
    older: queries.flatMap(({ state, older }) => (older === undefined ? [] : { state, ...older })),
    progress: queries.every(({ hasEnded }) => hasEnded) ? undefined : sum(({ readCount }) => readCount),
    skipped: { large: sum(({ skipped }) => skipped.large), unreadable: sum(({ skipped }) => skipped.unreadable) },
  }
}
