/**
 * The table of the runs that this worker is executing. To *claim* a run is to become its owner in the run store, so
 * that no other worker executes it. The table sends the claims, creates an `OwnedRun` (`../execute/owned-run.ts`) for
 * each run that it gets, and gives unfinished runs back when the worker drains or closes.
 *
 * A run needs two kinds of capacity, and both are reserved before the claim is written:
 *
 * - A *place* is an entry in this table. The table has a fixed size, and no single queue may fill it.
 * - A *slot* is one unit of the concurrency with which the run's work is served.
 *
 * *Room* means that both are free. Runs for which there is no room stay ready in the store.
 *
 * There are two ways to claim. With `claim`, the store chooses the runs. With `withClaims`, this member takes a run
 * without a queue in the same transaction that starts or wakes it. Either way, the function begins only after the
 * commit. With the option `claimAhead`, a worker also prefetches runs, which are *held* until a slot is free
 * (`../code/held-job-reserve.ts`).
 *
 * A *work* is a named set of functions that this process serves. A work's *reserve* keeps its held runs, and to
 * *recall* one is to give it back to the store. A *route* is a label on a run that says which workers may claim it.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { Counters } from '../../../base/counters.ts'
import { crc32 } from '../../../base/crc32.ts'
import { warnOfIneffective } from '../../../base/option-checks.ts'
import { GarbageFreeSet } from '../../../base/garbage-free-set.ts'
import { anyOutage, engineOutage } from '../../../base/temporary-errors.ts'
import { toUtf8 } from '../../../base/text.ts'
import { attempt } from '../../../base/thrown.ts'
import { settlesWithin } from '../../../kernel/sleep.ts'
import type { Engine } from '../../../platform/engine.ts'
import { detachedWork } from '../../../platform/processes.ts'
import { type Claimed, type Offer, type RunEntry, type RunPart, runsPerClaimMax } from '../../../platform/run-store.ts'
import { workModuleOf } from '../../../platform/work-modules.ts'
import { executionsMax } from '../../../platform/workers.ts'
import { encodeRow } from '../../../core/store/row-formats.ts'
import { isWorkPaused, onWorkPauseChanged } from '../../../core/members/work-pause.ts'
import { isDeclaredWithSteps, type LocalWork, type OfferedCode } from '../code/code.ts'
import type { HeldRun, Reserve } from '../code/held-job-reserve.ts'
import type { OwnRuns, ToldOutcome, Written } from '../code/live-workers.ts'
import { changeOfRun, type ClaimRun } from '../state/run-transactions.ts'
import { isSuspect, mayBeginUnrecorded } from '../state/crash-counts.ts'
import { suspectRouteOf } from '../state/run-facts.ts'
import { inboxPrefix, partsBelow } from '../state/run-parts.ts'
import {
  asClaimed,
  foundPages,
  type InboxItem,
  notificationPrefixOf,
  readableRunOf,
  type RunRow,
  writtenRowOf,
} from '../state/rows.ts'
import type { ShortLife } from '../state/short-life.ts'
import { enter } from '../state/transitions.ts'
import { ClaimPause } from './claim-pause.ts'
import { handedBackRow, releaseOrphan } from './orphans.ts'
import { returnOf, returnOfHeld } from './returns.ts'
import { type ClaimedRun, type CutOff, OwnedRun } from '../execute/owned-run.ts'
import { ParkedExecutions } from '../execute/parked-executions.ts'
import { PeerLoads } from './peer-loads.ts'
import type { RunContext } from '../execute/run-record.ts'
import { type Trial, Trials } from '../execute/trial.ts'

const programsModule = workModuleOf(detachedWork)
/**
 * A member keeps this many runs before it leaves those of detached programs to other workers. Such a run only waits for
 * a process on some host, so spreading a few gains nothing.
 */
const programRunsKeptMax = 64

/**
 * A queue may fill this many places for each place that stays free. So one queue takes at most 7/8 of the table, and
 * several queues still leave places for others.
 */
