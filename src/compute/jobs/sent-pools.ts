/**
 * The pools of a member for modules that were sent to it: one for each bundle, since a process is confined to one.
 *
 * A caller gets a ticket for its bundle and puts it on each job. An unused pool is closed, and its ticket is never given
 * out again; a caller that still has it is told so, and asks for a new one.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import type { OpenBundle } from '../../platform/bundle-files.ts'
import type { Cancel, Clock } from '../../platform/clock.ts'
import { JobPool, type PoolOptions } from './job-pool.ts'

export const sentPoolsMax = 16
/** A pool that was not used between two checks is closed. */
const checkMs = 30_000

type PoolBundle = Pick<OpenBundle, 'workers' | 'close'>

interface SentPool {
  readonly digest: string
  readonly bundle: PoolBundle
  readonly pool: JobPool
  wasUsed: boolean
}

export class SentPools {
  readonly #clock: Clock
  readonly #options: PoolOptions
  /** By ticket, oldest first. */
  readonly #pools = new Map<number, SentPool>()
  readonly #opening = new Map<string, Promise<number>>()
  #tickets = 0
  #cancelCheck: Cancel | undefined
  #isClosed = false

  constructor(clock: Clock, options: PoolOptions) {
    this.#clock = clock
    this.#options = options
  }

  /** @throws what `open` throws; CardumenError `try-again` while `sentPoolsMax` others have jobs. */
  ticketFor(digest: string, open: () => Promise<PoolBundle>): number | Promise<number> {
    for (const [ticket, each] of this.#pools) if (each.digest === digest) return ticket
    return this.#opening.getOrInsertComputed(digest, () =>
      open()
        .then((bundle) => this.#add(digest, bundle))
        .finally(() => this.#opening.delete(digest)),
    )
  }

  poolOf(ticket: number): JobPool | undefined {
    const found = this.#pools.get(ticket)
    if (found !== undefined) found.wasUsed = true
    return found?.pool
  }

  /** The total of all pools. */
  count(what: 'unfinished' | 'threads' | 'replacedCount'): number {
    let sum = 0
    if (this.#pools.size > 0) for (const { pool } of this.#pools.values()) sum += pool[what]
    return sum
  }

  giveBack(): void {
    for (const { pool } of this.#pools.values()) pool.giveBack()
  }

  close(): void {
    this.#isClosed = true
    this.#cancelCheck?.()
    for (const entry of this.#pools) this.#remove(entry)
  }

  #add(digest: string, bundle: PoolBundle): number {
    const idle = [...this.#pools].find(([, { pool }]) => pool.unfinished === 0)
    if (this.#pools.size >= sentPoolsMax && idle !== undefined) this.#remove(idle)
    if (this.#isClosed || this.#pools.size >= sentPoolsMax) {
      bundle.close()
      throw new CardumenError('try-again', `This member is leaving, or already runs ${sentPoolsMax} sent modules.`)
    }
    const pool = new JobPool(bundle.workers, this.#clock, this.#options)
    this.#pools.set(++this.#tickets, { digest, bundle, pool, wasUsed: true })
    this.#checkLater()
    return this.#tickets
  }

  #checkLater(): void {
    if (this.#pools.size === 0 || this.#cancelCheck !== undefined) return
    this.#cancelCheck = this.#clock.after(checkMs, () => this.#check(), { background: true })
  }

  #check(): void {
    this.#cancelCheck = undefined
    for (const [ticket, each] of this.#pools) {
      if (!each.wasUsed && each.pool.unfinished === 0) this.#remove([ticket, each])
      each.wasUsed = false
    }
    this.#checkLater()
  }

  #remove([ticket, { pool, bundle }]: readonly [number, SentPool]): void {
    this.#pools.delete(ticket)
    pool.close()
    bundle.close()
  }
}
