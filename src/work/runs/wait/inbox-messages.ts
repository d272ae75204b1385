/**
 * Stores a message for a run, as `run.send()` does. The message goes into the run's *inbox*, where it stays until the
 * function takes it with `step.receive`. The same transaction wakes the run if it is waiting for that message, or
 * notifies its worker if it is running.
 *
 * Beside the inbox, the run has these stored parts for its messages. The second is called the message's *receipt*.
 *
 *     sent/           how many messages the run was sent; their numbers order them, whatever the clocks say
 *     sent/MESSAGE    the message with this key was stored, so that a repeated write adds no second one (`spare-messages.ts`)
 *
 * A message for a run that is being cancelled is *held*, unless the cleanup is waiting for it. The sender keeps trying
 * for a few seconds, so that the message is not lost in a run that is about to end. After that, it is stored anyway.
 */
import { CardumenError } from '../../../base/cardumen-error.ts'
import type { Condition, Engine, TransactionResult } from '../../../platform/engine.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import type { Participant } from '../../../core/store/participant.ts'
import type { RequestOptions, WriteGuard } from '../../../core/store/engine-request.ts'
import { encodeRow } from '../../../core/store/row-formats.ts'
import type { Values } from '../../../core/contents/client.ts'
import { contentBytesMax, referenceConditions, inlineBytesMax } from '../../../core/contents/interface.ts'
import { type KnownWorkers, whileWorker } from '../code/live-workers.ts'
import { cancellingRun, isOverdue } from '../state/cancelling.ts'
import {
  awaitsMessage,
  changeOfRun,
  type ClaimRun,
  deliveryOf,
  inboxWriteOf,
  noChange,
  partUnchanged,
  type RunChange,
  together,
} from '../state/run-transactions.ts'
import {
  cancelPart,
  inboxPrefix,
  partsBelow,
  readInbox,
  readPart,
  sentCountIn,
  sentPrefix,
} from '../state/run-parts.ts'
import { type EndedState, existingRow, hasEnded, type InboxItem, type StoredRun } from '../state/rows.ts'
import { type LaterMessages, sharingMessages } from './later-messages.ts'
import { joinEarlierMessage, type Message } from './spare-messages.ts'

/** The inbox is limited, because every execution loads all of it. */
export const unreadMessagesMax = 1_000
const unreadFileBytesMax = 2 * contentBytesMax
const heldMsMax = 5_000

type MessageItem = Extract<InboxItem, { kind: 'message' }>

export interface MessageParts {
  /** Lets this member claim the run that a message wakes. */
  readonly workers?: Pick<KnownWorkers, 'withClaims'>
  readonly member: Participant
  readonly contents: Values
}

export const unreadPrefix: string = `${inboxPrefix}m`

export async function hasUnreadMessage(engine: Engine, key: string): Promise<boolean> {
  return (await engine.runs.parts(key, { prefix: unreadPrefix, partsMax: 1 })).length > 0
}

/** How many messages the run was sent. */
export async function sentCountOf(engine: Engine, key: string): Promise<number> {
  return sentCountIn(key, await readPart(engine, key, sentPrefix))
}

export async function wasSent(engine: Engine, key: string, message: Pick<Message, 'key'>): Promise<boolean> {
  return (await readPart(engine, key, sentPrefix + message.key)) !== undefined
}

/** The names of the receipts older than `version`. A receipt is the part by which a repeated message is recognised. */
export async function receiptsBefore(engine: Engine, key: string, version: number): Promise<string[]> {
  const parts = await partsBelow(engine, key, sentPrefix)
  // The counter and the notes of `../state/fork-notes.ts` share this prefix. Only receipts are empty.
  return parts.filter((part) => part.value.length === 0 && part.version < version).map(({ name }) => name)
}

/** A sentence that names the messages that an ended run did not receive. Undefined if there are none. */
export function unreadOf(inbox: Iterable<{ readonly kind: string; readonly name?: string }>): string | undefined {
  const names = [...inbox].flatMap(({ kind, name }) => (kind === 'message' ? [JSON.stringify(name)] : []))
  if (names.length === 0) return undefined
  const count = names.length === 1 ? '1 message' : `${names.length} messages`
  return `The run ended with ${count} that it had not received: ${[...new Set(names)].slice(0, 3).join(', ')}.`
}

