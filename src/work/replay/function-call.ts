/**
 * One call of a durable function, and the state of the steps that it has asked for.
 *
 * When the function calls `step`, this file turns the request into a *pending step*, and returns a promise. The
 * replayer (`replayer.ts`) decides when each step gets its *outcome*, a result or an error, from the journal or from
 * running the step. It then calls `settle`, which resolves or rejects that promise.
 *
 * This file also rejects the steps of cancelled code, and keeps track of which steps have had an effect. If the run
 * fails, that decides which *undos* (the callbacks that reverse steps) must run, and whether a retry is safe. A
 * *branch* is one of the functions of a `step.all` or `step.race`, and that call is its *scope*.
 *
 * *Plain* means that the code uses no feature of steps for something. A *plain await* awaits anything but a step, a
 * *plain effect* or *hold* is a write or a lock outside of a step, and a *plain cleanup* is an ordinary step in `catch`
 * or `finally`. The *ledger* (`../journal/undo-ledger.ts`) lists the steps that may still have to be undone. An undo
 * that should have run and has not is *owed*, and an operator can ask for it after the run has ended.
 */
import { randomBytes } from '@noble/hashes/utils.js'
import { CardumenError } from '../../base/cardumen-error.ts'
import { decodeCopy, encode } from '../../base/codec/codec.ts'
import { isGeneratorFunction } from '../../base/generator-call.ts'
import { asError, messageOf, textOf } from '../../base/thrown.ts'
import type { Crypto } from '../../platform/crypto.ts'
import type { FromReplayer } from '../model/execution-messages.ts'
import { type AwaitedBodies, entriesMax, type RunHistory, type StepIdentity } from '../model/journal.ts'
import { type WorkTarget, workTargetOf } from '../model/work-targets.ts'
import { precedes, type StepPosition } from '../journal/dependencies.ts'
import { cancellationId, hasEffect, idOf } from '../journal/entries.ts'
import { type Cancellable, markCancelled, signalOf } from './cancellation/cancellable.ts'
import { argumentsOf, isRefusalOfRun } from './values/checked-arguments.ts'
import { graceMs } from './cancellation/cleanup.ts'
import { discardedTexts } from './values/discarded-results.ts'
import type { RecordedSteps } from './recorded-steps.ts'
import { FailedSteps } from './changed-code/failed-steps.ts'
import {
  type Branch,
  dueMsOf,
  hasUndo,
  isFailure,
  isWithheld,
  type LiveContext,
  LiveSteps,
  type Outcome,
  type PendingStep,
} from './live-steps.ts'
import { withCarriedValue } from './values/child-value.ts'
import { classesOf, hasDeclaredCleanups, hasDeclaredSteps, schemaOf } from './function-flags.ts'
import { absentResultOf } from './cancellation/passed-over.ts'
import { PendingSteps } from './pending-steps.ts'
import { nextPhase, type Phase, type PhaseEvent } from './phase.ts'
import { type AwaitClocks, PlainAwaits } from './waiting/plain-awaits.ts'
import { mustTellBranch } from './cancellation/plain-cleanups.ts'
import { PlainEffects, type PlainHold, refusalOfHold, refusalOfWrite } from './waiting/plain-effects.ts'
import { withoutUnwantedTime } from './values/planned-time.ts'
import { mayHaveLost, RaceTracker, unwatched, wrapRaces } from './waiting/races.ts'
import type { StandIns } from './changed-code/rehearsal.ts'
import { Scopes } from './waiting/branch-scopes.ts'
import { SkippedSteps } from './cancellation/skipped-steps.ts'
import type { KnownClasses } from './values/error-lineage.ts'
import type { StepErrors } from './values/step-errors.ts'
import { StepLocations } from './changed-code/step-locations.ts'
import { type ChildRequest, type Call, labelOf, listOf, stepOver, type StepRequest } from './step-requests.ts'
import { currentRunOf, interceptRejectionsKey, isInBody, sharedByCopies, type Step, withStep } from './step.ts'
import { tokenSecretBytes, tokenTextOf } from './values/token-text.ts'
import { type Undoable, undoDepth, undoNameOf, Undos } from './cancellation/offered-undos.ts'
import type { Secrecy } from './work-secrecy.ts'

export type DurableFunction = (...args: readonly unknown[]) => unknown
export type Returned = { readonly result: unknown } | { readonly error: unknown } | { readonly continuation: Call }

export interface CallThread extends KnownClasses, AwaitClocks, Secrecy {
  /** For the secrets of tokens. Default: the host's Web Crypto. */
  readonly crypto?: Pick<Crypto, 'randomBytes'>
  /** An urgent message must be sent at once, because the code that follows may block the thread. */
  send(message: FromReplayer, isUrgent: boolean): void
  /**
   * Set only in a *rehearsal*, a trial replay that executes no step (`changed-code/rehearsal.ts`). It supplies invented
   * results, the *stand-ins*, and is told what the function does with them.
   */
  readonly standIns?: StandIns
  /** Lets a test replace what a step does. */
  intercept?(identity: StepIdentity, request: StepRequest): StepRequest
  /** Lets a test replace the body of a `step.map`. */
  mapBodyOf?(name: string): (() => unknown) | undefined
}

/** What a call needs from its replayer. */
export interface Caller extends LiveContext {
  thread(): CallThread
  recorded(): RecordedSteps
  /** Whether the execution could soon end and be replayed, without interrupting a step's body. */
  mayReplay(): boolean
  /** False while older code has records left to replay. */
  mayAddSteps(): boolean
  /**
   * Whether the run has already ended, and is executed only because an operator has asked for undos or a skipped step.
   */
  hasEnded(): boolean
  patched(name: string): boolean
  nowMs(): number
  onAsked(step: PendingStep): void
}

