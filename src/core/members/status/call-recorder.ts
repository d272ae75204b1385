/**
 * Records a sample of a member's calls, for as long as readers keep asking. All readers share one recording, and one
 * that dies or stops leaves nothing behind.
 *
 * Caller and server choose without talking to each other: both know a call's slot and sequence number, compute the same
 * lot from them, and take the call if its lot is below their bound. A busy member lowers its bound, so its sample is a
 * subset of a quiet peer's, and the calls in it are whole. Any other call costs a multiplication and a few look-ups.
 */
import { BoundedMap } from '../../../base/bounded-map.ts'
import type { CardumenError } from '../../../base/cardumen-error.ts'
import { decode } from '../../../base/codec/codec.ts'
import type { Address } from '../../../base/identifiers.ts'
import { attempt } from '../../../base/thrown.ts'
import type { CallProbe, OwnCall, Probed } from '../../../kernel/calls/call-probe.ts'
import { decodeError } from '../../../kernel/calls/errors-on-the-wire.ts'
import { carriedCallKey, type OperationDefinition } from '../../../kernel/service.ts'
import type { Cancel, Clock } from '../../../platform/clock.ts'
import type { Call, CallNumber, Message, Outcome, Req } from '../../../protocols/rpc/messages.ts'
import { type CallRecord, type CallRecords, MemberService, recordingMs, recordsMax, slowCallMs } from './interface.ts'

/** Lots are small integers for V8. */
const lots = 2 ** 30
const periodMs = 1_000
/** Sampled calls in flight on each side. Beyond that, the end of the oldest is not recorded. */
const openMax = 2_000
/** Failed calls outside the sample that are recorded in one period, and as many slow ones. */
const extrasMax = 25
const leftOut = `${MemberService.name}.`

type Draft = { -readonly [Field in keyof CallRecord]: CallRecord[Field] }

export class CallRecorder implements CallProbe {
  readonly #probed: Probed
  readonly #clock: Clock
  /** Each record with the number of its last change, the oldest first. */
  readonly #changed = new BoundedMap<Draft, number>(recordsMax)
  /** Sampled calls in flight, by token. */
  readonly #made = new BoundedMap<number, Draft>(openMax)
  /** Sampled calls that have not been answered, by lot. Calls of several callers can have the same. */
  readonly #served = new BoundedMap<number, Draft[]>(openMax)
  #changes = 0
  #cancelStop: Cancel | undefined
  #perSecond = 1
  #oneIn = 1
  #oneInBefore = 1
  #bound = lots
  #period = { sinceMs: 0, sampled: 0, failed: 0, slow: 0 }

  constructor(probed: Probed, clock: Clock) {
    this.#probed = probed
    this.#clock = clock
  }

