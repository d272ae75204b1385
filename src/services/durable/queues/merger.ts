/**
 * Merges the ready jobs of a queue that arrived one at a time into segments, while they wait for a runner or for the end
 * of a pause. It costs about as much as running them singly, so a queue that hands out jobs is left alone.
 *
 * The owner calls it between its plans, and only while no batch exists: no runner can be executing a job that is merged.
 */
import { reportAs } from '../../../base/background-errors.ts'
import type { Member } from '../../../kernel/member.ts'
import type { Owned } from '../../../kernel/ownership.ts'
import { mergingOf } from '../runs/client.ts'
import { queuePrefixOf, runOfJobKey } from '../runs/state/queue-rows.ts'
import { engineOutage } from '../../../base/temporary-errors.ts'

/** A pass waits until no job has arrived for this long, so that a burst fills whole segments. */
const quietMs = 100
const jobsMin = 64
/** A pass begins after this many, even if they keep coming. */
const jobsMax = 65_536
const rowsPerStep = 1_000

export interface MergerParts {
  readonly member: Member
  readonly id: string
  readonly owned: Owned
  drawKey(this: void): string
}

export class Merger {
  readonly #parts: MergerParts
  /** Counts the single jobs since the last pass began. A new owner does not read a backlog just to look for them. */
  #added = 0
  #addedAtMs = 0
  /** The rows that the last pass has left. The next reads them again, so it waits for an eighth as many new jobs. */
  #rowsLeft = 0
  #cursor: string | undefined

  constructor(parts: MergerParts) {
    this.#parts = parts
  }

  onAdded(count: number, nowMs: number): void {
    this.#added += count
    if (count > 0) this.#addedAtMs = nowMs
  }

  /** The time from which `step` has something to do. */
  get dueAtMs(): number {
    if (this.#cursor !== undefined) return 0
    if (this.#added < Math.max(jobsMin, this.#rowsLeft / 8)) return Infinity
    return this.#added < jobsMax ? this.#addedAtMs + quietMs : 0
  }

  /** Resolves to the revision of its last write, if it has written. Merging is optional, so a failure only ends the pass. */
  async step(): Promise<number | undefined> {
    const after = this.#cursor
    this.#cursor = undefined
    if (after === undefined) this.#added = this.#rowsLeft = 0
    return (
      (await this.#merge(after).catch(reportAs(this.#parts.member, 'merge queued jobs', engineOutage))) || undefined
    )
  }

  async #merge(after: string | undefined): Promise<number> {
    const { member, id, owned, drawKey } = this.#parts
    const { engine } = member
    const prefix = queuePrefixOf(id, 'ready')
    const { entries, more } = await engine.list(prefix, { after: after ?? prefix, entriesMax: rowsPerStep })
    if (entries.length === 0) return 0
    this.#rowsLeft += entries.length
    const keys = entries.map(({ key }) => runOfJobKey(key))
    const writes = (await mergingOf(engine, keys, drawKey)).map(async ({ conditions, then }) => {
      const { succeeded, revision } = await engine.transact({ conditions: [owned.fence, ...conditions], then })
      if (succeeded) this.#rowsLeft -= conditions.length - 1
      return succeeded ? revision : 0
    })
    const revisions = await Promise.all(writes)
    if (more) this.#cursor = entries.at(-1)?.key
    return Math.max(0, ...revisions)
  }
}
