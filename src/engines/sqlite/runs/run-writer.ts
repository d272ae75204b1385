/**
 * The run store on the writer thread. Its requests share the engine's commits.
 *
 * Whatever changes a run or a queue advances the revision, by which a commit is recognised in a copy of the file. A claim
 * that gets nothing may park lines without that, since it is safe to repeat and to lose.
 */
import { holds } from '../../../platform/apply-transaction.ts'
import { countedStartsOf, retryInMsOf } from '../../../run-store/claims/choice.ts'
import type { Lane } from '../../../run-store/claims/lines.ts'
import type { Chosen } from '../../../run-store/claims/queue-choice.ts'
import {
  type Claimed,
  claimedPartBytesMax,
  claimedPartsMax,
  hasLeftRoom,
  type Offer,
  type QueueChange,
  type RunPart,
} from '../../../platform/run-store.ts'
import type { RunRequest } from '../../engine-thread.ts'
import { monotonicMs } from '../../monotonic.ts'
import type { Connection } from '../state-connection.ts'
import type { Store } from '../key-tables.ts'
import { follow, removeOldEndings } from './sqlite-endings.ts'
import { removeExpired } from './expiry.ts'
import { deadlineBell, deadlineTopic } from './news.ts'
import { Queries } from './run-queries.ts'
import { changeQueue, countStarts, removeOldStarts } from './sqlite-queue-rows.ts'
import { readRateClock, storeRateClock } from './rate-clock.ts'
import { readBytes, readParts, type StoredRun } from './run-rows.ts'
import { RunTable } from './sqlite-run-table.ts'
import { chooseInTables } from './table-choice.ts'
import { removeAbsentWorkers } from './waiting-workers.ts'
import type { ClaimEnd } from './worker-waits.ts'
import { realDateMs } from '../../../os/own-reading.ts'

const sweepEveryMs = 10_000
const sweptRowsMax = 1_024

const sql = {
  hasFewParts: `
    SELECT count(*) <= ${claimedPartsMax} AND total(size) <= ${claimedPartBytesMax}
    FROM (SELECT length(value) AS size FROM run_parts WHERE run = ? LIMIT ${claimedPartsMax + 1})`,
}

/** Undefined if no choice was made. */
export type ClaimResult = (Claimed & ClaimEnd) | undefined

/** Whom to notify of a commit. */
export interface RunNotices {
  readonly hasNews: boolean
  readonly bells: ReadonlySet<string>
  /** The lanes for which workers were called. */
  readonly calledLanes: readonly Lane[]
}

export function needsRoom(request: RunRequest): boolean {
  if (request.kind === 'claim') return request.offer.runsMax > 0
  return request.kind === 'change-queue' && !['forget', 'forget-runs', 'resume'].includes(request.change.kind)
}

export class RunWriter {
  readonly #queries: Queries
  readonly #store: Store
  #table: RunTable | undefined
  #sweptMs = -Infinity

  constructor(connection: Connection, store: Store) {
    this.#queries = new Queries((text) => connection.columns(text))
    this.#store = store
  }

  /** The table of the current commit. */
  get table(): RunTable {
    this.#table ??= new RunTable(this.#queries, this.#store)
    return this.#table
  }

  /** Call it after BEGIN: it discards what an earlier attempt has noted. */
  begin(): void {
    this.#table = undefined
  }

  /** Call it before COMMIT, after the keys are written. */
  finish(): RunNotices | undefined {
    if (this.#table === undefined) return undefined
    this.#table.finish()
    if (monotonicMs() - this.#sweptMs >= sweepEveryMs) this.#sweep()
    const { topics, workers } = this.#table
    const { bells, calledLanes } = workers
    if (topics.has(deadlineTopic)) bells.add(deadlineBell)
    return { hasNews: topics.size > 0, bells, calledLanes }
  }

  execute(request: RunRequest): unknown {
    switch (request.kind) {
      case 'claim':
        return this.#claim(request.offer)
      case 'change-queue':
        if (!request.conditions.every((condition) => holds(condition, this.#store))) return false
        this.#changeQueue(request.queue, request.change)
        return true
      case 'remove-expired':
        return this.#removeExpired(request.untilMs, request.runsMax)
      case 'follow':
        follow(this.#queries, request.queue, this.#store.advance(), realDateMs())
        return this.#store.revision
    }
  }

  #claim(offer: Offer): ClaimResult {
    if (offer.runsMax === 0 || this.#store.revisionOf(offer.whilePresent) === undefined) return undefined
    const queries = this.#queries
    const { lines, workers, version } = this.table
    const reading = readRateClock(queries)
    const { clockMs } = reading
    lines.flush()
    const choice = chooseInTables({ queries, offer, clockMs }, version)
    const runs = choice.runs.map((chosen) => this.#take(offer, chosen))
    const counted = countedStartsOf(choice.runs)
    for (const starts of counted) countStarts(queries, starts, clockMs)
    if (counted.length > 0 || reading.isAfterRestart) storeRateClock(queries, reading)
    lines.flush()
    for (const { line, wake } of choice.blockedLines) lines.parkLine(line, wake)
    for (const { lane, wake } of choice.blockedLanes) lines.parkLane(lane, wake)
    if (runs.length > 0) this.#store.advance()
    workers.onClaimed(offer, choice, this.#store.revision)
    return {
      runs,
      version: this.#store.revision,
      wake: choice.wake,
      retryInMs: hasLeftRoom(offer, choice) ? retryInMsOf(choice.wake, offer, clockMs) : undefined,
      ...(choice.isExhausted && { isExhausted: true }),
      ...(!choice.hasMetLimits && { isUnlimited: true }),
    }
  }

  #take({ label, marked }: Offer, { run, facts, line, turn }: Chosen<StoredRun>): Claimed['runs'][number] {
    const { table } = this
    const claim = { label, isMarked: marked.includes(facts.functionName) }
    table.claim(run, facts, claim)
    if (turn !== undefined) table.lines.setTurn(line, turn)
    const { details, input, hasParts } = readBytes(this.#queries, run)
    return {
      key: run.key,
      version: table.version,
      facts,
      details,
      input,
      claim,
      parts: hasParts ? this.#fewPartsOf(run) : [],
    }
  }

  #fewPartsOf({ id, key }: StoredRun): readonly RunPart[] | undefined {
    if (this.#queries.value(sql.hasFewParts, id) !== 1) return undefined
    return readParts(this.#queries, key, { prefix: '', partsMax: claimedPartsMax })
  }

  #changeQueue(queue: string, change: QueueChange): void {
    changeQueue(this.#queries, queue, change)
    this.table.lines.onQueueChanged(queue, 'group' in change ? change.group : undefined)
    this.#store.advance()
  }

  #removeExpired(untilMs: number, runsMax: number): number {
    const removed = removeExpired(this.#queries, this.table, untilMs, runsMax)
    if (removed > 0) this.#store.advance()
    return removed
  }

  /** If rows are left, the next commit continues. */
  #sweep(): void {
    removeAbsentWorkers(this.#queries)
    const { clockMs, wallMs } = readRateClock(this.#queries)
    const counts = [
      removeOldStarts(this.#queries, clockMs, sweptRowsMax),
      removeOldEndings(this.#queries, wallMs, sweptRowsMax),
    ]
    if (!counts.includes(sweptRowsMax)) this.#sweptMs = monotonicMs()
  }
}
