/**
 * Finds the steps that have lost a race, so that a `receive` among them leaves the next message to a step that is still
 * awaited, and a run can end without them.
 *
 * JavaScript does not tell a promise that it has lost, so `Promise.race` and `Promise.any` are wrapped, from the first
 * run of a thread on. Their results do not change, and a race without steps is passed straight through.
 *
 * A step that is itself an input is known. An input such as `waitForAnswer()` or `step.receive(…).then(…)` hides its
 * step, but has asked for it just before the call: n such inputs stand for the last n steps. Steps before those may be
 * part of an input too, or not. What the function asks for in reaction to a hidden step is part of the same input.
 *
 * Where it cannot be told whether a `receive` is still awaited, it is in doubt. It then takes a message only if no
 * `receive` that is certainly awaited wants one of that name.
 *
 * None of this is recorded: it only decides which outcomes come next, and a replay takes those from the journal.
 */
import type { StepIdentity } from '../../../platform/journal.ts'

/** One input of races, or all the hidden ones of a race. */
interface Branch {
  readonly lineage: Lineage
  /** The races that wait for it. */
  races: number
  /** The function has used it again outside of a race, as in `await loser`. */
  isKept: boolean
  /** The inputs that it stands for and that have not settled. */
  readonly open: Set<Promise<unknown>>
  /** Its latest race has only some of them, and it is not known which steps belong to those. */
  isPartial: boolean
}

interface Position {
  readonly branch: Branch
  /** `input`: the step is the input itself. `inside`: it is part of the input. `near`: it may be. */
  readonly kind: 'input' | 'inside' | 'near'
}

export interface Entrant {
  readonly lineage: Lineage
  readonly promise: Promise<unknown>
  positions: readonly Position[]
  /** How the function first used it outside of a race. Not known for bodies. */
  use: 'then' | 'other' | undefined
  /** Shared by the steps that were asked for together: one whose outcome went to a `then`, as in a race made by hand. */
  readonly cohort: { winner?: Entrant }
  readonly name: string
  /** The promise of one of its `then` calls has been an input of a race. */
  wasRaced?: boolean
}

const positionsMax = 8
const nowhere: readonly Position[] = []
const entrantKey = Symbol('cardumen step')
type Input = Promise<unknown> & { [entrantKey]?: Entrant }

const branches = new WeakMap<object, Branch>()
/** The step whose `then` has returned a promise. */
const origins = new WeakMap<object, Entrant>()
/** The steps asked for since the last microtask. Those of one race are a list. */
let recent: (Entrant | Entrant[])[] = []
let cohort: Entrant['cohort'] = {}
let isOwnUse = false
let isWrapped = false

/** The branches in which the function of one run is at the moment. */
export class Lineage {
  positions = nowhere
  /** The open races that have a hidden input without a new step. Such an input may be made of any earlier loser. */
  blindRaces = 0

  constructor() {
    if (isWrapped) return
    isWrapped = true
    for (const name of ['race', 'any'] as const) wrap(name)
  }

  onAsked(promise: Input, { type, name }: StepIdentity): Entrant {
    const entrant: Entrant = { lineage: this, promise, positions: this.positions, use: undefined, cohort, name }
    promise[entrantKey] = entrant
    if (type !== 'step') watch(promise)
    if (recent.push(entrant) === 1) void Promise.resolve().then(forgetRecent)
    return entrant
  }

  /** The function is about to get the outcome of this step, or its cancellation. */
  onOutcome(entrant?: Entrant): void {
    const positions = entrant?.positions ?? nowhere
    if (entrant?.use === 'then') entrant.cohort.winner ??= entrant
    // Code that reacts to a loser may be the main branch, which has awaited it in a way that cannot be seen.
    this.positions =
      positions.length === 0
        ? nowhere
        : positions
            .filter(({ branch, kind }) => kind !== 'input' && !branch.isKept)
            .map((position) => (isLost(position.branch) ? { ...position, kind: 'near' } : position))
  }
}

export function hasLost({ positions }: Entrant): boolean {
  return positions.some(({ branch, kind }) => kind !== 'near' && isLost(branch))
}

export function mayHaveLost({ positions }: Entrant): boolean {
  return positions.some(({ branch }) => isLost(branch))
}

/** Whether an open race may wait for this loser, through a promise that the function had derived from it. */
export function mayBeRaced({ lineage, use }: Entrant): boolean {
  return lineage.blindRaces > 0 && use !== undefined
}

export function isInDoubt(entrant: Entrant): boolean {
  const {
    positions,
    use,
    name,
    cohort: { winner },
  } = entrant
  if (positions.length === 0) return use === 'then' && winner !== undefined && winner.name !== name
  return mayHaveLost(entrant) || positions.some(({ branch }) => branch.isPartial && !branch.isKept)
}

