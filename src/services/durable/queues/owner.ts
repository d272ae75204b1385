/**
 * One queue while this member owns it: hands ready jobs to runners, makes waiting jobs ready when their time has come,
 * and takes back the batches of runners whose lease has ended, or that were blocked before they saw them.
 *
 * One loop applies changes, reads and writes in turn, so that a page is never older than the state. Any failure ends the
 * ownership; the next owner, which may be this member, learns from the engine whether a write in doubt took place.
 */
import { CardumenError, ignoreCardumenError } from '../../../base/cardumen-error.ts'
import { crc32 } from '../../../base/crc32.ts'
import { type Address, memberOf, revision } from '../../../base/identifiers.ts'
import type { Signal } from '../../../base/signal.ts'
import { toUtf8 } from '../../../base/text.ts'
import { attempt } from '../../../base/thrown.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep, timerMsMax } from '../../../kernel/sleep.ts'
import { type Operation, type WatchBatch } from '../../../platform/engine.ts'
import { DueIndex } from '../../../store/due-index.ts'
import { pause } from '../../../store/retry.ts'
import { decodeRow, encodeRow } from '../../../store/rows.ts'
import {
  afterMemberLoss,
  delayedState,
  enter,
  type KnownRunner,
  readBlocked,
  readRun,
  runnerKeyOf,
  type Runners,
  unfinishedRun,
  unlessUnreadable,
  untilFinished,
  updateOf,
} from '../runs/client.ts'
import { type Batch, endOfBatch, jobCountAt, jobKeyOf, queuePrefixOf, runnerJobsMax } from '../runs/state/queue-rows.ts'
import type { QueueOptions } from '../types.ts'
import type { Read } from './job-window.ts'
import { forgetGroupStarts, GroupRates } from './group-rates.ts'
import { QueueState, ungrouped } from './queue-state.ts'
import { nextStartAtMs, onOtherClock, type Starts, startsLeft, withoutStart, withStarts } from './rate.ts'
import {
  parseBatchMark,
  readBatch,
  readyDescendants,
  type ReadyJob,
  readyRowOf,
  repairJobRows,
  runOfJobKey,
  segmentsAmong,
  settingKeyOf,
  unpackRows,
} from './rows.ts'
import { Merger, type MergerParts } from './merger.ts'
import { Paces } from './paces.ts'
import { Tally } from './tally.ts'
import { entriesOf, partsUnder } from '../../../kernel/engine-rows.ts'

/** Each job is a condition, and etcd by default takes only about a hundred. The outcomes of these fill two commits. */
const batchJobsMax = 84
/** A runner has several batches, so that it reads one while it executes another. */
const batchLoadMax = 512
/** The jobs of a segment weigh this much if their function is quick, so that a batch's transactions serve more of them. */
const quickJobLoad = 1 / 6
/** A runner that has given jobs back, or is silent, is considered again after this long. */
const restMs = 250
/** The watch is not read further while this many changes wait for the loop. */
const backlogChangesMax = 8_192
/** With a rate for each group, every job may cost a read, so a plan looks at this many before they are handed out. */
const ratedJobsPerPlanMax = 256
const seenMsMax = 1_000
const groupSweepMsMin = 60_000
const empty = new Uint8Array(0)

interface NewBatch {
  readonly mark: string
  readonly module: string
  readonly jobs: ReadyJob[]
  /** Counts each job of a segment. */
  jobCount: number
  load: number
  /** Its runner limits its concurrency, and so claims each job before it begins. A job that comes back has not begun. */
  readonly isClaimedFirst: boolean
  /** The rows of the slots that its jobs begin to keep. */
  readonly kept: string[]
}

interface Taker {
  readonly address: Address
  readonly limits: KnownRunner['limits']
  readonly readsSegments: boolean
  /** By module, whether it has the newest version. */
  readonly takes: Map<string, boolean>
  /** By module, the batch that is being filled. */
  readonly filling: Map<string, NewBatch>
  /** The load of the jobs in its batches. */
  held: number
}

