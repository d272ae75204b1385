/**
 * Decides who is next: the person who holds least, and among equals the earliest ticket. It is arithmetic only.
 *
 * Every waiting request works the order out for itself, so the order depends on nothing but the stored rows. Otherwise
 * two requests could wait for each other.
 */
import { allocate, type Allocation, type Amounts, type Demand, type Pool, waitReasonOf } from './allocate-hosts.ts'

/** A request goes first once smaller ones have passed it so often. */
export const passesMax = 64
/** Bounds the arithmetic of one decision. */
const catchUpCopiesMax = 64

/** What the order needs of a ticket. */
export interface Turn extends Demand {
  readonly id: string
  readonly user: string
  readonly group: string
  readonly reason: string
  /** What its hosts offer. An older ticket lacks this until its request asks again. */
  readonly capacities?: readonly (readonly [host: string, Amounts])[]
  /** How often a smaller, later request has started before it. */
  readonly passes?: number
  /** It can no longer be passed. Otherwise a large request could starve while its person runs anything else. */
  readonly isDue?: boolean
}

export interface Holding extends Allocation {
  /** Unset in older reservations. */
  readonly user?: string
}

export interface Standing<Ticket extends Turn> {
  readonly reservations: readonly Holding[]
  readonly tickets: readonly Ticket[]
  /** Stand-ins for the next requests of groups, which are still on their way from the queue. */
  readonly expected: readonly Turn[]
}

/** Returns the request's room if it may start now, and the tickets after this decision. */
export function takeTurn<Ticket extends Turn>(
  asked: Ticket,
  { reservations, tickets, expected }: Standing<Ticket>,
): { readonly allocation?: Allocation; readonly tickets: readonly Ticket[] } {
  const stored = tickets.find(({ id }) => id === asked.id)
  const own: Ticket = { ...stored, ...asked }
  const line = stored === undefined ? [...tickets, own] : tickets.with(tickets.indexOf(stored), own)
  const all = [...line, ...expected.filter(({ group }) => !line.some((ticket) => ticket.group === group))]
  const totals = totalsOf(all)
  const rankOf = (turn: Turn, holdings = reservations): number =>
    turn.isDue ? -1 : heldFractionOf(turn, holdings, totals)
  const order = all.toSorted((left, right) => rankOf(left) - rankOf(right))
  const ahead = order.slice(0, order.indexOf(own))
  const behind = order.slice(order.indexOf(own) + 1)
  const ownRank = rankOf(own)
  const pool = poolAfter(own, ahead, reservations, (turn, holdings) => rankOf(turn, holdings) < ownRank)
  const allocation = allocate(own, pool)
  const index = line.indexOf(own)
  if (allocation === undefined) {
    const waiting = {
      ...own,
      hosts: own.hosts.map((able) => able.toSorted()),
      reason: waitReasonOf(own, { ...pool, reservations }),
      isDue: own.isDue === true || behind.some((other) => keepsRoomIdle(own, other, pool)),
    }
    return { tickets: line.with(index, waiting) }
  }
  const earlier = line.slice(0, index).map((ticket) => {
    const wantsHost = allocation.shares.some(({ host }) => ticket.hosts.some((able) => able.includes(host)))
    if (!behind.includes(ticket) || !wantsHost || sizeOf(ticket, totals) <= sizeOf(own, totals)) return ticket
    const passes = (ticket.passes ?? 0) + 1
    return { ...ticket, passes, isDue: passes >= passesMax }
  })
  // The person's later tickets go to the back, or several kinds of request would give them several turns.
  const later = line.slice(index + 1).toSorted((a, b) => Number(a.user === own.user) - Number(b.user === own.user))
  return { allocation, tickets: [...earlier, ...later] }
}

/**
 * The pool as the requests ahead leave it. A ticket is only the first request of its group. So if several programs end
 * together, a person who holds less is assumed to want the free room until they have caught up.
 */
function poolAfter(
  own: Turn,
  earlier: readonly Turn[],
  before: readonly Holding[],
  holdsLess: (turn: Turn, reservations: readonly Holding[]) => boolean,
): Pool {
  const reservations = [...before]
  const ahead: Turn[] = []
  for (const turn of earlier) {
    const mayCatchUp = turn.user !== own.user && turn.isDue !== true
    const pool = { capacities: new Map(turn.capacities), reservations, ahead }
    let copies = 0
    while (mayCatchUp && copies < catchUpCopiesMax && holdsLess(turn, reservations)) {
      const allocation = allocate(turn, pool)
      if (allocation === undefined) break
      reservations.push({ ...allocation, user: turn.user })
      copies++
    }
    if (copies === 0) ahead.push(turn)
  }
  return { capacities: new Map(own.capacities), reservations, ahead }
}

/** Whether the waiting request has begun to gather room that the other could use. A wait for a GPU gathers no cores. */
function keepsRoomIdle(waiting: Turn, other: Turn, pool: Pool): boolean {
  return (
    Object.keys(waiting.needs).every((name) => name === 'memory' || name in other.needs) &&
    allocate(other, pool) !== undefined &&
    allocate(other, { ...pool, ahead: [...pool.ahead, waiting] }) === undefined
  )
}

/** The largest fraction that the person holds of anything that this request needs, as in dominant resource fairness. */
function heldFractionOf({ user, needs }: Turn, reservations: readonly Holding[], totals: Amounts): number {
  const own = reservations.filter((holding) => holding.user === user)
  const amountOf = (name: string): number =>
    own.reduce((sum, each) => sum + (each.needs[name] ?? 0) * each.shares.length, 0)
  return Math.max(...Object.keys(needs).map((name) => amountOf(name) / (totals[name] || 1)))
}

function sizeOf({ needs, hosts }: Demand, totals: Amounts): number {
  return Math.max(...Object.entries(needs).map(([name, amount]) => (amount * hosts.length) / (totals[name] || 1)))
}

/** What the hosts of these requests offer together. */
function totalsOf(turns: readonly Turn[]): Amounts {
  const totals: Record<string, number> = {}
  for (const capacity of new Map(turns.flatMap(({ capacities = [] }) => capacities)).values())
    for (const [name, amount] of Object.entries(capacity)) totals[name] = (totals[name] ?? 0) + amount
  return totals
}
