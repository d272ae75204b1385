/**
 * Moves a run to the key that its function derives from the arguments (`fromArguments`), if the caller could not know
 * that key. Such a run was started under a generated, *provisional* key. The first worker that claims it finds the
 * right key (`late-defaults.ts`), and calls this before the function begins.
 *
 * One commit creates the *successor* under the right key, unless that run exists, and ends the provisional run with a
 * reference to it. Every operation that takes a key follows the reference (`../read/stored-keys.ts`).
 *
 * A provisional run that already has messages passes them on before it ends. Meanwhile it has the reference in
 * `passesTo`, so that a cancellation reaches the successor too.
 */
import { CardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import { encode } from '../../../base/codec/codec.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import { WriteGuard } from '../../../core/store/engine-request.ts'
import { type Claim, isOver, vacate, withInstance } from '../create/key-reuse.ts'
import { isDrawnKey } from '../create/planner.ts'
import {
  changeOfRun,
  firstRow,
  noChange,
  partUnchanged,
  type RunChange,
  startOf,
  together,
} from '../state/run-transactions.ts'
import { ownTagsOf } from '../state/inherited-tags.ts'
import { bellPart, sentPrefix } from '../state/run-parts.ts'
import { readRun, runIdOf, type RunSpec, type StoredRun } from '../state/rows.ts'
import { enter } from '../state/transitions.ts'
import { storeMessage } from '../wait/inbox-messages.ts'
import { readUnread, type UnreadMessage } from '../wait/spare-messages.ts'
import type { RunRecord } from './run-record.ts'

type DeclaredKey = Pick<Claim, 'key' | 'onConflict'>

/** Whether the run has its key only because its start gave none. */
export function hasProvisionalKey({ key, row }: Pick<StoredRun, 'key' | 'row'>): boolean {
  if (row.parent !== undefined) return row.parent.isKeyChosen !== true
  return (row.startId ?? row.trigger) === undefined && isDrawnKey(key)
}

/**
 * If the run is still running afterwards, call this again.
 * @param settings - the fields that the defaults decide.
 * @throws CardumenError `run-exists`; `option-invalid` if a parent awaits the run, since its journal has the other key.
 */
export async function passToKey(record: RunRecord, declared: DeclaredKey, settings: Partial<RunSpec>): Promise<void> {
  const { key } = declared
  const { parent, functionName } = record.row
  // This run keeps its arguments however it ends, so a deletion by tag must find it.
  if (settings.tags !== undefined) await record.update({ tags: settings.tags })
  if (parent?.awaits === true)
    throw new CardumenError(
      'option-invalid',
      `${functionName} takes its key from its arguments, which step.call cannot know of a work that is only named. Import the work's definition, or give the key with step.with({ key }).`,
    )
  const { start, runId } = await record.context.retry(() => successorOf(record, declared, settings))
  const noNews = changeOfRun({ key: record.key, ifParts: [{ name: bellPart, version: 0 }] })
  if (record.inbox.size > 0 && start !== noChange) {
    await record.update({ passesTo: key }, together(start, noNews))
    await record.refreshInbox()
    return
  }
  await passMessages(record, key)
  const message = `The run continues as ${JSON.stringify(key)}, the key that its arguments give.`
  const value = encode(new CardumenError('cancelled', message))
  const isShared = parent !== undefined && declared.onConflict === 'use-existing'
  const successor = { key, runId, ...(isShared && { isShared }) }
  const state = enter.ended('end', record.nowMs, { kind: 'cancelled', value, successor })
  await record.update({ state }, together(start, noNews))
  if (record.row.state.kind === 'running') await record.refreshInbox()
}

async function successorOf(
  { key: formerKey, row, context, nowMs }: RunRecord,
  { key, onConflict }: DeclaredKey,
  settings: Partial<RunSpec>,
): Promise<{ readonly start: RunChange; readonly runId: string }> {
  const { engine, contents, starts } = context
  const parent =
    onConflict === 'use-existing' ? undefined : row.parent && ({ ...row.parent, isKeyChosen: true } as const)
  const startId = parent === undefined ? formerKey : undefined
  const claim: Claim = { key, startId, onConflict }
  for (;;) {
    const existing = await readRun(engine, key)
    if (existing === undefined) break
    const isOwn = runIdOf(existing.row) === runIdOf({ ...row, startId })
    if (isOwn || !isOver(existing.row, nowMs)) {
      await starts.checkSameCall(existing.row, row, claim, false)
      return { start: noChange, runId: runIdOf(existing.row) }
    }
    await vacate(context, existing, claim, nowMs)
  }
  const isShared = row.parent !== undefined && parent === undefined
  const tags = isShared ? ownTagsOf(settings) : settings.tags
  const input = await contents.store(await contents.load(row.input), rowNameOf(key), undefined, tags)
  // The run has not begun, so only these fields differ from those of a start.
  const { state: _state, passesTo: _passesTo, lineage, ...started } = row
  const fresh = {
    ...started,
    versions: [],
    instance: undefined,
    given: undefined,
    place: undefined,
    // `runNow` may have cut the delay short.
    delayMs: row.delayMs && Math.min(row.delayMs, Math.max(0, nowMs - row.startedAtMs)),
    ...(parent && lineage && { lineage }),
  }
  const asShared = isShared && { isShared, tags, inheritedTagCount: undefined }
  const spec = withInstance({ ...fresh, ...settings, ...asShared, input, parent, startId }, claim)
  return { start: startOf(key, firstRow(spec)), runId: runIdOf(spec) }
}

/** Messages for a successor that has ended stay here, where they show as unread. */
async function passMessages(record: RunRecord, key: string): Promise<void> {
  const { engine, retry } = record.context
  for (const { id } of record.inbox.values()) {
    // The removal fails if another message with the same key (a spare) has been added meanwhile. It is then repeated.
    for (;;) {
      const unread = await retry(() => readUnread(engine, record.key, id))
      if (unread === undefined) break
      const { part, item } = unread
      if ((await retry(() => passMessage(record, key, item)).catch(recoverWith('ended', 'run-ended'))) === 'ended')
        return
      // The successor now deduplicates messages with this sender's key, so this run's receipt for it is removed.
      const receipts = item.senderKey === undefined ? [] : [{ name: sentPrefix + item.senderKey }]
      const removal = changeOfRun({ key: record.key, parts: [{ name: part.name }, ...receipts] })
      await record.update({}, together(partUnchanged(record.key, part.name, part), removal))
      record.inbox.delete(id)
    }
  }
}

async function passMessage(record: RunRecord, successor: string, item: UnreadMessage['item']): Promise<void> {
  const { member, contents, engine } = record.context
  const { id, senderKey, spares = [] } = item
  const key = senderKey ?? `${runIdOf(record.row)} ${record.key.slice(-200)} ${id}`
  for (const { name, value } of [item, ...spares]) {
    const message = { key, isKeyChosen: senderKey !== undefined, name, bytes: await contents.load(value) }
    await storeMessage({ member, contents }, successor, message, new WriteGuard(engine), { heldUntilMs: -Infinity })
  }
}
