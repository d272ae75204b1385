/**
 * Handles a connection from its first byte until it becomes a link or is refused.
 *
 * Runs the handshake (`handshake.ts`) as dialler or acceptor, within a time limit and a maximum frame size. It owns the
 * connection and its frame reader throughout, also after the handshake, when it passes events on to the link. If one
 * read brings many small messages, it delivers them over several turns, so that a peer that sends without pause does
 * not block other links.
 */
import type { Cancel, Clock } from '../../platform/clock.ts'
import type { Crypto, Signer } from '../../platform/crypto.ts'
import type { Certification, Connection, Endpoint } from '../../platform/network.ts'
import { SteppedTimeout } from '../../platform/stepped-timeout.ts'
import { equalBytes } from '../../base/bytes.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import type { Address } from '../../base/identifiers.ts'
import type { LamportClock } from '../../base/lamport-time.ts'
import { frameLengthMax, frameLengthMin, linkKind } from '../../base/frames/frame.ts'
import { FrameReader, type FrameSink } from '../../base/frames/frame-reader.ts'
import { FrameWriter } from '../../base/frames/frame-writer.ts'
import {
  decodeHello,
  decodeRefusal,
  encodeHello,
  encodeRefusal,
  handshakeBytesMax,
  handshakeTimeoutMs,
  type Hello,
  isProof,
  nonceBytes,
  proofMessage,
  protocolVersions,
  refusalOf,
  type Role,
  type Versions,
} from './handshake.ts'
import { closingMsMax, type Link } from './link.ts'

/** Pause between two turns of a throttled peer, and the number of its messages in each. */
const throttledRestMs = 20
const throttledMessages = 8
const nothing = new Uint8Array(0)

export interface PeerRecord {
  readonly address: Address
  readonly endpoints: readonly Endpoint[]
  readonly publicKey: Uint8Array
  readonly leaseId?: string | undefined
}

export interface OpeningContext {
  readonly systemId: string
  readonly self: Address
  readonly signer: Signer
  readonly clock: Clock
  readonly crypto: Crypto
  readonly lamport: LamportClock
  /** Default: those of this release. */
  readonly versions?: Versions
  identify(address: Address): Promise<PeerRecord | undefined>
}

export interface OpeningEvents {
  /**
   * How many messages of the link may be delivered in one turn while other links wait; undefined if there are no
   * others.
   */
  messagesPerTurn(link: Link): number | undefined
  /** Whether to read the link slowly, with a pause after each turn. */
  isThrottled(link: Link): boolean
  /** The peer has proved its identity. Returns the link that takes over the connection. */
  onProven(peer: PeerRecord, connection: Connection): Link
  /**
   * Called once, unless `onProven` was: `handshake-refused`, `frame-refused`, or `unreachable` if the connection broke
   * or took too long.
   */
  onFailed(error: CardumenError): void
  /** Called after `onFailed`, when the connection has closed. */
  onEnded(): void
}

/**
 * Time that one link's messages may take in a turn while others wait. Expensive messages use it up before the message
 * limit.
 */
const deliveringMsMax = 0.25
/**
 * Size of the pieces in which a chunk is read. It grows while no message ends in a piece, because large messages cost
 * little per byte.
 */
const pieceBytesMin = 256
const pieceBytesMax = 16_384

/** Write buffer for a HELLO and a PROOF, or a REFUSAL: an unauthenticated peer must not cost more memory than that. */
const handshakeSlabBytes = 1_024

type Phase = 'encrypting' | 'hello' | 'identifying' | 'proof' | 'proven' | 'failed'

export class Opening implements FrameSink {
  readonly #connection: Connection
  readonly #role: Role
  readonly #context: OpeningContext
  readonly #events: OpeningEvents
  readonly #reader: FrameReader
  readonly #writer = new FrameWriter(handshakeSlabBytes)
  readonly #versions: Versions
  readonly #nonce: Uint8Array
  readonly #cancelTimeout: Cancel
  /** Only with TLS, which adds several turns to the handshake. */
  readonly #timeout: SteppedTimeout | undefined
  #cancelEnding: Cancel = () => {}
  #record: PeerRecord | undefined
  #ours: Hello | undefined
  #theirs: Hello | undefined
  #certified: Extract<Certification, { kind: 'certified' }> | undefined
  #phase: Phase
  #link: Link | undefined
  /**
   * Data that was read but must wait for a later turn: the rest of a chunk, and whatever arrived before reading was
   * paused.
   */
  readonly #held: Uint8Array[] = []

