/**
 * A ring buffer of messages in shared memory, from one writing thread to one reading thread.
 *
 * Each side has a position that only it changes (Lamport, 1983), counted in bytes modulo 2^32, on its own cache line. A
 * side remembers the last value it saw of the other's position and reads it again only when that value is no longer
 * sufficient, so the two cores rarely fetch each other's cache lines. The writer publishes each message at once. The
 * reader returns space after reading an eighth of the ring, when the ring is empty, or when the writer sleeps. A
 * message is stored as its length and its bytes, and never split: if it does not fit before the end of the memory, a
 * mark is left there and the message goes to the start.
 *
 * The first `Ring` object that writes becomes the writer, and the first that reads becomes the reader. Any other object
 * is refused until it takes over the role, which is meant for when the previous thread is dead. The ring does not
 * detect a dead writer; the thread that does must close the ring. Published messages stay readable. A message whose writer died
 * while writing it was not published and is lost.
 */
import { CardumenError } from '../../base/cardumen-error.ts'
import { checkBytes, checkCount, checkOptionNames } from '../../base/option-checks.ts'
import { type Packed, pack, type Shareable } from '../sending/shareable.ts'
import { assertMayBlock } from '../waiting/block.ts'
import { type AsyncWaitOptions, checkWaitOptions, deadlineOf, type WaitOptions } from '../waiting/wait-options.ts'
import { claimMemory, HEADER_BYTES, LINE_BYTES, type Placement } from './claimed-memory.ts'
import { Doorbell } from './shared-doorbell.ts'
import { MessageCopier } from './message-copier.ts'

/** The options of a `Ring`. */
export interface RingOptions extends Placement {
  /** Size of the ring; rounded up to a power of two. Default 64 KiB. A message can take at most a quarter of it. */
  readonly capacityBytes?: number
}

/** One of the two users of a `Ring`. */
export type RingRole = 'writer' | 'reader'

const defaultCapacityBytes = 65_536
const capacityBytesMin = 256
const capacityBytesMax = 536_870_912

/** Each message starts with its length; -1 means that the next message is at the start of the ring. */
const LENGTH_BYTES = 4
const WRAPPED = -1

/** Indexes of words, each group on its own cache line. */
const line = LINE_BYTES / 4
const HEAD = line
const TAIL = 2 * line
const READER_ASLEEP = 3 * line
const WRITER_ASLEEP = 4 * line
const CLOSED = 5 * line
const OBJECTS = CLOSED + 1
const ROLES = { writer: CLOSED + 2, reader: CLOSED + 3 } as const
const PREFIX_BYTES = HEADER_BYTES + 5 * LINE_BYTES

/** A buffer in shared memory for one writer and one reader. */
export class Ring implements Shareable {
  readonly capacityBytes: number
  /** The longest message. */
  readonly messageBytesMax: number
  readonly #words: Int32Array<SharedArrayBuffer>
  readonly #data: Int32Array<SharedArrayBuffer>
  readonly #copier: MessageCopier
  readonly #readerBell: Doorbell
  readonly #writerBell: Doorbell
  readonly #mask: number
  readonly #eighth: number
  #identity = 0
  #isWriter = false
  #isReader = false
  /** The writer's position, and the reader's position as last seen. */
  #head = 0
  #seenTail = 0
  /** The reader's position, the part of it that was published, and the writer's position as last seen. */
  #tail = 0
  #givenTail = 0
  #seenHead = 0

  /** @throws CardumenError `option-invalid`, `memory-too-small` */
  constructor(options: RingOptions = {}) {
    checkOptionNames('Ring', options, ['capacityBytes', 'memory', 'offsetBytes'])
    this.capacityBytes = capacityOf(options)
    const needed = PREFIX_BYTES + this.capacityBytes
    const { memory, offsetBytes } = claimMemory(options, `ring of ${this.capacityBytes} bytes`, needed)
    this.messageBytesMax = this.capacityBytes / 4 - LENGTH_BYTES
    this.#words = new Int32Array(memory, offsetBytes, PREFIX_BYTES / 4)
    this.#data = new Int32Array(memory, offsetBytes + PREFIX_BYTES, this.capacityBytes / 4)
    this.#copier = new MessageCopier(this.#data)
    this.#readerBell = new Doorbell(this.#words, READER_ASLEEP, 'a message of a ring')
    this.#writerBell = new Doorbell(this.#words, WRITER_ASLEEP, 'room in a ring')
    this.#mask = this.capacityBytes - 1
    this.#eighth = this.capacityBytes / 8
  }

