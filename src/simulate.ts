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
import { CardumenError } from './base/cardumen-error.ts'
import { checkOptionNames } from './base/option-checks.ts'
import { type SearchOptions, simulateScenario } from './simulator/node/simulate-scenario.ts'
import { memberScenario } from './simulator/members/member-scenario.ts'
import type { Director, MemberScenarioOptions, SimulationWorld } from './simulator/members/world.ts'
import type { Scenario } from './simulator/scenario.ts'
import type { Totals } from './simulator/search/seeds.ts'

/** The options of `simulate`. */
export interface SimulateOptions extends Omit<MemberScenarioOptions, 'name'>, SearchOptions {
  /** The simulation's name in messages and file names; default `simulation`. */
  readonly name?: string
}

const optionNames = [
  ...(['name', 'about', 'members', 'membersMin', 'hosts', 'sites', 'durationMs', 'network'] as const),
  'rejoin',
  'tags',
  ...(['faultKinds', 'program', 'modules', 'programs', 'reaches'] as const),
  ...(['seed', 'seeds', 'faults', 'shrink', 'traceFile'] as const),
] as const

/**
 * Runs the program with one or more seeds, in virtual time.
 * @throws CardumenError `simulation-failed` for the first seed that breaks a claim, `simulation-stuck` if that run waits
 * for something that never comes; `option-invalid`.
 */
export async function simulate(options: SimulateOptions, director: Director<SimulationWorld>): Promise<Totals> {
  return await simulateScenario(defineScenario(options, director), options)
}

/** Defines a simulation for the command line: `cardumen simulate FILE` runs the export named `scenario`. */
export function defineScenario(options: SimulateOptions, director: Director<SimulationWorld>): Scenario {
  if (typeof options !== 'object' || options === null)
    throw new CardumenError(
      'option-invalid',
      'A simulation needs an options object, and a function that acts on its world.',
    )
  checkOptionNames('A simulation', options, optionNames)
  const { name = 'simulation' } = options
  return memberScenario({ ...options, name }, director)
}

// Simulations of whole members.
export type { Disk, DiskFile } from './platform/disk.ts'
export type { Distribution, Fault, FaultKind, OnLink, Window } from './simulator/faults/fault.ts'
export type { NetworkOptions } from './simulator/faults/network-conditions.ts'
export type {
  ClientOperation,
  Director,
  Life,
  MemberProgram,
  SimulationWorld,
  World,
  WorldClient,
} from './simulator/members/world.ts'
export type { Programs } from './simulator/running/virtual-child.ts'
export type { ProgramProcess, VirtualProgram } from './simulator/running/virtual-child.ts'
export type { ModuleFactory } from './simulator/running/virtual-worker.ts'
export type { Modules } from './simulator/running/virtual-worker.ts'
export type { ModuleSurroundings } from './simulator/running/virtual-worker.ts'
export type { Plan, Report, Scenario, Surroundings, Violation } from './simulator/scenario.ts'
export type { Totals } from './simulator/search/seeds.ts'
export type { Traffic } from './simulator/topologies/interconnect.ts'
export type { Topology, TopologyOptions } from './simulator/topologies/topology.ts'

// Emulated devices.
export {
  Actuator,
  type ActuatorOptions,
  type DeadlineReport,
  type MissedDeadline,
} from './simulator/devices/actuator.ts'
export type { DeviceOptions } from './simulator/devices/device.ts'
export { type Reading, Sensor, type SensorOptions } from './simulator/devices/sensor.ts'

// Histories from any source, and the checkers for them.
export { models } from './simulator/checkers/models/model-named.ts'
export { pairEvents, readHistory, type HistoryEvent } from './simulator/checkers/read-history.ts'
export { HistoryRecorder, type Completion, type Invocation } from './simulator/checkers/history-recorder.ts'
export type { Json } from './simulator/checkers/history-values.ts'
export type { Model, ModelName } from './simulator/checkers/models/sequential-model.ts'
export type { Operation } from './simulator/checkers/history-operation.ts'
export type { CertainVerdict, Held, Undecided, Verdict, Violated } from './simulator/checkers/verdict.ts'
export { checkLinearizable, type CheckOptions } from './simulator/checkers/linearizable.ts'
export { checkSequential } from './simulator/checkers/sequential.ts'
export { checkCausal } from './simulator/checkers/causal.ts'
export { checkPram } from './simulator/checkers/pram.ts'
export { checkEventual } from './simulator/checkers/eventual.ts'
export { checkDelta } from './simulator/checkers/delta.ts'
export { checkEntry, checkRelease, checkWeak } from './simulator/checkers/synchronised.ts'
export { withLocks } from './simulator/checkers/models/with-locks.ts'

// Checkers that work on plain records.
export { checkDurability, type WriteRecord } from './simulator/checkers/durability.ts'
export {
  checkExclusion,
  type ExclusionRecords,
  type StoreWrite,
  type Tenure,
} from './simulator/checkers/check-exclusion.ts'
export { checkExecutions, type CallRecord, type ExecutionPromise } from './simulator/checkers/executions.ts'
export { checkLeadership, type Leadership } from './simulator/checkers/leadership.ts'
export { checkOrderedDelivery, type DeliveryLog } from './simulator/checkers/ordered-delivery.ts'
export { checkOwnership, type Ownership } from './simulator/checkers/check-ownership.ts'
export { checkProgress, type Attempt, type ProgressBounds } from './simulator/checkers/progress.ts'
export { checkSerializable, type ListAccess, type TransactionRecord } from './simulator/checkers/serializable.ts'

// For your own protocol, written as a machine: run it in a small random world, or explore all of its runs.
export type { Context, Effects, Input, Machine } from './base/machine.ts'
export { address, incarnation, memberId, memberOf } from './base/identifiers.ts'
export type { Address, Incarnation, Instant, MemberId } from './base/identifiers.ts'
export { seededRandom, type Random } from './base/random.ts'
export { MachineWorld } from './simulator/machines/machine-world.ts'
export type { MachineWorldOptions, WorldCounts, WorldEvent } from './simulator/machines/machine-world-options.ts'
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

// The types that the declarations above mention.
export type { Branded } from './base/identifiers.ts'
export type { Summary } from './kernel/trace-summary.ts'
export type { TraceEffect, TraceEvent, TraceField, TraceHook, TraceInput } from './platform/trace.ts'
export type { Foresight, OperationShape, Outlook, Step } from './simulator/checkers/models/sequential-model.ts'
export type { ProcessName } from './simulator/checkers/history-operation.ts'
export type { Happening, OccurrenceName } from './simulator/explorer/exploration.ts'
export type {
  AnyGlobal,
  ArmedTimer,
  CanonicalForm,
  Flight,
  MemberState,
  Output,
  Part,
  Recorded,
  Spent,
  WaitingCall,
} from './simulator/explorer/global-state.ts'
export type {
  EngineFault,
  FaultCounts,
  HostFault,
  LinkFault,
  MemberFault,
  PartitionFault,
} from './simulator/faults/fault.ts'
export type { Grouping, LayoutOptions } from './simulator/faults/host-layout.ts'
export type { Summarize } from './simulator/machines/life-trace.ts'
export type { DiskCounts } from './simulator/machines/record-disk.ts'
export type { MemberScenarioOptions } from './simulator/members/world.ts'
export type { ModuleExports } from './simulator/running/virtual-worker.ts'
export type { Macrotask, StrayListener, WorldGuards } from './simulator/scenario.ts'