  /** @param record - of the dialled peer; undefined for the acceptor. */
  constructor(connection: Connection, record: PeerRecord | undefined, context: OpeningContext, events: OpeningEvents) {
    this.#connection = connection
    this.#role = record === undefined ? 'acceptor' : 'dialler'
    this.#record = record
    this.#context = context
    this.#events = events
    this.#versions = context.versions ?? protocolVersions
    this.#phase = connection.isEncrypted === true ? 'encrypting' : 'hello'
    this.#reader = new FrameReader(this)
    this.#reader.lengthMax = frameLengthMin + handshakeBytesMax
    this.#nonce = context.crypto.randomBytes(nonceBytes)
    const onTimeout = (): void => this.#onTimeout()
    if (connection.isEncrypted === true) {
      this.#timeout = new SteppedTimeout(context.clock, handshakeTimeoutMs, onTimeout)
      this.#cancelTimeout = () => this.#timeout?.cancel()
    } else this.#cancelTimeout = context.clock.after(handshakeTimeoutMs, onTimeout, { background: true })
    connection.handle({
      onEncrypted: (peer) => this.#onEncrypted(peer),
      onData: (chunk, isLent) => this.#onData(chunk, isLent),
      onDrain: () => this.#link?.onDrain(),
      onClose: (error) => this.#onClose(error),
    })
    if (record !== undefined && connection.isEncrypted !== true) this.#sendHello(record.address)
  }

  /**
   * True while the engine looks up the peer. Such an opening must not be evicted, or the number of pending look-ups
   * would be unbounded.
   */
  get isIdentifying(): boolean {
    return this.#phase === 'identifying'
  }

  /** The member that is expected to prove its identity, once it is known. */
  get record(): PeerRecord | undefined {
    return this.#record
  }

  /** Gives up this handshake to make room for another. A genuine peer finishes within milliseconds, or dials again. */
  evict(): void {
    this.#fail(new CardumenError('handshake-refused', 'Too many handshakes were in progress, and this was the oldest.'))
    this.#connection.destroy()
  }

  /** Closes the connection. Calls `onFailed` if the handshake was still in progress. */
  destroy(): void {
    this.#fail(new CardumenError('closed', 'The links were closed.'))
    this.#connection.destroy()
  }