/**
 * Calls the function of a run with its arguments. If it has schemas, they run outside of the run's `step`. A replay
 * does not run them again, so nothing that they do may be recorded.
 * @param errors - set for a failure handler.
 */
export function callWithInput(
  target: DurableFunction,
  step: Step,
  history: RunHistory,
  thread: Pick<CallThread, 'send'>,
  errors?: StepErrors,
): unknown {
  const call = (args: unknown[]): unknown => {
    errors?.reviveCauseOf(args[0])
    return withStep(step, () => callDurableFunction(target, args))
  }
  const schemas = schemaOf(target)
  if (schemas === undefined) return call(withoutUnwantedTime(target, decodeCopy(history.input) as unknown[]))
  const subject = workTargetOf(target)?.functionName ?? (target.name || 'the function')
  const outputs = argumentsOf(schemas, history, subject, (input) => thread.send({ kind: 'accepted', input }, false))
  const callWithOutputs = (args: unknown[]): unknown => schemas.withOutputs(() => call(args))
  return outputs instanceof Promise ? outputs.then(callWithOutputs) : callWithOutputs(outputs)
}

/** `run-ends.ts` cuts stored stack traces at this function's name. */
function callDurableFunction(target: DurableFunction, args: readonly unknown[]): unknown {
  return target(...args)
}

/** The branch and the cleanup, if any, in which a step is asked for. */
interface Site extends Pick<PendingStep, 'branch' | 'cleanupDepth'> {
  /** The option `repeatable` of the enclosing `step.cleanup`. */
  readonly isRepeatable?: boolean | undefined
}

/** The end of the warning about an owed undo, for each reason why the ledger lists its step. */
const owedTexts = {
  open: 'was not undone.',
  unknown: 'may have taken effect, and was not undone.',
  child: 'has a child that was not undone: give the call an undo.',
}

export class FunctionCall {
  readonly step: Step
  /** Executes the steps that have no recorded outcome. */
  readonly live: LiveSteps
  readonly pending: PendingSteps
  /** Detects whether the function is awaiting something other than a step, such as a timer. */
  readonly plainAwaits: PlainAwaits
  /** Notes where in the code each step was asked for, so that changed code can be matched with the records. */
  readonly locations = new StepLocations<PendingStep>()
  /** Notes which steps have failed, and which were asked for after those failures. */
  readonly failed = new FailedSteps()
  /** Set for a function of a work. */
  target: WorkTarget | undefined
  name = ''
  #phase: Phase = { kind: 'running' }
  /** How the function has ended. That can happen in any phase. */
  returned: Returned | undefined
  askedCount = 0
  /** How far the function has got: the number of steps that it has asked for, and of branches that have ended. */
  progress = 0
  /** How many steps the function had asked for when it ended. */
  askedAtReturn = Infinity
  /** The calls of `step.all` and `step.race`. Created by the first of them. */
  scopes: Scopes | undefined
  /** Created on first use, since most runs have no undo. */
  undos: Undos | undefined
  /** The number of the first step that has taken effect. Steps are numbered in the order in which they are asked for. */
  #firstEffect = Infinity
  /** By branch, the number of the first effect that no undo takes back. Cleanups are left out. */
  readonly #firstLasting = new Map<StepPosition['branch'], number>()
  /** The number of the first step with an effect or a message that no undo takes back. */
  firstKept = Infinity
  /** The steps whose results a cancelled branch should get in a replay (`awaitsWithheld`). Reset in each turn. */
  toDeliver: StepIdentity[] | undefined
  /** The steps that the cancellation has rejected, each with its outcome if it has succeeded anyway. */
  rejected: Map<PendingStep, Outcome | undefined> | undefined
  /** The calls that were still pending at `noteLeftOvers`. */
  #leftCalls: readonly PendingStep[] | undefined
  /** Sentences that the run reports as its problem after its end. */
  readonly remarks: string[] = []
  /** Set once the cancelled function hangs in a loop that swallows its cancellation. It is a sentence for the run's error. */
  endlessLoop: string | undefined
  /** Whether the function or one of its branches has read `step.signal`. */
  hasSignal = false
  /** The function states that no plain step in `catch` or `finally` undoes an earlier one. */
  areCleanupsDeclared = false
  /**
   * The steps that did not begin because their code was cancelled. Created when a cancellation first concerns a step.
   */
  skipped: SkippedSteps | undefined
  /** Created by the first write or lock outside of a step. */
  effects: PlainEffects | undefined
  /** Holds the cancellation of the whole run, as a `Branch` holds its own. */
  readonly #root: Cancellable = {}
  /** True if the journal has steps, or the function has `declaresSteps`. */
  #isKnownToHaveSteps: boolean
  /** How many steps of cancelled code have been rejected (`#refuse`). */
  #refusals = 0
  #latestOutcomeAtMs = 0
  readonly #races = new RaceTracker()
  readonly #run: Step['run']
  readonly #caller: Caller
  /** The context of the run's caller, such as a tenant, which the run passes on to its children. */
  readonly #carried: Uint8Array | undefined
  #hasCausedRejection = false
  #onOutlived: (() => void) | undefined
  /** By explicit child key, the ids of the steps that have called that child, and may still await it. */
  #callsByKey: Map<string, { readonly ids: Set<string>; readonly isShared: boolean }> | undefined

