/** Finds what a retry would build on although it may have been undone: in the run's journal, or in a descendant. */
import type { Engine } from '../../../../platform/engine.ts'
import type { Entry, RetryObstacle } from '../../../../platform/journal.ts'
import { idOf, recordsInForce } from '../../replay/recorded-steps.ts'
import { hasEffect } from '../../replay/step-requests.ts'
import { isChildOf } from '../state/moved-runs.ts'
import { readableJournal } from '../state/parts.ts'
import { endOf, readableRunOf, type RunRow, type StoredEntry, type StoredRun } from '../state/rows.ts'
import { asRetried, awaitedKeysIn, unreadUndoneChildren } from '../wait/children.ts'
import { isNote, withObstacle } from './owed-undos.ts'

type Journal = readonly StoredEntry[]

/** Without `row`, the child has been removed. A retry would start it again, and its undone steps would get their old keys. */
export interface UndoneChild {
  readonly key: string
  readonly row?: RunRow
}

/**
 * Why a retry may call a child again.
 * - `needed`: the run still awaits its outcome.
 * - `thrown`: the run has failed with its error.
 * - `dropped`: the run has cancelled the call, or an undo has voided it. The run's own verdict covers such a child while it exists.
 */
type Call = 'needed' | 'thrown' | 'dropped'

interface Judgement {
  /** The run as a retry must see it: its end also has the obstacle that only its journal shows. */
  readonly judged: StoredRun
  readonly undoneChild?: UndoneChild | undefined
}

/** @param isDropped - only removed descendants count. */
export async function judgeRetry(engine: Engine, run: StoredRun, isDropped = false): Promise<Judgement> {
  const end = endOf(run.row)
  if (end === undefined || end.kind === 'done') return { judged: run }
  const journal = await readableJournal(engine, run)
  const state = end.needsForce === true ? end : withObstacle(end, unjudgedCleanupIn(journal))
  const judged = { ...run, row: { ...run.row, state } }
  let undoneKeys: ReadonlySet<string> | undefined
  for (const [key, call] of callsToRepeat(journal)) {
    const [stored] = await engine.runs.read([key])
    const child = stored && readableRunOf(stored)
    if (stored === undefined || child?.row.isBeingRemoved === true) {
      undoneKeys ??= new Set([...undoneKeysIn(journal), ...(await unreadUndoneChildren(engine, run.key))])
      if (undoneKeys.has(key)) return { judged, undoneChild: { key } }
    } else if (child !== undefined && isChildOf(child.row, run)) {
      const undoneChild = await undoneAmong(engine, child, isDropped ? 'dropped' : call)
      if (undoneChild !== undefined) return { judged, undoneChild }
    }
  }
  return { judged }
}

/** The child itself, if a retry would only repeat its error, or else one of its descendants. */
async function undoneAmong(engine: Engine, child: StoredRun, call: Call): Promise<UndoneChild | undefined> {
  const { judged, undoneChild } = await judgeRetry(engine, child, call === 'dropped')
  const end = endOf(judged.row)
  const isUndone = { needed: end?.needsForce, thrown: end?.mayBeUndone, dropped: false }[call]
  return isUndone === true ? judged : undoneChild
}

/** By the key of each child. */
function callsToRepeat(journal: Journal): Map<string, Call> {
  const calls = new Map<string, Call>(awaitedKeysIn(journal, 'needed').map((key) => [key, 'needed']))
  const retried = asRetried(journal)
  const thrown = retried.slice(retried.findLastIndex(({ kind }) => kind !== 'threw') + 1)
  for (const key of childKeysOf(thrown.toReversed(), retried)) calls.set(key, 'thrown')
  const latest = journal.slice(journal.findLastIndex(({ kind }) => kind === 'retried') + 1)
  const succeeded = new Set(latest.flatMap((entry) => (entry.kind === 'done' ? idOf(entry) : [])))
  const repeated = latest.filter(
    (entry) => (entry.kind === 'threw' || isNote(entry, 'voided')) && !succeeded.has(idOf(entry)),
  )
  for (const key of [...childKeysOf(repeated, journal), ...awaitedKeysIn(journal, 'all')])
    if (!calls.has(key)) calls.set(key, 'dropped')
  return calls
}

/** The keys of the children that these entries of the journal have called. */
function childKeysOf(entries: Journal, journal: Journal): string[] {
  const keys = new Map(journal.flatMap((entry) => (entry.kind === 'child' ? [[idOf(entry), entry.key]] : [])))
  return entries.flatMap((entry) => ('type' in entry && entry.type === 'call' ? (keys.get(idOf(entry)) ?? []) : []))
}

/** A retry may have given a call another key, so each failure belongs to the latest start before it. */
function* undoneKeysIn(journal: Journal): Generator<string> {
  const keys = new Map<string, string>()
  for (const entry of journal) {
    if (entry.kind === 'child') keys.set(idOf(entry), entry.key)
    const key = entry.kind === 'failed' && entry.hasUndone === true ? keys.get(idOf(entry)) : undefined
    if (key !== undefined) yield key
  }
}

/**
 * A cleanup after a cancellation that no replay has judged, as when the run was then ended by force or met other code. It
 * may have released any effect that a retry keeps. A replay that allows the retry notes the cleanup as `voided`.
 */
function unjudgedCleanupIn(journal: Journal): RetryObstacle | undefined {
  const latest = journal.slice(journal.findLastIndex(({ kind }) => kind === 'cancelled' || kind === 'retried'))
  if (latest[0]?.kind !== 'cancelled' || latest.some((entry) => isNote(entry, 'voided'))) return undefined
  const cleanup = latest.filter(isEffect).find(({ isCleanup }) => isCleanup)
  if (cleanup === undefined) return undefined
  const effects = recordsInForce(journal as readonly Entry[])
    .map(({ entry }): StoredEntry => entry)
    .filter(isEffect)
  const undone = new Set(effects.map(({ undoes }) => undoes))
  const keepsEffect = effects.some(
    (entry) => (entry.isCleanup ?? entry.undoes) === undefined && !undone.has(idOf(entry)),
  )
  return keepsEffect ? { reason: 'cleanup', step: cleanup.name } : undefined
}

function isEffect(entry: StoredEntry): entry is Extract<StoredEntry, { kind: 'done' | 'failed' }> {
  return entry.kind === 'done' && hasEffect(entry)
}
