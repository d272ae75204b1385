/**
 * The time between the request to stop a process and the close of its member, in which a server answers its last requests.
 *
 * A run that begins now may be cut off, so the backlog is left to other workers. The exceptions are the runs whose
 * results this member awaits, and their children: a request needs them, and there may be no other worker.
 */
import type { Counters } from '../../../../base/counters.ts'
import { type RunSelector, type RunStore, runsPerClaimMax } from '../../../../platform/run-store.ts'

const keysSearchedMax = 32

export class ClaimPause {
  readonly #runs: RunStore
  readonly #awaited: Counters

  constructor(runs: RunStore, awaited: Counters) {
    this.#runs = runs
    this.#awaited = awaited
  }

  isAwaited(key: string): boolean {
    const slash = key.lastIndexOf('/')
    return this.#awaited.of(key) > 0 || (slash > 0 && this.isAwaited(key.slice(0, slash)))
  }

  /** The queues in which only awaited runs of the module are ready. A claim cannot name its runs. */
  async openQueues(module: string): Promise<string[]> {
    const ready = (selector: RunSelector): ReturnType<RunStore['find']> =>
      this.#runs.find(
        { ...selector, module, states: ['ready'] },
        { by: selector.prefix === undefined ? 'dueMs' : 'key', runsMax: runsPerClaimMax },
      )
    const keys = [...this.#awaited.keys()].slice(0, keysSearchedMax)
    const found = await Promise.all(keys.map((prefix) => ready({ prefix })))
    const open: string[] = []
    for (const queue of new Set(found.flat().map(({ facts }) => facts.queue))) {
      const runs = await ready({ queue })
      if (runs.length < runsPerClaimMax && runs.every(({ key }) => this.isAwaited(key))) open.push(queue)
    }
    return open
  }
}
