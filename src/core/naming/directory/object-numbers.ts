/**
 * Numbers for new directories, unique over all servers that ever serve the directory, without any coordination.
 *
 * They are derived from a revision of the engine that only this server has: first the revision of its port's row, later
 * that of a transaction it wrote. So a capability of a destroyed directory never opens a new one.
 */
import type { Condition } from '../../../platform/engine.ts'
import { assert } from '../../../base/assert.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'

/**
 * An etcd also counts the writes of its other users, and may have billions of revisions. So the later ones share the upper
 * half of the numbers, and each gets fewer.
 */
const earlyRevisions = 2 ** 32
const perEarlyRevision = 2 ** 20
const perLateRevision = 2 ** 10

export class ObjectNumbers {
  #base: number
  #next = 0
  #latest: number

  /** @param fence - the fence of the served directory, with the revision of the port's row. */
  constructor(fence: readonly Condition[]) {
    const row = fence.find((condition) => condition.kind === 'revision')
    this.#base = row?.kind === 'revision' ? row.equals : 0
    this.#latest = this.#base
    assert(this.#base > 0, 'a kept identity has a row of its port')
  }

  /** A transaction of this server was committed with this revision. */
  onWritten(revision: number): void {
    this.#latest = Math.max(this.#latest, revision)
  }

  /**
   * Calls `plan` with a new number, which it must not keep if it throws.
   * @throws CardumenError `try-again` after too many numbers without a successful transaction.
   */
  use(plan: (number: number) => void): void {
    const perRevision = this.#base < earlyRevisions ? perEarlyRevision : perLateRevision
    if (this.#next === perRevision && this.#latest > this.#base) {
      this.#base = this.#latest
      this.#next = 0
    }
    if (this.#next === perRevision)
      throw new CardumenError(
        'try-again',
        'Too many attempts to create a directory have failed; none can be created until another change succeeds.',
      )
    if (this.#base < earlyRevisions) return plan(this.#base * perEarlyRevision + this.#next++)
    plan(earlyRevisions * perEarlyRevision + (this.#base - earlyRevisions) * perLateRevision + this.#next)
    // Refusals, such as for a name that exists, must not use up these few.
    this.#next++
  }
}