const placesPerFreePlace = 7
/**
 * The most journal pages that are read while a claim commits. A longer journal is usually still in a thread's memory.
 */
const pagesReadEarlyMax = 16
const handBackMsMax = 2_000

type Work = Pick<LocalWork, 'slots' | 'reserve'>
type ClaimedEntry = Claimed['runs'][number]

interface Executable extends ClaimedRun {
  readonly code: OfferedCode
}

/** A place in the table, with a slot of the run's work. */
interface Reservation {
  readonly module: string
  readonly queue: string | undefined
  readonly work: Work | undefined
  hasSlot: boolean
  /** Set if the run was claimed ahead. */
  held: HeldRun | undefined
  /** When the run got its slot. Set only if its work has a reserve. */
  slotSinceMs: number | undefined
  /** The version that the store's claim has given the run. */
  claimedAs: number | undefined
  /** Set while the run is isolated because it is suspected of crashing workers. */
  trial: Trial | undefined
  run: OwnedRun | undefined
  /** A notification that the run's inbox has changed arrived before the reply to the claim. */
  isInboxStale: boolean
  outcome: Promise<ToldOutcome | undefined> | undefined
}

/**
 * The worker has given back a run that it cannot execute now. It should claim no others with the same route (the label
 * that says which workers may take a run) until `isOver` returns true.
 */
export interface Refusal {
  readonly route: string
  isOver(): boolean
}

/** How many runs a claim may take, which queues it must leave out, and whether it would prefetch them. */
interface Room {
  readonly runsMax: number
  readonly fullQueues: readonly string[]
  readonly isAhead: boolean
}

/** What the runs of one claim have in common. */
interface Batch {
  readonly module: string
  readonly work: Work | undefined
  /** Set for a claim ahead. */
  readonly reserve: Reserve | undefined
  readonly sentAtMs: number
  readonly code: Promise<OfferedCode | undefined>
  readonly onRefused: (refusal: Refusal) => void
}

export class RunTable implements OwnRuns {
  /** Called when a slot or a place has become free. `jobModule` is set if a job of a queue has freed its slot. */
  onRoom: ((jobModule?: string) => void) | undefined
  readonly #context: RunContext
  readonly #places = new Map<string, Reservation>()
  /** By queue, the places that its runs fill. */
  readonly #filled = new Counters()
  readonly #trials: Trials
  /** The functions of waiting runs that stay in memory without a slot. Each still fills a place. */
  readonly #parked: ParkedExecutions
  readonly #peerLoads: PeerLoads
  /** The claims that the store has not answered, and the places that they may fill. */
  readonly #openClaims = new GarbageFreeSet<Promise<unknown>>()
  #promisedPlaces = 0
  #takenCount = 0
  readonly #onCodeFailed: (error: unknown) => undefined
  #isDraining = false
  #isWorkPaused: boolean
  /** Set before a shutdown. The member then claims only the runs whose results it awaits. */
  #pause: ClaimPause | undefined
  /** The runs that had begun when this member closed. Undefined unless it may have owned a run then. */
  #cutOffs: Map<string, CutOff> | undefined
  #isClosed = false
  /** The modules for which a claimer has made an offer. */
  readonly #offeredModules = new Set<string>()
  #closerKey: string | undefined

  constructor(context: RunContext) {
    this.#context = context
    this.#onCodeFailed = reportAs(context.member, 'find the code of a run', anyOutage)
    this.#trials = new Trials(context.member.clock)
    this.#parked = new ParkedExecutions(context, () => this.onRoom?.())
    this.#peerLoads = new PeerLoads(context.member)
    this.#isWorkPaused = isWorkPaused(context.member)
    onWorkPauseChanged(context.member, () => this.#onWorkPauseChanged())
  }

  #onWorkPauseChanged(): void {
    this.#isWorkPaused = isWorkPaused(this.#context.member)
    if (this.#isWorkPaused) this.#giveUpStopped()
    else this.onRoom?.()
  }

  /** Whether this member has no run, and no parked execution (`../execute/parked-executions.ts`). */
  get isEmpty(): boolean {
    return this.#places.size + this.#parked.size === 0
  }

  /** How many runs have entered the table so far. */
  get takenCount(): number {
    return this.#takenCount
  }

  /** Whether this member may claim runs beyond its slots, and keep them until one is free. */
  get #mayHold(): boolean {
    return !this.#isDraining && !this.#isWorkPaused && this.#pause === undefined
  }

