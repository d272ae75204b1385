/**
 * Finds out how a durable function has combined its steps: which have lost a `Promise.race`, and which are inputs of
 * one `Promise.all`. The replayer needs to know. For example, a `step.receive` that has lost a race against a timeout
 * must leave the next message to a later `receive`.
 *
 * The inputs of a `Promise.all` can be recognised from their promises, because all get the same `reject`. But a race
 * may have a *hidden input* such as `waitForAnswer()`, an async function with a step inside. So `Promise.race` and
 * `Promise.any` are wrapped when a thread executes its first run. Their results do not change, and the wrapper looks
 * only at the steps of the run that calls it.
 *
 * A hidden input has asked for its step just before the race, so n such inputs are taken to own the last n steps. Steps
 * before those may or may not be part of an input. What the function asks for in reaction to a hidden step is part of
 * the same input. If it is unclear whether a `receive` is still awaited, it is *in doubt*. It then takes a message only
 * if no `receive` that is certainly awaited wants one of that name.
 *
 * None of this is recorded. It only decides which outcomes come next, and a replay takes those from the journal.
 */
import type { StepIdentity } from '../../model/journal.ts'
import { sharedByCopies, stepScopeKey } from '../step.ts'

/** One input of a race, or all its hidden inputs together. This is not the `Branch` of a `step.race`. */
interface Branch {
  /** The number of races that wait for it. */
  races: number
  /** The function has used it again outside of a race, as in `await loser`. */
  isKept: boolean
  /** The inputs that it stands for and that have not settled. */
  readonly open: Set<Promise<unknown>>
  /** Its latest race has only some of them, and it is not known which steps belong to those. */
  isPartial: boolean
}

/** Says that a step belongs to one input of a race. */
interface Position {
  readonly branch: Branch
  /** `input`: the step is the input itself. `inside`: it is part of the input. `near`: it may be. */
  readonly kind: 'input' | 'inside' | 'near'
}

export interface TrackedStep {
  readonly tracker: RaceTracker
  readonly promise: Promise<unknown>
  readonly identity: StepIdentity
  positions: readonly Position[]
  /** How the function first used it outside of a race. */
  use: 'then' | 'other' | undefined
  /** Something other than a race or a `catch` waits for it. */
  isAwaited: boolean
  /**
   * Shared by the steps that were asked for together. `winner` is the first wait whose outcome went to a `then`, as in
   * a hand-made race.
   */
  readonly cohort: { winner?: TrackedStep }
  /** The promise of one of its `then` calls has been an input of a race. */
  wasRaced?: boolean
  /** The tracker's `hiddenRaces` when it was asked for. */
  readonly hiddenRacesBefore: number
  /** The input that this step is, or that its `step.map` is. */
  readonly input: AllInput
}

/** A step or a `step.map`, as one of the inputs that a `Promise.all` may have. */
export interface AllInput {
  /** Its steps whose outcome the function has not got yet. */
  readonly pending: Set<TrackedStep>
  /** The steps of all inputs of its `Promise.all`. */
  all?: TrackedStep[]
  /** The function has done anything at all with its promise. */
  isUsed?: boolean
  /** A map goes on after a failure, until its other items have ended. */
  hasFailedItem?: boolean
}

const positionsMax = 8
const nowhere: readonly Position[] = []
/** On the `step` in the asynchronous context of a run. */
export const trackerKey: unique symbol = Symbol('cardumen races')
const trackedKey = Symbol('cardumen step')
const inputKey = Symbol('cardumen input')
type Input = Promise<unknown> & { [trackedKey]?: TrackedStep; [inputKey]?: AllInput }
type Handlers = Parameters<Input['then']>

const branches = new WeakMap<object, Branch>()
/** The step whose `then` has returned a promise. */
const origins = new WeakMap<object, TrackedStep>()
let lastThen: { readonly input: AllInput; readonly handlers: Handlers } | undefined
let isOwnUse = false
let isWrapped = false

