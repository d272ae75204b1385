/**
 * The runs that this member owns or is claiming. The table is bounded; runs that find no room stay in the engine as ready.
 *
 * Every run enters the table in the same way. It reserves a place and a slot, a compare-and-set on its row makes this
 * member its owner, and only then does its function begin. The claim is either a separate transaction (`commitClaims`)
 * or part of a transaction in which this member would otherwise make the run ready (`withClaims`).
 */
import { reportAs } from '../../../../base/background-errors.ts'
import { Counters } from '../../../../base/counters.ts'
import { crc32 } from '../../../../base/crc32.ts'
import type { Revision } from '../../../../base/identifiers.ts'
import { anyOutage, engineOutage } from '../../../../base/temporary-errors.ts'
import { toUtf8 } from '../../../../base/text.ts'
import { ownLevel } from '../../../../base/version.ts'
import type { Member } from '../../../../kernel/member.ts'
import type { Operation, Transaction, TransactionResult } from '../../../../platform/engine.ts'
import { executionsMax } from '../../../../platform/workers.ts'
import type { OfferedCode } from '../code/code.ts'
import { type KnownWorker, type OwnRuns, type ToldOutcome, whileWorker, type Written } from '../code/workers.ts'
import { type ClaimRun, type RunChange, together, unchanged, updateOf } from '../state/changes.ts'
import { isSuspect } from '../state/decisions.ts'
import { sentPrefixOf } from '../state/messages.ts'
import {
  cancelItem,
  type InboxItem,
  inboxPrefixOf,
  isUntouched,
  livePrefixOf,
  notificationPrefixOf,
  readableRunOf,
  readInbox,
  readyKeyOf,
  runKeyOf,
  type RunRow,
  type StoredRun,
} from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import { type ClaimedRun, OwnedRun } from './owned-run.ts'
import { PeerLoads } from './peer-loads.ts'
import type { RunContext } from './run-record.ts'
import type { Slots } from './slots.ts'
import { type Trial, Trials } from './trial.ts'

/** A queue may fill this many places per free place. So one queue takes at most 7/8, and several still leave room. */
const placesPerFreePlace = 7
/** Delays before a worker retries a run that it could not claim. */
const obstacleRetryMs = 200
const referralRetryMs = 1_000
const earlyRetryMsMax = 1_000

interface Claimed extends ClaimedRun {
  readonly code: OfferedCode
  /** Undefined if the inbox must still be read. */
  readonly inbox: readonly InboxItem[] | undefined
}

/** A place in the table, with a slot of the run's work. */
export interface Reservation {
  readonly queue: string | undefined
  /** Executes the claimed run, or frees the place if given undefined. Only the first call counts. */
  fill(this: void, claimed: Claimed | undefined): void
  slots: Slots | undefined
  trial: Trial | undefined
  run: OwnedRun | undefined
  /** A notification arrived before the reply to the claim. */
  isInboxStale: boolean
  /** The queue was paused, possibly before the reply to the claim. */
  wasPaused: boolean
  outcome: Promise<ToldOutcome | undefined> | undefined
}

/** A claim that is ready to be sent. `row` is what it writes. */
export interface RunClaim {
  readonly place: Reservation
  readonly run: StoredRun
  readonly row: RunRow
  readonly code: OfferedCode
}

/** After a failure, `runs` has the runs as they are now, and `reads` what the caller's `otherwise` has read. */
type ClaimResult =
  | { readonly isClaimed: true; readonly revision: Revision }
  | {
      readonly isClaimed: false
      readonly runs: readonly (StoredRun | undefined)[]
      readonly reads: TransactionResult['reads']
    }

export class RunTable implements OwnRuns {
  /** Called when a slot or a place has become free. */
  onRoom: (() => void) | undefined
  /** Called for a ready run that needs this member's code, although other code is newer. */
  onReferred: ((queue: string | undefined, indexKey: string) => void) | undefined
  readonly #context: RunContext
  readonly #places = new Map<string, Reservation>()
  /** By queue, the places that its runs fill. */
  readonly #filled = new Counters()
  readonly #trials: Trials
  readonly #peerLoads: PeerLoads
  #isDraining = false

  constructor(context: RunContext) {
    this.#context = context
    this.#trials = new Trials(context.member.clock)
    this.#peerLoads = new PeerLoads(context.member)
  }

  has(key: string): boolean {
    return this.#places.has(key)
  }

  /** Undefined for a module, whose runs have no slots. */
  slotsOf(module: string, queue: string | undefined): Slots | undefined {
    return this.#context.offer.workOf(module, queue)?.slots
  }

