/**
 * The service through which every member reports its status and the steps of its machines, and takes the request to
 * leave. It also carries large values between hosts, and the probes that find deadlocks.
 *
 * Each member serves it as `member.` and its own name, so that the command line finds all of them.
 */
import type { Executed } from '../../../base/cardumen-error.ts'
import type { TraceEvent } from '../../../platform/trace.ts'
import type { MemberId } from '../../../base/identifiers.ts'
import { type CallCounts, latencyBoundsMs } from '../../../kernel/calls/call-meter.ts'
import type { MemberStatus } from '../../../kernel/member.ts'
import { defineService } from '../../../kernel/service.ts'
import {
  anyCapability,
  checked,
  finiteNumber,
  listOf,
  objectOf,
  oneOf,
  optional,
  type Schema,
  text,
  truth,
  wholeNumber,
} from '../../../kernel/schemas.ts'
import { contentOperations } from '../content-operations.ts'
import { meteredNameLengthMax, type RunCounts, type RunningStep } from '../run-meter.ts'
import { waitOperations } from '../wait-operations.ts'
import type { ClockOffset } from '../../../platform/system-time.ts'

/** A member records for this long after it was last asked. */
export const recordingMs = 5_000
/** Records that a member keeps for its readers; beyond that, it drops the oldest. */
export const recordsMax = 1_000
export const recordsPerSecondMax = 100
/** A caller reports a call that took this long, or failed, even if it is not in the sample. */
export const slowCallMs = 100

/**
 * What a member reports about the calls that it makes and serves. A record is one member's side of one try of a call.
 * Its times are those of that member's monotonic clock. It contains no argument, result or error message.
 */
export interface CallRecord {
  readonly side: 'caller' | 'server'
  /** Missing if the call failed before it was sent to any server. */
  readonly peer?: string | undefined
  /** Identifies the try, with the addresses of caller and server. Both sides of a sampled call record this number. */
  readonly number: string
  readonly operation: string
  readonly isStream: boolean
  /** It was sampled as one in so many calls; 0 if it is reported only because it failed or was slow. */
  readonly oneIn: number
  /** The program made the call, or the request arrived. */
  readonly beganMs: number
  /** The request was sent, or the handler began. */
  readonly startedMs?: number | undefined
  /** The caller learned the outcome, or the handler ended, or the server refused the call. */
  readonly endedMs?: number | undefined
  /** This member's Lamport times at the request, and at the answer or the failure. */
  readonly requestLamport?: number | undefined
  readonly endLamport?: number | undefined
  /** Only the caller sets this field and the next two. A call can also end without an answer from its server. */
  readonly isAnswered?: boolean | undefined
  readonly tries?: number | undefined
  readonly error?: { readonly code: string; readonly executed: Executed } | undefined
}

export interface CallRecords {
  readonly member: string
  readonly nowMs: number
  /** The lowest sampling rate of the last seconds: one call in this many. */
  readonly oneIn: number
  /** Pass this as `after` in the next request. */
  readonly next: number
  /** The records that are new or have changed since `after`. */
  readonly records: readonly CallRecord[]
}

const time = optional(finiteNumber())
const count = optional(wholeNumber())
const name = text(300)

const callRecords: Schema<CallRecords> = objectOf({
  member: name,
  nowMs: finiteNumber(),
  oneIn: wholeNumber(),
  next: wholeNumber(),
  records: listOf(
    objectOf({
      side: oneOf('caller', 'server'),
      peer: optional(name),
      number: name,
      operation: name,
      isStream: truth(),
      oneIn: wholeNumber(),
      beganMs: finiteNumber(),
      startedMs: time,
      endedMs: time,
      requestLamport: count,
      endLamport: count,
      isAnswered: optional(truth()),
      tries: count,
      error: optional(objectOf({ code: name, executed: oneOf('no', 'yes', 'unknown') })),
    }),
    recordsMax,
  ),
})

export interface ProcessUse {
  /** Milliseconds since the process started. */
  readonly upMs: number
  readonly residentBytes: number
  /** Processor time that all threads of the process have used. */
  readonly cpuMs: number
}

export interface ProcessStatus extends MemberStatus, ProcessUse {
  readonly pid: number
  readonly nodeVersion: string
  /** The path of its Node, if that has been uninstalled. */
  readonly removedNode?: string
  /** The version of Cardumen. */
  readonly version: string
  /** The release of its own code that the program has stated. */
  readonly release?: string | undefined
  /** Set if the engine has a clock. */
  readonly clock?: ClockOffset
  readonly runningSteps?: readonly RunningStep[]
  /** Runs that have lately failed here several times in a row. */
  readonly failingKeys?: readonly string[]
}

/** Counts run from the moment the member joined. */
export interface Measurements extends CallCounts, ProcessUse {
  readonly version: string
  /** The longest delay of the event loop in the last ten seconds. */
  readonly loopDelayMs: number
  readonly engineWrites: number
  readonly backgroundErrors: number
  readonly functions: RunCounts['functions']
  readonly queues: RunCounts['queues']
}

const amount = finiteNumber()
/** Wider than the meter's own bounds, so that a later release can raise those. */
const meteredMax = 4_096
const durations = objectOf({ counts: listOf(amount, meteredMax), sumMs: amount })
const functionCounts = objectOf({
  name: text(meteredNameLengthMax),
  done: amount,
  failed: amount,
  cancelled: amount,
  runs: durations,
  steps: durations,
})
const measurements: Schema<Measurements> = objectOf({
  version: text(100),
  upMs: amount,
  residentBytes: amount,
  cpuMs: amount,
  loopDelayMs: amount,
  calls: amount,
  errors: amount,
  latency: listOf(amount, latencyBoundsMs.length + 1),
  latencySumMs: amount,
  engineWrites: amount,
  backgroundErrors: amount,
  functions: listOf(functionCounts, meteredMax),
  queues: listOf(objectOf({ id: name, served: amount, busyMs: amount }), meteredMax),
})

/** Accepts any object: these values are only shown to people. */
function report<Value extends object>(what: string): Schema<Value> {
  return checked(what, (value): value is Value => typeof value === 'object' && value !== null)
}

export const MemberService = defineService('member', {
  status: { right: 'read', output: report<ProcessStatus>('the status of a member'), idempotent: true },
  /** With `isRecorded`, the caller keeps the system's history, and the member writes its presence row. */
  measure: { right: 'read', input: objectOf({ isRecorded: truth() }), output: measurements, idempotent: true },
  /** Streams every step of the member's machines from now on. */
  trace: { right: 'read', output: report<TraceEvent>('a trace event'), stream: true, endless: true },
  /** A sample of the member's calls, which it records only while it is asked. */
  calls: {
    right: 'read',
    input: objectOf({ after: wholeNumber(), perSecond: wholeNumber(recordsPerSecondMax) }),
    output: callRecords,
  },
  /** Answers first, then leaves the system as `System.close` does. The process of a daemon then ends. */
  stop: {
    right: 'admin',
    input: optional(objectOf({ timeoutMs: optional(wholeNumber()) })),
    output: objectOf({}),
    idempotent: true,
  },
  /** Sends SIGKILL to the member with this address, which must be on the same host. */
  kill: { right: 'admin', input: text(512) },
  /** Whether this member can dial the caller. */
  dialBack: { right: 'read', output: truth() },
  /** Makes sure that the object's server runs, if it is one that any member starts on demand. */
  ensureServed: { right: 'read', input: anyCapability() },
  ...contentOperations,
  ...waitOperations,
})

export function memberServiceName(id: MemberId): string {
  return `member.${id}`
}
