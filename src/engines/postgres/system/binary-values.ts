/**
 * The binary forms of parameters and results.
 *
 * `pg` sends a Buffer as a binary parameter, so arrays are written in PostgreSQL's binary form. A function
 * returns one `bytea` of numbers (float8) and sized bytes (a length, -1 for none).
 */
import { hash } from 'node:crypto'
import { revision } from '../../../base/identifiers.ts'
import type { Entry, LeaseId } from '../../../platform/engine.ts'
import { indexedBytesMax, topicBytesMax } from './engine-sql.ts'
import { type Bytes, packBigint, packBytes, packedArray, packInt } from '../connection/packer.ts'

const arrayHeadBytes = 20
const noInts: ReadonlySet<number> = new Set()

/** The form in which a key is indexed. */
export function indexed(key: string): string | Buffer {
  return shortened(key, indexedBytesMax)
}

/** A longer text becomes its first bytes and its SHA-256. */
export function shortened(text: string, bytesMax: number): string | Buffer {
  if (text.length * 3 <= bytesMax || Buffer.byteLength(text) <= bytesMax) return text
  return Buffer.concat([Buffer.from(text).subarray(0, bytesMax), hash('sha256', text, 'buffer')])
}

/** A topic as the log has it. */
export function cut(topic: string): Buffer {
  return Buffer.from(topic).subarray(0, topicBytesMax)
}

/** A pattern of LIKE for these bytes, or for all that begin with them. */
export function patternOf(bytes: Buffer, isExact: boolean): Buffer {
  return Buffer.from(bytes.toString('latin1').replaceAll(/[%_\\]/g, '\\$&') + (isExact ? '' : '%'), 'latin1')
}

/** The log may have cut a topic inside a character. */
export function uncut(topic: string): string {
  return topic.replace(/\ufffd+$/, '')
}

export function ints(values: readonly number[], type: 'int4' | 'int8' = 'int4'): Buffer {
  return packedArray(values, type === 'int4' ? packInt : packBigint)
}

export function byteas(values: readonly Bytes[]): Buffer {
  return packedArray(values, packBytes)
}

/** The server need not unpack an array without values. */
export function byteasOrNull(values: readonly Bytes[]): Buffer | null {
  return values.some((value) => value !== null) ? byteas(values) : null
}

export function intsOrNull(values: readonly number[], type?: 'int8'): Buffer | null {
  return values.length > 0 ? ints(values, type) : null
}

export class Answer {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer = Buffer.alloc(0)) {
    this.#bytes = bytes
  }

  get hasMore(): boolean {
    return this.#at < this.#bytes.length
  }

  int(): number {
    return this.#bytes.readInt32BE(this.#skip(4))
  }

  number(): number {
    return this.#bytes.readDoubleBE(this.#skip(8))
  }

  lease(): LeaseId | undefined {
    const id = this.number()
    return id === 0 ? undefined : String(id)
  }

  text(): string {
    const length = this.int()
    return this.#bytes.toString('utf8', this.#skip(length), this.#at)
  }

  /** A copy, which does not keep the whole answer alive. */
  value(): Uint8Array | undefined {
    const length = this.int()
    return length < 0 ? undefined : new Uint8Array(this.#take(length))
  }

  rest(): Buffer {
    return this.#take(this.#bytes.length - this.#at)
  }

  /** A view of the answer. */
  bytes(): Buffer | undefined {
    const length = this.int()
    return length < 0 ? undefined : this.#take(length)
  }

  /** The result of `array_send` for an array of integers. */
  intSet(): ReadonlySet<number> {
    const array = this.bytes()
    if (array === undefined) return noInts
    const found = new Set<number>()
    for (let at = arrayHeadBytes + 4; at < array.length; at += 8) found.add(array.readInt32BE(at))
    return found
  }

  entries(): Entry[] {
    const end = this.int() + this.#at
    const entries: Entry[] = []
    while (this.#at < end)
      entries.push({
        key: this.text(),
        revision: revision(this.number()),
        createdRevision: revision(this.number()),
        lease: this.lease(),
        value: this.value() as Uint8Array,
      })
    return entries
  }

  #take(length: number): Buffer {
    return this.#bytes.subarray(this.#skip(length), this.#at)
  }

  #skip(length: number): number {
    const start = this.#at
    this.#at += length
    return start
  }
}
