/**
 * One member's part in one queue: its tickets, and the requests that wait on them.
 *
 * Requests for a lock share the member's last ticket as long as no other ticket is behind it, so the order of arrival
 * holds and they need no write. For the same reason a released ticket is kept until another member asks for the lock.
 * The news of that request may come late, so a ticket's grants and lifetime are limited.
 *
 * If the member's event loop is blocked after a release, the engine deletes the ticket. A member that only calls may be
 * frozen together with its engine, so it keeps a released ticket only for one turn.
 *
 * Semaphores and leaders have one ticket for each request.
 */
import { reportAs } from '../../base/background-errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Revision } from '../../base/identifiers.ts'
import { refusalAfter } from '../../kernel/member-ending.ts'
import type { Member } from '../../kernel/member.ts'
import { grantsPerRevision, type Owned } from '../../kernel/ownership.ts'
import { settlesWithin } from '../../kernel/sleep.ts'
import type { Waits } from '../../kernel/task-waits.ts'
import type { StandingWrite } from '../../platform/engine.ts'
import type { ShardView } from './shard-view.ts'
import {
  holdersOf,
  isOutranked,
  type QueueName,
  type StoredTicket,
  type TicketRow,
  type TicketWriter,
} from './tickets.ts'
import { answerMsMax, describe, Grant, type Waiter } from './waiter.ts'

/** A ticket that has held for this long accepts no more requests. */
export const keptMsMax = 1_000

interface OwnTicket {
  readonly key: string
  readonly row: Omit<TicketRow, 'offset'>
  readonly waiters: Set<Waiter>
  /** Undefined until its latest write is acknowledged. */
  revision: Revision | undefined
  /** Set when it has reached the front. */
  grant: { readonly stored: StoredTicket; readonly sinceMs: number } | undefined
  grants: number
  /** The grant that is in use. */
  owned: Owned | undefined
  /** The request that got the latest grant. */
  holder: Waiter | undefined
  /** Deletes the idle ticket if the event loop is blocked. Set at the ticket's first release. */
  removal: StandingWrite | undefined
}

export interface WaitQueueOptions {
  readonly id: string
  readonly member: Member
  readonly view: ShardView
  readonly writer: TicketWriter
  /** Asks for a later call of `tidy`. */
  readonly onIdle: () => void
}

export class WaitQueue {
  readonly #options: WaitQueueOptions
  readonly #tickets = new Map<string, OwnTicket>()
  /** Tickets that have to be looked up once the view has reached their revision. */
  readonly #unconfirmed = new Set<OwnTicket>()
  readonly #stopListening: () => void
  #last: OwnTicket | undefined
  #refusedTry: StoredTicket | undefined
  #awaitsRenewal = false
  #retiresSoon = false

  constructor(options: WaitQueueOptions) {
    this.#options = options
    this.#stopListening = options.view.listen(options.id, (removed) => this.#onChanged(removed))
  }

  enter(waiter: Waiter): void {
    const last = isShared(waiter.name) ? this.#last : undefined
    if (waiter.isTry && last !== undefined && !isIdle(last)) return waiter.timeOut()
    const isJoined = last !== undefined && this.#acceptsMore(last) && last.removal?.suspend() !== false
    const ticket = isJoined ? last : this.#newTicket(waiter)
    ticket.waiters.add(waiter)
    waiter.onFailed = () => {
      ticket.waiters.delete(waiter)
      this.#serve(ticket)
    }
    this.#serve(ticket)
  }

