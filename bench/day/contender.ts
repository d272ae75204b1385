/** What each queue implements for the working day. A process uses it either to add jobs or to serve them. */
import type { Job, Payload } from './job.ts'

/** How a part differs from the plain day. */
export interface Variant {
  /** PostgreSQL counts its statements, which slows it. */
  readonly isCounted?: boolean
  readonly hasLimits?: boolean
  readonly hasClosedPorts?: boolean
  readonly hasPooler?: boolean
  /** Every job is in one of so many groups. By default, half of the jobs are in one of 50. */
  readonly groups?: number
  /** Each group runs one job at a time. Only Cardumen has this limit. */
  readonly hasOrderedGroups?: boolean
  /** Two of the five functions use another queue, which has limits. */
  readonly hasSecondQueue?: boolean
  readonly retentionMs?: number
  readonly roundTripMs?: number
  readonly workers?: number
}

export interface Setup extends Variant {
  /** The address of the server; empty for SQLite. */
  readonly url: string
  readonly home: string
  /** The URL of the entry point of Cardumen's built package. */
  readonly library: string
  /** Cardumen's option. */
  readonly claimAhead?: number
  readonly encryptionKey?: string
}

/** Does the work of a job, or of its step with this index. */
export type Perform = (payload: Payload, stepIndex?: number) => Promise<void>

export interface Contender {
  add(job: Job): Promise<unknown>
  serve(slots: number, perform: Perform): Promise<SampleHooks>
  /** Whether every outcome is stored. It is called only after every job has run. */
  isSettled(): Promise<boolean>
  close?(): Promise<void>
}

/** They run in each worker, off the clock. */
export interface SampleHooks {
  before?(meanJobMs: number): Promise<unknown>
  after?(): Promise<unknown>
}

export const WORKERS = 2
export const CLAIM_AHEAD = 8

/** The slots of all workers together. */
export const SLOTS = 40
/** These limits leave work for every slot, so the variant shows what enforcing them costs. */
export const LIMITS = { concurrency: SLOTS, perGroup: 2, rate: { calls: 1_000, perMs: 1_000 } }
