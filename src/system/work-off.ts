/**
 * One call of `system.workOff`: it finds out when a worker has nothing left to do, and then leaves.
 *
 * The work itself is done as in a permanent worker, by the claimers and the duties. But those learn of news late, and a
 * duty may be with a worker that was killed. So each *round* reads what is due and does it, then has every claimer ask
 * the store, and waits until no run executes. The worker is idle after a round in which it has had no run.
 *
 * Only a member that has left holds nothing: no run, duty, directory or lease that others would wait for while its
 * process is frozen. But the answer comes first: if the engine holds up the close, that goes on after the answer.
 */
import { backoffMs } from '../base/backoff.ts'
import { signalSource } from '../base/signal.ts'
import type { CloseOptions } from '../kernel/closing-time.ts'
import { endErrors } from '../kernel/member-ending.ts'
import type { Member } from '../kernel/member.ts'
import { settlesWithin, sleep } from '../kernel/sleep.ts'
import type { Cancel } from '../platform/clock.ts'
import { retryInBackground } from '../core/store/retry.ts'
import type { Queues } from '../work/queues/client.ts'
import type { QueueServer } from '../work/queues/server.ts'
import type { DurableServer } from '../work/runs/claim/server.ts'
import { isRouteOfNeed, ShortLife, storeWorkedOff } from '../work/runs/client.ts'
import type { ScheduleServer } from '../work/schedules/server.ts'
import type { AbortedStep, WorkedOff } from '../work/functions/interface.ts'
import { isWorkPaused } from '../core/members/work-pause.ts'

/** An aborted body gets this long after the close to end, before the answer names it. */
const abortGraceMs = 250
/** With more ready runs than this, a call does not look for one that it had no time for, and assumes that there is one. */
const readyRunsReadMax = 16
/** What is in memory is polled, so that a worker which is never worked off pays nothing for each job. */
const pollMsMax = 50
const recheckMsMin = 20
const recheckMsMax = 1_000
/** A lease is ended a little after it has run out. */
const leaseMarginMs = 1_000
/** A round waits for the periodic upkeep for this share of the time that is left. */
const upkeepShareMax = 3 / 4

export interface WorkOffParts {
  readonly member: Member
  readonly durableServer: DurableServer
  readonly queues: Queues
  readonly queueServer: QueueServer
  readonly scheduleServer: ScheduleServer
  readonly abortedSteps: ReadonlySet<AbortedStep>
  /** Resolves to whether all committed staged writes have taken effect. */
  applyStaged(): Promise<boolean>
  catchUpUpkeep(): Promise<void>
}

interface Outlook {
  /** When time alone brings more work, by the wall clock. */
  readonly dueAtMs: number
  /** Work may come at any moment: another worker has runs and may be dead, or staged writes are held up. */
  readonly isInDoubt: boolean
}

/** It holds unless the worker takes another run afterwards. */
interface Verdict {
  readonly isIdle: boolean
  readonly nextAtMs: number
  readonly takenCount: number
}

export class WorkOff {
  readonly answer: Promise<WorkedOff>
  readonly #parts: WorkOffParts
  readonly #close: (options: CloseOptions) => Promise<void>
  /** Aborts when no further run may begin. */
  readonly #stopper = signalSource()
  #cancelStop: Cancel | undefined
  /** Aborts when the answer can wait no longer. */
  readonly #overdue = signalSource()
  #cancelOverdue: Cancel | undefined
  readonly #life: ShortLife
  #isStored = false

  constructor(parts: WorkOffParts, forMs: number, close: (options: CloseOptions) => Promise<void>) {
    this.#parts = parts
    this.#close = close
    this.#life = new ShortLife(parts.member.clock)
    this.limit(forMs)
    this.answer = this.#workAndLeave()
  }

