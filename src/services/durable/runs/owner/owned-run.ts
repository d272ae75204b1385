/**
 * One run while this member owns it: executes it on a thread, records what the thread reports, passes on what arrives
 * in its inbox, and gives it up when it ends or only waits. One loop does all of this, so nothing here runs concurrently.
 */
import { isCardumenError } from '../../../../base/cardumen-error.ts'
import { encode } from '../../../../base/codec/codec.ts'
import { sleep } from '../../../../kernel/sleep.ts'
import type { Cancel } from '../../../../platform/clock.ts'
import type {
  Arrival,
  CancelReason,
  Entry,
  Execute,
  Execution,
  ExecutionEnd,
  ExecutionEvents,
  ExecutionRequest,
} from '../../../../platform/journal.ts'
import { cancellationOf } from '../../../../platform/execution-messages.ts'
import type { JobFailure } from '../../../../platform/workers.ts'
import { retryInBackground } from '../../../../store/retry.ts'
import type { ExpectedVersion } from '../../../compute/client.ts'
import { contentBytesMax } from '../../../contents/interface.ts'
import { noChange } from '../state/changes.ts'
import {
  afterFailure,
  afterLoadFailure,
  afterThreadLoss,
  awaitsAny,
  type Outcome,
  postponedState,
  suspendedState,
  type Suspension,
} from '../state/decisions.ts'
import type { EarlyExecution } from './early-execution.ts'
import { unreadOf } from '../state/messages.ts'
import type { PinnedBundles } from '../code/pinned-bundles.ts'
import { pinProblemOf, unpinnableProblemOf } from '../code/pins.ts'
import { type ReleaseOrder, versionText } from '../code/release-order.ts'
import { misfitOf, type Route } from '../code/routing.ts'
import {
  type EndedState,
  generationOf,
  hasEnded,
  isUntouched,
  type RunRow,
  type StoredRun,
  type StoredState,
} from '../state/rows.ts'
import { type Parting, type RecordContext, RunRecord } from './run-record.ts'
import type { RunnerMemory } from './runner-memory.ts'
import type { LiveCandidate, Runners, WorkerLimits } from '../code/runners.ts'
import type { Slots } from './slots.ts'
import { unreadStartsOf } from '../start/start-with-message.ts'
import { memberLossesOf, memberLossesUnsuspected, trialLeadMs, trialMsOf, type Trials } from '../state/trials.ts'

/** When a run is tried again that could not be executed for a reason that may pass. */
const postponeMs = 2_000
/** A thread asks once to have its computed imports confirmed. More differences mean that files are being edited. */
const differencesMax = 3

/** The code of a module, as this member has it. Only a file has `terms` and `expected`, and only a work has limits. */
export interface Code {
  readonly url: string
  readonly version: string
  readonly release?: string | undefined
  /** `absent`: this member has only bundles of the module, and nothing for a run without a pin. */
  readonly kind?: 'bundle' | 'absent'
  /** Executes exactly this version. */
  readonly execute?: Execute
  readonly terms?: string
  readonly expected?: ExpectedVersion
  readonly limits?: WorkerLimits
  readonly slots?: Slots | undefined
}

/** A work that this member serves; `url` is its module. */
export interface LocalWork extends Code {
  readonly limits: WorkerLimits
  readonly execute: Execute
}

export interface RunContext extends RecordContext {
  readonly execute: Execute
  readonly memory: RunnerMemory
  readonly trials: Trials
  /** Warns only of the first event that has this subject. */
  warn(subject: string, text: string): void
  readonly runners: Runners
  readonly order: ReleaseOrder
  readonly bundles: PinnedBundles
  /** Undefined if this member does not have the module, or is leaving. */
  codeOf(module: string): Promise<Code | undefined>
  /** Resolves when the other members can see that this one cannot load the module. */
  onLoadFailed(module: string, code: Code): Promise<void>
}

/** What the thread has reported, and the owner has yet to act on. */
interface Reported {
  entries: readonly Entry[] | undefined
  end: ExecutionEnd | undefined
  needsClaim: boolean
  isLost: boolean
  trouble: { readonly trouble: string | undefined } | undefined
}

