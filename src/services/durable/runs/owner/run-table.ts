/**
 * The runs that this member owns or is claiming.
 *
 * A claim is a compare-and-set on the run's row, so it is harmless to offer a run twice, or to several members. The table
 * is bounded; runs that find no room stay in the engine as ready.
 *
 * A commit of this member that would make a run ready may claim it instead, which saves the way through the dispatcher.
 */
import { reportAs } from '../../../../base/background-errors.ts'
import { isCardumenError } from '../../../../base/cardumen-error.ts'
import { memberOf } from '../../../../base/identifiers.ts'
import type { Member } from '../../../../kernel/member.ts'
import type { Settled } from '../../../../kernel/ownership.ts'
import type { Entry, Transaction } from '../../../../platform/engine.ts'
import { executionsMax } from '../../../../platform/workers.ts'
import {
  type ClaimRun,
  firstRow,
  noChange,
  outOfQueue,
  type RunChange,
  startOf,
  together,
  updateOf,
} from '../state/changes.ts'
import { afterMemberLoss } from '../state/decisions.ts'
import { changeOfDelivery, type Delivery, sentPrefixOf } from '../state/messages.ts'
import type { EarlyExecution } from './early-execution.ts'
import { OwnedRun } from './owned-run.ts'
import {
  cancelItem,
  type InboxItem,
  inboxPrefixOf,
  isUntouched,
  notificationPrefixOf,
  readInbox,
  readRun,
  type RunRow,
  runKeyOf,
  runOf,
  type RunSpec,
  type StoredRun,
} from '../state/rows.ts'
import { type KnownRunner, runnerKeyOf, type ToldOutcome } from '../code/runners.ts'
import type { Slots } from './slots.ts'
import { enter } from '../state/transitions.ts'
import { type OfferedCode } from '../code/code.ts'
import { type RunContext } from './run-record.ts'
import { Counters } from '../../../../base/counters.ts'
import { anyOutage, engineOutage, unreadableCodes } from '../../../../base/temporary-errors.ts'

interface Claimed {
  readonly run: StoredRun
  readonly code: OfferedCode
  /** Whether the run had no steps before the claim. A claim may set `hasSteps` early, to save a commit. */
  readonly wasUntouched: boolean
  /** Undefined if it must still be read. */
  readonly inbox: readonly InboxItem[] | undefined
}

interface Held {
  readonly queue: string | undefined
  early: EarlyExecution | undefined
  run: OwnedRun | undefined
  /** Set if the run has taken a slot of its work. */
  slots: Slots | undefined
  /** A notification can come before the answer to the claim. */
  isInboxStale: boolean
  outcome: Promise<ToldOutcome | undefined> | undefined
}

/** A run that is offered waits this long for a slot of its work. The dispatcher expects an answer soon after. */
const offerWaitMs = 300
const passOnMsMax = 2_000
/** A queue may fill this many places for each that stays free. So one takes at most 7/8 of them, and any number leave some. */
const placesPerFreePlace = 7

export class RunTable {
  readonly #context: RunContext
  readonly #entries = new Map<string, Held>()
  /** By queue, the places that its jobs fill. */
  readonly #filled = new Counters()
  /** The runs that have a child here that was claimed with its start. Their other children go to the dispatcher. */
  readonly #callers = new Set<string>()
  #unclaimed = 0
  #isDraining = false

  constructor(context: RunContext) {
    this.#context = context
  }

  get size(): number {
    return this.#entries.size + this.#unclaimed
  }

  /** @param queue - undefined for a run that is not a job. */
  hasRoomFor(queue: string | undefined): boolean {
    const filled = queue === undefined ? 0 : this.#filled.of(queue)
    return !this.#isDraining && filled < placesPerFreePlace * (executionsMax - this.size)
  }

  /** Counts the jobs that this member executes without having claimed them (`job-batch.ts`). */
  countUnclaimed(queue: string | undefined, change: number): void {
    this.#unclaimed += change
    if (queue !== undefined) this.#filled.add(queue, change)
  }

