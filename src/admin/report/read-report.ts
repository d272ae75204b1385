/** The availability of kept services, and the capacity of those and of queues, over a period that ends now. */
import { compareCodePoints } from '../../base/text.ts'
import type { Member } from '../../kernel/member.ts'
import { readUptimes, type ServiceUptime } from '../../compute/keeper/inspect.ts'
import { readQueue, sampledQueues } from '../../work/queues/inspect.ts'
import { unlessUnreadable } from '../../work/runs/client.ts'
import {
  addFlows,
  type Flow,
  type Load,
  readLoads,
  sampleEveryMs,
  type Series,
} from '../../core/members/metrics/inspect.ts'
import { type Capacity, capacityOf, type Measured } from './queueing-capacity.ts'
import type { Plan } from './planned-load.ts'

/** The newest sample is up to one step old, and members take a moment to answer. */
const gapMsMin = 2 * sampleEveryMs
const noFlow: Flow = { arrived: 0, served: 0, busyMs: 0, tookMs: 0 }

/** A figure that the record does not give is left out. */
export interface Availability {
  /** The part of the period for which there is a record. All other figures are about this time. */
  readonly observedMs: number
  /** The share of the time with at least one ready copy. */
  readonly availability?: number | undefined
  /** What follows from the availability of one copy, their number, and the services that it needs. */
  readonly predicted?: number | undefined
  readonly downMs: number
  readonly outages: number
  /** Copies that have crashed, hung or not started, whether or not that caused an outage. */
  readonly copyFailures: number
  /** The mean time in service for each outage. */
  readonly mtbfMs?: number | undefined
  readonly mttrMs?: number | undefined
}

export interface ServiceReport extends Availability, Capacity {
  readonly path: string
  readonly copies: number
}

export interface QueueReport extends Capacity {
  readonly path: string
  /** Left out if there is no limit, as is the next. */
  readonly concurrency?: number | undefined
  readonly ratePerSecond?: number | undefined
  /** The planned load reaches that rate, so no concurrency is enough. */
  readonly isOverRate: boolean
}

export interface Gap {
  readonly fromMs: number
  readonly toMs: number
}

export interface Report {
  readonly fromMs: number
  readonly toMs: number
  readonly plan: Plan
  /** The part of the period in which the load was sampled. */
  readonly sampledMs: number
  /** The steps without a sample, oldest first. A step that was sampled in part is not among them. */
  readonly gaps: readonly Gap[]
  /** False if more is missing than the time since the newest sample. */
  readonly isComplete: boolean
  /** The length of the steps in which peaks were looked for. */
  readonly stepMs: number
  readonly services: readonly ServiceReport[]
  readonly queues: readonly QueueReport[]
  /** The system has more queues than the history covers. */
  readonly hasMoreQueues: boolean
}

/** Reads only the engine, so it also works while nothing runs. @throws CardumenError what the engine throws. */
export async function readReport(
  member: Pick<Member, 'engine' | 'clock'>,
  periodMs: number,
  plan: Plan,
): Promise<Report> {
  const { engine, clock } = member
  const toMs = clock.wallMs()
  const fromMs = toMs - periodMs
  const uptimes = await readUptimes(member, fromMs)
  const series = await finestLoads(engine, toMs, periodMs)
  const { queues, hasMore } = await sampledQueues(engine)
  const services = uptimes.map((service): ServiceReport => {
    const { path, copies } = service
    // Even an idle copy uses some processor time, so the steps before its first flow are before its time.
    const first = series.points.findIndex(([, { flows }]) => flows.has(path))
    const measured = measuredOf(path, series.points.slice(Math.max(0, first)))
    const capacity = capacityOf({ ...measured, servers: copies, kind: 'service' }, plan)
    return { path, copies, ...availabilityOf(service, uptimes), ...capacity }
  })
  const queueReports = queues.map(async ({ id, path }): Promise<QueueReport> => {
    const { concurrency, rate } = (await readQueue(engine, id).catch(unlessUnreadable)) ?? {}
    const capacity = capacityOf({ ...measuredOf(path, series.points), servers: concurrency, kind: 'queue' }, plan)
    if (rate === undefined) return { path, concurrency, isOverRate: false, ...capacity }
    const ratePerSecond = (rate.calls * 1_000) / rate.perMs
    const { arrivalsPerSecond, plannedPerSecond = 0, utilisation = 0 } = capacity
    return {
      ...{ path, concurrency, ratePerSecond, isOverRate: plannedPerSecond >= ratePerSecond, ...capacity },
      ...(arrivalsPerSecond !== undefined && { utilisation: Math.max(utilisation, arrivalsPerSecond / ratePerSecond) }),
      ...(plannedPerSecond >= ratePerSecond && { responseMs: undefined }),
    }
  })
  return {
    ...{ fromMs, toMs, plan, ...coverageOf(series, fromMs, toMs), stepMs: series.stepMs },
    ...{ services: byPath(services), queues: byPath(await Promise.all(queueReports)), hasMoreQueues: hasMore },
  }
}

