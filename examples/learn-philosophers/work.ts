/** A philosopher, and four ways to take two forks. */
import {
  acquireAll,
  isCardumenError,
  type Lock,
  OrderedLocks,
  type Semaphore,
  type SharedArray,
} from 'cardumen/threads'

export interface Table {
  readonly forks: readonly Lock[]
  /** One fewer than the number of philosophers. */
  readonly chairs: Semaphore
  /** For each fork, the number of hands that hold it. */
  readonly inHands: SharedArray<'int32'>
  readonly eaten: SharedArray<'int32'>
  /** How often a fork was in two hands. */
  readonly faults: SharedArray<'int32'>
  /** Number of philosophers who hold their first fork, when all take the left one first. */
  readonly holding: SharedArray<'int32'>
}

/** Takes both forks. The result is used to put them back. */
type Way = (table: Table, left: number, right: number) => Disposable

const ways: Readonly<Record<string, Way>> = { leftFirst, inOrder, bothAtOnce, withChair }

export function philosopher(table: Table, seat: number, way: string, meals: number): void {
  const [left, right] = [seat, (seat + 1) % table.forks.length] as const
  const take = ways[way] as Way
  for (let meal = 0; meal < meals; meal++) {
    using _forks = take(table, left, right)
    eat(table, seat, [left, right])
  }
}

function eat({ inHands, eaten, faults }: Table, seat: number, forks: readonly number[]): void {
  for (const fork of forks) if (inHands.add(fork, 1) > 0) faults.add(0, 1)
  eaten.add(seat, 1)
  for (const fork of forks) inHands.sub(fork, 1)
}

/** Takes the left fork and, once all have theirs, the right one. The detector's victim puts the left one back and starts again. */
function leftFirst(table: Table, left: number, right: number): Disposable {
  for (;;)
    try {
      using first = new DisposableStack()
      first.use(forkAt(table, left).hold())
      table.holding.add(0, 1)
      while (table.holding.load(0) < table.forks.length) Atomics.pause()
      first.use(forkAt(table, right).hold())
      return first.move()
    } catch (error) {
      if (!isCardumenError(error, 'deadlock')) throw error
    }
}

/** Fix 1: take forks in ascending order. The philosopher who holds the highest fork in use never waits. */
function inOrder(table: Table, left: number, right: number): Disposable {
  const held = new DisposableStack()
  const order = new OrderedLocks()
  const forks = table.forks.map((fork, rank) => order.add(fork, rank))
  for (const number of [left, right].toSorted((one, other) => one - other)) {
    const fork = forks[number]
    if (fork !== undefined) held.use(fork.hold())
  }
  return held
}

/** Fix 2: never hold one fork while waiting for the other. */
function bothAtOnce(table: Table, left: number, right: number): Disposable {
  return acquireAll([forkAt(table, left), forkAt(table, right)])
}

/** Fix 3: with only four at the table, at least one gets both forks. */
function withChair(table: Table, left: number, right: number): Disposable {
  const held = new DisposableStack()
  held.use(table.chairs.hold())
  held.use(forkAt(table, left).hold())
  held.use(forkAt(table, right).hold())
  return held
}

function forkAt({ forks }: Table, number: number): Lock {
  return forks[number] as Lock
}
