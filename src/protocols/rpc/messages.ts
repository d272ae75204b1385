/**
 * The messages of a call between two members, and their order.
 *
 *   caller                       callee
 *     | REQ slot 3, sequence 7 --->|   new: into the mailbox, then to the handler
 *     |<--- REP slot 3, sequence 7 |   kept here until it is acknowledged
 *     | REQ slot 3, sequence 8 --->|   acknowledges 7: the usual case, two packets a call
 *     | ACK slot 3, sequence 8 --->|   only if the slot is not used again soon
 *
 *   silence:    AYA (are you alive) --->   <--- IAA (yes, it waits or runs), or the REP again,
 *                                               or AU call (never seen: send the REQ again)
 *   no room:    REQ --->   <--- TA (try again): this sequence is refused for good, a retry gets a new one
 *   not served: REQ --->   <--- AU port, AU incarnation
 *   leaving:    AU member --->   <--- IAA done, once nothing is in flight to the leaving member
 *   give up:    CAN --->   <--- REP dropped if it had not started; otherwise the handler's signal aborts
 *   streams:    REQ with window --->   <--- ITM 0, ITM 1 …   CRE received, limit --->   <--- REP count
 *
 * A slot carries one call at a time and numbers its calls upwards. So the callee remembers one sequence for each slot
 * and filters every duplicate with a table of fixed size. This follows the sessions of NFS 4.1 (RFC 5661) and, before
 * them, Amoeba's transaction numbers; the packet names are Tanenbaum's.
 */
import type { Address, Instant, Port } from '../../base/identifiers.ts'
import type { Effects } from '../../base/machine.ts'

/** Identifies a call: a slot of its caller, and the sequence number within that slot. */
export interface CallNumber {
  readonly slot: number
  readonly sequence: number
}

export type Semantics = 'maybe' | 'at-least-once' | 'at-most-once'

export interface Req extends CallNumber {
  readonly kind: 'REQ'
  /**
   * The callee's incarnation for which the request is meant; any other refuses it. Links already guarantee this, since
   * an address names one incarnation. But a request that reached the wrong one could run twice, so it is checked here
   * too.
   */
  readonly incarnation: number
  readonly port: Port
  readonly priority: number
  /** Milliseconds until the caller's deadline; Infinity if it has none. */
  readonly remainingMs: number
  /** Stream items that may be sent before the first CRE; 0 if the result is not a stream. */
  readonly window: number
  /** Object and operation, encoded by the driver. The protocol passes it on unread. */
  readonly selector: Uint8Array
  /** The caller's span, if it has one. Also passed on unread. */
  readonly traceContext?: string | undefined
  readonly body: Uint8Array
}

/**
 * `dropped`: the call had not started and never will. `lost`: it ran, but the callee no longer has the reply.
 * `interrupted`: the server closed before its handler had ended.
 */
export type ReplyStatus = 'ok' | 'failed' | 'dropped' | 'lost' | 'interrupted'

export interface Rep extends CallNumber {
  readonly kind: 'REP'
  readonly status: ReplyStatus
  /** Number of items sent before this reply, if the result is a stream. */
  readonly count: number
  readonly body: Uint8Array
}

export type Message =
  | Req
  | Rep
  | (CallNumber & { readonly kind: 'ACK' })
  | (CallNumber & { readonly kind: 'AYA' })
  | (CallNumber & { readonly kind: 'TA' })
  | (CallNumber & { readonly kind: 'CAN' })
  | (CallNumber & { readonly kind: 'IAA'; readonly phase: 'waiting' | 'running' | 'done' })
  | (CallNumber & { readonly kind: 'AU'; readonly what: 'port' | 'incarnation' | 'call' | 'member' })
  | (CallNumber & { readonly kind: 'ITM'; readonly index: number; readonly body: Uint8Array })
  | (CallNumber & {
      readonly kind: 'CRE'
      /** Number of items received in order so far. The callee no longer needs to keep them. */
      readonly received: number
      /** The callee may send items with an index below this. */
      readonly limit: number
      /** True: items may have been lost, so send them again from `received` on. */
      readonly resend: boolean
    })

