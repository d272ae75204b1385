/**
 * Claims the runs of one queue for this worker.
 *
 * Reads, and claims that count against limits, are exclusive: the claimer starts nothing else and buffers the changes
 * from the watch. Other claims are independent and may overlap. An outdated view of the queue only makes a claim fail.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { backoffMs } from '../../../base/backoff.ts'
import { revision } from '../../../base/identifiers.ts'
import { anyOutage, engineOutage, unreadableCodes } from '../../../base/temporary-errors.ts'
import type { Member } from '../../../kernel/member.ts'
import { timerMsMax } from '../../../kernel/sleep.ts'
import type { Cancel } from '../../../platform/clock.ts'
import type { Change, WatchBatch } from '../../../platform/engine.ts'
import {
  isSegmentKey,
  noChange,
  type Reservation,
  readableRunsAt,
  readyKeyOf,
  readyPrefix,
  repairIndexRows,
  type RunClaim,
  type KnownWorkers,
  type RunTable,
} from '../runs/client.ts'
import { queuePrefixOf, runOfJobKey } from '../runs/state/queue-rows.ts'
import { Choice, likelyRunsOf, type QueueFacts, type Room, type Position } from './choice.ts'
import { reviewKeptSlots } from './kept-slots.ts'
import type { PageRequest, ReadyRun } from './lane.ts'
import { Lanes } from './lanes.ts'
import { QueueLimits, settingKeysOf } from './limits.ts'
import { parseReadyKey, type ReadyKey, unpackRow } from './rows.ts'

const claimsAtOnce = 128
/** The claims in a queue with limits share a transaction, and each claim takes up to ten operations. */
const limitedClaimsAtOnce = 12
const readsAtOnce = 32
/** Rows are read ahead for this many more rounds of claims. */
const roundsAhead = 4
const retryMsMin = 4
const retryMsMax = 1_000
/** A stale index row is checked for damage if the watch has not reported its deletion within this time. */
const staleMs = 1_000

export interface ClaimerParts {
  readonly member: Member
  readonly workers: KnownWorkers
  readonly table: RunTable
  /** Distributes the free slots among the queues now. */
  deal(this: void): void
  /** Gives the next turn to a queue that won no run in its last turn. */
  repeatTurn(claimer: Claimer): void
}

/** A run that was chosen, with the slot that it will get. */
interface Chosen {
  readonly ready: ReadyRun
  readonly place: Reservation
}

export class Claimer implements QueueFacts {
  limits: QueueLimits | undefined
  readonly lanes = new Lanes()
  readonly first = new Map<string, ReadyRun & { readonly isReferred?: true }>()
  rivalAtMs = -Infinity
  readonly #parts: ClaimerParts
  readonly #id: string | undefined
  readonly #readyPrefix: string
  readonly #settingKeys: readonly string[]
  readonly #room: Room
  readonly #positions = new Map<string, Position>()
  /** The jobs that keep a slot and that `#findKeptRuns` has not examined yet. */
  #unsearched = new Set<string>()
  /** The index keys whose runs were found not to be ready. */
  readonly #stale = new Set<string>()
  /** The changes buffered during an exclusive operation. Undefined when there is no such operation. */
  #held: WatchBatch[] | undefined
  #openClaims = 0
  #wonClaims = 0
  #failures = 0
  #restsUntilMs = -Infinity
  #timer: { readonly atMs: number; readonly cancel: Cancel } | undefined

  /** @param id - undefined for the implicit queue, which has all runs that were started without a queue. */
  constructor(parts: ClaimerParts, id: string | undefined) {
    const { table } = parts
    this.#parts = parts
    this.#id = id
    this.#readyPrefix = id === undefined ? readyPrefix : queuePrefixOf(id, 'ready')
    this.#settingKeys = id === undefined ? [] : settingKeysOf(id)
    this.#room = { hasRoomFor: (module) => table.hasRoomFor(module, id), has: (key) => table.has(key) }
  }

  get isIdle(): boolean {
    return this.lanes.size + this.first.size + this.#stale.size === 0 && this.#held === undefined
  }

