/**
 * A *rehearsal* is a trial replay: it calls a run's function a second time against its journal, and executes no step.
 * It shows what the function would do, without any effect.
 *
 * The main use is to check that changed code still reaches all the records of a run. The run does that before the new
 * code may execute a step, and `cardumen work check` does it before a deployment. The replayer also rehearses with
 * altered journals, for example to learn whether a step depends on an earlier failure.
 *
 * The function cannot get past a new step without a result, and a renamed step looks like a new one until the function
 * ends. So new steps get invented results, called *stand-ins*. Several kinds are tried, and the journal fits if any of
 * them leads to all its records.
 */
import { decode, encode } from '../../../base/codec/codec.ts'
import { messageOf } from '../../../base/thrown.ts'
import type { Clock } from '../../../platform/clock.ts'
import type { Entry, ReplayEnd, RunHistory, StepIdentity } from '../../model/journal.ts'
import { idOf } from '../../journal/entries.ts'
import { sinceRetry } from '../../journal/retried-records.ts'
import type { Outcome, PendingStep } from '../live-steps.ts'
import type { Doubt } from '../cancellation/skipped-steps.ts'
import { labelOf } from '../step-requests.ts'

/** Why a run would not continue with other code. */
export interface Incompatibility {
  /**
   * `unsure`: it depends on what a new step returns. `owes`: it continues, but a cancellation would skip a step in `catch`.
   * `late`: it continues, and executes an added step whose place it has passed.
   */
  readonly verdict: 'stops' | 'fails' | 'unsure' | 'owes' | 'late'
  readonly problem: string
  /** With `owes`: this run is an older one, and would still execute the step. */
  readonly isOnlyForNewRuns?: true
  /** With `late` or `owes`: the names of the first steps that it would execute late. */
  readonly lateSteps?: readonly string[]
}

/** How a function gets through the records of a run. */
export interface Fit {
  /** The steps without a recorded outcome that it has asked for, by their ids. */
  readonly newSteps: ReadonlyMap<string, StepIdentity>
  /** Those that it has waited for before it came to its last record. */
  readonly stepsAhead: readonly StepIdentity[]
}

/** What a replayer calls in a rehearsal, instead of executing steps. */
export interface StandIns {
  /** Nothing more can be replayed. Returns the steps that are to end now. */
  onStandstill(waiting: readonly PendingStep[], isComplete: boolean): readonly PendingStep[]
  resultOf(step: PendingStep, recorded: unknown): unknown
  /** The step has succeeded, and throws the cancellation of its branch instead. */
  onWithheld?(step: PendingStep): void
  /** The function has asked for this step after it had got a cancellation. */
  onSkipped?(step: StepIdentity): void
  /** The function has asked for these steps before it knew of a cancellation. */
  onDoubts?(doubts: readonly Doubt[]): void
  onEnd(end: Replay['end']): void
}

/** What a rehearsal needs: the history of one run, and a way to call its function. */
export interface Stage {
  readonly history: Pick<
    RunHistory,
    'key' | 'input' | 'journal' | 'attempt' | 'attempts' | 'startedAtMs' | 'wasCutOff' | 'code' | 'hasPlainCleanups'
  >
  readonly clock: Clock
  /** Calls the function under a new replayer, which reports in a later turn. */
  readonly begin: (history: RunHistory, standIns: StandIns) => { close(): void }
}

interface Replay extends Fit {
  /**
   * `complete`: the function has asked for all records. `stuck`: it awaits something else, or asks for endless new
   * steps.
   */
  readonly end: ReplayEnd | 'complete' | 'stuck' | { readonly kind: 'threw early'; readonly message: string }
  readonly firstStandIn: StepIdentity | undefined
  readonly withheld: readonly PendingStep[]
  readonly skipped: readonly StepIdentity[]
  readonly doubts: readonly Doubt[]
}

const rehearsalMsMax = 10_000
const newStepsMax = 20_000
const usesOfStandInMax = 1_000_000

/** The rehearsals of one execution. They run in the asynchronous context in which this is created. */
export class Rehearsals {
  isUnderWay = false
  #verdict: ReadonlySet<string> | Incompatibility | undefined
  #isIndependent: boolean | undefined
  /** The answers of `endsBranch`, by the id of the step. */
  readonly #endsBranch = new Map<string, boolean>()
  #hasCleanup: boolean | undefined
  #next = Promise.withResolvers<(stage: Stage) => Promise<unknown>>()