/** A history that is shorter than the period may be there in shorter steps, which show its peaks and gaps better. */
async function finestLoads(engine: Member['engine'], toMs: number, periodMs: number): Promise<Series<Load>> {
  const series = await readLoads(engine, toMs, periodMs, true)
  const sampledMs = toMs - (series.points[0]?.[0] ?? 0)
  return sampledMs < periodMs ? await readLoads(engine, toMs, sampledMs, true) : series
}

function availabilityOf(service: ServiceUptime, all: readonly ServiceUptime[]): Availability {
  const { upMs = 0, downMs = 0, outages = 0, copyFailures = 0 } = service.uptime ?? {}
  const counts = { observedMs: upMs + downMs, downMs, outages, copyFailures }
  if (counts.observedMs === 0) return counts
  return {
    ...{ ...counts, availability: upMs / counts.observedMs, predicted: predictedOf(service, all) },
    ...(outages > 0 && { mtbfMs: upMs / outages, mttrMs: downMs / outages }),
  }
}

/** Copies combine as OR, and the services that it needs, directly or not, as AND. Each of those counts once. */
function predictedOf({ id }: ServiceUptime, all: readonly ServiceUptime[]): number {
  let predicted = 1
  const needed = new Set([id])
  for (const each of needed) {
    const { uptime, copies = 1, after = [] } = all.find((service) => service.id === each) ?? {}
    // A service that is not declared, or has never been ready, is not available.
    if (uptime === undefined) return 0
    if (uptime.copyWantedMs > 0) predicted *= 1 - (1 - uptime.copyReadyMs / uptime.copyWantedMs) ** copies
    for (const other of after) needed.add(other)
  }
  return predicted
}

function measuredOf(path: string, points: Series<Load>['points']): Omit<Measured, 'servers' | 'kind'> {
  let [flow, observedMs, peakPerSecond] = [noFlow, 0, 0]
  for (const [, { flows, flowsMs }] of points) {
    const step = flows.get(path) ?? noFlow
    flow = addFlows(flow, step)
    observedMs += flowsMs
    if (flowsMs > 0) peakPerSecond = Math.max(peakPerSecond, (step.arrived * 1_000) / flowsMs)
  }
  return { flow, observedMs, peakPerSecond }
}

function coverageOf(
  { points, stepMs }: Series<Load>,
  fromMs: number,
  toMs: number,
): Pick<Report, 'sampledMs' | 'gaps' | 'isComplete'> {
  const gaps: Gap[] = []
  let [sampledMs, coveredUntilMs] = [0, fromMs]
  for (const [atMs, { flowsMs }] of points.filter(([, load]) => load.flowsMs > 0)) {
    // The first step may begin before the period.
    sampledMs += atMs < fromMs ? Math.min(flowsMs, atMs + stepMs - fromMs) : flowsMs
    if (atMs > coveredUntilMs) gaps.push({ fromMs: coveredUntilMs, toMs: atMs })
    coveredUntilMs = atMs + stepMs
  }
  if (toMs - coveredUntilMs > gapMsMin || sampledMs === 0) gaps.push({ fromMs: coveredUntilMs, toMs })
  const periodMs = toMs - fromMs
  return {
    ...{ sampledMs: Math.min(sampledMs, periodMs), gaps },
    isComplete: sampledMs > 0 && periodMs - sampledMs <= gapMsMin,
  }
}

function byPath<Row extends { readonly path: string }>(rows: readonly Row[]): readonly Row[] {
  return rows.toSorted((left, right) => compareCodePoints(left.path, right.path))
}
