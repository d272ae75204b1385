/** Lists and follows the finished jobs of a queue, in the index by state that all runs share (`../runs/state/end-marks.ts`). */
import { isCardumenError, restated } from '../../../base/cardumen-error.ts'
import { revision } from '../../../base/identifiers.ts'
import { linkedSignal, type Signal } from '../../../base/signal.ts'
import { pagesOf } from '../../../kernel/engine-rows.ts'
import type { Member } from '../../../kernel/member.ts'
import { sleep, timerMsMax } from '../../../kernel/sleep.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { WriteGuard } from '../../../store/request.ts'
import { endsAmong, type MarkedEnd, statePrefix, statePrefixOf } from '../runs/client.ts'

const retryDelayMs = 200

/** Makes one request to the engine within the caller's time limit. */
export type Ask = <Answer>(attempt: (guard: WriteGuard) => Promise<Answer>) => Promise<Answer>

export async function* finishedJobs(
  engine: Engine,
  id: string,
  state: MarkedEnd['state'],
  ask: Ask,
): AsyncGenerator<readonly MarkedEnd[]> {
  const list: Engine['list'] = (prefix, range) => ask(() => engine.list(prefix, range))
  for await (const { entries } of pagesOf({ list }, statePrefixOf(state)))
    yield await ask(() => endsAmong(engine, id, entries))
}

/** The revision after which `endingsAfter` finds what ends from now on. */
export async function currentRevision(engine: Engine): Promise<number> {
  return (await engine.list(statePrefix, { entriesMax: 1 })).revision
}

/**
 * Continues where it was after a failure of the engine, and on the system's next member.
 * @param untilAvailable - waits for the engine, and throws if the caller has given up or waiting cannot help.
 */
export async function* endingsAfter(
  after: number,
  id: string,
  untilAvailable: () => Promise<Member>,
  signal: Signal | undefined,
): AsyncGenerator<MarkedEnd> {
  for (let reached = after; ; ) {
    const { engine, clock } = await untilAvailable()
    using watch = linkedSignal(signal)
    const batches = engine.watch(statePrefix, { from: revision(reached + 1), signal: watch.signal })
    const reader = batches[Symbol.asyncIterator]()
    try {
      for (;;) {
        // A watch alone may not keep the process alive.
        const next = await reader.next().finally(clock.after(timerMsMax, () => watch.abort()))
        if (next.done === true) break
        const puts = next.value.changes.filter((change) => change.kind === 'put')
        yield* (await endsAmong(engine, id, puts)).filter(({ isEnding }) => isEnding)
        reached = next.value.revision
      }
    } catch (error) {
      if (!isCardumenError(error)) throw error
      if (error.code === 'compacted')
        throw restated(error, {
          message: 'The reader fell too far behind, and has missed endings: call endings() again.',
        })
    } finally {
      await reader.return?.()
    }
    await sleep(clock, retryDelayMs, signal)
  }
}
