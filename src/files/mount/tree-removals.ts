/**
 * Tells `undelete` where an `rm -r` began, if its estimate from the times of the removals would be wrong: when another
 * process has just discarded a file, or when `rm` has paused, as for a question. Any other removal costs no write.
 *
 * Only one run of `rm` is known to be one removal. Another program may discard a file now, and its folder an hour later.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { noteRemoval, removalPauseMsMin } from '../storage/client.ts'
import type { System } from '../../system/system.ts'
import type { Caller } from './interface.ts'

const runsKnownMax = 64

interface Run {
  readonly afterRevision: number
  lastMs: number
  needsNotes: boolean
}

export class TreeRemovals {
  readonly #system: System
  /** By the id of the process. */
  readonly #runs = new BoundedMap<number, Run>(runsKnownMax)
  #lastMs = -Infinity

  constructor(system: System) {
    this.#system = system
  }

  /** @param revision - that of the removal, if it is known. @param folder - set if a folder was removed. */
  async onRemoved({ pid, name }: Caller, revision: number | undefined, folder: Capability | undefined): Promise<void> {
    const nowMs = this.#system.clock.now()
    const followsAnother = nowMs - this.#lastMs < 2 * removalPauseMsMin
    this.#lastMs = nowMs
    if (!name.startsWith('rm (')) return
    const run = this.#runs.get(pid)
    if (run === undefined) {
      if (revision !== undefined)
        this.#runs.set(pid, { afterRevision: revision - 1, lastMs: nowMs, needsNotes: followsAnother })
      return
    }
    run.needsNotes ||= nowMs - run.lastMs > removalPauseMsMin / 2
    run.lastMs = nowMs
    if (run.needsNotes && folder !== undefined)
      await noteRemoval(this.#system.internals.member, folder, run.afterRevision)
  }
}
