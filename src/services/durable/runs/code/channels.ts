/**
 * Carries messages between runners: each once and in order, for as long as both are alive.
 *
 * The messages for one runner leave in numbered packets, by a call. If that fails, as between members that cannot dial
 * each other, packets go through the engine until a call succeeds again. The receiver drops what it has had before.
 *
 *     durable/packet/RECEIVER/SENDER/NUMBER    a `Packet`, under the lease of its receiver, which deletes it
 */
import { reportAs } from '../../../../base/background-errors.ts'
import type { Address } from '../../../../base/identifiers.ts'
import { anyOutage } from '../../../../base/temporary-errors.ts'
import { attempt } from '../../../../base/thrown.ts'
import { follow, type Following } from '../../../../kernel/follow.ts'
import type { Member } from '../../../../kernel/member.ts'
import type { Retry } from '../../../../store/retry.ts'
import { decodeRow, encodeRow, type Row } from '../../../../store/rows.ts'
import type { Announcement, Packet, ToOwner, ToWorker } from '../state/interface.ts'
import type { KnownRunner, Runners } from './runners.ts'

const callOptions = { timeoutMs: 500 }
const probeEveryMs = 1_000
/** A silent runner counts as alive for this long after its last packet. */
const trustedMs = 5_000
/** A packet must fit into a row. It takes no further message once it lists this many jobs. */
const packetJobsMax = 128

type Message = Packet['messages'][number]
/** Returns false for an announcement that is of no use now. */
type OnMessage = (message: ToOwner, from: Address) => boolean

interface Peer {
  readonly unsent: Message[]
  /** The packets that have overtaken an earlier one, by their numbers. */
  readonly early: Map<number, readonly Message[]>
  sentCount: number
  receivedCount: number
  isSending: boolean
  heardAtMs?: number
  isPinged?: boolean
  /** Set while calls fail. */
  probesAtMs: number | undefined
}

export class Channels {
  /** By id, the queues that this member owns. */
  readonly #owners = new Map<string, OnMessage>()
  worker: ((message: ToWorker, from: Address) => void) | undefined
  readonly #member: Member
  readonly #runners: Runners
  readonly #retry: Retry
  readonly #peers = new Map<Address, Peer>()
  #following: Following | undefined

  constructor(member: Member, runners: Runners, retry: Retry) {
    this.#member = member
    this.#runners = runners
    this.#retry = retry
    member.left.add(({ address }) => this.#peers.delete(address))
  }

  /** May be called again after it has failed. */
  async start(): Promise<void> {
    const onRow = (row: Row): void => {
      const packet = attempt(() => decodeRow(row) as Packet)
      if (packet !== undefined) this.onPacket(packet)
      this.#retry(() => this.#member.engine.delete(row.key)).catch(reportAs(this.#member, 'remove a received packet'))
    }
    this.#following ??= await follow(this.#member, prefixOf(this.#member.address), {
      onListing: (entries) => entries.forEach(onRow),
      onChange: (change) => void (change.kind === 'put' && onRow(change)),
    })
  }

  async close(): Promise<void> {
    await this.#following?.close()
  }

  /** Receives the messages for the owner of a queue, until the returned function is called. */
  own(queue: string, onMessage: OnMessage): () => void {
    this.#owners.set(queue, onMessage)
    return () => void (this.#owners.get(queue) === onMessage && this.#owners.delete(queue))
  }

  send(to: Address, message: Message): void {
    const peer = this.#peerOf(to)
    peer.unsent.push(message)
    if (!peer.isSending) this.#sendAll(to, peer).catch(reportAs(this.#member, 'send to a worker'))
  }

  /** A runner whose link is silent may be dead, or only out of reach. It is asked through the engine. */
  isResponsive(address: Address): boolean {
    if (!this.#member.isSilent(address)) return true
    const peer = this.#peerOf(address)
    if (this.#member.clock.now() - (peer.heardAtMs ?? -Infinity) < trustedMs) return true
    if (peer.isPinged !== true) this.send(address, { to: 'channel', kind: 'ping' })
    peer.isPinged = true
    return false
  }

  onPacket({ from, number, messages }: Packet): void {
    const peer = this.#peerOf(from)
    if (this.#member.isSilent(from)) peer.heardAtMs = this.#member.clock.now()
    peer.isPinged = false
    if (number >= peer.receivedCount) peer.early.set(number, messages)
    for (let next = peer.early.get(peer.receivedCount); next !== undefined; next = peer.early.get(peer.receivedCount)) {
      peer.early.delete(peer.receivedCount++)
      for (const message of next) this.#deliver(message, from)
    }
  }

  onAnnounced(message: Announcement): boolean {
    return this.#owners.get(message.queue)?.(message, message.from) === true
  }

  #deliver(message: Message, from: Address): void {
    if (message.to === 'owner') this.#owners.get(message.queue)?.(message, from)
    else if (message.to === 'worker') this.worker?.(message, from)
    else if (message.kind === 'ping') this.send(from, { to: 'channel', kind: 'pong' })
  }

  #peerOf(address: Address): Peer {
    let peer = this.#peers.get(address)
    if (peer === undefined) {
      peer = { unsent: [], early: new Map(), sentCount: 0, receivedCount: 0, isSending: false, probesAtMs: undefined }
      this.#peers.set(address, peer)
    }
    return peer
  }

  /** Rejects only if one of the two members has ended. */
  async #sendAll(to: Address, peer: Peer): Promise<void> {
    const from = this.#member.address
    peer.isSending = true
    while (peer.unsent.length > 0) {
      const runner = await this.#retry(() => this.#runners.find(to))
      if (runner === undefined) return void this.#peers.delete(to)
      const packet = { from, number: peer.sentCount++, messages: takePacket(peer.unsent) }
      if (to === from) this.onPacket(packet)
      else await this.#transmit(runner, peer, packet)
    }
    peer.isSending = false
  }

  async #transmit({ address, client, lease }: KnownRunner, peer: Peer, packet: Packet): Promise<void> {
    const { clock, engine } = this.#member
    const call = (): Promise<boolean | undefined> =>
      client.tell(packet, callOptions).catch(reportAs(engine, 'call a worker', anyOutage))
    if (peer.probesAtMs === undefined && (await call()) === true) return
    peer.probesAtMs ??= clock.now() + probeEveryMs
    if (peer.probesAtMs <= clock.now()) {
      peer.probesAtMs = clock.now() + probeEveryMs
      void call().then((isTold) => isTold === true && (peer.probesAtMs = undefined))
    }
    // The receiver can read the rows of the jobs itself.
    const value = encodeRow({ ...packet, messages: packet.messages.map((each) => ({ ...each, rows: undefined })) })
    const key = `${prefixOf(address)}${packet.from}/${packet.number}`
    await this.#retry(() => engine.put(key, value, lease === undefined ? {} : { lease }))
  }
}

function prefixOf(receiver: Address): string {
  return `durable/packet/${receiver}/`
}

function takePacket(unsent: Message[]): Message[] {
  let jobs = 0
  const last = unsent.findIndex((each) => (jobs += 'jobs' in each ? each.jobs.length : 1) >= packetJobsMax)
  return unsent.splice(0, last < 0 ? unsent.length : last + 1)
}
