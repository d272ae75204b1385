/**
 * `Channel<T>`: sends messages from any number of senders to any number of receivers, in threads of this process and of
 * others.
 *
 * A message is copied when it is sent. Each message goes to one receiver, in the order of sending. The channel is
 * bounded: sending to a full channel waits. The channel lives in the process that created it. Passed to a `Process`, it
 * is the same channel there, and each operation takes a round trip to its home. If a receiver dies, the messages that
 * it had taken are lost.
 *
 * In its home, a channel is a bounded queue in shared memory and two rows in the table of primitives: one for threads
 * that wait for a message, and one for threads that wait for room. The queue needs no lock. A thread that finds it empty
 * sets a flag, checks once more, and sleeps on its own wait row. A thread that adds a message clears the flag and wakes
 * the first waiting thread. So waking costs nothing if no thread waits, and the deadlock detector sees which threads wait
 * for messages.
 */
import { checkOptionalNumber } from '../../base/option-checks.ts'
import { deserializeValue, serializeValue } from '../sending/serialized.ts'
import { CardumenError, isCardumenError } from '../../base/cardumen-error.ts'
import { BoundedQueue, unpackBoundedQueue } from '../data/bounded-queue.ts'
import { arena } from '../memory/arena.ts'
import { self } from '../memory/parties.ts'
import { type PrimitiveHandle, primitive, primitiveName, primitiveRow, removePrimitive } from '../memory/primitives.ts'
import { checkSendable } from '../sending/arguments.ts'
import { serve } from '../sending/remote.ts'
import { pack, type Unpack } from '../sending/shareable.ts'
import { assertMayBlock, block, blockAsync, type Waiting } from '../waiting/block.ts'
import { existing, newHandle, Primitive, type PrimitiveState, Site } from '../waiting/site.ts'
import { type AsyncWaitOptions, checkWaitOptions, type WaitOptions } from '../waiting/wait-options.ts'
import { raiseAll, raising, wakeAll, wakeFirst } from '../waiting/wait-table.ts'

/** The options of a `Channel`. */
export interface ChannelOptions {
  /** Shown in errors and by `cardumen threads`. */
  readonly name?: string
  /** Number of messages that the channel can store; at least 2, and rounded up to a power of two. Default: 64. */
  readonly capacity?: number
  /** Largest size of one message. Memory for `capacity` messages is reserved. Default: 16,384. */
  readonly messageBytesMax?: number
}

const capacityDefault = 64
const messageBytesMaxDefault = 16_384

/** `handle` is the row of the threads that wait for a message, `room` that of the threads that wait for room. */
interface ChannelState extends PrimitiveState {
  readonly room: PrimitiveHandle
  /** The packed state of the queue. */
  readonly queue: unknown
}

/** A bounded queue of messages between threads and processes. */
export class Channel<Message = unknown> extends Primitive {
  readonly #site: Site
  /** These two exist only in the channel's home process. */
  readonly #room!: PrimitiveHandle
  readonly #queue!: BoundedQueue<Uint8Array>
  #capacity: number | undefined

  /** @throws CardumenError `option-invalid`, `capacity-reached` */
  constructor(options: ChannelOptions = {}) {
    const site = new Site('channel', options, ['name', 'capacity', 'messageBytesMax'], () => newChannel(options))
    super('channel', site)
    this.#site = site
    if (site.state === undefined) return
    this.#room = site.state.room
    this.#queue = unpackBoundedQueue(site.state.queue as never) as BoundedQueue<Uint8Array>
  }

  get capacity(): number {
    this.#capacity ??= Number(this.#site.remote?.askNow('capacity') ?? this.#queue.capacity)
    return this.#capacity
  }

