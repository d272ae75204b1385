/** The conditions and operations that commit a choice. */
import { type Choice, countedStartsOf } from '../claims/choice.ts'
import { type Chosen, isLimited } from '../claims/queue-choice.ts'
import { onOtherClock, withStarts } from '../claims/rate.ts'
import type { Condition, Operation } from '../../platform/engine.ts'
import type { Offer } from '../../platform/run-store.ts'
import type { ClaimIndex } from './claim-index.ts'
import type { IndexedRun } from './indexed-queue.ts'
import { deletion, hasVersion, type Keys, put } from './keys.ts'
import { below, prefixes, turnKeyOf } from './run-key-layout.ts'
import { emptyRow, encodeRow, type RunRow, type StartsRow } from './keyed-rows.ts'
import { rowWritesOf } from './run-operations.ts'

/** These bounds keep a claim within etcd's default limits. A row's texts recur in about 16 places. */
const conditionsMax = 64
const rowBytesMax = 49_152

export interface ClaimTransaction {
  /** The first runs of the choice, as many as fit. */
  readonly runs: readonly Chosen<IndexedRun>[]
  readonly rows: readonly RunRow[]
  readonly queues: readonly string[]
  readonly conditions: readonly Condition[]
  readonly writes: readonly Operation[]
}

/**
 * A run must be as the index has it. Under a limit, the claim also moves the queue's fence, and so succeeds only if its
 * index has seen all earlier claims. Other writes of runs only make room, or count as having come later.
 */
export function claimTransactionOf(
  offer: Offer,
  choice: Choice<IndexedRun>,
  index: ClaimIndex,
  clock: Keys['clock'],
): ClaimTransaction {
  const runs = fitting(choice.runs)
  const conditions: Condition[] = []
  const writes = [...turnWritesOf(runs, index), ...startWritesOf(runs, index, clock)]
  const rows: RunRow[] = []
  for (const { run, facts } of runs) {
    const row = {
      key: run.key,
      facts,
      claim: { label: offer.label, isMarked: offer.marked.includes(facts.functionName) },
    }
    rows.push(row)
    conditions.push({ kind: 'value', key: prefixes.run + run.key, equals: run.value })
    writes.push(...rowWritesOf(row, run.facts))
  }
  const queues = new Set(runs.map(({ line }) => line.queue))
  for (const { queue } of choice.queues) {
    if (!queues.has(queue.id)) continue
    const fence = below(prefixes.fence, queue.id)
    conditions.push(hasVersion(fence, index.queue(queue.id).fence))
    if (isLimited(queue)) writes.push(put(fence, emptyRow))
  }
  return { runs, rows, queues: [...queues], conditions, writes }
}

function fitting(runs: readonly Chosen<IndexedRun>[]): readonly Chosen<IndexedRun>[] {
  const queues = new Set<string>()
  let rowBytes = 0
  for (const [count, { run, line }] of runs.entries()) {
    queues.add(line.queue)
    if (count + queues.size >= conditionsMax || rowBytes > rowBytesMax) return runs.slice(0, count)
    rowBytes += run.value.length
  }
  return runs
}

function turnWritesOf(runs: readonly Chosen<IndexedRun>[], index: ClaimIndex): Operation[] {
  return [...Map.groupBy(runs, ({ line }) => turnKeyOf(line))].flatMap(([key, claimed]) => {
    const { line, turn } = claimed.findLast((run) => run.turn !== undefined) ?? {}
    if (line === undefined || turn === undefined) return []
    return index.queue(line.queue).countAtTurn(line) > claimed.length ? put(key, encodeRow(turn)) : deletion(key)
  })
}

function startWritesOf(runs: readonly Chosen<IndexedRun>[], index: ClaimIndex, clock: Keys['clock']): Operation[] {
  const nowMs = clock.now()
  return countedStartsOf(runs).map(({ queue, group, perMs, count }) => {
    const starts = withStarts(index.queue(queue).starts.get(group)?.content ?? [], perMs, nowMs, count)
    // The wall clock counts whole milliseconds, and a start must not seem earlier than it was.
    const row: StartsRow = { starts: onOtherClock(starts, nowMs, clock.wallMs() + 1), added: { count, perMs } }
    return put(below(prefixes.starts, queue) + group, encodeRow(row))
  })
}