/** Rewrites the message counter, so that the next message sorts after all unread messages. */
export async function recountOf(engine: Engine, { key, row }: StoredRun): Promise<RunChange> {
  const unread = await partsBelow(engine, key, unreadPrefix)
  const least = Number.parseInt(unread.at(-1)?.name.slice(unreadPrefix.length) ?? '-1', 10) + 1
  const value = encodeRow({ sent: Math.max(row.received + unread.length, least) })
  return changeOfRun({ key, parts: [{ name: sentPrefix, value }] })
}

/** The change that delivers messages to a run. `sent` becomes the number of the first. */
export async function deliveryOfMessages(
  { member, contents }: MessageParts,
  run: StoredRun,
  messages: readonly [Message, ...Message[]],
  sent: number,
  claim?: ClaimRun,
): Promise<RunChange> {
  const atMs = member.clock.wallMs()
  const items: MessageItem[] = []
  const conditions: Condition[] = []
  for (const { key, isKeyChosen, name, bytes, startsRun } of messages) {
    const id = messageIdOf(sent + items.length)
    const holder = rowNameOf(run.key, inboxPrefix + id)
    const value = await contents.store(bytes, holder, undefined, run.row.tags)
    conditions.push(...referenceConditions(value, holder))
    items.push({
      kind: 'message',
      id,
      name,
      atMs,
      value,
      ...(startsRun === true && { startsRun }),
      ...(isKeyChosen === true && { senderKey: key }),
    })
  }
  const waking = items.find(({ name }) => awaitsMessage(run.row.state, name))
  const claimed = waking && (await claim?.(run.key, run.row, waking))
  const item = waking ?? (items[0] as MessageItem)
  const parts = [
    ...items.filter((each) => each !== item).map(inboxWriteOf),
    ...messages.map(({ key }) => ({ name: sentPrefix + key, value: new Uint8Array(0) })),
    { name: sentPrefix, value: encodeRow({ sent: sent + items.length }) },
  ]
  return together(deliveryOf(run, item, atMs, claimed), claimed ? whileWorker(member.address) : noChange, {
    conditions,
    then: [],
    runs: [{ key: run.key, parts }],
  })
}

export function messageIdOf(sent: number): string {
  return `m${String(sent).padStart(9, '0')}`
}

export interface MessageTerms {
  /** Until this time of `clock.now`, a run that is being cancelled takes the message only if its cleanup waits for it. */
  readonly heldUntilMs: number
  /** Returns a change to commit with the message, or the error with which the run refuses it. */
  readonly admit?: (run: StoredRun) => Promise<RunChange | Error>
  readonly later?: LaterMessages | undefined
}

/** A message is held only briefly, since the cleanup may ask for it much later, or may be waiting for the sender. */
export function heldUntilMsOf({ clock }: Participant, { timeoutMs = Infinity }: RequestOptions): number {
  return clock.now() + Math.min(heldMsMax, timeoutMs / 2)
}

/** Whether the message is to be held if the run is being cancelled. */
export function mayBeHeld(
  { clock }: Participant,
  { row: { state } }: StoredRun,
  name: string,
  heldUntilMs: number,
): boolean {
  // A cancellation or a deadline ends all earlier waits, so a wait that is still open belongs to the cleanup.
  const isWaiting = state.kind === 'waiting' && (state.wakeAtMs ?? Infinity) > clock.wallMs()
  return clock.now() < heldUntilMs && !(isWaiting && awaitsMessage(state, name))
}

