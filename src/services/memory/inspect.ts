/** What tools may read of segments. */
import type { Engine } from '../../platform/engine.ts'
import { decodeRow } from '../../store/rows.ts'
import { entriesBelow } from '../../kernel/engine-rows.ts'
import { type Head, headPrefix, isLost, readState } from './rows.ts'

/** The paths of the segments that have lost writes, and wait to be restored. */
export async function lostSegments(engine: Engine): Promise<string[]> {
  const dirty = (await entriesBelow(engine, headPrefix)).filter((entry) => (decodeRow(entry) as Head).isDirty)
  const states = await Promise.all(dirty.map(({ key }) => readState(engine, key.slice(headPrefix.length))))
  return states.flatMap((state) => (state !== undefined && isLost(state) ? state.head.path : []))
}
