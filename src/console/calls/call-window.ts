/**
 * The latest calls, each put together from the records of its caller and its server.
 *
 * The two records arrive separately. One alone is held back until its partner has come, or cannot come any more; then it
 * is shown as it is, unless the other member has thinned the call away.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import { type CallRecord, slowCallMs } from '../../core/members/status/interface.ts'

export const callsMax = 3_000
/** Failed and slow calls stay longer: until this many newer ones have come. */
export const notableCallsMax = 300

/** Times are milliseconds since 1970 on the console's clock. The differences within one side are exact. */
export type Side = Pick<
  CallRecord,
  'beganMs' | 'startedMs' | 'endedMs' | 'requestLamport' | 'endLamport' | 'isAnswered'
>

/** One try of a call. */
export interface SeenCall extends Pick<CallRecord, 'operation' | 'isStream' | 'oneIn' | 'tries' | 'error'> {
  readonly id: string
  readonly caller: string
  readonly server?: string | undefined
  readonly atCaller?: Side | undefined
  readonly atServer?: Side | undefined
  /** Its end will not be reported: the member has ended, or has stopped recording meanwhile. */
  readonly isCutOff?: boolean | undefined
  /** A call that was cancelled has not failed, and a stream is never slow. */
  readonly notable?: 'failed' | 'slow' | undefined
}

/** What became of the other record of a call. */
export type Partner = 'awaited' | 'thinned' | 'unavailable'

interface Held {
  readonly call: SeenCall
  readonly sinceMs: number
}

export class CallWindow {
  readonly #held = new Map<string, Held>()
  /** The oldest first, each with the number of its last change. */
  readonly #recent = new BoundedMap<string, { call: SeenCall; change: number }>(callsMax)
  readonly #notable = new BoundedMap<string, { call: SeenCall; change: number }>(notableCallsMax)
  #changes = 0

  get changes(): number {
    return this.#changes
  }

  /** @param offsetMs - converts the member's clock to the console's. */
  add(member: string, record: CallRecord, offsetMs: number, nowMs: number): void {
    const [caller = '', server] = record.side === 'caller' ? [member, record.peer] : [record.peer, member]
    const id = `${caller}>${server ?? ''}:${record.number}`
    const shown = this.#recent.get(id) ?? this.#notable.get(id)
    const held = this.#held.get(id)
    const call = merged({ ...(shown ?? held)?.call, id, caller, server }, record, offsetMs)
    const isReady = (call.atCaller !== undefined && call.atServer !== undefined) || call.notable !== undefined
    if (shown !== undefined || isReady) this.#show(call)
    else this.#held.set(id, { call, sinceMs: held?.sinceMs ?? nowMs })
  }

  /** @param partnerAt - tells about the record that this member has not sent, of a call that is held since then. */
  release(partnerAt: (member: string, sinceMs: number) => Partner): void {
    for (const [id, { call, sinceMs }] of this.#held) {
      const partner = partnerAt(call.atCaller === undefined ? call.caller : (call.server ?? ''), sinceMs)
      if (partner === 'unavailable') this.#show(call)
      else if (partner === 'thinned') this.#held.delete(id)
    }
  }

  /** Marks the calls whose end this member would have reported. */
  cutOff(member: string): void {
    for (const { call } of [...this.#held.values(), ...this.#notable.values(), ...this.#recent.values()]) {
      const [reporter, side] = call.atCaller === undefined ? [call.server, call.atServer] : [call.caller, call.atCaller]
      if (reporter === member && side?.endedMs === undefined) this.#show({ ...call, isCutOff: true })
    }
  }

  changedAfter(change: number): readonly SeenCall[] {
    const all = new Set([...this.#notable.values(), ...this.#recent.values()])
    return [...all].filter((each) => each.change > change).map(({ call }) => call)
  }

  #show(call: SeenCall): void {
    const { id } = call
    const shown = Object.assign(this.#recent.get(id) ?? this.#notable.get(id) ?? {}, { call, change: ++this.#changes })
    this.#held.delete(id)
    this.#recent.set(id, shown)
    if (call.notable !== undefined) this.#notable.set(id, shown)
  }
}

function merged(
  known: Partial<SeenCall> & Pick<SeenCall, 'id' | 'caller'>,
  record: CallRecord,
  offsetMs: number,
): SeenCall {
  const { operation, isStream, tries, error } = record
  const side = shifted(record, offsetMs)
  const oneIn = Math.max(known.oneIn ?? 0, record.oneIn)
  const call: SeenCall =
    record.side === 'caller'
      ? { ...known, operation, isStream, oneIn, tries, error, atCaller: side, isCutOff: undefined }
      : { operation, isStream, ...known, oneIn, atServer: side }
  const { atCaller, atServer } = call
  return { ...call, atServer: atCaller && atServer ? within(atCaller, atServer) : atServer, notable: notableOf(call) }
}

function notableOf({ error, isStream, atCaller, atServer }: SeenCall): SeenCall['notable'] {
  if (error !== undefined) return error.code === 'cancelled' ? undefined : 'failed'
  const { beganMs = 0, endedMs = beganMs } = atCaller ?? atServer ?? {}
  return !isStream && endedMs - beganMs >= slowCallMs ? 'slow' : undefined
}

/**
 * The offsets of two clocks are known less exactly than a message is fast. If an answer would arrive before it was sent,
 * or a request, the server's side is moved to the middle of the caller's.
 */
function within({ beganMs, startedMs = beganMs, endedMs, isAnswered }: Side, server: Side): Side {
  const thereMs = server.beganMs - startedMs
  if (endedMs === undefined || isAnswered !== true || server.endedMs === undefined)
    return thereMs < 0 ? shifted(server, -thereMs) : server
  const backMs = endedMs - server.endedMs
  return thereMs < 0 || backMs < 0 ? shifted(server, (backMs - thereMs) / 2) : server
}

function shifted({ beganMs, startedMs, endedMs, requestLamport, endLamport, isAnswered }: Side, byMs: number): Side {
  const shift = (ms: number | undefined): number | undefined => (ms === undefined ? ms : ms + byMs)
  return {
    beganMs: beganMs + byMs,
    startedMs: shift(startedMs),
    endedMs: shift(endedMs),
    requestLamport,
    endLamport,
    isAnswered,
  }
}