function isLost({ races, isKept }: Branch): boolean {
  return races === 0 && !isKept
}

function forgetRecent(): void {
  recent = []
  cohort = {}
}

/** `await`, `then` and every combinator read a promise's constructor. With this prototype, its timing stays the same. */
const watched = Object.create(Promise.prototype, {
  constructor: {
    get(this: Input): PromiseConstructor {
      if (isOwnUse) return Promise
      const [branch, entrant] = [branches.get(this), this[entrantKey]]
      if (branch !== undefined) branch.isKept = true
      noteUse(this, 'other')
      if (entrant !== undefined && hasLost(entrant)) entrant.positions = nowhere
      return Promise
    },
  },
  then: {
    value(this: Input, ...handlers: Parameters<Input['then']>): unknown {
      if (!isOwnUse) noteUse(this, 'then')
      const derived = Promise.prototype.then.apply(this, handlers)
      if (this[entrantKey] !== undefined) origins.set(derived, this[entrantKey])
      return derived
    },
  },
  // Code often silences a loser, without waiting for it.
  catch: {
    value(this: Input, onRejected: () => unknown): unknown {
      noteUse(this, 'other')
      return unwatched(() => this.then(undefined, onRejected))
    },
  },
}) as object

function noteUse({ [entrantKey]: entrant }: Input, use: Entrant['use']): void {
  if (entrant !== undefined) entrant.use ??= use
}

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

function wrap(name: 'race' | 'any'): void {
  const original = Reflect.get(Promise, name) as (this: unknown, inputs: unknown) => Promise<unknown>
  const wrappers = {
    [name](this: unknown, inputs: unknown): Promise<unknown> {
      const promises: Input[] = []
      const race = unwatched(() => original.call(this, isIterable(inputs) ? collecting(inputs, promises) : inputs))
      if (recent.length > 0 || promises.some((input) => entrantKey in input || branches.has(input)))
        enter(promises, race)
      return race
    },
  }
  Reflect.set(Promise, name, wrappers[name])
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

function enter(inputs: readonly Input[], race: Promise<unknown>): void {
  const known = new Set(inputs.flatMap((input) => input[entrantKey] ?? []))
  const hidden = inputs.filter((input) => !(entrantKey in input) && !branches.has(input))
  const { fresh, inside, near, isBlind } = takeRecent(known, hidden.length)
  for (const origin of hidden.flatMap((input) => origins.get(input) ?? [])) origin.wasRaced = true
  for (const entrant of known) {
    const branch = branches.get(entrant.promise) ?? branchOf([entrant.promise], entrant.lineage)
    entrant.positions = hasLost(entrant) ? nowhere : entrant.positions.filter((position) => position.branch !== branch)
    put([entrant], { branch, kind: 'input' })
  }
  if (inside[0] !== undefined) {
    const branch = branchOf(hidden, inside[0].lineage)
    put(inside, { branch, kind: 'inside' })
    put(near, { branch, kind: 'near' })
    for (const { promise } of inside) watch(promise)
  }
  if (fresh.length + inside.length > 0) recent.push([...fresh, ...inside])
  const entered = [...new Set(inputs.flatMap((input) => branches.get(input) ?? []))]
  const lineage = entered[0]?.lineage
  if (lineage === undefined) return
  const all = new Set(inputs)
  for (const branch of entered) branch.isPartial = [...branch.open].some((input) => !all.has(input))
  const outside = lineage.positions
  const count = (change: number): void => {
    for (const branch of entered) branch.races += change
    if (isBlind) lineage.blindRaces += change
  }
  count(1)
  const onDecided = (): void => {
    count(-1)
    lineage.positions = outside
  }
  race.then(onDecided, onDecided)
}

/** Takes the steps of a race off the end of `recent`. `fresh` are those that are inputs themselves. */
function takeRecent(
  known: ReadonlySet<Entrant>,
  hiddenCount: number,
): Record<'fresh' | 'inside' | 'near', Entrant[]> & { readonly isBlind: boolean } {
  const taken = { fresh: [] as Entrant[], inside: [] as Entrant[], near: [] as Entrant[] }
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

function branchOf(inputs: readonly Input[], lineage: Lineage): Branch {
  const branch = { lineage, races: 0, isKept: false, open: new Set(inputs), isPartial: false }
  for (const input of inputs) {
    const onSettled = (): boolean => branch.open.delete(input)
    if (inputs.length > 1) void unwatched(() => input.then(onSettled, onSettled))
    branches.set(input, branch)
    watch(input)
  }
  return branch
}

function put(entrants: readonly Entrant[], where: Position): void {
  for (const entrant of entrants) entrant.positions = [...entrant.positions.slice(1 - positionsMax), where]
}
