/**
 * Small functions about the entries of a *journal*, the log in which a durable run records its steps so that it can be
 * replayed after a wait or a crash.
 *
 * One step can have several entries, for example for a failed attempt and for its result. They share an id, which
 * consists of the step's type, its name, and its *occurrence*: how many such steps came before it. A *note* is an entry
 * of the kind `undo`. It is bookkeeping about undos and retries, and not an outcome that the function gets.
 */
import type { Entry, StepIdentity, UndoNote } from '../model/journal.ts'

/** An entry whose value may be stored elsewhere. */
export type EntryWith<Value = unknown, Each = Entry> = Each extends { value: Uint8Array }
  ? Omit<Each, 'value'> & { readonly value: Value }
  : Each

export const cancellationId = 'cancelled'

export function idOf({ type, name, occurrence }: StepIdentity): string {
  return `${type} ${occurrence} ${name}`
}

export function identityOf(id: string): StepIdentity {
  const [type, occurrence, ...words] = id.split(' ')
  return { type: type as StepIdentity['type'], name: words.join(' '), occurrence: Number(occurrence) }
}

/** Whether the step may change anything outside of the run. A sleep and the wait for a message do not. */
export function hasEffect({ type }: Pick<StepIdentity, 'type'>): boolean {
  return type !== 'sleep' && type !== 'receive'
}

export function isNote<Note extends UndoNote>(
  entry: EntryWith,
  note: Note,
): entry is Extract<Entry, { kind: 'undo' }> & { readonly note: Note } {
  return entry.kind === 'undo' && entry.note === note
}

/** False for notes, and for the undos and skipped steps that an operator has asked for. Both may follow the end of the function. */
export function isOfFunction(entry: EntryWith): boolean {
  return entry.kind !== 'undo' && !('isRequested' in entry)
}

/**
 * The name under which the outcome of a `step.call` arrives in the parent's inbox, and under which the parent awaits
 * and cancels the call. It is the child's key, followed by the call's number if it has one. No run's key has such an
 * ending.
 */
export function outcomeKeyOf({ key, callNumber }: { readonly key: string; readonly callNumber?: number }): string {
  return callNumber === undefined ? key : `${key}/@${callNumber}`
}

export function childKeyIn(outcomeKey: string): string {
  return outcomeKey.replace(/\/@[1-9]\d*$/, '')
}
