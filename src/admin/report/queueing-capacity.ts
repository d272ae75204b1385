/** Queueing theory for one queue or service. A server is one slot of the queue, or one copy of the service. */
import type { Flow } from '../../core/members/metrics/inspect.ts'
import type { Plan } from './planned-load.ts'

/** With more servers than this, and any room to spare, work does not wait. */
const serversComputedMax = 100_000

/** A figure that the measurements do not give is left out. */
export interface Capacity {
  /** λ, the mean over the observed time. */
  readonly arrivalsPerSecond?: number | undefined
  /** λ in the busiest step of the history. */
  readonly peakPerSecond?: number | undefined
  /** μ: what one server does when it is never idle. */
  readonly servicePerSecond?: number | undefined
  /** How long a job or call has taken on average, without its wait for a server. */
  readonly meanMs?: number | undefined
  /** λ / (servers × μ). From 1 on, the work piles up. */
  readonly utilisation?: number | undefined
  readonly plannedPerSecond?: number | undefined
  /** The servers with which the planned load stays within the planned utilisation. */
  readonly needed?: number | undefined
  /** The predicted time from arrival to end, at the planned load with that many servers. */
  readonly responseMs?: number | undefined
}

export interface Measured {
  readonly flow: Flow
  readonly observedMs: number
  readonly peakPerSecond: number
  /** Undefined for a queue without a limit. */
  readonly servers: number | undefined
  /** The slots of a queue share one line, while each copy of a service has its own. */
  readonly kind: 'queue' | 'service'
}

export function capacityOf({ flow, observedMs, peakPerSecond, servers, kind }: Measured, plan: Plan): Capacity {
  if (observedMs <= 0) return {}
  const { served, busyMs, tookMs } = flow
  const arrivalsPerSecond = (Math.max(0, flow.arrived) * 1_000) / observedMs
  const plannedPerSecond = plan.load.kind === 'rate' ? plan.load.perSecond : arrivalsPerSecond * plan.load.factor
  const rates = { arrivalsPerSecond, peakPerSecond, plannedPerSecond }
  const utilisationOf = (busyServers: number): number | undefined => servers && busyServers / servers
  // The tolerance keeps an exact fit from being rounded up.
  const neededFor = (busyServers: number): number => Math.max(1, Math.ceil(busyServers / plan.utilisation - 1e-9))
  if (served === 0) {
    // Jobs have come and none has ended, so nothing says how long they take.
    if (arrivalsPerSecond > 0) return rates
    // A service that gets no calls may have other work, which its processor time shows.
    const busyServers = busyMs / observedMs
    const needed = busyMs > 0 && plan.load.kind === 'factor' ? neededFor(busyServers * plan.load.factor) : undefined
    return { ...rates, utilisation: utilisationOf(busyServers), needed }
  }
  const [serviceMs, meanMs] = [busyMs / served, tookMs / served]
  const planned = (plannedPerSecond * serviceMs) / 1_000
  const needed = neededFor(planned)
  const waits = kind === 'queue' ? waitOf(needed, planned) : waitOf(1, planned / needed)
  return {
    ...rates,
    servicePerSecond: busyMs > 0 ? 1_000 / serviceMs : undefined,
    meanMs,
    utilisation: utilisationOf((arrivalsPerSecond * serviceMs) / 1_000),
    needed,
    responseMs: meanMs + waits * serviceMs,
  }
}

/** The mean wait in an M/M/c queue, in service times, by Erlang's formulas. With one server, wait and service take 1/(μ − λ). */
function waitOf(servers: number, busyServers: number): number {
  if (servers > serversComputedMax) return 0
  let blocked = 1
  for (let count = 1; count <= servers; count++) blocked = (busyServers * blocked) / (count + busyServers * blocked)
  const waitChance = blocked / (1 - (busyServers / servers) * (1 - blocked))
  return waitChance / (servers - busyServers)
}