/**
 * `due`: a call needs an enquiry, a retry or its deadline. `acknowledge`: idle slots have a reply that is not
 * acknowledged yet.
 */
export type Timer = { readonly kind: 'due' } | { readonly kind: 'acknowledge' }

/** Requests from the driver. A `token` is the driver's identifier for a call that it makes. */
export type Call =
  | {
      readonly kind: 'call'
      readonly token: number
      readonly to: Address
      readonly port: Port
      readonly semantics: Semantics
      /** True: if the callee has no room, the call fails with `try-again` instead of waiting there. */
      readonly hasAlternative?: boolean | undefined
      readonly priority: number
      readonly timeoutMs: number
      /** Credit for stream items; 0 if the result is not a stream. */
      readonly window: number
      readonly selector: Uint8Array
      readonly traceContext?: string | undefined
      readonly body: Uint8Array
    }
  | { readonly kind: 'cancel'; readonly token: number; readonly to: Address }
  /** The program has taken items from a stream, so the callee may be granted more. */
  | { readonly kind: 'consumed'; readonly token: number; readonly to: Address; readonly count: number }
  | { readonly kind: 'listen'; readonly port: Port; readonly concurrency: number; readonly mailboxMax: number }
  /** Stops serving the port: refuses waiting calls, while running ones may still reply. */
  | { readonly kind: 'deafen'; readonly port: Port }
  /** Must follow each `deliver` exactly once, when the handler has ended. */
  | (Served & {
      readonly kind: 'reply'
      readonly port: Port
      readonly status: 'ok' | 'failed' | 'interrupted'
      readonly body: Uint8Array
    })
  /** Allowed only within the credit of earlier `pull`s. */
  | (Served & { readonly kind: 'item'; readonly body: Uint8Array })
  /**
   * This member is leaving: no handler runs, and none will start. `departed` follows when no peer has a call here any
   * more.
   */
  | { readonly kind: 'depart' }
  /** The peer's process is known to be dead. Its remaining messages are ignored. */
  | { readonly kind: 'parted'; readonly peer: Address }
  /**
   * A link to the peer was established, for the first time or again, so earlier messages may have been lost. This must
   * come before any message of that link.
   */
  | { readonly kind: 'relinked'; readonly peer: Address }
  /**
   * The peer cannot be reached. If no link was ever established (`relinked`), nothing sent to the peer has left this
   * member or ever will.
   */
  | { readonly kind: 'unreachable'; readonly peer: Address }

/** Identifies a call that this member serves. */
export interface Served extends CallNumber {
  readonly caller: Address
}

export type FailureCode =
  'timed-out' | 'cancelled' | 'try-again' | 'address-unknown' | 'member-died' | 'unreachable' | 'reply-lost'

export type Outcome =
  | { readonly kind: 'completed'; readonly token: number; readonly status: 'ok' | 'failed'; readonly body: Uint8Array }
  | {
      readonly kind: 'failed'
      readonly token: number
      readonly code: FailureCode
      readonly executed: 'no' | 'yes' | 'unknown'
    }
  | { readonly kind: 'item'; readonly token: number; readonly body: Uint8Array }
  | (Served & {
      readonly kind: 'deliver'
      readonly port: Port
      readonly priority: number
      readonly deadline: Instant
      readonly selector: Uint8Array
      readonly traceContext?: string | undefined
      readonly body: Uint8Array
    })
  /** The caller gave up or died, so the handler's signal must abort. The handler's `reply` is still required. */
  | (Served & { readonly kind: 'abort' })
  /** The handler of a stream may produce `count` more items. */
  | (Served & { readonly kind: 'pull'; readonly count: number })
  /**
   * `silent`: the peer has not answered several enquiries. It is unresponsive, but not known to be dead. `heard`: a new
   * message or link arrived from it. A driver that stops calling a silent peer may never get `heard`.
   */
  | { readonly kind: 'silent' | 'heard'; readonly peer: Address }
  | { readonly kind: 'departed' }

export type Sink = Effects<Message, Timer, Outcome>
export type CallOf<Kind extends Call['kind']> = Extract<Call, { kind: Kind }>
export type MessageOf<Kind extends Message['kind']> = Extract<Message, { kind: Kind }>
