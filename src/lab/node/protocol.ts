/** `protocol()`: one definition of an algorithm, and the ways to run it from a program or a test. */
import { invalidOption } from '../../base/cardumen-error.ts'
import { checkOptionalNumber, checkOptionNames } from '../../base/option-checks.ts'
import { tracePage } from '../../console/traces/trace-page.ts'
import type { LiveOptions, LiveRun } from '../live/live-run.ts'
import type { Algorithm, AnyAlgorithm, Exploration } from '../protocol/algorithm.ts'
import { checkAlgorithm, checkClaims, checkExploration } from '../protocol/check-algorithm.ts'
import { type SearchOptions, simulateScenario } from '../../simulator/node/simulate-scenario.ts'
import type { System } from '../../system/system.ts'
import type { Bounds, Counterexample, ExplorationResult } from '../../simulator/explorer/exploration.ts'
import type { Totals } from '../../simulator/search/seeds.ts'
import type { TopologyOptions } from '../../simulator/topologies/topology.ts'
import { encodeTrace } from '../../simulator/traces/saved-trace.ts'
import { spaceTimeText } from '../../simulator/traces/space-time-text.ts'
import { windowOf } from '../../simulator/traces/trace-window.ts'
import { checkMembers, type Definition, definitionKey, variantFor } from './algorithm-definition.ts'
import { exploreVariant, seedsDefault, supervisedScenario } from './searches.ts'

/** `claims` are checked in addition to the machine's own. Any other field of an algorithm replaces the machine's. */
export type ProtocolOptions<Machine, Settings = object> = NoInfer<Partial<Omit<Machine, 'members' | 'settings'>>> & {
  readonly machine: Machine
  /** The number of members. By default the machine chooses one for each way of running. */
  readonly members?: number
  readonly settings?: NoInfer<Partial<Settings>>
  /** The name of the planted bug to switch on. */
  readonly bug?: string
}

/** The options of `Protocol.simulate`. */
export interface LabSimulateOptions extends SearchOptions, TopologyOptions {
  /** Number of consecutive seeds to run; default 200, or 1 if `seed` is given. */
  readonly seeds?: number
  /** A fault script, `none`, or by default `swarm`: faults that the machine tolerates, drawn from each seed. */
  readonly faults?: NonNullable<SearchOptions['faults']>
}

/** The part of a counterexample that `draw` needs. */
export type Drawable = Pick<Counterexample, 'events'> & Partial<Pick<Counterexample, 'violation'>>

/** The options of `Protocol.draw`. */
export interface DrawOptions {
  /** Default `text`. */
  readonly format?: 'text' | 'html'
  /** The number of characters in a line of text. */
  readonly width?: number
}

/** An algorithm with the ways to run it, which `protocol` returns. */
export interface Protocol {
  /**
   * Searches all runs within the machine's bounds, or within those given. A broken claim is a verdict, not an error.
   * @throws CardumenError `rule-broken`, `option-invalid`.
   */
  explore(bounds?: Partial<Bounds> & Pick<Exploration, 'members' | 'restarts'>): ExplorationResult
  /**
   * Runs seeds in virtual time.
   * @throws CardumenError `simulation-failed` with the smallest run that breaks a claim; `rule-broken`, `option-invalid`.
   */
  simulate(options?: LabSimulateOptions): Promise<Totals>
  /**
   * Runs once between new members of the system, which join in this process: real links, timers and records on disk.
   * @throws CardumenError `claim-broken`, `rule-broken`, `option-invalid`, `cancelled`, `disk-failed`.
   */
  run(system: System, options?: LiveOptions): Promise<LiveRun>
  /** Returns a space-time diagram: as text with a column for each member, or as a page with the console's picture. */
  draw(counterexample: Drawable, options?: DrawOptions): string
}

/** @throws CardumenError `option-invalid`, which names the field that is wrong. */
export function protocol<State, Message, Timer, Call, Outcome, Persisted = never, Settings extends object = object>(
  options: ProtocolOptions<Algorithm<State, Message, Timer, Call, Outcome, Persisted, Settings>, Settings>,
): Protocol {
  const definition = definitionOf(Object(options) as ProtocolOptions<AnyAlgorithm>)
  const variant = variantFor(definition)
  const ways: Protocol = {
    explore(bounds = {}) {
      checkExploration(bounds, 'bounds')
      if (bounds.members !== undefined) checkMembers(variant, bounds.members)
      return exploreVariant(variant, bounds, { nowMs: () => performance.now() })
    },
    async simulate(search = {}) {
      checkOptionNames('simulate', search, ['seed', 'seeds', 'faults', 'shrink', 'traceFile', 'topology', 'multicast'])
      const { faults = 'swarm', seeds = search.seed === undefined ? seedsDefault : 1 } = search
      return await simulateScenario(supervisedScenario(variant), { ...search, faults, seeds }, search)
    },
    async run(system, live = {}) {
      checkOptionNames('run', live, ['seed', 'kill', 'quietMs', 'signal', 'onEvent'])
      checkOptionalNumber('seed', live.seed, { kind: 'count', least: -Infinity })
      return await (await import('./run-live.ts')).runLive(system, variant, live)
    },
    draw(counterexample, drawing = {}) {
      checkOptionNames('draw', drawing, ['format', 'width'])
      const { format = 'text', ...layout } = drawing
      checkOptionalNumber('width', layout.width, { kind: 'count', least: 1, allowsInfinity: true })
      if (!('events' in Object(counterexample)))
        throw invalidOption('The argument of draw', counterexample, 'the counterexample of a violated exploration')
      if (format === 'text') return spaceTimeText(counterexample.events, layout)
      if (format === 'html') return pageOf(definition.algorithm.name, counterexample)
      throw invalidOption('format', format, '"text" or "html"')
    },
  }
  return Object.defineProperty(ways, definitionKey, { value: definition })
}

function pageOf(model: string, { events, violation: text }: Drawable): string {
  const found = text !== undefined && { violation: { claim: model, text } }
  const trace = encodeTrace({ kind: 'schedule', model, settings: {}, choices: [], digest: '', ...found }, events)
  return tracePage({ window: windowOf(trace), command: undefined }, model)
}

function definitionOf(options: ProtocolOptions<AnyAlgorithm>): Definition {
  const { machine, members, settings, bug, claims = [], ...replaced } = options
  const algorithm = { ...machine, ...replaced }
  checkAlgorithm(machine, 'machine')
  checkAlgorithm(algorithm, 'options')
  checkClaims(claims, 'claims')
  if (settings !== undefined && Object(settings) !== settings) throw invalidOption('settings', settings, 'an object')
  return { algorithm, members, settings, bug, claims }
}
