/**
 * The messages of the group machine as bytes: one MessagePack array, `[kind, from, to, …fields]`.
 *
 * An entry is `[sender, count, bytes]` for a message and `[seats, newcomers]` for a view. Later versions may append fields.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import { decode, encode } from '../../base/codec/codec.ts'
import type { Body, Entry, Message, ViewEntry } from '../../protocols/group/messages.ts'

const kinds = { DATA: 0, ORDER: 1, STATUS: 2, WELCOME: 3, FETCH: 4, ENTRIES: 5 } as const

export function encodeMessage({ from, to, body }: Message): Uint8Array {
  const kind = kinds[body.kind]
  switch (body.kind) {
    case 'DATA':
      return encode([kind, from, to, body.count, body.bytes])
    case 'ORDER':
      return encode([
        kind,
        from,
        to,
        body.after,
        body.entries.map(fieldsOf),
        body.accepted,
        body.stable,
        body.wantsStatus,
      ])
    case 'STATUS':
      return encode([kind, from, to, body.stored, body.hasState])
    case 'WELCOME':
      return encode([kind, from, to, body.after, body.view])
    case 'FETCH':
      return encode([kind, from, to, body.after])
    case 'ENTRIES':
      return encode([kind, from, to, body.after, body.entries.map(fieldsOf)])
  }
}

/** Undefined if the bytes are malformed. */
export function decodeMessage(bytes: Uint8Array): Message | undefined {
  try {
    const fields = decode(bytes)
    if (!isList(fields)) return undefined
    const [, from, to] = fields
    const body = bodyOf(fields)
    return body && typeof from === 'string' && typeof to === 'string' ? { kind: body.kind, from, to, body } : undefined
  } catch (error) {
    if (isCardumenError(error)) return undefined
    throw error
  }
}

function bodyOf([kind, , , first, second, accepted, stable, wantsStatus]: readonly unknown[]): Body | undefined {
  if (!isWhole(first)) return undefined
  switch (kind) {
    case kinds.DATA:
      return second instanceof Uint8Array ? { kind: 'DATA', count: first, bytes: second } : undefined
    case kinds.ORDER: {
      const entries = entriesOf(second)
      if (entries === undefined || !isWhole(accepted) || !isWhole(stable)) return undefined
      return { kind: 'ORDER', after: first, entries, accepted, stable, wantsStatus: wantsStatus === true }
    }
    case kinds.STATUS:
      return { kind: 'STATUS', stored: first, hasState: second === true }
    case kinds.WELCOME:
      return isWhole(second) ? { kind: 'WELCOME', after: first, view: second } : undefined
    case kinds.FETCH:
      return { kind: 'FETCH', after: first }
    case kinds.ENTRIES: {
      const entries = entriesOf(second)
      return entries && { kind: 'ENTRIES', after: first, entries }
    }
    default:
      return undefined
  }
}

function fieldsOf(entry: Entry): unknown[] {
  return entry.kind === 'message' ? [entry.sender, entry.count, entry.bytes] : [entry.seats, entry.newcomers]
}

function entriesOf(list: unknown): Entry[] | undefined {
  const entries = isList(list) ? list.map(entryOf) : undefined
  return entries?.every((entry) => entry !== undefined) === true ? entries : undefined
}

function entryOf(fields: unknown): Entry | undefined {
  if (!isList(fields)) return undefined
  const [first, second, bytes] = fields
  if (typeof first === 'string' && isWhole(second) && bytes instanceof Uint8Array)
    return { kind: 'message', sender: first, count: second, bytes }
  const isView =
    isList(first) && first.every(isMemberInfo) && isList(second) && second.every((id) => typeof id === 'string')
  return isView ? { kind: 'view', seats: first, newcomers: second } : undefined
}

function isMemberInfo(value: unknown): value is ViewEntry['seats'][number] {
  const { id, address, host, sent } = Object(value) as Record<string, unknown>
  return [id, address, host].every((text) => typeof text === 'string') && isWhole(sent)
}

function isList(value: unknown): value is readonly unknown[] {
  return Array.isArray(value)
}

function isWhole(value: unknown): value is number {
  return Number.isSafeInteger(value)
}
