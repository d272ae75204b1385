/**
 * Messages between a worker thread and its owner: parcels whose id is the job's slot and whose label is one of these.
 */
import { packParcels, type Parcel } from '../../base/parcels.ts'
import type { Claims } from './slot-claims.ts'

/** Owner to worker. `progress` and `items` are jobs whose caller wants that output. */
export const toWorker = {
  job: 0,
  cancel: 1,
  progress: 2,
  items: 3,
  grant: 4,
  run: 5,
  runMessage: 6,
  flushSpans: 7,
  ping: 8,
  /** The thread will be ended, so its member should leave. */
  leave: 9,
} as const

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
  found: 8,
  runMessage: 9,
  /** The thread has a tracer, so it should get `flushSpans` before it is ended. */
  tracing: 10,
  spansFlushed: 11,
  /** Answers `ping`, and says that the thread has started. */
  pong: 12,
  /** These two carry a description in UTF-8. The first has failed a job, and the second had none to fail. */
  strayFault: 13,
  unownedFault: 14,
  /** The thread has a member, so it should get `leave` before it is ended. */
  joining: 15,
  left: 16,
  /** Its member has imported the module with this URL, in UTF-8. */
  imported: 17,
} as const

/** This many parcels are worth a message, so they leave at once. Fewer wait for others until the end of the turn. */
export const parcelsWorthSending = 8

/** Below this size, copying a buffer is cheaper than transferring it. */
const transferBytesMin = 65_536

/** Sends the parcels as one message, an ArrayBuffer, and empties the list. */
export function postParcels(
  to: { postMessage(value: ArrayBuffer, transfer: ArrayBuffer[]): void },
  parcels: Parcel[],
): void {
  const { buffer } = packParcels(parcels)
  parcels.length = 0
  to.postMessage(buffer, buffer.byteLength < transferBytesMin ? [] : [buffer])
}

/**
 * Environment data under which workers inherit the shared memory of `cardumen/threads`. A worker that runs jobs removes
 * it: it may end at any time, and the threads that its jobs started with it, so it shares nothing with others.
 */
export const arenaKey = 'cardumen.threads.arena'

/** The member that a job's thread belongs to. The thread's own member joins the same system, with the same rights. */
export interface ThreadOwner {
  /** False if it has borrowed its own engine, or that is not on PostgreSQL. */
  readonly lendsEngine?: boolean
  /** As in `SystemEnvironment`. */
  readonly followsRoot?: boolean
  /** The numbers of its `SystemTime`. */
  readonly time?: Float64Array | undefined
  readonly name: string
  readonly stateFolder: string
  readonly options: {
    /** Empty if the state folder decides. */
    readonly engine?: string
    readonly network?: 'unix' | 'tcp'
    readonly leaseTtlMs?: number
    readonly release?: string
  }
  /** The option `password`, in the form that threads share. */
  readonly password?: string | Int32Array<SharedArrayBuffer> | undefined
  readonly encryptionKey?: string | undefined
  readonly capabilities: readonly (readonly [name: string, text: string])[]
}

export interface WorkerStart {
  readonly owner: ThreadOwner | undefined
  readonly claims: Claims
  /** Says which job waits for a child process. */
  readonly waitingSlot: Int32Array<SharedArrayBuffer>
  readonly projectFolder: string
  readonly host: string | undefined
  readonly member: string | undefined
  readonly pinnedProject?: string | undefined
  readonly sentModule: string | undefined
  /** Added to the thread's own environment, which the processes that its jobs start inherit. */
  readonly variables: Readonly<Record<string, string>>
}
