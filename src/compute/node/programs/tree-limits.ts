/** Ends a program's tree at its limit of time or of memory, and measures both. */
import type { ExecutableTerms, ExitStatus, ProcessUsage, SignalName } from '../../../platform/processes.ts'
import { ProcessTree } from '../../../os/process-tree.ts'
import { TreeMemory } from '../../../os/tree-memory.ts'

const bytesPerMegabyte = 1_048_576

export class TreeLimits {
  /** The limit that was reached first. */
  reached: ExitStatus['limit']
  readonly #signalAll: (name: SignalName) => void
  readonly #memory: TreeMemory | undefined
  readonly #startedMs = performance.now()
  #timer: NodeJS.Timeout | undefined

  constructor(tree: ProcessTree, terms: ExecutableTerms, stopTimeoutMs: number, signalAll: (name: SignalName) => void) {
    const { timeoutMs, memoryMegabytesMax, supervisor } = terms
    this.#signalAll = signalAll
    if (timeoutMs !== undefined) this.#timer = setTimeout(() => this.#onTimeUp(stopTimeoutMs), timeoutMs)
    const memoryLimit =
      memoryMegabytesMax === undefined
        ? undefined
        : { sizeBytes: memoryMegabytesMax * bytesPerMegabyte, onExceeded: () => this.#endAt('memory', 'SIGKILL') }
    const isMeasured = memoryLimit !== undefined || supervisor !== undefined
    this.#memory = isMeasured ? new TreeMemory(() => tree.recentProcessIds(), memoryLimit) : undefined
  }

  /** Returns what the tree has used. */
  close(): ProcessUsage {
    const usage = {
      durationMs: Math.round(performance.now() - this.#startedMs),
      peakMemoryBytes: this.#memory?.peakBytes,
    }
    this.#memory?.close()
    clearTimeout(this.#timer)
    return usage
  }

  #onTimeUp(stopTimeoutMs: number): void {
    this.#endAt('time', 'SIGTERM')
    this.#timer = setTimeout(() => this.#endAt('time', 'SIGKILL'), stopTimeoutMs)
  }

  #endAt(limit: ExitStatus['limit'], name: SignalName): void {
    this.reached ??= limit
    this.#signalAll(name)
  }
}