export class OwnedRun {
  readonly #context: RunContext
  readonly #key: string
  readonly #record: RunRecord
  #early: EarlyExecution | undefined
  #execution: Execution | undefined
  #wake: (() => void) | undefined
  #isRung = false
  #isDraining = false
  /** Whether the latest execution knew of a cancellation from its beginning. */
  #knewOfCancel = false
  #differences = 0
  #cancelTrial: Cancel | undefined
  #isTrialOver = false
  /** No step can have begun, although the row may have `hasSteps` already. */
  #isUntouched: boolean

  constructor(context: RunContext, run: StoredRun, wasUntouched: boolean, early?: EarlyExecution) {
    this.#isUntouched = wasUntouched
    this.#early = early
    this.#context = context
    this.#key = run.key
    this.#record = new RunRecord(context, run, () => this.#wake?.())
  }

  /**
   * Resolves when this member has given the run up; to its outcome, if it has ended.
   * @param isNew - this member has just created the run, so its inbox is empty.
   * @throws CardumenError if this member has lost the run or has ended.
   */
  async execute(first: Code, isNew: boolean): Promise<EndedState | undefined> {
    const record = this.#record
    try {
      if (!isNew) await record.readInbox()
      await this.#advance(first)
      while (record.row.state.kind === 'running') await this.#advance(await this.#nextCode())
    } catch (error) {
      if (!isCardumenError(error) || error.code === 'lease-lost' || this.#context.closed.aborted) throw error
      if (error.code !== 'content-missing') await this.#stop([], error.message)
      else await this.#setAside([], { state: postponedState(this.#nowMs + postponeMs, error.message) })
    } finally {
      record.owned.forget()
      record.output?.close()
      this.#leaveTrial()
    }
    return hasEnded(record.row.state) ? record.row.state : undefined
  }

  /** Call this when the inbox may have changed. A spurious call costs one write, which also checks the fence. */
  ring(): void {
    this.#isRung = true
    this.#wake?.()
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

  /** Undefined if the run now belongs to other code. */
  async #nextCode(): Promise<Code | undefined> {
    const { runners, member } = this.#context
    const { row } = this.#record
    const code = await this.#context.codeOf(row.module)
    if (code === undefined || runners.isUsual(row, code.version)) return code
    return (await this.#routeOf(row)).takers.some(({ runner }) => runner.address === member.address) ? code : undefined
  }

  #routeOf(row: RunRow): Promise<Route<LiveCandidate>> {
    const { member, closed, runners } = this.#context
    return retryInBackground(member.clock, closed, () => runners.routeOf(row))
  }

  /** Executes the run once. If it is still running afterwards, it needs another execution. */
  async #advance(own: Code | undefined): Promise<void> {
    if (own === undefined) return await this.#handBack()
    const record = this.#record
    const reason = this.#cancelReason
    this.#isUntouched ||= isUntouched(record.row)
    if (reason !== undefined && this.#early === undefined && this.#isUntouched)
      return await this.#endWithoutCode([], reason)
    const isRight = own.kind !== 'absent' && (record.row.pin ?? own).version === own.version
    const code = isRight ? own : await this.#bundleOrSetAside()
    if (code === undefined) return
    if (record.row.losses > 0 && !(await this.#beginTrialIfDue())) return
    const { memory } = this.#context
    const executionId = ++memory.executionCount
    const end = await this.#execute(await this.#requestFor(code, executionId), code)
    if (end.kind === 'again' && end.needsPin === true) return await this.#pin(code)
    this.#isUntouched = false
    if (end.kind !== 'lost' && record.row.loadFailures !== undefined) await record.update({ loadFailures: undefined })
    switch (end.kind) {
      case 'failed':
        return await this.#onFailed(end)
      case 'done':
        return await this.#onDone(end, code)
      case 'cancelled':
        return void (await record.end(end.entries, end.kind, end.value))
      case 'continued':
        await record.continueAs(end, (row) => memory.marked(row, code))
        this.#isUntouched = true
        // A function that continues at once, again and again, never hears the bell.
        if (this.#isRung) await this.#answerBell()
        return this.#warnOfLeftovers(end.unfinished, undefined)
      case 'again':
        return void (end.entries.length > 0 && (await record.write(end.entries)))
      case 'suspended':
        await this.#suspend(end)
        return end.isWarm === true ? memory.onWarm(this.#key, record.row, code, executionId) : undefined
      case 'stopped':
        return await this.#onMisfit(end.entries, end.message, code)
      case 'lost':
        return await this.#onLost(end.failure, code)
      case 'refused':
        return await this.#handBack()
      case 'interrupted':
        // This write fails unless the run is still this member's.
        return void (await this.#record.answerBell())
      case 'differs': {
        const file = code.expected?.compare(end.found, 'no')?.file ?? code.url
        if (++this.#differences < differencesMax) return
        await this.#setAside([], { state: postponedState(this.#nowMs + postponeMs, `${file} keeps changing.`) })
      }
    }
  }

  /** If the bundle or the files have changed meanwhile, nothing is written, and the next execution asks again. */
  async #pin(code: Code): Promise<void> {
    const { module } = this.#record.row
    const { version, release } = code
    const kept = code.terms === undefined ? noChange : await this.#context.bundles.keep(module, code)
    if (kept === 'changed') return
    if ('obstacle' in kept) await this.#onMisfit([], unpinnableProblemOf(module, kept.obstacle), code)
    else await this.#record.update({ pin: { version, release } }, kept)
  }

  /** A run without code waits in the index of misfits, so that it holds up no other, and continues when its code is back. */
  async #bundleOrSetAside(): Promise<Code | undefined> {
    const { module, pin } = this.#record.row
    try {
      const execute = pin && (await this.#context.bundles.executorOf({ module, version: pin.version }))
      if (pin !== undefined && execute !== undefined) return { ...pin, url: module, terms: '', execute, kind: 'bundle' }
    } catch (error) {
      if (!isCardumenError(error)) throw error
      const trouble = `The bundle that it is pinned to cannot be opened. ${error.message}`
      await this.#setAside([], { state: postponedState(this.#nowMs + postponeMs, trouble) })
      return undefined
    }
    const trouble = pin
      ? pinProblemOf(module, pin)
      : `No live member can take it: none runs the functions of ${module}.`
    const state = { kind: 'waiting', wakeAtMs: undefined, messages: [], children: 0, trouble, isMisfit: true } as const
    await this.#setAside([], { state })
    return undefined
  }

  /** Returns false if the run was postponed, because another is on trial here. */
  async #beginTrialIfDue(): Promise<boolean> {
    const { member, trials, closed } = this.#context
    const { row } = this.#record
    const trialMs = trialMsOf(row)
    if (trialMs === undefined || this.#cancelTrial !== undefined) return true
    if (row.losses <= memberLossesUnsuspected) await sleep(member.clock, trialLeadMs, closed)
    if (trials.current !== undefined) {
      const trouble = `The run has lost its member ${memberLossesOf(row)} times in a row. Such runs begin one at a time, and it waits for "${trials.current}".`
      await this.#setAside([], { state: postponedState(this.#nowMs + postponeMs, trouble) })
      return false
    }
    trials.current = this.#key
    await this.#mark({ isOnTrial: true })
    this.#cancelTrial = member.clock.after(trialMs, () => {
      this.#isTrialOver = true
      this.#wake?.()
    })
    return true
  }

  async #passTrial(): Promise<void> {
    this.#isTrialOver = false
    await this.#mark({ isOnTrial: undefined })
    this.#leaveTrial()
  }

  async #mark(marks: Pick<Extract<StoredState, { kind: 'running' }>, 'trouble' | 'isOnTrial'>): Promise<void> {
    const { state } = this.#record.row
    if (state.kind === 'running') await this.#record.update({ state: { ...state, ...marks } })
  }

  #leaveTrial(): void {
    const { trials } = this.#context
    this.#cancelTrial?.()
    if (trials.current === this.#key) trials.current = undefined
  }

  #warnOfLeftovers(unfinished: string | undefined, unread: string | undefined): void {
    if (unfinished === undefined && unread === undefined) return
    const { module, functionName } = this.#record.row
    const advice = unread && `${unread} To pass messages on, end with step.continueAs.`
    for (const [kind, text] of Object.entries({ unfinished, unread: advice }))
      if (text !== undefined)
        this.#context.warn(
          `${kind} ${functionName} ${module}`,
          `The run "${this.#key}" of ${functionName} has left something over. ${text} Further runs say this only in describe.`,
        )
  }

