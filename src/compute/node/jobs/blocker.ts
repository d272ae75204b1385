/**
 * Finds out which job blocks a thread, at no cost while none does.
 *
 * A blocked thread receives no messages. But the inspector interrupts JavaScript wherever it is, and a function that it
 * calls there sees the asynchronous context of the interrupted code. It cannot interrupt native code, so the calls that
 * wait for a child process write their job's slot into shared memory instead.
 */
import { syncBuiltinESMExports } from 'node:module'
import { evaluateInThread } from '../../../os/workers/evaluate-in-thread.ts'
import type { Blocker } from '../../../platform/workers.ts'

/** One word: the slot of the job that waits for a child process, plus one. */
export type WaitingSlot = Int32Array<SharedArrayBuffer>

const questionKey = 'cardumen.job.blocker'

export function newWaitingSlot(): WaitingSlot {
  return new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
}

/**
 * Call this on the job thread.
 * @param currentSlot - returns the slot of the job whose code is running. The code may not continue for a long time.
 */
export function revealBlocker(waiting: WaitingSlot, currentSlot: () => number | undefined): void {
  Object.defineProperty(globalThis, Symbol.for(questionKey), { value: () => currentSlot() ?? 'no-job' })
  const children = process.getBuiltinModule('node:child_process')
  const apply = (call: (...args: unknown[]) => unknown, self: unknown, args: unknown[]): unknown => {
    Atomics.store(waiting, 0, (currentSlot() ?? -1) + 1)
    try {
      return call.apply(self, args)
    } finally {
      Atomics.store(waiting, 0, 0)
    }
  }
  for (const name of ['execSync', 'execFileSync', 'spawnSync'] as const)
    Reflect.set(children, name, new Proxy(children[name] as () => unknown, { apply }))
  syncBuiltinESMExports()
}

/** Call this on the thread that started the job thread. */
export async function findBlocker(threadId: number, waiting: WaitingSlot): Promise<Blocker> {
  const slot = Atomics.load(waiting, 0) - 1
  if (slot >= 0) return slot
  const answer = await evaluateInThread(threadId, `globalThis[Symbol.for('${questionKey}')]()`)
  return typeof answer === 'number' || answer === 'no-job' ? answer : 'unknown'
}
