/** Decides which runs a filter matches. Listings, searches, purges and the console all ask here. */
import { checkInstant } from '../../../../base/options.ts'
import { CardumenError, invalidOption } from '../../../../base/cardumen-error.ts'
import { decode } from '../../../../base/codec/codec.ts'
import { HiddenFields } from '../../../../base/hidden-fields.ts'
import { redacted } from '../../../../base/safe-text.ts'
import { attempt } from '../../../../base/thrown.ts'
import { entriesOf } from '../../../../kernel/engine-rows.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { keyOfText } from '../../../../platform/run-keys.ts'
import { pathOf } from '../../../../store/rows.ts'
import type { RunFilter } from '../../types.ts'
import { queueOf } from '../state/end-marks.ts'
import { failureTextOf } from '../state/failure-text.ts'
import { hasEnded, type RunRow } from '../state/rows.ts'
import { openAttemptsOf } from './backoffs.ts'

const queueTablePrefix = 'queues/'
const usuallyHidden = new HiddenFields()

/** A filter whose names are resolved. */
export interface Criteria extends Omit<RunFilter, 'queue' | 'redact'> {
  readonly queueId?: string | undefined
  readonly isUnfinished?: boolean
  readonly hidden?: HiddenFields
}

/** It needs no member, and creates no queue. @throws CardumenError `option-invalid`, `name-unknown`. */
export async function criteriaOf(engine: Engine, filter: RunFilter): Promise<Criteria> {
  for (const name of ['queue', 'release', 'error', 'awaits', 'text'] as const)
    if (filter[name] !== undefined && (typeof filter[name] !== 'string' || filter[name] === ''))
      throw invalidOption(name, filter[name], 'a text that is not empty')
  for (const name of ['sinceMs', 'untilMs'] as const) if (filter[name] !== undefined) checkInstant(name, filter[name])
  const { queue, redact, ...others } = filter
  const criteria = { ...others, hidden: new HiddenFields(redact) }
  if (queue === undefined) return criteria
  for await (const row of entriesOf(engine, queueTablePrefix))
    if ([queue, `/${queue}`].includes(pathOf(row)))
      return { ...criteria, queueId: row.key.slice(queueTablePrefix.length) }
  throw new CardumenError('name-unknown', `There is no queue "${queue}".`, {
    hint: '"cardumen work queues" lists the queues.',
  })
}

/** The time of a run's end, or else of its start. */
export function timeOf({ state, startedAtMs }: RunRow): number {
  return hasEnded(state) ? state.atMs : startedAtMs
}

export function isInPeriod({ sinceMs = -Infinity, untilMs = Infinity }: Criteria, atMs: number): boolean {
  return atMs >= sinceMs && atMs < untilMs
}

/** @param row - undefined for a run that cannot be read, which counts as stopped and has only its key. */
export function matches(criteria: Criteria, key: string, row: RunRow | undefined): boolean {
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
  if (row === undefined)
    return (
      (tag ?? queueId ?? release ?? error ?? awaits ?? criteria.sinceMs ?? criteria.untilMs) === undefined &&
      contains(key, text ?? '')
    )
  return (
    !(criteria.isUnfinished === true && hasEnded(row.state)) &&
    isInPeriod(criteria, timeOf(row)) &&
    (tag === undefined || row.tags?.includes(tag) === true) &&
    (queueId === undefined || queueOf(row) === queueId) &&
    (release === undefined || hasRelease(row, release)) &&
    (awaits === undefined || (row.state.kind === 'waiting' && row.state.messages?.includes(awaits) === true)) &&
    (error === undefined || contains(hidden.inText(errorTextOf(row)), error)) &&
    (text === undefined || hasText(key, row, text, hidden))
  )
}

function hasRelease({ pin, versions }: RunRow, release: string): boolean {
  return pin?.release === release || versions.some((each) => each === release || each.startsWith(`${release}+`))
}

function errorTextOf({ state, failures, tail }: RunRow): string {
  if (hasEnded(state)) return state.kind === 'failed' ? failureTextOf(state.value) : ''
  if (state.kind === 'stopped') return state.message
  const errors = [...openAttemptsOf(tail).map(({ value }) => value), failures?.error]
  return errors.map((error) => (error === undefined ? '' : failureTextOf(error))).join('\n')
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