interface OwnerParts extends MergerParts {
  readonly runners: Runners
  /** Must be aborted when `ownQueue` has ended. */
  readonly signal: Signal
}

/** Continues until the signal aborts. @throws CardumenError `lease-lost`, and what the engine throws. */
export async function ownQueue(parts: OwnerParts): Promise<void> {
  const { engine, clock } = parts.member
  const { id, owned } = parts
  const state = new QueueState(id, owned.revision)
  // Batches come first: a job that begins to run meanwhile is then counted twice for a moment, and never missed.
  for await (const { key } of entriesOf(engine, queuePrefixOf(id, 'batch')))
    state.hold(key, await readBatch(engine, key))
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
  // A row that cannot be read is written again with the next start.
  const stored = (starts && attempt(() => decodeRow(starts) as Starts)) ?? []
  await new Owner(parts, state, onOtherClock(stored, clock.wallMs(), clock.now())).run()
}

class Owner {
  readonly #parts: OwnerParts
  readonly #state: QueueState
  readonly #backlog: WatchBatch[] = []
  /** The index keys of the jobs that runners have given back. */
  readonly #refused: string[] = []
  readonly #restsUntilMs = new Map<Address, number>()
  /** The runs that keep a slot, and whose own rows are watched for their end. */
  readonly #awaited = new Set<string>()
  readonly #groupRates: GroupRates
  /** The hand-outs that stop counting for the rates if their job comes back. */
  readonly #refundable = new WeakMap<ReadyJob, { readonly atMs: number; readonly limits: QueueOptions }>()
  /** The batches of blocked runners that need no further look. */
  readonly #settled = new WeakSet<object>()
  readonly #paces = new Paces()
  /** By the key of its mark, each batch that this owner has handed out, and when. */
  readonly #handedOut = new Map<string, { readonly batch: NewBatch; readonly atMs: number }>()
  readonly #merger: Merger
  /** The runner that is getting jobs, and how many it has got in a row. */
  #turn: { readonly taker: Taker; jobs: number } | undefined
  #isSweeping = false
  #backlogChanges = 0
  #starts: Starts
  #batchesMade = 0
  #rotation: number
  #hasNews = false
  #wakeLoop: (() => void) | undefined
  #wakeWatch: (() => void) | undefined

  constructor(parts: OwnerParts, state: QueueState, starts: Starts) {
    this.#parts = parts
    this.#state = state
    this.#starts = starts
    // Otherwise all queues would give their first jobs to the same runner.
    this.#rotation = crc32(toUtf8(parts.id))
    this.#groupRates = new GroupRates(parts.member, parts.id)
    this.#merger = new Merger(parts)
  }

