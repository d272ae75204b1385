/**
 * Drives one run from the moment that this worker has claimed it until the worker gives it up. During that time the
 * worker is the run's *owner*, and no other process executes it.
 *
 * The owner chooses the version of the code, reads the run's journal (its recorded steps) and its inbox, and calls the
 * function on a thread. One such call is an *execution*: it replays the recorded steps, and then continues. The owner
 * stores how the execution ended. Usually the run has then finished, or waits for a timer, a message or a child. If it
 * is still running, as after `step.continueAs`, the owner executes it again.
 *
 * `execution-relay.ts` handles the traffic during an execution, `run-record.ts` makes the writes, and `obstacles.ts`
 * deals with a run that cannot be executed.
 *
 * Terms from other files:
 *
 * - An *undo* is a callback that reverses a step. A row has `endedAs` while an ended run is executed again only for its
 *   undos.
 * - A *pinned* run may be executed by only one version of the code, if need be from a *bundle*, a stored copy of its
 *   files.
 * - A *parked* execution stays in memory while its run waits without an owner.
 * - A run is on *trial* while it is isolated because it may have crashed earlier workers.
 * - `workOff` executes runs for a limited time, and `shortLife` tracks how much of that is left.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { outcomeOfCancellation } from '../../model/execution-messages.ts'
import {
  type Execution,
  type ExecutionEnd,
  type ExecutionRequest,
  fitsOnlyNextCall,
  type Outcome,
  type Suspension,
  type TimeLeft,
} from '../../model/journal.ts'
import type { RunPart } from '../../../platform/run-store.ts'
import { contentBytesMax } from '../../../core/contents/interface.ts'
import { type Code, compareCode, isDeclaredWithSteps, type OfferedCode } from '../code/code.ts'
import { unpinnableProblemOf } from '../code/pins.ts'
import { firstKeyOf } from '../state/moved-runs.ts'
import { unreadStartsOf } from '../start/start-with-message.ts'
import { routeOf } from '../state/run-facts.ts'
import { interruptedState, noChange } from '../state/run-transactions.ts'
import { memberLossesOf, mustEndUnfit, unfitTextOf } from '../state/crash-counts.ts'
import { attemptLimitOf, awaitsAny, hasLostTooOften, lossText } from '../decide/owner-decisions.ts'
import { failureTextOf } from '../state/run-failure-text.ts'
import { claimFreshMs } from '../state/fresh-claims.ts'
import { unreadOf } from '../wait/inbox-messages.ts'
import {
  type EndedState,
  generationOf,
  hasEnded,
  hasRecords,
  isUntouched,
  type RunRow,
  type StoredRun,
} from '../state/rows.ts'
import { openUndosOf, withVerdict } from '../undos/owed-undos.ts'
import { applyDefaults } from './late-defaults.ts'
import { bundleOrSetAside, onIncompatible, onLost, postpone, seekUndo, stop } from './obstacles.ts'
import type { ParkedExecution, ParkedExecutions } from './parked-executions.ts'
import { awaitPredecessors } from './predecessors.ts'
import { Relay } from './execution-relay.ts'
import { type RunContext, RunRecord } from './run-record.ts'
import type { Trial } from './trial.ts'
import { endAsBefore, passShared } from './undo-record.ts'

/**
 * How many executions may end with `differs`, which means that the thread has found other files than expected. Once is
 * normal: a thread asks to have its computed imports confirmed. More mean that files are being edited.
 */
const differencesMax = 3

/** A run right after its claim. */
export interface ClaimedRun {
  readonly run: StoredRun
  readonly sentAtMs: number
  /** The parts that came with the claim. Undefined unless they include the whole inbox. */
  readonly parts: readonly RunPart[] | undefined
  /** The run was prefetched, and a write must show that it is about to begin (`mayBeginUnrecorded`). */
  readonly mustConfirm?: boolean
  /**
   * The claim has stored `hasSteps` in advance, which saves a commit before the first step. `run` lacks that field,
   * since the owner knows that no step has begun.
   */
  readonly isMarked?: boolean
}

/**
 * Frees the run's slot. If it returns a promise, a run without steps should wait for that before it stores its outcome,
 * so that the outcome shares a commit with the next claim.
 */
