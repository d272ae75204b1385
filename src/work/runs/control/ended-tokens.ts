/** Finds the wait that a retry would repeat in vain, because its token takes no answer any more. */
import type { Engine } from '../../../platform/engine.ts'
import type { Entry } from '../../model/journal.ts'
import { idOf } from '../../journal/entries.ts'
import { JournalView } from '../../journal/journal-view.ts'
import { recordsInForce } from '../../journal/retried-records.ts'
import { childrenToRetry } from '../create/children.ts'
import { partsBelow, readableJournal, readInbox, tokenPrefix } from '../state/run-parts.ts'
import { type StoredRun, unlessUnreadable } from '../state/rows.ts'
import { isOpenToken } from '../wait/run-tokens.ts'

/** Sentences that name such a wait of the run, or of a child that its retry would reach, and say what helps. */
export async function endedTokenOf(engine: Engine, run: StoredRun, nowMs: number): Promise<string | undefined> {
  const runs = new Map([[run.key, run]])
  // The loop also visits the runs that it adds.
  for (const each of runs.values()) {
    const text = await ownEndedTokenOf(engine, each, nowMs)
    if (text !== undefined) return text
    if (each.row.hasCalls === true) for await (const child of childrenToRetry(engine, each)) runs.set(child.key, child)
  }
  return undefined
}

async function ownEndedTokenOf(engine: Engine, run: StoredRun, nowMs: number): Promise<string | undefined> {
  const { key, row } = run
  if (row.state.kind !== 'failed' || row.hasTokens !== true) return undefined
  const journal = await readableJournal(engine, run)
  const [thrownId] = new JournalView(journal).thrownIds
  const wait = journal.findLast((entry) => entry.kind === 'failed' && idOf(entry) === thrownId)
  if (wait?.kind !== 'failed' || wait.type !== 'receive') return undefined
  const { awaited } = wait
  // Only older entries fail with a message, which has then used its token up. They do not say which token that was.
  const hasEnded =
    awaited === undefined
      ? wait.arrival !== undefined && !(await hasOpenToken(engine, key))
      : awaited.expiresAtMs <= nowMs
  if (!hasEnded) return undefined
  const inbox = (await readInbox(engine, key).catch(unlessUnreadable)) ?? []
  if (inbox.some((item) => item.kind === 'message' && item.name === awaited?.messageName)) return undefined
  const creation = journal.findLast(
    (entry) => entry.kind === 'done' && entry.token !== undefined && entry.token === (awaited?.token ?? entry.token),
  )
  const kept = recordsInForce([...journal, { kind: 'retried', atMs: nowMs, skipsUnasked: false }] as Entry[])
  // A step that has followed an undone one is repeated, and creates a new token.
  if (creation?.kind === 'done' && !kept.some(({ entry }) => entry.kind === 'done' && entry.token === creation.token))
    return undefined
  const cure =
    creation?.kind === 'done'
      ? `Fork that run at ${JSON.stringify(creation.name)}, which creates a new token.`
      : 'Start a new run.'
  return `The step ${JSON.stringify(wait.name)} of ${JSON.stringify(key)} would wait for a token that has ${awaited === undefined ? 'been used' : 'expired'}. ${cure}`
}

async function hasOpenToken(engine: Engine, key: string): Promise<boolean> {
  return (await partsBelow(engine, key, tokenPrefix)).some((part) => isOpenToken(key, part))
}