export class RaceTracker {
  /** The branches in which the function is at the moment. */
  positions = nowhere
  /**
   * The number of open *blind* races, which have a hidden input without a new step. Such an input may contain any
   * earlier loser.
   */
  blindRaces = 0
  hasHadBlindRace = false
  /** How many races have had hidden inputs. */
  hiddenRaces = 0
  /** The steps that this run has asked for since the last microtask. Those of one race are a list. */
  recent: (TrackedStep | TrackedStep[])[] = []
  /** Called when steps are raced against a hidden input. */
  onHiddenInput: (() => void) | undefined
  #cohort: TrackedStep['cohort'] = {}

  onAsked(promise: Input, identity: StepIdentity, map: AllInput | undefined): TrackedStep {
    const { positions } = this
    const cohort = this.#cohort
    const input = map ?? newInput()
    const step = {
      tracker: this,
      promise,
      identity,
      positions,
      use: undefined,
      isAwaited: false,
      cohort,
      input,
      hiddenRacesBefore: this.hiddenRaces,
    }
    promise[trackedKey] = step
    if (map === undefined) promise[inputKey] = input
    input.pending.add(step)
    input.all?.push(step)
    watch(promise)
    if (this.recent.push(step) === 1) void Promise.resolve().then(() => this.#forgetRecent())
    return step
  }

  /** The function is about to get the outcome of this step, or its cancellation. */
  onOutcome(step?: TrackedStep): void {
    const positions = step?.positions ?? nowhere
    if (step?.use === 'then' && step.identity.type !== 'step') step.cohort.winner ??= step
    // Code that reacts to a loser may be the main branch, which has awaited it in a way that cannot be seen.
    this.positions =
      positions.length === 0
        ? nowhere
        : positions
            .filter(({ branch, kind }) => kind !== 'input' && !branch.isKept)
            .map((position) => (isLost(position.branch) ? { ...position, kind: 'near' } : position))
  }

  #forgetRecent(): void {
    this.recent = []
    this.#cohort = {}
  }
}

export function newInput(): AllInput {
  return { pending: new Set() }
}

/** Like that of a step, the promise of a map may be awaited later, or never. */
export function trackMap(promise: Input, input: AllInput): Promise<unknown> {
  promise.catch(() => undefined)
  promise[inputKey] = input
  watch(promise)
  return promise
}

/** `Promise.all` calls `then` on one input after the other, each time with the same `reject` and a new `resolve`. */
function onThen(input: AllInput, handlers: Handlers): void {
  const last = lastThen
  lastThen = { input, handlers }
  if (last === undefined) void Promise.resolve().then(() => (lastThen = undefined))
  else if (last.handlers[1] === handlers[1] && last.handlers[0] !== handlers[0] && handlers.every(isBuiltIn)) {
    input.all = last.input.all ??= [...last.input.pending]
    input.all.push(...input.pending)
  }
}

/** Whether the step belongs to an input that no open race waits for, and that the function has not used again. */
export function hasLost(step: TrackedStep): boolean {
  return step.positions.some(({ branch, kind }) => kind !== 'near' && isLost(branch)) && !isForgottenWork(step)
}

/** Like `hasLost`, but also true if the step only may be part of such an input. */
export function mayHaveLost(step: TrackedStep): boolean {
  return step.positions.some(({ branch }) => isLost(branch)) && !isForgottenWork(step)
}

/** Whether only races that are over have waited for the step. This never rests on the count of hidden inputs alone. */
export function hasCertainlyLost(step: TrackedStep): boolean {
  return (step.wasRaced === true || (!step.isAwaited && isInput(step))) && hasLost(step)
}

/** Whether an open race may wait for this loser, through a promise that the function had derived from it. */
export function mayBeRaced({ tracker, use }: TrackedStep): boolean {
  return tracker.blindRaces > 0 && use !== undefined
}

/**
 * Whether it is unclear that anything still awaits the step. That is so if it may have lost a race, if only part of its
 * input is still raced, or if a wait of another name has won what looks like a race built from `then` calls.
 */
export function isInDoubt(step: TrackedStep): boolean {
  const { positions, use, identity, cohort } = step
  if (positions.length > 0)
    return mayHaveLost(step) || positions.some(({ branch }) => branch.isPartial && !branch.isKept)
  return use === 'then' && cohort.winner !== undefined && cohort.winner.identity.name !== identity.name
}

