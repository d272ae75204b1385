/**
 * The conversion: moves runs from rows of the engine into its run store. The rows are those of a system in the first format, or
 * those that a restore or a migration has carried here (`src/platform/carried-runs.ts`).
 *
 * Each commit deletes the rows that it has moved, so the rows that are left are the work that is left. After any
 * interruption, the next process simply begins again.
 */
import { isCardumenError } from '../../../base/cardumen-error.ts'
import { entriesBelow, entriesOf, malformed } from '../../../kernel/engine-rows.ts'
import { carriedQueueChangeOf, carriedQueuePrefix } from '../../../platform/carried-runs.ts'
import type { Engine, Entry } from '../../../platform/engine.ts'
import { partRowPrefixes, type QueueChange } from '../../../platform/run-store.ts'
import { replacedPrefix } from '../state/rows.ts'
import { earlierQueueIds, earlierSettings } from './earlier-queues.ts'
import { runPrefix } from './earlier-runs.ts'
import { ConversionFence, type ConversionOptions, type ConversionProgress } from './fence.ts'
import { deletionOf, type Move, movesOfParts, movesOfRemainingRuns, movesOfRuns, transactionsOf } from './row-moves.ts'
import { adoptShares } from './stranded-shares.ts'

export type { ConversionProgress } from './fence.ts'
export { wholePutOf } from './row-moves.ts'

const pageRowsMin = 32
const pageRowsMax = 1_024
const pageBytesWanted = 4 * 1_048_576

const asidePrefix = 'durable/ended/~aside/'
/** The conversion does not read these. They go first, which makes room. */
const indexPrefixes = [
  ...['live', 'ready', 'timer', 'deadline', 'misfit', 'state', 'pin', 'tag'].map((name) => `durable/${name}/`),
  ...['bell', 'batch', 'held', 'packet'].map((name) => `durable/${name}/`),
  'durable/state-indexed',
  'queue-owner/',
]
const lastPrefixes = ['durable/ended/', 'queue/', 'queue-group/', 'queue-rate/', carriedQueuePrefix]

/**
 * Resolves when this process or another has converted everything.
 * @throws CardumenError `cancelled`, `state-damaged`, and what the engine throws.
 */
export async function convertRuns(options: ConversionOptions): Promise<void> {
  const fence = new ConversionFence(options)
  for (;;) {
    try {
      if (await fence.take()) await convert(options, fence)
      return
    } catch (error) {
      if (!isCardumenError(error, 'not-owner')) throw error
    }
  }
}

async function convert(options: ConversionOptions, fence: ConversionFence): Promise<void> {
  const { engine } = options
  const moveAll = async (
    prefix: string,
    counter: keyof ConversionProgress,
    movesOf: (rows: readonly Entry[]) => Move[] | Promise<Move[]>,
  ): Promise<void> => {
    for await (const rows of pagesBySize(engine, prefix)) {
      const moves = await movesOf(rows)
      await fence.commit(transactionsOf(moves))
      await fence.renew(counter, moves.filter(({ write }) => counter === 'removed' || write !== undefined).length)
    }
  }
  for await (const { id, change } of queueChanges(options)) await fence.changeQueue(id, change)
  for (const prefix of indexPrefixes) await moveAll(prefix, 'removed', deletionsOf)
  const setAside = new Set((await entriesBelow(engine, asidePrefix)).map(({ key }) => key.slice(asidePrefix.length)))
  await moveAll(runPrefix, 'runs', (rows) => movesOfRuns(engine, rows, setAside))
  await moveAll(runPrefix, 'runs', (rows) => movesOfRemainingRuns(engine, rows))
  for (const prefix of partRowPrefixes) await moveAll(prefix, 'parts', (rows) => movesOfParts(engine, rows))
  await adoptShares(engine, (count) => fence.renew('parts', count))
  for (const prefix of lastPrefixes) await moveAll(prefix, 'removed', deletionsOf)
  await fence.finish()
}

function deletionsOf(rows: readonly Entry[]): Move[] {
  return rows.filter(({ key }) => !key.startsWith(replacedPrefix)).map(deletionOf)
}

async function* queueChanges({ engine, warn }: ConversionOptions): AsyncGenerator<{ id: string; change: QueueChange }> {
  for await (const id of earlierQueueIds(engine))
    for await (const change of earlierSettings(engine, id, warn)) yield { id, change }
  for await (const entry of entriesOf(engine, carriedQueuePrefix)) {
    const carried = carriedQueueChangeOf(entry)
    if (carried === undefined) throw malformed(entry.key)
    yield carried
  }
}

/** The size of each page decides the length of the next. No page is empty. */
async function* pagesBySize(engine: Engine, prefix: string): AsyncGenerator<readonly Entry[]> {
  for (let range = { after: '', entriesMax: pageRowsMin }; ;) {
    const { entries, more } = await engine.list(prefix, range)
    const last = entries.at(-1)
    if (last === undefined) return
    yield entries
    if (!more) return
    const sizeBytes = entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0)
    const fitting = Math.floor((entries.length * pageBytesWanted) / sizeBytes)
    range = { after: last.key, entriesMax: Math.max(pageRowsMin, Math.min(pageRowsMax, fitting)) }
  }
}
