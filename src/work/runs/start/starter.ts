/**
 * Writes a new run to the run store, which is the first write in a job's life. `../client.ts` has already checked the
 * call. Once the write commits, the run is durable and a worker can claim it. Each start is its own transaction, though
 * the engine may commit several together.
 *
 * Most of this file is about order. The jobs of one queue are sent in the order of their starts, even if the program
 * does not await each one (`start-order.ts`, `resend-order.ts`). A start also must not overtake *staged writes* for its
 * key, its group or its one-at-a-time queue. Those are starts and messages that a program has committed in its own
 * database transaction, and that have yet to be applied to the engine (`committed-starts.ts`).
 *
 * If another run has the key, `../create/run-creation.ts` decides whether the start returns that run, replaces it or
 * fails.
 *
 * A *plan* is a checked start, and a *template* is a plan whose module and queue are resolved. If the caller has not
 * imported the work's definition, the template has `given`, and lacks the defaults that workers have stored. Adding
 * those makes it *declared*, and the commit checks that they are still current. A *drawn* key is a generated one.
 */
import { isCardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import type { TransactionResult } from '../../../platform/engine.ts'
import type { RunDeclaration } from '../../model/run-defaults.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import { type Request, request, type WriteGuard } from '../../../core/store/engine-request.ts'
import { inlineBytesMax } from '../../../core/contents/interface.ts'
import { cancelRun } from '../control/cancel-and-retry.ts'
import { whileWorker } from '../code/live-workers.ts'
import { cancellingRun, retryWhileCancelling } from '../state/cancelling.ts'
import { noChange, type RunChange, startOf, together } from '../state/run-transactions.ts'
import { enforceDeadline } from '../end/deadlines.ts'
import { readRun, runPartitionOf, type RunRow, type StoredRun } from '../state/rows.ts'
import { type CommittedStarts, ifNeverStaged } from './committed-starts.ts'
import { ResendOrder, type Turn } from './resend-order.ts'
import { partitionsOfJob } from './run-partitions.ts'
import { StartOrder, type Ticket } from './start-order.ts'
import type { PlannedStart } from '../create/planner.ts'
import {
  creationOf,
  type Declared,
  type Destination,
  type Keyed,
  type RunTemplate,
  type Started,
  type StartParts,
  type Starts,
  templateFor,
} from '../create/run-creation.ts'

type Parts = StartParts & { readonly starts: Starts; readonly committed: CommittedStarts }

/** One attempt to store a start. */
interface Attempt {
  readonly original: PlannedStart
  readonly template: RunTemplate
  /** `plan` and `declared` are replaced if the work's stored defaults turn out to have changed. */
  plan: PlannedStart
  declared: Declared
  readonly startedAtMs: number
  /** Carries the request's time limit, and tracks whether it may have written. */
  readonly guard: WriteGuard
  /** The start's position among this process's starts. */
  readonly ticket: Ticket
  following: Following
  /** Set if the start must wait for a blocked staged write: the partition (`run-partitions.ts`) of that write. */
  heldIn: string | undefined
}

/**
 * How a start avoids overtaking staged writes:
 * - `needless`: it has neither a chosen key nor a queue, or the engine has no staging.
 * - `by-condition`: the system has never staged a write, and the commit checks that this is still so.
 * - `caught-up`: it has applied the staged writes that come before it.
 */
type Following = 'needless' | 'by-condition' | 'caught-up'

export class Starter {
  readonly #parts: Parts
  readonly #order = new StartOrder()
  /** Keeps the order of starts that are sent again because the stored defaults have changed. */
  readonly #resends = new ResendOrder()
  /** The system's first staged write fails the `by-condition` starts in flight. They are sent again in order too. */
  readonly #stagingResends = new ResendOrder()
  /**
   * The latest waiting start, by what it waits for: a key that a cancelled run still has, or a partition with a blocked
   * staged write. The next such start waits behind it.
   */
  readonly #successors = new Map<string, Promise<unknown>>()
  /** Starts that are made together share one lookup of their module and queue. */
  #shared: { readonly plan: PlannedStart; readonly destination: Promise<Destination> } | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** If the work's stored defaults could still give the key, `plan.openKey.tried` has the final key afterwards. */
  async start(plan: PlannedStart, asked: Request): Promise<Started> {
    const ticket = this.#order.enter(this.#lineOf(plan), plan.input.length)
    try {
      // The default timeout limits the wait for the engine, so it must not include the wait for admission.
      if (ticket.admitted !== undefined && (asked.signal ?? asked.timeoutMs) === undefined) await ticket.admitted
      return await request(this.#parts.member, asked, (guard) => this.#attempt(plan, ticket, guard))
    } finally {
      this.#order.leave(ticket)
    }
  }

  /**
   * Starts with the same line are sent in order. The line is the queue, or the run's key if there is no queue. If the
   * work's defaults may still give a queue or a key, it is the work's URL.
   */
  #lineOf({ url, functionName, key, openKey, settings: { job, given } }: PlannedStart): unknown {
    if (job !== undefined || given === undefined) return job?.queue ?? key
    const known = this.#parts.starts.declarations.cached(url)
    if (known === undefined || this.#order.hasUnsent(url)) return url
    const { queue, fromArguments }: RunDeclaration = known.functions.get(functionName) ?? {}
    return (queue ?? (openKey && fromArguments?.key)) === undefined ? key : url
  }

  /**
   * Prepares the start, waits for its turn, and stores it. It takes the slower way through `#afterCleanup` if a staged
   * write before it is blocked, if an earlier start still waits for its key, or if a cancelled run has that key.
   */
  async #attempt(original: PlannedStart, ticket: Ticket, guard: WriteGuard): Promise<Started> {
    const template = templateFor(original, await this.#destinationOf(original))
    const { plan, declared } =
      template.given === undefined
        ? { plan: original, declared: { template, check: noChange } }
        : await this.#parts.starts.keyed(original, template)
    const { engine } = this.#parts.member
    const staging = plan.isKeyDrawn && declared.template.job === undefined ? undefined : engine.staging
    let following: Following = 'needless'
    if (staging !== undefined)
      following = (staging.isInUse ?? (await staging.checkUse())) ? 'caught-up' : 'by-condition'
    const heldIn =
      following === 'caught-up'
        ? await this.#parts.committed.heldPartition(partitionsOf({ plan, declared }))
        : undefined
    if (ticket.earlier !== undefined) await ticket.earlier
    if (ticket.admitted !== undefined) await ticket.admitted
    // The wait for admission may have been long, so the estimate of the database's clock may need a refresh.
    if (engine.time?.isStale === true) await engine.measureTime?.()
    const attempt: Attempt = {
      original,
      plan,
      template,
      declared,
      startedAtMs: this.#parts.member.clock.wallMs(),
      guard,
      ticket,
      following,
      heldIn,
    }
    // An earlier start of this process may have waited for a staged write and not be stored yet. Stay behind it.
    if (following === 'caught-up' && this.#successors.size > 0)
      attempt.heldIn = partitionsOf(attempt).find((partition) => this.#successors.has(partition)) ?? heldIn
    const isBehind = attempt.heldIn !== undefined || (plan.replace !== undefined && this.#successors.has(plan.key))
    const started = isBehind ? undefined : await this.#storeInTurn(attempt)
    if (started !== undefined) return started
    // This start waits for a cancelled run to clean up. Later jobs of the queue need not wait with it.
    this.#order.onSent(ticket)
    return await this.#afterCleanup(attempt.heldIn ?? attempt.plan.key, guard, async () => {
      if (attempt.heldIn !== undefined) await this.#parts.committed.untilClear(partitionsOf(attempt), guard)
      return await this.#store(attempt)
    })
  }

  /** Resolves to undefined if the start must first wait for a cancelled run to clean up and free the key. */
  async #storeInTurn(attempt: Attempt): Promise<Started | undefined> {
    const { template, following } = attempt
    const turn = template.given === undefined ? undefined : this.#resends.enter(template.module)
    const stagingTurn = following === 'needless' ? undefined : this.#stagingResends.enter('')
    try {
      return await this.#store(attempt, turn, stagingTurn)
    } catch (error) {
      if (!isCardumenError(error, 'run-cancelling')) throw error
      return undefined
    } finally {
      if (turn !== undefined) this.#resends.leave(turn)
      if (stagingTurn !== undefined) this.#stagingResends.leave(stagingTurn)
    }
  }

  /** Repeats `store` until the run that has the key has cleaned up. Starts that wait for one key keep their order. */
  async #afterCleanup(key: string, guard: WriteGuard, store: () => Promise<Started>): Promise<Started> {
    const stored = Promise.allSettled([this.#successors.get(key)]).then(() =>
      retryWhileCancelling(this.#parts.member.clock, guard, store),
    )
    this.#successors.set(key, stored)
    try {
      return await stored
    } finally {
      if (this.#successors.get(key) === stored) this.#successors.delete(key)
    }
  }

  /**
   * Commits the start, and decides again after each conflict. The first write assumes a free key, which saves a read.
   * After a failed commit it checks, in this order, whether the system has got its first staged write, whether the key
   * is taken, and whether the stored defaults have changed.
   */
  async #store(attempt: Attempt, turn?: Turn, stagingTurn?: Turn): Promise<Started> {
    const { member, contents, starts } = this.#parts
    const { original, template, startedAtMs, guard } = attempt
    let existing: StoredRun | undefined
    for (;;) {
      const { plan, declared } = attempt
      const { key, startId, input } = plan
      if (turn !== undefined) await this.#resends.untilDue(turn, declared.check.conditions[0]?.key)
      if (stagingTurn !== undefined) await this.#stagingResends.untilDue(stagingTurn, attempt.following)
      const stored =
        input.length <= inlineBytesMax
          ? input
          : await contents.store(input, rowNameOf(key), undefined, declared.template.tags)
      const spec = starts.specOf(declared.template, stored, startedAtMs, startId)
      const decision = existing === undefined ? creationOf(spec, plan) : await starts.decide(existing, spec, plan)
      if (decision.kind === 'existing') return decision
      existing = undefined
      if (decision.kind === 'again') continue
      if (decision.kind === 'end-first') return await this.#endFirst(decision.run, decision.isCancelling, guard)
      const committed =
        decision.kind === 'create' ? this.#create(attempt, decision.row) : this.#send(attempt, decision.change)
      if ((await committed).succeeded) return { isNew: true, runId: startId }
      if (attempt.following === 'by-condition') await this.#followFirstStaged(attempt)
      existing = await readRun(member.engine, key)
      const isTaken = existing !== undefined && decision.kind === 'create'
      // The key is taken. If it was derived from the work's defaults, make sure that those are current. Otherwise the
      // start could return or replace an unrelated run.
      if (isTaken && (declared.key === undefined || (await starts.isCurrent(declared)))) continue
      starts.declarations.distrust(declared.check.conditions)
      Object.assign(attempt, await starts.keyed(original, template))
      if (attempt.plan.key !== key) existing = undefined
    }
  }

  /**
   * Call this after a failed commit, in case the cause was the system's first staged write.
   * @throws CardumenError `run-cancelling` if a staged write is blocked, so that the start is repeated after it.
   */
  async #followFirstStaged(attempt: Attempt): Promise<void> {
    const { member, committed } = this.#parts
    if ((await member.engine.staging?.checkUse()) !== true) return
    attempt.heldIn = await committed.heldPartition(partitionsOf(attempt))
    attempt.following = 'caught-up'
    if (attempt.heldIn !== undefined) throw cancellingRun(attempt.plan.key)
  }

  /**
   * If the run is ready and has no queue, this member may claim it in the same commit, which saves a round trip. A
   * queued job has to wait for its turn.
   */
  #create(attempt: Attempt, row: RunRow): Promise<TransactionResult> {
    const { member, workers } = this.#parts
    const { key } = attempt.plan
    if (row.state.kind !== 'ready' || row.job !== undefined) return this.#send(attempt, startOf(key, row))
    return workers.withClaims(async (claim) => {
      const claimed = await claim?.(key, row)
      return await this.#send(
        attempt,
        claimed ? together(whileWorker(member.address), startOf(key, claimed)) : startOf(key, row),
      )
    })
  }

  #send(
    { plan, declared: { check }, guard, ticket, following }: Attempt,
    change: RunChange,
  ): Promise<TransactionResult> {
    const checked = check === noChange ? change : together(check, change)
    const committed = guard.transact(following === 'by-condition' ? ifNeverStaged(checked) : checked)
    // A start with `replace` holds back the next start until it has finished, so that the last start wins.
    if (plan.replace === undefined) this.#order.onSent(ticket)
    return committed
  }

  /**
   * Cancels the run that has the key, or enforces its deadline if it is already being cancelled.
   * @throws CardumenError `run-cancelling`, so that the start is repeated until that run has ended.
   */
  async #endFirst(run: StoredRun, isCancelling: boolean, guard: WriteGuard): Promise<never> {
    const { engine, clock } = this.#parts.member
    if (isCancelling) await enforceDeadline({ ...this.#parts, engine }, run, clock.wallMs())
    else await cancelRun(this.#parts, run.key, false, guard).catch(recoverWith(false, 'run-unknown'))
    throw cancellingRun(run.key)
  }

  #destinationOf(plan: PlannedStart): Promise<Destination> {
    if (this.#shared !== undefined && goTogether(this.#shared.plan, plan)) return this.#shared.destination
    const destination = this.#parts.starts.destinationOf(plan)
    this.#shared = { plan, destination }
    void Promise.resolve().then(() => (this.#shared = undefined))
    return destination
  }
}

function partitionsOf({ plan, declared }: Keyed): string[] {
  return [...partitionsOfJob(declared.template.job), runPartitionOf(plan.key)]
}

function goTogether(first: PlannedStart, plan: PlannedStart): boolean {
  return (
    plan.url === first.url &&
    plan.settings.job?.queue === first.settings.job?.queue &&
    plan.signal === first.signal &&
    plan.timeoutMs === first.timeoutMs
  )
}
