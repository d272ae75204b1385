/** The outside world of a saga. It executes bodies and undos, and notes each broken rule. The result of a body is its key. */
import { sleep } from '../../../src/kernel/sleep.ts'
import { step } from '../../../src/work/node/imported-step.ts'
import type { Clock } from '../../../src/platform/clock.ts'
import type { StepContext } from '../../../src/work/replay/step.ts'
import type { OwedUndo } from '../../../src/work/run-types.ts'
import type { Violation } from '../../../src/simulator/scenario.ts'
import { type Body, overdueBody } from './programs.ts'
import { type SagaResult, sleepMs } from './source.ts'

export interface Act extends Body {
  readonly role?: 'alert' | 'cleanup'
}

export interface Effect extends Act {
  readonly label: string
  readonly key: string
  readonly runKey: string
  readonly runStartedAtMs: number
  /** The keys of the effects that it builds on. */
  readonly uses: readonly string[]
  readonly begunAtMs: number
  readonly interruptions: number
  /** Its body has returned. */
  isAnswered?: boolean
  undo?: { readonly key: string; readonly interruptions: number; state: 'begun' | 'failed' | 'done' }
  /** The number of retries before a cleanup released it. */
  releasedAfter?: number
  /** The run that has released it, and the forks that were made of that run afterwards. */
  releasedFor?: string[]
  /** The program has asked to drop its undo. */
  mayStay?: boolean
  /** The program has passed a point of no return with it. */
  mustStay?: boolean
  /** An operator has been told of it. */
  isNamed?: boolean
  isWaived?: boolean
}

/** A run's request for a message. The message answers the effects in `seen`, as a payment answers an invoice. */
export interface Question {
  readonly runKey: string
  readonly runStartedAtMs: number
  readonly name: string
  readonly seen: readonly string[]
}

const undoMs = 400

export class SagaLedger {
  readonly violations: Violation[] = []
  readonly history: string[] = []
  readonly questions: Question[] = []
  /** The runs that `onUndoOwed` was called for. */
  readonly alertedKeys = new Set<string>()
  /** The runs that have begun an undo. */
  readonly undoingKeys = new Set<string>()
  /** The keys of the steps and children whose undo has found no effect. Their run cannot know that. */
  readonly undoneInVain: string[] = []
  /** For each run that is cancelled, the ordinary steps that it has begun since. */
  readonly lateLabels = new Map<string, string[]>()
  /** Counts the events that may cost a body its record: crashes, shutdowns and forced cancellations. */
  interruptions = 0
  retries = 0
  hasSentMessage = false
  /** A body was aborted through its signal, so its run cannot know whether it has taken effect. */
  hasAbortedBody = false
  /** The names of the calls whose children were named to an operator. */
  readonly reportedCalls = new Set<string>()
  /** The labels of the steps that were named to an operator. */
  readonly reportedSteps = new Set<string>()
  /** The uses of undone effects by children. A failed `Promise.all` may leave such a child running, if it is reported. */
  readonly lateUses: string[] = []
  /** An operator has fixed what made the undos fail. */
  isRepaired = false
  readonly #effects = new Map<string, Effect>()
  readonly #failedLabels = new Set<string>()

