/**
 * Which members other hosts cannot dial, such as those of a laptop behind NAT, and what follows for this member.
 *
 * Such a member marks its own row (`members/status/client.ts` finds out). It then leaves the roles on which the
 * system depends to a *substitute*: an unmarked member on another host. Without a substitute it takes them like any member.
 * It also keeps a link to every other host's members, over which they can call what only it serves.
 */
import type { Address } from '../base/identifiers.ts'
import type { Signal } from '../base/signal.ts'
import type { Cancel, Clock } from '../platform/clock.ts'
import type { Lease } from '../platform/engine.ts'
import type { Links } from './links/links.ts'
import { Listeners } from './listeners.ts'
import type { MemberEntry, Membership } from './membership.ts'
import type { Claim, Owned, Ownership } from './ownership.ts'
import { sleep } from './sleep.ts'

/** Well within the time for which a caller dials, so that an idle link is replaced before the call fails. */
const relinkMs = 250
const pollMs = 1_000

export interface ReachOptions {
  readonly self: Address
  readonly host: string
  readonly clock: Clock
  readonly lease: Lease
  readonly links: Links
  readonly membership: Membership
  readonly ownership: Ownership
}

export class Reach {
  /** Reports a member that was marked or unmarked. */
  readonly changed: Listeners<Address>
  /** For the member of a job's thread: its owner, which starts servers in its place, since a job may block the thread. */
  delegate: string | undefined
  readonly #substitutesChanged: Listeners<void>
  readonly #options: ReachOptions
  #cancelRelink: Cancel | undefined
  #isClosed = false

  constructor(options: ReachOptions) {
    this.#options = options
    this.changed = new Listeners(options.clock)
    this.#substitutesChanged = new Listeners(options.clock)
  }

  isUnreachable(member: Address = this.#options.self): boolean {
    return this.#options.membership.entryOf(member)?.isUnreachable === true
  }

  /** The members of other hosts: daemons first, commands last, and among equals the oldest first. */
  elsewhere(): readonly MemberEntry[] {
    const rankOf = ({ tags }: MemberEntry): number =>
      tags['daemon'] !== undefined ? 0 : tags['command'] === undefined ? 1 : 2
    return this.#options.membership
      .members()
      .filter(({ host }) => host !== this.#options.host)
      .sort((left, right) => rankOf(left) - rankOf(right) || left.joinedMs - right.joinedMs)
  }

  /** In the order of `elsewhere`. Empty if this member is reachable. */
  substitutes(): readonly MemberEntry[] {
    return this.isUnreachable() ? this.elsewhere().filter((entry) => entry.isUnreachable !== true) : []
  }

  /** Whether this member should leave to others a role that every daemon offers. */
  get defersToDaemon(): boolean {
    return this.substitutes()[0]?.tags['daemon'] !== undefined
  }

  /** Calls `listener` whenever a member has joined or its mark has changed, if this member then has a substitute. */
  onSubstitute(listener: () => void): () => void {
    return this.#substitutesChanged.add(listener)
  }

  /** Like `Ownership.claim`, for a role that every daemon offers. The ownership ends when this member should defer. */
  async claimRole(claim: Claim, signal: Signal): Promise<Owned> {
    const { clock, ownership } = this.#options
    for (;;) {
      while (this.defersToDaemon) await sleep(clock, pollMs, signal, { background: true })
      const owned = await ownership.claim(claim, signal)
      if (this.defersToDaemon) {
        await owned.release()
        continue
      }
      const stop = this.onSubstitute(() => void (this.defersToDaemon && owned.forget()))
      owned.signal.addEventListener('abort', stop)
      return owned
    }
  }

  /** Whether a new connection to the member can be made from here, whatever links there are. */
  canDial(member: Address): Promise<boolean> {
    return this.#options.links.canDial(member)
  }

  /** False if the member may belong to the original of a copied database. See `Membership.confirm`. */
  async isConfirmed(member: Address): Promise<boolean> {
    const { membership } = this.#options
    const record = await membership.identify(member)
    return (
      record !== undefined &&
      (await (membership.confirm(record)?.then(
        () => true,
        () => false,
      ) ?? true))
    )
  }

  /** @throws CardumenError what the engine throws. */
  async mark(isUnreachable: boolean): Promise<void> {
    const { membership, self, lease } = this.#options
    if (isUnreachable !== this.isUnreachable()) await membership.update(self, lease, { isUnreachable })
  }

  onMarkChanged(member: Address): void {
    this.changed.tell(member)
    this.onJoined()
  }

  onJoined(): void {
    this.#relink()
    if (this.substitutes().length > 0) this.#substitutesChanged.tell()
  }

  close(): void {
    this.#isClosed = true
    this.#cancelRelink?.()
  }

  #relink(): void {
    const { clock, links } = this.#options
    this.#cancelRelink?.()
    if (this.#isClosed || !this.isUnreachable()) return
    for (const { address } of this.elsewhere()) links.connect(address)
    this.#cancelRelink = clock.after(relinkMs, () => this.#relink(), { background: true })
  }
}
