/**
 * One direction of a connection: data buffered at the sender, data in transit, and data held until a cut heals.
 *
 *   write -> backlog -> (window) -> wire -> the receiver's inbox -> acknowledged
 *                          `-> held while the direction is cut or the receiving machine is down
 *
 * - Segments arrive in order: each arrival event delivers the first segment in transit, whichever one it was scheduled
 *   for.
 * - A lost segment keeps its position and delays those behind it. It is retransmitted under the conditions at that
 *   moment, so losses end with their fault.
 * - A cut holds segments back until the first retransmission after it has healed.
 * - The sender gives up after 15 s without an answer.
 * - Acknowledgements are not sent one by one; they take effect immediately. Only a full window reopens after the delay
 *   of the way back, and never through a cut.
 * - There are no keep-alives, so an idle sender does not notice a broken connection.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { Fifo } from '../fifo.ts'
import type { AgendaEntry } from '../time/agenda.ts'
import { nextTryAtMs, type VirtualLink } from './virtual-network-link.ts'
import type { ProcessTimeline, VirtualProcess } from './virtual-process.ts'

/** The most bytes that can be in transit or unread by the receiving program; the rest waits at the sender. */
const windowBytes = 262_144
/** How long a sender continues without an answer. */
const giveUpMs = 15_000

/** Data in transit for longer than this is rescheduled when its link gains bandwidth. */
const lateMs = 500

interface Arrival {
  atMs: number
  readonly deliver: () => void
  cancel: () => void
}

/** A segment of bytes, the sender's orderly end, or a reset after which the rest of the stream is lost. */
export type FlowItem = Uint8Array | 'end' | 'reset'

export type NetworkEvent = 'connected' | 'refused' | 'closed' | 'broken' | 'reset' | 'lost' | 'held' | 'given-up'

/** @param name - the member at which the event happened. */
export type NetworkEventHook = (event: NetworkEvent, detail: { readonly peer: string }, name: string) => void

/** A lost segment, which keeps its position among the segments in transit. */
class LostSegment {
  readonly segment: FlowItem
  readonly firstSentMs: number
  /** Whether a retransmission has arrived. */
  hasArrived = false

  constructor(segment: FlowItem, firstSentMs: number) {
    this.segment = segment
    this.firstSentMs = firstSentMs
  }
}

/** What a flow sees of the network that it crosses. */
export interface FlowNetwork {
  readonly timeline: ProcessTimeline
  readonly onEvent: NetworkEventHook | undefined
  readonly late: Set<Flow>
  readonly stalled: Set<Flow>
  isSilent(process: VirtualProcess): boolean
  link(from: string, to: string): VirtualLink
}

/** The connection at either end of a flow. */
interface FlowEnd {
  readonly process: VirtualProcess
  readonly isClosed: boolean
  readonly onReset: () => void
  onEmptied(): void
  receive(segment: FlowItem): void
  fail(error: CardumenError): void
}

export class Flow {
  readonly #network: FlowNetwork
  readonly #source: FlowEnd
  readonly #target: FlowEnd
  readonly #link: VirtualLink
  readonly #back: VirtualLink
  readonly #backlog = new Fifo<FlowItem>()
  readonly #wire = new Fifo<FlowItem | LostSegment>()
  /** The number of segments that arrived but wait for a lost one before them. */
  #arrived = 0
  readonly #held = new Fifo<FlowItem>()
  #backlogBytes = 0
  #unackedBytes = 0
  /** Bytes that the receiver has read, but whose acknowledgement a cut is blocking. */
  #unheardBytes = 0
  #lastArrivalMs = 0
  readonly #late = new Set<Arrival>()
  #isPumpDue = false
  #isDropped = false
  #silentSinceMs = 0
  #giveUp: AgendaEntry | undefined
  #retransmission: AgendaEntry | undefined

  constructor(network: FlowNetwork, source: FlowEnd, target: FlowEnd) {
    this.#network = network
    this.#source = source
    this.#target = target
    this.#link = network.link(source.process.name, target.process.name)
    this.#back = network.link(target.process.name, source.process.name)
  }

  /** The number of bytes buffered in the sending process. */
  get backlogBytes(): number {
    return this.#backlogBytes
  }

  /** Whether nothing is buffered in the sending process. */
  get isEmpty(): boolean {
    return this.#backlog.size === 0
  }

