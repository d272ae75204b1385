/**
 * Messages between a process and the process that started it, over a socket that only these two hold.
 *
 * parent  ──[ Order ]──────────────────────────────▶ child     once, at the start
 * parent  ◀──[ Output ]────────────────────────────  child     if the parent wants items or progress
 * parent  ◀──[ Notice: unhandled ]─────────────────  child     an uncaught error, which usually ends the child
 * parent  ◀──[ Notice: returned | threw | refused ]─ child     once, when the function has ended
 *
 * A message consists of its length in four bytes (little-endian) and its structured clone. The length is limited, so
 * that a faulty process cannot fill the memory of another. Homes of primitives use the same format
 * (`home-messages.ts`).
 */
import { DefaultSerializer, deserialize } from 'node:v8'
import { CardumenError } from '../../base/cardumen-error.ts'
import { messageOf } from '../../base/thrown.ts'
import type { WantedOutput } from '../../platform/workers.ts'
import type { PackedArguments } from '../sending/arguments.ts'
import type { FunctionOutcome } from '../sending/function-outcome.ts'
import type { PackedError } from '../../base/codec/tagged.ts'

export interface Order {
  readonly name: string
  readonly module: string
  readonly functionName: string
  readonly args: PackedArguments
  readonly wanted: WantedOutput | undefined
}

export type Notice = FunctionOutcome<PackedArguments> | { readonly kind: 'unhandled'; readonly error: PackedError }

/** Limit for the arguments or the result of a process. Send larger data through a file or a pipe. */
const processMessageBytesMax = 256 * 1_048_576
const headerBytes = 4

/**
 * @param what - how errors refer to the content.
 * @throws CardumenError `too-large`, or `cannot-travel` if structured clone cannot copy the content
 */
export function writeMessage(content: unknown, what: string, bytesMax = processMessageBytesMax): Buffer {
  const message = framed(content, what)
  const length = message.length - headerBytes
  if (length > bytesMax) {
    const text = `${what} cannot be sent: ${length} bytes exceed the limit of ${bytesMax}.`
    throw new CardumenError('too-large', text, { hint: 'Send it through a file or a pipe.' })
  }
  message.writeUInt32LE(length)
  return message
}

const emptyHeader = new Uint8Array(headerBytes)

/** Serializes the content after empty space for the length, so that the result need not be copied. */
function framed(content: unknown, what: string): Buffer {
  try {
    const serializer = new DefaultSerializer()
    serializer.writeRawBytes(emptyHeader)
    serializer.writeHeader()
    serializer.writeValue(content)
    return serializer.releaseBuffer()
  } catch (cause) {
    throw new CardumenError('cannot-travel', `${what} cannot be sent to another process: ${messageOf(cause)}`, {
      cause,
    })
  }
}

/** Splits a stream of bytes into messages. */
export class MessageReader {
  readonly #bytesMax: number
  #chunks: Buffer[] = []
  #bytes = 0

  constructor(bytesMax = processMessageBytesMax) {
    this.#bytesMax = bytesMax
  }

  /**
   * Adds bytes, and returns the messages that are now complete.
   * @throws CardumenError `too-large` or `input-refused` for malformed data; do not read any further then.
   */
  push(chunk: Buffer): unknown[] {
    this.#chunks.push(chunk)
    this.#bytes += chunk.length
    const messages: unknown[] = []
    for (let length = this.#nextLength(); length !== undefined && this.#bytes >= headerBytes + length;) {
      messages.push(this.#take(length))
      length = this.#nextLength()
    }
    return messages
  }

  #nextLength(): number | undefined {
    if (this.#bytes < headerBytes) return undefined
    if ((this.#chunks[0] as Buffer).length < headerBytes) this.#join()
    const length = (this.#chunks[0] as Buffer).readUInt32LE(0)
    if (length > this.#bytesMax)
      throw new CardumenError('too-large', `A process announced a message of ${length} bytes.`)
    return length
  }

  #take(length: number): unknown {
    const all = this.#join()
    const end = headerBytes + length
    this.#chunks = end === all.length ? [] : [all.subarray(end)]
    this.#bytes -= end
    try {
      return deserialize(all.subarray(headerBytes, end))
    } catch (cause) {
      throw new CardumenError('input-refused', 'A process sent bytes that are not a message.', { cause })
    }
  }

  #join(): Buffer {
    if (this.#chunks.length > 1) this.#chunks = [Buffer.concat(this.#chunks)]
    return this.#chunks[0] as Buffer
  }
}
