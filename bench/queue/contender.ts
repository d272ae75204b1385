/** What each queue implements for the benches of the ordinary queue. A process uses it either to add jobs or to serve them. */

export interface Job {
  readonly id: number
  /** The `monotonicMs` of the call that added it. */
  readonly addedAtMs: number
  readonly text: string
}

export type Feature = 'limit' | 'rate' | 'failures' | 'print' | 'step' | 'workers' | 'serial'

export interface Setup {
  /** The slots of each worker. With the feature `limit`, it is also the limit of the queue. */
  readonly concurrency: number
  readonly feature?: Feature
}

export interface Address {
  readonly url: string | undefined
  readonly home: string
}

export interface Contender {
  /** Sets the queue up for a sample. */
  configure(setup: Setup): Promise<unknown>
  add(job: Job): Promise<unknown>
  /** Only for a queue that stores the same rows as with `add`. */
  addBulk?(jobs: readonly Job[]): Promise<unknown>
  /** Updates the statistics of the query planner. */
  analyse?(): Promise<unknown>
  /** Resolves to the function that stops the worker. */
  serve(setup: Setup, handle: (job: Job) => Promise<void>): Promise<() => Promise<unknown>>
  /** Whether every outcome is stored. It is called only after every job has begun. */
  isSettled(): Promise<boolean>
  /** One synced write without the queue, for the floors. */
  commit?(key: string, texts: readonly string[]): Promise<unknown>
  close?(): Promise<void>
}

export const ATTEMPTS = 3
export const UNREACHED_RATE = { calls: 1_000_000, perMs: 1_000 }
/** Connections stay open while the other contenders are measured. */
export const POOL = { max: 12, idleTimeoutMillis: 0 }
