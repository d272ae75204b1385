/**
 * Stores the runs that a program starts, each in its own transaction. The engine may commit several together.
 *
 * The jobs of one queue are sent in the order of their starts, even if the program does not await each start. A start
 * follows the staged writes of its key, group and ordered queue.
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
  /** These two are replaced if the declaration turns out to have changed. */
  plan: PlannedStart
  declared: Declared
  readonly startedAtMs: number
  readonly guard: WriteGuard
  readonly ticket: Ticket
  following: Following
  /** A partition of the start in which a staged write is held up. */
  heldIn: string | undefined
}

/**
 * How a start keeps behind the staged writes. `needless`: it has neither a chosen key nor a queue, or the engine has no
 * staging. `by-condition`: the system has never staged a row, and the commit checks that. `caught-up`: it has applied them.
 */
type Following = 'needless' | 'by-condition' | 'caught-up'

export class Starter {
  readonly #parts: Parts
  readonly #order = new StartOrder()
  readonly #resends = new ResendOrder()
  /** The system's first staged row refuses the starts that are on their way, like a new declaration. */
  readonly #stagingResends = new ResendOrder()
  /** The latest start that waits: by key for the end of a cancelled run, and by partition for a staged write. */
  readonly #successors = new Map<string, Promise<unknown>>()
  /** The starts of one turn of the event loop share their check of module and queue. */
  #shared: { readonly plan: PlannedStart; readonly destination: Promise<Destination> } | undefined

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** If the key was open, `plan.openKey.tried` has it afterwards. */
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

  /** Starts without a queue need an order only if they have the same key. Those whose queue is not known yet keep it too. */
  #lineOf({ url, functionName, key, openKey, settings: { job, given } }: PlannedStart): unknown {
    if (job !== undefined || given === undefined) return job?.queue ?? key
    const known = this.#parts.starts.declarations.cached(url)
    if (known === undefined || this.#order.hasUnsent(url)) return url
    const { queue, fromArguments }: RunDeclaration = known.functions.get(functionName) ?? {}
    return (queue ?? (openKey && fromArguments?.key)) === undefined ? key : url
  }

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
    // The wait for admission may have been long.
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
    // A start that has waited for a staged write may not be stored yet.
    if (following === 'caught-up' && this.#successors.size > 0)
      attempt.heldIn = partitionsOf(attempt).find((partition) => this.#successors.has(partition)) ?? heldIn
    const isBehind = attempt.heldIn !== undefined || (plan.replace !== undefined && this.#successors.has(plan.key))
    const started = isBehind ? undefined : await this.#storeInTurn(attempt)
    if (started !== undefined) return started
    // Later jobs of the queue need not wait for this cleanup.
    this.#order.onSent(ticket)
    return await this.#afterCleanup(attempt.heldIn ?? attempt.plan.key, guard, async () => {
      if (attempt.heldIn !== undefined) await this.#parts.committed.untilClear(partitionsOf(attempt), guard)
      return await this.#store(attempt)
    })
  }

  /** Undefined if the start must wait for a cleanup. */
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

  /** The starts that wait for one key keep their order. */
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

  /** The first write expects the key to be free, which saves a read. */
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
      // Under a key from an outdated declaration, the start would return or replace an unrelated run.
      if (isTaken && (declared.key === undefined || (await starts.isCurrent(declared)))) continue
      starts.declarations.distrust(declared.check.conditions)
      Object.assign(attempt, await starts.keyed(original, template))
      if (attempt.plan.key !== key) existing = undefined
    }
  }

  /** @throws CardumenError `run-cancelling` if a staged write is held up, so that the start is repeated after it. */
  async #followFirstStaged(attempt: Attempt): Promise<void> {
    const { member, committed } = this.#parts
    if ((await member.engine.staging?.checkUse()) !== true) return
    attempt.heldIn = await committed.heldPartition(partitionsOf(attempt))
    attempt.following = 'caught-up'
    if (attempt.heldIn !== undefined) throw cancellingRun(attempt.plan.key)
  }

  /** This member may claim a ready run in the same commit. A job has to wait for its turn in its queue. */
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

  /** @throws CardumenError `run-cancelling`, so that the start is repeated until that run has ended. */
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
