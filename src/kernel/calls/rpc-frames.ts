/**
 * Encodes and decodes the messages of the rpc protocol.
 *
 * Each message has its own frame kind, a short header at fixed offsets, and a body that is passed on unchanged:
 *
 *   all    slot u16, sequence u48
 *   REQ    incarnation u48, remaining u48 (all ones: no deadline), window u16, priority u8, port 16, selector u16 + bytes
 *   REP    status u8, count u32      ITM  index u32      CRE  received u32, limit u32, resend u8
 *   IAA    phase u8                  AU   what u8        ACK, AYA, TA, CAN  nothing more
 *
 * The trace context of a REQ is an extension of its frame, which members that do not know it skip.
 *
 * Encoding writes into one shared header buffer, which the link copies at once. Decoding checks every field and returns
 * undefined for a malformed message, which is then dropped and counted.
 */
import { BoundedMap } from '../../base/bounded-map.ts'
import { messageBytesMax } from '../../base/frames/cells.ts'
import {
  extensionIn,
  extensionType,
  kindWithExtensions,
  withExtension,
  readU16,
  readU32,
  readU48,
  writeU16,
  writeU32,
  writeU48,
} from '../../base/frames/frame.ts'
import { type Port, port } from '../../base/identifiers.ts'
import { fromUtf8, toUtf8 } from '../../base/text.ts'
import { traceContextCharactersMax } from '../../platform/tracer.ts'
import type { Message, ReplyStatus, Req } from '../../protocols/rpc/messages.ts'
import { portBytes, writePort } from '../capabilities/capability.ts'
import { selectorBytesMax } from './selector.ts'

export const firstKind = 16
const kinds = [
  'REQ',
  'REP',
  'ACK',
  'AYA',
  'IAA',
  'TA',
  'AU',
  'CAN',
  'ITM',
  'CRE',
] as const satisfies readonly Message['kind'][]
/** Number of frame kinds that these messages use, from `firstKind` on. */
export const kindsCount = kinds.length
const kindNumbers = Object.fromEntries(kinds.map((kind, index) => [kind, firstKind + index])) as Record<
  Message['kind'],
  number
>
const statuses: readonly ReplyStatus[] = ['ok', 'failed', 'dropped', 'lost', 'interrupted']
const phases = ['waiting', 'running', 'done'] as const
const refusals = ['port', 'incarnation', 'call', 'member'] as const

const selectorStart = 41
export const headerBytesMax = selectorStart + selectorBytesMax
const noDeadline = 2 ** 48 - 1
const nothing = new Uint8Array(0)

const sharedHeader = new Uint8Array(headerBytesMax)
/** Views of the shared header by length, because a whole array is copied faster than a part. */
const headerViews = new Array<Uint8Array | undefined>(headerBytesMax + 1)
/** Port and selector of the last REQ. They are still in the shared header: no other message reaches that far. */
let writtenPort: Port | undefined
let writtenSelector: Uint8Array | undefined

const encoded = {
  kind: 0,
  /** Valid until the next `encodeMessage`. */
  header: sharedHeader as Uint8Array,
  headerBytes: 0,
  body: undefined as Uint8Array | undefined,
}

export function encodeMessage(message: Message): Readonly<typeof encoded> {
  const header = sharedHeader
  encoded.kind = kindNumbers[message.kind]
  encoded.body = undefined
  writeU16(header, 0, message.slot)
  writeU48(header, 2, message.sequence)
  encoded.headerBytes = writeRest(header, message)
  encoded.header = headerViews[encoded.headerBytes] ??= header.subarray(0, encoded.headerBytes)
  if (message.kind === 'REQ' && message.traceContext !== undefined) addTraceContext(message.traceContext, message.body)
  return encoded
}

/** A request of nearly the largest size has no room for it, and goes without. */
function addTraceContext(context: string, body: Uint8Array): void {
  const header = withExtension(extensionType.traceContext, toUtf8(context), encoded.header)
  if (header.length + body.length > messageBytesMax) return
  encoded.kind += kindWithExtensions
  encoded.header = header
  encoded.headerBytes = header.length
}

function traceContextIn(extensions: Uint8Array): string | undefined {
  const bytes = extensionIn(extensions, extensionType.traceContext)
  return bytes !== undefined && bytes.length <= traceContextCharactersMax ? fromUtf8(bytes) : undefined
}

function writeRest(header: Uint8Array, message: Message): number {
  switch (message.kind) {
    case 'REQ':
      encoded.body = message.body
      return writeReq(header, message)
    case 'REP':
      header[8] = statuses.indexOf(message.status)
      writeU32(header, 9, message.count)
      encoded.body = message.body
      return 13
    case 'ITM':
      writeU32(header, 8, message.index)
      encoded.body = message.body
      return 12
    case 'CRE':
      writeU32(header, 8, message.received)
      writeU32(header, 12, message.limit)
      header[16] = message.resend ? 1 : 0
      return 17
    case 'IAA':
      header[8] = phases.indexOf(message.phase)
      return 9
    case 'AU':
      header[8] = refusals.indexOf(message.what)
      return 9
    case 'ACK':
    case 'AYA':
    case 'TA':
    case 'CAN':
      return 8
  }
}

