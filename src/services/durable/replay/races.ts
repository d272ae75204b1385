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
 * None of this is recorded: it only decides which outcomes come next, and a replay takes those from the journal.
 */

/** One input of races, or all the hidden ones of a race. */
interface Branch {
  readonly lineage: Lineage
  /** The races that wait for it. */
  races: number
  /** The function has used it again outside of a race, as in `await loser`. */
  isKept: boolean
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
}

const positionsMax = 8
const nowhere: readonly Position[] = []
const entrantKey = Symbol('cardumen step')
type Input = Promise<unknown> & { [entrantKey]?: Entrant }

const branches = new WeakMap<object, Branch>()
/** The steps asked for since the last microtask. Those of one race are a list. */
let recent: (Entrant | Entrant[])[] = []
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

  onAsked(promise: Input): Entrant {
    const entrant = { lineage: this, promise, positions: this.positions }
    promise[entrantKey] = entrant
    if (recent.push(entrant) === 1) void Promise.resolve().then(forgetRecent)
    return entrant
  }

  /** The function is about to get the outcome of this step, or its cancellation. */
  onOutcome(entrant?: Entrant): void {
    const positions = entrant?.positions ?? nowhere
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

function isLost({ races, isKept }: Branch): boolean {
  return races === 0 && !isKept
}

function forgetRecent(): void {
  recent = []
}

/** `await`, `then` and every combinator read a promise's constructor. With this prototype, its timing stays the same. */
const watched = Object.create(Promise.prototype, {
  constructor: {
    get(this: Input): PromiseConstructor {
      if (isOwnUse) return Promise
      const [branch, entrant] = [branches.get(this), this[entrantKey]]
      if (branch !== undefined) branch.isKept = true
      if (entrant !== undefined && hasLost(entrant)) entrant.positions = nowhere
      return Promise
    },
  },
  // Code often silences a loser, without waiting for it.
  catch: {
    value(this: Input, onRejected: () => unknown): unknown {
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

function wrap(name: 'race' | 'any'): void {
  const original = Reflect.get(Promise, name) as (this: unknown, inputs: unknown) => Promise<unknown>
  const wrappers = {
    [name](this: unknown, inputs: unknown): Promise<unknown> {
      const promises = (Array.isArray(inputs) || inputs instanceof Set ? [...inputs] : []).filter(
        (input): input is Input => input instanceof Promise,
      )
      if (recent.length === 0 && !promises.some((input) => entrantKey in input || branches.has(input)))
        return original.call(this, inputs)
      const race = unwatched(() => original.call(this, inputs))
      enter(promises, race)
      return race
    },
  }
  Reflect.set(Promise, name, wrappers[name])
}

function enter(inputs: readonly Input[], race: Promise<unknown>): void {
  const known = new Set(inputs.flatMap((input) => input[entrantKey] ?? []))
  const hidden = inputs.filter((input) => !(entrantKey in input) && !branches.has(input))
  const { fresh, inside, near, isBlind } = takeRecent(known, hidden.length)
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
  const branch = { lineage, races: 0, isKept: false }
  for (const input of inputs) {
    branches.set(input, branch)
    watch(input)
  }
  return branch
}

function put(entrants: readonly Entrant[], where: Position): void {
  for (const entrant of entrants) entrant.positions = [...entrant.positions.slice(1 - positionsMax), where]
}
