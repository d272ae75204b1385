/**
 * The interfaces that a simulation's code uses: `World` for the director, `Life` for the members' programs.
 *
 * The director is the function passed to `simulate`. It plays the outside world: it lets clients act, injects faults
 * and checks claims. It runs in virtual time but on no member, so no crash can stop it. A member's own program receives
 * a `System` and a `Life`, and does not know that it is simulated.
 */
import { type MemberRole, type Tags } from '../../kernel/member-role.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { Disk } from '../../platform/disk.ts'
import type { Random } from '../../base/random.ts'
import type { System } from '../../system/system.ts'
import type { HistoryRecorder, Invocation } from '../checkers/history-recorder.ts'
import type { Json } from '../checkers/history-values.ts'
import type { Fault, FaultKind } from '../faults/fault.ts'
import type { LayoutOptions } from '../faults/host-layout.ts'
import type { NetworkOptions } from '../faults/network-conditions.ts'
import type { Programs } from '../running/virtual-child.ts'
import type { Modules } from '../running/virtual-worker.ts'
import type { Violation } from '../scenario.ts'

/** The simulated members, as a scenario sees and directs them. */
export interface World {
  readonly seed: number
  /** The names of all members, running or not. */
  readonly names: readonly string[]
  /**
   * This run's fault script, for claims that depend on which faults were possible. A fault of hosts is followed by what
   * it means for the members.
   */
  readonly faults: readonly Fault[]
  /** How long scripted faults can last, in virtual milliseconds. Client work should last as long. */
  readonly durationMs: number
  /** Virtual milliseconds since every member was first ready. */
  readonly nowMs: number
  readonly random: Random
  /** The `System` of the member's current life. @throws CardumenError `member-died` while it is down. */
  system(name: string): System
  isUp(name: string): boolean
  /**
   * Runs a function on a member, as part of its program.
   * @throws CardumenError `member-died`: with executed `no` if the member was down, `unknown` if it died during the
   * operation.
   */
  on<Result>(name: string, run: (system: System, life: Life) => Promise<Result> | Result): Promise<Result>
  sleep(ms: number): Promise<void>
  /**
   * Checks the condition every virtual millisecond.
   * @throws CardumenError `timed-out` if it does not become true in time.
   */
  until(condition: () => boolean, options: { readonly withinMs: number; readonly what?: string }): Promise<void>
  /**
   * Waits until the script's last fault has ended and every member is ready again.
   * @throws CardumenError `timed-out`.
   */
  calm(options?: { readonly withinMs?: number }): Promise<void>
  /** Injects a fault; the returned function lifts it. Its `atMs` and `untilMs` count from now. */
  inject(fault: Fault): () => void
  /** Kills the member's process (the default) or its whole machine. The member stays down until `restart`. */
  crash(name: string, how?: 'process' | 'machine'): void
  /** Resolves when the new life is ready. */
  restart(name: string): Promise<System>
  /** Stops the member's process until `resume`, as SIGSTOP does. */
  pause(name: string): void
  resume(name: string): void
  /** Blocks all messages between the two sides until the returned function is called. */
  partition(side: readonly string[], otherSide: readonly string[]): () => void
  /** Starts a history for the checkers. Its operations count towards what the run has checked. */
  history(): HistoryRecorder
  /** Records a checker's verdict. If the claim does not hold, the run continues but fails at its end. */
  check(result: { readonly holds: boolean | undefined } & Partial<Violation>): void
  /** Like `check`, for a claim that the director has evaluated itself. */
  expect(holds: boolean, claim: string, text: string): void
}

/** What `simulate` gives its director. New methods go here, because users may have their own objects of type `World`. */
export interface SimulationWorld extends World {
  /**
   * Lets each client perform one operation after another until `durationMs` is over, and resolves to their history.
   * A CardumenError is only recorded; any other error of an operation is thrown.
   */
  clients(clients: readonly WorldClient[]): Promise<HistoryRecorder>
  /** Adds a line to the trace, in the member's column if one is given. It does not change the run. */
  note(text: string, member?: string): void
  /** Counts this seed among those in which something happened. The option `reaches` can demand it. */
  reached(label: string): void
}

/** A client of `world.clients`. It outlives its member, and waits while that is down. */
export interface WorldClient {
  readonly member: string
  /** The longest pause before an operation; each pause is drawn. Default 50. */
  readonly pauseMsMax?: number
  next(): ClientOperation
}

/** What the history records of an operation, and the function that performs it on the client's member. */
export interface ClientOperation extends Invocation {
  run(system: System, life: Life): Promise<Json | undefined | void> | Json | undefined | void
}

/** One life of a member, as its program sees it. */
export interface Life {
  readonly name: string
  /** Counts the member's lives, starting at 1. */
  readonly number: number
  /** Still contains everything that earlier lives synced. */
  readonly disk: Disk
}

/**
 * Runs at the start of every life and resolves when the member is ready. Work that it started may continue after that.
 */
export type MemberProgram = (system: System, life: Life) => Promise<void> | void

/** The function that acts on the world and checks it. If it rejects, the run fails. */
export type Director<Given extends World = World> = (world: Given) => Promise<void>

/** The members, network and programs of a scenario. */
export interface MemberScenarioOptions extends LayoutOptions {
  /** In kebab-case. */
  readonly name: string
  readonly about?: string
  /** The number of members, or their names. Default 3. */
  readonly members?: number | readonly string[]
  /** The fewest members that shrinking may reduce a failing run to. Default 1. */
  readonly membersMin?: number
  /** Virtual milliseconds of work and faults. Default 10,000. */
  readonly durationMs?: number
  readonly network?: Partial<NetworkOptions>
  /** The kinds of fault that a swarm draws from. Default: all that this world supports. */
  readonly faultKinds?: readonly FaultKind[]
  /**
   * Runs at the start of every life of every member. State belongs inside the function: module state would be shared
   * between members.
   */
  readonly program?: MemberProgram
  /**
   * True: a member that has lost its lease joins again in the same life, as with `join({ rejoin: true })`. Default: its life
   * ends, and a new one starts, as under a supervisor.
   */
  readonly rejoin?: boolean
  /** The tags with which members join, by their names. */
  readonly tags?: Readonly<Record<string, Tags>>
  /** The modules that `system.import` finds, by the end of their path. */
  readonly modules?: Modules
  /** The programs that `system.run` finds. */
  readonly programs?: Programs
  /** Labels of `world.reached`. A search of several seeds fails if none of them reaches one of these. */
  readonly reaches?: readonly string[]
}

/** Further options for Cardumen's own scenarios. */
export interface ProductScenarioOptions extends MemberScenarioOptions {
  /** True: like PostgreSQL, the engine also keeps the contents of files, and reads many keys at once. */
  readonly isDatabase?: boolean
  /** True: like PostgreSQL, the engine has a table for writes that programs commit with their own transactions. */
  readonly hasStaging?: boolean
  /** True: every member says that it has every executable, so that programs can be placed. */
  readonly findsExecutables?: boolean
  /** The members that are not programs. */
  readonly roles?: Readonly<Record<string, MemberRole>>
  /** The members whose root is not the system's. Each joins once its root is known. */
  readonly roots?: Readonly<Record<string, Promise<Capability>>>
}
