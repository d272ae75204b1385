/**
 * Decides what a start does about the run that has its key: it returns that run, or takes the key from it.
 *
 * A run that has ended is removed first, since it may have more rows than one transaction can delete. One that has not
 * begun is overwritten by the start itself, so that exactly one of the two is stored at all times, and its messages go to
 * its successor. Either way its outcome stays in a row of its own for a while, for callers that still wait for it.
 */
import { CardumenError, invalidOption } from '../../../../base/cardumen-error.ts'
import { encode } from '../../../../base/codec/codec.ts'
import { pagesOf } from '../../../../kernel/engine-rows.ts'
import type { Engine, Operation } from '../../../../platform/engine.ts'
import { encodeRow } from '../../../../store/rows.ts'
import type { Values } from '../../../contents/client.ts'
import { heldConditions, holdKey, isSameValue, type StoredValue } from '../../../contents/interface.ts'
import { firstRow, type RunChange, unchanged, writesOf } from './changes.ts'
import { batchKeyOf, batchOf, isInBatch, queuePrefixOf } from './queue-rows.ts'
import { removeRun, type ReplacedRow } from './retention.ts'
import {
  cancelItem,
  type EndedState,
  hasEnded,
  inboxPrefixOf,
  isUntouched,
  replacedKeyOf,
  runIdOf,
  runKeyOf,
  type RunRow,
  type RunSpec,
  type StoredRun,
} from './rows.ts'
import { type Replaceable, replaceables, type StartOptions } from '../../types.ts'
import { unpack } from './segments.ts'
import { enter } from './transitions.ts'

/** The operations of a start that replaces a run that has not begun. */
export const operationsPerReplacementMax = 10

interface Stores {
  readonly engine: Engine
  readonly contents: Values
}

/** @throws CardumenError `option-invalid`. */
export function replaceablesOf({ replace, key }: StartOptions): readonly Replaceable[] | undefined {
  if (replace === undefined) return undefined
  const kinds = [replace].flat()
  if (!kinds.every((kind) => replaceables.includes(kind)))
    throw invalidOption('replace', replace, `one of ${replaceables.join(', ')}, or a list of them`)
  if (key !== undefined) return kinds
  throw new CardumenError(
    'option-invalid',
    'The option "replace" needs the option "key", which names the run to replace.',
  )
}

/** Whether the run has ended, and a start may take its key. */
export function isOver(row: RunRow, nowMs: number, replace: readonly Replaceable[] = []): boolean {
  const { state, retentionMs, isBeingRemoved } = row
  if (!hasEnded(state)) return false
  // Without any retention, it does not matter whether this clock is behind the one that dated the end.
  if (isBeingRemoved === true || retentionMs === 0 || state.atMs + retentionMs <= nowMs) return true
  return replace.includes('ended') || (state.kind !== 'done' && replace.includes('failed'))
}

/** Removes a run that has ended, unless it has changed since it was read, or must be unpacked first. */
export async function vacate({ engine, contents }: Stores, run: StoredRun, nowMs: number): Promise<void> {
  const { key, row, segment } = run
  if (segment !== undefined) return void (await unpack(engine, segment))
  const state = row.state as EndedState
  const keptKey = replacedKeyOf(key, runIdOf(row))
  const bytes = await contents.load(state.value).catch((error: unknown) => {
    if (error instanceof CardumenError && error.code === 'content-missing') return undefined
    throw error
  })
  const kept = bytes && keptOutcome(run, { ...state, value: await contents.store(bytes, keptKey) }, nowMs)
  const values = [row.input, state.value, ...row.tail.flatMap((entry) => ('value' in entry ? [entry.value] : []))]
  await removeRun(engine, run, [...releasesOf(key, values), ...(kept === undefined ? [] : [kept])])
}

/** A queued job counts as begun once it is handed to a member, which writes nothing to its row. */
export async function isPending(engine: Engine, { key, row }: StoredRun): Promise<boolean> {
  const { state, versions, tail, losses, failures, continuation, job } = row
  if (state.kind !== 'ready' && state.kind !== 'waiting') return false
  if (!isUntouched(row) || versions.length + tail.length + losses > 0 || (failures ?? continuation) !== undefined)
    return false
  if (row.hasOutput === true) return false
  if (job === undefined || state.kind === 'waiting') return true
  for await (const { entries } of pagesOf(engine, queuePrefixOf(job.queue, 'batch'))) {
    const batches = await Promise.all(entries.map((mark) => engine.get(batchKeyOf(mark.key))))
    if (batches.flatMap((entry) => (entry && batchOf(entry)) ?? []).some((batch) => isInBatch(batch, key, row)))
      return false
  }
  return true
}

/** The start that overwrites a run that has not begun. */
export function replacementOf(run: StoredRun, spec: RunSpec, nowMs: number): RunChange {
  const { key, row } = run
  const error = new CardumenError('cancelled', `The run ${JSON.stringify(key)} was replaced before it began.`)
  return {
    conditions: [unchanged(run), ...heldConditions(spec.input, runKeyOf(key))],
    then: [
      ...writesOf(key, row, firstRow(spec)),
      keptOutcome(run, enter.ended('abort', nowMs, { kind: 'cancelled', value: encode(error) }), nowMs),
      { kind: 'delete', key: inboxPrefixOf(key) + cancelItem.id },
      ...releasesOf(key, isSameValue(row.input, spec.input) ? [] : [row.input]),
    ],
  }
}

function keptOutcome({ key, row }: StoredRun, state: EndedState, replacedAtMs: number): Operation {
  const value = encodeRow({ state, replacedAtMs } satisfies ReplacedRow)
  return { kind: 'put', key: replacedKeyOf(key, runIdOf(row)), value }
}

/** Files are kept while a row with the run's key exists, which the next run would prolong. */
function releasesOf(key: string, values: readonly StoredValue[]): Operation[] {
  const digests = new Set(values.flatMap((value) => (value instanceof Uint8Array ? [] : [value.digest])))
  return Array.from(digests, (digest) => ({ kind: 'delete', key: holdKey(digest, runKeyOf(key)) }))
}
