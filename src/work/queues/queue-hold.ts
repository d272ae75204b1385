/**
 * Keeps workers from claiming the jobs of a queue while `queue.empty` cancels them (`job-removal.ts`).
 *
 * This *hold* is separate from a user's pause, and works like a lease: it lasts a few seconds and is renewed. So the
 * queue soon continues if the process that was emptying it dies.
 */
import { reportAs } from '../../base/background-errors.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import type { Member } from '../../kernel/member.ts'
import type { Cancel } from '../../platform/clock.ts'

const holdMs = 5_000
const renewEveryMs = 1_000

export class QueueHold {
  readonly #member: Member
  readonly #id: string
  #cancelTimer: Cancel | undefined
  #isClosed = false

  constructor(member: Member, id: string) {
    this.#member = member
    this.#id = id
  }

  /** After the first call, the hold renews itself until `close`. */
  async renew(): Promise<void> {
    const { engine, clock } = this.#member
    try {
      await engine.runs.changeQueue(this.#id, { kind: 'hold', untilMs: clock.wallMs() + holdMs })
    } finally {
      // This write may have overtaken that of `close`.
      if (this.#isClosed) this.close()
      else this.#renewLater()
    }
  }

  #renewLater(): void {
    const { engine, clock, endError } = this.#member
    const renew = (): void => void this.renew().catch(reportAs(engine, 'renew the hold on a queue', engineOutage))
    this.#cancelTimer?.()
    if (endError === undefined) this.#cancelTimer = clock.after(renewEveryMs, renew, { background: true })
  }

  /** The caller may have given up during an outage, so this does not wait. */
  close(): void {
    const { engine } = this.#member
    this.#isClosed = true
    this.#cancelTimer?.()
    engine.runs
      .changeQueue(this.#id, { kind: 'hold', untilMs: 0 })
      .catch(reportAs(engine, 'end the emptying of a queue', engineOutage))
  }
}