  /** @param onEnd - a rehearsal has ended, so its question now has an answer. */
  constructor(stageOf: () => Stage, onEnd: () => void) {
    const serve = async (): Promise<never> => {
      for (;;) {
        const work = await this.#next.promise
        this.#next = Promise.withResolvers()
        await work(stageOf())
        this.isUnderWay = false
        onEnd()
      }
    }
    void serve()
  }

  /** Whether these new steps lead to all records. False while a rehearsal finds that out. */
  allows(steps: readonly PendingStep[]): boolean | Incompatibility {
    const verdict = this.#verdict
    if (verdict !== undefined && 'problem' in verdict) return verdict
    if (steps.every(({ id }) => verdict?.has(id))) return true
    this.#begin(async (stage) => {
      const found = await rehearse(stage)
      this.#verdict = 'problem' in found ? found : new Set([...found.newSteps.keys(), ...steps.map(({ id }) => id)])
    })
    return false
  }

  /** Undefined while a rehearsal finds that out. */
  isIndependentOf(steps: readonly StepIdentity[]): boolean | undefined {
    if (this.#isIndependent === undefined)
      this.#begin(async (stage) => (this.#isIndependent = await isIndependentOf(steps, stage)))
    return this.#isIndependent
  }

  /**
   * Whether the step's branch would end without another step if it got these outcomes next. Undefined while a rehearsal finds
   * that out.
   */
  endsBranch({ id }: PendingStep, outcomes: readonly Outcome[]): boolean | undefined {
    if (this.#endsBranch.has(id)) return this.#endsBranch.get(id)
    this.#begin(async (stage) => {
      const { journal, code } = stage.history
      const { withheld } = await replayWith(stage, { journal: [...journal, ...outcomes], code }, undefined)
      for (const outcome of outcomes) this.#endsBranch.set(idOf(outcome), false)
      for (const step of withheld)
        this.#endsBranch.set(step.id, step.branch?.hasEnded === true && !step.branch.hasReacted)
    })
    return undefined
  }

  /** Whether a cancelled function would clean up after these bodies, however they end. Undefined while a rehearsal finds that out. */
  hasCleanupAfter(bodies: readonly StepIdentity[], cancellation: Error): boolean | undefined {
    if (this.#hasCleanup === undefined)
      this.#begin(async (stage) => (this.#hasCleanup = await hasCleanupAfter(bodies, cancellation, stage)))
    return this.#hasCleanup
  }

  /** Calls `onAnswer` when a rehearsal has found the answer of `reactionsAmong`. */
  findReactions(doubts: readonly Doubt[], onAnswer: (reactions: readonly Doubt[]) => void): void {
    this.#begin(async (stage) => onAnswer(await reactionsAmong(doubts, stage)))
  }

  #begin(work: (stage: Stage) => Promise<unknown>): void {
    this.isUnderWay = true
    this.#next.resolve(work)
  }
}

/** Resolves to the new steps through which the function reaches all its records, or to why it does not. */
export async function rehearse(stage: Stage): Promise<Fit | Incompatibility> {
  const { key, journal, code: relation } = stage.history
  // Replay as if the code had changed, since a replay of the same or of older code refuses new steps.
  const code = relation === 'same' || relation === 'unknown' ? 'unknown' : 'changed'
  const found: Incompatibility[] = []
  for (const value of [undefined, true, 1, anything()]) {
    const replay = await replayWith(stage, { journal, code }, { value })
    const incompatibility = incompatibilityOf(replay, key, journal)
    if (incompatibility === undefined) return replay
    found.push(incompatibility)
    if (replay.firstStandIn === undefined) break
  }
  return found.find(({ verdict }) => verdict === 'stops') ?? (found[0] as Incompatibility)
}

/**
 * The added steps that the run would execute although it has already passed their place. A cancelled run skips them.
 * @param isAsleep - the earlier code had no step left to begin, so a step beside its waits is added too.
 */
export function lateStepsOf(
  { newSteps, stepsAhead }: Fit,
  journal: readonly Entry[],
  isAsleep: boolean,
): StepIdentity[] {
  if (sinceRetry(journal).some(({ kind }) => kind === 'cancelled')) return []
  // The cleanup of a branch begins only when its cancelled child has ended.
  const hasBegunAll = isAsleep && !journal.some((entry) => 'cancels' in entry)
  const recorded = new Set(journal.flatMap((entry) => ('type' in entry ? idOf(entry) : [])))
  return (hasBegunAll ? [...newSteps.values()] : stepsAhead).filter((step) => !recorded.has(idOf(step)))
}

