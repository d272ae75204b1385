/**
 * Keeps jobs that cannot run from using up the rate limit of their queue.
 *
 * A job may be *pinned* to one version of the code. If no worker has that version, a worker claims the job only to set
 * it aside, which means that it waits until the version is back (`obstacles.ts`). A rate limit counts that claim as a
 * start. So the worker that gets one such job also sets aside all other ready jobs of that queue and version, without
 * claiming them.
 */
import { noticeOfIncompatible } from '../code/incompatible-runs.ts'
import { pinProblemOf } from '../code/pins.ts'
import { together, updateOf } from '../state/run-transactions.ts'
import { isCancelAsked } from '../state/run-parts.ts'
import { foundPages, type Pin, readableRunsOf, type RunRow, type StoredRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import type { RunContext } from './run-record.ts'

/** Never rejects. A job that it misses is set aside after its own claim. */
export async function setAsideJobsLike(context: RunContext, { module, job, pin }: RunRow): Promise<void> {
  if (job === undefined || pin === undefined) return
  const { member, memory, retry } = context
  const id = `${job.queue} ${pin.version} ${module}`
  if (memory.strandedSearches.has(id)) return
  memory.strandedSearches.add(id)
  try {
    if (await retry(() => hasRate(context, job.queue))) await retry(() => setAsideAll(context, module, job.queue, pin))
  } catch (error) {
    if (!context.closed.aborted) member.background.report('set aside the jobs of a missing version', error)
  } finally {
    memory.strandedSearches.delete(id)
  }
}

async function hasRate({ engine }: RunContext, queue: string): Promise<boolean> {
  return (await engine.runs.queues([queue])).some(
    ({ limits, groupLimits }) =>
      (limits.rate ?? limits.ratePerGroup) !== undefined || groupLimits.some(({ rate }) => rate !== undefined),
  )
}

async function setAsideAll(context: RunContext, module: string, queue: string, pin: Pin): Promise<void> {
  const { member, engine, workers, closed } = context
  const setAside = async (run: StoredRun): Promise<void> => {
    if (await isCancelAsked(engine, run.key)) return
    const state = enter.waiting('delay', run.row.deadlineAtMs, { trouble: pinProblemOf(module, pin), isMisfit: true })
    const notice = noticeOfIncompatible(run.key, member.ownership.leaseId)
    await engine.transact(together(updateOf(run, { state }), { conditions: [], then: [notice] }))
  }
  for await (const entries of foundPages(engine.runs, { module, pin: pin.version, queue, states: ['ready'] })) {
    if (closed.aborted || workers.withVersion(module, pin.version, queue).length > 0) return
    // A job that must clean up has left its queue.
    const jobs = readableRunsOf(entries).filter(({ row }) => row.job !== undefined && row.state.kind === 'ready')
    await Promise.all(jobs.map(setAside))
  }
}
