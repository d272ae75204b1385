/**
 * Runs a scenario with many seeds until one fails, and adds up the results.
 *
 * The totals are for the reports of tests and soaks: virtual time, injected faults and checked operations. A failing
 * plan is returned as it was drawn; `shrink.ts` reduces it.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { FaultCounts } from '../faults/fault.ts'
import type { Plan, Report, Scenario, Surroundings } from '../scenario.ts'
import { checkSeed, planOf, type PlanOptions } from './plans.ts'

export interface Totals {
  readonly seeds: number
  readonly virtualMs: number
  readonly events: number
  readonly checked: number
  readonly faults: FaultCounts
}

export interface Failure {
  readonly plan: Plan
  readonly report: Report
}

export interface SeedsOptions extends PlanOptions {
  readonly first: number
  readonly count: number
  /** Called after each seed; return true to end the search. */
  readonly onSeed?: (totals: Totals) => boolean
}

export const noTotals: Totals = { seeds: 0, virtualMs: 0, events: 0, checked: 0, faults: {} }

/** Runs the seeds in order and stops at the first that fails. */
export async function runSeeds(
  scenario: Scenario,
  options: SeedsOptions,
  surroundings: Surroundings,
): Promise<{ readonly totals: Totals; readonly failure: Failure | undefined }> {
  checkSeeds(options.first, options.count)
  let totals = noTotals
  for (let seed = options.first; seed < options.first + options.count; seed++) {
    const plan = planOf(scenario, seed, options)
    const report = await scenario.run(plan, surroundings)
    totals = addReport(totals, report)
    if (report.violations.length > 0) return { totals, failure: { plan, report } }
    if (options.onSeed?.(totals) === true) break
  }
  return { totals, failure: undefined }
}

/** Checks the whole range of seeds before the first one runs. */
function checkSeeds(first: number, count: number): void {
  if (!Number.isInteger(count) || count < 1)
    throw new CardumenError('option-invalid', `${count} is not a number of seeds to run.`)
  checkSeed(first)
  checkSeed(first + count - 1)
}

export function addReport(totals: Totals, report: Report): Totals {
  return addTotals(totals, { ...report, seeds: 1 })
}

export function addTotals(left: Totals, right: Totals): Totals {
  const faults: Record<string, number> = { ...left.faults }
  for (const [kind, count] of Object.entries(right.faults)) faults[kind] = (faults[kind] ?? 0) + count
  return {
    seeds: left.seeds + right.seeds,
    virtualMs: left.virtualMs + right.virtualMs,
    events: left.events + right.events,
    checked: left.checked + right.checked,
    faults,
  }
}
