/**
 * Reads the settings of the queues of a system without a run store.
 *
 *     queue/ID/limits              its limits
 *     queue/ID/paused              empty, or with the end of the pause
 *     queue/ID/starts              the starts that its rate counts
 *     queue/ID/kept/"GROUP"/KEY    a job that keeps a slot, or was interrupted
 *     queue-group/ID/"GROUP"       the limits of a group
 *     queue-rate/ID/"GROUP"        the starts that the rate of a group counts
 */
import { attempt } from '../../../base/thrown.ts'
import { entriesAt, entriesOf, partsUnder } from '../../../kernel/engine-rows.ts'
import type { Engine } from '../../../platform/engine.ts'
import type { QueueChange, QueueLimits } from '../../../platform/run-store.ts'
import { decodeRow, type Row } from '../../../core/store/row-formats.ts'
import { isFinished } from '../state/rows.ts'
import type { EarlierRun } from './earlier-runs.ts'

export async function* earlierQueueIds(engine: Engine): AsyncGenerator<string> {
  const idOf = (key: string): string => key.split('/', 2)[1] ?? ''
  for await (const part of partsUnder(engine, 'queue/', (key) => `queue/${idOf(key)}/`)) yield idOf(part)
}

/** The changes that give the queue its settings. Damaged limits pause it, since its jobs must not run without them. */
export async function* earlierSettings(
  engine: Engine,
  id: string,
  warn: (text: string) => void,
): AsyncGenerator<QueueChange> {
  const rows = ['limits', 'paused', 'starts'].map((name) => engine.get(`queue/${id}/${name}`))
  const [limitsRow, pauseRow, startsRow] = await Promise.all(rows)
  const limits = contentOf(limitsRow)
  if (limits !== undefined) yield { kind: 'limit', limits }
  else if (limitsRow !== undefined) {
    warn(`The row ${limitsRow.key} is damaged, so its queue is paused. Declare its limits again, and resume it.`)
    yield { kind: 'pause', untilMs: Infinity }
  }
  if (pauseRow !== undefined) yield { kind: 'pause', untilMs: Infinity, ...contentOf(pauseRow) }
  const starts = contentOf(startsRow)
  if (Array.isArray(starts)) yield { kind: 'restore-starts', starts }
  for await (const { group, content } of rowsByGroup(engine, `queue-group/${id}/`))
    yield { kind: 'limit-group', group, limits: content }
  for await (const { group, content } of rowsByGroup(engine, `queue-rate/${id}/`))
    if (Array.isArray(content)) yield { kind: 'restore-starts', group, starts: content }
}

/** The keys of those runs that keep a slot. The oldest rows of runs do not tell. */
export async function slotKeepersAmong(engine: Engine, runs: readonly EarlierRun[]): Promise<Set<string>> {
  const jobs = runs.flatMap(({ key, row }) => {
    const job = row.job ?? row.formerJob
    if (job === undefined || isFinished(row.state)) return []
    const prefix = `queue/${job.queue}/`
    return { key, limitsKey: `${prefix}limits`, slotKey: `${prefix}kept/${JSON.stringify(job.group)}/${key}` }
  })
  const limitsRows = await entriesAt(engine, [...new Set(jobs.map(({ limitsKey }) => limitsKey))])
  const hasKeepSlot = (row: Row): boolean => (contentOf(row) as QueueLimits | undefined)?.keepSlot === true
  const keeping = new Set(limitsRows.filter(hasKeepSlot).map(({ key }) => key))
  const slotKeys = jobs.filter(({ limitsKey }) => keeping.has(limitsKey)).map(({ slotKey }) => slotKey)
  const slots = new Set((await entriesAt(engine, slotKeys)).map(({ key }) => key))
  return new Set(jobs.filter(({ slotKey }) => slots.has(slotKey)).map(({ key }) => key))
}

/** Leaves out damaged rows, as the earlier releases did. */
async function* rowsByGroup(engine: Engine, prefix: string): AsyncGenerator<{ group: string; content: object }> {
  for await (const entry of entriesOf(engine, prefix)) {
    const group = attempt((): unknown => JSON.parse(entry.key.slice(prefix.length)))
    const content = contentOf(entry)
    if (typeof group === 'string' && content !== undefined) yield { group, content }
  }
}

function contentOf(row: Row | undefined): object | undefined {
  return row && attempt(() => decodeRow(row))
}
