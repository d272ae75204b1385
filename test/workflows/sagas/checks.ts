/**
 * Judges a saga whenever all its runs have ended. The main check: every effect is in force in a run that succeeded, or was
 * undone once, or is named to an operator; and nothing builds on an undone effect.
 *
 * A product that reported every effect and refused every retry would pass that, so the other checks say when it may do neither.
 */
import type { RunDescription, RunSummary, UnchangedRun } from '../../../src/work/run-types.ts'
import { type Effect, isOverdue, type SagaLedger } from './ledger.ts'
import { type Action, flat, hasPart, labelled, type Part, type Saga } from './programs.ts'
import type { SagaResult } from './source.ts'

const restarts = ['crash', 'shutdown', 'deploy', 'restore', 'migrate'] as const

export function hasEnded({ state }: RunSummary): boolean {
  return state === 'done' || state === 'failed' || state === 'cancelled'
}

export class Checks {
  /** The actions so far. */
  readonly taken: Action[] = []
  readonly #saga: Saga
  readonly #ledger: SagaLedger
  /** The effects of the runs that have succeeded, including runs that are gone. */
  readonly #used = new Set<string>()
  readonly #states = new Map<string, RunSummary['state']>()
  readonly #owingKeys = new Set<string>()
  /** A rewritten release has recorded a step, so the first code no longer fits that run. */
  #isRewritten = false

  constructor(saga: Saga, ledger: SagaLedger) {
    this.#saga = saga
    this.#ledger = ledger
  }

