/**
 * One queue while this member owns it: hands ready jobs to workers, and makes waiting jobs ready when their time has come.
 *
 * One loop applies changes, reads and writes in turn, so that a page is never older than the state. Any failure ends the
 * ownership; the next owner, which may be this member, learns from the engine whether a write in doubt took place.
 *
 * A queue without jobs is *dormant*: its owner keeps only the claim, the settings and one watch. That watch begins at the
 * revision at which the queue was read as empty, so it misses no job, and the queue continues without another read.
 */
import { ignoreStop, reportAs } from '../../../base/background-errors.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { crc32 } from '../../../base/crc32.ts'
import { type Address, type Revision, revision as revisionOf } from '../../../base/identifiers.ts'
import { linkedSignal, type Signal } from '../../../base/signal.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'
import { toUtf8 } from '../../../base/text.ts'
import { attempt } from '../../../base/thrown.ts'
import { levels } from '../../../base/version.ts'
import { beyond, entriesBelow, entriesOf, partsUnder } from '../../../kernel/engine-rows.ts'
import { untilDeleted } from '../../../kernel/follow.ts'
import type { Member } from '../../../kernel/member.ts'
import { settlesWithin, sleep, timerMsMax } from '../../../kernel/sleep.ts'
import type { Engine, Entry, Operation, Transaction, TransactionResult } from '../../../platform/engine.ts'
import { DueIndex } from '../../../store/due-index.ts'
import { pause } from '../../../store/retry.ts'
import { decodeRow, encodeRow } from '../../../store/rows.ts'
import {
  type Channels,
  delayedState,
  enter,
  guardOf,
  readRun,
  runnerKeyOf,
  type Runners,
  unfinishedRun,
  unlessUnreadable,
  untilBatchEnded,
  untilFinished,
  updateOf,
} from '../runs/client.ts'
import type { SessionReport } from '../runs/state/interface.ts'
import { isSessionKey, jobKeyOf, queuePrefixOf, sessionKeyOf } from '../runs/state/queue-rows.ts'
import type { QueueOptions } from '../types.ts'
import { Feed } from './feed.ts'
import { forgetGroupStarts, GroupRates } from './group-rates.ts'
import { HandOuts } from './hand-outs.ts'
import { Holds } from './holds.ts'
import type { Read } from './job-window.ts'
import { Merger, type MergerParts } from './merger.ts'
import { batchRowsMax, Plan, type PlannedBatch } from './plan.ts'
import { QueueState, ungrouped } from './queue-state.ts'
import { nextStartAtMs, onOtherClock, type Starts, startsLeft, withoutStarts, withStarts } from './rate.ts'
import {
  countOfJobs,
  pauseOf,
  readyDescendants,
  type ReadyJob,
  readyRowOf,
  repairJobRows,
  runOfJobKey,
  segmentsAmong,
  settingKeyOf,
  unpackRows,
} from './rows.ts'
import { Sessions } from './sessions.ts'
import { Tally } from './tally.ts'

const retryMs = 250
/** With a rate for each group, every job may cost a read, so a plan looks at this many before they are handed out. */
const ratedJobsPerPlanMax = 256
const seenMsMax = 1_000
const handOverMsMax = 2_000
/** The wall clock may jump while a queue is paused until a time. */
const wallClockTrustedMs = 1_000
const groupSweepMsMin = 60_000
/** An empty queue becomes dormant this long after its last change, which usually is the end of its last session. */
const dormantAfterMs = 5_000
const lostSlotsPollMs = 10_000
const runningCheckedMax = 64
const empty = new Uint8Array(0)

interface OwnerParts extends MergerParts {
  readonly runners: Runners
  readonly channels: Channels
  readonly signal: Signal
}

/** All that there is to know of a queue without jobs, at one revision. */
interface EmptyQueue extends Pick<QueueState, 'revision' | 'limits' | 'pause'> {
  readonly starts: Starts
}

