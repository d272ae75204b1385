/**
 * Messages between a worker thread and its owner: parcels whose id is the job's slot and whose label is one of these.
 */
import type { MessagePort } from 'node:worker_threads'
import { packParcels, type Parcel } from '../base/parcels.ts'

/** Owner to worker. `progress` and `items` are jobs whose caller wants that output. */
export const toWorker = { job: 0, cancel: 1, progress: 2, items: 3, grant: 4 } as const

/** Worker to owner. Each job gets exactly one of the first five as its answer. `module` carries a URL in UTF-8. */
export const fromWorker = {
  ok: 0,
  failed: 1,
  abandoned: 2,
  withdrawn: 3,
  outdated: 4,
  module: 5,
  item: 6,
  progress: 7,
} as const

/** Below this size, copying a buffer is cheaper than transferring it. */
const transferBytesMin = 65_536

/** Sends the parcels as one message, and empties the list. */
export function postParcels(to: Pick<MessagePort, 'postMessage'>, parcels: Parcel[]): void {
  const bytes = packParcels(parcels)
  parcels.length = 0
  to.postMessage(bytes, bytes.length < transferBytesMin ? [] : [bytes.buffer])
}

/**
 * Environment data under which workers inherit the shared memory of `cardumen/threads`. A worker that runs jobs removes
 * it: it may end at any time, and the threads that its jobs started with it, so it shares nothing with others.
 */
export const arenaKey = 'cardumen.threads.arena'

export interface WorkerStart {
  readonly claims: JobClaims
}

const waiting = 0
const begun = 1
const withdrawn = 2

/**
 * Ownership of jobs: one word of shared memory for each slot of a worker.
 *
 * A job waits until the worker begins it or the owner withdraws it; the first to change the word gets the job. The
 * owner can therefore take a job back from a busy thread, and knows which jobs a dead thread had begun, without
 * exchanging messages. The owner reuses a slot only after the worker has answered for it.
 */
type JobClaims = Int32Array<SharedArrayBuffer>

export function newJobClaims(slots: number): JobClaims {
  return new Int32Array(new SharedArrayBuffer(slots * Int32Array.BYTES_PER_ELEMENT))
}

/** Called by the owner before it sends the job. */
export function offer(claims: JobClaims, slot: number): void {
  Atomics.store(claims, slot, waiting)
}

/** Called by the worker. Returns false if the job was withdrawn. */
export function begin(claims: JobClaims, slot: number): boolean {
  return Atomics.compareExchange(claims, slot, waiting, begun) === waiting
}

/** Called by the owner. Returns false if the worker had already begun the job. */
export function withdraw(claims: JobClaims, slot: number): boolean {
  return Atomics.compareExchange(claims, slot, waiting, withdrawn) === waiting
}
