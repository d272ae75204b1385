/** Reads the jobs that keep a slot of their queue: those that were interrupted, and with `keepSlot` all that have begun. */
import { asRead, entriesAt, entriesOf } from '../../../kernel/engine-rows.ts'
import type { Engine, Operation } from '../../../platform/engine.ts'
import { needsSlot, queueOf, readableRunOf, readyKeyOf, runKeyOf, type StoredRun } from '../runs/client.ts'
import { keptKeyOf } from '../runs/state/queue-rows.ts'
import type { QueueLimits } from './limits.ts'

/**
 * Resolves to the index keys of the ready runs that belong to these jobs' slots. It also frees the slots that are no longer
 * needed, because the job is damaged, an earlier release has ended it, or the queue has lost its `keepSlot`.
 */
export async function reviewKeptSlots(
  engine: Engine,
  id: string,
  { kept, options }: QueueLimits,
  jobs: readonly string[],
): Promise<string[]> {
  const slotKeys = jobs.map((job) => keptKeyOf(id, kept.jobs.get(job) ?? '', job))
  const entries = new Map((await entriesAt(engine, jobs.map(runKeyOf))).map((entry) => [entry.key, entry]))
  const runs: StoredRun[] = []
  const reviews = jobs.map(async (job, index) => {
    const entry = entries.get(runKeyOf(job))
    const run = entry && readableRunOf(entry)
    if (run === undefined || queueOf(run.row) !== id || !needsSlot(run.row, options.keepSlot === true)) {
      const deletion: Operation = { kind: 'delete', key: slotKeys[index] as string }
      await engine.transact({ conditions: [asRead(runKeyOf(job), entry)], then: [deletion] })
      return
    }
    runs.push(run)
    if (options.keepSlot !== true) return
    for await (const each of entriesOf(engine, runKeyOf(`${job}/`))) {
      const descendant = readableRunOf(each)
      if (descendant?.row.state.kind === 'ready') runs.push(descendant)
    }
  })
  await Promise.all(reviews)
  return runs.flatMap((run) => (run.row.job?.queue === id ? (readyKeyOf(run) ?? []) : []))
}
