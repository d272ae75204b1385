/**
 * Tells the owner of a queue about jobs that were just stored, so that it need not wait for its watch, and their worker
 * need not read them. It is only a short cut: an announcement may be lost.
 */
import { reportAs } from '../../../../base/background-errors.ts'
import { BoundedMap } from '../../../../base/bounded-map.ts'
import type { Revision } from '../../../../base/identifiers.ts'
import { anyOutage, engineOutage } from '../../../../base/temporary-errors.ts'
import type { Operation } from '../../../../platform/engine.ts'
import type { Participant } from '../../../../store/participant.ts'
import { holderOf } from '../code/duties.ts'
import type { Runners } from '../code/runners.ts'
import type { Announcement } from '../state/interface.ts'
import { queuePrefixOf, runOfJobKey } from '../state/queue-rows.ts'
import { runKeyOf } from '../state/rows.ts'

const callOptions = { timeoutMs: 500 }
const callsMax = 16
const queuesMax = 4_096
/** An owner is told nothing for this long after it had no use for an announcement, or has not answered. */
const [declinedMs, unansweredMs] = [200, 5_000]

export class Announcer {
  readonly #member: Participant
  readonly #runners: Runners
  readonly #queues = new BoundedMap<string, { revision: number; pausedUntilMs: number }>(queuesMax)
  #calls = 0

  constructor(member: Participant, runners: Runners) {
    this.#member = member
    this.#runners = runners
  }

  onStored(queue: string, writes: readonly Operation[], revision: Revision): void {
    const [{ address, clock }, runners] = [this.#member, this.#runners]
    if (!runners.canCall) return
    const prefix = queuePrefixOf(queue, 'ready')
    const puts = writes.filter((write) => write.kind === 'put')
    const ready = puts.filter(({ key }) => key.startsWith(prefix))
    if (ready.length === 0) return
    const known = this.#queues.get(queue) ?? { revision: 0, pausedUntilMs: 0 }
    const after = known.revision
    known.revision = revision
    this.#queues.set(queue, known)
    // A program that adds one job and ends has no use for the runners.
    if (after > 0) runners.start().catch(reportAs(this.#member, 'follow the workers', engineOutage))
    const owner = holderOf(queue, runners.all())
    if (owner === undefined || clock.now() < known.pausedUntilMs) return
    if (this.#calls >= callsMax) return
    const rows = new Map(puts.map(({ key, value }) => [key, value]))
    const jobs = ready.map(({ key, value }) => ({
      key,
      value,
      row: rows.get(runKeyOf(runOfJobKey(key))) as Uint8Array,
    }))
    const message: Announcement = { to: 'owner', kind: 'added', queue, from: address, revision, after, jobs }
    const onAnswer = (isWanted: boolean | undefined): void => {
      if (isWanted !== true) known.pausedUntilMs = clock.now() + (isWanted === false ? declinedMs : unansweredMs)
    }
    if (owner.address === address) return onAnswer(runners.onOwnAnnouncement?.(message))
    this.#calls++
    void owner.client
      .announce(message, callOptions)
      .catch(reportAs(this.#member, 'announce jobs', anyOutage))
      .then(onAnswer)
      .finally(() => this.#calls--)
  }
}
