/** Finds the path of a run's queue. A run stores only the queue's id, and a listing should read each queue once. */
import { BoundedMap } from '../../../base/bounded-map.ts'
import type { Engine } from '../../../platform/engine.ts'
import { pathOf } from '../../../core/store/row-formats.ts'
import type { RunSummary } from '../../run-types.ts'
import { queueOf, type RunRow } from '../state/rows.ts'
import { queueTablePrefix } from './run-filter.ts'

const queuesKeptMax = 1_024
const pathsByEngine = new WeakMap<Engine, BoundedMap<string, Promise<string | undefined>>>()

export async function queueFieldOf(
  engine: Engine,
  row: Pick<RunRow, 'job' | 'formerJob'>,
): Promise<Pick<RunSummary, 'queue'>> {
  const id = queueOf(row)
  if (id === undefined) return {}
  const paths = pathsByEngine.get(engine) ?? new BoundedMap(queuesKeptMax)
  pathsByEngine.set(engine, paths)
  const reading = paths.get(id) ?? engine.get(queueTablePrefix + id).then((entry) => entry && pathOf(entry))
  paths.set(id, reading)
  let queue: string | undefined
  try {
    queue = await reading
    return queue === undefined ? {} : { queue }
  } finally {
    if (queue === undefined) paths.delete(id)
  }
}
