/**
 * Shares a container's memory among the job threads of all pools of this process.
 *
 * Their number is limited, because a job may grow long after it has begun. The free memory is measured too, so other
 * threads and processes count with what they use.
 */
import type { ThreadBudget, ThreadNeed } from '../../platform/workers.ts'
import {
  containerMegabytes,
  freeContainerMegabytes,
  reserveMegabytes,
  threadMegabytesMin,
  threadsInMemory,
} from '../container.ts'

/** What was just admitted does not show in the measurement yet, so it counts as this much for a while. */
const admittedMegabytes = 32
const admittedMs = 2_000
const measurementKeptMs = 50

class ContainerBudget implements ThreadBudget {
  /** For each thread, the function that ends it if it is idle. */
  readonly #threads = new Set<() => void>()
  #admissions: number[] = []
  #measured = { atMs: -Infinity, freeMegabytes: 0, places: 0 }

  admit(need: ThreadNeed, threadsMax: number): boolean {
    const nowMs = performance.now()
    if (nowMs - this.#measured.atMs > measurementKeptMs) {
      this.#measured = { atMs: nowMs, freeMegabytes: freeContainerMegabytes(), places: threadsInMemory() }
      this.#admissions = this.#admissions.filter((atMs) => nowMs - atMs < admittedMs)
    }
    // Without any thread, waiting would free nothing.
    if (this.#threads.size === 0) this.#admissions = []
    else if (!this.#hasRoom(need, threadsMax)) {
      if (need === 'first thread') this.endIdleThreads()
      return false
    }
    this.#admissions.push(nowMs)
    return true
  }

  add(endIfIdle: () => void): () => void {
    this.#threads.add(endIfIdle)
    return () => this.#threads.delete(endIfIdle)
  }

  endIdleThreads(): void {
    for (const endIfIdle of this.#threads) endIfIdle()
  }

  #hasRoom(need: ThreadNeed, threadsMax: number): boolean {
    const { freeMegabytes, places } = this.#measured
    if (need === 'another thread' && this.#threads.size >= Math.max(places, threadsMax)) return false
    const leftMegabytes = freeMegabytes - this.#admissions.length * admittedMegabytes
    return leftMegabytes >= (need === 'first thread' ? reserveMegabytes : threadMegabytesMin)
  }
}

const budget = new ContainerBudget()

export function endIdleThreads(): void {
  budget.endIdleThreads()
}

/** Undefined if the memory has no limit. */
export function threadBudget(): ThreadBudget | undefined {
  return containerMegabytes() === Infinity ? undefined : budget
}