  /** Notes what an operator can see of a run. */
  observe(run: RunDescription): void {
    for (const effect of this.#ledger.standing) effect.isNamed ||= names(run, effect)
    this.#ledger.onOwed(run.owedUndos ?? [])
    this.#states.set(run.key, run.state)
    if (run.owedUndos !== undefined) this.#owingKeys.add(run.key)
    if (run.steps.some(({ name }) => name === 'other')) this.#onRewritten(run)
    if (run.state === 'done' && run.movedFrom === undefined) this.onSuccess(run.key, run.result as SagaResult)
  }

  onSuccess(runKey: string, { seen }: SagaResult): void {
    if (!isChild(runKey)) for (const key of seen) this.#used.add(key)
    // A function that swallows an error also drops the results that came with it.
    const swallowers = labelled(this.#saga.program).filter(([, { kind }]) => kind === 'swallow')
    for (const effect of this.#ledger.standing) {
      if (effect.undo !== undefined || (isChild(runKey) && !effect.runKey.startsWith(runKey))) continue
      effect.mayStay ||= swallowers.some(([label]) => effect.label.startsWith(label))
    }
  }

  judge(runs: readonly RunDescription[]): void {
    for (const run of runs) {
      this.observe(run)
      this.#judgeRun(run)
    }
    this.#ledger.expectStanding([...this.#used], 'a run that has succeeded')
    if (!runs.every(hasEnded)) return
    for (const use of this.#ledger.lateUses) {
      const isReported = use.split(/[/@]/).some((name) => this.#ledger.reportedCalls.has(name))
      this.#ledger.expect(
        isReported && hasPart(this.#saga, 'Promise.all', 'swallow'),
        'nothing builds on an undone effect',
        use,
      )
    }
    for (const effect of this.#owed) {
      const claim = effect.isNamed === true ? 'an owed undo stays in view' : 'an effect is in force, undone or reported'
      // Several runs may owe a step of this name, and one report does not cover the others.
      const count = this.#owed.filter(({ label }) => label === effect.label).length
      this.#ledger.expect(runs.filter((run) => names(run, effect)).length >= count, claim, effect.key)
      // A success is not handed to older code, so an operator asks for the undo that its own release has lacked.
      const isLeftBySuccess = this.#hasEdit && runs.some((run) => run.state === 'done' && names(run, effect))
      // A retry that stops at a stale step undoes nothing, so that `force` can go on from there.
      const isLeftByRetry = runs.some((run) => run.failure?.includes('would keep') === true && names(run, effect))
      this.#ledger.expect(
        isOverdue(effect) || isLeftByRetry || isLeftBySuccess || !this.#canBeUndone(effect),
        'an undo that can run does run',
        effect.key,
      )
    }
  }

  isStoppedByEdit(run: RunSummary): boolean {
    return this.#hasEdit && !hasEnded(run) && run.problem !== undefined
  }

  onRetryRefused({ key, steps, messages }: RunDescription, { reason, message }: UnchangedRun): void {
    if (reason !== 'cleaned-up' && reason !== 'child-cleaned-up') return
    const ledger = this.#ledger
    ledger.expect(/".+"/.test(message), 'a refusal names its step', message)
    const named = /If step ".*?(s\d+)[.\d]*" is safe to repeat/.exec(message)?.[1]
    const part = labelled(this.#saga.program).find(([label]) => label === named)?.[1]
    ledger.expect(part?.repeatable !== 'always' || part.kind === 'rental', 'a repeatable step stops no retry', message)
    const removed = /"(.+)" has been removed/.exec(message)?.[1]
    if (removed !== undefined) return ledger.expect(this.#mayHaveUndone(removed), 'a safe retry is accepted', message)
    const undone = ledger.effects.filter(({ undo }) => undo !== undefined)
    const answers = steps.filter(({ type, state }) => state === 'done' && (type === 'receive' || type === 'call'))
    const answersAtMs = [...answers.map(({ atMs }) => atMs), ...messages.map(({ sentAtMs }) => sentAtMs)]
    const followed = /the undone step "(.+?)"/.exec(message)?.[1]
    const hasKeptAny = answersAtMs.length + ledger.standing.length > 0
    const mayBeUnsafe =
      (hasKeptAny && ledger.undoneInVain.some((undoneKey) => undoneKey.split(/[/@]/).includes(followed ?? ''))) ||
      answersAtMs.some((atMs) => undone.some(({ begunAtMs }) => begunAtMs <= atMs)) ||
      // A child may have taken the message, or an undone call may have had no effect that the ledger knows.
      (ledger.hasSentMessage && hasPart(this.#saga, 'child') && message.includes('the undone step')) ||
      this.#hasEdit ||
      (message.includes('ignored its signal') && flat(this.#saga.program).some(isOverdue)) ||
      // An operator who waives an undo may have done it by hand.
      this.#hasTaken('fork', 'waiveUndos') ||
      (message.includes('may have taken effect') && (ledger.hasAbortedBody || ledger.interruptions > 0)) ||
      (this.#hasTaken('force') && (message.includes('interrupted') || hasPart(this.#saga, 'child'))) ||
      // A parent judges a child by what it knew when it ended itself.
      ledger.reportedCalls.size > 0 ||
      // It cannot tell that a child has succeeded without any effect, nor resume one that has failed by itself.
      steps.some(
        ({ type, name }) =>
          type === 'call' && message.includes(`keep step "${name}"`) && this.#states.get(`${key}/${name}`) === 'done',
      ) ||
      this.#states.get(/child "(.+)" cannot continue/.exec(message)?.[1] ?? '') === 'failed' ||
      undone.some(({ isNamed, runKey }) => isNamed === true && isChild(runKey)) ||
      (this.#hasOtherCleanups && !this.#hasHarmlessCleanups) ||
      hasPart(this.#saga, 'step.race') ||
      ledger.standing.some((effect) => effect.undo !== undefined || ledger.mayBeVoid(effect))
    ledger.expect(mayBeUnsafe, 'a safe retry is accepted', message)
  }

  onWaived(run: RunDescription): void {
    for (const effect of this.#ledger.standing) effect.isWaived ||= names(run, effect)
  }

  /** Called when an operator has fixed the other system, deployed the first code again and repeated all owed undos. */
  judgeRepair(runs: readonly RunDescription[]): void {
    for (const effect of this.#owed)
      this.#ledger.expect(effect.undo === undefined, 'an operator can repeat an undo', effect.key)
    if (this.#isRewritten) return
    for (const { key, owedUndos = [] } of runs)
      for (const { reason, message } of owedUndos) {
        const hasLostChild =
          reason === 'child' && (this.#saga.expires === true || this.#hasTaken('delete', 'deleteChildren'))
        const needsWaiver = reason === 'unknown' || reason === 'continued' || reason === 'skipped' || hasLostChild
        this.#ledger.expect(needsWaiver, 'an operator can repeat an undo', `${key}: ${message}`)
      }
  }

  get #owed(): Effect[] {
    return this.#ledger.standing.filter(
      ({ key, hasUndo, mayStay, isWaived }) =>
        hasUndo === true && !this.#used.has(key) && mayStay !== true && isWaived !== true,
    )
  }

  get #hasEdit(): boolean {
    return this.taken.some(({ edit }) => edit !== undefined)
  }

  get #hasOtherCleanups(): boolean {
    const saga = this.#saga
    return hasPart(saga, 'cleanup', 'rental') || (saga.isDeclared !== true && hasPart(saga, 'alert', 'swallow'))
  }

  /** Whether each cleanup ends before the run fails, and follows only steps that have an undo. */
  get #hasHarmlessCleanups(): boolean {
    const { program, options = {} } = this.#saga
    const isHarmless = ({ kind, hasUndo, fails, losesAnswer, timeoutMs }: Part): boolean =>
      kind === 'cleanup' || (kind === 'step' && hasUndo === true && (fails ?? losesAnswer ?? timeoutMs) === undefined)
    const isUndisturbed = Object.keys(options).length === 0 && this.taken.every(({ afterMs }) => afterMs === undefined)
    return isUndisturbed && program.at(-1)?.kind === 'step' && flat(program.slice(0, -1)).every(isHarmless)
  }

  /** Rewritten code does not return the results that its run has kept. */
  #onRewritten({ state, steps }: RunDescription): void {
    this.#isRewritten = true
    if (state !== 'done') return
    // The description still lists a repeatable step whose record a retry has dropped.
    const parts = new Map(labelled(this.#saga.program))
    const isDropped = (effect: Effect): boolean =>
      parts.get(effect.label.replace(/\.\d+$/, ''))?.repeatable !== undefined && this.#ledger.mayBeVoid(effect)
    for (const effect of this.#ledger.standing.filter((each) => !isDropped(each)))
      if ((effect.undo ?? effect.role) === undefined && steps.some(({ result }) => result === effect.key))
        this.#used.add(effect.key)
  }

  /** Whether this run or a descendant has begun an undo, or has left one to an operator. */
  #mayHaveUndone(runKey: string): boolean {
    return [...this.#ledger.undoingKeys, ...this.#owingKeys].some((key) => `${key}/`.startsWith(`${runKey}/`))
  }

  #hasTaken(...kinds: Action['kind'][]): boolean {
    return this.taken.some(({ kind }) => kinds.includes(kind))
  }

  #canBeUndone({ undo, isAnswered, runKey, heedsSignal, hasUndoUnknown, losesAnswer, label }: Effect): boolean {
    if (labelled(this.#saga.program).some(([name, { kind }]) => kind === 'continueAs' && label < name)) return false
    // The journal does not say that a step has an `undoUnknown`, so the run seeks no other release for it.
    if (this.#hasEdit && isAnswered !== true) return false
    const mayLackCode = this.#isRewritten || (this.#hasEdit && this.#hasTaken(...restarts))
    const mayBeUnknown = isAnswered !== true && heedsSignal === true && hasUndoUnknown !== true && losesAnswer !== true
    return undo === undefined && !mayLackCode && !mayBeUnknown && !isChild(runKey) && !this.#hasTaken('force')
  }

  #judgeRun(run: RunDescription): void {
    const ledger = this.#ledger
    const { key, state, problem, failure } = run
    const summary = [`${key} is ${state}`, failure, problem].filter((text) => text !== undefined).join(' | ')
    if (!ledger.history.includes(summary)) ledger.history.push(summary)
    const mayWait = hasPart(this.#saga, 'fetch') && state === 'waiting' && problem !== undefined
    ledger.expect(hasEnded(run) || mayWait, 'no run hangs in silence', summary)
    if (!hasEnded(run)) return
    const isHeard = ledger.alertedKeys.has(key) || ledger.alertedKeys.has(run.movedFrom ?? key)
    const mayBeLost = this.#hasTaken(...restarts)
    ledger.expect(run.owedUndos === undefined || isHeard || mayBeLost, 'the hook hears of an owed undo', summary)
    const late = ledger.lateLabels.get(key)?.splice(0) ?? []
    // After a swallowed cancellation, a retry may call a child with other arguments than it has.
    if (
      this.#hasEdit ||
      (hasPart(this.#saga, 'swallow') && this.#hasTaken('retry') && summary.includes('has that key'))
    )
      return
    const isPlanned = failure === undefined || /503|timed-out|cancel|deadline|\d ms/.test(failure)
    ledger.expect(isPlanned && !summary.includes('could not clean up'), 'unchanged code fits its records', summary)
    ledger.expect(
      state === 'done' || run.parent !== undefined || !this.#mustSucceed,
      'a run gets its attempts',
      summary,
    )
    const hasSkipped =
      problem?.includes('A cancellation skipped') === true &&
      !this.#hasTaken('waiveUndos') &&
      run.owingChild === undefined
    const isOwed = run.owedUndos?.[0]?.reason === 'skipped'
    ledger.expect(!hasSkipped || isOwed || hasPart(this.#saga, 'continueAs'), 'a skipped step is owed', summary)
    ledger.expect(late.length === 0, 'a stop stays a stop', `${late.join()} began, and ${summary}`)
  }

  /** Whether a run has more attempts than failures, and nothing that may cost it the rest. */
  get #mustSucceed(): boolean {
    const { attempts = 1, ...limits } = this.#saga.options ?? {}
    const parts = flat(this.#saga.program)
    if (
      Object.keys(limits).length > 0 ||
      this.#hasTaken('cancel', 'cancelChild', 'force', 'restart', 'replace', 'fork')
    )
      return false
    if (
      parts.some(
        ({ fails, losesAnswer, timeoutMs }) => fails === 'always' || losesAnswer === true || timeoutMs !== undefined,
      )
    )
      return false
    // A child that fails by itself has used its own attempts.
    if (parts.some(({ kind, inner = [] }) => kind === 'child' && flat(inner).some(({ fails }) => fails !== undefined)))
      return false
    const failures = parts.filter(({ fails }) => fails === 'once').length
    const mayUndo =
      this.#hasOtherCleanups ||
      parts.some(({ kind, inner = [] }) => kind.startsWith('step.') && flat(inner).some(({ hasUndo }) => hasUndo))
    return failures === 0 || (failures < attempts && !mayUndo)
  }
}

/** Whether the run lists the effect's step among its owed undos, or the call of a child that contains the step. */
function names({ owedUndos = [] }: RunSummary, { label }: Effect): boolean {
  // Without the names of its branches, a step's name is its label.
  return owedUndos.some(
    ({ step, reason }) => reason !== 'skipped' && label.startsWith(step.slice(step.lastIndexOf('s'))),
  )
}

function isChild(runKey: string): boolean {
  return runKey.includes('/')
}
