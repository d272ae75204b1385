/** Prepares the events of a run for a student. */
import type { TraceEvent } from '../../src/platform/trace.ts'

/** Leaves out the labels of `effects.reached`, which only measure the coverage of the lab's searches. */
export function shownEvents(events: readonly TraceEvent[]): TraceEvent[] {
  return events.map((event) => ({ ...event, effects: event.effects.filter(({ type }) => type !== 'reached:') }))
}
