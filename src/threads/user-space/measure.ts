/**
 * Measures the cost of user-space threads on this machine, for the tables that compare them with worker threads and
 * processes: creating a thread, switching, and a blocking call, which stops them all.
 *
 * Each function measures one run. The caller repeats it, warms up and selects among the results.
 */
import { checkDuration, checkNumber } from '../../base/option-checks.ts'
import type { RuleName } from '../../protocols/scheduling/messages.ts'
import { UserThreads } from './user-threads.ts'

/** The time that it takes to switch between threads. */
export interface SwitchingCost {
  readonly switches: number
  readonly switchNs: number
}

/** The time that it takes to create threads. */
export interface CreationCost {
  readonly creationNs: number
}

/** Measures threads that only yield to each other, for a total of `switches` switches. */
export async function measureSwitching(rule: RuleName, threadsCount: number, switches: number): Promise<SwitchingCost> {
  checkNumber('threadsCount', threadsCount, { kind: 'count', least: 1 })
  checkNumber('switches', switches, { kind: 'count', least: 1 })
  const threads = new UserThreads({ rule })
  const each = Math.ceil(switches / threadsCount)
  for (let index = 0; index < threadsCount; index++)
    threads.start(`t${index}`, function* () {
      for (let left = each; left > 0; left--) yield
    })
  const startedMs = performance.now()
  await threads.run()
  const switchNs = ((performance.now() - startedMs) * 1e6) / threads.switches
  return { switches: threads.switches, switchNs }
}

/** Measures the time from `start` to the end of a thread that does nothing. */
export async function measureCreation(threadsCount: number): Promise<CreationCost> {
  checkNumber('threadsCount', threadsCount, { kind: 'count', least: 1 })
  const threads = new UserThreads()
  const startedMs = performance.now()
  for (let index = 0; index < threadsCount; index++) threads.start('thread', function* () {})
  await threads.run()
  const creationNs = ((performance.now() - startedMs) * 1e6) / threadsCount
  return { creationNs }
}

/** What a blocking call in one thread costs the others. */
export interface BlockingCost {
  /** The longest time in which no sibling of the blocking thread made a step. */
  readonly longestStandstillMs: number
  readonly siblingSteps: number
}

/** One thread blocks for `blockMs` in `Atomics.wait`, while its siblings keep yielding to each other. */
export async function measureBlockingCall(siblings: number, blockMs: number): Promise<BlockingCost> {
  checkNumber('siblings', siblings, { kind: 'count' })
  checkDuration('blockMs', blockMs)
  const threads = new UserThreads()
  const word = new Int32Array(new SharedArrayBuffer(4))
  let isOver = false
  let longestStandstillMs = 0
  let siblingSteps = 0
  let lastStepMs = performance.now()
  for (let index = 0; index < siblings; index++)
    threads.start(`sibling ${index}`, function* () {
      while (!isOver) {
        const nowMs = performance.now()
        longestStandstillMs = Math.max(longestStandstillMs, nowMs - lastStepMs)
        lastStepMs = nowMs
        siblingSteps++
        yield
      }
    })
  const blocking = threads.start('blocking', function* () {
    for (let step = 0; step < 10; step++) yield
    Atomics.wait(word, 0, 0, blockMs)
    for (let step = 0; step < 10; step++) yield
    isOver = true
  })
  await threads.run()
  blocking.result()
  return { longestStandstillMs, siblingSteps }
}