  push(segment: FlowItem): void {
    if (this.isEmpty && this.#fits(segment)) return this.#transmit(segment)
    this.#backlog.push(segment)
    this.#backlogBytes += sizeOf(segment)
  }

  /** Called when the receiving program has read this many bytes. */
  onRead(sizeBytes: number): void {
    if (!this.#back.isCut) return this.#acknowledge(sizeBytes)
    this.#unheardBytes += sizeBytes
    this.#startGiveUp()
  }

  /** The receiving machine answers that the connection does not exist. */
  refuse(): void {
    if (this.#back.isCut) return this.#startGiveUp()
    const atMs = this.#network.timeline.nowMs + this.#back.drawDelayMs()
    this.#source.process.post(atMs, this.#source.onReset)
  }

  /** Called when the receiving machine went down silently. */
  onSilence(): void {
    if (this.#unackedBytes > 0) this.#startGiveUp()
  }

  /** Drops everything buffered in the sending process. */
  dropBacklog(): void {
    this.#backlog.clear()
    this.#backlogBytes = 0
  }

  /** Stops sending. Data in transit still arrives, unless `isWireLost` is true. */
  drop(isWireLost: boolean): void {
    this.#isDropped = true
    this.dropBacklog()
    this.#held.clear()
    if (isWireLost) this.#wire.clear()
    this.#endSilence()
    if (this.#retransmission !== undefined) this.#network.timeline.cancel(this.#retransmission)
    this.#retransmission = undefined
  }

  /** Tells the receiver that the connection no longer exists. This is not retransmitted if a cut blocks it. */
  sendReset(): void {
    if (this.#link.isCut) return
    const atMs = this.#network.timeline.nowMs + this.#link.drawDelayMs()
    this.#target.process.post(atMs, this.#target.onReset)
  }

  /** Schedules a retransmission after the network changed or the receiving machine restarted. */
  retry(): void {
    if (this.#retransmission !== undefined || this.#isBlocked) return
    const atMs = nextTryAtMs(this.#silentSinceMs, this.#network.timeline.nowMs)
    this.#retransmission = this.#network.timeline.enter(atMs, this.#onRetransmission)
  }

  get #isBlocked(): boolean {
    return this.#link.isCut || this.#network.isSilent(this.#target.process)
  }

  #fits(segment: FlowItem): boolean {
    return this.#unackedBytes === 0 || this.#unackedBytes + sizeOf(segment) <= windowBytes
  }

  #transmit(segment: FlowItem): void {
    if (this.#isDropped) return
    this.#unackedBytes += sizeOf(segment)
    if (this.#held.size > 0 || this.#isBlocked) this.#hold(segment)
    else this.#send(segment)
  }

  #send(segment: FlowItem): void {
    if (this.#isDropped) return
    const { timeline } = this.#network
    if (!this.#target.process.isAlive) return this.refuse()
    if (typeof segment !== 'string' && this.#link.drawsBreak()) return this.#break()
    const arrivesMs = this.#link.send(sizeOf(segment), timeline.nowMs)
    if (arrivesMs === undefined) return this.#lose(segment)
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, arrivesMs)
    this.#wire.push(segment)
    this.#enterArrival(this.#lastArrivalMs, this.#deliver)
  }

  #lose(segment: FlowItem): void {
    this.#note('lost')
    const lost = new LostSegment(segment, this.#network.timeline.nowMs)
    this.#wire.push(lost)
    this.#sendAgainLater(lost)
  }

  #sendAgainLater(lost: LostSegment): void {
    const { timeline } = this.#network
    const nextMs = Math.min(nextTryAtMs(lost.firstSentMs, timeline.nowMs), lost.firstSentMs + giveUpMs)
    timeline.enter(nextMs, () => this.#sendAgain(lost))
  }

  #sendAgain(lost: LostSegment): void {
    const { nowMs } = this.#network.timeline
    if (this.#isDropped) return
    if (nowMs >= lost.firstSentMs + giveUpMs) return this.#endUnanswered()
    if (this.#isBlocked) return this.#sendAgainLater(lost)
    if (!this.#target.process.isAlive) return this.refuse()
    const arrivesMs = this.#link.send(sizeOf(lost.segment), nowMs)
    if (arrivesMs !== undefined) return this.#enterArrival(arrivesMs, () => this.#deliverLost(lost))
    this.#note('lost')
    this.#sendAgainLater(lost)
  }

  /** Schedules an arrival. A late one is tracked, because it can be moved forward if the link gains bandwidth. */
  #enterArrival(atMs: number, deliver: () => void): void {
    if (this.#back.isCut) this.#startGiveUp()
    if (atMs - this.#network.timeline.nowMs < lateMs) return this.#target.process.post(atMs, deliver)
    const arrival: Arrival = { atMs, deliver, cancel: () => undefined }
    this.#late.add(arrival)
    this.#network.late.add(this)
    this.#schedule(arrival)
  }

  #schedule(arrival: Arrival): void {
    arrival.cancel = this.#target.process.at(arrival.atMs, () => {
      this.#late.delete(arrival)
      if (this.#late.size === 0) this.#network.late.delete(this)
      arrival.deliver()
    })
  }

  /**
   * Moves late arrivals forward after the link gained bandwidth; `share` is the fraction of the remaining time that
   * they still need.
   */
  hasten(link: VirtualLink, share: number): void {
    if (!this.#target.process.isAlive) this.#network.late.delete(this)
    if (link !== this.#link || share >= 1) return
    const { nowMs } = this.#network.timeline
    this.#lastArrivalMs = nowMs
    for (const arrival of this.#late) {
      if (arrival.atMs <= nowMs) continue
      arrival.cancel()
      arrival.atMs = nowMs + (arrival.atMs - nowMs) * share
      this.#lastArrivalMs = Math.max(this.#lastArrivalMs, arrival.atMs)
      this.#schedule(arrival)
    }
  }

  readonly #deliver = (): void => {
    this.#arrived++
    this.#passOn()
  }

  #deliverLost(lost: LostSegment): void {
    lost.hasArrived = true
    this.#deliver()
  }

  /** Delivers one segment per event, as a real network does. */
  readonly #passOn = (): void => {
    const first = this.#wire.first
    if (first === undefined || this.#arrived === 0) return
    const isLost = first instanceof LostSegment
    if (isLost && !first.hasArrived) return
    this.#wire.shift()
    this.#arrived--
    if (this.#arrived > 0) this.#target.process.post(this.#network.timeline.nowMs, this.#passOn)
    this.#target.receive(isLost ? first.segment : first)
  }

  #break(): void {
    this.#note('broken')
    this.#source.fail(new CardumenError('unreachable', `The connection to ${this.#link.to} broke.`))
  }

  #hold(segment: FlowItem): void {
    this.#held.push(segment)
    this.#note('held')
    this.#startGiveUp()
  }

  #startGiveUp(): void {
    if (this.#isDropped || this.#network.stalled.has(this)) return
    this.#network.stalled.add(this)
    this.#silentSinceMs = this.#network.timeline.nowMs
    this.#giveUp = this.#network.timeline.enter(this.#silentSinceMs + giveUpMs, this.#onGiveUp)
  }

  #endSilence(): void {
    this.#network.stalled.delete(this)
    if (this.#giveUp !== undefined) this.#network.timeline.cancel(this.#giveUp)
    this.#giveUp = undefined
  }

  readonly #onGiveUp = (): void => {
    this.#giveUp = undefined
    // If a retransmission is already scheduled, the way is open again and its result decides.
    if (this.#retransmission === undefined || !this.#source.process.isAlive) this.#endUnanswered()
  }

  #endUnanswered(): void {
    if (!this.#source.process.isAlive) this.drop(false)
    else this.#source.process.post(this.#network.timeline.nowMs, () => this.#abandon())
  }

  #abandon(): void {
    this.#note('given-up')
    this.drop(false)
    this.#source.fail(new CardumenError('unreachable', `${this.#link.to} stopped answering.`))
  }

  readonly #onRetransmission = (): void => {
    this.#retransmission = undefined
    if (this.#isBlocked || this.#back.isCut) {
      if (this.#giveUp === undefined) return this.#abandon()
      if (this.#isBlocked) return
    } else {
      this.#endSilence()
      this.#acknowledge(this.#unheardBytes)
      this.#unheardBytes = 0
    }
    if (!this.#target.process.isAlive || this.#target.isClosed) return this.refuse()
    for (let count = this.#held.size; count > 0; count--) {
      const segment = this.#held.shift()
      if (segment !== undefined) this.#send(segment)
    }
  }

  #acknowledge(sizeBytes: number): void {
    this.#unackedBytes -= sizeBytes
    if (this.isEmpty || this.#isPumpDue) return
    this.#isPumpDue = true
    this.#source.process.post(this.#network.timeline.nowMs + this.#back.drawDelayMs(), this.#pump)
  }

  readonly #pump = (): void => {
    this.#isPumpDue = false
    if (this.isEmpty) return
    for (;;) {
      const next = this.#backlog.first
      if (next === undefined || !this.#fits(next)) break
      this.#backlog.shift()
      this.#backlogBytes -= sizeOf(next)
      this.#transmit(next)
    }
    if (this.isEmpty) this.#source.onEmptied()
  }

  #note(event: NetworkEvent): void {
    this.#network.onEvent?.(event, { peer: this.#link.to }, this.#link.from)
  }
}

function sizeOf(segment: FlowItem): number {
  return typeof segment === 'string' ? 0 : segment.length
}