  /** Bytes that a ring needs when it is placed in existing memory. */
  static bytesNeeded(capacityBytes: number): number {
    return PREFIX_BYTES + capacityOf({ capacityBytes })
  }

  get isClosed(): boolean {
    return Atomics.load(this.#words, CLOSED) !== 0
  }

  /**
   * Writes one message. Returns false if there is no room.
   * @throws CardumenError `too-large`, `closed`, `option-invalid`; `not-owner` if another object is the writer
   */
  tryWrite(bytes: Uint8Array): boolean {
    if (!this.#isWriter) this.#become('writer')
    const words = this.#words
    if (Atomics.load(words, CLOSED) !== 0) throw closed()
    const { length } = bytes
    if (!(length <= this.messageBytesMax)) checkBytes('A message of this ring', bytes, this.messageBytesMax)
    const size = (length + LENGTH_BYTES + 3) & ~3
    let at = this.#head & this.#mask
    const skipped = at + size > this.capacityBytes ? this.capacityBytes - at : 0
    if (!this.#hasRoom(size + skipped)) return false
    if (skipped > 0) {
      this.#data[at >> 2] = WRAPPED
      at = 0
    }
    this.#data[at >> 2] = length
    this.#copier.copyIn(bytes, at + LENGTH_BYTES)
    this.#head = (this.#head + size + skipped) | 0
    Atomics.store(words, HEAD, this.#head)
    if (Atomics.load(words, READER_ASLEEP) !== 0) this.#readerBell.ring()
    return true
  }

  /**
   * Reads one message into the start of `into` and returns its length, or undefined if there is no message.
   * @throws CardumenError `out-of-bounds` if the message is longer than `into` (it stays in the ring); `closed` if the
   * ring is closed and empty; `not-owner` if another object is the reader
   */
  tryRead(into: Uint8Array): number | undefined {
    if (!this.#isReader) this.#become('reader')
    if (this.#tail === this.#seenHead && !this.#seesMore()) return undefined
    let at = this.#tail & this.#mask
    let length = this.#data[at >> 2] as number
    let skipped = 0
    if (length === WRAPPED) {
      skipped = this.capacityBytes - at
      at = 0
      length = this.#data[0] as number
    }
    if (length >>> 0 > into.length) {
      throw new CardumenError(
        'out-of-bounds',
        `the next message has ${length} bytes, but the buffer has only ${into.length}`,
      )
    }
    this.#copier.copyOut(into, at + LENGTH_BYTES, length)
    this.#tail = (this.#tail + skipped + ((length + LENGTH_BYTES + 3) & ~3)) | 0
    if (((this.#tail - this.#givenTail) | 0) >= this.#eighth || Atomics.load(this.#words, WRITER_ASLEEP) !== 0) {
      this.#giveRoom()
    }
    return length
  }

  /**
   * Blocks until there is room. Only in threads.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, as `tryWrite`
   */
  write(bytes: Uint8Array, options: WaitOptions = {}): void {
    checkWaitOptions(options)
    assertMayBlock('Ring.write', 'ring.writeAsync()')
    deadlineOf(options)
    if (this.tryWrite(bytes)) return
    this.#writerBell.waitFor(() => this.tryWrite(bytes) || undefined, options)
  }

  /**
   * Blocks until there is a message. Only in threads.
   * @throws CardumenError `would-block`, `timed-out`, `interrupted`, as `tryRead`
   */
  read(into: Uint8Array, options: WaitOptions = {}): number {
    checkWaitOptions(options)
    assertMayBlock('Ring.read', 'ring.readAsync()')
    deadlineOf(options)
    const length = this.tryRead(into)
    if (length !== undefined) return length
    return this.#readerBell.waitFor(() => this.tryRead(into), options)
  }

  /**
   * Like `write`, but awaitable. Only one write at a time: a write must have ended before the next begins.
   * @throws CardumenError `timed-out`, `cancelled`, as `tryWrite`
   */
  async writeAsync(bytes: Uint8Array, options: AsyncWaitOptions = {}): Promise<void> {
    checkWaitOptions(options)
    await this.#writerBell.waitForAsync(() => this.tryWrite(bytes) || undefined, options)
  }

  /** Resolves to the length of the message. @throws CardumenError `timed-out`, `cancelled`, as `tryRead` */
  async readAsync(into: Uint8Array, options: AsyncWaitOptions = {}): Promise<number> {
    checkWaitOptions(options)
    return await this.#readerBell.waitForAsync(() => this.tryRead(into), options)
  }

  /**
   * Closes the ring; any thread may do so. From then on writing fails with `closed`. Remaining messages can still be
   * read; after that, reading fails with `closed` too. A write in progress during the close may still succeed without
   * its message ever being read.
   */
  close(): void {
    Atomics.store(this.#words, CLOSED, 1)
    this.#readerBell.ring()
    this.#writerBell.ring()
  }

  /**
   * Makes this object the writer or reader in place of another object, which must no longer use the ring: this is for
   * roles whose thread has died. A new reader may read again what the old one read last, up to an eighth of the ring.
   */
  takeOver(role: RingRole): void {
    this.#identity ||= Atomics.add(this.#words, OBJECTS, 1) + 1
    Atomics.store(this.#words, ROLES[role], this.#identity)
    this.#begin(role)
  }

  [pack](): Packed {
    const { buffer: memory, byteOffset: offsetBytes } = this.#words
    return { kind: 'ring', state: { capacityBytes: this.capacityBytes, memory, offsetBytes } satisfies RingOptions }
  }

  #hasRoom(size: number): boolean {
    if (this.capacityBytes - ((this.#head - this.#seenTail) | 0) >= size) return true
    this.#seenTail = Atomics.load(this.#words, TAIL)
    return this.capacityBytes - ((this.#head - this.#seenTail) | 0) >= size
  }

  /** Checks for new messages. `isClosed` is read first, so that every message written before the close is seen. */
  #seesMore(): boolean {
    const isClosed = this.isClosed
    this.#seenHead = Atomics.load(this.#words, HEAD)
    if (this.#tail !== this.#seenHead) return true
    if (this.#tail !== this.#givenTail) this.#giveRoom()
    if (isClosed) throw closed()
    return false
  }

  #giveRoom(): void {
    this.#givenTail = this.#tail
    Atomics.store(this.#words, TAIL, this.#tail)
    this.#writerBell.ring()
  }

  #become(role: RingRole): void {
    this.#identity ||= Atomics.add(this.#words, OBJECTS, 1) + 1
    if (Atomics.compareExchange(this.#words, ROLES[role], 0, this.#identity) !== 0) {
      throw new CardumenError('not-owner', `the ring already has a ${role}`, {
        hint: `A ring has one writer and one reader. If that ${role} is dead, call takeOver('${role}'). For several writers or readers, use BoundedQueue.`,
      })
    }
    this.#begin(role)
  }

  #begin(role: RingRole): void {
    const head = Atomics.load(this.#words, HEAD)
    const tail = Atomics.load(this.#words, TAIL)
    if (role === 'writer') {
      this.#isWriter = true
      this.#head = head
      this.#seenTail = tail
    } else {
      this.#isReader = true
      this.#tail = tail
      this.#givenTail = tail
      this.#seenHead = head
    }
  }
}

/** Rebuilds the ring in the thread that received it. */
export function unpackRing(state: RingOptions): Ring {
  return new Ring(state)
}

function capacityOf({ capacityBytes = defaultCapacityBytes }: RingOptions): number {
  checkCount('capacityBytes', capacityBytes, 1, capacityBytesMax)
  return 2 ** Math.ceil(Math.log2(Math.max(capacityBytesMin, capacityBytes)))
}

function closed(): CardumenError {
  return new CardumenError('closed', 'the ring is closed')
}
