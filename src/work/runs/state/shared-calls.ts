/**
 * Records which runs are waiting for a *shared child*. That is a run which a step with `onConflict: 'use-existing'`
 * starts or finds, so that many parents can await one piece of work. Each waiting call has a row:
 *
 *     durable/shared-call/CHILD/CALL    one for each `step.call` that has no outcome yet; both parts are hashes
 *
 * An ordinary child names its parent in its own row, and delivers its outcome in the commit that ends it. A shared
 * child names no parent, so cancelling a parent does not reach it. It may also have more parents than fit into one
 * commit. So `../claim/shared-outcomes.ts` delivers its outcome afterwards, and deletes each of these rows in the
 * commit of that delivery.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { toUtf8 } from '../../../base/text.ts'
import { attempt } from '../../../base/thrown.ts'
import { entriesBelow } from '../../../kernel/engine-rows.ts'
import type { Engine, Entry } from '../../../platform/engine.ts'
import { decodeRow, encodeRow } from '../../../core/store/row-formats.ts'
import { childKeyIn } from '../../journal/entries.ts'
import type { RunChange } from './run-transactions.ts'
import { firstKeyOf } from './moved-runs.ts'
import { runIdOf, type StoredRun } from './rows.ts'

export const sharedCallPrefix = 'durable/shared-call/'
export const sharedCallsFeature = 'shared-calls'
const hashBytes = 16
const separateReadsMax = 16

type Run = Pick<StoredRun, 'key' | 'row'>

/** Stored: fields may be added, never renamed. */
export interface SharedCall {
  readonly parent: { readonly key: string; readonly id: string }
  readonly child: { readonly key: string; readonly id: string }
  /** See `outcomeKeyOf`. */
  readonly outcomeKey: string
}

export function sharedCallKeyOf(parent: Run, outcomeKey: string): string {
  return callsPrefixOf(childKeyIn(outcomeKey)) + hashOf([firstKeyOf(parent), runIdOf(parent.row), outcomeKey])
}

/** The beginning that a row has in common with all others of its child's key. */
export function callsPrefixIn(callKey: string): string {
  return callKey.slice(0, callKey.lastIndexOf('/') + 1)
}

/** Commit this on the condition that the child has not ended. */
export function awaitingOf(parent: Run, outcomeKey: string, child: Run): RunChange {
  const call: SharedCall = {
    parent: { key: parent.key, id: runIdOf(parent.row) },
    child: { key: child.key, id: runIdOf(child.row) },
    outcomeKey,
  }
  return { conditions: [], then: [{ kind: 'put', key: sharedCallKeyOf(parent, outcomeKey), value: encodeRow(call) }] }
}

export function removalOfCall(key: string): RunChange {
  return { conditions: [], then: [{ kind: 'delete', key }] }
}

/** The ended runs whose outcome a parent has yet to get. It costs one read if no run awaits a shared child. */
export async function stillAwaitedAmong(engine: Engine, runs: readonly StoredRun[]): Promise<ReadonlySet<StoredRun>> {
  const independent = runs.filter(({ row }) => row.parent === undefined)
  if (independent.length === 0 || !(await hasRows(engine, sharedCallPrefix))) return new Set()
  const areAwaited = await Promise.all(independent.map(({ key }) => isAwaited(engine, key)))
  return new Set(independent.filter((_, index) => areAwaited[index]))
}

function isAwaited(engine: Engine, child: string): Promise<boolean> {
  return hasRows(engine, callsPrefixOf(child))
}

/** The calls that await these runs, by the child's key. It may have those of other children too. */
export async function callsOf(engine: Engine, children: readonly string[]): Promise<ReadonlyMap<string, SharedCall[]>> {
  // Reading all rows is cheaper than a read for each child, unless the children are few.
  const prefixes = children.length > separateReadsMax ? [sharedCallPrefix] : children.map(callsPrefixOf)
  const entries = await Promise.all(prefixes.map((prefix) => entriesBelow(engine, prefix)))
  return Map.groupBy(entries.flat().flatMap(callIn), ({ child }) => child.key)
}

/** Empty for a damaged row. Cancelling its parent removes it. */
export function callIn(entry: Entry): SharedCall[] {
  const call = attempt(() => decodeRow(entry) as Partial<SharedCall> | null)
  const texts = [call?.parent?.key, call?.child?.key, call?.outcomeKey]
  return texts.every((text) => typeof text === 'string') ? [call as SharedCall] : []
}

async function hasRows(engine: Engine, prefix: string): Promise<boolean> {
  return (await engine.list(prefix, { entriesMax: 1 })).entries.length > 0
}

function callsPrefixOf(child: string): string {
  return `${sharedCallPrefix}${hashOf([child])}/`
}

function hashOf(texts: readonly string[]): string {
  return sha256(toUtf8(JSON.stringify(texts)))
    .subarray(0, hashBytes)
    .toHex()
}
