/**
 * Reduces a failing plan while it still breaks the same claim: fewer faults, fewer members, a shorter run.
 *
 * Faults are removed by delta debugging (Zeller and Hildebrandt, 2002): first halves, then quarters, then single
 * faults. For members and duration, the smallest values are tried first. A smaller plan is a different run in which a
 * bug that depends on chance may not show, so each plan is tried with several seeds. Each trial is a whole run, so
 * their number is limited, and the best plan found by then is the result. It can be replayed on its own, without the
 * original seed's script.
 */
import type { Fault } from '../faults/fault.ts'
import { layoutOf, memberNames, type Plan, type Report, type Scenario, type Surroundings } from '../scenario.ts'

export interface Shrunk {
  readonly plan: Plan
  readonly report: Report
  /** The number of runs that were needed. */
  readonly trials: number
}

export interface ShrinkOptions {
  readonly trialsMax?: number
  readonly onTrial?: (trials: number, best: Plan) => void
}

export const trialsMaxDefault = 400
/** The number of seeds tried for each smaller plan. */
const seedsMax = 5
/** The shortest duration to try; an even shorter run is no easier to understand. */
const durationMsMin = 100

/** @param itsReport - its first violation names the claim that must stay broken. */
export async function shrink(
  scenario: Scenario,
  failing: Plan,
  itsReport: Report,
  surroundings: Surroundings,
  options: ShrinkOptions = {},
): Promise<Shrunk> {
  const brokenClaim = itsReport.violations[0]?.claim
  let [plan, report] = [failing, itsReport]
  let trials = 0
  const hasTrials = (): boolean => trials < (options.trialsMax ?? trialsMaxDefault)
  for (let before: Plan | undefined; before !== plan && hasTrials();) {
    before = plan
    await fewerMembers()
    await shorter()
    await fewerFaults()
    await smallerTargets()
    await shorterWindows()
  }
  return { plan, report, trials }

  async function fewerMembers(): Promise<void> {
    for (let members = scenario.members.min; members < plan.members; members++) {
      const names = memberNames(members, scenario.names)
      const { places } = layoutOf(scenario, { ...plan, members })
      const faults = plan.faults.flatMap((fault) => among(names, places, fault))
      if (await still({ ...plan, members, faults })) return
    }
  }

  async function shorter(): Promise<void> {
    for (const share of [0.1, 0.25, 0.5, 0.75]) {
      const durationMs = Math.ceil(plan.durationMs * share)
      if (durationMs < durationMsMin) continue
      const cut = plan.faults.flatMap((fault) => within(durationMs, fault))
      if (await still({ ...plan, durationMs, faults: cut })) return
      const squeezed = plan.faults.flatMap((fault) => within(durationMs, sooner(share, fault)))
      if (cut.length < squeezed.length && (await still({ ...plan, durationMs, faults: squeezed }))) return
    }
  }

  async function fewerFaults(): Promise<void> {
    if (plan.faults.length === 0 || (await still({ ...plan, faults: [] }))) return
    for (let size = Math.ceil(plan.faults.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
      for (let at = 0; at < plan.faults.length && hasTrials();) {
        const faults = plan.faults.toSpliced(at, size)
        if (!(await still({ ...plan, faults }))) at += size
      }
    }
  }

  /** Tries each fault of a site on only one of its hosts. */
  async function smallerTargets(): Promise<void> {
    const layout = layoutOf(scenario, plan)
    for (const [index, fault] of plan.faults.entries()) {
      if (!('place' in fault)) continue
      for (const place of layout.hostsOf(fault.place))
        if (await still({ ...plan, faults: plan.faults.with(index, { ...fault, place }) })) break
    }
  }

  async function shorterWindows(): Promise<void> {
    for (const [index, fault] of plan.faults.entries()) {
      if (fault.untilMs === undefined || fault.untilMs - fault.atMs < 10) continue
      const untilMs = Math.ceil(fault.atMs + (fault.untilMs - fault.atMs) / 4)
      await still({ ...plan, faults: plan.faults.with(index, { ...fault, untilMs }) })
    }
  }

  /** Tries a smaller plan. If it still breaks the claim, it becomes the current plan. */
  async function still(smaller: Plan): Promise<boolean> {
    for (let tried = 0; tried < seedsMax && hasTrials(); tried++) {
      trials++
      options.onTrial?.(trials, plan)
      const candidate = { ...smaller, seed: (smaller.seed + tried) % 2 ** 32 }
      const found = await scenario.run(candidate, surroundings)
      if (!found.violations.some(({ claim }) => claim === brokenClaim)) continue
      plan = candidate
      report = found
      return true
    }
    return false
  }
}

/** Restricts a fault to these members; returns no fault if it only concerned others. */
function among(names: readonly string[], places: readonly string[], fault: Fault): readonly Fault[] {
  if ('place' in fault) return places.includes(fault.place) ? [fault] : []
  if ('member' in fault) return names.includes(fault.member) ? [fault] : []
  if (fault.kind === 'partition') {
    const [first, second] = fault.sides.map((side) => side.filter((name) => names.includes(name)))
    const isOne = fault.shape === 'ring' || (first?.length ?? 0) * (second?.length ?? 0) > 0
    return isOne ? [{ ...fault, sides: [first ?? [], second ?? []] }] : []
  }
  if (!('from' in fault) && !('to' in fault)) return [fault]
  const { from, to } = fault
  return [from, to].every((name) => name === undefined || names.includes(name)) ? [fault] : []
}

function sooner(share: number, fault: Fault): Fault {
  const atMs = Math.floor(fault.atMs * share)
  return { ...fault, atMs, ...(fault.untilMs !== undefined && { untilMs: atMs + fault.untilMs - fault.atMs }) }
}

function within(durationMs: number, fault: Fault): readonly Fault[] {
  if (fault.atMs >= durationMs) return []
  return fault.untilMs === undefined ? [fault] : [{ ...fault, untilMs: Math.min(fault.untilMs, durationMs) }]
}
