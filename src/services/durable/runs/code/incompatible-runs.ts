/**
 * Makes incompatible runs ready again as soon as a live worker has code that they have not tried. The oldest worker
 * does this, so a deployment that fixes or reverts a change needs no manual retry.
 */
import { reportAs } from '../../../../base/background-errors.ts'
import type { Signal } from '../../../../base/signal.ts'
import { pagesOf } from '../../../../kernel/engine-rows.ts'
import { watchFromNow } from '../../../../kernel/follow.ts'
import type { Member } from '../../../../kernel/member.ts'
import { retryInBackground } from '../../../../store/retry.ts'
import { updateOf } from '../state/changes.ts'
import { repairIndexRows } from '../state/index-repair.ts'
import {
  cancelItem,
  inboxPrefixOf,
  incompatibleKeyOf,
  incompatiblePrefix,
  readableRunsAt,
  type StoredRun,
} from '../state/rows.ts'
import type { KnownWorkers } from './workers.ts'
import { enter } from '../state/transitions.ts'
import { chunksOf } from '../../../../base/chunks.ts'
import { coalesced } from '../../../../base/coalesced.ts'
import { type Engine } from '../../../../platform/engine.ts'

const runsPerRead = 64
/** When more rows than this are waiting to be checked, the whole index is listed instead. */
const notedMax = 4_096

/** Runs until the signal aborts. Call the returned function when live code changes; a spurious call costs a listing. */
export function resumeIncompatibleRuns({ clock, engine }: Member, workers: KnownWorkers, signal: Signal): () => void {
  const noted = new Set<string>()
  let mustList = false

  const resume = async (run: StoredRun, isListed: boolean): Promise<void> => {
    // Only a listing wakes a stranded run, since a member of an earlier release would set it aside again at once.
    if (!(await workers.routeOf(run.row)).mayFit && !(isListed && (await isStranded(engine, run)))) return
    const change = updateOf(run, { state: enter.ready('resume', clock.wallMs()) })
    if (!(await engine.transact(change)).succeeded) note(incompatiblePrefix + run.key)
  }
  const resumeAll = async (all: readonly string[], isListed: boolean): Promise<void> => {
    for (const indexKeys of chunksOf(all, runsPerRead)) {
      if (signal.aborted) return
      const keys = indexKeys.map((indexKey) => indexKey.slice(incompatiblePrefix.length))
      const runs = (await readableRunsAt(engine, keys)).filter(({ key, row }) => incompatibleKeyOf(key, row))
      if (runs.length < keys.length) await repairIndexRows(engine, keys, indexKeys)
      await Promise.all(runs.map((run) => resume(run, isListed)))
    }
  }
  const look = coalesced(
    () => {
      const indexKeys = mustList ? undefined : [...noted]
      mustList = false
      noted.clear()
      return retryInBackground(clock, signal, async () => {
        if (indexKeys !== undefined) return await resumeAll(indexKeys, false)
        for await (const { entries } of pagesOf(engine, incompatiblePrefix)) {
          const listed = entries.map(({ key }) => key)
          await resumeAll(listed, true)
        }
      })
    },
    reportAs(engine, 'resume the runs that wait for other code'),
  )
  /** Schedules a check of one index row, or of all rows if no key is given. */
  function note(indexKey?: string): void {
    if (indexKey !== undefined && noted.size < notedMax) noted.add(indexKey)
    else mustList = true
    if (!signal.aborted) void look()
  }

  // The member that sets a run aside may not have heard of the latest code yet.
  retryInBackground(clock, signal, () =>
    watchFromNow(engine, incompatiblePrefix, signal, {
      onListing: ([first]) => first && note(),
      onChange: ({ kind, key }) => (kind === 'put' ? note(key) : undefined),
    }),
  ).catch(reportAs(engine, 'watch the runs that wait for other code'))
  return note
}

/** Whether an earlier release has set a pinned run aside without regard to its deadline or its cancellation. */
async function isStranded(engine: Engine, { key, row: { pin, state, deadlineAtMs } }: StoredRun): Promise<boolean> {
  if (pin === undefined || state.kind !== 'waiting' || state.wakeAtMs !== undefined) return false
  return deadlineAtMs !== undefined || (await engine.get(inboxPrefixOf(key) + cancelItem.id)) !== undefined
}
