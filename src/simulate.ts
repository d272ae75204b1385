/**
 * The public entry point of the simulator: a test runs its distributed program in a world that is determined by a seed.
 *
 * `simulate` runs a system of virtual members, each with an ordinary `System`. If a claim about the system is broken, it
 * rejects with the smallest run that breaks it and the command that repeats that run. It works in any test runner. The
 * checkers are exported for histories from any source; the explorer and a smaller world are for protocols written as
 * machines. Nothing here starts a process, opens a socket or waits in real time. While a simulation runs, its programs
 * cannot use real time, randomness or I/O: the error names what they tried to use.
 */
import './check-node.ts'
import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { CardumenError, isCardumenError } from './base/cardumen-error.ts'
import { messageOf } from './base/thrown.ts'
import { type Fault, faultsMax } from './simulator/faults/fault.ts'
import { memberScenario, type MemberScenarioOptions } from './simulator/members/member-scenario.ts'
import type { Director } from './simulator/members/world.ts'
import type { Plan, Scenario } from './simulator/scenario.ts'
import { runSeeds, type Totals } from './simulator/search/seeds.ts'
import { decodeTrace, type SavedTrace } from './simulator/traces/saved-trace.ts'
import { shellWord } from './node/simulation/command-word.ts'
import { reportFailedRun } from './node/simulation/failed-run.ts'
import { installGuards } from './node/simulation/guards/guards.ts'
import { nodeSurroundings } from './node/simulation/surroundings.ts'

export interface SimulateOptions extends Omit<MemberScenarioOptions, 'name'> {
  /** The simulation's name in messages and file names; default `simulation`. */
  readonly name?: string
  /**
   * The first seed; default 1. The environment variable CARDUMEN_SEED overrides it and runs that seed alone.
   * CARDUMEN_REPLAY names a saved trace, and then only the run of that trace is repeated.
   */
  readonly seed?: number
  /** Number of consecutive seeds to run; default 1. */
  readonly seeds?: number
  /** @deprecated Use `durationMs`. */
  readonly duration?: number
  /** A fault script, or `swarm`: random faults drawn from each seed. Default `none`. */
  readonly faults?: 'none' | 'swarm' | Iterable<Fault>
  /** Whether a failing run is shrunk before it is reported; default true. */
  readonly shrink?: boolean
  /** Where the trace of a failing run is saved; default: a file in the state folder. */
  readonly traceFile?: string
}

/**
 * Runs the program with one or more seeds, in virtual time.
 * @throws CardumenError `simulation-failed` for the first seed that breaks a claim, `simulation-stuck` if that run waits
 * for something that never comes; `option-invalid`.
 */
export async function simulate(options: SimulateOptions, director: Director): Promise<Totals> {
  const scenario = defineScenario(options, director)
  const program = programCommand()
  const saved = planFromEnvironment(scenario.name)
  const asked = { first: options.seed ?? 1, count: options.seeds ?? 1, faults: listed(options.faults ?? 'none') }
  using guards = installGuards()
  const surroundings = nodeSurroundings(guards)
  const seeds = saved === undefined ? { ...asked, ...seedFromEnvironment() } : { ...saved, first: saved.seed, count: 1 }
  const { totals, failure } = await runSeeds(scenario, seeds, surroundings)
  if (failure === undefined) return totals
  const { text, report } = await reportFailedRun({
    ...{ scenario, failure, surroundings, module: undefined, traceFile: options.traceFile },
    isShrunk: options.shrink !== false && saved === undefined,
    seedCommand: saved === undefined ? `CARDUMEN_SEED=${failure.plan.seed} ${program}` : undefined,
    replayCommand: (traceFile) => `CARDUMEN_REPLAY=${traceFile} ${program}`,
  })
  throw new CardumenError(report.violations[0]?.claim === 'stuck' ? 'simulation-stuck' : 'simulation-failed', text)
}

/**
 * Turns the script into an array: every seed reads it from the start, and a generator can be read only once. An endless
 * one is cut just above the limit, and refused when the plan is made.
 */
function listed(faults: NonNullable<SimulateOptions['faults']>): NonNullable<SimulateOptions['faults']> {
  if (typeof faults !== 'object' || Array.isArray(faults) || !(Symbol.iterator in faults)) return faults
  return Iterator.from(faults)
    .take(faultsMax + 1)
    .toArray()
}

/** Defines a simulation for the command line: `cardumen simulate FILE` runs the export named `scenario`. */
export function defineScenario(options: SimulateOptions, director: Director): Scenario {
  if (typeof options !== 'object' || options === null)
    throw new CardumenError(
      'option-invalid',
      'A simulation needs an options object, and a function that acts on its world.',
    )
  const { name = 'simulation', duration, ...rest } = options
  return memberScenario({ ...rest, name, ...(duration !== undefined && { durationMs: duration }) }, director)
}

function seedFromEnvironment(): { readonly first: number; readonly count: 1 } | undefined {
  const text = process.env['CARDUMEN_SEED']
  if (text === undefined || text === '') return undefined
  if (/^\d{1,10}$/.test(text)) return { first: Number(text), count: 1 }
  throw new CardumenError('option-invalid', `CARDUMEN_SEED is "${text}"; a seed must be a whole number.`)
}