  /** Whether this member lets the run begin, or take another step. `OwnedRun` checks what is stored about the run. */
  #mayContinue(key: string, { module, claimedAs, run }: Reservation): boolean {
    if (this.#isDraining) return false
    // A detached program that is running keeps its run, which stores its output and can stop it.
    if (this.#isWorkPaused && module !== programsModule) return false
    return claimedAs === undefined || this.#pause?.isAwaited(key, run?.row) !== false
  }

  /** Call this when a drain or a pause begins. A run is given up as soon as its running steps have finished. */
  #giveUpStopped(): void {
    for (const [key, place] of this.#places) {
      recall(place)
      if (!this.#mayContinue(key, place)) place.run?.drain()
    }
  }

  get #freePlaces(): number {
    if (this.#isDraining || this.#isWorkPaused) return 0
    return executionsMax - this.#places.size - this.#promisedPlaces - this.#parked.size
  }

  /** Whether the queue's jobs fill as many places as they may. */
  isFilledBy(queue: string): boolean {
    return this.#filled.of(queue) >= placesPerFreePlace * this.#freePlaces
  }

  /** How many runs a claim may take now. @param queue - one of the queues that it takes them from. */
  roomFor(module: string, queue: string | undefined, { mayHold = false } = {}): Room {
    const free = this.#freePlaces
    // Only a work has slots. For the runs of a plain module, `work` is undefined, and only the places set a limit.
    const work = this.#context.offer.workOf(module, queue)
    const ahead = mayHold && this.#mayHold ? work?.reserve?.room : undefined
    const isAhead = ahead !== undefined
    const runsMax = Math.min(roomBeside(0, free), runsPerClaimMax, ahead ?? work?.slots.free ?? Infinity)
    if (roomBeside(this.#places.size, free) < runsMax) return this.#roomAmongQueues(runsMax, isAhead)
    return { runsMax, fullQueues: [], isAhead }
  }

  #roomAmongQueues(wanted: number, isAhead: boolean): Room {
    let runsMax = wanted
    const fullQueues: string[] = []
    for (const id of this.#filled.keys()) {
      if (this.isFilledBy(id)) fullQueues.push(id)
      else runsMax = Math.min(runsMax, roomBeside(this.#filled.of(id), this.#freePlaces))
    }
    return { runsMax, fullQueues, isAhead }
  }

  /** The caller must have checked that there is room, and must set `outcome` with `#execute`. */
  #reserve(key: string, module: string, queue: string | undefined, work: Work | undefined): Reservation {
    const place: Reservation = {
      module,
      queue,
      work,
      hasSlot: false,
      held: undefined,
      slotSinceMs: undefined,
      claimedAs: undefined,
      trial: undefined,
      run: undefined,
      isInboxStale: false,
      outcome: undefined,
    }
    if (queue !== undefined) this.#filled.add(queue, 1)
    this.#places.set(key, place)
    this.#takenCount++
    return place
  }

  #takeSlot(place: Reservation): void {
    place.work?.slots.take()
    place.hasSlot = true
    if (place.work?.reserve !== undefined) place.slotSinceMs = this.#context.member.clock.now()
  }

  /**
   * Claims runs and executes them. The offer must be within `roomFor`. An *offer* names the runs that this worker can
   * take, and how many. That many slots and places are reserved until the store answers, so that concurrent claims
   * cannot overbook them.
   * @throws CardumenError what the engine throws. This member then owns no run that it does not execute.
   */
  async claim(offer: Offer, queue: string | undefined, onRefused: (refusal: Refusal) => void): Promise<Claimed> {
    const { member, engine } = this.#context
    const { module, runsMax } = offer
    const work = this.#context.offer.workOf(module, queue)
    const reserve = offer.isAhead === true ? work?.reserve : undefined
    const room = reserve ?? work?.slots
    const sentAtMs = member.clock.now()
    const claiming = engine.runs.claim(offer)
    const onAnswered = this.#openClaims.add(claiming)
    room?.take(runsMax)
    this.#promisedPlaces += runsMax
    let failure: unknown
    try {
      // This `await` is the first to resume when the store answers. So the runs are in the table before any other code
      // that waits for `#openClaims` goes on.
      const claimed = await claiming
      if (claimed.runs.length > 0) {
        // The code is chosen after the claim, so that it is no older than the files from which these runs were started.
        const code = this.#context.offer.codeOf(module, queue).catch(this.#onCodeFailed)
        const batch = { module, work, reserve, sentAtMs, code, onRefused }
        claimed.runs.forEach((entry) => this.#take(entry, batch))
      }
      work?.reserve?.onClaimed(claimed, runsMax)
      if (claimed.hasMetLimits === true)
        warnOfIneffective(`claimAhead of ${module}`, 'while jobs wait in a queue with limits, such as perGroup')
      return claimed
    } catch (error) {
      failure = error
    } finally {
      onAnswered()
      room?.release(runsMax)
      this.#promisedPlaces -= runsMax
      if (!this.#mayHold) reserve?.recallAll()
      work?.reserve?.fillSlots()
      this.onRoom?.()
    }
    return await this.#onClaimFailed(offer, failure)
  }

  async #onClaimFailed(offer: Offer, error: unknown): Promise<never> {
    if (!isCardumenError(error) || error.executed !== 'no')
      await this.#context.retry(() => this.#returnUnknownRuns(offer))
    throw error
  }

  /** Enters a claimed run into the table, and executes it as soon as it has a slot and its code. */
  #take(entry: ClaimedEntry, batch: Batch): void {
    const { key, facts } = entry
    const earlier = this.#places.get(key)
    const place = this.#reserve(key, batch.module, facts.isExempt ? undefined : facts.queue || undefined, batch.work)
    place.claimedAs = entry.version
    // The table may still have this run from an earlier claim, which this member has just given up or has lost without
    // noticing. That execution must end before the new one begins.
    earlier?.run?.abandon()
    if (earlier !== undefined) recall(earlier)
    const code = earlier?.outcome?.then(() => batch.code) ?? batch.code
    const admit = (given: ClaimedEntry): Promise<Executable | undefined> =>
      code.then((found) => this.#admit(given, place, found, batch))
    if (batch.reserve === undefined) this.#takeSlot(place)
    const admitted =
      batch.reserve === undefined ? admit(entry) : this.#hold(entry, place, batch).then((kept) => kept && admit(kept))
    place.outcome = this.#execute(key, place, admitted)
  }

  /**
   * Holds a prefetched run until it has a slot, and then resolves to it. If the run is recalled first, it is given
   * back, and this resolves to undefined. If that write fails, it resolves to the run without a slot, and its
   * `OwnedRun` finds out what has changed.
   */
  async #hold(
    entry: ClaimedEntry,
    place: Reservation,
    { reserve, sentAtMs }: Batch,
  ): Promise<ClaimedEntry | undefined> {
    const { engine, retry } = this.#context
    await new Promise<void>((resolve) => {
      const leave = (hasSlot: boolean): void => {
        if (hasSlot) this.#takeSlot(place)
        resolve()
      }
      place.held = { sentAtMs, leave }
      reserve?.hold(place.held)
    })
    if (place.hasSlot) return entry
    const { succeeded } = await retry(() => engine.transact(returnOfHeld(entry)))
    return succeeded ? undefined : { ...entry, parts: undefined }
  }

  /**
   * Gives a claimed run back if this member cannot execute it now. That is so if its row is unreadable, or this member
   * has no code for it. A run without a slot goes on only to be ended or given up. Any other is executed, unless
   * `#examine` finds that it needs other code or has to wait for a trial.
   */
  #admit(
    entry: ClaimedEntry,
    place: Reservation,
    code: OfferedCode | undefined,
    batch: Batch,
  ): Executable | Promise<Executable | undefined> {
    const before = attempt(() => writtenRowOf(entry))
    if (before === undefined) return this.#giveBack(entry)
    if (code === undefined) {
      batch.onRefused({ route: entry.facts.route, isOver: () => true })
      return this.#giveBack(entry)
    }
    const { key, version, facts, parts } = entry
    let row = asClaimed(before, facts, { label: code.version, isMarked: false })
    // `referredTo` is the route under which another worker has passed the run on. It is kept only while the run has
    // `misfits`, versions of the code that did not fit its journal.
    if (row.referredTo !== undefined && row.misfits === undefined) row = { ...row, referredTo: undefined }
    const mustConfirm = batch.reserve !== undefined && place.hasSlot && !mayBeginUnrecorded(before)
    const isMarked = entry.claim?.isMarked === true && row.continuation === undefined
    const run = { run: { key, row, version }, parts, code, sentAtMs: batch.sentAtMs, mustConfirm, isMarked }
    if (!place.hasSlot) return run
    if (this.#context.workers.isUsual(before, code.version) && !isSuspect(before)) return run
    return this.#examine(entry, before, place, run, batch)
  }

  /**
   * Handles two unusual cases. A run that needs another version of the code is passed to the workers that have it. A
   * run that is suspected of crashing its workers is put on trial (`../execute/trial.ts`).
   */
  async #examine(
    entry: RunEntry,
    before: RunRow,
    place: Reservation,
    run: Executable,
    { onRefused }: Batch,
  ): Promise<Executable | undefined> {
    const { workers, retry } = this.#context
    const { facts } = entry
    const isUsual = workers.isUsual(before, run.code.version)
    const referredTo = isUsual ? undefined : await retry(() => workers.referralOf(before))
    if (referredTo !== undefined) {
      // The run already had this route. The others may know of a worker that this member has yet to hear of. Until it
      // does, it would claim the run again at once, so it avoids the route for a moment.
      if ([referredTo, suspectRouteOf(referredTo)].includes(facts.route))
        onRefused({ route: facts.route, isOver: () => true })
      return await this.#giveBack(entry, { referredTo })
    }
    if (isSuspect(before)) {
      place.trial = this.#trials.begin(before)
      if (place.trial === undefined) {
        onRefused({ route: facts.route, isOver: () => this.#trials.makeRoomFor(before) })
        return await this.#giveBack(entry)
      }
    }
    return run
  }

  /** Undoes a claim. The run keeps its place and its slot in its queue. */
  async #giveBack(entry: RunEntry, fields?: Partial<RunRow>): Promise<undefined> {
    const { engine, retry } = this.#context
    await retry(async () => await engine.transact(await returnOf(engine, entry, fields)))
    return undefined
  }

  /** If the answer to a claim was lost, this member may own runs that it does not know of. This gives them back. */
  async #returnUnknownRuns(offer: Offer): Promise<void> {
    const { runs } = this.#context.engine
    await runs.claim({ ...offer, runsMax: 0 })
    for await (const entries of foundPages(runs, { states: ['running'], owner: offer.worker })) {
      // Other claims may have got some of these runs.
      await Promise.allSettled(this.#openClaims)
      const unknown = entries.filter(
        ({ key, version, claim }) => claim !== undefined && this.#places.get(key)?.claimedAs !== version,
      )
      await Promise.all(unknown.map((entry) => this.#giveBack(entry)))
    }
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

  /**
   * Offers this member a run that a transaction is about to start or wake. If it takes the run, this returns the row
   * that names it as the owner, and reserves a place until it is known whether that row was written.
   */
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
    if (this.#places.has(key) || this.roomFor(module, undefined).runsMax <= 0 || !this.#mayKeep(key, before, item))
      return undefined
    const place = this.#reserve(key, module, undefined, offer.workOf(module, undefined))
    this.#takeSlot(place)
    const state = enter.running(item === undefined ? 'start' : 'claim', member.address)
    const row = { ...before, state }
    const sentAtMs = member.clock.now()
    // If the function declares steps, the claim also stores `hasSteps`, which saves a write before the first one.
    const isMarked = isDeclaredWithSteps(row, code)
    const claiming = this.#outcomeOfClaim(key, row, item, written).then((found) => {
      // If the commit's answer was lost, the row was read back from the store, and its `hasSteps` is already right.
      return (
        found && { run: found.run, parts: found.parts, code, sentAtMs, isMarked: isMarked && found.run.row === row }
      )
    })
    place.outcome = this.#execute(key, place, claiming)
    return isMarked ? { ...row, hasSteps: true } : row
  }

  /**
   * Whether this member should execute a run that it starts, which is cheapest. It leaves the run to the worker that
   * the key hashes to only if that worker has fewer than half as many runs as this member.
   */
  #mayKeep(key: string, { module, parent }: RunRow, item: InboxItem | undefined): boolean {
    const otherRuns = this.#places.size - Number(parent !== undefined)
    const keptMax = module === programsModule ? programRunsKeptMax : 0
    if (item !== undefined || otherRuns <= keptMax) return true
    const { member, workers } = this.#context
    const claimers = workers.claimersOf(module, undefined)
    const first = claimers.at(-(crc32(toUtf8(key)) % claimers.length)) ?? member.address
    return first === member.address || this.#peerLoads.hasAtLeast(first, Math.ceil(otherRuns / 2))
  }

  /** Finds out whether the transaction of `#claimBeside` has made this member the owner. Undefined if it has not. */
  async #outcomeOfClaim(
    key: string,
    row: RunRow,
    item: InboxItem | undefined,
    written: Promise<Written | undefined>,
  ): Promise<Pick<Executable, 'run' | 'parts'> | undefined> {
    const { member, engine, retry } = this.#context
    // The inbox can be read while the commit is under way. An item that came earlier fails the commit, and one that
    // comes later sends a notification.
    const parts = item ? await partsWith(engine, key, row, item) : []
    const result = await written
    if (result !== undefined && result.wasInDoubt !== true)
      return result.succeeded ? { run: { key, row, version: result.version as number }, parts } : undefined
    // The commit's answer was lost, and it could still take effect later. Only another write to the run rules that out.
    // This one changes nothing, since it deletes a part that no run has.
    await retry(() => engine.transact(changeOfRun({ key, parts: [{ name: inboxPrefix }] })))
    const [entry] = await retry(() => engine.runs.read([key]))
    const run = entry?.facts.owner === member.address && entry.claim === undefined ? readableRunOf(entry) : undefined
    return run && { run, parts: undefined }
  }

  /** Executes the run once its claim is certain, and frees its place afterwards, whatever happens. */
  async #execute(
    key: string,
    place: Reservation,
    claiming: Promise<Executable | undefined>,
  ): Promise<ToldOutcome | undefined> {
    let claimed: Executable | undefined
    try {
      claimed = await claiming
      if (claimed === undefined) return undefined
      const freeSlot = place.hasSlot ? () => this.#onReturned(place) : undefined
      place.run = new OwnedRun(this.#context, claimed, place.trial, this.#parked, freeSlot)
      if (place.isInboxStale) place.run.notifyInboxChanged()
      if (!this.#mayContinue(key, place)) place.run.drain()
      const end = await place.run.execute(claimed.code)
      return end && { end, startId: claimed.run.row.startId }
    } catch (error) {
      return this.#context.member.background.report('execute a run', error)
    } finally {
      this.#vacate(key, place, claimed)
    }
  }

  #onReturned(place: Reservation): Promise<void> | undefined {
    this.#freeSlot(place)
    return place.held && place.work?.reserve?.untilNextClaim()
  }

  #freeSlot(place: Reservation): void {
    const { hasSlot, work, slotSinceMs } = place
    place.hasSlot = false
    if (hasSlot) work?.slots.release()
    if (hasSlot && slotSinceMs !== undefined) {
      const { member, meter } = this.#context
      const tookMs = member.clock.now() - slotSinceMs
      if (place.held !== undefined) meter.onBusy(place.queue, tookMs)
      work?.reserve?.onRunEnded(tookMs)
      work?.reserve?.fillSlots()
    }
    this.onRoom?.(hasSlot && place.queue !== undefined ? place.module : undefined)
  }

