/**
 * Decides which jobs leave a thread whose event loop no longer turns.
 *
 * An endless loop cannot be told from a long computation, so the job that blocks the thread keeps it. A job that has
 * begun cannot be moved, only given up and repeated. That is soon worth it for a run. A plain call or a `once` step
 * fails if it is given up, so these wait longer. If they are of the function that blocks, they wait for their turn:
 * that is a batch of long computations.
 */
import { decode } from '../../base/codec/codec.ts'
import type { Blocker, JobRequest } from '../../platform/workers.ts'
import type { PoolJob, PoolThread } from './pool-thread.ts'
import { functionOf } from './suspects.ts'

/** Time is counted in checks, so that a pause of the whole process counts as one. */
export const checkMs = 250
const checksPerQuestion = 8
const repeatableWaitsMs = 8_000
const unrepeatableWaitsMs = 30_000

export interface Relief {
  /** The job that blocks the thread, if that is known and its result is still wanted. */
  readonly culprit: PoolJob | undefined
  /** Jobs that go to another thread if they have not begun. */
  readonly waiting: readonly PoolJob[]
  /** Those of them that are given up otherwise. */
  readonly overdue: readonly PoolJob[]
}

export class BlockWatch {
  readonly #thread: PoolThread
  #silentChecks = 0
  /** The latest blocker, and the check since which it has blocked. */
  #blocker: PoolJob | undefined
  #sinceCheck = 0

  constructor(thread: PoolThread) {
    this.#thread = thread
  }

  /** Call this every `checkMs` while the thread has jobs. */
  check(onBlocked: (relief: Relief) => void): void {
    const thread = this.#thread
    if (thread.worker.hasTurned?.() !== false) {
      this.#silentChecks = this.#sinceCheck = 0
      this.#blocker = undefined
      return
    }
    const checks = ++this.#silentChecks
    if (checks % checksPerQuestion !== 0) return
    thread.findBlocker((blocker) => {
      if (this.#silentChecks >= checks) this.#onBlocker(blocker, checks, onBlocked)
    })
  }

  #onBlocker(blocker: Blocker<PoolJob>, checks: number, onBlocked: (relief: Relief) => void): void {
    const job = typeof blocker === 'object' ? blocker : undefined
    // Jobs that compute one after another are making progress.
    if (job !== undefined && this.#blocker !== undefined && job !== this.#blocker) this.#sinceCheck = checks
    this.#blocker = job ?? this.#blocker
    const blockedMs = (checks - this.#sinceCheck) * checkMs
    if (blockedMs < repeatableWaitsMs) return
    const thread = this.#thread
    const wanted = thread.jobs().filter(({ isAbandoned }) => !isAbandoned)
    // Jobs begin in order. A single one is the likely cause, unless the thread says otherwise and has had others.
    const isFirstToBlame = (blocker === 'unknown' && wanted.length === 1) || thread.givenCount === 1
    const culprit = job?.isAbandoned === false ? job : isFirstToBlame ? wanted[0] : undefined
    const name = culprit && nameOf(culprit)
    const isOfBatch = (each: PoolJob): boolean =>
      blocker === 'unknown' ? wanted.every((other) => nameOf(other) === nameOf(each)) : nameOf(each) === name
    const waiting = wanted.filter((each) => each !== culprit && (each.run !== undefined || !isOfBatch(each)))
    const overdue = waiting.filter(
      (each) => each.run?.isRepeatable === true || (blockedMs >= unrepeatableWaitsMs && !isOfBatch(each)),
    )
    onBlocked({ culprit, waiting, overdue })
  }
}

/** The function and module of a job. */
export function nameOf(job: PoolJob): string {
  if (job.run !== undefined) return functionOf(job.run.request)
  try {
    const [moduleUrl, functionName = 'the top level'] = decode(job.request) as JobRequest
    return functionOf({ moduleUrl, functionName })
  } catch {
    return 'a malformed request'
  }
}
