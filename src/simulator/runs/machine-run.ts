/**
 * The generic part of a scenario of machines: it makes the world, checks the state after each step, and reports.
 *
 * A scenario extends `MachineRun` with the programs that use its machine and with its claims. Saved traces replay only
 * as long as a run draws its random numbers and schedules its events in the same order.
 */
import { assert } from '../../base/assert.ts'
import { type Address, memberOf } from '../../base/identifiers.ts'
import type { Machine } from '../../base/machine.ts'
import type { Random } from '../../base/random.ts'
import type { TraceHook } from '../../platform/trace.ts'
import type { CertainVerdict } from '../checkers/verdict.ts'
import { countIn, type Counts } from '../result-counts.ts'
import { type FaultKind, networkFaultKinds } from '../faults/fault.ts'
import { usualNetwork } from '../faults/network-conditions.ts'
import type { MachineWorldOptions, WorldEvent } from '../machines/machine-world-options.ts'
import { MachineWorld } from '../machines/machine-world.ts'
import { pick, randomStream } from '../random-streams.ts'
import { memberNames, type Plan, type Report, type Scenario, type Violation, violationsMax } from '../scenario.ts'
import { topologyOf } from '../topologies/topology.ts'

/** What an observer or a test adds to a plan. */
export interface RunOptions<Tested> {
  /** Replaces the scenario's machine, for example by a faulty one. */
  readonly machine?: Tested
  readonly onTrace?: TraceHook
  /** Counts the outcomes by kind, over all runs that share the map. */
  readonly counts?: Counts
  /** Replaces the scenario's time without faults after the work. */
  readonly quietMs?: number
}

const memberKinds = ['crash', 'pause', 'slow', 'clock-offset', 'clock-drift', 'clock-jump'] as const
/** The faults that affect a machine that persists nothing. */
export const machineFaultKinds: readonly FaultKind[] = [...networkFaultKinds, ...memberKinds]
const spuriousTimersMax = 20

/** Returns the function that makes a scenario. `classOf` lets the class follow the description in its file. */
export function machineScenario<Tested>(
  classOf: () => new (plan: Plan, options: RunOptions<Tested>) => { play(): Report },
  described: Pick<Scenario, 'name' | 'about' | 'durationMs'> & Partial<Scenario>,
): (options?: RunOptions<Tested>) => Scenario {
  return (options) => ({
    members: { min: 2, usual: 4, max: 8 },
    faultKinds: machineFaultKinds,
    ...described,
    // Asynchronous, so that an impossible plan rejects instead of throwing.
    run: async (plan, { onTrace }) => new (classOf())(plan, { ...options, ...(onTrace && { onTrace }) }).play(),
  })
}

export abstract class MachineRun<State, Message, Timer, Call, Outcome extends { kind: string }, Persisted = never> {
  readonly world: MachineWorld<State, Message, Timer, Call, Outcome, Persisted>
  protected readonly plan: Plan
  protected readonly options: RunOptions<unknown>
  protected readonly names: readonly string[]
  protected readonly violations: ViolationList = new ViolationList(() => this.world.nowMs)
  readonly #latest = new Map<string, Address>()
  #statesChecked = 0

  constructor(
    plan: Plan,
    options: RunOptions<unknown> & { readonly machine: Machine<State, Message, Timer, Call, Outcome, Persisted> },
    traffic: Pick<MachineWorldOptions<State, Message, Timer, Call, Outcome>, 'network' | 'sizeOf' | 'strays'> = {},
  ) {
    this.plan = plan
    this.options = options
    this.names = memberNames(plan.members)
    const { machine, onTrace } = options
    this.world = new MachineWorld({
      machine,
      onTrace,
      ...traffic,
      network: { ...(traffic.network ?? usualNetwork), ...topologyOf(plan) },
      seed: plan.seed,
      names: this.names,
      faults: plan.faults,
      initial: (self, life) => this.initial(self, life),
      onOutcome: (member, outcome) => {
        countIn(options.counts, outcome.kind)
        this.onOutcome(member, outcome)
      },
      onStarted: (member) => {
        this.#latest.set(memberOf(member), member)
        this.onStarted(member)
      },
      onCrashed: (member, how) => this.onCrashed(member, how),
      onBreak: (one, other) => this.onBreak?.(one, other),
      fate: (from, to, message) => this.fate?.(from, to, message),
      onEvent: (event) => {
        this.onEvent?.(event)
        if (event.kind === 'stepped') this.#onStepped(event.member)
      },
    })
  }

