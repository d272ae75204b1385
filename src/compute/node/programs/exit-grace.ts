/**
 * Decides how long the rest of a tree may live after its executable has exited. If the whole tree was asked to stop, all its
 * processes get the time for that: a shell exits long before its child. After an exit of its own, only its filters do (`pipe-filters.ts`).
 */
import type { ExitStatus, ProcessEvents } from '../../../platform/processes.ts'
import { ProcessTree } from '../../../os/process-tree.ts'
import { drainFilters } from './pipe-filters.ts'

type Remaining = ReturnType<ProcessTree['remaining']>

export class ExitGrace {
  readonly #tree: ProcessTree
  readonly #stopTimeoutMs: number
  readonly #inputInode: number | undefined
  readonly #events: ProcessEvents
  #stopsUntilMs = 0
  #filtersUntilMs: number | undefined
  #hasFilters = false

  constructor(tree: ProcessTree, stopTimeoutMs: number, inputInode: number | undefined, events: ProcessEvents) {
    this.#tree = tree
    this.#stopTimeoutMs = stopTimeoutMs
    this.#inputInode = inputInode
    this.#events = events
  }

  onAskedToStop(): void {
    this.#stopsUntilMs = performance.now() + this.#stopTimeoutMs
  }

  /** Call it after the exit, until it is false. */
  continues(status: ExitStatus, remaining: Remaining): boolean {
    return performance.now() < this.#stopsUntilMs ? this.#tree.hasProcesses() : this.#waitsForFilters(status, remaining)
  }

  #waitsForFilters({ code }: ExitStatus, remaining: Remaining): boolean {
    if (remaining.length === 0 || typeof code !== 'number' || this.#stopsUntilMs > 0) return false
    if (this.#filtersUntilMs === undefined) {
      // A filter that was just forked needs a moment to connect its input.
      this.#filtersUntilMs = performance.now() + this.#stopTimeoutMs
      return true
    }
    // The choice is made once, since a filter may close its input before it writes.
    this.#hasFilters ||= drainFilters(remaining, this.#inputInode)
    if (!this.#hasFilters || performance.now() < this.#filtersUntilMs) return this.#hasFilters
    const warning = `cardumen: A process that reads a pipe was killed ${this.#stopTimeoutMs} ms after the program's end, so its output may be incomplete. Make the program wait for it.\n`
    this.#events.onOutput('stderr', Buffer.from(warning))
    return false
  }
}
