/** For work that has to wait for a run: whether that run is still under way, and when it no longer is. */
import { recoverWith } from '../../../../base/cardumen-error.ts'
import type { Signal } from '../../../../base/signal.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { hasEnded, readRun, runKeyOf, type StoredRun, unlessUnreadable } from './rows.ts'
import { untilChanged } from '../../../../kernel/follow.ts'

/** A stopped or damaged run counts as finished: it waits for an operator, and other runs must not. */
export async function unfinishedRun(engine: Engine, key: string): Promise<StoredRun | undefined> {
  const run = await readRun(engine, key).catch(recoverWith(undefined, 'state-damaged'))
  return run === undefined || hasEnded(run.row.state) || run.row.state.kind === 'stopped' ? undefined : run
}

/** Also resolves when the signal aborts. Unlike a wait for a result, it does not keep the process alive. */
export async function untilFinished(engine: Engine, key: string, signal: Signal): Promise<void> {
  while (!signal.aborted) {
    const run = await unfinishedRun(engine, key).catch(unlessUnreadable)
    if (run === undefined) return
    await untilChanged(engine, runKeyOf(run.segment ?? key), run.revision, signal)
  }
}