  constructor(history: RunHistory, caller: Caller) {
    this.#run = currentRunOf(history)
    this.#carried = history.carried
    this.#isKnownToHaveSteps = history.journal.some((entry) => 'type' in entry)
    this.#caller = caller
    this.live = new LiveSteps(history, caller)
    this.pending = new PendingSteps(this.live)
    this.plainAwaits = new PlainAwaits(this, caller.thread(), () => caller.onChange())
    // V8 allocates a function in the old generation if it is assigned to a property where it is written.
    const onHiddenInput = (): void => this.plainAwaits.activities.onRace()
    this.#races.onHiddenInput = onHiddenInput
    this.step = this.#stepIn({ branch: undefined, cleanupDepth: undefined })
  }

  get phase(): Phase {
    return this.#phase
  }

  /** Whether the function has been abandoned. It gets no more steps or outcomes, and only its undos still run. */
  get isLeft(): boolean {
    return this.#phase.kind === 'undoing' || this.#phase.kind === 'settling'
  }

  /** Whether the function has returned a result, and code that it has not awaited may still ask for steps. */
  get mayHaveLateSteps(): boolean {
    if (this.#phase.kind !== 'returning' || 'continuation' in (this.returned as Returned)) return false
    return this.askedCount > 0 || this.#isKnownToHaveSteps
  }

  changePhase(event: PhaseEvent): void {
    this.#phase = nextPhase(this.#phase, event)
  }

  /** Reads the function's flags (`function-flags.ts`). Call this before its first step. */
  onCalled(target: DurableFunction): void {
    this.areCleanupsDeclared = hasDeclaredCleanups(target)
    if (this.areCleanupsDeclared) this.live.hasPlainCleanups = false
    this.live.values.classes = classesOf(target)
    this.#isKnownToHaveSteps ||= hasDeclaredSteps(target)
    this.target = workTargetOf(target)
    this.name = this.target?.functionName ?? target.name
  }

  async call(target: DurableFunction, history: RunHistory): Promise<void> {
    const errors = history.isHandler === true ? this.#caller.errors : undefined
    wrapRaces()
    try {
      if (isGeneratorFunction(target))
        throw new TypeError('A generator cannot be a durable function: use an async function.')
      this.onReturned({ result: await callWithInput(target, this.step, history, this.#caller.thread(), errors) })
    } catch (error) {
      this.onReturned({ error })
    }
  }

  /** Set if the function has thrown because its schemas refuse the run's arguments, and not those of a function that it calls. */
  get refusal(): CardumenError | undefined {
    const error = this.returned !== undefined && 'error' in this.returned && this.returned.error
    return isRefusalOfRun(error) ? error : undefined
  }

  /**
   * The execution has ended. A function with steps stops at its next one, but one without steps keeps running, so
   * report it.
   */
  onClosed(): void {
    if (this.returned === undefined && this.askedCount === 0) this.#onOutlived ??= this.#caller.onOutliving()
  }

  onReturned(returned: Returned): void {
    this.#onOutlived?.()
    if (this.returned === undefined) {
      this.returned = returned
      this.changePhase({ kind: 'error' in returned ? 'threw' : 'returned' })
      this.askedAtReturn = this.askedCount
      this.effects?.onEnded(this.askedCount > 0)
    }
    this.#caller.onChange()
  }

  /**
   * Called when the function writes through Cardumen outside of a step, which every replay would repeat.
   * @throws CardumenError `not-durable` if the run has steps.
   */
  onWrite(name: string): void {
    if (this.askedCount === 0 && !this.#isKnownToHaveSteps) return (this.effects ??= new PlainEffects()).addWrite(name)
    const refusal = refusalOfWrite(name)
    // The function may catch the error, or not await the write.
    if (!this.remarks.includes(refusal.message)) this.remarks.push(refusal.message)
    this.#expectRejections()
    throw refusal
  }

  /**
   * Called when the function takes a lock outside of a step.
   * @throws CardumenError `not-durable` if a step is pending.
   */
  onHold(hold: PlainHold): void {
    const [step] = this.pending.values()
    if (step === undefined) return (this.effects ??= new PlainEffects()).addHold(hold)
    this.#expectRejections()
    throw refusalOfHold(hold, labelOf(step.identity))
  }

  onBranchEnded(branch: Branch): void {
    branch.hasEnded = true
    this.progress++
  }

  onWon(winner: Branch): void {
    this.undos?.onWon(winner)
  }

  onDropped(error: unknown): void {
    this.failed.onDropped(this.#caller.errors.stepThatCaused(error))
  }

  /**
   * Reports steps that a successful attempt replayed from records made after an earlier failure. Only the function's
   * author knows whether they are really the same steps.
   */
  noteSkipped(steps: readonly StepIdentity[]): void {
    const labels = steps.filter(hasEffect).map(labelOf)
    if (labels.length === 0 || !this.areCleanupsDeclared) return
    this.remarks.push(
      `The run did not repeat ${listOf(labels)}, which ran after an earlier failure: give the steps in catch names of their own, and put those in finally into step.cleanup.`,
    )
  }

  /** Reports that no undos ran, because the run failed without its function throwing, for example at a limit. */
  noteNotUndone(): void {
    const latest = this.undos?.latest
    if (latest === undefined) return
    this.remarks.push(
      `The undos of ${labelOf(latest.step.identity)} and earlier steps have not run, since its function did not throw: fix the cause and retry the run.`,
    )
  }

  /** Reports the effects that should have been undone and were not. Call this when the run ends for good. */
  noteOwed(hasSucceeded: boolean): void {
    this.live.withdrawAnnounced()
    for (const { step, reason } of this.#caller.writer.ledger?.owed(hasSucceeded) ?? [])
      if (reason !== 'failed') this.remarks.push(`The ${labelOf(step)} ${owedTexts[reason]}`)
    this.remarks.push(...this.remarksOnRestartedUndos)
  }

  remarksOnDiscarded(hasSucceeded: boolean): string[] {
    return discardedTexts(this.#caller.writer, hasSucceeded)
  }

  /**
   * Warnings for interrupted undos of transactions. A transaction's body need not be idempotent, so its author may
   * wrongly assume the same of its plain `undo`.
   */
  get remarksOnRestartedUndos(): string[] {
    return [...(this.#caller.writer.ledger?.restarted ?? [])].flatMap((id) => {
      const step = this.undos?.offered.get(id)?.step
      if (step?.request.type !== 'step' || step.request.isTransaction !== true || step.request.hasUndoTransaction)
        return []
      return `The undo of ${labelOf(step.identity)} was interrupted, and may have written twice: use undoTransaction.`
    })
  }

  /**
   * When the undos of a failed function may begin. They wait up to `graceMs` for a child that may still use those
   * steps.
   */
  get undosDueAtMs(): number {
    const isAwaited = (step: PendingStep): boolean =>
      this.live.childOutcomeOf(step) === undefined && this.undos?.followsOpen(step) === true
    return !this.isLeft && this.#leftCalls?.some(isAwaited) === true ? this.#latestOutcomeAtMs + graceMs : 0
  }

  get hasLeftChildren(): boolean {
    return (this.#leftCalls?.length ?? 0) > 0
  }

  /**
   * Notes the children that a failed or cancelled run leaves behind: those that have undos, and those that may depend
   * on a step that is undone.
   */
  noteLeftChildren(): void {
    const { writer, clock } = this.#caller
    for (const step of this.#leftCalls ?? []) {
      const arrival = this.live.childOutcomeOf(step)
      const isOwed =
        arrival === undefined
          ? this.undos?.followsOpen(step) === true || this.undos?.followsUndone(step)
          : arrival.hasOpenUndos
      if (isOwed === true && writer.ledger?.get(step.id)?.reason !== 'child')
        writer.note(step.identity, 'child', clock.wallMs())
    }
  }

  /** Notes that the bodies which an interrupted execution may have been running could have taken effect. */
  noteCutOff(): void {
    const nowMs = this.#caller.clock.wallMs()
    const rejected = [...(this.rejected ?? [])].flatMap(([step, success]) => (success === undefined ? step : []))
    for (const step of [...this.live.waiting, ...rejected]) if (dueMsOf(step) <= nowMs) this.live.noteDoubt(step, true)
  }

  /** Whether a retry would keep an effect that a cleanup at this position may have undone. */
  keepsEffectBefore(position: StepPosition): boolean {
    if (this.undos?.hasOpenBefore(position) === true) return true
    return [...this.#firstLasting].some(([branch, number]) => precedes({ branch, number }, position))
  }

  #noteLasting({ branch, number }: StepPosition): void {
    if (number < (this.#firstLasting.get(branch) ?? Infinity)) this.#firstLasting.set(branch, number)
  }

  hasRecordedUndo(id: string): boolean {
    return this.#caller.recorded().hasUndoOf(id)
  }

  /** The `step` of the function, or of one branch of a `step.all` or `step.race`. */
  #stepIn(site: Site): Step {
    const { branch, cleanupDepth } = site
    const depth = branch?.lineage.length ?? 0
    const caller = this.#caller
    const prefix = branch?.prefix ?? ''
    return stepOver({
      onActivity: (activity) => this.plainAwaits.activities.add(activity, branch),
      replayer: caller.run,
      tracker: this.#races,
      run: this.#run,
      ask: (name, request) => this.#ask(prefix + name, request, site),
      signal: () => {
        this.hasSignal = true
        const cancellable = cleanupDepth === depth ? {} : (branch ?? this.#root)
        return signalOf(cancellable, this.#cancelledAround(site)[0]?.cancellation)
      },
      cleanUp: (work, isRepeatable = site.isRepeatable) =>
        withStep(this.#stepIn({ branch, cleanupDepth: depth, isRepeatable }), work),
      log: (...values) => void caller.run.output.print('log', values.map(textOf).join(' '), undefined),
      onRefused: () => this.#expectRejections(),
      askedCount: () => this.askedCount,
      dropUndos: () => this.#askPointOfNoReturn(site),
      patched: (name) => caller.patched(name),
      now: () => Math.floor(isInBody() ? caller.clock.wallMs() : caller.nowMs()),
      mapBodyOf: (name) => caller.thread().mapBodyOf?.(prefix + name),
      openScope: (request) => {
        this.scopes ??= new Scopes(this, () => caller.onChange())
        return this.scopes.open(request, branch, (inner, work) =>
          withStep(this.#stepIn({ ...site, branch: inner }), work),
        )
      },
      drawToken: (lifeMs) => {
        const { clock, crypto = { randomBytes } } = caller.thread()
        return tokenTextOf(this.#run.key, clock.wallMs() + lifeMs, crypto.randomBytes(tokenSecretBytes))
      },
      continueAs: (continuation) => this.onReturned({ continuation }),
      ownTarget: () => this.target,
      exportNameOf: (target) => caller.thread().exportNameOf(target),
      encode: (value, subject) => this.live.values.encodeArguments(value, subject),
    })
  }

  /**
   * The cancelled branches and run that enclose a site, innermost first. `step.cleanup` shields a site from the
   * cancellations outside it.
   */
  #cancelledAround({ branch, cleanupDepth }: Site): Cancellable[] {
    if (branch === undefined && this.#root.cancellation === undefined) return []
    const around: Cancellable[] = [...(branch?.lineage ?? []), this.#root]
    if (cleanupDepth !== undefined) around.length -= cleanupDepth + 1
    return around.filter(({ cancellation }) => cancellation !== undefined)
  }

  /**
   * Handles every call of a step. The step normally becomes pending, with these exceptions:
   *
   * - The function has been abandoned. The promise never settles, so that none of its code runs on.
   * - The code is cancelled, and the step is not in `step.cleanup`. It is rejected with the cancellation, unless an
   *   operator has run it since. A run that began under older rules (`hasPlainCleanups`) may clean up with any step, so
   *   it is rejected only to tell a branch that has not yet seen its cancellation.
   * - The branch's scope has already settled, or the branch asks again for a step that was cancelled. The promise never
   *   settles.
   */
  #ask(name: string, asked: StepRequest, site: Site): Promise<unknown> {
    if (this.isLeft) return never()
    this.effects?.checkStep(name)
    const request = 'target' in asked ? withCarriedValue(asked, this.target, this.#carried) : asked
    const cancelled = this.#cancelledAround(site)[0] ?? this.#cancelledBeforeEnd(name, request, site)
    const cancellation = cancelled?.cancellation
    if (cancelled !== undefined && cancellation !== undefined) {
      if (!this.live.hasPlainCleanups) {
        this.#cancellableOf(site).hasLateSuccess = false
        return this.#skip(name, request, cancelled) ?? this.#refuse(name, cancellation)
      }
      if (mustTellBranch(name, site.branch)) return this.#refuse(name, cancellation)
    }
    const isCleanup = site.cleanupDepth !== undefined && cancellation === undefined
    if (!isCleanup && this.scopes?.admits(site.branch, name) === false) return never()
    const { step, promise } = this.#add(name, request, site)
    if (this.returned === undefined) this.failed.onAsked()
    // A branch that goes on after a withheld result has reacted to its cancellation (see `awaitsWithheld`).
    for (const each of site.branch?.lineage ?? []) if (each.withheld !== undefined) each.hasReacted = true
    this.undos?.onAsked(step, step.isRepeatable)
    this.askedCount++
    this.progress++
    return promise
  }

  /**
   * A run that has ended begins no cleanup by itself, so such a step is treated as skipped, and left to an operator.
   * The code can reach an unrecorded cleanup if it follows a skipped step that an operator has run, or if a skipped
   * step has since been moved into `step.cleanup`.
   */
  #cancelledBeforeEnd(name: string, { type }: StepRequest, site: Site): Cancellable | undefined {
    if (site.cleanupDepth === undefined || !this.#caller.hasEnded()) return undefined
    if (this.#caller.writer.ledger?.skips.isEmpty !== false) return undefined
    const id = idOf({ type, name, occurrence: this.locations.countOf(name) })
    if (this.#caller.recorded().firstOf(id) !== undefined) return undefined
    return this.#cancelledAround({ ...site, cleanupDepth: undefined })[0]
  }

  /**
   * Notes a step of cancelled code as skipped. If an operator has run it since, this returns its result, so that the
   * function goes on to the steps after it.
   */
  #skip(name: string, request: StepRequest, cancelled: Cancellable): Promise<unknown> | undefined {
    const asked = { type: request.type, name, occurrence: this.locations.countOf(name) }
    const identity = this.#needSkipped().add(asked, request, cancelled)
    if (identity === undefined) return undefined
    this.#caller.thread().standIns?.onSkipped?.(identity)
    return this.#requestedResultOf(identity)
  }

  #requestedResultOf(identity: StepIdentity): Promise<unknown> | undefined {
    const value = this.#caller.writer.ledger?.skips.results.get(idOf(identity))
    return value && Promise.try(() => this.#resultOf({ identity }, value))
  }

  #needSkipped(): SkippedSteps {
    return (this.skipped ??= new SkippedSteps(this.#caller.writer))
  }

  /**
   * Rejects a step of cancelled code. After `entriesMax` refusals the step hangs instead, which stops a loop that
   * swallows every error. A lower limit would also stop a long loop that does end, and so lose the cleanup behind it.
   */
  #refuse(name: string, cancellation: Error): Promise<never> {
    if (++this.#refusals === entriesMax) {
      const remark = `The run was left at "${name}", in a loop that kept catching its cancellation: rethrow that error.`
      this.remarks.push(remark)
      if (this.#root.cancellation !== undefined) this.endlessLoop = remark
      this.#caller.onChange()
    }
    if (this.#refusals >= entriesMax) return never()
    this.#expectRejections()
    const refusal = Promise.reject(cancellation)
    // The function may await the step later, or never.
    refusal.catch(() => undefined)
    return refusal
  }

  /**
   * Returns whether the scope of these branches must wait for a replay.
   *
   * A step that succeeds in a cancelled branch first throws the cancellation, since the branch's cleanup may rely on
   * that. Its result is *withheld*. If the branch then takes no further step, a replay gives it the result instead,
   * which the function needs in order to undo the step.
   */
  awaitsWithheld(branches: readonly Branch[]): boolean {
    const steps = branches.flatMap(({ withheld = [], hasReacted }) => (hasReacted ? [] : withheld))
    if (steps.length > 0 && this.#caller.mayReplay()) {
      this.toDeliver = [...(this.toDeliver ?? []), ...steps]
      return true
    }
    for (const step of branches.flatMap(({ withheld = [] }) => withheld.splice(0)))
      this.remarks.push(
        `The ${labelOf(step)} has succeeded, but its cancelled branch did not get the result: give it an undo.`,
      )
    return false
  }

  #needUndos(): Undos {
    return (this.undos ??= new Undos(this.#caller.writer, this))
  }

  #cancellableOf({ branch }: Site): Cancellable {
    return branch ?? this.#root
  }

  /** Cancelled code may not pass a point of no return. It would lose its undos, and then have all its steps rejected. */
  #askPointOfNoReturn(site: Site): Promise<void> {
    const cancellation = this.live.hasPlainCleanups ? undefined : this.#cancelledAround(site)[0]?.cancellation
    if (cancellation !== undefined && this.#cancellableOf(site).hasLateSuccess !== true)
      return this.#refuse('step.pointOfNoReturn', cancellation)
    this.#dropUndos(site.branch)
    return Promise.resolve()
  }

  #dropUndos(branch: Branch | undefined): void {
    if (this.isLeft) return
    this.firstKept = Math.min(this.firstKept, this.#firstEffect)
    this.#noteLasting({ branch: undefined, number: this.#firstEffect })
    this.#needUndos().drop(branch)
    this.#caller.onChange()
  }

  /** Asks for the undo of the latest step that has succeeded in these branches. Returns false if there is none. */
  undoLatestIn(branches: readonly Branch[], from: number, areLosers: boolean): boolean {
    const undoable = this.undos?.nextIn(new Set(branches), from, this.#caller.mayAddSteps())
    if (undoable === undefined) return false
    undoable.scope = branches
    this.undo(undoable, areLosers)
    return true
  }

  undo(undoable: Undoable, isLoser = false): void {
    const { id, identity, branch } = undoable.step
    this.undos?.onUndoing(undoable, this.askedCount, isLoser)
    const { step, promise } = this.#add(undoNameOf(undoable), undoable.request, { branch, cleanupDepth: undoDepth })
    step.location.undoes = id
    promise.catch((error: unknown) => {
      this.undos?.onUndoFailed(undoable)
      this.remarks.push(`The undo of ${labelOf(identity)} has failed: ${messageOf(error)}`)
    })
  }

  /** Asks for an undo or a skipped step on behalf of an operator. */
  askOnRequest(name: string, request: StepRequest, occurrence: number): PendingStep {
    this.#races.onOutcome()
    const { step } = this.#add(name, request, { branch: undefined, cleanupDepth: undoDepth }, occurrence)
    step.location.isRequested = true
    return step
  }

  /** Aborts `step.signal` without a record, for a function that has no steps or gets no more. */
  abortSignal(reason: Error): void {
    signalOf(this.#root, reason)
  }

  /** Abandons the function: its pending steps never settle. */
  leave(): void {
    this.changePhase({ kind: 'left' })
    this.pending.drop([...this.pending.values()])
    this.live.waiting.clear()
  }

  /**
   * Creates the pending step and its promise, and tells the replayer. A step is identified by its type, its name and
   * its *occurrence*, the number of earlier steps with that name.
   */
  #add(
    name: string,
    request: StepRequest,
    { branch, cleanupDepth, isRepeatable }: Site,
    occurrence = this.locations.countOf(name),
  ): { step: PendingStep; promise: Promise<unknown> } {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>()
    const position = { type: request.type, name, occurrence }
    const id = idOf(position)
    // `sharer` is an earlier pending step that awaits the same child.
    const sharer = 'key' in request ? this.#useKey(request.key, request, id) : undefined
    // `repeats` counts the new idempotency keys that retries have given the step.
    const repeats = this.#caller.recorded().repeatsOf(id, request)
    const identity = repeats === undefined ? position : { ...position, repeats }
    const step: PendingStep = {
      id,
      identity,
      number: this.askedCount,
      branch,
      cleanupDepth,
      isRepeatable: request.type === 'step' && (request.repeatable ?? isRepeatable) === true,
      request: this.#caller.thread().intercept?.(identity, request) ?? request,
      tracked: this.#races.onAsked(promise, identity, 'map' in request ? request.map : undefined),
      location: this.locations.locationOf(request.type === 'step' ? request.body : undefined),
      resolve,
      reject(error) {
        // The function may await the step later, or never.
        const { isUsed = false } = step.tracked.input
        void unwatched(() => promise.catch(() => undefined))
        step.tracked.input.isUsed = isUsed
        reject(error)
      },
      needsLength: 0,
      latest: undefined,
      isInherited: false,
      beganAtMs: undefined,
      cancellation: undefined,
      abortedCount: 0,
    }
    if (sharer !== undefined) for (const each of [sharer, step]) each.sharesChild = true
    if (hasUndo(step) && cleanupDepth === undefined) step.location.hasUndo = true
    if (cleanupDepth !== undefined && cleanupDepth !== undoDepth) step.location.isCleanup = true
    if (request.type === 'step' && this.#caller.writer.ledger?.get(id) !== undefined) step.mayHaveEffect = true
    this.pending.set(id, step)
    branch?.lineage.forEach(({ steps }) => steps.add(step))
    this.locations.onAsked(step)
    this.#caller.onAsked(step)
    return { step, promise }
  }

  /** Whether this is a cleanup, and an ordinary step that it may concern has no outcome yet. */
  isOvertaking({ location, branch, number }: PendingStep): boolean {
    if (location.isCleanup !== true) return false
    for (const step of (branch?.steps ?? this.pending).values()) {
      if (step.number >= number) return false
      if (step.cleanupDepth === undefined && hasEffect(step.identity) && !mayHaveLost(step.tracked)) return true
    }
    return false
  }

  /**
   * Refuses the key of a child that this run still awaits, unless the child is shared (`use-existing`). An unshared
   * child reports to only one step, and a second start would discard its outcome. Returns the oldest step that also
   * awaits the child.
   */
  #useKey(key: string, { type, onConflict }: ChildRequest, id: string): PendingStep | undefined {
    const isShared = onConflict === 'use-existing'
    const calls = this.#callsByKey?.get(key)
    const other = calls && this.#oldestPendingOf(calls.ids)
    if (key === this.#run.key || (other !== undefined && !(isShared && calls?.isShared === true)))
      throw new CardumenError(
        'run-exists',
        `The key "${key}" is that of this run, or of a child that it still awaits: choose another.`,
      )
    if (type === 'call') (this.#callsByKey ??= new Map()).set(key, { ids: (calls?.ids ?? new Set()).add(id), isShared })
    return other
  }

  /** Also removes the ids before it, whose steps have ended. */
  #oldestPendingOf(ids: Set<string>): PendingStep | undefined {
    for (const id of ids) {
      const step = this.pending.get(id)
      if (step !== undefined) return step
      ids.delete(id)
    }
    return undefined
  }

  /**
   * Gives the function the outcome of a step: a result, the run's cancellation, or the step's own error. A step is
   * *passed over* if new code has added it to a run that is being cancelled. It does not run, and gets a placeholder.
   */
  settle(step: PendingStep, outcome: Outcome): void {
    this.pending.onDelivered(step, outcome, this.askedCount)
    this.locations.after = step.id
    this.#latestOutcomeAtMs = outcome.atMs
    this.#races.onOutcome(step.tracked)
    if (outcome.isPassedOver === true) return step.resolve(absentResultOf(step.identity))
    if ((step.location.undoes ?? step.location.isRequested) === undefined) this.#note(step, outcome)
    const { standIns } = this.#caller.thread()
    if (isFailure(outcome) || standIns !== undefined) this.#expectRejections()
    if (!isFailure(outcome)) this.#resolve(step, outcome.value, standIns)
    else if (step.cancellation?.isOfRun === true) this.#settleCancelled(step, step.cancellation.error)
    else step.reject(this.#caller.errors.revive(decodeCopy(outcome.abort ?? outcome.value), step.identity))
  }

  /** Rejects a cancelled step, unless it was skipped and an operator has run it since. */
  #settleCancelled(step: PendingStep, cancellation: Error): void {
    const result = this.#requestedResultOf(step.identity)
    if (result === undefined) step.reject(cancellation)
    else step.resolve(result)
  }

  #resolve(step: PendingStep, value: Uint8Array, standIns: StandIns | undefined): void {
    const onIncomplete = (problem: string): unknown =>
      this.remarks.push(`The run continued with an incomplete result. ${problem}`)
    let result: unknown
    try {
      result = this.#resultOf(step, value, onIncomplete)
    } catch (cause) {
      const message = `The result of ${labelOf(step.identity)} cannot be restored: ${messageOf(cause)}`
      this.#expectRejections()
      return step.reject(new CardumenError('cannot-travel', message, { executed: 'yes', cause }))
    }
    step.resolve(standIns === undefined ? result : standIns.resultOf(step, result))
  }

  #resultOf(
    { identity }: Pick<PendingStep, 'identity'>,
    value: Uint8Array,
    onIncomplete?: (problem: string) => unknown,
  ): unknown {
    return identity.type === 'call' ? decodeCopy(value) : this.live.values.resultOf(value, onIncomplete)
  }

  /**
   * Notes what the undos and another attempt must know of an outcome: whether the step has had an effect, and whether
   * it has failed. For a cancelled step, it also notes whether the code gets the cancellation (`wasTold`) or a result
   * that came anyway (`hasLateSuccess`). In the second case, the code does not know yet that it is cancelled.
   */
  #note(step: PendingStep, outcome: Outcome): void {
    const hasResult = outcome.kind === 'done'
    const isAfterReturn = this.returned !== undefined
    const { branch, cancellation } = step
    const cancellable = this.#cancellableOf(step)
    if (cancellation !== undefined && cancellable.cancellation !== undefined) {
      cancellable.hasLateSuccess = !isFailure(outcome)
      cancellable.wasTold = isFailure(outcome)
      if (!isFailure(outcome) && !this.live.hasPlainCleanups)
        this.#needSkipped().onLateSuccess(step.id, encode(this.#caller.errors.recordOf(cancellation.error)))
    }
    this.#noteEffect(step, outcome)
    if (hasResult && branch?.cancellation !== undefined && cancellation !== undefined) {
      if (outcome.isLate === true) branch.hasLateResult = true
      else if (isWithheld(step, outcome)) {
        branch.withheld ??= []
        branch.withheld.push(step.identity)
        this.#caller.thread().standIns?.onWithheld?.(step)
      }
    }
    if (!isFailure(outcome)) return this.failed.onDone(step, this.askedCount, isAfterReturn)
    this.failed.onFailed(step, this.askedCount, {
      isAfterReturn,
      hasResult,
      isResumable: hasResult || outcome.arrival === undefined || outcome.isResumable === true,
      isStraggler: this.pending.isStraggler(step),
    })
  }

  /**
   * Notes two things about a step. First, if it has had an effect, whether that *stays*, because no undo takes it back
   * and no retry repeats it. Second, if it has an undo or is in the ledger, which callback would reverse it: `undo` if
   * there is a result, and `undoUnknown` if there is none.
   * @param outcome - undefined if the step will get none.
   */
  #noteEffect(step: PendingStep, outcome: Outcome | undefined): void {
    const { id, request, identity, number, location } = step
    const { writer } = this.#caller
    const hasResult = outcome?.kind === 'done'
    if (hasResult ? request.type !== 'sleep' : this.#childKeepsResults(step, outcome)) {
      if (hasEffect(identity)) this.#firstEffect = Math.min(this.#firstEffect, number)
      const isTakenBack = hasUndo(step) || this.undos?.isRepeatedByRetry(step) === true
      const stays = !hasResult || !isTakenBack || writer.ledger?.released.has(id) === true
      if (stays) this.firstKept = Math.min(this.firstKept, number)
      if (stays && hasEffect(identity) && location.isCleanup !== true) this.#noteLasting(step)
      this.undos?.setKept(step, true)
    }
    const isListed = writer.ledger?.get(id) !== undefined
    if (!isListed && !(location.hasUndo === true && (hasResult || this.hasRecordedUndo(id)))) return
    const undo = 'undo' in request && location.hasUndo === true ? request.undo : undefined
    this.#needUndos().add(
      { step, askedCount: this.askedCount, atMs: outcome?.atMs ?? Infinity },
      hasResult
        ? undo?.ofResult(() => this.#resultOf(step, outcome.value))
        : undo?.ofUnknown?.(outcome?.stepKey ?? this.live.keyOf(step)),
    )
  }

  /** Whether a retry would keep effects of this call's child. That is assumed for a child that has not ended. */
  #childKeepsResults(step: PendingStep, outcome: Outcome | undefined): boolean {
    if (outcome !== undefined || step.latest?.kind !== 'child') return outcome?.keepsResults === true
    const arrival = this.live.childOutcomeOf(step)
    return arrival?.isFailure !== true || arrival.keepsResults === true
  }

  /** Notes the effects of the steps whose outcomes the function has not got. Call this when they have stopped. */
  noteLeftOvers(): void {
    if (this.#leftCalls !== undefined) return
    // A shared child is never undone by its parents.
    this.#leftCalls = [...this.pending.values()].filter(
      ({ request, latest }) => request.type === 'call' && latest !== undefined && request.onConflict !== 'use-existing',
    )
    this.live.withdrawAnnounced()
    for (const [step, outcome] of this.rejected ?? []) this.#noteEffect(step, outcome)
    for (const step of this.pending.values()) this.#noteEffect(step, undefined)
  }

  /** The bodies whose outcomes the function must still get if it is cancelled now. */
  get awaitedBodies(): AwaitedBodies | undefined {
    if (!this.live.hasPlainCleanups) return 'all'
    return [...this.pending.values()].some(hasUndo) ? 'undoable' : undefined
  }

  /**
   * Cancels the whole run, and returns the steps that are rejected at once. The bodies that `awaits` selects (all, or
   * those with an undo) are only aborted. Their steps stay pending, since such a body may still succeed and need
   * undoing.
   */
  cancel(error: Error, awaits: AwaitedBodies | undefined, children: readonly string[]): readonly PendingStep[] {
    const steps = [...this.pending.values()]
    const isAwaited = (step: PendingStep): boolean =>
      step.request.type === 'step' && (awaits === 'all' || (awaits === 'undoable' && hasUndo(step)))
    const rejected = steps.filter((step) => !isAwaited(step))
    if (!this.live.hasPlainCleanups) this.#notePendingBodies(steps)
    this.pending.drop(rejected)
    this.live.cancel(rejected, error, children)
    this.pending.cancelWith({ error, together: steps.filter(isAwaited), isLoser: false, isOfRun: true })
    this.locations.after = cancellationId
    this.#races.onOutcome()
    this.#expectRejections()
    this.scopes?.onCancelled(steps, undefined, error)
    markCancelled(this.#root, error)
    for (const step of rejected) step.reject(error)
    return rejected
  }

  /**
   * If the run is cancelled between two steps, the second is already pending. It may be a cleanup in a `finally` block.
   */
  #notePendingBodies(steps: readonly PendingStep[]): void {
    for (const step of steps) {
      if (step.request.type !== 'step' || step.cleanupDepth !== undefined || step.mustResume === true) continue
      const hasBegun = !this.live.waiting.has(step) || step.latest !== undefined
      this.#needSkipped().addPending(step.identity, step.request, hasBegun)
    }
  }

  #expectRejections(): void {
    this.#hasCausedRejection = true
    sharedByCopies[interceptRejectionsKey]?.()
  }

  /**
   * Decides what an unhandled rejection between steps means. `foreign`: the run's steps cannot have caused it.
   * `expected`: it can be ignored. An Error: the run should fail with it.
   */
  judgeRejection(reason: unknown): Error | 'foreign' | 'expected' {
    if (!this.#hasCausedRejection) return 'foreign'
    const source = this.#caller.errors.stepThatCaused(reason) ?? (reason as object)
    if (this.#caller.thread().standIns !== undefined || this.pending.cancelled?.has(source) === true) return 'expected'
    const message = `A promise was rejected and not handled: ${messageOf(reason)}`
    return new CardumenError('handler-failed', message, { executed: 'yes', cause: asError(reason) })
  }
}

function never(): Promise<never> {
  return new Promise(() => undefined)
}
