/**
 * Makes incompatible runs ready again as soon as a live worker has code that they have not tried. The oldest worker
 * does this, so a deployment that fixes or reverts a change needs no manual retry.
 */
import { reportAs } from '../../../../base/background-errors.ts'
import { chunksOf } from '../../../../base/chunks.ts'
import { coalesced } from '../../../../base/coalesced.ts'
import type { Signal } from '../../../../base/signal.ts'
import { fromUtf8, toUtf8 } from '../../../../base/text.ts'
import { watchFromNow } from '../../../../kernel/follow-prefix.ts'
import type { Member } from '../../../../kernel/member.ts'
import type { Engine, LeaseId, Operation } from '../../../../platform/engine.ts'
import type { RunEntry } from '../../../../platform/run-store.ts'
import { retryInBackground } from '../../../../store/retry.ts'
import { updateOf } from '../state/run-transactions.ts'
import { isCancelAsked } from '../state/run-parts.ts'
import { foundPages, readableRunsOf, type StoredRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import type { KnownWorkers } from './live-workers.ts'

const runsPerRead = 64
/** When more runs than this are waiting to be checked, all are listed instead. */
const notedMax = 4_096
/** Written with each run that is set aside. Its value is the run's key, and it ends with its writer's lease. */
const noticeKey = 'durable/incompatible'

export function noticeOfIncompatible(key: string, lease: LeaseId): Operation {
  return { kind: 'put', key: noticeKey, value: toUtf8(key), lease }
}

/**
 * Runs until the signal aborts. Call the returned function when live code changes; a spurious call costs a listing.
 * It resolves when the runs have been checked.
 */
export function resumeIncompatibleRuns(
  { clock, engine }: Member,
  workers: KnownWorkers,
  signal: Signal,
): () => Promise<unknown> {
  const noted = new Set<string>()
  let mustList = false

  const resume = async (run: StoredRun): Promise<void> => {
    if (signal.aborted || !('isMisfit' in run.row.state)) return
    if (!(await workers.routeOf(run.row)).mayFit && !(await isStranded(engine, run))) return
    const change = updateOf(run, { state: enter.ready('resume', clock.wallMs()), referredTo: undefined })
    if (!(await engine.transact(change)).succeeded) void note(run.key)
  }
  const look = coalesced(
    () => {
      const keys = mustList ? undefined : [...noted]
      mustList = false
      noted.clear()
      return retryInBackground(clock, signal, async () => {
        for await (const entries of keys === undefined
          ? foundPages(engine.runs, { flag: 'incompatible' })
          : pagesAt(engine, keys))
          await Promise.all(readableRunsOf(entries).map(resume))
      })
    },
    reportAs(engine, 'resume the runs that wait for other code'),
  )
  /** Schedules a check of one run, or of all if no key is given. */
  function note(key?: string): Promise<unknown> {
    if (key !== undefined && noted.size < notedMax) noted.add(key)
    else mustList = true
    return signal.aborted ? Promise.resolve() : look()
  }

  // The member that sets a run aside may not have heard of the latest code yet.
  retryInBackground(clock, signal, () =>
    watchFromNow(engine, noticeKey, signal, {
      onListing: () => void note(),
      onChange: (change) => (change.kind === 'put' ? void note(fromUtf8(change.value)) : undefined),
    }),
  ).catch(reportAs(engine, 'watch the runs that wait for other code'))
  return note
}

/** Whether the older row of a pinned run is set aside without regard to its deadline or its cancellation. */
async function isStranded(engine: Engine, { key, row: { pin, state, deadlineAtMs } }: StoredRun): Promise<boolean> {
  if (pin === undefined || state.kind !== 'waiting' || state.wakeAtMs !== undefined) return false
  return deadlineAtMs !== undefined || (await isCancelAsked(engine, key))
}

async function* pagesAt(engine: Engine, keys: readonly string[]): AsyncGenerator<readonly RunEntry[]> {
  for (const some of chunksOf(keys, runsPerRead)) yield await engine.runs.read(some)
}
