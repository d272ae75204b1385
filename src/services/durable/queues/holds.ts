/** The owner's side of holds (`../runs/state/holds.ts`): recalls the batches that a hold concerns, and grants it when they have ended. */
import { attempt } from '../../../base/thrown.ts'
import type { Change, Transaction } from '../../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../../store/rows.ts'
import { type HoldRow, queuePrefixOf, runOfJobKey } from '../runs/state/queue-rows.ts'
import type { QueueState } from './queue-state.ts'
import type { ReadyJob } from './rows.ts'

/** A hold ends this long after its grant, since the process that asked may have died. */
const heldMsMax = 10_000

interface Hold extends HoldRow {
  /** The batches that must end first. Undefined until the hold takes effect. */
  batches?: readonly string[]
  expiresAtMs?: number
}

export class Holds {
  readonly #prefix: string
  readonly #state: QueueState
  readonly #holds = new Map<string, Hold>()
  /** The index keys of the holds that have taken effect. Undefined stands for all jobs. */
  #heldJobs = new Set<string | undefined>()
  #isAnyOver = false

  constructor(id: string, state: QueueState) {
    this.#prefix = queuePrefixOf(id, 'hold')
    this.#state = state
  }

  get size(): number {
    return this.#holds.size
  }

  get holdsAll(): boolean {
    return this.#heldJobs.has(undefined)
  }

  get expiresAtMs(): number {
    return [...this.#holds.values()].reduce(
      (least, { expiresAtMs = Infinity }) => Math.min(least, expiresAtMs),
      Infinity,
    )
  }

  onChanges(changes: readonly Change[]): void {
    for (const change of changes) {
      if (!change.key.startsWith(this.#prefix)) continue
      if (change.kind === 'delete') this.#isAnyOver = this.#holds.delete(change.key) || this.#isAnyOver
      else if (!this.#holds.has(change.key))
        this.#holds.set(change.key, { job: attempt(() => (decodeRow(change) as HoldRow).job) })
    }
  }

  /** Call this before a plan. It returns the jobs of the holds that are over to their positions. */
  releaseEnded(): void {
    if (!this.#isAnyOver) return
    this.#isAnyOver = false
    this.#heldJobs = new Set(
      [...this.#holds.values()].flatMap(({ job, batches }) => (batches === undefined ? [] : [job])),
    )
    this.#state.endBatch(this.#prefix)
  }

  /** Takes a job from `QueueState.next` if it is held. */
  setsAside(job: ReadyJob): boolean {
    if (!this.#heldJobs.has(job.key)) return false
    this.#state.hold(this.#prefix, [job], 0)
    return true
  }

  /**
   * Lets the new holds take effect, and returns the writes that are due. Call it after a plan, so that a job can begin
   * between two holds.
   */
  review(
    nowMs: number,
    recall: (batch: string, run?: string) => void,
    isBlocked: (batch: string) => boolean,
  ): Transaction[] {
    const { batches } = this.#state
    const writes: Transaction[] = []
    let byRun: Map<string, string[]> | undefined
    for (const [key, hold] of this.#holds) {
      const { job, expiresAtMs } = hold
      if (hold.batches === undefined) {
        const names = job === undefined ? [...batches.keys()] : (byRun ??= this.#batchesByRun()).get(runOfJobKey(job))
        hold.batches = (names ?? []).filter((name) => name !== this.#prefix)
        for (const name of hold.batches) recall(name, job && runOfJobKey(job))
        this.#heldJobs.add(job)
      }
      const isOver = (name: string): boolean => !batches.has(name) || (job === undefined && isBlocked(name))
      if (expiresAtMs === undefined && hold.batches.every(isOver)) {
        hold.expiresAtMs = nowMs + heldMsMax
        writes.push({ conditions: [{ kind: 'present', key }], then: [{ kind: 'put', key, value: encodeRow({ job }) }] })
      } else if (expiresAtMs !== undefined && expiresAtMs <= nowMs) {
        hold.expiresAtMs = Infinity
        writes.push({ then: [{ kind: 'delete', key }] })
      }
    }
    return writes
  }

  /** A job that is claimed has left its batch, but may not have begun until that has ended. */
  #batchesByRun(): Map<string, string[]> {
    const byRun = new Map<string, string[]>()
    for (const [name, { everHeld }] of this.#state.batches)
      for (const run of everHeld.map(runOfJobKey)) byRun.set(run, [...(byRun.get(run) ?? []), name])
    return byRun
  }
}
