/** Decides which runs a filter matches. Listings, searches, purges and the console all ask here. */
import { checkInstant } from '../../../base/option-checks.ts'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { excerptOf } from '../../../base/excerpt.ts'
import { decode } from '../../../base/codec/codec.ts'
import { HiddenFields } from '../../../base/hidden-fields.ts'
import { memberOf } from '../../../base/identifiers.ts'
import { redacted } from '../../../base/safe-text.ts'
import { attempt } from '../../../base/thrown.ts'
import { entriesOf } from '../../../kernel/engine-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import { queuePathOf } from '../../model/queue-names.ts'
import { keyOfText } from '../../model/run-keys.ts'
import { type RunSelector, type RunState, runStates } from '../../../platform/run-store.ts'
import { pathOf } from '../../../core/store/row-formats.ts'
import type { StoredValue } from '../../../core/contents/interface.ts'
import type { RunFilter } from '../../run-types.ts'
import { failureTextOf } from '../state/run-failure-text.ts'
import { hasEnded, queueOf, type RunRow, type StoredEntry, type StoredRun, unlessUnreadable } from '../state/rows.ts'
import { mayBeRetrying, openAttemptsOf, readOpenAttempts } from './backoffs.ts'

/** The states of a run that has not ended. */
export const liveStates: readonly RunState[] = ['ready', 'running', 'waiting', 'stopped']
export const queueTablePrefix = 'queues/'
const usuallyHidden = new HiddenFields()

/** A filter whose names are resolved. */
export interface Criteria extends Omit<RunFilter, 'queue' | 'redact'> {
  readonly queueId?: string | undefined
  readonly isUnfinished?: boolean
  /** The name of one of the last members that have worked on the run. */
  readonly member?: string | undefined
  readonly hidden?: HiddenFields
}

/** Resolves a filter without a member, and creates no queue. @throws CardumenError `option-invalid`, `name-unknown`. */
export async function criteriaOf(engine: Engine, filter: RunFilter): Promise<Criteria> {
  for (const name of ['queue', 'release', 'error', 'awaits', 'text'] as const)
    if (filter[name] !== undefined && (typeof filter[name] !== 'string' || filter[name] === ''))
      throw invalidOption(name, filter[name], 'a text that is not empty')
  for (const name of ['sinceMs', 'untilMs'] as const) if (filter[name] !== undefined) checkInstant(name, filter[name])
  if (typeof (filter.owesUndos ?? false) !== 'boolean')
    throw invalidOption('owesUndos', filter.owesUndos, 'true or false')
  const { queue, redact, ...others } = filter
  const criteria = { ...others, hidden: new HiddenFields(redact) }
  if (queue === undefined) return criteria
  for (const path of new Set([queuePathOf(queue), `/${queue}`]))
    for await (const row of entriesOf(engine, queueTablePrefix))
      if (pathOf(row) === path) return { ...criteria, queueId: row.key.slice(queueTablePrefix.length) }
  throw new CardumenError('name-unknown', `There is no queue "${excerptOf(queue)}".`, {
    hint: '"cardumen work queues" lists the queues.',
  })
}

/** What the store can check of a filter. Undefined if no run can match. */
export function selectorOf(criteria: Criteria): RunSelector | undefined {
  const { functionName, tag, prefix, queueId: queue, sinceMs, untilMs } = criteria
  const states = runStates.filter((state) => mayMatchIn(state, criteria))
  const isStorable = (text: unknown = ''): boolean => typeof text === 'string' && text.isWellFormed()
  if (states.length === 0 || queue === '' || ![functionName, tag, prefix, queue].every(isStorable)) return undefined
  return {
    states: states.length === runStates.length ? undefined : states,
    functionName: functionName || undefined,
    prefix: prefix || undefined,
    tag,
    queue,
    sinceMs,
    untilMs,
    flag: criteria.owesUndos === true ? 'owing' : undefined,
  }
}

/** Whether the runs of `selectorOf` all match, so that the store can count them. */
export function isCountable({ functionName, release, error, awaits, text, owesUndos, member }: Criteria): boolean {
  return functionName !== '' && owesUndos !== false && (release ?? error ?? awaits ?? text ?? member) === undefined
}

function mayMatchIn(stored: RunState, { state, functionName, isUnfinished, awaits, error }: Criteria): boolean {
  if (isUnfinished === true && !liveStates.includes(stored)) return false
  if (awaits !== undefined && stored !== 'waiting') return false
  if (error !== undefined && (stored === 'done' || stored === 'cancelled')) return false
  // A damaged run counts as stopped, but the store learns that only when a worker sets the run aside.
  if (state === 'stopped' && !functionName) return liveStates.includes(stored)
  return state === undefined || state === stored
}

/** The time of a run's end, or else of its start. */
function timeOf({ state, startedAtMs }: RunRow): number {
  return hasEnded(state) ? state.atMs : startedAtMs
}

function isInPeriod({ sinceMs = -Infinity, untilMs = Infinity }: Criteria, atMs: number): boolean {
  return atMs >= sinceMs && atMs < untilMs
}

/** `large` and `unreadable` say why a search has skipped a run that might match. */
export type Verdict = 'match' | 'mismatch' | 'large' | 'unreadable'

