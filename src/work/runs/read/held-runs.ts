/**
 * Tells held runs from running ones. The store has both as running, since nothing is written when a held run begins. But a worker
 * fills its slots in the order of its claims, so the runs that it has beyond its slots are the latest that it has claimed ahead.
 */
import type { Engine } from '../../../platform/engine.ts'
import type { RunCount, RunEntry, RunState } from '../../../platform/run-store.ts'
import { readWorkerRows, servingFor, type WorkerLimits } from '../code/live-workers.ts'
import { foundPages, isAhead } from '../state/rows.ts'

export interface CountOrHeld extends Omit<RunCount, 'state'> {
  readonly state?: RunState | 'held'
}

/** The free slots, the executing runs and the held runs of one `serve` call. */
interface Load {
  readonly freeSlots: number
  readonly inSlots: readonly RunEntry[]
  readonly held: readonly RunEntry[]
}

const comparedFacts = ['module', 'functionName', 'queue', 'isExempt'] as const

/** Splits the counts of running runs, which must be grouped by `state` and `owner`. The sum stays the same. */
export async function withHeldRuns(engine: Engine, counts: readonly RunCount[]): Promise<readonly CountOrHeld[]> {
  const owners = new Set(counts.flatMap(({ state, owner }) => (state === 'running' ? (owner ?? []) : [])))
  if (owners.size === 0) return counts
  const loads = new Map<string | undefined, readonly Load[]>()
  const reads = Array.from(await readWorkerRows(engine), async ([owner, { limits = {} }]) => {
    if (owners.has(owner) && Object.values(limits).some(({ servings }) => servings !== undefined))
      loads.set(owner, await loadsOf(engine, owner, limits))
  })
  await Promise.all(reads)
  return counts.flatMap((each): CountOrHeld[] => {
    const held = each.state === 'running' ? heldAmong(each, loads.get(each.owner) ?? []) : 0
    const parts = [
      { ...each, count: each.count - held },
      { ...each, state: 'held', count: held },
    ] as const
    return parts.filter(({ count }) => count > 0)
  })
}

/** The count is older than the loads, and runs may have come and gone since. So no more runs count as running than there are slots. */
function heldAmong(counted: RunCount, loads: readonly Load[]): number {
  const isCounted = ({ facts }: RunEntry): boolean =>
    comparedFacts.every((name) => !(name in counted) || counted[name] === facts[name])
  const own = loads.filter(({ inSlots, held }) => inSlots.some(isCounted) || held.some(isCounted))
  if (own.length === 0) return 0
  const slots = own.reduce((sum, { freeSlots, inSlots }) => sum + freeSlots + inSlots.filter(isCounted).length, 0)
  return Math.max(0, counted.count - slots)
}

async function loadsOf(engine: Engine, owner: string, limits: Readonly<Record<string, WorkerLimits>>): Promise<Load[]> {
  const entries: RunEntry[] = []
  for await (const page of foundPages(engine.runs, { states: ['running'], owner })) entries.push(...page)
  const byServing = Map.groupBy(entries, ({ facts: { module, queue, isExempt } }) =>
    servingFor(limits[module]?.servings ?? [], isExempt ? undefined : queue || undefined),
  )
  return Array.from(byServing, ([serving, runs]) => {
    const { servings = [], slots = [] } = limits[runs[0]?.facts.module ?? ''] ?? {}
    const count = (serving && slots[servings.indexOf(serving)]) ?? Infinity
    const others = runs.filter((run) => !isAhead(run))
    const ahead = runs.filter(isAhead).sort((left, right) => left.version - right.version)
    const inSlots = [...others, ...ahead.splice(0, Math.max(0, count - others.length))]
    return { freeSlots: Math.max(0, count - inSlots.length), inSlots, held: ahead }
  })
}
