/**
 * Reduces the violating part of a history by removing operations while the violation remains.
 *
 * Only groups that the model calls droppable are removed: first halves, then quarters, down to single groups (after
 * Zeller & Hildebrandt's delta debugging, 2002). The remaining part is therefore a genuine violation, not one caused by
 * removing something that it depended on.
 */
import type { Model } from './models/sequential-model.ts'
import type { Operation } from './history-operation.ts'

/** The largest number of checks in one reduction; after that the part stays as it is. */
const checksMax = 2_000

export function shrinkPart(
  operations: readonly Operation[],
  model: Model,
  isBroken: (part: readonly Operation[]) => boolean,
): readonly Operation[] {
  let part = operations
  let checks = 0
  const shrinkOnce = (): boolean => {
    const before = part.length
    let groups = model.droppable(part)
    for (let size = groups.length; size >= 1; size = Math.floor(size / 2)) {
      for (let at = 0; at < groups.length && checks < checksMax;) {
        const dropped = new Set(groups.slice(at, at + size).flat())
        const smaller = part.filter((each) => !dropped.has(each))
        checks++
        if (smaller.length > 0 && isBroken(smaller)) {
          part = smaller
          groups = [...groups.slice(0, at), ...groups.slice(at + size)]
        } else at += size
      }
    }
    return part.length < before && checks < checksMax
  }
  while (shrinkOnce());
  return part
}
