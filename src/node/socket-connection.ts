/** A `Connection` over one of Node's sockets. */
import { connect, type NetConnectOpts, type Socket } from 'node:net'
import type { Connection, ConnectionEvents, Endpoint } from '../platform/network.ts'
import { Patience } from '../platform/patience.ts'
import { CardumenError } from '../base/cardumen-error.ts'
import { outsideRequests } from '../workers/async-scope.ts'
import { hostClock } from '../workers/clock.ts'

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
      patience.cancel()
      socket.destroy()
      fail(new CardumenError('unreachable', `No answer at ${endpoint}.`, { cause }))
    }
    const patience = new Patience(hostClock, timeoutMs, () => abandon(undefined))
    socket.once('error', abandon)
    socket.once('connect', () => {
      patience.cancel()
      socket.off('error', abandon)
      settle(socket)
    })
  })
}

/** The buffer that a dialled socket reads into, instead of a new one each time. Node supports this only for clients. */
export class Reads {
  readonly buffer = process.platform === 'win32' ? new Uint8Array(readBytes) : sharedBuffer
  onData: ((chunk: Uint8Array, isLent: boolean) => void) | undefined

  readonly callback = (count: number): boolean => {
    if (count <= ownedBytesMax) this.onData?.(this.buffer.slice(0, count), false)
    else this.onData?.(this.buffer.subarray(0, count), true)
    return true
  }
}

export class SocketConnection implements Connection {
  readonly #socket: Socket
  readonly #reads: Reads | undefined
  #events: ConnectionEvents | undefined
  #error: unknown
  #isClosed = false

  constructor(socket: Socket, reads?: Reads) {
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
    if (this.#reads === undefined) this.#socket.on('data', (chunk: Buffer) => events.onData(chunk))
    else this.#reads.onData = (chunk, isLent) => events.onData(chunk, isLent)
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
