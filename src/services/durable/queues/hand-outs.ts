/** The batches that the workers of a queue have: how they get there, what workers report of them, and how they come back. */
import { type Address, memberOf } from '../../../base/identifiers.ts'
import type { Member } from '../../../kernel/member.ts'
import type { WatchBatch } from '../../../platform/engine.ts'
import {
  afterMemberLoss,
  type Channels,
  concurrencyOf,
  type KnownRunner,
  readRun,
  readRunnerRow,
  runnerKeyOf,
  type Runners,
  unlessUnreadable,
  updateOf,
} from '../runs/client.ts'
import type { BatchEnd, BatchPace, SessionReport } from '../runs/state/interface.ts'
import { queuePrefixOf, runnerJobsMax, runnerOfMark, sessionKeyOf } from '../runs/state/queue-rows.ts'
import type { Feed } from './feed.ts'
import { Paces, withSteppedAsReturned } from './paces.ts'
import type { PlannedBatch } from './plan.ts'
import type { QueueState } from './queue-state.ts'
import { type ReadyJob, readyRowsAt, readySinceMs, runOfJobKey } from './rows.ts'
import type { Session, Sessions } from './sessions.ts'

/** A worker that has refused jobs, or is silent, is considered again after this long. */
const restMs = 250

interface HandOut {
  readonly batch: PlannedBatch
  readonly atMs: number
  readonly session: Session
  /** Takes back the starts of jobs that have not begun. */
  refund(this: void, jobs: readonly ReadyJob[]): void
  isRecalled?: true
  isGivingBack?: boolean
  /** The worker's last report. It counts once the watch has brought the worker's writes. */
  end?: BatchEnd
}

interface Parts {
  readonly member: Member
  readonly id: string
  readonly runners: Runners
  readonly channels: Channels
  readonly state: QueueState
  readonly feed: Feed
  readonly sessions: Sessions
}

export class HandOuts {
  readonly paces = new Paces()
  readonly restsUntilMs = new Map<Address, number>()
  /** The index keys of the jobs that workers have refused, which may lead to no job. The owner empties this. */
  readonly refused: string[] = []
  readonly #parts: Parts
  readonly #byName = new Map<string, HandOut>()
  /** The batches of former owners that blocked workers have. */
  readonly #adopted = new Map<string, Session>()
  /** After a worker has died with unknown jobs, so many of those from before this time are claimed before they begin. */
  #suspects = { count: 0, beforeMs: 0 }

  constructor(parts: Parts) {
    this.#parts = parts
  }

