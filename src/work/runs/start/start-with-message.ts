/**
 * Implements a start with the option `message`, which Temporal calls signal-with-start. If a run has the key, it gets
 * the message. Otherwise one transaction creates the run with the message in its inbox.
 *
 * The existing run's function may be just about to return, which would lose the message. So the worker ends a run only
 * after reading its latest inbox, and calls the function again if such a message is unread. The row's `unreadStarts`
 * remembers which messages those were, so that a function that never reads them does not restart endlessly.
 *
 * An ended run is replaced by the new one. Without the option `replace`, the sender has not asked to discard anything.
 * So if the ended run's messages may not have had their effect, it is kept under another key for the rest of its
 * retention.
 */
import { CardumenError, isCardumenError } from '../../../base/cardumen-error.ts'
import { isSameCarriedValue } from '../../../base/codec/comparable-form.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { Arrival, Entry } from '../../model/journal.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import type { WriteGuard } from '../../../core/store/engine-request.ts'
import { underNameOf } from '../code/module-moves.ts'
import { firstRow, noChange, type RunChange, startOf, together } from '../state/run-transactions.ts'
import { arrivalOf } from '../decide/owner-decisions.ts'
import { type Claim, isFree, isOver, vacate, withInstance } from '../create/key-reuse.ts'
import {
  deliveryOfMessages,
  hasUnreadMessage,
  messageIdOf,
  type MessageParts,
  storeMessage,
} from '../wait/inbox-messages.ts'
import { joinEarlierMessage, type Message } from '../wait/spare-messages.ts'
import { hasEnded, readRun, runIdOf, type StoredRun } from '../state/rows.ts'
import { carriesOtherValue, type RunTemplate, type Started, type Starts } from '../create/run-creation.ts'

/**
 * Delivers the message, and starts the run if need be. Each round of the loop reads the key, and finds one of these:
 *
 * - No run. It creates one with the message.
 * - A run that has had a message with the same deduplication key. The message joins that one.
 * - An ended run whose key is free. It removes that run or moves it aside, and goes round again.
 * - Any other run. It gets the message if it has the same function and, unless the start has `use-existing`, the same
 *   `carried` context, such as a tenant. If it has just ended or been replaced, the loop goes round again.
 * @throws CardumenError `run-exists` for a run of another function, or with another carried value; `run-ended` for one that is not to be replaced; `run-cancelling`.
 */
export async function startWithMessage(
  parts: MessageParts & { readonly starts: Starts },
  claim: Claim,
  template: RunTemplate,
  given: Message,
  guard: WriteGuard,
): Promise<Started> {
  const { member, contents, starts } = parts
  const { engine, clock } = member
  const { key, startId, startedAtMs, replace = ['ended'] } = claim
  const message = { ...given, startsRun: replace.includes('ended') }
  for (;;) {
    const run = await readRun(engine, key)
    if (run === undefined) {
      // A start that already has its time was staged in a transaction, so no caller is left to receive an error.
      const declared = await starts.declared(template, startedAtMs === undefined)
      const input = await contents.store(template.input, rowNameOf(key), undefined, declared.template.tags)
      const spec = starts.specOf(declared.template, input, startedAtMs, startId, claim.order)
      const unreadStarts = fingerprintOf([messageIdOf(0)])
      const row = { ...firstRow(withInstance(spec, { ...claim, replace })), unreadStarts }
      const delivery = await deliveryOfMessages(parts, { key, row, version: 0 }, [message], 0)
      if ((await guard.transact(together(declared.check, startOf(key, row), delivery))).succeeded)
        return { isNew: true, runId: startId }
      starts.declarations.distrust(declared.check.conditions)
      continue
    }
    const found = { isNew: run.row.startId === startId, runId: runIdOf(run.row) }
    if (await joinEarlierMessage(parts, run, message, guard)) return found
    if (isFree(run, clock.wallMs(), replace)) {
      const isDiscarded = claim.replace !== undefined || isOver(run.row, clock.wallMs())
      const keepsMessages = !isDiscarded && (await hasOpenMessages(engine, run))
      await vacate({ engine, contents }, run, claim, clock.wallMs(), { keepsMessages })
      continue
    }
    const admit = async ({ row }: StoredRun): Promise<RunChange | Error> => {
      if (runIdOf(row) !== found.runId) return new CardumenError('run-unknown', 'The run was replaced.')
      const { module, functionName } = await underNameOf(engine, row, template)
      if (row.module === module && row.functionName === functionName) {
        const mayShare =
          isSameCarriedValue(row.carried, template.carried) || (await starts.usesExisting(template, claim))
        return mayShare ? noChange : carriesOtherValue(key)
      }
      const text = `The key ${JSON.stringify(key)} belongs to a run of ${row.functionName} in ${row.module}.`
      return new CardumenError('run-exists', text)
    }
    try {
      await storeMessage(parts, key, message, guard, { heldUntilMs: Infinity, admit })
      return found
    } catch (error) {
      const hasJustEnded = isCardumenError(error, 'run-ended') && !hasEnded(run.row.state)
      if (!hasJustEnded && !isCardumenError(error, 'run-unknown')) throw error
    }
  }
}

/**
 * Whether the ended run has messages that may not have had their effect. That is true of all messages of a failed run,
 * and of the unread ones of a successful run. A cancellation discards them on purpose.
 */
async function hasOpenMessages(engine: Engine, { key, row: { state } }: StoredRun): Promise<boolean> {
  return state.kind === 'failed' || (state.kind === 'done' && (await hasUnreadMessage(engine, key)))
}

/**
 * A fingerprint of the messages that came with a start, and are still unread after these journal entries. Undefined if
 * there are none.
 */
export function unreadStartsOf(inbox: ReadonlyMap<string, Arrival>, entries: readonly Entry[]): string | undefined {
  if (inbox.size === 0) return undefined
  const consumed = new Set(entries.map(arrivalOf))
  const unread = [...inbox.values()].filter((item) => 'startsRun' in item && !consumed.has(item.id))
  return unread.length === 0 ? undefined : fingerprintOf(unread.map(({ id }) => id))
}

/** The fingerprint changes when a message is taken or added, since a later one has a later id. */
function fingerprintOf(ids: readonly string[]): string {
  return `${ids.length} ${ids.at(-1)}`
}