/** Whether code certainly waits for the step, and is not the loser of a race. */
export function isFollowed(step: TrackedStep): boolean {
  const { tracker, positions, isAwaited, hiddenRacesBefore } = step
  if (mayHaveLost(step) || isInDoubt(step)) return false
  if (positions.length > 0) return true
  // A hidden input may have been made long before its race.
  return isAwaited && !tracker.hasHadBlindRace && tracker.hiddenRaces === hiddenRacesBefore
}

/** Whether this is a body or a child whose promise nothing has used. No hidden input can be waiting for it. */
function isForgottenWork(step: TrackedStep): boolean {
  return step.identity.type !== 'sleep' && step.identity.type !== 'receive' && step.use === undefined && !isInput(step)
}

function isInput({ positions }: TrackedStep): boolean {
  return positions.some(({ kind }) => kind === 'input')
}

function isLost({ races, isKept }: Branch): boolean {
  return races === 0 && !isKept
}

/** The callbacks of the language's own combinators have no name and no source. */
function isBuiltIn(handler: unknown): boolean {
  return typeof handler === 'function' && handler.name === '' && String(handler).endsWith('{ [native code] }')
}

/**
 * A prototype that shows when a promise is used: `await`, `then` and every combinator read its `constructor`. The
 * getter returns `Promise`, so the timing of the promise stays the same.
 */
const watched = Object.create(Promise.prototype, {
  constructor: {
    get(this: Input): PromiseConstructor {
      if (this[inputKey] !== undefined) this[inputKey].isUsed = true
      if (isOwnUse) return Promise
      const branch = branches.get(this)
      const step = this[trackedKey]
      if (branch !== undefined) branch.isKept = true
      if (step === undefined) return Promise
      if (hasLost(step)) step.positions = nowhere
      step.use ??= 'other'
      step.isAwaited = true
      return Promise
    },
  },
  then: {
    value(this: Input, ...handlers: Handlers): unknown {
      const step = this[trackedKey]
      if (step !== undefined && !isOwnUse) step.use ??= 'then'
      if (this[inputKey] !== undefined && !isOwnUse && handlers.length === 2) onThen(this[inputKey], handlers)
      const derived = Promise.prototype.then.apply(this, handlers)
      if (step !== undefined) origins.set(derived, step)
      return derived
    },
  },
  // Code often silences a loser, without waiting for it.
  catch: {
    value(this: Input, onRejected: () => unknown): unknown {
      const step = this[trackedKey]
      if (step !== undefined && !isOwnUse) step.use ??= 'other'
      return unwatched(() => this.then(undefined, onRejected))
    },
  },
}) as object

function watch(promise: Input): void {
  if (Object.getPrototypeOf(promise) === Promise.prototype) Reflect.setPrototypeOf(promise, watched)
}

export function unwatched<Result>(use: () => Result): Result {
  const before = isOwnUse
  isOwnUse = true
  try {
    return use()
  } finally {
    isOwnUse = before
  }
}

/** Call this before a function is called: it reads `Promise.race` before it asks for the steps of that race. */
export function wrapRaces(): void {
  if (isWrapped) return
  isWrapped = true
  for (const name of ['race', 'any'] as const) wrap(name)
}

/** Replaces the combinator with one that also reports its inputs to the calling run, if there is one. */
function wrap(name: 'race' | 'any'): void {
  const original = Reflect.get(Promise, name) as (this: unknown, inputs: unknown) => Promise<unknown>
  const wrappers = {
    [name](this: unknown, inputs: unknown): Promise<unknown> {
      const scope = sharedByCopies[stepScopeKey]
      const own = scope?.getStore() as { readonly [trackerKey]?: RaceTracker } | undefined
      const isOutside = scope !== undefined && typeof own !== 'function'
      if (isOutside || !isIterable(inputs)) return original.call(this, inputs)
      const promises: Input[] = []
      const race = unwatched(() => original.call(this, collecting(inputs, promises)))
      // The scenarios of the simulator get their `step` as an argument, so they have no scope.
      const tracker = own?.[trackerKey] ?? promises.find(isStep)?.[trackedKey]?.tracker
      if (tracker !== undefined) enter(tracker, promises, race)
      return race
    },
  }
  Reflect.set(Promise, name, wrappers[name])
}

