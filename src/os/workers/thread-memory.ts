/**
 * Keeps a thread within its own limit of memory, and within that of its container.
 *
 * V8's heap limit ends the whole process if a thread reaches it with one large allocation, and it does not count
 * buffers. So we poll the thread's memory use often enough to act first. A thread answers even in the middle of a loop.
 * A thread that sleeps in `Atomics.wait` answers when it wakes, and allocates nothing until then.
 *
 * Only what is left after a collection counts against a limit.
 *
 * The kernel ends a whole container at its limit. As that comes near, idle threads end and the others collect their
 * garbage. Only if that does not help is the largest thread ended.
 */
import { getHeapStatistics } from 'node:v8'
import { runInThisContext } from 'node:vm'
import type { ResourceLimits, Worker } from 'node:worker_threads'
import { attempt } from '../../base/thrown.ts'
import { containerMegabytes, freeContainerMegabytes, reserveMegabytes } from '../container.ts'
import { evaluateInThread } from './evaluate-in-thread.ts'
import { endIdleThreads } from './thread-budget.ts'

/** Megabytes by which V8's limit exceeds the thread's own. */
const spareMegabytes = 1_024
/** By default, V8 grows the young generation of each busy thread to 128 MB. It uses two thirds of its limit. */
const youngMegabytesMax = 48
const youngShareOfContainer = 6 / 256
const pollMsMin = 5
const pollMsMax = 250
/** Threads rarely allocate faster than this, so the next check can wait until the thread could have reached a limit. */
const megabytesPerMs = 4
/** With less free memory than this, a thread collects whenever it has grown by `growthMegabytes`. */
const scarceMegabytes = 1.5 * reserveMegabytes
const growthMegabytes = 24
/** A thread that lives just below its own limit may grow by this share of it between two collections. */
const growthShare = 1 / 16
/** A large heap on a busy machine takes seconds. */
const collectionMsMax = 10_000
const bytesPerMegabyte = 1_048_576

/** The latest size of each thread whose memory is watched. */
const megabytesOfThreads = new Map<Worker, number>()
/** The size of the watching thread after its last collection. */
let ownCollectedTo = 0

/**
 * Collects, and returns the bytes that are left. Only a context that is made after the flag was set has `gc`. Buffers are
 * freed in the background, and the second collection waits for that.
 */
const collection = `{
  const v8 = process.getBuiltinModule('v8'), key = Symbol.for('cardumen.gc')
  v8.setFlagsFromString('--expose-gc')
  globalThis[key] ??= process.getBuiltinModule('vm').runInNewContext('gc')
  globalThis[key]({ type: 'major', execution: 'sync', flavor: 'last-resort' })
  globalThis[key]({ type: 'minor' })
  const heap = v8.getHeapStatistics()
  heap.used_heap_size + heap.external_memory
}`

/**
 * The lower V8's limits are, the sooner it collects. It is told the most that a thread can have: the container less its
 * reserve. A limit cannot be changed later, so a share of that would end the process for an allocation that fits.
 * For a thread without a limit of its own, Node derives one from the container.
 */
export function heapLimitsOf(megabytesMax: number | undefined): ResourceLimits {
  const containerMax = containerMegabytes()
  const young = { maxYoungGenerationSizeMb: Math.min(youngMegabytesMax, containerMax * youngShareOfContainer) }
  if (megabytesMax === undefined) return young
  const available = Math.max(reserveMegabytes, containerMax - reserveMegabytes)
  return { ...young, maxOldGenerationSizeMb: Math.min(megabytesMax + spareMegabytes, available) }
}

/** @param onExcess - must end the thread. */
export function watchMemory(worker: Worker, megabytesMax: number, onExcess: (detail: string) => void): void {
  const containerMax = containerMegabytes()
  const freeMegabytes = containerMax === Infinity ? () => Infinity : freeContainerMegabytes
  let timer: NodeJS.Timeout | undefined
  let hasExited = false
  let collectedTo = 0
  const look = async (): Promise<void> => {
    let used = await usedMegabytes(worker)
    let free = freeMegabytes()
    collectedTo = Math.min(collectedTo, used)
    const isCrowded =
      fillsContainer(worker, used, free) || (free < scarceMegabytes && used > collectedTo + growthMegabytes)
    if (isCrowded) endIdleThreads()
    if (isCrowded || used > Math.max(megabytesMax, collectedTo + megabytesMax * growthShare)) {
      const collecting = liveMegabytes(worker)
      const freedHere = isCrowded ? collectOwnGarbage() : 0
      collectedTo = await collecting
      // The allocator may keep what was freed, for the next allocations.
      free = Math.max(freeMegabytes(), free + freedHere + used - collectedTo)
      used = collectedTo
      if (used > megabytesMax) return onExcess(`it used ${Math.ceil(used)} MB, and its limit is ${megabytesMax} MB`)
    }
    if (hasExited) return
    megabytesOfThreads.set(worker, used)
    if (fillsContainer(worker, used, free))
      return onExcess(
        `it used ${Math.ceil(used)} MB, and its container of ${Math.round(containerMax)} MB was nearly full`,
      )
    const roomMs = Math.min(megabytesMax - used, free - reserveMegabytes) / megabytesPerMs
    timer = setTimeout(() => void look(), Math.min(pollMsMax, Math.max(pollMsMin, roomMs))).unref()
  }
  // A thread that is asked before it runs never answers.
  worker.once('online', () => void look())
  worker.once('exit', () => {
    hasExited = true
    megabytesOfThreads.delete(worker)
    clearTimeout(timer)
  })
}

/** A thread that is smaller than the reserve is never to blame, since its end would not help. */
function fillsContainer(worker: Worker, used: number, free: number): boolean {
  if (free >= reserveMegabytes || used < reserveMegabytes) return false
  return [...megabytesOfThreads].every(([other, megabytes]) => other === worker || megabytes <= used)
}

/** The watching thread's garbage must not cost a job its thread either. Returns the megabytes that were freed. */
function collectOwnGarbage(): number {
  const { used_heap_size: heapBytes, external_memory: bufferBytes } = getHeapStatistics()
  const used = (heapBytes + bufferBytes) / bytesPerMegabyte
  ownCollectedTo = Math.min(ownCollectedTo, used)
  if (used < ownCollectedTo + growthMegabytes) return 0
  ownCollectedTo = attempt(() => Number(runInThisContext(collection)) / bytesPerMegabyte) ?? used
  return used - ownCollectedTo
}

/** Includes the garbage if the thread cannot be made to collect it. */
async function liveMegabytes(worker: Worker): Promise<number> {
  const bytes = await evaluateInThread(worker.threadId, collection, collectionMsMax)
  return typeof bytes === 'number' ? bytes / bytesPerMegabyte : await usedMegabytes(worker)
}

async function usedMegabytes(worker: Worker): Promise<number> {
  try {
    const { used_heap_size: heapBytes, external_memory: bufferBytes } = await worker.getHeapStatistics()
    return (heapBytes + bufferBytes) / bytesPerMegabyte
  } catch {
    // The thread has ended; its exit event says why.
    return 0
  }
}
