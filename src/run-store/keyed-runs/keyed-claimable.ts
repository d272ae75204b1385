/** Counts the runs that a claim could take. A `ClaimIndex` has the limits, but only the beginning of a long line. */
import { Budget } from '../claims/budget.ts'
import { ageOf, type Candidate, lineOf } from '../claims/lines.ts'
import { stoppedUntilMsOf } from '../claims/queue-state.ts'
import { type QueueSource, wholeQueue } from '../claims/source.ts'
import type { ClaimableCount } from '../../platform/run-store.ts'
import { ClaimIndex } from './claim-index.ts'
import { foundRuns } from './keyed-run-search.ts'
import type { Keys } from './keys.ts'

export async function countClaimable(keys: Keys, nowMs: number, runsMax: number): Promise<ClaimableCount[]> {
  const due: Candidate[] = []
  for await (const runs of foundRuns(keys, { states: ['ready', 'waiting'] }, { by: 'key', runsMax })) {
    due.push(...runs.filter((run) => isDue(run, nowMs)).slice(0, runsMax - due.length))
    if (due.length >= runsMax) break
  }
  if (due.length === 0) return []
  const index = new ClaimIndex(keys)
  await index.load()
  return [...Map.groupBy(due, ({ facts }) => facts.module)].flatMap(([module, runs]) => {
    const admitted = [...Map.groupBy(runs, ({ facts }) => lineOf(facts).queue)].flatMap(([id, ofQueue]) => {
      const queue = index.queue(id).sourceAt(nowMs)
      return stoppedUntilMsOf(queue.state) > nowMs ? [] : admittedAmong(ofQueue, module, queue, keys.clock.now())
    })
    const firstDueMs = admitted.reduce((first, run) => Math.min(first, ageOf(run).dueMs), Infinity)
    return admitted.length === 0 ? [] : { module, count: admitted.length, firstDueMs }
  })
}

function isDue({ facts: { state, dueMs = Infinity, deadlineMs = Infinity } }: Candidate, nowMs: number): boolean {
  return (state === 'ready' || dueMs <= nowMs) && deadlineMs > nowMs
}

function admittedAmong(
  runs: readonly Candidate[],
  module: string,
  queue: QueueSource<Candidate>,
  clockMs: number,
): Candidate[] {
  const ofQueue = new Budget(queue, wholeQueue, clockMs)
  for (const lane of queue.interrupted()) if (lane.module !== module) ofQueue.removeInterrupted(lane.state, lane.count)
  const budgets = new Map([[wholeQueue, ofQueue]])
  const keepsSlots = queue.state.limits.keepSlot === true
  const isBorrower = ({ facts: { lender } }: Candidate): boolean => lender !== undefined && queue.keepsSlot(lender)
  const hasSlot = (run: Candidate): boolean =>
    run.facts.isInterrupted === true || (keepsSlots && (run.facts.keepsSlot === true || isBorrower(run)))
  const inOrder = runs.toSorted(
    (left, right) => Number(hasSlot(right)) - Number(hasSlot(left)) || ageOf(left).dueMs - ageOf(right).dueMs,
  )
  const admitted: Candidate[] = []
  for (const run of inOrder) {
    const ofGroup = budgets.getOrInsertComputed(lineOf(run.facts).group, (group) => new Budget(queue, group, clockMs))
    const own = [...new Set([ofQueue, ofGroup])]
    if (own.some((budget) => budget.blockedUntil(hasSlot(run)) !== undefined)) continue
    for (const budget of own) budget.take(run.facts, keepsSlots && !isBorrower(run))
    admitted.push(run)
  }
  return admitted
}
