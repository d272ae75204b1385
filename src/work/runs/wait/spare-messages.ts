/**
 * Deduplicates the messages that are sent to a run under the same key, without letting an invalid one shut out a valid
 * one. Of the messages with one key, the first that the run's schema accepts counts. But only the run has that schema,
 * so a sender cannot know whether an earlier message will be accepted.
 *
 * So while the first message is unread, one with the same key and another value is stored beside it, as a *spare*. If
 * the run accepts the first, the spares are removed with it. If the run refuses it, the worker puts the oldest spare in
 * its place before recording the refusal, or frees the key if there is no spare.
 */
import { equalBytes } from '../../../base/bytes.ts'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { attempt } from '../../../base/thrown.ts'
import type { Engine } from '../../../platform/engine.ts'
import { spareSuffix } from '../../model/journal.ts'
import { rowNameOf, type RunPart } from '../../../platform/run-store.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import type { Participant } from '../../../core/store/participant.ts'
import { encodeRow } from '../../../core/store/row-formats.ts'
import type { Values } from '../../../core/contents/client.ts'
import { inlineBytesMax, referenceConditions } from '../../../core/contents/interface.ts'
import type { InboxItem, SpareMessage, StoredRun } from '../state/rows.ts'
import {
  inboxItemOf,
  inboxPrefix,
  partsBelow,
  readPart,
  rowOfPart,
  sentCountIn,
  sentPrefix,
} from '../state/run-parts.ts'
import { changeOfRun, inboxWriteOf, partUnchanged, type RunChange, together } from '../state/run-transactions.ts'

const sparesMax = 100
/** For the values that are stored in the part itself. */
const spareBytesMax = 4 * inlineBytesMax

export interface Message {
  readonly key: string
  /** Set if the sender gave the key, which may then come again with another value. */
  readonly isKeyChosen?: boolean | undefined
  readonly name: string
  readonly bytes: Uint8Array
  /** The message would have started a new run if this run had already ended (`../start/start-with-message.ts`). */
  readonly startsRun?: boolean | undefined
}

export interface UnreadMessage {
  readonly part: RunPart
  readonly item: Extract<InboxItem, { kind: 'message' }>
}

/**
 * Resolves to false if the message's key is free. Otherwise the message is a spare now, or can never count.
 * @throws CardumenError `capacity-reached`.
 */
export async function joinEarlierMessage(
  { member: { engine, clock }, contents }: { readonly member: Participant; readonly contents: Values },
  { key, row }: Pick<StoredRun, 'key' | 'row'>,
  message: Message,
  guard: WriteGuard,
): Promise<boolean> {
  let known: RunPart | undefined
  for (;;) {
    const receipt = await readPart(engine, key, sentPrefix + message.key)
    if (receipt === undefined) return false
    // The first message has left the inbox and kept its receipt, so the run has accepted it.
    if (message.isKeyChosen !== true || receipt.version === known?.version) return true
    const first = await findUnread(engine, key, message.key)
    if (first === undefined) {
      known = receipt
      continue
    }
    const { part, item } = first
    // A spare that replaces the first message outlives this inbox item. So its large value is referenced by the run,
    // and not by the item.
    const holder = rowNameOf(key)
    const value = await contents.store(message.bytes, holder, undefined, row.tags)
    const { name, startsRun } = message
    const spare = { name, atMs: clock.wallMs(), value, ...(startsRun === true && { startsRun }) }
    if ([item, ...(item.spares ?? [])].some((other) => isSameMessage(other, spare))) return true
    const spares = [...(item.spares ?? []), spare]
    checkSpares(message.key, spares)
    const write = changeOfRun({ key, parts: [inboxWriteOf({ ...item, spares })] })
    const isHeld = { conditions: referenceConditions(value, holder), then: [] }
    if ((await guard.transact(together(partUnchanged(key, part.name, part), write, isHeld))).succeeded) return true
  }
}

/**
 * The change that takes the key from a message that the run has refused. Undefined if it has none.
 * The message itself stays, and is removed with the record of its refusal.
 */
export async function keyRelease(
  engine: Engine,
  key: string,
  id: string,
): Promise<{ readonly change: RunChange; readonly hasSpare: boolean } | undefined> {
  const unread = await readUnread(engine, key, id)
  if (unread === undefined) return undefined
  const { senderKey, spares: [next, ...spares] = [], ...refused } = unread.item
  if (senderKey === undefined) return undefined
  const isCurrent = partUnchanged(key, unread.part.name, unread.part)
  if (next === undefined) {
    const parts = [inboxWriteOf(refused), { name: sentPrefix + senderKey }]
    return { change: together(isCurrent, changeOfRun({ key, parts })), hasSpare: false }
  }
  // From now on the spare counts among the messages that the run was sent.
  const counter = await readPart(engine, key, sentPrefix)
  const sent = sentCountIn(key, counter)
  const parts = [
    inboxWriteOf(refused),
    inboxWriteOf({ ...next, kind: 'message', id: id + spareSuffix, senderKey, spares }),
    { name: sentPrefix, value: encodeRow({ sent: sent + 1 }) },
  ]
  const change = together(isCurrent, partUnchanged(key, sentPrefix, counter), changeOfRun({ key, parts }))
  return { change, hasSpare: true }
}

export async function readUnread(engine: Engine, key: string, id: string): Promise<UnreadMessage | undefined> {
  const part = await readPart(engine, key, inboxPrefix + id)
  const item = part && inboxItemOf(rowOfPart(key, part))
  return part !== undefined && item?.kind === 'message' ? { part, item } : undefined
}

async function findUnread(engine: Engine, key: string, senderKey: string): Promise<UnreadMessage | undefined> {
  for (const part of await partsBelow(engine, key, `${inboxPrefix}m`)) {
    // Another message that is damaged is no reason to refuse this one.
    const item = attempt(() => inboxItemOf(rowOfPart(key, part)))
    if (item?.kind === 'message' && item.senderKey === senderKey) return { part, item }
  }
  return undefined
}

function isSameMessage({ name, value: left }: SpareMessage, { name: otherName, value: right }: SpareMessage): boolean {
  if (name !== otherName) return false
  if (left instanceof Uint8Array) return right instanceof Uint8Array && equalBytes(left, right)
  return !(right instanceof Uint8Array) && left.digest === right.digest
}

function checkSpares(senderKey: string, spares: readonly SpareMessage[]): void {
  const sizeBytes = spares.reduce((sum, { value }) => sum + (value instanceof Uint8Array ? value.length : 0), 0)
  if (spares.length <= sparesMax && sizeBytes <= spareBytesMax) return
  const message = `The run has ${spares.length} different messages with the key ${JSON.stringify(senderKey)}, and has received none.`
  throw new CardumenError('capacity-reached', message, { hint: 'Send it later, or give each message its own key.' })
}
