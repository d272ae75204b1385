/**
 * The rows of a topic. Messages are numbered from 1, without gaps.
 *
 *     topic/head/ID/                  which numbers are kept, and which member combines the publishers' batches (`appender.ts`)
 *     topic/log/ID/LAST               the messages of one commit, under the number of the last; never rewritten
 *     topic/id/ID/TEXT                empty; exists as long as the message that was published with this id
 *     topic/subscription/ID/NAME/     how far a subscription has come (`cursor.ts`)
 *     topic/failed/ID/NAME/ROUND/N    a page of its failed messages (`failed-pages.ts`)
 *     topic/wanted/ID/[NAME]          asks the writers of the head or a subscription to pause (`shared-row.ts`)
 *
 * Keys that are watched end with a slash, so that none is a prefix of another.
 */
import { isCardumenError } from '../../base/cardumen-error.ts'
import type { Address } from '../../base/identifiers.ts'
import { sortableNumber } from '../../base/sortable-number.ts'
import { attempt } from '../../base/thrown.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { malformed, pagesOf } from '../../kernel/engine-rows.ts'
import type { Engine, Entry } from '../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../core/store/row-formats.ts'
import { type Cursor, cursorAt, type Open } from './cursor.ts'
import type { Resource } from '../../core/naming/resources/interface.ts'

/** Where the rows of a topic are. It grants nothing. */
export type TopicLocation = Pick<Resource, 'id' | 'path' | 'object'>

export const headPrefix = 'topic/head/'

export interface Head {
  readonly path: string
  readonly first: number
  readonly next: number
  /** The time of the last segment. Times never decrease along the log, whatever the publishers' clocks say. */
  readonly atMs: number
  readonly retentionMs: number
  /** A publisher has stated the retention. Unset in older rows. */
  readonly isRetentionStated?: true
  readonly combiner?: Combiner | undefined
}

export interface Combiner {
  readonly address: Address
  readonly capability: Capability
  /** Random, so a term that has ended never returns. */
  readonly term: string
}

export interface LogSegment {
  readonly first: number
  readonly atMs: number
  /** Random. A publisher recognises its segment by it if the engine's answer was lost. */
  readonly token: string
  /** The tokens of further publishers, whose batches were combined with the first. */
  readonly otherTokens?: readonly string[]
  readonly ids: readonly string[]
  /** The key is empty if there is none. */
  readonly messages: readonly (readonly [key: string, value: Uint8Array])[]
}

export type Row = Pick<Entry, 'key' | 'value' | 'revision'>

type StoredOpen = readonly [number, number, number?, number?, Open['state']?, string?]

interface StoredCursor extends Omit<Cursor, 'open'> {
  readonly open: readonly StoredOpen[]
  /**
   * Stands for `next` while lanes are parked, and the stored `next` is then beyond every message.
   */
  readonly parkedNext?: number
}

export function prefixOf(part: 'head' | 'log' | 'id' | 'subscription' | 'failed' | 'wanted', id: string): string {
  return `topic/${part}/${id}/`
}

export function segmentKeyOf(id: string, last: number): string {
  return prefixOf('log', id) + sortableNumber(last)
}

export function idKeyOf(id: string, messageId: string): string {
  return prefixOf('id', id) + messageId
}

export function subscriptionKeyOf(id: string, name: string): string {
  return `${prefixOf('subscription', id)}${name}/`
}

export function encodeCursor(cursor: Cursor): Uint8Array {
  const parking = cursor.parked.length > 0 && { next: Number.MAX_SAFE_INTEGER, parkedNext: cursor.next }
  return encodeRow({ ...cursor, open: cursor.open.map(storedOpenOf), ...parking })
}

/** Returns a new object, which the caller may change. */
export function cursorOf(row: Row): Cursor {
  const { parkedNext, ...stored } = decodeRow(row) as StoredCursor
  const { round, next, open } = stored
  if (!Array.isArray(open) || !Array.isArray(stored.holds) || typeof next !== 'number') throw malformed(row.key)
  return { ...cursorAt(next, round), ...stored, next: parkedNext ?? next, open: open.map(openOf) }
}

export function encodePage(messages: readonly Open[]): Uint8Array {
  return encodeRow({ messages: messages.map(storedOpenOf) })
}

/** Empty if the row is damaged. */
export function pageOf(row: Row): Open[] {
  const { messages } = contentOf(row) as { readonly messages: readonly StoredOpen[] }
  return attempt(() => messages.map(openOf)) ?? []
}

/** Undefined if the row is damaged. */
export function segmentOf(row: Row): LogSegment | undefined {
  const segment = contentOf(row) as LogSegment
  const { first, atMs, ids, messages } = segment
  const isSound =
    Number.isSafeInteger(first) &&
    first > 0 &&
    typeof atMs === 'number' &&
    Array.isArray(ids) &&
    Array.isArray(messages) &&
    row.key.endsWith(sortableNumber(first + messages.length - 1)) &&
    messages.every((each) => Array.isArray(each) && typeof each[0] === 'string' && each[1] instanceof Uint8Array)
  return isSound ? segment : undefined
}

/** Begins with the segment that has this message, or with a later one if that has expired or is damaged. */
export async function segmentsFrom(
  engine: Engine,
  id: string,
  number: number,
  entriesMax: number,
): Promise<LogSegment[]> {
  let after = segmentKeyOf(id, number - 1)
  for (;;) {
    const { entries, more } = await engine.list(prefixOf('log', id), { after, entriesMax })
    const segments = entries.flatMap((entry) => segmentOf(entry) ?? [])
    if (segments.length > 0 || !more) return segments
    after = (entries.at(-1) as Entry).key
  }
}

/** Has no fields if the row is damaged. @throws CardumenError `state-newer`. */
function contentOf(row: Row): object {
  try {
    return decodeRow(row)
  } catch (error) {
    if (isCardumenError(error, 'state-damaged')) return {}
    throw error
  }
}

function storedOpenOf({ number, lane, attempts, failedAtMs, state, reason }: Open): StoredOpen {
  if (attempts === 0 && failedAtMs === 0 && state === 'due') return [number, lane]
  return reason === undefined
    ? [number, lane, attempts, failedAtMs, state]
    : [number, lane, attempts, failedAtMs, state, reason]
}

function openOf([number, lane, attempts = 0, failedAtMs = 0, state = 'due', reason]: StoredOpen): Open {
  const message: Open = { number, lane, attempts, failedAtMs, state }
  if (reason !== undefined) message.reason = reason
  return message
}

/**
 * Deletes the rows before the resource, so that a failed call can be repeated. Every write needs the resource, so a
 * second pass afterwards finds everything that was published during the first.
 */
export async function removeTopic(engine: Engine, id: string, removeResource: () => Promise<unknown>): Promise<void> {
  const removeRows = async (): Promise<void> => {
    for (const part of ['subscription', 'failed', 'id', 'log', 'wanted', 'head'] as const)
      for await (const { entries } of pagesOf(engine, prefixOf(part, id)))
        await Promise.all(entries.map((entry) => engine.delete(entry.key)))
  }
  await removeRows()
  await removeResource()
  await removeRows()
}
