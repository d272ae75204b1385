/**
 * A background task that prevents a deadlock in queues with `keepSlot`. In such a queue, a job keeps its concurrency
 * slot while it waits. If it waits for a child in the same queue, the child may find no free slot. So the child borrows
 * the slot of that ancestor, which its row names as its *lender* (`../state/lenders.ts`).
 *
 * Nearly all children get their lender when they are started. This task, which the oldest worker runs, finds the others
 * and gives them one. They are in older rows without that field, or below a shared child that had already begun, or
 * their lender has ended. Every write is conditional, so two members may do this at once.
 */
import { reportAs } from '../../../base/background-errors.ts'
import type { Signal } from '../../../base/signal.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { pagesOf } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep } from '../../../kernel/sleep.ts'
import type { Engine, Entry } from '../../../platform/engine.ts'
import type { RunState } from '../../../platform/run-store.ts'
import { sweepEveryMs } from '../end/retention.ts'
import { queueTablePrefix } from '../read/run-filter.ts'
import { updateOf } from '../state/run-transactions.ts'
import { canBorrow, withLenders } from '../state/lenders.ts'
import { foundPages, queueOf, readableRunsOf, type StoredRun, unlessUnreadable } from '../state/rows.ts'
import { runsBelow } from '../wait/reached-runs.ts'

/** Up to this many queues, it is cheaper to read the settings of all than to count runs to narrow them down. */
const fewQueuesMax = 8
/** Counting stops at this many waiting or ready runs. With more, every queue is assumed to have some. */
const countedRunsMax = 256
/** A pause lasts at least this many times as long as the pass before it. */
const pauseFactor = 20
const pauseMsMax = 120_000

/** Continues until the signal aborts. Does not keep the process alive. */
export async function lendSlots(
  { engine, clock }: Pick<Member, 'engine' | 'clock'>,
  signal: Signal,
  onPass: () => void,
): Promise<void> {
  while (!signal.aborted) {
    const beganMs = clock.now()
    let restMs = 0
    try {
      for await (const ids of queuesToSearch(engine))
        for (const queue of await keepingAmong(engine, ids)) if (!signal.aborted) await lendIn(engine, queue, signal)
      restMs = Math.min(pauseMsMax, pauseFactor * (clock.now() - beganMs))
    } catch (error) {
      reportAs(engine, 'lend kept slots', anyOutage)(error)
    }
    onPass()
    const pauseMs = Math.ceil(Math.max(sweepEveryMs, restMs))
    await sleep(clock, pauseMs, signal, { background: true }).catch(() => undefined)
  }
}

/** Yields pages of the queues that may have both a waiting and a ready run. */
async function* queuesToSearch(engine: Engine): AsyncGenerator<readonly string[]> {
  const first = await engine.list(queueTablePrefix, { entriesMax: fewQueuesMax })
  if (!first.more) return yield first.entries.map(idOfQueue)
  const waiting = await queuesWith(engine, 'waiting')
  if (waiting?.length === 0) return
  const ready = await queuesWith(engine, 'ready')
  const known = waiting?.filter((id) => ready?.includes(id) ?? true) ?? ready
  if (known !== undefined) return yield known
  for await (const { entries } of pagesOf(engine, queueTablePrefix)) yield entries.map(idOfQueue)
}

function idOfQueue({ key }: Entry): string {
  return key.slice(queueTablePrefix.length)
}

/** Undefined if there are too many runs to tell. */
async function queuesWith(engine: Engine, state: RunState): Promise<string[] | undefined> {
  const counts = await engine.runs.count({ states: [state] }, ['queue'], countedRunsMax)
  if (counts.reduce((sum, { count }) => sum + count, 0) >= countedRunsMax) return undefined
  return counts.flatMap(({ queue = '' }) => (queue === '' ? [] : queue))
}

/** The queues among `ids` that have `keepSlot`. Leaves out a queue whose settings cannot be read. */
async function keepingAmong(engine: Engine, ids: readonly string[]): Promise<string[]> {
  if (ids.length === 0) return []
  const settings = await engine.runs.queues(ids).catch(unlessUnreadable)
  if (settings !== undefined) return ids.filter((_, index) => settings[index]?.limits.keepSlot === true)
  return ids.length === 1 ? [] : (await Promise.all(ids.map((id) => keepingAmong(engine, [id])))).flat()
}

async function lendIn(engine: Engine, queue: string, signal: Signal): Promise<void> {
  if ((await engine.runs.count({ queue, states: ['ready'] }, [], 1)).length === 0) return
  const keepers: StoredRun[] = []
  for await (const page of foundPages(engine.runs, { queue, states: ['waiting'] })) {
    if (signal.aborted) return
    keepers.push(...readableRunsOf(page.filter(({ facts }) => facts.keepsSlot)))
  }
  const keeperKeys = new Set(keepers.map(({ key }) => key))
  const hasNoOwnSlot = ({ row }: StoredRun): boolean => row.keepsSlot !== true || queueOf(row) !== queue
  for (const keeper of keepers.filter(awaitsOthers))
    for await (const { entry, run } of runsBelow(engine, [keeper], hasNoOwnSlot)) {
      if (signal.aborted) return
      const { lender, flag } = entry.facts
      const hasLender = lender !== undefined && keeperKeys.has(lender)
      if (queueOf(run.row) !== queue || hasLender || flag !== undefined || !canBorrow(run)) continue
      await engine.transact(updateOf(run, { lenders: withLenders(run.row, [{ queue, key: keeper.key }]) }))
    }
}

/** Whether the run may be waiting for a descendant. A wait for a message counts, since a child may send it. */
function awaitsOthers({ row: { state } }: StoredRun): boolean {
  return state.kind === 'waiting' && (state.children > 0 || state.messages?.length !== 0)
}
