/**
 * Explores everything that can happen by breadth-first search, so the first violation found has a shortest
 * counterexample.
 *
 * States are expanded once each, depth by depth. Only the states of two depths are kept in full. For all others a hash
 * and the path to them remain, and a counterexample is rebuilt by following that path again. The verdict is `holds`
 * only if everything within the model's limits was explored.
 */
import { checkOptionalNumber, checkOptionNames } from '../../base/option-checks.ts'
import { assert } from '../../base/assert.ts'
import { CanonicalForms } from './canonical-form.ts'
import { isWork } from './choices.ts'
import {
  type AnyModel,
  type Choice,
  type Counterexample,
  type ExplorationResult,
  initialGlobal,
  violationIn,
} from './exploration.ts'
import { type AnyGlobal, isAtRest } from './global-state.ts'
import { replay, restlessText } from './replay.ts'
import { RestReachable } from './rest-reachable.ts'
import { asleepAfter, isSameChoice, type Move, moveOf } from './sleep-sets.ts'
import { Transitions } from './transition.ts'
import { type Origin, VisitedStates } from './visited-states.ts'

/** The options of `explore`. */
export interface ExploreOptions {
  /** A clock in milliseconds, used only for the reported duration. */
  readonly nowMs: () => number
  /** Compares whole states instead of hashes, which rules out collisions but needs at least ten times the memory. */
  readonly isExact?: boolean
  /** Called every 1,024 states. */
  readonly onProgress?: (states: number, depth: number) => void
}

interface Found {
  readonly state: number
  readonly global: AnyGlobal
  /** The move that led here, and all moves of the state before. */
  readonly move: Move | undefined
  readonly siblings: readonly Move[]
}

type CutBy = ExplorationResult['cutBy'][number]

const progressMask = 0x3ff
const sliceMask = 0x3f

/** Searches all runs of a model within its bounds, breadth first. */
export function explore(model: AnyModel, options: ExploreOptions): ExplorationResult {
  const slices = exploring(model, options)
  for (let slice = slices.next(); ; slice = slices.next()) if (slice.done) return slice.value
}

/** Like `explore`, but pauses after every few states, so that the caller can set a deadline for each slice. */
export function* exploring(model: AnyModel, options: ExploreOptions): Generator<void, ExplorationResult, void> {
  checkOptionNames('explore', options, ['nowMs', 'isExact', 'onProgress'])
  for (const [name, bound] of Object.entries(model.bounds))
    checkOptionalNumber(`bounds.${name}`, bound, { kind: 'count', allowsInfinity: true })
  const startMs = options.nowMs()
  const search = new Search(model, options)
  const violation = yield* search.run()
  const { states, edges, depth } = search
  const cutBy = [...search.cutBy]
  const report = { states, edges, depth, cutBy, ms: options.nowMs() - startMs }
  if (violation !== undefined) {
    const counterexample = search.wayTo(violation)
    return { verdict: 'violated', ...report, depth: counterexample.choices.length, counterexample }
  }
  return { verdict: cutBy.length === 0 ? 'holds' : 'bounded', ...report, never: search.never }
}

/** A violation in the state that `origin` leads to, or in the initial state if `origin` is undefined. */
interface Violation {
  readonly text: string
  readonly origin: Origin | undefined
}

class Search {
  edges = 0
  depth = 0
  readonly cutBy = new Set<CutBy>()
  readonly #model: AnyModel
  readonly #forms: CanonicalForms
  readonly #transitions: Transitions
  readonly #visited: VisitedStates
  readonly #restReachable: RestReachable | undefined
  readonly #onProgress: ExploreOptions['onProgress']
  #hasRested = false

  constructor(model: AnyModel, { isExact = false, onProgress }: ExploreOptions) {
    this.#model = model
    this.#forms = new CanonicalForms(model, isExact)
    this.#transitions = new Transitions(model)
    this.#visited = new VisitedStates(isExact)
    this.#restReachable = model.comesToRest === true ? new RestReachable() : undefined
    this.#onProgress = onProgress
  }

  get never(): readonly string[] {
    const { never } = this.#transitions
    const unchecked = this.#hasRested ? [] : (this.#model.claimsAtRest ?? [])
    return unchecked.length === 0 ? never : [...never, `a state at rest, to check "${unchecked.join('" and "')}" in`]
  }

