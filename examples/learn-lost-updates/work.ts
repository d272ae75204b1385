/** Four ways in which a thread can add to a number that others add to as well. */
import {
  type Barrier,
  type BoundedQueue,
  type Event,
  isCardumenError,
  type Lock,
  type SharedArray,
} from 'cardumen/threads'

type Numbers = SharedArray<'int32'>

/** Reports that it has started, waits for the other threads, then runs one of the functions below. */
export function atTheGate(way: string, gate: Event, here: Numbers, times: number, ...shared: unknown[]): void {
  here.add(0, 1)
  gate.wait()
  const add = ways[way] as (times: number, ...rest: unknown[]) => void
  add(times, ...shared)
}

const ways: Readonly<Record<string, unknown>> = { addPlainly, addUnderLock, addAtomically, addByTelling }

/**
 * Reads, adds, writes. Other threads can run between the read and the write. That depends on chance, so in the first round all threads
 * meet there: each has read the same number, and each writes the same one.
 */
function addPlainly(times: number, numbers: Numbers, meeting: Barrier): void {
  const read = numbers.get(0)
  meeting.wait()
  numbers.set(0, read + 1)
  for (let time = 1; time < times; time++) numbers.set(0, numbers.get(0) + 1)
}

/** The same three steps, but only one thread at a time runs them. */
function addUnderLock(times: number, numbers: Numbers, lock: Lock): void {
  for (let time = 0; time < times; time++) {
    using _held = lock.hold()
    numbers.set(1, numbers.get(1) + 1)
  }
}

/** One atomic instruction. */
function addAtomically(times: number, numbers: Numbers): void {
  for (let time = 0; time < times; time++) numbers.add(2, 1)
}

/** Shares no number: it sends each addition to the owner. */
function addByTelling(times: number, orders: BoundedQueue<number>): void {
  for (let time = 0; time < times; time++) orders.put(1)
}

/** The only thread that knows the number, and so the only one that can change it. */
export function ownTheNumber(orders: BoundedQueue<number>): number {
  let number = 0
  for (;;)
    try {
      number += orders.take()
    } catch (error) {
      if (isCardumenError(error, 'closed')) return number
      throw error
    }
}