  /** Takes a row that existed before the watch began. One row per lane is enough. */
  onFound(key: string): void {
    if (key.startsWith(this.#readyPrefix)) this.lanes.open(parseReadyKey(key), 'unread')
  }

  onChanges(batch: WatchBatch): void {
    if (this.#held !== undefined) {
      this.#held.push(batch)
      return
    }
    const nowMs = this.#parts.member.clock.now()
    this.limits?.apply(batch)
    for (const { kind, key } of batch.changes) {
      if (key.startsWith(this.#readyPrefix)) {
        const ready = parseReadyKey(key)
        this.#stale.delete(key)
        if (kind === 'put') this.#add(ready, nowMs)
        else if (this.#remove(ready) && !this.#room.has(ready.key)) this.rivalAtMs = nowMs
      } else if (this.#settingKeys.includes(key)) {
        this.limits = undefined
        this.#restsUntilMs = -Infinity
      } else if (this.limits?.isLimited === true && key.startsWith(this.limits.kept.prefix)) {
        if (kind === 'put') this.#unsearched.add(runOfJobKey(key))
        else {
          this.#unsearched.delete(runOfJobKey(key))
          this.#forgetUncovered()
        }
      }
    }
  }

  /** Another worker has found that the run needs this worker's code. */
  onReferred(indexKey: string): void {
    this.first.set(indexKey, { ...parseReadyKey(indexKey), seenAtMs: -Infinity, isReferred: true })
  }

  onWorkersChanged(): void {
    this.#positions.clear()
  }

  recallForgotten(): void {
    if (this.#held === undefined) for (const lane of this.lanes.ordered) lane.recallForgotten()
  }

  positionOf(module: string): Position {
    const known = this.#positions.get(module)
    if (known !== undefined) return known
    const workers = this.#parts.workers.claimersOf(module, this.#id)
    const position = { index: workers.indexOf(this.#parts.member.address), count: workers.length }
    this.#positions.set(module, position)
    return position
  }

  /**
   * Takes one free slot per iteration, so that queues can take turns. The caller must iterate to the end, where the
   * claims are sent.
   */
  *turns(): Generator<void> {
    const { member, table } = this.#parts
    const nowMs = member.clock.now()
    const module = this.#held === undefined && this.#openClaims < claimsAtOnce ? this.#moduleWithRoom() : undefined
    if (module === undefined || this.limits?.isStopped === true || this.limits?.isBehind === true) return
    if (nowMs < this.#restsUntilMs) return this.#wakeAt(this.#restsUntilMs)
    const id = this.#id
    if (id !== undefined && this.limits !== undefined && this.#unsearched.size > 0)
      return this.#read(module, [() => this.#findKeptRuns(id)])

    const choice = new Choice(this, this.#room, nowMs)
    const chosenMax = this.limits?.isLimited === true ? limitedClaimsAtOnce : claimsAtOnce - this.#openClaims
    const chosen: Chosen[] = []
    const reads: (() => Promise<void>)[] = []
    let lookedAhead = 0
    for (const next of choice.runs()) {
      // A worker that leaves all jobs of a queue to others never reads its limits.
      if (id !== undefined && this.limits === undefined) return this.#read(module, [() => this.#readLimits(id)])
      if (!('onPage' in next) && isSegmentKey(next.key)) {
        // No page of the lane may be read while a segment is being unpacked.
        if (reads.length === 0) reads.push(() => this.#unpack(next))
        break
      }
      const read = this.#readFor(next)
      if (read !== undefined) reads.push(read)
      else if (reads.length === 0 && !('onPage' in next)) {
        chosen.push({ ready: next, place: table.reserve(next.key, next.module, id) })
        yield
      }
      if (reads.length > 0) lookedAhead++
      if (chosen.length === chosenMax || lookedAhead === readsAtOnce) break
    }
    if (chosen.length > 0) void this.#perform(this.#claim(chosen, this.limits), this.limits?.isLimited === true)
    else if (reads.length > 0) this.#read(module, reads)
    else this.#wakeAt(choice.changesAtMs)
  }

  #moduleWithRoom(): string | undefined {
    for (const module of this.lanes.modules)
      if (this.positionOf(module).index >= 0 && this.#room.hasRoomFor(module)) return module
    for (const { module, isReferred } of this.first.values())
      if (isReferred === true && this.#room.hasRoomFor(module)) return module
    return undefined
  }

  #readFor(next: ReadyRun | PageRequest): (() => Promise<void>) | undefined {
    const { engine, clock } = this.#parts.member
    const rates = this.limits?.groupRates
    if (!('onPage' in next)) return rates?.lacks(next.group) === true ? () => rates.read(next.group) : undefined
    const { prefix, after, entriesMax } = next
    return async () => next.onPage(await engine.list(prefix, { after, entriesMax }), clock.now())
  }

  async #unpack({ indexKey, lanePrefix, group }: ReadyKey): Promise<void> {
    await unpackRow(this.#parts.member.engine, indexKey)
    this.lanes.get(lanePrefix)?.invalidate(group)
  }

  /** Holds a slot during the reads, or the queue would lose its turn. */
  #read(module: string, reads: readonly (() => Promise<void>)[]): void {
    const slots = this.#parts.table.slotsOf(module, this.#id)
    slots?.take()
    const reading = allEnded(reads.map((read) => read())).finally(() => {
      this.lanes.dropEmpty()
      slots?.release()
    })
    void this.#perform(reading, true)
  }

  async #perform(work: Promise<void>, isExclusive: boolean): Promise<void> {
    const held: WatchBatch[] = []
    if (isExclusive) this.#held = held
    try {
      await work
    } catch (error) {
      // `describe` reports limits that cannot be read.
      this.#parts.member.background.report('claim runs', error, [...anyOutage, ...unreadableCodes])
      this.#rest(retryMsMax)
    }
    if (isExclusive) this.#held = undefined
    for (const batch of held) this.onChanges(batch)
    this.#parts.deal()
  }

  async #readLimits(id: string): Promise<void> {
    const { member } = this.#parts
    this.limits = await QueueLimits.read(member, id)
    if (this.limits === undefined) return this.#rest(retryMsMax)
    this.#unsearched = new Set(this.limits.kept.jobs.keys())
    this.#forgetUncovered()
    // After a pause, all workers begin at once.
    this.rivalAtMs = member.clock.now()
  }

  /** Finds the ready runs that already have a slot. They may be far back in a lane, behind jobs that cannot get one. */
  async #findKeptRuns(id: string): Promise<void> {
    const limits = this.limits as QueueLimits
    const page = [...this.#unsearched].slice(0, claimsAtOnce)
    const jobs = page.filter((job) => limits.kept.jobs.has(job))
    for (const indexKey of await reviewKeptSlots(this.#parts.member.engine, id, limits, jobs))
      if (!this.first.has(indexKey)) this.first.set(indexKey, { ...parseReadyKey(indexKey), seenAtMs: -Infinity })
    for (const job of page) this.#unsearched.delete(job)
  }

  async #claim(chosen: readonly Chosen[], limits: QueueLimits | undefined): Promise<void> {
    this.#openClaims += chosen.length
    const wonBefore = this.#wonClaims
    try {
      this.#askForRows(chosen.map(({ ready }) => ready))
      const claims = await this.#claimsOf(chosen, limits)
      const isShared = limits?.isLimited === true && claims.length > 0
      const sent = (isShared ? [claims] : claims.map((claim) => [claim])).map((some) => this.#send(some, limits))
      this.#readAhead(chosen)
      await allEnded(sent)
    } finally {
      this.#openClaims -= chosen.length
      if (this.#wonClaims === wonBefore) this.#parts.repeatTurn(this)
      for (const { place } of chosen) place.fill(undefined)
    }
  }

  /** Leaves out the runs that are no longer ready, or that this worker cannot execute now. */
  async #claimsOf(chosen: readonly Chosen[], limits: QueueLimits | undefined): Promise<(Chosen & RunClaim)[]> {
    const { member, table } = this.#parts
    const codeOf = table.codeFinder(this.#id)
    const claims: (Chosen & RunClaim)[] = []
    for (const { ready, place } of chosen) {
      const run = await ready.stored
      if (run === undefined || readyKeyOf(run) !== ready.indexKey) {
        this.#onStale(ready)
        continue
      }
      const claim = await table.claimOf(place, run, await codeOf(ready.module), limits?.keepsSlot(run.key) === true)
      if ('row' in claim) claims.push({ ready, ...claim })
      else {
        ready.notBeforeMs = member.clock.now() + claim.retryMs
        ready.stored = undefined
      }
    }
    return claims
  }

  async #send(claims: readonly (Chosen & RunClaim)[], limits: QueueLimits | undefined): Promise<void> {
    const also = limits?.transactionFor(claims.map(({ ready }) => ready)) ?? noChange
    const result = await this.#parts.table.commitClaims(claims, also)
    if (result.isClaimed) {
      this.#failures = 0
      this.#wonClaims += claims.length
      for (const { ready } of claims) this.#remove(ready)
      if (limits?.isLimited === true) limits.onClaimSeen(result.revision)
      return
    }
    limits?.onClaimSeen(result.reads[0]?.revision ?? 0)
    for (const [index, { ready }] of claims.entries()) ready.stored = Promise.resolve(result.runs[index])
    if (limits?.isBehind === true) {
      // A random delay keeps the workers that lost this race from retrying at the same moment.
      this.#rest(retryMsMin * this.#parts.workers.all().length)
    } else if (claims.every(({ run }, index) => run.revision === result.runs[index]?.revision)) {
      if (this.limits !== limits) return
      this.#rest(retryMsMax)
      this.limits = undefined
    }
  }

  #readAhead(chosen: readonly Chosen[]): void {
    const lane = this.lanes.get(chosen.at(-1)?.ready.lanePrefix ?? '')
    const position = lane && this.positionOf(lane.module)
    if (lane === undefined || position === undefined || position.index < 0) return
    // The runs that are being claimed are still the first of their lane.
    if (likelyRunsOf(this.lanes.from(lane), position, 3 * this.#openClaims).every(({ stored }) => stored !== undefined))
      return
    this.#askForRows(likelyRunsOf(this.lanes.from(lane), position, (3 + roundsAhead) * this.#openClaims))
  }

  #askForRows(runs: readonly ReadyRun[]): void {
    const unread = runs.filter(({ stored, key }) => stored === undefined && !isSegmentKey(key)).slice(0, claimsAtOnce)
    if (unread.length === 0) return
    const keys = unread.map(({ key }) => key)
    const reading = readableRunsAt(this.#parts.member.engine, keys)
    const byKey = reading.then((found) => new Map(found.map((run) => [run.key, run])))
    for (const ready of unread) {
      ready.stored = byKey.then((found) => found.get(ready.key))
      // The claim that needs the row reports the error, or reads it again.
      ready.stored.catch(() => (ready.stored = undefined))
    }
  }

  /** The run is no longer ready. Usually another worker has claimed it, and the watch is about to report that. */
  #onStale(ready: ReadyKey): void {
    const { clock } = this.#parts.member
    const wasFirst = this.first.has(ready.indexKey)
    this.rivalAtMs = clock.now()
    if (!this.#remove(ready) && !wasFirst) return
    this.#stale.add(ready.indexKey)
    clock.after(staleMs, () => void this.#checkStale(ready), { background: true })
  }

  /** Takes a damaged row out of the index. Any other row that is still there goes back into its lane. */
  async #checkStale({ key, indexKey }: ReadyKey): Promise<void> {
    if (!this.#stale.has(indexKey)) return
    const { engine } = this.#parts.member
    const isGone = await repairIndexRows(engine, [key], [indexKey])
      .then(async () => (await engine.get(indexKey)) === undefined)
      .catch(reportAs(engine, 'repair an index', engineOutage))
    if (!this.#stale.delete(indexKey) || isGone === true) return
    const change: Change = { kind: 'put', key: indexKey, value: new Uint8Array(0), lease: undefined }
    this.onChanges({ revision: revision(0), changes: [change] })
    this.#parts.deal()
  }

  #add(ready: ReadyKey, nowMs: number): void {
    this.lanes.open(ready, 'empty').add(ready, nowMs)
    if (this.limits?.covers(ready.key) === true) this.first.set(ready.indexKey, { ...ready, seenAtMs: nowMs })
  }

  /** Ends the turn of the run's lane. Returns whether the run was known. */
  #remove({ indexKey, lanePrefix }: ReadyKey): boolean {
    const lane = this.lanes.get(lanePrefix)
    this.first.delete(indexKey)
    if (lane?.remove(indexKey) !== true) return false
    this.lanes.endTurn(lane)
    return true
  }

  #forgetUncovered(): void {
    for (const { indexKey, key, isReferred } of this.first.values())
      if (isReferred !== true && this.limits?.covers(key) !== true) this.first.delete(indexKey)
  }

  /** Pauses for a random time, which grows with each failure in a row. */
  #rest(pauseMsMax: number): void {
    const { clock, random } = this.#parts.member
    this.#restsUntilMs = clock.now() + random.below(backoffMs(this.#failures++, retryMsMin, pauseMsMax))
  }

  #wakeAt(atMs: number): void {
    const { member, deal } = this.#parts
    if (atMs >= (this.#timer?.atMs ?? Infinity)) return
    this.#timer?.cancel()
    const onDue = (): void => {
      this.#timer = undefined
      deal()
    }
    const delayMs = Math.min(timerMsMax, Math.max(1, Math.ceil(atMs - member.clock.now())))
    this.#timer = { atMs, cancel: member.clock.after(delayMs, onDue, { background: true }) }
  }
}

/** Like `Promise.all`, but rejects only when all have settled. */
async function allEnded(promises: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(promises)) if (result.status === 'rejected') throw result.reason
}
