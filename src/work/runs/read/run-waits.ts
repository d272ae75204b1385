/** What a waiting run awaits, and which messages lie unread meanwhile. */
import { attempt } from '../../../base/thrown.ts'
import type { Engine } from '../../../platform/engine.ts'
import { detachedWork } from '../../../platform/processes.ts'
import { workModuleOf } from '../../../platform/work-modules.ts'
import { isAnswerName } from '../../replay/values/token-text.ts'
import type { AwaitedMessage, RunSummary } from '../../run-types.ts'
import { awaitsMessage } from '../state/run-transactions.ts'
import { inboxItemOf, rowOfPart } from '../state/run-parts.ts'
import type { RunRow, StoredRun } from '../state/rows.ts'
import { unreadPrefix } from '../wait/inbox-messages.ts'
import { isDelayed } from './backoffs.ts'

/** A part has the value of its message, so a listing reads only the oldest. */
const unreadLookedAtMax = 16

/** Without `unread`, which is not in the row. Undefined unless the run is waiting. */
export function awaitingOf(row: RunRow): RunSummary['awaiting'] {
  const { state } = row
  if (state.kind !== 'waiting') return undefined
  const awaited = awaitedMessagesOf(row)
  const callbacks = awaited.flatMap(({ name, isCallback }) => (isCallback ? name : []))
  const isBackingOff = state.isBackingOff === true || (row.failures !== undefined && isDelayed(row))
  return {
    messages: state.messages && awaited.flatMap(({ name, isCallback }) => (isCallback ? [] : name)),
    ...(callbacks.length > 0 && { callbacks }),
    children: state.children,
    isDelayed: isDelayed(row) || row.delayMs === Infinity,
    ...(isBackingOff && { isBackingOff }),
  }
}

export function awaitedMessagesOf({ state }: Pick<RunRow, 'state'>): AwaitedMessage[] {
  if (state.kind !== 'waiting') return []
  return (state.messages ?? []).map((name) => {
    const { callback, type } = state.notes?.find((note) => note.name === name) ?? {}
    return { name: callback ?? name, isCallback: callback !== undefined, ...(type !== undefined && { type }) }
  })
}

export function isAwaitingMessage({ state }: Pick<RunRow, 'state'>): boolean {
  return state.kind === 'waiting' && (state.messages?.length ?? 0) > 0
}

/**
 * The field `awaiting` with `unread`, if the run has such messages. An answer to a token cannot be misspelt, and has no
 * name that a person knows, so it is left out.
 */
export async function unreadFieldOf(engine: Engine, { key, row }: StoredRun): Promise<Pick<RunSummary, 'awaiting'>> {
  // Only Cardumen sends messages to the run of a detached program, so a list of programs need not read their inboxes.
  const isProgram = row.module === workModuleOf(detachedWork)
  const awaiting = isAwaitingMessage(row) && !isProgram ? awaitingOf(row) : undefined
  if (awaiting === undefined) return {}
  const names = new Set<string>()
  for (const part of await engine.runs.parts(key, { prefix: unreadPrefix, partsMax: unreadLookedAtMax })) {
    const item = attempt(() => inboxItemOf(rowOfPart(key, part)))
    // An awaited message has come since the row was read.
    if (item?.kind === 'message' && !isAnswerName(item.name) && !awaitsMessage(row.state, item.name))
      names.add(item.name)
  }
  return names.size === 0 ? {} : { awaiting: { ...awaiting, unread: [...names] } }
}
