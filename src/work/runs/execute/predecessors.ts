/**
 * Prevents the runs of one `debounce` or `throttle` key from overlapping (`../start/triggers.ts`). A worker calls this
 * after it has claimed such a run, and before it calls the function. If an earlier run of the key has not finished, the
 * new run goes back to waiting.
 *
 * The waiting run has not begun, so later starts can still replace its arguments. The worker that has put it back wakes
 * it when the earlier run finishes. In case that worker ends first, the run also wakes by its own timer.
 */
import { reportAs } from '../../../base/background-errors.ts'
import { linkedSignal } from '../../../base/signal.ts'
import { anyOutage } from '../../../base/temporary-errors.ts'
import { sleep } from '../../../kernel/sleep.ts'
import { mayGoOn } from '../start/triggers.ts'
import { readableRunsAt, type RunRow, type StoredRun } from '../state/rows.ts'
import { delayedState, updateOf } from '../state/run-transactions.ts'
import { enter } from '../state/transitions.ts'
import type { RunContext, RunRecord } from './run-record.ts'

const lookAgainMs = 20_000

/** Puts the run back to wait if one of the runs with these keys is unfinished. Otherwise notes that it may begin. */
export async function awaitPredecessors(record: RunRecord, keys: readonly string[]): Promise<void> {
  const { context, key } = record
  const earlier = await context.retry(() => readableRunsAt(context.engine, keys))
  const last = earlier.findLast(({ row }) => mayGoOn(row))
  if (last === undefined) return await record.update({ follows: undefined })
  // Clear `versions`. The claim may have recorded one, and the run would then count as begun.
  const fields = { state: delayedState(record.row, record.nowMs + lookAgainMs), versions: [], losses: 0 }
  if (await record.write([], fields))
    void wakeAfter(context, last, key, record.row).catch(reportAs(context.member, 'wake a debounced run', anyOutage))
  else await record.refreshInbox()
}

async function wakeAfter(context: RunContext, earlier: StoredRun, key: string, written: RunRow): Promise<void> {
  const { engine, member, closed } = context
  const kind = earlier.row.state.kind === 'stopped' ? 'change' : 'end'
  using watch = linkedSignal(closed)
  const hasFinished = await Promise.race([
    engine.runs.until({ kind, key: earlier.key, version: earlier.version }, watch.signal).then(() => true),
    sleep(member.clock, lookAgainMs, watch.signal, { background: true }).catch(() => undefined),
  ])
  watch.abort()
  if (hasFinished !== true) return
  while (!closed.aborted) {
    const [run] = await readableRunsAt(engine, [key])
    // A later start may have moved the run's time.
    if (run === undefined || wakeAtMsOf(run.row) !== wakeAtMsOf(written)) return
    if ((await engine.transact(updateOf(run, { state: enter.ready('wake', member.clock.wallMs()) }))).succeeded) return
  }
}

function wakeAtMsOf({ state }: RunRow): number | undefined {
  return state.kind === 'waiting' ? state.wakeAtMs : undefined
}
