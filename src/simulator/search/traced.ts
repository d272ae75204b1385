/** Runs a plan and records its events; only the last ones if there are more than a trace file holds. */
import type { TraceEvent } from '../../platform/trace.ts'
import type { Plan, Report, Scenario, Surroundings } from '../scenario.ts'
import { linesMax } from '../traces/saved-trace.ts'

export async function traced(
  scenario: Scenario,
  plan: Plan,
  surroundings: Surroundings,
): Promise<{ readonly events: readonly TraceEvent[]; readonly report: Report }> {
  const events: TraceEvent[] = []
  const onTrace = (event: TraceEvent): void => {
    events.push(event)
    if (events.length > 2 * linesMax) events.splice(0, linesMax)
  }
  const report = await scenario.run(plan, { ...surroundings, onTrace })
  return { events: events.slice(-linesMax), report }
}
