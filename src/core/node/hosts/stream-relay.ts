/**
 * Streams of bytes that the engine carries, for members that cannot dial each other. TLS runs inside them, so the engine sees
 * only ciphertext, and TLS notices any byte that is lost or changed.
 *
 * Each direction of a stream is one row, `relay/<to>/<from>/<stream>`, under its writer's lease. Every put of that row is the
 * next piece, which the other end gets from its watch; the deletion of the row ends the stream. So an idle stream costs the
 * engine nothing, and one whose writer dies ends with its lease.
 *
 *     | 1: first piece of the dialler, 0: any other | bytes |
 */
import { randomBytes } from 'node:crypto'
import { Duplex } from 'node:stream'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { follow } from '../../../kernel/follow-prefix.ts'
import { outsideRequests } from '../../../os/async-scope.ts'
import { hostClock } from '../../../os/host-clock.ts'
import type { Change, Engine, LeaseId } from '../../../platform/engine.ts'

const relayPrefix = 'relay/'
const pieceBytesMax = 262_144
/** A watch cannot be paused, so a stream breaks if its reader falls this far behind. */
const unreadBytesMax = 16 * 1_048_576
const retryMs = 1_000
const [laterPiece, firstPiece] = [0, 1]

export class Relay {
  /** Others address this end by it. Random, so that no later member gets what was meant for this one. */
  readonly id = randomId()
  readonly #engine: Engine
  readonly #lease: LeaseId
  readonly #prefix = `${relayPrefix}${this.id}/`
  /** By the key of the row that the other end writes. */
  readonly #streams = new Map<string, RelayedStream>()
  #isClosed = false

  constructor(engine: Engine, lease: LeaseId) {
    this.#engine = engine
    this.#lease = lease
  }

  /** Resolves, to the function that closes the relay, once no piece can be missed. Call it before the id is published. */
  async listen(onStream: (stream: RelayedStream) => void): Promise<() => Promise<void>> {
    const following = await follow({ engine: this.#engine, clock: hostClock }, this.#prefix, {
      // Pieces were missed, so no stream can continue.
      onListing: () => this.#breakAll(),
      onChange: (change) => this.#onChange(change, onStream),
    })
    return () => {
      this.#isClosed = true
      this.#breakAll()
      return following.close()
    }
  }

  /** The other end learns of the stream with its first bytes. */
  dial(to: string): RelayedStream {
    return this.#open(to, randomId(), firstPiece)
  }

  #onChange(change: Change, onStream: (stream: RelayedStream) => void): void {
    if (change.kind === 'delete') return this.#streams.get(change.key)?.onEnd()
    const [from, name] = change.key.slice(this.#prefix.length).split('/')
    if (change.value[0] === firstPiece && from && name && !this.#streams.has(change.key) && !this.#isClosed)
      onStream(this.#open(from, name, laterPiece))
    this.#streams.get(change.key)?.onPiece(change.value.subarray(1))
  }

  #open(peer: string, name: string, mark: number): RelayedStream {
    const [incoming, outgoing] = [`${this.#prefix}${peer}/${name}`, `${relayPrefix}${peer}/${this.id}/${name}`]
    const stream = new RelayedStream(mark, {
      put: (value) => outsideRequests(() => this.#engine.put(outgoing, value, { lease: this.#lease })),
      remove: () => {
        this.#streams.delete(incoming)
        outsideRequests(() => this.#remove(outgoing))
      },
    })
    this.#streams.set(incoming, stream)
    return stream
  }

  /** There are no heartbeats, so only this deletion tells the other end that the stream has ended. */
  #remove(key: string): void {
    if (this.#isClosed) return
    this.#engine.delete(key).catch((error: unknown) => {
      if (!isCardumenError(error, 'closed')) setTimeout(() => this.#remove(key), retryMs).unref()
    })
  }

  #breakAll(): void {
    for (const stream of [...this.#streams.values()])
      stream.destroy(new CardumenError('unreachable', 'The link through the database was interrupted.'))
  }
}

interface OwnRow {
  put(value: Uint8Array): Promise<unknown>
  remove(): void
}

/** Has one put in flight. What is written meanwhile travels together in the next. */
export class RelayedStream extends Duplex {
  bytesRead = 0
  readonly #row: OwnRow
  #mark: number
  #hasEnded = false

  constructor(mark: number, row: OwnRow) {
    super({ allowHalfOpen: false })
    this.#mark = mark
    this.#row = row
  }

  onPiece(bytes: Uint8Array): void {
    if (this.#hasEnded) return
    this.bytesRead += bytes.length
    this.push(bytes)
    if (this.readableLength > unreadBytesMax)
      this.destroy(new CardumenError('unreachable', 'The link through the database was read too slowly.'))
  }

  onEnd(): void {
    this.#hasEnded = true
    this.push(null)
  }

  override _read(): void {}

  override _writev(chunks: readonly { readonly chunk: Buffer }[], done: (error?: Error) => void): void {
    this.#send(Buffer.concat(chunks.map(({ chunk }) => chunk))).then(() => done(), done)
  }

  /** Links read nothing after they have ended their own side, so a close does not wait for the other end. */
  override _final(done: () => void): void {
    this.onEnd()
    done()
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#row.remove()
    done(error)
  }

  async #send(bytes: Buffer): Promise<void> {
    for (let at = 0; at < bytes.length && !this.destroyed; at += pieceBytesMax) {
      await this.#row.put(Buffer.concat([Buffer.of(this.#mark), bytes.subarray(at, at + pieceBytesMax)]))
      this.#mark = laterPiece
    }
  }
}

function randomId(): string {
  return randomBytes(8).toString('hex')
}