export type FreeSlot = () => Promise<void> | undefined

/** Describes a run that had begun when its worker closed, and was therefore interrupted. */
export interface CutOff {
  /** Set if the time of `workOff` was up: whether the unfinished work has had the whole call, or only its rest. */
  readonly call: 'whole' | 'rest' | undefined
  /** The run was cleaning up, or running undos for an operator. */
  readonly isEnding: boolean
}

/** The run's history, which the next execution replays. */
interface Past extends Pick<ExecutionRequest, 'input' | 'journal' | 'resumes' | 'earlierEvents'> {
  /** The code comes before the run's latest version in the order of releases. */
  readonly isOlder: boolean
}

export class OwnedRun {
  readonly #record: RunRecord
  readonly #parked: ParkedExecutions
  #execution: Execution | undefined
  readonly #trial: Trial | undefined
  /** Undefined once the run has given up its slot. */
  #freeSlot: FreeSlot | undefined
  readonly #mustConfirm: boolean
  readonly #claimedAtMs: number
  #isDraining = false
  /** Whether the latest execution knew of a cancellation from its beginning. */
  #knewOfCancel = false
  #differences = 0
  /** Until this time, the run may begin without checking for a pause or a cancellation (`../state/fresh-claims.ts`). */
  #freshUntilMs: number
  /** How often `#lookAgain` has been called. */
  #looks = 0
  /** The work's middleware has made the last failure final, so the next execution runs the undos. */
  #isFailureFinal = false

  /** @param freeSlot - undefined for a run without a slot, which can only be ended or given up. */
  constructor(
    context: RunContext,
    claimed: ClaimedRun,
    trial: Trial | undefined,
    parked: ParkedExecutions,
    freeSlot: FreeSlot | undefined,
  ) {
    this.#parked = parked
    this.#freshUntilMs = claimed.sentAtMs + claimFreshMs
    this.#claimedAtMs = claimed.sentAtMs
    this.#freeSlot = freeSlot
    this.#mustConfirm = claimed.mustConfirm === true
    this.#trial = trial
    this.#record = new RunRecord(context, claimed.run, claimed.parts, claimed.isMarked)
    if (trial !== undefined) trial.onOver = () => this.#record.wakeup.wake()
  }

