/**
 * The rows of locks, semaphores and leaders, and the rules that every member applies to them.
 *
 * A member that wants a lock writes a ticket under its lease. The tickets of one lock, in the order of their revisions,
 * are its queue, and the first ones that fit into its units hold it. A ticket can only leave or go to the back, so once
 * a member has seen its ticket hold, that stays true however old its view is. A release is one deletion, a death is the
 * same deletion by the engine, and the next holder writes nothing.
 *
 *     lock-ticket/<shard>/<id of the resource>/<address>/<number>
 */
import type { Member } from '../../kernel/member.ts'
import { sleep } from '../../kernel/sleep.ts'
import { type Engine, type Entry, type Operation, operationsPerTransactionMax } from '../../platform/engine.ts'
import { type CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { decode, encode } from '../../base/codec/codec.ts'
import { crc32 } from '../../base/crc32.ts'
import type { Address, Revision } from '../../base/identifiers.ts'
import { toUtf8 } from '../../base/text.ts'
import { pagesOf } from '../../kernel/engine-rows.ts'
import { grantsPerRevision, tokenOf } from '../../kernel/ownership.ts'
import { finiteNumber, objectOf, oneOf, optional, text, truth, wholeNumber } from '../../kernel/schemas.ts'

export const ticketPrefix = 'lock-ticket/'
/** Part of the stored format. A member has at most one watch for each shard. */
const shards = 16
const version = 1
const retryDelayMs = 200
/** Leaves room for what an engine adds to a transaction. */
const writesMax = operationsPerTransactionMax / 2

export interface QueueName {
  readonly id: string
  readonly path: string
  readonly kind: 'lock' | 'semaphore' | 'leader'
  readonly units: number
}

export interface TicketRow extends Omit<QueueName, 'id'> {
  readonly count: number
  readonly priority: number
  /** Wall-clock time of the request, for people. */
  readonly sinceMs: number
  /** Its member does not wait: a holder that is using the lock answers by deleting the ticket. */
  readonly isTry: boolean
  /** Orders tickets that one transaction wrote. */
  readonly offset: number
  /** The token that it had before it first went to the back. */
  readonly firstToken?: number | undefined
}

export interface StoredTicket extends TicketRow {
  readonly key: string
  readonly id: string
  readonly address: Address
  readonly revision: Revision
  /** The token of its first grant, which is also its position. */
  readonly token: number
}

export interface Ticket extends StoredTicket {
  readonly isHolding: boolean
}

export interface ListedQueue extends QueueName {
  readonly tickets: readonly Ticket[]
}

const rowSchema = objectOf({
  version: wholeNumber(version),
  path: text(Infinity),
  kind: oneOf('lock', 'semaphore', 'leader'),
  units: wholeNumber(),
  count: wholeNumber(),
  priority: finiteNumber(),
  sinceMs: finiteNumber(),
  isTry: truth(),
  offset: wholeNumber(grantsPerRevision - 1),
  firstToken: optional(wholeNumber()),
})

/** A row that this version cannot read keeps its position and takes all units, which is always safe. */
const unreadable: TicketRow = {
  path: '?',
  kind: 'lock',
  units: 1,
  count: 1,
  priority: 0,
  sinceMs: 0,
  isTry: false,
  offset: 0,
}

export function shardOf(id: string): string {
  return `${ticketPrefix}${(crc32(toUtf8(id)) % shards).toString(16)}/`
}

export function ticketKey(id: string, of: Address, number: number): string {
  return `${shardOf(id)}${id}/${of}/${number}`
}

export function idOf(key: string): string {
  return key.split('/')[2] ?? ''
}

export function encodeTicket(row: TicketRow): Uint8Array {
  return encode({ version, ...row })
}

export function readTicket({ key, value, revision }: Pick<Entry, 'key' | 'value' | 'revision'>): StoredTicket {
  const row = decodeRow(value)
  const address = key.split('/').slice(3, -1).join('/') as Address
  return { ...row, key, id: idOf(key), address, revision, token: tokenOf(revision, row.offset) }
}

function decodeRow(value: Uint8Array): TicketRow {
  try {
    const result = rowSchema['~standard'].validate(decode(value))
    return 'value' in result ? result.value : unreadable
  } catch (error) {
    if (!isCardumenError(error)) throw error
    return unreadable
  }
}

/** The tickets at the front that hold. Where they disagree about the units, the smallest number applies. */
export function holdersOf(queue: readonly StoredTicket[]): readonly StoredTicket[] {
  let units = Infinity
  let taken = 0
  for (const [index, ticket] of queue.entries()) {
    units = Math.min(units, ticket.units)
    taken += ticket.count
    if (taken > units) return queue.slice(0, index)
  }
  return queue
}

/** Whether a ticket further back should be served first: it has a higher priority, or the same and has waited longer. */
export function isOutranked(ticket: StoredTicket, queue: readonly StoredTicket[]): boolean {
  const arrivalOf = ({ firstToken, token }: StoredTicket): number => firstToken ?? token
  return queue.some(
    (other) =>
      other.token > ticket.token && (other.priority - ticket.priority || arrivalOf(ticket) - arrivalOf(other)) > 0,
  )
}

export function markHolders(queue: readonly StoredTicket[]): Ticket[] {
  const holders = holdersOf(queue).length
  return queue.map((ticket, index) => ({ ...ticket, isHolding: index < holders }))
}

/** Every queue that has a ticket. */
export async function listQueues(engine: Engine): Promise<ListedQueue[]> {
  const all: StoredTicket[] = []
  for await (const page of pagesOf(engine, ticketPrefix)) all.push(...page.entries.map(readTicket))
  return queuesOf(all)
}

export function queuesOf(tickets: readonly StoredTicket[]): ListedQueue[] {
  const all = tickets.toSorted((left, right) => left.token - right.token)
  return [...Map.groupBy(all, ({ id }) => id)].map(([id, queue]) => {
    const { path, kind, units } = queue[0] ?? unreadable
    return { id, path, kind, units, tickets: markHolders(queue) }
  })
}

interface Put {
  readonly row: Omit<TicketRow, 'offset'>
  /** How many tokens of its revision the ticket may use. */
  readonly grantsMax: number
  onWritten(revision: Revision): void
  onFailed(error: CardumenError): void
}

/**
 * Writes and deletes a member's tickets, one transaction at a time. What one turn brings goes together, so releasing a
 * lock and asking for it again is one write.
 *
 * A transaction whose outcome is unknown is sent again, which moves its tickets to the back. So a ticket must not be used
 * before its write is acknowledged.
 */
export class TicketWriter {
  readonly #member: Member
  readonly #puts = new Map<string, Put>()
  readonly #deletions: [key: string, onDeleted: () => void][] = []
  /** Keys that may be in the engine. */
  readonly #sent = new Set<string>()
  #keys = 0
  #isBusy = false

  constructor(member: Member) {
    this.#member = member
  }

  newKey(id: string): string {
    return ticketKey(id, this.#member.address, ++this.#keys)
  }

  put(key: string, put: Put): void {
    this.#puts.set(key, put)
    this.#schedule()
  }

  /** Resolves when the row is gone, or goes with the lease. */
  async delete(key: string): Promise<void> {
    this.#puts.delete(key)
    if (!this.#sent.delete(key)) return
    await new Promise<void>((resolve) => {
      this.#deletions.push([key, resolve])
      this.#schedule()
    })
  }

  #schedule(): void {
    if (this.#isBusy || (this.#puts.size === 0 && this.#deletions.length === 0)) return
    this.#isBusy = true
    this.#member.clock.soon(() => void this.#write())
  }

  async #write(): Promise<void> {
    const { ownership, clock } = this.#member
    const deletions = this.#deletions.slice(0, writesMax)
    const then = deletions.map(([key]): Operation => ({ kind: 'delete', key }))
    const puts = this.#takePuts(then)
    let isDone = true
    try {
      if (then.length > 0) {
        const { revision } = await ownership.transact({ then })
        for (const put of puts) put.onWritten(revision)
      }
    } catch (error) {
      if (!isCardumenError(error)) throw error
      if (deletions.length > 0) this.#member.background.report('release a lock', error)
      for (const put of puts) put.onFailed(error)
      isDone = this.#member.endError !== undefined
    }
    if (isDone) for (const [, onDeleted] of this.#deletions.splice(0, deletions.length)) onDeleted()
    else await sleep(clock, retryDelayMs, undefined, { background: true })
    this.#isBusy = false
    this.#schedule()
  }

  /** Adds puts to `then`, in order, as long as the tickets of each queue fit into the tokens of one revision. */
  #takePuts(then: Operation[]): Put[] {
    const taken: Put[] = []
    const offsets = new Map<string, number>()
    for (const [key, put] of this.#puts) {
      const id = idOf(key)
      const offset = offsets.get(id) ?? 0
      if (then.length === writesMax || offset + put.grantsMax > grantsPerRevision) break
      offsets.set(id, offset + put.grantsMax)
      then.push({
        kind: 'put',
        key,
        value: encodeTicket({ ...put.row, offset }),
        lease: this.#member.ownership.leaseId,
      })
      taken.push(put)
      this.#puts.delete(key)
      this.#sent.add(key)
    }
    return taken
  }
}
