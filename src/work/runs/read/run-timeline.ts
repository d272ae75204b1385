/**
 * The steps of one run with the time of each attempt and wait, a page at a time.
 *
 * A journal only grows. So a timeline reads each of its pages once, and keeps only where the records of each step are.
 * Showing other steps, or the same ones again, then costs the few pages that hold them.
 */
import type { Engine } from '../../../platform/engine.ts'
import { continuedCountOf, stepTagOf } from '../../../platform/run-output.ts'
import type { StepDescription } from '../../run-types.ts'
import { journalParts } from '../state/run-parts.ts'
import { cutOffEndOf, isUnreadable, journalIdOf, type StoredEntry, type StoredRun } from '../state/rows.ts'
import { idOf, shown, type StepRecord, stepsOfJournal } from './step-pages.ts'

const recordsPerStepMax = 20
const ordersMax = 100

/** A stretch of time in the life of a step. Each end is on the clock of the member that recorded it. */
export interface Span {
  /** `attempt`: a body runs. `backoff`: the pause before the next attempt. `wait`: a sleep, a receive or a child. */
  readonly kind: 'attempt' | 'backoff' | 'wait'
  readonly state: StepDescription['state']
  readonly fromMs: number
  /** Undefined while it lasts. */
  readonly toMs: number | undefined
  readonly attempt?: number
  readonly member?: string | undefined
  readonly error?: unknown
}

export interface TimedStep extends StepDescription {
  /** The step's name in the run's events and log: `ask`, or `ask#2` for the second of that name. */
  readonly tag: string
  /** Counts from 1. */
  readonly occurrence: number
  readonly spans: readonly Span[]
  /** The number of its records that are too old to have a span. */
  readonly omitted: number
  /** Set if the run has come from this member to record the step. */
  readonly movedFrom: string | undefined
}

/** The run was cancelled, or was retried as a whole. */
export interface Order {
  readonly kind: 'cancelled' | 'retried'
  readonly atMs: number
}

export interface StepChoice {
  /** Only steps whose name contains this. */
  readonly name?: string | undefined
  /** Only steps with an attempt that has failed. */
  readonly hasFailed?: boolean | undefined
  readonly limit: number
  /** The number of the page, from 1. A number beyond the end means the last page. */
  readonly page: number
}

/** It happened at some time between two records. A time is unset if there is no such record. */
export interface Interruption {
  readonly fromMs: number | undefined
  readonly toMs: number | undefined
}

export interface TimelinePage {
  /** The steps, in the order of their first records. */
  readonly steps: readonly TimedStep[]
  /** The number of chosen steps before these, and of all chosen ones. */
  readonly start: number
  readonly total: number
  readonly counts: { readonly all: number; readonly failed: number }
  readonly orders: readonly Order[]
  /** The latest record of any step. */
  readonly last: Pick<StoredEntry, 'atMs' | 'member'> | undefined
  /** The latest execution that has ended without a report, as by a crash. Its steps in progress have left no record. */
  readonly interruption: Interruption | undefined
  /** Why the journal could not be read to its end. */
  readonly problem: string | undefined
}

interface IndexedStep {
  readonly name: string
  /** The positions of its latest records in the journal. */
  readonly positions: number[]
  omitted: number
  hasFailed: boolean
  movedFrom: string | undefined
}

/** Call `read` once at a time, with ever newer rows. */
export class Timeline {
  readonly #engine: Engine
  readonly #journalId: string
  readonly #steps = new Map<string, IndexedStep>()
  readonly #orders: (Order & { readonly position: number })[] = []
  /** The position of the first entry of each page that was read, and then that of the tail. */
  readonly #pageStarts = [0]
  #length = 0
  #last: TimelinePage['last']

  constructor(engine: Engine, run: StoredRun) {
    this.#engine = engine
    this.#journalId = journalIdOf(run)
  }

