/**
 * Prevents deadlocks by ordering locks: if all parties acquire locks in ascending order, they cannot wait for each
 * other in a cycle (Havender, 1968).
 *
 * The order is given by ranks, or learned: whenever a lock is acquired while another is held, the pair is remembered.
 * An acquire that would complete a cycle of such pairs is an inversion, even if no party is waiting at that moment. A
 * deadlock that only happens with unlucky timing is thus also found in lucky runs.
 *
 * Locks are identified by keys; the caller keeps track of who holds what. These are functions over plain data, because
 * there are no peers to communicate with.
 */

export interface LockOrder {
  /** Locks that were given a rank. */
  readonly ranks: Map<string, number>
  /** Learned pairs: for each lock, the locks that were acquired while it was held. */
  readonly followers: Map<string, Set<string>>
  /** Number of learned pairs. */
  learned: number
  readonly limits: LockOrderLimits
}

export interface LockOrderLimits {
  readonly locksMax: number
  /** Further pairs are not learned, but inversions of the learned ones are still found. */
  readonly pairsMax: number
}

export const lockOrderLimits: LockOrderLimits = {
  locksMax: 4_096,
  pairsMax: 65_536,
}

/** `wanted` must not be acquired while `held` is held. `way`: the learned chain of locks from `wanted` to `held`. */
export interface Inversion {
  readonly held: string
  readonly wanted: string
  readonly way: readonly string[]
}

export function emptyLockOrder(limits: LockOrderLimits = lockOrderLimits): LockOrder {
  return { ranks: new Map(), followers: new Map(), learned: 0, limits }
}

/** Adds a lock. Returns false if the limit is reached. Without a rank, the lock's position is learned. */
export function addLock(order: LockOrder, key: string, rank?: number): boolean {
  if (order.followers.size >= order.limits.locksMax && !order.followers.has(key)) return false
  if (!order.followers.has(key)) order.followers.set(key, new Set())
  if (rank !== undefined) order.ranks.set(key, rank)
  return true
}

/**
 * Records that a holder of the given locks acquires another one. Returns the inversion if there is one; otherwise the
 * order is learned.
 */
export function noteAcquire(order: LockOrder, held: Iterable<string>, wanted: string): Inversion | undefined {
  const before = [...held]
  if (before.includes(wanted)) return undefined
  for (const key of before) {
    const way = wayAgainst(order, key, wanted)
    if (way !== undefined) return { held: key, wanted, way }
  }
  for (const key of before) learn(order, key, wanted)
  return undefined
}

/** The reason why `wanted` may not follow `held`: a chain of learned pairs from `wanted` to `held`, or their ranks. */
function wayAgainst(order: LockOrder, held: string, wanted: string): readonly string[] | undefined {
  const [heldRank, wantedRank] = [order.ranks.get(held), order.ranks.get(wanted)]
  if (heldRank !== undefined && wantedRank !== undefined) return wantedRank > heldRank ? undefined : [wanted, held]
  if (order.followers.get(held)?.has(wanted) === true) return undefined
  return wayBetween(order, wanted, held)
}

/** A shortest chain of locks from one to the other. */
function wayBetween(order: LockOrder, from: string, to: string): readonly string[] | undefined {
  // The loop also visits the entries that it adds, which makes the search breadth-first.
  const cameFrom = new Map<string, string | undefined>([[from, undefined]])
  for (const key of cameFrom.keys()) {
    if (key === to) break
    for (const next of followersOf(order, key)) if (!cameFrom.has(next)) cameFrom.set(next, key)
  }
  if (!cameFrom.has(to)) return undefined
  const way: string[] = []
  for (let key: string | undefined = to; key !== undefined; key = cameFrom.get(key)) way.push(key)
  return way.reverse()
}

/** The learned followers, and all locks with a higher rank, whether that order was seen or not. */
function followersOf({ followers, ranks }: LockOrder, key: string): Iterable<string> {
  const rank = ranks.get(key)
  const learned = followers.get(key) ?? []
  if (rank === undefined) return learned
  const higher = [...ranks].filter(([, other]) => other > rank).map(([other]) => other)
  return [...learned, ...higher]
}

function learn(order: LockOrder, held: string, wanted: string): void {
  const followers = order.followers.get(held)
  if (followers === undefined || followers.has(wanted) || order.learned >= order.limits.pairsMax) return
  if (order.ranks.has(held) && order.ranks.has(wanted)) return
  followers.add(wanted)
  order.learned++
}