/** Undefined if CARDUMEN_REPLAY is not set, or names a trace of another simulation. */
function planFromEnvironment(name: string): Plan | undefined {
  const file = process.env['CARDUMEN_REPLAY']
  if (file === undefined || file === '') return undefined
  const { header } = readTrace(file)
  if (header?.kind !== 'run')
    throw new CardumenError('trace-invalid', `${file}, which CARDUMEN_REPLAY names, is not a saved run.`)
  return header.scenario === name ? header.plan : undefined
}

function readTrace(file: string): SavedTrace {
  try {
    return decodeTrace(readFileSync(file, 'utf8'))
  } catch (cause) {
    const code = isCardumenError(cause) ? cause.code : 'option-invalid'
    const text = `${file}, which CARDUMEN_REPLAY names, cannot be read: ${messageOf(cause)}`
    throw new CardumenError(code, text, { cause })
  }
}

/** The command that runs this program or test. Vitest runs test files in its own workers, so the file comes from the stack. */
function programCommand(): string {
  const cwd = process.cwd()
  if (process.env['VITEST'] !== undefined) return `npx vitest run ${shellWord(relative(cwd, callerFile() ?? cwd))}`
  const file = relative(cwd, process.argv[1] ?? callerFile() ?? cwd)
  return ['node', ...nodeOptions(), file, ...process.argv.slice(2)].map(shellWord).join(' ')
}

/** `node --test` passes every Node option to the processes of its test files; only those that load modules matter there. */
function nodeOptions(): readonly string[] {
  if (process.env['NODE_TEST_CONTEXT'] === undefined) return process.execArgv
  return process.execArgv.filter((option) => /^--(import|require|loader|conditions|env-file)=/.test(option))
}

function callerFile(): string | undefined {
  const frames = new Error('where').stack?.split('\n') ?? []
  const urls = frames.map((frame) => /((?:file:\/\/|\/)[^()\s]+?):\d+:\d+/.exec(frame)?.[1])
  const file = urls.find((url) => url !== undefined && !url.includes('/node_modules/') && !url.includes('/simulate.'))
  return file?.startsWith('file:') === true ? fileURLToPath(file) : file
}

// Simulations of whole members.
export type { Disk, DiskFile } from './platform/disk.ts'
export type { Distribution, Fault, FaultKind, OnLink, Window } from './simulator/faults/fault.ts'
export type { NetworkOptions } from './simulator/faults/network-conditions.ts'
export type { Director, Life, MemberProgram, World } from './simulator/members/world.ts'
export type { ProgramProcess, Programs, VirtualProgram } from './simulator/running/virtual-processes.ts'
export type { ModuleFactory, Modules, ModuleSurroundings } from './simulator/running/virtual-workers.ts'
export type { Plan, Report, Scenario, Surroundings, Violation } from './simulator/scenario.ts'
export type { Totals } from './simulator/search/seeds.ts'

// Histories from any source, and the checkers for them.
export { models } from './simulator/checkers/models/model-named.ts'
export { pairEvents, readHistory, type HistoryEvent } from './simulator/checkers/history.ts'
export { HistoryRecorder, type Asked, type Completion, type Invocation } from './simulator/checkers/history-recorder.ts'
export type { Json } from './simulator/checkers/json-value.ts'
export type { Model, ModelName } from './simulator/checkers/models/model.ts'
export type { Operation } from './simulator/checkers/operation.ts'
export type { CertainVerdict, Held, Undecided, Verdict, Violated } from './simulator/checkers/verdict.ts'
export { checkLinearizable, type CheckOptions } from './simulator/checkers/linearizable.ts'
export { checkSequential } from './simulator/checkers/sequential.ts'
export { checkCausal } from './simulator/checkers/causal.ts'
export { checkPram } from './simulator/checkers/pram.ts'
export { checkEventual } from './simulator/checkers/eventual.ts'

// Checkers that work on plain records.
export { checkDurability, type WriteRecord } from './simulator/checkers/durability.ts'
export { checkExclusion, type ExclusionRecords, type StoreWrite, type Tenure } from './simulator/checkers/exclusion.ts'
export { checkExecutions, type CallRecord, type ExecutionPromise } from './simulator/checkers/executions.ts'
export { checkLeadership, type Leadership } from './simulator/checkers/leadership.ts'
export { checkOrderedDelivery, type DeliveryLog } from './simulator/checkers/ordered-delivery.ts'
export { checkOwnership, type Ownership } from './simulator/checkers/ownership.ts'
export { checkProgress, type Attempt, type ProgressBounds } from './simulator/checkers/progress.ts'
export { checkSerializable, type ListAccess, type TransactionRecord } from './simulator/checkers/serializable.ts'

// For your own protocol, written as a machine: run it in a small random world, or explore all of its runs.
export type { Context, Effects, Input, Machine } from './base/machine.ts'
export { address, incarnation, memberId, memberOf } from './base/identifiers.ts'
export type { Address, Incarnation, Instant, MemberId } from './base/identifiers.ts'
export { seededRandom, type Random } from './base/random.ts'
export { MachineWorld } from './simulator/machines/machine-world.ts'
export type { MachineWorldOptions, Sight, WorldCounts, WorldEvent } from './simulator/machines/machine-world-options.ts'
export { explore, type ExploreOptions } from './simulator/explorer/explore.ts'
export type {
  AnyModel,
  Bounds,
  Choice,
  Counterexample,
  ExplorationModel,
  ExplorationResult,
  PlannedCall,
} from './simulator/explorer/exploration.ts'
export { replay, type ReplayStep } from './simulator/explorer/replay.ts'
export type { GlobalState } from './simulator/explorer/global-state.ts'