  start(key: string, spec: RunSpec): Promise<boolean> {
    return this.#admit(key, async () => {
      const code = await this.#context.offer.codeOf(spec.module)
      if (code === undefined || code.kind === 'absent' || !this.#context.runners.takes(spec.module)) return undefined
      if (!(await this.#takeSlot(key, code, 0))) return undefined
      const row = this.#context.memory.withStepsFlag(firstRow(spec, this.#context.member.address), code)
      return await this.#claim(key, row, startOf(key, row), code, undefined)
    })
  }

  async deliver(delivery: Delivery): Promise<boolean> {
    const { member, engine, contents } = this.#context
    const { succeeded } = await this.withClaims(async (claim) => {
      const change = await changeOfDelivery({ member, contents }, delivery, claim)
      return { ...(await engine.transact(this.#whileRunner(change))), wasInDoubt: false }
    })
    return succeeded
  }

  /**
   * Lets one transaction claim the runs that it starts or wakes, and executes them if it succeeds.
   * @param write - must have the condition that this member is still a runner.
   */
  async withClaims(write: (claim: ClaimRun) => Promise<Settled>): Promise<Settled> {
    const written = Promise.withResolvers<Settled | undefined>()
    let result: Settled | undefined
    try {
      result = await write((key, row, item) => this.#reserve(key, row, item, written.promise))
      return result
    } finally {
      written.resolve(result)
    }
  }

  /** Keeps a place and a slot for a run until it is known whether the row that this returns was written. */
  async #reserve(
    key: string,
    before: RunRow,
    item: InboxItem | undefined,
    written: Promise<Settled | undefined>,
  ): Promise<RunRow | undefined> {
    const { member, engine, memory, runners, offer, retry } = this.#context
    const caller = item === undefined ? before.parent?.key : undefined
    if (before.job !== undefined || !runners.takes(before.module)) return undefined
    if (caller !== undefined && this.#callers.has(caller)) return undefined
    const reserved = Promise.withResolvers<RunRow>()
    const admitted = this.#admit(key, async () => {
      const code = await offer.codeOf(before.module)
      if (code === undefined || code.kind === 'absent' || !runners.isUsual(before, code.version)) return undefined
      if (!(await this.#takeSlot(key, code, 0))) return undefined
      const state = enter.running(item === undefined ? 'start' : 'claim', member.address)
      const row = memory.withStepsFlag({ ...before, state }, code)
      reserved.resolve(row)
      if (caller !== undefined) {
        this.#callers.add(caller)
        void this.outcome(key)?.then(() => this.#callers.delete(caller))
      }
      // The inbox can be read beside the commit: an item that comes before that fails it, and a later one notifies.
      const [result, inbox] = await Promise.all([written, item ? inboxWith(member, key, item) : []])
      if (result?.wasInDoubt === false)
        return result.succeeded
          ? { run: { key, row, revision: result.revision }, code, wasUntouched: isUntouched(before), inbox }
          : undefined
      // Only a write keeps the one in doubt from being committed later. This one is harmless, as the inbox is read next.
      const settling = { kind: 'delete', key: notificationPrefixOf(member.address) + key } as const
      const { reads } = await retry(() => engine.transact({ then: [settling, { kind: 'get', key: runKeyOf(key) }] }))
      return this.#claimedIn(reads[0], code, isUntouched(before))
    })
    return await Promise.race([reserved.promise, admitted.then(() => undefined)])
  }

  /** Takes a run if it is due by this member's clock, or if its owner is gone. A job only goes back to its queue. */
  async take(key: string, isPassedOn = false): Promise<boolean> {
    const { member, engine, memory, runners, offer } = this.#context
    let others: readonly KnownRunner[] = []
    // If the run is here and is offered nevertheless, it may have been taken away from this member.
    this.#entries.get(key)?.run?.notifyInboxChanged()
    const isTaken = await this.#admit(key, async () => {
      const run = await readRun(engine, key)
      if (run === undefined) return undefined
      const { row, guard } = await withoutOwner(member, run)
      const code =
        row.job === undefined && isDue(row, member.clock.wallMs()) ? await offer.codeOf(row.module) : undefined
      const elsewhere = code && !runners.isUsual(row, code.version) ? await runners.othersFor(row) : undefined
      others = elsewhere ?? []
      if (code === undefined || elsewhere !== undefined) {
        if (row !== run.row && (await engine.transact(together(guard, updateOf(run, row)))).succeeded)
          this.#context.reports.onStoredWithoutOwner(key, row)
        return undefined
      }
      if (!(await this.#takeSlot(key, code, offerWaitMs))) return undefined
      const claimed = memory.withStepsFlag({ ...row, state: enter.running('claim', member.address) }, code)
      return await this.#claim(key, claimed, together(guard, updateOf(run, claimed)), code, row)
    })
    return isTaken || (!isPassedOn && (await this.#passOn(key, others)))
  }

  /** Takes a run or job that was offered to a member with other code. */
  async takeOver(key: string): Promise<boolean> {
    const { engine, offer, runners } = this.#context
    const run = await readRun(engine, key)
    if (run?.row.job === undefined || run.row.state.kind !== 'ready' || run.segment !== undefined)
      return await this.take(key, true)
    const code = await offer.codeOf(run.row.module, run.row.job.queue)
    return (
      code !== undefined &&
      (await runners.othersFor(run.row)) === undefined &&
      (await this.#claimJob(run, code, undefined, true))
    )
  }

  async #passOn(key: string, others: readonly KnownRunner[]): Promise<boolean> {
    if (others.length === 0) return false
    const other = others[this.#context.member.random.below(others.length)]
    return (
      (await other?.client
        .takeOver(key, { timeoutMs: passOnMsMax })
        .catch(reportAs(this.#context.member, 'pass a run on', anyOutage))) === true
    )
  }

  /** Claims a job that its queue has handed to this member, with its execution if that has begun. The caller has its slot. */
  async takeJob(run: StoredRun, code: OfferedCode, early: EarlyExecution | undefined): Promise<boolean> {
    const { runners } = this.#context
    if (early !== undefined || runners.isUsual(run.row, code.version)) return await this.#claimJob(run, code, early)
    const others = await runners
      .othersFor(run.row)
      .catch(
        (error: unknown) =>
          this.#context.member.background.report('find the code for a job', error, engineOutage) ?? [],
      )
    // Its batch holds the job's slot in the queue until the other member has claimed it.
    return await (others === undefined ? this.#claimJob(run, code) : this.#passOn(run.key, others))
  }

  async #claimJob(run: StoredRun, code: OfferedCode, early?: EarlyExecution, needsSlot = false): Promise<boolean> {
    const { member, retry, memory } = this.#context
    const { key, row } = run
    // The answer to the write with which this member last gave the job up may still be on its way.
    for (let held = this.#entries.get(key); held !== undefined; held = this.#entries.get(key)) {
      held.run?.notifyInboxChanged()
      await held.outcome
    }
    const isFirst = code.kind !== 'absent' && row.pin === undefined && (row.versions.length === 0 || isUntouched(row))
    const versions = isFirst ? [code.version] : row.versions
    const claimed = memory.withStepsFlag({ ...row, versions, state: enter.running('claim', member.address) }, code)
    const claim = async (): Promise<Claimed | undefined> =>
      !needsSlot || (await this.#takeSlot(key, code, offerWaitMs))
        ? await retry(() => this.#claim(key, claimed, updateOf(run, claimed), code, row))
        : undefined
    return await this.#admit(key, claim, row.job?.queue, early)
  }

  isAboutToBegin(key: string): boolean {
    return this.#entries.get(key)?.run?.hasBegun === false
  }

  outcome(key: string): Promise<ToldOutcome | undefined> | undefined {
    return this.#entries.get(key)?.outcome
  }

  /** Like `outcome`, but does not wait for the last commit of a quick job. */
  untilReturned(key: string): Promise<unknown> {
    const { run, outcome } = this.#entries.get(key) ?? {}
    const returned = Promise.withResolvers<void>()
    if (run !== undefined) run.onReturned = returned.resolve
    return Promise.race([Promise.resolve(outcome), returned.promise])
  }

  notifyInboxChanged(key: string): void {
    const held = this.#entries.get(key)
    if (held?.run !== undefined) held.run.notifyInboxChanged()
    else if (held !== undefined) held.isInboxStale = true
  }

  /** Takes no more runs, and resolves when all are given up. */
  async drain(): Promise<void> {
    this.#isDraining = true
    for (const { run } of this.#entries.values()) run?.drain()
    for (const { outcome } of this.#entries.values()) await outcome
  }

  /** The runs that are left are taken over when this member's lease ends. */
  close(): void {
    this.#isDraining = true
    for (const { run } of this.#entries.values()) run?.abandon()
  }

  async #takeSlot(key: string, code: OfferedCode, withinMs: number): Promise<boolean> {
    if (code.kind !== 'work') return true
    const isTaken = await code.slots.take(withinMs)
    if (isTaken) (this.#entries.get(key) as Held).slots = code.slots
    return isTaken
  }

  async #admit(
    key: string,
    claim: () => Promise<Claimed | undefined>,
    queue?: string,
    early?: EarlyExecution,
  ): Promise<boolean> {
    if (this.#entries.has(key) || (!this.hasRoomFor(queue) && early === undefined)) return false
    if (queue !== undefined) this.#filled.add(queue, 1)
    const held: Held = { queue, early, run: undefined, slots: undefined, isInboxStale: false, outcome: undefined }
    this.#entries.set(key, held)
    const claiming = claim().catch(reportAs(this.#context.member, 'claim a run', [...anyOutage, ...unreadableCodes]))
    held.outcome = this.#hold(key, held, claiming)
    return (await claiming) !== undefined
  }

  async #hold(key: string, held: Held, claiming: Promise<Claimed | undefined>): Promise<ToldOutcome | undefined> {
    const { member, meter } = this.#context
    const sinceMs = held.queue === undefined ? undefined : member.clock.now()
    try {
      const claimed = await claiming
      if (claimed === undefined) return undefined
      held.run = new OwnedRun(this.#context, claimed.run, claimed.wasUntouched, held.early)
      if (held.isInboxStale) held.run.notifyInboxChanged()
      if (this.#isDraining) held.run.drain()
      const { startId } = claimed.run.row
      const end = await held.run.execute(claimed.code, claimed.inbox)
      return startId === undefined ? end : end && { ...end, startId }
    } catch (error) {
      return member.background.report('execute a run', error)
    } finally {
      held.early?.interrupt()
      this.#entries.delete(key)
      if (held.queue !== undefined) this.#filled.add(held.queue, -1)
      if (sinceMs !== undefined) meter.onBusy(held.queue, member.clock.now() - sinceMs)
      held.slots?.release()
      // The map's former tables still refer to the entry, and would keep all of the run until V8's next full collection.
      held.run = held.early = held.outcome = undefined
    }
  }

  /** A claim that surely failed is dropped. One in doubt must be settled: no other member would take that run. */
  async #claim(
    key: string,
    row: RunRow,
    change: RunChange,
    code: OfferedCode,
    before: RunRow | undefined,
  ): Promise<Claimed | undefined> {
    const { engine, retry } = this.#context
    const wasUntouched = before === undefined || isUntouched(before)
    // A run that has never had a child has an empty inbox, unless one of these rows exists.
    const isChildless = wasUntouched && row.continuation === undefined
    const signs = isChildless && before !== undefined ? [sentPrefixOf(key), inboxPrefixOf(key) + cancelItem.id] : []
    const gets = signs.map((sign) => ({ kind: 'get', key: sign }) as const)
    const transaction = this.#whileRunner(together(change, { conditions: [], then: gets }))
    const { succeeded, revision, reads } = await engine.transact(transaction).catch((error: unknown) => {
      if (!isCardumenError(error) || error.executed === 'no') throw error
      return retry(() => engine.transact({ ...transaction, otherwise: [{ kind: 'get', key: runKeyOf(key) }] }))
    })
    if (!succeeded) return this.#claimedIn(reads[0], code, wasUntouched)
    const inbox = isChildless && reads.every((entry) => entry === undefined) ? [] : undefined
    return { run: { key, row, revision }, code, wasUntouched, inbox }
  }

  #claimedIn(entry: Entry | undefined, code: OfferedCode, wasUntouched: boolean): Claimed | undefined {
    const run = entry && runOf(entry)
    return run?.row.state.kind === 'running' && run.row.state.owner === this.#context.member.address
      ? { run, code, wasUntouched, inbox: undefined }
      : undefined
  }

  #whileRunner({ conditions, then }: RunChange): Transaction {
    return { conditions: [{ kind: 'present', key: runnerKeyOf(this.#context.member.address) }, ...conditions], then }
  }
}

/** The inbox with an item that may not be stored yet. Undefined if it cannot be read. */
async function inboxWith({ engine }: Member, key: string, item: InboxItem): Promise<InboxItem[] | undefined> {
  const others = (await readInbox(engine, key).catch(() => undefined))?.filter(({ id }) => id !== item.id)
  return others?.toSpliced(others.findLastIndex(({ id }) => id < item.id) + 1, 0, item)
}

/** The row of a running run after the loss of its owner, and the condition that the owner's lease has ended. */
async function withoutOwner({ clock, engine }: Member, run: StoredRun): Promise<{ row: RunRow; guard: RunChange }> {
  const { state, job } = run.row
  if (state.kind !== 'running') return { row: run.row, guard: noChange }
  const row = { ...run.row, ...afterMemberLoss(run.row, memberOf(state.owner), clock.wallMs()) }
  const guard: RunChange = { conditions: [{ kind: 'absent', key: runnerKeyOf(state.owner) }], then: [] }
  // A cancelled run neither waits in its queue nor stays stopped.
  const wouldWait = job !== undefined || row.state.kind === 'stopped'
  if (!wouldWait || (await engine.get(inboxPrefixOf(run.key) + cancelItem.id)) === undefined) return { row, guard }
  return { row: { ...row, ...outOfQueue(row), state: enter.ready('requeue', clock.wallMs()) }, guard }
}

function isDue({ state }: RunRow, nowMs: number): boolean {
  return state.kind === 'ready' || (state.kind === 'waiting' && state.wakeAtMs !== undefined && state.wakeAtMs <= nowMs)
}