  /**
   * Resolves when this member has given the run up. The value is the run's outcome, if it has ended.
   * @throws CardumenError if this member has lost the run or has ended.
   */
  async execute(first: OfferedCode): Promise<EndedState | undefined> {
    const record = this.#record
    try {
      if (this.#trial !== undefined) await record.annotate({ isOnTrial: true })
      else if (this.#mustConfirm) await record.update({})
      if (record.mayHaveInbox) await record.openInbox()
      await this.#advance(first)
      while (record.row.state.kind === 'running') await this.#advance(await this.#nextCode())
    } catch (error) {
      await this.#onError(error)
    } finally {
      record.owned.forget()
      record.output?.close()
    }
    return hasEnded(record.row.state) ? record.row.state : undefined
  }

  #onError(error: unknown): Promise<void> {
    const record = this.#record
    if (!isCardumenError(error) || error.code === 'lease-lost' || record.context.closed.aborted) throw error
    return error.code === 'content-missing' ? postpone(record, error.message) : stop(record, error.message)
  }

  /**
   * Call this when the run's inbox may have changed. A needless call costs one write, which also checks that this
   * member still owns the run.
   */
  notifyInboxChanged(): void {
    this.#record.isInboxStale = true
    this.#record.wakeup.wake()
  }

  get row(): RunRow {
    return this.#record.row
  }

  get hasUnreadNotification(): boolean {
    return this.#record.isInboxStale
  }

  /** What a close would do to the run now. Undefined if it has not begun. */
  get cutOff(): CutOff | undefined {
    if (this.#execution === undefined) return undefined
    const { row, cancelReason, context } = this.#record
    const isEnding = (cancelReason ?? row.endedAs) !== undefined
    if (context.shortLife?.isTimeUp !== true) return { call: undefined, isEnding }
    return { call: context.shortLife.isEarly(this.#turnAtMs) ? 'whole' : 'rest', isEnding }
  }

  /** When the run last made progress, or else when it was claimed. */
  get #turnAtMs(): number {
    return this.#record.progressedAtMs ?? this.#claimedAtMs
  }

  /**
   * The time left in this call of `workOff`. A run that needs more is left to the next call by giving it a special
   * route. A run has only one route, so this is undefined for a run whose route is already in use, as for a pinned one.
   */
  get #timeLeft(): TimeLeft | undefined {
    const { row, context } = this.#record
    if (context.shortLife === undefined || routeOf(row) !== '') return undefined
    return context.shortLife.timeLeftFor(this.#turnAtMs)
  }

  /** Call this when the member has got a `ShortLife`, or a shorter one. */
  onTimeLimited(): void {
    const timeLeft = this.#timeLeft
    if (timeLeft !== undefined) this.#execution?.limitTime(timeLeft)
  }

  /** Gives the run up as soon as its running steps have finished. */
  drain(): void {
    this.#isDraining = true
    this.#execution?.drain()
  }

  /** Aborts the running steps and writes nothing more. */
  abandon(): void {
    this.#record.owned.forget()
  }

  /** The code for the next execution. Undefined if the run should now go to a worker with other code. */
  async #nextCode(): Promise<OfferedCode | undefined> {
    const { row, context } = this.#record
    const code = await context.offer.codeOf(row.module, row.job?.queue)
    if (code === undefined || context.workers.isUsual(row, code.version)) return code
    return (await context.retry(() => context.workers.referralOf(row))) === undefined ? code : undefined
  }

  /**
   * Takes the run one stage further, usually by executing it once. If it is still running afterwards, call this again.
   * It first deals with the cases in which the function must not be called, or not yet:
   *
   * - This member has no code or no slot for the run, and gives it up.
   * - A run that awaits this one has missed its deadline, which cancels this one.
   * - The run is cancelled before its first step, so it ends without a cleanup.
   * - It has crashed or been interrupted too often, and is stopped.
   * - It was started without its function's defaults (`given`), which are added now.
   * - It must wait for earlier runs with the same debounce or throttle key (`follows`).
   */
  #advance(own: OfferedCode | undefined): Promise<unknown> {
    const record = this.#record
    if (own === undefined) return record.release()
    if (record.mayBeOverdueAbove) return record.enforceDeadlinesAbove().then(() => record.refreshInbox())
    const { row, cancelReason } = record
    if (cancelReason !== undefined && isUntouched(row))
      return record.settle(outcomeOfCancellation(record.key, cancelReason))
    if (cancelReason !== undefined && hasLostTooOften(row)) return stop(record, `${lossText(row.losses)}.`)
    if (mustEndUnfit(row)) return stop(record, unfitTextOf(row))
    if (this.#freeSlot === undefined) return record.release()
    if (row.given !== undefined && own.kind === 'work' && !hasRecords(row) && row.continuation === undefined) {
      const defaults = own.defaultsOf(row.functionName)
      if (defaults !== undefined && (row.place !== undefined || Object.keys(defaults).length > 0))
        return applyDefaults(record, own, defaults)
    }
    if (row.follows !== undefined) return awaitPredecessors(record, row.follows)
    if (own.kind !== 'absent' && (row.pin ?? own).version === own.version) return this.#executeWith(own)
    return bundleOrSetAside(record, own).then((bundle) => bundle && this.#executeWith(bundle))
  }

  /**
   * Executes the run once with this code, and stores how that has ended. After reading the journal, it checks that the
   * run may still begin. It then continues a parked execution if there is one, defers a run that would not fit into
   * this call of `workOff`, or else calls the function.
   */
  async #executeWith(code: Code): Promise<void> {
    const record = this.#record
    const { member, memory, closed } = record.context
    const executionId = ++memory.executionCount
    const input = record.takeBareInput()
    const past = input === undefined ? await this.#readPast(code) : { input, journal: [], isOlder: false }
    const request = this.#requestFor(code, executionId, past)
    while (!member.ownership.mayAct()) await member.ownership.whenHeld(closed)
    const beganAtMs = member.clock.now()
    const mayBeStopped = beganAtMs > this.#freshUntilMs || (record.isInboxStale && this.#looks === 0)
    if (this.#execution === undefined && mayBeStopped) return await this.#lookAgain()
    if (record.owned.isOver || this.#isDraining) return await record.release()
    const parked = this.#parked.take(record.key, record.row, code)
    if (parked !== undefined) return await this.#unpark(parked)
    const needsMs = this.#missingTimeOf(request)
    if (needsMs !== undefined) return await this.#defer(needsMs)
    const relay = new Relay(record)
    const own = code.kind === 'work' ? (code.forOneExecution?.() ?? code) : code
    record.code = own
    this.#execution = own.execute(request, relay)
    if (this.#execution === undefined) return await record.release()
    // `workOff` may have been called since the request was made.
    if (request.timeLeft === undefined) this.onTimeLimited()
    // A job begins synchronously. Otherwise another job could block the event loop between the check above and this
    // job's first line, and a pause or a cancellation in that time would be missed.
    this.#execution.begin(record.row.job === undefined ? 'soon' : 'now')
    const end = await relay.run(this.#execution, this.#trial)
    if (end === 'parked') return this.#onParked({ code: own, executionId, execution: this.#execution, relay })
    const nextClaim = end?.kind === 'done' || end?.kind === 'failed' ? this.#onReturned(end, beganAtMs) : undefined
    if (nextClaim !== undefined) await nextClaim
    await this.#onEnd(end, code, executionId)
  }

  /** The time limit of the run's attempt, if that is too long for the rest of this `workOff` call but fits the next. */
  #missingTimeOf({ timeLeft, attemptLimit }: ExecutionRequest): number | undefined {
    const { cancelReason, nowMs } = this.#record
    if (timeLeft === undefined || timeLeft.isEarly || attemptLimit === undefined || cancelReason !== undefined)
      return undefined
    return fitsOnlyNextCall(timeLeft, attemptLimit.timeoutMs, nowMs) ? attemptLimit.timeoutMs : undefined
  }

  /** Leaves the run to the next call of `workOff`, in which it goes first. */
  async #defer(needsMs: number, entries: Suspension['entries'] = []): Promise<void> {
    const record = this.#record
    await record.write(entries, { state: interruptedState(record.row, needsMs) })
    record.context.shortLife?.onDeferred()
  }

  async #unpark(parked: ParkedExecution): Promise<void> {
    const { code, executionId, execution, relay } = parked
    this.#execution = execution
    this.#record.code = code
    // The thread may be ending the execution at this moment, and would then miss a cancellation. So assume that it
    // knows of none.
    this.#knewOfCancel = false
    this.onTimeLimited()
    relay.unpark(this.#record, execution)
    const end = await relay.run(execution, this.#trial)
    if (end === 'parked') this.#onParked(parked)
    else await this.#onEnd(end, code, executionId)
  }

  #onParked(parked: Omit<ParkedExecution, 'key' | 'row'>): void {
    const { key, row, owned } = this.#record
    if (owned.isOver) parked.execution.abandon()
    else this.#parked.add({ ...parked, key, row })
  }

  /**
   * The function has returned or thrown. Its slot is freed now, so that the claim of the next run shares a commit with
   * this outcome.
   */
  #onReturned(end: Outcome, beganAtMs: number): Promise<void> | undefined {
    const { row, context } = this.#record
    const isPlain = !hasRecords(row) && end.entries.length === 0
    if (isPlain && row.job !== undefined && end.kind === 'done')
      context.meter.onStepDone(row, '', context.member.clock.now() - beganAtMs)
    const nextClaim = this.#freeSlot?.()
    this.#freeSlot = undefined
    return isPlain ? nextClaim : undefined
  }

  /**
   * Checks again, before the run begins, whether it was cancelled or removed from its queue, or the queue was paused.
   */
  async #lookAgain(): Promise<void> {
    const record = this.#record
    const { member } = record.context
    // The period grows with each check. Otherwise no run would begin if the check took longer than `claimFreshMs`.
    this.#freshUntilMs = member.clock.now() + claimFreshMs * ++this.#looks
    await record.refreshInbox()
    if (!(await record.mayLeaveQueue()) && record.cancelReason === undefined) await record.release()
  }

  /** Reads the input and the journal for the next execution. */
  async #readPast(code: Code): Promise<Past> {
    const record = this.#record
    const { row, key, context } = record
    const { module, versions } = row
    let warm = context.memory.takePosition(key, row, code)
    let history = await record.history(warm)
    const undos = row.hasUndos === true ? openUndosOf(history.journal) : []
    record.hasFailedUndo ||= undos.some(({ reason }) => reason === 'failed')
    // A step must not be undone while a fork relies on it. An earlier owner may have stored that an undo begins, and
    // crashed before it checked that.
    const begun = undos.flatMap(({ id, isDue }) => (isDue === true ? id : []))
    const hasPassed = begun.length > 0 && (await passShared(record, begun))
    // `warm` means that a thread still has the function in memory, and needs only the new entries. But a retry, or a
    // note about an undo, changes what the earlier entries mean, so the whole journal must be replayed.
    if (
      hasPassed ||
      (warm !== undefined && history.journal.some(({ kind }) => kind === 'retried' || kind === 'undo'))
    ) {
      warm = undefined
      history = await record.history()
    }
    const seen = versions.at(-1) ?? code.version
    const isOlder =
      seen !== code.version && (await context.retry(() => context.order.isOlder(module, code.version, seen)))
    const earlierEvents = record.output && (await record.output.earlierEvents())
    return { input: history.input, journal: history.journal, isOlder, resumes: warm?.executionId, earlierEvents }
  }

  /** Collects everything that the thread needs to execute the run. `../../model/journal.ts` describes the fields. */
  #requestFor(code: Code, executionId: number, past: Past): ExecutionRequest {
    const record = this.#record
    const { row, inbox } = record
    const { deadlineAtMs, traceContext, continuation } = row
    const hasNoStep = isUntouched(row)
    const relation = compareCode(row, code, past.isOlder)
    // Record now that the previous execution was interrupted. That may be known only from `losses`, which is reset when
    // the run next waits.
    if (relation.wasCutOff === true) record.onCutOff()
    record.code = code
    this.#knewOfCancel = record.isCancelAsked
    const hasLimits = row.endedAs === undefined
    return {
      key: firstKeyOf(record),
      moduleUrl: code.url,
      functionName: (continuation ?? row).functionName,
      terms: code.kind === 'work' ? undefined : code.terms,
      traceContext,
      carried: row.carried,
      isHandler: continuation === undefined ? row.isHandler : undefined,
      withholdsLines: record.context.reports.withholdsTexts(row),
      hasPlainCleanups: row.skipsPlainSteps !== true,
      deadlineAtMs: hasLimits ? deadlineAtMs : undefined,
      input: past.input,
      journal: past.journal,
      inbox: inbox.size === 0 ? [] : [...inbox.values()],
      code: relation.code,
      wasCutOff: relation.wasCutOff,
      isFailureFinal: this.#isFailureFinal,
      attempt: row.failures && row.failures.count + 1,
      attempts: row.retries?.attempts,
      startedAtMs: row.startedAtMs,
      attemptLimit: hasLimits ? attemptLimitOf(row) : undefined,
      timeLeft: this.#timeLeft,
      cancel: record.isCancelAsked ? 'cancelled' : undefined,
      valueBytesMax: contentBytesMax,
      isUntouched: hasNoStep,
      origin: hasNoStep ? undefined : record.origin,
      mayPin: row.pin === undefined && row.unpinnedFrom !== code.version,
      mayPark: row.staysAwake !== true,
      hasEnded: row.endedAs !== undefined,
      isAwaited: row.parent?.awaits,
      generation: generationOf(row) || undefined,
      threadLosses: memberLossesOf(row) > 0 ? 0 : row.losses,
      executionId,
      resumes: past.resumes,
      earlierEvents: past.earlierEvents,
    }
  }

