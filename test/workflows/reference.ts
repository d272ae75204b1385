/**
 * The reference interpreter: what a program may do by the rules of the manual. It has no journal and no clock, and crashes
 * do not exist for it, because they must not change an outcome.
 *
 * Where the rules leave a choice, such as the winner of a race or the place of a cancellation, it tries every answer.
 */
import { addedItem, flat, items, type Statement } from './trials.ts'

export interface Conditions {
  readonly attempts: number
  readonly isCancelled: boolean
  /** Whether the edit of release 2 applies. */
  readonly isEdited: boolean
  /** False under `testRun`, where time stands still while a body runs. */
  readonly doBodiesTakeTime: boolean
}

export interface Expectation {
  readonly state: 'done' | 'failed' | 'cancelled'
  readonly result: unknown
  /** The labels that must have taken effect. */
  readonly effects: ReadonlySet<string>
  /** The labels that may have begun. */
  readonly allowed: ReadonlySet<string>
  /** Whether `describe` must report a problem. */
  readonly hasProblem: boolean
}

/** An error on its way up, with the statements that have caused it. A cancellation has none. */
interface Failure {
  readonly causes: readonly Statement[]
  /** Whether a step had succeeded before it. */
  readonly isAfterSuccess: boolean
  readonly isFollowedBySteps?: boolean
}

interface Outcome {
  readonly value?: unknown
  readonly failure?: Failure | undefined
}

type Seen = Record<string, unknown>

/** Yields one expectation for each sequence of choices. */
export function* expectationsOf(program: readonly Statement[], conditions: Conditions): Generator<Expectation> {
  const open: number[][] = [[]]
  for (let choices = open.pop(); choices !== undefined; choices = open.pop()) {
    const made = choices
    let position = 0
    const choose = (count: number): number => {
      if (position === made.length) {
        for (let other = 1; other < count; other++) open.push([...made, other])
        made.push(0)
      }
      return made[position++] ?? 0
    }
    const expectation = new Interpreter(conditions, choose).run(program)
    if (expectation !== undefined) yield expectation
  }
}

class Interpreter {
  readonly #conditions: Conditions
  readonly #choose: (count: number) => number
  readonly #effects = new Set<string>()
  readonly #allowed = new Set<string>()
  /** Failures that the function has caught or not awaited. A further attempt may keep their records. */
  readonly #caught = new Set<Statement>()
  /** Statements that were left at an unknown point, so that any of their steps may have a record. */
  readonly #abandoned: Statement[] = []
  readonly #forgotten: Statement[] = []
  #attempt = 1
  #hasSucceeded = false
  #isCancelled = false
  #isImpossible = false

  constructor(conditions: Conditions, choose: (count: number) => number) {
    this.#conditions = conditions
    this.#choose = choose
  }