  /** Gives up a kept ticket whose time is over, or any if `isUrgent`. Closes the queue if it has no tickets. */
  tidy(isUrgent: boolean): 'kept' | 'busy' | 'closed' {
    const last = this.#last
    if (last !== undefined && isIdle(last)) {
      if (!isUrgent && this.#acceptsMore(last)) return 'kept'
      void this.#retire(last)
    }
    if (this.#tickets.size > 0) return 'busy'
    this.#stopListening()
    return 'closed'
  }

  /** The member has ended. `Ownership` tells the holders. */
  end(endError: CardumenError): void {
    for (const ticket of this.#tickets.values()) failWaiters(ticket, endError)
  }

  /** An old view does no harm here: only a ticket's own member says that it is in use. */
  addWaits({ holds, waits }: Waits): void {
    const holders = holdersOf(this.#queue)
    for (const { key, row, owned, holder, waiters } of this.#tickets.values()) {
      if (row.kind === 'leader') return
      if (owned && holder) holds.push({ task: holder.task, sinceMs: holder.sinceMs, node: key, path: row.path })
      // A ticket that is about to be granted is not in its own way.
      const others = holder ? holders : holders.filter((ticket) => ticket.key !== key)
      const inTheWay = others.filter(({ count }) => count + row.count > row.units)
      const on = inTheWay.map((ticket) => ({ member: ticket.address, node: ticket.key }))
      for (const waiter of waiters) {
        const { task, sinceMs, isTry } = waiter
        const reject = (error: CardumenError): void => waiter.fail(error)
        if (!isTry) waits.push({ task, sinceMs, kind: 'lock', what: describe(row), on, reject })
      }
    }
  }

  get #queue(): readonly StoredTicket[] {
    return this.#options.view.queue(this.#options.id)
  }

  #acceptsMore(ticket: OwnTicket): boolean {
    const { row, grant, revision = Infinity } = ticket
    if (ticket !== this.#last || !isShared(row) || ticket.grants + ticket.waiters.size >= grantsPerRevision)
      return false
    if ((this.#queue.at(-1)?.revision ?? 0) > revision) return false
    return grant === undefined ? !row.isTry : this.#options.member.clock.now() - grant.sinceMs < keptMsMax
  }

  #newTicket({ name: { path, kind, units }, request: { count = 1, priority = 0 }, isTry }: Waiter): OwnTicket {
    const { id, member, writer } = this.#options
    if (this.#last !== undefined && isIdle(this.#last)) void this.#retire(this.#last)
    const ticket: OwnTicket = {
      key: writer.newKey(id),
      row: { path, kind, units, count, priority, isTry, sinceMs: member.clock.wallMs() },
      waiters: new Set(),
      revision: undefined,
      grant: undefined,
      grants: 0,
      owned: undefined,
      holder: undefined,
      removal: undefined,
    }
    this.#tickets.set(ticket.key, ticket)
    this.#last = ticket
    this.#writeAtBack(ticket)
    return ticket
  }

  #writeAtBack(ticket: OwnTicket, firstToken?: number): void {
    ticket.revision = undefined
    this.#options.writer.put(ticket.key, {
      row: { ...ticket.row, firstToken },
      grantsMax: isShared(ticket.row) ? grantsPerRevision : 1,
      onWritten: (revision) => {
        ticket.revision = revision
        this.#onChanged([ticket.key])
      },
      onFailed: (error) => failWaiters(ticket, this.#options.member.endError ?? error),
    })
  }

  /** A spurious call is harmless. @param keys - the keys of tickets that may have been deleted. */
  #onChanged(keys: readonly string[]): void {
    for (const key of keys) {
      const ticket = this.#tickets.get(key)
      if (ticket !== undefined) this.#unconfirmed.add(ticket)
    }
    if (this.#queue[0]?.kind === 'leader') this.#yieldToPriorities()
    for (const stored of holdersOf(this.#queue)) {
      const ticket = this.#tickets.get(stored.key)
      if (ticket === undefined || !this.#isInView(ticket)) continue
      ticket.grant ??= { stored, sinceMs: this.#options.member.clock.now() }
      this.#serve(ticket)
      if (ticket.owned !== undefined && stored.units === 1) this.#refuseTry(stored)
    }
    for (const ticket of this.#unconfirmed) if (this.#isInView(ticket)) this.#confirm(ticket)
  }

  /** Whether the view has everything that is ahead of the ticket. */
  #isInView({ revision }: OwnTicket): boolean {
    return revision !== undefined && revision <= this.#options.view.revision
  }

  #yieldToPriorities(): void {
    for (const ticket of this.#tickets.values()) {
      const stored = this.#options.view.ticket(ticket.key)
      if (stored === undefined || ticket.grant !== undefined || !this.#isInView(ticket)) continue
      if (isOutranked(stored, this.#queue)) this.#writeAtBack(ticket, stored.firstToken ?? stored.token)
    }
  }

  #confirm(ticket: OwnTicket): void {
    this.#unconfirmed.delete(ticket)
    if (ticket.row.isTry && ticket.grant === undefined) {
      // Only the member of a lock's first ticket knows whether it is in use or just kept.
      const [first, second] = this.#queue
      const getsAnswer = first?.units === 1 && second?.key === ticket.key
      if (!getsAnswer) for (const waiter of ticket.waiters) waiter.timeOut()
    } else if (this.#options.view.ticket(ticket.key) === undefined) this.#onLost(ticket)
  }

  /** The fence ensures that the other ticket is deleted only while it cannot hold. */
  #refuseTry({ key, revision }: StoredTicket): void {
    const next = this.#queue[1]
    if (next?.isTry !== true || next === this.#refusedTry) return
    this.#refusedTry = next
    const owned = this.#options.member.ownership.adopt(key, revision)
    owned
      .commit({ then: [{ kind: 'delete', key: next.key }] })
      .catch(reportAs(this.#options.member, 'refuse a try for a lock'))
  }

  /** The watch can report the end of the lease before the member knows of it. */
  #onLost(ticket: OwnTicket): void {
    const error = this.#options.member.endError ?? new CardumenError('lease-lost', 'this member lost its lease.')
    void this.#retire(ticket)
    failWaiters(ticket, error)
    ticket.owned?.forget(refusalAfter(error, describe(ticket.row)))
  }

  /** Grants to the ticket's next waiter if it can. Without waiters, keeps or deletes the ticket. */
  #serve(ticket: OwnTicket): void {
    if (ticket.owned !== undefined || !this.#tickets.has(ticket.key)) return
    const { member, onIdle } = this.#options
    const [waiter] = ticket.waiters
    if (waiter === undefined && ticket.grants > 0) this.#removeWhenBlocked(ticket)
    if (waiter === undefined) {
      if (ticket.grant !== undefined && this.#acceptsMore(ticket)) onIdle()
      else void this.#retire(ticket)
      return
    }
    if (ticket.grant === undefined || member.endError !== undefined) return
    if (!member.ownership.isHeld()) return this.#awaitRenewal()
    const { key, revision, token } = ticket.grant.stored
    ticket.waiters.delete(waiter)
    ticket.holder = waiter
    waiter.sinceMs = member.clock.now()
    ticket.owned = member.ownership.adopt(key, revision)
    waiter.succeed(new Grant(token + ticket.grants++, ticket.owned, () => this.#onReleased(ticket)))
  }

  /**
   * A lock's ticket may be kept, because another member's try asks this member. A semaphore's ticket must be deleted
   * first, because a try sees its units as free only then.
   */
  #onReleased(ticket: OwnTicket): Promise<unknown> | undefined {
    ticket.owned = undefined
    if (isShared(ticket.row)) {
      this.#serve(ticket)
      if (this.#options.member.reach.isCaller) this.#retireIdleSoon()
      return undefined
    }
    if (this.#tickets.has(ticket.key)) this.#removeWhenBlocked(ticket)
    return settlesWithin(this.#options.member.clock, answerMsMax, this.#retire(ticket))
  }

  #removeWhenBlocked(ticket: OwnTicket): void {
    ticket.removal ??= this.#options.member.engine.whenBlocked?.({ then: [{ kind: 'delete', key: ticket.key }] })
    ticket.removal?.resume()
  }

  #retireIdleSoon(): void {
    if (this.#retiresSoon) return
    this.#retiresSoon = true
    this.#options.member.clock.soon(() => {
      this.#retiresSoon = false
      for (const ticket of this.#tickets.values()) if (isIdle(ticket)) void this.#retire(ticket)
    })
  }

  #awaitRenewal(): void {
    if (this.#awaitsRenewal) return
    this.#awaitsRenewal = true
    const onRenewed = (): void => {
      this.#awaitsRenewal = false
      this.#onChanged([])
    }
    // If the member ends instead, `end` fails the waiters.
    this.#options.member.ownership.whenHeld().then(onRenewed, () => undefined)
  }

  async #retire(ticket: OwnTicket): Promise<void> {
    if (!this.#tickets.delete(ticket.key)) return
    this.#unconfirmed.delete(ticket)
    if (this.#last === ticket) this.#last = undefined
    if (this.#tickets.size === 0) this.#options.onIdle()
    await this.#options.writer.delete(ticket.key)
    ticket.removal?.cancel()
  }
}

function isShared({ kind, units }: Pick<QueueName, 'kind' | 'units'>): boolean {
  return units === 1 && kind !== 'leader'
}

function isIdle(ticket: OwnTicket): boolean {
  return ticket.owned === undefined && ticket.waiters.size === 0
}

function failWaiters({ waiters, row }: OwnTicket, error: CardumenError): void {
  for (const waiter of waiters) waiter.fail(refusalAfter(error, describe(row)))
}