  #isOlder(version: string, other: string): Promise<boolean> {
    const { member, order, closed } = this.#context
    const { module } = this.#record.row
    return retryInBackground(member.clock, closed, async () => {
      const rank = await order.rankOf(module, version)
      return rank > 0 && rank < (await order.rankOf(module, other))
    })
  }

  async #requestFor(code: Code, executionId: number): Promise<ExecutionRequest> {
    const record = this.#record
    const { row } = record
    const { deadlineAtMs, versions, traceContext, continuation } = row
    const { functionName } = continuation ?? row
    let warm = this.#context.memory.takePosition(this.#key, row, code)
    let history = await record.history(warm)
    // A retry changes what the earlier entries mean.
    if (warm !== undefined && history.journal.some(({ kind }) => kind === 'retried'))
      history = await record.history((warm = undefined))
    const { input, journal } = history
    const seen = versions.at(-1) ?? code.version
    // The version of a work does not cover what its functions call.
    const isChanged = versions.some((version) => version !== code.version || code.terms === undefined)
    record.version = code.version
    this.#knewOfCancel = record.isCancelAsked && this.#early === undefined
    return {
      key: this.#key,
      moduleUrl: code.url,
      functionName,
      terms: code.terms,
      traceContext,
      deadlineAtMs,
      input,
      journal,
      inbox: [...record.inbox.values()],
      code:
        seen !== code.version && (await this.#isOlder(code.version, seen)) ? 'older' : isChanged ? 'changed' : 'same',
      attempt: row.failures && row.failures.count + 1,
      cancel: record.isCancelAsked ? 'cancelled' : undefined,
      valueBytesMax: contentBytesMax,
      isUnclaimed: isUntouched(row),
      origin: isUntouched(row) ? undefined : record.origin,
      isUntouched: this.#isUntouched,
      mayPin: row.pin === undefined && row.unpinnedFrom !== code.version,
      isAwaited: row.parent?.awaits,
      generation: generationOf(row) || undefined,
      threadLosses: memberLossesOf(row) > 0 ? 0 : row.losses,
      executionId,
      resumes: warm?.executionId,
      earlierEvents: record.output && (await record.output.earlierEvents()),
    }
  }

  /** `refused`: there is no thread for it. `interrupted`: the ownership is lost or in doubt. */
  async #execute(
    request: ExecutionRequest,
    code: Code,
  ): Promise<ExecutionEnd | { readonly kind: 'refused' | 'interrupted' }> {
    const record = this.#record
    const { member, closed } = this.#context
    await member.ownership.whenHeld(closed)
    if (!record.owned.isOurs() || (this.#isDraining && this.#early === undefined)) return { kind: 'refused' }
    const reported: Reported = {
      entries: undefined,
      end: undefined,
      needsClaim: false,
      isLost: false,
      trouble: undefined,
    }
    const execution = this.#begin(request, code, {
      onClaimNeeded: () => {
        reported.needsClaim = true
        this.#wake?.()
      },
      onTrouble: (trouble) => {
        reported.trouble = { trouble }
        this.#wake?.()
      },
      onOutput: (item) => record.addOutput(item),
      onEntries: (entries) => {
        reported.entries = entries
        this.#wake?.()
      },
      onEnd: (end) => {
        reported.end = end
        this.#wake?.()
      },
    })
    if (execution === undefined) return { kind: 'refused' }
    this.#execution = execution
    const stopListening = record.owned.whenLost(() => {
      reported.isLost = true
      execution.abandon()
      this.#wake?.()
    })
    try {
      for (;;) {
        const { entries, end } = reported
        if (entries !== undefined) {
          reported.entries = undefined
          await record.write(entries)
          // The answer may be from before a pause, and the next step must not begin on a former owner.
          await member.ownership.whenHeld(closed)
          execution.recorded()
        } else if (end !== undefined) return end
        else if (reported.isLost) return { kind: 'interrupted' }
        else if (this.#isRung) await this.#passOnInbox(execution)
        else if (this.#isTrialOver) await this.#passTrial()
        else if (reported.needsClaim) {
          reported.needsClaim = false
          this.#context.memory.onStepReached(record.row, code)
          if (isUntouched(record.row)) await record.update({ hasSteps: true })
          await member.ownership.whenHeld(closed)
          execution.claimed(record.origin)
        } else if (reported.trouble !== undefined) {
          const { trouble } = reported.trouble
          reported.trouble = undefined
          await this.#mark({ trouble })
        } else if (record.output?.isDue === true) await record.output.flush()
        else await new Promise<void>((resolve) => (this.#wake = resolve))
      }
    } finally {
      stopListening()
      execution.abandon()
    }
  }

  #begin(request: ExecutionRequest, code: Code, events: ExecutionEvents): Execution | undefined {
    const execution = this.#early?.handTo(events)
    this.#early = undefined
    if (execution === undefined) return (code.execute ?? this.#context.execute)(request, events)
    for (const arrival of request.inbox) execution.deliver(arrival)
    if (request.cancel !== undefined) execution.cancel(request.cancel)
    if (this.#isDraining) execution.drain()
    if (request.isUnclaimed !== true) execution.claimed(this.#record.origin)
    return execution
  }

  /** Ends the run, or lets it begin again for a message that would have started it a moment later. */
  async #onDone(end: Outcome, code: Code): Promise<void> {
    const record = this.#record
    for (let { entries } = end; ; entries = []) {
      const unreadStarts = record.isCancelAsked ? undefined : unreadStartsOf(record.inbox, entries)
      if (unreadStarts !== undefined && unreadStarts !== record.row.unreadStarts) {
        const call = { functionName: record.row.functionName, value: await record.firstInput() }
        await record.continueAs({ kind: 'continued', entries, ...call, unfinished: end.unfinished }, (row) =>
          this.#context.memory.marked({ ...row, unreadStarts }, code),
        )
        this.#isUntouched = true
        return
      }
      if (await record.end(entries, 'done', end.value, end.unfinished)) break
      await this.#answerBell()
    }
    this.#warnOfLeftovers(end.unfinished, record.inbox.size > 0 ? unreadOf(record.inbox.values()) : undefined)
  }

  async #onFailed(end: Outcome): Promise<void> {
    const record = this.#record
    const parting = record.isCancelAsked ? undefined : afterFailure(record.row, end, this.#nowMs)
    if (parting === undefined) return void (await record.end(end.entries, 'failed', end.value))
    const repeatsStep = end.entries.at(-1)?.kind === 'threw'
    let entries: readonly Entry[] = repeatsStep ? [...end.entries, { kind: 'retried', atMs: this.#nowMs }] : end.entries
    for (; !record.isCancelAsked && !(await record.write(entries, parting)); entries = []) await record.answerBell()
  }

  #answerBell(): Promise<readonly Arrival[]> {
    this.#isRung = false
    return this.#record.answerBell()
  }

  async #passOnInbox(execution: Execution): Promise<void> {
    for (const arrival of await this.#answerBell()) execution.deliver(arrival)
    if (this.#record.isCancelAsked) execution.cancel('cancelled')
  }

  /** The thread may have suspended the function before it saw the latest items. The run then stays here. */
  async #suspend(suspension: Suspension): Promise<void> {
    const record = this.#record
    for (let { entries } = suspension; ; entries = []) {
      if (
        (record.isCancelAsked && !this.#knewOfCancel) ||
        awaitsAny({ ...suspension, entries }, record.inbox.values())
      ) {
        if (entries.length > 0) await record.write(entries)
        return
      }
      if (await record.write(entries, { state: suspendedState(suspension, this.#nowMs), losses: 0 })) return
      await record.answerBell()
    }
  }

  async #onLost(failure: JobFailure, used: Code): Promise<void> {
    const { code, message } = failure
    const { row } = this.#record
    if (code === 'address-unknown' || code === 'closed') await this.#handBack()
    else if (code === 'worker-exited')
      await this.#setAside([], afterThreadLoss(row, message, this.#nowMs, this.#context.member.random))
    else if (code === 'module-failed') await this.#onLoadFailed(failure, used)
    // The callers of a work are deployed apart from its servers, and may come first.
    else if (code === 'function-unknown') await this.#onMisfit([], message, used, used.terms === undefined)
    else await this.#stop([], message)
  }

  async #onLoadFailed(failure: JobFailure, code: Code): Promise<void> {
    const { row } = this.#record
    if (code.kind !== 'bundle') await this.#context.onLoadFailed(row.module, code)
    const takers = code.kind === 'bundle' ? [] : (await this.#routeOf(row)).takers
    const { address } = this.#context.member
    if (takers.some(({ isFailing, runner }) => isFailing !== true && runner.address !== address))
      return await this.#handBack()
    const { state, loadFailures } = afterLoadFailure(row, failure, this.#cancelReason !== undefined, this.#nowMs)
    if (state.kind !== 'stopped') return await this.#setAside([], { state, loadFailures })
    // As a misfit, the run continues by itself when the module has been mended.
    const misfits = this.#misfitsWith(code.version)
    await this.#setAside([], { state: { ...state, isMisfit: true }, loadFailures, misfits })
  }

  /** The live code that the run does not fit, including this member's. */
  #misfitsWith(version: string): readonly string[] {
    const { member, runners } = this.#context
    const { module, misfits = [] } = this.#record.row
    const alive = runners.candidatesOf(module).map((each) => misfitOf(module, each.version, each.runner.address))
    return [...new Set([...misfits.filter((each) => alive.includes(each)), misfitOf(module, version, member.address)])]
  }

  /** Passes the run on to other live code. Without any, it waits if this is a rollback, and is stopped otherwise. */
  async #onMisfit(entries: readonly Entry[], message: string, { version }: Code, isWaiting = false): Promise<void> {
    const { member, runners, order, closed } = this.#context
    const record = this.#record
    if (entries.length > 0) await record.write(entries)
    const { module, deadlineAtMs } = record.row
    const misfits = this.#misfitsWith(version)
    if ((await this.#routeOf({ ...record.row, misfits })).mayFit)
      return void (await record.write([], { misfits, state: { kind: 'ready', sinceMs: this.#nowMs } }))
    const known = await retryInBackground(member.clock, closed, () => order.of(module))
    // Files that have just been saved have no place in the order yet, and are not older than any.
    const newest = known.some((each) => each.version === version) ? known.at(-1) : undefined
    const isRollback =
      record.row.pin === undefined &&
      newest !== undefined &&
      newest.version !== version &&
      runners.candidatesOf(module).every((each) => each.version !== newest.version)
    const cause = isRollback ? `Only older code than ${versionText(newest)} is alive. ` : ''
    const trouble = `${cause}It continues when code is deployed that it fits. ${message}`
    const state: StoredState =
      (isRollback || isWaiting) && this.#cancelReason === undefined
        ? { kind: 'waiting', wakeAtMs: deadlineAtMs, messages: [], children: 0, trouble, isMisfit: true }
        : { kind: 'stopped', atMs: this.#nowMs, message, isMisfit: true }
    await this.#setAside([], { misfits, state })
  }

  #stop(entries: readonly Entry[], message: string): Promise<void> {
    return this.#setAside(entries, { state: { kind: 'stopped', atMs: this.#nowMs, message } })
  }

  /** Gives up a run whose function cannot continue. If it is stopped, it cannot clean up either, so a cancellation ends it. */
  async #setAside(entries: readonly Entry[], parting: Parting): Promise<void> {
    const [reason, { state }] = [this.#cancelReason, parting]
    if (reason !== undefined && state.kind === 'stopped')
      await this.#endWithoutCode(entries, reason, `It could not clean up. ${state.message}`)
    else if (!(await this.#record.write(entries, parting))) await this.#handBack()
  }

  async #endWithoutCode(entries: readonly Entry[], reason: CancelReason, remark?: string): Promise<void> {
    const value = encode(cancellationOf(this.#key, reason, remark))
    await this.#record.end(entries, reason === 'cancelled' ? reason : 'failed', value)
  }

  get #cancelReason(): CancelReason | undefined {
    const { isCancelAsked, row } = this.#record
    return isCancelAsked ? 'cancelled' : (row.deadlineAtMs ?? Infinity) <= this.#nowMs ? 'timed-out' : undefined
  }

  async #handBack(): Promise<void> {
    await this.#record.write([], { state: { kind: 'ready', sinceMs: this.#nowMs } })
  }

  get #nowMs(): number {
    return this.#context.member.clock.wallMs()
  }
}
