/**
 * The contract of a runner: a member that executes durable runs.
 *
 * The engine alone says what is true of a run, so these operations are only short cuts. A caller that gets no answer
 * writes the run as ready and waits for its row. A runner has no name; its capability is in its row (`runners.ts`).
 */
import type { Address, Revision } from '../../../../base/identifiers.ts'
import {
  checked,
  finiteNumber,
  listOf,
  objectOf,
  oneOf,
  optional,
  text,
  truth,
  wholeNumber,
} from '../../../../kernel/schemas.ts'
import { defineService } from '../../../../kernel/service.ts'
import { isDigest } from '../../../../platform/content-files.ts'
import { keyBytesMax } from '../../../../platform/engine.ts'
import { traceContextCharactersMax } from '../../../../platform/tracer.ts'
import type { ContentReference, StoredValue } from '../../../contents/interface.ts'

/** Members look for durable runs once this is marked as in use (`inUseMark`). */
export const durableFeature = 'durable'
/** A module's row has this prefix and its identifier as the key. It is written only when the version changes. */
export const modulePrefix = 'durable/module/'
export const runsPerOfferMax = 512

/** How a worker executes a batch. */
export interface BatchTerms {
  readonly module: string
  readonly priority: number
  /** At most this many of its jobs run at once. */
  readonly width: number
  /** False: the jobs for which the worker has no free slot go back at once. */
  readonly mayWait: boolean
  /** Each job is claimed before it begins. */
  readonly claimsFirst: boolean
}

export interface BatchPace {
  readonly claimed: number
  /** The number of jobs that have ended without a claim, and the sum of their times. */
  readonly returned: number
  readonly busyMs: number
  /** The quick jobs that were claimed for their steps, and the time that they are expected to take after their claims. */
  readonly stepped?: { readonly count: number; readonly busyMs: number }
  readonly isGivingBack: boolean
}

export interface BatchEnd {
  /** The index keys that the worker has deleted. The other jobs of the batch go back to the queue. */
  readonly jobs: readonly string[]
  /** Some go back for another reason than a recall or a lack of slots. */
  readonly hasRefused: boolean
  /** Some of those that go back may have begun. */
  readonly hasLostWork: boolean
}

/** The row of a run, which saves its worker a read. */
export interface SentRow {
  readonly value: Uint8Array
  readonly revision: Revision
}

/** What the owner of a queue tells a worker. */
export type Order =
  | {
      readonly kind: 'batch'
      readonly name: string
      readonly jobs: readonly string[]
      readonly rows?: readonly (SentRow | undefined)[]
      readonly terms: BatchTerms
    }
  /** Frees the reserved slots that no batch has filled, and may ask for the next free ones. */
  | { readonly kind: 'answer'; readonly module: string; readonly needsSlots: boolean }
  | { readonly kind: 'recall'; readonly name: string; readonly run: string | undefined }
  | { readonly kind: 'close' }

/** What a worker tells the owner of a queue. Each batch is first idle, and has ended when its writes are committed. */
export type Report =
  | { readonly kind: 'slots'; readonly module: string; readonly count: number }
  | ({ readonly kind: 'idle'; readonly name: string } & BatchPace)
  | ({ readonly kind: 'ended'; readonly name: string } & BatchEnd)

/** The jobs that one transaction has made ready. `after` is the revision of the producer's previous ones. */
export interface Announcement {
  readonly to: 'owner'
  readonly kind: 'added'
  readonly queue: string
  readonly from: Address
  readonly revision: Revision
  readonly after: number
  /** The index row of each job, and the value of its own row. */
  readonly jobs: readonly { readonly key: string; readonly value: Uint8Array; readonly row: Uint8Array }[]
}

interface InSession<Receiver> {
  readonly to: Receiver
  readonly queue: string
  /** The revision of the session's row. */
  readonly session: Revision
}

export type ToWorker = InSession<'worker'> & Order
export type SessionReport = InSession<'owner'> & Report
export type ToOwner = SessionReport | Announcement

export interface Packet {
  readonly from: Address
  readonly number: number
  readonly messages: readonly (ToOwner | ToWorker | { readonly to: 'channel'; readonly kind: 'ping' | 'pong' })[]
}

const packet = checked('a packet', (value): value is Packet =>
  Array.isArray((value as Partial<Packet> | undefined)?.messages),
)
const announcement = checked('an announcement', (value): value is Announcement =>
  Array.isArray((value as Partial<Announcement> | undefined)?.jobs),
)
const name = text(keyBytesMax)
const storedValue = checked('bytes or a reference to them', (value): value is StoredValue => {
  return value instanceof Uint8Array || isDigest((value as Partial<ContentReference> | undefined)?.digest)
})

const bytes = checked('bytes', (value): value is Uint8Array => value instanceof Uint8Array)
const revision = checked('a revision', (value): value is Revision => Number.isSafeInteger(value))
const runEntry = objectOf({ key: name, value: bytes, revision })

const spec = objectOf({
  module: name,
  functionName: name,
  input: storedValue,
  startedAtMs: finiteNumber(),
  deadlineAtMs: optional(finiteNumber()),
  retentionMs: checked('a duration', (value): value is number => typeof value === 'number' && value >= 0),
  startId: optional(name),
  instance: optional(finiteNumber()),
  traceContext: optional(text(traceContextCharactersMax)),
})

export const Runner = defineService('runner', {
  /**
   * Creates a run that this member owns, and returns how many it owns now. Undefined if the key is in use, or the member
   * has no room or not the code.
   */
  start: { right: 'create', input: objectOf({ key: name, spec }), output: optional(wholeNumber()) },
  /**
   * Stores a message for a waiting run, and takes the run in the same commit if it can. Returns how many runs it owns now,
   * or undefined if the rows are no longer as the caller has read them.
   */
  deliver: {
    right: 'create',
    input: objectOf({
      run: runEntry,
      message: objectOf({ key: name, name, bytes, startsRun: optional(truth()) }),
      sent: wholeNumber(),
      countedAt: optional(revision),
    }),
    output: optional(wholeNumber()),
  },
  /** Answers when the run is no longer executed here: with its outcome, if it has just ended here. */
  outcome: {
    right: 'read',
    input: name,
    output: optional(
      objectOf({
        kind: oneOf('done', 'failed', 'cancelled'),
        atMs: finiteNumber(),
        value: storedValue,
        startId: optional(name),
      }),
    ),
  },
  /** Offers runs that are due or whose owner is gone. Returns how many this member took. */
  take: { right: 'create', input: listOf(name, runsPerOfferMax), output: wholeNumber() },
  /** Passes on a run, or a job of the caller's batch, that needs this member's code. Returns whether it took it. */
  takeOver: { right: 'create', input: name, output: truth() },
  /** Takes the messages of sessions (`channels.ts`). */
  tell: { right: 'create', input: packet, output: truth() },
  /** Returns false if the queue has a backlog, or another owner. */
  announce: { right: 'create', input: announcement, output: truth() },
  /** Tells a worker of a run that a member without the work has failed or stopped. */
  reportFailure: { right: 'create', input: runEntry, output: truth() },
})