function writeReq(header: Uint8Array, message: Req): number {
  writeU48(header, 8, message.incarnation)
  const { remainingMs } = message
  writeU48(header, 14, remainingMs < noDeadline ? Math.max(0, Math.ceil(remainingMs)) : noDeadline)
  writeU16(header, 20, message.window)
  header[22] = message.priority
  if (message.port !== writtenPort) writePort(header, 23, message.port)
  writtenPort = message.port
  writeU16(header, selectorStart - 2, message.selector.length)
  if (message.selector !== writtenSelector) header.set(message.selector, selectorStart)
  writtenSelector = message.selector
  return selectorStart + message.selector.length
}

/** The body is a view of `bytes`. */
export function decodeMessage(
  kind: number,
  bytes: Uint8Array,
  start: number,
  end: number,
  extensions?: Uint8Array,
): Message | undefined {
  const name = kinds[kind - firstKind]
  if (name === undefined || end - start < 8) return undefined
  const slot = readU16(bytes, start)
  const sequence = readU48(bytes, start + 2)
  const rest = start + 8
  switch (name) {
    case 'REQ': {
      const req = readReq(slot, sequence, bytes, rest, end)
      return req && extensions ? { ...req, traceContext: traceContextIn(extensions) } : req
    }
    case 'REP': {
      const status = statuses[bytes[rest] ?? 255]
      if (status === undefined || end < rest + 5) return undefined
      return {
        kind: 'REP',
        slot,
        sequence,
        status,
        count: readU32(bytes, rest + 1),
        body: bytes.subarray(rest + 5, end),
      }
    }
    case 'ITM':
      if (end < rest + 4) return undefined
      return { kind: 'ITM', slot, sequence, index: readU32(bytes, rest), body: bytes.subarray(rest + 4, end) }
    case 'CRE':
      if (end !== rest + 9) return undefined
      return readCre(slot, sequence, bytes, rest)
    case 'IAA': {
      const phase = end === rest + 1 ? phases[bytes[rest] ?? 255] : undefined
      return phase && { kind: 'IAA', slot, sequence, phase }
    }
    case 'AU': {
      const what = end === rest + 1 ? refusals[bytes[rest] ?? 255] : undefined
      return what && { kind: 'AU', slot, sequence, what }
    }
    case 'ACK':
    case 'AYA':
    case 'TA':
    case 'CAN':
      return end === rest ? { kind: name, slot, sequence } : undefined
  }
}

function readReq(slot: number, sequence: number, bytes: Uint8Array, at: number, end: number): Req | undefined {
  const selectorAt = at + selectorStart - 8
  if (end < selectorAt) return undefined
  const selectorBytes = readU16(bytes, selectorAt - 2)
  const bodyStart = selectorAt + selectorBytes
  if (selectorBytes > selectorBytesMax || end < bodyStart) return undefined
  const remaining = readU48(bytes, at + 6)
  return {
    kind: 'REQ',
    slot,
    sequence,
    incarnation: readU48(bytes, at),
    remainingMs: remaining === noDeadline ? Number.POSITIVE_INFINITY : remaining,
    window: readU16(bytes, at + 12),
    priority: bytes[at + 14] ?? 0,
    port: portAt(bytes, at + 15),
    selector: bytes.subarray(selectorAt, bodyStart),
    body: bodyStart === end ? nothing : bytes.subarray(bodyStart, end),
  }
}

function readCre(slot: number, sequence: number, bytes: Uint8Array, at: number): Message {
  const resend = bytes[at + 8] === 1
  return { kind: 'CRE', slot, sequence, received: readU32(bytes, at), limit: readU32(bytes, at + 4), resend }
}

interface KnownPort {
  readonly bytes: Uint8Array
  readonly port: Port
}
const knownPortsMax = 1_024
const knownPorts = new BoundedMap<number, KnownPort>(knownPortsMax)

/** Caches the text of recently received ports, because the same few appear in most messages. */
function portAt(bytes: Uint8Array, at: number): Port {
  // V8 looks up 30 bits without allocating a number.
  const key = readU32(bytes, at) >>> 2
  const known = knownPorts.get(key)
  if (known !== undefined && isSame(known.bytes, bytes, at)) return known.port
  const own = bytes.slice(at, at + portBytes)
  const made = port(own.toHex())
  knownPorts.set(key, { bytes: own, port: made })
  return made
}

function isSame(known: Uint8Array, bytes: Uint8Array, at: number): boolean {
  for (let index = 0; index < portBytes; index++) if (known[index] !== bytes[at + index]) return false
  return true
}