  /** Starts or prolongs the recording. */
  read(after: number, perSecond: number): CallRecords {
    const nowMs = this.#clock.now()
    this.#perSecond = Math.max(1, perSecond)
    this.#renewPeriod(nowMs)
    this.#probed.install(this)
    this.#cancelStop?.()
    this.#cancelStop = this.#clock.after(recordingMs, () => this.#stop(), { background: true })
    const records: CallRecord[] = []
    this.#changed.forEach((change, record) => void (change > after && records.push(record)))
    const oneIn = Math.max(this.#oneIn, this.#oneInBefore)
    return { member: this.#probed.state.self, nowMs, oneIn, next: this.#changes, records }
  }

  onSent(to: Address, message: Message): void {
    if (message.kind === 'REQ') {
      if (lotOf(message) < this.#bound) this.#onRequestSent(to, message)
    } else if (message.kind === 'REP' || isRefusal(message)) {
      const record = this.#servedCall(to, message)
      if (record !== undefined) this.#onAnswerSent(record, lotOf(message))
    }
  }

  onArrived(from: Address, message: Message): void {
    if (message.kind === 'REQ') {
      if (lotOf(message) < this.#bound) this.#onRequestArrived(from, message)
    } else if (message.kind === 'REP' ? message.status !== 'ok' : isRefusal(message)) this.#onBadAnswer(from, message)
  }

  onOutcome(outcome: Outcome): void {
    const record = outcome.kind === 'deliver' ? this.#servedCall(outcome.caller, outcome) : undefined
    if (record !== undefined) this.#change(record).startedMs = this.#clock.now()
  }

  onRequest(call: Call): void {
    const record = call.kind === 'reply' ? this.#servedCall(call.caller, call) : undefined
    if (record !== undefined) this.#change(record).endedMs = this.#clock.now()
  }

  onAnswered(call: OwnCall, outcome: Extract<Outcome, { kind: 'completed' | 'failed' }>): void {
    const isGood = outcome.kind === 'completed' && outcome.status === 'ok'
    const sampled = this.#made.size === 0 ? undefined : this.#made.get(call.token)
    if (sampled === undefined && isGood && this.#probed.stepMs() - call.sinceMs < slowCallMs) return
    if (sampled === undefined && outcome.kind === 'failed' && outcome.code === 'cancelled') return
    const record = sampled ?? this.#extra(call, isGood ? 'slow' : 'failed')
    if (record === undefined) return
    this.#made.delete(call.token)
    record.isAnswered ??= outcome.kind === 'completed'
    this.#end(record, isGood ? undefined : outcome.kind === 'failed' ? outcome : decodeError(outcome.body))
  }

  onUnsent(call: OwnCall, error: CardumenError): void {
    const record = error.code === 'cancelled' ? undefined : this.#extra(call, 'failed')
    if (record !== undefined) this.#end(record, error)
  }

  #onRequestSent(to: Address, request: Req): void {
    const token = this.#probed.state.callees.get(to)?.slots[request.slot]?.call?.token
    const call = token === undefined ? undefined : this.#probed.ownCall(token)
    if (call === undefined || this.#made.has(call.token) || call.binding.subject.startsWith(leftOut)) return
    const startedMs = this.#clock.now()
    const record = recordOf(call, numberOf(request), this.#sample(startedMs))
    record.startedMs = startedMs
    record.requestLamport = this.#probed.lamportTime()
    this.#made.set(call.token, this.#change(record))
  }

  #onBadAnswer(from: Address, answer: Message): void {
    const token = this.#probed.state.callees.get(from)?.slots[answer.slot]?.call?.token ?? 0
    const record = this.#made.get(token)
    if (record?.number !== numberOf(answer)) return
    record.isAnswered = true
    if (answer.kind !== 'TA') return
    // The protocol tries again under a new number, and reports no outcome for this one.
    this.#made.delete(token)
    this.#end(record, { code: 'try-again', executed: 'no' })
  }

  #onRequestArrived(from: Address, request: Req): void {
    const isRepeated = (this.#probed.state.callers.get(from)?.slots[request.slot]?.sequence ?? -1) >= request.sequence
    const subject = this.#probed.subjectOf(request) ?? '?'
    if (isRepeated || subject.startsWith(leftOut)) return
    const definition = this.#probed.definitionOf(request.port, subject.slice(subject.lastIndexOf('.') + 1))
    const beganMs = this.#clock.now()
    const record: Draft = {
      side: 'server',
      peer: from,
      number: numberOf(request),
      operation: carriedCallOf(definition, request.body) ?? subject,
      isStream: request.window > 0,
      oneIn: this.#sample(beganMs),
      beganMs,
      requestLamport: this.#probed.lamportTime(),
    }
    const lot = lotOf(request)
    this.#served.set(lot, [...(this.#served.get(lot) ?? []), this.#change(record)])
  }

  #onAnswerSent(record: Draft, lot: number): void {
    this.#change(record).endLamport = this.#probed.lamportTime()
    record.endedMs ??= this.#clock.now()
    const others = this.#served.get(lot)?.filter((each) => each !== record) ?? []
    if (others.length > 0) this.#served.set(lot, others)
    else this.#served.delete(lot)
  }

  #servedCall(caller: Address, number: CallNumber): Draft | undefined {
    const records = this.#served.size === 0 ? undefined : this.#served.get(lotOf(number))
    return records && find(records, caller, number)
  }

  #extra(call: OwnCall, why: 'failed' | 'slow'): Draft | undefined {
    const { subject, definition } = call.binding
    if (this.#period[why] >= extrasMax || subject.startsWith(leftOut)) return undefined
    if (why === 'slow' && definition.stream === true) return undefined
    this.#period[why]++
    return recordOf(call, `${call.token}-${call.tries}`, 0)
  }

  #end(record: Draft, error: CallRecord['error']): void {
    this.#change(record).endedMs = this.#clock.now()
    record.endLamport = this.#probed.lamportTime()
    if (error !== undefined) record.error = { code: error.code, executed: error.executed }
  }

  #change(record: Draft): Draft {
    this.#changed.delete(record)
    this.#changed.set(record, ++this.#changes)
    return record
  }

  /** Counts a sampled call, and thins twice as much from now on if the period's share is used up. */
  #sample(nowMs: number): number {
    const oneIn = this.#oneIn
    this.#renewPeriod(nowMs)
    if (++this.#period.sampled > this.#perSecond) {
      this.#period.sampled /= 2
      this.#thin(this.#oneIn * 2)
    }
    return oneIn
  }

