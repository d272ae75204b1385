/** A `Connection` over one of Node's sockets. */
import { connect, type NetConnectOpts, Socket } from 'node:net'
import { availableParallelism } from 'node:os'
import type { Duplex } from 'node:stream'
import type { Connection, ConnectionEvents, Endpoint } from '../../../platform/network.ts'
import { SteppedTimeout } from '../../../platform/stepped-timeout.ts'
import { plainView } from '../../../base/bytes.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { outsideRequests } from '../../../os/async-scope.ts'
import { hostClock } from '../../../os/host-clock.ts'
import { earlyCollection } from '../local/early-collection.ts'

/**
 * A write costs as much as several small calls. Writing before the turn ends lets the peer start early, which pays only
 * if it has another core to run on.
 */
const batchBytes = availableParallelism() > 1 ? 8_192 : 32_768
const readBytes = 65_536
/** Up to this size, data is copied out at once; a larger chunk is lent, and its receiver copies each part where it belongs. */
const ownedBytesMax = 16_384
/** Shared by all sockets: the data is processed before the read callback returns. Only Windows reads ahead into it. */
const sharedBuffer = new Uint8Array(readBytes)

/**
 * Resolves to a connected socket that is paused.
 * @throws CardumenError `unreachable`
 */
export function dialSocket(target: NetConnectOpts, endpoint: Endpoint, timeoutMs: number): Promise<Socket> {
  return new Promise((settle, fail) => {
    const socket = outsideRequests(() => connect(target))
    socket.pause()
    const abandon = (cause: unknown): void => {
      timeout.cancel()
      socket.destroy()
      fail(new CardumenError('unreachable', `No answer at ${endpoint}.`, { cause }))
    }
    const timeout = new SteppedTimeout(hostClock, timeoutMs, () => abandon(undefined))
    socket.once('error', abandon)
    socket.once('connect', () => {
      timeout.cancel()
      socket.off('error', abandon)
      settle(socket)
    })
  })
}

/**
 * The connection of a socket that a server has accepted with `pauseOnConnect`.
 *
 * Node's servers do not pass `onread` to their sockets, so the handle moves to a socket that has it. Handles are not
 * documented: a socket without one is read as a stream.
 */
export function acceptedConnection(accepted: Socket): Connection {
  const handle = Reflect.get(accepted, '_handle') as { readonly useUserBuffer?: unknown } | null | undefined
  if (typeof handle?.useUserBuffer !== 'function') return new SocketConnection(accepted)
  Reflect.set(accepted, '_handle', null)
  accepted.destroy()
  const reads = new Reads()
  const options: object = { handle, pauseOnCreate: true, onread: reads }
  return new SocketConnection(new Socket(options), reads)
}

/** The buffer that a socket reads into, instead of a new one each time. */
export class Reads {
  readonly buffer = process.platform === 'win32' ? new Uint8Array(readBytes) : sharedBuffer
  onData: ((chunk: Uint8Array, isLent: boolean) => void) | undefined

  readonly callback = (count: number): boolean => {
    if (count <= ownedBytesMax) this.onData?.(this.buffer.slice(0, count), false)
    else {
      earlyCollection.onRead(count)
      this.onData?.(this.buffer.subarray(0, count), true)
    }
    return true
  }
}

export class SocketConnection implements Connection {
  readonly batchBytes: number = batchBytes
  readonly #socket: Duplex
  readonly #reads: Reads | undefined
  #events: ConnectionEvents | undefined
  #error: unknown
  #isClosed = false

  constructor(socket: Duplex, reads?: Reads) {
    this.#socket = socket
    this.#reads = reads
    socket.on('error', (error) => {
      this.#error ??= error
    })
    socket.once('close', () => this.#onClose())
  }

  handle(events: ConnectionEvents): void {
    this.#events = events
    if (this.#isClosed) return events.onClose(this.#error)
    if (this.#reads === undefined) this.#socket.on('data', (chunk: Buffer) => events.onData(plainView(chunk)))
    else this.#reads.onData = (chunk, isLent) => events.onData(chunk, isLent)
    // With `onread`, Node starts to read a tick after `resume`, even if the socket was paused again meanwhile.
    this.#socket.on('resume', () => {
      if (this.#socket.isPaused()) this.#socket.pause()
    })
    this.#socket.on('drain', () => events.onDrain())
    this.#socket.resume()
  }

  write(chunks: readonly Uint8Array[]): boolean {
    const socket = this.#socket
    if (!socket.writable) return false
    const [first] = chunks
    if (chunks.length === 1 && first !== undefined) return socket.write(first)
    let hasRoom = true
    socket.cork()
    for (const chunk of chunks) hasRoom = socket.write(chunk)
    socket.uncork()
    return hasRoom
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength
  }

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  end(): void {
    this.#socket.end()
  }

  destroy(): void {
    this.#socket.destroy()
  }

  #onClose(): void {
    this.#isClosed = true
    this.#events?.onClose(this.#error)
  }
}
