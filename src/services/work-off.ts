/**
 * One call of `system.workOff`: it finds out when a worker has nothing left to do, and then leaves.
 *
 * The work itself is done as in a permanent worker, by the claimers and the duties. But those learn of news late, and a
 * duty may be with a worker that was killed. So each *round* reads what is due and does it, then has every claimer ask
 * the store, and waits until no run executes. The worker is idle after a round in which it has had no run.
 *
 * Only a member that has left holds nothing: no run, duty, directory or lease that others would wait for while its
 * process is frozen.
 */
import { backoffMs } from '../base/backoff.ts'
import { signalSource } from '../base/signal.ts'
import { type CloseOptions, closeTimeoutMsDefault } from '../kernel/closing-time.ts'
import { endErrors } from '../kernel/member-ending.ts'
import type { Member } from '../kernel/member.ts'
import { settlesWithin, sleep } from '../kernel/sleep.ts'
import type { Cancel } from '../platform/clock.ts'
import { retryInBackground } from '../store/retry.ts'
import type { Queues } from './durable/queues/client.ts'
import type { QueueServer } from './durable/queues/server.ts'
import type { DurableServer } from './durable/runs/claim/server.ts'
import { storeWorkedOff } from './durable/runs/client.ts'
import type { ScheduleServer } from './durable/schedules/server.ts'
import type { WorkedOff } from './durable/work/interface.ts'
import { isWorkPaused } from './members/work-pause.ts'

/** The end of the time is kept for handing runs back and leaving: this much, or a quarter of a short time. */
const leavingMsMax = 2_000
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

export class WorkOff {
  readonly answer: Promise<WorkedOff>
  readonly #parts: WorkOffParts
  readonly #close: (options: CloseOptions) => Promise<void>
  /** Aborts when no further run may begin. */
  readonly #stopper = signalSource()
  #cancelStop: Cancel | undefined
  #stopAtMs = Infinity
  #cutOffAtMs = Infinity
  #isStored = false

  constructor(parts: WorkOffParts, forMs: number, close: (options: CloseOptions) => Promise<void>) {
    this.#parts = parts
    this.#close = close
    this.limit(forMs)
    this.answer = this.#workAndLeave()
  }

  /** Makes it end within this time from now, unless it ends sooner anyway. */
  limit(forMs: number): void {
    const { clock } = this.#parts.member
    const endMs = clock.now() + forMs
    this.#stopAtMs = Math.min(this.#stopAtMs, endMs - Math.min(closeTimeoutMsDefault, forMs / 2))
    this.#cutOffAtMs = Math.min(this.#cutOffAtMs, endMs - Math.min(leavingMsMax, forMs / 4))
    this.#cancelStop?.()
    // The first caller of `close` gets its error.
    if (this.#stopper.signal.aborted) this.#leave().catch(() => undefined)
    else this.#cancelStop = clock.after(Math.max(0, this.#stopAtMs - clock.now()), () => this.#stopper.abort())
  }

  async #workAndLeave(): Promise<WorkedOff> {
    const { member, durableServer } = this.#parts
    const { signal } = this.#stopper
    let idle: { readonly nextAtMs: number; readonly takenCount: number } | undefined
    let failure: { readonly error: unknown } | undefined
    const working = this.#untilIdle().then(
      (nextAtMs) => (idle = { nextAtMs, takenCount: durableServer.table.takenCount }),
      (error: unknown) => (failure = signal.aborted || member.isClosing ? undefined : { error }),
    )
    await settlesWithin(member.clock, Infinity, Promise.race([working, member.ended]), signal)
    const [found, { endError }] = [idle, member]
    this.#stopper.abort()
    this.#cancelStop?.()
    await this.#leave()
    // After a lost lease, the next call finds what is left.
    if (endError === undefined && failure !== undefined) throw failure.error
    if (endError !== undefined && endError !== endErrors.left && endError !== endErrors.expelled) throw endError
    if (found?.takenCount !== durableServer.table.takenCount)
      return { isIdle: false, nextAtMs: Math.floor(member.clock.wallMs()) }
    return { isIdle: true, nextAtMs: found.nextAtMs === Infinity ? undefined : Math.ceil(found.nextAtMs) }
  }

  #leave(): Promise<void> {
    return this.#close({ timeoutMs: Math.max(0, this.#cutOffAtMs - this.#parts.member.clock.now()) })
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
      if (untilMs + 2 * roundMs >= this.#stopAtMs)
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
    await settlesWithin(member.clock, (this.#stopAtMs - member.clock.now()) * upkeepShareMax, tidied, signal)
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
      if (member.isClosing) this.#stopper.abort()
      else if (holds()) return
      const leftMs = Math.max(0, checkAtMs - member.clock.now())
      await sleep(member.clock, Math.min(backoffMs(polls, 1, pollMsMax), Math.ceil(leftMs)), this.#stopper.signal)
    }
  }
}
