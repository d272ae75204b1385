/**
 * Lets a start take a key that an earlier run still has. A key names at most one run, and a repeated start normally
 * returns that run. It gets the key instead if the run's retention is over, or if the option `replace` applies.
 *
 * An ended run is removed before the start. If it still has to be kept, for example because it owes undos, it is moved
 * to another key (`../undos/move-aside.ts`). A run that has not begun is overwritten by the start itself. So exactly
 * one of the two runs is stored at all times, and the new run inherits the messages. In both cases the old outcome is
 * kept in a separate row, for callers that still wait for it.
 *
 * Two runs with one key must not share the idempotency keys of their steps, or the offsets of their events. A number
 * called the *instance* keeps those apart. A run gets one if its start finds an earlier run. Since a removed run leaves
 * no trace, it also gets one if its options allow the key to be reused early.
 *
 * A *drawn* key is a generated one, which no other start asks for. A *staged* start is one that a program has written
 * in its own database transaction, and that is applied later. An *undo* is a callback that reverses a step, and a run
 * *owes* one that should have run and has not succeeded.
 */
import { sha256 } from '@noble/hashes/sha2.js'
import { CardumenError, invalidOption, recoverWith } from '../../../base/cardumen-error.ts'
import { encode } from '../../../base/codec/codec.ts'
import { toUtf8 } from '../../../base/text.ts'
import type { Engine, Operation } from '../../../platform/engine.ts'
import { retentionMsDefault, retentionTimesOf, shortestRetentionMs } from '../../model/run-retention.ts'
import { rowNameOf } from '../../../platform/run-store.ts'
import type { Values } from '../../../core/contents/client.ts'
import {
  referenceConditions,
  isSameValue,
  labelOf,
  retentionOf,
  type StoredValue,
} from '../../../core/contents/interface.ts'
import { type Replaceable, replaceables, type StartOptions } from '../../run-types.ts'
import { moveOfRun } from '../undos/move-aside.ts'
import { isOverdue } from '../state/cancelling.ts'
import { firstRow, noChange, type RunChange, writeOf } from '../state/run-transactions.ts'
import { isKeptFailure } from '../state/kept-failures.ts'
import { cancelPart, readableJournal } from '../state/run-parts.ts'
import { keptOutcome, removeRun } from '../state/run-removal.ts'
import {
  type EndedState,
  hasEnded,
  isUntouched,
  replacedKeyOf,
  runIdOf,
  type RunRow,
  type RunSpec,
  type StoredRun,
} from '../state/rows.ts'
import { enter } from '../state/transitions.ts'

/**
 * The most large values that are released together with a replaced run. Any others are released when no run has the
 * key.
 */
const retentionsMax = 32

export interface RunStores {
  readonly engine: Engine
  readonly contents: Values
}

/**
 * The key that a start asks for, and what to do if it is taken. It is stored with a staged start. This is unrelated to
 * a worker's claim of a run.
 */
export interface Claim {
  readonly key: string
  readonly isKeyDrawn?: boolean
  /** Lets a retried start recognise its own run, even after the run has expired. Undefined if the key is generated. */
  readonly startId?: string | undefined
  readonly replace?: readonly Replaceable[] | undefined
  /** `as-declared`: the caller has not imported the work's definition, so the work's stored defaults decide. */
  readonly onConflict?: StartOptions['onConflict'] | 'as-declared'
  /** Default: now. */
  readonly startedAtMs?: number
  /** Orders the jobs of one millisecond. Set when a staged start is applied; the default counts the jobs of this process. */
  readonly order?: number
  /** Set when a staged start is applied. It throws if the run that has the key may be that of a later start. */
  readonly beforeVacating?: () => Promise<void>
  /** Set by `vacate`, so that later attempts of the start know that an earlier run had the key. */
  isKeyUsed?: true
}

/** The instance is a hash with 16 digits. A counter would not outlive the runs of a key, and clocks may disagree. */
function instanceOf(spec: RunSpec, claim: Claim): number | undefined {
  const mayBeReused =
    claim.isKeyUsed === true || claim.replace !== undefined || shortestRetentionMs(spec) < retentionMsDefault
  if (claim.isKeyDrawn === true || !mayBeReused) return undefined
  const hash = sha256(toUtf8(`${claim.startId} ${spec.startedAtMs}`))
  return 1e15 + Number(new DataView(hash.buffer).getBigUint64(0) % BigInt(8e15))
}

export function withInstance(spec: RunSpec, claim: Claim): RunSpec {
  const instance = instanceOf(spec, claim)
  return instance === undefined ? spec : { ...spec, instance }
}

/** @throws CardumenError `option-invalid`. */
export function replaceablesOf({ replace, transaction }: StartOptions): readonly Replaceable[] | undefined {
  if (replace === undefined) return undefined
  const kinds: readonly Replaceable[] = Array.isArray(replace) ? replace : [replace]
  if (!kinds.values().every((kind) => replaceables.includes(kind)))
    throw invalidOption('replace', replace, `one of ${replaceables.join(', ')}, or a list of them`)
  if (kinds.includes('any') && transaction !== undefined) throw cannotCancel('A transaction')
  return kinds.includes('any') ? replaceables : kinds
}

/** The first of the options that mean nothing without a key. */
export function optionNeedingKey({
  replace,
  onConflict,
  message,
  debounce,
  throttle,
}: StartOptions): string | undefined {
  if (onConflict !== undefined && (debounce ?? throttle) === undefined) return 'onConflict'
  if (replace !== undefined) return 'replace'
  return message === undefined ? undefined : 'message'
}

export function missingKey(option: string): CardumenError {
  return new CardumenError('option-invalid', `The option "${option}" needs the option "key", which names the run.`, {
    hint: 'A key from "fromArguments" also counts, if the caller imports the work or a worker has declared it.',
  })
}