/** The steps that a new run would owe if it were cancelled after these records. */
export async function stepsSkippedByCancellation(stage: Stage): Promise<readonly StepIdentity[]> {
  const { history, clock } = stage
  const isCancelled = sinceRetry(history.journal).some(({ kind }) => kind === 'cancelled')
  const journal = isCancelled ? history.journal : [...history.journal, cancellationAt(clock.wallMs())]
  const asNew = { ...stage, history: { ...history, journal, hasPlainCleanups: false } }
  const { skipped, doubts } = await replayWith(asNew, { journal, code: 'changed' }, undefined)
  return [...(await reactionsAmong(doubts, asNew)).map(({ step }) => step), ...skipped]
}

/** An entry for a cancellation that rejects all pending steps at once. */
function cancellationAt(atMs: number): Entry {
  return { kind: 'cancelled', atMs, reason: 'cancelled', children: [] }
}

/**
 * The steps that the function would also ask for if its last outcome had been the cancellation. A step in `finally` is one,
 * and the ordinary next step is not.
 */
async function reactionsAmong(doubts: readonly Doubt[], stage: Stage): Promise<readonly Doubt[]> {
  const reactions = new Set<Doubt>()
  for (const [lateSuccesses, group] of Map.groupBy(doubts, (doubt) => doubt.lateSuccesses)) {
    const real = stage.history.journal
    const journal = lateSuccesses === undefined ? cancelledOneOutcomeEarlier(real) : withFailures(real, lateSuccesses)
    if (journal === undefined) continue
    const { skipped } = await replayWith(stage, { journal, code: 'changed' }, undefined)
    const ids = new Set(skipped.map(idOf))
    for (const doubt of group) if (ids.has(idOf(doubt.step))) reactions.add(doubt)
  }
  return [...reactions]
}

/** Undefined if no outcome precedes the cancellation. */
function cancelledOneOutcomeEarlier(journal: readonly Entry[]): readonly Entry[] | undefined {
  const cancelledAt = journal.findLastIndex(({ kind }) => kind === 'cancelled')
  const index = journal.findLastIndex(
    (entry, at) => at < cancelledAt && (entry.kind === 'done' || entry.kind === 'failed') && !('undoes' in entry),
  )
  // A retry may have dropped earlier outcomes, so its entry must stay.
  if (index < journal.length - sinceRetry(journal).length) return undefined
  return [...journal.slice(0, index), cancellationAt((journal[index] as Entry).atMs)]
}

/** Replaces the latest success of each of these steps. */
function withFailures(journal: readonly Entry[], errors: ReadonlyMap<string, Uint8Array>): readonly Entry[] {
  const left = new Map(errors)
  const replace = (entry: Entry): Entry => {
    const value = entry.kind === 'done' ? left.get(idOf(entry)) : undefined
    if (entry.kind !== 'done' || value === undefined) return entry
    left.delete(idOf(entry))
    return { ...entry, kind: 'failed', value }
  }
  return journal.toReversed().map(replace).toReversed()
}

async function hasCleanupAfter(bodies: readonly StepIdentity[], cancellation: Error, stage: Stage): Promise<boolean> {
  const atMs = stage.clock.wallMs()
  for (const kind of ['failed', 'done'] as const) {
    const value = encode(kind === 'failed' ? cancellation : undefined)
    const journal = [...stage.history.journal, ...bodies.map((step) => ({ kind, ...step, atMs, attempt: 1, value }))]
    const standIn = { value: anything(), ofRecords: new Set(bodies.map(idOf)) }
    const { end, newSteps, skipped } = await replayWith(stage, { journal, code: 'changed' }, standIn)
    if (end === 'stuck' || newSteps.size + skipped.length > 0) return true
  }
  return false
}

/** Whether the function asks for all its other records while these steps are still under way. */
async function isIndependentOf(steps: readonly StepIdentity[], stage: Stage): Promise<boolean> {
  const ids = new Set(steps.map(idOf))
  const isWithheld = (entry: Entry): boolean =>
    (entry.kind === 'done' || entry.kind === 'failed') && ids.has(idOf(entry))
  const first = stage.history.journal.findIndex(isWithheld)
  const journal = stage.history.journal.filter(
    (entry, index) => !isWithheld(entry) && !(index > first && 'undoes' in entry),
  )
  return (await replayWith(stage, { journal, code: 'same' }, undefined)).end === 'complete'
}

