/**
 * Results in PostgreSQL's binary form, in which bytes take half the room of hexadecimal text.
 *
 * `pg` can ask for that form, but its parser decodes every field as UTF-8. So binary rows are taken out of a
 * connection's stream before that parser. So are notifications, since a worker gets one for each job.
 */
import { EventEmitter } from 'node:events'
import type pg from 'pg'

/** A message begins with its kind and its length. The length counts itself, but not the kind. */
export const messageHeadBytes = 5
export const messageKinds = {
  parseComplete: 0x31,
  bindComplete: 0x32,
  notification: 0x41,
  commandComplete: 0x43,
  dataRow: 0x44,
  readyForQuery: 0x5a,
} as const

/** Gets a message between these positions, and returns whether it has dealt with it. */
type OnMessage = (bytes: Buffer, start: number, end: number) => boolean

/** The parsers by type: bool, bytea, int8, int4, text, float8 and void. Each returns what the parser of its text returns. */
const parsers: Readonly<Record<number, (field: Buffer) => unknown>> = {
  16: (field) => field[0] === 1,
  17: (field) => field,
  20: (field) => String(field.readBigInt64BE()),
  23: (field) => field.readInt32BE(),
  25: String,
  701: (field) => field.readDoubleBE(),
  2278: String,
}

export function binaryParserOf(oid: number): (field: Buffer) => unknown {
  const refuse = (): never => {
    throw new TypeError(`A binary result has a column of type ${oid}, which has no parser.`)
  }
  return parsers[oid] ?? refuse
}

/**
 * Call this before the client connects.
 * @param onReady - is not called by a version of `pg` that reads its stream in another way. Ask that for text.
 */
export function acceptBinaryRows(client: pg.Client, onMessage: OnMessage, onReady: () => void): void {
  const connection = client.connection as pg.Connection & { attachListeners?(stream: EventEmitter): void }
  const attach = connection.attachListeners?.bind(connection)
  let isBinary = false
  connection.on('rowDescription', ({ fields }: pg.QueryResult) => (isBinary = fields[0]?.format === 'binary'))
  connection.attachListeners = (stream) => {
    const others = new EventEmitter()
    attach?.(others)
    splitMessages(stream, (bytes, start, end) => {
      if (onMessage(bytes, start, end)) return
      if (bytes[start] === messageKinds.notification) {
        client.emit('notification', notificationOf(bytes, start, end))
        return
      }
      const message = bytes.subarray(start, end)
      if (isBinary && message[0] === messageKinds.dataRow) connection.emit('dataRow', { fields: fieldsOf(message) })
      else others.emit('data', message)
    })
    onReady()
  }
}

function splitMessages(stream: EventEmitter, onMessage: (...message: Parameters<OnMessage>) => void): void {
  let chunks: Buffer[] = []
  let missingBytes = messageHeadBytes
  stream.on('data', (chunk: Buffer) => {
    chunks.push(chunk)
    missingBytes -= chunk.length
    if (missingBytes > 0) return
    const bytes = chunks.length === 1 ? chunk : Buffer.concat(chunks)
    let start = 0
    let end = endOf(bytes, start)
    while (end <= bytes.length) {
      onMessage(bytes, start, end)
      start = end
      end = endOf(bytes, start)
    }
    chunks = start === bytes.length ? [] : [bytes.subarray(start)]
    missingBytes = end - bytes.length
  })
}

/** The end of the message at `start`, or of its head if that is incomplete. */
function endOf(bytes: Buffer, start: number): number {
  return start + (start + messageHeadBytes > bytes.length ? messageHeadBytes : 1 + bytes.readUInt32BE(start + 1))
}

/** After the sender's process id, the channel and the payload each end with a zero. */
function notificationOf(bytes: Buffer, start: number, end: number): Omit<pg.Notification, 'processId'> {
  const text = bytes.toString('utf8', start + messageHeadBytes + 4, end - 1)
  const channelEnd = text.indexOf('\0')
  return { channel: text.slice(0, channelEnd), payload: text.slice(channelEnd + 1) }
}

/** After their number, each field has its length, or -1 for null. */
function fieldsOf(row: Buffer): (Buffer | null)[] {
  const fields: (Buffer | null)[] = []
  for (let at = messageHeadBytes + 2; at < row.length;) {
    const length = row.readInt32BE(at)
    fields.push(length < 0 ? null : row.subarray(at + 4, at + 4 + length))
    at += 4 + Math.max(0, length)
  }
  return fields
}