  get batches(): PlannedBatch[] {
    return Array.from(this.#byName.values(), ({ batch }) => batch)
  }

  /** Jobs are coming back whose rows the watch has yet to bring. Later jobs must not overtake them. */
  get isAnyReturning(): boolean {
    return [...this.#byName.values()].some(({ end, isGivingBack }) => end !== undefined && isGivingBack === true)
  }

  /** About how many jobs are running in sessions without a claim. */
  get runningCount(): number {
    const { state, runners, id } = this.#parts
    const busy = [...this.#byName.values()].filter(({ batch }) => !batch.isIdle)
    const countOf = ({ batch: { name, runner, module } }: HandOut): number =>
      Math.min(state.slotsOf(name), concurrencyOf(runners.known(runner), module, id))
    return busy.reduce((sum, each) => sum + countOf(each), 0)
  }

  /** The workers that can be given jobs. */
  workers(nowMs: number): KnownRunner[] {
    const { channels, runners, sessions } = this.#parts
    const rests = this.restsUntilMs
    for (const [address, untilMs] of rests) if (untilMs <= nowMs) rests.delete(address)
    return runners.all().filter(({ address, blockedAfter }) => {
      if (blockedAfter !== undefined || (sessions.byRunner.get(address)?.state ?? 'open') !== 'open') return false
      if (!channels.isResponsive(address)) rests.set(address, nowMs + restMs)
      return !rests.has(address)
    })
  }

  add(batch: PlannedBatch, session: Session, refund: HandOut['refund']): void {
    const { member, id, runners, sessions, feed } = this.#parts
    const { name, runner, module, priority, width, isAhead } = batch
    const atMs = member.clock.now()
    const jobs = batch.jobs.map(({ key }) => key)
    const rows = jobs.map((key) => feed.takeRow(key))
    this.#byName.set(name, { batch, atMs, session, refund })
    const suspects = this.#suspects
    const claimsFirst = suspects.count > 0 && jobs.some((key) => readySinceMs(key) <= suspects.beforeMs)
    if (claimsFirst) suspects.count -= batch.jobCount
    const mayWait = isAhead || concurrencyOf(runners.known(runner), module, id) === Infinity
    session.usedAtMs = atMs
    sessions.send(session, {
      kind: 'batch',
      name,
      jobs,
      rows,
      terms: { module, priority, width, mayWait, claimsFirst },
    })
  }

  readonly recall = (name: string, run?: string): void => {
    const handOut = this.#byName.get(name)
    if (handOut === undefined || (handOut.isRecalled === true && run === undefined)) return
    handOut.isRecalled = true
    this.#parts.sessions.send(handOut.session, { kind: 'recall', name, run })
  }

  readonly isBlocked = (name: string): boolean =>
    this.#parts.sessions.byRunner.get(runnerOfMark(name))?.state === 'blocked'

  onReport(report: SessionReport, from: Address): void {
    const { state, sessions, feed } = this.#parts
    const session = sessions.byRunner.get(from)
    if (session?.revision !== report.session) return
    if (report.kind === 'slots') return void session.rooms.set(report.module, { free: report.count, state: 'reserved' })
    const handOut = this.#byName.get(report.name)
    if (handOut === undefined) return
    const { batch } = handOut
    if (report.kind === 'ended') return void (handOut.end = report)
    batch.isIdle = true
    handOut.isGivingBack = report.isGivingBack
    // A claimed job takes one of the queue's slots out of its batch, so no job could wait for that.
    this.#measure(handOut, state.countsSlots ? report : withSteppedAsReturned(report))
    if (!report.isGivingBack) return state.narrow(batch.name, report.claimed)
    feed.hurry()
    const room = session.rooms.get(batch.module)
    if (room?.state !== 'reserved') session.rooms.set(batch.module, { free: 0, state: room?.state ?? 'guessed' })
  }

  onChanges(changes: WatchBatch): void {
    const { state, sessions } = this.#parts
    state.onChanges(changes)
    for (const session of sessions.onChanges(changes)) {
      for (const handOut of this.#of(session))
        this.#end(handOut, handOut.end ?? { hasRefused: false, hasLostWork: true })
      for (const [name, each] of this.#adopted) if (each === session && this.#adopted.delete(name)) state.endBatch(name)
    }
  }

  /** Ends the batches whose workers have reported their end, as far as the watch has caught up. */
  endReported(): void {
    for (const handOut of this.#byName.values()) {
      const held = this.#parts.state.batches.get(handOut.batch.name)?.jobs
      if (handOut.end?.jobs.every((key) => held?.has(key) !== true) === true) this.#end(handOut, handOut.end)
    }
  }

  async takeBackLost(): Promise<void> {
    const { runners, sessions } = this.#parts
    for (const session of sessions.byRunner.values()) {
      const runner = runners.known(session.runner)
      if (runner === undefined && session.state !== 'lost') await this.#takeBackFromDead(session)
      else if (runner?.blockedAfter !== undefined && session.state !== 'blocked')
        await this.#takeBackFromBlocked(session)
    }
  }

  async #takeBackFromDead(session: Session): Promise<void> {
    const { member, id, state } = this.#parts
    const names = [...state.batches.keys()].filter((name) => runnerOfMark(name) === session.runner)
    const jobs = names.flatMap((name) => [...(state.batches.get(name)?.jobs.values() ?? [])])
    if ((await member.engine.get(runnerKeyOf(session.runner))) !== undefined) return
    await Promise.all(jobs.map((job) => countLoss(member, job, session.runner)))
    await member.engine.delete(sessionKeyOf(id, session.runner))
    // A job that ends its process would otherwise never count a loss.
    if (session.state === 'inherited') this.#suspects = { count: runnerJobsMax, beforeMs: member.clock.wallMs() }
    else session.state = 'lost'
  }

  /** The mark lists the batches that the worker has seen. It takes no other in a session that is older than the mark's end. */
  async #takeBackFromBlocked(session: Session): Promise<void> {
    const { member, id, state, sessions } = this.#parts
    const { held } = (await readRunnerRow(member.engine, session.runner)) ?? {}
    if (held === undefined) return
    for (const handOut of this.#of(session))
      if (!(handOut.batch.name in held)) this.#end(handOut, { hasRefused: false, hasLostWork: true })
    for (const [name, keys] of session.state === 'inherited' ? Object.entries(held) : []) {
      if (!name.startsWith(queuePrefixOf(id))) continue
      state.adopt(name, await readyRowsAt(member.engine, keys))
      this.#adopted.set(name, session)
    }
    sessions.close(session)
    session.state = 'blocked'
  }

  #of(session: Session): HandOut[] {
    return [...this.#byName.values()].filter((handOut) => handOut.session === session)
  }

  #measure({ batch, atMs, isRecalled }: HandOut, pace: BatchPace): void {
    const names = new Set(batch.jobs.map(({ functionName = '' }) => functionName))
    if (isRecalled !== true) this.paces.onBatch(names, pace, this.#parts.member.clock.now() - atMs)
  }

  #end({ batch, refund }: HandOut, { hasRefused, hasLostWork }: Omit<BatchEnd, 'jobs'>): void {
    const { member, state, feed } = this.#parts
    const left = state.endBatch(batch.name)
    this.#byName.delete(batch.name)
    if (left.length === 0) return
    // An announcement may have come after the hand-out, and its row lacks the loss that was counted since.
    for (const { key } of left) feed.takeRow(key)
    if (!hasLostWork) refund(left)
    if (!hasRefused) return
    this.refused.push(...left.map(({ key }) => key))
    this.restsUntilMs.set(batch.runner, member.clock.now() + restMs)
  }
}

/** The job may have caused the loss. It stays ready, and so keeps its position in its group. */
async function countLoss({ engine, clock }: Member, { key }: ReadyJob, runner: Address): Promise<void> {
  const run = await readRun(engine, runOfJobKey(key)).catch(unlessUnreadable)
  if (run?.row.state.kind !== 'ready' || run.segment !== undefined) return
  const { losses, memberLosses } = afterMemberLoss(run.row, memberOf(runner), clock.wallMs())
  await engine.transact(updateOf(run, { losses, memberLosses }))
}
