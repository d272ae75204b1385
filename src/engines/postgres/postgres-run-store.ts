/** The run store on PostgreSQL. Its writes wait in the engine's queue, and its reads use the engine's connections. */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import { compareCodePoints } from '../../base/text.ts'
import type { Condition } from '../../platform/engine.ts'
import {
  type ClaimableCount,
  type Claimed,
  type CountedFact,
  type Ending,
  endingsKeptMs,
  type FinishedState,
  hasLeftRoom,
  type Offer,
  type PartName,
  type PartRange,
  type QueueChange,
  type QueueSettings,
  type RunCount,
  type RunEntry,
  type RunPage,
  type RunPart,
  type RunSelector,
  type RunStore,
  type SearchedPiece,
  type SearchedTable,
  type SearchPosition,
  type Subject,
} from '../../platform/run-store.ts'
import type { SystemTime, TimeSample } from '../../platform/system-time.ts'
import { monotonicMs } from '../monotonic.ts'
import { Fields, recordOf, recordsOf } from './connection/binary-records.ts'
import { type Database, expanded } from './connection/database.ts'
import { type Asked, ReadBatches } from './system/read-batches.ts'
import type { StoredSystem } from './system/stored-system.ts'
import { Answer, byteasOrNull } from './system/binary-values.ts'
import { lostAnswer, type WriteQueue } from './keys/write-queue.ts'
import type { Answered } from './keys/write-request.ts'
import { byteSearchQuery, searchedPieceOf } from './runs/byte-search-sql.ts'
import { type Command, queueCommand } from './runs/request-commands.ts'
import { claimableQuery } from './runs/claimable-sql.ts'
import { firstExpiryQuery } from './runs/expiry-sql.ts'
import type { KnownOffer } from './runs/known-offers.ts'
import { type Caller, divide, mayMerge, merged } from './runs/merged-claims.ts'
import { allPartsQuery, bound, endingsQuery, endOf, limitOf, type Query } from './runs/packed-queries.ts'
import { type PackedQueue, queuesQuery, settingsOf } from './runs/postgres-queue-rows.ts'
import { indexedName, jsonBytes, jsonNumber } from './runs/run-parameters.ts'
import { type ClaimedRun, entriesOf, namedPartsOf, partsOf } from './runs/run-columns.ts'
import type { Commanding } from './runs/run-rounds.ts'
import type { RunWaits } from './runs/postgres-run-waits.ts'
import { countQuery, findQuery, searchOf } from './runs/search-sql.ts'

const queuesPerQuery = 1_000
/** One in so many claims is a review (`unordered-claim-sql.ts`). Primes keep the reviews from always meeting one scope. */
const claimsPerReview = 31
/** One in so many is ordered even if it finds no reason. Otherwise a floor would never pass the entries that wait for a vacuum. */
const claimsPerOrderedReview = 17 * claimsPerReview
const orderedClaimsMax = 8

interface Found {
  readonly version: number
  readonly runs: ReadonlyMap<string, RunEntry>
  readonly pages: readonly (Buffer | undefined)[]
}

export interface RunStoreParts {
  readonly system: StoredSystem
  readonly database: Database
  readonly writes: WriteQueue
  readonly waits: RunWaits
  readonly time: SystemTime
  /** Gets the server's time if a claim shows that `time` is ahead of it. */
  readonly onTime: (sample: TimeSample) => void
  /** Throws if the engine has ended. */
  readonly checkOpen: () => void
}

export class PostgresRunStore implements RunStore {
  readonly #engine: RunStoreParts
  readonly #batches = new ReadBatches<object, Found>((asked) => this.#read(asked))
  /** Those that were answered. The first is an ordered review, so that short-lived workers make some too. */
  #claimCount = 0

  constructor(engine: RunStoreParts) {
    this.#engine = engine
  }