  /** Makes it end within this time from now, unless it ends sooner anyway. */
  limit(forMs: number): void {
    const { clock } = this.#parts.member
    const life = this.#life
    life.limit(forMs)
    this.#parts.durableServer.table.limitTime(life)
    this.#cancelOverdue?.()
    this.#cancelOverdue = clock.after(Math.max(0, life.answerAtMs - clock.now()), () => this.#overdue.abort())
    this.#cancelStop?.()
    // The first caller of `close` gets its error.
    if (this.#stopper.signal.aborted) this.#leave().catch(() => undefined)
    else this.#cancelStop = clock.after(Math.max(0, life.stopAtMs - clock.now()), () => this.#stopper.abort())
  }

  async #workAndLeave(): Promise<WorkedOff> {
    const { member, durableServer, abortedSteps } = this.#parts
    const { signal } = this.#stopper
    let idle: Verdict | undefined
    let failure: { readonly error: unknown } | undefined
    const working = this.#work().then(
      (verdict) => (idle = verdict),
      (error: unknown) => (failure = signal.aborted || member.isClosing ? undefined : { error }),
    )
    await settlesWithin(member.clock, Infinity, Promise.race([working, member.ended]), signal)
    const [found, { endError }] = [idle, member]
    this.#stopper.abort()
    this.#cancelStop?.()
    try {
      await this.#leaveInTime()
    } finally {
      this.#cancelOverdue?.()
    }
    // After a lost lease, the next call finds what is left.
    if (endError === undefined && failure !== undefined) throw failure.error
    if (endError !== undefined && endError !== endErrors.left && endError !== endErrors.expelled) throw endError
    const running = abortedSteps.size === 0 ? undefined : { stillRunning: [...abortedSteps] }
    if (found?.takenCount !== durableServer.table.takenCount || !found.isIdle)
      return { isIdle: false, nextAtMs: Math.floor(member.clock.wallMs()), ...running }
    return { isIdle: true, nextAtMs: found.nextAtMs === Infinity ? undefined : Math.ceil(found.nextAtMs), ...running }
  }

  async #leaveInTime(): Promise<void> {
    const { member, durableServer, abortedSteps } = this.#parts
    const { clock } = member
    const { signal } = this.#overdue
    const leaving = this.#leave()
    // The close may be held up before it has come to the steps, and none may go on unnamed.
    if (!(await settlesWithin(clock, Infinity, leaving, signal))) return durableServer.table.close()
    await leaving
    const untilMs = Math.min(clock.now() + abortGraceMs, this.#life.answerAtMs)
    for (let polls = 0; abortedSteps.size > 0 && clock.now() < untilMs; polls++)
      await sleep(clock, Math.min(backoffMs(polls, 1, pollMsMax), Math.ceil(untilMs - clock.now())), undefined)
  }

  async #work(): Promise<Verdict> {
    const { member, durableServer } = this.#parts
    const idle = { isIdle: true, nextAtMs: await this.#untilIdle(), takenCount: durableServer.table.takenCount }
    if (this.#life.isEarly() || isWorkPaused(member)) return idle
    return await retryInBackground(member.clock, this.#stopper.signal, () => this.#withUnfitRuns(idle))
  }

  /** Late claims leave out the runs that need more time, so they do not show that nothing is left. */
  async #withUnfitRuns({ nextAtMs, takenCount }: Verdict): Promise<Verdict> {
    const { member, durableServer } = this.#parts
    const modules = await durableServer.offeredModules()
    const page = { by: 'dueMs', runsMax: readyRunsReadMax } as const
    const pages = await Promise.all(
      modules.map((module) => member.engine.runs.find({ module, states: ['ready'] }, page)),
    )
    return {
      isIdle: !pages.flat().some(({ facts }) => isRouteOfNeed(facts.route)),
      nextAtMs: pages.some(({ length }) => length === readyRunsReadMax) ? member.clock.wallMs() : nextAtMs,
      takenCount,
    }
  }

  #leave(): Promise<void> {
    return this.#close({ timeoutMs: Math.max(0, this.#life.cutOffAtMs - this.#parts.member.clock.now()) })
  }

  /** Resolves to when there will be more work, once that is too late for this call. */
  async #untilIdle(): Promise<number> {
    const { member, durableServer } = this.#parts
    const { clock } = member
    const { table } = durableServer
    // A worker that was dead when this call began has lost its lease by then.
    const doubtEndsAtMs = clock.now() + member.leaseTtlMs + leaseMarginMs
    for (let rechecks = 0; ;) {
      const { takenCount } = table
      const [wasQuiet, beganMs] = [this.#isQuiet, clock.now()]
      const { dueAtMs, isInDoubt } = await retryInBackground(clock, this.#stopper.signal, () => this.#round())
      if (!wasQuiet || table.takenCount !== takenCount) continue
      const roundMs = clock.now() - beganMs
      const recheckInMs = backoffMs(rechecks, recheckMsMin, recheckMsMax)
      const mayRecheck = isInDoubt && clock.now() < doubtEndsAtMs
      const waitMs = Math.max(1, Math.min(dueAtMs - clock.wallMs(), mayRecheck ? recheckInMs : Infinity))
      const untilMs = clock.now() + waitMs
      // Another round needs time too, or an idle worker would answer that it is not.
      if (untilMs + 2 * roundMs >= this.#life.stopAtMs)
        return Math.min(dueAtMs, isInDoubt ? clock.wallMs() + member.leaseTtlMs + leaseMarginMs : Infinity)
      if (mayRecheck) rechecks++
      await this.#until(() => clock.now() >= untilMs || table.takenCount !== takenCount, untilMs)
    }
  }

  /** Whether no code of the program is running: no run, and no hook. */
  get #isQuiet(): boolean {
    const { table, context } = this.#parts.durableServer
    return table.isEmpty && context.reports.isIdle
  }

  /** The claims come last, so that they find whatever was made ready before. */
  async #round(): Promise<Outlook> {
    const { member, durableServer, queueServer, scheduleServer } = this.#parts
    const { signal } = this.#stopper
    const beganAtMs = member.clock.wallMs()
    await this.#parts.queues.untilDeclared()
    const modules = await durableServer.offeredModules()
    const tidied = this.#parts.catchUpUpkeep()
    const isApplied = await this.#parts.applyStaged()
    const upkeep = await durableServer.upkeep.catchUp(modules, durableServer.table.takenCount > 0, signal)
    const instantMs = await scheduleServer.catchUp(modules, signal)
    if (!this.#isStored) await storeWorkedOff(member.engine, modules, beganAtMs)
    this.#isStored = true
    // Upkeep brings no work, so a long pass must not keep the call from finding that it is idle.
    await settlesWithin(member.clock, (this.#life.stopAtMs - member.clock.now()) * upkeepShareMax, tidied, signal)
    queueServer.claimAgain()
    await this.#until(() => this.#isQuiet && (queueServer.isWaiting || isWorkPaused(member)))
    return {
      dueAtMs: Math.min(upkeep.deadlineMs, instantMs, isWorkPaused(member) ? Infinity : queueServer.retryAtMs),
      isInDoubt: upkeep.dependsOnOthers || !isApplied,
    }
  }

  /** @throws CardumenError `cancelled` when the time is up, or the program closes the system. */
  async #until(holds: () => boolean, checkAtMs = Infinity): Promise<void> {
    const { member } = this.#parts
    for (let polls = 0; ; polls++) {
      if (member.isClosing || this.#life.hasDeferredTooMany) this.#stopper.abort()
      else if (holds()) return
      const leftMs = Math.max(0, checkAtMs - member.clock.now())
      await sleep(member.clock, Math.min(backoffMs(polls, 1, pollMsMax), Math.ceil(leftMs)), this.#stopper.signal)
    }
  }
}
