/**
 * The part of Protocol Buffers that etcd's API needs: integers, bytes, strings and nested messages.
 *
 * There are no schemas. A message to send is an object whose keys are field numbers, such as `{ 1: key, 2: value }`; a
 * received message is asked for its fields by number. Unknown fields are skipped, so newer servers are understood.
 */

/** A number must be a safe integer that is not negative. A nested message may be given as its bytes. */
type Value = number | bigint | boolean | string | Uint8Array | Message

/** An array is a repeated field. Every value but undefined is sent, even 0, as a `oneof` requires. */
export interface Message {
  readonly [field: number]: Value | readonly Value[] | undefined
}

/** A message that writes its own fields, for hot paths: objects with numbers as keys are slow to make and to enumerate. */
export abstract class DirectMessage {
  readonly [field: number]: undefined
  /** Writes the last field first. */
  abstract writeTo(writer: FieldWriter): void
}

export interface FieldWriter {
  readonly length: number
  field(field: number, value: Value): void
  /** Makes one field of everything that was written since the writer had this length. */
  wrap(field: number, since: number): void
}

export class MalformedMessage extends Error {}

const wireType = { varint: 0, fixed64: 1, sized: 2, fixed32: 5 } as const
const varintBytesMax = 10
const scratch = Buffer.allocUnsafe(65_536)
const noBytes = Buffer.alloc(0)

/** @param headBytes - room to leave before the message. */
export function encodeMessage(message: Message, headBytes = 0): Buffer {
  const writer = new Writer()
  writer.message(message)
  return writer.finish(headBytes)
}

/** Writes from the end to the start, so that the length of a nested message is known when it is needed. */
class Writer implements FieldWriter {
  #buffer = scratch
  #length = 0

  get length(): number {
    return this.#length
  }

  message(message: Message): void {
    if (message instanceof DirectMessage) return message.writeTo(this)
    for (const name of Object.keys(message).toReversed()) {
      const field = Number(name)
      const value = message[field]
      if (Array.isArray(value)) for (const item of value.toReversed()) this.field(field, item as Value)
      else if (value !== undefined) this.field(field, value)
    }
  }

  finish(headBytes: number): Buffer {
    const start = this.#reserve(headBytes)
    return Buffer.from(this.#buffer.subarray(start))
  }

  field(field: number, value: Value): void {
    if (typeof value === 'string' || typeof value === 'object') {
      const before = this.#length
      this.#content(value)
      return this.wrap(field, before)
    }
    if (typeof value === 'bigint') this.#bigVarint(BigInt.asUintN(64, value))
    else this.#varint(Number(value))
    this.#varint(field * 8 + wireType.varint)
  }

  wrap(field: number, since: number): void {
    this.#varint(this.#length - since)
    this.#varint(field * 8 + wireType.sized)
  }

  #content(value: string | Uint8Array | Message): void {
    if (typeof value !== 'string' && !(value instanceof Uint8Array)) return this.message(value)
    const at = this.#reserve(Buffer.byteLength(value))
    if (typeof value === 'string') this.#buffer.write(value, at)
    else this.#buffer.set(value, at)
  }

  #varint(value: number): void {
    if (value < 128) return this.#byte(value)
    this.#varint(Math.floor(value / 128))
    this.#byte(128 + (value % 128))
  }

  #bigVarint(value: bigint): void {
    if (value < 128n) return this.#byte(Number(value))
    this.#bigVarint(value >> 7n)
    this.#byte(128 + Number(value & 127n))
  }

  #byte(value: number): void {
    const at = this.#reserve(1)
    this.#buffer[at] = value
  }

  /** Returns where to write; it may replace the buffer. */
  #reserve(sizeBytes: number): number {
    const old = this.#buffer
    if (this.#length + sizeBytes > old.length) {
      this.#buffer = Buffer.allocUnsafe(2 * old.length + sizeBytes)
      old.copy(this.#buffer, this.#buffer.length - old.length)
    }
    this.#length += sizeBytes
    return this.#buffer.length - this.#length
  }
}

/** A received message. A field that is absent reads as 0, false or empty. Bytes are views of the message's memory. */
export class Fields {
  readonly #bytes: Buffer
  /** Three numbers for each field: its tag, and the start and the end of its content. */
  readonly #index: number[] = []
  #at = 0

  /** @throws MalformedMessage, as do `message` and `messages`. */
  constructor(bytes: Buffer) {
    this.#bytes = bytes
    while (this.#at < bytes.length) {
      const tag = this.#varint()
      const sizeBytes = this.#sizeOf(tag % 8)
      this.#index.push(tag, this.#at, this.#at + sizeBytes)
      this.#at += sizeBytes
    }
    if (this.#at > bytes.length) throw new MalformedMessage('a field is longer than its message')
  }

  get sizeBytes(): number {
    return this.#bytes.length
  }

  number(field: number): number {
    const [start, end] = this.#find(field, wireType.varint)
    if (start === end) return 0
    if (end - start > 7) return Number(this.bigint(field))
    this.#at = start
    return this.#varint()
  }

  bigint(field: number): bigint {
    const [start, end] = this.#find(field, wireType.varint)
    let value = 0n
    for (let at = end - 1; at >= start; at--) value = (value << 7n) | BigInt((this.#bytes[at] ?? 0) & 127)
    return BigInt.asIntN(64, value)
  }

  boolean(field: number): boolean {
    return this.number(field) !== 0
  }

  bytes(field: number): Buffer {
    const [start, end] = this.#find(field, wireType.sized)
    return start === end ? noBytes : this.#bytes.subarray(start, end)
  }

  text(field: number): string {
    return this.#bytes.toString('utf8', ...this.#find(field, wireType.sized))
  }

  message(field: number): Fields {
    return new Fields(this.bytes(field))
  }

  messages(field: number): Fields[] {
    return this.repeated(field).map((bytes) => new Fields(bytes))
  }

  /** The items of a repeated field of bytes, strings or messages. */
  repeated(field: number): Buffer[] {
    const index = this.#index
    const items: Buffer[] = []
    for (let at = 0; at < index.length; at += 3)
      if (index[at] === field * 8 + wireType.sized) items.push(this.#bytes.subarray(index[at + 1], index[at + 2]))
    return items
  }

  #find(field: number, type: number): readonly [start: number, end: number] {
    const index = this.#index
    for (let at = index.length - 3; at >= 0; at -= 3)
      if (index[at] === field * 8 + type) return [index[at + 1] ?? 0, index[at + 2] ?? 0]
    return [0, 0]
  }

  /** Moves to the content of a field, and returns its size. */
  #sizeOf(type: number): number {
    if (type === wireType.sized) return this.#varint()
    if (type === wireType.fixed64) return 8
    if (type === wireType.fixed32) return 4
    if (type !== wireType.varint) throw new MalformedMessage(`a field has the unknown wire type ${type}`)
    const start = this.#at
    this.#varint()
    const sizeBytes = this.#at - start
    this.#at = start
    return sizeBytes
  }

  #varint(): number {
    for (let count = 0, value = 0, factor = 1; count < varintBytesMax; count++, factor *= 128) {
      const byte = this.#bytes[this.#at++]
      if (byte === undefined) break
      value += (byte & 127) * factor
      if (byte < 128) return value
    }
    throw new MalformedMessage('an integer has no end')
  }
}