  #renewPeriod(nowMs: number): void {
    const { sinceMs, sampled } = this.#period
    if (nowMs - sinceMs < periodMs) return
    const callsPerSecond = (sampled * this.#oneIn * 1_000) / (nowMs - sinceMs)
    this.#oneInBefore = this.#oneIn
    // The margin keeps a steady load from changing the bound in every period.
    this.#thin(Math.min(this.#oneIn, 2 ** Math.ceil(Math.log2((1.25 * callsPerSecond) / this.#perSecond))))
    this.#period = { sinceMs: nowMs, sampled: 0, failed: 0, slow: 0 }
  }

  #thin(oneIn: number): void {
    this.#oneIn = Math.min(Math.max(1, oneIn), lots)
    this.#bound = lots / this.#oneIn
  }

  #stop(): void {
    this.#probed.install(undefined)
    for (const records of [this.#changed, this.#made, this.#served]) records.clear()
    this.#thin(1)
  }
}

/** Multiplication by the golden ratio spreads consecutive numbers evenly (Knuth, volume 3, section 6.4). */
function lotOf({ slot, sequence }: CallNumber): number {
  return Math.imul(sequence + slot * 7_919, 0x9e37_79b1) >>> 2
}

function isRefusal(message: Message): boolean {
  return message.kind === 'TA' || (message.kind === 'AU' && message.what === 'port')
}

function numberOf({ slot, sequence }: CallNumber): string {
  return `${slot}.${sequence}`
}

function find(records: readonly Draft[], caller: Address, number: CallNumber): Draft | undefined {
  return records.find((record) => record.peer === caller && record.number === numberOf(number))
}

/** Only sampled calls are decoded a second time, so naming them costs the others nothing. */
function carriedCallOf(definition: OperationDefinition | undefined, body: Uint8Array): string | undefined {
  const nameOf = definition?.[carriedCallKey]
  return nameOf && attempt(() => nameOf(decode(body)))
}

function recordOf({ binding, body, server, sinceMs, tries }: OwnCall, number: string, oneIn: number): Draft {
  const isStream = binding.definition.stream === true
  return {
    side: 'caller',
    peer: server?.address,
    number,
    operation: carriedCallOf(binding.definition, body) ?? binding.subject,
    isStream,
    oneIn,
    beganMs: sinceMs,
    tries,
  }
}
