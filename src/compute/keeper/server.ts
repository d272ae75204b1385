/** A daemon's part in keeping services: it runs copies, and is the keeper whenever no other daemon is. */
import { linkedSignal, type Signal, signalSource } from '../../base/signal.ts'
import { Wakeup } from '../../base/wakeup.ts'
import type { Following } from '../../kernel/follow-prefix.ts'
import type { Member } from '../../kernel/member.ts'
import type { Claim, Owned } from '../../kernel/ownership.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { AuditAct } from '../../kernel/standard/audit.ts'
import { offerDuty } from '../../core/store/duty.ts'
import { DrainedHosts } from '../../core/members/drained-hosts.ts'
import { isWorkPaused, onWorkPauseChanged } from '../../core/members/work-pause.ts'
import { decide, hasGivenUp } from './keeper-decisions.ts'
import { daemonCountOf, keeperKey, replacementOf, type ServiceRow, View } from './rows.ts'
import { type StartProgram, Supervisor } from './copy-supervisor.ts'
import { nextStepInMs } from './upgrades.ts'
import { UptimeRecorder } from './uptime-recorder.ts'

export { holderPrefix, readyPrefix, type ReadyRow } from './rows.ts'
export type { StartProgram } from './copy-supervisor.ts'

const retryDelayMs = 500
/** How long a new keeper waits for all daemons to register. Otherwise the quickest would get every copy. */
const daemonsAwaitedMs = 2_000

/** Resolves when the member has ended. It waits for an engine that fails, and rejects only for a bug. */
export async function offerKeeping(member: Member, start: StartProgram): Promise<void> {
  const leaving = signalSource()
  const { signal } = leaving
  const view = new View()
  const supervisor = new Supervisor(member, view, start)
  const uptimes = new UptimeRecorder(member, view)
  let following: Following | undefined
  let keeper: Keeper | undefined
  let isOpen = false
  const leave = (): void => leaving.abort()
  void member.ended.then(leave)
  const claim = async (row: Claim): Promise<Owned> => {
    following ??= await view.follow(member, () => {
      supervisor.onChange()
      uptimes.onChange()
      keeper?.onChange()
    })
    if (!isOpen) await supervisor.open(leave)
    isOpen = true
    return member.reach.claimRole(row, signal)
  }
  const duty = {
    task: 'keep services running',
    key: keeperKey,
    signal,
    claim,
    retryDelayMs,
    isOffered: () => !member.isClosing,
  }
  await offerDuty(member, duty, async (owned) => {
    using term = linkedSignal(owned.signal)
    keeper = new Keeper(member, view, owned)
    const works = [uptimes.record(owned, term.signal), keeper.run()]
    try {
      await Promise.race(works)
    } finally {
      term.abort()
      await Promise.allSettled(works)
    }
  })
  await member.ended
  await following?.close()
}

/** One term of a daemon as the keeper: writes the decisions for all services, under its fence, whenever rows change. */
class Keeper {
  readonly #member: Member
  readonly #view: View
  readonly #owned: Owned
  readonly #wakeup = new Wakeup()

  constructor(member: Member, view: View, owned: Owned) {
    this.#member = member
    this.#view = view
    this.#owned = owned
  }

  onChange(): void {
    this.#wakeup.wake()
  }

  /** Resolves when the term has ended. @throws CardumenError if a write fails. */
  async run(): Promise<void> {
    const { clock } = this.#member
    const { signal } = this.#owned
    const drained = await DrainedHosts.follow(this.#member, () => this.onChange())
    const unlisten = onWorkPauseChanged(this.#member, () => this.onChange())
    try {
      const beginMs = clock.now() + daemonsAwaitedMs
      while (!signal.aborted) {
        const changed = this.#wakeup.next()
        const isEarly = clock.now() < beginMs && this.#view.daemons.size < daemonCountOf(this.#member)
        const waitMs = isEarly ? beginMs - clock.now() : await this.#decideAll(drained, signal)
        await settlesWithin(clock, waitMs, changed, signal)
      }
    } finally {
      unlisten()
      await drained.close()
    }
  }

  /**
   * Returns the time until a backoff or a probation ends. If a write loses a race, the service is decided again when
   * the watch delivers the winning write.
   */
  async #decideAll(drained: DrainedHosts, signal: Signal): Promise<number> {
    const { address: who, audit, clock } = this.#member
    const { ready, reports, daemons } = this.#view
    // Later services of this pass see the copies that were placed for earlier ones.
    const services = new Map(this.#view.services)
    const isPaused = isWorkPaused(this.#member)
    const world = { services, ready, reports, daemons, drained, isPaused, keeper: who, nowMs: clock.wallMs() }
    const writes = []
    let waitMs = Infinity
    for (const [id, before] of services) {
      const { row, obstacle } = decide(before, world)
      if (obstacle?.kind === 'backoff') waitMs = Math.min(waitMs, obstacle.leftMs)
      waitMs = Math.min(waitMs, nextStepInMs(row, world.nowMs))
      if (row === before) continue
      services.set(id, row)
      const notes = actsBetween(before, row).map((what) => audit.operation({ what, who, name: row.path }))
      writes.push(this.#owned.commit(replacementOf(id, this.#view.stored(id), row, notes), signal))
    }
    await Promise.all(writes)
    return waitMs
  }
}

function actsBetween(before: ServiceRow, after: ServiceRow): AuditAct[] {
  if (after.current.number > before.current.number) return ['upgraded']
  if (after.current.number < before.current.number || after.next?.number !== before.next?.number) return ['rolled-back']
  return hasGivenUp(after) && !hasGivenUp(before) ? ['given-up'] : []
}
