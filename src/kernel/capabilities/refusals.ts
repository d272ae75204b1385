/**
 * Counts what a member refuses, by reason and by peer, logs summaries, and throttles peers that keep sending bad
 * requests.
 *
 * Each peer has a token bucket of refused capabilities. Once it is empty, the member refuses that peer's capabilities
 * without verifying them (`throttled`), unless they are already known to be genuine. A flood of forged ones thus costs
 * little, while valid calls go on. The first refusal for a reason is logged at once, later ones at most every ten
 * seconds, with their number. This module never sees a capability; its texts contain only the peer's address.
 */
import type { Cancel, Clock } from '../../platform/clock.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { ErrorCode } from '../../base/error-codes.ts'
import type { Address } from '../../base/identifiers.ts'

/** How many refused capabilities a peer can have at once before it is throttled, and how many more each second. */
export const refusedBurstMax = 200
export const refusedPerSecondMax = 100
/** Peers that are counted separately. Beyond this number, the peer whose last refusal is oldest is forgotten. */
export const refusedPeersMax = 1_024
/** Time between two log lines for the same reason. */
export const summaryMs = 10_000
/** Peers listed in the status: those with the most refusals. */
const peersShown = 8

const ofCapabilities = ['forged', 'expired', 'revoked', 'right', 'operation', 'holder'] as const
const ofOther = ['input', 'frame', 'handshake', 'proof', 'throttled'] as const
export type RefusalReason = (typeof ofCapabilities)[number] | (typeof ofOther)[number]

export interface RefusalCounts {
  readonly total: number
  readonly byReason: Readonly<Partial<Record<RefusalReason, number>>>
  /** The remembered peers with the most refusals. */
  readonly peers: readonly { readonly peer: Address; readonly refused: number }[]
}

export interface RefusalsOptions {
  readonly clock: Clock
  /** Receives a sentence for the log. */
  onSummary(text: string): void
}

interface PeerRefusals {
  refused: number
  /** Refused capabilities left before the peer is throttled, as of `at`. */
  left: number
  at: number
}

interface ReasonRefusals {
  count: number
  untold: number
  lastPeer: Address | undefined
  cancel: Cancel | undefined
}

export class Refusals {
  readonly #options: RefusalsOptions
  /** Ordered by the last refusal, oldest first. */
  readonly #peers = new Map<Address, PeerRefusals>()
  readonly #reasons = new Map<RefusalReason, ReasonRefusals>()
  #isClosed = false

  constructor(options: RefusalsOptions) {
    this.#options = options
  }

  /** @param peer - undefined if the other side has not proved its identity. */
  onRefused(peer: Address | undefined, reason: RefusalReason): void {
    if (peer !== undefined) this.#countFor(peer, (ofCapabilities as readonly RefusalReason[]).includes(reason))
    const known = this.#reasons.getOrInsertComputed(reason, () => ({
      count: 0,
      untold: 0,
      lastPeer: undefined,
      cancel: undefined,
    }))
    known.count++
    known.untold++
    known.lastPeer = peer
    if (known.cancel === undefined) this.#tell(reason, known)
  }

  /** Whether to verify a capability from this peer that is not yet known to be genuine. */
  mayVerify(peer: Address): boolean {
    const known = this.#peers.get(peer)
    return known === undefined || leftAt(known, this.#options.clock.now()) >= 1
  }

  counts(): RefusalCounts {
    const byReason = Object.fromEntries([...this.#reasons].map(([reason, { count }]) => [reason, count]))
    const peers = [...this.#peers].map(([peer, { refused }]) => ({ peer, refused }))
    return {
      total: [...this.#reasons.values()].reduce((sum, { count }) => sum + count, 0),
      byReason,
      peers: peers.sort((left, right) => right.refused - left.refused).slice(0, peersShown),
    }
  }

  /** Call this when the peer has died. */
  forget(peer: Address): void {
    this.#peers.delete(peer)
  }

  /** Stops logging. */
  close(): void {
    this.#isClosed = true
    for (const { cancel } of this.#reasons.values()) cancel?.()
  }

  #countFor(peer: Address, isOfCapability: boolean): void {
    const now = this.#options.clock.now()
    const known = this.#peers.get(peer) ?? { refused: 0, left: refusedBurstMax, at: now }
    this.#peers.delete(peer)
    this.#peers.set(peer, known)
    known.refused++
    known.left = leftAt(known, now)
    known.at = now
    if (isOfCapability) known.left = Math.max(0, known.left - 1)
    if (this.#peers.size <= refusedPeersMax) return
    for (const oldest of this.#peers.keys()) {
      this.#peers.delete(oldest)
      return
    }
  }

  #tell(reason: RefusalReason, of: ReasonRefusals): void {
    of.cancel = undefined
    if (of.untold === 0 || this.#isClosed) return
    const { untold, lastPeer } = of
    of.untold = 0
    of.cancel = this.#options.clock.after(summaryMs, () => this.#tell(reason, of), { background: true })
    const times = untold === 1 ? 'once' : `${untold} times`
    const who = lastPeer === undefined ? 'a connection that did not prove which member it is' : lastPeer
    this.#options.onSummary(`Refused ${times}: ${words[reason]}; the last from ${who}.`)
  }
}

function leftAt({ left, at }: PeerRefusals, now: number): number {
  return Math.min(refusedBurstMax, left + ((now - at) * refusedPerSecondMax) / 1_000)
}

const words: Readonly<Record<RefusalReason, string>> = {
  forged: 'a capability that this member did not issue',
  expired: 'an expired capability',
  revoked: 'a revoked capability',
  right: 'a capability without the right that the operation needs',
  operation: 'an operation that does not exist or that the capability does not allow',
  holder: 'a capability that is bound to another member',
  input: 'an input that does not match the operation',
  frame: 'a malformed frame or message',
  handshake: 'a handshake',
  proof: 'a row or answer that named the server of a port without a valid proof',
  throttled: 'a capability from a peer with too many refused ones',
}

/**
 * The reason for refusing a request before anything ran: an error code for the caller, and a reason for the statistics.
 *
 * They differ on purpose. A caller without a genuine capability gets the same text whatever is wrong, so that a forger
 * learns nothing; the server's operator sees the actual reason. Neither contains any part of the capability.
 */
export class RefusedCapability extends CardumenError {
  readonly reason: RefusalReason

  constructor(code: ErrorCode, reason: RefusalReason, message: string) {
    super(code, message)
    this.reason = reason
  }
}

/** The capability was not issued by this server, or not to this caller. */
export function forged(reason: 'forged' | 'holder' = 'forged'): RefusedCapability {
  return new RefusedCapability('capability-refused', reason, 'This server issued no such capability to this member.')
}
