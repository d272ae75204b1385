/** The endings of a queue are the puts below its prefix in the engine's log, and a cursor is a revision. */
import { BoundedMap } from '../../base/bounded-map.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { revision } from '../../base/identifiers.ts'
import { type Signal, signalSource } from '../../base/signal.ts'
import type { WatchBatch } from '../../platform/engine.ts'
import type { Ending, RunStore } from '../../platform/run-store.ts'
import { type Keys, latestRevision, put } from './keys.ts'
import { below, prefixes } from './run-key-layout.ts'
import { contentOf, emptyRow } from './keyed-rows.ts'
import type { Writes } from './keyed-writes.ts'

const endingsPerPage = 1_024
const readMsMax = 10_000
const skipsMax = 256

export class Endings {
  readonly #keys: Keys
  readonly #writes: Writes
  /** The revision of the first ending after a cursor. The log may no longer reach back to the cursor of a quiet queue. */
  readonly #skips = new BoundedMap<string, number>(skipsMax)

  constructor(keys: Keys, writes: Writes) {
    this.#keys = keys
    this.#writes = writes
  }

  async read(queue: string, cursor: number | undefined): ReturnType<RunStore['endings']> {
    if (cursor === undefined) return { endings: [], cursor: await latestRevision(this.#keys) }
    // A watch does not say when it has caught up, so this write marks the end of the page.
    const end = await this.#writes.transact({ then: [put(below(prefixes.ending, queue), emptyRow)] })
    if (cursor >= end.revision) throw new CardumenError('compacted', `The cursor ${cursor} is not from this engine.`)
    const stop = signalSource()
    const cancel = this.#keys.clock.after(readMsMax, () => stop.abort())
    const endings: Ending[] = []
    try {
      for await (const batch of this.#watch(queue, cursor, stop.signal)) {
        endings.push(...endingsIn(batch))
        if (batch.revision >= end.revision || endings.length >= endingsPerPage)
          return { endings, cursor: batch.revision }
      }
    } finally {
      cancel()
    }
    if (!stop.signal.aborted) throw new CardumenError('closed', 'the engine was closed')
    const message = `The engine has not reported the endings of a queue within ${readMsMax} ms.`
    throw new CardumenError('engine-failed', message, { executed: 'no' })
  }

  async until(queue: string, cursor: number, signal: Signal): Promise<void> {
    for await (const batch of this.#watch(queue, cursor, signal)) {
      if (endingsIn(batch).length === 0) continue
      this.#skips.set(`${cursor} ${queue}`, batch.revision)
      return
    }
  }

  #watch(queue: string, cursor: number, signal: Signal): AsyncIterable<WatchBatch> {
    const from = revision(this.#skips.get(`${cursor} ${queue}`) ?? cursor + 1)
    return this.#keys.watch(below(prefixes.ending, queue), { from, signal })
  }
}

function endingsIn({ changes }: WatchBatch): Ending[] {
  return changes
    .map((change) => (change.kind === 'put' ? contentOf<Ending>(change.value) : undefined))
    .filter((ending): ending is Ending => ending?.key !== undefined)
}