  claim(offer: Offer): Promise<Claimed> {
    if (offer.runsMax === 0)
      return Promise.try(() => this.#execute(undefined)).then(() => ({ runs: [], retryInMs: undefined }))
    return new Promise((resolve, reject) => {
      const { waits, writes, checkOpen } = this.#engine
      checkOpen()
      const caller = { offer, resolve, reject }
      const known = waits.offers.of(offer)
      const earlier = known.latestClaim
      if (earlier !== undefined && mayMerge(earlier.offer, offer) && writes.withdrawClaim(earlier.transaction))
        void this.#claimFor([...earlier.callers, caller], merged(earlier.offer, offer), known)
      else void this.#claimFor([caller], offer, known)
    })
  }

  async read(keys: readonly string[]): Promise<readonly RunEntry[]> {
    this.#engine.checkOpen()
    if (keys.length === 0) return []
    const batch = this.#batches.open()
    for (const key of keys) batch.keys.add(key)
    const { runs } = await batch.promise
    return keys.flatMap((key) => runs.get(key) ?? [])
  }

  async parts(key: string, range: PartRange): Promise<readonly RunPart[]> {
    this.#engine.checkOpen()
    const batch = this.#batches.open()
    const index = batch.ranges.push({ key: jsonBytes(indexedName(key)), ...packedRange(range) }) - 1
    return this.#seen(partsOf(new Fields((await batch.promise).pages[index])))
  }

  async allParts(after: PartName | undefined, partsMax: number): Promise<readonly (RunPart & PartName)[]> {
    return namedPartsOf(await this.#query(allPartsQuery(after, partsMax)))
  }

  async find(filter: RunSelector, page: RunPage): Promise<readonly RunEntry[]> {
    const runs = this.#seen(entriesOf(await this.#search(findQuery(filter, page))))
    const lastKey = runs[page.runsMax - 1]?.key
    if (page.by !== 'key' || lastKey === undefined || indexedName(lastKey) === lastKey) return runs
    const sorted = entriesOf(await this.#search(findQuery(filter, page, lastKey)))
    // Runs may have left between the two statements, and a short page would be taken for the last.
    return sorted.length === page.runsMax ? sorted : await this.find(filter, page)
  }

  async count(filter: RunSelector, by: readonly CountedFact[], runsMax = Infinity): Promise<readonly RunCount[]> {
    const packed = await this.#search(countQuery(filter, by, runsMax))
    return recordsOf<[number, number | undefined, ...(Buffer | string | boolean | undefined)[]]>(packed).map(
      ([count, firstDueMs, ...facts]) => ({
        ...Object.fromEntries(
          by.map((name, index) => [name, name === 'isExempt' ? facts[index] || undefined : facts[index]?.toString()]),
        ),
        count,
        firstDueMs,
      }),
    )
  }

  async countClaimable(nowMs: number, runsMax: number): Promise<readonly ClaimableCount[]> {
    const records = recordsOf<[Buffer, number, number]>(await this.#search(claimableQuery(nowMs, runsMax)))
    return records.map(([module, count, firstDueMs]) => ({ module: module.toString(), count, firstDueMs }))
  }

  async searchBytes(
    table: SearchedTable,
    needles: readonly Uint8Array[],
    from?: SearchPosition,
  ): Promise<SearchedPiece> {
    return searchedPieceOf(await this.#search(byteSearchQuery(table, needles, from)))
  }

  async removeExpired(untilMs: number, runsMax: number): Promise<number> {
    const [fromMs] = recordOf<[number?]>(await this.#search(firstExpiryQuery(untilMs)))
    if (fromMs === undefined) return 0
    const { answer } = await this.#execute({
      kind: 'remove-expired',
      from_ms: jsonNumber(fromMs),
      until_ms: jsonNumber(untilMs),
      runs_max: limitOf(runsMax),
    })
    return new Answer(answer).int()
  }

  async latestVersion(): Promise<number> {
    this.#engine.checkOpen()
    return (await this.#batches.open().promise).version
  }

  async queues(ids: readonly string[]): Promise<readonly QueueSettings[]> {
    const found = new Map<string, QueueSettings>()
    for (let first = 0; first < ids.length; first += queuesPerQuery) {
      const some = ids.slice(first, first + queuesPerQuery)
      const packed = await this.#query(queuesQuery(some))
      for (const queue of recordsOf<PackedQueue>(packed)) found.set(queue[0].toString(), settingsOf(queue))
    }
    return ids.map((id) => found.get(id) ?? { limits: {}, groupLimits: [], pausedUntilMs: undefined })
  }

  async changeQueue(id: string, change: QueueChange, conditions: readonly Condition[] = []): Promise<boolean> {
    return (await this.#execute(queueCommand(id, change), conditions)).succeeded
  }

  async endings(
    queue: string,
    cursor?: number,
  ): Promise<{ readonly endings: readonly Ending[]; readonly cursor: number }> {
    const packed = await this.#query(endingsQuery(queue, cursor))
    const [followedMs = 0, keptAfter = Infinity, next = 0, page] =
      recordsOf<[number, number, number, Buffer?]>(packed)[0] ?? []
    if (cursor !== undefined && cursor < keptAfter)
      throw new CardumenError(
        'compacted',
        `The endings of the queue ${queue} after version ${cursor} are no longer kept.`,
      )
    if (followedMs < endingsKeptMs) {
      await this.#execute({ kind: 'follow', id: jsonBytes(queue) })
      if (cursor === undefined) return await this.endings(queue)
    }
    const endings = recordsOf<[Buffer, FinishedState, number]>(page).map(([key, state, atMs]) => ({
      key: key.toString(),
      state,
      atMs,
    }))
    return { endings, cursor: Math.max(next, cursor ?? 0) }
  }

  until(subject: Subject, signal: Signal): Promise<void> {
    return this.#engine.waits.until(subject, signal)
  }

  async #claimFor(callers: readonly Caller[], offer: Offer, known: KnownOffer): Promise<void> {
    const { waits, system, writes, time, onTime } = this.#engine
    const sentMs = monotonicMs()
    const isReview = this.#claimCount % claimsPerReview === 0
    known.isSpreading ||= offer.hasMoreRoom === true
    if (offer.isAhead !== true) known.slots = known.isSpreading ? 1 : Math.max(known.slots, offer.runsMax)
    const transaction: Commanding = {
      conditions: [{ kind: 'present', key: offer.whilePresent }],
      then: [],
      claim: {
        offer,
        id: known.id,
        listener: waits.listener,
        sentAtMs: time.nowMs(),
        wasOutOfWork: known.isOutOfWork,
        expectsOrder: this.#claimCount % claimsPerOrderedReview === 0 || known.orderedClaimsLeft > 0,
        isReview,
        slots: known.slots,
      },
    }
    known.latestClaim = { offer, callers, transaction }
    // A follow-up may not be sent.
    if (offer.isFollowUp !== true) known.wokenVersion = 0
    try {
      const { answer, claimed, needsOrder } = await writes.add({ transaction, sizeBytes: 0 }, (done) => done, true)
      this.#claimCount++
      const { version, retryMs, end, count, hasLimits, isExhausted, isUnsorted, engineMs } = claimAnswerOf(answer)
      if (engineMs !== undefined) onTime({ sentMs, engineMs, receivedMs: monotonicMs() })
      known.claimedVersion = version ?? system.seenRecord
      known.retryMs = retryMs
      if (claimed === undefined && count > 0) throw lostAnswer()
      const taken = claimed?.slice(end - count, end) ?? []
      const runs = inTurns(isUnsorted === true ? taken.sort(byLaneAndAge) : taken)
      const hasNeededOrder = needsOrder === true || hasLimits || runs.some(({ facts }) => facts.group !== '')
      known.orderedClaimsLeft = hasNeededOrder ? orderedClaimsMax : Math.max(0, known.orderedClaimsLeft - 1)
      const hasRoom = hasLeftRoom(offer, { runs, isExhausted })
      known.isOutOfWork = !hasLimits && offer.isAhead !== true && hasRoom && retryMs > offer.nowMs
      divide(callers, runs, retryMs, {
        ...(!hasLimits && waits.listener !== undefined && { isUnlimited: true }),
        ...(hasLimits && offer.isAhead === true && { hasMetLimits: true }),
        ...(isExhausted && { isExhausted }),
      })
      if (known.latestClaim?.transaction !== transaction) this.#reviewFollowUp(known)
    } catch (error) {
      for (const { reject } of callers) reject(error)
    }
    if (known.latestClaim?.transaction === transaction) known.latestClaim = undefined
  }

  /** An idle offer is woken for any new run, so a claim that is still unsent would be in vain unless that has happened. */
  #reviewFollowUp(known: KnownOffer): void {
    const { waits, writes } = this.#engine
    const next = known.latestClaim
    if (next?.offer.isFollowUp !== true) return
    const isNeedless = known.isOutOfWork && waits.listener !== undefined && known.wokenVersion <= known.claimedVersion
    if (isNeedless && writes.withdrawClaim(next.transaction)) {
      known.latestClaim = undefined
      divide(next.callers, [], known.retryMs, { isUnlimited: true })
    } else if (writes.isUnsent(next.transaction)) known.wokenVersion = 0
  }

  #execute(command: Command | undefined, conditions: readonly Condition[] = []): Promise<Answered> {
    this.#engine.checkOpen()
    const transaction = { conditions, then: [], command }
    return this.#engine.writes.add({ transaction, sizeBytes: 0 }, (done) => done, true)
  }

  async #read({ keys, ranges }: Asked<object>): Promise<Found> {
    const { system, database } = this.#engine
    const values = [byteasOrNull(Array.from(keys, indexedName)), ranges.length > 0 ? JSON.stringify(ranges) : null]
    const [, version, live, ended, pages = []] = await system.readRuns<[number, number, Buffer?, Buffer?, Buffer[]?]>(
      database,
      'select @.read_runs($1,$2,$3,$4,$5) answer',
      values,
    )
    const runs = [...this.#seen(entriesOf(live)), ...this.#seen(entriesOf(ended))]
    return { version, runs: new Map(runs.map((run) => [run.key, run])), pages }
  }

  /** Notes their versions, so that the engine ends if a failover loses one. */
  #seen<Items extends readonly { readonly version: number }[]>(items: Items): Items {
    for (const { version } of items) this.#engine.system.seeVersion(version)
    return items
  }

  async #search(query: Query): Promise<Buffer | undefined> {
    const { system, database, checkOpen } = this.#engine
    checkOpen()
    const { sql, texts } = searchOf(query)
    const values = [expanded(sql, database.address.schema), byteasOrNull(texts)]
    const call = 'select @.search($1,$2,$3,$4,$5) answer'
    const [, packed] = await system.readRuns<[number, Buffer?]>(database, call, values, true)
    return packed
  }

  async #query(query: Query): Promise<Buffer | undefined> {
    const { system, database, checkOpen } = this.#engine
    checkOpen()
    const { sql, values } = bound(query, 3)
    const whole = `select record_send(row(@.shown_version($1, $2, $3), (select string_agg(packed, '') from (${sql}) found))) answer`
    const [, packed] = await system.readRuns<[number, Buffer?]>(database, whole, values, true)
    return packed
  }
}

