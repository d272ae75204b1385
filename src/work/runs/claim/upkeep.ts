/**
 * The background maintenance that keeps runs moving when no worker is executing them. There is no coordinator process,
 * so the oldest live worker takes on these *duties* (`../code/duties.ts`):
 *
 * - It makes the runs of dead workers ready again. This is how a job survives a crash.
 * - It enforces the deadlines of runs that have no owner.
 * - It resumes runs that were waiting for compatible code.
 * - It delivers the outcomes of shared children (`shared-outcomes.ts`), and lends slots (`slot-lending.ts`).
 * - It deletes the runs whose retention is over.
 *
 * Two more duties belong to the workers of one work. The oldest of them starts the failure handlers that are missing.
 * And a worker that has separate slots for the work's declared queues moves runs without a queue into those.
 *
 * All writes are conditional. So if two members briefly have the same duty, that costs only some failed writes.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { coalesced } from '../../../base/coalesced.ts'
import type { Address } from '../../../base/identifiers.ts'
import { linkedSignal, type Signal, type SignalSource, signalSource, whenAborted } from '../../../base/signal.ts'
import { entriesOf } from '../../../kernel/engine-rows.ts'
import type { RunCount, RunEntry, RunPage } from '../../../platform/run-store.ts'
import { retryInBackground, retryWhile } from '../../../core/store/retry.ts'
import { atWallTime } from '../../../core/store/wall-timer.ts'
import { isMemberOfBackup } from '../../../core/members/backup-members.ts'
import { dutySetter, oldestAmong } from '../code/duties.ts'
import { IncompatibleRuns } from '../code/incompatible-runs.ts'
import { workerKeyOf } from '../code/live-workers.ts'
import { enforceDeadline } from '../end/deadlines.ts'
import { removeExpiredRuns } from '../end/retention.ts'
import { handleFailuresOf } from '../end/unhandled-failures.ts'
import { notificationPrefix, type RunRow, type StoredRun } from '../state/rows.ts'
import { readableOrSetAside, restoreSetAside } from '../state/set-aside.ts'
import { takeOwedNotices } from '../undos/notices.ts'
import { moveToQueues } from '../execute/late-defaults.ts'
import type { RunContext } from '../execute/run-record.ts'
import { orphanedRow, releaseOrphan } from './orphans.ts'
import { SharedOutcomes } from './shared-outcomes.ts'
import { lendSlots } from './slot-lending.ts'

const runsAtOnce = 256
const retryDelayMs = 500

export interface CaughtUp {
  /** The earliest deadline that has yet to pass. */
  readonly deadlineMs: number
  /**
   * Another worker owns runs of the modules, or has newer code for one. If that worker is dead, its runs can be claimed
   * only when its lease has expired.
   */
  readonly dependsOnOthers: boolean
}

export class RunUpkeep {
  readonly #context: RunContext
  readonly #sharedOutcomes: SharedOutcomes
  /** Set while this member is the oldest worker. */
  #asOldest: { readonly stopper: SignalSource; readonly incompatible: IncompatibleRuns } | undefined
  /** What `catchUp` waits for: the first pass of each duty, and the latest check of incompatible runs. None rejects. */
  readonly #passes = new Set<Promise<unknown>>()
  readonly #setHandledWorks = dutySetter(
    (module, signal) => void handleFailuresOf(this.#context, module, signal, this.#firstPass(signal)),
  )
  readonly #setDividedWorks = dutySetter((module, signal) => {
    const { member, retry } = this.#context
    const moved = retry(() => moveToQueues(this.#context, module, signal))
    this.#track(moved.catch(reportAs(member, 'move runs to their queues')))
  })

  constructor(context: RunContext) {
    this.#context = context
    this.#sharedOutcomes = new SharedOutcomes(context)
  }

