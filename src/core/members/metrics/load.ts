/** The work that a system got and did in a span of time; how such spans add up; and their compact stored form. */
import { checked, type Schema } from '../../../kernel/schemas.ts'

/** The jobs of one queue, or the calls of one kept service. */
export interface Flow {
  /** A single span may have a negative number, since members and queues are not read at the same instant. */
  readonly arrived: number
  readonly served: number
  /** The time of one slot of the queue, or of one copy of the service, that the work has used up. */
  readonly busyMs: number
  /** The durations of the jobs or calls, summed. A copy works on many calls at once, so this can exceed `busyMs`. */
  readonly tookMs: number
}

export interface Load {
  readonly sampledMs: number
  /** Runs that have ended. */
  readonly done: number
  readonly failed: number
  /** The jobs that were ready in all queues; the largest reading. */
  readonly readyJobs: number
  /** The part of the span that `flows` covers. */
  readonly flowsMs: number
  /** By path. Idle queues are left out. */
  readonly flows: ReadonlyMap<string, Flow>
}

type PackedFlow = readonly [path: string, arrived: number, served: number, busyMs: number, tookMs: number]
/** A later release may append fields. */
type PackedLoad = readonly [
  flows: readonly PackedFlow[],
  sampledMs: number,
  done: number,
  failed: number,
  readyJobs: number,
  flowsMs: number,
]

export const packedLoad: Schema<PackedLoad> = checked(
  'a stored load',
  (value): value is PackedLoad =>
    hasNumbersAfterFirst(value, 5) &&
    Array.isArray(value[0]) &&
    value[0].every((flow) => hasNumbersAfterFirst(flow, 4) && typeof flow[0] === 'string'),
)

function hasNumbersAfterFirst(value: unknown, count: number): value is unknown[] {
  return Array.isArray(value) && value.slice(1, 1 + count).filter(Number.isFinite).length === count
}

export function addFlows(left: Flow | undefined, right: Flow): Flow {
  if (left === undefined) return right
  return {
    arrived: left.arrived + right.arrived,
    served: left.served + right.served,
    busyMs: left.busyMs + right.busyMs,
    tookMs: left.tookMs + right.tookMs,
  }
}

/** Two spans, one after the other. */
export function addLoads(first: Load | undefined, second: Load): Load {
  if (first === undefined) return second
  const flows = new Map(first.flows)
  for (const [path, flow] of second.flows) flows.set(path, addFlows(flows.get(path), flow))
  return {
    sampledMs: first.sampledMs + second.sampledMs,
    done: first.done + second.done,
    failed: first.failed + second.failed,
    readyJobs: Math.max(first.readyJobs, second.readyJobs),
    flowsMs: first.flowsMs + second.flowsMs,
    flows,
  }
}

/** Keeps the busiest flows. If it may keep none, the row says that they cover no time. */
export function packLoad({ sampledMs, done, failed, readyJobs, flowsMs, flows }: Load, flowsMax: number): PackedLoad {
  const kept = [...flows]
    .toSorted(([, left], [, right]) => right.busyMs - left.busyMs)
    .slice(0, flowsMax)
    .map(
      ([path, flow]): PackedFlow => [path, flow.arrived, flow.served, Math.round(flow.busyMs), Math.round(flow.tookMs)],
    )
  return [kept, Math.round(sampledMs), done, failed, readyJobs, flowsMax === 0 ? 0 : Math.round(flowsMs)]
}

export function unpackLoad([packed, sampledMs, done, failed, readyJobs, flowsMs]: PackedLoad): Load {
  const flows = new Map<string, Flow>()
  for (const [path, arrived, served, busyMs, tookMs] of packed) flows.set(path, { arrived, served, busyMs, tookMs })
  return { sampledMs, done, failed, readyJobs, flowsMs, flows }
}