  #vacate(key: string, place: Reservation, claimed: ClaimedRun | undefined): void {
    const { member, meter } = this.#context
    if (this.#places.get(key) === place) this.#places.delete(key)
    if (place.run?.hasUnreadNotification ?? place.isInboxStale) this.onNotified(key)
    if (place.queue !== undefined) {
      this.#filled.add(place.queue, -1)
      if (claimed !== undefined && place.held === undefined)
        meter.onBusy(place.queue, member.clock.now() - claimed.sentAtMs)
    }
    place.trial?.end()
    this.#freeSlot(place)
    // V8's discarded hash tables of the map still refer to the place, and would retain the run until a full collection.
    place.run = undefined
    place.outcome = undefined
  }

  outcome(key: string): Promise<ToldOutcome | undefined> | undefined {
    return this.#places.get(key)?.outcome
  }

  /** Call this when the run's inbox has changed. If this member does not have the run, the notification is deleted. */
  onNotified(key: string): void {
    const { member, engine, closed } = this.#context
    const place = this.#places.get(key)
    if (place !== undefined) notify(place)
    // A notification may overtake the answer to a claim.
    void Promise.allSettled(this.#openClaims).then(async () => {
      const later = this.#places.get(key)
      if (later !== undefined && later !== place) notify(later)
      if ((place ?? later) !== undefined || closed.aborted) return
      await engine
        .delete(notificationPrefixOf(member.address) + key)
        .catch(reportAs(member, 'delete a notification', engineOutage))
    })
  }

  get pause(): ClaimPause | undefined {
    return this.#pause
  }

  /**
   * Begins the pause before a shutdown (`claim-pause.ts`). It also gives up the claimed runs that this process is not
   * awaiting, as soon as their running steps have finished.
   */
  pauseClaims(awaitedKeys: Counters): void {
    this.#pause = new ClaimPause(this.#context.engine, awaitedKeys)
    this.#giveUpStopped()
  }

  resumeClaims(): void {
    this.#pause = undefined
  }

  /**
   * Sets the time limit of a `workOff` call. From now on, work that needs more than the remaining time is left to a
   * later call. Call this again when the limit has changed.
   */
  limitTime(shortLife: ShortLife): void {
    this.#context.shortLife = shortLife
    for (const { run } of this.#places.values()) run?.onTimeLimited()
  }

  /**
   * The routes of the runs that need more time than this `workOff` call has left, which a claim must leave out.
   * Undefined outside of `workOff`. Call it for every claim.
   */
  unfitRoutesOf(module: string): readonly string[] | undefined {
    const { shortLife } = this.#context
    if (!this.#offeredModules.has(module)) {
      this.#offeredModules.add(module)
      shortLife?.onFirstOffer()
    }
    return shortLife?.unfitRoutes
  }

  /** Takes no more runs, and resolves when all are given up. */
  async drain(): Promise<void> {
    this.#isDraining = true
    for (const { work } of this.#places.values()) work?.reserve?.close()
    this.#giveUpStopped()
    await Promise.allSettled(this.#openClaims)
    for (const { outcome } of this.#places.values()) await outcome
    await this.#parked.drain()
  }

  /**
   * Notes the run whose own code has closed this member. It is not handed back, but counts as lost in a crash.
   * Otherwise it could close one worker after another without ever being stopped.
   */
  onClosedBy(key: string | undefined): void {
    this.#closerKey ??= key
  }

  /** Aborts the runs that are left. They stay this member's until `handBack`, or until its lease ends. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#isDraining = true
    if (this.#places.size + this.#promisedPlaces > 0) this.#cutOffs = new Map()
    for (const [key, { run, work }] of this.#places) {
      const cutOff = run?.cutOff
      if (cutOff !== undefined) this.#cutOffs?.set(key, cutOff)
      work?.reserve?.close()
      run?.abandon()
    }
    this.#parked.close()
  }

  /**
   * Makes the runs that `close` has aborted ready again. Call it once this member's threads have ended, so that no step
   * still runs here while another worker repeats it. If the engine does not answer in time, the runs count as lost in a
   * crash.
   */
  async handBack(): Promise<void> {
    const { member } = this.#context
    const cutOffs = this.#cutOffs
    if (cutOffs === undefined || member.endError !== undefined) return
    const handing = this.#handBack(cutOffs).catch(reportAs(member, 'hand its runs back', anyOutage))
    await settlesWithin(member.clock, handBackMsMax, handing)
  }

  async #handBack(cutOffs: ReadonlyMap<string, CutOff>): Promise<void> {
    const { member, engine, reports } = this.#context
    let hasStopped = false
    const release = async (entry: RunEntry): Promise<boolean> => {
      if (entry.key === this.#closerKey) return true
      const run = readableRunOf(entry)
      const row = run && (await handedBackRow(this.#context, run, entry, cutOffs.get(run.key)))
      hasStopped ||= row?.state.kind === 'stopped'
      return run === undefined || row === undefined || (await releaseOrphan(this.#context, run, row))
    }
    await Promise.allSettled(this.#openClaims)
    // A commit that was under way at the close may change a run after it was read.
    for (let isComplete = false; !isComplete;) {
      const entries: RunEntry[] = []
      for await (const page of foundPages(engine.runs, { states: ['running'], owner: member.address }))
        entries.push(...page)
      isComplete = (await Promise.all(entries.map(release))).every(Boolean)
    }
    if (hasStopped) await reports.close()
  }
}

/**
 * Reads what the owner of a woken run needs first: the inbox, and the journal if it is short. It adds `item`, which may
 * not be stored yet. Undefined if the read fails; the owner then reads again.
 */
async function partsWith(
  engine: Engine,
  key: string,
  { pages }: RunRow,
  item: InboxItem,
): Promise<RunPart[] | undefined> {
  const own = { name: inboxPrefix + item.id, value: encodeRow(item), version: 0 }
  const journal =
    pages > 0 && pages <= pagesReadEarlyMax ? engine.runs.parts(key, { prefix: 'journal/', partsMax: pages }) : []
  const read = await Promise.all([partsBelow(engine, key, inboxPrefix), journal]).catch(() => undefined)
  const others = read?.flat().filter(({ name }) => name !== own.name)
  return others?.toSpliced(others.findLastIndex(({ name }) => name < own.name) + 1, 0, own)
}

/** Gives the run back if it is held. */
function recall({ held, work }: Reservation): void {
  if (held !== undefined) work?.reserve?.recall(held)
}

function notify(place: Reservation): void {
  recall(place)
  if (place.run === undefined) place.isInboxStale = true
  else place.run.notifyInboxChanged()
}

/**
 * How many more jobs a queue may get if it fills `filled` places, and `free` places are free. It solves
 * `filled + n <= placesPerFreePlace * (free - n)` for n, rounded up.
 */
function roomBeside(filled: number, free: number): number {
  return Math.ceil((placesPerFreePlace * free - filled) / (placesPerFreePlace + 1))
}
