/** Turns the write of a run into conditions and operations on keys. */
import { prefixDeletion } from '../../platform/apply-transaction.ts'
import { isFinished } from '../claims/lines.ts'
import type { Condition, Operation } from '../../platform/engine.ts'
import type { Ending, RunFacts, RunWrite } from '../../platform/run-store.ts'
import { deletion, hasVersion, put } from './keys.ts'
import { below, copiesOf, indexPrefixOf, partKeyOf, pointersOf, prefixes } from './run-key-layout.ts'
import { emptyRow, encodeRow, type NoteRow, type RunRow, unreadableFacts, withoutUnset } from './keyed-rows.ts'

export function conditionsOf(write: RunWrite): Condition[] {
  const { key, ifVersion, ifOwner, ifParts = [], parts = [] } = write
  const conditions = ifParts.map(({ name, version }) => hasVersion(partKeyOf(key, name), version))
  if (ifVersion !== undefined) conditions.push(hasVersion(prefixes.run + key, ifVersion))
  if (ifOwner !== undefined) conditions.push({ kind: 'present', key: indexPrefixOf('owner', ifOwner) + key })
  if (!ifVersion && write.put === undefined && parts.some(({ value }) => value !== undefined))
    conditions.push({ kind: 'present', key: prefixes.run + key })
  return conditions
}

/** @param before - the facts at `ifVersion`, if the run exists and is put or removed. */
export function operationsFor(write: RunWrite, before: RunFacts | undefined, nowMs: number): Operation[] {
  const { key, parts = [] } = write
  if (write.removes) return before === undefined ? [] : removalOf(key, before)
  const operations = parts.map(({ name, value }) =>
    value === undefined ? deletion(partKeyOf(key, name)) : put(partKeyOf(key, name), value),
  )
  const note: NoteRow = { names: parts.map(({ name }) => name) }
  if (parts.length > 0) operations.push(put(prefixes.note + key, encodeRow(note)))
  if (write.put === undefined) return operations
  const { facts, details, input } = write.put
  operations.push(put(prefixes.details + key, details))
  if (input !== undefined) operations.push(put(prefixes.input + key, input))
  const row: RunRow = { key, facts: withoutUnset(facts), ...(input !== undefined && { hasNewInput: true }) }
  return [...operations, ...rowWritesOf(row, before), ...endingWritesOf(key, before, facts, nowMs)]
}

/** Writes a run's row, and brings its indexes up to date. */
export function rowWritesOf(row: RunRow, before: RunFacts | undefined): Operation[] {
  const { key, facts } = row
  const value = encodeRow(row)
  const operations = [put(prefixes.run + key, value)]
  if (before !== undefined && facts.state === 'running' && areSame(before, facts)) return operations
  const obsolete = new Set(before === undefined ? [] : indexKeysOf(key, before))
  for (const pointer of pointersOf(key, facts))
    if (!obsolete.delete(pointer) || before === unreadableFacts) operations.push(put(pointer, emptyRow))
  for (const copy of copiesOf(key, facts)) {
    obsolete.delete(copy)
    operations.push(put(copy, value))
  }
  return [...operations, ...Array.from(obsolete, deletion)]
}

/** The run's own row is last, so that a removal which is not atomic can be repeated. */
function removalOf(key: string, facts: RunFacts): Operation[] {
  const own = [prefixes.note, prefixes.input, prefixes.details, prefixes.run].map((prefix) => prefix + key)
  const rows = [...indexKeysOf(key, facts), endingKeyOf(key, facts), ...own]
  return [prefixDeletion(partKeyOf(key, '')), ...rows.map(deletion)]
}

/** Of a damaged run, only the row that takes a slot can be found. Readers skip its other rows. */
function indexKeysOf(key: string, facts: RunFacts): string[] {
  return [...pointersOf(key, facts), ...(facts === unreadableFacts ? [prefixes.holder + key] : copiesOf(key, facts))]
}

function endingWritesOf(key: string, before: RunFacts | undefined, facts: RunFacts, nowMs: number): Operation[] {
  const { state, queue, atMs } = facts
  const operations: Operation[] = []
  if (before !== undefined && isFinished(before.state) && before.queue !== queue)
    operations.push(deletion(endingKeyOf(key, before)))
  if (queue === '' || state === before?.state) return operations
  if (isFinished(state)) {
    const ending: Ending = { key, state, atMs: state === 'stopped' ? nowMs : atMs }
    operations.push(put(endingKeyOf(key, facts), encodeRow(ending)))
  } else if (before?.queue === queue && isFinished(before.state)) operations.push(deletion(endingKeyOf(key, facts)))
  return operations
}

function endingKeyOf(key: string, { queue }: RunFacts): string {
  return below(prefixes.ending, queue) + key
}

function areSame(left: RunFacts, right: RunFacts): boolean {
  const names = Object.keys({ ...left, ...right }) as (keyof RunFacts)[]
  return names.every((name) => left[name] === right[name] || JSON.stringify(left[name]) === JSON.stringify(right[name]))
}