/** Continues until the signal aborts. @throws CardumenError `lease-lost`, and what the engine throws. */
export async function ownQueue(parts: OwnerParts): Promise<void> {
  const { member, id, signal } = parts
  let queue = await takeOver(parts)
  while (queue !== undefined) {
    const changedAt = await nextChange(member.engine, id, queue.revision, signal)
    if (changedAt === undefined) return
    queue = await wake(parts, { ...queue, revision: revisionOf(changedAt - 1) })
  }
}

async function nextChange(engine: Engine, id: string, after: Revision, signal: Signal): Promise<Revision | undefined> {
  for await (const batch of engine.watch(queuePrefixOf(id), { from: revisionOf(after + 1), signal }))
    return batch.revision
  return undefined
}

function wake(parts: OwnerParts, { revision, limits, pause, starts }: EmptyQueue): Promise<EmptyQueue | undefined> {
  return new Owner(parts, Object.assign(new QueueState(parts.id, revision), { limits, pause }), starts).run([], [])
}

/** Undefined if an owner has something to do. The caller must know that there are no batches and sessions, which sort before the failed jobs. */
async function readIfEmpty({ member, id }: OwnerParts): Promise<EmptyQueue | undefined> {
  const keys = (['limits', 'paused', 'starts'] as const).map((name) => settingKeyOf(id, name))
  const range = { after: beyond(queuePrefixOf(id, 'failed')), entriesMax: keys.length + 1 }
  const { entries, more, revision } = await member.engine.list(queuePrefixOf(id), range)
  if (more || entries.some(({ key }) => !keys.includes(key))) return undefined
  const [limits, paused, starts] = keys.map((each) => entries.find(({ key }) => key === each))
  const pause = paused && pauseOf(paused)
  if (pause !== undefined && pause.untilMs < Infinity) return undefined
  return { revision, limits: limits === undefined ? {} : decodeRow(limits), pause, starts: startsIn(member, starts) }
}

function startsIn({ clock }: Member, starts: Entry | undefined): Starts {
  // A row that cannot be read is written again with the next start.
  const stored = (starts && attempt(() => decodeRow(starts) as Starts)) ?? []
  return onOtherClock(stored, clock.wallMs(), clock.now())
}

/** Reads what the former owner has left, and then continues like `Owner.run`. */
async function takeOver(parts: OwnerParts): Promise<EmptyQueue | undefined> {
  const { engine } = parts.member
  const { id, owned } = parts
  const state = new QueueState(id, owned.revision)
  // Sessions come first: a job that begins to run meanwhile is then counted twice for a moment, and never missed.
  const marks = await entriesBelow(engine, queuePrefixOf(id, 'batch'))
  const queue = marks.length === 0 ? await readIfEmpty(parts) : undefined
  // The starts of groups may still have to be swept.
  if (queue !== undefined) return queue.limits.ratePerGroup === undefined ? queue : await wake(parts, queue)
  for (const { key } of marks) if (!isSessionKey(key)) await untilBatchEnded(parts.member, key, parts.signal)
  for await (const entry of entriesOf(engine, queuePrefixOf(id, 'running'))) state.onChange({ kind: 'put', ...entry })
  const [starts, ...settings] = await Promise.all(
    (['starts', 'limits', 'paused'] as const).map((name) => engine.get(settingKeyOf(id, name))),
  )
  for (const entry of settings) if (entry !== undefined) state.onChange({ kind: 'put', ...entry })
  for await (const slot of entriesOf(engine, queuePrefixOf(id, 'kept'))) {
    const run = runOfJobKey(slot.key)
    const stored = await unfinishedRun(engine, run).catch(unlessUnreadable)
    state.onKept(slot.key)
    if (stored?.row.job?.queue !== id || state.limits.keepSlot !== true) state.leftKept.push(run)
    state.onReadyInKept([...(await readyRowOf(engine, id, stored)), ...(await readyDescendants(engine, id, run))])
  }
  // Each key that the scan meets creates its window.
  for await (const _ of partsUnder(engine, queuePrefixOf(id, 'ready'), (key) => state.windowOf(key).prefix)) continue
  const holds = await entriesBelow(engine, queuePrefixOf(id, 'hold'))
  const sessions = marks.filter(({ key }) => isSessionKey(key))
  return await new Owner(parts, state, startsIn(parts.member, starts)).run(sessions, holds)
}