function isStep(input: Input): boolean {
  return trackedKey in input
}

function isIterable(value: unknown): value is Iterable<unknown> {
  return typeof (value as Partial<Iterable<unknown>> | null | undefined)?.[Symbol.iterator] === 'function'
}

/** An iterator can be read only once, so its promises are collected while the race reads it. */
function* collecting(inputs: Iterable<unknown>, promises: Input[]): Iterable<unknown> {
  for (const input of inputs) {
    if (input instanceof Promise) promises.push(input)
    yield input
  }
}

/**
 * Registers a race. Each input that is a step gets a `Branch` of its own, and the new hidden inputs share one, with the
 * steps that they are taken to own. Every branch then counts the race as open until it is decided. A branch whose count
 * is back at 0 has lost.
 */
function enter(tracker: RaceTracker, inputs: readonly Input[], race: Promise<unknown>): void {
  const known = new Set(inputs.flatMap((input) => input[trackedKey] ?? []))
  const hidden = inputs.filter((input) => !isStep(input) && !branches.has(input))
  const { fresh, inside, near, isBlind } = takeRecent(tracker, known, hidden.length)
  if (hidden.length > 0) tracker.hiddenRaces++
  tracker.hasHadBlindRace ||= isBlind
  for (const origin of hidden.flatMap((input) => origins.get(input) ?? [])) origin.wasRaced = true
  for (const step of known) {
    const branch = branches.get(step.promise) ?? branchOf([step.promise])
    step.positions = hasLost(step) ? nowhere : step.positions.filter((position) => position.branch !== branch)
    put([step], { branch, kind: 'input' })
  }
  if (inside.length > 0) {
    const branch = branchOf(hidden)
    put(inside, { branch, kind: 'inside' })
    put(near, { branch, kind: 'near' })
  }
  if (fresh.length + inside.length > 0) tracker.recent.push([...fresh, ...inside])
  const entered = [...new Set(inputs.flatMap((input) => branches.get(input) ?? []))]
  if (entered.length === 0) return
  if (hidden.length > 0) tracker.onHiddenInput?.()
  const all = new Set(inputs)
  for (const branch of entered) branch.isPartial = [...branch.open].some((input) => !all.has(input))
  const outside = tracker.positions
  const count = (change: number): void => {
    for (const branch of entered) branch.races += change
    if (isBlind) tracker.blindRaces += change
  }
  count(1)
  const onDecided = (): void => {
    count(-1)
    tracker.positions = outside
  }
  race.then(onDecided, onDecided)
}

/**
 * Takes the steps of a race off the end of `recent`. `fresh` are those that are inputs themselves. `inside` are those
 * that the hidden inputs are taken to own, and `near` the earlier ones, which they may own.
 */
function takeRecent(
  { recent }: RaceTracker,
  known: ReadonlySet<TrackedStep>,
  hiddenCount: number,
): Record<'fresh' | 'inside' | 'near', TrackedStep[]> & { readonly isBlind: boolean } {
  const taken = { fresh: [] as TrackedStep[], inside: [] as TrackedStep[], near: [] as TrackedStep[] }
  let left = hiddenCount
  for (let last = recent.at(-1); last !== undefined; last = recent.at(-1)) {
    if (!Array.isArray(last) && known.has(last)) taken.fresh.push(last)
    else if (left-- > 0) taken.inside.push(...[last].flat())
    else if (hiddenCount > 0 && !Array.isArray(last)) taken.near.push(last)
    else break
    recent.pop()
  }
  return { ...taken, isBlind: left > 0 }
}

function branchOf(inputs: readonly Input[]): Branch {
  const branch = { races: 0, isKept: false, open: new Set(inputs), isPartial: false }
  for (const input of inputs) {
    const onSettled = (): boolean => branch.open.delete(input)
    if (inputs.length > 1) void unwatched(() => input.then(onSettled, onSettled))
    branches.set(input, branch)
    watch(input)
  }
  return branch
}

function put(steps: readonly TrackedStep[], where: Position): void {
  for (const step of steps) step.positions = [...step.positions.slice(1 - positionsMax), where]
}