  /** Call this at startup too: a lease may have ended while no member was alive. */
  onWorkersChanged(): void {
    const { member, workers } = this.#context
    this.#reviewHandlers()
    this.#setDividedWorks([...(workers.known(member.address)?.modules ?? [])].filter((each) => this.#isDivided(each)))
    const isOldest = oldestAmong(workers.all()) === member.address
    this.#sharedOutcomes.setDuty(isOldest)
    if (!isOldest) return this.#resign()
    if (this.#asOldest === undefined) this.#becomeOldest()
    if (this.#asOldest !== undefined) this.#track(this.#asOldest.incompatible.checkAll())
    this.#track(this.#searchOrphans())
  }

  /**
   * For a worker that is about to leave, as at the end of `workOff`. It waits until each of its duties has had one
   * pass. Then it does whatever has come due since, even if that is another worker's duty.
   * @param hasExecuted - this member has executed runs.
   */
  async catchUp(modules: readonly string[], hasExecuted: boolean, signal: Signal): Promise<CaughtUp> {
    const { member, workers } = this.#context
    await Promise.all(this.#passes)
    const alive = await this.#releaseOrphans(signal)
    const deadlineMs = await this.#enforcePassedDeadlines(signal)
    await this.#sharedOutcomes.deliverAll(signal, hasExecuted)
    const areOwned = alive.some(({ owner, module = '' }) => owner !== member.address && modules.includes(module))
    return { deadlineMs, dependsOnOthers: areOwned || modules.some((module) => !workers.takes(module)) }
  }

  close(): void {
    this.#setHandledWorks([])
    this.#setDividedWorks([])
    this.#sharedOutcomes.setDuty(false)
    this.#resign()
  }

  /** Makes `catchUp` wait for a duty's first pass. Returns the function that the duty calls after each pass. */
  #firstPass(signal: Signal): () => void {
    const { promise, resolve } = Promise.withResolvers<void>()
    whenAborted(signal, () => resolve())
    this.#track(promise)
    return () => resolve()
  }

  #track(pass: Promise<unknown>): void {
    this.#passes.add(pass)
    void pass.finally(() => this.#passes.delete(pass))
  }

  /** Whether this member gets the work's new runs, and has separate slots for its declared queues. */
  #isDivided(module: string): boolean {
    const { workers, offer } = this.#context
    const [, second] = offer.servingsOfModule(module)
    return second?.declaration.functions.some(([, { queue }]) => queue !== undefined) === true && workers.takes(module)
  }

  #reviewHandlers(): void {
    const { member, workers, offer } = this.#context
    const duties: string[] = []
    for (const module of workers.known(member.address)?.modules ?? []) {
      const own = offer.workOf(module, undefined)?.declaration
      if (own?.functions.some(([, { onFailure }]) => onFailure !== undefined) !== true) continue
      const live = workers.candidatesOf(module)
      const alike = live.flatMap(({ worker, declaration }) => (declaration === own.id ? worker : []))
      if (oldestAmong(alike) === member.address) duties.push(module)
    }
    this.#setHandledWorks(duties)
  }

