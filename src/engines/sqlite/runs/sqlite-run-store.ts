/**
 * Implements `RunStore` for SQLite. Through it, a worker claims jobs, and any process reads, finds and waits for runs.
 * `src/platform/run-store.ts` states what each method must do.
 *
 * This class runs on the main thread. It answers reads directly from the database file. Claims and other writes are
 * sent to the engine's writer thread, where `run-writer.ts` executes them.
 */
import type { Signal } from '../../../base/signal.ts'
import type { Condition } from '../../../platform/engine.ts'
import { factsAt } from '../../../run-store/claims/lines.ts'
import { settingsOf } from '../../../run-store/claims/queue-state.ts'
import type {
  ClaimableCount,
  Claimed,
  CountedFact,
  Offer,
  PartName,
  PartRange,
  QueueChange,
  QueueSettings,
  RunCount,
  RunEntry,
  RunPage,
  RunPart,
  RunSelector,
  RunStore,
  SearchedPiece,
  SearchedTable,
  SearchPosition,
  Subject,
} from '../../../platform/run-store.ts'
import type { EngineThread, RunRequest } from '../../engine-thread.ts'
import type { Reader } from '../sqlite-reader.ts'
import { searchBytes } from './byte-search.ts'
import { countClaimable } from './sqlite-claimable.ts'
import { needsFollowing, readEndings } from './sqlite-endings.ts'
import type { Queries } from './run-queries.ts'
import { readAllGroupLimits, readQueueState } from './sqlite-queue-rows.ts'
import { readAllParts, readEntry, readLatestVersion, readParts } from './run-rows.ts'
import type { RunWaits } from './sqlite-run-waits.ts'
import type { ClaimResult } from './run-writer.ts'
import { countRuns, findIds } from './sqlite-run-search.ts'
import { realDateMs } from '../../../os/own-reading.ts'

export class SqliteRunStore implements RunStore {
  readonly #reader: Reader
  readonly #thread: EngineThread
  readonly #waits: RunWaits
  readonly #checkOpen: () => void

  constructor(reader: Reader, thread: EngineThread, waits: RunWaits, checkOpen: () => void) {
    this.#reader = reader
    this.#thread = thread
    this.#waits = waits
    this.#checkOpen = checkOpen
  }

  async claim(offer: Offer): Promise<Claimed> {
    this.#checkOpen()
    const claim = this.#waits.work.onClaiming(offer)
    const result = await this.#ask<ClaimResult>({ kind: 'claim', offer })
    claim.end = result && { version: result.version, wake: result.wake }
    if (result === undefined) return { runs: [], retryInMs: undefined }
    const { version: _version, wake: _wake, ...claimed } = result
    return offer.isAhead === true && claimed.isUnlimited !== true ? { ...claimed, hasMetLimits: true } : claimed
  }

  read(keys: readonly string[]): Promise<readonly RunEntry[]> {
    return this.#query((queries) => entriesAt(queries, keys, realDateMs()))
  }

  parts(key: string, range: PartRange): Promise<readonly RunPart[]> {
    return this.#query((queries) => readParts(queries, key, range))
  }

  allParts(after: PartName | undefined, partsMax: number): Promise<readonly (RunPart & PartName)[]> {
    return this.#query((queries) => readAllParts(queries, after, partsMax))
  }

  find(filter: RunSelector, page: RunPage): Promise<readonly RunEntry[]> {
    const nowMs = realDateMs()
    return this.#query((queries) => entriesAt(queries, findIds(queries, filter, page, nowMs), nowMs))
  }

  count(filter: RunSelector, by: readonly CountedFact[], runsMax: number = Infinity): Promise<readonly RunCount[]> {
    return this.#query((queries) => countRuns(queries, filter, by, runsMax, realDateMs()))
  }

  countClaimable(nowMs: number, runsMax: number): Promise<readonly ClaimableCount[]> {
    return this.#query((queries) => countClaimable(queries, nowMs, runsMax))
  }

  searchBytes(table: SearchedTable, needles: readonly Uint8Array[], from?: SearchPosition): Promise<SearchedPiece> {
    return this.#query((queries) => searchBytes(queries, table, needles, from))
  }

  async removeExpired(untilMs: number, runsMax: number): Promise<number> {
    return this.#ask({ kind: 'remove-expired', untilMs, runsMax })
  }

  latestVersion(): Promise<number> {
    return this.#query(readLatestVersion)
  }

  queues(ids: readonly string[]): Promise<readonly QueueSettings[]> {
    return this.#query((queries) =>
      ids.map((id) => settingsOf(id, readQueueState(queries, id), readAllGroupLimits(queries, id), realDateMs())),
    )
  }

  async changeQueue(queue: string, change: QueueChange, conditions: readonly Condition[] = []): Promise<boolean> {
    return this.#ask(structuredClone({ kind: 'change-queue', queue, change, conditions }))
  }

  async endings(queue: string, cursor?: number): ReturnType<RunStore['endings']> {
    this.#checkOpen()
    // A queue records the ends of its runs only while a reader follows it, which may take a write to turn on. Nothing
    // is awaited before that is sent, so the cursor precedes all later writes of this engine object.
    const needsWrite = this.#reader.query((queries) => needsFollowing(queries, queue, realDateMs()))
    const followedAt = needsWrite ? await this.#ask<number>({ kind: 'follow', queue }) : undefined
    if (cursor === undefined) return { endings: [], cursor: followedAt ?? (await this.latestVersion()) }
    return this.#query((queries) => readEndings(queries, queue, cursor, readLatestVersion(queries)))
  }

  until(subject: Subject, signal: Signal): Promise<void> {
    return this.#waits.until(subject, signal)
  }

  async #query<Result>(read: (queries: Queries) => Result): Promise<Result> {
    this.#checkOpen()
    return this.#reader.query(read)
  }

  #ask<Result>(request: RunRequest): Promise<Result> {
    this.#checkOpen()
    return this.#thread.ask({ kind: 'runs', request }, 0, ({ result }) => result as Result)
  }
}

function entriesAt(queries: Queries, keysOrIds: readonly (string | number)[], nowMs: number): RunEntry[] {
  return keysOrIds.flatMap((each) => {
    const entry = readEntry(queries, each)
    return entry === undefined ? [] : { ...entry, facts: factsAt(entry.facts, nowMs) }
  })
}
