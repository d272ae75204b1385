/** What monitoring systems get: a member's measurements under their public names, in seconds and bytes. */
import type { Measurements } from '../status/interface.ts'

interface Quantity {
  readonly name: string
  readonly type: 'counter' | 'gauge'
  readonly unit?: 'seconds' | 'bytes'
  readonly help: string
  readonly valueOf: (values: Partial<Measurements>) => number | undefined
}

export const callDuration = { name: 'cardumen.call.duration', help: 'Time from the start of a handler to its answer.' }

export const runsEnded = { name: 'cardumen.runs.ended', help: 'Durable runs and jobs that have ended on the member.' }
export const runDurations = {
  runs: { name: 'cardumen.run.duration', help: 'Time from the start of a run to its end, with all waits.' },
  steps: { name: 'cardumen.step.duration', help: 'Time that one attempt of a step has taken.' },
}

export const quantities: readonly Quantity[] = [
  { name: 'cardumen.calls', type: 'counter', help: 'Calls that the member answered.', valueOf: ({ calls }) => calls },
  {
    name: 'cardumen.call.errors',
    type: 'counter',
    help: 'Calls that the member answered with an error.',
    valueOf: ({ errors }) => errors,
  },
  {
    name: 'cardumen.engine.writes',
    type: 'counter',
    help: 'Writing transactions that the member sent.',
    valueOf: ({ engineWrites }) => engineWrites,
  },
  {
    name: 'cardumen.background.errors',
    type: 'counter',
    help: 'Unexpected errors of background tasks.',
    valueOf: ({ backgroundErrors }) => backgroundErrors,
  },
  {
    name: 'cardumen.cpu',
    type: 'counter',
    unit: 'seconds',
    help: 'Processor time of the process.',
    valueOf: ({ cpuMs }) => cpuMs && cpuMs / 1_000,
  },
  {
    name: 'cardumen.memory',
    type: 'gauge',
    unit: 'bytes',
    help: 'Resident memory of the process.',
    valueOf: ({ residentBytes }) => residentBytes,
  },
  {
    name: 'cardumen.event_loop.delay',
    type: 'gauge',
    unit: 'seconds',
    help: 'The longest delay of the event loop in the last ten seconds.',
    valueOf: ({ loopDelayMs }) => loopDelayMs && loopDelayMs / 1_000,
  },
]