  /** Returns undefined if the choices contradict the program. */
  run(program: readonly Statement[]): Expectation | undefined {
    let outcome = this.#isCancelledNow() ? {} : this.#function(program)
    while (outcome.failure !== undefined && this.#hasFurtherAttempt(outcome.failure)) {
      this.#attempt++
      for (const task of this.#forgotten.splice(0)) this.#caught.add(task)
      outcome = this.#function(program)
    }
    const ending = outcome.failure === undefined ? 'done' : 'failed'
    const state = this.#isCancelled || this.#isCancelledNow() ? 'cancelled' : ending
    const unnoticed = state === 'done' ? this.#forgotten.filter((task) => this.#task(task).failure !== undefined) : []
    if (this.#isImpossible || this.#isCancelled !== this.#conditions.isCancelled) return undefined
    const hasProblem = unnoticed.some(({ kind }) => kind === 'call')
    return {
      state,
      result: state === 'done' ? outcome.value : undefined,
      effects: this.#effects,
      allowed: this.#allowed,
      hasProblem,
    }
  }

  #hasFurtherAttempt({ causes, isAfterSuccess, isFollowedBySteps }: Failure): boolean {
    if (this.#isCancelled || this.#attempt === this.#conditions.attempts) return false
    if (causes.some(({ kind }) => kind === 'call')) return false
    // A child that was left may have failed or been cancelled too, and a call is never repeated.
    if (this.#abandoned.some(({ kind }) => kind === 'call') && this.#choose(2) === 1) return false
    if (isFollowedBySteps !== true) return true
    return !isAfterSuccess && (this.#abandoned.length === 0 || this.#choose(2) === 0)
  }

  #isCancelledNow(): boolean {
    if (!this.#conditions.isCancelled || this.#isCancelled) return false
    this.#isCancelled = this.#choose(2) === 1
    return this.#isCancelled
  }

  #function(block: readonly Statement[]): Outcome {
    const seen: Seen = {}
    return { value: seen, failure: this.#block(block, seen) }
  }

  #block(block: readonly Statement[], seen: Seen): Failure | undefined {
    for (const statement of block) {
      const edit = this.#conditions.isEdited ? statement.edit : undefined
      // The run may have been cut off in the statement that is now removed.
      if (edit === 'remove') this.#abandon([statement])
      if (edit === 'insert') this.#allowed.add('inserted')
      // A cancellation may have come before the deployment.
      if (edit === 'insert' && !this.#conditions.isCancelled) this.#succeed('inserted')
      const { value, failure } = edit === 'remove' ? {} : this.#statement(statement, seen)
      if (failure !== undefined) return failure
      if (value !== undefined) seen[statement.name] = value
    }
    return undefined
  }

  #statement(statement: Statement, seen: Seen): Outcome {
    const { kind, name, inner } = statement
    if (kind === 'catch' || kind === 'rethrow' || kind === 'finally') return this.#try(statement, seen)
    if (this.#isCancelledNow()) {
      this.#abandon([statement])
      return this.#fail([])
    }
    switch (kind) {
      case 'all':
      case 'allThenSettled':
      case 'allSettled':
        return this.#combine(statement)
      case 'race': {
        this.#abandon(inner)
        const outcome = this.#task(inner[this.#choose(inner.length)] as Statement)
        if (outcome.failure === undefined) this.#succeed(`after ${name}`)
        return outcome
      }
      case 'step.all':
      case 'step.race':
        return this.#scope(statement)
      case 'forget':
        this.#abandon(inner)
        this.#forgotten.push(...inner)
        return {}
      case 'listen':
        return {}
      case 'loop':
      case 'tell':
      case 'launch':
        this.#succeed(...labelsOf(statement))
        return kind === 'tell' ? { value: 'note' } : {}
      default:
        return this.#task(statement)
    }
  }

  #try({ kind, name, inner }: Statement, seen: Seen): Outcome {
    const failure = this.#block(inner, seen)
    if (failure !== undefined || kind === 'finally') this.#succeed(`undo ${name}`)
    if (failure === undefined) return {}
    if (kind !== 'catch' || this.#isCancelled) return { failure: { ...failure, isFollowedBySteps: true } }
    for (const cause of failure.causes) this.#caught.add(cause)
    return {}
  }

  #combine({ kind, inner }: Statement): Outcome {
    const causes = inner.filter((task) => this.#fails(task))
    if (causes.length > 0) this.#abandon(inner)
    if (causes.length > 0 && kind === 'all') return this.#fail(causes)
    const failed = this.#fail(causes)
    const value = inner.map((task) => this.#task(task).value)
    return causes.length > 0 ? failed : { value }
  }

  /** One branch decides a race, or fails a `step.all`. The others are cancelled. */
  #scope({ kind, inner }: Statement): Outcome {
    const decisive = inner[this.#choose(inner.length + (kind === 'step.all' ? 1 : 0))]
    if (decisive === undefined) {
      const outcomes = inner.map((branch) => [branch.name, this.#function(branch.inner)] as const)
      this.#isImpossible ||= outcomes.some(([, { failure }]) => failure !== undefined)
      return { value: Object.fromEntries(outcomes.map(([name, { value }]) => [name, value])) }
    }
    const { value, failure } = this.#function(decisive.inner)
    const others = inner.filter((branch) => branch !== decisive)
    this.#abandon(others)
    this.#isImpossible ||= kind === 'step.all' && failure === undefined
    const mayCleanUp = flat(others).some((each) => labelsOf(each).includes(`undo ${each.name}`))
    if (failure !== undefined && mayCleanUp && this.#choose(2) === 1)
      return { failure: { ...failure, isFollowedBySteps: true } }
    return { value: { name: decisive.name, value }, failure }
  }

  #task(task: Statement): Outcome {
    const { kind, name, inner } = task
    const failing = inner.findIndex((each) => this.#failsIn(each, 1))
    const succeeding = failing === -1 ? inner : inner.slice(0, failing)
    for (const label of succeeding.flatMap(labelsOf)) this.#effects.add(label)
    for (const label of flat([task]).flatMap(labelsOf)) this.#allowed.add(label)
    if (this.#fails(task)) {
      if (kind === 'map') this.#abandon([task])
      return this.#fail([task])
    }
    const isGrown = this.#conditions.isEdited && task.edit === 'grow'
    const labels = labelsOf(task).filter((label) => isGrown || !label.endsWith(addedItem))
    // A wait has no effect that could be undone.
    if (kind === 'sleep' || kind === 'receive') return kind === 'sleep' ? {} : { value: name }
    this.#succeed(...labels)
    if (kind === 'call') return { value: Object.fromEntries(inner.flatMap(labelsOf).map((label) => [label, label])) }
    if (kind === 'map') return { value: labels }
    return { value: kind === 'start' ? 'started' : name }
  }

  #fails(task: Statement): boolean {
    if (task.kind === 'call') return task.inner.some((each) => this.#failsIn(each, 1))
    return this.#failsIn(task, this.#caught.has(task) ? 1 : this.#attempt)
  }

  #failsIn(statement: Statement, attempt: number): boolean {
    const { kind, fails, durationMs = 0, timeoutMs = Infinity, ignoresSignal } = statement
    if (kind === 'receive') return timeoutMs !== Infinity
    // A body that has returned after its timeout has succeeded, if the next attempt of the job came late enough to see that.
    if (this.#conditions.doBodiesTakeTime && durationMs > timeoutMs)
      return ignoresSignal !== true || attempt === 1 || this.#choose(2) === 0
    return fails === 'always' || (fails === 'in the first attempt' && attempt === 1)
  }

  #fail(causes: readonly Statement[]): Outcome {
    return { failure: { causes, isAfterSuccess: this.#hasSucceeded } }
  }

  #succeed(...labels: readonly string[]): void {
    this.#hasSucceeded = true
    for (const label of labels) {
      this.#effects.add(label)
      this.#allowed.add(label)
    }
  }

  #abandon(statements: readonly Statement[]): void {
    this.#abandoned.push(...flat(statements))
    for (const label of flat(statements).flatMap(labelsOf)) this.#allowed.add(label)
  }
}

/** The effects that a statement can have, without those of the statements inside it. */
function labelsOf({ kind, name, edit }: Statement): string[] {
  if (kind === 'map' || kind === 'loop')
    return [...(edit === 'grow' ? [addedItem] : []), ...items].map((item) => `${name} ${item}`)
  if (kind === 'catch' || kind === 'rethrow' || kind === 'finally') return [`undo ${name}`]
  return kind === 'step' ? [name] : kind === 'race' ? [`after ${name}`] : []
}
