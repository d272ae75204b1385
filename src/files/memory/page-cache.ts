/**
 * The one copy that a process has of a segment or file.
 *
 * At most one fetch of a page is in flight, so its bytes only move forward. An invalidation may overtake the reply
 * that it is about, so it also voids the page's fetch, whose bytes are then dropped.
 */
import { type Signal, signalSource } from '../../base/signal.ts'
import type { Clock } from '../../platform/clock.ts'
import { Frames } from './frames.ts'
import type { RegionStats } from './interface.ts'
import { type Range, unitsOf } from './pager-protocol.ts'
import { unlessAborted } from './memory-waits.ts'

const fetchBytesMax = 1_048_576
const fetchesInFlightMax = 8
/** A reader that goes on where it stopped gets four times as much ahead as it has read, up to this. */
const readAheadBytesMax = 4_194_304

const [missing, fetching, voided, resident] = [0, 1, 2, 3]

/** Gets whole pages, and keeps trying until the signal aborts. */
export type Fetcher = (range: Range, signal: Signal) => Promise<Uint8Array>

export class PageCache {
  readonly frames: Frames
  readonly #sizeBytes: number
  readonly #clock: Clock
  readonly #pageBytes: number
  readonly #fetcher: Fetcher
  readonly #states: Uint8Array
  readonly #fetches = new Map<number, Promise<void>>()
  readonly #closing = signalSource()
  #fetchedBytes = 0
  /** The pages that were last asked for without a gap, and the end of those fetched ahead of them. */
  #run = { from: 0, to: -1, aheadTo: 0 }

  constructor(clock: Clock, sizeBytes: number, pageBytes: number, fetcher: Fetcher) {
    this.frames = new Frames(sizeBytes, pageBytes, (page) => {
      if (this.#states[page] === resident) this.#states[page] = missing
    })
    this.#sizeBytes = sizeBytes
    this.#clock = clock
    this.#pageBytes = pageBytes
    this.#fetcher = fetcher
    this.#states = new Uint8Array(Math.ceil(sizeBytes / pageBytes))
  }

  has(range: Range): boolean {
    const { from, to } = unitsOf(range, this.#pageBytes)
    for (let page = from; page < to; page++) if (this.#states[page] !== resident) return false
    return true
  }

  /** Fetches each missing page once. Some may be outdated again by the end. */
  async fetch(range: Range, signal: Signal): Promise<void> {
    const { from, to } = unitsOf(range, this.#pageBytes)
    const awaited: Promise<void>[] = []
    for (let page = from; page < to; page++) {
      const fetch = this.#fetchFrom(page, to)
      if (fetch === undefined || fetch === awaited.at(-1)) continue
      if (awaited.push(fetch) === fetchesInFlightMax)
        await unlessAborted(this.#clock, awaited.shift() as Promise<void>, signal)
    }
    await unlessAborted(this.#clock, Promise.all(awaited), signal)
  }

  /** Call this for every access. It fetches ahead of a sequential reader, in whole batches. */
  onAccess(range: Range): void {
    const { from, to } = unitsOf(range, this.#pageBytes)
    const run = this.#run
    if (from > run.to || to < run.to || from < run.to - 1) return void (this.#run = { from, to, aheadTo: 0 })
    run.to = to
    const batch = fetchBytesMax / this.#pageBytes
    const aheadBytesMax = Math.min(readAheadBytesMax, this.frames.budgetBytes / 4)
    const ahead = Math.min(4 * (from - run.from), aheadBytesMax / this.#pageBytes)
    const end = Math.min(this.#states.length, Math.floor((to + ahead) / batch) * batch)
    for (let page = Math.max(to, run.aheadTo); page < end; page++) void this.#fetchFrom(page, end)
    run.aheadTo = Math.max(run.aheadTo, end)
  }

  /** Default: all pages. */
  invalidate(pages: Iterable<number> = this.#states.keys()): void {
    for (const page of pages) this.#states[page] = this.#fetches.has(page) ? voided : missing
  }

  stats(): RegionStats {
    const pages = this.#states.reduce((count, state) => count + Number(state === resident), 0)
    return {
      residentBytes: Math.min(pages * this.#pageBytes, this.#sizeBytes),
      fetchedBytes: this.#fetchedBytes,
    }
  }

  close(): void {
    this.invalidate()
    this.#closing.abort()
  }

  /** The fetch that brings this page; a new one also brings the missing pages after it. Undefined if it is resident. */
  #fetchFrom(first: number, limit: number): Promise<void> | undefined {
    if (this.#states[first] !== missing) return this.#fetches.get(first)
    const endMax = Math.min(limit, first + fetchBytesMax / this.#pageBytes)
    let end = first + 1
    while (end < endMax && this.#states[end] === missing) end++
    const range = { from: first * this.#pageBytes, to: Math.min(end * this.#pageBytes, this.#sizeBytes) }
    this.#fetchedBytes += range.to - range.from
    const fetch = this.#fetcher(range, this.#closing.signal).then(
      (bytes) => this.#install(first, end, bytes),
      (error: unknown) => {
        this.#install(first, end, undefined)
        throw error
      },
    )
    // A fetch ahead has no caller. A reader that needs its pages fetches them again, and gets the error.
    fetch.catch(() => undefined)
    this.#states.fill(fetching, first, end)
    for (let page = first; page < end; page++) this.#fetches.set(page, fetch)
    return fetch
  }

  #install(first: number, end: number, bytes: Uint8Array | undefined): void {
    const size = this.#pageBytes
    for (let page = first; page < end; page++) {
      const isValid = bytes !== undefined && this.#states[page] === fetching
      if (isValid) this.frames.put(page, bytes.subarray((page - first) * size, (page - first + 1) * size))
      this.#states[page] = isValid ? resident : missing
      this.#fetches.delete(page)
    }
    this.frames.evict()
  }
}
