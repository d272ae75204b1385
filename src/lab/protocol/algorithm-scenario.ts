/** Makes the simulator's scenario of an algorithm, which gives it seeds, swarms, shrinking and replay. */
import { CardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import { diskFaultKinds, type Fault } from '../../simulator/faults/fault.ts'
import { usualNetwork } from '../../simulator/faults/network-conditions.ts'
import { randomStream } from '../../simulator/random-streams.ts'
import type { Plan, Report, Scenario, Surroundings } from '../../simulator/scenario.ts'
import { machineFaultKinds } from '../../simulator/runs/machine-run.ts'
import { topologyOf } from '../../simulator/topologies/topology.ts'
import { LabWorld } from './lab-world.ts'
import type { Variant } from './variant.ts'

const rounds = 8
const detectMsMax = 100
/** The most events that may be pending, or happen in one millisecond. */
const eventsMax = 100_000

/** @param runEventsMax - a run with more events breaks the rules. */
export function scenarioOf(variant: Variant, runEventsMax = Number.POSITIVE_INFINITY): Scenario {
  const { about, members, durationMs } = variant.algorithm
  return {
    name: variant.name,
    about,
    members,
    durationMs,
    faultKinds: [...machineFaultKinds, ...diskFaultKinds],
    admit: (faults, names) => admitted(variant, faults, names),
    run: async (plan, surroundings) => play(variant, plan, surroundings, runEventsMax),
  }
}

function admitted(
  { algorithm, settings }: Variant,
  drawn: readonly Fault[],
  members: readonly string[],
): readonly Fault[] {
  const mortal = algorithm.mortal?.({ members, settings }) ?? members
  const faults = drawn.flatMap((fault): Fault[] => {
    if (!algorithm.faults.includes(fault.kind)) return []
    if (fault.kind !== 'crash') return [fault]
    const { untilMs: _untilMs, ...forGood } = fault
    return mortal.includes(fault.member) ? [algorithm.restarts ? fault : forGood] : []
  })
  return algorithm.admit?.(faults, { members, settings }) ?? faults
}

export function play(variant: Variant, plan: Plan, { onTrace }: Surroundings, runEventsMax: number): Report {
  const { delay, quietMs } = variant.algorithm
  const random = randomStream(plan.seed, 'detector')
  const world = new LabWorld(variant, {
    ...plan,
    ...(onTrace !== undefined && { onTrace }),
    rounds,
    network: { ...usualNetwork, delay, ...topologyOf(plan) },
    detectMs: () => random.next() ** 2 * detectMsMax,
  })
  const { machines } = world
  let runaway: string | undefined
  let burst = { sinceMs: 0, events: 0 }
  const isBroken = (): boolean => {
    if (machines.nowMs - burst.sinceMs >= 1) burst = { sinceMs: machines.nowMs, events: 0 }
    if (++burst.events > eventsMax) runaway = 'happen in one millisecond. Look for a timer that is always set to 0'
    if (machines.agendaSize > eventsMax) runaway = 'are pending. Look for a message that always causes several others'
    if (machines.counts.events > runEventsMax)
      world.violation ??= { claim: 'rules', text: 'The runs have too many events: send less, or set longer timers.' }
    return (world.violation ?? runaway) !== undefined
  }
  try {
    machines.run(plan.durationMs, isBroken)
    if (!isBroken()) machines.heal()
    machines.run(plan.durationMs + quietMs, isBroken)
    world.check('atEnd')
    world.check('eventually')
  } catch (error) {
    world.violation ??= { claim: 'rules', text: messageOf(error) }
  }
  // This is not reported as a violation, because such a run is too costly to shrink.
  if (runaway !== undefined)
    throw new CardumenError(
      'rule-broken',
      `The rule "ends" is broken in seed ${plan.seed}: over ${eventsMax} events ${runaway}.`,
    )
  const { nowMs, counts, faults, digest, traffic } = machines
  const { violation, checked } = world
  const violations = violation === undefined ? [] : [violation]
  const seen = { reached: [...world.reached], ...(traffic && { traffic }) }
  return { violations, virtualMs: nowMs, events: counts.events, checked, faults, digest, ...seen }
}
