/** What the readers and the writers do. */
import type { Event, RWLock, SharedArray } from 'cardumen/threads'

type Page = SharedArray<'int32'>

/** Fills a page of zeros with ones, and pauses half-way until it is told to continue. */
export function writePage(page: Page, lock: RWLock | undefined, goOn: Event): void {
  using _held = lock?.holdWrite()
  const middle = page.length / 2
  page.fill(1, 0, middle)
  goOn.wait()
  page.fill(1, middle)
}

/** @returns whether the page was half written: its first and last numbers differ. */
export function readPage(page: Page, lock: RWLock | undefined): boolean {
  using _held = lock?.holdRead()
  return page.get(0) !== page.get(page.length - 1)
}

export interface Room {
  readonly lock: RWLock
  /** The number of threads that have entered, followed by their numbers in order of entry. */
  readonly inside: Page
  readonly letGo: Event
}

export function read({ lock, inside }: Room, number: number): void {
  using _held = lock.holdRead()
  comeIn(inside, number)
}

/** Reads, and holds the lock until it is told to leave. */
export function readInside({ lock, inside, letGo }: Room, number: number): void {
  using _held = lock.holdRead()
  comeIn(inside, number)
  letGo.wait()
}

export function write({ lock, inside }: Room, number: number): void {
  using _held = lock.holdWrite()
  comeIn(inside, number)
}

function comeIn(inside: Page, number: number): void {
  inside.store(inside.add(0, 1) + 1, number)
}