interface ClaimAnswer {
  readonly version: number | undefined
  readonly retryMs: number
  /** Its runs are the last `count` before this position, among those that the request has claimed. */
  readonly end: number
  readonly count: number
  readonly hasLimits: boolean
  readonly isExhausted: boolean
  /** The runs of each lane have a version of their own, and are in no order. */
  readonly isUnsorted?: boolean
  /** The server's time, if the worker's was ahead of it. */
  readonly engineMs?: number | undefined
}

/** A claim whose worker is gone has no answer. */
function claimAnswerOf(packed: Buffer | undefined): ClaimAnswer {
  if (packed === undefined)
    return { version: undefined, retryMs: Infinity, end: 0, count: 0, hasLimits: false, isExhausted: false }
  const answer = new Answer(packed)
  const version = answer.number()
  const retryMs = answer.number()
  const end = answer.int()
  const count = answer.int()
  const flags = answer.int()
  const engineMs = answer.hasMore ? answer.number() : undefined
  const [isExhausted, hasLimits, isUnsorted] = [(flags & 1) !== 0, (flags & 2) !== 0, (flags & 4) !== 0]
  return { version, retryMs, end, count, isExhausted, hasLimits, isUnsorted, engineMs }
}

function byLaneAndAge(left: ClaimedRun, right: ClaimedRun): number {
  return (
    left.version - right.version ||
    (left.facts.dueMs ?? 0) - (right.facts.dueMs ?? 0) ||
    left.facts.order - right.facts.order ||
    compareCodePoints(left.key, right.key)
  )
}

/** The server takes several turns of a queue at once, so this restores the order of one run from each. */
function inTurns(runs: readonly ClaimedRun[]): readonly ClaimedRun[] {
  if (runs.every(({ version }) => version === runs[0]?.version)) return runs
  const queues = Map.groupBy(runs, ({ facts }) => (facts.isExempt ? '' : facts.queue))
  const turns = [...queues.values()].flatMap((ofQueue) => ofQueue.map((run, turn) => ({ run, turn })))
  return turns.sort((left, right) => left.turn - right.turn).map(({ run }) => run)
}

function packedRange(range: PartRange): object {
  if ('names' in range) return { names: [...new Set(range.names)].map((name) => jsonBytes(indexedName(name))) }
  const start = Buffer.from(range.prefix)
  const next = Buffer.from(range.after === undefined ? '' : `${range.after}\0`)
  return {
    first_name: jsonBytes(next.compare(start) > 0 ? next : start),
    end_name: jsonBytes(endOf(range.prefix)),
    parts_max: limitOf(range.partsMax),
  }
}