  get states(): number {
    return this.#visited.size
  }

  *run(): Generator<void, Violation | undefined, void> {
    const global = initialGlobal(this.#model)
    const state = this.#visited.add(this.#forms.of(global), -1, 0)
    assert(state !== undefined, 'the initial state was not seen before')
    const text = violationIn(this.#model, global)
    if (text !== undefined) return { text, origin: undefined }
    let frontier: Found[] = [{ state, global, move: undefined, siblings: [] }]
    while (frontier.length > 0) {
      if (this.depth >= this.#model.bounds.depthMax) {
        this.cutBy.add('depthMax')
        return undefined
      }
      const next: Found[] = []
      for (const found of frontier) {
        if ((found.state & sliceMask) === 0) yield
        const violation = this.#expand(found, next)
        if (violation !== undefined || this.cutBy.has('statesMax')) return violation
      }
      if (next.length > 0) this.depth++
      frontier = next
    }
    return this.cutBy.size === 0 ? this.#restlessness() : undefined
  }

  /**
   * Checks that rest can be reached from every state. Only valid after a complete search: an unexplored part could lead
   * to rest.
   */
  #restlessness(): Violation | undefined {
    const state = this.#restReachable?.firstWithout(this.states)
    if (state === undefined) return undefined
    return { text: restlessText, origin: state === 0 ? undefined : this.#visited.originOf(state) }
  }

  /** Replays the path from the initial state to the violation and records its events. */
  wayTo({ text, origin }: Violation): Counterexample {
    const positions: number[] = []
    for (let at = origin; at !== undefined; at = at.parent > 0 ? this.#visited.originOf(at.parent) : undefined) {
      positions.unshift(at.choice)
    }
    const choices = this.#choicesAt(positions)
    const steps = [...replay(this.#model, choices)]
    return {
      violation: text,
      choices,
      steps: steps.map((step) => step.text),
      events: steps.flatMap((step) => step.events),
    }
  }

  #expand({ state, global, move: last, siblings }: Found, next: Found[]): Violation | undefined {
    if (isAtRest(global)) {
      this.#hasRested = true
      this.#restReachable?.addRest(state)
    }
    // Once a limit has cut the search, the successors of an expanded state may be unknown.
    const asleep = last === undefined || this.cutBy.size > 0 ? [] : asleepAfter(last, siblings)
    const moves: Move[] = []
    const skips = (choice: Choice): boolean => {
      const move = asleep.find((each) => isSameChoice(each.choice, choice))
      if (move === undefined) return false
      this.edges++
      moves.push(move)
      return true
    }
    for (const { choice, position, global: to, broken } of this.#transitions.from(global, skips)) {
      this.edges++
      const origin = { parent: state, choice: position }
      if (broken !== undefined) return { text: broken, origin }
      if (to.inFlight.length > this.#model.bounds.messagesInFlightMax) {
        this.cutBy.add('messagesInFlightMax')
        continue
      }
      const form = this.#forms.of(to)
      const reached = this.#visited.add(form, state, position)
      const target = reached ?? this.#visited.numberOf(form) ?? 0
      const move = moveOf(this.#model, choice, to.history !== global.history, target)
      if (move !== undefined) moves.push(move)
      if (isWork(choice)) this.#restReachable?.addEdge(state, target)
      if (reached === undefined) continue
      const text = violationIn(this.#model, to)
      if (text !== undefined) return { text, origin }
      next.push({ state: reached, global: to, move, siblings: moves })
      if ((reached & progressMask) === 0) this.#onProgress?.(this.states, this.depth)
      if (this.states >= this.#model.bounds.statesMax) {
        this.cutBy.add('statesMax')
        return undefined
      }
    }
    return undefined
  }

  /**
   * Finds the choices on a path. Listing choices compares the canonical forms of messages, so the forms are computed
   * here too.
   */
  #choicesAt(positions: readonly number[]): Choice[] {
    let global = initialGlobal(this.#model)
    return positions.map((wanted) => {
      this.#forms.of(global)
      const way = [...this.#transitions.from(global)].find(({ position }) => position === wanted)
      assert(way !== undefined, 'a path that was taken can be taken again')
      global = way.global
      return way.choice
    })
  }
}