  /** @param queue - undefined for a run that is not a job. */
  hasRoomFor(module: string, queue: string | undefined): boolean {
    if (this.#isDraining || this.slotsOf(module, queue)?.isAnyFree === false) return false
    const filled = queue === undefined ? 0 : this.#filled.of(queue)
    return filled < placesPerFreePlace * (executionsMax - this.#places.size)
  }

  /** The caller must have checked `hasRoomFor` and `has`, and must fill the place. */
  reserve(key: string, module: string, queue: string | undefined): Reservation {
    const { promise, resolve: fill } = Promise.withResolvers<Claimed | undefined>()
    const slots = this.slotsOf(module, queue)
    const place: Reservation = {
      queue,
      fill,
      slots,
      trial: undefined,
      run: undefined,
      isInboxStale: false,
      wasPaused: false,
      outcome: undefined,
    }
    slots?.take()
    if (queue !== undefined) this.#filled.add(queue, 1)
    this.#places.set(key, place)
    place.outcome = this.#execute(key, place, promise)
    return place
  }

  /** Returns a function that looks up the code of each module once, since that may cost a read. */
  codeFinder(queue: string | undefined): (module: string) => Promise<OfferedCode | undefined> {
    const found = new Map<string, Promise<OfferedCode | undefined>>()
    return (module) => {
      const code = found.get(module) ?? this.#context.offer.codeOf(module, queue)
      found.set(module, code)
      return code
    }
  }

  /** Prepares the claim of a ready run, or says when to ask again. A run that needs other code is referred to its workers. */
  async claimOf(
    place: Reservation,
    run: StoredRun,
    code: OfferedCode | undefined,
    keepsSlot: boolean,
  ): Promise<RunClaim | { readonly retryMs: number }> {
    const { member, workers } = this.#context
    if (code === undefined) return { retryMs: obstacleRetryMs }
    const others = workers.isUsual(run.row, code.version) ? undefined : await workers.othersFor(run.row)
    if (others !== undefined) {
      refer(member, run, others).catch(reportAs(member, 'refer a run to other code', anyOutage))
      return { retryMs: referralRetryMs }
    }
    const { state } = run.row
    const earlyMs = state.kind === 'ready' && state.isTimed === true ? state.sinceMs - member.clock.wallMs() : 0
    if (earlyMs > 0) return { retryMs: Math.min(earlyMs, earlyRetryMsMax) }
    if (isSuspect(run.row)) {
      place.trial = this.#trials.begin(run.row)
      if (place.trial === undefined) return { retryMs: obstacleRetryMs }
    }
    const row = this.#asOwn(run.row, 'claim', code, place)
    // A job that has left its queue to clean up still keeps its slot.
    if (row.job === undefined || !(keepsSlot || row.keepsSlot === true)) return { place, run, code, row }
    // The slot may have been freed while the queue had no `keepSlot`, so the slot's row is written again.
    const before = keepsSlot ? { ...run, row: { ...run.row, keepsSlot: false } } : run
    return { place, run: before, code, row: { ...row, keepsSlot } }
  }

  /** Claims all of the runs or none, and executes them. Retries through an outage, since no claim may stay in doubt. */
  async commitClaims(claims: readonly RunClaim[], also: Transaction): Promise<ClaimResult> {
    const { member, engine, retry } = this.#context
    const { conditions = [], then, otherwise = [] } = also
    const changes = claims.map(({ run, row }) => updateOf(run, row))
    const signs = claims.flatMap(({ run }) => [sentPrefixOf(run.key), inboxPrefixOf(run.key) + cancelItem.id])
    const transaction = {
      ...together(this.#whileWorker, { conditions, then: [...then, ...signs.map(getOf)] }, ...changes),
      otherwise: [...claims.map(({ run }) => getOf(runKeyOf(run.key))), ...otherwise],
    }
    const sentAtMs = member.clock.now()
    const { succeeded, revision, reads } = await retry(() => engine.transact(transaction))
    const runs = claims.map(({ run: { key }, row }, index) => {
      const entry = reads[index]
      return succeeded ? { key, row, revision } : entry && readableRunOf(entry)
    })
    for (const [index, { place, run: before, code }] of claims.entries()) {
      const run = runs[index]
      // After a failure, the run is this member's if an earlier attempt was committed.
      if (!this.#isOwn(run)) continue
      const wasUntouched = isUntouched(before.row)
      // A run that never had a child has an empty inbox, unless it has a message counter or a request to cancel.
      const hasNoSigns = succeeded && (reads[2 * index] ?? reads[2 * index + 1]) === undefined
      const inbox = hasNoSigns && wasUntouched && run.row.continuation === undefined ? [] : undefined
      place.fill({ run, code, wasUntouched, inbox, sentAtMs })
    }
    return succeeded ? { isClaimed: true, revision } : { isClaimed: false, runs, reads: reads.slice(claims.length) }
  }

  async withClaims<Result extends Written>(write: (claim: ClaimRun) => Promise<Result>): Promise<Result> {
    const written = Promise.withResolvers<Written | undefined>()
    let result: Result | undefined
    try {
      result = await write((key, row, item) => this.#claimBeside(key, row, item, written.promise))
      return result
    } finally {
      written.resolve(result)
    }
  }

  /** Returns the row that claims the run, and reserves a place until it is known whether that row was written. */
  async #claimBeside(
    key: string,
    before: RunRow,
    item: InboxItem | undefined,
    written: Promise<Written | undefined>,
  ): Promise<RunRow | undefined> {
    const { member, workers, offer } = this.#context
    const { module } = before
    // A queued job must wait for earlier jobs, and for the limits of its queue.
    if (before.job !== undefined || isSuspect(before) || !workers.takes(module)) return undefined
    const code = await offer.codeOf(module)
    if (code === undefined || code.kind === 'absent' || !workers.isUsual(before, code.version)) return undefined
    if (this.has(key) || !this.hasRoomFor(module, undefined) || !this.#mayKeep(key, before, item)) return undefined
    const place = this.reserve(key, module, undefined)
    const row = this.#asOwn(before, item === undefined ? 'start' : 'claim', code, place)
    const wasUntouched = isUntouched(before)
    const sentAtMs = member.clock.now()
    void this.#outcomeOfClaim(key, row, item, written)
      .catch(reportAs(member, 'settle a claim'))
      .then((found) => place.fill(found && { ...found, code, wasUntouched, sentAtMs }))
    return row
  }

  /**
   * A run is cheapest on the member that starts it. It is left to the worker that its key hashes to only if that worker
   * has fewer than half as many runs as this member.
   */
  #mayKeep(key: string, { module, parent }: RunRow, item: InboxItem | undefined): boolean {
    const otherRuns = this.#places.size - Number(parent !== undefined)
    if (item !== undefined || otherRuns <= 0) return true
    const { member, workers } = this.#context
    const claimers = workers.claimersOf(module, undefined)
    const first = claimers.at(-(crc32(toUtf8(key)) % claimers.length)) ?? member.address
    return first === member.address || this.#peerLoads.hasAtLeast(first, Math.ceil(otherRuns / 2))
  }

  async #outcomeOfClaim(
    key: string,
    row: RunRow,
    item: InboxItem | undefined,
    written: Promise<Written | undefined>,
  ): Promise<Pick<Claimed, 'run' | 'inbox'> | undefined> {
    const { member, engine, retry } = this.#context
    // The inbox can be read during the commit: an earlier item fails the commit, and a later item sends a notification.
    const [result, inbox] = await Promise.all([written, item ? inboxWith(member, key, item) : []])
    if (result !== undefined && result.wasInDoubt !== true)
      return result.succeeded ? { run: { key, row, revision: result.revision }, inbox } : undefined
    // Only another write keeps the write in doubt from committing later. Deleting the notification is harmless, because
    // the inbox is read next.
    const settling: Operation = { kind: 'delete', key: notificationPrefixOf(member.address) + key }
    const { reads } = await retry(() => engine.transact({ then: [settling, getOf(runKeyOf(key))] }))
    const run = reads[0] && readableRunOf(reads[0])
    return this.#isOwn(run) ? { run, inbox: undefined } : undefined
  }

  #asOwn(row: RunRow, by: 'start' | 'claim', code: OfferedCode, { trial }: Reservation): RunRow {
    const { member, memory } = this.#context
    const state = enter.running(by, member.address, {
      ...(row.state.kind === 'ready' && row.state.sinceMs !== row.startedAtMs && { sinceMs: row.state.sinceMs }),
      ...(trial !== undefined && { isOnTrial: true }),
    })
    // A job may work outside of steps and leave no record, so the claim records the version that begins it.
    const isFirst = row.job !== undefined && code.kind !== 'absent' && row.pin === undefined
    const versions = isFirst && (row.versions.length === 0 || isUntouched(row)) ? [code.version] : row.versions
    return memory.withStepsFlag({ ...row, versions, state }, code)
  }

  #isOwn(run: StoredRun | undefined): run is StoredRun {
    return run?.row.state.kind === 'running' && run.row.state.owner === this.#context.member.address
  }

  get #whileWorker(): RunChange {
    return whileWorker(this.#context.member.address)
  }

  async #execute(
    key: string,
    place: Reservation,
    claiming: Promise<Claimed | undefined>,
  ): Promise<ToldOutcome | undefined> {
    const { member, meter } = this.#context
    const claimed = await claiming
    const freeSlot = (): void => {
      place.slots?.release()
      place.slots = undefined
      this.onRoom?.()
    }
    try {
      if (claimed === undefined) return undefined
      place.run = new OwnedRun(this.#context, claimed, place.trial, freeSlot)
      if (place.isInboxStale) place.run.notifyInboxChanged()
      if (place.wasPaused) place.run.withdraw()
      if (this.#isDraining) place.run.drain()
      const { startId } = claimed.run.row
      const end = await place.run.execute(claimed.code, claimed.inbox)
      return startId === undefined ? end : end && { ...end, startId }
    } catch (error) {
      return member.background.report('execute a run', error)
    } finally {
      this.#places.delete(key)
      if (place.queue !== undefined) {
        this.#filled.add(place.queue, -1)
        if (claimed !== undefined) meter.onBusy(place.queue, member.clock.now() - claimed.sentAtMs)
      }
      place.trial?.end()
      freeSlot()
      // V8's discarded hash tables of the map still refer to the place, and would retain the run until a full
      // collection.
      place.run = undefined
      place.outcome = undefined
      place.fill = fillAgain
    }
  }

  outcome(key: string): Promise<ToldOutcome | undefined> | undefined {
    return this.#places.get(key)?.outcome
  }

  onNotified(key: string): void {
    const { member } = this.#context
    const place = this.#places.get(key)
    if (place?.run !== undefined) place.run.notifyInboxChanged()
    else if (place !== undefined) place.isInboxStale = true
    else this.#takeReferral(key).catch(reportAs(member, 'read a run that was referred to it', engineOutage))
  }

  async #takeReferral(key: string): Promise<void> {
    const { engine, address } = this.#context.member
    const { reads } = await engine.transact({
      conditions: [{ kind: 'absent', key: livePrefixOf(address) + key }],
      then: [{ kind: 'delete', key: notificationPrefixOf(address) + key }, getOf(runKeyOf(key))],
    })
    const run = reads[0] && readableRunOf(reads[0])
    const indexKey = run && readyKeyOf(run)
    if (indexKey !== undefined && !this.#isDraining) this.onReferred?.(run?.row.job?.queue, indexKey)
  }

  /** Gives back the jobs of the queue that still wait for a thread. */
  onPaused(queue: string): void {
    for (const place of this.#places.values()) {
      if (place.queue !== queue) continue
      place.wasPaused = true
      place.run?.withdraw()
    }
  }

  /** Takes no more runs, and resolves when all are given up. */
  async drain(): Promise<void> {
    this.#isDraining = true
    for (const { run } of this.#places.values()) run?.drain()
    for (const { outcome } of this.#places.values()) await outcome
  }

  /** The runs that are left are taken over when this member's lease ends. */
  close(): void {
    this.#isDraining = true
    for (const { run } of this.#places.values()) run?.abandon()
  }
}

/** Notifies a worker that has the code the run needs, since only workers with the newest code look for ready runs. */
async function refer({ engine, random }: Member, run: StoredRun, workers: readonly KnownWorker[]): Promise<void> {
  if (workers.length === 0) return
  const { address, level, lease, client } = workers[random.below(workers.length)] as KnownWorker
  // Fallback for level 4: its workers take such a run only from a call.
  if (level < ownLevel) {
    await client.takeOver(run.key, { timeoutMs: referralRetryMs })
    return
  }
  const key = notificationPrefixOf(address) + run.key
  const notification: Operation = { kind: 'put', key, value: new Uint8Array(0), ...(lease && { lease }) }
  await engine.transact({ conditions: [unchanged(run)], then: [notification] })
}

/** The inbox plus an item that may not be stored yet. Undefined if the read fails; the owner then reads again. */
async function inboxWith({ engine }: Member, key: string, item: InboxItem): Promise<InboxItem[] | undefined> {
  const others = (await readInbox(engine, key).catch(() => undefined))?.filter(({ id }) => id !== item.id)
  return others?.toSpliced(others.findLastIndex(({ id }) => id < item.id) + 1, 0, item)
}

function fillAgain(): void {}

function getOf(key: string): Operation {
  return { kind: 'get', key }
}
