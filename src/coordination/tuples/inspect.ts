/** What tools may read of tuple spaces: how many tuples there are, and which are taken or have failed. */
import { attempt } from '../../base/thrown.ts'
import type { Engine } from '../../platform/engine.ts'
import { decodeRow } from '../../core/store/row-formats.ts'
import type { TupleSpaceDescription } from './interface.ts'
import {
  anyTerm,
  type Dropped,
  dropsMax,
  type FailedRow,
  indexOf,
  prefixOf,
  spacesPrefix,
  type TakenRow,
  type TriedRow,
} from './rows.ts'

const spacesMax = 200
const rowsPerPage = 256
const droppedLatelyMs = 600_000

interface SpaceSample {
  readonly taken: readonly TakenRow[]
  readonly failed: readonly FailedRow[]
  /** The tuples that keep returning without `done`. */
  readonly dropped: readonly Dropped[]
}

/** Yields the first claims and failures of each space that has tuples. It skips the tuples that wait. */
export async function* takenAndFailedTuples(engine: Engine, nowMs: number): AsyncGenerator<SpaceSample> {
  const rowsAt = async <Row>(prefix: string): Promise<Row[]> => {
    const { entries } = await engine.list(prefix, { entriesMax: rowsPerPage })
    return entries.flatMap((entry) => attempt(() => decodeRow(entry) as Row) ?? [])
  }
  for (let count = 0, after = spacesPrefix; count < spacesMax; count++) {
    const id = (await engine.list(spacesPrefix, { after, entriesMax: 1 })).entries[0]?.key.split('/')[1]
    if (id === undefined) return
    const dropped = (await rowsAt<TriedRow>(prefixOf(id, 'tried/')))
      .flatMap((row) => (nowMs - row.atMs < droppedLatelyMs ? (row.dropped ?? []) : []))
      .filter((each) => each.count >= dropsMax)
    yield { dropped, taken: await rowsAt(prefixOf(id, 'taken/')), failed: await rowsAt(prefixOf(id, 'failed/')) }
    after = `${prefixOf(id)}~`
  }
}

export async function countTuples(engine: Engine, id: string): Promise<TupleSpaceDescription> {
  const countAt = async (prefix: string): Promise<number> => {
    for (let count = 0, after = prefix; ;) {
      const { entries, more } = await engine.list(prefix, { after, entriesMax: rowsPerPage })
      count += entries.length
      if (!more) return count
      after = entries.at(-1)?.key ?? after
    }
  }
  const [all, taken, failed] = await Promise.all([
    countAt(indexOf(id, anyTerm)),
    countAt(prefixOf(id, 'taken/')),
    countAt(prefixOf(id, 'failed/')),
  ])
  return { waiting: Math.max(0, all - taken), taken, failed }
}