/** A recorded wait that is under way comes after all records, unless changed code has inserted it. Older entries do not say. */
function mayPrecedeRecords({ request, latest }: PendingStep): boolean {
  return request.type === 'step' || latest?.after === undefined || latest.isInserted === true
}

function replayWith(
  stage: Stage,
  records: Pick<RunHistory, 'journal' | 'code'>,
  standIn: { readonly value: unknown; readonly ofRecords?: ReadonlySet<string> } | undefined,
): Promise<Replay> {
  const { promise, resolve } = Promise.withResolvers<Replay>()
  const { key, input, attempt, attempts, startedAtMs, wasCutOff, hasPlainCleanups } = stage.history
  const newSteps = new Map<string, StepIdentity>()
  const stepsAhead: StepIdentity[] = []
  const withheld: PendingStep[] = []
  const skipped: StepIdentity[] = []
  const doubts: Doubt[] = []
  let firstStandIn: StepIdentity | undefined
  const finish = (end: Replay['end']): void => {
    cancelTimer()
    replayer.close()
    resolve({ end, newSteps, stepsAhead, firstStandIn, withheld, skipped, doubts })
  }
  const cancelTimer = stage.clock.after(rehearsalMsMax, () => finish('stuck'))
  const history = {
    key,
    input,
    attempt,
    attempts,
    startedAtMs,
    wasCutOff,
    hasPlainCleanups,
    ...records,
    inbox: [],
    valueBytesMax: Infinity,
  }
  const replayer = stage.begin(history, {
    onStandstill(waiting, isComplete) {
      const steps = waiting.filter(mayPrecedeRecords)
      for (const { id, identity } of steps) {
        if (!isComplete && !newSteps.has(id)) stepsAhead.push(identity)
        newSteps.set(id, identity)
      }
      if (!isComplete && standIn !== undefined && newSteps.size <= newStepsMax) return steps
      finish(isComplete ? 'complete' : 'stuck')
      return []
    },
    resultOf({ id, identity, request }, result) {
      if (!newSteps.has(id) && standIn?.ofRecords?.has(id) !== true) return result
      firstStandIn ??= identity
      return request.type === 'step' && request.drawToken !== undefined ? request.drawToken() : standIn?.value
    },
    onWithheld: (step) => withheld.push(step),
    onSkipped: (step) => skipped.push(step),
    onDoubts(more) {
      for (const doubt of more) doubts.push(doubt)
    },
    onEnd: finish,
  })
  return promise
}

/**
 * A stand-in that has every field and method, and is empty as a list or a text. It throws after many uses, to end a
 * loop.
 */
function anything(): unknown {
  let uses = 0
  const proxy: unknown = new Proxy(() => undefined, {
    get(_, key) {
      if (++uses > usesOfStandInMax) throw new RangeError('The function loops over the result of a new step.')
      if (key === Symbol.iterator) return () => [].values()
      if (key === Symbol.toPrimitive) return () => ''
      return key === 'then' || typeof key === 'symbol' ? undefined : proxy
    },
    apply: () => proxy,
  })
  return proxy
}

function incompatibilityOf(replay: Replay, key: string, journal: readonly Entry[]): Incompatibility | undefined {
  const { end, firstStandIn } = replay
  const label = firstStandIn && labelOf(firstStandIn)
  const problem = `The run "${key}" may not ask for all its records: that depends on what ${label ?? 'a step that is in progress'} returns. Put the change behind step.patched.`
  if (end === 'complete') return undefined
  if (end === 'stuck') return { verdict: 'unsure', problem }
  if (end.kind === 'stopped' || end.kind === 'threw early') {
    if (label === undefined) return { verdict: 'stops', problem: end.message }
    if (end.kind === 'threw early') return { verdict: 'unsure', problem }
    const method = `This was found with stand-ins for the result of the new ${label}.`
    return { verdict: 'stops', problem: `${end.message} ${method}` }
  }
  if (end.kind !== 'failed' || label !== undefined) return undefined
  const last = journal.at(-1)?.kind
  // The old code was failing too, or about to.
  const isEnding = last === 'failed' || last === 'threw' || journal.some(({ kind }) => kind === 'cancelled')
  return isEnding ? undefined : { verdict: 'fails', problem: messageOf(decode(end.value)) }
}