  /** Number of messages that are currently in the channel. */
  get length(): number {
    return Number(this.#site.remote?.askNow('length') ?? this.#queue.size)
  }

  get isClosed(): boolean {
    return (this.#site.remote?.askNow('isClosed') ?? this.#queue.isClosed) === true
  }

  /** Returns false if the channel is full. @throws CardumenError `closed`, `cannot-travel`, `too-large` */
  trySend(message: Message): boolean {
    const bytes = written(message)
    return (this.#site.remote?.askNow('trySend', bytes) ?? this.#tryPut(bytes)) === true
  }

  /**
   * Sends a message, and blocks this thread until there is room.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, `closed`, `cannot-travel`, `too-large`
   */
  send(message: Message, options: WaitOptions = {}): void {
    checkWaitOptions(options)
    checkOptionalNumber('timeoutMs', options?.timeoutMs)
    const { remote } = this.#site
    const bytes = written(message)
    if (remote === undefined && this.#tryPut(bytes)) return
    assertMayBlock(`Channel.send to "${this.name}"`, 'channel.sendAsync()')
    if (remote !== undefined) remote.askBlocking('send', bytes, options)
    else block(self(), this.#putting(bytes), options)
  }

  /** Like `send`, but awaits instead of blocking. */
  async sendAsync(message: Message, options: AsyncWaitOptions = {}): Promise<void> {
    checkWaitOptions(options)
    const bytes = written(message)
    await (this.#site.remote?.ask('send', bytes, options) ?? blockAsync(self(), this.#putting(bytes), options))
  }

  /** Undefined if the channel is empty. @throws CardumenError `closed` if it is empty and closed. */
  tryReceive(): { readonly message: Message } | undefined {
    const { remote } = this.#site
    const bytes = remote !== undefined ? remote.askNow('tryReceive') : this.#tryTake()
    return bytes === undefined ? undefined : { message: read<Message>(bytes) }
  }

  /**
   * Returns the next message, and blocks this thread until there is one.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, `closed`
   */
  receive(options: WaitOptions = {}): Message {
    checkWaitOptions(options)
    const { remote } = this.#site
    const present = remote !== undefined ? undefined : this.#tryTake()
    if (present !== undefined) return read<Message>(present)
    assertMayBlock(`Channel.receive from "${this.name}"`, 'channel.receiveAsync()')
    if (remote !== undefined) return read<Message>(remote.askBlocking('receive', undefined, options))
    const [taking, taken] = this.#taking()
    block(self(), taking, options)
    return read<Message>(taken())
  }

  /** Like `receive`, but awaits instead of blocking. */
  async receiveAsync(options: AsyncWaitOptions = {}): Promise<Message> {
    checkWaitOptions(options)
    return read<Message>(await (this.#site.remote?.ask('receive', undefined, options) ?? this.#take(self(), options)))
  }

  /** Yields all messages until the channel is closed. For threads that may block. */
  *[Symbol.iterator](): Generator<Message, void> {
    for (;;) {
      let message: Message
      try {
        message = this.receive()
      } catch (error) {
        if (isCardumenError(error, 'closed')) return
        throw error
      }
      yield message
    }
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Message, void> {
    for (;;) {
      let message: Message
      try {
        message = await this.receiveAsync()
      } catch (error) {
        if (isCardumenError(error, 'closed')) return
        throw error
      }
      yield message
    }
  }

  /**
   * Closes the channel for sending; messages already in it can still be received. Any thread or process may close it.
   */
  override close(): void {
    if (this.#site.remote !== undefined) return super.close()
    if (this.#queue.isClosed) return
    this.#queue.close()
    raiseAll(this.#room.index, raising.closed)
    // Waiting receivers must still get the remaining messages. Those that find none fail with `closed`.
    if (this.#queue.size > 0) return wakeAll(this.#site.handle.index)
    raiseAll(this.#site.handle.index, raising.closed)
    this.#freeRows()
  }

  override [serve](party: number, operation: string, argument: unknown, options: AsyncWaitOptions): unknown {
    switch (operation) {
      case 'send':
        return blockAsync(party, this.#putting(bytesOf(argument)), options)
      case 'trySend':
        return this.#tryPut(bytesOf(argument))
      case 'receive':
        return this.#take(party, options)
      case 'tryReceive':
        return this.#tryTake()
      // Returns a message that was delivered after its receiver had given up. It goes to the end of the queue.
      case 'giveBack':
        return blockAsync(party, this.#putting(bytesOf(argument)), {})
      case 'capacity':
        return this.capacity
      case 'length':
        return this.length
      case 'isClosed':
        return this.isClosed
      default:
        return super[serve](party, operation, argument, options)
    }
  }

  #tryPut(message: Uint8Array): boolean {
    if (!this.#queue.tryPut(message)) return false
    wakeFlagged(this.#site.handle)
    return true
  }

  #putting(message: Uint8Array): Waiting {
    return flagging(this.#room, `room in ${this.#site.text}`, () => this.#tryPut(message))
  }

  #tryTake(): Uint8Array | undefined {
    try {
      const message = this.#queue.tryTake()
      if (message !== undefined) wakeFlagged(this.#room)
      return message
    } catch (error) {
      if (isCardumenError(error, 'closed')) this.#freeRows()
      throw error
    }
  }

  async #take(party: number, options: AsyncWaitOptions): Promise<unknown> {
    const [taking, taken] = this.#taking()
    await blockAsync(party, taking, options)
    return taken()
  }

  /** Returns the wait, and a function that returns the message. */
  #taking(): readonly [Waiting, () => unknown] {
    let message: Uint8Array | undefined
    const attempt = (): boolean => (message = this.#tryTake()) !== undefined
    return [flagging(this.#site.handle, `a message of ${this.#site.text}`, attempt), () => message]
  }

  /** Call this only when the closed channel is empty: until then, receivers may still come. */
  #freeRows(): void {
    removePrimitive(this.#site.handle)
    removePrimitive(this.#room)
  }
}

export const unpackChannel: Unpack = (source) => new Channel(existing(source))

function newChannel(options: ChannelOptions): ChannelState {
  const { name, capacity = capacityDefault, messageBytesMax = messageBytesMaxDefault } = options
  const queue = BoundedQueue.ofBytes(messageBytesMax, { capacity })[pack]().state
  const handle = newHandle('channel', name)
  return { handle, room: newHandle('channel', `room in ${primitiveName(handle.index)}`), queue }
}

function written(message: unknown): Uint8Array {
  checkSendable(message, 'the message')
  return serializeValue(message)
}

function read<Message>(bytes: unknown): Message {
  return deserializeValue(bytes as Uint8Array) as Message
}

function bytesOf(argument: unknown): Uint8Array {
  if (argument instanceof Uint8Array) return argument
  throw new CardumenError('input-refused', 'A message for a channel must be sent as bytes.')
}

/** Word in either row that is 1 if a thread may be waiting. */
const flag = primitive.own

/**
 * Describes a wait whose attempt sets the flag if it fails, and then tries again. A message or room that appeared in
 * between is therefore not missed.
 */
function flagging(handle: PrimitiveHandle, what: string, attempt: () => boolean): Waiting {
  return {
    primitive: handle.index,
    what,
    attempt() {
      if (attempt()) return true
      Atomics.store(arena().words, primitiveRow(handle.index) + flag, 1)
      return attempt()
    },
  }
}

/** Clears the flag before looking for a waiting thread. If a thread sets it afterwards, the next call notices. */
function wakeFlagged(handle: PrimitiveHandle): void {
  const { words } = arena()
  const at = primitiveRow(handle.index) + flag
  if (Atomics.load(words, at) === 0 || Atomics.exchange(words, at, 0) === 0) return
  if (wakeFirst(handle.index)) Atomics.store(words, at, 1)
}
