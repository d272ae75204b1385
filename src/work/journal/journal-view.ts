/**
 * Answers questions about a run from its stored *journal* (the log of its steps), without executing its code. For
 * example: which children does it still await, which steps made it fail, and which undos are open? Operations such as
 * cancel, retry and fork use this, since they may run in a process that does not have the function.
 *
 * Nothing is computed until it is asked for.
 */
import type { Entry } from '../model/journal.ts'
import { type EntryWith, idOf, isNote, isOfFunction } from './entries.ts'
import { type Recorded, recordsInForce, sinceRetry } from './retried-records.ts'
import { UndoLedger } from './undo-ledger.ts'

/** The latest start of the child of a `step.call`. */
interface Call {
  readonly key: string
  state: 'pending' | 'done' | 'failed'
  /** A `step.all` or `step.race` has cancelled the call. */
  isCancelled?: true
  /** The call is in `step.cleanup`, so no cancellation of the run reaches it. */
  readonly isCleanup?: true
  /** The call came after a step that has been undone, so its result no longer counts. */
  isVoid?: true
  /** A retry makes the call again. That retry may have begun, and not have got to the call yet. */
  isRepeated?: boolean
}

/** A child that a retry may call again. */
export interface ReachedChild extends Readonly<Call> {
  /**
   * - `needed`: the run still awaits its outcome.
   * - `thrown`: the run has failed with its error.
   * - `dropped`: the call was cancelled or voided, or an earlier retry has yet to repeat it. Earlier verdicts cover such a child while it exists.
   */
  readonly role: 'needed' | 'thrown' | 'dropped'
  /** The run has recorded that the child, or a descendant, may have run an undo. */
  readonly hasUndone: boolean
}

export class JournalView<Each extends EntryWith = EntryWith> {
  readonly entries: readonly Each[]
  #records: readonly Recorded[] | undefined
  #ledger: UndoLedger<unknown> | undefined

  constructor(entries: readonly Each[]) {
    this.entries = entries
  }

  get records(): readonly Recorded[] {
    return (this.#records ??= recordsInForce(this.entries as readonly Entry[]))
  }

  get ledger(): UndoLedger<unknown> {
    return (this.#ledger ??= new UndoLedger<unknown>(this.entries))
  }

  /** The entries from the run's cancellation on. Empty if it has none, or was retried since. */
  get sinceCancellation(): readonly EntryWith[] {
    const latest = sinceRetry(this.entries)
    const position = latest.findLastIndex(({ kind }) => kind === 'cancelled')
    return position < 0 ? [] : latest.slice(position)
  }

  /** The ids of the steps with which the function has failed. The one whose error was thrown comes first. */
  get thrownIds(): string[] {
    const from = this.entries.findLastIndex((entry) => entry.kind !== 'threw' && isOfFunction(entry)) + 1
    const ids = this.entries.slice(from).flatMap((entry) => (entry.kind === 'threw' ? idOf(entry) : []))
    return ids.toReversed()
  }

  /** The children that a retry may call again: first the `needed` ones, then the `thrown`, then the `dropped`. */
  get children(): ReachedChild[] {
    const { calls, undoneKeys } = callsIn(this.entries)
    const children = new Map<string, ReachedChild>()
    const reach = (call: Call, role: ReachedChild['role']): void => {
      if (!children.has(call.key)) children.set(call.key, { ...call, role, hasUndone: undoneKeys.has(call.key) })
    }
    const pending = [...calls.values()].filter(({ state }) => state === 'pending')
    for (const call of pending) if ((call.isCancelled ?? call.isVoid) === undefined) reach(call, 'needed')
    for (const call of this.thrownIds.flatMap((id) => calls.get(id) ?? []))
      if (call.isVoid !== true) reach(call, 'thrown')
    for (const call of calls.values()) if (call.isRepeated === true && call.state !== 'done') reach(call, 'dropped')
    for (const call of pending) reach(call, 'dropped')
    return [...children.values()]
  }

  /** The keys of the children that a cancellation of the run has yet to reach. Later calls are part of its cleanup. */
  get cancellableKeys(): string[] {
    if (this.sinceCancellation.length > 0) return []
    return this.children.flatMap(({ key, role, isCleanup }) => (role === 'needed' && isCleanup !== true ? key : []))
  }

  /** The keys of the children whose outcome the run has not recorded. */
  get awaitedKeys(): string[] {
    return [...callsIn(this.entries).calls.values()].flatMap(({ key, state }) => (state === 'pending' ? key : []))
  }
}

/** A retry may have given a call another key, so each entry belongs to the latest start before it. */
function callsIn(entries: readonly EntryWith[]): { calls: Map<string, Call>; undoneKeys: Set<string> } {
  const calls = new Map<string, Call>()
  const undoneKeys = new Set<string>()
  for (const entry of entries) {
    if (entry.kind === 'cancelled')
      for (const call of calls.values()) if (call.state === 'pending') call.isRepeated = true
    if (!('type' in entry) || entry.type !== 'call') continue
    if (entry.kind === 'child')
      calls.set(idOf(entry), { key: entry.key, state: 'pending', ...(entry.isCleanup && { isCleanup: true }) })
    const call = calls.get(idOf(entry))
    if (call === undefined) continue
    if (entry.kind === 'done' || entry.kind === 'failed') {
      call.state = entry.kind
      call.isRepeated = false
    }
    if (entry.kind === 'failed' && entry.hasUndone === true) undoneKeys.add(call.key)
    if ('cancels' in entry) call.isCancelled = true
    if (isNote(entry, 'voided')) call.isVoid = true
    if (entry.kind === 'threw' || isNote(entry, 'voided')) call.isRepeated = true
  }
  return { calls, undoneKeys }
}
