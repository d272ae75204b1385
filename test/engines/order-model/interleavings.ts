/**
 * Tries every interleaving of a few processes, breadth first, so that a violation comes with a shortest trace.
 *
 * A process is a generator that yields its atomic steps, and so reads like the procedure that it models. The simulator's
 * explorer would need each procedure as a machine of messages. A generator cannot be copied, so the state of a process
 * is the list of the results of its steps, from which it is replayed.
 */

export interface Step<World, Result = unknown> {
  readonly label: string
  readonly isEnabled?: (world: World) => boolean
  /** The step has this many outcomes, and `run` gets the index of one. */
  readonly choices?: (world: World) => number
  /** Changes only `world`, and returns plain data. */
  readonly run: (world: World, choice: number) => Result
  /** Set if the process may rest here. It is called when no process can move. Any other blocked step is a deadlock. */
  readonly atRest?: (world: World) => void
}

export type Steps<World, Result = void> = Generator<Step<World>, Result>

export interface Process<World> {
  readonly name: string
  readonly start: () => Steps<World, unknown>
  readonly isAlive: (world: World) => boolean
}

export interface Verdict {
  readonly violation: string | undefined
  readonly trace: readonly string[]
  readonly states: number
}

class Violation extends Error {}

export function check(holds: boolean, violation: string): void {
  if (!holds) throw new Violation(violation)
}

export function* perform<World, Result>(step: Step<World, Result>): Steps<World, Result> {
  return (yield step) as Result
}

/** How far one process has come. */
class Position<World> {
  static #count = 0
  readonly id = Position.#count++
  readonly process: Process<World>
  /** Unset at the end. */
  readonly step: Step<World> | undefined
  readonly #results: readonly unknown[]
  readonly #successors = new Map<string | undefined, Position<World>>()

  constructor(process: Process<World>, results: readonly unknown[]) {
    const steps = process.start()
    let next = steps.next()
    for (const result of results) next = steps.next(result)
    this.process = process
    this.step = next.done === true ? undefined : next.value
    this.#results = results
  }

  after(result: unknown): Position<World> {
    const create = (): Position<World> => new Position(this.process, [...this.#results, result])
    return this.#successors.getOrInsertComputed(JSON.stringify(result), create)
  }
}

interface State<World> {
  /** As JSON, which serves both as a hash key and for copying. */
  readonly world: string
  readonly positions: readonly Position<World>[]
  readonly origin?: { readonly state: State<World>; readonly label: string }
}

export function explore<World>(initial: World, processes: readonly Process<World>[]): Verdict {
  const states: State<World>[] = [
    { world: JSON.stringify(initial), positions: processes.map((process) => new Position(process, [])) },
  ]
  const visited = new Set<string>()
  for (const state of states) {
    const { positions } = state
    const world = JSON.parse(state.world) as World
    const steps = positions.map(({ process, step }) => (process.isAlive(world) ? step : undefined))
    let label: string | undefined
    try {
      for (const [index, position] of positions.entries()) {
        const step = steps[index]
        if (step === undefined || step.isEnabled?.(world) === false) continue
        const choices = step.choices?.(world) ?? 1
        for (let choice = 0; choice < choices; choice++) {
          label = `${position.process.name} ${step.label}${choices > 1 ? ` (${choice})` : ''}`
          const changed = JSON.parse(state.world) as World
          const moved = positions.with(index, position.after(step.run(changed, choice)))
          const text = JSON.stringify(changed)
          const key = moved.map(({ process, step, id }) => (step && process.isAlive(changed) ? id : '')).join() + text
          if (visited.has(key)) continue
          visited.add(key)
          states.push({ world: text, positions: moved, origin: { state, label } })
        }
      }
      if (label !== undefined) continue
      for (const step of steps) check(step === undefined || step.atRest !== undefined, 'deadlock')
      for (const step of steps) step?.atRest?.(world)
    } catch (error) {
      if (!(error instanceof Violation)) throw error
      const trace = label === undefined ? [] : [label]
      for (let { origin } = state; origin !== undefined; origin = origin.state.origin) trace.unshift(origin.label)
      return { violation: error.message, trace, states: states.length }
    }
  }
  return { violation: undefined, trace: [], states: states.length }
}
