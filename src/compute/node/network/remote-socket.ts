/** A connection of the TCP server as a Node stream, with the methods of `net.Socket` that client libraries call. */
import process from 'node:process'
import { Duplex } from 'node:stream'
import { finished } from 'node:stream/promises'
import { checkNumber } from '../../../base/option-checks.ts'
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import { hasRights, rights } from '../../../kernel/capabilities/rights.ts'
import type { Client } from '../../../kernel/service.ts'
import { chunkBytesMax, type ConnectionService } from '../../network/interface.ts'

const nothing = new Uint8Array(0)

/** @internal */
export interface OpenConnection {
  readonly capability: Capability
  readonly client: Client<typeof ConnectionService.operations>
  readonly isHolder: boolean
}

/** The options of a `RemoteSocket`. */
export interface RemoteSocketOptions {
  /** True: writing continues after the destination has ended its side. Default false, as for `net.connect`. */
  readonly allowHalfOpen?: boolean | undefined
}

/** A TCP connection that another member makes. It emits `connect`, and its errors are CardumenErrors. */
export class RemoteSocket extends Duplex {
  readonly #open: () => Promise<OpenConnection>
  readonly #opened = Promise.withResolvers<OpenConnection>()
  readonly #stopper = new AbortController()
  readonly #callOptions = { signal: this.#stopper.signal, timeoutMs: Infinity }
  #state: 'new' | 'started' | 'handing-on' | 'handed-on' = 'new'
  #wasConnected = false
  #reading: Promise<void> | undefined
  #timer: ReturnType<typeof setTimeout> | undefined

  /** @internal */
  constructor(open: () => Promise<OpenConnection>, { allowHalfOpen = false }: RemoteSocketOptions = {}) {
    super({ allowHalfOpen, writableHighWaterMark: chunkBytesMax })
    this.#open = open
    this.#opened.promise.catch((error: Error) => this.destroy(error))
  }