  onFrame(
    kind: number,
    flags: number,
    _lamport: number,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): string | undefined {
    if (flags !== 0 || end - start > handshakeBytesMax) return 'an oversized handshake'
    const payload = bytes.slice(start, end)
    if (kind === linkKind.refusal) return this.#onRefusal(payload)
    if (kind === linkKind.hello && this.#phase === 'hello') return this.#onHello(payload)
    if (kind === linkKind.proof && this.#phase === 'proof') return this.#onProof(payload)
    return `a frame of the kind ${kind} in the handshake`
  }

  onCell(): string {
    return 'a cell in the handshake'
  }

  onCellPart(): string {
    return 'a cell in the handshake'
  }

  #onEncrypted(peer: Certification): void {
    if (this.#phase !== 'encrypting') return
    if (peer.kind === 'refused') return this.#refuse('handshake-refused', peer.reason)
    this.#certified = peer
    this.#timeout?.renew()
    this.#phase = 'hello'
    if (this.#record !== undefined) this.#sendHello(this.#record.address)
  }

  #onData(chunk: Uint8Array, isLent: boolean | undefined): void {
    if (this.#held.length > 0) this.#held.push(isLent === true ? chunk.slice() : chunk)
    else this.#takeTurn(chunk, isLent)
  }

  #takeTurn(chunk: Uint8Array, isLent: boolean | undefined): void {
    const link = this.#link
    if (link === undefined) return this.#read(chunk, isLent)
    const restMs = this.#events.isThrottled(link) ? throttledRestMs : 0
    if (restMs === 0 && chunk.length <= pieceBytesMin) return this.#read(chunk, isLent)
    const messagesMax = this.#events.messagesPerTurn(link) ?? (restMs > 0 ? throttledMessages : undefined)
    if (messagesMax === undefined) return this.#read(chunk, isLent)
    const { clock } = this.#context
    const until = clock.now() + deliveringMsMax
    let before = link.receivedMessages
    const enough = before + messagesMax
    let pieceBytes = pieceBytesMin
    for (let at = 0; at < chunk.length;) {
      if (link.receivedMessages >= enough || clock.now() > until) return this.#hold(chunk.subarray(at), isLent, restMs)
      this.#read(chunk.subarray(at, at + pieceBytes), isLent)
      at += pieceBytes
      pieceBytes = link.receivedMessages > before ? pieceBytesMin : Math.min(pieceBytesMax, pieceBytes * 4)
      before = link.receivedMessages
    }
    if (restMs > 0 && chunk.length > 0) this.#hold(nothing, false, restMs)
  }

  #hold(rest: Uint8Array, isLent: boolean | undefined, restMs: number): void {
    this.#held.unshift(isLent === true ? rest.slice() : rest)
    this.#connection.pause()
    if (restMs === 0) this.#context.clock.soon(() => this.#goOn())
    else this.#context.clock.after(restMs, () => this.#goOn(), { background: true })
  }

  #goOn(): void {
    const chunk = this.#held.shift()
    if (chunk === undefined) return
    const waiting = this.#held.length
    this.#takeTurn(chunk, false)
    if (this.#held.length > waiting) return
    if (waiting > 0) this.#context.clock.soon(() => this.#goOn())
    else this.#connection.resume()
  }

  #read(chunk: Uint8Array, isLent: boolean | undefined): void {
    if (this.#phase === 'failed') return
    if (this.#link !== undefined) this.#link.readBytes += chunk.length
    const refusal = this.#reader.push(chunk, isLent)
    if (refusal === undefined) return
    if (this.#link !== undefined) this.#link.refuse(refusal)
    else this.#refuse('frame-refused', refusal)
  }

  #onHello(payload: Uint8Array): string | undefined {
    const hello = decodeHello(payload, this.#versions)
    if (hello === undefined) return 'something other than a HELLO'
    this.#theirs = hello
    const refusal = refusalOf(hello, {
      versions: this.#versions,
      systemId: this.#context.systemId,
      self: this.#context.self,
      peer: this.#record?.address,
    })
    if (refusal !== undefined) this.#refuse('handshake-refused', refusal)
    else if (this.#record !== undefined) this.#onIdentified(this.#record)
    else void this.#identify(hello)
    return undefined
  }

  /** The acceptor looks up the dialler, which sends nothing until it gets an answer. */
  async #identify(hello: Hello): Promise<void> {
    this.#phase = 'identifying'
    try {
      const record = await this.#context.identify(hello.from)
      if (this.#phase !== 'identifying') return
      if (record === undefined) return this.#refuse('handshake-refused', `${hello.from} is not a member`)
      this.#onIdentified(record)
    } catch (cause) {
      if (this.#phase !== 'identifying') return
      this.#refuse('unreachable', 'the dialled member could not look up the dialler', cause)
    }
  }

  #onIdentified(record: PeerRecord): void {
    const theirs = this.#theirs
    if (theirs === undefined) return
    if (!equalBytes(theirs.publicKey, record.publicKey))
      return this.#refuse('handshake-refused', `${record.address} has a different key`)
    if (this.#certified !== undefined && !equalBytes(this.#certified.publicKey, record.publicKey))
      return this.#refuse('handshake-refused', `the certificate does not contain the key of ${record.address}`)
    this.#record = record
    this.#phase = 'proof'
    if (this.#role === 'dialler') return
    this.#sendHello(record.address)
    this.#sendProof(theirs)
  }

  #onProof(signature: Uint8Array): string | undefined {
    const [theirs, ours, record] = [this.#theirs, this.#ours, this.#record]
    if (theirs === undefined || ours === undefined || record === undefined || !isProof(signature))
      return 'something other than a PROOF'
    const isDialler = this.#role === 'dialler'
    const message = this.#proofMessage(isDialler ? 'acceptor' : 'dialler', ours, theirs)
    if (!this.#context.crypto.verify(record.publicKey, message, signature)) {
      this.#refuse('handshake-refused', `${record.address} could not prove its key`)
      return undefined
    }
    if (isDialler) this.#sendProof(theirs)
    this.#phase = 'proven'
    this.#cancelTimeout()
    const link = this.#events.onProven(record, this.#connection)
    this.#link = link
    this.#reader.sink = link
    this.#reader.lengthMax = frameLengthMax
    return undefined
  }

  #onRefusal(payload: Uint8Array): undefined {
    const { code, reason } = decodeRefusal(payload)
    const of = this.#record?.address ?? 'The peer'
    this.#fail(
      new CardumenError(code === 'unreachable' ? code : 'handshake-refused', `${of} refused the link: ${reason}.`),
    )
    this.#endConnection()
  }

  #refuse(code: 'handshake-refused' | 'frame-refused' | 'unreachable', reason: string, cause?: unknown): void {
    this.#fail(new CardumenError(code, `The link was refused: ${reason}.`, { cause }))
    this.#write(linkKind.refusal, encodeRefusal(code, reason))
    // Close at once on a peer that does not speak the protocol. Any other peer gets the reason, whatever it still
    // sends.
    if (code === 'frame-refused' && this.#role === 'acceptor') this.#connection.destroy()
    else this.#endConnection()
  }

  #onTimeout(): void {
    const code = this.#role === 'dialler' ? 'unreachable' : 'handshake-refused'
    this.#fail(new CardumenError(code, `The handshake took longer than ${handshakeTimeoutMs} ms.`))
    this.#connection.destroy()
  }

  #onClose(cause: unknown): void {
    this.#cancelTimeout()
    for (const chunk of this.#held.splice(0)) this.#read(chunk, false)
    if (this.#link !== undefined) return this.#link.onClose(cause)
    // A peer that sent nothing has only checked that it can connect.
    if (this.#phase === 'encrypting' && this.#role === 'acceptor' && this.#connection.arrivedBytes !== 0)
      this.#fail(new CardumenError('handshake-refused', 'The peer did not complete the TLS handshake.', { cause }))
    else this.#fail(new CardumenError('unreachable', 'The connection broke during the handshake.', { cause }))
    this.#cancelEnding()
    this.#events.onEnded()
  }

  #fail(error: CardumenError): void {
    if (this.#phase === 'proven' || this.#phase === 'failed') return
    this.#phase = 'failed'
    this.#cancelTimeout()
    this.#events.onFailed(error)
  }

  #sendHello(to: Address): void {
    const { systemId, self, signer } = this.#context
    this.#ours = { versions: this.#versions, systemId, from: self, to, publicKey: signer.publicKey, nonce: this.#nonce }
    this.#write(linkKind.hello, encodeHello(this.#ours))
  }

  #sendProof(theirs: Hello): void {
    if (this.#ours === undefined) return
    this.#write(linkKind.proof, this.#context.signer.sign(this.#proofMessage(this.#role, this.#ours, theirs)))
  }

  #proofMessage(signer: Role, ours: Hello, theirs: Hello): Uint8Array {
    const [diallers, acceptors] = this.#role === 'dialler' ? [ours, theirs] : [theirs, ours]
    return proofMessage(signer, diallers, acceptors, this.#certified?.binding)
  }

  #write(kind: number, payload: Uint8Array): void {
    this.#writer.append(kind, this.#context.lamport.tick(), payload, payload.length, undefined)
    this.#connection.write(this.#writer.take())
  }

  #endConnection(): void {
    this.#connection.end()
    this.#cancelEnding = this.#context.clock.after(closingMsMax, () => this.#connection.destroy(), { background: true })
  }
}
