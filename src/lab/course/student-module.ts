/** A student's file, loaded so that its steps are counted and it sees nothing of its host. This stops mistakes, not attacks. */
import { asError, headlineOf, isError } from '../../base/thrown.ts'
import type { AnySolution } from '../problems/problem.ts'
import { checkedCall, type Invoke, Offence, refuse } from '../protocol/checked-call.ts'
import { BuiltIns, globalsOfSolution } from './built-ins.ts'
import { countedScript, importRefused, type Probe, probeName, withTypeExportsMarked } from './counted-script.ts'
import { forwardingTo, solutionIn } from './solution-algorithm.ts'

/** A step is a call of a function or a turn of a loop. */
const callStepsMax = 1_000_000
const searchStepsMax = 200_000_000
/** A module that takes more steps to load serves several calls, in turns with other copies. */
const loadStepsPerCall = 100
const copiesInTurns = 3
const scriptName = 'cardumen-solution'

export const outsideVariable =
  'The machine depends on a variable outside its state, which real members would neither share nor keep. Move it into the state.'

type Evaluate = (...globalObjects: readonly object[]) => Record<string, unknown>

export class StudentModule {
  /** The machine, from a new copy of the module for each call. So it remembers nothing but its state. */
  readonly solution: AnySolution
  /** Where it first tested whether two objects with the same fields are identical. */
  lineComparingCopies?: number
  readonly #globals = globalsOfSolution()
  readonly #builtIns = new BuiltIns(this.#globals)
  readonly #evaluate: Evaluate
  #callSteps = 0
  #searchSteps = 0
  /** Where the function that the driver has called begins. */
  #firstLine = 1
  #hasChangedBuiltIn = false

  /** @throws an error for the student. */
  constructor(text: string, stripTypes: (text: string) => string) {
    try {
      this.#evaluate = this.#compiled(stripTypes(withTypeExportsMarked(text)))
    } catch (thrown) {
      throw notLoaded(thrown)
    }
    let copy: AnySolution
    try {
      copy = this.copy()
    } finally {
      this.endSearch()
    }
    const callsPerCopy = 1 + Math.floor(this.#callSteps / loadStepsPerCall)
    const copies: (AnySolution | undefined)[] = []
    let calls = 0
    this.solution = forwardingTo(copy, () => {
      if (++calls % callsPerCopy === 0) copies.length = 0
      const next = (copies[calls % copiesInTurns] ??= this.#machine())
      this.#callSteps = 0
      return next ?? copy
    })
  }

  readonly invoke: Invoke = (invocation, call) => {
    this.#callSteps = 0
    return checkedCall(invocation, call, (evidence) => `line ${lineOf(evidence) ?? this.#firstLine}`)
  }

  /** The machine of one new copy of the module, whose variables last. */
  copy(): AnySolution {
    const { machine, error } = this.invoke({ code: this, subject: () => 'the module' }, () => {
      try {
        return { machine: this.#machine() }
      } catch (thrown) {
        return { error: notLoaded(thrown) }
      }
    })
    if (machine === undefined) throw error ?? new Error('The default export must be an object with initial and step.')
    return forwardingTo(machine, () => machine)
  }

  /** Starts a new count. @throws if the solution has done something since the last count that voids the search. */
  endSearch(): void {
    const steps = this.#searchSteps
    this.#searchSteps = 0
    if (this.#builtIns.restore() || this.#hasChangedBuiltIn)
      throw new Error(`The file changes a built-in object, such as Math or Array.prototype.\n${outsideVariable}`)
    if (steps > searchStepsMax)
      throw new Error(`The solution is too slow: one search takes over ${searchStepsMax} steps.`)
  }

  close(): void {
    this.#builtIns.restore()
  }

  #machine(): AnySolution | undefined {
    const own = Object.create(this.#globals) as object
    return solutionIn(this.#evaluate(own, own))
  }

  #compiled(javaScript: string): Evaluate {
    const { body, imported } = countedScript(javaScript)
    const missing = (_: object, name: string | symbol): undefined => {
      if (typeof name === 'symbol') return
      const from = imported.get(name)
      throw new ReferenceError(from === undefined ? `${name} is not defined` : importRefused(from))
    }
    const otherNames = new Proxy(
      {},
      { has: () => true, get: missing, set: (...[on, name]) => missing(on, name) ?? false },
    )
    const head = `(function (others) { with (others) return (${probeName}, { ${Object.keys(this.#globals).join()} }) =>`
    const script = `${head} (globalThis, global) => (function () { 'use strict'; ${body} })() })\n//# sourceURL=${scriptName}`
    // oxlint-disable-next-line no-eval, no-restricted-globals -- Running the student's code is the purpose, and `Function` would shift its lines.
    const link = globalThis.eval(script) as (others: object) => (probe: Probe, globals: object) => Evaluate
    return link(otherNames)(this.#probe(), this.#globals)
  }

  #probe(): Probe {
    let left: unknown
    return {
      step: (line) => {
        if (this.#callSteps === 0) this.#firstLine = line
        if (++this.#callSteps > callStepsMax || ++this.#searchSteps > searchStepsMax)
          refuse('ends', `does not return within ${callStepsMax} steps`)
      },
      written: (target) => {
        if (!this.#builtIns.has(target)) return target
        this.#hasChangedBuiltIn = true
        throw new Offence('read-only-input', 'changes a built-in object')
      },
      compared: (side, line) => {
        if (line !== undefined && isCopy(left, side)) this.lineComparingCopies ??= line
        left = line === undefined ? side : undefined
        return side
      },
      typeOf(read) {
        try {
          return read()
        } catch {
          return 'undefined'
        }
      },
    }
  }
}

/** Looks at one level only, which is enough for a ballot, a stamp or a constant. */
function isCopy(left: unknown, right: unknown): boolean {
  if (left === right || typeof left !== 'object' || typeof right !== 'object' || !left || !right) return false
  const fields = Object.entries(left)
  return (
    fields.length === Object.keys(right).length && fields.every(([key, value]) => Reflect.get(right, key) === value)
  )
}

/** Parsers give `loc`, except Node's, whose stack begins with the line. */
function lineOf(thrown: unknown): number | string | undefined {
  if (!isError(thrown)) return undefined
  const { loc, stack = '' } = thrown as { readonly loc?: { readonly line: number }; readonly stack?: string }
  return loc?.line ?? new RegExp(`(?:^|${scriptName}):(\\d+)`).exec(stack)?.[1]
}

export function notLoaded(thrown: unknown): Error {
  const line = lineOf(thrown)
  const why = headlineOf(asError(thrown)).replace(/^Error: | \(\d+:\d+\)$/g, '')
  return new Error(`The file cannot be loaded${line === undefined ? '' : `, at line ${line}`}: ${why}`)
}
