/**
 * Decides where the directory is served in a simulated world: every member offers it, and it moves between them.
 *
 * If its server dies, the first member to notice takes over. A planned move ends the old server properly before the new
 * one starts.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { System } from '../../system/system.ts'
import type { World } from '../../simulator/members/world.ts'
import { persistently } from '../../simulator/runs/system-run.ts'

/** Offers the directory, for a member's program. Resolves when a member is serving it. */
export async function offerDirectory(system: System): Promise<void> {
  await persistently(system, () => system.offerDirectory())
}

/** Moves the directory from time to time until the time for faults is over; calls `onMoved` after each move. */
export async function keepMoving(world: World, gapMsMax: number, onMoved: () => void): Promise<void> {
  for (;;) {
    await world.sleep(gapMsMax * (0.5 + world.random.next() / 2))
    if (world.nowMs >= world.durationMs) return
    const target = world.names[world.random.below(world.names.length)]
    try {
      if (target !== undefined && (await moveTo(world, target))) onMoved()
    } catch (error) {
      if (!isCardumenError(error)) throw error
    }
  }
}

/** Moves the directory; returns false if there is nothing to move. */
async function moveTo(world: World, target: string): Promise<boolean> {
  const source = world.names.find((name) => world.isUp(name) && world.system(name).internals.directories.isServing)
  if (source === undefined || source === target || !world.isUp(target)) return false
  await world.on(source, ({ internals: { directories } }) => directories.withdraw())
  await world.on(target, ({ internals: { directories } }) => directories.ensure())
  return true
}

/** A name may already exist if the answer to an earlier attempt was lost. */
export function unlessExists(error: unknown): void {
  if (!isCardumenError(error, 'name-exists')) throw error
}
