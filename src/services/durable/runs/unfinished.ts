/** For work that has to wait for a run: whether that run is still under way, and when it no longer is. */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { linkedSignal, type Signal } from '../../../base/signal.ts'
import { watchFromNow } from '../../../kernel/follow.ts'
import type { Engine, Entry } from '../../../platform/engine.ts'
import { hasEnded, readableRunOf, readRun, runKeyOf, type StoredRun } from './rows.ts'

/** A stopped or damaged run counts as finished: it waits for an operator, and other runs must not. */
export async function unfinishedRun(engine: Engine, key: string): Promise<StoredRun | undefined> {
  try {
    const run = await readRun(engine, key)
    return isUnfinished(run) ? run : undefined
  } catch (error) {
    if (isCardumenError(error, 'state-damaged')) return undefined
    throw error
  }
}

/** Also resolves when the signal aborts. Unlike a wait for a result, it does not keep the process alive. */
export async function untilFinished(engine: Engine, key: string, signal: Signal): Promise<void> {
  using watch = linkedSignal(signal)
  const rowKey = runKeyOf(key)
  const look = (entry: Pick<Entry, 'key' | 'value' | 'revision'> | undefined): void => {
    if (entry?.key !== rowKey || !isUnfinished(readableRunOf(entry))) watch.abort()
  }
  await watchFromNow(engine, rowKey, watch.signal, {
    onListing: ([entry]) => look(entry),
    onChange: (change, revision) => {
      if (change.key === rowKey) look(change.kind === 'put' ? { ...change, revision } : undefined)
    },
  })
}

function isUnfinished(run: StoredRun | undefined): boolean {
  return run !== undefined && !hasEnded(run.row.state) && run.row.state.kind !== 'stopped'
}
