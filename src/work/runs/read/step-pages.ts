/**
 * Folds a journal into its steps, a page at a time.
 *
 * Steps are numbered in the order of their first records, and a later record may belong to any step that is not done. So a
 * reader keeps the ids of those steps, and the records only of the steps that it returns. It stops once these are all done.
 * A cursor is such a reader's state at the beginning of a page of the journal.
 */
import { invalidOption } from '../../../base/cardumen-error.ts'
import { decode, encode } from '../../../base/codec/codec.ts'
import { checkCount } from '../../../base/option-checks.ts'
import { attempt } from '../../../base/thrown.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { StepIdentity } from '../../model/journal.ts'
import type { StoredValue } from '../../../core/contents/interface.ts'
import { journalParts } from '../state/run-parts.ts'
import { isUnreadable, type StoredEntry, type StoredRun } from '../state/rows.ts'
import type { DescribeOptions, StepDescription } from '../../run-types.ts'

/** Where more steps are open, a cursor points to an earlier page of the journal, and the next read takes longer. */
const openStepsPerCursorMax = 16
const hiddenToken = encode('[token]')

/** The number of the first step to return, a page of the journal, the steps before that page, and those of them not done. */
type Cursor = readonly [first: number, page: number, count: number, ...open: string[]]

export type StepRecord = Exclude<StoredEntry, { readonly kind: 'cancelled' | 'retried' | 'threw' | 'undo' }>
export type StepRange = Pick<DescribeOptions, 'stepsLimit' | 'stepsAfter'>

interface StepPage {
  readonly steps: readonly StepDescription[]
  readonly cursor: string | undefined
  /** Why the journal could not be read to its end. */
  readonly problem: string | undefined
}

/** @throws CardumenError `option-invalid`. */
export async function readSteps(engine: Engine, { key, row }: StoredRun, range: StepRange): Promise<StepPage> {
  const { stepsLimit: limit = Infinity, stepsAfter } = range
  if (limit !== Infinity) checkCount('stepsLimit', limit, 0)
  const from = cursorOf(stepsAfter)
  const [start] = from
  let [, page, count] = from
  const open = new Set(from.slice(3) as string[])
  let checkpoint = from
  const steps = new Map<string, StepDescription>()
  let problem: string | undefined

  const add = (entry: StoredEntry): void => {
    if (entry.kind === 'cancelled' || entry.kind === 'retried') return restate(steps, entry.kind)
    if (entry.kind === 'threw' || entry.kind === 'undo') return
    const id = idOf(entry)
    let isWanted = steps.has(id)
    if (!isWanted && !open.has(id)) {
      isWanted = count >= start && count < start + limit
      count++
    }
    if (isWanted) steps.set(id, stepAfter(entry, steps.get(id)))
    if (entry.kind === 'done') open.delete(id)
    else open.add(id)
  }

  try {
    for await (const entries of journalParts(engine, key, row, page)) {
      if (limit !== Infinity && count <= start + limit && open.size <= openStepsPerCursorMax)
        checkpoint = [0, page, count, ...open]
      entries.forEach(add)
      page++
      const isFull = count > start + limit
      if (isFull && ![...steps.keys()].some((id) => open.has(id))) break
    }
  } catch (error) {
    if (!isUnreadable(error)) throw error
    problem = error.message
  }
  const cursor = count > start + limit ? JSON.stringify([start + limit, ...checkpoint.slice(1)]) : undefined
  return { steps: [...steps.values()].map(withValuesShown), cursor, problem }
}

/** The steps of a whole journal that is in memory. */
export function stepsOfJournal(journal: readonly StoredEntry[]): StepDescription[] {
  const steps = new Map<string, StepDescription>()
  for (const entry of journal) {
    if (entry.kind === 'cancelled' || entry.kind === 'retried') restate(steps, entry.kind)
    else if (entry.kind !== 'threw' && entry.kind !== 'undo')
      steps.set(idOf(entry), stepAfter(entry, steps.get(idOf(entry))))
  }
  return [...steps.values()].map(withValuesShown)
}

function restate(steps: Map<string, StepDescription>, order: 'cancelled' | 'retried'): void {
  const [was, state] = order === 'cancelled' ? (['pending', 'cancelled'] as const) : (['cancelled', 'pending'] as const)
  for (const [id, step] of steps) if (step.state === was) steps.set(id, { ...step, state })
}

export function idOf({ occurrence, name }: StepIdentity): string {
  return `${occurrence} ${name}`
}

function cursorOf(text: string | undefined): Cursor {
  if (text === undefined) return [0, 0, 0]
  const parts = attempt((): unknown => (typeof text === 'string' ? JSON.parse(text) : undefined))
  const isPart = (part: unknown, at: number): boolean =>
    at < 3 ? Number.isSafeInteger(part) && (part as number) >= 0 : typeof part === 'string'
  if (Array.isArray(parts) && parts.length >= 3 && parts.every(isPart)) return parts as unknown as Cursor
  throw invalidOption('stepsAfter', text, 'the stepsCursor of an earlier description')
}

/** The step's values stay in their stored form. */
function stepAfter(entry: StepRecord, before: StepDescription | undefined): StepDescription {
  const { kind, name, type, atMs, member } = entry
  return {
    name,
    type,
    state: kind === 'done' || kind === 'failed' ? kind : 'pending',
    attempt: 'attempt' in entry ? entry.attempt : (before?.attempt ?? 0),
    atMs,
    ...(member !== undefined && { member }),
    ...('untilMs' in entry && (entry.untilMs ?? 0) > 0 && { untilMs: entry.untilMs }),
    ...(before?.child !== undefined && { child: before.child, input: before.input }),
    ...(kind === 'child' && { child: entry.key, input: entry.value }),
    ...(kind === 'done' && { result: entry.token === undefined ? entry.value : hiddenToken }),
    ...((kind === 'failed' || (kind === 'attempt' && entry.attempt > 0)) && { error: entry.value }),
  }
}

function withValuesShown(step: StepDescription): StepDescription {
  const names = (['input', 'result', 'error'] as const).filter((name) => name in step)
  return { ...step, ...Object.fromEntries(names.map((name) => [name, shown(step[name] as StoredValue)])) }
}

/** Files are not read: those of one run may not fit into memory together. */
export function shown(value: StoredValue): unknown {
  if (!(value instanceof Uint8Array)) return `[${value.sizeBytes} bytes, SHA-256 ${value.digest}]`
  return (attempt(() => [decode(value)]) ?? [`[${value.length} bytes that cannot be read]`])[0]
}
