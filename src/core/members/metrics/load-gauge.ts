/**
 * Turns the members' readings into the load of one sample.
 *
 * Arrivals of jobs are not counted where they are added, since a program that adds some and ends is never measured. What
 * has arrived in a queue is what was served, plus the growth of its unfinished jobs. Where those are too many to count,
 * a delayed job arrives when it is due.
 */
import type { Address } from '../../../base/identifiers.ts'
import { addFlows, type Flow, type Load } from './load.ts'
import type { Reading } from './readings.ts'

type Values = NonNullable<Reading['values']>

export interface QueueLevel {
  readonly id: string
  readonly path: string
  /** A lower bound if `active` is undefined. */
  readonly ready: number
  /** Ready and running. Undefined if there are too many to count. */
  readonly active: number | undefined
  /** The same with the waiting jobs. */
  readonly unfinished: number | undefined
  /** Set for a backlog whose growth is unknown, but whose latest jobs were counted. */
  readonly arrivalsPerMs?: number | undefined
}

export interface ServingCopy {
  readonly address: Address
  /** That of its service. */
  readonly path: string
  /** How many calls it handles at once. */
  readonly concurrency: number
}

/** Two readings of one member. */
export interface Growth {
  readonly address: Address
  readonly before: Values
  readonly after: Values
}

export class LoadGauge {
  /** By the queue's id, at the last sample. A queue that is missing was created since. */
  #levels: ReadonlyMap<string, QueueLevel>

  constructor(queues: readonly QueueLevel[]) {
    this.#levels = byId(queues)
  }

  next(
    sampledMs: number,
    growths: readonly Growth[],
    queues: readonly QueueLevel[],
    copies: readonly ServingCopy[],
  ): Load {
    const flows = new Map<string, Flow>()
    const add = (path: string | undefined, flow: Flow): void => {
      if (path !== undefined && Object.values(flow).some((value) => value !== 0))
        flows.set(path, addFlows(flows.get(path), flow))
    }
    for (const level of queues) {
      const { id, path, arrivalsPerMs } = level
      const arrived =
        arrivalsPerMs === undefined ? growthOf(level, this.#levels.get(id)) : Math.round(arrivalsPerMs * sampledMs)
      add(path, { arrived, served: 0, busyMs: 0, tookMs: 0 })
    }
    this.#levels = byId(queues)
    for (const growth of growths) {
      for (const [id, flow] of jobsOf(growth)) {
        const level = this.#levels.get(id)
        add(level?.path, level?.arrivalsPerMs === undefined ? flow : { ...flow, arrived: 0 })
      }
      const copy = copies.find(({ address }) => address === growth.address)
      if (copy !== undefined) add(copy.path, callsOf(growth, copy))
    }
    const ended = (state: 'done' | 'failed'): number =>
      sumOf(growths, ({ before, after }) => endedOf(after, state) - endedOf(before, state))
    const readyJobs = sumOf(queues, ({ ready }) => ready)
    return { sampledMs, done: ended('done'), failed: ended('failed'), readyJobs, flowsMs: sampledMs, flows }
  }
}

function jobsOf({ before, after }: Growth): readonly (readonly [id: string, Flow])[] {
  const earlier = new Map(before.queues?.map((work) => [work.id, work]))
  return (after.queues ?? []).map((work) => {
    const known = earlier.get(work.id)
    // A member that has served very many queues forgets the first, and counts it from 0 again.
    const from = known !== undefined && known.served <= work.served && known.busyMs <= work.busyMs ? known : undefined
    const [served, busyMs] = [work.served - (from?.served ?? 0), work.busyMs - (from?.busyMs ?? 0)]
    return [work.id, { arrived: served, served, busyMs, tookMs: busyMs }]
  })
}

/** A copy is full when its thread is, or when all its handlers are taken. */
function callsOf({ before, after }: Growth, { concurrency }: ServingCopy): Flow {
  const calls = (after.calls ?? 0) - (before.calls ?? 0)
  const tookMs = (after.latencySumMs ?? 0) - (before.latencySumMs ?? 0)
  return { arrived: calls, served: calls, busyMs: Math.max(after.cpuMs - before.cpuMs, tookMs / concurrency), tookMs }
}

function endedOf({ functions }: Values, state: 'done' | 'failed'): number {
  return sumOf(functions, (counts) => counts[state])
}

/** Compares the widest count that both levels have. */
function growthOf(level: QueueLevel, earlier: QueueLevel | undefined): number {
  for (const count of ['unfinished', 'active'] as const) {
    const before = earlier === undefined ? 0 : earlier[count]
    const after = level[count]
    if (before !== undefined && after !== undefined) return after - before
  }
  return 0
}

function byId(queues: readonly QueueLevel[]): ReadonlyMap<string, QueueLevel> {
  return new Map(queues.map((level) => [level.id, level]))
}

function sumOf<Item>(items: readonly Item[], valueOf: (item: Item) => number): number {
  return items.reduce((sum, item) => sum + valueOf(item), 0)
}