  /** Schedules the programs, runs the world and checks the end. Returns the number of operations that it checked. */
  protected abstract work(random: Random): number
  /** Called after each step, until a claim is broken. */
  protected abstract checkState(state: State, member: Address): void

  // These are the world's options of the same names.
  protected abstract initial(self: Address, life: number): State
  protected abstract onOutcome(member: Address, outcome: Outcome): void
  protected abstract onStarted(member: Address): void
  protected abstract onCrashed(member: Address, how: 'process' | 'machine'): void
  protected onBreak?(one: Address, other: Address): void
  protected onEvent?(event: WorldEvent<Message, Timer, Call, Outcome, Persisted>): void
  protected fate?(from: Address, to: Address, message: Message): readonly number[] | undefined

  play(): Report {
    let operations = 0
    try {
      for (const name of this.names) this.world.start(name)
      operations = this.work(randomStream(this.plan.seed, 'work'))
    } catch (error) {
      // A machine that throws has broken one of its own invariants.
      this.violations.add('invariant', String(error))
    }
    const { nowMs, counts, faults, digest, traffic } = this.world
    const checked = operations + this.#statesChecked
    return {
      violations: this.violations.all,
      virtualMs: nowMs,
      events: counts.events,
      checked,
      faults,
      digest,
      ...(traffic && { traffic }),
    }
  }

  running(): Address[] {
    return [...this.#latest.values()].filter((each) => this.world.isRunning(each))
  }

  states(): State[] {
    return this.running().flatMap((each) => this.world.stateOf(each) ?? [])
  }

  /** The member's current life, or its last one. */
  protected latest(name: string): Address {
    const found = this.#latest.get(name)
    assert(found !== undefined, `${name} has been started`)
    return found
  }

  /** Picks a member; undefined if it is down. */
  protected anyMember(random: Random): Address | undefined {
    return this.world.addressOf(pick(random, this.names))
  }

  /** Runs a function after a delay, unless this life has ended by then. */
  protected afterIn(life: Address, delayMs: number, run: () => void): void {
    this.world.after(delayMs, () => {
      if (this.world.isRunning(life)) run()
    })
  }

  /** Runs a function at random moments within the plan's duration. */
  protected sometimes(random: Random, times: number, run: (number: number) => void): void {
    for (let number = 1; number <= times; number++)
      this.world.at(random.next() * this.plan.durationMs, () => run(number))
  }

  /** In some runs, fires timers at the wrong time, which machines must tolerate. */
  protected spuriously(random: Random, fire: () => void): void {
    if (random.next() < 0.3) this.sometimes(random, 1 + random.below(spuriousTimersMax), fire)
  }

  /** Runs through the plan's faults, lifts them, and runs for this much longer. */
  protected runAndHeal(quietMs: number): void {
    this.world.run(this.plan.durationMs)
    this.world.heal()
    this.world.run(this.plan.durationMs + quietMs)
  }

  protected crashBriefly(member: Address, how: 'process' | 'machine', downMs: number): void {
    this.world.crash(member, how)
    this.world.after(downMs, () => {
      if (this.world.addressOf(memberOf(member)) === undefined) this.world.start(memberOf(member))
    })
  }

  #onStepped(member: Address): void {
    const state = this.world.stateOf(member)
    if (state === undefined || this.violations.all.length > 0) return
    this.#statesChecked++
    this.checkState(state, member)
  }
}

/** The violations of one run, in order, each with its claim and the virtual time at which it was detected. */
export class ViolationList {
  readonly all: Violation[] = []
  readonly nowMs: () => number

  constructor(nowMs: () => number) {
    this.nowMs = nowMs
  }

  expect(holds: boolean, claim: string, text: string): void {
    if (!holds) this.add(claim, text)
  }

  check(verdict: CertainVerdict): void {
    if (!verdict.holds) this.add(verdict.claim, verdict.text)
  }

  add(claim: string, text: string): void {
    if (this.all.length < violationsMax) this.all.push({ claim, text: `${this.nowMs().toFixed(1)} ms: ${text}` })
  }
}