  get effects(): Effect[] {
    return [...this.#effects.values()]
  }

  /** The effects that have not been undone. */
  get standing(): Effect[] {
    return this.effects.filter(({ undo }) => undo?.state !== 'done')
  }

  expect(holds: boolean, claim: string, text: string): void {
    if (holds) return
    if (this.violations.length === 0) this.history.push('THE RULE IS BROKEN HERE')
    this.violations.push({ claim, text })
  }

  async act(clock: Clock, context: StepContext, label: string, seen: readonly string[], act: Act): Promise<string> {
    const { key } = context
    const effect: Effect = {
      ...act,
      label,
      key,
      runKey: step.run.key,
      runStartedAtMs: step.run.startedAtMs,
      uses: [...seen],
      begunAtMs: clock.wallMs(),
      interruptions: this.interruptions,
    }
    this.#onBegin(effect)
    const known = this.#effects.get(key)
    if (known !== undefined) return this.#answerAgain(known)
    const signal = act.heedsSignal === true ? context.signal : undefined
    signal?.addEventListener('abort', () => (this.hasAbortedBody = true))
    if (act.durationMs !== undefined) await sleep(clock, act.durationMs, signal)
    this.#failIfDue(label, act.fails)
    this.history.push(`${label} takes effect`)
    if (!isOverdue(act)) this.expectStanding(effect.uses, key)
    this.#effects.set(key, effect)
    if (act.answerMs !== undefined) await sleep(clock, act.answerMs, signal)
    if (act.losesAnswer === true && act.hasUndo === true) throw new Error('A proxy has answered 503.')
    effect.isAnswered = true
    return key
  }

  async undo(clock: Clock, result: string, { key }: StepContext): Promise<void> {
    this.history.push(`the undo of ${result} begins as ${key}`)
    this.undoingKeys.add(step.run.key)
    const effect = this.#effects.get(result)
    if (effect === undefined) return this.expect(false, 'an undo gets its result', result)
    this.#onUndoBegin(effect, key)
    if (effect.undo?.state === 'done') return
    effect.undo = { key, interruptions: this.interruptions, state: 'failed' }
    if (!this.isRepaired) this.#failIfDue(`the undo of ${effect.label}`, effect.undoFails)
    effect.undo.state = 'begun'
    await sleep(clock, undoMs, undefined)
    effect.undo.state = 'done'
  }

  async undoUnknown(clock: Clock, stepKey: string, context: StepContext): Promise<void> {
    if (this.#effects.has(stepKey)) return await this.undo(clock, stepKey, context)
    this.history.push(`the undo of ${stepKey} finds nothing`)
    this.undoneInVain.push(stepKey)
    this.undoingKeys.add(step.run.key)
  }

  /** Undoes, in one request, what a child and its children have left in force. */
  async undoChild(clock: Clock, child: SagaResult, { key }: StepContext): Promise<void> {
    this.history.push(`the undo of the child ${child.key} begins as ${key}`)
    this.undoingKeys.add(step.run.key)
    const left = this.effects.filter(
      (effect) => `${effect.runKey}/`.startsWith(`${child.key}/`) && child.seen.includes(effect.key),
    )
    if (left.length === 0 && child.key !== undefined) this.undoneInVain.push(child.key)
    for (const effect of left.toReversed()) {
      const undo = { key: `${key} of ${effect.key}`, interruptions: this.interruptions, state: 'done' } as const
      this.#onUndoBegin(effect, undo.key)
      effect.undo = undo
    }
    await sleep(clock, undoMs, undefined)
  }

  ask(name: string, seen: readonly string[]): void {
    const isRehearsal = seen.some((key) => typeof key !== 'string')
    if (!isRehearsal)
      this.questions.push({ runKey: step.run.key, runStartedAtMs: step.run.startedAtMs, name, seen: [...seen] })
  }

  release(key: string): void {
    this.history.push(`${key} is released`)
    const effect = this.#effects.get(key)
    if (effect === undefined) return
    effect.releasedAfter ??= this.retries
    effect.releasedFor ??= [step.run.key]
  }

  onOwed(undos: readonly OwedUndo[]): void {
    for (const undo of undos) if (undo.reason === 'child') this.reportedCalls.add(undo.step)
    for (const undo of undos) this.reportedSteps.add(undo.step.slice(undo.step.lastIndexOf('s')))
  }

  onFork(sourceKey: string, forkKey: string): void {
    for (const { releasedFor } of this.effects) if (releasedFor?.[0] === sourceKey) releasedFor.push(forkKey)
  }

  /** Lets the effects of the parts before this one stay in force. */
  mayKeep(name: string): void {
    for (const effect of this.standing) if (effect.label < name && effect.undo === undefined) effect.mayStay = true
  }

  mustKeep(seen: readonly string[]): void {
    for (const effect of this.standing) effect.mustStay ||= seen.includes(effect.key)
  }

  /** A retry that repeats an undone step must also repeat the sleep after it. */
  expectSlept(clock: Clock, name: string, seen: readonly string[]): void {
    const undone = new Set(this.effects.filter(isUndone).map(({ label }) => label))
    const repeated = this.effects.filter(({ label }) => undone.has(label))
    const recent = repeated.find(({ key, begunAtMs }) => seen.includes(key) && clock.wallMs() < begunAtMs + sleepMs)
    this.expect(
      recent === undefined,
      'nothing builds on an undone effect',
      `the sleep ${name} began before ${recent?.key}`,
    )
  }

  areStanding(keys: readonly string[]): boolean {
    return !keys.some((key) => isUndone(this.#effects.get(key)))
  }

  /** Checks these effects, and all that they build on. */
  expectStanding(keys: readonly string[], user: string): void {
    const reached = new Set(keys)
    for (const key of reached) {
      const effect = this.#effects.get(key)
      // A child gets the results of its ancestors, and of the children that those have called before it.
      const isInherited = user.split('/').length > 2 && !key.startsWith(user.slice(0, user.lastIndexOf('/') + 1))
      if (isInherited && isUndone(effect)) this.lateUses.push(`${user} uses ${key}`)
      else this.expect(!isUndone(effect), 'nothing builds on an undone effect', `${user} uses ${key}`)
      for (const used of effect?.uses ?? []) reached.add(used)
    }
  }

  /** Whether it may have been asked for after the result of a step that is now undone. */
  mayBeVoid(effect: Effect): boolean {
    return this.effects.some(
      (other) => other !== effect && other.undo !== undefined && other.begunAtMs <= effect.begunAtMs,
    )
  }

  /** The other system knows the key, and gives its first answer again. */
  #answerAgain(known: Effect): string {
    this.expectStanding(known.uses, known.key)
    return known.key
  }

  #failIfDue(label: string, fails: Body['fails']): void {
    if (fails === undefined || (fails === 'once' && this.#failedLabels.has(label))) return
    this.#failedLabels.add(label)
    this.history.push(`${label} fails`)
    throw new Error('The other system has answered 503.')
  }

  #onBegin({ label, key, role, hasUndo, runKey, runStartedAtMs, uses }: Effect): void {
    this.history.push(`${key} begins`)
    const mayBeResumed = hasUndo === true && this.interruptions > 0
    if (role === undefined && !mayBeResumed) this.lateLabels.get(runKey)?.push(label)
    this.expect(!isUndone(this.#effects.get(key)), 'an undone step gets a new key', key)
    // Each attempt may have its own reaction to its failure.
    if (role !== undefined) return
    const own = this.standing.filter((each) => each.runKey === runKey && each.runStartedAtMs === runStartedAtMs)
    for (const rental of own.filter((each) => uses.includes(each.key) && label.startsWith(each.label)))
      this.expect((rental.releasedAfter ?? Infinity) >= this.retries, 'nothing builds on a released effect', key)
    for (const rental of this.effects.filter((each) => uses.includes(each.key) && label.startsWith(each.label)))
      this.expect(rental.releasedFor?.includes(runKey, 1) !== true, 'nothing builds on a released effect', key)
    const earlier = own.findLast((effect) => effect.label === label)
    if (earlier === undefined || this.mayBeVoid(earlier)) return
    const mayLackRecord =
      earlier.interruptions < this.interruptions || earlier.isAnswered !== true || isOverdue(earlier)
    this.expect(mayLackRecord && earlier.key === key, 'a success is not repeated', `${label} begins again`)
  }

  #onUndoBegin(effect: Effect, key: string): void {
    const { undo } = effect
    this.expect(effect.mustStay !== true, 'a point of no return holds', effect.key)
    // The run cannot tell whether its `undoUnknown` came too early, so an operator may ask for it again.
    const isRequested = isOverdue(effect) && this.reportedSteps.has(effect.label)
    const isResumed = undo?.key === key && (undo.interruptions < this.interruptions || isRequested)
    this.expect(!isUndone(effect) || isResumed, 'an effect is undone once', effect.key)
    const isKeyTaken = this.effects.some((other) => other !== effect && other.undo?.key === key)
    this.expect(!isKeyTaken, 'one effect for each key', key)
    // An undo that is left to an operator does not hold up the earlier ones.
    if (undo !== undefined || effect.isNamed === true) return
    const earlier = this.effects.find(
      (other) => other.runKey === effect.runKey && effect.uses.includes(other.key) && isUndone(other),
    )
    this.expect(earlier === undefined, 'undos run in reverse order', `${earlier?.key} is undone before ${effect.key}`)
  }
}

export function isOverdue({ durationMs }: Body): boolean {
  return durationMs === overdueBody.durationMs
}

function isUndone(effect: Effect | undefined): boolean {
  return effect?.undo !== undefined && effect.undo.state !== 'failed'
}