  /** False for a later run with the same key, and once the run has continued with a new journal. */
  isOf(run: StoredRun): boolean {
    return this.#journalId === journalIdOf(run)
  }

  /** @param pause - is awaited after each page, so that a long journal need not block the thread. */
  async read(run: StoredRun, choice: StepChoice, pause: () => Promise<unknown>): Promise<TimelinePage> {
    let problem: string | undefined
    const onError = (error: unknown): void => {
      if (!isUnreadable(error)) throw error
      problem ??= error.message
    }
    await this.#catchUp(run, pause).catch(onError)
    const { name = '', hasFailed = false, limit, page } = choice
    const all = [...this.#steps.values()]
    const chosen = all.filter((step) => step.name.includes(name) && (step.hasFailed || !hasFailed))
    const start = Math.max(0, Math.min(page, Math.ceil(chosen.length / limit)) - 1) * limit
    const wanted = chosen.slice(start, start + limit)
    const entries = new Map<number, StoredEntry>(this.#orders.map((order) => [order.position, order as StoredEntry]))
    const cut = this.#cutPositionOf(run)
    const aroundCut = cut === undefined ? [] : [cut - 1, cut].filter((at) => at >= 0 && at < this.#length)
    await this.#load(run, new Set([...wanted.flatMap(({ positions }) => positions), ...aroundCut]), entries).catch(
      onError,
    )
    const generation = continuedCountOf(run.row.continuation?.generation ?? 0, run.row.instance)
    return {
      steps: wanted.flatMap((step) => this.#timed(step, entries, generation)),
      start,
      total: chosen.length,
      counts: { all: all.length, failed: all.filter((step) => step.hasFailed).length },
      orders: this.#orders.map(({ kind, atMs }) => ({ kind, atMs })),
      last: this.#last,
      interruption: cut === undefined ? undefined : interruptionBetween(entries.get(cut - 1), entries.get(cut)),
      problem,
    }
  }

  /** The position of the first entry after the latest cut-off of this journal. */
  #cutPositionOf({ row }: StoredRun): number | undefined {
    const end = cutOffEndOf(row)
    const start = end && this.#pageStarts[end.pages]
    return start === undefined ? undefined : start + (end?.records ?? 0)
  }

  async #catchUp({ key, row }: StoredRun, pause: () => Promise<unknown>): Promise<void> {
    let page = this.#pageStarts.length - 1
    for await (const entries of journalParts(this.#engine, key, row, page)) {
      // A page begins with the entries that were the tail before.
      const start = this.#pageStarts[page] as number
      for (const entry of entries.slice(this.#length - start)) this.#add(entry, this.#length++)
      if (page++ === row.pages) return
      this.#pageStarts.push(start + entries.length)
      await pause()
    }
  }

  #add(entry: StoredEntry, position: number): void {
    const { kind, atMs } = entry
    if (kind === 'threw' || kind === 'undo') return
    if (kind === 'cancelled' || kind === 'retried') {
      if (this.#orders.push({ kind, atMs, position }) > ordersMax) this.#orders.shift()
      return
    }
    const { name, member = this.#last?.member } = entry
    const id = idOf(entry)
    const step = this.#steps.getOrInsertComputed(id, () => ({
      name,
      positions: [],
      omitted: 0,
      hasFailed: false,
      movedFrom: undefined,
    }))
    if (step.positions.push(position) > recordsPerStepMax) step.omitted += step.positions.splice(0, 1).length
    step.hasFailed ||= kind === 'failed' || (kind === 'attempt' && entry.attempt > 0)
    if (member !== this.#last?.member) step.movedFrom = this.#last?.member
    this.#last = member === undefined ? { atMs } : { atMs, member }
  }

  async #load({ key, row }: StoredRun, positions: Set<number>, into: Map<number, StoredEntry>): Promise<void> {
    const pageOf = (position: number): number => this.#pageStarts.findLastIndex((start) => start <= position)
    const pages = new Set(Array.from(positions, pageOf))
    // Consecutive pages are read together.
    for (const from of [...pages].filter((page) => !pages.has(page - 1))) {
      let end = from
      while (pages.has(end)) end++
      const stretch = end > row.pages ? row : { ...row, pages: end, tail: [] }
      let position = this.#pageStarts[from] as number
      for await (const entries of journalParts(this.#engine, key, stretch, from))
        for (const entry of entries) into.set(position++, entry)
    }
  }

  /** Returns an empty list if the step's records could not be read. */
  #timed(step: IndexedStep, entries: ReadonlyMap<number, StoredEntry>, generation: number | undefined): TimedStep[] {
    const positions = [...step.positions, ...this.#orders.map(({ position }) => position)]
    const history = positions.sort((left, right) => left - right).flatMap((position) => entries.get(position) ?? [])
    const [description] = stepsOfJournal(history)
    const record = history.find((entry) => 'name' in entry)
    if (description === undefined || record === undefined) return []
    const { omitted, movedFrom } = step
    const identity = { tag: stepTagOf(record, generation), occurrence: record.occurrence + 1 }
    return [{ ...description, ...identity, spans: spansOf(history), omitted, movedFrom }]
  }
}

function interruptionBetween(before: StoredEntry | undefined, after: StoredEntry | undefined): Interruption {
  return { fromMs: before?.atMs, toMs: after && after.atMs - (('tookMs' in after ? after.tookMs : 0) ?? 0) }
}

/** @param history - the records of one step, and the orders among them. */
function spansOf(history: readonly StoredEntry[]): Span[] {
  const spans: Span[] = []
  /** The record that has begun something which has not ended. */
  let open: StepRecord | undefined
  let cancelled: StepRecord | undefined
  for (const entry of history) {
    if (
      entry.kind === 'threw' ||
      entry.kind === 'undo' ||
      'cancels' in entry ||
      'refuses' in entry ||
      'isCopy' in entry ||
      (entry.kind === 'attempt' && (entry.attempt === 0 || entry.isPostponed === true))
    )
      continue
    if (entry.kind === 'retried') {
      if (cancelled !== undefined) [open, cancelled] = [{ ...cancelled, atMs: entry.atMs }, undefined]
    } else if (entry.kind === 'cancelled') {
      if (open === undefined) continue
      spans.push(spanFrom(open, 'cancelled', entry.atMs))
      ;[open, cancelled] = [undefined, open]
    } else if (entry.kind === 'began' || entry.kind === 'child') [open, cancelled] = [entry, undefined]
    else {
      const { atMs: toMs, tookMs = 0, attempt, member } = entry
      const outcome =
        entry.kind === 'done' ? { state: entry.kind } : { state: 'failed' as const, error: shown(entry.value) }
      const fromMs = Math.min(toMs, open === undefined || open.kind === 'attempt' ? toMs - tookMs : open.atMs)
      if (open?.kind === 'attempt') spans.push(spanFrom(open, 'done', fromMs))
      const kind = entry.type === 'step' ? ({ kind: 'attempt', attempt } as const) : ({ kind: 'wait' } as const)
      spans.push({ ...kind, ...outcome, fromMs, toMs, member })
      ;[open, cancelled] = [entry.kind === 'attempt' ? entry : undefined, undefined]
    }
  }
  return open === undefined ? spans : [...spans, spanFrom(open, 'pending', undefined)]
}

function spanFrom({ kind, type, atMs, member }: StepRecord, state: Span['state'], toMs: number | undefined): Span {
  const fromMs = Math.min(atMs, toMs ?? atMs)
  if (kind === 'attempt') return { kind: 'backoff', state, fromMs, toMs }
  return type === 'step'
    ? { kind: 'attempt', attempt: 1, state, fromMs, toMs, member }
    : { kind: 'wait', state, fromMs, toMs, member }
}
