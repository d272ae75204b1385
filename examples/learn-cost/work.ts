/** What is measured: nothing at all, a token that goes back and forth, and a call that blocks. */
import type { Event, Semaphore, SharedArray } from 'cardumen/threads'

export function nothing(): void {
  // Only starting and ending are measured.
}

/** Waits for the token and passes it on. @returns the milliseconds since it first arrived. */
export function passOn(from: Semaphore, to: Semaphore, rounds: number): number {
  from.acquire()
  const startedMs = performance.now()
  for (let round = 1; round < rounds; round++) {
    to.release()
    from.acquire()
  }
  to.release()
  return performance.now() - startedMs
}

/** The same for the main thread of a process, which may not block. */
export async function passOnAsync(from: Semaphore, to: Semaphore, rounds: number): Promise<number> {
  await from.acquireAsync()
  const startedMs = performance.now()
  for (let round = 1; round < rounds; round++) {
    to.release()
    await from.acquireAsync()
  }
  to.release()
  return performance.now() - startedMs
}

/** Runs in small steps and sleeps a millisecond after each. @returns the longest gap between two steps, in milliseconds. */
export function goOn(isOver: Event, going: SharedArray<'int32'>): number {
  going.add(0, 1)
  let longestMs = 0
  let lastMs = performance.now()
  while (!isOver.isSet) {
    blockFor(1)
    const nowMs = performance.now()
    longestMs = Math.max(longestMs, nowMs - lastMs)
    lastMs = nowMs
  }
  return longestMs
}

/** Makes one blocking call once the other threads are running. It should not affect them. */
export function blockWhenAllGo(isOver: Event, going: SharedArray<'int32'>, siblings: number, blockMs: number): void {
  while (going.load(0) < siblings) Atomics.pause()
  blockFor(blockMs)
  isOver.set()
}

/** Nothing wakes this wait, so it lasts until its timeout. */
export function blockFor(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs)
}
