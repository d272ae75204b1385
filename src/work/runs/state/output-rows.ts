/**
 * The stored format of a run's *output*: the events that its function emits, its log lines, and its progress. The
 * worker writes it while the run executes, and any process can read it (`../output/`).
 *
 * Events and log lines form two *streams*, in which each item has a number, its *offset*. They are stored in these
 * parts (named values that belong to the run). A run without `hasOutput` has none.
 *
 *     journal/output        the head: how far each stream goes, and the progress
 *     journal/events/LAST   consecutive events, written once; LAST is the offset of the last
 *     journal/log/LAST      the same for lines
 *
 * A step is *open* if it has emitted events but has not succeeded yet. If it runs again, a *drop* in the stream tells
 * readers to discard its earlier events.
 *
 * The names of these parts sort after the pages of the journal.
 */
import { sortableNumber } from '../../../base/sortable-number.ts'
import { malformed } from '../../../kernel/engine-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { Entry as JournalEntry } from '../../model/journal.ts'
import { type OutputItem, startTagOf, stepTagOf } from '../../../platform/run-output.ts'
import type { PartWrite, RunPart } from '../../../platform/run-store.ts'
import { decodeRow, encodeRow, type Row } from '../../../core/store/row-formats.ts'
import { readPart, rowOfPart } from './run-parts.ts'
import { countedRow, type LineCounts } from './line-counts.ts'

/** These limits keep the head small. */
const openStepsMax = 256
const dropsRememberedMax = 128
const startsRememberedMax = 16

export const streams = ['events', 'log'] as const
export type Stream = (typeof streams)[number]

export interface Extent {
  /** The offset of the last item. Offsets count from 1. */
  readonly last: number
  /** The size of the rows that are kept. */
  readonly keptBytes: number
}

export interface Head extends Readonly<Record<Stream, Extent>>, LineCounts {
  readonly kind: 'output'
  /** Tells a reader that no other run has taken the key. Unset in the head of a converted run. */
  readonly runId?: string
  /** The generation of the run to which `open` refers. Each `step.continueAs` begins a new generation. */
  readonly generation: number
  readonly open: readonly string[] | 'all'
  /** The latest drops, so that a reader can skip events that were dropped later. */
  readonly drops: readonly (readonly [step: string, offset: number])[]
  /** The first event of each of the latest steps, so that a reader that begins there need not search. */
  readonly starts?: readonly (readonly [step: string, offset: number])[]
  /** The last offset of an event that was never stored. Readers begin after it. */
  readonly gapAt?: number
  readonly progress?: Uint8Array | undefined
}

const noItems: Extent = { last: 0, keptBytes: 0 }
export const firstHead: Head = {
  kind: 'output',
  events: noItems,
  log: noItems,
  generation: 0,
  open: [],
  drops: [],
}

export const headPart = 'journal/output'

export function streamPrefixOf(stream: Stream): string {
  return `journal/${stream}/`
}

export function chunkPartOf(stream: Stream, last: number): string {
  return streamPrefixOf(stream) + sortableNumber(last)
}

export function lastOffsetOf({ name }: Pick<RunPart, 'name'>): number {
  return Number(name.slice(name.lastIndexOf('/') + 1))
}

/** @throws CardumenError `state-damaged`, `state-newer`. */
export function itemsOf<Item>(row: Row): readonly Item[] {
  const content = decodeRow(row)
  if (Array.isArray(content)) return content as Item[]
  throw malformed(row.key)
}

/** @throws CardumenError `state-damaged`, `state-newer`. */
export function headOf(row: Row): Head {
  const [head] = itemsOf<Head | undefined>(row)
  if (head?.kind === 'output') return head
  throw malformed(row.key)
}

export async function readHead(engine: Engine, key: string): Promise<Head | undefined> {
  const part = await readPart(engine, key, headPart)
  return part && headOf(rowOfPart(key, part))
}

export function putHead(head: Head): PartWrite {
  return { name: headPart, value: encodeRow([head]) }
}

/** Moves the head to a generation. Open steps are forgotten, since steps of an earlier generation never run again. */
export function inGeneration(head: Head, generation: number): Head {
  if (head.generation === generation) return head
  return { ...head, generation, open: [] }
}

/** The new head and the writes that store `items`, to commit with `entries`. No writes if nothing changes. */
export function withItems(
  before: Head,
  items: readonly OutputItem[],
  entries: readonly JournalEntry[],
): { readonly head: Head; readonly writes: readonly PartWrite[] } {
  const events = items.filter((item) => item.kind === 'event' || item.kind === 'drop')
  const printed = items.filter((item) => item.kind === 'line')
  const noted = withoutFinishedSteps(events.length === 0 ? before : withEventsNoted(before, events), entries)
  const writes: PartWrite[] = []
  if (items.length === 0 && noted === before) return { head: before, writes }
  const { lines, counts } = countedRow(before, before.log.last, printed)
  const extended = (stream: Stream, added: readonly OutputItem[]): Extent => {
    if (added.length === 0) return noted[stream]
    const last = noted[stream].last + added.length
    const value = encodeRow(added)
    writes.push({ name: chunkPartOf(stream, last), value })
    return { last, keptBytes: noted[stream].keptBytes + value.length }
  }
  const head: Head = {
    ...noted,
    ...counts,
    events: extended('events', events),
    log: extended('log', lines),
    open: noted.open === 'all' || noted.open.length > openStepsMax ? 'all' : noted.open,
    progress: items.findLast((item) => item.kind === 'progress')?.value ?? before.progress,
  }
  writes.push(putHead(head))
  return { head, writes }
}

/** Notes the steps of the events, and moves the stream's end past the events that were skipped before them. */
function withEventsNoted(before: Head, events: readonly Extract<OutputItem, { kind: 'event' | 'drop' }>[]): Head {
  const open = new Set(before.open === 'all' ? [] : before.open)
  const drops = new Map(before.drops)
  const starts = new Map(before.starts)
  const skipped = events[0]?.skipped ?? 0
  const lastEvent = before.events.last + skipped
  for (const [index, item] of events.entries())
    if (item.kind === 'event') {
      const isFirst = before.open !== 'all' && !open.has(item.step) && !starts.has(item.step)
      // The step may have begun among the skipped events.
      if (isFirst) starts.set(item.step, (skipped > 0 ? before.events.last : lastEvent + index) + 1)
      open.add(item.step)
    } else {
      open.delete(item.step)
      drops.delete(item.step)
      drops.set(item.step, lastEvent + index + 1)
    }
  return {
    ...before,
    events: { last: lastEvent, keptBytes: before.events.keptBytes },
    ...(starts.size > 0 && { starts: [...starts].slice(-startsRememberedMax) }),
    ...(skipped > 0 && { gapAt: lastEvent }),
    open: before.open === 'all' ? 'all' : [...open],
    drops: [...drops].slice(-dropsRememberedMax),
  }
}

/** Returns the same head if the entries close none of its open steps. */
function withoutFinishedSteps(head: Head, entries: readonly JournalEntry[]): Head {
  if (head.open === 'all' || head.open.length === 0) return head
  const open = new Set(head.open)
  for (const entry of entries) {
    if ('type' in entry) open.delete(startTagOf(head.generation))
    if (entry.kind === 'done') open.delete(stepTagOf(entry, head.generation))
  }
  return open.size === head.open.length ? head : { ...head, open: [...open] }
}