  async run(): Promise<void> {
    const { member, runners, id, signal } = this.#parts
    const offer = async (keys: readonly string[]): Promise<number> =>
      (await Promise.all(keys.map((key) => makeReady(member, key).catch(ignoreCardumenError)))).filter(Boolean).length
    const onRefused = (_: unknown, jobKeys: readonly string[]): Promise<number> => repairJobRows(member.engine, jobKeys)
    new DueIndex(member, { prefix: queuePrefixOf(id, 'waiting'), isTimed: true, signal, offer, onRefused }).start()
    const stopListening = runners.changed.add(this.#onNews)
    signal.addEventListener('abort', this.#onNews)
    try {
      await Promise.race([this.#watch(), this.#loop()])
    } finally {
      stopListening()
      this.#wakeWatch?.()
    }
  }

  readonly #onNews = (): void => {
    this.#hasNews = true
    this.#wakeLoop?.()
  }

  async #watch(): Promise<void> {
    const { member, id, owned, signal } = this.#parts
    const tally = new Tally(this.#parts)
    for await (const batch of member.engine.watch(queuePrefixOf(id), { from: revision(owned.revision + 1), signal })) {
      tally.onChanges(batch)
      this.#backlog.push(batch)
      this.#backlogChanges += batch.changes.length
      this.#onNews()
      if (this.#backlogChanges >= backlogChangesMax) await new Promise<void>((resolve) => (this.#wakeWatch = resolve))
    }
  }

  async #loop(): Promise<void> {
    while (!this.#parts.signal.aborted) {
      this.#hasNews = false
      this.#applyBacklog()
      const refused = this.#refused.splice(0)
      if (refused.length > 0) await repairJobRows(this.#parts.member.engine, refused)
      if (this.#state.leftKept.length > 0) await this.#releaseFinished()
      if (this.#state.released.length > 0) await this.#deleteReleased()
      if (this.#state.limits.ratePerGroup !== undefined && !this.#isSweeping) void this.#sweepGroupStarts()
      await this.#takeBackLost()
      const nowMs = this.#parts.member.clock.now()
      const { batches, segments } = await this.#plan(nowMs)
      if (batches.length > 0) await this.#handOut(batches)
      if (segments.length > 0) await this.#untilSeen(await unpackRows(this.#parts.member.engine, segments))
      if (batches.length + segments.length > 0) continue
      await (this.#mergesAtMs <= nowMs ? this.#untilSeen(await this.#merger.step()) : this.#idle(nowMs))
    }
  }

  /** Under limits, segments would mostly be unpacked again. */
  get #mergesAtMs(): number {
    const { batches, limits } = this.#state
    return batches.size > 0 || Object.keys(limits).length > 0 ? Infinity : this.#merger.dueAtMs
  }

  /** Waits until the watch has reported a write of this loop. After a failed write, 0, it pauses for the change that caused the failure. */
  async #untilSeen(written: number | undefined): Promise<void> {
    const { member, signal } = this.#parts
    if (written === 0) return await pause(member.clock, 0, signal)
    // A write that an outdated index row has caused may change no row of the queue.
    const untilMs = member.clock.now() + seenMsMax
    this.#applyBacklog()
    while (this.#state.revision < (written ?? 0) && member.clock.now() < untilMs && !signal.aborted) {
      await this.#untilNews(untilMs)
      this.#applyBacklog()
    }
  }

  #applyBacklog(): void {
    const nowMs = this.#parts.member.clock.now()
    const onBatchEnded = (mark: string, left: readonly ReadyJob[], claimed: number): void => {
      const { batch, atMs = 0 } = this.#handedOut.get(mark) ?? {}
      this.#handedOut.delete(mark)
      for (const job of left) {
        this.#refused.push(job.key)
        this.#refund(job)
      }
      if (left.length > 0) this.#restsUntilMs.set(parseBatchMark(mark).runner, nowMs + restMs)
      else if (batch !== undefined) {
        const names = new Set(batch.jobs.map(({ functionName = '' }) => functionName))
        this.#paces.onBatchEnded(names, batch.jobCount, claimed, nowMs - atMs)
      }
    }
    for (const batch of this.#backlog.splice(0)) this.#state.onChanges(batch, onBatchEnded)
    this.#merger.onAdded(this.#state.singlesAdded, nowMs)
    this.#state.singlesAdded = 0
    this.#backlogChanges = 0
    this.#wakeWatch?.()
  }

  /** Takes back the start of a job that came back. Otherwise a busy worker would use up the rates with jobs that it cannot take. */
  #refund(job: ReadyJob): void {
    const handOut = this.#refundable.get(job)
    if (handOut === undefined) return
    this.#refundable.delete(job)
    const { rate, ratePerGroup } = this.#state.limits
    if (rate !== undefined && rate.perMs === handOut.limits.rate?.perMs)
      this.#starts = withoutStart(this.#starts, rate, handOut.atMs)
    if (ratePerGroup === undefined || ratePerGroup.perMs !== handOut.limits.ratePerGroup?.perMs) return
    this.#groupRates.refund(this.#state.groupOf(job), ratePerGroup, handOut.atMs)
    this.#state.resumeGroup(this.#state.groupOf(job))
  }

  /** Waits for a change, or for the end of whatever held jobs back at the time of the plan. */
  async #idle(plannedAtMs: number): Promise<void> {
    if (this.#hasNews) return
    const { rate } = this.#state.limits
    const isSpent = rate !== undefined && startsLeft(this.#starts, rate, plannedAtMs) === 0
    const untilMs = isSpent
      ? nextStartAtMs(this.#starts, rate, plannedAtMs)
      : Math.min(this.#state.resumesAtMs, this.#mergesAtMs, ...this.#restsUntilMs.values())
    await this.#untilNews(untilMs)
  }

  async #untilNews(untilMs: number): Promise<void> {
    const { clock } = this.#parts.member
    const waitMs = Math.min(timerMsMax, Math.max(1, Math.ceil(untilMs - clock.now())))
    const cancel = untilMs === Infinity ? undefined : clock.after(waitMs, this.#onNews, { background: true })
    await new Promise<void>((resolve) => (this.#wakeLoop = resolve))
    cancel?.()
  }

  /** The plan ends at a segment that must be unpacked first. */
  async #plan(nowMs: number): Promise<{ readonly batches: readonly NewBatch[]; readonly segments: readonly string[] }> {
    const state = this.#state
    const { rate, ratePerGroup } = state.limits
    state.resumeGroups(nowMs)
    const postponed: (readonly [ReadyJob, number])[] = []
    let ratedCount = 0
    const takers = this.#takers(nowMs)
    const canRun = (module: string): boolean => takers.some((taker) => this.#roomOf(taker, module) > 0)
    const mayStayWhole = (module: string, segment: ReadyJob): boolean => this.#mayStayWhole(module, segment, takers)
    const batches: NewBatch[] = []
    let segments: string[] = []
    this.#turn = undefined
    for (let left = rate === undefined ? Infinity : startsLeft(this.#starts, rate, nowMs); left > 0; ) {
      if (ratedCount === ratedJobsPerPlanMax) {
        this.#hasNews = true
        break
      }
      const work = state.next(canRun, mayStayWhole)
      if (work?.kind === 'unpack') segments = segmentsAmong(work.rows).slice(0, takers.length)
      if (work === undefined || work.kind === 'unpack') break
      if (work.kind === 'reads') {
        await Promise.all(work.reads.map(this.#read))
        continue
      }
      if (ratePerGroup !== undefined && state.groupOf(work.job) !== ungrouped) {
        ratedCount++
        const untilMs = await this.#groupRates.take(state.groupOf(work.job), ratePerGroup, nowMs)
        if (untilMs !== undefined) {
          if (!state.pauseGroupOf(work.job, untilMs)) postponed.push([work.job, untilMs])
          continue
        }
      }
      const batch = this.#batchFor(work.module, work.job, takers)
      if (batch.jobs.push(work.job) === 1) batches.push(batch)
      state.hold(batch.mark, [work.job])
      const kept = state.keep(work.job)
      if (kept !== undefined) batch.kept.push(kept)
      left--
    }
    if (postponed.length > 0) await Promise.all(postponed.map(([job, untilMs]) => this.#postpone(job, untilMs)))
    if (ratePerGroup !== undefined && batches.length === 0) this.#groupRates.onHandedOut([], ratePerGroup, nowMs)
    return { batches, segments }
  }

  /** Jobs that may be slow are dealt out singly, unless there are enough for every runner to get a segment. */
  #mayStayWhole(module: string, { key, functionName = '' }: ReadyJob, takers: readonly Taker[]): boolean {
    const able = takers.filter((taker) => this.#takes(taker, module))
    if (able.some(({ limits, readsSegments }) => !readsSegments || limits[module]?.concurrency !== undefined))
      return false
    const [count, { jobsPerTurn, isSlow }] = [jobCountAt(key), this.#paces.of(functionName)]
    return count <= jobsPerTurn || (!isSlow && this.#state.hasBacklogOf(able.length * count))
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
      await forgetGroupStarts(member, id, perMs).catch(ignoreCardumenError)
      const pauseMs = Math.min(timerMsMax, Math.max(perMs, groupSweepMsMin))
      if (perMs > 0) await sleep(member.clock, pauseMs, signal, { background: true }).catch(() => undefined)
    }
    this.#isSweeping = false
  }

  readonly #read = async (read: Read): Promise<void> => {
    const { prefix, after, entriesMax } = read
    this.#state.onListing(read, await this.#parts.member.engine.list(prefix, { after, entriesMax }))
  }

  /** The runners that can be given jobs. Another one is first after each hand-out. */
  #takers(nowMs: number): readonly Taker[] {
    const { member, runners } = this.#parts
    const rests = this.#restsUntilMs
    for (const [address, untilMs] of rests) if (untilMs <= nowMs) rests.delete(address)
    const takers = new Map<Address, Taker>()
    for (const { address, limits, blockedAfter, sharesDuties: readsSegments } of runners.all()) {
      if (blockedAfter !== undefined) continue
      if (member.isSilent(address)) rests.set(address, nowMs + restMs)
      if (!rests.has(address))
        takers.set(address, { address, limits, readsSegments, takes: new Map(), filling: new Map(), held: 0 })
    }
    for (const [mark, jobs] of this.#state.batches) {
      const taker = takers.get(parseBatchMark(mark).runner)
      if (taker !== undefined) for (const job of jobs.values()) taker.held += this.#loadOf(job)
    }
    const all = [...takers.values()]
    return [...all.splice(this.#rotation % all.length), ...all]
  }

  #loadOf({ key, functionName = '' }: ReadyJob): number {
    const count = jobCountAt(key)
    return count > 1 && this.#paces.of(functionName).jobsPerTurn >= batchLoadMax ? count * quickJobLoad : count
  }

  #takes({ address, takes }: Taker, module: string): boolean {
    const { runners, id } = this.#parts
    const isTaker = takes.get(module) ?? runners.of(module, id).some((each) => each.address === address)
    takes.set(module, isTaker)
    return isTaker
  }

  #roomOf(taker: Taker, module: string): number {
    const { limits, held } = taker
    return this.#takes(taker, module) ? Math.min(runnerJobsMax, limits[module]?.concurrency ?? Infinity) - held : 0
  }

  /** Takes room from the runner whose turn it is. The next turn goes to the one that has most. */
  #batchFor(module: string, job: ReadyJob, takers: readonly Taker[]): NewBatch {
    const { key, functionName = '' } = job
    const roomOf = (each: Taker): number => this.#roomOf(each, module)
    const [count, load] = [jobCountAt(key), this.#loadOf(job)]
    // The few slots of a limited queue are shared out evenly.
    const share = (this.#state.limits.concurrency ?? Infinity) / takers.length
    let turn = this.#turn
    if (
      turn === undefined ||
      turn.jobs >= Math.min(share, this.#paces.of(functionName).jobsPerTurn) ||
      roomOf(turn.taker) <= 0
    )
      turn = this.#turn = { taker: takers.reduce((best, each) => (roomOf(each) > roomOf(best) ? each : best)), jobs: 0 }
    const { taker } = turn
    turn.jobs += count
    taker.held += load
    const filling = taker.filling.get(module)
    const isOpen = (batch: NewBatch): boolean =>
      batch.jobs.length + batch.kept.length < batchJobsMax && batch.load < batchLoadMax
    const batch = filling !== undefined && isOpen(filling) ? filling : this.#newBatch(taker, module)
    batch.jobCount += count
    batch.load += load
    return batch
  }

  #newBatch(taker: Taker, module: string): NewBatch {
    const { id, owned } = this.#parts
    // The revision only makes the name unique while the runner lives.
    const mark = `${queuePrefixOf(id, 'batch')}${taker.address}/${owned.revision}.${this.#batchesMade++}`
    const isClaimedFirst = taker.limits[module]?.concurrency !== undefined
    const batch = { mark, module, jobs: [], jobCount: 0, load: 0, kept: [], isClaimedFirst }
    taker.filling.set(module, batch)
    return batch
  }

  async #handOut(batches: readonly NewBatch[]): Promise<void> {
    const { member, id, signal } = this.#parts
    const { clock, engine } = member
    const { limits } = this.#state
    const { rate, ratePerGroup } = limits
    const groupsOf = ({ jobs }: NewBatch): string[] => jobs.map((job) => this.#state.groupOf(job))
    const startsWith = (some: readonly NewBatch[], nowMs = clock.now()): Starts =>
      rate === undefined ? [] : withStarts(this.#starts, rate, nowMs, some.flatMap(({ jobs }) => jobs).length)
    const value = rate && encodeRow(onOtherClock(startsWith(batches), clock.now(), clock.wallMs()))
    const also: Operation[] = value === undefined ? [] : [{ kind: 'put', key: settingKeyOf(id, 'starts'), value }]
    const writesWith = (batch: NewBatch): readonly Operation[] =>
      ratePerGroup === undefined ? also : [...also, ...this.#groupRates.writesOf(groupsOf(batch), ratePerGroup)]
    const beganAtMs = clock.now()
    const written = await Promise.all(batches.map((batch) => this.#write(batch, writesWith(batch))))
    const [handedOut, atMs] = [batches.filter((_, index) => written[index]), clock.now()]
    if (ratePerGroup !== undefined) {
      this.#groupRates.onHandedOut(handedOut.flatMap(groupsOf), ratePerGroup, atMs)
      // A group may have been paused for starts that did not take place.
      if (written.includes(false)) this.#state.resumeGroups(Infinity)
    }
    this.#starts = startsWith(handedOut, atMs)
    for (const batch of handedOut) this.#handedOut.set(batch.mark, { batch, atMs: beganAtMs })
    for (const { jobs, isClaimedFirst } of handedOut)
      if (isClaimedFirst) for (const job of jobs) this.#refundable.set(job, { atMs, limits })
    this.#rotation++
    // A job that is retried, or began before slots were kept, may have descendants in the windows.
    const runs = batches.flatMap(({ kept }, index) => (written[index] === true ? kept.map(runOfJobKey) : []))
    for (const jobs of await Promise.all(runs.map((run) => readyDescendants(engine, id, run))))
      this.#state.onReadyInKept(jobs)
    // The change that made a condition fail is on its way.
    if (written.includes(false)) await pause(clock, 0, signal)
  }

  async #write({ mark, module, jobs, kept }: NewBatch, also: readonly Operation[]): Promise<boolean> {
    const { member, id, owned } = this.#parts
    const { runner, batchKey } = parseBatchMark(mark)
    const segments = segmentsAmong(jobs)
    const batch: Batch = {
      module,
      keys: jobs.flatMap(({ key }) => (jobCountAt(key) > 1 ? [] : runOfJobKey(key))),
      ...(segments.length > 0 && { segments }),
      ...(also.length > 0 && { isRated: true }),
    }
    const { succeeded, reads } = await member.engine.transact({
      conditions: [
        owned.fence,
        { kind: 'absent', key: settingKeyOf(id, 'paused') },
        { kind: 'present', key: runnerKeyOf(runner) },
        ...jobs.map((job) => ({ kind: 'revision', key: job.key, equals: job.revision }) as const),
      ],
      then: [
        { kind: 'put', key: batchKey, value: encodeRow(batch) },
        { kind: 'put', key: mark, value: empty },
        ...kept.map((key) => ({ kind: 'put', key, value: empty }) as const),
        ...also,
      ],
      otherwise: [{ kind: 'get', key: owned.key }],
    })
    if (succeeded) return true
    if (reads[0]?.revision !== owned.revision) throw ownershipLost()
    this.#state.release(kept.map(runOfJobKey))
    this.#state.endBatch(mark)
    return false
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
        .catch((error: unknown) => ignoreCardumenError(error) ?? pause(clock, 0, signal, restMs))
        .then(() => {
          this.#awaited.delete(run.key)
          state.leftKept.push(run.key)
          this.#onNews()
        }, ignoreCardumenError)
    }
  }

  /** This comes before the next hand-out, so that a new owner never finds more kept slots than the limits allow. */
  async #deleteReleased(): Promise<void> {
    const { member, owned } = this.#parts
    for (const { released } = this.#state; released.length > 0; ) {
      const then = released.splice(0, batchJobsMax).map((key): Operation => ({ kind: 'delete', key }))
      if (!(await member.engine.transact({ conditions: [owned.fence], then })).succeeded) throw ownershipLost()
    }
  }

  async #takeBackLost(): Promise<void> {
    const { member, runners } = this.#parts
    const live = new Map(runners.all().map((runner) => [runner.address, runner]))
    await Promise.all(
      Array.from(this.#state.batches, async ([mark, jobs]) => {
        const runner = live.get(parseBatchMark(mark).runner)
        if (runner === undefined) return await takeBack(member, mark)
        if (runner.blockedAfter === undefined || this.#settled.has(jobs)) return
        if (await takeBackUnseen(member, mark)) this.#settled.add(jobs)
      }),
    )
  }
}

function ownershipLost(): CardumenError {
  return new CardumenError('lease-lost', 'This member no longer owns the queue.')
}

async function makeReady({ engine, clock }: Member, key: string): Promise<boolean> {
  const run = await readRun(engine, key)
  const sinceMs = run?.row.state.kind === 'waiting' ? run.row.state.wakeAtMs : undefined
  if (run === undefined || run.segment !== undefined || sinceMs === undefined || sinceMs > clock.wallMs()) return false
  return (await engine.transact(updateOf(run, { state: enter.ready('wake', sinceMs) }))).succeeded
}

/** Ends a batch if its runner's lease has ended. One of its jobs may be the cause, so each counts a loss. */
async function takeBack({ engine, clock }: Member, mark: string): Promise<void> {
  const { runner, batchKey } = parseBatchMark(mark)
  if ((await engine.get(runnerKeyOf(runner))) !== undefined) return
  const jobs = await readBatch(engine, mark)
  await Promise.all(
    jobs.map(async ({ key }) => {
      const run = await readRun(engine, runOfJobKey(key)).catch(unlessUnreadable)
      if (run?.row.state.kind !== 'ready' || run.segment !== undefined) return
      const { losses, memberLosses } = afterMemberLoss(run.row, memberOf(runner), clock.wallMs())
      // The job stays ready, and so keeps its position in its group.
      await engine.transact(updateOf(run, { losses, memberLosses }))
    }),
  )
  await engine.transact({ then: endOfBatch(batchKey) })
}

/** Ends a batch that came after its runner was blocked. Resolves to false if the runner is no longer blocked. */
async function takeBackUnseen({ engine }: Member, mark: string): Promise<boolean> {
  const { runner, batchKey } = parseBatchMark(mark)
  const [blocked, batch] = await Promise.all([readBlocked(engine, runner), engine.get(batchKey)])
  if (blocked === undefined) return false
  if (batch === undefined || batch.revision <= blocked.blockedAfter) return true
  return (await engine.transact({ conditions: [blocked.isUnchanged], then: endOfBatch(batchKey) })).succeeded
}
