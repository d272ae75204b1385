/** A member's copy of the queues in one shard, kept current by one watch. */
import type { Change, Entry } from '../../platform/engine.ts'
import type { Revision } from '../../base/identifiers.ts'
import { follow, type Following } from '../../kernel/follow-prefix.ts'
import type { Member } from '../../kernel/member.ts'
import { retryWhile } from '../../core/store/retry.ts'
import { idOf, readTicket, type StoredTicket } from './tickets.ts'

const retryDelayMs = 200

/** @param removed - keys of tickets that may have left the queue. */
export type QueueListener = (removed: readonly string[]) => void

export class ShardView {
  readonly #tickets = new Map<string, StoredTicket>()
  readonly #queues = new Map<string, StoredTicket[]>()
  readonly #listeners = new Map<string, Set<QueueListener>>()
  /** The queues that changed since listeners were last told, with the keys that were removed. */
  readonly #changed = new Map<string, string[]>()
  readonly #following: Promise<Following | undefined>
  readonly #onClosed: () => void
  #revision = 0
  #isClosed = false

  constructor(member: Member, shard: string, onClosed: () => void) {
    this.#onClosed = onClosed
    this.#following = this.#follow(member, shard)
  }

  /** The view has every ticket that was written up to this revision and still exists. 0 before the first listing. */
  get revision(): number {
    return this.#revision
  }

  queue(id: string): readonly StoredTicket[] {
    return this.#queues.get(id) ?? []
  }

  ticket(key: string): StoredTicket | undefined {
    return this.#tickets.get(key)
  }

  /** The view closes when its last listener is removed. */
  listen(id: string, listener: QueueListener): () => void {
    const listeners = this.#listeners.get(id) ?? new Set()
    this.#listeners.set(id, listeners.add(listener))
    return () => {
      if (!listeners.delete(listener) || listeners.size > 0) return
      this.#listeners.delete(id)
      if (this.#listeners.size === 0) this.close()
    }
  }

  close(): void {
    this.#isClosed = true
    this.#onClosed()
    void this.#following.then((following) => following?.close())
  }

  #follow(member: Member, shard: string): Promise<Following | undefined> {
    const isOpen = (): boolean => !this.#isClosed
    return retryWhile(member, 'follow the tickets of locks', retryDelayMs, isOpen, () =>
      follow(member, shard, {
        onListing: (entries) => this.#onListing(entries),
        onChange: (change, revision) => this.#onChange(change, revision),
        onRevision: (revision) => this.#onRevision(revision),
      }),
    )
  }

  #onListing(entries: readonly Entry[]): void {
    for (const id of this.#listeners.keys())
      this.#changed.set(
        id,
        this.queue(id).map(({ key }) => key),
      )
    this.#tickets.clear()
    this.#queues.clear()
    for (const ticket of entries.map(readTicket).sort((left, right) => left.token - right.token)) this.#add(ticket)
  }

  #onChange(change: Change, revision: Revision): void {
    const id = idOf(change.key)
    const removed = this.#changed.get(id) ?? []
    this.#changed.set(id, removed)
    this.#remove(change.key)
    if (change.kind === 'put') this.#add(readTicket({ ...change, revision }))
    else removed.push(change.key)
  }

  #onRevision(revision: number): void {
    this.#revision = revision
    for (const [id, removed] of this.#changed) for (const listener of this.#listeners.get(id) ?? []) listener(removed)
    this.#changed.clear()
  }

  #add(ticket: StoredTicket): void {
    const queue = this.#queues.get(ticket.id) ?? []
    queue.splice(queue.findLastIndex(({ token }) => token <= ticket.token) + 1, 0, ticket)
    this.#queues.set(ticket.id, queue)
    this.#tickets.set(ticket.key, ticket)
  }

  #remove(key: string): void {
    const ticket = this.#tickets.get(key)
    if (ticket === undefined) return
    const queue = this.#queues.get(ticket.id) ?? []
    queue.splice(queue.indexOf(ticket), 1)
    if (queue.length === 0) this.#queues.delete(ticket.id)
    this.#tickets.delete(key)
  }
}