/** @throws CardumenError `run-ended`, `run-cancelling`, `capacity-reached`. */
export async function storeMessage(
  parts: MessageParts,
  key: string,
  message: Message,
  progress: WriteGuard,
  { heldUntilMs, admit, later }: MessageTerms,
): Promise<void> {
  const { engine, clock } = parts.member
  for (;;) {
    const candidates = sharingMessages(message, later)
    const names = [sentPrefix, sentPrefix + message.key, cancelPart, ...candidates.map((each) => sentPrefix + each.key)]
    const [run, found] = await Promise.all([existingRow(engine, key), engine.runs.parts(key, { names })])
    const [counter, receipt, cancellation, ...laterReceipts] = names.map((name) =>
      found.find((part) => part.name === name),
    )
    if (receipt !== undefined && (await joinEarlierMessage(parts, run, message, progress))) return
    // The run has moved to another key. Its own receipt is checked first, above, because a message without a sender's
    // key was passed on under a new key, and the successor would not recognise a repeat.
    if ('successor' in run.row.state && admit === undefined)
      return await storeMessage(parts, run.row.state.successor.key, message, progress, { heldUntilMs })
    const sent = sentCountIn(key, counter)
    const also = admit === undefined ? noChange : await admit(run)
    const needsLiveRun = mayBeHeld(parts.member, run, message.name, heldUntilMs)
    let refusal = 'conditions' in also ? await refusalOf(engine, run, sent, message) : also
    // A run that only repeats undos reads nothing. A start waits until it can replace the run.
    const { endedAs } = run.row
    if (endedAs !== undefined) refusal ??= heldUntilMs === Infinity ? cancellingRun(key) : endedRun(endedAs)
    const isCancelling = cancellation !== undefined || isOverdue(run.row, clock.wallMs())
    if (needsLiveRun && isCancelling) refusal ??= cancellingRun(key)
    if (refusal !== undefined) {
      // An earlier attempt may have just stored this message, and so ended the run or filled its inbox.
      if (await joinEarlierMessage(parts, run, message, progress)) return
      throw refusal
    }
    // Later messages share this commit, up to the first that might be a duplicate, or be held or refused.
    const room = isCancelling ? 0 : unreadMessagesMax - (sent + 1 - run.row.received)
    const firstLeft = laterReceipts.findIndex((each, at) => each !== undefined || at >= room)
    const shared = firstLeft === -1 ? candidates : candidates.slice(0, firstLeft)
    // Every message writes the counter, so this also fails if the same message was stored meanwhile.
    const isNext = partUnchanged(key, sentPrefix, counter)
    const isLive = needsLiveRun || shared.length > 0 ? partUnchanged(key, cancelPart, undefined) : noChange
    const changeOf = async (claim?: ClaimRun): Promise<RunChange> =>
      together(
        await deliveryOfMessages(parts, run, [message, ...shared], sent, claim),
        isNext,
        isLive,
        also as RunChange,
      )
    const write = async (claim?: ClaimRun): Promise<TransactionResult> => await progress.transact(await changeOf(claim))
    // A run that is claimed in this commit is given only the one message that wakes it. So a commit of several messages
    // claims nothing.
    const isStored =
      later !== undefined && shared.length > 0
        ? await later.commit(await changeOf(), shared.length)
        : (await (parts.workers?.withClaims(write) ?? write())).succeeded
    if (isStored) return
  }
}

async function refusalOf(
  engine: Engine,
  { key, row }: StoredRun,
  sent: number,
  { name, bytes: { length: sizeBytes } }: Message,
): Promise<CardumenError | undefined> {
  if (hasEnded(row.state)) return endedRun(row.state)
  // An inbox full of unwanted messages must not block the message that the run is waiting for.
  if (row.state.kind === 'waiting' && row.state.messages?.includes(name) === true) return undefined
  if (sent - row.received >= unreadMessagesMax) return inboxFull(`${unreadMessagesMax} messages`)
  if (sizeBytes <= inlineBytesMax) return undefined
  let unreadBytes = 0
  for (const item of await readInbox(engine, key))
    if (item.kind === 'message' && !(item.value instanceof Uint8Array)) unreadBytes += item.value.sizeBytes
  const fits = unreadBytes + Math.min(sizeBytes, contentBytesMax) <= unreadFileBytesMax
  return fits ? undefined : inboxFull(`${unreadBytes} bytes of messages`)
}

export function endedRun({ kind }: EndedState): CardumenError {
  return new CardumenError('run-ended', `The run has ended (${kind}) and takes no more messages.`, {
    hint: 'Read its result, retry it first, or start a new run with another key.',
  })
}

function inboxFull(amount: string): CardumenError {
  return new CardumenError('capacity-reached', `The run has ${amount} that it has not received.`, {
    hint: 'Send it later, or check that step.receive asks for the names that are sent.',
  })
}