class Owner {
  readonly #parts: OwnerParts
  readonly #stopper: ReturnType<typeof linkedSignal>
  readonly #beganAt: Revision
  readonly #state: QueueState
  readonly #feed: Feed
  readonly #sessions: Sessions
  readonly #handOuts: HandOuts
  readonly #holds: Holds
  readonly #tally: Tally
  readonly #merger: Merger
  readonly #groupRates: GroupRates
  readonly #reports: (readonly [SessionReport, Address])[] = []
  /** The runs that keep a slot, and whose own rows are watched for their end. */
  readonly #awaited = new Set<string>()
  #isSweeping = false
  #starts: Starts
  #batchesMade = 0
  #rotation: number
  /** The time of the last change. Infinity if the queue has been read since, and was not empty. */
  #changedAtMs: number
  #hasNews = false
  #wakeLoop: (() => void) | undefined

  constructor(given: OwnerParts, state: QueueState, starts: Starts) {
    this.#stopper = linkedSignal(given.signal)
    const parts = { ...given, signal: this.#stopper.signal }
    const { member, id, channels } = parts
    this.#parts = parts
    this.#state = state
    this.#starts = starts
    this.#beganAt = state.revision
    this.#changedAtMs = member.clock.now()
    // Otherwise the same worker would get the first job of all queues, and each time that one wakes.
    this.#rotation = crc32(toUtf8(`${id} ${state.revision}`))
    this.#feed = new Feed(member, id, state, this.#onNews)
    this.#sessions = new Sessions(id, channels)
    this.#handOuts = new HandOuts({ ...parts, state, feed: this.#feed, sessions: this.#sessions })
    this.#holds = new Holds(id, state)
    this.#tally = new Tally(parts, () => this.#handOuts.runningCount)
    this.#groupRates = new GroupRates(member, id)
    this.#merger = new Merger(parts)
  }

  /** Resolves when the queue can become dormant, or to undefined when the signal aborts. */
  async run(sessions: readonly Entry[], holds: readonly Entry[]): Promise<EmptyQueue | undefined> {
    using _ = this.#stopper
    const { member, runners, channels, id, signal } = this.#parts
    const offer = async (keys: readonly string[]): Promise<number> =>
      (
        await Promise.all(
          keys.map((key) => makeReady(member, key).catch(reportAs(member, 'make a delayed job ready', engineOutage))),
        )
      ).filter(Boolean).length
    const onRefused = (_: unknown, jobKeys: readonly string[]): Promise<number> => repairJobRows(member.engine, jobKeys)
    new DueIndex(member, {
      task: 'make delayed jobs ready',
      prefix: queuePrefixOf(id, 'waiting'),
      isTimed: true,
      signal,
      offer,
      onRefused,
    }).start()
    this.#freeLostSlots().catch(reportAs(member, 'free the slots of lost jobs', engineOutage))
    for (const session of sessions) this.#sessions.add(session, 'inherited', 0)
    this.#holds.onChanges(holds.map((entry) => ({ kind: 'put', ...entry })))
    const stopListening = runners.changed.add(this.#onNews)
    const stopReceiving = channels.own(id, (message, from) => {
      if (message.kind === 'added') return this.#feed.onAnnounced(message)
      this.#reports.push([message, from])
      this.#onNews()
      return true
    })
    signal.addEventListener('abort', this.#onNews)
    try {
      return await Promise.race([this.#feed.watch(this.#beganAt, signal).then(() => undefined), this.#loop()])
    } finally {
      stopListening()
      stopReceiving()
      this.#feed.hurry()
      await this.#closeSessions()
    }
  }

  async #closeSessions(): Promise<void> {
    const { member, id, runners } = this.#parts
    this.#sessions.closeAll()
    // Fallback for level 4: its sessions have no guard, so they must end before an outdated runner can claim the queue.
    if (!runners.isAnyOutdated) return
    using wait = linkedSignal(undefined)
    const ends = [...this.#sessions.byRunner.keys()].map((runner) =>
      untilDeleted(member.engine, sessionKeyOf(id, runner), wait.signal),
    )
    await settlesWithin(member.clock, handOverMsMax, Promise.allSettled(ends))
  }

  readonly #onNews = (): void => {
    this.#hasNews = true
    this.#wakeLoop?.()
  }

  async #loop(): Promise<EmptyQueue | undefined> {
    const { member, signal } = this.#parts
    const [state, handOuts] = [this.#state, this.#handOuts]
    while (!signal.aborted) {
      this.#hasNews = false
      this.#applyNews()
      if (handOuts.refused.length > 0) await repairJobRows(member.engine, handOuts.refused.splice(0))
      if (state.leftKept.length > 0) await this.#releaseFinished()
      if (state.released.length > 0) await this.#deleteReleased()
      if (state.limits.ratePerGroup !== undefined && !this.#isSweeping) void this.#sweepGroupStarts()
      if (this.#pauseLeftMs <= 0) await this.#resume()
      await handOuts.takeBackLost()
      if (this.#sessions.isAnyInherited || handOuts.isAnyReturning) {
        if (!this.#hasNews) await this.#untilNews(Infinity)
        continue
      }
      const nowMs = member.clock.now()
      const { batches, segments } = await this.#plan(nowMs)
      if (batches.length > 0) await this.#handOut(batches)
      if (segments.length === 0) this.#sessions.askForSlots()
      if (this.#holds.size > 0)
        await Promise.all(
          this.#holds.review(nowMs, handOuts.recall, handOuts.isBlocked).map((write) => this.#commit(write)),
        )
      if (segments.length > 0) await this.#untilSeen(await unpackRows(member.engine, segments))
      if (batches.length + segments.length > 0) continue
      const queue = this.#dormantAtMs <= nowMs ? await this.#tryToEnd() : undefined
      if (queue !== undefined) return queue
      await (this.#mergesAtMs <= nowMs ? this.#untilSeen(await this.#merger.step()) : this.#idle(nowMs))
    }
    return undefined
  }

  /** A tally of failed jobs would take another scan, and the starts of groups count until their period is over. */
  get #dormantAtMs(): number {
    const { batches, runningCount, limits } = this.#state
    if (this.#sessions.byRunner.size + batches.size + runningCount + this.#tally.failedCount > 0) return Infinity
    return this.#changedAtMs + dormantAfterMs + (limits.ratePerGroup?.perMs ?? 0)
  }

  async #tryToEnd(): Promise<EmptyQueue | undefined> {
    const { member, id } = this.#parts
    this.#changedAtMs = Infinity
    if (this.#isSweeping) await forgetGroupStarts(member, id, this.#state.limits.ratePerGroup?.perMs ?? 0)
    const queue = await readIfEmpty(this.#parts)
    // Unlike the stored starts, these do not depend on the wall clock.
    return queue && { ...queue, starts: this.#starts }
  }

  /** A running job that has gone, or cannot be read, never gives up its slot. Only a queue with few slots is held up by that. */
  async #freeLostSlots(): Promise<void> {
    const { member, id, signal } = this.#parts
    const { engine, clock } = member
    for (;;) {
      await sleep(clock, lostSlotsPollMs, signal, { background: true })
      if (this.#state.runningCount === 0) continue
      await engine
        .list(queuePrefixOf(id, 'running'), { entriesMax: runningCheckedMax })
        .then(({ entries }) =>
          repairJobRows(
            engine,
            entries.map(({ key }) => key),
          ),
        )
        .catch(reportAs(engine, 'repair the index of a queue', engineOutage))
    }
  }

  get #pauseLeftMs(): number {
    return (this.#state.pause?.untilMs ?? Infinity) - this.#parts.member.clock.wallMs()
  }

  async #resume(): Promise<void> {
    const [key, equals] = [settingKeyOf(this.#parts.id, 'paused'), this.#state.pause?.value ?? empty]
    const { succeeded, revision } = await this.#commit({
      conditions: [{ kind: 'value', key, equals }],
      then: [{ kind: 'delete', key }],
    })
    await this.#untilSeen(succeeded ? revision : 0)
  }

  /** Under limits, or while workers are busy with slow jobs, segments would mostly be unpacked again. */
  get #mergesAtMs(): number {
    const { batches, limits, runningCount } = this.#state
    return batches.size + this.#holds.size + runningCount + Object.keys(limits).length > 0
      ? Infinity
      : this.#merger.dueAtMs
  }

  /** Waits until the watch has reported a write of this loop. After a failed write, 0, it pauses for the change that caused the failure. */
  async #untilSeen(written: number | undefined, withinMs = seenMsMax): Promise<void> {
    const { member, signal } = this.#parts
    this.#feed.hurry()
    if (written === 0) return await pause(member.clock, 0, signal)
    // A write that an outdated index row has caused may change no row of the queue.
    const untilMs = member.clock.now() + withinMs
    this.#applyNews()
    while (this.#state.revision < (written ?? 0) && member.clock.now() < untilMs && !signal.aborted) {
      await this.#untilNews(untilMs)
      this.#applyNews()
    }
  }

  #applyNews(): void {
    for (const [report, from] of this.#reports.splice(0)) this.#handOuts.onReport(report, from)
    this.#feed.apply((batch) => {
      this.#handOuts.onChanges(batch)
      this.#holds.onChanges(batch.changes)
      this.#tally.onChanges(batch)
      this.#changedAtMs = this.#parts.member.clock.now()
    })
    this.#handOuts.endReported()
    this.#holds.releaseEnded()
    this.#merger.onAdded(this.#state.singlesAdded, this.#parts.member.clock.now())
    this.#state.singlesAdded = 0
  }

  /** Takes back the starts of jobs that came back. Otherwise a busy worker would use up the rates with jobs that it cannot take. */
  #refund(jobs: readonly ReadyJob[], atMs: number, limits: QueueOptions): void {
    const { rate, ratePerGroup } = this.#state.limits
    if (rate !== undefined && rate.perMs === limits.rate?.perMs)
      this.#starts = withoutStarts(this.#starts, rate, atMs, countOfJobs(jobs))
    if (ratePerGroup === undefined || ratePerGroup.perMs !== limits.ratePerGroup?.perMs) return
    for (const group of jobs.map((job) => this.#state.groupOf(job))) {
      this.#groupRates.refund(group, ratePerGroup, atMs)
      this.#state.resumeGroup(group)
    }
  }

  /** Waits for a change, or for the end of whatever held jobs back at the time of the plan. */
  async #idle(plannedAtMs: number): Promise<void> {
    if (this.#hasNews) return
    const { rate } = this.#state.limits
    const isSpent = rate !== undefined && startsLeft(this.#starts, rate, plannedAtMs) === 0
    const nextJobAtMs = isSpent
      ? nextStartAtMs(this.#starts, rate, plannedAtMs)
      : Math.min(this.#state.resumesAtMs, this.#mergesAtMs, ...this.#handOuts.restsUntilMs.values())
    const leftMs = this.#pauseLeftMs
    const resumesAtMs = leftMs === Infinity ? Infinity : plannedAtMs + Math.min(leftMs, wallClockTrustedMs)
    await this.#untilNews(
      Math.min(
        nextJobAtMs,
        resumesAtMs,
        this.#holds.expiresAtMs,
        this.#sessions.closeIdle(plannedAtMs),
        this.#dormantAtMs,
      ),
    )
  }

  async #untilNews(untilMs: number): Promise<void> {
    const { clock } = this.#parts.member
    const waitMs = Math.min(timerMsMax, Math.max(1, Math.ceil(untilMs - clock.now())))
    const cancel = untilMs === Infinity ? undefined : clock.after(waitMs, this.#onNews, { background: true })
    await new Promise<void>((resolve) => (this.#wakeLoop = resolve))
    cancel?.()
  }

  /** The plan ends at a segment that must be unpacked first. */
  async #plan(
    nowMs: number,
  ): Promise<{ readonly batches: readonly PlannedBatch[]; readonly segments: readonly string[] }> {
    const [state, handOuts] = [this.#state, this.#handOuts]
    const { id, runners } = this.#parts
    const { rate, ratePerGroup } = state.limits
    state.resumeGroups(nowMs)
    const sessions = this.#sessions.byRunner
    if (state.isEmpty) {
      handOuts.restsUntilMs.clear()
      return { batches: [], segments: [] }
    }
    const workers = handOuts.workers(nowMs)
    workers.unshift(...workers.splice(this.#rotation % workers.length))
    // The revision only makes the name unique while the worker lives.
    const nameFor = (runner: Address): string =>
      `${queuePrefixOf(id, 'batch')}${runner}/${this.#beganAt}.${this.#batchesMade++}`
    const { paces, batches: handedOut } = handOuts
    const left = rate === undefined ? Infinity : startsLeft(this.#starts, rate, nowMs)
    const plan = new Plan(
      { id, state, paces, runners, workers, sessions, handedOut, nameFor },
      this.#holds.holdsAll ? 0 : left,
    )
    const postponed: (readonly [ReadyJob, number])[] = []
    let segments: string[] = []
    for (let ratedCount = 0; plan.startsLeft > 0; ) {
      if (ratedCount === ratedJobsPerPlanMax) {
        this.#hasNews = true
        break
      }
      const work = state.next(plan.canRun, plan.admits)
      if (work?.kind === 'unpack') segments = segmentsAmong(work.rows).slice(0, workers.length)
      if (work === undefined || work.kind === 'unpack') break
      if (work.kind === 'reads') await Promise.all(work.reads.map(this.#read))
      if (work.kind !== 'job' || this.#holds.setsAside(work.job)) continue
      if (ratePerGroup !== undefined && state.groupOf(work.job) !== ungrouped) {
        ratedCount++
        const untilMs = await this.#groupRates.take(state.groupOf(work.job), ratePerGroup, nowMs)
        if (untilMs !== undefined) {
          if (!state.pauseGroupOf(work.job, untilMs)) postponed.push([work.job, untilMs])
          continue
        }
      }
      plan.add(work.module, work.job)
    }
    // The next free slot belongs to the more urgent job.
    for (const { name, priority, isAhead, isIdle } of handedOut)
      if (isAhead && !isIdle && priority > plan.waitingPriority) handOuts.recall(name)
    if (postponed.length > 0) await Promise.all(postponed.map(([job, untilMs]) => this.#postpone(job, untilMs)))
    if (ratePerGroup !== undefined && plan.batches.length === 0) this.#groupRates.onHandedOut([], ratePerGroup, nowMs)
    return { batches: plan.batches, segments }
  }

  /** The job of a group that has used up its rate waits in the engine if there is no room for the group in memory. */
  async #postpone(job: ReadyJob, untilMs: number): Promise<void> {
    const { engine, clock } = this.#parts.member
    const run = await readRun(engine, runOfJobKey(job.key)).catch(unlessUnreadable)
    if (run === undefined || run.segment !== undefined || jobKeyOf(run.key, run.row) !== job.key) {
      await repairJobRows(engine, [job.key])
      return
    }
    const state = delayedState(run.row, clock.wallMs() + Math.max(0, untilMs - clock.now()))
    if ((await engine.transact(updateOf(run, { state }))).succeeded) return
    this.#state.addReady(job)
    this.#hasNews = true
  }

  /** The sweep goes on until the queue has no rate for its groups, and their rows are gone. */
  async #sweepGroupStarts(): Promise<void> {
    const { member, id, signal } = this.#parts
    this.#isSweeping = true
    for (let perMs = Infinity; perMs > 0 && !signal.aborted; ) {
      perMs = this.#state.limits.ratePerGroup?.perMs ?? 0
      await forgetGroupStarts(member, id, perMs).catch(
        reportAs(member, 'remove the expired starts of groups', engineOutage),
      )
      const pauseMs = Math.min(timerMsMax, Math.max(perMs, groupSweepMsMin))
      if (perMs > 0) await sleep(member.clock, pauseMs, signal, { background: true }).catch(() => undefined)
    }
    this.#isSweeping = false
  }

  readonly #read = async (read: Read): Promise<void> => {
    const { prefix, after, entriesMax } = read
    this.#state.onListing(read, await this.#parts.member.engine.list(prefix, { after, entriesMax }))
  }

  /** Only rates and kept slots need a write. */
  async #handOut(batches: readonly PlannedBatch[]): Promise<void> {
    const { member, id } = this.#parts
    const { clock, engine } = member
    const { limits } = this.#state
    const { rate, ratePerGroup } = limits
    const isCurrent = await this.#openSessions(batches)
    const groupsOf = ({ jobs }: PlannedBatch): string[] => jobs.map((job) => this.#state.groupOf(job))
    const startsWith = (some: readonly PlannedBatch[], nowMs = clock.now()): Starts =>
      rate === undefined ? [] : withStarts(this.#starts, rate, nowMs, countOfJobs(some.flatMap(({ jobs }) => jobs)))
    const value = rate && encodeRow(onOtherClock(startsWith(batches), clock.now(), clock.wallMs()))
    const also: Operation[] = value === undefined ? [] : [{ kind: 'put', key: settingKeyOf(id, 'starts'), value }]
    const writesWith = (batch: PlannedBatch): readonly Operation[] =>
      ratePerGroup === undefined ? also : [...also, ...this.#groupRates.writesOf(groupsOf(batch), ratePerGroup)]
    const written = isCurrent ? await Promise.all(batches.map((batch) => this.#write(batch, writesWith(batch)))) : []
    const [handedOut, atMs] = [batches.filter((_, index) => written[index]), clock.now()]
    for (const [index, batch] of batches.entries()) {
      const session = this.#sessions.byRunner.get(batch.runner)
      if (written[index] === true && session !== undefined)
        this.#handOuts.add(batch, session, (jobs) => this.#refund(jobs, atMs, limits))
      else {
        this.#state.release(batch.kept.map(runOfJobKey))
        this.#state.endBatch(batch.name)
      }
    }
    if (ratePerGroup !== undefined) {
      this.#groupRates.onHandedOut(handedOut.flatMap(groupsOf), ratePerGroup, atMs)
      // A group may have been paused for starts that did not take place.
      if (handedOut.length < batches.length) this.#state.resumeGroups(Infinity)
    }
    this.#starts = startsWith(handedOut, atMs)
    this.#rotation++
    // A job that is retried, or began before slots were kept, may have descendants in the windows.
    const runs = handedOut.flatMap(({ kept }) => kept.map(runOfJobKey))
    for (const jobs of await Promise.all(runs.map((run) => readyDescendants(engine, id, run))))
      this.#state.onReadyInKept(jobs)
    // The change that made a condition fail is on its way.
    if (written.includes(false)) await this.#untilSeen(0)
  }

  /**
   * A process that finds no session does not wait for its hold. So the owner sees all changes from before a session before
   * it uses that. Resolves to false if they have outdated the plan.
   */
  async #openSessions(batches: readonly PlannedBatch[]): Promise<boolean> {
    const { signal } = this.#parts
    const state = this.#state
    const sessions = this.#sessions
    const lacking = batches.filter(({ runner }) => !sessions.byRunner.has(runner))
    if (lacking.length === 0) return true
    const { limits } = state
    const workers = new Set(lacking.map(({ runner }) => runner))
    const revisions = await Promise.all(Array.from(workers, (worker) => this.#openSession(worker)))
    await this.#untilSeen(Math.max(...revisions), Infinity)
    const isAsPlanned = ({ name, runner, jobs }: PlannedBatch): boolean =>
      sessions.byRunner.has(runner) && jobs.every(({ key }) => state.batches.get(name)?.jobs.has(key) === true)
    return (
      !signal.aborted &&
      state.limits === limits &&
      state.pause === undefined &&
      this.#holds.size === 0 &&
      batches.every(isAsPlanned)
    )
  }

  /** Resolves to the revision of the session, or to 0 if the worker has gone. */
  async #openSession(worker: Address): Promise<number> {
    const { member, id, runners } = this.#parts
    const key = sessionKeyOf(id, worker)
    const then: Operation[] = [{ kind: 'put', key, value: empty }]
    const runner = runners.known(worker)
    // Fallback for level 4: its worker would take the guard for a stored batch, and delete the session with it.
    if (runner?.lease !== undefined && runner.level > levels['0.2.1']) then.push(guardOf(key, runner.lease))
    const { succeeded, revision } = await this.#commit({
      conditions: [{ kind: 'present', key: runnerKeyOf(worker) }],
      then,
    })
    if (!succeeded) return 0
    this.#sessions.add({ key, revision }, 'open', member.clock.now())
    return revision
  }

  async #write({ runner, jobs, kept }: PlannedBatch, also: readonly Operation[]): Promise<boolean> {
    const then: Operation[] = [...kept.map((key) => ({ kind: 'put', key, value: empty }) as const), ...also]
    if (then.length === 0) return true
    const conditions = [
      { kind: 'absent', key: settingKeyOf(this.#parts.id, 'paused') },
      { kind: 'present', key: runnerKeyOf(runner) },
      ...jobs.map((job) => ({ kind: 'revision', key: job.key, equals: job.revision }) as const),
    ] as const
    return (await this.#commit({ conditions, then })).succeeded
  }

  async #commit({ conditions = [], then }: Transaction): Promise<TransactionResult> {
    const { member, owned } = this.#parts
    const otherwise = [{ kind: 'get', key: owned.key }] as const
    const result = await member.engine.transact({ conditions: [owned.fence, ...conditions], then, otherwise })
    if (result.succeeded || result.reads[0]?.revision === owned.revision) return result
    throw new CardumenError('lease-lost', 'This member no longer owns the queue.')
  }

  /** A job that cleans up has left the queue, and keeps its slot all the same. */
  async #releaseFinished(): Promise<void> {
    const { member, signal } = this.#parts
    const { engine, clock } = member
    const state = this.#state
    const runs = state.leftKept.splice(0)
    const isKept = state.limits.keepSlot === true
    const unfinished = isKept
      ? await Promise.all(runs.map((run) => unfinishedRun(engine, run).catch(unlessUnreadable)))
      : []
    state.release(runs.filter((_, index) => unfinished[index] === undefined))
    for (const run of unfinished) {
      if (run === undefined || this.#awaited.has(run.key)) continue
      this.#awaited.add(run.key)
      void untilFinished(engine, run.key, signal)
        .catch(
          (error: unknown) =>
            engine.background.report('watch a job that keeps its slot', error, engineOutage) ??
            pause(clock, 0, signal, retryMs),
        )
        .then(() => {
          this.#awaited.delete(run.key)
          state.leftKept.push(run.key)
          this.#onNews()
        }, ignoreStop)
    }
  }

  /** This comes before the next hand-out, so that a new owner never finds more kept slots than the limits allow. */
  async #deleteReleased(): Promise<void> {
    for (const { released } = this.#state; released.length > 0; )
      await this.#commit({ then: released.splice(0, batchRowsMax).map((key) => ({ kind: 'delete', key })) })
  }
}

async function makeReady({ engine, clock }: Member, key: string): Promise<boolean> {
  const run = await readRun(engine, key)
  const sinceMs = run?.row.state.kind === 'waiting' ? run.row.state.wakeAtMs : undefined
  if (run === undefined || run.segment !== undefined || sinceMs === undefined || sinceMs > clock.wallMs()) return false
  return (await engine.transact(updateOf(run, { state: enter.ready('wake', sinceMs) }))).succeeded
}
