/** Reads an answer that has records in PostgreSQL's binary form, one after another: `record_send` packs a whole row in one call. */

const arrayHeadBytes = 20

const typeIds = { bool: 16, bytea: 17, int8: 20, int4: 23, text: 25, float8: 701 } as const
const noBytes = Buffer.alloc(0)

/** Reads records field by field. After their number, each field has its type and its length. A null becomes undefined. */
export class Fields {
  readonly #bytes: Buffer
  readonly #end: number
  #at: number

  constructor(bytes: Buffer = noBytes, start = 0, end: number = bytes.length) {
    this.#bytes = bytes
    this.#at = start
    this.#end = end
  }

  /** Begins the next record, and returns the number of its fields, or 0 at the end. */
  next(): number {
    if (this.#at >= this.#end) return 0
    this.#at += 4
    return this.#bytes.readInt32BE(this.#at - 4)
  }

  value<Value>(): Value {
    const type = this.#bytes.readInt32BE(this.#at)
    const start = this.#skip()
    return (start < 0 ? undefined : valueOf(type, this.#bytes, start, this.#at)) as Value
  }

  /** A `bytea` as text. */
  text(): string | undefined {
    const start = this.#skip()
    return start < 0 ? undefined : this.#bytes.toString(undefined, start, this.#at)
  }

  /** A copy, which does not keep the whole answer alive. */
  bytes(): Uint8Array {
    return new Uint8Array(this.value<Buffer | undefined>() ?? noBytes)
  }

  /** A `bytea` of further records. */
  records(): Fields | undefined {
    const start = this.#skip()
    return start < 0 ? undefined : new Fields(this.#bytes, start, this.#at)
  }

  /** Returns the position of the field's value, or -1 for null. */
  #skip(): number {
    const start = this.#at + 8
    const length = this.#bytes.readInt32BE(start - 4)
    this.#at = length < 0 ? start : start + length
    return length < 0 ? -1 : start
  }
}

export function recordsOf<Values extends readonly unknown[]>(bytes: Buffer | undefined): Values[] {
  const records: unknown[] = []
  const fields = new Fields(bytes)
  for (let count = fields.next(); count > 0; count = fields.next()) {
    const values: unknown[] = []
    while (values.length < count) values.push(fields.value())
    records.push(values)
  }
  return records as Values[]
}

export function recordOf<Values extends readonly unknown[]>(bytes: Buffer | undefined): Values {
  return recordsOf<Values>(bytes)[0] as Values
}

/** Any other type is an array of these. */
function valueOf(type: number, bytes: Buffer, start: number, end: number): unknown {
  switch (type) {
    case typeIds.bool:
      return bytes[start] === 1
    case typeIds.bytea:
      return bytes.subarray(start, end)
    case typeIds.int8:
      return bytes.readInt32BE(start) * 2 ** 32 + bytes.readUInt32BE(start + 4)
    case typeIds.int4:
      return bytes.readInt32BE(start)
    case typeIds.text:
      return bytes.toString(undefined, start, end)
    case typeIds.float8:
      return bytes.readDoubleBE(start)
    default:
      return arrayOf(bytes, start, end)
  }
}

function arrayOf(bytes: Buffer, start: number, end: number): unknown[] {
  const type = bytes.readInt32BE(start + 8)
  const items: unknown[] = []
  for (let at = start + arrayHeadBytes; at < end;) {
    const length = bytes.readInt32BE(at)
    items.push(length < 0 ? undefined : valueOf(type, bytes, at + 4, at + 4 + length))
    at += 4 + Math.max(0, length)
  }
  return items
}