  /** Starts to connect, unless it has. A function as last argument listens for `connect`; a port and a host are ignored. */
  connect(...given: readonly unknown[]): this {
    const onConnect = given.at(-1)
    if (typeof onConnect === 'function') this.once('connect', onConnect as () => void)
    if (this.#state !== 'new' || this.destroyed) return this
    this.#state = 'started'
    this.#open().then((connection) => {
      this.#wasConnected = true
      this.#opened.resolve(connection)
      process.nextTick(() => this.#onConnected(connection))
    }, this.#opened.reject)
    return this
  }

  /** Resolves when the connection is made. Others can share the connection with the capability, or a narrower one. */
  async capability(): Promise<Capability> {
    return (await this.#opened.promise).capability
  }

  /**
   * Closes this socket, but leaves the connection open for the next member that attaches to it. That member gets every
   * byte that was not read here.
   * @throws CardumenError `not-owner` if this socket only shares the connection; `option-invalid` after `setEncoding`.
   */
  async handOn(): Promise<Capability> {
    if (this.readableEncoding !== null)
      throw new CardumenError('option-invalid', 'A socket with an encoding cannot be handed on: read it as bytes.')
    this.unpipe().pause().removeAllListeners('data').removeAllListeners('readable')
    const { client, capability, isHolder } = await this.#opened.promise
    if (!isHolder)
      throw new CardumenError('not-owner', 'This socket only shares its connection, so it cannot hand it on.')
    try {
      if (this.destroyed) throw this.errored ?? closed()
      if (this.writableEnded) await finished(this, { readable: false })
      else
        await new Promise<void>((resolve, reject) =>
          this.write(nothing, (error) => (error ? reject(error) : resolve())),
        )
      this.#state = 'handing-on'
      // The first call ends the read in progress, whose bytes may be on their way here.
      await client.handOn(nothing)
      await this.#reading
      if (this.destroyed) throw this.errored ?? closed()
      const unread: Uint8Array[] = []
      while (this.readableLength > 0) unread.push(this.read() as Uint8Array)
      this.#state = 'handed-on'
      if (unread.length > 0)
        await client.handOn(Buffer.concat(unread)).catch(async (error: unknown) => {
          await client.close().catch(() => undefined)
          throw error
        })
      return capability
    } finally {
      this.destroy()
    }
  }

  /** Emits `timeout` after this long without a byte, as `net.Socket` does. 0 turns that off. */
  setTimeout(timeoutMs: number, onTimeout?: () => void): this {
    checkNumber('timeoutMs', timeoutMs, { kind: 'duration' })
    clearTimeout(this.#timer)
    const isOn = timeoutMs > 0 && !this.destroyed
    this.#timer = isOn ? setTimeout(() => this.emit('timeout'), timeoutMs).unref() : undefined
    if (onTimeout === undefined) return this
    return isOn ? this.once('timeout', onTimeout) : this.off('timeout', onTimeout)
  }

  /** Does nothing: small writes are never delayed. */
  setNoDelay(): this {
    return this
  }

  /** Does nothing: the offer's idle limit ends a connection to a peer that has vanished. */
  setKeepAlive(): this {
    return this
  }

  /** Does nothing: the socket lives as long as its member. */
  ref(): this {
    return this
  }

  /** Does nothing: `system.close()` ends the socket. */
  unref(): this {
    return this
  }

  override _read(): void {
    if (!this.#isLeaving) this.#reading = this.#fetch().catch((error: Error) => this.#onReadFailed(error))
  }

  override _writev(chunks: readonly { readonly chunk: Uint8Array }[], done: (error?: Error | null) => void): void {
    const [first] = chunks
    const bytes =
      first !== undefined && chunks.length === 1 ? first.chunk : Buffer.concat(chunks.map(({ chunk }) => chunk))
    this.#send(bytes).then(() => done(), done)
  }

  override _final(done: (error?: Error | null) => void): void {
    const ending = this.#opened.promise.then(async ({ client, capability }) => {
      if (!this.#isLeaving && hasRights(capability.rights, rights.modify))
        await client.end(undefined, this.#callOptions)
    })
    ending.then(() => done(), done)
  }

  /** Does not wait for the server, which may be unreachable. Its idle limit then closes the connection. */
  override _destroy(error: Error | null, done: (error?: Error | null) => void): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
    this.#stopper.abort()
    if (this.#state === 'new') this.#opened.reject(error ?? closed())
    if (this.#state !== 'handed-on')
      this.#opened.promise
        .then(({ client, isHolder }) => (isHolder ? client.close() : undefined))
        .catch(() => undefined)
    // The program has closed its system, and does not expect errors. Readers see `close` without `end`.
    done(this.#wasConnected && isCardumenError(error, 'closed') ? null : error)
  }

  get #isLeaving(): boolean {
    return this.#state === 'handing-on' || this.#state === 'handed-on'
  }

  /**
   * Like a `net.Socket`, a socket that only writes must learn that its connection has ended. It peeks instead of
   * reading, since the bytes may be meant for another member that shares the connection.
   */
  #onConnected({ client, capability, isHolder }: OpenConnection): void {
    if (this.destroyed) return
    this.emit('connect')
    const isUnread = (): boolean => this.#reading === undefined && !this.#isLeaving && !this.destroyed
    if (!isHolder || !isUnread() || !hasRights(capability.rights, rights.read)) return
    client.peek(undefined, this.#callOptions).then(
      (hasEnded) => {
        if (!hasEnded || !isUnread()) return
        this.push(null)
        this.read(0)
      },
      (error: Error) => {
        if (isUnread()) this.destroy(error)
      },
    )
  }

  async #fetch(): Promise<void> {
    const { client } = await this.#opened.promise
    const bytes = await client.read(nothing, this.#callOptions)
    this.#timer?.refresh()
    // The next holder gets the end from the server again.
    if (bytes.length > 0 || !this.#isLeaving) this.push(bytes.length === 0 ? null : bytes)
  }

  #onReadFailed(error: Error): void {
    if (!(this.#isLeaving && isCardumenError(error, 'interrupted'))) this.destroy(error)
  }

  async #send(bytes: Uint8Array): Promise<void> {
    const { client } = await this.#opened.promise
    for (let start = 0; start < bytes.length; start += chunkBytesMax) {
      await client.write(bytes.subarray(start, start + chunkBytesMax), this.#callOptions)
      this.#timer?.refresh()
    }
  }
}

function closed(): CardumenError {
  return new CardumenError('connection-failed', 'The socket is closed.')
}