/**
 * The error for `replace: 'any'` in a start that may be rolled back, since its cancellation of the old run could not
 * be.
 */
export function cannotCancel(subject: string): CardumenError {
  return new CardumenError(
    'option-invalid',
    `${subject} cannot start a run with replace: "any". Cancel the run first, and use replace: "ended".`,
  )
}

/** Whether a start may take the key as soon as the run's cancellation has ended it. */
export function isFreedByCancellation(row: RunRow, nowMs: number, replace: readonly Replaceable[] = []): boolean {
  const retentionMs = retentionTimesOf(row)[isOverdue(row, nowMs) ? 'failed' : 'cancelled']
  return retentionMs === 0 || replace.includes('ended') || replace.includes('failed')
}

/** Whether the run has ended, and a start may take its key. */
export function isOver(
  row: Pick<RunRow, 'state' | 'retentionMs' | 'isBeingRemoved'>,
  nowMs: number,
  replace: readonly Replaceable[] = [],
): boolean {
  const { state, retentionMs, isBeingRemoved } = row
  if (!hasEnded(state)) return false
  // A retention of 0 is over at once, even if this clock is behind the clock that recorded the end.
  if (isBeingRemoved === true || retentionMs === 0 || state.atMs + retentionMs <= nowMs) return true
  return replace.includes('ended') || (state.kind !== 'done' && replace.includes('failed'))
}

/** Like `isOver`, for the start of a top-level run. @throws CardumenError `run-exists` for the key of a child. */
export function isFree({ key, row }: StoredRun, nowMs: number, replace?: readonly Replaceable[]): boolean {
  if (row.parent === undefined || isOver(row, nowMs)) return isOver(row, nowMs, replace)
  const message = `The key ${JSON.stringify(key)} belongs to a child of the run ${JSON.stringify(row.parent.key)}.`
  throw new CardumenError('run-exists', message, { hint: 'Choose another key.' })
}

/**
 * Frees the key of an ended run, unless the run has changed since it was read. The run is usually deleted. It is moved
 * to another key instead if it owes undos or is to keep its messages. So is a failure that has not been dealt with,
 * unless the start asks to replace it.
 */
export async function vacate(
  { engine, contents }: RunStores,
  run: StoredRun,
  claim: Claim,
  nowMs: number,
  options: { readonly keepsMessages?: boolean } = {},
): Promise<void> {
  const { key, row } = run
  claim.isKeyUsed = true
  if (claim.beforeVacating !== undefined) await claim.beforeVacating()
  const isReplaced = claim.replace?.some((kind) => kind === 'failed' || kind === 'ended') === true
  const keepsMessages = options.keepsMessages === true || (isKeptFailure(row) && !isReplaced)
  const isKept = keepsMessages || row.owedUndos !== undefined
  const move = isKept ? await moveOfRun({ engine, contents }, run, keepsMessages, nowMs) : noChange
  if (move === undefined) return
  const state = row.state as EndedState
  const keptKey = replacedKeyOf(key, runIdOf(row))
  const bytes = await contents.load(state.value).catch(recoverWith(undefined, 'content-missing'))
  const kept =
    bytes && keptOutcome(run, { ...state, value: await contents.store(bytes, keptKey, undefined, row.tags) }, nowMs)
  const journal = await readableJournal(engine, run)
  const recorded = journal.flatMap((entry) => ('value' in entry ? [entry.value] : []))
  const values = [row.input, ...(row.formerInputs ?? []), state.value, ...recorded]
  const then = [...retentionsOf(run, values, nowMs), ...(kept === undefined ? [] : [kept])]
  await removeRun(engine, run, { ...move, then })
}

/**
 * Whether the run has not begun. Any trace of an execution counts as a beginning: a step, a version of the code, a
 * failure, output, a crash (`losses`, `wasSpared`) or an interruption (`cutOffs`).
 */
export function isPending(row: RunRow): boolean {
  const { state, versions, tail, losses, failures, continuation, hasOutput, wasSpared, cutOffs } = row
  if (state.kind !== 'ready' && state.kind !== 'waiting') return false
  if (!isUntouched(row) || versions.length + tail.length + losses > 0) return false
  return (failures ?? continuation ?? hasOutput ?? wasSpared ?? cutOffs) === undefined
}

/** The start that overwrites a run that has not begun. */
export function replacementOf(run: StoredRun, spec: RunSpec, nowMs: number): RunChange {
  const { key, row } = run
  const error = new CardumenError('cancelled', `The run ${JSON.stringify(key)} was replaced before it began.`)
  return {
    conditions: referenceConditions(spec.input, rowNameOf(key)),
    runs: [{ ...writeOf(run, firstRow(spec)), parts: [{ name: cancelPart }] }],
    then: [
      keptOutcome(run, enter.ended('abort', nowMs, { kind: 'cancelled', value: encode(error) }), nowMs),
      ...retentionsOf(run, isSameValue(row.input, spec.input) ? [] : [row.input], nowMs),
    ],
  }
}

/**
 * Releases the run's large values, which are then deleted after the usual grace period. They are referenced by the
 * run's key, so the next run with that key would otherwise keep them alive.
 */
function retentionsOf({ key, row }: StoredRun, values: readonly StoredValue[], nowMs: number): Operation[] {
  const large = new Map(
    values.flatMap((value) => (value instanceof Uint8Array ? [] : [[value.digest, value] as const])),
  )
  return [...large.values()]
    .slice(0, retentionsMax)
    .flatMap((value) => retentionOf({ ...value, labels: row.tags?.map(labelOf) }, rowNameOf(key), nowMs))
}