  /**
   * Pins the run to this version of the code. For a module, it first stores a bundle of the files. If the bundle or the
   * files have changed meanwhile, nothing is written, and the next execution asks again.
   */
  async #pin(code: Code): Promise<void> {
    const record = this.#record
    const { module } = record.row
    const kept = code.kind === 'work' ? noChange : await record.context.offer.bundles.keep(module, code)
    if (kept === 'changed') return
    if ('obstacle' in kept) await onIncompatible(record, unpinnableProblemOf(module, kept.obstacle), code)
    else await record.update({ pin: { version: code.version, release: code.release } }, kept)
  }

  /**
   * Handles the ends that carry no report from the function: a request to pin the run, a lost ownership, and a lost
   * thread. Any other end shows that the code could be executed, so the counts of earlier obstacles are cleared.
   */
  #onEnd(end: ExecutionEnd | undefined, code: Code, executionId: number): Promise<unknown> {
    const record = this.#record
    if (end?.kind === 'again' && end.needsPin === true) return this.#pin(code)
    // This member has lost the run. The write fails, and so throws the right error.
    if (end === undefined) return record.refreshInbox()
    if (end.kind === 'lost') return onLost(record, end.failure, code)
    if ((record.row.loadFailures ?? record.row.obstructedAtMs) === undefined)
      return this.#onReport(end, code, executionId)
    return record
      .update({ loadFailures: undefined, obstructedAtMs: undefined })
      .then(() => this.#onReport(end, code, executionId))
  }

  /**
   * Stores what the execution has reported. A run that only repeated its undos gets its former outcome back, with the
   * new *verdict* on whether a retry is safe. `again` only asks for another execution, `stopped` means that the code
   * does not fit the journal, and `differs` that the thread has found other files than expected.
   */
  #onReport(end: Exclude<ExecutionEnd, { kind: 'lost' }>, code: Code, executionId: number): Promise<unknown> {
    const { endedAs } = this.#record.row
    this.#isFailureFinal = end.kind === 'again' && (end.isFailureFinal ?? this.#isFailureFinal)
    if (endedAs !== undefined && 'value' in end)
      return endAsBefore(
        this.#record,
        'isUndoOnly' in end ? withVerdict(endedAs, end) : endedAs,
        end,
        'isWithoutCode' in end ? failureTextOf(end.value) : undefined,
      )
    switch (end.kind) {
      case 'done':
        return this.#onDone(end, code)
      case 'failed':
      case 'cancelled':
        if (end.lacksUndo === true) return this.#onUndoLacking(end, code)
        return end.isCutOff === true ? this.#onCutOff(end) : this.#onFailed(end)
      case 'suspended':
        return this.#onSuspended(end, code, executionId)
      case 'continued':
        return this.#onContinued(end, code)
      case 'again':
        return this.#record.write(end.entries)
      case 'stopped':
        return this.#onStopped(end, code)
      case 'differs':
        return this.#onDiffers(end, code)
    }
  }

  /** This code cannot continue the run. If it only lacks an undo, other live code that may have it is tried first. */
  async #onStopped(end: Extract<ExecutionEnd, { kind: 'stopped' }>, code: Code): Promise<void> {
    const record = this.#record
    if (end.lacksUndo === true && (await seekUndo(record, end.entries, code))) return
    const { endedAs } = record.row
    if (endedAs !== undefined && end.verdict !== undefined)
      return await endAsBefore(record, withVerdict(endedAs, end.verdict), end, end.message)
    await record.write(end.entries)
    await onIncompatible(record, end.message, code)
  }

  async #onUndoLacking(end: Outcome, code: Code): Promise<void> {
    if (!(await seekUndo(this.#record, end.entries, code))) await this.#onFailed(end)
  }

  /** The attempt has timed out. Unless `isWhole` is set, a body may have been interrupted without a record. */
  async #onCutOff(end: Outcome): Promise<void> {
    const record = this.#record
    await record.write(end.entries)
    if (end.isWhole !== true) record.onCutOff()
    // A cancellation that raced with the timeout still gets its cleanup.
    if (!record.isCancelAsked) await this.#onFailed({ ...end, entries: [] })
  }

  async #onSuspended(end: Suspension, code: Code, executionId: number): Promise<void> {
    const record = this.#record
    if (end.needsMs !== undefined && record.isCancelAsked === this.#knewOfCancel)
      return await this.#defer(end.needsMs, end.entries)
    await this.#suspend(end)
    if (end.isWarm === true) record.context.memory.onWarm(record.key, record.row, code, executionId)
  }

  async #onContinued(end: Extract<ExecutionEnd, { kind: 'continued' }>, code: Code): Promise<void> {
    const record = this.#record
    await record.continueAs(end, code)
    // Without this read, a function that always continues at once would never see its inbox change.
    if (record.isInboxStale) await record.refreshInbox()
    this.#warnOfLeftovers(end.unfinished, undefined)
  }

  async #onDiffers({ found }: Extract<ExecutionEnd, { kind: 'differs' }>, code: Code): Promise<void> {
    const file = code.kind === 'module' ? code.expected.compare(found, 'no')?.file : undefined
    if (++this.#differences >= differencesMax) await postpone(this.#record, `${file ?? code.url} keeps changing.`)
  }

  /**
   * Ends the run. If a start has sent it a message that is still unread, the function is called again instead, since a
   * moment later that start would have created a new run (`../start/start-with-message.ts`).
   */
  async #onDone(end: Outcome, code: Code): Promise<void> {
    const record = this.#record
    if (end.entries.length === 0 && isUntouched(record.row) && isDeclaredWithSteps(record.row, code))
      this.#warnOfNoStep()
    const unreadStarts = record.isCancelAsked ? undefined : unreadStartsOf(record.inbox, end.entries)
    if (unreadStarts !== undefined && unreadStarts !== record.row.unreadStarts)
      await this.#beginAgain(end, code, unreadStarts)
    else if (!(await record.settle(end))) {
      await record.refreshInbox()
      await this.#onDone({ ...end, entries: [] }, code)
    } else if (end.unfinished !== undefined || record.inbox.size > 0)
      this.#warnOfLeftovers(end.unfinished, record.inbox.size > 0 ? unreadOf(record.inbox.values()) : undefined)
  }

  async #beginAgain(end: Outcome, code: Code, unreadStarts: string): Promise<void> {
    const record = this.#record
    const { functionName, input } = record.row
    const value = await record.context.retry(() => record.context.contents.load(input))
    await record.continueAs({ ...end, kind: 'continued', functionName, value }, code, { unreadStarts })
  }

  /**
   * `settle` is refused only if the run would wait for another attempt and its inbox has changed. If the change is a
   * cancellation, this member keeps the run to clean up.
   */
  async #onFailed(end: Outcome): Promise<void> {
    const record = this.#record
    if (await record.settle(end, end.isWithoutCode)) return
    await record.refreshInbox()
    if (!record.isCancelAsked) await this.#onFailed({ ...end, entries: [] })
  }

  /** The thread may have suspended the function before it saw the latest inbox items. This member then keeps the run. */
  async #suspend(end: Suspension): Promise<void> {
    const record = this.#record
    if ((record.isCancelAsked && !this.#knewOfCancel) || awaitsAny(end, record.inbox.values()))
      await record.write(end.entries)
    else if (!(await record.settle(end))) {
      await record.refreshInbox()
      await this.#suspend({ ...end, entries: [] })
    }
  }

  #warnOfNoStep(): void {
    const { key, row, context } = this.#record
    context.warnings?.warnOnce(
      `no step ${row.functionName} ${row.module}`,
      `The run ${JSON.stringify(key)} of ${row.functionName} has returned without a step, although the function has declaresSteps. A cancellation after a crash would call it again. Move its work into a step, or remove declaresSteps.`,
    )
  }

  #warnOfLeftovers(unfinished: string | undefined, unread: string | undefined): void {
    const { key, row, context } = this.#record
    const advice = unread && `${unread} To pass messages on, end with step.continueAs.`
    for (const [kind, text] of Object.entries({ unfinished, unread: advice }))
      if (text !== undefined)
        context.warnings?.warnOnce(
          `${kind} ${row.functionName} ${row.module}`,
          `The run ${JSON.stringify(key)} of ${row.functionName} has left something over. ${text} For further runs, only describe() reports this.`,
        )
  }
}