  #resign(): void {
    this.#asOldest?.stopper.abort()
    this.#asOldest = undefined
  }

  #becomeOldest(): void {
    const { member, workers, offer, reports } = this.#context
    const stopper = signalSource()
    const { signal } = stopper
    const incompatible = new IncompatibleRuns(member, workers, signal)
    takeOwedNotices(member, signal, ({ key, row }) => reports.onNotice(key, row), this.#firstPass(signal))
    void lendSlots(member, signal, this.#firstPass(signal))
    let lastSetAside: RunPage['after']
    const beforeSweep = (): Promise<void> => this.#sharedOutcomes.deliverAll(signal)
    const afterSweep = async (): Promise<void> => {
      lastSetAside = await restoreSetAside(member.engine, lastSetAside)
      await offer.bundles.collect()
    }
    const onPass = this.#firstPass(signal)
    void removeExpiredRuns(member, signal, beforeSweep, () => afterSweep().finally(onPass))
    const isWanted = (): boolean => !signal.aborted && member.endError === undefined
    void retryWhile(member, 'enforce deadlines', retryDelayMs, isWanted, () => this.#enforceDeadlines(signal))
    this.#asOldest = { stopper, incompatible }
  }

  async #enforceDeadlines(signal: Signal): Promise<void> {
    while (!signal.aborted) await this.#untilDeadline(await this.#enforcePassedDeadlines(signal), signal)
  }

  /** Resolves to the next deadline. */
  async #enforcePassedDeadlines(signal: Signal): Promise<number> {
    const { engine, clock } = this.#context.member
    for (let runsMax = 1; !signal.aborted;) {
      const entries = await engine.runs.find({}, { by: 'deadlineMs', runsMax })
      // If the clock has just been set back, every new deadline would seem to have passed.
      if (engine.measureTime && (entries[0]?.facts.deadlineMs ?? Infinity) <= clock.wallMs()) await engine.measureTime()
      const nowMs = clock.wallMs()
      const due = entries.filter(({ facts }) => (facts.deadlineMs ?? Infinity) <= nowMs)
      const runs = await readableOrSetAside(engine, due)
      await Promise.all(runs.map((run) => enforceDeadline(this.#context, run, nowMs)))
      runsMax = Math.min(runsAtOnce, 4 * due.length + 1)
      if (due.length === 0) return entries[0]?.facts.deadlineMs ?? Infinity
    }
    return Infinity
  }

  /** Also resolves when a run gets an earlier deadline, or the signal aborts. */
  async #untilDeadline(atMs: number, signal: Signal): Promise<void> {
    const { engine, clock } = this.#context.member
    using wait = linkedSignal(signal)
    const cancel = atWallTime(clock, atMs, () => wait.abort())
    await engine.runs.until({ kind: 'deadline', beforeMs: atMs }, wait.signal)
    cancel()
  }

  readonly #searchOrphans = coalesced(
    async () => {
      const { clock } = this.#context.member
      const signal = this.#asOldest?.stopper.signal
      if (signal === undefined) return
      await retryInBackground(clock, signal, async () => {
        await this.#releaseOrphans(signal)
        await this.#removeOrphanedNotifications()
      })
    },
    (error) => this.#context.member.background.report('release the runs of a lost worker', error),
  )

  /** Resolves to the runs that have a live owner, by owner and module. */
  async #releaseOrphans(signal: Signal): Promise<RunCount[]> {
    const { member, engine } = this.#context
    const alive: RunCount[] = []
    const counts = await engine.runs.count({ states: ['running'] }, ['owner', 'module'])
    for (const [owner, owned] of Map.groupBy(counts, (count) => count.owner ?? '')) {
      if (!(await this.#isGone(owner as Address))) {
        alive.push(...owned)
        continue
      }
      const isOfBackup = await isMemberOfBackup(engine, owner as Address)
      for (let hasMore = true; hasMore && !signal.aborted;) {
        const entries = await engine.runs.find({ states: ['running'], owner }, { by: 'key', runsMax: runsAtOnce })
        const runs = await readableOrSetAside(engine, entries)
        const byKey = new Map(entries.map((entry) => [entry.key, entry]))
        const rowOf = (run: StoredRun): RunRow =>
          orphanedRow(run, byKey.get(run.key) as RunEntry, isOfBackup, member.clock.wallMs())
        await Promise.all(runs.map((run) => releaseOrphan(this.#context, run, rowOf(run))))
        hasMore = entries.length > 0
      }
    }
    return alive
  }

  async #removeOrphanedNotifications(): Promise<void> {
    const { engine } = this.#context
    for await (const { key } of entriesOf(engine, notificationPrefix))
      if (await this.#isGone(key.slice(notificationPrefix.length).split('/', 1)[0] as Address)) await engine.delete(key)
  }

  /** An address is never used twice, so an owner that is gone stays gone. */
  async #isGone(owner: Address): Promise<boolean> {
    const { engine, workers } = this.#context
    return workers.known(owner) === undefined && (await engine.get(workerKeyOf(owner))) === undefined
  }
}
