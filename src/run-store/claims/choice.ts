/**
 * Chooses which runs a worker gets when it asks for work. The request is a *claim*, and its `Offer` says how many runs
 * the worker wants and which it can execute. This is the point at which a ready job becomes a running one.
 *
 * The queues take turns, and give one run each until the offer is filled. `queue-choice.ts` chooses within a queue. The
 * full rules are in the comment on `Offer` (`src/platform/run-store.ts`).
 *
 * The choice only reads. The SQLite store calls it inside its transaction. The store on ordered keys, which etcd uses,
 * commits the result on conditions. PostgreSQL has the same rules in SQL.
 */
import type { Offer, Rate } from '../../platform/run-store.ts'
import type { Candidate } from './lines.ts'
import { type Chosen, isLimited, QueueChoice } from './queue-choice.ts'
import { type ClaimSource, earlierOf, never, type Wake, wholeQueue } from './source.ts'

export interface Choice<Run extends Candidate> {
  /** A store may claim only the first of them. */
  readonly runs: readonly Chosen<Run>[]
  /** The queues that were looked at. */
  readonly queues: readonly QueueChoice<Run>[]
  /** When time alone may make another run available. Complete only if there are fewer runs than were asked for. */
  readonly wake: Wake
  /** As in `Claimed`. */
  readonly hasMetLimits: boolean
}

/** How many starts a claim adds to the rate limit of one queue or group. */
export interface CountedStarts {
  readonly queue: string
  readonly group: string
  readonly perMs: number
  readonly count: number
}

/** @param runsMax - at least 1. */
export function choose<Run extends Candidate>(offer: Offer, source: ClaimSource<Run>, runsMax: number): Choice<Run> {
  const runs: Chosen<Run>[] = []
  const queues: QueueChoice<Run>[] = []
  /** The queues that have given a run, and so get another turn. It grows while it is read. */
  const again: Iterator<Chosen<Run>, void>[] = []
  let hasMetLimits = false
  function* turns(): Generator<Iterator<Chosen<Run>, void>> {
    for (const queue of source.queues()) {
      hasMetLimits = offer.isAhead === true && isLimited(queue)
      if (hasMetLimits) return
      const choice = new QueueChoice(offer, source, queue)
      queues.push(choice)
      yield choice.runs()
    }
    yield* again
  }
  for (const queue of turns()) {
    const next = queue.next()
    if (next.done === true) continue
    runs.push(next.value)
    if (runs.length === runsMax) break
    again.push(queue)
  }
  return { runs, queues, wake: queues.map(({ wake }) => wake).reduce(earlierOf, never), hasMetLimits }
}

export function retryInMsOf({ dueMs, rateMs }: Wake, offer: Offer, clockMs: number): number | undefined {
  const waitMs = Math.min(dueMs - offer.nowMs, rateMs - clockMs)
  return waitMs === Infinity ? undefined : Math.max(0, waitMs)
}

export function countedStartsOf(runs: readonly Chosen<Candidate>[]): CountedStarts[] {
  const counted = new Map<string, CountedStarts>()
  const add = (queue: string, group: string, { perMs }: Rate): void => {
    const id = JSON.stringify([queue, group])
    counted.set(id, { queue, group, perMs, count: (counted.get(id)?.count ?? 0) + 1 })
  }
  for (const { line, queueRate, groupRate } of runs) {
    if (queueRate !== undefined) add(line.queue, wholeQueue, queueRate)
    if (groupRate !== undefined) add(line.queue, line.group, groupRate)
  }
  return [...counted.values()]
}