/** Whether the verdict depends on pages of the journal, which `readVerdict` reads. */
export function needsJournal(criteria: Criteria, { key, row }: StoredRun): boolean {
  if (criteria.error === undefined || row.pages === 0 || !mayBeRetrying(row)) return false
  return matches({ ...criteria, error: undefined }, key, row)
}

/** @param run - undefined if its row cannot be read. */
export async function readVerdict(
  engine: Engine,
  criteria: Criteria,
  key: string,
  run: StoredRun | undefined,
): Promise<Verdict> {
  const verdict = verdictOf(criteria, key, run?.row)
  if (verdict === 'match' || run === undefined || !needsJournal(criteria, run)) return verdict
  const attempts = await readOpenAttempts(engine, run).catch(unlessUnreadable)
  return attempts === undefined ? 'unreadable' : verdictOf(criteria, key, run.row, attempts)
}

function verdictOf(criteria: Criteria, key: string, row: RunRow | undefined, journal = row?.tail ?? []): Verdict {
  if (matches(criteria, key, row, journal)) return 'match'
  const { text, error, prefix = '' } = criteria
  if (text === undefined && error === undefined) return 'mismatch'
  if (row === undefined) return key.startsWith(prefix) ? 'unreadable' : 'mismatch'
  const skipsText = text !== undefined && [row.input, row.continuation?.input].some(isLarge)
  const skipsError = error !== undefined && errorsOf(row, journal).some(isLarge)
  if (!skipsText && !skipsError) return 'mismatch'
  const others = { ...criteria, text: skipsText ? undefined : text, error: skipsError ? undefined : error }
  return matches(others, key, row, journal) ? 'large' : 'mismatch'
}

function isLarge(value: StoredValue | undefined): boolean {
  return value !== undefined && !(value instanceof Uint8Array)
}

/** @param row - undefined for a run that cannot be read, which counts as stopped and has only its key. */
export function matches(criteria: Criteria, key: string, row: RunRow | undefined, journal = row?.tail ?? []): boolean {
  const {
    state,
    functionName,
    prefix = '',
    tag,
    queueId,
    release,
    error,
    awaits,
    text,
    hidden = usuallyHidden,
  } = criteria
  if (!key.startsWith(prefix)) return false
  if (state !== undefined && state !== (row?.state.kind ?? 'stopped')) return false
  if (functionName !== undefined && functionName !== (row?.functionName ?? '')) return false
  if (criteria.owesUndos === (row?.owedUndos === undefined)) return false
  if (row === undefined)
    return (
      (tag ?? queueId ?? release ?? error ?? awaits ?? criteria.member ?? criteria.sinceMs ?? criteria.untilMs) ===
        undefined && contains(key, text ?? '')
    )
  return (
    !(criteria.isUnfinished === true && hasEnded(row.state)) &&
    isInPeriod(criteria, timeOf(row)) &&
    (tag === undefined || row.tags?.includes(tag) === true) &&
    (queueId === undefined || queueOf(row) === queueId) &&
    (criteria.member === undefined || membersOf(row).includes(criteria.member)) &&
    (release === undefined || hasRelease(row, release)) &&
    (awaits === undefined || (row.state.kind === 'waiting' && row.state.messages?.includes(awaits) === true)) &&
    (error === undefined || contains(hidden.inText(errorTextOf(row, journal)), error)) &&
    (text === undefined || hasText(key, row, text, hidden))
  )
}

/** The last members that have worked on the run, in order. A converted run names them only in its journal. */
export function membersOf({ recorded, tail, state }: RunRow): readonly string[] {
  const members = recorded?.members ?? tail.flatMap(({ member }) => member ?? [])
  return state.kind === 'running' ? [...members, memberOf(state.owner)] : members
}

function hasRelease({ pin, versions }: RunRow, release: string): boolean {
  return pin?.release === release || versions.some((each) => each === release || each.startsWith(`${release}+`))
}

function errorTextOf(row: RunRow, journal: readonly StoredEntry[]): string {
  return row.state.kind === 'stopped' ? row.state.message : errorsOf(row, journal).map(failureTextOf).join('\n')
}

function errorsOf({ state, failures }: RunRow, journal: readonly StoredEntry[]): StoredValue[] {
  if (hasEnded(state)) return state.kind === 'failed' ? [state.value] : []
  return [...openAttemptsOf(journal).map(({ value }) => value), failures?.error].filter((error) => error !== undefined)
}

function hasText(key: string, row: RunRow, text: string, hidden: HiddenFields): boolean {
  if (contains([key, row.tags], text) || key === attempt(() => keyOfText(text))) return true
  return [row.input, row.continuation?.input].some((input) => {
    const args = input instanceof Uint8Array ? attempt(() => decode(input)) : undefined
    return contains(hidden.inValue(args, ''), text)
  })
}

/** Looks at values, not at the names of fields, and ignores case. */
function contains(value: unknown, text: string): boolean {
  if (typeof value === 'string') return redacted(value).toLowerCase().includes(text.toLowerCase())
  if (typeof value === 'number' || typeof value === 'bigint') return String(value).includes(text)
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return false
  const parts: unknown[] = value instanceof Map || value instanceof Set ? [...value] : Object.values(value)
  return parts.some((part) => contains(part, text))
}
